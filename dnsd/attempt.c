/* Attempt: sends a query to one upstream over UDP or TCP and reports the result. */
#include "dnsd/dnsd.h"

#include <unistd.h>

#define PORT_QUERIES 64 /* queries per source port before a new port is used */
#define BATCH 16	/* packets read from a port per system call */

/* A UDP socket connected to one upstream. The kernel chooses a random port and drops packets from
 * other senders. The socket is closed when no query uses it. */
struct udp_port {
	struct dnsd *dnsd; /* borrowed */
	size_t upstream;
	int fd;
	sd_event_source *source;
	unsigned sent;	/* number of queries sent from this port */
	unsigned users; /* pending queries */
};

/* One query over TCP. */
struct tcp_attempt {
	struct dnsd *dnsd;	     /* borrowed */
	struct forward_query *query; /* borrowed */
	size_t upstream;
	int fd;
	sd_event_source *source;
	uint8_t *io; /* send buffer, reused for the response */
	size_t at, size;
	bool sent;
};

static void port_close(struct udp_port *port)
{
	if (port->dnsd->ports[port->upstream] == port)
		port->dnsd->ports[port->upstream] = NULL;
	sd_event_source_disable_unref(port->source);
	if (port->fd >= 0)
		close(port->fd);
	free(port);
}

static void leave_port(struct forward_query *query, size_t upstream)
{
	struct udp_port *port = steal(query->ports[upstream]);

	if (port && --port->users == 0)
		port_close(port);
}

static int on_udp(sd_event_source *source, int fd, uint32_t events, void *userdata);

