/* Reloads and restarts the nats-servers at meshd's request, as the systemd path units do on an
 * installed system. */
#include <signal.h>
#include <sys/inotify.h>

#include "ployzctl/dev/dev.h"

static const struct {
	const char *file, *child;
	int signal; /* after SIGTERM the supervisor restarts the server */
} requests[] = {
	{ "nats.conf", "bus", SIGHUP },
	{ "store.conf", "store", SIGHUP },
	{ "nats", "bus", SIGTERM },
	{ "store", "store", SIGTERM },
};

static int on_file(_unused_ sd_event_source *source, const struct inotify_event *event,
		   void *userdata)
{
	struct dev *dev = userdata;

	/* The password may be new. */
	if (event->len && streq(event->name, "nats.conf"))
		dev->on_bus_config(dev);
	for (size_t i = 0; event->len && dev->supervise && i < ARRAY_SIZE(requests); i++)
		if (streq(event->name, requests[i].file))
			supervise_signal(dev->supervise, requests[i].child, requests[i].signal);
	return 0;
}

int dev_servers_watch(struct dev *dev, void (*on_bus_config)(struct dev *dev))
{
	_cleanup_free_ char *restart = xasprintf("%s/restart", dev->run);
	_cleanup_free_ char *store = xasprintf("%s/store", dev->run);
	const char *const directories[] = { dev->run, restart, store };
	int r = directory_make(restart, 0755);

	dev->on_bus_config = on_bus_config;
	if (r >= 0)
		r = directory_make(store, 0700);
	/* Watch for IN_MOVED_TO, because the files are written under a temporary name and then
	 * renamed. */
	for (size_t i = 0; r >= 0 && i < ARRAY_SIZE(directories); i++)
		r = sd_event_add_inotify(dev->loop, &dev->requests[i], directories[i], IN_MOVED_TO,
					 on_file, dev);
	return r;
}
