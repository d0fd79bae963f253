/* Runs an operator's command in an instance or in a one-off container, or a job, and passes on its
 * streams, its signals, the size of its terminal and its exit code. */
#include "agentd/agentd.h"

#include <signal.h>

#define INSPECT_FIRST_USEC 2000ull /* doubles up to WATCH_USEC */
#define WATCH_USEC 200000ull
#define START_USEC 1000000ull
#define DEFER_USEC (10 * 1000000ull) /* the longest wait of a pause for the pid of a command */
/* Docker discards the output that is unread two seconds after the exit. It holds less than this. */
#define REST_BYTES (4 * 1024 * 1024)
/* The engines end the stream at a sequence of keys, which cannot be turned off. */
#define DETACH_KEYS "ctrl-^,ctrl-_,ctrl-^,ctrl-],ctrl-_,ctrl-^,ctrl-],ctrl-],ctrl-_,ctrl-^"
#define EXIT_NOT_EXECUTABLE 126
#define EXIT_NOT_FOUND 127

enum step { STEP_WAIT, STEP_CREATE, STEP_ATTACH, STEP_START, STEP_RUN, STEP_REMOVE };

struct process {
	struct client *client;
	struct attach_command *command;
	enum step step;
	char *what;  /* for messages */
	bool spawns; /* it is the first process of a one-off container or of a job */
	struct job_run *job;
	struct one_off *one_off;
	struct exec *exec;
	char *container; /* id of the instance's container, and later of the one-off container */
	char *object;	 /* /exec/ID or /containers/ID */
	struct hijack hijack;
	struct engine_request *request, *resizing;
	struct timer *pause; /* until the next inspection, or check of the policy */
	uint64_t pause_usec;
	uint64_t since_usec;	/* of the request; boot-time clock */
	uint64_t attached_usec; /* boot-time clock */
	pid_t pid;		/* 0: not known yet */
	int signal;		/* to be sent; 0: none */
	uint32_t size;		/* that the terminal has */
	bool has_output;
	bool defers_pause;     /* freezer_defer() has been called */
	unsigned breaks;       /* the engine's breaks that cannot have ended this output */
	uint64_t give_up_usec; /* of inspections that fail; boot-time clock, or 0 */
	bool drained;	       /* the output had ended when the last inspection began */
	int64_t exit_code;     /* -1: it has not exited */
	char *not_started;     /* the reason, or NULL */
};

static void fail(const struct process *process, const char *hint, const char *why)
{
	client_fail(process->client, FAILURE_ENGINE, hint, "cannot %s %s: %s",
		    process->pid ? "follow" : "run", process->what, why);
}

static void ask(struct process *process, const char *method, const char *suffix, engine_fn fn)
{
	_cleanup_free_ char *path = xasprintf("%s%s", process->object, suffix);

	engine_ask(process->client->agentd->engine, method, path, NULL, ENGINE_USEC, fn, process,
		   &process->request);
}

static struct process *answered(struct process *process)
{
	process->request = NULL;
	client_wake(process->client);
	return process;
}

static bool is_paused(const struct process *process)
{
	return !process->job && freezer_knows(process->client->agentd->freezer, process->container);
}

static void allow_pause(struct process *process)
{
	if (process->defers_pause)
		freezer_proceed(process->client->agentd->freezer, process->container);
	process->defers_pause = false;
}

/* --- the end */

/* The runtimes put their own call chain before the reason. */
static void finish(const struct process *process)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const char *why = process->not_started;
	const bool missing = why && strstr(why, "exec") && !strstr(why, "chdir") &&
			     (strstr(why, "not found") || strcasestr(why, "no such file"));

	if (process->one_off && process->exit_code != 0)
		one_off_explain(process->one_off, process->command->terminal);
	if (!why) {
		client_finish(process->client, process->exit_code, NULL);
		return;
	}
	failure_set(&failure, FAILURE_FAILED,
		    missing ? "name a program that the image has"
			    : "check the command and its options",
		    "cannot run %s: %s", process->what, missing ? "no such command" : why);
	client_finish(process->client, missing ? EXIT_NOT_FOUND : EXIT_NOT_EXECUTABLE, &failure);
}

/* one_off_free() repeats a removal that has failed. */
static void on_removed(_unused_ const struct engine_answer *answer, void *userdata)
{
	finish(answered(userdata));
}

static void poll_remove(struct process *process)
{
	if (process->job)
		job_run_finish(process->job, process->exit_code, process->not_started);
	else if (!process->spawns)
		finish(process);
	else if (!process->request)
		ask(process, "DELETE", "?force=1&v=1", on_removed);
}

