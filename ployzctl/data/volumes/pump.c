/* Copies an archive between a local file and an agentd's stream, in a child process. The parent has
 * threads, so the child uses neither the bus nor the loop. */
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <xxhash.h>

#include "lib/base/program.h"
#include "lib/base/splicer.h"
#include "lib/codec/tar.h"
#include "lib/model/transfer/volume-job.h"
#include "ployzctl/core/dial.h"
#include "ployzctl/data/volumes/activity.h"
#include "ployzctl/data/volumes/volumes.h"

#define BUFFER_BYTES (128 * 1024)
#define POLL_PUMP_USEC 20000ull
#define UNTIL_END (-1)

/* The state of the child. */
struct flow {
	const struct pump *pump;
	int stream;
	XXH3_state_t *hash; /* NULL: the pump has no `sum` */
};

/* agentd reports the errors of the stream. */
_noreturn_ static void fail(const struct flow *flow, int fd, const char *verb, int error)
{
	if (fd != flow->stream && !flow->hash)
		dprintf(STDERR_FILENO, "ployzctl: cannot %s the archive: %s\n", verb,
			strerror(error));
	_exit(fd == flow->stream ? EXIT_FAILURE : PUMP_FILE_ERROR);
}

/* The peer may work for long before it takes or gives a byte. */
static void await_ready(const struct flow *flow, int fd, short events)
{
	struct activity activity = { .pid = flow->pump->peer };

	while (poll(&(struct pollfd){ fd, events, 0 }, 1, ACTIVITY_POLL_USEC / 1000) == 0)
		if (activity.pid && activity_advances(&activity))
			alarm(PUMP_STALL_S);
}

/* Discards the bytes if `to` is -1. */
static void pass(const struct flow *flow, int to, const void *bytes, size_t size)
{
	for (size_t done = 0; to >= 0 && done < size;) {
		const ssize_t written = write(to, (const char *)bytes + done, size - done);

		if (written >= 0)
			done += (size_t)written;
		else if (errno == EAGAIN || errno == EINTR)
			await_ready(flow, to, POLLOUT);
		else
			fail(flow, to, "write", errno);
	}
	if (!flow->hash)
		return;
	XXH3_128bits_update(flow->hash, bytes, size);
	flow->pump->sum->bytes += (int64_t)size;
	alarm(PUMP_STALL_S);
}

/* Passes `left` bytes, or UNTIL_END. */
static void copy(const struct flow *flow, int from, int to, int64_t left)
{
	_cleanup_free_ char *buffer = xmalloc(BUFFER_BYTES);

	while (left != 0) {
		const size_t wanted = left < 0 ? BUFFER_BYTES : (size_t)MIN2(left, BUFFER_BYTES);
		const ssize_t size = read(from, buffer, wanted);

		if (size < 0 && errno == EAGAIN) {
			await_ready(flow, from, POLLIN);
			continue;
		}
		if (size < 0 || (size == 0 && left > 0))
			fail(flow, from, "read", size < 0 ? errno : EPIPE);
		if (size == 0)
			return;
		pass(flow, to, buffer, (size_t)size);
		if (left > 0)
			left -= size;
	}
}

static void end_sum(struct flow *flow)
{
	const struct pump *pump = flow->pump;
	XXH128_hash_t hash;

	if (!flow->hash)
		return;
	hash = XXH3_128bits_digest(steal(flow->hash));
	snprintf(pump->sum->digest, sizeof(pump->sum->digest), "%016llx%016llx",
		 (unsigned long long)hash.high64, (unsigned long long)hash.low64);
	alarm(0);
	if (pump->expected && !streq(pump->expected, pump->sum->digest))
		_exit(PUMP_FILE_ERROR);
}

/* --- an image, in the form that `docker load` reads */

/* Without `text`, the member is the next `size` bytes of the stream. */
static void add_member(const struct flow *flow, const char *name, const char *text, int64_t size)
{
	unsigned char block[TAR_BLOCK];

	if (size < 0 || (uint64_t)size >= TAR_SIZE_MAX || strlen(name) >= TAR_MODE)
		fail(flow, flow->stream, "read", EFBIG);
	tar_header(name, (uint64_t)size, block);
	pass(flow, flow->pump->fd, block, sizeof(block));
	if (text)
		pass(flow, flow->pump->fd, text, (size_t)size);
	else
		copy(flow, flow->stream, flow->pump->fd, size);
	memset(block, 0, sizeof(block));
	pass(flow, flow->pump->fd, block, tar_padded((uint64_t)size) - (uint64_t)size);
}

