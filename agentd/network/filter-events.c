/* Filter events: receives the kernel's notifications about refused packets and about changes to
 * agentd's tables by other processes. */
#include "agentd/network/network.h"

#include <arpa/inet.h>
#include <libmnl/libmnl.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_log.h>

#define RECEIVE_BYTES 65536
#define COPY_BYTES 128	      /* bytes copied per packet; enough for its headers */
#define QUEUE_BYTES (8 << 20) /* a transaction sends one message per rule and element */

struct filter_events {
	struct mnl_socket *tables, *packets;
	sd_event_source *tables_source, *packets_source;
	char *table;
	unsigned gone; /* bit mask of the address families whose table is missing */
	bool forward;  /* one of the engine's firewall chains has changed */
	struct filter_events_ops ops;
	void *userdata;
};

/* --- tables */

/* Whether the message reports that one of the engine's forwarding chains was created or
 * lost a rule. */
static bool is_forward(const struct nlmsghdr *header)
{
	const struct nfgenmsg *message = mnl_nlmsg_get_payload(header);
	bool created = header->nlmsg_type == (NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_NEWCHAIN);
	uint16_t table_type = created ? NFTA_CHAIN_TABLE : NFTA_RULE_TABLE;
	uint16_t chain_type = created ? NFTA_CHAIN_NAME : NFTA_RULE_CHAIN;
	const char *table = NULL, *chain = NULL;
	const struct nlattr *attr;

	if (message->nfgen_family != NFPROTO_IPV4 ||
	    (!created && header->nlmsg_type != (NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_DELRULE)))
		return false;
	mnl_attr_for_each(attr, header, sizeof(*message))
	{
		if (mnl_attr_get_type(attr) == table_type)
			table = mnl_attr_get_str(attr);
		else if (mnl_attr_get_type(attr) == chain_type)
			chain = mnl_attr_get_str(attr);
	}
	return forward_is_chain(table, chain);
}

_Static_assert((int)NFTA_RULE_TABLE == (int)NFTA_TABLE_NAME,
	       "rules and tables must use the same attribute for the table name");

/* A table that has lost a rule counts as removed. */
static int on_table(const struct nlmsghdr *header, void *userdata)
{
	struct filter_events *events = userdata;
	const struct nfgenmsg *message = mnl_nlmsg_get_payload(header);
	bool removed = header->nlmsg_type == (NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_DELTABLE) ||
		       header->nlmsg_type == (NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_DELRULE);
	unsigned family = message->nfgen_family == NFPROTO_BRIDGE ? 1 : 2;
	const struct nlattr *attr;

	events->forward = events->forward || is_forward(header);
	if (!removed && header->nlmsg_type != (NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_NEWTABLE))
		return MNL_CB_OK;
	mnl_attr_for_each(attr, header, sizeof(*message))
	{
		if (mnl_attr_get_type(attr) != NFTA_TABLE_NAME ||
		    !streq(mnl_attr_get_str(attr), events->table))
			continue;
		events->gone = removed ? events->gone | family : events->gone & ~family;
	}
	return MNL_CB_OK;
}

/* agentd's own transaction deletes and recreates each table. Both messages arrive together, so they
 * cancel out. */
static int on_tables(_unused_ sd_event_source *source, int fd, _unused_ uint32_t revents,
		     void *userdata)
{
	struct filter_events *events = userdata;
	_cleanup_free_ char *buffer = xmalloc(RECEIVE_BYTES);
	ssize_t size;

	while ((size = recv(fd, buffer, RECEIVE_BYTES, MSG_DONTWAIT)) > 0 ||
	       (size < 0 && errno == ENOBUFS))
		if (size > 0)
			mnl_cb_run(buffer, (size_t)size, 0, 0, on_table, events);
	if (events->gone) {
		events->gone = 0;
		events->ops.removed(events->userdata);
	}
	if (events->forward) {
		events->forward = false;
		events->ops.forward(events->userdata);
	}
	return 0;
}

/* --- packets */

