/* Chooses the machine of each restored volume, and adapts the manifest (pure).
 *
 * Each attempt starts from the original manifest, so it keeps only the changes that it needs. */
#include "lib/model/rules/restore-placement.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/mem.h"
#include "lib/base/str.h"
#include "lib/model/problem/next.h"
#include "lib/model/rules/move-check.h"
#include "lib/model/rules/reduction.h"
#include "lib/model/rules/restore-data.h"

enum stage {
	STAGE_STRICT,	/* each machine is tried with the services as they are */
	STAGE_RELAXED,	/* each is tried with reductions */
	STAGE_EXHAUSTED /* the best one gives the reason for the refusal */
};
/* Volumes that services join need one machine. */
struct group {
	char **volumes;
	struct restore_data *sources; /* of those that are restored */
	size_t n_sources;
	enum stage stage;
	size_t choice, n_candidates;
};
struct fitting {
	const struct restore_placement_input *input;
	struct restore_placement *result;
	struct group *groups;
	size_t n_groups;
	struct reduction *reductions; /* one for each service */
};

bool restore_placement_starts_empty(const struct plan_volume *volume)
{
	return volume->fill && volume->fill->temporary &&
	       streq(volume->fill->snapshot, RESTORATION_EMPTY);
}

bool restore_placement_is_usable(const struct copy_holder *machine)
{
	return machine->listed && machine->member->life_cycle == MACHINE_ACTIVE;
}

char **restore_placement_group(const struct manifest *manifest, const char *volume)
{
	char **group = NULL;

	for (size_t i = 0; !group && i < manifest->n_services; i++)
		if (service_mounts(&manifest->services[i], volume))
			group = copy_ranking_group(manifest, &manifest->services[i]);
	strv_push_unique(&group, xstrdup(volume));
	return group;
}

static bool is_whole(const struct restore_placement_input *input)
{
	return !input->volume && !input->chosen;
}

static bool mounts_group(const struct service *service, const struct group *group)
{
	for (char **volume = group->volumes; *volume; volume++)
		if (service_mounts(service, *volume))
			return true;
	return false;
}

/* --- the groups */

static int add_group(struct fitting *fitting, const char *volume, struct failure *failure)
{
	struct group *group = NULL;
	int r = 0;

	for (size_t i = 0; i < fitting->n_groups; i++)
		if (strv_contains(fitting->groups[i].volumes, volume))
			return 0;
	group = array_add(fitting->groups, fitting->n_groups);
	group->volumes = restore_placement_group(fitting->input->manifest, volume);
	for (char **name = group->volumes; r >= 0 && *name; name++) {
		struct restore_data source;

		r = restore_data_choose(fitting->input, *name, &source, failure);
		if (r > 0)
			*array_add(group->sources, group->n_sources) = source;
	}
	return MIN2(r, 0);
}

static int64_t bytes_of(const struct group *group)
{
	int64_t bytes = 0;

	for (size_t i = 0; i < group->n_sources; i++)
		bytes += group->sources[i].data.bytes;
	return bytes;
}

static int largest_first(const void *a, const void *b)
{
	const struct group *x = a, *y = b;

	if (bytes_of(x) != bytes_of(y))
		return bytes_of(x) > bytes_of(y) ? -1 : 1;
	return strcmp(x->volumes[0], y->volumes[0]);
}

static int find_groups(struct fitting *fitting, struct failure *failure)
{
	const struct restore_placement_input *input = fitting->input;
	int r = 0;

	if (input->volume)
		return add_group(fitting, input->volume, failure);
	for (size_t i = 0; r == 0 && i < input->n_chosen; i++)
		r = add_group(fitting, input->chosen[i].data.volume, failure);
	for (size_t i = 0; r == 0 && i < input->n_backups; i++)
		r = add_group(fitting, input->backups[i].volume, failure);
	for (size_t i = 0; r == 0 && is_whole(input) && i < input->manifest->n_volumes; i++) {
		const struct volume *volume = &input->manifest->volumes[i];
		const struct head_volume *record = restore_data_record(input, volume->name);

		if (record && record->unsaved && !record->uncommitted &&
		    volume->mode != VOLUME_SHARED && restore_data_is_lost(input, record))
			r = add_group(fitting, volume->name, failure);
	}
	if (fitting->n_groups)
		qsort(fitting->groups, fitting->n_groups, sizeof(*fitting->groups), largest_first);
	return r;
}

