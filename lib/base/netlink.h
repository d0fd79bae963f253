/* Synchronous netlink requests to the kernel. */
#ifndef PLOYZ_NETLINK_H
#define PLOYZ_NETLINK_H

#include "lib/base/mem.h"

struct mnl_socket;
struct nlmsghdr;
/* Handles one message of the answer, like libmnl's mnl_cb_t. Returns 1 to continue, 0 to stop, or
 * -1 with errno set. */
typedef int (*netlink_fn)(const struct nlmsghdr *header, void *userdata);

/* Opens a socket for a netlink protocol such as NETLINK_ROUTE, subscribed to the multicast
 * `groups`. Returns 0 or a negative errno. */
int netlink_open(int protocol, unsigned groups, struct mnl_socket **ret);
/* Accepts NULL. */
void netlink_close(struct mnl_socket *socket);
DEFINE_CLEANUP(struct mnl_socket, netlink_close);

/* Sends the request and passes each message of the answer to `fn`, which is NULL if only an
 * acknowledgement is expected. Returns 0 or a negative errno, which may come from the kernel.
 * -EINTR means that the data changed during the dump, so the result may be incomplete. */
int netlink_ask(const struct mnl_socket *socket, const struct nlmsghdr *header, netlink_fn fn,
		void *userdata);
/* Processes one datagram for netlink_ask() (pure). Returns 1 if more follow, 0 if the answer is
 * complete, or a negative errno. Sets *interrupted if the kernel marked the dump as interrupted. */
int netlink_read(void *datagram, size_t size, unsigned port, netlink_fn fn, void *userdata,
		 bool *interrupted);

#endif
