/* Volumes (pure): walks the ranking of each lost volume's copies until a recovery is accepted.
 *
 * Volumes that services join need one machine. One of them leads: each of its copies names a
 * machine, and the others take their newest copy on that machine or in the backup. */
#include "placerd/recovery/recovery.h"

#include "lib/model/move-check.h"

#define UNRELATED \
	"it is from before the volume was created, imported or adopted, and may be other data"

struct lost_volume {
	struct salvage salvage;
	struct salvage_choice *choices;
	size_t n_choices;
	const struct salvage_choice *used; /* in this attempt; NULL: none */
	struct risk_volume *row;
};
struct group {
	struct scenario *scenario;
	struct namespace_view *view;
	struct salvage_machine *machines;
	struct member
		*members; /* those of `machines`; all are active, because a command can do that */
	char **names;
	struct lost_volume *volumes;
	size_t count;
};

static void group_clear(struct group *group)
{
	for (size_t i = 0; i < group->count; i++)
		salvage_choices_free(group->volumes[i].choices, group->volumes[i].n_choices);
	free(group->volumes);
	free(group->machines);
	free(group->members);
	strv_free(group->names);
}

static bool is_related(const struct salvage_choice *choice)
{
	return choice->descent != DESCENT_EARLIER;
}

/* Returns the newest of the copies in the backup and on `machine`, which may be NULL; or NULL. */
static const struct salvage_choice *newest_on(const struct lost_volume *volume,
					      const struct salvage_machine *machine)
{
	for (size_t i = 0; i < volume->n_choices; i++) {
		const struct salvage_choice *choice = &volume->choices[i];

		if (is_related(choice) && (!choice->machine || choice->machine == machine))
			return choice;
	}
	return NULL;
}

static enum risk_copy kind_of(const struct salvage_choice *choice)
{
	if (!choice->copy)
		return RISK_BACKUP;
	if (!choice->copy->capture)
		return RISK_OLD_COPY;
	return choice->copy->capture->kind == CAPTURE_STANDBY ? RISK_STANDBY : RISK_SNAPSHOT;
}

/* --- one attempt */

static bool is_adopted(const struct lost_volume *volume)
{
	return volume->used && volume->used->copy;
}

static void move_records(const struct group *group, struct head *head)
{
	for (size_t i = 0; i < group->count; i++) {
		const struct lost_volume *volume = &group->volumes[i];
		struct head_volume *record =
			(struct head_volume *)head_volume(head, volume->row->volume, NULL);

		if (!is_adopted(volume))
			continue;
		free(record->machine);
		record->machine = xstrdup(volume->used->machine->member->id);
		record->generation = volume->used->copy->generation;
	}
}

/* Returns the bytes that an adoption copies, if the machine has this much room. Only a snapshot can
 * do without a copy. */
static int64_t adopted_bytes(const struct lost_volume *volume, int64_t room)
{
	const struct volume_copy *copy = is_adopted(volume) ? volume->used->copy : NULL;

	if (!copy || room < 0 || !salvage_is_old(copy) ||
	    (copy->capture && room < move_with_margin(copy->bytes)))
		return 0;
	return MAX2(copy->bytes, (int64_t)0);
}

static int check_adoptions(const struct group *group, const struct salvage_machine *machine,
			   struct failure *failure)
{
	const struct volume_listed *listed = machine->listed;
	int64_t room = listed->free_bytes;

	if (listed->problem)
		return failure_set(failure, FAILURE_REFUSED, NULL, "on machine %s, %s",
				   machine->member->id, listed->problem);
	for (size_t i = 0; i < group->count; i++) {
		const int64_t bytes = adopted_bytes(&group->volumes[i], room);
		_cleanup_free_ char *size = size_human((uint64_t)bytes);

		if (bytes && bytes >= room)
			return failure_set(failure, FAILURE_REFUSED, NULL,
					   "its adoption needs %s of free disk space on machine %s",
					   size, machine->member->id);
		room -= bytes;
	}
	return 0;
}

