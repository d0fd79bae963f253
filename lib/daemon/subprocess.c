/* Runs a program without a shell, collects the end of its output, and limits its time. */
#include "lib/daemon/subprocess.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/file.h"
#include "lib/base/program.h"
#include "lib/base/str.h"

struct subprocess {
	pid_t pid; /* 0: it has been reaped, or was not started */
	int fd;
	int input, answer; /* files in memory; -1 without an input */
	bool stopping;
	sd_event_source *source;
	struct timer *timer;
	struct strbuf output;
	subprocess_fn fn;
	void *userdata;
};

/* The program has closed its output or is killed, so the wait is short. */
static int reap(struct subprocess *process)
{
	int status = 0;

	if (!process->pid)
		return -ECHILD;
	while (waitpid(process->pid, &status, 0) < 0 && errno == EINTR)
		continue;
	process->pid = 0;
	return WIFEXITED(status) ? WEXITSTATUS(status) : -EINTR;
}

void subprocess_free(struct subprocess *process)
{
	if (!process)
		return;
	if (process->pid)
		kill(process->pid, SIGKILL);
	reap(process);
	sd_event_source_disable_unref(process->source);
	timer_free(process->timer);
	closep(&process->fd);
	closep(&process->input);
	closep(&process->answer);
	strbuf_clear(&process->output);
	free(process);
}

static void finish(struct subprocess *process)
{
	_cleanup_free_ char *output = str_valid(process->output.text ?: "", process->output.size);

	sd_event_source_disable_unref(steal(process->source));
	timer_disarm(process->timer);
	process->fn(reap(process), output, process->userdata);
}

static void on_timeout(void *userdata)
{
	struct subprocess *process = userdata;

	if (process->pid) {
		kill(process->pid, SIGKILL);
		strbuf_puts(&process->output, "\nit did not end in time");
	}
	finish(process);
}

static int on_output(_unused_ sd_event_source *source, int fd, _unused_ uint32_t events,
		     void *userdata)
{
	struct subprocess *process = userdata;
	char piece[SUBPROCESS_OUTPUT_BYTES];
	const ssize_t size = read(fd, piece, sizeof(piece));

	if (size > 0)
		strbuf_add(&process->output, piece, (size_t)size);
	if (process->output.size > SUBPROCESS_OUTPUT_BYTES)
		strbuf_consume(&process->output, process->output.size - SUBPROCESS_OUTPUT_BYTES);
	if (size == 0 || (size < 0 && errno != EINTR))
		finish(process);
	return 0;
}

/* The program dies with the daemon, which has then lost its lease or claim. */
static int spawn(struct subprocess *process, char *const *argv, char *const *environment,
		 int output)
{
	const bool asks = process->input >= 0;
	const int fds[] = { asks ? process->input : PROGRAM_NULL, asks ? process->answer : output,
			    output };
	const struct program_options options = {
		.argv = argv,
		.environment = environment ?: (char *[]){ NULL },
		.fds = fds,
		.close_others = true,
		.death_signal = SIGKILL,
	};

	return program_start(&options, &process->pid);
}

static int start(struct subprocess *process, sd_event *loop, char *const *argv,
		 char *const *environment)
{
	_cleanup_close_ int output = -1;
	int ends[2], r = 0;

	if (pipe2(ends, O_CLOEXEC) < 0)
		return -errno;
	process->fd = ends[0];
	output = ends[1];
	r = spawn(process, argv, environment, output);
	if (r < 0)
		return r;
	return sd_event_add_io(loop, &process->source, process->fd, EPOLLIN, on_output, process);
}

static int open_files(struct subprocess *process, const char *input)
{
	int r = 0;

	process->input = memfd_create("input", MFD_CLOEXEC);
	if (process->input < 0)
		return -errno;
	process->answer = memfd_create("answer", MFD_CLOEXEC);
	if (process->answer < 0)
		return -errno;
	r = fd_write(process->input, input, strlen(input));
	return lseek(process->input, 0, SEEK_SET) < 0 ? -errno : r;
}

struct subprocess *subprocess_ask(sd_event *loop, char *const *argv, char *const *environment,
				  const char *input, uint64_t timeout_usec, subprocess_fn fn,
				  void *userdata)
{
	struct subprocess *process = xcalloc(1, sizeof(*process));
	int r = 0;

	*process = (struct subprocess){
		.fd = -1, .input = -1, .answer = -1, .fn = fn, .userdata = userdata
	};
	process->timer = timer_new(loop, on_timeout, process);
	if (input)
		r = open_files(process, input);
	if (r == 0)
		r = start(process, loop, argv, environment);
	if (r < 0)
		strbuf_printf(&process->output, "cannot run %s: %s", argv[0], strerror(-r));
	timer_arm(process->timer, r < 0 ? 0 : timeout_usec);
	return process;
}

struct subprocess *subprocess_start(sd_event *loop, char *const *argv, char *const *environment,
				    uint64_t timeout_usec, subprocess_fn fn, void *userdata)
{
	return subprocess_ask(loop, argv, environment, NULL, timeout_usec, fn, userdata);
}

char *subprocess_answer(const struct subprocess *process, size_t max)
{
	char *text = NULL;

	if (lseek(process->answer, 0, SEEK_SET) < 0 ||
	    fd_read(process->answer, max, &text, NULL) < 0)
		return NULL;
	return text;
}

void subprocess_stop(struct subprocess *process, uint64_t grace_usec)
{
	if (process->pid && !process->stopping)
		kill(process->pid, SIGTERM);
	process->stopping = true;
	timer_arm_within(process->timer, grace_usec);
}
