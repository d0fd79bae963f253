/* Sends ICMPv6 echo requests to the overlay addresses of other machines (RFC 4443, section 4).
 *
 * The kernel answers them, so a machine counts as reachable even if its meshd is not running. */
#include "meshd/mesh/mesh.h"

#include <netinet/icmp6.h>
#include <sys/socket.h>
#include <unistd.h>

#define RECEIVE_MAX 256 /* maximum number of replies read per wake-up */
#define IPV6_HEADER 40

/* `process` is a random id by which this process recognises replies to its own requests. */
struct echo_packet {
	struct icmp6_hdr header;
	uint64_t process, asked;
};
struct echo {
	int socket;
	sd_event_source *source;
	uint64_t process;
	echo_fn fn;
	void *userdata;
};

static int on_answers(_unused_ sd_event_source *source, int fd, _unused_ uint32_t revents,
		      void *userdata)
{
	struct echo *echo = userdata;
	struct echo_packet packet;

	for (int i = 0; i < RECEIVE_MAX; i++) {
		struct sockaddr_in6 from = { .sin6_family = AF_UNSPEC };
		socklen_t length = sizeof(from);
		ssize_t n = recvfrom(fd, &packet, sizeof(packet), MSG_DONTWAIT | MSG_TRUNC,
				     (struct sockaddr *)&from, &length);

		if (n < 0)
			break;
		if (n >= (ssize_t)sizeof(packet) && packet.process == echo->process)
			echo->fn(&from.sin6_addr, packet.asked,
				 n == sizeof(packet) ? 0 : (int)n + IPV6_HEADER, echo->userdata);
	}
	return 0;
}

/* A raw socket gets a copy of every ICMPv6 packet that its filter accepts. */
static int open_socket(void)
{
	struct icmp6_filter answers;
	int fd = socket(AF_INET6, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, IPPROTO_ICMPV6), r;

	if (fd < 0)
		return -errno;
	ICMP6_FILTER_SETBLOCKALL(&answers);
	ICMP6_FILTER_SETPASS(ICMP6_ECHO_REPLY, &answers);
	if (setsockopt(fd, IPPROTO_ICMPV6, ICMP6_FILTER, &answers, sizeof(answers)) < 0) {
		r = -errno;
		close(fd);
		return r;
	}
	return fd;
}

int echo_new(sd_event *loop, echo_fn fn, void *userdata, struct echo **ret)
{
	struct echo *echo;
	int fd = open_socket(), r;

	if (fd < 0)
		return fd;
	echo = xcalloc(1, sizeof(*echo));
	echo->socket = fd;
	echo->fn = fn;
	echo->userdata = userdata;
	r = getentropy(&echo->process, sizeof(echo->process)) < 0 ? -errno : 0;
	if (r >= 0)
		r = sd_event_add_io(loop, &echo->source, fd, EPOLLIN, on_answers, echo);
	if (r < 0)
		echo_free(echo);
	else
		*ret = echo;
	return r;
}

void echo_free(struct echo *echo)
{
	if (!echo)
		return;
	sd_event_source_disable_unref(echo->source);
	close(echo->socket);
	free(echo);
}

void echo_send(struct echo *echo, const struct in6_addr *to, uint64_t now, int size)
{
	const struct {
		struct echo_packet packet;
		char padding[MESH_MTU];
	} padded = { .packet = { .header = { .icmp6_type = ICMP6_ECHO_REQUEST },
				 .process = echo->process,
				 .asked = now } };
	const struct sockaddr_in6 address = { .sin6_family = AF_INET6, .sin6_addr = *to };
	size_t length = size ? (size_t)size - IPV6_HEADER : sizeof(padded.packet);

	/* The kernel adds the checksum. */
	if (sendto(echo->socket, &padded, length, 0, (const struct sockaddr *)&address,
		   sizeof(address)) < 0)
		log_debug("cannot send an echo request: %s", strerror(errno));
}