/* Reuses the upstream's current port or opens a new one. Returns 0 or a negative errno. */
static int port_open(struct dnsd *dnsd, size_t upstream, struct udp_port **ret)
{
	const struct address *to = &dnsd->forward->upstreams[upstream].address;
	struct udp_port *port = dnsd->ports[upstream];
	int r;

	if (port && port->sent < PORT_QUERIES) {
		*ret = port;
		return 0;
	}
	port = xcalloc(1, sizeof(*port));
	port->dnsd = dnsd;
	port->upstream = upstream;
	port->fd = socket(to->socket.ss_family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	r = port->fd < 0 || connect(port->fd, (const struct sockaddr *)&to->socket, to->length) < 0
		    ? -errno
		    : sd_event_add_io(dnsd->loop, &port->source, port->fd, EPOLLIN, on_udp, port);
	if (r < 0) {
		port_close(port);
		return r;
	}
	dnsd->ports[upstream] = *ret = port;
	return 0;
}

/* Copies the query, without its OPT record if the upstream refuses EDNS, and returns the size. */
static size_t form(const struct dnsd *dnsd, const struct forward_query *query, size_t upstream,
		   uint8_t wire[ASKER_QUERY_MAX])
{
	memcpy(wire, query->wire, query->size);
	if (!dnsd->forward->upstreams[upstream].plain && !(query->plain & 1u << upstream))
		return query->size;
	knot_wire_set_arcount(wire, 0);
	return query->size - KNOT_EDNS_MIN_SIZE;
}

int attempt_udp(struct dnsd *dnsd, struct forward_query *query, size_t upstream)
{
	uint8_t wire[ASKER_QUERY_MAX];
	size_t size = form(dnsd, query, upstream, wire);
	struct udp_port *port = query->ports[upstream];
	int r;

	/* A retry uses the same port, so that a late answer to the first attempt is still
	 * accepted. */
	if (!port) {
		r = port_open(dnsd, upstream, &port);
		if (r < 0)
			return r;
		port->sent++;
		port->users++;
		query->ports[upstream] = port;
	}
	if (send(port->fd, wire, size, MSG_NOSIGNAL | MSG_DONTWAIT) >= 0 || errno == EAGAIN)
		return 0;
	r = -errno;
	port->sent = PORT_QUERIES;
	leave_port(query, upstream);
	return r;
}

/* --- TCP */

static void stream_free(struct tcp_attempt *stream)
{
	if (!stream)
		return;
	sd_event_source_disable_unref(stream->source);
	if (stream->fd >= 0)
		close(stream->fd);
	free(stream->io);
	free(stream);
}

static int on_stream(sd_event_source *source, int fd, uint32_t events, void *userdata);

int attempt_tcp(struct dnsd *dnsd, struct forward_query *query, size_t upstream)
{
	const struct address *to = &dnsd->forward->upstreams[upstream].address;
	struct tcp_attempt *stream = xcalloc(1, sizeof(*stream));
	int r;

	stream_free(query->stream);
	query->stream = stream;
	stream->dnsd = dnsd;
	stream->query = query;
	stream->upstream = upstream;
	stream->io = xmalloc(2 + ASKER_QUERY_MAX);
	stream->size = 2 + form(dnsd, query, upstream, stream->io + 2);
	knot_wire_write_u16(stream->io, (uint16_t)(stream->size - 2));
	stream->fd = address_connect(to);
	r = stream->fd < 0 ? stream->fd
			   : sd_event_add_io(dnsd->loop, &stream->source, stream->fd, EPOLLOUT,
					     on_stream, stream);
	if (r < 0)
		stream_free(steal(query->stream));
	return r;
}

/* Sends the rest of the query. Returns 1 when done, 0 if more remains, or a negative errno. */
static int stream_write(struct tcp_attempt *stream)
{
	ssize_t n = send(stream->fd, stream->io + stream->at, stream->size - stream->at,
			 MSG_NOSIGNAL | MSG_DONTWAIT);

	if (n < 0)
		return errno == EAGAIN ? 0 : -errno;
	stream->at += (size_t)n;
	return stream->at == stream->size;
}

/* Reads the length prefix, then the message. Returns 1 when done, 0 if more remains, or a negative
 * errno. */
static int stream_read(struct tcp_attempt *stream)
{
	ssize_t n =
		recv(stream->fd, stream->io + stream->at, stream->size - stream->at, MSG_DONTWAIT);

	if (n < 0)
		return errno == EAGAIN ? 0 : -errno;
	if (n == 0)
		return -ECONNRESET;
	stream->at += (size_t)n;
	if (stream->at < stream->size)
		return 0;
	if (stream->size > 2)
		return 1;
	stream->size = 2u + knot_wire_read_u16(stream->io);
	if (stream->size == 2)
		return -EPROTO;
	stream->io = xrealloc(stream->io, stream->size, 1);
	return 0;
}

void attempt_end(struct dnsd *dnsd, struct forward_query *query)
{
	stream_free(steal(query->stream));
	for (size_t i = 0; i < dnsd->forward->n_upstreams; i++)
		leave_port(query, i);
}

/* Fails all queries on a port after an error such as ECONNREFUSED or ENETUNREACH. */
static void port_failed(struct udp_port *port)
{
	struct forward_query *query = TAILQ_FIRST(&port->dnsd->forward->by_due), *next;

	port->sent = PORT_QUERIES;
	for (; query; query = next) {
		next = TAILQ_NEXT(query, by_due);
		if (query->ports[port->upstream] != port)
			continue;
		leave_port(query, port->upstream);
		port->dnsd->attempt_ops->failed(port->dnsd, query, port->upstream, false);
	}
}

static int on_udp(sd_event_source *source _unused_, int fd, uint32_t events _unused_,
		  void *userdata)
{
	static uint8_t wires[BATCH][DNSD_PACKET];
	struct udp_port *port = userdata;
	struct dnsd *dnsd = port->dnsd;
	struct mmsghdr messages[BATCH];
	struct iovec data[BATCH];
	int count;

	for (size_t i = 0; i < BATCH; i++) {
		data[i] = (struct iovec){ wires[i], DNSD_PACKET };
		messages[i] = (struct mmsghdr){
			.msg_hdr = { .msg_iov = &data[i], .msg_iovlen = 1 },
		};
	}
	/* Hold a reference, because an answer may close the last query that uses the port. */
	port->users++;
	count = recvmmsg(fd, messages, BATCH, MSG_DONTWAIT, NULL);
	if (count < 0 && errno != EAGAIN)
		port_failed(port);
	for (int i = 0; i < count; i++) {
		struct forward_query *query =
			messages[i].msg_len < KNOT_WIRE_HEADER_SIZE
				? NULL
				: forward_by_id(dnsd->forward, knot_wire_get_id(wires[i]));

		/* The upstream exceeded the advertised size, so treat the answer as truncated. */
		if (messages[i].msg_hdr.msg_flags & MSG_TRUNC)
			knot_wire_set_tc(wires[i]);
		if (query && query->ports[port->upstream] == port)
			dnsd->attempt_ops->received(dnsd, query, port->upstream, false, wires[i],
						    messages[i].msg_len);
	}
	if (--port->users == 0)
		port_close(port);
	return 0;
}

static void stream_failed(struct dnsd *dnsd, struct forward_query *query, size_t upstream)
{
	stream_free(steal(query->stream));
	dnsd->attempt_ops->failed(dnsd, query, upstream, true);
}

static int on_stream(sd_event_source *source, int fd _unused_, uint32_t events _unused_,
		     void *userdata)
{
	struct tcp_attempt *stream = userdata;
	struct forward_query *query = stream->query;
	struct dnsd *dnsd = stream->dnsd;
	size_t upstream = stream->upstream, size = stream->size;
	int r = stream->sent ? stream_read(stream) : stream_write(stream);

	if (r < 0) {
		stream_failed(dnsd, query, upstream);
	} else if (r > 0 && !stream->sent) {
		stream->sent = true;
		stream->size = 2;
		stream->at = 0;
		sd_event_source_set_io_events(source, EPOLLIN);
	} else if (r > 0) {
		/* Take ownership of the buffer, because the callback may free the stream. */
		_cleanup_free_ uint8_t *wire = steal(stream->io);

		if (!dnsd->attempt_ops->received(dnsd, query, upstream, true, wire + 2, size - 2))
			stream_failed(dnsd, query, upstream);
	}
	return 0;
}
