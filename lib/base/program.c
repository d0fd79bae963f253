/* Runs another program to read its version. */
#include "lib/base/program.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/file.h"

#define PROGRAM_MS 5000

static int await_exit(int process)
{
	struct pollfd p = { .fd = process, .events = POLLIN };
	int r = (int)TEMP_FAILURE_RETRY(poll(&p, 1, PROGRAM_MS));

	if (r < 0)
		return -errno;
	return r ? 0 : -ETIMEDOUT;
}

static int spawn(const char *program, const char *option, int output, pid_t *ret)
{
	char *argv[] = { (char *)program, (char *)option, NULL };
	posix_spawn_file_actions_t actions;
	posix_spawnattr_t attributes;
	sigset_t none;
	int r;

	sigemptyset(&none);
	posix_spawnattr_init(&attributes);
	posix_spawnattr_setsigmask(&attributes, &none);
	posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
	posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO);
	posix_spawn_file_actions_adddup2(&actions, output, STDERR_FILENO);
	r = posix_spawnp(ret, program, &actions, &attributes, argv, environ);
	posix_spawn_file_actions_destroy(&actions);
	posix_spawnattr_destroy(&attributes);
	return -r;
}

int program_output(const char *program, const char *option, char *text, size_t size)
{
	_cleanup_close_ int output = memfd_create("version", MFD_CLOEXEC), process = -1;
	pid_t pid = 0;
	int status = 0, r = output < 0 ? -errno : spawn(program, option, output, &pid);

	if (r < 0)
		return r;
	process = (int)syscall(SYS_pidfd_open, pid, 0);
	r = process < 0 ? -errno : await_exit(process);
	if (r < 0)
		kill(pid, SIGKILL);
	waitpid(pid, &status, 0);
	if (r < 0)
		return r;
	return pread(output, text, size - 1, 0) < 0 ? -errno : status;
}