/* --- the machine of each group */

/* The fields after `need` are the criteria, in their order. */
struct candidate {
	const struct copy_holder *machine;
	struct restore_placement_space need;
	int admission; /* 2: the placements admit it; 1: all their keys but `machines` do */
	bool fits, keeps_driver, has_data, preferred;
	int64_t room;
	struct inode_demand inodes;
};

static bool wants_pool(const struct restore_placement_input *input, const char *name)
{
	const struct volume *volume = manifest_volume(input->manifest, name);
	const struct head_volume *record = restore_data_record(input, name);

	if (volume && volume->driver != VOLUME_AUTO)
		return volume->driver == VOLUME_BTRFS;
	return record && record->driver == VOLUME_BTRFS;
}

static int admission_of(const struct manifest *manifest, const struct group *group,
			const struct member *member)
{
	int admission = 2;

	for (size_t i = 0; i < manifest->n_services; i++) {
		struct placement placement = manifest->services[i].placement;

		if (!mounts_group(&manifest->services[i], group) ||
		    copy_ranking_admits(&placement, member))
			continue;
		placement.machines = NULL;
		if (!copy_ranking_admits(&placement, member))
			return 0;
		admission = 1;
	}
	return admission;
}

/* Returns the disk space that the group needs on the machine. A snapshot that is already there
 * needs none if it has the same driver. */
static struct restore_placement_space need_on(const struct restore_placement_input *input,
					      const struct group *group,
					      const struct copy_holder *machine, bool with_pool)
{
	struct restore_placement_space need = {};

	for (size_t i = 0; i < group->n_sources; i++) {
		const struct restore_data *source = &group->sources[i];
		const struct volume_copy *copy = restore_data_snapshot(input, source, machine);
		const bool pooled = with_pool && wants_pool(input, source->data.volume);

		if (copy && (copy->driver == VOLUME_BTRFS) == pooled)
			continue;
		*(pooled ? &need.pool_bytes : &need.bytes) += source->data.bytes;
		need.inodes += pooled ? 0 : source->data.inodes;
	}
	return need;
}

static bool has_room(int64_t room, int64_t need)
{
	return !need || room >= room_for_copy(need);
}

static struct candidate candidate_of(const struct fitting *fitting, const struct group *group,
				     const struct copy_holder *machine)
{
	const struct restore_placement_input *input = fitting->input;
	const struct volume_listed *listed = machine->listed;
	struct candidate c = { .machine = machine,
			       .admission = admission_of(input->manifest, group, machine->member),
			       .room = listed->free_bytes < 0 ? INT64_MAX : listed->free_bytes };
	const struct restore_placement_space *taken =
		&fitting->result->taken[machine - input->machines];

	c.room -= taken->bytes;
	c.need = need_on(input, group, machine, true);
	c.keeps_driver = has_room(listed->pool_bytes - taken->pool_bytes, c.need.pool_bytes);
	for (size_t i = 0; i < group->n_sources; i++) {
		const struct restore_data *source = &group->sources[i];

		c.keeps_driver &=
			listed->pool_bytes >= 0 || !wants_pool(input, source->data.volume);
		c.has_data |= restore_data_snapshot(input, source, machine) != NULL;
		c.preferred |= streq(source->data.preferred, machine->member->id);
	}
	if (!c.keeps_driver)
		c.need = need_on(input, group, machine, false);
	c.inodes = (struct inode_demand){ .claim = CLAIM_RECOVERY,
					  .files = c.need.inodes,
					  .free = listed->free_inodes - taken->inodes,
					  .total = listed->disk_inodes };
	c.fits = !listed->problem && has_room(c.room, c.need.bytes) &&
		 room_inodes_left(c.inodes) >= 0;
	return c;
}

/* Grows by one with each 14 to 25 % of free space. Exact sizes would let a few written blocks
 * change the machine between the prediction of a restore and the restore. */
static int room_class(int64_t room)
{
	int halvings = 0;

	for (; room >= 8; room /= 2)
		halvings++;
	return 4 * halvings + (int)MAX2(room, (int64_t)0);
}

