/* Asks the supervisor to restart a nats-server. */
#include "meshd/nats/nats.h"
#include "meshd/meshd.h"

#include <sys/statvfs.h>

#include "lib/daemon/disk.h"

/* The supervisor (ployz-restart@.path or `ployzctl dev`) watches the directory. */
int servers_request_restart(const struct meshd_config *config, const char *name)
{
	_cleanup_free_ char *directory = xasprintf("%s/" SERVERS_RESTART, config->daemon.run);
	_cleanup_free_ char *path = xasprintf("%s/%s", directory, name);
	int r = directory_make(directory, 0755);

	return r < 0 ? r : file_write_atomic(path, "", 0, 0644);
}

int servers_restart(const struct meshd_config *config, const char *name)
{
	int r = servers_request_restart(config, name);

	return r < 0 ? log_errno(LOG_ERR, r, "cannot request the restart of ployz-%s", name) : 0;
}
