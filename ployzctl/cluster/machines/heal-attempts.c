/* Chooses the services of each deploy by which `heal` repairs a namespace (pure decision).
 *
 * A deploy commits all its services or none. A service that fails is therefore deferred, until only
 * such services are left. The last deploy takes these together, and gives them their full time. */
#include "ployzctl/cluster/machines/drain.h"

/* A plan also replaces, on their own machines, the services that follow a moved one. */
static bool moves(const struct plan_slot *row)
{
	return row->action == SLOT_START || row->from;
}

static char **pending_services(const struct plan *plan, char *const *done, char *const *deferred)
{
	char **names = NULL;

	for (size_t i = 0; i < plan->n_slots; i++) {
		const char *name = plan->slots[i].service;

		if (moves(&plan->slots[i]) && !strv_contains(done, name) &&
		    !strv_contains(deferred, name))
			strv_push_unique(&names, xstrdup(name));
	}
	return names;
}

char **heal_attempts_select(struct heal_attempts *attempts, const struct plan *plan)
{
	_cleanup_(strv_freep) char **all = pending_services(plan, attempts->done, NULL);
	_cleanup_(strv_freep) char **next =
		pending_services(plan, attempts->done, attempts->deferred);

	/* A deferred service may have needed one that has been healed since. */
	if (!next && attempts->progressed) {
		strv_free(steal(attempts->deferred));
		attempts->progressed = false;
		next = strv_copy(all);
	}
	strv_free(steal(attempts->selected));
	if (!next || strv_count(all) == 1)
		return NULL;
	if (attempts->singly)
		strv_push(&attempts->selected, xstrdup(next[0]));
	else
		attempts->selected = steal(next);
	return attempts->selected;
}

bool heal_attempts_repeat(struct heal_attempts *attempts, const struct deploy *record)
{
	_cleanup_(strv_freep) char **selected = steal(attempts->selected);

	if (!selected)
		return false;
	if (record->phase == DEPLOY_DONE || record->phase == DEPLOY_CLEANUP_PENDING) {
		for (char **name = selected; *name; name++)
			strv_push(&attempts->done, xstrdup(*name));
		attempts->progressed = true;
		return attempts->deferred || attempts->singly;
	}
	if (strv_contains(selected, record->failed_service)) {
		strv_push(&attempts->deferred, xstrdup(record->failed_service));
		return true;
	}
	/* A refusal names no service. Any other failure may be an operator's cancellation. */
	if (!record->failure || record->failure->code != FAILURE_REFUSED)
		return false;
	if (!selected[1])
		strv_push(&attempts->deferred, xstrdup(selected[0]));
	attempts->singly = true;
	return true;
}

void heal_attempts_clear(struct heal_attempts *attempts)
{
	strv_free(attempts->selected);
	strv_free(attempts->deferred);
	strv_free(attempts->done);
}
