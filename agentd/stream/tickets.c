/* Tickets: listens while tickets are in use, and passes each connection to the issuer of its token.
 */
#include "agentd/stream/stream.h"

#include <sodium.h>
#include <sys/epoll.h>

#include "agentd/agentd.h"
#include "lib/base/address.h"

#define TOKEN_BYTES 16
#define TOKEN_LINE_BYTES (2 * TOKEN_BYTES + 1) /* hex digits and a newline */
#define PORT_FIRST 32768
#define BIND_ATTEMPTS 100
/* The listener is closed this long after the last ticket was issued. */
#define LISTEN_USEC (TICKET_USEC + TICKET_HANDSHAKE_USEC)

struct permit {
	ticket_fn fn;
	void *userdata;
	uint64_t until; /* boot-time clock */
};
/* A connection that has not sent its whole token yet. */
struct handshake {
	LIST_ENTRY(handshake) entry;
	struct tickets *tickets;
	int fd;
	sd_event_source *source;
	struct timer *limit;
	char line[TOKEN_LINE_BYTES];
	size_t size;
};
struct tickets {
	struct agentd *agentd;
	struct map permits; /* token → struct permit */
	LIST_HEAD(, handshake) handshakes;
	size_t n_handshakes;
	int listener; /* -1: none */
	sd_event_source *source;
	char *host;    /* listening address */
	char *address; /* listening address with port */
	struct timer *idle;
};

/* --- new connections */

static void handshake_free(void *userdata)
{
	struct handshake *handshake = userdata;

	LIST_REMOVE(handshake, entry);
	handshake->tickets->n_handshakes--;
	sd_event_source_disable_unref(handshake->source);
	timer_free(handshake->limit);
	closep(&handshake->fd);
	free_wiped(handshake);
}

static void admit(struct handshake *handshake)
{
	_cleanup_free_ struct permit *permit =
		map_remove(&handshake->tickets->permits, handshake->line);
	_cleanup_close_ int fd = fd_steal(&handshake->fd);

	handshake_free(handshake);
	if (permit && permit->until > boot_now_usec())
		permit->fn(fd_steal(&fd), permit->userdata);
}

/* All tokens have the same length, so no byte after a valid token is read. */
static int on_token(_unused_ sd_event_source *source, int fd, _unused_ uint32_t revents,
		    void *userdata)
{
	struct handshake *handshake = userdata;
	ssize_t n = recv(fd, handshake->line + handshake->size,
			 sizeof(handshake->line) - handshake->size, 0);
	char *newline;

	if (n < 0 && (errno == EAGAIN || errno == EINTR))
		return 0;
	handshake->size += (size_t)MAX2(n, 0);
	newline = memchr(handshake->line, '\n', handshake->size);
	if (newline) {
		*newline = '\0';
		admit(handshake);
	} else if (n <= 0 || handshake->size == sizeof(handshake->line)) {
		handshake_free(handshake);
	}
	return 0;
}

