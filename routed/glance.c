/* Glance: a poll whose cost does not grow with the number of services. Only routed changes which
 * servers and map entries HAProxy has, so a glance reads only which process runs, and the
 * connections that routed waits for. */
#include "routed/routed.h"

/* For more backends, one command for all of them is cheaper. */
#define GLANCED_MAX 32

static void add_awaited(const struct routed *routed, char ***backends)
{
	for (size_t i = 0; i < routed->drained_waiters.count; i++) {
		const struct drained_request *request =
			bus_call_request(routed->drained_waiters.items[i].call);

		for (char **instance = request->instances; instance && *instance; instance++)
			for (char **backend = map_get(&routed->actual.backends_of, *instance);
			     backend && *backend; backend++)
				strv_push_unique(backends, xstrdup(*backend));
	}
}

bool glance_suffices(const struct routed *routed)
{
	return routed->known && routed->loaded && !routed->sent && !routed->reload_error &&
	       !routed->routes_waiters.count && boot_now_usec() - routed->read_usec < READ_USEC;
}

char **glance_commands(struct routed *routed)
{
	char **commands = NULL;

	strv_free(routed->glanced);
	routed->glanced = strv_copy(routed->diff.closing);
	add_awaited(routed, &routed->glanced);
	if (strv_count(routed->glanced) > GLANCED_MAX)
		return NULL;
	strv_push(&commands, xstrdup("show info"));
	for (char **backend = routed->glanced; backend && *backend; backend++)
		strv_push(&commands, xasprintf("show stat %s 4 -1", *backend));
	return commands;
}

bool glance_take(struct routed *routed, char *const *replies)
{
	_cleanup_(actual_clear) struct actual process = { 0 };
	struct actual *actual = &routed->actual;
	const size_t count = strv_count(routed->glanced);

	if (actual_read_info(&process, replies[0]) < 0 || process.pid != actual->pid ||
	    process.stopping || process.uptime_s < actual->uptime_s)
		return false;
	for (size_t i = 0; i < actual->n_servers; i++) {
		actual->servers[i].changed_s += process.uptime_s - actual->uptime_s;
		if (actual->servers[i].connections &&
		    strv_contains(routed->glanced, actual->servers[i].backend))
			actual->servers[i].connections = 0;
	}
	actual->uptime_s = process.uptime_s;
	for (size_t i = 0; i < count; i++)
		if (actual_read_connections(actual, replies[1 + i]) < 0)
			return false;
	return true;
}

bool glance_has_counted(const struct routed *routed, char *const *instances)
{
	if (boot_now_usec() - routed->read_usec <= POLL_USEC)
		return true;
	for (; instances && *instances; instances++)
		for (char **backend = map_get(&routed->actual.backends_of, *instances);
		     backend && *backend; backend++)
			if (!strv_contains(routed->glanced, *backend))
				return false;
	return true;
}

static bool retries_port(const struct routed *routed)
{
	return routed->listen_errors.count || routed->http_error || routed->ipv6_error ||
	       routed->keys.offers.https_error;
}

bool glance_leaves_work(struct routed *routed)
{
	return routed->diff.closing || routed->applied.version != routed->version ||
	       routed->files_error || retries_port(routed) || routed->keys.error ||
	       keys_are_outdated(&routed->keys) || map_get(&routed->actual.map, KEY_UNREADY) ||
	       diff_changes_settings(routed->table, &routed->actual);
}
