/* Writes a file system to its disk, in a thread that reports its result on a socket. */
#include "lib/daemon/flush.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sys/socket.h>
#include <unistd.h>

struct flush {
	sd_event_source *source;
	flush_fn fn;
	void *userdata;
};

/* The thread owns this and both descriptors. */
struct job {
	int directory; /* -1: all file systems */
	int result;
};

static void job_free(struct job *job)
{
	if (job->directory >= 0)
		close(job->directory);
	close(job->result);
	free(job);
}

static void *run(void *userdata)
{
	struct job *job = userdata;
	int error = 0;

	if (job->directory < 0)
		sync();
	else if (syncfs(job->directory) < 0)
		error = -errno;
	send(job->result, &error, sizeof(error), MSG_NOSIGNAL);
	job_free(job);
	return NULL;
}

static int on_result(sd_event_source *source, int fd, _unused_ uint32_t revents, void *userdata)
{
	const struct flush *flush = userdata;
	int error = 0;

	if (recv(fd, &error, sizeof(error), 0) != sizeof(error))
		error = -EIO;
	sd_event_source_set_enabled(source, SD_EVENT_OFF);
	flush->fn(error, flush->userdata);
	return 0;
}

int flush_start(sd_event *loop, const char *directory, flush_fn fn, void *userdata,
		struct flush **ret)
{
	_cleanup_(flush_freep) struct flush *flush = xcalloc(1, sizeof(*flush));
	struct job *job = NULL;
	pthread_t thread;
	int pair[2];
	int r;

	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) < 0)
		return -errno;
	*flush = (struct flush){ .fn = fn, .userdata = userdata };
	r = sd_event_add_io(loop, &flush->source, pair[0], EPOLLIN, on_result, flush);
	if (r < 0) {
		close(pair[0]);
		close(pair[1]);
		return r;
	}
	sd_event_source_set_io_fd_own(flush->source, true);
	job = xmalloc(sizeof(*job));
	job->directory = directory ? open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
	job->result = pair[1];
	r = -pthread_create(&thread, NULL, run, job);
	if (r < 0) {
		job_free(job);
		return r;
	}
	pthread_detach(thread);
	*ret = steal(flush);
	return 0;
}

void flush_free(struct flush *flush)
{
	if (!flush)
		return;
	sd_event_source_disable_unref(flush->source);
	free(flush);
}