/* --- while it runs */

/* The command does not depend on its inspections, so one that fails for a passing reason is
 * repeated. */
static void on_inspection_failed(struct process *process, const struct engine_answer *answer)
{
	const uint64_t now = boot_now_usec();

	if (!process->give_up_usec)
		process->give_up_usec = now + ENGINE_USEC;
	if (answer->status == 404)
		fail(process, NEXT_STATUS, REASON_MISSING);
	else if ((engine_unreachable(answer) || is_paused(process)) && now < process->give_up_usec)
		timer_arm(process->pause, WATCH_USEC);
	else
		fail(process, NEXT_STATUS, answer->message);
}

static void on_inspected(const struct engine_answer *answer, void *userdata)
{
	struct process *process = answered(userdata);
	const json_t *state =
		process->spawns ? json_object_get(answer->json, "State") : answer->json;
	const json_t *code = json_object_get(state, "ExitCode");

	if (!engine_ok(answer)) {
		on_inspection_failed(process, answer);
		return;
	}
	process->give_up_usec = 0;
	if (!process->pid) {
		process->pid = (pid_t)json_integer_value(json_object_get(state, "Pid"));
		process->size = 0; /* the terminal may not have existed yet */
	}
	if (process->drained && json_is_false(json_object_get(state, "Running")) &&
	    json_is_integer(code))
		process->exit_code = json_integer_value(code) & UINT8_MAX;
	timer_arm(process->pause, process->pause_usec);
	process->pause_usec = MIN2(2 * process->pause_usec, WATCH_USEC);
}

/* An inspection blocks after the exit, so the kernel is asked. */
static bool may_have_exited(const struct process *process)
{
	if (!process->pid)
		return boot_now_usec() - process->attached_usec > START_USEC;
	return kill(process->pid, 0) < 0 && errno == ESRCH;
}

static bool has_room(const struct process *process)
{
	const size_t queued = queue_size(&process->client->output);

	if (queued < CLIENT_OUTPUT_BYTES)
		return true;
	timer_arm_within(process->pause, WATCH_USEC);
	return queued < REST_BYTES && may_have_exited(process);
}

/* The engines and Docker's init write the reason why a command has not started to its output. */
static bool is_refusal(const struct process *process, const char *text)
{
	if (process->spawns)
		return str_starts(text, "[FATAL tini");
	return !process->pid && (str_starts(text, "OCI runtime exec failed: ") ||
				 str_starts(text, "unable to find ") ||
				 (str_starts(text, "Error: ") && strstr(text, "OCI runtime")));
}

/* Docker's init writes its line in several pieces. */
static char *refusal_text(struct process *process)
{
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	struct queue *from = &process->hijack.received;
	struct frame frame;

	for (; frame_peek(from, &frame) > 0; frame_drop(from, &frame))
		strbuf_add(&text, frame.data, frame.size);
	strbuf_puts(&text, queue_data(from));
	return str_valid(text.text, MIN2(strcspn(text.text, "\r\n"), REASON_MAX));
}

/* Holds back what looks like a refusal until the exit code shows whether it is one. */
static bool is_held(struct process *process, const struct frame *frame)
{
	if (process->has_output || queue_size(&process->hijack.received) > QUEUE_READ_BYTES ||
	    !is_refusal(process, frame->data))
		return false;
	if (process->exit_code >= EXIT_NOT_EXECUTABLE)
		process->not_started = refusal_text(process);
	return process->exit_code < 0 || process->not_started;
}

/* The output of a terminal has no frames. */
static int pass_output(struct process *process)
{
	struct queue *from = &process->hijack.received;

	while (queue_size(from)) {
		struct frame frame = { FRAME_STDOUT, queue_data(from), queue_size(from) };
		int r = process->command->terminal ? 1 : frame_peek(from, &frame);

		if (r <= 0)
			return process->hijack.ended ? -EPROTO : r;
		if (is_held(process, &frame))
			return 0;
		process->has_output = true;
		frame_add(&process->client->output,
			  frame.kind == FRAME_STDOUT ? FRAME_STDOUT : FRAME_STDERR, frame.data,
			  frame.size);
		queue_drop(from, (size_t)(frame.data + frame.size - queue_data(from)));
	}
	return 0;
}

/* The request fails if the process has not started or has exited, which is harmless. Docker also
 * refuses it during a pause, after which it is repeated. */
