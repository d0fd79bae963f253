/* Closes TCP connections of this machine through sock_diag(7). */
#include "meshd/leaves/leaves.h"

#include <libmnl/libmnl.h>
#include <linux/inet_diag.h>
#include <linux/sock_diag.h>
#include <netinet/tcp.h>

#define REQUEST_BYTES 256

struct search {
	const struct in6_addr *from;
	size_t n_from;
	uint16_t port;
	struct inet_diag_sockid *found;
	size_t count;
};

static int on_socket(const struct nlmsghdr *header, void *userdata)
{
	const struct inet_diag_msg *message = mnl_nlmsg_get_payload(header);
	struct search *search = userdata;

	if (ntohs(message->id.idiag_sport) != search->port)
		return MNL_CB_OK;
	for (size_t i = 0; i < search->n_from; i++)
		if (memcmp(message->id.idiag_dst, &search->from[i], sizeof(*search->from)) == 0)
			*array_add(search->found, search->count) = message->id;
	return MNL_CB_OK;
}

static struct nlmsghdr *request(void *buffer, uint16_t type, uint16_t flags,
				const struct inet_diag_sockid *id)
{
	struct nlmsghdr *header = mnl_nlmsg_put_header(buffer);
	struct inet_diag_req_v2 *body;

	header->nlmsg_type = type;
	header->nlmsg_flags = NLM_F_REQUEST | flags;
	body = mnl_nlmsg_put_extra_header(header, sizeof(*body));
	body->sdiag_family = AF_INET6;
	body->sdiag_protocol = IPPROTO_TCP;
	body->idiag_states = 1 << TCP_ESTABLISHED;
	if (id)
		body->id = *id;
	return header;
}

int connections_close(const struct in6_addr *from, size_t count, uint16_t port)
{
	_cleanup_(netlink_closep) struct mnl_socket *socket = NULL;
	struct search search = { .from = from, .n_from = count, .port = port };
	char buffer[REQUEST_BYTES];
	int closed = 0, r = netlink_open(NETLINK_SOCK_DIAG, 0, &socket);

	if (r >= 0)
		r = netlink_ask(socket, request(buffer, SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, NULL),
				on_socket, &search);
	for (size_t i = 0; r >= 0 && i < search.count; i++) {
		r = netlink_ask(socket, request(buffer, SOCK_DESTROY, NLM_F_ACK, &search.found[i]),
				NULL, NULL);
		closed += r == 0;
		/* The connection may already have been closed. */
		r = r == -ENOENT ? 0 : r;
	}
	free(search.found);
	return r < 0 ? r : closed;
}