static void adopt(const struct group *group)
{
	for (size_t i = 0; i < group->count; i++) {
		const struct lost_volume *volume = &group->volumes[i];
		const struct salvage_choice *used = volume->used;
		const struct machine_view *to = NULL;

		if (!is_adopted(volume))
			continue;
		to = scenario_machine(group->scenario, used->machine->member->id);
		scenario_use_space(group->scenario, to->member->id,
				   adopted_bytes(volume, to->copies->free_bytes));
		scenario_remove(group->scenario, volume->row->machine);
		strv_push(&group->scenario->commands,
			  salvage_adopt_command(used->machine->member->id, used->machine->listed,
						used->copy));
	}
	move_records(group, scenario_head(group->scenario, group->view));
}

/* Returns the first service that mounts a volume of the group, or NULL. */
static const struct service *service_of(const struct group *group)
{
	const struct manifest *manifest = group->view->manifest;

	for (size_t i = 0; manifest && i < manifest->n_services; i++)
		if (service_mounts(&manifest->services[i], group->names[0]))
			return &manifest->services[i];
	return NULL;
}

/* Takes the adopted copies on to a machine that can run their services. Returns false if there is
 * none. In this function and the next ones, `trial` is the namespace after the adoptions. */
static bool adopt_and_migrate(const struct group *group, const struct namespace_view *trial,
			      const struct service *service)
{
	struct scenario *scenario = group->scenario;
	int64_t bytes = 0;

	for (size_t i = 0; i < group->count; i++)
		bytes += MAX2(group->volumes[i].used->copy->bytes, (int64_t)0);
	for (size_t i = 0; i < scenario->n_machines; i++) {
		const struct machine_view to = scenario->machines[i];
		struct relocation relocation = { .service = service->name,
						 .slot = -1,
						 .to = to.member->id };
		_cleanup_(plan_freep) struct plan *plan = NULL;

		if (!to.copies || to.copies->problem ||
		    !salvage_admits(&service->placement, to.member) ||
		    (to.copies->free_bytes >= 0 && to.copies->free_bytes < move_with_margin(bytes)))
			continue;
		plan = scenario_plan(scenario, trial,
				     &(struct plan_request){ .relocation = &relocation });
		if (method_check_plan(plan, trial->manifest, group->names, NULL) < 0)
			continue;
		adopt(group);
		scenario_command(scenario, "migrate %s/%s --to %s", plan->ns, service->name,
				 relocation.to);
		scenario_use_space(scenario, relocation.to, bytes);
		scenario_commit(scenario, group->view, plan, NULL);
		return true;
	}
	return false;
}

/* The services start with the other replicas, when all volumes of the namespace are back. */
static int adopt_all(const struct group *group, const struct namespace_view *trial,
		     struct failure *failure)
{
	const struct service *service = service_of(group);
	_cleanup_(plan_freep) struct plan *plan = NULL;

	if (service)
		plan = scenario_plan(group->scenario, trial,
				     &(struct plan_request){ .manifest = NULL });
	if (plan && method_check_plan(plan, trial->manifest, group->names, failure) < 0)
		return adopt_and_migrate(group, trial, service) ? 0 : -EPERM;
	adopt(group);
	return 0;
}

/* A restore also takes the standby of a volume without a backup. */
static void take_fill(const struct group *group, const struct refit_fill *fill)
{
	for (size_t i = 0; i < group->count; i++) {
		struct lost_volume *volume = &group->volumes[i];

		if (!streq(volume->row->volume, fill->fill.volume) || fill->source == REFIT_BACKUP)
			continue;
		volume->used = NULL;
		for (size_t j = 0; fill->source == REFIT_STANDBY && j < volume->n_choices; j++) {
			const struct salvage_choice *choice = &volume->choices[j];

			if (choice->copy && choice->copy->generation == fill->fill.generation &&
			    streq(choice->machine->member->id, fill->fill.from))
				volume->used = choice;
		}
	}
}

