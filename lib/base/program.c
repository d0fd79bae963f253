/* Starts other programs. The system calls used here are in systemd's @system-service, and in
 * neither @privileged nor @resources, which the units forbid. */
#include "lib/base/program.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/file.h"

#define PROGRAM_MS 5000
#define STANDARD_FDS 3
#define DEFAULT_PATH "/bin:/usr/bin" /* as in the C library */

/* --- in the child */

static int set_group(enum program_group group)
{
	if (group == PROGRAM_OWN_GROUP && setpgid(0, 0) < 0)
		return -errno;
	if (group == PROGRAM_OWN_SESSION && setsid() < 0)
		return -errno;
	return 0;
}

/* `parent` is 0 if the child cannot see it. */
static int set_death_signal(int number, pid_t parent)
{
	if (!number)
		return 0;
	if (prctl(PR_SET_PDEATHSIG, number) < 0)
		return -errno;
	return parent && getppid() != parent ? -ESRCH : 0;
}

/* The caller's handlers are removed before any signal is unblocked, so that none runs in the child.
 */
static int set_signals(const struct program_options *options, const sigset_t *callers_mask)
{
	sigset_t mask;

	for (int number = 1; number < NSIG; number++) {
		const bool reset = options->reset == PROGRAM_RESET_ALL ||
				   (options->reset == PROGRAM_RESET_SIGPIPE && number == SIGPIPE);
		struct sigaction action;

		if (sigaction(number, NULL, &action) < 0 || action.sa_handler == SIG_DFL)
			continue;
		if (reset || action.sa_handler != SIG_IGN)
			signal(number, SIG_DFL);
	}
	if (options->keep_mask)
		mask = *callers_mask;
	else if (options->mask)
		mask = *options->mask;
	else
		sigemptyset(&mask);
	return sigprocmask(SIG_SETMASK, &mask, NULL) < 0 ? -errno : 0;
}

/* Returns a copy that setting the standard descriptors does not replace, or a negative errno. */
static int copy_aside(int fd)
{
	const int copy = fcntl(fd, F_DUPFD_CLOEXEC, STANDARD_FDS);

	return copy < 0 ? -errno : copy;
}

/* The program's start closes the descriptors that are opened here. */
static int set_descriptors(const int fds[STANDARD_FDS])
{
	int sources[STANDARD_FDS];

	for (int at = 0; at < STANDARD_FDS; at++) {
		int fd = fds[at];

		sources[at] = fd;
		if (fd == PROGRAM_INHERIT)
			continue;
		if (fd == PROGRAM_NULL)
			fd = open("/dev/null",
				  (at == STDIN_FILENO ? O_RDONLY : O_WRONLY) | O_CLOEXEC);
		if (fds[at] == PROGRAM_NULL && fd < 0)
			return -errno;
		sources[at] = fd < STANDARD_FDS ? copy_aside(fd) : fd;
		if (sources[at] < 0)
			return sources[at];
	}
	for (int at = 0; at < STANDARD_FDS; at++)
		if (fds[at] != PROGRAM_INHERIT && dup2(sources[at], at) < 0)
			return -errno;
	return 0;
}

/* `kept` may be -1. */
static void close_others(int kept)
{
	for (int fd = STANDARD_FDS; fd < kept; fd++)
		close(fd);
	closefrom(MAX2(kept + 1, STANDARD_FDS));
}

/* Unlike execvp(), this never passes a file of an unknown format to a shell. */
static int execute_found(const char *name, char *const *argv, char *const *environment)
{
	const char *directory = getenv("PATH") ?: DEFAULT_PATH;
	int r = -ENOENT;

	for (;;) {
		const size_t length = strcspn(directory, ":");
		char path[PATH_MAX];

		if (length + 1 + strlen(name) < sizeof(path)) {
			char *end = mempcpy(path, directory, length);

			if (length)
				*end++ = '/';
			memcpy(end, name, strlen(name) + 1);
			execve(path, argv, environment);
			if (errno == EACCES)
				r = -EACCES;
			else if (errno != ENOENT && errno != ENOTDIR && errno != ESTALE)
				return -errno;
		}
		if (!directory[length])
			return r;
		directory += length + 1;
	}
}

