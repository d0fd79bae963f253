/* UDP: receives queries and sends answers in batches. */
#include "dnsd/dnsd.h"

#include <time.h>
#include <unistd.h>

int udp_open(const struct address *address, bool free_bind)
{
	int fd = socket(address->socket.ss_family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0),
	    yes = 1;
	int buffer = DNSD_SOCKET_BUFFER, whole = IP_PMTUDISC_PROBE, r;

	if (fd < 0)
		return -errno;
	if (free_bind)
		setsockopt(fd, IPPROTO_IP, IP_FREEBIND, &yes, sizeof(yes));
	if (address->socket.ss_family == AF_INET6)
		setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &yes, sizeof(yes));
	setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &buffer, sizeof(buffer));
	setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &buffer, sizeof(buffer));
	/* RFC 9715, 3.1: never fragment answers, regardless of the reported path MTU. */
	if (address->socket.ss_family == AF_INET)
		setsockopt(fd, IPPROTO_IP, IP_MTU_DISCOVER, &whole, sizeof(whole));
	else
		setsockopt(fd, IPPROTO_IPV6, IPV6_MTU_DISCOVER, &whole, sizeof(whole));
	if (bind(fd, (const struct sockaddr *)&address->socket, address->length) < 0) {
		r = -errno;
		close(fd);
		return r;
	}
	return fd;
}

/* The buffers are reused, so that they need not be initialized at each wake-up. */
struct udp_batch {
	struct mmsghdr in[DNSD_BATCH], out[DNSD_BATCH];
	struct iovec in_data[DNSD_BATCH], out_data[DNSD_BATCH];
	struct client clients[DNSD_BATCH];
	uint8_t queries[DNSD_BATCH][DNSD_UDP_MAX];
	uint8_t answers[DNSD_BATCH][DNSD_UDP_MAX];
};

struct udp_batch *udp_batch_new(void)
{
	struct udp_batch *batch = xcalloc(1, sizeof(*batch));

	for (size_t i = 0; i < DNSD_BATCH; i++) {
		batch->in_data[i] = (struct iovec){ batch->queries[i], sizeof(batch->queries[i]) };
		batch->in[i].msg_hdr =
			(struct msghdr){ .msg_name = &batch->clients[i].from.socket,
					 .msg_namelen = sizeof(struct sockaddr_storage),
					 .msg_iov = &batch->in_data[i],
					 .msg_iovlen = 1 };
		batch->out_data[i].iov_base = batch->answers[i];
		batch->out[i].msg_hdr =
			(struct msghdr){ .msg_iov = &batch->out_data[i], .msg_iovlen = 1 };
	}
	return batch;
}

/* An answer is dropped if the socket's buffer is full; the client then retries. */
static void send_batch(struct dnsd *dnsd, int fd, struct udp_batch *batch, unsigned count)
{
	unsigned at = 0;

	while (at < count) {
		int n = sendmmsg(fd, batch->out + at, count - at, MSG_DONTWAIT);

		if (n > 0) {
			at += (unsigned)n;
		} else {
			dnsd->counts.dropped++;
			at++;
		}
	}
}

/* Answers one batch and returns its number of packets, or -1. */
static int read_batch(struct dnsd *dnsd, uint64_t listener, int fd)
{
	struct udp_batch *batch = dnsd->batch;
	int count = recvmmsg(fd, batch->in, DNSD_BATCH, MSG_DONTWAIT, NULL);
	unsigned replies = 0;

	for (int i = 0; i < count; i++) {
		struct client *client = &batch->clients[i];
		struct msghdr *in = &batch->in[i].msg_hdr, *out = &batch->out[replies].msg_hdr;
		size_t size;

		client->listener = listener;
		client->connection = 0;
		client->from.length = in->msg_namelen;
		in->msg_namelen = sizeof(struct sockaddr_storage);
		dnsd->counts.udp++;
		if (!dnsd->listen_ops->query(dnsd, client, batch->queries[i], batch->in[i].msg_len,
					     batch->answers[replies], &size))
			continue;
		batch->out_data[replies].iov_len = size;
		out->msg_name = &client->from.socket;
		out->msg_namelen = client->from.length;
		replies++;
	}
	send_batch(dnsd, fd, batch, replies);
	return count;
}

/* Under load, waking up for every few queries costs as much CPU time as answering them. A short
 * pause lets more queries accumulate. */
static void gather(int count)
{
	const struct timespec pause = { .tv_nsec = DNSD_GATHER_NSEC };

	if (count >= DNSD_GATHER_MIN && count < DNSD_BATCH)
		nanosleep(&pause, NULL);
}

void udp_read(struct dnsd *dnsd, uint64_t listener, int fd)
{
	int count = DNSD_BATCH;

	/* A full batch suggests that more packets are waiting. */
	for (int i = 0; i < DNSD_BATCHES && count == DNSD_BATCH; i++)
		count = read_batch(dnsd, listener, fd);
	gather(count);
}

void udp_send(int fd, const struct address *to, const uint8_t *wire, size_t size)
{
	if (sendto(fd, wire, size, MSG_DONTWAIT, (const struct sockaddr *)&to->socket, to->length) <
	    0)
		log_debug("cannot send an answer over UDP: %s", strerror(errno));
}
