/* `ployzctl dev`: runs a whole cluster on this machine, in the foreground, under one directory. */
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include <systemd/sd-daemon.h>

#include "ployzctl/dev/lab.h"
#include "ployzctl/dev/migration.h"

#define ENGINE "engine" /* child name of an engine that `dev` starts */
#define CONTEXT_BYTES 4096

static const struct config_row rows[] = {
	{ "dir", CONFIG_STRING, offsetof(struct dev_config, dir), NULL, "DIR",
	  "directory for all files; by default, /var/lib/ployz-dev for root, ~/.ployz-dev for "
	  "others",
	  0, 0 },
	{ "keep", CONFIG_BOOL, offsetof(struct dev_config, keep), NULL, NULL,
	  "keep the containers and their network on exit\n"
	  "The next `dev` in the directory adopts them. Until then, no packet filter "
	  "separates their namespaces.",
	  0, 0 },
	{ "demo", CONFIG_BOOL, offsetof(struct dev_config, demo), NULL, NULL,
	  "deploy examples/hello.yaml when ready", 0, 0 },
	{ "machines", CONFIG_INT, offsetof(struct dev_config, machines), NULL, "N",
	  "simulate 1 to 9 machines, each in its own Linux namespaces\n"
	  "Only root can do so.",
	  0, 9 },
	{ "keep-store", CONFIG_BOOL, offsetof(struct dev_config, keep_store), NULL, NULL,
	  "run the store on the first machine only, instead of on three machines", 0, 0 },
	{ "name", CONFIG_STRING, offsetof(struct dev_config, name), NULL, "NAME",
	  "the machine's name; by default, the host name", 0, 0 },
	{ "engine", CONFIG_STRING, offsetof(struct dev_config, engine), NULL, "unix://PATH|PROGRAM",
	  "address of the container engine, or a program to run with a socket path as its "
	  "argument; with --machines, `podman` or `fake`; by default, $DOCKER_HOST, Docker's "
	  "socket or a private dockerd\n"
	  "Only root can start a dockerd. With `--machines`, a socket is refused. `fake` is "
	  "built by `make tools`, and runs no containers: each instance answers HTTP "
	  "requests with its name. It cannot run commands or freeze writers.",
	  0, 0 },
	{ "wireguard", CONFIG_STRING, offsetof(struct dev_config, wireguard), "none", "KIND",
	  "type of the mesh device: auto, kernel, userspace, none\n"
	  "With `--machines`, the default is `auto`.",
	  0, 0 },
	{ "join", CONFIG_STRING, offsetof(struct dev_config, join), NULL, "FIFO", NULL, 0, 0 },
	{ "operator", CONFIG_STRING, offsetof(struct dev_config, operator_), NULL, "FILE", NULL, 0,
	  0 },
	{ "inside", CONFIG_STRING, offsetof(struct dev_config, inside), NULL, "PATH", NULL, 0, 0 },
	{ "bridge", CONFIG_STRING, offsetof(struct dev_config, bridge), "ployz0", "NAME",
	  "name of the container bridge", 0, 0 },
	{ "network", CONFIG_STRING, offsetof(struct dev_config, network), "ployz", "NAME",
	  "name of the engine's network on the bridge", 0, 0 },
	{ "subnet", CONFIG_STRING, offsetof(struct dev_config, subnet), "10.101.0.0/16", "NETWORK",
	  "private subnet for containers: A.B.0.0/16 to claim a free /24 in that range, or a "
	  "specific "
	  "A.B.N.0/24",
	  0, 0 },
	{ "bus-port", CONFIG_INT, offsetof(struct dev_config, bus_port), "4222", "PORT",
	  "loopback port of the bus", 1, 65535 },
	{ "leaf-port", CONFIG_INT, offsetof(struct dev_config, leaf_port), "0", "PORT",
	  "loopback port of the store; 0 selects 7422, or another port if 7422 is in use", 0,
	  65535 },
	{ "store-port", CONFIG_INT, offsetof(struct dev_config, store_port), "0", "PORT",
	  "loopback port for administering the store; 0 selects 7423, or another port if 7423 is "
	  "in use",
	  0, 65535 },
	{ "gateway-http", CONFIG_STRING, offsetof(struct dev_config, gateway_http),
	  "127.0.0.1:8080", "ADDRESS:PORT", "address on which the gateway listens for HTTP", 0, 0 },
	{ "gateway-https", CONFIG_STRING, offsetof(struct dev_config, gateway_https), NULL,
	  "ADDRESS:PORT", "the same for HTTPS; by default 8443 beside 8080, and 443 beside 80", 0,
	  0 },
	{ "gateway-address", CONFIG_STRING, offsetof(struct dev_config, gateway_address),
	  "127.0.0.1", "ADDRESS", "address on which the gateway listens for TCP routes", 0, 0 },
	{ "gateway-ipv6", CONFIG_STRING, offsetof(struct dev_config, gateway_ipv6), NULL, "ADDRESS",
	  "IPv6 address on which the gateway also listens, with the same ports\n"
	  "With `--machines`, the machine 10.199.X.N has fd70:6c6f:797a:X::N, unless this "
	  "host has no IPv6.",
	  0, 0 },
	{ "dns-listen", CONFIG_STRV, offsetof(struct dev_config, dns_listen), "127.0.0.1:5353",
	  "ADDRESS:PORT",
	  "address on which the resolver listens, in addition to the bridge; may be repeated", 0,
	  0 },
	{ "forward", CONFIG_STRV, offsetof(struct dev_config, forward), NULL, "ADDRESS:PORT",
	  "upstream resolver for external names; by default, the resolvers in /etc/resolv.conf", 0,
	  0 },
	{ "btrfs-pool", CONFIG_STRING, offsetof(struct dev_config, btrfs_pool), NULL, "DIR",
	  "directory on a btrfs for the volumes with that driver; a lab uses DIR/m1 and so on", 0,
	  0 },
	{ "log-level", CONFIG_INT, offsetof(struct dev_config, log_level), "6", "N",
	  "log level of the daemons, 0 to 7", 0, 7 },
	{ "help", CONFIG_BOOL, offsetof(struct dev_config, help), NULL, NULL, "print this help", 0,
	  0 },
	CONFIG_END,
};
const struct verb_options options_dev = { rows, sizeof(struct dev_config), NULL };

