/* Parses, formats and compares socket addresses and network prefixes. */
#include "lib/base/address.h"

#include <arpa/inet.h>
#include <errno.h>
#include <net/if.h>
#include <netdb.h>

#include "lib/base/file.h"
#include "lib/base/str.h"

/* Accepts a scope, which is the name or index of an interface: `fe80::1%eth0`. */
static bool parse_ipv6(char *host, struct sockaddr_in6 *ret)
{
	char *scope = strchr(host, '%');
	int64_t index;

	if (scope)
		*scope++ = '\0';
	if (inet_pton(AF_INET6, host, &ret->sin6_addr) != 1)
		return false;
	ret->sin6_family = AF_INET6;
	if (scope)
		ret->sin6_scope_id = int_parse(scope, 1, INT32_MAX, &index) == 0
					     ? (uint32_t)index
					     : if_nametoindex(scope);
	return !scope || ret->sin6_scope_id;
}

int address_split(const char *text, int default_port, char **ret_host, int64_t *ret_port)
{
	const char *end = strrchr(text, ':'), *rest = end;
	int64_t port = default_port;

	if (*text == '[') {
		end = strchr(++text, ']');
		if (!end || end == text || (end[1] && end[1] != ':'))
			return -EINVAL;
		rest = end + 1;
	} else if (!end || (default_port != ADDRESS_PORT_REQUIRED && end != strchr(text, ':'))) {
		rest = end = strchr(text, '\0');
	}
	if (*rest ? int_parse(rest + 1, 1, UINT16_MAX, &port) < 0 : port == ADDRESS_PORT_REQUIRED)
		return -EINVAL;
	*ret_host = xstrndup(text, (size_t)(end - text));
	*ret_port = port;
	return 0;
}

static int parse(const char *text, int default_port, bool wildcard, struct address *ret)
{
	struct sockaddr_in *v4 = (struct sockaddr_in *)&ret->socket;
	struct sockaddr_in6 *v6 = (struct sockaddr_in6 *)&ret->socket;
	_cleanup_free_ char *host = NULL;
	int64_t port;

	if (!*text || address_split(text, default_port, &host, &port) < 0)
		return -EINVAL;
	memset(ret, 0, sizeof(*ret));
	if ((wildcard && (!*host || streq(host, "*"))) ||
	    inet_pton(AF_INET, host, &v4->sin_addr) == 1) {
		v4->sin_family = AF_INET;
		v4->sin_port = htons((uint16_t)port);
		ret->length = sizeof(*v4);
	} else if (parse_ipv6(host, v6)) {
		v6->sin6_port = htons((uint16_t)port);
		ret->length = sizeof(*v6);
	} else {
		return -EINVAL;
	}
	return 0;
}

int address_parse(const char *text, int default_port, struct address *ret)
{
	return parse(text, default_port, false, ret);
}

int address_parse_listen(const char *text, int default_port, struct address *ret)
{
	return parse(text, default_port, true, ret);
}

int address_try_bind(const struct address *address, int type)
{
	_cleanup_close_ int fd = socket(address->socket.ss_family, type | SOCK_CLOEXEC, 0);
	int stream = type == SOCK_STREAM;
	struct sockaddr_in6 bound = { 0 }; /* the port has the same offset in both families */
	socklen_t size = sizeof(bound);

	if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &stream, sizeof(stream)) < 0 ||
	    bind(fd, (const struct sockaddr *)&address->socket, address->length) < 0 ||
	    (stream && listen(fd, 1) < 0) || getsockname(fd, (struct sockaddr *)&bound, &size) < 0)
		return -errno;
	return ntohs(bound.sin6_port);
}

int address_connect(const struct address *address)
{
	_cleanup_close_ int fd =
		socket(address->socket.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	if (fd < 0 ||
	    (connect(fd, (const struct sockaddr *)&address->socket, address->length) < 0 &&
	     errno != EINPROGRESS))
		return -errno;
	return fd_steal(&fd);
}

char *address_format(const struct address *address)
{
	char host[INET6_ADDRSTRLEN] = "", service[8] = "";

	getnameinfo((const struct sockaddr *)&address->socket, address->length, host, sizeof(host),
		    service, sizeof(service), NI_NUMERICHOST | NI_NUMERICSERV);
	return xasprintf(address->socket.ss_family == AF_INET6 ? "[%s]:%s" : "%s:%s", host,
			 service);
}

bool address_equal(const struct address *a, const struct address *b)
{
	return a->length == b->length && memcmp(&a->socket, &b->socket, a->length) == 0;
}

bool address_ipv4(const struct address *address, uint32_t *ret)
{
	const struct sockaddr_in *v4 = (const struct sockaddr_in *)&address->socket;
	const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)&address->socket;

	if (address->socket.ss_family == AF_INET)
		*ret = ntohl(v4->sin_addr.s_addr);
	else if (address->socket.ss_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&v6->sin6_addr))
		*ret = ntohl(v6->sin6_addr.s6_addr32[3]);
	else
		return false;
	return true;
}

