/* Runs rsync in the sandbox, as the sender or the receiver of a pass. */
#include <fcntl.h>
#include <linux/capability.h>
#include <poll.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "ployz-volume/ployz-volume.h"

#define RECEIVER (CAN_WRITE | CAN(SYS_CHROOT) | CAN(SETUID) | CAN(SETGID))

#define STALL_MS 5000 /* the sender is interrupted after this long without progress */

/* clang-format off */
static const char *const send_options[] = {
	"rsync", "--archive", "--hard-links", "--acls", "-XX", "--numeric-ids",
	"--modify-window=-1", /* compares nanoseconds */
	"--from0", "--files-from=-", "--ignore-missing-args", "--force",
	"--filter=+x_user.*", "--filter=+x_security.capability", "--filter=-x_*",
	"--delete", /* passes the filter to the receiver; deletes nothing without recursion */
	/* The receiver has the contents. If a file has changed its size since, rsync adds its new
	 * end or skips it, and the next pass sends it. */
	"--size-only", "--append",
	"--no-motd", "--sockopts=TCP_NODELAY",
	"--timeout=600",
	NULL,
};
/* clang-format on */

/* An rsync, whose processes all write to SANDBOX_LOG. */
struct run {
	FILE *log;
	int output;
	pid_t pid;
	int error;		     /* the errno of starting it, or 0 */
	const _Atomic int64_t *sent; /* bytes; set for a sender */
};

static void run_open(struct run *run)
{
	int reader = open(SANDBOX_LOG, O_RDONLY | O_NONBLOCK | O_CLOEXEC);

	*run = (struct run){ .output = reader < 0 ? -1 : open(SANDBOX_LOG, O_WRONLY | O_CLOEXEC) };
	if (run->output < 0 || fcntl(reader, F_SETFL, 0) < 0 || !(run->log = fdopen(reader, "r")))
		run->error = errno;
	else
		setvbuf(run->log, NULL, _IONBF, 0); /* so that poll() sees every line */
}

static void run_start(struct run *run, char *const *argv, uint64_t capabilities, int input)
{
	const int fds[] = { input, run->output, run->output };
	pid_t pid =
		run->error ? -run->error : sandbox_spawn(SANDBOX_RSYNC, argv, capabilities, fds);

	if (pid < 0)
		run->error = -pid;
	else
		run->pid = pid;
}

/* The sender blocks in open() if a file that it has listed has become a FIFO. It catches SIGCHLD
 * without restarting the call, and then leaves that file to the next pass. */
static void await_line(const struct run *run)
{
	struct pollfd log = { .fd = fileno(run->log), .events = POLLIN };

	for (;;) {
		int64_t before = run->sent ? *run->sent : 0;
		siginfo_t ended = { 0 };

		if (poll(&log, 1, STALL_MS) != 0)
			break;
		/* The children of a killed rsync would wait for it until their timeout. */
		if (waitid(P_PID, (id_t)run->pid, &ended, WEXITED | WNOHANG | WNOWAIT) == 0 &&
		    ended.si_pid)
			kill(-1, SIGKILL);
		else if (run->sent && *run->sent == before)
			kill(run->pid, SIGCHLD);
	}
}

static int run_wait(struct run *run, struct failure *failure)
{
	_cleanup_(verdict_clear) struct verdict verdict = { 0 };
	_cleanup_(fclosep) FILE *log = run->log;
	_cleanup_free_ char *line = NULL;
	size_t room = 0;
	int status;

	closep(&run->output);
	if (run->error)
		return fail_errno(failure, run->error, "start rsync");
	for (await_line(run); getline(&line, &room, log) > 0; await_line(run))
		verdict_read(&verdict, line);
	if (waitpid(run->pid, &status, 0) < 0)
		return fail_errno(failure, errno, "wait for rsync");
	return verdict_judge(&verdict, status, failure);
}

static char **send_command(int64_t rate)
{
	char **argv = strv_copy((char *const *)send_options);

	if (rate > 0)
		strv_push(&argv, xasprintf("--bwlimit=%lld",
					   (long long)MIN2(MAX2(rate / 1024, 1), INT_MAX / 1024)));
	strv_push(&argv, xstrdup(SANDBOX_VOLUME_PARENT "/"));
	strv_push(&argv, xasprintf("rsync://127.0.0.1:%d/volume/", RELAY_PORT));
	return argv;
}

void rsync_add_path(FILE *paths, const char *path)
{
	fprintf(paths, SANDBOX_NAME "%s%c", path + 1, '\0');
}

int rsync_send(const struct work *work, const struct changes *changes, struct failure *failure)
{
	_cleanup_(strv_freep) char **argv = send_command(work->job->rate);
	struct relay relay;
	struct run run;
	int r = spool_rewind(changes->paths);

	if (r < 0)
		return fail_errno(failure, -r, "store the listing of the volume");
	run_open(&run);
	r = relay_start(&relay, work->stream, &work->report->done_bytes);
	if (r < 0)
		return fail_errno(failure, -r, "connect rsync to the stream");
	run_start(&run, argv, CAN_READ, fileno(changes->paths));
	run.sent = &work->report->done_bytes;
	r = run_wait(&run, failure);
	relay_finish(&relay, r == 0);
	return r;
}

int rsync_receive(const struct work *work, struct failure *failure)
{
	struct run run;

	run_open(&run);
	run_start(&run, (char *[]){ "rsync", "--daemon", "--config=" SANDBOX_RSYNC_CONFIG, NULL },
		  RECEIVER, work->stream);
	return run_wait(&run, failure);
}

int rsync_check(struct failure *failure)
{
	_cleanup_close_ int nothing = open("/dev/null", O_RDONLY | O_CLOEXEC);
	struct run run;

	run_open(&run);
	run_start(&run, (char *[]){ "rsync", "--version", NULL }, RECEIVER, nothing);
	return run_wait(&run, failure);
}
