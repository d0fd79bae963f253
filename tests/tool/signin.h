/* Signs in at the local bus of `ployzctl dev` with a daemon's credentials. */
#ifndef PLOYZ_TOOL_SIGNIN_H
#define PLOYZ_TOOL_SIGNIN_H

#include <err.h>

#include "lib/ployz.h"

struct signin {
	char *user, *password;
};

/* Opens a connection on the program's one loop, and exits on failure. */
static inline struct bus *signin(const char *credentials)
{
	static const struct config_row rows[] = {
		{ "user", CONFIG_STRING, offsetof(struct signin, user), NULL, NULL, NULL, 0, 0 },
		{ "password", CONFIG_STRING, offsetof(struct signin, password), NULL, NULL, NULL, 0,
		  0 },
		CONFIG_END,
	};
	static struct signin who;
	struct failure failure = FAILURE_INIT;
	struct bus_options options = { .url = "nats://127.0.0.1:4222",
				       .name = "bench",
				       .connect_usec = 30000000 };
	struct bus *bus;
	static sd_event *loop;

	if (!loop && loop_new(&loop) < 0)
		errx(1, "cannot create the event loop");
	if (config_read(rows, &who, credentials, true, &failure) < 0)
		errx(1, "%s", failure.message);
	options.user = who.user;
	options.password = who.password;
	if (bus_open(loop, &options, &bus, &failure) < 0)
		errx(1, "%s", failure.message);
	return bus;
}

#endif
