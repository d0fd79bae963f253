/* `ployzctl alert check`: runs the checks of `doctor` for timerd, and calls the alerts' URLs. */
#include "lib/model/manifest/privileges.h"
#include "ployzctl/automation/alerts/alerts.h"
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/client/secrets/secrets.h"
#include "ployzctl/client/workload/pacing.h"

#define ORDER_MAX (4 * ALERT_MEMORY_MAX)
#define HTTP_USEC (5 * 1000000ull)
#define ANSWER_MAX (64 * 1024)
#define ERROR_BYTES 300
/* Healthchecks.io sends this with status 200. Its `OK (rate limited)` is no failure, because other
 * requests have just arrived. */
#define UNKNOWN_CHECK "OK (not found)"

/* --- the checks */

static void decide(struct alert_order *order, const struct status *status,
		   const struct problem_list *problems, const char *now)
{
	const struct alert_findings findings = {
		.problems = problems,
		.is_hidden = status_hides,
		.userdata = status,
		.partial = !status->snapshot || status->snapshot->mirror,
		.now = now,
	};

	alert_decide(order, &findings);
}

/* A reboot is sent only if a site is down, and then as that one problem. */
static bool is_part_of_reboot(const struct status *status, const struct alert_memory *memory,
			      struct problem *problem)
{
	const struct problem_cause *cause = problem->cause;

	if (cause && problem_is_site(problem) &&
	    reboot_explains(status,
			    &(struct problem){ .kind = cause->kind, .object = cause->object }))
		problem_cause_free(steal(problem->cause));
	return reboot_explains(status, problem) ||
	       (reboot_is_going_on(status, NULL) && alert_repeats_outage(memory, problem));
}

/* A good deploy or change of the store sends no alert, and a deploy that has only begun ends no
 * problem. */
static struct problem_list *unexpected_problems(const struct status *status,
						const struct alert_memory *memory)
{
	struct problem_list *list = status_problems(status);
	size_t kept = 0;

	pacing_notes(status->snapshot, &status->timetable, list);
	for (size_t i = 0; i < list->n_problems; i++) {
		struct problem *problem = &list->problems[i];
		const struct alert_problem *known = alert_memory_problem(memory, problem);
		const bool expected = is_part_of_reboot(status, memory, problem) ||
				      status_expects(status, problem) ||
				      store_change_explains(status, problem);

		if ((known && known->open) || !expected)
			list->problems[kept++] = *problem;
		else
			codec_clear(&problem_schema, problem);
	}
	list->n_problems = kept;
	return list;
}

/* The checks of this host's files and programs are left out, because timerd's sandbox hides them.
 * Returns whether the cluster was queried; `error` is why that is impossible, or NULL. */
static bool check(struct ployzctl *ctl, struct alert_order *order, const char *error,
		  const char *now)
{
	_cleanup_(status_clear) struct status status = {
		.ctl = ctl,
		.doctor = true,
		.skips_firewalls = !alert_tests_firewalls(&order->memory),
		.skips_protection = !alert_plans_protection(&order->memory),
	};
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(problem_list_freep) struct problem_list *problems = NULL;

	if (!error && status_gather(&status, &failure) == 0) {
		problems = unexpected_problems(&status, &order->memory);
		decide(order, &status, problems, now);
		order->memory.checks++;
		if (!status.skips_firewalls)
			order->memory.firewalls_ms = ALERT_FIREWALLS_MS;
		if (status.protection)
			order->memory.protection_ms = ALERT_PROTECTION_MS;
		return true;
	}
	problems = codec_new(&problem_list_schema);
	problem_add(problems, PROBLEM_CHECK_FAILED, OBJECT_OF("cluster"),
		    next_step_new("run `ployzctl doctor` on that machine"),
		    "cannot check the cluster from machine %s: %s", order->machine,
		    error ?: failure.message ?: "the check was interrupted");
	decide(order, &(struct status){ .ctl = ctl }, problems, now);
	return false;
}

/* --- the requests */

/* What is sent to one alert. */
struct parcel {
	const struct alert *alert;
	struct alert_delivery *delivery;
	struct alert_urls *urls; /* NULL: they cannot be decrypted */
	struct alert_message message;
	bool beats;
	struct http_call *webhook, *heartbeat;
};

static struct alert_urls *open_urls(const struct alert_target *target, const char *private_key)
{
	_cleanup_free_ char *name = alert_secret(target->alert.name);
	const struct secret_about about = { SYSTEM_NAMESPACE, name, target->alert.version };
	_cleanup_(secret_key_clear) struct secret_value_key key = { { 0 } };
	_cleanup_(secret_text_freep) char *value = NULL;
	void *urls = NULL;
	size_t size = 0;

	if (target->urls && version_open(target->urls, private_key, &key) &&
	    secret_open(&about, target->urls->sealed, &key, &value, &size) == 0)
		codec_parse(&alert_urls_schema, value, size, CODEC_LENIENT, &urls, NULL);
	return urls;
}

/* Returns why the request has failed, or NULL. The answer's body may repeat the URL, so it is not
 * quoted. */
static char *error_of(const struct http_call *call, const char *machine)
{
	if (!call)
		return xasprintf("machine %s cannot decrypt its URL", machine);
	if (call->status == 200 && str_starts(call->body_start, UNKNOWN_CHECK))
		return xstrdup("it knows no such check, and answers `" UNKNOWN_CHECK "`");
	if (call->status >= 200 && call->status < 300)
		return NULL;
	if (call->status >= 300 && call->status < 400)
		return xasprintf("it redirects (HTTP status %d)", call->status);
	if (call->status >= 400)
		return xasprintf("it answers with HTTP status %d", call->status);
	if (call->error == -ETIMEDOUT)
		return xasprintf("it does not answer within %llu s", HTTP_USEC / 1000000);
	if (call->error == -ECONNREFUSED)
		return xstrdup("it refuses the connection");
	return str_cut(call->text, ERROR_BYTES);
}

