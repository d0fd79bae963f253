/* Dial: connects to the address in a ticket, and presents the token. */
#include "agentd/stream/stream.h"

#include <sys/epoll.h>

#include "agentd/agentd.h"
#include "lib/base/address.h"

#define UNIQUE_LOCAL_BYTE 0xfd /* the first byte of every overlay address */

struct dial {
	int fd;
	char *line; /* the token and a newline */
	sd_event_source *source;
	struct timer *limit;
	dial_fn fn;
	void *userdata;
};

/* The peer supplies the address: accept only fd00::/8, or loopback if there is no mesh. */
static bool may_connect(const struct agentd *agentd, const struct address *address)
{
	const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *)&address->socket;

	if (!agentd->network.overlay)
		return address_is_loopback(address);
	return address->socket.ss_family == AF_INET6 &&
	       in6->sin6_addr.s6_addr[0] == UNIQUE_LOCAL_BYTE;
}

int dial_socket(const struct agentd *agentd, const char *text)
{
	struct address address;

	if (address_parse(text, 0, &address) < 0 || !may_connect(agentd, &address))
		return -EADDRNOTAVAIL;
	return address_connect(&address);
}

static void finish(struct dial *dial, int error)
{
	sd_event_source_disable_unref(steal(dial->source));
	timer_disarm(dial->limit);
	dial->fn(error < 0 ? error : fd_steal(&dial->fd), dial->userdata);
}

static void on_limit(void *userdata)
{
	finish(userdata, -ETIMEDOUT);
}

/* If the connection has failed, send() returns the reason. */
static int on_connected(_unused_ sd_event_source *source, int fd, _unused_ uint32_t revents,
			void *userdata)
{
	struct dial *dial = userdata;
	size_t size = strlen(dial->line);
	ssize_t n = send(fd, dial->line, size, MSG_NOSIGNAL);

	if (n < 0)
		finish(dial, -errno);
	else
		finish(dial, (size_t)n < size ? -EMSGSIZE : 0);
	return 0;
}

int dial_new(struct agentd *agentd, const struct ticket *ticket, dial_fn fn, void *userdata,
	     struct dial **ret)
{
	int fd = dial_socket(agentd, ticket->address), r;
	struct dial *dial;

	if (fd < 0)
		return fd;
	dial = xmalloc(sizeof(*dial));
	*dial = (struct dial){ .fd = fd,
			       .line = xasprintf("%s\n", ticket->token),
			       .limit = timer_new(agentd->daemon->loop, on_limit, dial),
			       .fn = fn,
			       .userdata = userdata };
	timer_arm(dial->limit, DIAL_USEC);
	r = sd_event_add_io(agentd->daemon->loop, &dial->source, fd, EPOLLOUT, on_connected, dial);
	if (r < 0) {
		dial_free(dial);
		return r;
	}
	*ret = dial;
	return 0;
}

void dial_free(struct dial *dial)
{
	if (!dial)
		return;
	sd_event_source_disable_unref(dial->source);
	timer_free(dial->limit);
	closep(&dial->fd);
	free_wiped(dial->line);
	free(dial);
}
