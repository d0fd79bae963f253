/* Orders: keeps each start request on disk, with its secrets sealed, until the instance is removed,
 * so that agentd can restart the instance without the bus. */
#include "agentd/instance/instance.h"
#include "agentd/agentd.h"

#include <errno.h>
#include <unistd.h>

#define SUFFIX ".json"
/* A bus payload is at most 8 MB. */
#define ORDER_MAX_BYTES (8 * 1024 * 1024)

static char *path_of(const struct agentd *agentd, const char *instance)
{
	return xasprintf("%s/orders/%s" SUFFIX, agentd->config->daemon.state, instance);
}

int order_save(const struct agentd *agentd, const struct agent_start *order)
{
	_cleanup_free_ char *directory = xasprintf("%s/orders", agentd->config->daemon.state);
	_cleanup_free_ char *path = path_of(agentd, order->instance);
	_cleanup_free_ char *text = codec_print(&agent_start_schema, order);
	int r = directory_make(directory, 0700);

	return r < 0 ? r : file_write_atomic(path, text, strlen(text), 0600);
}

struct agent_start *order_load(const struct agentd *agentd, const char *instance)
{
	_cleanup_free_ char *path = path_of(agentd, instance), *text = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	void *order = NULL;
	size_t size = 0;
	int r = file_read(path, ORDER_MAX_BYTES, &text, &size);

	if (r < 0 && r != -ENOENT)
		log_errno(LOG_WARNING, r, "cannot read %s", path);
	else if (r >= 0 &&
		 codec_parse(&agent_start_schema, text, size, CODEC_LENIENT, &order, &failure) < 0)
		log_warning("cannot decode %s: %s%s%s", path, failure.path ? failure.path : "",
			    failure.path ? ": " : "", failure.message);
	return order;
}

void order_remove(const struct agentd *agentd, const char *instance)
{
	_cleanup_free_ char *path = path_of(agentd, instance);

	unlink(path);
}

char **orders_list(const struct agentd *agentd)
{
	_cleanup_free_ char *directory = xasprintf("%s/orders", agentd->config->daemon.state);
	_cleanup_(closedirp) DIR *stream = opendir(directory);
	const struct dirent *entry;
	char **instances = NULL;

	while (stream && (entry = readdir(stream))) {
		size_t length = strlen(entry->d_name), suffix = strlen(SUFFIX);

		if (length > suffix && streq(entry->d_name + length - suffix, SUFFIX))
			strv_push(&instances, xstrndup(entry->d_name, length - suffix));
	}
	return instances;
}
