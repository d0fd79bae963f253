/* Runs a program without a shell, collects the end of its output, and limits its time. */
#include <fcntl.h>
#include <signal.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "certd/certd.h"

#define OUTPUT_MAX_BYTES 8192
#define EXIT_NOT_STARTED 127

struct child {
	pid_t pid; /* 0: it has been reaped, or was not started */
	int fd;
	sd_event_source *source;
	struct timer *timer;
	struct strbuf output;
	child_fn fn;
	void *userdata;
};

/* The program has closed its output or is killed, so the wait is short. */
static int reap(struct child *child)
{
	int status = 0;

	if (!child->pid)
		return -ECHILD;
	while (waitpid(child->pid, &status, 0) < 0 && errno == EINTR)
		continue;
	child->pid = 0;
	return WIFEXITED(status) ? WEXITSTATUS(status) : -EINTR;
}

void child_free(struct child *child)
{
	if (!child)
		return;
	if (child->pid)
		kill(child->pid, SIGKILL);
	reap(child);
	sd_event_source_disable_unref(child->source);
	timer_free(child->timer);
	closep(&child->fd);
	strbuf_clear(&child->output);
	free(child);
}

static void finish(struct child *child)
{
	_cleanup_free_ char *output = str_valid(child->output.text ?: "", child->output.size);

	sd_event_source_disable_unref(steal(child->source));
	timer_disarm(child->timer);
	child->fn(reap(child), output, child->userdata);
}

static void on_timeout(void *userdata)
{
	struct child *child = userdata;

	if (child->pid) {
		kill(child->pid, SIGKILL);
		strbuf_puts(&child->output, "\nit did not end in time");
	}
	finish(child);
}

static int on_output(_unused_ sd_event_source *source, int fd, _unused_ uint32_t events,
		     void *userdata)
{
	struct child *child = userdata;
	char piece[OUTPUT_MAX_BYTES];
	const ssize_t size = read(fd, piece, sizeof(piece));

	if (size > 0)
		strbuf_add(&child->output, piece, (size_t)size);
	if (child->output.size > OUTPUT_MAX_BYTES)
		strbuf_consume(&child->output, child->output.size - OUTPUT_MAX_BYTES);
	if (size == 0 || (size < 0 && errno != EINTR))
		finish(child);
	return 0;
}

/* The program dies with certd, which has then lost its lease. Other threads exist, so only
 * async-signal-safe functions are called. */
static _noreturn_ void execute(char *const *argv, char *const *environment, int output,
			       pid_t parent)
{
	const int null = open("/dev/null", O_RDONLY | O_CLOEXEC);
	sigset_t none;

	sigemptyset(&none);
	if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent && null >= 0 &&
	    sigprocmask(SIG_SETMASK, &none, NULL) == 0 && dup2(null, STDIN_FILENO) >= 0 &&
	    dup2(output, STDOUT_FILENO) >= 0 && dup2(output, STDERR_FILENO) >= 0) {
		closefrom(STDERR_FILENO + 1);
		execve(argv[0], argv, environment);
	}
	_exit(EXIT_NOT_STARTED);
}

static int start(struct child *child, sd_event *loop, char *const *argv, char *const *environment)
{
	const pid_t parent = getpid();
	_cleanup_close_ int output = -1;
	int ends[2];
	pid_t pid = 0;

	if (access(argv[0], X_OK) < 0 || pipe2(ends, O_CLOEXEC) < 0)
		return -errno;
	child->fd = ends[0];
	output = ends[1];
	pid = fork();
	if (pid < 0)
		return -errno;
	if (pid == 0)
		execute(argv, environment, output, parent);
	child->pid = pid;
	return sd_event_add_io(loop, &child->source, child->fd, EPOLLIN, on_output, child);
}

struct child *child_start(sd_event *loop, char *const *argv, char *const *environment,
			  uint64_t timeout_usec, child_fn fn, void *userdata)
{
	struct child *child = xcalloc(1, sizeof(*child));
	int r = 0;

	*child = (struct child){ .fd = -1, .fn = fn, .userdata = userdata };
	child->timer = timer_new(loop, on_timeout, child);
	r = start(child, loop, argv, environment);
	if (r < 0)
		strbuf_printf(&child->output, "cannot run %s: %s", argv[0], strerror(-r));
	timer_arm(child->timer, r < 0 ? 0 : timeout_usec);
	return child;
}
