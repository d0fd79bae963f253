/* Locates executables and runs a program synchronously. */
#include <libgen.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/program.h"
#include "ployzctl/core/core.h"

#define INSTALLED "/usr/lib/ployz"

char *programs_self(void)
{
	char self[4096];
	ssize_t n = readlink("/proc/self/exe", self, sizeof(self) - 1);

	return xstrndup(self, n > 0 ? (size_t)n : 0);
}

char *programs_directory(void)
{
	_cleanup_free_ char *self = programs_self(), *beside = NULL;
	char *slash = strrchr(self, '/');

	if (!slash)
		return xstrdup(INSTALLED);
	*slash = '\0';
	beside = xasprintf("%s/meshd", self);
	return access(beside, X_OK) == 0 ? xstrdup(self) : xasprintf("%s/../lib/ployz", self);
}

/* The client's archive starts ployzctl through its own loader, which is in the subdirectory lib. */
char *programs_client_directory(void)
{
	_cleanup_free_ char *self = programs_self();
	char *slash = strrchr(self, '/');

	if (!slash)
		return NULL;
	*slash = '\0';
	return str_starts(slash + 1, "ld-linux") ? xstrdup(dirname(self)) : steal(self);
}

char *programs_client(void)
{
	_cleanup_free_ char *self = programs_self(), *directory = programs_client_directory();

	return str_starts(basename(self), "ld-linux") ? xasprintf("%s/ployzctl", directory)
						      : xstrdup("/proc/self/exe");
}

bool programs_in_container(void)
{
	_cleanup_free_ char *self = programs_self();

	return str_starts(self, "/.ployzctl-docker/");
}

int programs_check_daemons(struct failure *failure)
{
	_cleanup_free_ char *directory = programs_directory();

	if (access(directory, F_OK) == 0)
		return 0;
	return failure_set(
		failure, FAILURE_FAILED,
		"create a cluster on servers with `ployzctl init NAME ssh://USER@HOST`, or "
		"install the package ployz",
		"cannot use this computer as a machine: only the client is installed, "
		"without the daemons");
}

char *programs_find(const char *name)
{
	const char *path = getenv("PATH");
	_cleanup_(strv_freep) char **directories = strv_split(path ? path : UNITS_PATH, ":");

	for (char **directory = directories; directory && *directory; directory++) {
		_cleanup_free_ char *program = xasprintf("%s/%s", *directory, name);

		if (access(program, X_OK) == 0)
			return steal(program);
	}
	return NULL;
}

int programs_run(char *const *argv)
{
	const struct program_options options = { .argv = argv, .keep_mask = true };
	pid_t pid;
	int status, r = program_start(&options, &pid);

	if (r < 0)
		return r;
	while (waitpid(pid, &status, 0) < 0)
		if (errno != EINTR)
			return -errno;
	return WIFEXITED(status) ? WEXITSTATUS(status) : EXIT_BUG;
}
