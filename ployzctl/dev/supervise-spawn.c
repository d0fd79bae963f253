/* Starts the supervisor's children and probes their sockets. */
#include <arpa/inet.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "ployzctl/dev/supervise.h"
#include "lib/base/address.h"
#include "lib/base/program.h"

static bool put(int fd, int at)
{
	return fd >= 0 && dup2(fd, at) >= 0;
}

/* Opening a FIFO blocks until its other end is open, so the child does it. */
static int open_files(void *userdata)
{
	const struct supervise_child *child = userdata;

	if (child->output && !put(open(child->output, O_WRONLY), STDOUT_FILENO))
		return -errno;
	if (child->input && !put(open(child->input, O_RDONLY), STDIN_FILENO))
		return -errno;
	return 0;
}

static pid_t fork_child(void *userdata)
{
	const struct supervise_child *child = userdata;

	return child->fork(child->fork_data);
}

/* A separate process group keeps ^C from reaching the child; the parent stops its children in
 * order. */
static int start(const struct supervise_child *child, int output, char *const *environment,
		 pid_t *ret_pid)
{
	const int fds[] = { PROGRAM_NULL, output, output };
	const struct program_options options = {
		.argv = child->argv,
		.environment = environment,
		.fds = fds,
		.group = PROGRAM_OWN_GROUP,
		.death_signal = SIGTERM,
		.reset = PROGRAM_RESET_SIGPIPE,
		.fork = child->fork ? fork_child : NULL,
		.prepare = open_files,
		.report = program_report,
		.userdata = (void *)child,
	};

	return program_start(&options, ret_pid);
}

/* Returns the child's environment, without the variables set by the parent's service manager. */
static char **child_environment(const struct supervise_child *child, const char *notify)
{
	static const char *const dropped[] = {
		"NOTIFY_SOCKET=", "WATCHDOG_USEC=", "WATCHDOG_PID=",
		"LISTEN_FDS=",	  "LISTEN_PID=",    "JOURNAL_STREAM="
	};
	char **environment = NULL;

	for (char **p = environ; *p; p++) {
		bool drop = false;

		for (size_t i = 0; i < ARRAY_SIZE(dropped); i++)
			drop |= str_starts(*p, dropped[i]);
		drop |= child->tmp && str_starts(*p, "TMPDIR=");
		if (!drop)
			strv_push(&environment, xstrdup(*p));
	}
	strv_push(&environment, xasprintf("NOTIFY_SOCKET=%s", notify));
	if (child->environment) {
		_cleanup_free_ char *name =
			xstrndup(child->environment, strcspn(child->environment, "="));

		if (!getenv(name))
			strv_push(&environment, xstrdup(child->environment));
	}
	if (child->tmp)
		strv_push(&environment, xasprintf("TMPDIR=%s", child->tmp));
	return environment;
}

int supervise_spawn(const struct supervise_child *child, const char *notify, pid_t *ret_pid,
		    int *ret_output)
{
	_cleanup_(strv_freep) char **environment = child_environment(child, notify);
	_cleanup_close_ int reader = -1, writer = -1;
	int pipes[2], r;

	if (pipe2(pipes, O_CLOEXEC) < 0)
		return -errno;
	reader = pipes[0];
	writer = pipes[1];
	r = start(child, writer, environment, ret_pid);
	if (r < 0)
		return r;
	fcntl(reader, F_SETFL, O_NONBLOCK);
	*ret_output = fd_steal(&reader);
	return 0;
}

int supervise_connect(const char *at, bool unix_socket)
{
	struct address address = { .length = sizeof(struct sockaddr_un) };
	struct sockaddr_un *un = (struct sockaddr_un *)&address.socket;

	if (unix_socket) {
		un->sun_family = AF_UNIX;
		if (strlen(at) >= sizeof(un->sun_path))
			return -ENAMETOOLONG;
		memcpy(un->sun_path, at, strlen(at) + 1);
	} else if (address_parse(at, ADDRESS_PORT_REQUIRED, &address) < 0) {
		return -EINVAL;
	}
	return address_connect(&address);
}