static void stop(struct dev *dev, int exit_code);

/* --- output */

static void on_line(const char *name, bool own, const char *text, void *userdata)
{
	const struct dev *dev = userdata;

	if (own)
		dev_print(dev, "%s %s", name, text);
	else
		dev_print_line(dev, name, text);
}

static void show_ready(const struct dev *dev)
{
	_cleanup_free_ char *took = duration_human(boot_now_usec() - dev->begun_usec);
	_cleanup_free_ char *listens = strv_join(dev->config.dns_listen, ", ");
	const char *first = dev->config.dns_listen ? dev->config.dns_listen[0] : "127.0.0.1:53";
	const char *colon = strrchr(first, ':');
	const char *known = getenv("PLOYZ_DIR");
	bool usual = !dev->config.dir || streq(dev->config.dir, known);

	terminal_newline(stdout);
	terminal_line(
		stdout,
		"ready in %s: store, bus, gateway, meshd, agentd, placerd, leased, dnsd, routed, "
		"certd, timerd",
		took);
	terminal_line(stdout, "  machine   %s", dev->machine);
	terminal_line(stdout, "  gateway   http://%s", dev->config.gateway_http);
	terminal_line(stdout, "  resolver  %s (dig @%.*s -p %s SERVICE.NAMESPACE.ployz.internal)",
		      listens, (int)(colon - first), first, colon + 1);
	terminal_line(stdout, "  engine    unix://%s%s", dev->engine,
		      dev->engine_own ? " (started by dev)" : "");
	terminal_line(stdout, "  state     %s/state", dev->dir);
	terminal_line(stdout, "  logs      %s/log", dev->dir);
	terminal_line(stdout, "  image     DOCKER_HOST=unix://%s examples/image", dev->engine);
	terminal_line(stdout, "  deploy    ployzctl%s%s deploy -f examples/hello.yaml",
		      usual ? "" : " --dir ", usual ? "" : dev->dir);
	terminal_line(stdout, "  stop      ^C%s",
		      dev->config.keep ? " (--keep: containers are kept)" : "");
	terminal_newline(stdout);
	fflush(stdout);
}

