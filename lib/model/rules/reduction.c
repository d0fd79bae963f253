/* Reduces the reservations and the replicas of a restored service that does not fit (pure). */
#include "lib/model/rules/reduction.h"

#include <string.h>

#include "lib/base/mem.h"
#include "lib/base/str.h"

#define SERVICES_PATH "services."

const struct service *reduction_subject(const struct manifest *manifest,
					const struct plan_refusal *refusal, const char **ret_key)
{
	_cleanup_free_ char *name = NULL;
	const char *rest = NULL;

	if (!refusal->path || !str_starts(refusal->path, SERVICES_PATH))
		return NULL;
	rest = refusal->path + strlen(SERVICES_PATH);
	name = xstrndup(rest, strcspn(rest, "."));
	*ret_key = rest + strlen(name);
	return manifest_service(manifest, name);
}

static bool drop_replicas(struct reduction *reduction, const struct service *service,
			  const struct plan *plan)
{
	int64_t placed = 0;

	for (size_t i = 0; i < plan->n_slots; i++)
		placed += plan->slots[i].action != SLOT_REMOVE &&
			  streq(plan->slots[i].service, service->name);
	if (!placed || placed >= (reduction->replicas ?: service->replicas))
		return false;
	reduction->replicas = placed;
	return true;
}

/* Tries each reservation alone before both. */
static bool drop_reservations(struct reduction *reduction, const struct service *service,
			      unsigned needed)
{
	const unsigned all = (service->resources.cpus > 0 ? RESERVES_CPUS : 0u) |
			     (service->resources.memory ? RESERVES_MEMORY : 0u);

	for (unsigned next = reduction->dropped + 1; next <= all; next++)
		if ((next & all) == next && (next & needed) == needed) {
			reduction->dropped = next;
			return true;
		}
	return false;
}

bool reduction_widen(struct reduction *reduction, const struct service *service, const char *key,
		     const struct plan *plan)
{
	if (streq(key, ".publish"))
		return drop_replicas(reduction, service, plan);
	if (streq(key, ".resources.cpus"))
		return drop_reservations(reduction, service, RESERVES_CPUS);
	if (streq(key, ".resources.memory"))
		return drop_reservations(reduction, service, RESERVES_MEMORY);
	/* The refusal of an unchanged slot that would stay on a lost machine names no key. */
	return !*key && drop_reservations(reduction, service, 0);
}

void reduction_apply(const struct reduction *reduction, struct service *service, char ***notes)
{
	struct resources *resources = &service->resources;

	if (reduction->dropped & RESERVES_MEMORY) {
		_cleanup_free_ char *size = size_human(resources->memory);

		strv_push(notes, xasprintf("service %s no longer reserves %s of memory, and keeps "
					   "its limit: the machines have too little",
					   service->name, size));
		resources->memory_limit = MAX2(resources->memory_limit, resources->memory);
		resources->memory = 0;
	}
	if (reduction->dropped & RESERVES_CPUS) {
		strv_push(notes, xasprintf("service %s no longer reserves %g CPUs, and keeps its "
					   "limit: the machines have too few",
					   service->name, resources->cpus));
		resources->cpu_limit = MAX2(resources->cpu_limit, resources->cpus);
		resources->cpus = 0;
	}
	if (reduction->replicas) {
		strv_push(notes, xasprintf("service %s gets %lld of its %lld replicas: each needs "
					   "the ports of a machine",
					   service->name, (long long)reduction->replicas,
					   (long long)service->replicas));
		service->replicas = reduction->replicas;
	}
}