static int best_first(const void *a, const void *b)
{
	const struct candidate *x = a, *y = b;
	const int orders[] = {
		y->admission - x->admission,	   y->fits - x->fits,
		y->keeps_driver - x->keeps_driver, y->has_data - x->has_data,
		y->preferred - x->preferred,	   room_class(y->room) - room_class(x->room)
	};

	for (size_t i = 0; i < ARRAY_SIZE(orders); i++)
		if (orders[i])
			return orders[i];
	return strcmp(x->machine->member->id, y->machine->member->id);
}

static int refuse_machine(const char *ns, const char *volume, const struct candidate *best,
			  struct failure *failure)
{
	const struct volume_listed *listed = best->machine->listed;
	_cleanup_free_ char *needed = size_human((uint64_t)room_for_copy(best->need.bytes));
	_cleanup_free_ char *left = size_human((uint64_t)MAX2(best->room, (int64_t)0));
	_cleanup_free_ char *few_inodes = room_inodes_refusal(best->inodes);

	if (listed->problem || few_inodes)
		return failure_set(
			failure, FAILURE_REFUSED,
			listed->problem ? listed->hint
					: "delete files there, or add a machine with a larger disk",
			"cannot restore volume %s/%s: on machine %s, %s", ns, volume,
			best->machine->member->id, listed->problem ?: few_inodes);
	return failure_set(
		failure, FAILURE_REFUSED,
		"free up space there, or add a machine with a larger disk",
		"cannot restore volume %s/%s: machine %s needs %s of disk space for it, but has %s",
		ns, volume, best->machine->member->id, needed, left);
}

/* A group stays on its machine while that answers. */
static const struct copy_holder *home_of(const struct restore_placement_input *input,
					 const struct group *group)
{
	const struct copy_holder *home = NULL;

	for (char **volume = group->volumes; !home && *volume; volume++)
		home = restore_data_holder(input, restore_data_record(input, *volume));
	return home;
}

static void add_fill(const struct fitting *fitting, const struct restore_data *source,
		     const struct candidate *chosen)
{
	const struct copy_holder *machine = chosen->machine;
	const bool standby = source->standby;
	const struct volume_copy *copy =
		source->standby ?: restore_data_snapshot(fitting->input, source, machine);
	int driver = VOLUME_DIR;

	if (copy)
		driver = copy->driver;
	else if (chosen->keeps_driver && wants_pool(fitting->input, source->data.volume))
		driver = VOLUME_BTRFS;
	*array_add(fitting->result->fills,
		   fitting->result->n_fills) = (struct restore_placement_fill){
		.fill = { .volume = xstrdup(source->data.volume),
			  .machine = xstrdup(machine->member->id),
			  .from = xstrdup(standby ? source->data.preferred : machine->member->id),
			  .generation = copy ? copy->generation : 1,
			  .driver = driver,
			  .snapshot = xstrdup(source->data.snapshot),
			  .chosen = !standby || source->diverged,
			  .epoch = source->epoch,
			  .temporary = !standby },
		.source = source->kind,
		.present = copy,
	};
}

static void follow_group(struct restore_placement *result, const struct group *group,
			 const struct member *member)
{
	for (size_t i = 0; i < result->manifest->n_services; i++) {
		struct service *service = &result->manifest->services[i];

		if (!mounts_group(service, group) ||
		    copy_ranking_admits(&service->placement, member))
			continue;
		codec_clear(&placement_schema, &service->placement);
		codec_init(&placement_schema, &service->placement);
		strv_push(&service->placement.machines, xstrdup(member_name(member)));
		strv_push(&result->notes,
			  xasprintf("service %s is placed on machine %s, with its volume",
				    service->name, member_name(member)));
	}
}

/* Makes the volume a plain directory in the manifest, because only the manifest can override the
 * recorded driver. */