static void on_resized(const struct engine_answer *answer, void *userdata)
{
	struct process *process = userdata;

	process->resizing = NULL;
	if (!engine_ok(answer) && is_paused(process))
		process->size = 0;
	client_wake(process->client);
}

static void pass_size(struct process *process)
{
	const uint32_t size = process->client->size;
	_cleanup_free_ char *path = NULL;

	if (!process->command->terminal || size == process->size || process->resizing ||
	    is_paused(process))
		return;
	process->size = size;
	path = xasprintf("%s/resize?h=%u&w=%u", process->object, size >> 16, size & UINT16_MAX);
	engine_ask(process->client->agentd->engine, "POST", path, NULL, ENGINE_USEC, on_resized,
		   process, &process->resizing);
}

static void pass_signal(struct process *process)
{
	_cleanup_free_ char *path = NULL;

	/* Docker would resume a paused container for its stop signal. */
	if (!process->signal || !process->pid || (process->one_off && is_paused(process)))
		return;
	path = xasprintf("%s/kill?signal=%d", process->object, process->signal);
	if (process->job)
		job_run_stop(process->job);
	else if (process->spawns)
		engine_ask_detached(process->client->agentd->engine, "POST", path, ENGINE_USEC);
	else
		exec_signal(process->exec, process->container, process->pid, process->signal);
	process->signal = 0;
}

/* An engine that exits ends the output like a command does. A slow answer is no sign of that, and
 * neither is a break that this connection has outlasted. */
static bool may_be_cut_off(struct process *process)
{
	const struct engine *engine = process->client->agentd->engine;

	if (process->breaks != engine->breaks && engine->up && hijack_is_open(&process->hijack))
		process->breaks = engine->breaks;
	return process->breaks != engine->breaks && process->hijack.ended;
}

/* Docker would take the end of a terminal's input for a request to detach. */
static void poll_run(struct process *process)
{
	struct client *client = process->client;
	const bool last =
		client->input_ended && process->command->input && !process->command->terminal;
	int r = hijack_pass(&process->hijack, &client->input, last, has_room(process));
	const bool ended = process->hijack.ended;

	if (r >= 0)
		r = pass_output(process);
	if (r < 0) {
		fail(process, NEXT_STATUS, "the engine has broken off its output");
		return;
	}
	if (process->pid || ended || boot_now_usec() - process->attached_usec > DEFER_USEC)
		allow_pause(process);
	if (may_be_cut_off(process)) {
		fail(process, "check what the command has done before you repeat it",
		     "the connection to the engine was lost, and the output may be incomplete");
		return;
	}
	if (process->exit_code >= 0) {
		process->step = STEP_REMOVE;
		return;
	}
	pass_size(process);
	pass_signal(process);
	if (process->request || (process->pid && !ended))
		return;
	if (ended != process->drained)
		process->pause_usec = INSPECT_FIRST_USEC;
	else if (timer_is_armed(process->pause))
		return;
	process->drained = ended;
	ask(process, "GET", "/json", on_inspected);
}

/* --- the start */

static void on_started(const struct engine_answer *answer, void *userdata)
{
	struct process *process = answered(userdata);

	process->attached_usec = boot_now_usec();
	process->step = engine_ok(answer) ? STEP_RUN : STEP_REMOVE;
	if (answer->error < 0)
		fail(process, NEXT_STATUS, answer->message);
	else if (!engine_ok(answer))
		process->not_started = xstrdup(answer->message);
}

static void poll_attach(struct process *process)
{
	_cleanup_free_ char *why = NULL;
	int r = process->request ? 0 : hijack_await(&process->hijack, &why);

	process->attached_usec = boot_now_usec();
	if (r < 0 && process->hijack.status >= 400 && strstr(why, "OCI ")) {
		process->not_started = steal(why);
		process->step = STEP_REMOVE;
	} else if (r < 0) {
		fail(process, NEXT_STATUS, why);
	} else if (r > 0 && process->job) {
		process->step = STEP_START;
	} else if (r > 0 && process->spawns) {
		ask(process, "POST", "/start", on_started);
	} else if (r > 0) {
		process->step = STEP_RUN;
	}
}

static void poll_start(struct process *process)
{
	process->attached_usec = boot_now_usec();
	if (job_run_start(process->job))
		process->step = STEP_RUN;
}