/* The first file is the configuration. An image may have a layer twice. */
static void receive_image(const struct flow *flow)
{
	static const unsigned char end[2 * TAR_BLOCK];
	const struct image_offered *image = flow->pump->image;
	_cleanup_(strv_freep) char **names = NULL;
	_cleanup_json_ json_t *layers = json_array(), *manifest = NULL;
	_cleanup_free_ char *text = NULL;

	for (size_t i = 0; i < image->n_blobs; i++) {
		const char *digest = image->blobs[i].digest;
		const char *name = strchr(digest, ':') ? strchr(digest, ':') + 1 : digest;

		if (i > 0)
			json_array_append_new(layers, json_utf8(name));
		if (strv_contains(names, name))
			continue;
		strv_push(&names, xstrdup(name));
		if (dprintf(flow->stream, "%s 0\n", digest) < 0)
			fail(flow, flow->stream, "write", errno);
		add_member(flow, name, NULL, image->blobs[i].size);
	}
	if (!names)
		fail(flow, flow->stream, "read", ENOENT);
	manifest = json_pack("[{s:s, s:[s], s:O}]", "Config", names[0], "RepoTags",
			     flow->pump->image_name, "Layers", layers);
	text = json_text(manifest);
	add_member(flow, "manifest.json", text, (int64_t)strlen(text));
	pass(flow, flow->pump->fd, end, sizeof(end));
}

/* --- a directory */

static int enter(void *directory)
{
	return fchdir(*(const int *)directory) < 0 ? -errno : 0;
}

static void run_tar(const struct flow *flow)
{
	int directory = flow->pump->fd;
	char *argv[] = { "tar", TAR_CREATE_OPTIONS, ".", NULL };
	const int fds[] = { PROGRAM_INHERIT, flow->stream, PROGRAM_INHERIT };
	const struct program_options options = {
		.argv = argv,
		.search = true,
		.fds = fds,
		.death_signal = SIGKILL,
		.reset = PROGRAM_RESET_SIGPIPE,
		.prepare = enter,
		.userdata = &directory,
	};
	pid_t pid = 0;
	int status, r = program_start(&options, &pid);

	if (r < 0)
		fail(flow, directory, "run tar for", -r);
	if (waitpid(pid, &status, 0) < 0)
		fail(flow, directory, "run tar for", errno);
	if (status != 0)
		_exit(EXIT_FAILURE);
}

/* --- the process */

_noreturn_ static void run(const struct pump *pump, int stream)
{
	const enum pump_direction direction = pump->direction;
	struct flow flow = { pump, stream, pump->sum ? XXH3_createState() : NULL };
	sigset_t none;

	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (pump->sum && (!flow.hash || XXH3_128bits_reset(flow.hash) != XXH_OK))
		mem_exhausted();
	if (pump->peer && fcntl(pump->fd, F_SETFL, O_NONBLOCK) < 0)
		fail(&flow, pump->fd, "open", errno);
	alarm(pump->sum ? PUMP_STALL_S : 0);
	if (direction == PUMP_RECEIVE)
		copy(&flow, stream, pump->fd, UNTIL_END);
	else if (direction == PUMP_RECEIVE_IMAGE)
		receive_image(&flow);
	else if (direction == PUMP_SEND_DIRECTORY)
		run_tar(&flow);
	else
		copy(&flow, pump->fd, stream, UNTIL_END);
	end_sum(&flow);
	if (direction == PUMP_RECEIVE || direction == PUMP_RECEIVE_IMAGE)
		setsockopt(stream, SOL_SOCKET, SO_LINGER, &(struct linger){ 0, 0 },
			   sizeof(struct linger));
	else if (direction != PUMP_MEASURE && shutdown(stream, SHUT_WR) == 0)
		copy(&flow, stream, -1, UNTIL_END);
	_exit(EXIT_SUCCESS);
}

pid_t pump_start(struct ployzctl *ctl, const struct ticket *ticket, const struct pump *pump,
		 struct failure *failure)
{
	static const struct linger reset = { 1, 0 };
	_cleanup_close_ int stream = ticket ? dial_ticket(ctl, ticket, failure) : -1;
	pid_t pid = -1;

	if (ticket && stream < 0)
		return stream;
	if (ticket)
		splicer_tune(stream);
	/* A stream that is not ended in order is reset, so that its part is not taken for the
	 * whole. */
	if (!ticket || setsockopt(stream, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset)) == 0)
		pid = fork();
	if (pid < 0)
		return failure_set(failure, FAILURE_FAILED, NULL, "cannot start a process: %s",
				   strerror(errno));
	if (pid == 0)
		run(pump, stream);
	return pid;
}

int pump_run(struct ployzctl *ctl, const struct ticket *ticket, const struct pump *pump,
	     struct failure *failure)
{
	_cleanup_(pump_stop) pid_t pid = pump_start(ctl, ticket, pump, failure);
	int status = -1;

	if (pid < 0)
		return pid;
	while (waitpid(pid, &status, WNOHANG) == 0)
		if (await_pause(ctl, POLL_PUMP_USEC) < 0)
			return -EINTR;
	pid = 0;
	if (status == 0)
		return 0;
	return failure_set(failure, FAILURE_FAILED, NEXT_REPEAT, "the archive is incomplete");
}

struct pump_sum *pump_sum_new(void)
{
	void *shared = mmap(NULL, sizeof(struct pump_sum), PROT_READ | PROT_WRITE,
			    MAP_SHARED | MAP_ANONYMOUS, -1, 0);

	if (shared == MAP_FAILED)
		mem_exhausted();
	return shared;
}

void pump_sum_free(struct pump_sum *sum)
{
	if (sum)
		munmap(sum, sizeof(*sum));
}

void pump_stop(const pid_t *pid)
{
	if (*pid <= 0)
		return;
	kill(*pid, SIGKILL);
	waitpid(*pid, NULL, 0);
}