static int on_accept(_unused_ sd_event_source *source, int listener, _unused_ uint32_t revents,
		     void *userdata)
{
	struct tickets *tickets = userdata;
	sd_event *loop = tickets->agentd->daemon->loop;
	_cleanup_close_ int fd = accept4(listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
	struct handshake *handshake;

	if (fd < 0 || tickets->n_handshakes >= TICKET_HANDSHAKES_MAX)
		return 0;
	handshake = xcalloc(1, sizeof(*handshake));
	handshake->tickets = tickets;
	handshake->fd = fd_steal(&fd);
	handshake->limit = timer_new(loop, handshake_free, handshake);
	timer_arm(handshake->limit, TICKET_HANDSHAKE_USEC);
	LIST_INSERT_HEAD(&tickets->handshakes, handshake, entry);
	tickets->n_handshakes++;
	if (sd_event_add_io(loop, &handshake->source, handshake->fd, EPOLLIN, on_token, handshake) <
	    0)
		handshake_free(handshake);
	return 0;
}

/* --- the listener: on the overlay address, or on loopback if there is no mesh */

static void stop_listening(struct tickets *tickets)
{
	sd_event_source_disable_unref(steal(tickets->source));
	closep(&tickets->listener);
	tickets->listener = -1;
	free(steal(tickets->host));
	free(steal(tickets->address));
}

/* The packet filter admits other machines only to these ports, whatever the kernel's range of
 * ephemeral ports is. */
static int bind_high(int fd, const char *host)
{
	int r = -EADDRINUSE;

	for (int i = 0; r == -EADDRINUSE && i < BIND_ATTEMPTS; i++) {
		uint32_t port = PORT_FIRST + randombytes_uniform(UINT16_MAX + 1 - PORT_FIRST);
		struct address address;

		r = address_parse(host, (int)port, &address);
		if (r >= 0 && bind(fd, (struct sockaddr *)&address.socket, address.length) < 0)
			r = -errno;
	}
	return r;
}

static int listen_on(struct tickets *tickets, const char *host)
{
	struct address address;
	int r = address_parse(host, 0, &address);

	if (r < 0)
		return r;
	tickets->listener =
		socket(address.socket.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	r = tickets->listener < 0 ? -errno : bind_high(tickets->listener, host);
	if (r < 0)
		return r;
	if (listen(tickets->listener, SOMAXCONN) < 0 ||
	    getsockname(tickets->listener, (struct sockaddr *)&address.socket, &address.length) < 0)
		return -errno;
	tickets->host = xstrdup(host);
	tickets->address = address_format(&address);
	return sd_event_add_io(tickets->agentd->daemon->loop, &tickets->source, tickets->listener,
			       EPOLLIN, on_accept, tickets);
}

static int ensure_listener(struct tickets *tickets, struct failure *failure)
{
	const char *overlay = tickets->agentd->network.overlay;
	const char *host = overlay ? overlay : "127.0.0.1";
	int r;

	if (streq(tickets->host, host))
		return 0;
	stop_listening(tickets);
	r = listen_on(tickets, host);
	if (r >= 0)
		return 0;
	stop_listening(tickets);
	return failure_set(failure, FAILURE_FAILED, NEXT_STATUS, "cannot listen on %s: %s",
			   overlay ? overlay : "loopback", strerror(-r));
}

/* --- tokens */

static void drop_expired(struct tickets *tickets)
{
	for (struct map_item *i = NULL; (i = map_next(&tickets->permits, i));)
		if (((struct permit *)i->value)->until <= boot_now_usec())
			free(map_remove(&tickets->permits, i->key));
}

int tickets_issue(struct tickets *tickets, ticket_fn fn, void *userdata, struct ticket *ret,
		  struct failure *failure)
{
	struct permit *permit;
	int r = ensure_listener(tickets, failure);

	if (r < 0)
		return r;
	drop_expired(tickets);
	permit = xmalloc(sizeof(*permit));
	*permit = (struct permit){ fn, userdata, boot_now_usec() + TICKET_USEC };
	*ret = (struct ticket){ .address = xstrdup(tickets->address),
				.token = hex_random(TOKEN_BYTES) };
	map_put(&tickets->permits, ret->token, permit);
	timer_arm(tickets->idle, LISTEN_USEC);
	return 0;
}

void tickets_revoke(struct tickets *tickets, const void *userdata)
{
	for (struct map_item *i = NULL; (i = map_next(&tickets->permits, i));)
		if (((struct permit *)i->value)->userdata == userdata)
			free(map_remove(&tickets->permits, i->key));
}

static void on_idle(void *userdata)
{
	drop_expired(userdata);
	stop_listening(userdata);
}

struct tickets *tickets_new(struct agentd *agentd)
{
	struct tickets *tickets = xcalloc(1, sizeof(*tickets));

	tickets->agentd = agentd;
	tickets->listener = -1;
	tickets->idle = timer_new(agentd->daemon->loop, on_idle, tickets);
	LIST_INIT(&tickets->handshakes);
	return tickets;
}

void tickets_free(struct tickets *tickets)
{
	if (!tickets)
		return;
	while (!LIST_EMPTY(&tickets->handshakes))
		handshake_free(LIST_FIRST(&tickets->handshakes));
	map_clear(&tickets->permits, free);
	stop_listening(tickets);
	timer_free(tickets->idle);
	free(tickets);
}
