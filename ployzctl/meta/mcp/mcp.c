/* `ployzctl mcp`: reads requests, starts their calls, and answers each when it ends or its time is
 * up. */
#include "ployzctl/meta/mcp/mcp.h"

#include <limits.h>
#include <poll.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "ployzctl/core/context.h"

#define CALLS_MAX 32
#define READ_BYTES 65536

static const struct config_row rows[] = {
	{ "allow-changes", CONFIG_BOOL, offsetof(struct mcp_options, allow_changes), NULL, NULL,
	  "also offer deploy, rollback, restart, scale, heal and failover\n"
	  "Each needs a reason. `deploy` needs the digest of a plan, and `failover` the "
	  "value for `--accept-loss`.",
	  0, 0 },
	{ "directory", CONFIG_STRING, offsetof(struct mcp_options, directory), NULL, "DIR",
	  "let plan and deploy read the files below DIR; by default, they read no file", 0, 0 },
	/* Most clients give up after 60 s. */
	{ "timeout", CONFIG_DURATION, offsetof(struct mcp_options, timeout), "45s", "DURATION",
	  "answer each call within this time; a change then continues\n"
	  "The answer has the id of the deploy, which also outlasts the server. Any other "
	  "call is stopped.",
	  0, 0 },
	CONFIG_END,
};
const struct verb_options options_mcp = { rows, sizeof(struct mcp_options), NULL };

struct server {
	struct protocol_state protocol;
	char **cluster; /* the options that select it */
	int exits;	/* signalfd for SIGCHLD */
	struct strbuf line;
	bool skipping; /* the rest of a line that is too long */
	bool input_ended;
	LIST_HEAD(, call) calls;
	size_t n_calls;
};

/* --- replies */

/* The answer to one line of input. */
struct reply {
	json_t *responses;
	bool is_batch;
	size_t references; /* one for each unanswered call, and one while the line is read */
};

/* Sends the reply when its last reference is dropped. A failure to write ends the loop. */
static void reply_unref(struct reply *reply)
{
	if (!reply || --reply->references)
		return;
	if (json_array_size(reply->responses)) {
		session_json_value(json_incref(
			reply->is_batch ? reply->responses : json_array_get(reply->responses, 0)));
		fflush(stdout);
	}
	json_decref(reply->responses);
	free(reply);
}

/* --- calls */

static void end_request(struct call *call)
{
	json_decref(steal(call->request.id));
	reply_unref(steal(call->reply));
}

static void server_clear(struct server *server)
{
	for (struct call *call = LIST_FIRST(&server->calls), *next = NULL; call; call = next) {
		next = LIST_NEXT(call, link);
		end_request(call);
		call_free(call);
	}
	strbuf_clear(&server->line);
	closep(&server->exits);
	strv_free(server->cluster);
}

static void answer(struct call *call, const int *status)
{
	if (call->reply)
		json_array_append_new(call->reply->responses,
				      protocol_response(&call->request, call_result(call, status)));
	end_request(call);
}

static void start(struct server *server, struct protocol_step *step, struct reply *reply)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct call *call = NULL;

	if (server->n_calls >= CALLS_MAX)
		failure_set(&failure, FAILURE_REFUSED, "repeat the call when one has ended",
			    "cannot call tool %s: %d calls are running",
			    step->invocation.tool->name, CALLS_MAX);
	else
		call_start(step, server->cluster, &call, &failure);
	if (!call) {
		json_array_append_new(reply->responses,
				      protocol_response(&step->request, result_failure(&failure)));
		return;
	}
	call->reply = reply;
	reply->references++;
	call->deadline_usec = boot_now_usec() + server->protocol.options->timeout;
	LIST_INSERT_HEAD(&server->calls, call, link);
	server->n_calls++;
}

/* As after ^C, a deploy that was submitted continues in the cluster. */
static void cancel(const struct server *server, const json_t *id)
{
	struct call *call = NULL;

	LIST_FOREACH (call, &server->calls, link)
		if (json_equal(call->request.id, id)) {
			kill(call->pid, SIGTERM);
			end_request(call);
		}
}

/* Answers the calls that have ended or are due. Returns the milliseconds until the next one is due,
 * or -1 if all are answered. */
static int settle(struct server *server)
{
	const uint64_t now_usec = boot_now_usec();
	uint64_t wait_usec = UINT64_MAX;

	for (struct call *call = LIST_FIRST(&server->calls), *next = NULL; call; call = next) {
		int status = 0;

		next = LIST_NEXT(call, link);
		if (waitpid(call->pid, &status, WNOHANG) == call->pid) {
			answer(call, &status);
			LIST_REMOVE(call, link);
			server->n_calls--;
			call_free(call);
		} else if (call->request.id && call->deadline_usec <= now_usec) {
			answer(call, NULL);
			if (!(call->invocation.tool->flags & TOOL_CHANGES))
				kill(call->pid, SIGTERM);
		} else if (call->request.id) {
			wait_usec = MIN2(wait_usec, call->deadline_usec - now_usec);
		}
	}
	return wait_usec == UINT64_MAX ? -1 : (int)MIN2(wait_usec / 1000 + 1, (uint64_t)INT_MAX);
}

