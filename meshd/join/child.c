/* Runs helper programs while this machine joins a cluster. */
#include "meshd/join/join.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define LOG_MAX 65536
#define END_TRIES 200
#define END_TRY_NSEC 10000000

/* Runs in the child after fork(), so it must not allocate. */
_noreturn_ static void run(char *const *argv, int output, pid_t parent)
{
	int null = open("/dev/null", O_RDONLY | O_CLOEXEC);
	sigset_t none;

	/* Use a separate process group, so that ^C reaches only the parent. */
	setpgid(0, 0);
	prctl(PR_SET_PDEATHSIG, SIGTERM);
	if (getppid() != parent)
		_exit(127);
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
	signal(SIGPIPE, SIG_DFL);
	if (dup2(null, STDIN_FILENO) < 0 || dup2(output, STDOUT_FILENO) < 0 ||
	    dup2(output, STDERR_FILENO) < 0)
		_exit(127);
	execvp(argv[0], argv);
	dprintf(STDERR_FILENO, "%s\n", strerror(errno));
	_exit(127);
}

int child_start(struct child *child, char *const *argv, const char *directory,
		struct failure *failure)
{
	const char *slash = strrchr(argv[0], '/');
	pid_t parent = getpid();
	int output, r = 0;

	child->name = slash ? slash + 1 : argv[0];
	child->log = xasprintf("%s/%s.log", directory, child->name);
	output = open(child->log, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	child->pid = output < 0 ? -1 : fork();
	if (child->pid == 0)
		run(argv, output, parent);
	if (child->pid < 0) {
		r = failure_set(failure, FAILURE_FAILED, NULL, "cannot run %s: %s", child->name,
				strerror(errno));
		child->pid = 0;
	}
	if (output >= 0)
		close(output);
	return r;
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
