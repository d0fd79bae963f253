/* Runs rsync in the sandbox, as the sender or the receiver of a pass. */
#include <fcntl.h>
#include <linux/capability.h>
#include <poll.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "ployz-volume/ployz-volume.h"

#define RECEIVER (CAN_WRITE | CAN(SYS_CHROOT) | CAN(SETUID) | CAN(SETGID))

/* Databases change single pages, and rsync's own blocks for a large file span several. Above the
 * limit, the checksums of such small blocks would need too much memory. */
#define PAGE_BYTES 8192
#define PAGED_FILE_MAX (4ll << 30)
#define STALL_MS 5000 /* the sender is interrupted after this long without progress */

/* clang-format off */
static const char *const send_options[] = {
	"rsync", "--archive", "--hard-links", "--acls", "-XX", "--numeric-ids",
	"--modify-window=-1", /* compares nanoseconds */
	"--ignore-times", /* the listing decides what has changed */
	"--from0", "--files-from=-", "--ignore-missing-args", "--force",
	"--inplace", /* needs no space for a second copy, and leaves no temporary file */
	"--filter=+x_user.*", "--filter=+x_security.capability", "--filter=-x_*",
	"--delete", /* passes the filter to the receiver; deletes nothing without recursion */
	"--no-motd", "--sockopts=TCP_NODELAY",
	"--timeout=600",
	NULL,
};
/* clang-format on */

/* The rsync processes of a job, which all write to SANDBOX_LOG. */
struct run {
	FILE *log;
	int output;
	pid_t pids[2];
	size_t n_pids;
	int error;		     /* the first errno of starting them, or 0 */
	const _Atomic int64_t *sent; /* bytes; set if the last process is a sender */
};

static void run_open(struct run *run)
{
	int reader = open(SANDBOX_LOG, O_RDONLY | O_NONBLOCK | O_CLOEXEC);

	*run = (struct run){ .output = reader < 0 ? -1 : open(SANDBOX_LOG, O_WRONLY | O_CLOEXEC) };
	if (run->output < 0 || fcntl(reader, F_SETFL, 0) < 0 || !(run->log = fdopen(reader, "r")))
		run->error = errno;
	else
		setbuf(run->log, NULL); /* so that poll() sees every line */
}

static void run_add(struct run *run, char *const *argv, uint64_t capabilities, int input)
{
	const int fds[] = { input, run->output, run->output };
	pid_t pid =
		run->error ? -run->error : sandbox_spawn(SANDBOX_RSYNC, argv, capabilities, fds);

	if (pid < 0)
		run->error = -pid;
	else
		run->pids[run->n_pids++] = pid;
}

/* The sender blocks in open() if a file that it has listed has become a FIFO. It catches SIGCHLD
 * without restarting the call, and then leaves that file to the next pass. */
static void await_line(const struct run *run)
{
	struct pollfd log = { .fd = fileno(run->log), .events = POLLIN };

	while (run->sent) {
		int64_t before = *run->sent;

		if (poll(&log, 1, STALL_MS) != 0)
			break;
		if (*run->sent == before)
			kill(run->pids[run->n_pids - 1], SIGCHLD);
	}
}

static int run_wait(struct run *run, struct failure *failure)
{
	_cleanup_(verdict_clear) struct verdict verdict = { 0 };
	_cleanup_(fclosep) FILE *log = run->log;
	_cleanup_free_ char *line = NULL;
	size_t room = 0;
	int r = 0;

	closep(&run->output);
	if (run->error)
		return fail_errno(failure, run->error, "start rsync");
	for (await_line(run); getline(&line, &room, log) > 0; await_line(run))
		verdict_read(&verdict, line);
	for (size_t i = 0; i < run->n_pids && r == 0; i++) {
		int status;

		if (waitpid(run->pids[i], &status, 0) < 0)
			return fail_errno(failure, errno, "wait for rsync");
		r = verdict_judge(&verdict, status, failure);
	}
	return r;
}

static char **send_command(const struct changes *changes, const char *top,
			   const struct volume_job *job)
{
	int64_t rate = job->rate;
	char **argv = strv_copy((char *const *)send_options);

	/* The option slows the receiver down. */
	if (changes->hole_bytes > 0)
		strv_push(&argv, xstrdup("--sparse"));
	/* rsync sends holes as zeros. The later passes determine the pause, and are limited by the
	 * checksums on a fast link, so the cheapest compression costs them little. */
	if ((!job->local && (!changes->first || job->basis)) ||
	    changes->hole_bytes > changes->size_bytes / 2) {
		strv_push(&argv, xstrdup("--compress"));
		strv_push(&argv, xstrdup("--compress-choice=zstd"));
		strv_push(&argv, xstrdup("--compress-level=1"));
	}
	if (job->basis && changes->first)
		strv_push(&argv, xstrdup("--copy-dest=" SANDBOX_BASIS_PARENT));
	if (changes->largest_bytes <= PAGED_FILE_MAX)
		strv_push(&argv, xasprintf("--block-size=%d", PAGE_BYTES));
	if (rate > 0)
		strv_push(&argv, xasprintf("--bwlimit=%lld",
					   (long long)MIN2(MAX2(rate / 1024, 1), INT_MAX / 1024)));
	strv_push(&argv, xasprintf("%s/", top));
	strv_push(&argv, xasprintf("rsync://127.0.0.1:%d/volume/", RELAY_PORT));
	return argv;
}

/* Adds the sender to `run`, and waits for all its processes. */
static int send_pass(struct run *run, const struct work *work, const struct changes *changes,
		     int stream, struct failure *failure)
{
	bool local = work->job->kind == JOB_COPY;
	_cleanup_(strv_freep) char **argv = send_command(
		changes, local ? SANDBOX_SOURCE_PARENT : SANDBOX_VOLUME_PARENT, work->job);
	struct relay relay;
	int r = relay_start(&relay, stream, &work->report->done_bytes);

	if (r < 0)
		return fail_errno(failure, -r, "connect rsync to the stream");
	run_add(run, argv, CAN_READ, fileno(changes->paths));
	run->sent = &work->report->done_bytes;
	r = run_wait(run, failure);
	relay_finish(&relay, r == 0);
	return r;
}

static void add_receiver(struct run *run, int stream)
{
	run_add(run, (char *[]){ "rsync", "--daemon", "--config=" SANDBOX_RSYNC_CONFIG, NULL },
		RECEIVER, stream);
}

int rsync_send(const struct work *work, const struct changes *changes, struct failure *failure)
{
	struct run run;

	run_open(&run);
	return send_pass(&run, work, changes, work->stream, failure);
}

int rsync_receive(const struct work *work, struct failure *failure)
{
	struct run run;

	run_open(&run);
	add_receiver(&run, work->stream);
	return run_wait(&run, failure);
}

int rsync_copy(const struct work *work, const struct changes *changes, struct failure *failure)
{
	_cleanup_close_ int stream = -1;
	struct run run;
	int ends[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0)
		return fail_errno(failure, errno, "start rsync");
	stream = ends[0];
	run_open(&run);
	add_receiver(&run, ends[1]);
	close(ends[1]);
	return send_pass(&run, work, changes, stream, failure);
}

int rsync_check(struct failure *failure)
{
	_cleanup_close_ int nothing = open("/dev/null", O_RDONLY | O_CLOEXEC);
	struct run run;

	run_open(&run);
	run_add(&run, (char *[]){ "rsync", "--version", NULL }, RECEIVER, nothing);
	return run_wait(&run, failure);
}
