/* The session with the cluster: context, event loop, bus connection, error output and exit code. */
#include <fcntl.h>
#include <pwd.h>
#include <sched.h>
#include <signal.h>
#include <unistd.h>

#include "ployzctl/core/context.h"
#include "ployzctl/core/key-files.h"
#include "ployzctl/core/quotes.h"

#define MIGRATION_USEC (60 * 1000000ull) /* for which a scheduled run waits for the store */
#define INSTALLED "/etc/ployz/"
#define CONFIGURATION INSTALLED "ployz.conf"

/* --- errors and output */

void session_json_value(json_t *json)
{
	_cleanup_free_ char *text = quotes_json_text(json);

	terminal_verbatim(stdout, "%s", text);
	json_decref(json);
}

void session_json(const struct codec_schema *schema, const void *object)
{
	session_json_value(codec_encode(schema, object));
}

void session_json_from(const char *machine, const struct codec_schema *schema, const void *object)
{
	json_t *json = codec_encode(schema, object);

	json_object_set_new(json, "machine", json_string(machine));
	session_json_value(json);
}

bool session_can_ask(void)
{
	return isatty(STDIN_FILENO) && isatty(STDERR_FILENO);
}

static bool ask(const char *const *warnings, const char *question, const char *what,
		const char *declined, int *ret_code)
{
	char answer[16];

	if (!session_can_ask()) {
		*ret_code = session_refuse(
			FAILURE_INVALID, "repeat the command with --yes",
			"cannot %s: confirmation is required, but standard input is not a terminal",
			what);
		return false;
	}
	for (; warnings && *warnings; warnings++)
		terminal_line(stderr, "%s", *warnings);
	terminal_prompt(question, "[y/N]");
	if (fgets(answer, sizeof(answer), stdin) && (answer[0] == 'y' || answer[0] == 'Y'))
		return true;
	terminal_line(stderr, "ployzctl: declined, %s", declined);
	*ret_code = EXIT_NO;
	return false;
}

bool session_ask(bool yes, const char *question, const char *what, const char *declined,
		 int *ret_code)
{
	return yes || ask(NULL, question, what, declined, ret_code);
}

bool session_confirm_warned(bool yes, const char *const *warnings, const char *question,
			    const char *what, int *ret_code)
{
	return yes || ask(warnings, question, what, "nothing changed", ret_code);
}

bool session_confirm(bool yes, const char *question, const char *what, int *ret_code)
{
	return session_confirm_warned(yes, NULL, question, what, ret_code);
}

/* --- the context */

static bool verb_has(const struct ployzctl *ctl, enum verb_flag flag)
{
	return ctl->verb && (ctl->verb->flags & flag);
}

static int read_settings(struct context *context, const char *file, struct failure *failure)
{
	int r = context_read(context, file, failure);

	if (r == -EACCES && str_starts(file, INSTALLED))
		failure_set(failure, FAILURE_UNREACHABLE,
			    "use sudo, or run `sudo adduser $USER ployz` and log in again",
			    "cannot read %s: only root, or members of group ployz, may use this "
			    "cluster",
			    file);
	else if (r == -EACCES)
		failure_set(failure, FAILURE_UNREACHABLE, "use sudo",
			    "cannot read %s: only root, or the owner of this file, may use this "
			    "cluster",
			    file);
	return r;
}

static int read_context(struct ployzctl *ctl, char *file, struct failure *failure)
{
	int r = read_settings(&ctl->context, file, failure);

	if (r < 0) {
		free(file);
		return r;
	}
	ctl->context_file = file;
	return 0;
}

static int named_context(struct ployzctl *ctl, const char *name, struct failure *failure)
{
	char *file = strchr(name, '/') ? xstrdup(name) : context_path(name);
	_cleanup_free_ char *path = xstrdup(file);
	int r = read_context(ctl, file, failure);

	if (r == -ENOENT && !strchr(name, '/') && access(name, F_OK) == 0)
		return failure_set(failure, FAILURE_INVALID,
				   "to use the file in this directory, put ./ before its name",
				   "cannot read context %s: no such file", path);
	if (r == -ENOENT)
		return failure_set(failure, FAILURE_INVALID,
				   "specify another context with --context, or a bus with --bus",
				   "cannot read context %s: no such file", path);
	return r < 0 ? r : context_check_filled(&ctl->context, path, failure);
}

