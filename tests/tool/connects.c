/* connects: opens many TCP connections, and exits with 1 as soon as one fails.
 *
 *   connects serve ADDRESS:PORT    accepts connections and closes them
 *   connects COUNT ADDRESS:PORT    connects COUNT times in sequence */
#include <errno.h>
#include <netinet/tcp.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/tool/target.h"

static void fail(const char *what)
{
	fprintf(stderr, "connects: %s: %s\n", what, strerror(errno));
	exit(1);
}

static int serve(const struct sockaddr_in *at)
{
	int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1, connection;

	setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
	if (bind(listener, (const struct sockaddr *)at, sizeof(*at)) < 0 ||
	    listen(listener, 4096) < 0)
		fail("listen");
	while ((connection = accept(listener, NULL, NULL)) >= 0 || errno == EINTR ||
	       errno == ECONNABORTED)
		if (connection >= 0)
			close(connection);
	fail("accept");
	return 1;
}

/* Closes with a reset, so that no local port stays in TIME_WAIT. */
static void connect_once(const struct sockaddr_in *to)
{
	const struct linger reset = { .l_onoff = 1 };
	int connection = socket(AF_INET, SOCK_STREAM, 0);

	if (connect(connection, (const struct sockaddr *)to, sizeof(*to)) < 0)
		fail("connect");
	setsockopt(connection, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
	close(connection);
}

int main(int argc, char **argv)
{
	struct sockaddr_in target;
	long count = argc == 3 ? strtol(argv[1], NULL, 10) : 0;
	bool serves = argc == 3 && strcmp(argv[1], "serve") == 0;

	if ((!serves && count <= 0) || !target_parse(argv[2], &target)) {
		fputs("usage: connects serve|COUNT ADDRESS:PORT\n", stderr);
		return 2;
	}
	if (serves)
		return serve(&target);
	for (long i = 0; i < count; i++)
		connect_once(&target);
	return 0;
}
