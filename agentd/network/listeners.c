/* Listeners: reads from /proc which TCP ports are in use, or belong to programs other than the
 * gateway. */
#include "agentd/network/network.h"

#include <netinet/tcp.h>
#include <pwd.h>
#include <stdio.h>
#include <unistd.h>

#define GATEWAY_USER "ployz-gateway"

/* The kernel lists the listening sockets first. If `gateway` is NULL, those of all users count. */
static int read_table(const char *path, const uid_t *gateway, struct listeners *listeners)
{
	_cleanup_(fclosep) FILE *file = fopen(path, "re");
	_cleanup_free_ char *line = NULL;
	size_t room = 0;

	if (!file)
		return -errno;
	while (getline(&line, &room, file) > 0) {
		_cleanup_(strv_freep) char **words = strv_split(line, " ");
		const char *port = strv_count(words) > 7 ? strchr(words[1], ':') : NULL;
		uint16_t number;
		uid_t uid;

		if (!port)
			continue;
		if (strtoul(words[3], NULL, 16) != TCP_LISTEN)
			break;
		number = (uint16_t)strtoul(port + 1, NULL, 16);
		uid = (uid_t)strtoul(words[7], NULL, 10);
		/* `ployzctl dev` runs the gateway as agentd's own user. */
		if (!gateway || (uid != *gateway && uid != geteuid()))
			listeners->bits[number / 8] |= (uint8_t)(1u << number % 8);
	}
	return 0;
}

static struct listeners *read_tables(const uid_t *gateway)
{
	struct listeners *listeners = xcalloc(1, sizeof(*listeners));
	int r = read_table("/proc/self/net/tcp", gateway, listeners);
	int r6 = read_table("/proc/self/net/tcp6", gateway, listeners);

	if (r < 0 || (r6 < 0 && r6 != -ENOENT)) {
		log_errno(LOG_WARNING, r < 0 ? r : r6,
			  "cannot list the listening sockets; containers cannot reach this "
			  "machine's tcp routes");
		memset(listeners->bits, UINT8_MAX, sizeof(listeners->bits));
	}
	return listeners;
}

struct listeners *listeners_foreign(void)
{
	const struct passwd *user = getpwnam(GATEWAY_USER);
	const uid_t gateway = user ? user->pw_uid : geteuid();

	return read_tables(&gateway);
}

struct listeners *listeners_all(void)
{
	return read_tables(NULL);
}

bool listeners_has(const struct listeners *listeners, int64_t port)
{
	return listeners->bits[port / 8] & 1u << port % 8;
}
