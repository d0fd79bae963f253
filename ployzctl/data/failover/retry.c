/* Decides whether a failover deploys a namespace again, and without which services (pure decision).
 */
#include "ployzctl/data/failover/failover.h"

#define STALE_PLANS_MAX 3
#define WHY_NO_BACKUP \
	"its backup cannot be read; to use only the copies on the machines, add --no-backup"

void retry_skip_service(struct pairs *skipped, const char *ns, const char *service,
			const char *reason)
{
	_cleanup_free_ char *key = xasprintf("%s/%s", ns, service);

	if (!pairs_get(skipped, key))
		pairs_add(skipped, key, reason);
}

void retry_skip_volume(struct pairs *skipped, const struct restoration *restoration,
		       const char *volume)
{
	const struct manifest *manifest = restoration->manifest;

	for (size_t i = 0; i < manifest->n_services; i++)
		if (service_mounts(&manifest->services[i], volume))
			retry_skip_service(skipped, restoration->ns, manifest->services[i].name,
					   WHY_NO_BACKUP);
}

bool retry_skip_images(struct pairs *skipped, const struct restoration *restoration)
{
	bool skips = false;

	for (char **service = restoration->failover->images; *service; service++)
		if (!pairs_get(&restoration->references, *service)) {
			retry_skip_service(skipped, restoration->ns, *service, WHY_NO_BACKUP);
			skips = true;
		}
	return skips;
}

/* Another attempt can succeed only without a service that has failed, or on the commit that another
 * deploy has made meanwhile. */
bool retry_is_due(int code, bool skips, unsigned *stale_plans)
{
	return skips || (code == EXIT_STALE && ++*stale_plans <= STALE_PLANS_MAX);
}
