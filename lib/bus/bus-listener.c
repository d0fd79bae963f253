/* Finds the owner of the socket that listens on the bus's port, so that a password is never sent to
 * another program that has taken the port. */
#include <arpa/inet.h>
#include <nats/nats.h>
#include <pwd.h>
#include <stdio.h>
#include <unistd.h>

#include "lib/base/file.h"
#include "lib/base/log.h"
#include "lib/base/str.h"
#include "lib/bus/bus-private.h"

#define RESERVED_PORTS 1024 /* only privileged programs can listen on lower ports */
#define LISTENING 0x0A
#define POLL_USEC 50000u /* poll interval while the server is down */

/* Addresses are in the kernel's byte order, as 8 or 32 hexadecimal digits. */
static bool accepts_loopback(const char *address)
{
	size_t n = strlen(address);

	if (n == 8)
		return streq(address, "00000000") || streq(address + 6, "7F");
	return n == 32 && (streq(address, "00000000000000000000000000000000") ||
			   streq(address, "00000000000000000000000001000000") ||
			   (str_starts(address, "0000000000000000FFFF0000") &&
			    accepts_loopback(address + 24)));
}

int bus_listener_parse(const char *line, unsigned port, uid_t *ret_uid)
{
	char address[33];
	unsigned at, state, uid;

	if (sscanf(line, " %*d: %32[0-9A-F]:%X %*[0-9A-F]:%*X %X %*X:%*X %*X:%*X %*X %u", address,
		   &at, &state, &uid) != 4)
		return 0;
	if (state != LISTENING)
		return -ENOENT;
	if (at != port || !accepts_loopback(address))
		return 0;
	*ret_uid = uid;
	return 1;
}

void bus_listener_init(struct bus_listener *listener, const char *url, const char *service)
{
	_cleanup_free_ char *host = NULL;
	const struct passwd *server = getpwnam(service);
	int64_t number;

	*listener = (struct bus_listener){ .trusted = { geteuid(), geteuid() } };
	if (server)
		listener->trusted[1] = server->pw_uid;
	if (bus_url_split(url, &host, &number) < 0)
		return;
	/* Root may connect to a `ployzctl dev` server run by any user. */
	if (geteuid() == 0 && number >= RESERVED_PORTS)
		return;
	if (streq(host, "localhost") || streq(host, "::1") || str_starts(host, "127."))
		listener->port = (unsigned)number;
}

/* The kernel lists listening sockets first, so the scan can stop at the first socket that is not
 * listening. */
static enum bus_listens find_in(const struct bus_listener *listener, const char *table,
				uid_t *ret_uid)
{
	enum bus_listens found = BUS_LISTENS_NONE;
	_cleanup_(fclosep) FILE *file = fopen(table, "re");
	_cleanup_free_ char *line = NULL;
	size_t room = 0;
	int r = 0;

	while (file && r != -ENOENT && found != BUS_LISTENS_UNTRUSTED &&
	       getline(&line, &room, file) > 0) {
		uid_t uid;

		r = bus_listener_parse(line, listener->port, &uid);
		if (r <= 0)
			continue;
		found = BUS_LISTENS_SERVER;
		if (uid == 0 || uid == listener->trusted[0] || uid == listener->trusted[1])
			continue;
		found = BUS_LISTENS_UNTRUSTED;
		*ret_uid = uid;
	}
	return found;
}

enum bus_listens bus_listener_find(const struct bus_listener *listener, uid_t *ret_uid)
{
	enum bus_listens found = find_in(listener, "/proc/self/net/tcp", ret_uid);
	enum bus_listens found6 = BUS_LISTENS_NONE;

	if (found != BUS_LISTENS_UNTRUSTED)
		found6 = find_in(listener, "/proc/self/net/tcp6", ret_uid);
	return MAX2(found, found6);
}

char *bus_listener_refusal(const char *url, uid_t uid)
{
	const struct passwd *user = getpwuid(uid);
	_cleanup_free_ char *number = xasprintf("%u", (unsigned)uid);

	return xasprintf("cannot use the bus at %s: the port is in use by another program, "
			 "running as user %s",
			 url, user ? user->pw_name : number);
}

int64_t bus_listener_await(natsConnection *native, _unused_ int attempts, void *userdata)
{
	const struct bus_listener *listener = userdata;
	enum bus_listens found;
	bool reported = false;
	uid_t uid;

	do {
		usleep(POLL_USEC);
		found = bus_listener_find(listener, &uid);
		if (found == BUS_LISTENS_UNTRUSTED && !reported) {
			log_error("cannot reconnect to the bus: another program, running as user "
				  "%u, is using port %u; stop that program",
				  (unsigned)uid, listener->port);
			reported = true;
		}
	} while (found != BUS_LISTENS_SERVER && !natsConnection_IsClosed(native));
	return 0;
}
