/* Filter links: uses rtnetlink to track the ports of the containers' bridge, the MAC address behind
 * each port, and the mesh device. */
#include "agentd/network/network.h"

#include <libmnl/libmnl.h>
#include <linux/if_link.h>
#include <linux/ip.h>
#include <linux/rtnetlink.h>
#include <net/if.h>

#define RECEIVE_BYTES 32768 /* enough for a link with all of its attributes */
#define MAC_BYTES 6
#define TEXT_BYTES 18

struct link_port {
	int index;
	char mac[TEXT_BYTES]; /* MAC address of the veth peer; empty: unknown */
};

struct filter_links {
	struct mnl_socket *events, *requests;
	sd_event_source *source;
	char *name; /* name of the bridge */
	struct link_port bridge;
	struct map ports; /* ifindex as text → struct link_port */
	char *mesh;	  /* name of the mesh device; NULL: there is no mesh */
	int mesh_index;	  /* 0: the mesh device does not exist */
	int mesh_mtu;
	bool changed;
	void (*fn)(void *userdata);
	void *userdata;
};

struct link_message {
	int index, master, peer;
	int netns; /* network namespace id of the peer; -1: the same namespace */
	int mtu;
	const char *name;
	const unsigned char *mac;
	bool gone;
};

static void read_link(const struct nlmsghdr *header, struct link_message *ret)
{
	const struct ifinfomsg *link = mnl_nlmsg_get_payload(header);
	const struct nlattr *attr;

	*ret = (struct link_message){ .index = link->ifi_index,
				      .netns = -1,
				      .gone = header->nlmsg_type == RTM_DELLINK };
	mnl_attr_for_each(attr, header, sizeof(*link))
	{
		switch (mnl_attr_get_type(attr)) {
		case IFLA_IFNAME:
			ret->name = mnl_attr_get_str(attr);
			break;
		case IFLA_MASTER:
			ret->master = (int)mnl_attr_get_u32(attr);
			break;
		case IFLA_LINK:
			ret->peer = (int)mnl_attr_get_u32(attr);
			break;
		case IFLA_LINK_NETNSID:
			ret->netns = (int)mnl_attr_get_u32(attr);
			break;
		case IFLA_MTU:
			ret->mtu = (int)mnl_attr_get_u32(attr);
			break;
		case IFLA_ADDRESS:
			if (mnl_attr_get_payload_len(attr) == MAC_BYTES)
				ret->mac = mnl_attr_get_payload(attr);
			break;
		default:
			break;
		}
	}
}

/* --- synchronous requests */

static struct nlmsghdr *request(void *buffer, uint16_t type, uint16_t flags, int index)
{
	struct nlmsghdr *header = mnl_nlmsg_put_header(buffer);
	struct ifinfomsg *link;

	header->nlmsg_type = type;
	header->nlmsg_flags = (uint16_t)(NLM_F_REQUEST | flags);
	link = mnl_nlmsg_put_extra_header(header, sizeof(*link));
	link->ifi_index = index;
	return header;
}

static void mac_text(const unsigned char *mac, char *ret)
{
	snprintf(ret, TEXT_BYTES, "%02x:%02x:%02x:%02x:%02x:%02x", mac[0], mac[1], mac[2], mac[3],
		 mac[4], mac[5]);
}

static int on_peer(const struct nlmsghdr *header, void *userdata)
{
	struct link_message link;

	read_link(header, &link);
	if (link.mac)
		mac_text(link.mac, userdata);
	return MNL_CB_STOP;
}

static void read_mac(struct filter_links *links, const struct link_message *link, char *mac)
{
	char buffer[512];
	struct nlmsghdr *header = request(buffer, RTM_GETLINK, 0, link->peer);

	*mac = 0;
	if (link->netns >= 0)
		mnl_attr_put_u32(header, IFLA_TARGET_NETNSID, (uint32_t)link->netns);
	netlink_ask(links->requests, header, on_peer, mac);
}

/* Enables forwarding on the bridge or the mesh device, regardless of the global setting: packets
 * between namespaces are routed, even on the same bridge. Also pins the MAC address, which a bridge
 * would otherwise change as ports are added. */
static void configure(struct filter_links *links, const struct link_message *link)
{
	char buffer[512];
	struct nlmsghdr *header = request(buffer, RTM_SETLINK, NLM_F_ACK, link->index);
	struct nlattr *families = mnl_attr_nest_start(header, IFLA_AF_SPEC);
	struct nlattr *family = mnl_attr_nest_start(header, AF_INET);
	struct nlattr *options = mnl_attr_nest_start(header, IFLA_INET_CONF);
	int r;

	mnl_attr_put_u32(header, IPV4_DEVCONF_FORWARDING, 1);
	mnl_attr_nest_end(header, options);
	mnl_attr_nest_end(header, family);
	mnl_attr_nest_end(header, families);
	if (link->mac)
		mnl_attr_put(header, IFLA_ADDRESS, MAC_BYTES, link->mac);
	r = netlink_ask(links->requests, header, NULL, NULL);
	if (r < 0)
		log_errno(LOG_ERR, r, "cannot enable forwarding on %s", link->name);
}

/* --- events */

