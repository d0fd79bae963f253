/* Trial link: a veth pair with one end on the containers' bridge. Its packets have the subnet's own
 * address as their source, which no container gets. */
#include "agentd/network/network.h"
#include "lib/base/address.h"

#include <net/if.h>

#include <libmnl/libmnl.h>
#include <linux/rtnetlink.h>
#include <linux/veth.h>

#define REQUEST_BYTES 512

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

static int create(const char *bridge, const char *port, const char *sender)
{
	_Alignas(struct nlmsghdr) char buffer[REQUEST_BYTES];
	struct nlmsghdr *header =
		request(buffer, RTM_NEWLINK, NLM_F_CREATE | NLM_F_EXCL, port, IFF_UP);
	struct nlattr *info, *data, *peer;
	int r;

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

int trial_link_open(const char *bridge, const char *address)
{
	_cleanup_free_ char *port = trial_link_name(address, true);
	_cleanup_free_ char *sender = trial_link_name(address, false);
	const struct sockaddr_in source = { .sin_family = AF_INET,
					    .sin_addr.s_addr =
						    htonl(ipv4_parse(address) & ~0xffu) };
	_cleanup_close_ int fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	int r;

	if (fd < 0)
		return -errno;
	trial_link_remove(address);
	r = create(bridge, port, sender);
	if (r < 0)
		return r;
	if (setsockopt(fd, IPPROTO_IP, IP_TRANSPARENT, &(int){ 1 }, sizeof(int)) < 0 ||
	    setsockopt(fd, IPPROTO_IP, IP_TTL, &(int){ TRIAL_HOPS }, sizeof(int)) < 0 ||
	    setsockopt(fd, SOL_SOCKET, SO_BINDTODEVICE, sender, (socklen_t)strlen(sender)) < 0 ||
	    bind(fd, (const struct sockaddr *)&source, sizeof(source)) < 0)
		return -errno;
	return fd_steal(&fd);
}

void trial_link_remove(const char *address)
{
	_Alignas(struct nlmsghdr) char buffer[REQUEST_BYTES];
	_cleanup_free_ char *port = trial_link_name(address, true);
	int r = if_nametoindex(port) ? ask(request(buffer, RTM_DELLINK, 0, port, 0)) : 0;

	if (r < 0 && r != -ENODEV)
		log_errno(LOG_WARNING, r, "cannot remove the link %s", port);
}