static void drop_driver(struct restore_placement *result, const char *name,
			const struct copy_holder *machine)
{
	struct volume *volume = (struct volume *)manifest_volume(result->manifest, name);

	if (!volume) {
		volume = array_add(result->manifest->volumes, result->manifest->n_volumes);
		codec_init(&volume_schema, volume);
		volume->name = xstrdup(name);
	}
	volume->driver = VOLUME_DIR;
	volume->quota = 0;
	strv_push(
		&result->notes,
		xasprintf(
			"volume %s becomes a plain directory without a quota: machine %s has no %s",
			name, member_name(machine->member),
			machine->listed->pool_bytes < 0 ? "btrfs pool" : "room in its btrfs pool"));
}

/* Adds a note for each download that will itself become the volume for lack of room. The note is a
 * prediction: leased decides with the real sizes. A copy in a pool needs no room. */
static void note_in_place(const struct fitting *fitting, const struct group *group,
			  const struct candidate *chosen)
{
	int64_t room = chosen->room - chosen->need.bytes;

	for (size_t i = 0; i < group->n_sources; i++) {
		const struct restore_data *source = &group->sources[i];
		const int64_t bytes = source->data.bytes;

		if (source->standby || source->data.imported ||
		    (chosen->keeps_driver && wants_pool(fitting->input, source->data.volume)))
			continue;
		if (has_room(room, bytes))
			room -= bytes;
		else
			strv_push(&fitting->result->notes,
				  xasprintf("the download itself becomes volume %s: machine %s has "
					    "no room for another copy",
					    source->data.volume,
					    member_name(chosen->machine->member)));
	}
}

static int place_group(const struct fitting *fitting, struct group *group, struct failure *failure)
{
	const struct restore_placement_input *input = fitting->input;
	const struct copy_holder *home = home_of(input, group);
	const char *ns = input->manifest->ns, *volume = input->volume ?: group->volumes[0];
	_cleanup_free_ struct candidate *all = NULL;
	const struct candidate *chosen = NULL;
	size_t count = 0;

	for (size_t i = 0; i < input->n_machines; i++)
		if (home ? home == &input->machines[i]
			 : restore_placement_is_usable(&input->machines[i]))
			*array_add(all, count) = candidate_of(fitting, group, &input->machines[i]);
	if (!all)
		return failure_set(failure, FAILURE_UNREACHABLE, NEXT_STATUS,
				   "cannot restore volume %s/%s: no active machine answers", ns,
				   volume);
	qsort(all, count, sizeof(*all), best_first);
	if (!all[0].fits)
		return refuse_machine(ns, volume, &all[0], failure);
	group->n_candidates = 1;
	for (size_t i = 1; i < count; i++)
		group->n_candidates += all[i].fits && all[i].admission == all[0].admission;
	chosen = &all[MIN2(group->choice, group->n_candidates - 1)];
	fitting->result->taken[chosen->machine - input->machines].bytes += chosen->need.bytes;
	fitting->result->taken[chosen->machine - input->machines].inodes += chosen->need.inodes;
	fitting->result->taken[chosen->machine - input->machines].pool_bytes +=
		chosen->need.pool_bytes;
	note_in_place(fitting, group, chosen);
	/* A committed placement does not keep a service from the machine that it is on. */
	if (!home || is_whole(input))
		follow_group(fitting->result, group, chosen->machine->member);
	for (size_t i = 0; i < group->n_sources; i++) {
		add_fill(fitting, &group->sources[i], chosen);
		if (!chosen->keeps_driver && wants_pool(input, group->sources[i].data.volume))
			drop_driver(fitting->result, group->sources[i].data.volume,
				    chosen->machine);
	}
	return 0;
}

/* --- the attempts */

static struct group *group_of(const struct fitting *fitting, const struct service *service)
{
	for (size_t i = 0; i < fitting->n_groups; i++)
		if (mounts_group(service, &fitting->groups[i]))
			return &fitting->groups[i];
	return NULL;
}

static void try_next_machine(const struct fitting *fitting, struct group *group)
{
	const struct manifest *manifest = fitting->input->manifest;

	if (++group->choice >= group->n_candidates) {
		group->choice = 0;
		group->stage++;
	}
	for (size_t i = 0; i < manifest->n_services; i++)
		if (mounts_group(&manifest->services[i], group))
			fitting->reductions[i] = (struct reduction){ 0 };
}