static int on_packet(const struct nlmsghdr *header, void *userdata)
{
	struct filter_events *events = userdata;
	struct filter_packet packet;
	const char *protection = NULL;
	const struct nlattr *attr, *payload = NULL;

	if (header->nlmsg_type != (NFNL_SUBSYS_ULOG << 8 | NFULNL_MSG_PACKET))
		return MNL_CB_OK;
	mnl_attr_for_each(attr, header, sizeof(struct nfgenmsg))
	{
		if (mnl_attr_get_type(attr) == NFULA_PREFIX)
			protection = mnl_attr_get_str(attr);
		if (mnl_attr_get_type(attr) == NFULA_PAYLOAD)
			payload = attr;
	}
	if (protection && payload &&
	    filter_packet_parse(mnl_attr_get_payload(payload), mnl_attr_get_payload_len(payload),
				&packet))
		events->ops.refused(protection, &packet, events->userdata);
	return MNL_CB_OK;
}

static int on_packets(_unused_ sd_event_source *source, int fd, _unused_ uint32_t revents,
		      void *userdata)
{
	struct filter_events *events = userdata;
	_cleanup_free_ char *buffer = xmalloc(RECEIVE_BYTES);
	ssize_t size = recv(fd, buffer, RECEIVE_BYTES, MSG_DONTWAIT);

	if (size > 0)
		mnl_cb_run(buffer, (size_t)size, 0, 0, on_packet, events);
	return 0;
}

static struct nlmsghdr *configure(void *buffer, unsigned group)
{
	struct nlmsghdr *header = mnl_nlmsg_put_header(buffer);
	struct nfgenmsg *message;

	header->nlmsg_type = NFNL_SUBSYS_ULOG << 8 | NFULNL_MSG_CONFIG;
	header->nlmsg_flags = NLM_F_REQUEST | NLM_F_ACK;
	message = mnl_nlmsg_put_extra_header(header, sizeof(*message));
	message->version = NFNETLINK_V0;
	message->res_id = htons((uint16_t)group);
	return header;
}

/* Binds the nflog group, and requests a copy of each packet's headers. */
static int bind_group(const struct mnl_socket *socket, unsigned group)
{
	const struct nfulnl_msg_config_cmd bind = { .command = NFULNL_CFG_CMD_BIND };
	const struct nfulnl_msg_config_mode mode = { .copy_range = htonl(COPY_BYTES),
						     .copy_mode = NFULNL_COPY_PACKET };
	char buffer[512];
	struct nlmsghdr *header = configure(buffer, group);
	int r;

	mnl_attr_put(header, NFULA_CFG_CMD, sizeof(bind), &bind);
	r = netlink_ask(socket, header, NULL, NULL);
	if (r < 0)
		return r;
	header = configure(buffer, group);
	mnl_attr_put(header, NFULA_CFG_MODE, sizeof(mode), &mode);
	return netlink_ask(socket, header, NULL, NULL);
}

/* --- sockets */

static int listen_to(sd_event *loop, unsigned groups, sd_event_io_handler_t fn,
		     struct filter_events *events, struct mnl_socket **ret,
		     sd_event_source **ret_source)
{
	*ret = mnl_socket_open2(NETLINK_NETFILTER, SOCK_CLOEXEC);
	if (!*ret || mnl_socket_bind(*ret, groups, MNL_SOCKET_AUTOPID) < 0)
		return -errno;
	return sd_event_add_io(loop, ret_source, mnl_socket_get_fd(*ret), EPOLLIN, fn, events);
}

int filter_events_new(sd_event *loop, const char *table, unsigned *group,
		      const struct filter_events_ops *ops, void *userdata,
		      struct filter_events **ret)
{
	_cleanup_(filter_events_freep) struct filter_events *events = xcalloc(1, sizeof(*events));
	int r;

	events->table = xstrdup(table);
	events->ops = *ops;
	events->userdata = userdata;
	r = listen_to(loop, 1u << (NFNLGRP_NFTABLES - 1), on_tables, events, &events->tables,
		      &events->tables_source);
	if (r >= 0 && setsockopt(mnl_socket_get_fd(events->tables), SOL_SOCKET, SO_RCVBUFFORCE,
				 &(int){ QUEUE_BYTES }, sizeof(int)) < 0)
		r = -errno;
	if (r >= 0)
		r = listen_to(loop, 0, on_packets, events, &events->packets,
			      &events->packets_source);
	if (r >= 0 && bind_group(events->packets, *group) < 0)
		*group = 0;
	if (r >= 0)
		*ret = steal(events);
	return r;
}

void filter_events_free(struct filter_events *events)
{
	if (!events)
		return;
	sd_event_source_disable_unref(events->tables_source);
	sd_event_source_disable_unref(events->packets_source);
	if (events->tables)
		mnl_socket_close(events->tables);
	if (events->packets)
		mnl_socket_close(events->packets);
	free(events->table);
	free(events);
}
