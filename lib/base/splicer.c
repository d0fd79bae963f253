/* Passes bytes between two sockets through a pipe for each direction. */
#include "lib/base/splicer.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include "lib/base/file.h"

#define CHUNK_BYTES (1024 * 1024)
#define ROUNDS_MAX 16 /* chunks for each wake-up */
#define KEEPALIVE_S 10
#define KEEPALIVE_PROBES 3

/* A socket, and the bytes that were read from it. */
struct end {
	int socket;
	sd_event_source *source;
	int pipe[2];
	size_t piped;
	bool ended; /* all its bytes and their end have been passed on */
};
struct splicer {
	struct end ends[2];
	loop_fn done;
	void *userdata;
};

static int pass(struct end *from, int to)
{
	for (int round = 0; round < ROUNDS_MAX && !from->ended; round++) {
		ssize_t size;

		if (!from->piped) {
			size = splice(from->socket, NULL, from->pipe[1], NULL, CHUNK_BYTES,
				      SPLICE_F_NONBLOCK);
			if (size < 0)
				return errno == EAGAIN ? 0 : -errno;
			from->piped = (size_t)size;
			from->ended = size == 0;
		}
		if (from->ended)
			return shutdown(to, SHUT_WR) < 0 && errno != ENOTCONN ? -errno : 0;
		size = splice(from->pipe[0], NULL, to, NULL, from->piped, SPLICE_F_NONBLOCK);
		if (size < 0)
			return errno == EAGAIN ? 0 : -errno;
		from->piped -= (size_t)size;
	}
	return 0;
}

/* A socket that is neither read nor written is still watched for errors. It is edge-triggered then,
 * because epoll would report a hang-up without end. */
static int watch(const struct end *end, const struct end *other)
{
	uint32_t events = (end->ended || end->piped ? 0 : EPOLLIN) | (other->piped ? EPOLLOUT : 0);
	uint32_t before = 0;

	if (!events)
		events = EPOLLET;
	sd_event_source_get_io_events(end->source, &before);
	return events == before ? 0 : sd_event_source_set_io_events(end->source, events);
}

static int on_ready(_unused_ sd_event_source *source, _unused_ int fd, uint32_t events,
		    void *userdata)
{
	struct splicer *splicer = userdata;
	struct end *a = &splicer->ends[0], *b = &splicer->ends[1];
	const int there = pass(a, b->socket), back = pass(b, a->socket);

	if (there < 0 || back < 0 || (events & EPOLLERR) || (a->ended && b->ended) ||
	    watch(a, b) < 0 || watch(b, a) < 0)
		splicer->done(splicer->userdata);
	return 0;
}

/* These options fail on a Unix socket, which needs none of them. */
void splicer_tune(int socket)
{
	static const struct {
		int level, name, value;
	} options[] = {
		{ IPPROTO_TCP, TCP_NODELAY, 1 },
		{ IPPROTO_TCP, TCP_KEEPIDLE, KEEPALIVE_S },
		{ IPPROTO_TCP, TCP_KEEPINTVL, KEEPALIVE_S },
		{ IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_PROBES },
		{ SOL_SOCKET, SO_KEEPALIVE, 1 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(options); i++)
		setsockopt(socket, options[i].level, options[i].name, &options[i].value,
			   sizeof(options[i].value));
}

/* A process that is killed thus leaves a reset, which no peer takes for the end of the data. */
static void reset_at_close(int socket, bool reset)
{
	const struct linger linger = { .l_onoff = reset };

	setsockopt(socket, SOL_SOCKET, SO_LINGER, &linger, sizeof(linger));
}

static int open_end(sd_event *loop, struct splicer *splicer, struct end *end)
{
	splicer_tune(end->socket);
	reset_at_close(end->socket, true);
	if (fcntl(end->socket, F_SETFL, O_NONBLOCK) < 0 || pipe2(end->pipe, O_CLOEXEC) < 0)
		return -errno;
	return sd_event_add_io(loop, &end->source, end->socket, EPOLLIN, on_ready, splicer)
		       ?: sd_event_source_set_priority(end->source, LOOP_PRIORITY_DEFERRED);
}

int splicer_new(sd_event *loop, int a, int b, loop_fn done, void *userdata, struct splicer **ret)
{
	struct splicer *splicer = xmalloc(sizeof(*splicer));
	int r = 0;

	*splicer = (struct splicer){
		.ends = { { .socket = a, .pipe = { -1, -1 } },
			  { .socket = b, .pipe = { -1, -1 } } },
		.done = done,
		.userdata = userdata,
	};
	for (size_t i = 0; r >= 0 && i < ARRAY_SIZE(splicer->ends); i++)
		r = open_end(loop, splicer, &splicer->ends[i]);
	if (r < 0) {
		splicer_free(splicer);
		return r;
	}
	*ret = splicer;
	return 0;
}

void splicer_free(struct splicer *splicer)
{
	for (size_t i = 0; splicer && i < ARRAY_SIZE(splicer->ends); i++) {
		struct end *end = &splicer->ends[i];

		sd_event_source_disable_unref(end->source);
		reset_at_close(end->socket, !splicer->ends[1 - i].ended);
		closep(&end->socket);
		closep(&end->pipe[0]);
		closep(&end->pipe[1]);
	}
	free(splicer);
}
