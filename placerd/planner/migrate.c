/* Migrate (pure): plans the move of one service or slot to a machine that the operator names. */
#include "placerd/planner/relocation.h"
#include "placerd/planner/stuck.h"

static bool has_slot(const struct placing *placing, int64_t number)
{
	for (size_t i = 0; i < placing->head->n_slots; i++)
		if (placing->head->slots[i].slot == number)
			return true;
	return false;
}

/* One slot can move with a volume only if no other slot mounts that volume. */
static int check_alone(const struct move *move, const char *to, struct failure *failure)
{
	_cleanup_free_ char *hint = NULL;
	size_t slots = 0;

	for (size_t i = 0; i < move->n_services; i++)
		slots += move->services[i]->head->n_slots;
	if (move->slot < 0 || !move->n_volumes || slots == 1)
		return 0;
	hint = xasprintf("run `ployzctl migrate %s/%s --to %s` to move them all",
			 move->planning->plan->ns, move->services[0]->service->name, to);
	return failure_set(failure, FAILURE_REFUSED, hint,
			   "other slots share a volume with it, and must stay on the same machine");
}

static int migrate(struct placing *placing, const struct relocation *relocation,
		   struct failure *failure)
{
	_cleanup_(move_clear) struct move move = move_of(placing);
	struct host *host = host_find(placing->planning, relocation->to);
	_cleanup_free_ char *why = NULL;
	int r;

	move.slot = relocation->slot;
	if (!host)
		return failure_set(failure, FAILURE_REFUSED,
				   "run `ployzctl machine ls` to list the machines",
				   "that machine is not a member");
	if (!move_changes(&move, relocation->to))
		return 0;
	r = move_check_source(&move, failure);
	if (r >= 0)
		r = check_alone(&move, relocation->to, failure)
			    ?: move_check_written(&move, relocation->to, failure);
	if (r < 0)
		return r;
	if (move_check_target(&move, host, failure) != FILTER_COUNT)
		return -EINVAL;
	why = xasprintf("migration of service %s", relocation->service);
	move_plan(&move, host, why);
	return 0;
}

void migrate_plan(struct planning *planning)
{
	const struct relocation *relocation = planning->input->relocation;
	const char *ns = planning->plan->ns;
	struct placing *placing = plan_placing(planning, relocation->service);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *show =
		xasprintf("run `ployzctl ns show %s` to list its services and slots", ns);
	_cleanup_free_ char *slot = relocation->slot < 0
					    ? xstrdup("")
					    : xasprintf("/%lld", (long long)relocation->slot);
	int r;

	if (!placing)
		r = failure_set(&failure, FAILURE_REFUSED, show, "namespace %s has no service %s",
				ns, relocation->service);
	else if (relocation->slot >= 0 && !has_slot(placing, relocation->slot))
		r = failure_set(&failure, FAILURE_REFUSED, show, "service %s has no slot %lld",
				relocation->service, (long long)relocation->slot);
	else
		r = migrate(placing, relocation, &failure);
	if (r < 0) {
		plan_refuse(planning, NULL, failure.hint, "cannot migrate %s/%s%s to %s: %s", ns,
			    relocation->service, slot,
			    relocation->to ? relocation->to : "no machine", failure.message);
		planning->plan->refusals[planning->plan->n_refusals - 1].complete = true;
	}
	stuck_keep_rest(planning);
}
