/* Trial links: two veth pairs. The first has one end on the containers' bridge, and its packets
 * have the subnet's own address as their source, which no container gets. The packets of the second
 * arrive on the machine's real links. */
#include "agentd/network/network.h"
#include "lib/base/address.h"

#include <net/if.h>

#include <libmnl/libmnl.h>
#include <linux/if_ether.h>
#include <linux/pkt_cls.h>
#include <linux/pkt_sched.h>
#include <linux/rtnetlink.h>
#include <linux/tc_act/tc_mirred.h>
#include <linux/veth.h>

#define REQUEST_BYTES 512
#define DESTINATION_OFFSET 16 /* in an IPv4 header */

static struct nlmsghdr *request(void *buffer, uint16_t type, uint16_t flags, const char *name,
				unsigned link_flags)
{
	struct nlmsghdr *header = mnl_nlmsg_put_header(buffer);
	struct ifinfomsg *link = mnl_nlmsg_put_extra_header(header, sizeof(*link));

	header->nlmsg_type = type;
	header->nlmsg_flags = (uint16_t)(NLM_F_REQUEST | NLM_F_ACK | flags);
	link->ifi_flags = link->ifi_change = link_flags;
	mnl_attr_put_strz(header, IFLA_IFNAME, name);
	return header;
}

static int ask(const struct nlmsghdr *header)
{
	_cleanup_(netlink_closep) struct mnl_socket *socket = NULL;
	int r = netlink_open(NETLINK_ROUTE, 0, &socket);

	return r < 0 ? r : netlink_ask(socket, header, NULL, NULL);
}

/* `bridge` may be NULL. */
static int create(const char *bridge, const char *port, const char *sender)
{
	_Alignas(struct nlmsghdr) char buffer[REQUEST_BYTES];
	struct nlmsghdr *header =
		request(buffer, RTM_NEWLINK, NLM_F_CREATE | NLM_F_EXCL, port, IFF_UP);
	struct nlattr *info, *data, *peer;
	int r;

	if (bridge)
		mnl_attr_put_u32(header, IFLA_MASTER, if_nametoindex(bridge));
	info = mnl_attr_nest_start(header, IFLA_LINKINFO);
	mnl_attr_put_strz(header, IFLA_INFO_KIND, "veth");
	data = mnl_attr_nest_start(header, IFLA_INFO_DATA);
	peer = mnl_attr_nest_start(header, VETH_INFO_PEER);
	mnl_nlmsg_put_extra_header(header, sizeof(struct ifinfomsg));
	mnl_attr_put_strz(header, IFLA_IFNAME, sender);
	mnl_attr_nest_end(header, peer);
	mnl_attr_nest_end(header, data);
	mnl_attr_nest_end(header, info);
	r = ask(header);
	return r < 0 ? r : ask(request(buffer, RTM_SETLINK, 0, sender, IFF_UP | IFF_NOARP));
}