/* --- input */

static void take_step(struct server *server, struct protocol_step *step, struct reply *reply)
{
	if (step->action == PROTOCOL_RESPOND)
		json_array_append_new(reply->responses, steal(step->response));
	else if (step->action == PROTOCOL_CALL)
		start(server, step, reply);
	else if (step->action == PROTOCOL_CANCEL)
		cancel(server, step->request.id);
}

static void take_batch(struct server *server, const json_t *messages, struct reply *reply)
{
	reply->is_batch = true;
	for (size_t i = 0; i < json_array_size(messages); i++) {
		_cleanup_(protocol_step_clear) struct protocol_step step = { 0 };

		protocol_read_batched(&server->protocol, json_array_get(messages, i), &step);
		take_step(server, &step, reply);
	}
}

static void take_line(struct server *server)
{
	_cleanup_(protocol_step_clear) struct protocol_step step = { 0 };
	struct reply *reply = xcalloc(1, sizeof(*reply));

	*reply = (struct reply){ .responses = json_array(), .references = 1 };
	protocol_read(&server->protocol, server->line.text, server->line.size, &step);
	strbuf_clear(&server->line);
	if (step.action == PROTOCOL_BATCH)
		take_batch(server, step.messages, reply);
	else
		take_step(server, &step, reply);
	reply_unref(reply);
}

/* Returns 0 or a negative errno. */
static int read_input(struct server *server)
{
	char bytes[READ_BYTES];
	const ssize_t n = read(STDIN_FILENO, bytes, sizeof(bytes));

	if (n < 0 && errno != ECONNRESET)
		return errno == EINTR || errno == EAGAIN ? 0 : -errno;
	server->input_ended = n <= 0;
	if (server->input_ended)
		take_line(server);
	for (size_t at = 0; (ssize_t)at < n && !terminal_error(stdout);) {
		const char *newline = memchr(bytes + at, '\n', (size_t)n - at);
		const size_t size = newline ? (size_t)(newline - bytes) - at : (size_t)n - at;

		if (!server->skipping)
			strbuf_add(&server->line, bytes + at, size);
		if (newline || server->line.size > MCP_MESSAGE_MAX) {
			take_line(server);
			server->skipping = !newline;
		}
		at += size + 1;
	}
	return 0;
}

/* Runs until the input has ended and all calls are answered, or the output is closed. Returns 0 or
 * a negative errno. */
static int serve(struct server *server)
{
	for (;;) {
		const int wait_ms = settle(server);
		struct pollfd fds[] = { { server->input_ended ? -1 : STDIN_FILENO, POLLIN, 0 },
					{ server->exits, POLLIN, 0 },
					{ STDOUT_FILENO, 0, 0 } };
		struct signalfd_siginfo info;
		int r = 0;

		if (terminal_error(stdout) || (server->input_ended && wait_ms < 0))
			return 0;
		if (poll(fds, ARRAY_SIZE(fds), wait_ms) < 0 && errno != EINTR)
			return -errno;
		if (fds[2].revents)
			return 0;
		if (fds[1].revents && read(server->exits, &info, sizeof(info)) < 0)
			return -errno;
		r = fds[0].revents ? read_input(server) : 0;
		if (r < 0)
			return r;
	}
}

/* --- the start */

static int check_options(const struct mcp_options *options)
{
	struct stat st = { .st_mode = S_IFDIR };
	const int error = options->directory && stat(options->directory, &st) < 0 ? errno : 0;

	if (error || !S_ISDIR(st.st_mode))
		return session_refuse(FAILURE_INVALID, "name the directory of the manifests",
				      "cannot use --directory %s: %s", options->directory,
				      strerror(error ?: ENOTDIR));
	if (!options->timeout)
		return session_refuse(FAILURE_INVALID, "give a duration such as 45s",
				      "cannot use --timeout 0s: no call could finish");
	return 0;
}

/* Returns 0 or a negative errno. */
static int take_signals(struct server *server)
{
	sigset_t mask;

	signal(SIGPIPE, SIG_IGN);
	signal(SIGCHLD, SIG_DFL); /* if it is ignored, the exit codes are lost */
	sigemptyset(&mask);
	sigaddset(&mask, SIGCHLD);
	sigprocmask(SIG_BLOCK, &mask, NULL);
	server->exits = signalfd(-1, &mask, SFD_CLOEXEC);
	return server->exits < 0 ? -errno : 0;
}

int verb_mcp(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(server_clear) struct server server = { .protocol.options = command->options,
							 .exits = -1 };
	const int code =
		check_options(command->options) ?: context_pin(&ctl->options, &server.cluster);
	const int r = code ? 0 : take_signals(&server) ?: serve(&server);

	if (r < 0)
		return session_refuse(FAILURE_FAILED, "start the server again",
				      "cannot wait for requests: %s", strerror(-r));
	return code;
}