/* --- the context file through which other ployzctl commands find this cluster */

static char *context_path(const struct dev *dev)
{
	return xasprintf("%s/operator.conf", dev->run);
}

/* The id file is written by `meshd --prepare`. */
int dev_read_id(const char *dir, char **ret)
{
	_cleanup_free_ char *path = xasprintf("%s/" DEV_ID_FILE, dir);
	char *machine;
	int r = file_read(path, 128, &machine, NULL);

	if (r < 0)
		return r;
	machine[strcspn(machine, "\n")] = '\0';
	*ret = machine;
	return 0;
}

static int read_machine(struct dev *dev)
{
	return dev->machine ? 0 : dev_read_id(dev->dir, &dev->machine);
}

/* Whether the machine has yet to get an operator of its own; meshd then saves its record. A lab
 * that an older version created gets them only from `operator grant`. */
static bool borrows_operator(const struct dev *dev)
{
	_cleanup_free_ char *record = xasprintf("%s/state/meshd/operator.json", dev->dir);

	return dev->config.operator_ && access(record, F_OK) < 0;
}

/* Adds the key of the first machine, which takes precedence over the machine's own key. */
static void add_operator(const struct dev *dev, struct strbuf *text)
{
	_cleanup_(strv_freep) char **lines = NULL;
	_cleanup_free_ char *credentials = NULL;

	if (!dev->borrows ||
	    file_read(dev->config.operator_, CONTEXT_BYTES, &credentials, NULL) < 0)
		return;
	lines = strv_split(credentials, "\n");
	for (char **line = lines; line && *line; line++)
		if (str_starts(*line, "operator = ") || str_starts(*line, "signing-key = "))
			strbuf_printf(text, "%s\n", *line);
}

/* In a lab, a problem can concern any machine, so the path is a glob that matches all machines. */
static char *logs_path(const struct dev *dev)
{
	return dev->config.inside ? xasprintf("%.*s?/log", (int)strlen(dev->dir) - 1, dev->dir)
				  : xasprintf("%s/log", dev->dir);
}

static int write_context(struct dev *dev)
{
	_cleanup_free_ char *from = xasprintf("%s/etc/credentials/operator.conf", dev->dir);
	_cleanup_free_ char *path = context_path(dev), *logs = logs_path(dev), *credentials = NULL;
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	int r = file_read(from, CONTEXT_BYTES, &credentials, NULL);

	if (r >= 0)
		r = read_machine(dev);
	if (r < 0)
		return r;
	strbuf_printf(&text, "bus = nats://127.0.0.1:%d\nmachine = %s\nlogs = %s\n",
		      (int)dev->config.bus_port, dev->machine, logs);
	if (dev->config.inside)
		strbuf_printf(&text, "network = %s\n", dev->config.inside);
	strbuf_puts(&text, credentials);
	dev->borrows = borrows_operator(dev);
	if (dev->borrows)
		timer_arm(dev->borrowing, DEV_BORROW_USEC);
	add_operator(dev, &text);
	return file_write_atomic(path, text.text, text.size, 0600);
}

/* Writes the context of a running machine again. */
static void refresh_context(struct dev *dev)
{
	const int r = dev->phase == DEV_RUNNING ? write_context(dev) : 0;

	if (r < 0)
		dev_print(dev, "cannot write %s/operator.conf: %s", dev->run, strerror(-r));
}

static void on_borrowing(void *userdata)
{
	struct dev *dev = userdata;

	if (dev->phase == DEV_RUNNING && borrows_operator(dev))
		timer_arm(dev->borrowing, DEV_BORROW_USEC);
	else
		refresh_context(dev);
}

/* --- phases */

/* Reports readiness to the lab, which prints the summary for all machines. The notification is sent
 * on behalf of the machine's init process, which is the process that the lab supervises. */
static void notify_lab(const struct problem_list *problems)
{
	_cleanup_free_ char *text = problem_list_notification(problems, "running");

	sd_pid_notifyf(getppid(), 0, "%s\nREADY=1", text);
}