/* The key for a host is that of a saved context that lists it. The first use saves one. */
static int host_context(struct ployzctl *ctl, const char *host, struct failure *failure)
{
	_cleanup_free_ char *name = context_with_host(host), *base = NULL;
	int r = name ? named_context(ctl, name, failure) : context_check_host(host, failure);

	strv_free(steal(ctl->context.hosts));
	strv_push(&ctl->context.hosts, xstrdup(host));
	/* Neither a shell's completion nor a command that will be refused adds an operator. */
	if (r < 0 || name || verb_has(ctl, VERB_HIDDEN) || ctl->options.bus)
		return r;
	base = context_name_from(host + strlen(CONTEXT_SCHEME));
	name = xstrdup(base);
	for (int i = 2; context_exists(name) || streq(name, CONTEXT_DEFAULT); i++) {
		free(name);
		name = xasprintf("%s-%d", base, i);
	}
	r = tunnel_enrol(name, &ctl->context, NULL, failure);
	if (r == 0)
		terminal_line(stderr,
			      "first use of %s: operator %s added, with its key in context %s",
			      host, ctl->context.operator_, name);
	return r;
}

/* In a lab, connects directly to the selected machine, which may be cut off from the others. */
static int read_dev_context(struct ployzctl *ctl, const char *dir, struct failure *failure)
{
	const char *machine = ctl->options.machine;
	int r = -ENOENT;

	if (machine && name_valid(machine))
		r = read_context(ctl, xasprintf("%s/%s/run/operator.conf", dir, machine), failure);
	if (r == -ENOENT)
		r = read_context(ctl, xasprintf("%s/run/operator.conf", dir), failure);
	return r;
}

static int dev_context(struct ployzctl *ctl, const char *dir, struct failure *failure)
{
	_cleanup_free_ char *word = str_quote(dir);
	_cleanup_free_ char *hint =
		xasprintf("start the cluster with `ployzctl dev --dir %s`", word);
	int r = read_dev_context(ctl, dir, failure);

	if (r == -ENOENT)
		return failure_set(failure, FAILURE_UNREACHABLE, hint,
				   "cannot reach the cluster in %s: `ployzctl dev` is not running",
				   dir);
	return r;
}

static int local_context(struct ployzctl *ctl, struct failure *failure)
{
	static const char *const usual[] = { "/etc/ployz/credentials/operator.conf",
					     DEV_DIR "/run/operator.conf" };
	int r;

	/* On an installed system, the bus address is in the daemons' configuration, not in the
	 * context. */
	r = read_settings(&ctl->context, CONFIGURATION, failure);
	if (r < 0 && r != -ENOENT)
		return r;
	r = read_context(ctl, xstrdup(usual[0]), failure);
	if (r == -ENOENT)
		r = read_dev_context(ctl, DEV_DIR, failure);
	if (r != -ENOENT)
		return r;
	if (ctl->options.bus)
		return 0;
	if (programs_check_daemons(NULL) < 0)
		return failure_set(failure, FAILURE_UNREACHABLE,
				   "run `ployzctl context add NAME ssh://USER@HOST` and `ployzctl "
				   "context use NAME`, or create a cluster with `ployzctl init "
				   "NAME ssh://USER@HOST`",
				   "cannot find a cluster: no context is chosen");
	return failure_set(failure, FAILURE_UNREACHABLE,
			   "start one with `ployzctl init NAME` or `ployzctl dev`, or specify one "
			   "with --context or --bus",
			   "cannot find a cluster: neither %s nor %s exists", usual[0], usual[1]);
}

