/* Carries many TCP connections over one stream. */
#include "ployzctl/core/multiplex.h"

#include <fcntl.h>
#include <netinet/tcp.h>
#include <sys/queue.h>
#include <sys/resource.h>

#include "lib/base/failure.h"
#include "lib/base/file.h"
#include "lib/base/terminal.h"

#define WINDOW_BYTES (1u << 20)	 /* sent on one channel, and not yet delivered */
#define BATCH_BYTES (256u << 10) /* read in one step; also the limit of a frame */
#define SHARE_MIN_BYTES 4096u
#define CHANNELS_MAX 4096
/* agentd drops connections while too many have not sent their token. */
#define CONNECTING_MAX 64
#define SYN_RETRIES 2 /* a connection attempt ends after about 7 s */

enum frame_type {
	FRAME_OPEN,   /* `value` bytes follow: the target */
	FRAME_DATA,   /* `value` bytes follow */
	FRAME_CREDIT, /* `value` bytes were delivered */
	FRAME_END,    /* the sender has no more data */
	FRAME_RESET,  /* `value` is the errno of a failed connection attempt, or 0 */
};
struct frame {
	uint32_t type, channel, value; /* big-endian in the stream */
};
struct channel {
	TAILQ_ENTRY(channel) link;
	uint32_t id;
	int fd;	      /* -1: waits for its turn to connect */
	char *agentd; /* address for messages; NULL for the bus, and at the far end */
	struct address address;
	struct strbuf pending; /* not yet written to the socket */
	size_t credit;	       /* bytes that may still be sent */
	ssize_t delivered;     /* bytes not yet credited; negative during the greeting */
	bool connecting, end_sent, end_received, shut;
	bool broken; /* a write has consumed the socket's error, so a read cannot report it */
};
struct multiplex {
	int input, output;
	struct strbuf received, unsent;
	TAILQ_HEAD(, channel) channels;
	size_t n_channels;
	uint32_t last_id;
	multiplex_resolve_fn resolve;
	void *userdata;
	char buffer[BATCH_BYTES];
};

static void send_frame(struct multiplex *m, enum frame_type type, uint32_t id, size_t value,
		       const char *data)
{
	const struct frame frame = { htonl(type), htonl(id), htonl((uint32_t)value) };

	strbuf_add(&m->unsent, &frame, sizeof(frame));
	if (data)
		strbuf_add(&m->unsent, data, value);
}

/* --- channels */

static int set_reset_on_close(int fd, bool reset)
{
	return setsockopt(fd, SOL_SOCKET, SO_LINGER, &(struct linger){ reset, 0 },
			  sizeof(struct linger));
}

/* The peer gets a reset even if this process is killed. */
static int prepare_socket(int fd)
{
	if (fd < 0 || set_reset_on_close(fd, true) < 0 || fcntl(fd, F_SETFL, O_NONBLOCK) < 0 ||
	    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int)) < 0 ||
	    setsockopt(fd, IPPROTO_TCP, TCP_SYNCNT, &(int){ SYN_RETRIES }, sizeof(int)) < 0)
		return -errno;
	return 0;
}

static struct channel *channel_new(struct multiplex *m, uint32_t id, int fd)
{
	struct channel *c = xmalloc(sizeof(*c));

	*c = (struct channel){ .id = id, .fd = fd, .credit = WINDOW_BYTES };
	TAILQ_INSERT_TAIL(&m->channels, c, link);
	m->n_channels++;
	return c;
}

static void channel_free(struct multiplex *m, struct channel *c)
{
	TAILQ_REMOVE(&m->channels, c, link);
	m->n_channels--;
	closep(&c->fd);
	strbuf_clear(&c->pending);
	free(c->agentd);
	free(c);
}

static void channel_reset(struct multiplex *m, struct channel *c, int error)
{
	send_frame(m, FRAME_RESET, c->id, c->connecting ? (size_t)-error : 0, NULL);
	channel_free(m, c);
}

