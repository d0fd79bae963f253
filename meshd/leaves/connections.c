/* Lists and closes TCP connections of this machine through sock_diag(7). */
#include "meshd/leaves/leaves.h"

#include <libmnl/libmnl.h>
#include <linux/sock_diag.h>
#include <linux/tcp.h>

#define REQUEST_BYTES 256
#define ESTABLISHED 1 /* TCP_ESTABLISHED of <netinet/tcp.h>, which conflicts with <linux/tcp.h> */
/* The servers send a ping every 2 s, which the peer's kernel acknowledges however busy it is. */
#define DEAD_MSEC 5000
#define DEAD_RETRIES 2

static int on_attribute(const struct nlattr *attribute, void *info)
{
	if (mnl_attr_get_type(attribute) == INET_DIAG_INFO)
		memcpy(info, mnl_attr_get_payload(attribute),
		       MIN2((size_t)mnl_attr_get_payload_len(attribute), sizeof(struct tcp_info)));
	return MNL_CB_OK;
}

static int on_socket(const struct nlmsghdr *header, void *userdata)
{
	const struct inet_diag_msg *message = mnl_nlmsg_get_payload(header);
	struct connections *found = userdata;
	struct tcp_info info = { 0 };

	if (message->idiag_state != ESTABLISHED)
		return MNL_CB_OK;
	mnl_attr_parse(header, sizeof(*message), on_attribute, &info);
	*array_add(found->all, found->count) = (struct connection){
		.id = message->id,
		.sent_bytes = info.tcpi_bytes_acked,
		.dead = info.tcpi_last_ack_recv >= DEAD_MSEC &&
			MAX2(info.tcpi_retransmits, info.tcpi_probes) >= DEAD_RETRIES,
	};
	return MNL_CB_OK;
}

static int ask(uint16_t type, uint16_t flags, const struct inet_diag_sockid *id,
	       struct connections *found)
{
	_cleanup_(netlink_closep) struct mnl_socket *socket = NULL;
	_Alignas(struct nlmsghdr) char buffer[REQUEST_BYTES];
	struct nlmsghdr *header = mnl_nlmsg_put_header(buffer);
	struct inet_diag_req_v2 *body = mnl_nlmsg_put_extra_header(header, sizeof(*body));
	const int r = netlink_open(NETLINK_SOCK_DIAG, 0, &socket);

	header->nlmsg_type = type;
	header->nlmsg_flags = NLM_F_REQUEST | flags;
	body->sdiag_family = AF_INET6;
	body->sdiag_protocol = IPPROTO_TCP;
	body->idiag_ext = 1 << (INET_DIAG_INFO - 1);
	body->idiag_states = 1 << ESTABLISHED;
	body->id = *id;
	return r < 0 ? r : netlink_ask(socket, header, found ? on_socket : NULL, found);
}

int connections_add(struct connections *found, uint16_t local_port, uint16_t remote_port)
{
	const struct inet_diag_sockid id = { .idiag_sport = htons(local_port),
					     .idiag_dport = htons(remote_port) };

	return ask(SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, &id, found);
}

void connections_clear(struct connections *connections)
{
	free(steal(connections->all));
	connections->count = 0;
}

bool connection_refresh(struct connection *connection)
{
	_cleanup_(connections_clear) struct connections found = { 0 };

	if (ask(SOCK_DIAG_BY_FAMILY, NLM_F_ACK, &connection->id, &found) < 0 || !found.count)
		return false;
	*connection = found.all[0];
	return true;
}

static bool is_overlay(const void *address, const char *public_key)
{
	struct wireguard_key key;
	struct prefix overlay;

	if (!public_key || wireguard_key_parse(public_key, &key) < 0)
		return false;
	overlay_of(&key, &overlay);
	return memcmp(address, overlay.bytes, sizeof(struct in6_addr)) == 0;
}

bool connection_is_at(const struct connection *connection, const char *public_key)
{
	return is_overlay(connection->id.idiag_src, public_key);
}

bool connection_is_with(const struct connection *connection, const char *public_key)
{
	return is_overlay(connection->id.idiag_dst, public_key);
}

int connection_close(const struct connection *connection)
{
	const int r = ask(SOCK_DESTROY, NLM_F_ACK, &connection->id, NULL);

	/* The connection may already have been closed. */
	return r == -ENOENT || r == -ESTALE ? 0 : r;
}