static void announce(struct dev *dev)
{
	_cleanup_free_ char *took = duration_human(boot_now_usec() - dev->begun_usec);

	dev->announced = true;
	timer_disarm(dev->slow);
	if (dev->lab)
		lab_show_ready(dev->lab);
	else if (dev->config.inside)
		dev_print(dev, "ready in %s", took);
	else
		show_ready(dev);
	if (dev->config.demo && !dev->config.inside)
		dev_demo(dev);
}

/* The cluster is ready when all programs are running and no daemon reports a problem. */
static void on_status(void *userdata)
{
	struct dev *dev = userdata;
	_cleanup_(problem_list_clear) struct problem_list problems = { 0 };

	if (dev->phase != DEV_RUNNING)
		return;
	supervise_problems(dev->supervise, &problems);
	if (dev->config.inside)
		notify_lab(&problems);
	if (!problems.n_problems && !dev->announced)
		announce(dev);
}

static void show_problems(const struct dev *dev)
{
	_cleanup_(problem_list_clear) struct problem_list problems = { 0 };

	supervise_problems(dev->supervise, &problems);
	for (size_t i = 0; i < problems.n_problems; i++) {
		_cleanup_free_ char *text = problem_text(&problems.problems[i]);

		dev_print(dev, "running, but not ready: %s", text);
	}
}

static void on_ready(void *userdata)
{
	struct dev *dev = userdata;
	int r = dev->lab ? lab_write_context(dev->lab) : write_context(dev);

	timer_disarm(dev->slow);
	if (r < 0) {
		dev_print(dev, "cannot write %s/operator.conf: %s", dev->run, strerror(-r));
		stop(dev, EXIT_NO);
		return;
	}
	dev->phase = DEV_RUNNING;
	if (!dev->config.inside)
		timer_arm(dev->slow, DEV_PROBLEMS_USEC);
	on_status(dev);
}

static void on_failed(const char *text, void *userdata)
{
	struct dev *dev = userdata;

	dev_print(dev, "cannot start: %s", text);
	stop(dev, EXIT_NO);
}

static void on_slow(void *userdata)
{
	struct dev *dev = userdata;
	_cleanup_free_ char *waiting = supervise_waiting(dev->supervise);

	if (dev->phase == DEV_RUNNING) {
		show_problems(dev);
		return;
	}
	dev_print(dev, "still starting; waiting for %s", waiting);
	timer_arm(dev->slow, DEV_SLOW_USEC);
}

static void finish(struct dev *dev)
{
	/* A lab machine prints nothing here: if its start fails, the lab reports the machine's last
	 * line of output as the reason. */
	if (dev->supervise && !dev->config.inside)
		dev_print(dev, "ended");
	sd_event_exit(dev->loop, dev->exit_code);
}

static void on_cleaned(struct dev *dev)
{
	if (!dev->engine_own) {
		finish(dev);
		return;
	}
	dev->phase = DEV_ENGINE_ENDING;
	supervise_stop(dev->supervise, NULL);
}

static void on_stopped(void *userdata)
{
	struct dev *dev = userdata;

	/* Containers are removed after the daemons have stopped and before the engine stops. A
	 * machine without an id has no containers. */
	if (dev->lab) {
		finish(dev);
	} else if (dev->phase == DEV_ENDING && !dev->config.keep && read_machine(dev) == 0) {
		dev->phase = DEV_CLEANING;
		dev_engine_clean(dev, on_cleaned);
	} else if (dev->phase == DEV_ENDING) {
		if (dev->machine)
			dev_print(dev, "--keep: keeping the containers%s",
				  dev->engine_own ? " (stopped) and their engine's data" : "");
		on_cleaned(dev);
	} else {
		finish(dev);
	}
}

static void stop(struct dev *dev, int exit_code)
{
	_cleanup_free_ char *context = context_path(dev);

	if (dev->phase >= DEV_ENDING)
		return;
	dev->phase = DEV_ENDING;
	dev->exit_code = exit_code;
	timer_disarm(dev->slow);
	unlink(context);
	if (dev->lab)
		lab_stop(dev->lab);
	if (dev->supervise)
		supervise_stop(dev->supervise, ENGINE);
	else
		finish(dev);
}

/* The first signal stops everything in order. The second kills the daemons but still removes the
 * containers. The third exits at once and leaves the containers. */