/* Returns only after a failure. The descriptor `kept` stays open until then. */
static int execute(const struct program_options *options, const sigset_t *callers_mask,
		   pid_t parent, int kept)
{
	const char *path = options->path ?: options->argv[0];
	char *const *environment = options->environment ?: environ;
	int r = set_group(options->group);

	if (r == 0)
		r = set_death_signal(options->death_signal, parent);
	if (r == 0)
		r = set_signals(options, callers_mask);
	if (r == 0 && options->fds)
		r = set_descriptors(options->fds);
	if (r == 0 && options->directory && chdir(options->directory) < 0)
		r = -errno;
	if (r == 0 && options->close_others)
		close_others(kept);
	if (r == 0 && options->prepare)
		r = options->prepare(options->userdata);
	if (r < 0)
		return r;
	if (options->search && *path && !strchr(path, '/'))
		return execute_found(path, options->argv, environment);
	execve(path, options->argv, environment);
	return -errno;
}

/* `errors` is the pipe to the parent, or -1 if `report` is set. */
_noreturn_ static void run_child(const struct program_options *options,
				 const sigset_t *callers_mask, pid_t parent, int errors)
{
	const int r = execute(options, callers_mask, parent, errors);

	if (options->report)
		options->report(options->argv[0], -r);
	else
		(void)fd_write(errors, &r, sizeof(r)); /* the exit code also reports it */
	_exit(PROGRAM_NOT_STARTED);
}

void program_report(const char *name, int error)
{
	dprintf(STDERR_FILENO, "cannot run %s: %s\n", name, strerror(error));
}

int program_replace(const struct program_options *options)
{
	sigset_t mask;

	sigprocmask(SIG_BLOCK, NULL, &mask);
	return execute(options, &mask, 0, -1);
}

/* --- in the parent */

static int open_errors(int *ret_reader, int *ret_writer)
{
	int ends[2];

	if (pipe2(ends, O_CLOEXEC) < 0)
		return -errno;
	*ret_reader = ends[0];
	*ret_writer = ends[1];
	if (ends[1] >= STANDARD_FDS)
		return 0;
	*ret_writer = copy_aside(ends[1]);
	close(ends[1]);
	return MIN2(*ret_writer, 0);
}

/* The pipe ends without data when the program has been loaded. */
static int await_start(pid_t pid, int errors)
{
	int r = 0;

	if (TEMP_FAILURE_RETRY(read(errors, &r, sizeof(r))) != sizeof(r))
		return 0;
	TEMP_FAILURE_RETRY(waitpid(pid, NULL, 0));
	return r;
}

int program_start(const struct program_options *options, pid_t *ret_pid)
{
	const pid_t parent = options->fork ? 0 : getpid();
	_cleanup_close_ int reader = -1, writer = -1;
	sigset_t all, mask;
	pid_t pid;
	int r = options->report ? 0 : open_errors(&reader, &writer);

	if (r < 0)
		return r;
	sigfillset(&all);
	sigprocmask(SIG_BLOCK, &all, &mask);
	pid = options->fork ? options->fork(options->userdata) : fork();
	if (pid == 0)
		run_child(options, &mask, parent, writer);
	r = pid < 0 ? -errno : 0;
	sigprocmask(SIG_SETMASK, &mask, NULL);
	if (r == 0 && !options->report) {
		close(fd_steal(&writer));
		r = await_start(pid, reader);
	}
	if (r == 0)
		*ret_pid = pid;
	return r;
}

/* --- the output of a short run */

static int await_exit(int process)
{
	struct pollfd p = { .fd = process, .events = POLLIN };
	int r = (int)TEMP_FAILURE_RETRY(poll(&p, 1, PROGRAM_MS));

	if (r < 0)
		return -errno;
	return r ? 0 : -ETIMEDOUT;
}

int program_watch(pid_t pid)
{
	const int process = (int)syscall(SYS_pidfd_open, pid, 0);

	return process < 0 ? -errno : process;
}

int program_output(const char *program, const char *option, char *text, size_t size)
{
	_cleanup_close_ int output = memfd_create("version", MFD_CLOEXEC), process = -1;
	char *const argv[] = { (char *)program, (char *)option, NULL };
	const int fds[] = { PROGRAM_NULL, output, output };
	const struct program_options options = { .argv = argv, .search = true, .fds = fds };
	pid_t pid = 0;
	int status = 0, r = output < 0 ? -errno : program_start(&options, &pid);

	if (r < 0)
		return r;
	process = program_watch(pid);
	r = process < 0 ? process : await_exit(process);
	if (r < 0)
		kill(pid, SIGKILL);
	waitpid(pid, &status, 0);
	if (r < 0)
		return r;
	return pread(output, text, size - 1, 0) < 0 ? -errno : status;
}
