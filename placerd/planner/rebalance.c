/* Rebalance (pure): spreads the slots again that have no volume and are not bound to their
 * machine, with few moves.
 *
 * It first changes only the number of slots of each service on each machine, one step at a time,
 * while a step improves the spread. Then it moves the difference, so no slot moves in vain. */
#include "placerd/planner/choose.h"
#include "placerd/planner/relocation.h"
#include "placerd/planner/stuck.h"

#include "lib/model/rules/bound.h"
#include "lib/model/rules/outside.h"

/* The slots of one service on one machine. */
struct share {
	int slots;   /* after the steps so far */
	int movable; /* those of `slots` whose instance runs or is planned */
	int change;  /* arrivals minus departures */
	bool unfit;  /* the service should not be on the machine */
	bool near;   /* its region has the volumes of the dependencies */
};
struct balance {
	struct placing *placing;
	struct share *shares; /* one for each host */
};

/* What a step improves, most important first. A step is taken if its first gain other than 0 is
 * positive. */
enum gain {
	GAIN_FIT,
	GAIN_FIRST,
	GAIN_ROLE,
	GAIN_ZONE,
	GAIN_MACHINE,
	GAIN_NEAR,
	GAIN_LOAD,
	GAIN_COUNT
};
struct step {
	size_t from, to; /* indexes of hosts */
	int gains[GAIN_COUNT];
};

/* A new instance would repeat the work of a service that has finished, or lack the data in its
 * image's VOLUME. */
static bool may_move(const struct planning *planning, const struct slot *slot)
{
	_cleanup_free_ char *down = slot_down(planning, slot);
	const struct instance *seen =
		down ? NULL : host_instance(host_find(planning, slot->machine), slot->instance);

	return seen && (!seen->finished || seen->job) && !seen->image_data.count;
}

static struct share *shares_make(struct placing *placing)
{
	const struct planning *planning = placing->planning;
	struct share *shares = xcalloc(planning->n_hosts + 1, sizeof(*shares));

	for (size_t i = 0; i < placing->head->n_slots; i++) {
		const struct slot *slot = &placing->head->slots[i];
		const struct host *host = host_find(planning, slot->machine);

		if (!host)
			continue;
		shares[host - planning->hosts].slots++;
		shares[host - planning->hosts].movable += may_move(planning, slot);
	}
	for (size_t i = 0; i < planning->n_hosts; i++) {
		shares[i].near = choose_is_near_data(placing, &planning->hosts[i]);
		shares[i].unfit =
			filter_host(placing, &planning->hosts[i], false, NULL) != FILTER_COUNT;
	}
	return shares;
}

static void count_zones(const struct balance *balance)
{
	const struct planning *planning = balance->placing->planning;

	for (size_t i = 0; i < planning->n_hosts; i++)
		planning->hosts[i].in_zone = 0;
	for (size_t i = 0; i < planning->n_hosts; i++)
		planning->hosts[planning->hosts[i].zone].in_zone +=
			(size_t)balance->shares[i].slots;
}

static int is_for_compute(const struct host *host)
{
	return host->region && host->region->role == REGION_COMPUTE;
}

/* Moving one slot from a count of `a` to a count of `b` evens them out if a - b - 1 is positive. */
static struct step step_of(const struct balance *balance, size_t from, size_t to)
{
	const struct host *hosts = balance->placing->planning->hosts;
	const struct host *a = &hosts[from], *b = &hosts[to];
	struct step step = { .from = from, .to = to };

	step.gains[GAIN_FIT] = balance->shares[from].unfit;
	/* The change in the number of machines that have a replica. */
	step.gains[GAIN_FIRST] =
		(balance->shares[to].slots == 0) - (balance->shares[from].slots == 1);
	if (balance->placing->service->placement.spread == SPREAD_ZONE && a->zone != b->zone)
		step.gains[GAIN_ZONE] =
			(int)hosts[a->zone].in_zone - (int)hosts[b->zone].in_zone - 1;
	step.gains[GAIN_MACHINE] = balance->shares[from].slots - balance->shares[to].slots - 1;
	step.gains[GAIN_ROLE] = is_for_compute(b) - is_for_compute(a);
	step.gains[GAIN_NEAR] = balance->shares[to].near - balance->shares[from].near;
	step.gains[GAIN_LOAD] = (int)a->instances - (int)b->instances - 1;
	return step;
}

/* Compares the first `n_gains` gains. */
static bool is_better(const struct step *a, const struct step *b, size_t n_gains)
{
	for (size_t i = 0; i < n_gains; i++)
		if (a->gains[i] != b->gains[i])
			return a->gains[i] > b->gains[i];
	return false;
}

static void step_take(struct balance *balance, const struct step *step)
{
	const struct placing *placing = balance->placing;
	struct host *hosts = placing->planning->hosts;
	struct share *from = &balance->shares[step->from], *to = &balance->shares[step->to];

	/* A committed instance holds its resources until the clean-up. */
	if (from->change > 0)
		host_release(&hosts[step->from], placing->service);
	else
		hosts[step->from].instances--;
	if (to->change >= 0)
		host_take(&hosts[step->to], placing->planning->plan->ns, placing->service);
	else
		hosts[step->to].instances++;
	*from = (struct share){ from->slots - 1, from->movable - 1, from->change - 1, from->unfit,
				from->near };
	*to = (struct share){ to->slots + 1, to->movable + 1, to->change + 1, to->unfit, to->near };
}

