/* Runs the private nats-server through which a migration reads and writes its copy of the store. */
#include <poll.h>
#include <signal.h>
#include <sys/wait.h>

#include "ployzctl/dev/migration.h"

#define USER "migration"
#define PASSWORD_BYTES 24
#define START_USEC 120000000ull /* nats-server reads the whole store before it listens */
#define CONNECT_MS 20		/* interval between attempts to connect */

static int write_file(const char *path, const char *text, struct failure *failure)
{
	int r = file_write_atomic(path, text, strlen(text), 0600);

	return r < 0 ? failure_set(failure, FAILURE_FAILED, failure_write_hint(r),
				   "%s cannot be written: %s", path, strerror(-r))
		     : 0;
}

/* nats-server accepts JSON as its configuration. */
static int configure(const struct dev *dev, const char *path, const char *data,
		     const char *password, struct failure *failure)
{
	_cleanup_free_ char *log = xasprintf("%s/log/migration.log", dev->dir), *text = NULL;
	_cleanup_json_ json_t *config =
		json_pack("{s:s, s:I, s:I, s:s, s:{s:s}, s:{s:{s:s, s:[{s:s, s:s}]}}}", "host",
			  "127.0.0.1", "port", (json_int_t)dev->config.store_port, "max_payload",
			  (json_int_t)BUS_PAYLOAD_MAX, "log_file", log, "jetstream", "store_dir",
			  data, "accounts", "PLOYZ", "jetstream", "enabled", "users", "user", USER,
			  "password", password);

	if (!config)
		return failure_set(failure, FAILURE_INVALID, "rename the directory",
				   "its path is not valid UTF-8");
	/* The default limit depends on the free space, and may be below those of the streams. */
	json_object_set_new(json_object_get(config, "jetstream"), "max_file_store",
			    json_integer(1ll << 40));
	text = json_text(config);
	return write_file(path, text, failure);
}

/* The pid file lets the next `dev` wait for this server if this one is killed. */
static int spawn(const struct dev *dev, char *config, struct migration_server *server,
		 struct failure *failure)
{
	_cleanup_free_ char *notify = xasprintf("%s/notify", dev->run), *pid = NULL;
	_cleanup_free_ char *pid_file = xasprintf("%s/migration.pid", dev->run);
	char *argv[] = { dev->nats_server, (char *)"-c", config, NULL };
	const struct supervise_child child = { .argv = argv };
	int r = supervise_spawn(&child, notify, &server->pid, &server->output);

	if (r < 0)
		return failure_set(failure, FAILURE_FAILED, NULL, "%s does not start: %s",
				   dev->nats_server, strerror(-r));
	pid = xasprintf("%d\n", (int)server->pid);
	return write_file(pid_file, pid, failure);
}

static int connect_bus(const struct dev *dev, const char *password, struct migration_server *server,
		       struct failure *failure)
{
	_cleanup_free_ char *url = xasprintf("nats://127.0.0.1:%d", (int)dev->config.store_port);
	const struct bus_options options = {
		.url = url, .name = USER, .user = USER, .password = password
	};
	struct pollfd output = { .fd = server->output }; /* POLLHUP: the server has exited */
	uint64_t deadline = boot_now_usec() + START_USEC;
	int r = sd_event_new(&server->loop);

	if (r < 0)
		return failure_set(failure, FAILURE_FAILED, NULL, "there is no event loop: %s",
				   strerror(-r));
	while ((r = bus_open(server->loop, &options, &server->bus, failure)) < 0 &&
	       boot_now_usec() < deadline)
		if (poll(&output, 1, CONNECT_MS) > 0)
			return failure_set(
				failure, FAILURE_FAILED, NULL,
				"nats-server has exited (its log is %s/log/migration.log)",
				dev->dir);
	if (r >= 0)
		failure_clear(failure);
	return r;
}

int migration_server_start(const struct dev *dev, const char *data, struct migration_server *server,
			   struct failure *failure)
{
	_cleanup_free_ char *config = xasprintf("%s/migration.conf", dev->run);
	_cleanup_free_ char *password = hex_random(PASSWORD_BYTES);
	int r = configure(dev, config, data, password, failure);

	if (r >= 0)
		r = spawn(dev, config, server, failure);
	if (r >= 0)
		r = connect_bus(dev, password, server, failure);
	unlink(config);
	return r;
}

void migration_server_stop(struct migration_server *server)
{
	bus_free(server->bus);
	sd_event_unref(server->loop);
	if (server->pid) {
		kill(server->pid, SIGTERM);
		while (waitpid(server->pid, NULL, 0) < 0 && errno == EINTR)
			continue;
		close(server->output);
	}
	*server = (struct migration_server){ .pid = 0 };
}