static int channel_connect(const struct multiplex *m, struct channel *c)
{
	size_t ahead = 0;
	int r;

	for (const struct channel *o = TAILQ_FIRST(&m->channels); o != c; o = TAILQ_NEXT(o, link))
		if (o->connecting && address_equal(&o->address, &c->address) &&
		    ++ahead == CONNECTING_MAX)
			return 0;
	c->fd = socket(c->address.socket.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	r = prepare_socket(c->fd);
	if (r == 0 && connect(c->fd, (struct sockaddr *)&c->address.socket, c->address.length) < 0)
		r = -errno;
	return r == -EINPROGRESS ? 0 : r;
}

static void channel_write(struct multiplex *m, struct channel *c)
{
	ssize_t n =
		c->pending.size ? send(c->fd, c->pending.text, c->pending.size, MSG_NOSIGNAL) : 0;

	c->broken |= n < 0 && errno != EAGAIN;
	if (n > 0) {
		strbuf_consume(&c->pending, (size_t)n);
		c->delivered += n;
	}
	if (c->delivered >= (ssize_t)WINDOW_BYTES / 4) {
		send_frame(m, FRAME_CREDIT, c->id, (size_t)c->delivered, NULL);
		c->delivered = 0;
	}
	if (c->end_received && !c->pending.size && !c->shut) {
		c->broken |= shutdown(c->fd, SHUT_WR) < 0;
		c->shut = true;
	}
}

static bool may_read(const struct channel *c)
{
	return c->credit && !c->end_sent;
}

static int channel_read(struct multiplex *m, struct channel *c, size_t share)
{
	ssize_t n = recv(c->fd, m->buffer, MIN2(share, c->credit), 0);

	if (n <= 0 && c->broken)
		return -ECONNRESET;
	if (n < 0)
		return errno == EAGAIN ? 0 : -errno;
	send_frame(m, n ? FRAME_DATA : FRAME_END, c->id, (size_t)n, m->buffer);
	c->credit -= (size_t)n;
	c->end_sent = n == 0;
	return 0;
}

static int channel_serve(struct multiplex *m, struct channel *c, int revents, size_t share)
{
	int error = 0;

	if (c->fd < 0)
		return channel_connect(m, c);
	if (!revents)
		return 0;
	if (c->connecting &&
	    getsockopt(c->fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){ sizeof(error) }) < 0)
		return -errno;
	if (error)
		return -error;
	c->connecting = false;
	channel_write(m, c);
	if (!may_read(c))
		return c->broken || (revents & POLLERR) ? -ECONNRESET : 0;
	return revents & ~POLLOUT ? channel_read(m, c, share) : 0;
}

static struct pollfd channel_events(const struct multiplex *m, const struct channel *c)
{
	short events = may_read(c) && m->unsent.size < BATCH_BYTES ? POLLIN : 0;

	if (c->connecting || c->pending.size || c->end_received != c->shut)
		events |= POLLOUT;
	/* POLLHUP cannot be masked. */
	return (struct pollfd){ .fd = !events && c->shut ? -1 : c->fd, .events = events };
}

/* --- the stream */

static int take_open(struct multiplex *m, const struct frame *frame, const char *data)
{
	_cleanup_free_ char *target = xstrndup(data, frame->value);
	struct channel *c = channel_new(m, frame->channel, -1);
	int r = m->n_channels > CHANNELS_MAX
			? -EMFILE
			: m->resolve(target, &c->address, &c->pending, m->userdata);

	c->connecting = true;
	c->delivered = -(ssize_t)c->pending.size;
	if (r == 0)
		r = channel_connect(m, c);
	if (r < 0)
		channel_reset(m, c, r);
	return 0;
}

static int take_frame(struct multiplex *m, const struct frame *frame, const char *data)
{
	struct channel *c;

	TAILQ_FOREACH (c, &m->channels, link)
		if (c->id == frame->channel)
			break;
	if (frame->type == FRAME_OPEN)
		return c || !m->resolve ? -EPROTO : take_open(m, frame, data);
	/* The frame was sent before the end of its channel was known. */
	if (!c)
		return 0;
	if (frame->type == FRAME_DATA)
		strbuf_add(&c->pending, data, frame->value);
	if (frame->type == FRAME_CREDIT)
		c->credit += frame->value;
	c->end_received |= frame->type == FRAME_END;
	if (c->pending.size > WINDOW_BYTES + MULTIPLEX_TARGET_MAX || c->credit > WINDOW_BYTES)
		return -EPROTO;
	if (frame->type != FRAME_RESET)
		return 0;
	if (frame->value && c->agentd)
		dprintf(STDERR_FILENO, "ployzctl: cannot connect to agentd at %s: %s; %s\n",
			c->agentd, strerror((int)frame->value), NEXT_STATUS);
	if (!c->connecting)
		channel_write(m, c);
	channel_free(m, c);
	return 0;
}

