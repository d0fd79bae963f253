/* The `await` phase: waits for the replaced instances that are still stopping, if their volume
 * moves, so that the pause does not include that wait. A restore ends them in PHASE_SEAL. */
#include "leased/phases/phases.h"

#include "leased/rollout/restoring.h"
#include "lib/model/rules/mounts.h"

enum phase_result phase_await_poll(struct rollout *r)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	enum phase_result result = removal_poll(r->removal, &failure);

	if (result == PHASE_LOST)
		return rollout_lose(r, &failure);
	if (result == PHASE_FAILED)
		return rollout_failf(r, FAILURE_FAILED, NEXT_SERVICE, "%s", failure.message);
	if (result == PHASE_DONE)
		removal_free(steal(r->removal));
	return result;
}

/* Returns a volume (borrowed) of the instance whose copy the commit replaces, or NULL. */
static const char *moved_volume(const struct rollout *r, const struct leftover *left)
{
	const struct service *service = manifest_service(r->manifest, left->service);

	for (size_t i = 0; i < r->plan->n_volumes; i++) {
		const struct plan_volume *volume = &r->plan->volumes[i];

		if (streq(volume->from, left->machine) &&
		    (strv_contains(left->writes, volume->name) ||
		     (service && service_mounts(service, volume->name))))
			return volume->name;
	}
	return NULL;
}

enum phase_result phase_await_start(struct rollout *r)
{
	if (restoring_applies(r))
		return PHASE_DONE;
	r->removal = removal_new(r);
	for (size_t i = 0; r->manifest && r->n_moves && i < r->n_leftovers; i++) {
		const struct leftover *left = &r->leftovers[i];
		const char *volume = left->retiring ? moved_volume(r, left) : NULL;

		if (volume)
			removal_await(r->removal, left, volume);
	}
	return phase_await_poll(r);
}
