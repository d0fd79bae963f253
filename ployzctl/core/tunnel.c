/* Sends a request to `ployzctl context serve` on the first host of a context that works. */
#include <linux/sockios.h>
#include <poll.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/utsname.h>

#include "ployzctl/core/context.h"

#define ANSWER_USEC (45 * 1000000ull)
#define PROMPT_USEC (180 * 1000000ull) /* at a terminal, where ssh may ask for a passphrase */
#define REUSE_USEC (2 * 1000000ull)    /* for one round trip on an open connection */
#define SIGNAL_POLL_MSEC 200
#define SHELL_NOT_FOUND 127
#define SERVE "ployzctl context serve"
#define SERVE_AS_ROOT "sh -c '[ $(id -u) = 0 ] || set -- sudo -n; exec \"$@\" " SERVE "'"
#define OPTIONS(...) ((const char *const[]){ __VA_ARGS__, NULL })

void tunnel_free(struct tunnel *tunnel)
{
	if (!tunnel)
		return;
	sd_event_source_disable_unref(tunnel->watch);
	ssh_clear(&tunnel->ssh);
	ssh_keep_clear(&tunnel->keep);
	json_decref(tunnel->answer);
	free(tunnel->host);
	free(tunnel);
}

/* --- one host */

enum login {
	LOGIN_KEPT,  /* the request changes nothing, and may use the login of an earlier command */
	LOGIN_FRESH, /* it gives access, so the host must check the ssh key now */
};

/* One request to one host; all fields are borrowed. */
struct attempt {
	struct tunnel *tunnel;
	const struct context *context;
	const char *program;
	const char *line;
};

/* ssh uses the first value given for an option. These override the settings for interactive logins
 * that would break the stream or leave a process behind; a running master connection is used. */
static char **command_for(const struct attempt *attempt, const char *const *first)
{
	const struct context *context = attempt->context;
	const char *const fixed[] = { "-oConnectTimeout=10",
				      "-oServerAliveInterval=10",
				      "-oControlMaster=no",
				      "-oClearAllForwardings=yes",
				      "-oRemoteCommand=none",
				      "-oLogLevel=ERROR",
				      "-Tax",
				      "--",
				      attempt->tunnel->host,
				      context->ssh_as_root ? SERVE_AS_ROOT : SERVE };
	char **argv = NULL;

	strv_push(&argv, xstrdup(attempt->program));
	for (; *first; first++)
		strv_push(&argv, xstrdup(*first));
	for (char **option = context->ssh_options; option && *option; option++)
		strv_push(&argv, xasprintf("-o%s", *option));
	for (size_t i = 0; i < ARRAY_SIZE(fixed); i++)
		strv_push(&argv, xstrdup(fixed[i]));
	return argv;
}

/* Some verbs block the signals before they open the session. */
static bool is_interrupted(void)
{
	sigset_t set;

	return sigpending(&set) == 0 && (sigismember(&set, SIGINT) || sigismember(&set, SIGTERM));
}

/* Returns the number of bytes, 0 at the end, or a negative errno. */
static ssize_t read_some(const struct ssh *ssh, char *text, size_t size, uint64_t deadline)
{
	ssize_t n;

	do {
		if (is_interrupted())
			return -EINTR;
		if (boot_now_usec() > deadline)
			return -ETIMEDOUT;
	} while (terminal_poll(&(struct pollfd){ ssh->stream, POLLIN, 0 }, 1, SIGNAL_POLL_MSEC) <=
		 0);
	n = read(ssh->stream, text, size);
	return n < 0 ? -ECONNRESET : n;
}

/* Skips what the login shell prints. Nothing follows the answer until a connection is opened. */
static int read_answer(struct tunnel *tunnel)
{
	uint64_t deadline = boot_now_usec() + (isatty(STDERR_FILENO) ? PROMPT_USEC : ANSWER_USEC);
	_cleanup_(secret_text_freep) char *text = xcalloc(1, TUNNEL_LINE_MAX + 1);
	const char *mark = NULL;
	size_t size = 0;

	while (!mark || !strchr(mark, '\n')) {
		ssize_t n = read_some(&tunnel->ssh, text + size, TUNNEL_LINE_MAX - size, deadline);

		if (n <= 0)
			return n < 0 ? (int)n : -ECONNRESET;
		size += (size_t)n;
		mark = memmem(text, size, TUNNEL_MARK, strlen(TUNNEL_MARK));
	}
	tunnel->answer = json_loads(mark + strlen(TUNNEL_MARK), JSON_DISABLE_EOF_CHECK, NULL);
	return json_unpack(tunnel->answer, "{s:s}", "version", &tunnel->version) < 0 ? -EPROTO : 0;
}

