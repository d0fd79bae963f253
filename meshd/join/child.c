/* Runs helper programs while this machine joins a cluster. */
#include "meshd/join/join.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/program.h"

#define LOG_MAX 65536
#define END_TRIES 200
#define END_TRY_NSEC 10000000

/* child_check() reports a failed start like an early exit, from the last line of the log. */
static void report(_unused_ const char *name, int error)
{
	dprintf(STDERR_FILENO, "%s\n", strerror(error));
}

/* The program has a separate process group, so that ^C reaches only the parent. */
static int spawn(struct child *child, char *const *argv)
{
	_cleanup_close_ int output =
		open(child->log, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	const int fds[] = { PROGRAM_NULL, output, output };
	const struct program_options options = {
		.argv = argv,
		.search = true,
		.fds = fds,
		.group = PROGRAM_OWN_GROUP,
		.death_signal = SIGTERM,
		.reset = PROGRAM_RESET_SIGPIPE,
		.report = report,
	};

	return output < 0 ? -errno : program_start(&options, &child->pid);
}

int child_start(struct child *child, char *const *argv, const char *directory,
		struct failure *failure)
{
	const char *slash = strrchr(argv[0], '/');
	int r;

	child->name = slash ? slash + 1 : argv[0];
	child->log = xasprintf("%s/%s.log", directory, child->name);
	child->pid = 0;
	r = spawn(child, argv);
	if (r < 0)
		return failure_set(failure, FAILURE_FAILED, NULL, "cannot run %s: %s", child->name,
				   strerror(-r));
	return 0;
}

/* Returns the last line of the file; the caller owns it. */
static char *last_line(const char *path)
{
	_cleanup_free_ char *text = NULL;
	char *line;

	if (file_read(path, LOG_MAX, &text, NULL) < 0)
		return xstrdup("");
	for (size_t n = strlen(text); n && text[n - 1] == '\n'; n--)
		text[n - 1] = '\0';
	line = strrchr(text, '\n');
	return xstrdup(line ? line + 1 : text);
}

int child_check(struct child *child, struct failure *failure)
{
	_cleanup_free_ char *line = NULL;

	if (child->pid && waitpid(child->pid, NULL, WNOHANG) == 0)
		return 0;
	child->pid = 0;
	line = last_line(child->log);
	return failure_set(failure, FAILURE_FAILED, NULL, "cannot run %s: %s", child->name,
			   *line ? line : "it exited without any output");
}

void child_end(struct child *child)
{
	const struct timespec pause = { .tv_nsec = END_TRY_NSEC };
	bool runs = child->pid && kill(child->pid, SIGTERM) == 0;

	for (int i = 0; runs && i < END_TRIES; i++) {
		runs = waitpid(child->pid, NULL, WNOHANG) == 0;
		if (runs)
			nanosleep(&pause, NULL);
	}
	if (runs) {
		kill(child->pid, SIGKILL);
		waitpid(child->pid, NULL, 0);
	}
	free(child->log);
	*child = (struct child){ .pid = 0 };
}
