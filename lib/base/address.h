/* Socket addresses and network prefixes, for IPv4 and IPv6. */
#ifndef PLOYZ_ADDRESS_H
#define PLOYZ_ADDRESS_H

#include <netinet/in.h>
#include <sys/socket.h>

#include "lib/base/mem.h"

struct address {
	struct sockaddr_storage socket;
	socklen_t length; /* 0 if no address is set */
};

/* Pass as `default_port` to require a port in the text. The text after the last colon is then the
 * port, even in an IPv6 address without brackets, as in HAProxy's configuration. */
#define ADDRESS_PORT_REQUIRED (-1)

/* Splits HOST, HOST:PORT, [HOST] or [HOST]:PORT without validating the host. The caller frees
 * *ret_host, which has no brackets. Returns 0 or -EINVAL. */
int address_split(const char *text, int default_port, char **ret_host, int64_t *ret_port);
/* Parses a numeric address such as `1.2.3.4`, `1.2.3.4:53`, `::1` or `[::1]:53`. Returns 0 or
 * -EINVAL. */
int address_parse(const char *text, int default_port, struct address *ret);
/* Like address_parse(), but also accepts `*`, `*:PORT` and `:PORT` for all IPv4 addresses. */
int address_parse_listen(const char *text, int default_port, struct address *ret);
/* Binds a socket of `type` and closes it again, to test whether the address is available. Returns
 * the port that was bound, or a negative errno. */
int address_try_bind(const struct address *address, int type);
/* Begins a connection without blocking. Returns the stream socket, or a negative errno. */
int address_connect(const struct address *address);
/* Returns ADDRESS:PORT as a string that the caller frees. */
char *address_format(const struct address *address);
bool address_equal(const struct address *a, const struct address *b);
/* Gets an IPv4 or IPv4-mapped address in host byte order. Returns false for other addresses. */
bool address_ipv4(const struct address *address, uint32_t *ret);
bool address_is_loopback(const struct address *address);
bool address_is_wildcard(const struct address *address);

/* The functions below take a listening address as text, without a port. NULL, `*`, `0.0.0.0` and
 * `::` stand for all addresses. */
bool address_is_any(const char *address);
/* Whether sockets on these addresses conflict if they have the same port. */
bool addresses_overlap(const char *a, const char *b);

/* Returns AF_INET or AF_INET6 for an IP address without a port, otherwise AF_UNSPEC. Accepts
 * NULL. */
int ip_family(const char *text);
/* Returns an IPv4 address in host byte order, or 0 if `text` is NULL or invalid. */
uint32_t ipv4_parse(const char *text);
/* Formats an IPv4 address given in host byte order. The caller frees the result. */
char *ipv4_format(uint32_t address);

/* A network: an address and a prefix length. */
struct prefix {
	int family; /* AF_INET or AF_INET6 */
	int bits;
	unsigned char bytes[sizeof(struct in6_addr)]; /* network byte order; host bits are 0 */
};

/* Parses a network such as `10.101.7.0/24`, or a single address. Returns 0, or -EINVAL if the text
 * is invalid or has host bits set. */
int prefix_parse(const char *text, struct prefix *ret);
/* Like prefix_parse(), but clears host bits, and returns 1 if any were set. */
int prefix_parse_masked(const char *text, struct prefix *ret);
/* Makes a prefix from a binary address and clears its host bits. Returns 0 or -EINVAL. */
int prefix_set(struct prefix *prefix, int family, const void *address, size_t size, int bits);
/* Returns the address of an IPv4 prefix in host byte order. */
uint32_t prefix_ipv4(const struct prefix *prefix);
/* Returns ADDRESS/LENGTH as a string that the caller frees. */
char *prefix_text(const struct prefix *prefix);
bool prefix_equal(const struct prefix *a, const struct prefix *b);
bool prefix_contains(const struct prefix *outer, const struct prefix *inner);
/* Returns the size of an address of this family, or 0 for an unknown family. */
size_t prefix_address_bytes(int family);

#endif