static int receive(struct multiplex *m)
{
	ssize_t n = read(m->input, m->buffer, sizeof(m->buffer));
	struct frame frame;
	size_t used = 0;
	int r = 0;

	if (n <= 0)
		return n == 0 ? -EPIPE : errno == EAGAIN ? 0 : -errno;
	strbuf_add(&m->received, m->buffer, (size_t)n);
	while (r == 0 && m->received.size - used >= sizeof(frame)) {
		size_t size;

		memcpy(&frame, m->received.text + used, sizeof(frame));
		frame = (struct frame){ ntohl(frame.type), ntohl(frame.channel),
					ntohl(frame.value) };
		size = frame.type <= FRAME_DATA ? frame.value : 0;
		if (frame.type > FRAME_RESET || size > BATCH_BYTES)
			return -EPROTO;
		if (m->received.size - used < sizeof(frame) + size)
			break;
		r = take_frame(m, &frame, m->received.text + used + sizeof(frame));
		used += sizeof(frame) + size;
	}
	strbuf_consume(&m->received, used);
	return r;
}

static int flush(struct multiplex *m)
{
	ssize_t n = m->unsent.size ? write(m->output, m->unsent.text, m->unsent.size) : 0;

	if (n > 0)
		strbuf_consume(&m->unsent, (size_t)n);
	return n < 0 && errno != EAGAIN ? -errno : 0;
}

int multiplex_step(struct multiplex *m, struct pollfd *others, size_t n_others)
{
	_cleanup_free_ struct pollfd *fds = xcalloc(2 + n_others + m->n_channels, sizeof(*fds));
	struct channel *c, *next;
	size_t n = 2;
	int ready;

	fds[0] = (struct pollfd){ .fd = m->input, .events = POLLIN };
	fds[1] = (struct pollfd){ .fd = m->unsent.size ? m->output : -1, .events = POLLOUT };
	for (size_t i = 0; i < n_others; i++)
		fds[n++] = others[i];
	TAILQ_FOREACH (c, &m->channels, link)
		fds[n++] = channel_events(m, c);
	ready = (int)TEMP_FAILURE_RETRY(poll(fds, n, -1));
	if (ready <= 0)
		return -errno;
	for (n = 2; n < 2 + n_others; n++)
		others[n - 2] = fds[n];
	for (c = TAILQ_FIRST(&m->channels); c; c = next) {
		int r = channel_serve(m, c, fds[n++].revents,
				      MAX2(BATCH_BYTES / (unsigned)ready, SHARE_MIN_BYTES));

		next = TAILQ_NEXT(c, link);
		if (r < 0) {
			channel_reset(m, c, r);
		} else if (c->shut && c->end_sent) {
			set_reset_on_close(c->fd, false);
			channel_free(m, c);
		}
	}
	return (fds[0].revents ? receive(m) : 0) ?: flush(m);
}

void multiplex_open(struct multiplex *m, int fd, const char *target)
{
	struct channel *c = channel_new(m, ++m->last_id, fd);
	_cleanup_free_ char *address = xstrndup(target, strcspn(target, " "));

	if (!streq(target, MULTIPLEX_BUS))
		c->agentd = terminal_escape(address);
	if (prepare_socket(fd) < 0)
		channel_free(m, c);
	else
		send_frame(m, FRAME_OPEN, c->id, strlen(target), target);
}

struct multiplex *multiplex_new(int input, int output, multiplex_resolve_fn resolve, void *userdata)
{
	struct multiplex *m = xcalloc(1, sizeof(*m));
	struct rlimit files;

	if (getrlimit(RLIMIT_NOFILE, &files) == 0)
		setrlimit(RLIMIT_NOFILE, &(struct rlimit){ files.rlim_max, files.rlim_max });
	fcntl(input, F_SETFL, O_NONBLOCK);
	fcntl(output, F_SETFL, O_NONBLOCK);
	m->input = input;
	m->output = output;
	m->resolve = resolve;
	m->userdata = userdata;
	TAILQ_INIT(&m->channels);
	return m;
}

void multiplex_free(struct multiplex *m)
{
	for (struct channel *c = TAILQ_FIRST(&m->channels), *next; c; c = next) {
		next = TAILQ_NEXT(c, link);
		channel_free(m, c);
	}
	strbuf_clear(&m->received);
	strbuf_clear(&m->unsent);
	free(m);
}
