/* Move (pure): finds the services and volumes that must move together, checks their source and
 * target, and adds them to the plan. */
#include "placerd/planner/relocation.h"

#include "lib/model/rules/move-check.h"

/* Free disk space is compared in coarse steps, so that the executed plan has the target of the
 * previewed one. */
#define DISK_STEP_BYTES (1ull << 30)

static size_t count_slots(const struct placing *placing)
{
	return placing->head ? placing->head->n_slots : 0;
}

static bool share_data(const struct placing *a, const struct placing *b)
{
	for (size_t i = 0; i < a->service->n_mounts; i++)
		for (size_t j = 0; j < b->service->n_mounts; j++)
			if (volume_binds(a->planning, &a->service->mounts[i]) &&
			    streq(a->service->mounts[i].volume, b->service->mounts[j].volume))
				return true;
	return a->path && volume_shared_path(a, b->service);
}

static void add_volume(struct move *move, const struct placing *placing, const char *name)
{
	const struct head_volume *record = volume_home(move->planning, name);

	for (size_t i = 0; i < move->n_volumes; i++)
		if (move->volumes[i] == record)
			return;
	if (record)
		*array_add(move->volumes, move->n_volumes) = record;
	else if (count_slots(placing) && move->planning->input->relocation)
		move->unrecorded = name;
}

static void add_service(struct move *move, struct placing *placing)
{
	const struct service *service = placing->service;

	for (size_t i = 0; i < move->n_services; i++)
		if (move->services[i] == placing)
			return;
	*array_add(move->services, move->n_services) = placing;
	for (size_t i = 0; i < service->n_mounts; i++)
		if (volume_binds(move->planning, &service->mounts[i]))
			add_volume(move, placing, service->mounts[i].volume);
}

struct move move_of(struct placing *placing)
{
	struct planning *planning = placing->planning;
	struct move move = { .planning = planning, .slot = -1 };

	add_service(&move, placing);
	for (size_t i = 0; i < move.n_services; i++)
		for (size_t j = 0; j < planning->n_placings; j++)
			if (share_data(move.services[i], &planning->placings[j]))
				add_service(&move, &planning->placings[j]);
	return move;
}

void move_clear(struct move *move)
{
	free(move->services);
	free(move->volumes);
}

static bool copies_data(const struct move *move, const char *machine)
{
	for (size_t i = 0; i < move->n_volumes; i++)
		if (!streq(move->volumes[i]->machine, machine))
			return true;
	return false;
}

static bool slot_moves(const struct move *move, const struct slot *slot, const char *machine)
{
	return copies_data(move, machine) ||
	       ((move->slot < 0 || slot->slot == move->slot) && !streq(slot->machine, machine));
}

bool move_changes(const struct move *move, const char *machine)
{
	for (size_t i = 0; i < move->n_services; i++)
		for (size_t j = 0; j < count_slots(move->services[i]); j++)
			if (slot_moves(move, &move->services[i]->head->slots[j], machine))
				return true;
	return copies_data(move, machine);
}

/* --- checks */

static int check_service(const struct placing *placing, struct failure *failure)
{
	const char *name = placing->service->name, *shared = volume_shared(placing);
	_cleanup_free_ char *hint = NULL;

	if (placing->service->replicas == REPLICAS_GLOBAL) {
		hint = xasprintf("deploy service %s with a number of `replicas` first, or choose "
				 "its machines with `placement`",
				 name);
		return failure_set(failure, FAILURE_REFUSED, hint,
				   "service %s is global, so each of its slots belongs to its "
				   "machine",
				   name);
	}
	if (!shared)
		return 0;
	if (count_slots(placing) == 1)
		hint = xasprintf("deploy volume %s with the mode colocated first", shared);
	else
		hint = xasprintf("deploy service %s with another `placement`; a slot that moves "
				 "gets the volume of its new machine, which may be empty",
				 name);
	return failure_set(failure, FAILURE_REFUSED, hint,
			   "service %s mounts the shared volume %s, of which each machine has its "
			   "own",
			   name, shared);
}

static int check_source(const struct planning *planning, const struct head_volume *record,
			struct failure *failure)
{
	_cleanup_free_ char *lost = lost_machine(planning, record->machine), *hint = NULL;