/* `calls` has room for this one. */
static struct http_call *add_call(struct http_call *calls, size_t *count, const char *url,
				  const struct alert_message *message)
{
	struct http_call *call = url ? &calls[(*count)++] : NULL;

	if (call)
		call->options = (struct http_options){
			.method = message->body ? "POST" : "GET",
			.url = url,
			.external = true,
			.headers = (const char *const *)message->headers,
			.body = message->body,
			.size = message->body ? strlen(message->body) : 0,
			.type = message->type,
			.timeout_usec = HTTP_USEC,
			.max = ANSWER_MAX,
			.fresh = true,
		};
	return call;
}

static void back_off(const struct alert_memory *memory, const struct parcel *parcel)
{
	struct alert_delivery *delivery = parcel->delivery;
	const int64_t elapsed_ms = MAX2((int64_t)(boot_now_usec() / 1000) - memory->boot_ms, 0);

	delivery->failures++;
	delivery->failed_on = xstrdup(memory->machine);
	delivery->retry_ms =
		alert_backoff_ms(delivery->failures, parcel->webhook->retry_after_s, elapsed_ms);
}

static void record(struct alert_order *order, const struct parcel *parcel, const char *now)
{
	struct alert_delivery *delivery = parcel->delivery;

	if (parcel->beats) {
		free(delivery->heartbeat_error);
		delivery->heartbeat_error = error_of(parcel->heartbeat, order->machine);
	}
	if (delivery->retry_ms)
		return;
	free(steal(delivery->failed_on));
	/* A URL that is lost is a problem before there is anything to send. */
	free(steal(delivery->webhook_error));
	if (parcel->message.body || (parcel->alert->webhook && !parcel->urls))
		delivery->webhook_error = error_of(parcel->webhook, order->machine);
	if (delivery->webhook_error) {
		if (parcel->webhook && !order->test)
			back_off(&order->memory, parcel);
		return;
	}
	delivery->failures = 0;
	/* Folded problems are delivered also without a message. */
	alert_delivered(&order->memory, parcel->alert, parcel->message.body && !order->test);
	if (!parcel->message.body)
		return;
	free(delivery->sent);
	delivery->sent = xstrdup(now);
}

static int deliver(struct ployzctl *ctl, struct alert_order *order, bool beats, const char *now)
{
	_cleanup_free_ struct parcel *parcels = xcalloc(order->n_targets, sizeof(*parcels));
	_cleanup_free_ struct http_call *calls = xcalloc(2 * order->n_targets, sizeof(*calls));
	size_t count = 0;
	int r;

	for (size_t i = 0; i < order->n_targets; i++) {
		struct parcel *p = &parcels[i];

		p->alert = &order->targets[i].alert;
		p->delivery = alert_memory_delivery(&order->memory, p->alert);
		p->urls = open_urls(&order->targets[i], ctl->context.key);
		p->beats = beats && p->alert->heartbeat;
		if (!p->delivery->retry_ms && alert_message(order, p->alert, now, &p->message) &&
		    p->urls)
			p->webhook = add_call(calls, &count, p->urls->webhook, &p->message);
		if (p->beats && p->urls)
			p->heartbeat = add_call(calls, &count, p->urls->heartbeat,
						&(struct alert_message){ .body = NULL });
	}
	r = await_http(ctl, calls, count);
	for (size_t i = 0; i < order->n_targets; i++) {
		if (r == 0)
			record(order, &parcels[i], now);
		alert_message_clear(&parcels[i].message);
		alert_urls_free(parcels[i].urls);
	}
	for (size_t i = 0; i < count; i++)
		free(calls[i].text);
	return r;
}

/* --- the verb */

static int read_order(struct alert_order **ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *text = NULL;
	size_t size = 0;
	const int r = fd_read(STDIN_FILENO, ORDER_MAX, &text, &size);

	if (r == 0 && codec_parse(&alert_order_schema, text, size, CODEC_LENIENT, (void **)ret,
				  &failure) == 0)
		return 0;
	return session_refuse(FAILURE_INVALID, "only timerd runs this verb",
			      "cannot read the alerts from standard input: %s",
			      r < 0 ? strerror(-r) : failure.message);
}

/* The URLs and the key need no bus, so the loss of the bus can be sent too. */
static bool run_checks(struct ployzctl *ctl, struct alert_order *order, const char *now)
{
	const char *error = order->error;

	if (order->test) {
		decide(order, &(struct status){ .ctl = ctl }, &(struct problem_list){ NULL, 0 },
		       now);
		return true;
	}
	if (session_connect(ctl) && !error)
		error = "its bus cannot be used";
	if (!check(ctl, order, error, now) || order->memory.heartbeat_ms)
		return false;
	order->memory.heartbeat_ms = ALERT_CHECK_MS;
	return true;
}

int verb_alert_check(struct ployzctl *ctl, _unused_ const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(alert_order_freep) struct alert_order *order = NULL;
	_cleanup_free_ char *now = time_format(time_now_usec());
	int r = read_order(&order);

	if (!order)
		return r;
	if (session_find(ctl, &failure) < 0)
		return session_report(&failure);
	r = session_loop(ctl);
	if (r < 0)
		return session_refuse(FAILURE_BUG, NULL, "cannot create the event loop: %s",
				      strerror(-r));
	if (deliver(ctl, order, run_checks(ctl, order, now), now) < 0)
		return await_report(ctl, NULL);
	session_json(&alert_memory_schema, &order->memory);
	return EXIT_DONE;
}
