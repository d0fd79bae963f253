/* Version of a nats-server, from the INFO line that it sends to each client. */
#include <errno.h>
#include <jansson.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/address.h"
#include "lib/bus-private.h"
#include "lib/str.h"

#define NATS_PORT 4222
#define OLDEST_MAJOR 2
#define OLDEST_MINOR 10 /* sync_interval: always */
#define INFO_MAX 4096

int bus_url_split(const char *url, char **ret_host, int64_t *ret_port)
{
	const char *start = strstr(url, "://"), *at;
	_cleanup_free_ char *authority = NULL;

	start = start ? start + 3 : url;
	at = strchr(start, '@');
	if (at)
		start = at + 1;
	authority = xstrndup(start, strcspn(start, "/,"));
	return address_split(authority, NATS_PORT, ret_host, ret_port);
}

/* The connection may still be pending: reading reports its failure. */
static int open_socket(const struct addrinfo *address)
{
	int fd = socket(address->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0), r;

	if (fd < 0)
		return -errno;
	if (connect(fd, address->ai_addr, address->ai_addrlen) < 0 && errno != EINPROGRESS) {
		r = -errno;
		close(fd);
		return r;
	}
	return fd;
}

static int wait_readable(int fd, uint64_t deadline)
{
	struct pollfd p = { .fd = fd, .events = POLLIN };
	uint64_t now = boot_now_usec();
	int r = now < deadline ? poll(&p, 1, (int)((deadline - now) / 1000) + 1) : 0;

	return r > 0 ? 0 : r == 0 ? -ETIMEDOUT : -errno;
}

static int read_line(int fd, uint64_t deadline, char *line, size_t room)
{
	size_t size = 0;

	while (size < room - 1) {
		ssize_t n;
		int r = wait_readable(fd, deadline);

		if (r < 0)
			return r;
		n = recv(fd, line + size, room - 1 - size, 0);
		if (n <= 0)
			return n < 0 ? -errno : -ECONNRESET;
		size += (size_t)n;
		line[size] = '\0';
		if (memchr(line, '\n', size))
			return 0;
	}
	return -EPROTO;
}

int bus_server_version(const char *url, uint64_t timeout_usec, char **ret, char **ret_name)
{
	const struct addrinfo hints = { .ai_socktype = SOCK_STREAM };
	_cleanup_free_ char *host = NULL, *port = NULL;
	uint64_t deadline = boot_now_usec() + timeout_usec;
	_cleanup_(json_decrefp) json_t *info = NULL;
	const char *version, *name;
	struct addrinfo *addresses;
	char line[INFO_MAX];
	int64_t number;
	int fd, r;

	r = bus_url_split(url, &host, &number);
	if (r < 0)
		return r;
	port = xasprintf("%d", (int)number);
	if (getaddrinfo(host, port, &hints, &addresses) != 0)
		return -EADDRNOTAVAIL;
	fd = open_socket(addresses);
	freeaddrinfo(addresses);
	if (fd < 0)
		return fd;
	r = read_line(fd, deadline, line, sizeof(line));
	close(fd);
	if (r < 0)
		return r;
	if (!str_starts(line, "INFO "))
		return -EPROTO;
	info = json_loads(line + 5, JSON_DISABLE_EOF_CHECK, NULL);
	version = json_string_value(json_object_get(info, "version"));
	name = json_string_value(json_object_get(info, "server_name"));
	if (!version)
		return -EPROTO;
	*ret = xstrdup(version);
	/* The name becomes a token of subjects. */
	if (ret_name)
		*ret_name = name && *name && !strpbrk(name, ".*> \t\r\n") ? xstrdup(name) : NULL;
	return 0;
}

bool bus_version_suits(const char *version)
{
	int major, minor;

	if (sscanf(version, "%d.%d", &major, &minor) != 2)
		return false;
	return major > OLDEST_MAJOR || (major == OLDEST_MAJOR && minor >= OLDEST_MINOR);
}