static int send_request(const struct attempt *attempt, const char *const *options)
{
	_cleanup_(strv_freep) char **argv = command_for(attempt, options);
	struct ssh *ssh = &attempt->tunnel->ssh;
	int r = ssh_start(ssh, argv);

	if (r < 0)
		return r;
	return send(ssh->stream, attempt->line, strlen(attempt->line), MSG_NOSIGNAL) < 0 ? -errno
											 : 0;
}

/* Returns the output of `ssh -G`, which the caller frees, or NULL. */
static char *read_settings(const struct attempt *attempt)
{
	const uint64_t deadline = boot_now_usec() + REUSE_USEC;
	_cleanup_(strv_freep) char **argv = command_for(attempt, OPTIONS("-G"));
	_cleanup_free_ char *text = xcalloc(1, TUNNEL_LINE_MAX + 1);
	_cleanup_(ssh_clear) struct ssh ssh = SSH_INIT;
	size_t size = 0;
	ssize_t n;

	if (ssh_start(&ssh, argv) < 0)
		return NULL;
	while ((n = read_some(&ssh, text + size, TUNNEL_LINE_MAX - size, deadline)) > 0)
		size += (size_t)n;
	return n == 0 && ssh_stop(&ssh) == 0 ? steal(text) : NULL;
}

/* If ssh cannot print its settings, the login that follows reports why. */
static void find_sockets(const struct attempt *attempt)
{
	_cleanup_free_ char *text = read_settings(attempt);

	if (text)
		ssh_keep_find(text, &attempt->tunnel->keep);
}

char *tunnel_hostname(const struct ployzctl *ctl)
{
	static const char key[] = "\nhostname ";
	_cleanup_free_ char *program = programs_find("ssh"), *text = NULL;
	const char *name = NULL;

	if (ctl->tunnel && program)
		text = read_settings(
			&(struct attempt){ ctl->tunnel, &ctl->context, program, NULL });
	name = text ? strstr(text, key) : NULL;
	if (!name)
		return NULL;
	name += strlen(key);
	return xstrndup(name, strcspn(name, "\n"));
}

/* ssh reads its input only after the host has opened the session. That distinguishes a slow answer
 * from a connection that a change of the network has broken. */
static bool session_opens(const struct ssh *ssh)
{
	int unread = 0;
	char byte;

	if (poll(&(struct pollfd){ ssh->stream, POLLIN, 0 }, 1, REUSE_USEC / 1000) > 0)
		return recv(ssh->stream, &byte, 1, MSG_PEEK) > 0;
	return ioctl(ssh->stream, SIOCOUTQ, &unread) == 0 && unread == 0;
}

/* Sends the request over an open connection, and returns whether that works. The ProxyCommand
 * keeps ssh from logging in instead, which may take longer and prompt. */
static bool reuse(const struct attempt *attempt, const char *socket, const char *option)
{
	struct ssh *ssh = &attempt->tunnel->ssh;

	if (!socket || access(socket, F_OK) < 0)
		return false;
	if (send_request(attempt, OPTIONS("-oProxyCommand=false", option)) == 0 &&
	    session_opens(ssh))
		return true;
	ssh_clear(ssh);
	*ssh = (struct ssh)SSH_INIT;
	return false;
}

static int send_kept(const struct attempt *attempt)
{
	const struct ssh_keep *keep = &attempt->tunnel->keep;
	_cleanup_free_ char *path = NULL;

	find_sockets(attempt);
	if (!keep->socket)
		return send_request(attempt, OPTIONS(NULL));
	path = xasprintf("-oControlPath=%s", keep->socket);
	if (reuse(attempt, keep->socket, path))
		return 0;
	if (unlink(keep->socket) < 0 && errno != ENOENT)
		return -errno;
	if (reuse(attempt, keep->user_socket, NULL))
		return 0;
	return send_request(
		attempt, OPTIONS(path, "-oControlMaster=yes", "-oControlPersist=" SSH_KEEP_IDLE));
}

