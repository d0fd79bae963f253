/* `ployzctl metrics`: gathers the report of `status`, the machines' usage and the gateways'
 * counters for Prometheus. */
#include "lib/model/gateway/traffic.h"
#include "lib/model/namespace/record-index.h"
#include "ployzctl/core/context.h"
#include "ployzctl/report/inspect/inspect.h"
#include "ployzctl/report/monitor/monitor.h"

struct metrics_options {
	char *listen;
};
static const struct config_row metrics_rows[] = {
	{ "listen", CONFIG_STRING, offsetof(struct metrics_options, listen), NULL, "ADDRESS",
	  "serve /metrics over HTTP at this address, such as 127.0.0.1:9742\n"
	  "There is no TLS and no authentication. A scrape gets status 503 if the cluster cannot "
	  "be reached. On a loopback address, a request for another host than localhost or a "
	  "loopback address gets 403, which prevents DNS rebinding. On other addresses every host "
	  "is served, so restrict such a port with a firewall.",
	  0, 0 },
	CONFIG_END,
};
const struct verb_options options_metrics = { metrics_rows, sizeof(struct metrics_options), NULL };

/* The metrics are made from the report of `status`, so that the two never disagree. */
static int read_status(struct ployzctl *ctl, json_t **ret)
{
	_cleanup_(status_clear) struct status status = { .ctl = ctl, .extent = EXTENT_COUNTS };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(problem_list_freep) struct problem_list *problems = NULL;

	status_check_local(ctl, &status.local);
	if (status_gather(&status, &failure) < 0)
		return await_report(ctl, &failure);
	problems = status_problems(&status);
	*ret = status_json(&status, problems);
	if (status.records && status.records->unread)
		json_object_set_new(*ret, "unread",
				    codec_encode(&record_index_schema, status.records->unread));
	return 0;
}

/* A daemon that has not answered `status` is not asked, so that its timeout passes only once. */
static int ask(struct ployzctl *ctl, const struct scrape *scrape, enum subject_id subject,
	       const void *request, struct answers *ret)
{
	const bool certificates = subject == SUBJECT_CERT_LIST; /* every certd knows all of them */
	_cleanup_(strv_freep) char **machines = NULL;
	json_t *observed;
	size_t i;

	json_array_foreach (json_object_get(scrape->status, "observation"), i, observed) {
		const char *machine, *daemon;

		if (json_unpack(observed, "{s:s, s:s, s:{}}", "machine", &machine, "daemon",
				&daemon, "status") == 0 &&
		    streq(daemon, subjects[subject].owner) && !(certificates && machines))
			strv_push(&machines, xstrdup(machine));
	}
	if (await_machines(ctl, subject, machines, request, REQUEST_USEC, ret) < 0)
		return await_report(ctl, NULL);
	/* The metrics count these failures. */
	usage_report(ret);
	return 0;
}

static void scrape_clear(struct scrape *scrape)
{
	json_decref(scrape->status);
	strv_free(scrape->scope.namespaces);
	answers_clear(&scrape->usage);
	answers_clear(&scrape->traffic);
	answers_clear(&scrape->certificates);
}

static int collect(struct ployzctl *ctl, char **ret)
{
	_cleanup_(scrape_clear) struct scrape scrape = { 0 };
	int code = session_open(ctl) ?: read_status(ctl, &scrape.status);
	const json_t *mirror = json_object_get(json_object_get(scrape.status, "intent"), "mirror");

	if (!code)
		code = usage_scope(ctl, json_is_true(mirror), &scrape.scope);
	if (!code)
		code = ask(ctl, &scrape, SUBJECT_AGENT_USAGE, &scrape.scope, &scrape.usage);
	if (!code)
		code = ask(ctl, &scrape, SUBJECT_ROUTED_TRAFFIC,
			   &(struct traffic_request){ .namespaces = scrape.scope.namespaces },
			   &scrape.traffic);
	if (!code)
		code = ask(ctl, &scrape, SUBJECT_CERT_LIST, NULL, &scrape.certificates);
	if (!code)
		*ret = exposition_text(&scrape);
	return code;
}

static int serve(struct ployzctl *ctl, const char *listen_at)
{
	_cleanup_(strv_freep) char **argv = NULL;
	int code = 0;

	strv_push(&argv, programs_client());
	code = context_pin(&ctl->options, &argv);
	strv_push(&argv, xstrdup("metrics"));
	return code ?: exporter_run(ctl, listen_at, argv);
}

int verb_metrics(struct ployzctl *ctl, const struct command *command)
{
	const struct metrics_options *options = command->options;
	_cleanup_free_ char *text = NULL;
	int code;

	if (ctl->options.json)
		return session_refuse(
			FAILURE_INVALID, "run `ployzctl top --json` or `ployzctl status --json`",
			"cannot print metrics as JSON: they have Prometheus's format");
	if (options->listen)
		return serve(ctl, options->listen);
	code = collect(ctl, &text);
	if (text)
		terminal_document(stdout, text);
	return code;
}
