/* `ployzctl metrics`: gathers the report of `status`, the machines' usage and the gateways'
 * counters for Prometheus. */
#include <sys/mman.h>
#include <sys/wait.h>

#include "lib/base/program.h"
#include "ployzctl/context.h"
#include "ployzctl/monitor/monitor.h"

#define STATUS_MAX_BYTES (1U << 30)

struct metrics_options {
	char *listen;
};
static const struct config_row metrics_rows[] = {
	{ "listen", CONFIG_STRING, offsetof(struct metrics_options, listen), NULL, "ADDRESS",
	  "serve /metrics over HTTP at this address, such as 127.0.0.1:9742", 0, 0 },
	CONFIG_END,
};

static void pass_option(char ***argv, const char *key, const char *value)
{
	if (value)
		strv_push(argv, xasprintf("--%s=%s", key, value));
}

/* Returns the exit code of `status --json`, or a negative errno. */
static int run_status(const struct global_options *options, int output)
{
	_cleanup_(strv_freep) char **argv = strv_split("ployzctl status --json", " ");
	const int fds[] = { PROGRAM_INHERIT, output, PROGRAM_INHERIT };
	/* This path remains valid when an upgrade replaces the program. */
	struct program_options program = { .path = "/proc/self/exe",
					   .fds = fds,
					   .keep_mask = true };
	int status, r;
	pid_t pid;

	pass_option(&argv, "bus", options->bus);
	pass_option(&argv, "context", options->context);
	pass_option(&argv, "dir", options->dir);
	pass_option(&argv, "machine", options->machine);
	program.argv = argv;
	r = program_start(&program, &pid);
	if (r < 0)
		return r;
	if (waitpid(pid, &status, 0) < 0)
		return -errno;
	return WIFEXITED(status) ? WEXITSTATUS(status) : -EINTR;
}

/* The metrics are made from the report of `status`, so that the two never disagree. */
static int read_status(const struct ployzctl *ctl, json_t **ret)
{
	_cleanup_close_ int fd = memfd_create("status", MFD_CLOEXEC);
	_cleanup_free_ char *text = NULL;
	int code = fd < 0 ? -errno : run_status(&ctl->options, fd), r = code;

	if (r >= 0)
		r = lseek(fd, 0, SEEK_SET) < 0 ? -errno
					       : fd_read(fd, STATUS_MAX_BYTES, &text, NULL);
	*ret = r < 0 ? NULL : json_loads(text, JSON_ALLOW_NUL, NULL);
	if (*ret)
		return 0;
	if (code > 0 && streq(text, ""))
		return code;
	return session_refuse(FAILURE_FAILED, NEXT_STATUS, "cannot read the cluster's status: %s",
			      strerror(r < 0 ? -r : EBADMSG));
}

/* A daemon that has not answered `status` is not asked, so that its timeout passes only once. */
static int ask(struct ployzctl *ctl, const struct scrape *scrape, enum subject_id subject,
	       struct answers *ret)
{
	const bool certificates = subject == SUBJECT_CERT_LIST; /* every certd knows all of them */
	_cleanup_(strv_freep) char **machines = NULL;
	json_t *observed;
	size_t i;
	int code;

	json_array_foreach (json_object_get(scrape->status, "observation"), i, observed) {
		const char *machine, *daemon;

		if (json_unpack(observed, "{s:s, s:s, s:{}}", "machine", &machine, "daemon",
				&daemon, "status") == 0 &&
		    streq(daemon, subjects[subject].owner) && !(certificates && machines))
			strv_push(&machines, xstrdup(machine));
	}
	code = answers_gather(ctl, subject, machines, certificates ? NULL : &scrape->scope,
			      REQUEST_USEC, ret);
	/* The metrics count these failures. */
	if (!code)
		answers_report(ret);
	return code;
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
	int code = read_status(ctl, &scrape.status);
	const json_t *mirror = json_object_get(json_object_get(scrape.status, "intent"), "mirror");

	if (!code)
		code = session_open(ctl);
	if (!code)
		code = answers_scope(ctl, json_is_true(mirror), &scrape.scope);
	if (!code)
		code = ask(ctl, &scrape, SUBJECT_AGENT_USAGE, &scrape.usage);
	if (!code)
		code = ask(ctl, &scrape, SUBJECT_ROUTED_TRAFFIC, &scrape.traffic);
	if (!code)
		code = ask(ctl, &scrape, SUBJECT_CERT_LIST, &scrape.certificates);
	if (!code)
		*ret = exposition_text(&scrape);
	return code;
}

/* Each scrape finds its cluster again, and must not follow a later `context use`. */
static int keep_context(struct global_options *options)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (options->context || options->dir || options->bus || *(getenv("PLOYZ_CONTEXT") ?: "") ||
	    *(getenv("PLOYZ_DIR") ?: ""))
		return 0;
	if (context_current(&options->context, &failure) < 0)
		return session_report(&failure);
	if (!options->context && !context_exists(CONTEXT_DEFAULT))
		options->context = xstrdup(CONTEXT_DEFAULT);
	return 0;
}

int verb_metrics(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_free_ char *text = NULL;
	struct metrics_options options = { 0 };
	CLEANUP_OPTIONS(metrics_rows, &options);
	int code = arguments_take(ctl, "metrics", metrics_rows, NULL, &options, argc, argv, 0, 0,
				  &words);

	if (code)
		return MAX2(code, 0);
	if (ctl->options.json)
		return session_refuse(
			FAILURE_INVALID, "run `ployzctl top --json` or `ployzctl status --json`",
			"cannot print metrics as JSON: they have Prometheus's format");
	if (options.listen)
		return keep_context(&ctl->options) ?: exporter_run(ctl, options.listen, collect);
	code = collect(ctl, &text);
	if (text)
		terminal_raw(stdout, text, strlen(text));
	return code;
}