static bool has_own_sharing(const struct context *context)
{
	for (char **option = context->ssh_options; option && *option; option++)
		if (strncasecmp(*option, "Control", strlen("Control")) == 0)
			return true;
	return context->ssh_sharing != NULL;
}

static int exchange(const struct attempt *attempt, enum login how)
{
	int r;

	if (how == LOGIN_KEPT && !has_own_sharing(attempt->context))
		r = send_kept(attempt);
	else
		r = send_request(attempt, OPTIONS(attempt->context->ssh_sharing));
	return r < 0 ? r : read_answer(attempt->tunnel);
}

static int explain(struct tunnel *tunnel, int error, struct failure *failure)
{
	int status = ssh_stop(&tunnel->ssh);
	_cleanup_free_ char *errors = ssh_errors(&tunnel->ssh);
	_cleanup_free_ char *hint =
		xasprintf("check that `ssh %s ployzctl version` logs in", tunnel->host);
	const char *own = strstr(errors, SESSION_ERROR_MARK);

	if (status == SHELL_NOT_FOUND)
		return failure_set(failure, FAILURE_UNREACHABLE,
				   "name a machine of the cluster, or create one with `ployzctl "
				   "init NAME ssh://USER@HOST`",
				   "cannot use %s: Ployz is not installed there", tunnel->host);
	if (own)
		return failure_set(failure,
				   status == EXIT_FAILED      ? FAILURE_REFUSED
				   : status == EXIT_USAGE     ? FAILURE_INVALID
				   : status == EXIT_NO_QUORUM ? FAILURE_NO_QUORUM
				   : status == EXIT_UNKNOWN   ? FAILURE_UNKNOWN
							      : FAILURE_UNREACHABLE,
				   NULL, "on %s: %s", tunnel->host,
				   own + strlen(SESSION_ERROR_MARK));
	return failure_set(failure, FAILURE_UNREACHABLE, hint, "cannot reach %s: %s", tunnel->host,
			   *errors ? errors : strerror(-error));
}

static const char *answered(const struct tunnel *tunnel, const char *key)
{
	return json_string_value(json_object_get(tunnel->answer, key));
}

/* Returns the words MACHINE, USER and PASSWORD, or NULL. Each machine has its own password, which
 * it gives only to a privileged account. */
static char **login_for(const struct tunnel *tunnel, const struct context *context)
{
	_cleanup_(strv_freep) char **known = NULL;

	strv_push(&known, xstrdup(answered(tunnel, "login") ?: ""));
	for (char **login = context->logins; login && *login; login++)
		strv_push(&known, xstrdup(*login));
	for (char **login = known; *login; login++) {
		_cleanup_(strv_freep) char **words = strv_split(*login, " \t\r\n");

		if (strv_count(words) == 3 && name_valid(words[0]) &&
		    streq(words[0], answered(tunnel, "machine")))
			return steal(words);
	}
	return NULL;
}

/* Such a host keeps its password. An older one does not know the request for that. */
static bool accepts_key(const struct tunnel *tunnel)
{
	const char *machine = answered(tunnel, "machine");

	return json_is_true(json_object_get(tunnel->answer, "by_key")) && machine &&
	       name_valid(machine);
}

/* Returns NULL after setting `failure`. */
static struct tunnel *ask_host(const struct context *context, const char *host,
			       const json_t *request, enum login how, struct failure *failure)
{
	_cleanup_(tunnel_freep) struct tunnel *tunnel = xmalloc(sizeof(*tunnel));
	_cleanup_free_ char *program = programs_find("ssh"), *json = json_text(request);
	_cleanup_free_ char *line = xasprintf("%s\n", json);
	_cleanup_(strv_freep) char **login = NULL;
	int r;

	*tunnel = (struct tunnel){ .ssh = SSH_INIT, .keep = SSH_KEEP_INIT, .host = xstrdup(host) };
	if (!program) {
		failure_set(failure, FAILURE_FAILED, "run `apt-get install openssh-client`",
			    "cannot reach %s: ssh is not installed", host);
		return NULL;
	}
	r = exchange(&(struct attempt){ tunnel, context, program, line }, how);
	if (r < 0) {
		explain(tunnel, r, failure);
		return NULL;
	}
	login = login_for(tunnel, context);
	if (login || accepts_key(tunnel))
		return steal(tunnel);
	failure_set(failure, FAILURE_UNREACHABLE,
		    "add the account to group ployz there, or pass a file from `ployzctl operator "
		    "add NAME` to `ployzctl context add NAME ssh://USER@HOST --from FILE`",
		    "cannot use %s: neither the account nor the context has the password of that "
		    "machine's bus",
		    host);
	return NULL;
}