static void attach(struct process *process, const char *id)
{
	const struct attach_command *command = process->command;
	_cleanup_json_ json_t *body = json_pack("{s:b}", "Tty", command->terminal);
	_cleanup_free_ char *keys = http_escape(DETACH_KEYS, NULL), *path = NULL;
	int r;

	process->object = xasprintf("/%s/%s", process->spawns ? "containers" : "exec", id);
	path = process->spawns
		       ? xasprintf("%s/attach?stream=1&stdout=1&stderr=1&stdin=%d&detachKeys=%s",
				   process->object, command->input, keys)
		       : xasprintf("%s/start", process->object);
	r = hijack_open(&process->hijack, process->client, path, process->spawns ? NULL : body);
	if (r < 0)
		fail(process, NEXT_STATUS, strerror(-r));
	process->step = STEP_ATTACH;
}

static void on_created(const struct engine_answer *answer, void *userdata)
{
	struct process *process = answered(userdata);
	const char *id = json_string_value(json_object_get(answer->json, "Id"));
	int r;

	if (!engine_ok(answer) || !id) {
		fail(process, NEXT_STATUS, answer->message);
		return;
	}
	r = exec_new(process->client->agentd, id, &process->exec);
	if (r < 0)
		fail(process, failure_write_hint(r), strerror(-r));
	else
		attach(process, id);
}

/* Returns the keys that the configurations of an exec and of a container have in common. */
static json_t *settings_of(const struct attach_command *command)
{
	json_t *size = command->rows ? json_pack("[I, I]", (json_int_t)command->rows,
						 (json_int_t)command->columns)
				     : NULL;

	return json_pack("{s:b, s:b, s:b, s:b, s:o*, s:o, s:s*, s:s*}", "AttachStdin",
			 command->input, "AttachStdout", true, "AttachStderr", true, "Tty",
			 command->terminal, "ConsoleSize", size, "Env",
			 container_strings(command->env), "User", command->user, "WorkingDir",
			 command->directory);
}

static void poll_create(struct process *process)
{
	_cleanup_json_ json_t *body = settings_of(process->command);
	_cleanup_free_ char *path = xasprintf("/containers/%s/exec", process->container);
	struct client *client = process->client;

	if (process->job) {
		const char *id = job_run_poll(process->job);

		if (id)
			attach(process, id);
	} else if (process->spawns) {
		const char *id;

		if (!process->one_off)
			process->one_off = one_off_new(client, process->command);
		id = client->finished ? NULL : one_off_poll(process->one_off, body);
		if (!id)
			return;
		free(process->container);
		process->container = xstrdup(id);
		process->defers_pause = true;
		freezer_defer(client->agentd->freezer, id);
		attach(process, id);
	} else if (!process->request) {
		json_object_set_new(body, "Cmd", container_strings(process->command->command));
		json_object_set_new(body, "DetachKeys", json_string(DETACH_KEYS));
		engine_ask(client->agentd->engine, "POST", path, body, ENGINE_USEC, on_created,
			   process, &process->request);
	}
}

/* Whether the policy refuses a new process, and has not been compared with the store since the
 * request arrived. */
static bool policy_may_be_old(const struct process *process)
{
	const struct agentd *agentd = process->client->agentd;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(agent_start_freep) struct agent_start *order = NULL;

	if (process->spawns && agentd->follow &&
	    stream_follow_checked(agentd->follow) < process->since_usec)
		order = order_load(agentd, process->command->target.instance);
	return order &&
	       policies_permit_privileges(agentd, order->command.ns, order->service, &failure) < 0;
}

static void await_policy(struct process *process)
{
	if (boot_now_usec() - process->since_usec > COMMAND_WAIT_USEC) {
		fail(process, "run `ployzctl doctor`",
		     "the store has not answered with the namespace's policy");
		return;
	}
	stream_follow_check(process->client->agentd->follow);
	timer_arm(process->pause, HEAD_RETRY_USEC);
}

/* The engines refuse a command in a paused container, and Docker hangs if the pause comes during
 * the start. */
static void poll_wait(struct process *process)
{
	struct client *client = process->client;
	const char *why = NULL;

	if (!target_await(client, process->spawns ? NULL : process->container,
			  process->command->terminal, &why)) {
		if (why)
			fail(process, NEXT_STATUS, why);
		return;
	}
	if (policy_may_be_old(process)) {
		await_policy(process);
		return;
	}
	process->defers_pause = !process->spawns;
	if (process->defers_pause)
		freezer_defer(client->agentd->freezer, process->container);
	process->breaks = client->agentd->engine->breaks;
	process->step = STEP_CREATE;
}

/* --- the client */