static void take_bridge(struct filter_links *links, const struct link_message *link)
{
	struct link_port now = { .index = link->gone || !link->mac ? 0 : link->index };

	if (now.index)
		mac_text(link->mac, now.mac);
	if (now.index == links->bridge.index && streq(now.mac, links->bridge.mac))
		return;
	/* Configure each bridge only once: the event may be outdated, and writing its address back
	 * causes another event. Two different addresses would then alternate forever. */
	if (now.index && now.index != links->bridge.index)
		configure(links, link);
	links->bridge = now;
	links->changed = true;
}

static void take_mesh(struct filter_links *links, const struct link_message *link)
{
	if (link->gone) {
		links->mesh_index = 0;
		return;
	}
	if (link->index != links->mesh_index)
		configure(links, link);
	links->changed = links->changed || link->mtu != links->mesh_mtu;
	links->mesh_index = link->index;
	links->mesh_mtu = link->mtu;
}

static void take_port(struct filter_links *links, const struct link_message *link)
{
	_cleanup_free_ char *key = xasprintf("%d", link->index);
	struct link_port now = { .index = link->index }, *port = map_get(&links->ports, key);

	read_mac(links, link, now.mac);
	if (port && streq(port->mac, now.mac))
		return;
	free(map_put(&links->ports, key, xmemdup(&now, sizeof(now))));
	links->changed = true;
}

static void drop_port(struct filter_links *links, int index)
{
	_cleanup_free_ char *key = xasprintf("%d", index);
	struct link_port *port = map_remove(&links->ports, key);

	links->changed = links->changed || port;
	free(port);
}

static int on_link(const struct nlmsghdr *header, void *userdata)
{
	struct filter_links *links = userdata;
	struct link_message link;

	if (header->nlmsg_type != RTM_NEWLINK && header->nlmsg_type != RTM_DELLINK)
		return MNL_CB_OK;
	read_link(header, &link);
	/* Ignore the AF_BRIDGE message that the kernel also sends when a port leaves the bridge. */
	if (((const struct ifinfomsg *)mnl_nlmsg_get_payload(header))->ifi_family != AF_UNSPEC)
		return MNL_CB_OK;
	if (streq(link.name, links->name))
		take_bridge(links, &link);
	else if (links->mesh && streq(link.name, links->mesh))
		take_mesh(links, &link);
	else if (!link.gone && link.master && link.master == (int)if_nametoindex(links->name))
		take_port(links, &link);
	else
		drop_port(links, link.index);
	return MNL_CB_OK;
}

static int dump(struct filter_links *links)
{
	char buffer[512];
	struct nlmsghdr *header = request(buffer, RTM_GETLINK, NLM_F_DUMP, 0);

	return mnl_socket_sendto(links->events, header, header->nlmsg_len) < 0 ? -errno : 0;
}

static int on_events(_unused_ sd_event_source *source, int fd, _unused_ uint32_t revents,
		     void *userdata)
{
	struct filter_links *links = userdata;
	_cleanup_free_ char *buffer = xmalloc(RECEIVE_BYTES);
	bool lost = false;
	ssize_t size;

	while ((size = recv(fd, buffer, RECEIVE_BYTES, MSG_DONTWAIT)) > 0)
		/* EINTR: links changed during the dump. */
		if (mnl_cb_run(buffer, (size_t)size, 0, 0, on_link, links) < 0)
			lost = lost || errno == EINTR;
	if (lost || (size < 0 && errno == ENOBUFS))
		dump(links);
	if (links->changed) {
		links->changed = false;
		links->fn(links->userdata);
	}
	return 0;
}

int filter_links_new(sd_event *loop, const char *bridge, const char *mesh,
		     void (*changed)(void *userdata), void *userdata, struct filter_links **ret)
{
	_cleanup_(filter_links_freep) struct filter_links *links = xcalloc(1, sizeof(*links));
	int r;

	links->name = xstrdup(bridge);
	links->mesh = xstrdup(mesh);
	links->fn = changed;
	links->userdata = userdata;
	r = netlink_open(NETLINK_ROUTE, RTMGRP_LINK, &links->events);
	if (r >= 0)
		r = netlink_open(NETLINK_ROUTE, 0, &links->requests);
	if (r >= 0)
		r = sd_event_add_io(loop, &links->source, mnl_socket_get_fd(links->events), EPOLLIN,
				    on_events, links);
	if (r >= 0)
		r = dump(links);
	if (r >= 0)
		*ret = steal(links);
	return r;
}

void filter_links_free(struct filter_links *links)
{
	if (!links)
		return;
	sd_event_source_disable_unref(links->source);
	netlink_close(links->events);
	netlink_close(links->requests);
	map_clear(&links->ports, free);
	free(links->name);
	free(links->mesh);
	free(links);
}

void filter_links_each(const struct filter_links *links,
		       void (*fn)(int index, const char *mac, void *userdata), void *userdata)
{
	for (struct map_item *i = NULL; (i = map_next(&links->ports, i));) {
		const struct link_port *port = i->value;

		if (*port->mac)
			fn(port->index, port->mac, userdata);
	}
}

bool filter_links_has(const struct filter_links *links, const char *mac)
{
	for (struct map_item *i = NULL; (i = map_next(&links->ports, i));)
		if (streq(((const struct link_port *)i->value)->mac, mac))
			return true;
	return false;
}

const char *filter_links_bridge(const struct filter_links *links)
{
	return links->bridge.index ? links->bridge.mac : NULL;
}

int filter_links_mtu(const struct filter_links *links)
{
	return links->mesh_mtu;
}