/* --- the hosts in turn */

static char *failure_line(const struct failure *failure)
{
	return xasprintf("%s%s%s", failure->message, failure->hint ? "; " : "",
			 failure->hint ?: "");
}

/* Begins with the host `first` if the context lists it. Returns NULL after setting `failure`. */
static struct tunnel *ask_hosts(const struct context *context, const char *first,
				const json_t *request, enum login how, struct failure *failure)
{
	_cleanup_(strv_freep) char **reasons = NULL;
	_cleanup_free_ char *details = NULL, *text = NULL;
	size_t count = strv_count(context->hosts), start = 0;

	for (size_t i = 0; i < count; i++) {
		if (context_check_host(context->hosts[i], failure) < 0)
			return NULL;
		if (streq(context->hosts[i], first))
			start = i;
	}
	for (size_t i = 0; i < count; i++) {
		struct tunnel *tunnel = ask_host(context, context->hosts[(start + i) % count],
						 request, how, failure);

		if (tunnel) {
			for (char **reason = reasons; reason && *reason; reason++)
				terminal_line(stderr, "warning: using %s: %s", tunnel->host,
					      *reason);
			failure_clear(failure);
			return tunnel;
		}
		if (count == 1 || !failure_is_transient(failure) || is_interrupted())
			return NULL;
		strv_push(&reasons, failure_line(failure));
	}
	details = strv_join(reasons, "\n");
	text = xasprintf("cannot reach the cluster: none of its %zu hosts works\n%s", count,
			 details);
	failure_set_lines(failure, FAILURE_UNREACHABLE, NULL, text);
	return NULL;
}

static const char *host_after(char *const *hosts, const char *host)
{
	for (char *const *at = hosts; *at; at++)
		if (streq(*at, host) && at[1])
			return at[1];
	return hosts[0];
}

/* A host that is off delays only one command, because the next begins with the host that worked.
 * The host `lost`, which may be NULL, is tried last. The note is a cache, and the directory of a
 * context may be read-only. */
static struct tunnel *ask_last_host_first(const struct ployzctl *ctl, const char *lost,
					  const json_t *request, struct failure *failure)
{
	_cleanup_free_ char *note = NULL, *last = NULL;
	struct tunnel *tunnel;

	if (ctl->context_file && ctl->context.hosts[1]) {
		note = xasprintf("%s" CONTEXT_LAST_HOST, ctl->context_file);
		if (file_read(note, TUNNEL_LINE_MAX, &last, NULL) < 0)
			last = xstrdup(ctl->context.hosts[0]);
	}
	tunnel = ask_hosts(&ctl->context, lost ? host_after(ctl->context.hosts, lost) : last,
			   request, LOGIN_KEPT, failure);
	if (tunnel && note && !streq(tunnel->host, last))
		(void)file_write_atomic(note, tunnel->host, strlen(tunnel->host), 0600);
	return tunnel;
}

int tunnel_open(struct ployzctl *ctl, struct failure *failure)
{
	static const char *const login_keys[] = { "machine", "user", "password" };
	const char *verb = ctl->verb ? ctl->verb->name : "";
	_cleanup_json_ json_t *request =
		json_pack("{s:b, s:b}", "problems", streq(verb, "status") || streq(verb, "doctor"),
			  "key", ctl->verb && (ctl->verb->flags & VERB_DECRYPTS));
	_cleanup_free_ char *lost = ctl->tunnel ? xstrdup(ctl->tunnel->host) : NULL;
	_cleanup_(strv_freep) char **login = NULL;
	int port;

	if (ctl->options.bus)
		return failure_set(failure, FAILURE_INVALID, "omit --bus",
				   "cannot use --bus: the context reaches its bus through ssh");
	/* A shell's completion must not prompt. */
	if (ctl->verb && (ctl->verb->flags & VERB_HIDDEN))
		strv_push(&ctl->context.ssh_options, xstrdup("BatchMode=yes"));
	if (context_uses_key(&ctl->context))
		json_object_set_new(request, "by_key", json_true());
	tunnel_free(steal(ctl->tunnel));
	ctl->tunnel = ask_last_host_first(ctl, lost, request, failure);
	if (!ctl->tunnel)
		return -EHOSTUNREACH;
	port = ssh_forward_bus(&ctl->tunnel->ssh);
	if (port < 0)
		return failure_set(
			failure, FAILURE_UNREACHABLE, "check that the loopback interface is up",
			"cannot forward the bus of %s: %s", ctl->tunnel->host, strerror(-port));
	free(ctl->context.bus);
	ctl->context.bus = xasprintf("nats://127.0.0.1:%d", port);
	login = login_for(ctl->tunnel, &ctl->context);
	for (size_t i = 0; login && i < ARRAY_SIZE(login_keys); i++)
		config_set(context_rows, &ctl->context, login_keys[i], login[i], NULL);
	if (!login)
		config_set(context_rows, &ctl->context, "machine", answered(ctl->tunnel, "machine"),
			   NULL);
	if (!ctl->context.key)
		ctl->context.key = xstrdup(answered(ctl->tunnel, "key"));
	return 0;
}

