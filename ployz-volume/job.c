/* Receives a job, starts and supervises the process that does it, and reports to agentd. */
#include <assert.h>
#include <fcntl.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "lib/base/owners.h"
#include "lib/daemon/disk.h"
#include "ployz-volume/tracking.h"
#include "ployz-volume/view.h"

#define REQUEST_MS 10000 /* time limit for the arrival of the job */
#define PROGRESS_MS 200
#define KEEPALIVE_S 2
#define SILENCE_S 15 /* a peer that sends no segment for this long is unreachable */
/* The same for the first pass, which is the long one, and for which no service is stopped. */
#define FIRST_SILENCE_S 90

struct job {
	int connection;
	int signals;
	struct work work;
	uint64_t begun_usec;
	uint32_t segments;     /* received on the stream */
	uint64_t segment_usec; /* when `segments` last changed */
	char **changed;	       /* the result of a JOB_VIEW */
};

static int receive_job(struct job *job, uid_t user, struct failure *failure)
{
	char text[VOLUME_MESSAGE_MAX];
	_Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))];
	struct msghdr message = { .msg_iov = &(struct iovec){ text, sizeof(text) },
				  .msg_iovlen = 1,
				  .msg_control = control,
				  .msg_controllen = sizeof(control) };
	const struct cmsghdr *header;
	struct ucred peer;
	socklen_t length = sizeof(peer);
	ssize_t size;

	if (poll(&(struct pollfd){ job->connection, POLLIN, 0 }, 1, REQUEST_MS) == 0)
		return fail_errno(failure, ETIMEDOUT, "read the job");
	size = recvmsg(job->connection, &message, MSG_CMSG_CLOEXEC);
	if (size < 0 || getsockopt(job->connection, SOL_SOCKET, SO_PEERCRED, &peer, &length) < 0)
		return fail_errno(failure, errno, "read the job");
	if (peer.uid != user)
		return failure_set(failure, FAILURE_REFUSED, NULL,
				   "cannot accept a job from user %u: only user %u may send jobs",
				   peer.uid, user);
	if (message.msg_flags & (MSG_TRUNC | MSG_CTRUNC))
		return fail_errno(failure, EMSGSIZE, "read the job");
	header = CMSG_FIRSTHDR(&message);
	if (header && header->cmsg_level == SOL_SOCKET && header->cmsg_type == SCM_RIGHTS)
		memcpy(&job->work.stream, CMSG_DATA(header), sizeof(int));
	return codec_parse(&volume_job_schema, text, (size_t)size, CODEC_LENIENT,
			   (void **)&job->work.job, failure);
}

/* With keepalive probes, each side receives segments as long as the link works. TCP_USER_TIMEOUT
 * would also end a stream whose reader is only slow. The options do not apply to a Unix socket. */
