/* Runs a program without a shell, collects the end of its output, and limits its time. */
#include <fcntl.h>
#include <signal.h>
#include <sys/epoll.h>
#include <sys/wait.h>

#include "certd/certd.h"
#include "lib/base/program.h"

#define OUTPUT_MAX_BYTES 8192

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

/* The program dies with certd, which has then lost its lease. */
static int spawn(struct child *child, char *const *argv, char *const *environment, int output)
{
	const int fds[] = { PROGRAM_NULL, output, output };
	const struct program_options options = {
		.argv = argv,
		.environment = environment ?: (char *[]){ NULL },
		.fds = fds,
		.close_others = true,
		.death_signal = SIGKILL,
	};

	return program_start(&options, &child->pid);
}

static int start(struct child *child, sd_event *loop, char *const *argv, char *const *environment)
{
	_cleanup_close_ int output = -1;
	int ends[2], r = 0;

	if (pipe2(ends, O_CLOEXEC) < 0)
		return -errno;
	child->fd = ends[0];
	output = ends[1];
	r = spawn(child, argv, environment, output);
	if (r < 0)
		return r;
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