static int adopt_and_restore(const struct group *group, const struct namespace_view *trial,
			     const struct lost_volume *restored, struct failure *failure)
{
	_cleanup_(refit_clear) struct refit refit = { 0 };
	const char *name = restored->row->volume;
	int r = 0;

	if (!restored->used && !(restored->salvage.record->unsaved &&
				 offsite_saved_of(restored->salvage.offsite, trial->head->ns)))
		return failure_set(failure, FAILURE_NOT_FOUND, NULL,
				   "its services also need volume %s, which has no copy there, "
				   "unless you give that volume up with `ployzctl volume rm %s/%s` "
				   "after the removal of its machine",
				   name, trial->head->ns, name);
	r = method_plan_restore(group->scenario, trial, name,
				restored->used && restored->salvage.record->unsaved, &refit,
				failure);
	if (r < 0)
		return r;
	adopt(group);
	if (restored->used)
		strv_push(&group->scenario->commands, xstrdup(restored->used->commands[0]));
	else
		scenario_command(group->scenario, "offsite restore %s/%s", trial->head->ns, name);
	method_restore(group->scenario, group->view, &refit);
	for (size_t i = 0; i < refit.n_fills; i++)
		take_fill(group, &refit.fills[i]);
	return 0;
}

/* Orders the volumes by how well a restore that names them serves the others. */
static int restore_rank(const struct lost_volume *volume)
{
	if (!volume->used)
		return 0;
	return volume->salvage.record->unsaved ? 1 : 2;
}

/* Fails if the leader's copy would make another volume older than a failover of all of them. */
static int check_companions(const struct group *group, const struct lost_volume *leader,
			    struct failure *failure)
{
	const struct salvage_choice *failover = leader->choices,
				    *end = failover + leader->n_choices;

	while (failover < end && failover->method != SALVAGE_FAILOVER)
		failover++;
	if (failover == end || !leader->used || failover <= leader->used)
		return 0;
	for (size_t i = 0; i < group->count; i++) {
		const struct lost_volume *volume = &group->volumes[i];

		if (!volume->used || volume->used > newest_on(volume, failover->machine))
			return failure_set(failure, FAILURE_REFUSED, NULL,
					   "its services also need volume %s, whose newest copy is "
					   "on machine %s",
					   volume->row->volume, failover->machine->member->id);
	}
	return 0;
}

/* `choice` is one of the leader's, or NULL for a restore without its data. */
static int attempt(const struct group *group, const struct lost_volume *leader,
		   const struct salvage_choice *choice, struct failure *failure)
{
	_cleanup_(head_freep) struct head *head = NULL;
	struct namespace_view trial = *group->view;
	const struct lost_volume *restored = NULL;
	bool fails_over = choice != NULL;

	for (size_t i = 0; i < group->count; i++) {
		struct lost_volume *volume = &group->volumes[i];

		volume->used = volume == leader
				       ? choice
				       : newest_on(volume, choice ? choice->machine : NULL);
		fails_over &= volume->used && volume->used->method == SALVAGE_FAILOVER;
		if (!is_adopted(volume) &&
		    (!restored || restore_rank(volume) > restore_rank(restored)))
			restored = volume;
	}
	if (check_companions(group, leader, failure) < 0)
		return -EPERM;
	if (fails_over &&
	    method_fail_over(group->scenario, group->view, &leader->salvage, choice, failure) == 0)
		return 0;
	if (choice && choice->machine && check_adoptions(group, choice->machine, failure) < 0)
		return -EPERM;
	trial.head = head = codec_copy(&head_schema, trial.head);
	move_records(group, head);
	if (restored)
		return adopt_and_restore(group, &trial, restored, failure);
	return adopt_all(group, &trial, fails_over ? NULL : failure);
}

