/* Runs child processes with memfd files as input and output, to avoid blocking on pipes. */
#include "ployzctl/cluster/setup/process.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/program.h"

#define OUTPUT_MAX_BYTES (256u << 10) /* limits the output of a misbehaving remote machine */
#define KILL_USEC (10 * 1000000ull)   /* delay between SIGTERM and SIGKILL */

static void ignore_interrupt(_unused_ void *userdata)
{
}

static int on_hangup(_unused_ sd_event_source *source, _unused_ const struct signalfd_siginfo *info,
		     void *userdata)
{
	struct ployzctl *ctl = userdata;

	ctl->signalled = true;
	return 0;
}

int process_prepare(struct ployzctl *ctl)
{
	bool nohup = signal(SIGHUP, SIG_IGN) == SIG_IGN;
	sigset_t set;
	int r;

	signal(SIGCHLD, SIG_DFL);
	sigemptyset(&set);
	sigaddset(&set, SIGCHLD);
	sigaddset(&set, SIGHUP);
	sigprocmask(SIG_BLOCK, &set, NULL);
	ctl->interrupted = ignore_interrupt;
	r = session_loop(ctl);
	if (r >= 0 && !nohup)
		r = sd_event_add_signal(ctl->loop, NULL, SIGHUP, on_hangup, ctl);
	if (r < 0)
		return session_refuse(FAILURE_BUG, NULL, "cannot create the event loop: %s",
				      strerror(-r));
	return 0;
}

bool process_confirm(bool yes, const char *what, int *ret_code)
{
	sigset_t set, before;
	bool confirmed;

	sigemptyset(&set);
	sigaddset(&set, SIGINT);
	sigaddset(&set, SIGTERM);
	sigprocmask(SIG_UNBLOCK, &set, &before);
	confirmed = session_confirm(yes, "Continue?", what, ret_code);
	sigprocmask(SIG_SETMASK, &before, NULL);
	return confirmed;
}

/* The file was pre-sized to the output limit, so its offset marks the end of the output. */
static int read_written(int fd, char **ret_text, size_t *ret_size)
{
	off_t written = lseek(fd, 0, SEEK_CUR);

	if (written < 0)
		return -errno;
	if (written > 0 && written == lseek(fd, 0, SEEK_END))
		return -EFBIG;
	if (ftruncate(fd, written) < 0 || lseek(fd, 0, SEEK_SET) < 0)
		return -errno;
	return fd_read(fd, (size_t)written, ret_text, ret_size);
}

static char *read_output(struct process *process, int fd, size_t *ret_size)
{
	char *text = NULL;
	int r = read_written(fd, &text, ret_size);

	if (r < 0 && process->status >= 0)
		process->status = r;
	return text ? text : xstrdup("");
}

static char *status_text(int status)
{
	if (status == -ETIMEDOUT)
		return xstrdup("timed out");
	if (status == -EFBIG)
		return xstrdup("too much output");
	return status < 0 ? xstrdup(strerror(-status)) : xasprintf("exit status %d", status);
}

static void finish(struct process *process, int status)
{
	process->ended = true;
	if (!process->status)
		process->status = status;
	timer_free(steal(process->timer));
	process->output = read_output(process, process->files[1], &process->output_size);
	process->errors = read_output(process, process->files[2], NULL);
	for (size_t n = strlen(process->errors); n && strchr("\r\n", process->errors[n - 1]); n--)
		process->errors[n - 1] = '\0';
	if (*process->errors && process->status >= 0)
		return;
	free(process->errors);
	process->errors = status_text(process->status);
}

static int on_child(_unused_ sd_event_source *source, const siginfo_t *info, void *userdata)
{
	struct process *process = userdata;

	process->pid = 0;
	finish(process, info->si_code == CLD_EXITED ? info->si_status : 128 + info->si_status);
	return 0;
}

static void stop(struct process *process)
{
	if (process->ended || process->stopped)
		return;
	process->stopped = true;
	kill(-process->pid, SIGTERM);
	timer_arm(process->timer, KILL_USEC);
}

static void on_timeout(void *userdata)
{
	struct process *process = userdata;

	process->status = -ETIMEDOUT;
	if (process->stopped)
		kill(-process->pid, SIGKILL);
	else
		stop(process);
}

static int open_files(struct process *process, const struct process_options *options)
{
	off_t limit = (off_t)(options->output_max ? options->output_max : OUTPUT_MAX_BYTES);
	int r;

	for (size_t i = 0; i < ARRAY_SIZE(process->files); i++) {
		process->files[i] = memfd_create("ployzctl", MFD_CLOEXEC | MFD_ALLOW_SEALING);
		if (process->files[i] < 0)
			return -errno;
		if (i != STDIN_FILENO && (ftruncate(process->files[i], limit) < 0 ||
					  fcntl(process->files[i], F_ADD_SEALS, F_SEAL_GROW) < 0))
			return -errno;
	}
	r = options->input ? fd_write(process->files[0], options->input, options->input_size) : 0;
	return r >= 0 && lseek(process->files[0], 0, SEEK_SET) < 0 ? -errno : r;
}

static int spawn(struct process *process, const struct process_options *options)
{
	const int fds[] = { process->files[0], process->files[1],
			    options->prints_errors ? PROGRAM_INHERIT : process->files[2] };
	const struct program_options program = {
		.argv = (char *const *)options->argv,
		.search = true,
		.fds = fds,
		.group = PROGRAM_OWN_SESSION,
		.death_signal = options->ends_with_parent ? SIGTERM : 0,
		.reset = PROGRAM_RESET_ALL,
	};

	return program_start(&program, &process->pid);
}

struct process *process_start(struct ployzctl *ctl, const struct process_options *options)
{
	struct process *process = xmalloc(sizeof(*process));
	int r;

	*process = (struct process){ .files = { -1, -1, -1 } };
	r = open_files(process, options);
	if (r >= 0)
		r = spawn(process, options);
	if (r >= 0)
		r = sd_event_add_child(ctl->loop, &process->source, process->pid, WEXITED, on_child,
				       process);
	if (r < 0) {
		finish(process, r);
		return process;
	}
	process->timer = timer_new(ctl->loop, on_timeout, process);
	timer_arm(process->timer, options->timeout_usec);
	return process;
}

void process_wait(struct ployzctl *ctl, struct process *process, bool interruptible)
{
	while (!process->ended) {
		int r = await_turn(ctl, UINT64_MAX);

		if (r < 0)
			finish(process, r);
		else if (ctl->signalled && interruptible)
			stop(process);
	}
}

struct process *process_run(struct ployzctl *ctl, const struct process_options *options)
{
	struct process *process = process_start(ctl, options);

	process_wait(ctl, process, options->interruptible);
	return process;
}

void process_free(struct process *process)
{
	if (!process)
		return;
	sd_event_source_disable_unref(process->source);
	if (process->pid > 0) {
		kill(-process->pid, SIGKILL);
		waitpid(process->pid, NULL, 0);
	}
	for (size_t i = 0; i < ARRAY_SIZE(process->files); i++)
		if (process->files[i] >= 0)
			close(process->files[i]);
	timer_free(process->timer);
	free(process->output);
	free(process->errors);
	free(process);
}
