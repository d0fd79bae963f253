/* Tests the parsers of socket addresses and prefixes, and the bind test. */
#include <errno.h>
#include <unistd.h>

#include "lib/base/address.h"
#include "lib/base/str.h"
#include "tests/tap.h"

#define REQUIRED ADDRESS_PORT_REQUIRED

/* NULL: the text is refused. */
static const struct {
	const char *text;
	int default_port;
	const char *split, *parsed, *listen;
} addresses[] = {
	{ "192.0.2.1:80", REQUIRED, "192.0.2.1 80", "192.0.2.1:80", "192.0.2.1:80" },
	{ "192.0.2.1", 53, "192.0.2.1 53", "192.0.2.1:53", "192.0.2.1:53" },
	{ "192.0.2.1", REQUIRED, NULL, NULL, NULL },
	{ "[::1]:80", 53, "::1 80", "[::1]:80", "[::1]:80" },
	{ "[::1]", 53, "::1 53", "[::1]:53", "[::1]:53" },
	{ "[::1]", REQUIRED, NULL, NULL, NULL },
	{ "::1:80", 53, "::1:80 53", "[::0.1.0.128]:53", "[::0.1.0.128]:53" },
	{ "::1:80", REQUIRED, "::1 80", "[::1]:80", "[::1]:80" },
	{ "*", 80, "* 80", NULL, "0.0.0.0:80" },
	{ "*:81", 80, "* 81", NULL, "0.0.0.0:81" },
	{ ":81", 80, " 81", NULL, "0.0.0.0:81" },
	{ "", 80, " 80", NULL, NULL },
	{ "host.test:1", 80, "host.test 1", NULL, NULL },
	{ "192.0.2.1:0", 80, NULL, NULL, NULL },
	{ "192.0.2.1:65536", 80, NULL, NULL, NULL },
	{ "192.0.2.1:", 80, NULL, NULL, NULL },
	{ "[::1", 80, NULL, NULL, NULL },
	{ "[::1]80", 80, NULL, NULL, NULL },
	{ "[]:80", 80, NULL, NULL, NULL },
};

static const struct {
	const char *text;
	int masked, family; /* the results of prefix_parse_masked() and ip_family() */
	const char *canonical;
} prefixes[] = {
	{ "10.1.2.0/24", 0, AF_UNSPEC, "10.1.2.0/24" },
	{ "10.1.2.3/23", 1, AF_UNSPEC, "10.1.2.0/23" },
	{ "10.1.2.3", 0, AF_INET, "10.1.2.3/32" },
	{ "fd00::1", 0, AF_INET6, "fd00::1/128" },
	{ "fd00::1/8", 1, AF_UNSPEC, "fd00::/8" },
	{ "10.1.2.0/33", -EINVAL, AF_UNSPEC, NULL },
	{ "10.1.2.0/", -EINVAL, AF_UNSPEC, NULL },
	{ "10.1.2", -EINVAL, AF_UNSPEC, NULL },
};

static void test_address(size_t i)
{
	_cleanup_free_ char *host = NULL, *split = NULL, *parsed = NULL, *listen = NULL;
	const char *text = addresses[i].text;
	struct address address;
	int64_t port;

	if (address_split(text, addresses[i].default_port, &host, &port) == 0)
		split = xasprintf("%s %d", host, (int)port);
	if (address_parse(text, addresses[i].default_port, &address) == 0)
		parsed = address_format(&address);
	if (address_parse_listen(text, addresses[i].default_port, &address) == 0)
		listen = address_format(&address);
	is(split, addresses[i].split, text);
	is(parsed, addresses[i].parsed, "  as an address");
	is(listen, addresses[i].listen, "  as a listening address");
}

static void test_prefix(size_t i)
{
	struct prefix prefix;
	int r = prefix_parse_masked(prefixes[i].text, &prefix);
	_cleanup_free_ char *canonical = r >= 0 ? prefix_text(&prefix) : NULL;

	is_int(r, prefixes[i].masked, prefixes[i].text);
	is(canonical, prefixes[i].canonical, "  its canonical form");
	is_int(prefix_parse(prefixes[i].text, &prefix), r ? -EINVAL : 0, "  parsed strictly");
	is_int(ip_family(prefixes[i].text), prefixes[i].family, "  its family as an address");
}

static void test_bind(void)
{
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	struct address address;

	address_parse("127.0.0.1", 0, &address);
	ok(address_try_bind(&address, SOCK_STREAM) > 0, "port 0 yields a free port");
	ok(bind(fd, (struct sockaddr *)&address.socket, address.length) == 0 &&
		   listen(fd, 1) == 0 &&
		   getsockname(fd, (struct sockaddr *)&address.socket, &address.length) == 0,
	   "another socket listens");
	is_int(address_try_bind(&address, SOCK_STREAM), -EADDRINUSE, "its port is in use");
	close(fd);
}

int main(void)
{
	_cleanup_free_ char *text = ipv4_format(0xc0000201);

	for (size_t i = 0; i < ARRAY_SIZE(addresses); i++)
		test_address(i);
	for (size_t i = 0; i < ARRAY_SIZE(prefixes); i++)
		test_prefix(i);
	test_bind();
	is(text, "192.0.2.1", "an IPv4 address is formatted");
	ok(ipv4_parse(text) == 0xc0000201 && !ipv4_parse("::1") && !ipv4_parse(NULL), "and parsed");
	return tap_done();
}