/* Nothing starts on a machine that is drained. */
static int activate_and_attempt(const struct group *group, const struct lost_volume *leader,
				const struct salvage_choice *choice, struct failure *failure)
{
	struct scenario *scenario = group->scenario;
	const struct member *member =
		choice->machine ? scenario_machine(scenario, choice->machine->member->id)->member
				: NULL;
	const size_t count = strv_count(scenario->commands);
	int r = 0;

	if (!member || member->life_cycle == MACHINE_ACTIVE)
		return attempt(group, leader, choice, failure);
	scenario_activate(scenario, member);
	scenario_command(scenario, "machine activate %s", member->id);
	r = attempt(group, leader, choice, failure);
	if (r < 0) {
		scenario_machine(scenario, member->id)->member = member;
		free(steal(scenario->commands[count]));
	}
	return r;
}

/* --- all attempts */

static void refuse(const struct lost_volume *volume, const struct salvage_choice *choice,
		   const char *reason)
{
	_cleanup_free_ char *copy = salvage_describe(choice);

	strv_push(&volume->row->refused, xasprintf("%s is not used: %s", copy, reason));
}

/* Returns a volume whose newest copy is on a machine, or else the first. */
static const struct lost_volume *leader_of(const struct group *group)
{
	for (size_t i = 0; i < group->count; i++) {
		const struct lost_volume *volume = &group->volumes[i];

		if (volume->n_choices && is_related(volume->choices) && volume->choices->machine)
			return volume;
	}
	return group->volumes;
}

static bool walk(const struct group *group, const struct lost_volume *leader)
{
	for (size_t i = 0; i < leader->n_choices; i++) {
		const struct salvage_choice *choice = &leader->choices[i];
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

		if (!is_related(choice))
			refuse(leader, choice, UNRELATED);
		else if (activate_and_attempt(group, leader, choice, &failure) == 0)
			return true;
		else
			refuse(leader, choice, failure.message);
	}
	return !newest_on(leader, NULL) && attempt(group, leader, NULL, NULL) == 0;
}

static void recover_group(const struct group *group)
{
	const struct lost_volume *leader = leader_of(group);
	const bool recovered = walk(group, leader);
	_cleanup_free_ char *reason =
		xasprintf("its services also need volume %s", leader->row->volume);

	for (size_t i = 0; i < group->count; i++) {
		const struct lost_volume *volume = &group->volumes[i];
		const struct salvage_choice *used = recovered ? volume->used : NULL;

		for (size_t j = 0;
		     volume != leader && j < volume->n_choices && &volume->choices[j] != used; j++)
			if (is_related(&volume->choices[j]))
				refuse(volume, &volume->choices[j], reason);
		if (recovered)
			volume->row->to = xstrdup(
				head_volume(group->view->head, volume->row->volume, NULL)->machine);
		if (used) {
			volume->row->copy = (int)kind_of(used);
			volume->row->taken = xstrdup(used->taken);
		}
	}
}

/* --- the rows */

static void add_rows(const struct scenario *scenario, const struct head *head,
		     struct risk_loss *loss)
{
	const struct head_volume *record = NULL;

	for (size_t i = 0; (record = head_volume_at(head, i)); i++)
		if (strv_contains(scenario->lost, record->machine))
			*array_add(loss->volumes, loss->n_volumes) =
				(struct risk_volume){ .ns = xstrdup(head->ns),
						      .volume = xstrdup(record->name),
						      .machine = xstrdup(record->machine) };
}

/* Adds the row's volume with its ranking, unless it is of a kind that has no copies. */
static void group_add(struct group *group, struct risk_volume *row)
{
	const struct salvage salvage =
		method_salvage(group->scenario, group->view, group->machines, row->volume);
	struct lost_volume *volume = NULL;

	if (salvage.record->mode == VOLUME_SHARED || salvage.record->uncommitted ||
	    !streq(salvage.record->machine, row->machine))
		return;
	volume = array_add(group->volumes, group->count);
	*volume = (struct lost_volume){ .salvage = salvage, .row = row };
	volume->choices = salvage_rank(&volume->salvage, &volume->n_choices);
}

