/* Jobs: sends one job to ployz-volume, and reads its steps. See lib/model/transfer/volume-job.h. */
#include "agentd/volume/volume.h"

#include <poll.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "agentd/agentd.h"

#define NEXT_SOCKET "run `systemctl restart ployz-volume.socket` on that machine"
#define NEXT_JOURNAL "read `journalctl -u 'ployz-volume@*'` on that machine, and " NEXT_REPEAT

struct job {
	LIST_ENTRY(job) entry;
	struct agentd *agentd;
	int fd;
	int error; /* negative errno: the job could not be sent */
	sd_event_source *source;
	struct timer *limit;
	job_fn fn;
	void *userdata;
};

void job_cancel(struct job *job)
{
	if (!job)
		return;
	LIST_REMOVE(job, entry);
	sd_event_source_disable_unref(job->source);
	timer_free(job->limit);
	closep(&job->fd);
	free(job);
}

void job_tell(const struct job *job, enum pass_stage stage)
{
	send(job->fd, &(unsigned char){ (unsigned char)stage }, 1, MSG_NOSIGNAL);
}

static void deliver(struct job *job, const struct volume_step *step)
{
	job_fn fn = job->fn;
	void *userdata = job->userdata;

	if (step->state != VOLUME_STEP_RUNNING)
		job_cancel(job);
	if (fn)
		fn(step, userdata);
}

static void fail(struct job *job, const char *hint, const char *reason)
{
	const struct volume_step step = { .state = VOLUME_STEP_FAILED,
					  .reason = (char *)reason,
					  .hint = (char *)hint };

	deliver(job, &step);
}

static void on_limit(void *userdata)
{
	struct job *job = userdata;
	_cleanup_free_ char *reason = NULL;

	if (!job->error) {
		fail(job, NEXT_JOURNAL, "ployz-volume has not finished in time");
		return;
	}
	reason = xasprintf("cannot reach ployz-volume at %s: %s",
			   job->agentd->config->volume_socket, strerror(-job->error));
	fail(job, NEXT_SOCKET, reason);
}

static int on_message(_unused_ sd_event_source *source, int fd, _unused_ uint32_t revents,
		      void *userdata)
{
	_cleanup_(volume_step_freep) struct volume_step *step = NULL;
	char message[VOLUME_MESSAGE_MAX];
	ssize_t n = recv(fd, message, sizeof(message), 0);

	/* A helper that refuses the job without reading it resets the connection. That error is
	 * reported once, before the helper's answer. */
	if (n < 0 && (errno == EAGAIN || errno == EINTR || errno == ECONNRESET))
		return 0;
	if (n <= 0)
		fail(userdata, NEXT_JOURNAL, "ployz-volume has ended without a result");
	else if (codec_parse(&volume_step_schema, message, (size_t)n, CODEC_LENIENT, (void **)&step,
			     NULL) < 0 ||
		 (step->state == VOLUME_STEP_FAILED && !step->reason))
		fail(userdata, NEXT_JOURNAL, "the answer of ployz-volume is invalid");
	else
		deliver(userdata, step);
	return 0;
}

static int send_order(int fd, const struct volume_job *order, int stream)
{
	_cleanup_free_ char *text = codec_print(&volume_job_schema, order);
	_Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(stream))] = { 0 };
	struct iovec data = { text, strlen(text) };
	struct msghdr message = { .msg_iov = &data, .msg_iovlen = 1 };

	if (stream >= 0) {
		struct cmsghdr *header = (struct cmsghdr *)control;

		message.msg_control = control;
		message.msg_controllen = sizeof(control);
		header->cmsg_level = SOL_SOCKET;
		header->cmsg_type = SCM_RIGHTS;
		header->cmsg_len = CMSG_LEN(sizeof(stream));
		memcpy(CMSG_DATA(header), &stream, sizeof(stream));
	}
	/* After EPIPE, the helper's refusal can still be read. */
	return sendmsg(fd, &message, MSG_NOSIGNAL) < 0 && errno != EPIPE ? -errno : 0;
}

/* Returns the connection on which the job has been sent, or a negative errno. */
static int send_job(const char *path, const struct volume_job *order, int stream)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	_cleanup_close_ int fd = -1;
	int r;

	if (strlen(path) >= sizeof(address.sun_path))
		return -ENAMETOOLONG;
	memcpy(address.sun_path, path, strlen(path));
	fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd < 0 || connect(fd, (struct sockaddr *)&address, sizeof(address)) < 0)
		return -errno;
	r = send_order(fd, order, stream);
	return r < 0 ? r : fd_steal(&fd);
}

static int submit(struct job *job, const struct volume_job *order, int stream)
{
	const int fd = send_job(job->agentd->config->volume_socket, order, stream);

	if (fd < 0)
		return fd;
	job->fd = fd;
	return sd_event_add_io(job->agentd->daemon->loop, &job->source, job->fd, EPOLLIN,
			       on_message, job);
}

struct job *job_start(struct agentd *agentd, const struct volume_job *order, int stream, job_fn fn,
		      void *userdata)
{
	struct job *job = xmalloc(sizeof(*job));

	*job = (struct job){ .agentd = agentd,
			     .fd = -1,
			     .limit = timer_new(agentd->daemon->loop, on_limit, job),
			     .fn = fn,
			     .userdata = userdata };
	LIST_INSERT_HEAD(&agentd->transfers.jobs, job, entry);
	job->error = submit(job, order, stream);
	closep(&stream);
	/* The other jobs end with their deploy. */
	if (job->error < 0)
		timer_arm(job->limit, 0);
	else if (order->kind == JOB_CHECK || order->kind == JOB_FORGET)
		timer_arm(job->limit, JOB_BRIEF_USEC);
	else if (order->kind == JOB_SOCKETS || order->kind == JOB_VIEW)
		timer_arm(job->limit, JOB_INSTANT_USEC);
	else if (order->kind == JOB_MEASURE || order->kind == JOB_FILES)
		timer_arm(job->limit, JOB_MEASURE_USEC);
	return job;
}

int job_run(const struct agentd *agentd, const struct volume_job *order, int stream,
	    struct failure *failure)
{
	const char *path = agentd->config->volume_socket;
	_cleanup_close_ int fd = send_job(path, order, stream);
	_cleanup_(volume_step_freep) struct volume_step *step = NULL;
	char message[VOLUME_MESSAGE_MAX];
	ssize_t n = 0;

	if (fd < 0)
		return failure_set(failure, FAILURE_FAILED, NEXT_SOCKET,
				   "cannot reach ployz-volume at %s: %s", path, strerror(-fd));
	if (poll(&(struct pollfd){ fd, POLLIN, 0 }, 1, JOB_INSTANT_USEC / 1000) > 0)
		n = recv(fd, message, sizeof(message), 0);
	if (n <= 0 || codec_parse(&volume_step_schema, message, (size_t)n, CODEC_LENIENT,
				  (void **)&step, NULL) < 0)
		return failure_set(failure, FAILURE_FAILED, NEXT_JOURNAL,
				   "ployz-volume has given no result in time");
	if (step->state != VOLUME_STEP_DONE)
		return failure_set(failure, FAILURE_FAILED, step->hint, "%s",
				   step->reason ?: "no reason given");
	return 0;
}

void job_forget_bases(struct agentd *agentd, const char *name)
{
	const struct volume_job forget = { .kind = JOB_STREAM_FORGET,
					   .path = agentd->config->btrfs_pool,
					   .name = (char *)name };

	if (marks_has(agentd, MARK_POOL, name))
		job_start(agentd, &forget, -1, NULL, NULL);
}
