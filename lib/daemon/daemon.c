/* Starts a daemon: options, log, loop, lock, bus and readiness, in this order. */
#include "lib/daemon/daemon.h"

#include <errno.h>
#include <fcntl.h>
#include <malloc.h>
#include <sys/file.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include "lib/base/file.h"
#include "lib/base/log.h"
#include "lib/base/str.h"
#include "lib/base/terminal.h"
#include "lib/daemon/config-keys.h"
#include "lib/daemon/guard.h"
#include "lib/daemon/health.h"

#define CONNECT_EVERY_USEC 100000ull /* interval between attempts to connect to the bus */
/* Time limit for one connection attempt while the daemon serves without a bus. */
#define CONNECT_SERVING_USEC 100000ull
#define READY_USEC 1000000ull
#define HEAP_PIECE_BYTES (128 * 1024) /* larger blocks get their own memory mapping */
#define KEPT_BYTES (8 * 1024 * 1024)

struct credentials {
	char *user, *password;
};

static const struct config_row credentials_rows[] = {
	{ "user", CONFIG_STRING, offsetof(struct credentials, user), NULL, "NAME",
	  "user name for the bus", 0, 0 },
	{ "password", CONFIG_STRING, offsetof(struct credentials, password), NULL, "TEXT",
	  "password of that user", 0, 0 },
	CONFIG_END,
};

static void credentials_clear(struct credentials *credentials)
{
	config_clear(credentials_rows, credentials);
}

/* The command line is read twice: it names the configuration file, and its values take precedence
 * over that file's. */
static int configure(const struct config_row *rows, void *config, int argc, char **argv,
		     struct failure *failure)
{
	struct daemon_config *common = config;
	int rest = 1, r;

	config_init(rows, config);
	r = config_arguments(rows, config, argc, argv, &rest, failure);
	if (r < 0)
		return r;
	if (rest < argc)
		return failure_set(failure, FAILURE_INVALID, "use `--help` to list the options",
				   "'%s' is not an option", argv[rest]);
	r = config_read(rows, config, common->config, true, failure);
	if (r < 0 && r != -ENOENT)
		return r;
	return config_arguments(rows, config, argc, argv, &rest, failure);
}

/* Determines this machine's id from --machine, the configuration file, or the file that meshd wrote
 * in the credentials directory. */
static int find_machine(struct daemon_config *config)
{
	_cleanup_free_ char *path = xasprintf("%s/machine", config->credentials);
	_cleanup_free_ char *text = NULL;
	int r;

	if (config->machine)
		return 0;
	r = file_read(path, 128, &text, NULL);
	if (r < 0)
		return r;
	text[strcspn(text, "\r\n")] = '\0';
	if (!name_valid(text))
		return -EINVAL;
	config->machine = steal(text);
	return 0;
}

static void print_help(const char *name, const char *summary, const struct config_row *rows)
{
	printf("ployz-%s: %s\n\nUsage: %s [OPTION]...\n\n", name, summary, name);
	config_help(rows, true, stdout);
	printf("\nMore: man %s\n", name);
}

/* Uses one heap instead of one per nats.c thread, and sets fixed malloc thresholds: by default
 * malloc retains free memory up to twice the size of the largest block ever freed. */
static void heap_set_up(void)
{
	mallopt(M_ARENA_MAX, 1);
	mallopt(M_TOP_PAD, HEAP_PIECE_BYTES / 2);
	mallopt(M_MMAP_THRESHOLD, HEAP_PIECE_BYTES);
	mallopt(M_TRIM_THRESHOLD, HEAP_PIECE_BYTES);
}

void daemon_keep_memory(bool keep)
{
	mallopt(M_MMAP_THRESHOLD, keep ? KEPT_BYTES : HEAP_PIECE_BYTES);
	mallopt(M_TRIM_THRESHOLD, keep ? KEPT_BYTES : HEAP_PIECE_BYTES);
	if (!keep)
		malloc_trim(0);
}

static int on_signal(_unused_ sd_event_source *source, _unused_ const struct signalfd_siginfo *info,
		     void *userdata)
{
	struct daemon *daemon = userdata;
	bool second = daemon->stopping;

	daemon->stopping = true;
	if (!second && daemon->may_end && !daemon->may_end(daemon->may_end_userdata))
		return 0;
	return sd_event_exit(daemon->loop, 0);
}