static int on_signal(_unused_ sd_event_source *source, const struct signalfd_siginfo *info,
		     void *userdata)
{
	struct dev *dev = userdata;

	dev->signals++;
	if (dev->signals > 2) {
		dev_print(dev, "exiting at once, without removing the containers");
		dev->exit_code = 128 + (int)info->ssi_signo;
		return sd_event_exit(dev->loop, 0);
	}
	if (dev->phase < DEV_ENDING) {
		dev_print(dev, "shutting down (a second signal kills the daemons)");
		/* Once the cluster is running, a signal is the normal way to stop it, so the exit
		 * code is 0. */
		stop(dev, dev->phase == DEV_RUNNING ? EXIT_DONE : EXIT_NO);
		return 0;
	}
	dev_print(dev,
		  "killing the daemons (a third signal exits without removing the containers)");
	/* The engine keeps running, because it is needed to remove the containers. */
	if (dev->supervise && dev->phase == DEV_ENDING)
		supervise_kill(dev->supervise, ENGINE);
	return 0;
}

static void refuse(struct dev *dev, struct failure *failure)
{
	session_report(failure);
	failure_clear(failure);
	dev->exit_code = EXIT_NO;
}

static const struct supervise_ops supervise_ops = {
	.line = on_line,
	.ready = on_ready,
	.status = on_status,
	.failed = on_failed,
	.stopped = on_stopped,
};

static int open_supervisor(struct dev *dev, struct failure *failure)
{
	_cleanup_free_ char *log = xasprintf("%s/log", dev->dir), *logs = logs_path(dev);
	int r;

	/* The daemons inherit it, and then name these files in their next steps. */
	setenv("PLOYZ_LOGS", logs, 1);
	r = supervise_new(dev->loop, dev->run, log, &supervise_ops, dev, &dev->supervise);

	if (r >= 0 && !dev->lab)
		r = dev_servers_watch(dev, refresh_context);
	return r < 0 ? failure_set(failure, FAILURE_FAILED, NULL,
				   "cannot set up the supervisor in %s: %s", dev->run, strerror(-r))
		     : 0;
}

static void start(struct dev *dev)
{
	/* From here on, keep the directories after a failed start, because their logs show the
	 * cause. */
	strv_free(steal(dev->made));
	timer_arm(dev->slow, DEV_SLOW_USEC);
	supervise_start(dev->supervise);
}

static void on_engine(struct dev *dev, const char *error)
{
	struct failure failure = FAILURE_INIT;
	int r = 0;

	if (dev->phase != DEV_STARTING)
		return;
	if (error)
		r = dev_check_engine(dev, error, &failure);
	read_machine(dev); /* fails in a new directory, which has no machine id yet */
	if (r >= 0)
		r = dev_check_network(dev, &failure);
	if (r >= 0)
		r = migration_run(dev, &failure);
	if (r >= 0)
		r = dev_configure(dev, &failure);
	if (r >= 0)
		r = open_supervisor(dev, &failure);
	if (r >= 0 && dev_children(dev) < 0)
		r = failure_set(&failure, FAILURE_FAILED, "run `apt-get install wireguard-go`",
				"cannot find wireguard-go: it is not installed or not in $PATH");
	if (r < 0) {
		refuse(dev, &failure);
		finish(dev);
		return;
	}
	start(dev);
}

/* --- the verb */

static int open_loop(struct dev *dev)
{
	static const int signals[] = { SIGINT, SIGTERM, SIGHUP };
	sigset_t set;
	int r;

	sigemptyset(&set);
	sigaddset(&set, SIGCHLD);
	for (size_t i = 0; i < ARRAY_SIZE(signals); i++)
		sigaddset(&set, signals[i]);
	sigprocmask(SIG_BLOCK, &set, NULL);
	signal(SIGPIPE, SIG_IGN);
	r = sd_event_new(&dev->loop);
	for (size_t i = 0; r >= 0 && i < ARRAY_SIZE(signals); i++)
		r = sd_event_add_signal(dev->loop, NULL, signals[i], on_signal, dev);
	if (r >= 0)
		r = http_new(dev->loop, &dev->http);
	if (r >= 0)
		dev->slow = timer_new(dev->loop, on_slow, dev);
	if (r >= 0)
		dev->borrowing = timer_new(dev->loop, on_borrowing, dev);
	return r;
}