/* Returns false if no other attempt could remove the refusal. */
static bool avoid(const struct fitting *fitting, const struct plan_refusal *refusal)
{
	const struct manifest *manifest = fitting->input->manifest;
	const char *key = NULL;
	const struct service *service = reduction_subject(manifest, refusal, &key);
	struct group *group = service ? group_of(fitting, service) : NULL;

	if (!service || (!group && !is_whole(fitting->input)))
		return false;
	if (group && group->n_candidates == 1)
		group->stage = STAGE_EXHAUSTED;
	if ((!group || group->stage != STAGE_STRICT) &&
	    reduction_widen(&fitting->reductions[service - manifest->services], service, key,
			    fitting->result->plan))
		return true;
	if (!group || group->stage == STAGE_EXHAUSTED)
		return false;
	try_next_machine(fitting, group);
	return true;
}

/* Plans the deploy. Omits volumes that neither the manifest nor the head has, because those volumes
 * are imported. */
static int make_plan(const struct fitting *fitting, struct failure *failure)
{
	const struct restore_placement_input *input = fitting->input;
	struct restore_placement *result = fitting->result;
	_cleanup_free_ struct fill *fills = NULL;
	size_t count = 0;

	for (size_t i = 0; i < result->n_fills; i++) {
		const struct fill *fill = &result->fills[i].fill;

		if (restore_data_record(input, fill->volume) ||
		    manifest_volume(result->manifest, fill->volume))
			*array_add(fills, count) = *fill;
	}
	return input->plan(result->manifest, fills, count, input->userdata, &result->plan, failure);
}

static int attempt(const struct fitting *fitting, struct failure *failure)
{
	const struct restore_placement_input *input = fitting->input;
	struct restore_placement *result = fitting->result;
	int r = 0;

	restore_placement_clear(result);
	result->manifest = codec_copy(&manifest_schema, input->manifest);
	result->taken = xcalloc(input->n_machines + 1, sizeof(*result->taken));
	for (size_t i = 0; input->taken && i < input->n_machines; i++)
		result->taken[i] = input->taken[i];
	for (size_t i = 0; r == 0 && i < fitting->n_groups; i++)
		r = place_group(fitting, &fitting->groups[i], failure);
	for (size_t i = 0; i < input->manifest->n_services; i++)
		reduction_apply(&fitting->reductions[i], &result->manifest->services[i],
				&result->notes);
	return r < 0 || !input->plan ? r : make_plan(fitting, failure);
}

static void fitting_clear(struct fitting *fitting)
{
	for (size_t i = 0; i < fitting->n_groups; i++) {
		strv_free(fitting->groups[i].volumes);
		free(fitting->groups[i].sources);
	}
	free(fitting->groups);
	free(fitting->reductions);
}

int restore_placement_choose(const struct restore_placement_input *input,
			     struct restore_placement *ret, struct failure *failure)
{
	_cleanup_(fitting_clear) struct fitting fitting = {
		.input = input,
		.result = ret,
		.reductions = xcalloc(input->manifest->n_services + 1, sizeof(struct reduction)),
	};
	int r = find_groups(&fitting, failure);
	bool repeats = true;

	*ret = (struct restore_placement){ 0 };
	if (r < 0)
		return r;
	while (repeats) {
		r = attempt(&fitting, failure);
		if (r < 0 || !ret->plan || !ret->plan->n_refusals)
			return r;
		repeats = false;
		for (size_t i = 0; !repeats && i < ret->plan->n_refusals; i++)
			repeats = avoid(&fitting, &ret->plan->refusals[i]);
	}
	return failure_set(failure, plan_failure_code(ret->plan), ret->plan->refusals[0].hint,
			   "cannot restore %s %s%s%s: %s", input->volume ? "volume" : "namespace",
			   input->manifest->ns, input->volume ? "/" : "", input->volume ?: "",
			   ret->plan->refusals[0].message);
}

void restore_placement_clear(struct restore_placement *placement)
{
	for (size_t i = 0; i < placement->n_fills; i++)
		codec_clear(&fill_schema, &placement->fills[i].fill);
	free(placement->fills);
	free(placement->taken);
	manifest_free(placement->manifest);
	strv_free(placement->notes);
	plan_free(placement->plan);
	*placement = (struct restore_placement){ 0 };
}
