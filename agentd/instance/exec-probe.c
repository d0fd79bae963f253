/* Exec probe: runs the command of a probe in its container, and ends commands that are stuck. */
#include "agentd/agentd.h"
#include "agentd/instance/instance.h"

#define OUTPUT_MAX 200
#define POLL_MIN_USEC 100000ull
#define POLL_MAX_USEC 1000000ull
/* An answer that took longer may show the state from before the engine stalled. */
#define STALL_USEC 1000000ull
#define KILL_USEC (10 * 1000000ull)
#define KILL_ATTEMPTS 5 /* after each timeout; an attempt ends one step of a script */
#define MARK "PLOYZ_PROBE=1"

/* The engines cannot kill a command, and agentd lacks the privilege. This script uses only the
 * builtins of the container's shell. It kills the marked processes that have no children, so that
 * their parents reap them: process 1 may never reap an orphan, and PostgreSQL takes a killed one
 * for a crash. */
static const char kill_script[] =
	"cd /proc || exit; marked=; parents=\n"
	"for pid in [0-9]*; do\n"
	"  read -r stat <$pid/stat || continue\n"
	"  set -- ${stat##*)}\n"
	"  if [ $1 = Z ] || [ $2 = 1 ]; then continue; fi\n"
	"  while read -r line || [ -n \"$line\" ]; do\n"
	"    case $line in *" MARK "*) marked=\"$marked $pid\" parents=\"$parents $2 \";; esac\n"
	"    line=\n"
	"  done <$pid/environ\n"
	"done\n"
	"for pid in $marked; do\n"
	"  case $parents in *\" $pid \"*) ;; *) kill -9 $pid;; esac\n"
	"done\n";

/* A command in the container: that of the probe, or `kill_script`. */
struct execution {
	char *id; /* NULL: not created yet, or ended */
	bool kills;
	bool rechecked;		 /* a slow answer about its timeout has been discarded */
	uint64_t requested_usec; /* when its start was requested, boot-time clock */
	uint64_t running_usec;	 /* when it was first seen running; 0: not yet */
	struct engine_request *stream;
	struct strbuf output; /* only the beginning */
};

struct exec_probe {
	struct engine *engine;
	struct exec_probe_options options;
	struct execution current;
	struct engine_request *request;
	engine_fn on_answer;
	uint64_t asked_usec;  /* when `request` was sent */
	uint64_t waited_usec; /* for the engine, during this probe */
	struct timer *poll;
	char **stuck; /* ids of earlier commands that may still run */
	size_t n_stuck, next_stuck;
	uint64_t stuck_usec; /* when the last of them was given up */
	unsigned kills_left;
};

static void begin_command(struct exec_probe *probe);

static void cancel_request(struct exec_probe *probe)
{
	if (probe->request)
		probe->waited_usec += boot_now_usec() - probe->asked_usec;
	engine_cancel(steal(probe->request));
	timer_disarm(probe->poll);
}

void exec_probe_cancel(struct exec_probe *probe)
{
	struct execution *current = &probe->current;

	cancel_request(probe);
	engine_cancel(current->stream);
	if (current->id) {
		*array_add(probe->stuck, probe->n_stuck) = current->id;
		probe->stuck_usec = boot_now_usec();
		probe->kills_left = current->kills ? 0 : KILL_ATTEMPTS;
	}
	strbuf_clear(&current->output);
	*current = (struct execution){ 0 };
}

/* The callback may free the probe. An image may lack a shell, so the kill is allowed to fail. */
static void finish(struct exec_probe *probe, enum exec_verdict verdict, const char *why)
{
	const bool killed = probe->current.kills;

	exec_probe_cancel(probe);
	if (killed && verdict == EXEC_FAILED)
		log_debug("cannot end the stuck probes in container %.12s: %s",
			  probe->options.container, why);
	if (killed && verdict != EXEC_UNKNOWN)
		begin_command(probe);
	else
		probe->options.fn(verdict, why, probe->waited_usec, probe->options.userdata);
}

/* A restarted engine has forgotten its commands, and one that shuts down is unavailable. */
static enum exec_verdict refusal_verdict(int error, int status)
{
	return error < 0 || status == 404 || status == 503 ? EXEC_UNKNOWN : EXEC_FAILED;
}

static void refused(struct exec_probe *probe, const struct engine_answer *answer)
{
	finish(probe, refusal_verdict(answer->error, answer->status), answer->message);
}

static void on_answer(const struct engine_answer *answer, void *userdata)
{
	struct exec_probe *probe = userdata;

	probe->request = NULL;
	probe->waited_usec += boot_now_usec() - probe->asked_usec;
	probe->on_answer(answer, probe);
}

