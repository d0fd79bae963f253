/* Starts the supervisor's children and probes their sockets. */
#include <arpa/inet.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "ployzctl/dev/supervise.h"
#include "lib/base/address.h"

static bool put(int fd, int at)
{
	return fd >= 0 && dup2(fd, at) >= 0;
}

/* Runs in the child after the fork, and must not allocate memory. */
_noreturn_ static void child_exec(const struct supervise_child *child, int output,
				  char *const *environment, pid_t parent)
{
	char *const *argv = child->argv;
	sigset_t none;

	/* A separate process group keeps ^C from reaching the child; the parent stops its children
	 * in order. */
	setpgid(0, 0);
	prctl(PR_SET_PDEATHSIG, SIGTERM);
	if (parent && getppid() != parent)
		_exit(127);
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
	signal(SIGPIPE, SIG_DFL);
	/* Opening a FIFO blocks until its other end is open, so signals are unblocked first. */
	if (!put(output, STDERR_FILENO) ||
	    !put(child->output ? open(child->output, O_WRONLY) : output, STDOUT_FILENO) ||
	    !put(open(child->input ? child->input : "/dev/null", O_RDONLY), STDIN_FILENO))
		_exit(127);
	execve(argv[0], argv, environment);
	dprintf(STDERR_FILENO, "cannot run %s: %s\n", argv[0], strerror(errno));
	_exit(127);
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
	/* A child in another PID namespace cannot see its parent's pid. */
	pid_t parent = child->fork ? 0 : getpid(), pid;
	_cleanup_close_ int reader = -1, writer = -1;
	int pipes[2];

	if (pipe2(pipes, O_CLOEXEC) < 0)
		return -errno;
	reader = pipes[0];
	writer = pipes[1];
	pid = child->fork ? child->fork(child->fork_data) : fork();
	if (pid == 0)
		child_exec(child, writer, environment, parent);
	if (pid < 0)
		return -errno;
	fcntl(reader, F_SETFL, O_NONBLOCK);
	*ret_pid = pid;
	*ret_output = fd_steal(&reader);
	return 0;
}

int supervise_connect(const char *at, bool unix_socket)
{
	struct address address = { .length = sizeof(struct sockaddr_un) };
	struct sockaddr_un *un = (struct sockaddr_un *)&address.socket;
	_cleanup_close_ int fd = -1;

	if (unix_socket) {
		un->sun_family = AF_UNIX;
		if (strlen(at) >= sizeof(un->sun_path))
			return -ENAMETOOLONG;
		memcpy(un->sun_path, at, strlen(at) + 1);
	} else if (address_parse(at, ADDRESS_PORT_REQUIRED, &address) < 0) {
		return -EINVAL;
	}
	fd = socket(address.socket.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return -errno;
	if (connect(fd, (struct sockaddr *)&address.socket, address.length) == 0 ||
	    errno == EINPROGRESS)
		return fd_steal(&fd);
	return -errno;
}
