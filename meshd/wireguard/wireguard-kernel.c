/* Reads and configures a kernel WireGuard device through generic netlink. */
#include "meshd/wireguard/wireguard.h"

#include <libmnl/libmnl.h>
#include <linux/genetlink.h>
#include <linux/wireguard.h>

#define DUMPS_MAX 10 /* maximum attempts if a dump is interrupted by a change */

static int on_family_value(const struct nlattr *attr, void *userdata)
{
	if (mnl_attr_get_type(attr) == CTRL_ATTR_FAMILY_ID &&
	    mnl_attr_get_payload_len(attr) == sizeof(uint16_t))
		*(uint16_t *)userdata = mnl_attr_get_u16(attr);
	return MNL_CB_OK;
}

static int on_family(const struct nlmsghdr *header, void *userdata)
{
	return mnl_attr_parse(header, sizeof(struct genlmsghdr), on_family_value, userdata);
}

/* Looks up the id of the generic netlink family `wireguard`. */
static int find_family(const struct mnl_socket *socket, uint16_t *ret)
{
	char buffer[512];
	struct nlmsghdr *header = mnl_nlmsg_put_header(buffer);
	struct genlmsghdr *generic = mnl_nlmsg_put_extra_header(header, sizeof(*generic));
	int r;

	header->nlmsg_type = GENL_ID_CTRL;
	header->nlmsg_flags = NLM_F_REQUEST | NLM_F_ACK;
	generic->cmd = CTRL_CMD_GETFAMILY;
	generic->version = 1;
	mnl_attr_put_strz(header, CTRL_ATTR_FAMILY_NAME, WG_GENL_NAME);
	*ret = 0;
	r = netlink_ask(socket, header, on_family, ret);
	if (r == -ENOENT || (r == 0 && !*ret))
		return -EOPNOTSUPP;
	return r;
}

static int kernel_open(struct mnl_socket **ret, uint16_t *ret_family)
{
	int r = netlink_open(NETLINK_GENERIC, 0, ret);

	return r < 0 ? r : find_family(*ret, ret_family);
}

static int kernel_get(const char *device, struct wireguard_device *ret)
{
	_cleanup_(netlink_closep) struct mnl_socket *socket = NULL;
	char buffer[512];
	uint16_t family;
	int r = kernel_open(&socket, &family);

	if (r < 0)
		return r;
	r = -EINTR;
	for (int i = 0; r == -EINTR && i < DUMPS_MAX; i++) {
		wireguard_device_clear(ret);
		r = netlink_ask(socket, wireguard_encode_get(buffer, family, device),
				wireguard_decode, ret);
	}
	if (r < 0)
		wireguard_device_clear(ret);
	return r;
}

static void wipe(void **p)
{
	free_wiped(*p);
}

static int kernel_set(const char *device, const struct wireguard_changes *changes)
{
	_cleanup_(netlink_closep) struct mnl_socket *socket = NULL;
	_cleanup_(wipe) void *buffer = xmalloc(WIREGUARD_MESSAGE_BYTES);
	struct wireguard_cursor cursor = { .peer = 0 };
	const struct nlmsghdr *header;
	uint16_t family;
	int r = kernel_open(&socket, &family);

	while (r >= 0 && (header = wireguard_encode_set(buffer, WIREGUARD_MESSAGE_BYTES, family,
							device, changes, &cursor)))
		r = netlink_ask(socket, header, NULL, NULL);
	return r;
}

const struct wireguard_ops wireguard_kernel = {
	.label = "kernel",
	.get = kernel_get,
	.set = kernel_set,
};