int daemon_new(const char *name, const char *summary, const struct config_row *rows,
	       daemon_check_fn check, void *config, int argc, char **argv, struct daemon **ret)
{
	struct daemon_config *common = config;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(daemon_freep) struct daemon *daemon = NULL;
	int r;

	heap_set_up();
	terminal_guard();
	log_open(name);
	next_use_logs(getenv("PLOYZ_LOGS"));
	r = configure(rows, config, argc, argv, &failure);
	if (r < 0) {
		log_failure(&failure);
		return r;
	}
	log_set_level((int)common->log_level);
	if (common->help || common->version) {
		if (common->help)
			print_help(name, summary, rows);
		else
			printf("%s %s\n", name, PLOYZ_VERSION);
		return 0;
	}
	r = check ? check(config) : 0;
	if (r < 0)
		return r;
	if (common->check) {
		r = config_keys_check(common->config, &failure);
		if (r < 0) {
			log_failure(&failure);
			return r;
		}
		printf("%s: configuration valid\n", name);
		return 0;
	}
	if (find_machine(common) == 0)
		log_set_machine(common->machine);
	daemon = xcalloc(1, sizeof(*daemon));
	daemon->name = name;
	daemon->config = common;
	daemon->lock = -1;
	r = loop_new_signals(&daemon->loop, on_signal, daemon);
	if (r < 0)
		return log_errno(LOG_ERR, r, "cannot create the event loop");
	daemon->health = health_new(daemon, rows);
	*ret = steal(daemon);
	return 1;
}

/* Prevents a second copy of the daemon from running on this machine; both copies would answer every
 * request. */
static int take_lock(struct daemon *daemon)
{
	_cleanup_free_ char *path = xasprintf("%s/lock", daemon->config->state);
	int r;

	r = directory_make(daemon->config->state, 0700);
	if (r < 0)
		return log_errno(LOG_ERR, r, "cannot create the state directory %s",
				 daemon->config->state);
	daemon->lock = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (daemon->lock < 0)
		return log_errno(LOG_ERR, errno, "cannot open %s", path);
	if (flock(daemon->lock, LOCK_EX | LOCK_NB) < 0) {
		log_error("cannot start %s: another process holds %s; stop it first", daemon->name,
			  path);
		return -EBUSY;
	}
	return 0;
}

struct connecting {
	struct daemon *daemon;
	struct bus_options options;
	struct timer *timer;
	char *logged; /* the last reason that was logged */
	bool done;
	int result;
};

static void try_connect(void *userdata)
{
	struct connecting *c = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int r = bus_open(c->daemon->loop, &c->options, &c->daemon->bus, &failure);

	health_set_bus(c->daemon->health, r < 0 ? &failure : NULL);
	/* A rejection by the server is final; an unreachable server may still be starting. */
	if (r == 0 || r == -EPROTONOSUPPORT || r == -EACCES) {
		if (r < 0)
			log_failure(&failure);
		c->result = r;
		c->done = true;
	} else {
		if (!streq(c->logged, failure.message)) {
			log_notice("%s; retrying until the bus answers", failure.message);
			free(c->logged);
			c->logged = xstrdup(failure.message);
		}
		timer_arm(c->timer, CONNECT_EVERY_USEC);
	}
}

/* STATUS= is sent first, so that the supervisor already has the problems when it sees READY=1. */
static void notify_ready(struct daemon *daemon)
{
	health_ready(daemon->health);
	sd_notify(false, "READY=1");
}

static void on_bus_state(bool connected, void *userdata)
{
	_cleanup_(next_step_clear) struct next_step restart = next_restart("nats");
	const struct failure lost = { .code = FAILURE_UNREACHABLE,
				      .message = (char *)"the local bus is not connected",
				      .hint = restart.text,
				      .local = restart.local };
	struct daemon *daemon = userdata;

	health_set_bus(daemon->health, connected ? NULL : &lost);
}

static int start_without_bus(struct daemon *daemon)
{
	int r = daemon->without_bus ? daemon->without_bus(daemon->without_bus_userdata) : 0;

	if (r > 0)
		notify_ready(daemon);
	return r;
}

/* The loop runs during the wait, so that a signal can still end the daemon. */
static int wait_for_bus(struct daemon *daemon, const struct bus_options *options)
{
	struct connecting c = { .daemon = daemon, .options = *options };
	int r;

	if (bus_open(daemon->loop, options, &daemon->bus, NULL) == 0)
		return 0;
	on_bus_state(false, daemon);
	r = start_without_bus(daemon);
	if (r < 0)
		return r;
	/* A connection attempt blocks the loop, so keep its timeout short. */
	if (daemon->without_bus)
		c.options.connect_usec = CONNECT_SERVING_USEC;
	c.timer = timer_new(daemon->loop, try_connect, &c);
	timer_arm(c.timer, 0);
	while (r >= 0 && !c.done && sd_event_get_state(daemon->loop) != SD_EVENT_FINISHED)
		r = sd_event_run(daemon->loop, UINT64_MAX);
	timer_free(c.timer);
	free(c.logged);
	if (r < 0)
		return r;
	return c.done ? c.result : -ECANCELED;
}

