/* Tests batches of queries over real loopback sockets; each client must get its own answers. */
#include "dnsd/dnsd.h"

#include <poll.h>
#include <sys/syscall.h>
#include <unistd.h>

#define BLOCKS_GUARDED
#include "tests/lib/blocks.h"

#include "tests/lib/dns.h"
#include "tests/tap.h"

#define QUERIES (DNSD_BATCH * DNSD_BATCHES + 20)

/* Errors of the next calls of sendmmsg(), the last one first; 0: it sends one packet. */
static int failures[2];
static size_t n_failures;

int sendmmsg(int fd, struct mmsghdr *messages, unsigned count, int flags)
{
	if (n_failures) {
		errno = failures[--n_failures];
		if (errno)
			return -1;
		count = 1;
	}
	return (int)syscall(SYS_sendmmsg, fd, messages, count, flags);
}

static int open_client(const char *address, const struct address *to)
{
	int fd, buffer = DNSD_SOCKET_BUFFER;
	struct address from;

	address_parse(address, 1, &from);
	/* At the same place in both families. */
	((struct sockaddr_in *)&from.socket)->sin_port = 0;
	fd = socket(from.socket.ss_family, SOCK_DGRAM, 0);
	/* The default buffer does not hold all answers. */
	setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &buffer, sizeof(buffer));
	if (fd < 0 || bind(fd, (struct sockaddr *)&from.socket, from.length) < 0 ||
	    connect(fd, (const struct sockaddr *)&to->socket, to->length) < 0)
		abort();
	return fd;
}

#define PATIENCE_MS 10000

static bool readable(int fd, int patience_ms)
{
	struct pollfd wanted = { .fd = fd, .events = POLLIN };

	return poll(&wanted, 1, patience_ms) > 0;
}

/* Receives that many queries, and returns the number of wake-ups. */
static int serve(struct dnsd *dnsd, int fd, unsigned queries)
{
	uint64_t until = dnsd->counts.udp + queries;
	int wakeups = 0;

	for (; dnsd->counts.udp < until && readable(fd, PATIENCE_MS); wakeups++)
		udp_read(dnsd, 1, fd);
	return wakeups;
}

/* Reads answers with ids from 0 upwards. Returns 0 if one is wrong or if there are more. */
static unsigned count_answers(int fd, unsigned expected)
{
	uint8_t answer[DNSD_UDP_MAX];
	unsigned count = 0;

	while (readable(fd, count < expected ? PATIENCE_MS : 0)) {
		ssize_t size = recv(fd, answer, sizeof(answer), 0);
		_cleanup_free_ char *text = dns_text(answer, (size_t)MAX2(size, 0));

		if (!streq(text, "NOERROR qr aa ra; localhost. 1 A 127.0.0.1") ||
		    knot_wire_get_id(answer) != count)
			return 0;
		count++;
	}
	return count;
}

static void test_socket(struct dnsd *dnsd, int fd, const char *address, const char *other)
{
	struct address to = { .length = sizeof(to.socket) };
	uint8_t query[2000] = { 0 };
	int clients[2];
	size_t size;

	getsockname(fd, (struct sockaddr *)&to.socket, &to.length);
	clients[0] = open_client(address, &to);
	clients[1] = open_client(other, &to);
	size = dns_query("localhost A", query);
	for (int i = 0; i < QUERIES; i++) {
		knot_wire_set_id(query, (uint16_t)(i / 2));
		if (send(clients[i % 2], query, size, 0) < 0)
			abort();
	}
	ok(serve(dnsd, fd, QUERIES) >= 2, "a wake-up takes a bounded number of queries");
	is_int(count_answers(clients[0], QUERIES / 2), QUERIES / 2, "one client has its answers");
	is_int(count_answers(clients[1], QUERIES / 2), QUERIES / 2, "and so has another");
	is_int((long long)dnsd->counts.udp, QUERIES, "all are counted");
	/* A packet larger than dnsd's advertised size, and bytes that are not a packet. */
	if (send(clients[0], query, sizeof(query), 0) < 0 || send(clients[0], "x", 1, 0) < 0)
		abort();
	serve(dnsd, fd, 2);
	ok(readable(clients[0], PATIENCE_MS) && recv(clients[0], query, sizeof(query), 0) > 0 &&
		   knot_wire_get_rcode(query) == KNOT_RCODE_FORMERR && !readable(clients[0], 0),
	   "a packet that is too large is a format error, one that is too short has no answer");
	size = dns_query("localhost A", query);
	for (uint16_t i = 0; i < 2; i++) {
		knot_wire_set_id(query, i);
		if (send(clients[1], query, size, 0) < 0)
			abort();
	}
	n_failures = 2;
	memcpy(failures, (int[]){ EPERM, 0 }, sizeof(failures));
	serve(dnsd, fd, 2);
	is_int(count_answers(clients[1], 1), 1, "an answer before one that cannot be sent");
	is_int((long long)dnsd->counts.dropped, 2, "which is counted, as is what was no packet");
	is_int(udp_open(&to, false), -EADDRINUSE, "an address in use");
	close(clients[0]);
	close(clients[1]);
}

