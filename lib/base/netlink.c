/* Sends netlink requests and reads their answers with libmnl. */
#include "lib/base/netlink.h"

#include <errno.h>
#include <libmnl/libmnl.h>

#define DATAGRAM_BYTES 32768 /* the largest datagram that the kernel sends */

static void wipe(void **p)
{
	free_wiped(*p);
}

int netlink_open(int protocol, unsigned groups, struct mnl_socket **ret)
{
	struct mnl_socket *socket = mnl_socket_open2(protocol, SOCK_CLOEXEC);
	int r;

	if (!socket)
		return -errno;
	if (mnl_socket_bind(socket, groups, MNL_SOCKET_AUTOPID) < 0) {
		r = -errno;
		mnl_socket_close(socket);
		return r;
	}
	*ret = socket;
	return 0;
}

void netlink_close(struct mnl_socket *socket)
{
	if (socket)
		mnl_socket_close(socket);
}

/* Clears NLM_F_DUMP_INTR and returns whether it was set. libmnl stops at such a message, which
 * would leave the rest of the dump in the socket, ahead of the next answer. */
static bool clear_interrupted(void *datagram, size_t size)
{
	struct nlmsghdr *header = datagram;
	int left = (int)size;
	bool interrupted = false;

	for (; mnl_nlmsg_ok(header, left); header = mnl_nlmsg_next(header, &left)) {
		interrupted |= (header->nlmsg_flags & NLM_F_DUMP_INTR) != 0;
		header->nlmsg_flags &= (uint16_t)~NLM_F_DUMP_INTR;
	}
	return interrupted;
}

/* Handles NLMSG_ERROR and NLMSG_DONE; both end an answer with 0 or a negative errno. */
static int on_end(const struct nlmsghdr *header, _unused_ void *userdata)
{
	int error = 0;

	if (mnl_nlmsg_get_payload_len(header) >= sizeof(error))
		memcpy(&error, mnl_nlmsg_get_payload(header), sizeof(error));
	if (error >= 0)
		return MNL_CB_STOP;
	errno = -error;
	return MNL_CB_ERROR;
}

int netlink_read(void *datagram, size_t size, unsigned port, netlink_fn fn, void *userdata,
		 bool *interrupted)
{
	static mnl_cb_t ends[] = { [NLMSG_ERROR] = on_end, [NLMSG_DONE] = on_end };
	int r;

	*interrupted |= clear_interrupted(datagram, size);
	errno = 0;
	r = mnl_cb_run2(datagram, size, 0, port, fn, userdata, ends, ARRAY_SIZE(ends));
	if (r < 0)
		return errno ? -errno : -EBADMSG;
	return r > 0;
}

int netlink_ask(const struct mnl_socket *socket, const struct nlmsghdr *header, netlink_fn fn,
		void *userdata)
{
	unsigned port = mnl_socket_get_portid(socket);
	/* An answer may hold the private key of a WireGuard device. */
	_cleanup_(wipe) void *answer = xmalloc(DATAGRAM_BYTES);
	bool interrupted = false;
	int r;

	if (mnl_socket_sendto(socket, header, header->nlmsg_len) < 0)
		return -errno;
	do {
		ssize_t size = mnl_socket_recvfrom(socket, answer, DATAGRAM_BYTES);

		if (size < 0)
			return -errno;
		r = netlink_read(answer, (size_t)size, port, fn, userdata, &interrupted);
	} while (r > 0);
	return r == 0 && interrupted ? -EINTR : r;
}