static void dev_clear(struct dev *dev)
{
	timer_free(dev->slow);
	timer_free(dev->borrowing);
	for (size_t i = 0; i < ARRAY_SIZE(dev->requests); i++)
		sd_event_source_disable_unref(dev->requests[i]);
	supervise_free(dev->supervise);
	lab_free(dev->lab);
	http_free(dev->http);
	sd_event_unref(dev->loop);
	/* The lock is released last, so that no other `dev` uses the directory during the
	 * clean-up. */
	dev_cleanup_run(dev);
	dev_cleanup_made(dev);
	if (dev->lock >= 0)
		close(dev->lock);
	for (size_t i = 0; i < dev->n_ports; i++)
		close(dev->ports[i]);
	free(dev->ports);
	config_clear(rows, &dev->config);
	free(dev->dir);
	free(dev->run);
	free(dev->secrets);
	free(dev->programs);
	free(dev->engine);
	free(dev->nats_server);
	free(dev->haproxy);
	free(dev->dockerd);
	free(dev->engine_program);
	strv_free(dev->options);
	strv_free(dev->leftovers);
	strv_free(dev->made);
	json_decref(dev->networks);
	free(dev->machine);
}

static int check(struct dev *dev, struct failure *failure)
{
	int r = dev_check_programs(dev, failure);

	if (r >= 0)
		r = dev_check_dir(dev, failure);
	if (r >= 0 && dev->config.machines)
		return lab_new(dev, failure);
	if (r < 0)
		return r;
	nats_choice_keep_series(dev);
	r = dev_check_ports(dev, failure);
	return r < 0 ? r : dev_check_engine(dev, NULL, failure);
}

/* A lab does not start an engine; each of its machines starts its own. */
static int run(struct dev *dev, struct failure *failure)
{
	int r = check(dev, failure);

	if (r >= 0 && dev->lab)
		r = open_supervisor(dev, failure);
	if (r < 0)
		return r;
	if (dev->lab) {
		lab_children(dev->lab);
		start(dev);
	} else if (dev->engine_program) {
		on_engine(dev, NULL);
	} else {
		dev_engine_ping(dev, on_engine);
	}
	return sd_event_loop(dev->loop);
}

static int parse_options(struct dev_config *config, int argc, char **argv, struct failure *failure)
{
	int rest, r;

	config_init(rows, config);
	r = config_arguments(rows, config, argc, argv, &rest, failure);
	if (r < 0)
		return r;
	if (rest < argc && streq(argv[rest], "-h"))
		config->help = true;
	else if (rest < argc)
		return failure_set(failure, FAILURE_INVALID, "run `ployzctl dev --help`",
				   "cannot use argument '%s': `dev` takes only options",
				   argv[rest]);
	/* A lab machine receives the lab's options followed by overrides, so it accepts repeated
	 * options. */
	return config->inside ? 0 : arguments_once(rows, argc, argv, failure);
}

int verb_dev(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(dev_clear) struct dev dev = { .lock = -1, .begun_usec = boot_now_usec() };
	struct failure failure = FAILURE_INIT;
	int r = parse_options(&dev.config, command->argc, command->argv, &failure);

	if (r < 0) {
		refuse(&dev, &failure);
		return EXIT_USAGE;
	}
	if (dev.config.help) {
		verbs_usage(ctl->verb, false);
		return EXIT_DONE;
	}
	if (!dev.config.dir)
		dev.config.dir = xstrdup(getenv("PLOYZ_DIR"));
	fit_enable(false); /* wrapping would break log lines and commands meant for copying */
	if (dev_check_options(&dev.config, &failure) < 0) {
		refuse(&dev, &failure);
		return EXIT_USAGE;
	}
	dev.colour = isatty(STDOUT_FILENO) && !getenv("NO_COLOR");
	/* Create the event loop first, so that a signal during start-up also triggers the clean-up.
	 */
	r = open_loop(&dev);
	if (r < 0) {
		return session_refuse(FAILURE_BUG, NULL, "cannot create the event loop: %s",
				      strerror(-r));
	}
	for (int i = 1; i < command->argc; i++)
		strv_push(&dev.options, xstrdup(command->argv[i]));
	run(&dev, &failure);
	if (failure.message)
		refuse(&dev, &failure);
	return dev.exit_code;
}