static void ask(struct exec_probe *probe, const char *path, const json_t *body, engine_fn fn)
{
	probe->on_answer = fn;
	probe->asked_usec = boot_now_usec();
	engine_ask(probe->engine, body ? "POST" : "GET", path, body, ENGINE_USEC, on_answer, probe,
		   &probe->request);
}

static void inspect(struct exec_probe *probe, const char *id, engine_fn fn)
{
	_cleanup_free_ char *path = xasprintf("/exec/%s/json", id);

	ask(probe, path, NULL, fn);
}

static bool is_running(const struct engine_answer *answer)
{
	return json_is_true(json_object_get(answer->json, "Running"));
}

/* --- one command */

static void poll_soon(struct exec_probe *probe)
{
	timer_arm(probe->poll,
		  MIN2(MAX2(probe->options.ready->timeout / 4, POLL_MIN_USEC), POLL_MAX_USEC));
}

static void take_exit(struct exec_probe *probe, const json_t *code)
{
	const struct strbuf *output = &probe->current.output;
	_cleanup_free_ char *marked =
		output->size
			? xasprintf(": " PROBE_OUTPUT_MARK "%s" PROBE_OUTPUT_MARK, output->text)
			: NULL;
	_cleanup_free_ char *why = xasprintf("%s: exit code %lld%s", probe->options.ready->exec[0],
					     (long long)json_integer_value(code), marked ?: "");

	free(steal(probe->current.id));
	finish(probe,
	       json_is_integer(code) && json_integer_value(code) == 0 ? EXEC_PASSED : EXEC_FAILED,
	       why);
}

/* The timeout lies between two answers that show the command running, so it includes no time that
 * the engine has needed. */
static void take_running(struct exec_probe *probe)
{
	struct execution *current = &probe->current;
	const uint64_t now = boot_now_usec();
	const uint64_t timeout = current->kills ? KILL_USEC : probe->options.ready->timeout;

	if (!current->running_usec)
		current->running_usec = now;
	if (now - current->running_usec < timeout) {
		if (current->stream)
			timer_arm(probe->poll, current->running_usec + timeout - now);
		else
			poll_soon(probe);
	} else if (now - probe->asked_usec > STALL_USEC && !current->rechecked) {
		current->rechecked = true;
		timer_arm(probe->poll, STALL_USEC);
	} else {
		finish(probe, EXEC_TIMED_OUT, NULL);
	}
}

static void on_inspected(const struct engine_answer *answer, void *userdata)
{
	struct exec_probe *probe = userdata;

	if (!engine_ok(answer))
		refused(probe, answer);
	else if (is_running(answer) && json_integer_value(json_object_get(answer->json, "Pid")))
		take_running(probe);
	else if (!is_running(answer) && !probe->current.stream)
		take_exit(probe, json_object_get(answer->json, "ExitCode"));
	else if (boot_now_usec() - probe->current.requested_usec < ENGINE_USEC)
		poll_soon(probe);
	else
		finish(probe, EXEC_UNKNOWN, NULL);
}

static void on_poll(void *userdata)
{
	struct exec_probe *probe = userdata;

	inspect(probe, probe->current.id, on_inspected);
}

static void add_output(_unused_ const char *stream, const char *line, size_t size,
		       _unused_ bool cut, void *userdata)
{
	struct strbuf *output = userdata;

	for (size_t i = 0; i < size && output->size < OUTPUT_MAX; i++)
		if (line[i] >= ' ' && line[i] < 127)
			strbuf_add(output, &line[i], 1);
}

static bool expands(const struct exec_probe *probe)
{
	return expand_needed(probe->options.service->ready->exec, probe->options.service);
}

static enum http_flow on_output(_unused_ int status, const char *data, size_t size, void *userdata)
{
	struct exec_probe *probe = userdata;
	_cleanup_(lines_clear) struct lines lines = { .fn = add_output,
						      .userdata = &probe->current.output };

	/* The first chunk is enough for a failure reason; the rest is discarded. A command may
	 * print its arguments, so the output of an expanded one is discarded whole. */
	if (probe->current.output.size == 0 && !expands(probe)) {
		lines_feed(&lines, data, size);
		lines_flush(&lines);
	}
	return HTTP_GO_ON;
}

static void on_output_end(const struct http_answer *answer, void *userdata)
{
	struct exec_probe *probe = userdata;

	probe->current.stream = NULL;
	cancel_request(probe);
	if (answer->error < 0 || answer->status >= 300)
		finish(probe, refusal_verdict(answer->error, answer->status),
		       "the engine could not run the command");
	else
		on_poll(probe);
}