static void prepare_stream(int stream)
{
	static const int options[][3] = {
		{ SOL_SOCKET, SO_KEEPALIVE, 1 },
		{ IPPROTO_TCP, TCP_KEEPIDLE, KEEPALIVE_S },
		{ IPPROTO_TCP, TCP_KEEPINTVL, KEEPALIVE_S },
		{ IPPROTO_TCP, TCP_KEEPCNT, FIRST_SILENCE_S },
		{ IPPROTO_TCP, TCP_USER_TIMEOUT, 0 },
		{ IPPROTO_TCP, TCP_NODELAY, 1 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(options); i++)
		setsockopt(stream, options[i][0], options[i][1], &options[i][2], sizeof(int));
	fcntl(stream, F_SETFL, 0);
}

static unsigned silence_s(const struct job *job)
{
	return job->work.job && job->work.job->pass == 1 ? FIRST_SILENCE_S : SILENCE_S;
}

/* Counts the received bytes, and returns false if the peer has been silent for too long. */
static bool observe_stream(struct job *job)
{
	struct tcp_info info = { 0 };
	socklen_t length = sizeof(info);
	uint64_t now = boot_now_usec();

	if (getsockopt(job->work.stream, IPPROTO_TCP, TCP_INFO, &info, &length) < 0)
		return true;
	/* The sender of a pass counts its bytes itself. */
	if (job->work.job && job->work.job->kind != JOB_SEND)
		job->work.report->done_bytes =
			(int64_t)MAX2(info.tcpi_bytes_received, info.tcpi_bytes_acked);
	/* A reader that takes nothing is probed ever more rarely; it has answered the last probe.
	 */
	if (info.tcpi_segs_in != job->segments || job->work.report->stream_ended ||
	    (info.tcpi_backoff && !info.tcpi_probes && !info.tcpi_retransmits)) {
		job->segments = info.tcpi_segs_in;
		job->segment_usec = now;
	}
	return now - job->segment_usec < silence_s(job) * 1000000ull;
}

/* A file's name may consist of any bytes. Returns NULL if there is no text. */
static char *printable(const char *text)
{
	_cleanup_free_ char *valid = text && *text ? str_valid(text, strlen(text)) : NULL;

	return valid ? str_line(valid) : NULL;
}

/* The sandbox hides these mounts. The list ends with "..." if the message has no room for all. */
static char **list_mounts(const char *path)
{
	_cleanup_(pairs_free) struct pairs mounts = disk_mounts_below(path);
	char **list = nullptr;
	size_t size = 0;

	for (size_t i = 0; i < mounts.count && size <= VOLUME_MESSAGE_MAX / 4; i++) {
		size += strlen(mounts.items[i].key) + sizeof("\"\"");
		strv_push(&list,
			  printable(size <= VOLUME_MESSAGE_MAX / 4 ? mounts.items[i].key : "..."));
	}
	return list;
}

/* Progress is dropped if agentd does not read it. */
static void answer(const struct job *job, enum step_state state, const struct failure *failure)
{
	struct report *report = job->work.report;
	const bool done = state == VOLUME_STEP_DONE;
	_cleanup_free_ char *suspect = done ? printable(report->suspect) : NULL;
	_cleanup_free_ char *missed =
		state == VOLUME_STEP_RUNNING ? NULL : printable(report->missed);
	_cleanup_free_ char *reason = printable(failure->message);
	const uint64_t elapsed_usec = boot_now_usec() - job->begun_usec;
	const bool sent = done && job->work.job->kind == JOB_SEND;
	const struct volume_job *order = job->work.job;
	_cleanup_(strv_freep) char **mounts =
		state != VOLUME_STEP_RUNNING && order && order->kind == JOB_MEASURE && order->path
			? list_mounts(order->path)
			: nullptr;
	struct volume_step step = {
		.state = state,
		.reason = reason,
		.hint = failure->hint,
		.done_bytes = report->done_bytes,
		.total_bytes = report->total_bytes,
		.files = report->files,
		.elapsed_ms = (int64_t)elapsed_usec / 1000,
		.work_ms = sent ? (int64_t)(elapsed_usec - report->waited_usec) / 1000 + 1 : 0,
		.disk_bytes = done ? report->disk_bytes : 0,
		.links = done ? report->links : 0,
		.free_inodes = done ? report->free_inodes : 0,
		.disk_inodes = done ? report->disk_inodes : 0,
		.digest = done && report->digest[0] ? report->digest : NULL,
		.contents = done && report->contents[0] ? report->contents : NULL,
		.suspect = suspect,
		.mounts = mounts ?: job->changed,
		.read_ms = done ? report->read_ms : 0,
		.reflink = done && report->reflink,
		.in_memory = state == VOLUME_STEP_FAILED && report->in_memory,
		.full = state == VOLUME_STEP_FAILED && report->full,
		.ended_early = done && report->ended_early,
		.tracking = done ? report->tracking : TRACKING_UNKNOWN,
		.stage = done ? report->stage : STAGE_PREPARING,
		.trusted = state != VOLUME_STEP_RUNNING && report->trusted,
		.missed = missed,
		.damaged =
			state == VOLUME_STEP_FAILED && report->damaged[0] ? report->damaged : NULL,
		.audited = done ? report->audited : 0,
		.seed = done && report->seed[0] ? report->seed : NULL,
	};
	_cleanup_free_ char *text = codec_print(&volume_step_schema, &step);

	send(job->connection, text, strlen(text), state == VOLUME_STEP_RUNNING ? MSG_DONTWAIT : 0);
}

/* --- the working process */

/* Ends every other process of the pid namespace, and then this one. It keeps agentd's connection
 * open until then, so that no rsync runs after agentd has seen the end of a job. */
_noreturn_ static void on_terminate(_unused_ int signal)
{
	kill(-1, SIGKILL);
	while (wait(NULL) > 0)
		continue;
	_exit(EXIT_FAILURE);
}

/* `parent` is a pipe that only the parent can write to. */
_noreturn_ static void work_and_exit(struct work *work, int parent)
{
	struct failure failure = FAILURE_INIT;
	struct report *report = work->report;
	sigset_t none;
	int r;

	signal(SIGTERM, on_terminate);
	prctl(PR_SET_PDEATHSIG, SIGTERM);
	if (poll(&(struct pollfd){ parent, POLLIN, 0 }, 1, 0) != 0)
		_exit(EXIT_FAILURE);
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
	r = work_run(work, &failure);
	report->succeeded = r == 0;
	report->full = r == -ENOSPC || r == -EDQUOT;
	snprintf(report->reason, sizeof(report->reason), "%s", failure.message ?: "");
	snprintf(report->hint, sizeof(report->hint), "%s", failure.hint ?: "");
	on_terminate(0);
}

/* --- the supervising process */

/* Returns the pid of the working process, or a negative errno. */
static pid_t start_work(struct job *job, struct failure *failure)
{
	int alive[2];
	sigset_t signals;
	pid_t pid;

	sigemptyset(&signals);
	sigaddset(&signals, SIGCHLD);
	sigaddset(&signals, SIGTERM);
	sigaddset(&signals, SIGINT);
	sigprocmask(SIG_BLOCK, &signals, NULL);
	job->signals = signalfd(-1, &signals, SFD_CLOEXEC);
	if (job->signals < 0 || pipe2(alive, O_CLOEXEC) < 0)
		return fail_errno(failure, errno, "start the job");
	if (unshare(CLONE_NEWPID) < 0)
		return failure_set(failure, FAILURE_FAILED, "run ployz-volume as root",
				   "cannot create a namespace for the job: %s", strerror(errno));
	pid = fork();
	if (pid < 0)
		return fail_errno(failure, errno, "start the job");
	if (pid == 0) {
		close(alive[1]);
		work_and_exit(&job->work, alive[0]);
	}
	return pid;
}

/* Reports progress until the working process has ended, or fails if that process must be ended. */
static int watch(struct job *job, struct failure *failure)
{
	struct pollfd events[] = { { job->signals, POLLIN, 0 }, { job->connection, POLLRDHUP, 0 } };
	const enum job_kind kind = job->work.job->kind;
	const int progress_ms = kind == JOB_TRACK || kind == JOB_AUDIT ? -1 : PROGRESS_MS;
	struct signalfd_siginfo received;

	while (poll(events, ARRAY_SIZE(events), progress_ms) <= 0) {
		if (!observe_stream(job))
			return failure_set(failure, FAILURE_UNREACHABLE, verdict_hint(ETIMEDOUT),
					   "the other machine has been "
					   "silent for %u s",
					   silence_s(job));
		answer(job, VOLUME_STEP_RUNNING, failure);
	}
	if (events[1].revents)
		return failure_set(failure, FAILURE_FAILED, NULL, "agentd has ended the job");
	if (read(job->signals, &received, sizeof(received)) < 0 || received.ssi_signo != SIGCHLD)
		return failure_set(failure, FAILURE_FAILED, "repeat the command",
				   "ployz-volume was stopped");
	observe_stream(job);
	return 0;
}

static int supervise(struct job *job, struct failure *failure)
{
	const struct report *report = job->work.report;
	pid_t pid = start_work(job, failure);
	int r;

	if (pid < 0)
		return pid;
	r = watch(job, failure);
	kill(pid, SIGTERM);
	waitpid(pid, NULL, 0);
	if (job->work.job->kind == JOB_TRACK)
		trace_sweep();
	if (r < 0 || report->succeeded)
		return r;
	if (!report->reason[0])
		return failure_set(failure, FAILURE_FAILED, "repeat the command",
				   "a process of ployz-volume was killed");
	return failure_set(failure, FAILURE_FAILED, report->hint[0] ? report->hint : NULL, "%s",
			   report->reason);
}

static int set_owners(const struct work *work, struct failure *failure)
{
	const int r = work->job->create ? owners_apply(work->stream) : owners_revert(work->stream);

	return r < 0 ? fail_errno(failure, -r, "change the owner of a file") : 0;
}

/* The jobs that open no volume and start no program need no sandbox. */
static int dispatch(struct job *job, struct failure *failure)
{
	const struct volume_job *order = job->work.job;

	assert(order);
	if (order->kind == JOB_SIGNAL)
		return signal_run(order, failure);
	if (order->kind == JOB_SOCKETS)
		return process_list_sockets(order, job->work.stream, failure);
	if (order->kind == JOB_VIEW)
		return process_view(order, &job->changed, failure);
	if (order->kind == JOB_OWNERS)
		return set_owners(&job->work, failure);
	return supervise(job, failure);
}

void job_serve(const struct helper_config *config, uid_t user, int connection)
{
	struct failure failure = FAILURE_INIT;
	struct job job = { .connection = connection,
			   .work = { .config = config, .connection = connection, .stream = -1 } };
	int r;

	sigaction(SIGCHLD, &(struct sigaction){ .sa_flags = SA_NOCLDSTOP }, NULL);
	signal(SIGPIPE, SIG_IGN);
	job.begun_usec = job.segment_usec = boot_now_usec();
	job.work.report = mmap(NULL, sizeof(struct report), PROT_READ | PROT_WRITE,
			       MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (job.work.report == MAP_FAILED)
		mem_exhausted();
	r = receive_job(&job, user, &failure);
	if (r == 0 && job.work.stream >= 0)
		prepare_stream(job.work.stream);
	if (r == 0)
		r = dispatch(&job, &failure);
	if (job.work.stream >= 0)
		shutdown(job.work.stream, SHUT_RDWR);
	if (r < 0 && job.work.job && job.work.job->path)
		log_warning("%s: %s", job.work.job->path, failure.message);
	else if (r < 0)
		log_warning("%s", failure.message);
	answer(&job, r < 0 ? VOLUME_STEP_FAILED : VOLUME_STEP_DONE, &failure);
	/* agentd reports a failed job; the unit has not failed. */
	_exit(EXIT_SUCCESS);
}
