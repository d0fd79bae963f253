/* Runs tar or an engine's client at the other end of a pipe. The program prints its own errors. */
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>

#include "ployzctl/daily/daily.h"

/* A negative descriptor is inherited. Returns 0 or an errno. */
static int spawn(const char *const *argv, char *const *environment, const int fds[3], pid_t *ret)
{
	posix_spawn_file_actions_t actions;
	posix_spawnattr_t attributes;
	sigset_t signals;
	int error;

	posix_spawn_file_actions_init(&actions);
	for (int as = STDIN_FILENO; as <= STDERR_FILENO; as++)
		if (fds[as] >= 0)
			posix_spawn_file_actions_adddup2(&actions, fds[as], as);
	posix_spawnattr_init(&attributes);
	posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
	sigemptyset(&signals);
	posix_spawnattr_setsigmask(&attributes, &signals);
	sigaddset(&signals, SIGPIPE);
	posix_spawnattr_setsigdefault(&attributes, &signals);
	error = posix_spawnp(ret, argv[0], &actions, &attributes, (char *const *)argv, environment);
	posix_spawnattr_destroy(&attributes);
	posix_spawn_file_actions_destroy(&actions);
	return error;
}

int tool_run(const char *const *argv, char *const *environment, const int fds[3])
{
	pid_t pid = 0;
	int status = -spawn(argv, environment, fds, &pid);

	return status == 0 && waitpid(pid, &status, 0) < 0 ? -errno : status;
}

int tool_start(struct tool *tool, const char *const *argv, int piped, struct failure *failure)
{
	int ends[2] = { -1, -1 }, fds[3] = { -1, -1, -1 };
	pid_t pid = 0;
	int error = pipe2(ends, O_CLOEXEC) < 0 ? errno : 0;

	fds[piped] = ends[piped];
	error = error ?: spawn(argv, environ, fds, &pid);
	closep(&ends[piped]);
	if (error) {
		closep(&ends[!piped]);
		return failure_set(failure, FAILURE_FAILED,
				   error == ENOENT ? "install it" : NEXT_REPEAT,
				   "cannot run %s: %s", argv[0], strerror(error));
	}
	*tool = (struct tool){ argv[0], pid, ends[!piped] };
	return 0;
}

int tool_finish(struct tool *tool, struct failure *failure)
{
	int status = -1;

	close(fd_steal(&tool->fd));
	waitpid(tool->pid, &status, 0);
	tool->pid = 0;
	if (status == 0)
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
