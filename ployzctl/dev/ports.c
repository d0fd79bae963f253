/* Implements the switch ports as TAP devices, one in the network namespace of each machine. */
#include <arpa/inet.h>
#include <fcntl.h>
#include <libmnl/libmnl.h>
#include <linux/if_tun.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <net/route.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "ployzctl/dev/lan.h"
#include "lib/base/address.h"
#include "lib/base/netlink.h"

/* Maximum number of frames read from one port per wake-up, so that no port starves the others. */
#define FRAMES_PER_WAKE 64
#define REQUEST_BYTES 128 /* of a request for an address */

struct lan_port {
	struct ports *ports;
	unsigned number;
	int fd;
	sd_event_source *source;
};
struct ports {
	sd_event *loop;
	uint32_t network;
	struct lan lan;
	struct lan_port ports[LAN_PORTS];
	struct timer *timer; /* expires when the next delayed frame is due */
};

/* --- frames */

/* Like real hardware, an interface drops the frame if its queue is full or it is down. */
static void deliver(const struct ports *ports, unsigned to, const void *frame, size_t size)
{
	if (ports->ports[to].fd >= 0 && write(ports->ports[to].fd, frame, size) < 0)
		log_debug("cannot deliver a frame to port %u: %s", to, strerror(errno));
}

static void arm(struct ports *ports, uint64_t now)
{
	uint64_t next = lan_next(&ports->lan);

	if (next)
		timer_arm_within(ports->timer, next > now ? next - now : 0);
}

static void on_due(void *userdata)
{
	struct ports *ports = userdata;
	struct lan_frame *frame;

	while ((frame = lan_due(&ports->lan, boot_now_usec()))) {
		deliver(ports, frame->to, frame->bytes, frame->size);
		free(frame);
	}
	arm(ports, boot_now_usec());
}

static int on_frames(_unused_ sd_event_source *source, int fd, _unused_ uint32_t revents,
		     void *userdata)
{
	struct lan_port *port = userdata;
	struct ports *ports = port->ports;
	uint64_t now = boot_now_usec();
	unsigned char frame[LAN_FRAME_BYTES];

	for (int i = 0; i < FRAMES_PER_WAKE; i++) {
		ssize_t size = read(fd, frame, sizeof(frame));
		unsigned to;

		if (size <= 0)
			break;
		to = lan_forward(&ports->lan, port->number, frame, (size_t)size, now);
		for (unsigned n = 0; to >> n; n++)
			if (to >> n & 1)
				deliver(ports, n, frame, (size_t)size);
	}
	arm(ports, now);
	return 0;
}

/* --- network interfaces */

static struct sockaddr address_of(uint32_t address)
{
	const struct sockaddr_in in = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(address) };
	struct sockaddr any;

	memcpy(&any, &in, sizeof(any));
	return any;
}

static int start_link(int socket, const char *name)
{
	struct ifreq request = { .ifr_flags = 0 };

	strncpy(request.ifr_name, name, IFNAMSIZ - 1);
	if (ioctl(socket, SIOCGIFFLAGS, &request) < 0)
		return -errno;
	request.ifr_flags |= IFF_UP;
	return ioctl(socket, SIOCSIFFLAGS, &request) < 0 ? -errno : 0;
}

static uint32_t host_part(unsigned port)
{
	return port == LAN_HOST ? PORTS_HOST_ADDRESS : port;
}

/* Sets the interface's Ethernet and IP addresses and brings it up. */
static int configure(const struct ports *ports, int socket, unsigned port, const char *name)
{
	struct ifreq request = { .ifr_hwaddr.sa_family = ARPHRD_ETHER };

	strncpy(request.ifr_name, name, IFNAMSIZ - 1);
	lan_address(port, (unsigned char *)request.ifr_hwaddr.sa_data);
	if (ioctl(socket, SIOCSIFHWADDR, &request) < 0)
		return -errno;
	request.ifr_addr = address_of(ports->network + host_part(port));
	if (ioctl(socket, SIOCSIFADDR, &request) < 0)
		return -errno;
	request.ifr_netmask = address_of(0xffffff00);
	if (ioctl(socket, SIOCSIFNETMASK, &request) < 0)
		return -errno;
	return start_link(socket, name);
}

/* Brings up loopback and adds the default route in a new network namespace. */
static int complete(const struct ports *ports, int socket)
{
	struct rtentry route = { .rt_flags = RTF_UP | RTF_GATEWAY };
	int r = start_link(socket, "lo");

	route.rt_dst = route.rt_genmask = address_of(0);
	route.rt_gateway = address_of(ports->network + PORTS_HOST_ADDRESS);
	if (r >= 0 && ioctl(socket, SIOCADDRT, &route) < 0)
		r = -errno;
	return r;
}