static void group_begin(struct group *group)
{
	group->machines = scenario_copies(group->scenario);
	group->members = xcalloc(group->scenario->n_machines + 1, sizeof(*group->members));
	for (size_t i = 0; i < group->scenario->n_machines; i++) {
		group->members[i] = *group->machines[i].member;
		group->members[i].life_cycle = MACHINE_ACTIVE;
		group->machines[i].member = &group->members[i];
	}
}

/* Whether a service of the volume's group depends on one with another of the `pending` volumes. */
static bool must_wait(const struct manifest *manifest, const char *volume,
		      const struct map *pending)
{
	_cleanup_(strv_freep) char **group = refit_group(manifest, volume), **needed = NULL;

	for (size_t i = 0; i < manifest->n_services; i++)
		for (char **name = group; *name; name++)
			if (service_mounts(&manifest->services[i], *name))
				dependencies_add(manifest, &manifest->services[i], &needed);
	for (size_t i = 0; i < manifest->n_services; i++)
		for (struct map_item *other = NULL; (other = map_next(pending, other));)
			if (strv_contains(needed, manifest->services[i].name) &&
			    !strv_contains(group, other->key) &&
			    service_mounts(&manifest->services[i], other->key))
				return true;
	return false;
}

/* Returns the volumes that are recovered next. The caller owns the list. */
static char **next_group(const struct manifest *manifest, const struct map *pending)
{
	for (struct map_item *i = NULL; (i = map_next(pending, i));)
		if (!must_wait(manifest, i->key, pending))
			return refit_group(manifest, i->key);
	return refit_group(manifest, map_next(pending, NULL)->key);
}

static void recover_namespace(struct scenario *scenario, struct namespace_view *view,
			      struct risk_loss *loss)
{
	const size_t first = loss->n_volumes;
	_cleanup_(map_clear_borrowed) struct map pending = MAP_INIT;

	add_rows(scenario, view->head, loss);
	for (size_t i = first; i < loss->n_volumes; i++)
		if (!map_get(&pending, loss->volumes[i].volume))
			map_put(&pending, loss->volumes[i].volume, &loss->volumes[i]);
	while (pending.count) {
		_cleanup_(group_clear) struct group group = { .scenario = scenario, .view = view };

		group_begin(&group);
		group.names = next_group(view->manifest ?: &(struct manifest){ 0 }, &pending);
		for (char **name = group.names; *name; name++) {
			struct risk_volume *row = map_remove(&pending, *name);

			if (row)
				group_add(&group, row);
		}
		if (group.count)
			recover_group(&group);
	}
}

void volumes_recover(struct scenario *scenario, struct risk_loss *loss)
{
	for (size_t i = 0; i < scenario->n_namespaces; i++)
		recover_namespace(scenario, &scenario->namespaces[i], loss);
}

void volumes_list_saved(struct scenario *scenario, struct risk_loss *loss)
{
	for (size_t i = 0; i < scenario->n_namespaces; i++) {
		const size_t first = loss->n_volumes;
		_cleanup_(group_clear) struct group group = { .scenario = scenario,
							      .view = &scenario->namespaces[i],
							      .machines =
								      scenario_copies(scenario) };

		add_rows(scenario, group.view->head, loss);
		for (size_t j = first; j < loss->n_volumes; j++)
			group_add(&group, &loss->volumes[j]);
		for (size_t j = 0; j < group.count; j++) {
			const struct salvage_choice *backup = newest_on(&group.volumes[j], NULL);

			if (!backup && group.volumes[j].n_choices)
				refuse(&group.volumes[j], group.volumes[j].choices, UNRELATED);
			if (!backup)
				continue;
			group.volumes[j].row->copy = RISK_BACKUP;
			group.volumes[j].row->taken = xstrdup(backup->taken);
		}
	}
}