	if (lost) {
		hint = hint_lost_volume(planning, record);
		return failure_set(failure, FAILURE_REFUSED, hint, "volume %s cannot be read: %s",
				   record->name, lost);
	}
	if (volume_is_ambiguous(planning, record->name)) {
		hint = xasprintf(
			"find the newest data, and delete the others with `ployzctl volume "
			"rm %s/%s --on MACHINE`",
			planning->plan->ns, record->name);
		return failure_set(failure, FAILURE_REFUSED, hint,
				   "volume %s is on several machines, and no slot shows which is "
				   "current",
				   record->name);
	}
	if (record->uncommitted) {
		hint = xasprintf("deploy a service that mounts it, or run `ployzctl volume rm "
				 "%s/%s`",
				 planning->plan->ns, record->name);
		return failure_set(failure, FAILURE_REFUSED, hint,
				   "volume %s is from deploy %s, which has not committed",
				   record->name, record->uncommitted);
	}
	return 0;
}

int move_check_source(const struct move *move, struct failure *failure)
{
	_cleanup_free_ char *hint = NULL;
	int r = 0;

	for (size_t i = 0; r >= 0 && i < move->n_volumes; i++)
		r = check_source(move->planning, move->volumes[i], failure);
	for (size_t i = 0; r >= 0 && i < move->n_services; i++)
		r = check_service(move->services[i], failure);
	if (r < 0 || !move->unrecorded)
		return r;
	hint = hint_removed_volume(move->planning, move->unrecorded);
	return failure_set(failure, FAILURE_REFUSED, hint, "volume %s has been removed",
			   move->unrecorded);
}

int move_check_written(const struct move *move, const char *to, struct failure *failure)
{
	for (size_t i = 0; i < move->n_services; i++)
		for (size_t j = 0; j < count_slots(move->services[i]); j++) {
			const struct slot *slot = &move->services[i]->head->slots[j];
			_cleanup_free_ char *hint = nullptr;
			_cleanup_free_ char *why = held_written(move->services[i], slot, &hint);

			if (why && slot_moves(move, slot, to) && !streq(slot->machine, to))
				return failure_set(failure, FAILURE_REFUSED, hint, "%s", why);
		}
	return 0;
}

/* Applies the filters to a service whose volumes would be on the machine. */
static enum filter check_filters(const struct placing *placing, const struct host *host, bool fresh,
				 struct failure *failure)
{
	struct placing moved = *placing;
	const char *name = placing->service->name, *id = host->view->member->id, *key;
	_cleanup_free_ char *why = NULL, *hint = NULL;
	enum filter filter;

	moved.with_volumes = true;
	filter = filter_host(&moved, host, fresh, &why);
	if (filter == FILTER_COUNT)
		return filter;
	hint = hint_filter(&moved, host, filter);
	key = filter_placement_key(&placing->service->placement, host->view->member);
	if (filter == FILTER_PLACEMENT || filter == FILTER_ARCH)
		failure_set(failure, FAILURE_REFUSED, hint,
			    "`placement.%s` of service %s forbids machine %s: %s",
			    key ? key : "labels", name, id, why);
	else if (filter > FILTER_ENGINE)
		failure_set(failure, FAILURE_REFUSED, hint, "machine %s cannot take service %s: %s",
			    id, name, why);
	else
		failure_set(failure, FAILURE_REFUSED, hint, "machine %s is not available: %s", id,
			    why);
	return filter;
}

/* Takes the capacity of the service's moving slots from the host, as far as they fit. */
static enum filter take_slots(const struct move *move, const struct placing *placing,
			      struct host *host, struct failure *failure)
{
	enum filter filter = check_filters(placing, host, false, failure);

	for (size_t i = 0; filter == FILTER_COUNT && i < count_slots(placing); i++) {
		if (!slot_moves(move, &placing->head->slots[i], host->view->member->id))
			continue;
		filter = check_filters(placing, host, true, failure);
		host_take(host, move->planning->plan->ns, placing->service);
	}
	return filter;
}

/* The head has at most one record of a volume for each machine. */
static int check_namesakes(const struct move *move, const char *machine, struct failure *failure)
{
	const struct plan *plan = move->planning->plan;

	for (size_t i = 0; i < move->n_volumes; i++) {
		const struct head_volume *record = move->volumes[i];
		bool taken = head_volume(move->planning->input->head, record->name, machine);
		_cleanup_free_ char *hint = NULL;

		for (size_t j = 0; j < plan->n_volumes; j++)
			taken |= streq(plan->volumes[j].name, record->name) &&
				 streq(plan->volumes[j].machine, machine);
		if (!taken || streq(record->machine, machine))
			continue;
		hint = xasprintf("run `ployzctl volume rm %s/%s --on %s` to delete that one",
				 plan->ns, record->name, machine);
		return failure_set(failure, FAILURE_REFUSED, hint,
				   "machine %s has another volume named %s", machine, record->name);
	}
	return 0;
}