static int chosen_context(struct ployzctl *ctl, const char *word, struct failure *failure)
{
	if (key_files_check_name(word, failure) < 0)
		return -EINVAL;
	if (strstr(word, "://"))
		return host_context(ctl, word, failure);
	if (streq(word, CONTEXT_DEFAULT) && !context_exists(word))
		return local_context(ctl, failure);
	return named_context(ctl, word, failure);
}

static int find_context(struct ployzctl *ctl, struct failure *failure)
{
	const char *context = getenv("PLOYZ_CONTEXT"), *dir = getenv("PLOYZ_DIR");
	_cleanup_free_ char *current = NULL;

	if (ctl->options.context)
		return chosen_context(ctl, ctl->options.context, failure);
	if (ctl->options.dir)
		return dev_context(ctl, ctl->options.dir, failure);
	if (context && *context)
		return chosen_context(ctl, context, failure);
	if (dir && *dir)
		return dev_context(ctl, dir, failure);
	if (!verb_has(ctl, VERB_LOCAL) && !ctl->options.bus &&
	    context_current(&current, failure) < 0)
		return -EINVAL;
	return current ? named_context(ctl, current, failure) : local_context(ctl, failure);
}

/* This machine's id is in a file next to the operator's credentials. */
static char *read_machine(const struct ployzctl *ctl)
{
	const char *slash = ctl->context_file ? strrchr(ctl->context_file, '/') : NULL;
	_cleanup_free_ char *path = NULL, *text = NULL;

	if (!slash)
		return NULL;
	path = xasprintf("%.*s/machine", (int)(slash - ctl->context_file), ctl->context_file);
	if (file_read(path, 128, &text, NULL) < 0)
		return NULL;
	text[strcspn(text, "\r\n")] = '\0';
	return name_valid(text) ? steal(text) : NULL;
}

static void find_machine(struct ployzctl *ctl)
{
	if (!ctl->context.machine)
		ctl->context.machine = read_machine(ctl);
	ctl->machine = ctl->options.machine ? ctl->options.machine : ctl->context.machine;
	ctl->local = ctl->context.machine ? ctl->context.machine : ctl->machine;
}

/* --- the loop */

static int on_signal(_unused_ sd_event_source *source, _unused_ const struct signalfd_siginfo *info,
		     void *userdata)
{
	struct ployzctl *ctl = userdata;

	ctl->signalled = true;
	if (ctl->interrupted)
		ctl->interrupted(ctl->interrupted_data);
	else
		session_end(ctl, EXIT_INTERRUPTED);
	return 0;
}

int session_loop(struct ployzctl *ctl)
{
	sigset_t set;
	int r;

	/* Block the signals before opening the bus, because the threads of nats.c inherit the
	 * mask. */
	sigemptyset(&set);
	sigaddset(&set, SIGINT);
	sigaddset(&set, SIGTERM);
	sigprocmask(SIG_BLOCK, &set, NULL);
	signal(SIGPIPE, SIG_IGN);
	r = sd_event_new(&ctl->loop);
	if (r >= 0)
		r = sd_event_add_signal(ctl->loop, NULL, SIGINT, on_signal, ctl);
	if (r >= 0)
		r = sd_event_add_signal(ctl->loop, NULL, SIGTERM, on_signal, ctl);
	return r;
}

/* The bus of a lab machine listens on the loopback interface of that machine's network
 * namespace. */
static int enter_network(struct ployzctl *ctl, struct failure *failure)
{
	const char *path = ctl->context.network;
	_cleanup_close_ int here = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC);
	int r = fd < 0 || setns(fd, CLONE_NEWNET) < 0 ? -errno : 0;

	if (r == 0 && !ctl->in_lab) {
		ctl->in_lab = true;
		ctl->first_network = fd_steal(&here);
	}
	if (r == 0)
		return 0;
	return failure_set(failure, FAILURE_UNREACHABLE,
			   r == -EPERM || r == -EACCES
				   ? "run the command as root"
				   : "start the machine with `ployzctl dev start MACHINE`",
			   "cannot enter network namespace %s: %s", path,
			   r == -EINVAL ? "the machine is off" : strerror(-r));
}