static void on_created(const struct engine_answer *answer, void *userdata)
{
	struct exec_probe *probe = userdata;
	const char *id = json_string_value(json_object_get(answer->json, "Id"));
	_cleanup_json_ json_t *body = json_pack("{s:b, s:b}", "Detach", 0, "Tty", 0);
	_cleanup_free_ char *path = NULL;

	if (!engine_ok(answer) || !id) {
		refused(probe, answer);
		return;
	}
	probe->current.id = xstrdup(id);
	probe->current.requested_usec = boot_now_usec();
	path = xasprintf("/exec/%s/start", id);
	engine_stream(probe->engine, "POST", path, body, on_output, on_output_end, probe,
		      &probe->current.stream);
	poll_soon(probe);
}

static void create(struct exec_probe *probe, json_t *command)
{
	_cleanup_json_ json_t *body = json_pack("{s:b, s:b}", "AttachStdout", 1, "AttachStderr", 1);
	_cleanup_free_ char *path = xasprintf("/containers/%s/exec", probe->options.container);

	json_object_update(body, command);
	ask(probe, path, body, on_created);
}

/* --- the command of the probe */

static void create_command(struct exec_probe *probe, const json_t *config)
{
	const struct exec_probe_options *options = &probe->options;
	_cleanup_json_ json_t *command = json_pack("{s:[s]}", "Env", MARK);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (expand_into(command, "Cmd", options->ready->exec, options->service, config, &failure) <
	    0)
		options->fn(EXEC_FAILED, failure.message, probe->waited_usec, options->userdata);
	else
		create(probe, command);
}

static void on_variables(const struct engine_answer *answer, void *userdata)
{
	if (engine_ok(answer))
		create_command(userdata, json_object_get(answer->json, "Config"));
	else
		refused(userdata, answer);
}

/* Each probe reads the variables from the container, so that agentd keeps no secret in memory. */
static void begin_command(struct exec_probe *probe)
{
	const struct exec_probe_options *options = &probe->options;
	_cleanup_free_ char *path = xasprintf("/containers/%s/json", options->container);

	if (boot_now_usec() - probe->stuck_usec < schedule_stuck(probe->n_stuck)) {
		_cleanup_free_ char *why =
			xasprintf("%s: the commands of %zu earlier probes are still running",
				  options->ready->exec[0], probe->n_stuck);

		options->fn(EXEC_FAILED, why, probe->waited_usec, options->userdata);
	} else if (expands(probe)) {
		ask(probe, path, NULL, on_variables);
	} else {
		create_command(probe, NULL);
	}
}

/* --- stuck commands */

static void kill_stuck(struct exec_probe *probe)
{
	_cleanup_json_ json_t *command =
		json_pack("{s:[s, s, s]}", "Cmd", "/bin/sh", "-c", kill_script);

	probe->kills_left--;
	probe->current.kills = true;
	create(probe, command);
}

static void on_stuck(const struct engine_answer *answer, void *userdata);

static void check_stuck(struct exec_probe *probe)
{
	if (probe->next_stuck < probe->n_stuck)
		inspect(probe, probe->stuck[probe->next_stuck], on_stuck);
	else if (probe->n_stuck && probe->kills_left)
		kill_stuck(probe);
	else
		begin_command(probe);
}

static void on_stuck(const struct engine_answer *answer, void *userdata)
{
	struct exec_probe *probe = userdata;

	if (!engine_ok(answer) && answer->status != 404) {
		refused(probe, answer);
		return;
	}
	if (is_running(answer)) {
		probe->next_stuck++;
	} else {
		free(probe->stuck[probe->next_stuck]);
		probe->stuck[probe->next_stuck] = probe->stuck[--probe->n_stuck];
	}
	check_stuck(probe);
}

void exec_probe_start(struct exec_probe *probe)
{
	probe->waited_usec = 0;
	probe->next_stuck = 0;
	if (probe->engine->up)
		check_stuck(probe);
	else
		finish(probe, EXEC_UNKNOWN, NULL);
}

struct exec_probe *exec_probe_new(struct agentd *agentd, const struct exec_probe_options *options)
{
	struct exec_probe *probe = xcalloc(1, sizeof(*probe));

	probe->engine = agentd->engine;
	probe->options = *options;
	probe->poll = timer_new(agentd->daemon->loop, on_poll, probe);
	return probe;
}

void exec_probe_free(struct exec_probe *probe)
{
	if (!probe)
		return;
	exec_probe_cancel(probe);
	for (size_t i = 0; i < probe->n_stuck; i++)
		free(probe->stuck[i]);
	free(probe->stuck);
	timer_free(probe->poll);
	free(probe);
}