enum filter move_check_target(const struct move *move, struct host *host, struct failure *failure)
{
	static const struct service any;
	const struct placing unconstrained = { .planning = move->planning, .service = &any };
	const struct host saved = *host;
	enum filter filter = check_filters(&unconstrained, host, false, failure);

	for (size_t i = 0; filter == FILTER_COUNT && i < move->n_services; i++)
		filter = take_slots(move, move->services[i], host, failure);
	host_restore(host, &saved);
	if (filter != FILTER_COUNT)
		return filter;
	if (check_namesakes(move, host->view->member->id, failure) < 0)
		return FILTER_VOLUME;
	return FILTER_COUNT;
}

/* --- choice and plan */

static bool is_for_data(const struct host *host)
{
	return host->region && host->region->role == REGION_HOME_DATA;
}

static bool has_partial(const struct move *move, const struct host *host)
{
	for (size_t i = 0; i < move->n_volumes; i++)
		if (move_partial(host->view->copies, move->planning->plan->ns,
				 move->volumes[i]->name))
			return true;
	return false;
}

static bool is_better(const struct move *move, const struct host *a, const struct host *b)
{
	uint64_t disk_a = a->view->probe->disk_free / DISK_STEP_BYTES;
	uint64_t disk_b = b->view->probe->disk_free / DISK_STEP_BYTES;

	if (is_for_data(a) != is_for_data(b))
		return is_for_data(a);
	if (has_partial(move, a) != has_partial(move, b))
		return has_partial(move, a);
	return disk_a != disk_b ? disk_a > disk_b : a->instances < b->instances;
}

struct host *move_choose(const struct move *move, struct failure *failure)
{
	struct host *best = NULL;
	enum filter furthest = FILTER_LIFE_CYCLE;

	if (move_check_source(move, failure) < 0 || move_check_written(move, nullptr, failure) < 0)
		return NULL;
	failure_set(failure, FAILURE_REFUSED, NEXT_ADD_MACHINE, "the cluster has no other machine");
	for (size_t i = 0; i < move->planning->n_hosts; i++) {
		struct host *host = &move->planning->hosts[i];
		_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
		enum filter filter;

		if (!move_changes(move, host->view->member->id))
			continue;
		filter = move_check_target(move, host, &why);
		if (filter == FILTER_COUNT && (!best || is_better(move, host, best)))
			best = host;
		if (filter != FILTER_COUNT && filter >= furthest) {
			furthest = filter;
			failure_copy(failure, &why);
		}
	}
	return best;
}

void move_slot(struct placing *placing, const struct slot *slot, struct host *host, const char *why)
{
	const struct service *service = placing->service;

	give_up(placing->planning, service->name, slot);
	slots_start(placing, slot->slot, slot, host, why);
}

static void warn_of_early_writes(const struct placing *placing, const char *to)
{
	const struct service *service = placing->service;

	if (count_slots(placing) && (service->n_publish || service->host_network))
		plan_warn(
			placing->planning, WARNING_PORTS_BEFORE_COMMIT, OBJECT_OF(service->name),
			NEXT_NONE,
			"service %s listens on ports of machine %s before the commit; if the "
			"migration fails, what clients have written there is only in the new copy",
			service->name, to);
}

void move_plan(const struct move *move, struct host *host, const char *why)
{
	const char *to = host->view->member->id;

	for (size_t i = 0; i < move->n_volumes; i++)
		if (!streq(move->volumes[i]->machine, to))
			volume_move(move->planning, move->volumes[i], to);
	for (size_t i = 0; i < move->n_services; i++) {
		struct placing *placing = move->services[i];

		if (copies_data(move, to)) {
			placing->update = UPDATE_STOP_FIRST;
			placing->why_update = "the last changes to its volumes are copied while it "
					      "is stopped";
			warn_of_early_writes(placing, to);
		}
		for (size_t j = 0; j < count_slots(placing); j++) {
			const struct slot *slot = &placing->head->slots[j];

			if (slot_moves(move, slot, to) && !plan_has(placing, slot->slot))
				move_slot(placing, slot, host, why);
		}
	}
}