/* A write during a migration of the store would time out with no explanation, so meshd is asked.
 * The request travels while the names are read, unless the context does not name its machine. */
static void ask_migration(struct ployzctl *ctl, struct answers *answers)
{
	if (!answers->count && ctl->verb && ctl->verb->effect == VERB_WRITES)
		answers_ask_status(ctl, answers, ctl->local, "meshd", GATHER_USEC);
}

static int check_migration(struct ployzctl *ctl, struct answers *answers)
{
	const uint64_t end_usec = boot_now_usec() + MIGRATION_USEC;

	for (;;) {
		json_t *status = NULL;
		const char *message = NULL, *hint = NULL;
		int paused = 0, changing = 0;

		ask_migration(ctl, answers);
		if (await_answers(ctl, answers) < 0)
			return await_report(ctl, NULL);
		status = answers->count ? answers->items[0].status : NULL;
		if (status)
			manifests_take_status(ctl, status);
		if (json_unpack(status, "{s:{s:b, s?b, s:s, s:s}}", "quorum", "paused", &paused,
				"changing", &changing, "error", &message, "hint", &hint) < 0 ||
		    !paused)
			return 0;
		if (!ctl->schedule || !changing || boot_now_usec() > end_usec)
			return session_refuse(FAILURE_REFUSED, hint, "%s", message);
		answers_clear(answers);
		*answers = (struct answers){ 0 };
		if (await_pause(ctl, POLL_USEC) < 0)
			return await_report(ctl, NULL);
	}
}

/* The first requests of a session. */
static int check_cluster(struct ployzctl *ctl)
{
	_cleanup_(answers_clear) struct answers migration = { 0 };
	int code = 0;

	if (ctl->context.machine)
		ask_migration(ctl, &migration);
	if (!names_read(ctl) && !ctl->signalled)
		return machine_unknown(ctl->machine);
	if (ctl->ended)
		return ctl->exit_code;
	names_show(ctl, true);
	code = check_migration(ctl, &migration);
	return code ?: novelty_check_command(ctl);
}

/* A command cannot continue through another host, because replies are addressed to one machine's
 * bus. */
static int on_tunnel_lost(sd_event_source *source, _unused_ int fd, _unused_ uint32_t events,
			  void *userdata)
{
	struct ployzctl *ctl = userdata;
	bool in_doubt = ctl->in_doubt || bus_asked_change(ctl->bus);
	_cleanup_free_ char *errors = NULL;

	ssh_stop(&ctl->tunnel->ssh);
	errors = ssh_errors(&ctl->tunnel->ssh);
	if (ctl->host_lost)
		ctl->host_lost(*errors ? errors : "the connection was closed", ctl->host_lost_data);
	else
		session_end(ctl,
			    session_refuse(in_doubt ? FAILURE_UNKNOWN : FAILURE_UNREACHABLE,
					   in_doubt ? "run `ployzctl status -v` to see the outcome"
						    : NEXT_REPEAT,
					   "cannot reach %s any longer: %s", ctl->tunnel->host,
					   *errors ? errors : "the connection was closed"));
	return sd_event_source_set_enabled(source, SD_EVENT_OFF);
}

int session_find(struct ployzctl *ctl, struct failure *failure)
{
	int r = find_context(ctl, failure);

	if (r < 0 || ctl->context.hosts)
		return r;
	next_use_logs(ctl->context.logs);
	find_machine(ctl);
	return ctl->context.network ? enter_network(ctl, failure) : 0;
}

int session_open(struct ployzctl *ctl)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code = 0;

	if (ctl->opened)
		return 0;
	code = session_find(ctl, &failure) < 0 ? session_report(&failure) : session_connect(ctl);
	ctl->opened = !code;
	return code;
}

