/* TCP: serves client connections, each of which may carry several queries. */
#include "dnsd/dnsd.h"

#include <unistd.h>

#define READ_BYTES 16384u /* maximum bytes read per wake-up */
#define BACKLOG 64	  /* maximum connections waiting to be accepted */

struct connection {
	struct dnsd *dnsd; /* borrowed */
	uint64_t id;
	int fd;
	struct address from;
	struct share *share; /* the share that this connection is charged to */
	sd_event_source *source;
	struct timer *idle;
	struct strbuf in;  /* bytes received but not yet processed */
	struct strbuf out; /* bytes not yet sent */
	size_t pending;	   /* queries waiting for an answer */
	bool ended;	   /* the client has closed its side */
	bool broken;	   /* proceed() must close the connection */
	TAILQ_ENTRY(connection) by_use;
};

int tcp_open(const struct address *address, bool free_bind)
{
	int fd = socket(address->socket.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0),
	    yes = 1, r;

	if (fd < 0)
		return -errno;
	setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes));
	if (free_bind)
		setsockopt(fd, IPPROTO_IP, IP_FREEBIND, &yes, sizeof(yes));
	if (address->socket.ss_family == AF_INET6)
		setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &yes, sizeof(yes));
	if (bind(fd, (const struct sockaddr *)&address->socket, address->length) < 0 ||
	    listen(fd, BACKLOG) < 0) {
		r = -errno;
		close(fd);
		return r;
	}
	return fd;
}

static void connection_close(struct connection *c)
{
	TAILQ_REMOVE(&c->dnsd->connections, c, by_use);
	c->dnsd->n_connections--;
	c->share->connections--;
	sd_event_source_disable_unref(c->source);
	timer_free(c->idle);
	close(c->fd);
	strbuf_clear(&c->in);
	strbuf_clear(&c->out);
	free(c);
}

static void on_idle(void *userdata)
{
	connection_close(userdata);
}

/* Marks the connection as most recently used, so that it is evicted last. */
static void touch(struct connection *c)
{
	TAILQ_REMOVE(&c->dnsd->connections, c, by_use);
	TAILQ_INSERT_HEAD(&c->dnsd->connections, c, by_use);
	timer_arm(c->idle, TCP_IDLE_USEC);
}

static void flush(struct connection *c)
{
	while (c->out.size) {
		ssize_t n = send(c->fd, c->out.text, c->out.size, MSG_NOSIGNAL | MSG_DONTWAIT);

		if (n < 0) {
			c->broken = c->broken || errno != EAGAIN;
			return;
		}
		strbuf_consume(&c->out, (size_t)n);
	}
}

static void put(struct connection *c, const uint8_t *wire, size_t size)
{
	uint8_t length[2];

	knot_wire_write_u16(length, (uint16_t)size);
	strbuf_add(&c->out, length, sizeof(length));
	strbuf_add(&c->out, wire, size);
}

/* Answers every complete query in the buffer, until TCP_UNSENT bytes are waiting to be sent. */
static void take_queries(struct connection *c)
{
	struct client client = { .connection = c->id, .from = c->from };
	uint8_t answer[UINT16_MAX];
	size_t at = 0;

	while (!c->broken && c->in.size - at >= 2 && c->out.size < TCP_UNSENT) {
		const uint8_t *here = (const uint8_t *)c->in.text + at;
		size_t length = knot_wire_read_u16(here), size;

		if (c->in.size - at - 2 < length)
			break;
		at += 2 + length;
		c->dnsd->counts.tcp++;
		c->pending++;
		if (c->dnsd->listen_ops->query(c->dnsd, &client, here + 2, length, answer, &size)) {
			c->pending--;
			put(c, answer, size);
		} else if (length < KNOT_WIRE_HEADER_SIZE || knot_wire_get_qr(here + 2)) {
			c->broken = true;
		}
	}
	strbuf_consume(&c->in, at);
}

/* Processes buffered queries, flushes the output and updates the event mask. The output per call is
 * limited so that other clients are served too. Returns true if the connection was closed. */
static bool proceed(struct connection *c)
{
	bool more;

	take_queries(c);
	/* If the output limit was reached, the input buffer may still contain queries. */
	more = c->out.size >= TCP_UNSENT;
	flush(c);
	if (c->broken || (c->ended && !c->pending && !c->out.size && !more)) {
		connection_close(c);
		return true;
	}
	sd_event_source_set_io_events(
		c->source, (!c->ended && !more && c->out.size < TCP_UNSENT ? EPOLLIN : 0u) |
				   (c->out.size || more ? EPOLLOUT : 0u));
	return false;
}

static int on_io(sd_event_source *source _unused_, int fd, uint32_t events, void *userdata)
{
	struct connection *c = userdata;
	char data[READ_BYTES];

	if (events & (EPOLLIN | EPOLLHUP | EPOLLERR)) {
		ssize_t n = recv(fd, data, sizeof(data), MSG_DONTWAIT);

		if (n > 0)
			strbuf_add(&c->in, data, (size_t)n);
		else if (n == 0)
			c->ended = true;
		else if (errno != EAGAIN)
			c->broken = true;
		/* After a hang-up nothing can be sent, and the loop would report the hang-up
		 * repeatedly. */
		if (n <= 0 && (events & (EPOLLHUP | EPOLLERR)))
			c->broken = true;
	}
	touch(c);
	proceed(c);
	return 0;
}

/* Returns the connection to evict: the least recently used connection of the client with the most
 * connections. */
static struct connection *surplus(const struct dnsd *dnsd)
{
	struct connection *c, *found = NULL;

	TAILQ_FOREACH_REVERSE (c, &dnsd->connections, connection_list, by_use) {
		if (!found || c->share->connections > found->share->connections)
			found = c;
	}
	return found;
}

void tcp_accept(struct dnsd *dnsd, int fd)
{
	struct address from = { .length = sizeof(from.socket) };
	struct connection *c;
	int client = accept4(fd, (struct sockaddr *)&from.socket, &from.length,
			     SOCK_NONBLOCK | SOCK_CLOEXEC);

	if (client < 0)
		return;
	if (dnsd->n_connections >= TCP_CONNECTIONS)
		connection_close(surplus(dnsd));
	c = xcalloc(1, sizeof(*c));
	c->dnsd = dnsd;
	c->id = dnsd->next_id++;
	c->fd = client;
	c->from = from;
	c->share = dnsd->listen_ops->share(dnsd, &from);
	c->share->connections++;
	c->idle = timer_new(dnsd->loop, on_idle, c);
	dnsd->n_connections++;
	TAILQ_INSERT_HEAD(&dnsd->connections, c, by_use);
	timer_arm(c->idle, TCP_IDLE_USEC);
	if (sd_event_add_io(dnsd->loop, &c->source, client, EPOLLIN, on_io, c) < 0)
		connection_close(c);
}

/* This function must not close the connection, because take_queries may be on the stack when a
 * pending query is evicted. */
void tcp_send(struct dnsd *dnsd, uint64_t connection, const uint8_t *wire, size_t size)
{
	struct connection *c;

	TAILQ_FOREACH (c, &dnsd->connections, by_use)
		if (c->id == connection)
			break;
	if (!c)
		return;
	c->pending--;
	put(c, wire, size);
	/* on_io sends the answer in the next iteration of the loop. */
	sd_event_source_set_io_events(c->source, (c->ended ? 0u : EPOLLIN) | EPOLLOUT);
}

void tcp_free(struct dnsd *dnsd)
{
	while (!TAILQ_EMPTY(&dnsd->connections))
		connection_close(TAILQ_FIRST(&dnsd->connections));
}
