/* Copies an archive between a local file and an agentd's stream, in a child process. The parent has
 * threads, so the child uses neither the bus nor the loop. */
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "lib/base/program.h"
#include "ployzctl/data/data.h"
#include "ployzctl/dial.h"

#define BUFFER_BYTES (128 * 1024)

/* agentd reports the errors of the stream. */
_noreturn_ static void fail(int fd, int stream, const char *verb, int error)
{
	if (fd != stream)
		dprintf(STDERR_FILENO, "ployzctl: cannot %s the archive: %s\n", verb,
			strerror(error));
	_exit(fd == stream ? EXIT_FAILURE : PUMP_FILE_ERROR);
}

/* Discards the input if `to` is -1. */
static void copy(int from, int to, int stream)
{
	_cleanup_free_ char *buffer = xmalloc(BUFFER_BYTES);

	for (;;) {
		ssize_t size = read(from, buffer, BUFFER_BYTES);
		int r = size > 0 && to >= 0 ? fd_write(to, buffer, (size_t)size) : 0;

		if (size < 0)
			fail(from, stream, "read", errno);
		if (r < 0)
			fail(to, stream, "write", -r);
		if (size == 0)
			return;
	}
}

static int enter(void *directory)
{
	return fchdir(*(const int *)directory) < 0 ? -errno : 0;
}

static void run_tar(int directory, int stream)
{
	char *argv[] = { "tar", TAR_CREATE_OPTIONS, ".", NULL };
	const int fds[] = { PROGRAM_INHERIT, stream, PROGRAM_INHERIT };
	const struct program_options options = {
		.argv = argv,
		.search = true,
		.fds = fds,
		.death_signal = SIGKILL,
		.reset = PROGRAM_RESET_SIGPIPE,
		.prepare = enter,
		.userdata = &directory,
	};
	pid_t pid = 0;
	int status, r = program_start(&options, &pid);

	if (r < 0)
		fail(directory, stream, "run tar for", -r);
	if (waitpid(pid, &status, 0) < 0)
		fail(directory, stream, "run tar for", errno);
	if (status != 0)
		_exit(EXIT_FAILURE);
}

_noreturn_ static void run(enum pump_direction direction, int fd, int stream)
{
	sigset_t none;

	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (direction == PUMP_RECEIVE)
		copy(stream, fd, stream);
	else if (direction == PUMP_SEND)
		copy(fd, stream, stream);
	else
		run_tar(fd, stream);
	if (direction == PUMP_RECEIVE)
		setsockopt(stream, SOL_SOCKET, SO_LINGER, &(struct linger){ 0, 0 },
			   sizeof(struct linger));
	else if (shutdown(stream, SHUT_WR) == 0)
		copy(stream, -1, stream);
	_exit(EXIT_SUCCESS);
}

pid_t pump_start(struct ployzctl *ctl, const struct ticket *ticket, enum pump_direction direction,
		 int fd, struct failure *failure)
{
	static const struct linger reset = { 1, 0 };
	_cleanup_close_ int stream = dial_ticket(ctl, ticket, failure);
	pid_t pid;

	if (stream < 0)
		return stream;
	/* A stream that is not ended in order is reset, so that its part is not taken for the
	 * whole. */
	pid = setsockopt(stream, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset)) < 0 ? -1 : fork();
	if (pid < 0)
		return failure_set(failure, FAILURE_FAILED, NULL, "cannot start a process: %s",
				   strerror(errno));
	if (pid == 0)
		run(direction, fd, stream);
	return pid;
}

void pump_stop(const pid_t *pid)
{
	if (*pid <= 0)
		return;
	kill(*pid, SIGKILL);
	waitpid(*pid, NULL, 0);
}
