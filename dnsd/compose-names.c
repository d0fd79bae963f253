/* Compose names (pure): recognises the names that Compose and its engine give to a container.
 *
 * A project's name is compared in the form that it has as a namespace, so `my_shop` is `my-shop`.
 */
#include "dnsd/zone.h"

#include <strings.h>

#include "lib/model/manifest/compose-name.h"
#include "lib/model/rules/hostname.h"

/* Whether the text up to `end` names one of the namespace's projects. */
static bool is_project(const struct zone_namespace *ns, const char *text, const char *end)
{
	_cleanup_free_ char *written = xstrndup(text, (size_t)(end - text));
	_cleanup_free_ char *name = name_from_compose(written);

	return *written && !strchr(written, '.') && strv_contains(ns->projects, name);
}

static bool is_network(const struct zone_namespace *ns, const char *text)
{
	for (char **network = ns->networks; network && *network; network++)
		if (strcasecmp(*network, text) == 0)
			return true;
	for (const char *end = text; (end = strchr(end, '_')); end++)
		if (is_project(ns, text, end))
			return true;
	return false;
}

bool compose_names_cut_network(const struct zone_namespace *ns, char *text)
{
	for (char *dot = text; (dot = strchr(dot, '.')); dot++)
		if (is_network(ns, dot + 1)) {
			*dot = '\0';
			return true;
		}
	return false;
}

/* `written` is the service's key in the Compose file. */
static const char *find_service(const struct zone_namespace *ns, bool candidate,
				const char *written)
{
	_cleanup_free_ char *name = name_from_compose(written);
	const struct zone_service *service = zone_service(ns, name);

	if (!service && candidate)
		service = zone_candidate(ns, name);
	return service ? service->name : NULL;
}

const char *compose_names_replica(const struct zone_namespace *ns, bool candidate, const char *text,
				  int64_t *ret_slot)
{
	const char *last = strrchr(text, '-');
	int64_t number = 0;

	if (!last || last[1] == '0' || int_parse(last + 1, 1, INT32_MAX, &number) < 0)
		return NULL;
	for (const char *end = strchr(text, '-'); end + 1 < last; end = strchr(end + 1, '-')) {
		_cleanup_free_ char *written = xstrndup(end + 1, (size_t)(last - end - 1));
		const char *service =
			is_project(ns, text, end) ? find_service(ns, candidate, written) : NULL;

		if (service) {
			*ret_slot = number - 1;
			return service;
		}
	}
	return NULL;
}

/* The instances of a slot with data share their host name. Those of earlier deploys come last,
 * because the facts of a lost machine still show them as ready. */
static int rank(const struct zone_host *host, bool candidate)
{
	return (host->role != ZONE_OTHER) * 4 + !zone_host_has_ended(host) * 2 +
	       ((host->role == ZONE_CANDIDATE) == candidate);
}

const struct zone_host *compose_names_host(const struct zone_namespace *ns, bool candidate,
					   const char *text)
{
	const struct zone_host *best = NULL, *host;

	if (!hostname_is_valid(text))
		return NULL;
	LIST_FOREACH (host, &ns->hosts, in_namespace)
		if (streq(host->name, text) &&
		    (!best || rank(host, candidate) > rank(best, candidate)))
			best = host;
	return best;
}