/* Returns 0, or a negative errno with `failure`. */
static int connect_bus(struct ployzctl *ctl, struct failure *failure)
{
	int r = 0;

	if (ctl->context.hosts) {
		r = tunnel_open(ctl, failure);
		if (r < 0)
			return r;
		find_machine(ctl);
	}
	r = ctl->loop ? 0 : session_loop(ctl);
	if (r >= 0 && ctl->tunnel)
		r = sd_event_add_io(ctl->loop, &ctl->tunnel->watch, ctl->tunnel->ssh.control,
				    EPOLLIN, on_tunnel_lost, ctl);
	if (r < 0)
		return failure_set(failure, FAILURE_BUG, NULL, "cannot create the event loop: %s",
				   strerror(-r));
	r = session_sign_in(ctl, ctl->loop, &ctl->bus, failure);
	if (r >= 0)
		quotes_begin(ctl);
	return r;
}

int session_connect(struct ployzctl *ctl)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (connect_bus(ctl, &failure) < 0)
		return session_report(&failure);
	if (!ctl->machine)
		return session_refuse(FAILURE_INVALID, "use --machine",
				      "cannot choose a machine: the context does not specify one");
	return check_cluster(ctl);
}

void session_disconnect(struct ployzctl *ctl)
{
	quotes_end(ctl);
	bus_free(steal(ctl->bus));
	ctl->access_until_usec = 0;
}

/* A machine that has started again has a new network, which its context names. */
static int connect_in_lab(struct ployzctl *ctl, const char *file, struct failure *failure)
{
	_cleanup_(context_clear) struct context context = {};
	int r = read_settings(&context, file, failure);

	if (r == -ENOENT || (r >= 0 && !(context.network && context.machine)))
		return failure_set(failure, FAILURE_UNREACHABLE, NULL,
				   "cannot read %s: its machine is off", file);
	if (r < 0)
		return r;
	context_clear(&ctl->context);
	ctl->context = context;
	context = (struct context){};
	find_machine(ctl);
	r = enter_network(ctl, failure);
	return r < 0 ? r : connect_bus(ctl, failure);
}

/* Returns the contexts of the lab's machines, or only the session's own if that has another key. */
static char **lab_contexts(const struct ployzctl *ctl)
{
	static const char name[] = "/run/operator.conf";
	const char *file = ctl->context_file, *logs = ctl->context.logs;
	const char *machines = logs ? strstr(logs, "/m?/log") : NULL;
	char **files = NULL;

	if (strlen(file) < strlen(name) || !streq(file + strlen(file) - strlen(name), name))
		machines = NULL;
	for (size_t i = 0; machines && i < ctl->names.n_members; i++) {
		const struct member *member = ctl->names.members[i];

		if (member->life_cycle != MACHINE_REMOVED && member->name &&
		    !streq(member->id, ctl->local))
			strv_push(&files, xasprintf("%.*s/%s%s", (int)(machines - logs), logs,
						    member->name, name));
	}
	strv_push(&files, xstrdup(file));
	return files;
}

static int move_in_lab(struct ployzctl *ctl, struct failure *failure)
{
	_cleanup_(strv_freep) char **files = lab_contexts(ctl);
	int r = -ENOENT;

	for (char **file = files; r < 0 && *file; file++) {
		failure_clear(failure);
		r = connect_in_lab(ctl, *file, failure);
	}
	return r;
}

int session_move(struct ployzctl *ctl, struct failure *failure)
{
	int r = 0;

	/* --machine may name the lost one. */
	if (ctl->context.machine) {
		free(steal(ctl->options.machine));
		find_machine(ctl);
	}
	r = ctl->context.network ? move_in_lab(ctl, failure) : connect_bus(ctl, failure);
	if (r < 0)
		return r;
	if (!ctl->context.machine)
		find_machine(ctl); /* names_read() frees the id that it had found for --machine */
	names_read(ctl);
	names_show(ctl, true);
	return 0;
}

void session_close(struct ployzctl *ctl)
{
	quotes_end(ctl);
	next_use_logs(NULL);
	names_clear(&ctl->names);
	bus_free(ctl->bus);
	sd_event_unref(ctl->loop);
	tunnel_free(steal(ctl->tunnel));
	context_clear(&ctl->context);
	free(ctl->context_file);
	if (ctl->in_lab)
		closep(&ctl->first_network);
}