/* The digits of the key distinguish workstations with the same name. */
static char *operator_name(const char *key)
{
	struct utsname system = { 0 };
	_cleanup_free_ char *user = context_user_name(), *text = NULL, *name = NULL;

	uname(&system);
	text = xasprintf("%s-%.*s", user, (int)strcspn(system.nodename, "."), system.nodename);
	name = context_name_from(text);
	return xasprintf("%s-%.4s", name, key);
}

int tunnel_enrol(const char *name, struct context *context, const char *namespaces,
		 struct failure *failure)
{
	_cleanup_(tunnel_freep) struct tunnel *tunnel = NULL;
	_cleanup_json_ json_t *request = NULL;
	_cleanup_free_ char *key = NULL;
	int r = context_make_directory(failure);

	if (r < 0)
		return r;
	context->signing_key = signature_private_key();
	key = signature_public_key(context->signing_key);
	if (!context->operator_)
		context->operator_ = operator_name(key);
	request = json_pack("{s:{s:s, s:s, s:o*}}", "operator", "name", context->operator_, "key",
			    key, "namespaces", namespaces ? json_utf8(namespaces) : NULL);
	json_object_set_new(request, "by_key", json_true());
	tunnel = ask_hosts(context, NULL, request, LOGIN_FRESH, failure);
	if (tunnel && accepts_key(tunnel))
		context->sign_in = xstrdup(CONTEXT_BY_KEY);
	return tunnel ? context_save(name, context, failure) : -EHOSTUNREACH;
}

char **tunnel_logins(const struct ployzctl *ctl)
{
	_cleanup_json_ json_t *request = json_object();
	char **logins = NULL;

	for (char **host = ctl->context.hosts; *host; host++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_(tunnel_freep) struct tunnel *other =
			streq(*host, ctl->tunnel->host) && !accepts_key(ctl->tunnel)
				? NULL
				: ask_host(&ctl->context, *host, request, LOGIN_FRESH, &failure);
		_cleanup_(strv_freep) char **login = login_for(other ?: ctl->tunnel, &ctl->context);

		if (login)
			strv_push_unique(&logins, strv_join(login, " "));
		if (failure_is_set(&failure))
			terminal_line(stderr,
				      "warning: the new context has no password for a host: %s",
				      failure.message);
	}
	return logins;
}

void tunnel_problems(const struct ployzctl *ctl, struct problem_list *list)
{
	_cleanup_(problem_list_clear) struct problem_list found = { NULL, 0 };
	const json_t *answer = ctl->tunnel ? ctl->tunnel->answer : NULL;

	if (codec_decode(&problem_list_schema, json_object_get(answer, "found"), CODEC_LENIENT,
			 &found, NULL) < 0 &&
	    json_object_get(answer, "found"))
		problem_add(list, PROBLEM_CHECK_FAILED, OBJECT_OF("host"),
			    next_step_new("run `ployzctl doctor` there"),
			    "cannot check machine %s: its answer cannot be decoded", ctl->local);
	for (size_t i = 0; i < found.n_problems; i++)
		problem_pass_on(list, &found.problems[i], ctl->local, NULL,
				problem_next(&found.problems[i]), "on machine %s, %s", ctl->local,
				found.problems[i].what);
}