int daemon_open_bus(struct daemon *daemon)
{
	_cleanup_free_ char *path =
		xasprintf("%s/%s.conf", daemon->config->credentials, daemon->name);
	_cleanup_(credentials_clear) struct credentials credentials = { NULL, NULL };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct bus_options options = { .url = daemon->config->bus, .name = daemon->name };
	int r;

	if (!daemon->config->machine) {
		log_error("cannot start %s: this machine has no id; run `meshd --prepare`, or pass "
			  "--machine ID",
			  daemon->name);
		return -ENXIO;
	}
	r = take_lock(daemon);
	if (r < 0)
		return r;
	/* Unknown keys are ignored: agentd's file also contains a key that agentd reads itself. */
	r = config_read(credentials_rows, &credentials, path, true, &failure);
	if (r < 0 && r != -ENOENT) {
		log_error("%s", failure.message);
		return r;
	}
	daemon->signed_in = credentials.user != NULL;
	if (credentials.user) {
		options.user = credentials.user;
		options.password = credentials.password ? credentials.password : "";
	}
	health_start(daemon->health);
	r = wait_for_bus(daemon, &options);
	if (r == -ECANCELED)
		return 0;
	if (r == -EPROTONOSUPPORT || r == -EACCES)
		return r; /* the reason was logged */
	return r < 0 ? log_errno(LOG_ERR, r, "cannot connect to the bus at %s", daemon->config->bus)
		     : 1;
}

int daemon_sign_in(const struct daemon *daemon, const char *user, const struct bus_options *options,
		   struct bus **ret, struct failure *failure)
{
	_cleanup_free_ char *path = xasprintf("%s/%s.conf", daemon->config->credentials, user);
	_cleanup_(credentials_clear) struct credentials credentials = { NULL, NULL };
	struct bus_options signed_in = *options;
	int r = config_read(credentials_rows, &credentials, path, true, failure);

	if (r == -ENOENT)
		return failure_set(failure, FAILURE_NOT_READY, "run `meshd --prepare`",
				   "cannot read %s: no such file", path);
	if (r < 0)
		return r;
	signed_in.name = daemon->name;
	signed_in.user = options->user ? options->user : credentials.user;
	signed_in.password = credentials.password;
	return bus_open(daemon->loop, &signed_in, ret, failure);
}

static json_t *report_health(void *health)
{
	return health_report(health);
}

int daemon_serve(struct daemon *daemon, const struct bus_endpoint *verbs, size_t count,
		 bus_status_fn status, void *userdata)
{
	int r;

	daemon->userdata = userdata;
	bus_watch_state(daemon->bus, on_bus_state, daemon);
	bus_extend_status(daemon->bus, report_health, daemon->health);
	if (daemon->signed_in)
		daemon->guard = guard_new(daemon->bus, daemon->config->machine);
	guard_check_store(daemon->guard, daemon->writers);
	r = bus_serve(daemon->bus, daemon->name, daemon->config->machine, verbs, count, status,
		      userdata);

	return r < 0 ? log_errno(LOG_ERR, r, "cannot subscribe to requests on the bus") : 0;
}

int daemon_loop(struct daemon *daemon)
{
	int r;

	/* A client may send a request as soon as this daemon is ready, so the subscriptions must
	 * have reached the server by then. */
	if (daemon->bus && bus_flush(daemon->bus, READY_USEC) < 0)
		log_debug("the bus has not confirmed the subscriptions yet");
	notify_ready(daemon);
	log_info("ready");
	r = sd_event_loop(daemon->loop);
	sd_notify(false, "STOPPING=1");
	log_info("stopping");
	return r;
}

void daemon_status(struct daemon *daemon, const char *format, ...)
{
	_cleanup_free_ char *text = NULL;
	va_list args;

	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	health_set_activity(daemon->health, text);
	log_debug("%s: %s", daemon->name, text);
}

void daemon_free(struct daemon *daemon)
{
	if (!daemon)
		return;
	guard_free(daemon->guard);
	bus_free(daemon->bus);
	health_free(daemon->health);
	sd_event_unref(daemon->loop);
	if (daemon->lock >= 0)
		close(daemon->lock);
	free(daemon);
}