static void on_poll(void *work)
{
	static void (*const polls[])(struct process *process) = {
		[STEP_WAIT] = poll_wait,   [STEP_CREATE] = poll_create, [STEP_ATTACH] = poll_attach,
		[STEP_START] = poll_start, [STEP_RUN] = poll_run,	[STEP_REMOVE] = poll_remove,
	};
	struct process *process = work;
	const enum step step = process->step;

	if (process->one_off && step > STEP_CREATE && step < STEP_REMOVE &&
	    !one_off_check(process->one_off))
		return;
	polls[step](process);
	if (process->step != step)
		client_wake(process->client);
}

static void on_signal(void *work, int number)
{
	struct process *process = work;

	process->signal = number;
	if (process->step <= STEP_CREATE)
		client_finish(process->client, 128 + number, NULL);
}

static void on_release(void *work)
{
	struct process *process = work;

	engine_cancel(process->request);
	engine_cancel(process->resizing);
	hijack_close(&process->hijack);
	allow_pause(process);
	exec_release(process->exec, process->exit_code >= 0);
	one_off_free(process->one_off);
	job_run_free(process->job);
	timer_free(process->pause);
	attach_command_free(process->command);
	free(process->what);
	free(process->container);
	free(process->object);
	free(process->not_started);
	free(process);
}

static void on_pause_end(void *userdata)
{
	client_wake(((struct process *)userdata)->client);
}

/* Returns NULL after failing the call. */
static struct process *process_new(struct bus_call *call, const struct control *control,
				   const struct attach_command *command, bool spawns)
{
	static const struct client_ops ops = { on_poll, on_signal, on_release };
	struct process *process = xmalloc(sizeof(*process));
	struct client *client;

	*process = (struct process){
		.command = codec_copy(&attach_command_schema, command),
		.spawns = spawns,
		.container = xstrdup(control->container),
		.hijack.fd = -1,
		.pause = timer_new(control->agentd->daemon->loop, on_pause_end, process),
		.since_usec = boot_now_usec(),
		.pause_usec = INSPECT_FIRST_USEC,
		.exit_code = -1,
	};
	client = client_new(control->agentd, call, command->target.ns, &ops, process);
	if (!client)
		return NULL;
	process->client = client;
	client->size = attach_size((uint16_t)command->rows, (uint16_t)command->columns);
	return process;
}

/* Returns false after failing the call. */
static bool take_probe(struct bus_call *call, const struct control *control,
		       struct attach_command *command)
{
	command->command = (char **)prober_command(control->prober);
	if (!command->command)
		bus_call_failf(call, FAILURE_NOT_FOUND, nullptr,
			       "cannot run the health check of %s: it has no command",
			       command->target.instance);
	return command->command;
}

/* The arguments are not logged, because they may hold a password. */
void process_serve(struct bus_call *call, void *request, void *userdata)
{
	struct attach_command asked = *(const struct attach_command *)request;
	const struct attach_command *command = &asked;
	const bool spawns = bus_call_subject(call) == SUBJECT_AGENT_SPAWN;
	const struct control *control = target_find(
		userdata, call, spawns ? "create a container like" : "run a command in", !spawns);
	struct process *process = NULL;

	if (control && (!asked.probe || take_probe(call, control, &asked)))
		process = process_new(call, control, command, spawns);
	if (!process)
		return;
	if (command->volumes == ATTACH_VOLUMES_UNSET)
		process->command->volumes = bus_call_signer(call)->creator ? ATTACH_VOLUMES_NONE
									   : ATTACH_VOLUMES_GUARDED;
	process->what = xasprintf("`%.200s` %s %s", command->command[0], spawns ? "beside" : "in",
				  command->target.instance);
	target_log(&command->target, "runs `%.200s` in %s%s", command->command[0],
		   spawns ? "a container like " : "", command->target.instance);
	client_invite(process->client, false);
}

void process_serve_job(struct bus_call *call, void *request, void *userdata)
{
	struct attach_command command = { .target = ((const struct attach_job *)request)->target };
	struct control *control = target_find(userdata, call, "run job", false);
	struct process *process = NULL;

	if (!control)
		return;
	command.terminal = control->service && control->service->tty;
	process = process_new(call, control, &command, true);
	if (!process)
		return;
	process->what = xasprintf("job %s/%s", control->fact->ns, control->fact->service);
	process->job = job_run_new(process->client, control);
	if (process->client->finished)
		return;
	target_log(&command.target, "runs %s", process->what);
	client_invite(process->client, false);
}
