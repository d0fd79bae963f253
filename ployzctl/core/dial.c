/* Opens the stream that a ticket names. */
#include "ployzctl/core/dial.h"

#include <sys/socket.h>

#include "lib/base/address.h"
#include "ployzctl/core/context.h"

#define CONNECT_S 10

static int connect_with(const struct address *address, const char *token)
{
	_cleanup_free_ char *line = xasprintf("%s\n", token);
	_cleanup_close_ int fd = socket(address->socket.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	struct timeval limit = { .tv_sec = CONNECT_S };

	if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit)) < 0 ||
	    connect(fd, (const struct sockaddr *)&address->socket, address->length) < 0)
		return errno == EINPROGRESS ? -ETIMEDOUT : -errno;
	limit.tv_sec = 0;
	if (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit)) < 0)
		return -errno;
	return fd_write(fd, line, strlen(line)) ?: fd_steal(&fd);
}

int dial_ticket(struct ployzctl *ctl, const struct ticket *ticket, struct failure *failure)
{
	_cleanup_free_ char *target = xasprintf("%s %s", ticket->address, ticket->token);
	struct address address;
	int r = address_parse(ticket->address, 0, &address);

	if (r >= 0)
		r = ctl->tunnel ? ssh_connect(&ctl->tunnel->ssh, target)
				: connect_with(&address, ticket->token);
	if (r < 0)
		return failure_set(failure, FAILURE_UNREACHABLE, NEXT_STATUS,
				   "cannot connect to agentd at %s: %s", ticket->address,
				   strerror(-r));
	return r;
}
