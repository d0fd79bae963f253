/* Runs tar or an engine's client at the other end of a pipe. The program prints its own errors. */
#include <fcntl.h>
#include <signal.h>
#include <poll.h>
#include <sys/wait.h>

#include "lib/base/program.h"
#include "ployzctl/client/attach/attach.h"

int tool_spawn(const char *const *argv, char *const *environment, const int fds[3], pid_t *ret)
{
	const struct program_options options = {
		.argv = (char *const *)argv,
		.search = true,
		.environment = environment,
		.fds = fds,
		.reset = PROGRAM_RESET_SIGPIPE,
	};

	return program_start(&options, ret);
}

static int reap(pid_t pid)
{
	int status = 0;

	return waitpid(pid, &status, 0) < 0 ? -errno : status;
}

/* If the poll fails, the wait has no status line. */
int tool_wait(pid_t pid)
{
	_cleanup_close_ int process = program_watch(pid);

	while (process >= 0 && terminal_poll(&(struct pollfd){ process, POLLIN, 0 }, 1, -1) == 0)
		continue;
	return reap(pid);
}

int tool_run(const char *const *argv, char *const *environment, const int fds[3])
{
	const bool is_silent = fds[STDERR_FILENO] > STDERR_FILENO;
	pid_t pid = 0;
	const int r = tool_spawn(argv, environment, fds, &pid);

	if (r < 0)
		return r;
	return is_silent ? tool_wait(pid) : reap(pid);
}

int tool_start(struct tool *tool, const char *const *argv, int piped, struct failure *failure)
{
	int ends[2] = { -1, -1 }, fds[3] = { -1, -1, -1 };
	pid_t pid = 0;
	int error = pipe2(ends, O_CLOEXEC) < 0 ? errno : 0;

	fds[piped] = ends[piped];
	error = error ?: -tool_spawn(argv, environ, fds, &pid);
	closep(&ends[piped]);
	if (error) {
		closep(&ends[!piped]);
		return failure_set(failure, FAILURE_FAILED,
				   error == ENOENT ? "install it" : NEXT_REPEAT,
				   "cannot run %s: %s", argv[0], strerror(error));
	}
	*tool = (struct tool){ argv[0], pid, ends[!piped], 0 };
	return 0;
}

int tool_finish(struct tool *tool, struct failure *failure)
{
	tool->status = -1;
	close(fd_steal(&tool->fd));
	waitpid(tool->pid, &tool->status, 0);
	tool->pid = 0;
	if (tool->status == 0)
		return 0;
	return failure_set(failure, FAILURE_FAILED, "correct what it reports, then " NEXT_REPEAT,
			   "cannot complete the copy: %s has failed", tool->name);
}

void tool_clear(struct tool *tool)
{
	if (!tool->pid)
		return;
	kill(tool->pid, SIGKILL);
	tool_finish(tool, NULL);
}
