/* Checks the version of a running nats-server or of the installed program. */
#include <errno.h>
#include <jansson.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/address.h"
#include "lib/base/file.h"
#include "lib/base/program.h"
#include "lib/base/str.h"
#include "lib/bus/bus-private.h"
#include "lib/model/cluster/nats-version.h"

#define NATS_PORT 4222
#define INFO_MAX 4096
#define INSTALL_HINT                                                   \
	"install nats-server " NATS_VERSION_SEATS                      \
	" or newer (Debian 13's package runs on Debian 12 too; `make " \
	"demo` installs it)"

DEFINE_CLEANUP(struct addrinfo, freeaddrinfo);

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

static int wait_readable(int fd, uint64_t deadline)
{
	struct pollfd p = { .fd = fd, .events = POLLIN };
	uint64_t now = boot_now_usec();
	int r = now < deadline ? poll(&p, 1, (int)((deadline - now) / 1000) + 1) : 0;

	if (r < 0 && errno == EINTR)
		return wait_readable(fd, deadline);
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
	_cleanup_(freeaddrinfop) struct addrinfo *addresses = NULL;
	struct address address = { 0 };
	char line[INFO_MAX];
	int64_t number;
	_cleanup_close_ int fd = -1;
	int r;

	r = bus_url_split(url, &host, &number);
	if (r < 0)
		return r;
	port = xasprintf("%d", (int)number);
	if (getaddrinfo(host, port, &hints, &addresses) != 0)
		return -EADDRNOTAVAIL;
	address.length = addresses->ai_addrlen;
	memcpy(&address.socket, addresses->ai_addr, address.length);
	/* A failure to connect shows up in the first read. */
	fd = address_connect(&address);
	if (fd < 0)
		return fd;
	r = read_line(fd, deadline, line, sizeof(line));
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
	/* The name is used as a subject token. */
	if (ret_name)
		*ret_name = name && *name && !strpbrk(name, ".*> \t\r\n") ? xstrdup(name) : NULL;
	return 0;
}

int bus_version_check(const char *server, const char *version, enum failure_code code,
		      struct failure *failure)
{
	int major, minor;

	if (sscanf(version, "%d.%d", &major, &minor) == 2 &&
	    strverscmp(version, NATS_OLDEST_SERIES) >= 0)
		return 0;
	failure_set(failure, code, INSTALL_HINT,
		    "cannot use %s: version %s is too old and may lose acknowledged writes", server,
		    version);
	return -EPROTONOSUPPORT;
}

int bus_program_version(const char *program, char version[static BUS_VERSION_MAX],
			struct failure *failure)
{
	char text[INFO_MAX] = "";
	int r = program_output(program, "--version", text, sizeof(text));
	const char *found = strstr(text, ": v"); /* as in `nats-server: v2.10.27` */

	if (r > 0 || r == -ETIMEDOUT)
		return failure_set(failure, FAILURE_FAILED, INSTALL_HINT,
				   "cannot determine the version of %s: `--version` %s", program,
				   r > 0 ? "failed" : "timed out");
	if (r == -ENOENT)
		failure_set(failure, FAILURE_FAILED, INSTALL_HINT,
			    "cannot run %s: it is not installed", program);
	else if (r < 0)
		failure_set(failure, FAILURE_FAILED, INSTALL_HINT, "cannot run %s: %s", program,
			    strerror(-r));
	else if (found)
		sscanf(found, ": v%63s", version);
	return r;
}

int bus_program_check(const char *program, struct failure *failure)
{
	char version[BUS_VERSION_MAX] = "unknown";
	int r = bus_program_version(program, version, failure);

	return r < 0 ? r : bus_version_check(program, version, FAILURE_FAILED, failure);
}