/* Returns the best step that improves the first `n_gains` gains. If there is none, the result is
 * all zero. */
static struct step best_step(const struct balance *balance, size_t n_gains)
{
	static const struct step none;
	const struct planning *planning = balance->placing->planning;
	struct step best = none;

	count_zones(balance);
	for (size_t to = 0; to < planning->n_hosts; to++) {
		struct step next = best;

		for (size_t from = 0; from < planning->n_hosts; from++) {
			struct step step;

			if (from == to || !balance->shares[from].movable)
				continue;
			step = step_of(balance, from, to);
			if (is_better(&step, &none, n_gains) && is_better(&step, &next, GAIN_COUNT))
				next = step;
		}
		if (is_better(&next, &best, GAIN_COUNT) &&
		    filter_host(balance->placing, &planning->hosts[to],
				balance->shares[to].change >= 0, NULL) == FILTER_COUNT)
			best = next;
	}
	return best;
}

/* Takes that step. Returns false if there is none. */
static bool improve(struct balance *balance, size_t n_gains)
{
	const struct step best = best_step(balance, n_gains);

	if (best.from == best.to)
		return false;
	step_take(balance, &best);
	return true;
}

/* Services take turns, so that a new machine does not get all its work from the first one. */
static void improve_all(struct balance *balances, size_t count, size_t n_gains)
{
	for (bool improved = true; improved;) {
		improved = false;
		for (size_t i = 0; i < count; i++)
			improved |= improve(&balances[i], n_gains);
	}
}

/* Moves the slots with the highest numbers. */
static void move_difference(struct balance *balance)
{
	struct placing *placing = balance->placing;
	struct planning *planning = placing->planning;
	size_t to = 0;

	for (size_t i = placing->head->n_slots; i-- > 0;) {
		const struct slot *slot = &placing->head->slots[i];
		struct share *from = NULL;

		if (!may_move(planning, slot) || plan_has(placing, slot->slot))
			continue;
		from = &balance->shares[host_find(planning, slot->machine) - planning->hosts];
		if (from->change >= 0)
			continue;
		while (balance->shares[to].change <= 0)
			to++;
		from->change++;
		balance->shares[to].change--;
		move_slot(placing, slot, &planning->hosts[to],
			  from->unfit ? "its machine is not eligible" : "spread over machines");
	}
}

/* Starts the missing slots, unless one would get an empty exclusive or colocated volume. */
static void complete_global(struct placing *placing)
{
	_cleanup_(move_clear) struct move move = move_of(placing);

	for (size_t i = 0; i < placing->head->n_slots; i++)
		stuck_keep_one(placing, &placing->head->slots[i]);
	if (!move.unrecorded)
		slots_place_global(placing);
}

/* Names the command that moves a bound service, if a machine with less work could take it. */
static void warn_bound(struct placing *placing)
{
	const struct planning *planning = placing->planning;
	_cleanup_free_ struct share *shares = shares_make(placing);
	const struct step step = best_step(&(struct balance){ placing, shares }, GAIN_COUNT);
	_cleanup_free_ char *bond = service_bond(placing->service);
	const bool has_data = outside_host_path(placing->service);

	for (size_t i = 0; step.from != step.to && i < placing->head->n_slots; i++) {
		const struct slot *slot = &placing->head->slots[i];

		if (host_find(planning, slot->machine) != &planning->hosts[step.from])
			continue;
		plan_warn(placing->planning, WARNING_SLOT_STAYS,
			  OBJECT_OF(placing->service->name, NUMBER_TEXT(slot->slot)),
			  next_step_new("to move it, %srun `ployzctl migrate %s/%s/%lld --to %s%s`",
					has_data ? "copy its host paths, then " : "",
					planning->plan->ns, placing->service->name,
					(long long)slot->slot,
					planning->hosts[step.to].view->member->id,
					has_data ? " --leave-paths" : ""),
			  "slot %lld of service %s stays on machine %s, because it uses %s",
			  (long long)slot->slot, placing->service->name, slot->machine, bond);
		return;
	}
}

void rebalance_plan(struct planning *planning)
{
	_cleanup_free_ struct balance *balances = NULL;
	size_t count = 0;

	for (size_t i = 0; i < planning->n_placings; i++) {
		struct placing *placing = &planning->placings[i];

		if (placing->service->replicas == REPLICAS_GLOBAL)
			complete_global(placing);
		else if (service_has_volume(placing->service) || planning->input->relocation->heal)
			continue;
		else if (service_stays_bound(placing->service) || placing->path)
			warn_bound(placing);
		else
			*array_add(balances, count) =
				(struct balance){ placing, shares_make(placing) };
	}
	/* The moves that the spread of a service requires may already even out the load. */
	improve_all(balances, count, GAIN_LOAD);
	improve_all(balances, count, GAIN_COUNT);
	for (size_t i = 0; i < count; i++) {
		move_difference(&balances[i]);
		free(balances[i].shares);
	}
	stuck_keep_rest(planning);
}