static int make_interface(const struct ports *ports, unsigned port, const char *name, int *ret)
{
	struct ifreq request = { .ifr_flags = IFF_TAP | IFF_NO_PI };
	_cleanup_close_ int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC),
			    socket_ = -1;
	int r;

	if (fd < 0)
		return -errno;
	strncpy(request.ifr_name, name, IFNAMSIZ - 1);
	socket_ = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (socket_ < 0 || ioctl(fd, TUNSETIFF, &request) < 0)
		r = -errno;
	else
		r = configure(ports, socket_, port, name);
	if (r >= 0 && port != LAN_HOST)
		r = complete(ports, socket_);
	if (r >= 0)
		*ret = fd_steal(&fd);
	return r;
}

int ports_open(struct ports *ports, unsigned number, const char *name)
{
	struct lan_port *port = &ports->ports[number];
	int r = make_interface(ports, number, name, &port->fd);

	if (r >= 0)
		r = sd_event_add_io(ports->loop, &port->source, port->fd, EPOLLIN, on_frames, port);
	if (r < 0)
		ports_close(ports, number);
	else
		ports->lan.up[number] = true;
	return r;
}

void ports_close(struct ports *ports, unsigned number)
{
	struct lan_port *port = &ports->ports[number];

	ports->lan.up[number] = false;
	sd_event_source_disable_unref(steal(port->source));
	if (port->fd >= 0)
		close(port->fd);
	port->fd = -1;
}

/* --- the switch */

struct lan *ports_lan(struct ports *ports)
{
	return &ports->lan;
}

char *ports_address(const struct ports *ports, unsigned port)
{
	return ipv4_format(ports->network + host_part(port));
}

char *ports_address_ipv6(const struct ports *ports, unsigned port)
{
	return xasprintf("fd70:6c6f:797a:%u::%u", ports->network >> 8 & 0xff, host_part(port));
}

/* A machine's address is deprecated, so that the mesh does not choose it as an endpoint. */
int ports_add_ipv6(const struct ports *ports, unsigned port, const char *name)
{
	_cleanup_free_ char *text = ports_address_ipv6(ports, port);
	_cleanup_(netlink_closep) struct mnl_socket *socket = NULL;
	_Alignas(struct nlmsghdr) char buffer[REQUEST_BYTES];
	struct nlmsghdr *header = mnl_nlmsg_put_header(buffer);
	struct ifaddrmsg *message = mnl_nlmsg_put_extra_header(header, sizeof(*message));
	const struct ifa_cacheinfo lifetime = { .ifa_prefered = port == LAN_HOST ? UINT32_MAX : 0,
						.ifa_valid = UINT32_MAX };
	struct in6_addr address = IN6ADDR_ANY_INIT;
	const int r = netlink_open(NETLINK_ROUTE, 0, &socket);

	if (r < 0)
		return r;
	inet_pton(AF_INET6, text, &address);
	header->nlmsg_type = RTM_NEWADDR;
	header->nlmsg_flags = NLM_F_REQUEST | NLM_F_ACK | NLM_F_CREATE;
	*message = (struct ifaddrmsg){ AF_INET6, 64, IFA_F_NODAD, 0, if_nametoindex(name) };
	mnl_attr_put(header, IFA_LOCAL, sizeof(address), &address);
	mnl_attr_put(header, IFA_CACHEINFO, sizeof(lifetime), &lifetime);
	return netlink_ask(socket, header, NULL, NULL);
}

struct ports *ports_new(sd_event *loop, uint32_t network)
{
	struct ports *ports = xcalloc(1, sizeof(*ports));

	ports->loop = sd_event_ref(loop);
	ports->network = network;
	lan_init(&ports->lan, boot_now_usec());
	ports->timer = timer_new(loop, on_due, ports);
	for (unsigned i = 0; i < LAN_PORTS; i++)
		ports->ports[i] = (struct lan_port){ .ports = ports, .number = i, .fd = -1 };
	return ports;
}

void ports_free(struct ports *ports)
{
	if (!ports)
		return;
	for (unsigned i = 0; i < LAN_PORTS; i++)
		ports_close(ports, i);
	timer_free(ports->timer);
	lan_clear(&ports->lan);
	sd_event_unref(ports->loop);
	free(ports);
}