static int open_socket(const char *link, uint32_t address, int type)
{
	const struct sockaddr_in source = { .sin_family = AF_INET,
					    .sin_addr.s_addr = htonl(address) };
	_cleanup_close_ int fd = socket(AF_INET, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	if (fd < 0 || setsockopt(fd, IPPROTO_IP, IP_TRANSPARENT, &(int){ 1 }, sizeof(int)) < 0 ||
	    setsockopt(fd, IPPROTO_IP, IP_TTL, &(int){ TRIAL_HOPS }, sizeof(int)) < 0 ||
	    setsockopt(fd, SOL_SOCKET, SO_BINDTODEVICE, link, (socklen_t)strlen(link)) < 0 ||
	    bind(fd, (const struct sockaddr *)&source, sizeof(source)) < 0)
		return -errno;
	return fd_steal(&fd);
}

int trial_link_open(const char *bridge, const char *address)
{
	_cleanup_free_ char *port = trial_link_name(address, TRIAL_BRIDGED);
	_cleanup_free_ char *sender = trial_link_name(address, TRIAL_SENDER);
	const int r = create(bridge, port, sender);

	return r < 0 ? r : open_socket(sender, ipv4_parse(address) & ~0xffu, SOCK_DGRAM);
}

/* --- the visitor */

static struct nlmsghdr *tc_request(void *buffer, uint16_t type, struct tcmsg message,
				   const char *kind)
{
	struct nlmsghdr *header = mnl_nlmsg_put_header(buffer);

	header->nlmsg_type = type;
	header->nlmsg_flags = NLM_F_REQUEST | NLM_F_ACK | NLM_F_CREATE;
	memcpy(mnl_nlmsg_put_extra_header(header, sizeof(message)), &message, sizeof(message));
	mnl_attr_put_strz(header, TCA_KIND, kind);
	return header;
}

/* Makes the packets that `link` sends to the port's address arrive on the port's link. */
static int redirect(int link, const struct trial_port *port)
{
	const struct tcmsg filter = { .tcm_ifindex = link,
				      .tcm_parent = TC_H_MAKE(TC_H_CLSACT, TC_H_MIN_EGRESS),
				      .tcm_info = TC_H_MAKE(1u << 16, htons(ETH_P_IP)) };
	const struct tc_u32_sel selector = { .flags = TC_U32_TERMINAL, .nkeys = 1 };
	const struct tc_u32_key key = { .mask = UINT32_MAX,
					.val = htonl(port->address),
					.off = DESTINATION_OFFSET };
	const struct tc_mirred mirred = { .action = TC_ACT_STOLEN,
					  .eaction = TCA_INGRESS_REDIR,
					  .ifindex = (uint32_t)port->link };
	_Alignas(struct nlmsghdr) char buffer[REQUEST_BYTES];
	struct nlmsghdr *header = tc_request(buffer, RTM_NEWTFILTER, filter, "u32");
	char match[sizeof(selector) + sizeof(key)];
	struct nlattr *options, *actions, *action, *values;

	memcpy(match, &selector, sizeof(selector));
	memcpy(match + sizeof(selector), &key, sizeof(key));
	options = mnl_attr_nest_start(header, TCA_OPTIONS);
	mnl_attr_put(header, TCA_U32_SEL, sizeof(match), match);
	actions = mnl_attr_nest_start(header, TCA_U32_ACT);
	action = mnl_attr_nest_start(header, 1);
	mnl_attr_put_strz(header, TCA_ACT_KIND, "mirred");
	values = mnl_attr_nest_start(header, TCA_ACT_OPTIONS);
	mnl_attr_put(header, TCA_MIRRED_PARMS, sizeof(mirred), &mirred);
	mnl_attr_nest_end(header, values);
	mnl_attr_nest_end(header, action);
	mnl_attr_nest_end(header, actions);
	mnl_attr_nest_end(header, options);
	return ask(header);
}

static bool is_redirected(const struct trial_ports *ports, size_t index)
{
	for (size_t i = 0; i < index; i++)
		if (ports->items[i].address == ports->items[index].address)
			return true;
	return false;
}

int trial_link_add_visitor(const struct trial_model *model)
{
	_Alignas(struct nlmsghdr) char buffer[REQUEST_BYTES];
	_cleanup_free_ char *idle = trial_link_name(model->address, TRIAL_IDLE);
	_cleanup_free_ char *visitor = trial_link_name(model->address, TRIAL_VISITOR);
	int r = create(NULL, idle, visitor);
	const struct tcmsg qdisc = { .tcm_ifindex = (int)if_nametoindex(visitor),
				     .tcm_parent = TC_H_CLSACT,
				     .tcm_handle = TC_H_MAKE(TC_H_CLSACT, 0) };

	if (r >= 0)
		r = ask(tc_request(buffer, RTM_NEWQDISC, qdisc, "clsact"));
	for (size_t i = 0; r >= 0 && i < model->ports.count; i++)
		if (model->ports.items[i].link && !is_redirected(&model->ports, i))
			r = redirect(qdisc.tcm_ifindex, &model->ports.items[i]);
	return r;
}

int trial_link_visitor(const struct trial_model *model, int type)
{
	_cleanup_free_ char *link = trial_link_name(model->address, TRIAL_VISITOR);

	return open_socket(link, model->visitor, type);
}

/* --- both */

static void remove_link(const char *address, enum trial_end end)
{
	_Alignas(struct nlmsghdr) char buffer[REQUEST_BYTES];
	_cleanup_free_ char *name = trial_link_name(address, end);
	int r = if_nametoindex(name) ? ask(request(buffer, RTM_DELLINK, 0, name, 0)) : 0;

	if (r < 0 && r != -ENODEV)
		log_errno(LOG_WARNING, r, "cannot remove the link %s", name);
}

void trial_link_remove(const char *address)
{
	remove_link(address, TRIAL_BRIDGED);
	remove_link(address, TRIAL_IDLE);
}
