/* Chooses the nats-server of a development cluster. */
#include <unistd.h>

#include "lib/model/cluster/nats-version.h"
#include "ployzctl/dev/dev.h"

#define CONFIGURATION_MAX 65536
#define SETTING "\nnats-server = "

/* Whether $PATH leads to another server than the distribution's. */
static bool is_own_choice(const char *found)
{
	_cleanup_free_ char *resolved = found ? realpath(found, NULL) : NULL;

	return found && !streq(resolved, "/usr/sbin/nats-server");
}

char *nats_choice_default(const char *programs)
{
	_cleanup_free_ char *fetched = xasprintf("%s/../nats/nats-server", programs);
	_cleanup_free_ char *found = programs_find("nats-server");

	if (access(NATS_DIRECTORY "/nats-server", X_OK) == 0)
		return xstrdup(NATS_DIRECTORY "/nats-server");
	if (found && !is_own_choice(found) && access(fetched, X_OK) == 0)
		return steal(fetched);
	return steal(found);
}

/* Returns the server of the directory's last run, or NULL. All machines of a lab follow its first
 * one, also a machine that is new. */
static char *read_last(const struct dev *dev)
{
	_cleanup_free_ char *path =
		xasprintf("%s%s/etc/ployz.conf", dev->dir, dev->config.inside ? "/../m1" : "");
	_cleanup_free_ char *text = NULL;
	const char *value = NULL;

	if (file_read(path, CONFIGURATION_MAX, &text, NULL) < 0)
		return NULL;
	value = strstr(text, SETTING);
	if (!value)
		return NULL;
	value += strlen(SETTING);
	return xstrndup(value, strcspn(value, "\n"));
}

void nats_choice_keep_series(struct dev *dev)
{
	_cleanup_free_ char *found = programs_find("nats-server"), *last = read_last(dev);
	char last_version[BUS_VERSION_MAX] = "", version[BUS_VERSION_MAX] = "";

	if (!last || is_own_choice(found) || streq(last, dev->nats_server) ||
	    bus_program_version(last, last_version, NULL) < 0 ||
	    bus_program_version(dev->nats_server, version, NULL) < 0 ||
	    nats_same_series(last_version, version))
		return;
	dev_print(dev, "keeping nats-server %s; to change to %s, put %.*s first in $PATH",
		  last_version, version, (int)(strrchr(dev->nats_server, '/') - dev->nats_server),
		  dev->nats_server);
	free(dev->nats_server);
	dev->nats_server = steal(last);
}
