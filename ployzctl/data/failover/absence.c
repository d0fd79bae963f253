/* Decides whether the machines of a failover are lost, and the store with them (pure decision). */
#include "ployzctl/data/failover/failover.h"

/* --- the store */

static bool is_named(const struct probed_machine *machine, char *const *names)
{
	return strv_contains(names, machine->machine) || strv_contains(names, machine->name);
}

/* Returns how many stores do not answer, and adds those that the operator has not named. */
static size_t count_silent(const struct quorum_plan *plan, char *const *names, char ***unnamed)
{
	size_t count = 0;

	for (size_t i = 0; i < plan->n_machines; i++) {
		const struct probed_machine *machine = &plan->machines[i];

		if (machine->probe || !quorum_seat(plan->current, machine->machine))
			continue;
		count++;
		if (!is_named(machine, names))
			strv_push(unnamed, xstrdup(machine->machine));
	}
	return count;
}

enum absence_store absence_judge_store(const struct quorum_plan *plan, char *const *names,
				       char ***ret_machines)
{
	size_t silent = 0;

	for (size_t i = 0; i < plan->n_machines; i++)
		if (plan->machines[i].probe && is_named(&plan->machines[i], names)) {
			strv_push(ret_machines, xstrdup(plan->machines[i].machine));
			return ABSENCE_ANSWERS;
		}
	silent = count_silent(plan, names, ret_machines);
	if (2 * silent < plan->current->n_seats || plan->n_streams == STREAMS_COUNT)
		return silent || plan->running ? ABSENCE_SETTLING : ABSENCE_READY;
	return *ret_machines ? ABSENCE_UNNAMED : ABSENCE_RECOVER;
}

bool absence_store_is_settled(const struct quorum_plan *plan, bool usable)
{
	for (size_t i = 0; i < plan->n_machines; i++)
		if (plan->machines[i].probe && plan->machines[i].probe->usable != usable)
			return false;
	return !usable || plan->n_streams == STREAMS_COUNT;
}

/* --- the machines */

bool absence_is_reached(const struct peer_list *list, const char *machine)
{
	for (size_t i = 0; i < list->n_peers; i++)
		if (list->peers[i].reachable && streq(list->peers[i].machine, machine))
			return true;
	return false;
}

const struct member *absence_member(const struct snapshot *snapshot, const char *name)
{
	const struct member *member = snapshot_member(snapshot, name);

	for (size_t i = snapshot->n_members; !member && i-- > 0;)
		if (streq(snapshot->members[i]->name, name))
			member = snapshot->members[i];
	return member;
}

/* Prefers the verdict on a machine that may be reached, because that is the stronger reason to
 * refuse. */
struct liveness absence_judge(const struct witnesses *witnesses, char *const *machines,
			      const char **ret_machine)
{
	struct liveness verdict = { .state = LIVENESS_LOST };

	for (; !liveness_may_be_reached(&verdict) && *machines; machines++) {
		struct liveness liveness = liveness_judge(witnesses, *machines);

		if (liveness.state == LIVENESS_LOST ||
		    !strv_contains(witnesses->members, *machines)) {
			liveness_clear(&liveness);
			continue;
		}
		liveness_clear(&verdict);
		verdict = liveness;
		*ret_machine = *machines;
	}
	return verdict;
}