static int option(int fd, int level, int name)
{
	socklen_t size = sizeof(int);
	int value = -1;

	getsockopt(fd, level, name, &value, &size);
	return value;
}

static void test_options(const char *address, bool ipv6)
{
	int plain = socket(ipv6 ? AF_INET6 : AF_INET, SOCK_DGRAM, 0), udp, tcp;
	struct address any_port;

	address_parse(address, 1, &any_port);
	((struct sockaddr_in *)&any_port.socket)->sin_port = 0;
	udp = udp_open(&any_port, false);
	tcp = tcp_open(&any_port, false);
	if (udp >= 0 && tcp >= 0) {
		ok(option(udp, SOL_SOCKET, SO_RCVBUF) > option(plain, SOL_SOCKET, SO_RCVBUF),
		   "%s: more queries than by default may wait", address);
		ok(option(udp, SOL_SOCKET, SO_SNDBUF) > option(plain, SOL_SOCKET, SO_SNDBUF),
		   "so may answers");
		is_int(ipv6 ? option(udp, IPPROTO_IPV6, IPV6_MTU_DISCOVER)
			    : option(udp, IPPROTO_IP, IP_MTU_DISCOVER),
		       ipv6 ? IPV6_PMTUDISC_PROBE : IP_PMTUDISC_PROBE,
		       "RFC 9715, 3.1: answers are not fragmented");
		ok(option(tcp, SOL_SOCKET, SO_REUSEADDR), "a restart can bind the port for TCP");
		ok(!option(udp, IPPROTO_IP, IP_FREEBIND) && !option(tcp, IPPROTO_IP, IP_FREEBIND),
		   "the address must exist");
		ok(!ipv6 || (option(udp, IPPROTO_IPV6, IPV6_V6ONLY) &&
			     option(tcp, IPPROTO_IPV6, IPV6_V6ONLY)),
		   "no IPv4 on a socket of IPv6");
		close(udp);
		close(tcp);
	} else {
		skip(address, "this machine has no such address");
	}
	close(plain);
}

static void test_family(const char *address, const char *other)
{
	struct dnsd dnsd = { .zone = zone_new(),
			     .loaded = true,
			     .memo = memo_new(),
			     .batch = udp_batch_new(),
			     .listen_ops = &query_listen_ops };
	struct address any_port;
	int fd;

	address_parse(address, 1, &any_port);
	/* At the same place in both families. */
	((struct sockaddr_in *)&any_port.socket)->sin_port = 0;
	fd = udp_open(&any_port, false);
	if (fd >= 0) {
		test_socket(&dnsd, fd, address, other);
		close(fd);
	} else {
		skip(address, "this machine has no such address");
	}
	free(dnsd.batch);
	memo_free(dnsd.memo);
	zone_free(dnsd.zone);
}

int main(void)
{
	struct address nowhere;
	int files;
	long blocks;

	blocks_begin();
	blocks = blocks_live;
	files = files_open();
	test_family("127.0.0.1", "127.0.0.2");
	test_family("::1", "::1");
	address_parse("203.0.113.9", 5300, &nowhere);
	is_int(udp_open(&nowhere, false), -EADDRNOTAVAIL, "an address that is not this machine's");
	is_int(tcp_open(&nowhere, false), -EADDRNOTAVAIL, "nor over TCP");
	int udp = udp_open(&nowhere, true), tcp = tcp_open(&nowhere, true);
	ok(udp >= 0 && tcp >= 0, "one that will exist can be bound");
	close(udp);
	close(tcp);
	test_options("127.0.0.1", false);
	test_options("::1", true);
	is_int(blocks_live - blocks, 0, "no memory is left behind");
	is_int(files_open() - files, 0, "nor any socket");
	return tap_done();
}
