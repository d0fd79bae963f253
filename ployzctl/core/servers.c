/* Checks the versions of the servers that the systemd units run. */
#include <unistd.h>

#include "lib/base/program.h"
#include "lib/model/cluster/nats-version.h"
#include "ployzctl/core/core.h"

#define HAPROXY_OLDEST "2.6"
#define HAPROXY_HINT "install HAProxy " HAPROXY_OLDEST " or newer (`apt-get install haproxy`)"

/* Returns the program that a unit runs under this name, or a path that does not exist. */
static char *path_of(const char *name)
{
	_cleanup_(strv_freep) char **directories = strv_split(UNITS_PATH, ":");

	for (char **directory = directories; *directory; directory++) {
		_cleanup_free_ char *path = xasprintf("%s/%s", *directory, name);

		if (access(path, F_OK) == 0)
			return steal(path);
	}
	return xasprintf("/usr/sbin/%s", name);
}

int servers_check_haproxy(struct failure *failure)
{
	static const char marker[] = "Proxy version ";
	_cleanup_free_ char *path = path_of("haproxy");
	char text[256] = "", *version;
	int r = program_output(path, "-v", text, sizeof(text));

	if (r < 0)
		return failure_set(failure, FAILURE_REFUSED, HAPROXY_HINT, "cannot run haproxy: %s",
				   r == -ENOENT ? "it is not installed" : strerror(-r));
	version = strstr(text, marker);
	if (r > 0 || !version)
		return failure_set(failure, FAILURE_REFUSED, HAPROXY_HINT,
				   "cannot determine the version of %s: `-v` prints none", path);
	version += strlen(marker);
	version[strcspn(version, " -\n")] = '\0';
	if (strverscmp(version, HAPROXY_OLDEST) < 0)
		return failure_set(failure, FAILURE_REFUSED, HAPROXY_HINT,
				   "cannot use %s: version %s is too old for the gateway", path,
				   version);
	return 0;
}

int servers_check_nats(struct failure *failure)
{
	_cleanup_free_ char *path = path_of("nats-server");
	char version[BUS_VERSION_MAX] = "unknown";
	int r = bus_program_version(path, version, failure);

	if (r >= 0)
		r = bus_version_check(path, version, FAILURE_FAILED, failure);
	if (r < 0 || nats_changes_seats(version))
		return r;
	return failure_set(failure, FAILURE_REFUSED,
			   "install nats-server " NATS_VERSION_SEATS " or newer",
			   "cannot use %s: version %s cannot replace a machine that runs the store",
			   path, version);
}