bool address_is_loopback(const struct address *address)
{
	const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)&address->socket;
	uint32_t ipv4;

	if (address_ipv4(address, &ipv4))
		return ipv4 >> 24 == 127;
	return address->socket.ss_family == AF_INET6 && IN6_IS_ADDR_LOOPBACK(&v6->sin6_addr);
}

bool address_is_wildcard(const struct address *address)
{
	const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)&address->socket;
	uint32_t ipv4;

	if (address_ipv4(address, &ipv4))
		return ipv4 == 0;
	return address->socket.ss_family == AF_INET6 && IN6_IS_ADDR_UNSPECIFIED(&v6->sin6_addr);
}

/* --- addresses without a port */

int ip_family(const char *text)
{
	struct prefix prefix;

	return text && !strchr(text, '/') && prefix_parse(text, &prefix) == 0 ? prefix.family
									      : AF_UNSPEC;
}

uint32_t ipv4_parse(const char *text)
{
	struct in_addr in;

	return text && inet_pton(AF_INET, text, &in) == 1 ? ntohl(in.s_addr) : 0;
}

char *ipv4_format(uint32_t address)
{
	return xasprintf("%u.%u.%u.%u", address >> 24, address >> 16 & 255, address >> 8 & 255,
			 address & 255);
}

/* --- prefixes */

size_t prefix_address_bytes(int family)
{
	return family == AF_INET    ? sizeof(struct in_addr)
	       : family == AF_INET6 ? sizeof(struct in6_addr)
				    : 0;
}

int prefix_set(struct prefix *prefix, int family, const void *address, size_t size, int bits)
{
	size_t bytes = prefix_address_bytes(family);

	if (!bytes || size != bytes || bits < 0 || (size_t)bits > bytes * 8)
		return -EINVAL;
	*prefix = (struct prefix){ .family = family, .bits = bits };
	memcpy(prefix->bytes, address, bytes);
	for (size_t i = 0; i < bytes; i++) {
		int kept = MIN2(MAX2(bits - (int)i * 8, 0), 8);

		prefix->bytes[i] &= (unsigned char)(0xff00 >> kept);
	}
	return 0;
}

int prefix_parse_masked(const char *text, struct prefix *ret)
{
	const char *slash = strchrnul(text, '/');
	_cleanup_free_ char *host = xstrndup(text, (size_t)(slash - text));
	unsigned char address[sizeof(struct in6_addr)];
	int family = strchr(host, ':') ? AF_INET6 : AF_INET;
	size_t bytes = prefix_address_bytes(family);
	int64_t bits = (int64_t)bytes * 8;

	if ((*slash && int_parse(slash + 1, 0, bits, &bits) < 0) ||
	    inet_pton(family, host, address) != 1 ||
	    prefix_set(ret, family, address, bytes, (int)bits) < 0)
		return -EINVAL;
	return memcmp(ret->bytes, address, bytes) != 0;
}

int prefix_parse(const char *text, struct prefix *ret)
{
	return prefix_parse_masked(text, ret) == 0 ? 0 : -EINVAL;
}

uint32_t prefix_ipv4(const struct prefix *prefix)
{
	uint32_t address;

	memcpy(&address, prefix->bytes, sizeof(address));
	return ntohl(address);
}

char *prefix_text(const struct prefix *prefix)
{
	char host[INET6_ADDRSTRLEN];

	return xasprintf("%s/%d", inet_ntop(prefix->family, prefix->bytes, host, sizeof(host)),
			 prefix->bits);
}

bool prefix_contains(const struct prefix *outer, const struct prefix *inner)
{
	struct prefix widened;

	return outer->bits <= inner->bits &&
	       prefix_set(&widened, inner->family, inner->bytes,
			  prefix_address_bytes(inner->family), outer->bits) == 0 &&
	       prefix_equal(outer, &widened);
}

bool prefix_equal(const struct prefix *a, const struct prefix *b)
{
	return a->family == b->family && a->bits == b->bits &&
	       memcmp(a->bytes, b->bytes, sizeof(a->bytes)) == 0;
}

/* --- listening addresses */

bool address_is_any(const char *address)
{
	static const char *const names[] = { "", "*", "0.0.0.0", "::", "[::]" };

	if (!address)
		return true;
	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (streq(address, names[i]))
			return true;
	return false;
}

/* Skips the brackets of an IPv6 address and returns the length of the text between them. */
static size_t bare(const char **address)
{
	size_t length = strlen(*address);

	if (length < 2 || (*address)[0] != '[' || (*address)[length - 1] != ']')
		return length;
	(*address)++;
	return length - 2;
}

bool addresses_overlap(const char *a, const char *b)
{
	size_t length;

	if (address_is_any(a) || address_is_any(b))
		return true;
	length = bare(&a);
	return length == bare(&b) && strncmp(a, b, length) == 0;
}
