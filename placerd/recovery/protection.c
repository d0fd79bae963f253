/* Protection (pure): finds the standbys and backups that were set up, and would not work. */
#include "placerd/recovery/recovery.h"

#include <stdckdint.h>

#include "lib/model/rules/move-check.h"
#include "lib/model/rules/move-site.h"

/* --- failovers and restores */

static struct next_step standby_step(const char *ns, const char *volume)
{
	return next_step_new(
		"remove that obstacle, or run `ployzctl volume standby %s --on MACHINE` for "
		"a machine that can run the services; to do without a standby, run "
		"`ployzctl volume rm %s/%s standby`",
		ns, ns, volume);
}

static bool is_standby(const struct lost_volume *volume, size_t index)
{
	return index < volume->n_choices && volume->choices[index].copy &&
	       ancestry_is_standby(volume->record, volume->choices[index].copy);
}

/* Reports a failover to a standby that would be refused or needs another manifest. One working
 * standby is enough. Missing and unreachable standbys are reported elsewhere. */
static void check_standbys(const char *ns, const struct lost_volume *volume,
			   struct problem_list *problems)
{
	const char *name = volume->record->name;
	const size_t refused = volume->returns ? volume->at : volume->n_choices;
	size_t first = 0;

	while (first < refused && !is_standby(volume, first))
		first++;
	if (is_standby(volume, refused) && volume->adaptation)
		problem_add(
			problems, PROBLEM_FAILOVER_REFUSED, OBJECT_OF(ns, name),
			standby_step(ns, name),
			"a failover of volume %s/%s to its standby on machine %s would be refused "
			"with the present manifest; with `ployzctl failover MACHINE`, %s",
			ns, name, volume->choices[refused].machine->member->id, volume->adaptation);
	else if (first < refused && !is_standby(volume, refused))
		problem_add(problems, PROBLEM_FAILOVER_REFUSED, OBJECT_OF(ns, name),
			    standby_step(ns, name),
			    "a failover of volume %s/%s to its standby on machine %s would be "
			    "refused: %s",
			    ns, name, volume->choices[first].machine->member->id,
			    volume->reasons[first]);
}

/* Reports a backup that the remaining machines could not use. The report is only a note, because a
 * new machine could take the backup. */
static void check_backup(const char *ns, const struct lost_volume *volume,
			 struct problem_list *notes)
{
	const struct head_volume *record = volume->record;
	const size_t refused = volume->returns ? volume->at : volume->n_choices;

	for (size_t i = 0; !record->unsaved && i < refused; i++)
		if (!volume->choices[i].copy && volume->choices[i].ancestry != ANCESTRY_EARLIER)
			problem_add(
				notes, PROBLEM_VOLUME_UNPROTECTED, OBJECT_OF(ns, record->name),
				next_step_new("run `ployzctl risk %s`", record->machine),
				"without machine %s, the other machines could not use the backup "
				"of volume %s/%s: %s",
				record->machine, ns, record->name, volume->reasons[i]);
}

static void check_namespace(struct scenario *scenario, struct namespace_view *view,
			    struct problem_list *problems)
{
	_cleanup_(volumes_clear) struct planned_failover failover = { 0 };
	_cleanup_(risk_loss_freep) struct risk_loss *loss = codec_new(&risk_loss_schema);

	failover_begin(&failover, scenario, view);
	/* Plans with --leave-paths, so that a host path does not make a standby count as unusable.
	 */
	failover.terms.leave_paths = true;
	volumes_rank(&failover);
	volumes_choose(&failover);
	for (size_t i = 0; i < failover.n_volumes; i++)
		if (failover.volumes[i].decided) {
			check_standbys(view->head->ns, &failover.volumes[i], problems);
			check_backup(view->head->ns, &failover.volumes[i], problems);
		}
	if (failover.placement.plan)
		failover_commit(&failover, loss);
}

void protection_check_machine(const struct recovery_input *input, const char *machine,
			      struct problem_list *problems)
{
	char *const lost[] = { (char *)machine, NULL };
	_cleanup_(scenario_clear) struct scenario scenario = { 0 };

	scenario_begin(&scenario, input, lost);
	if (!scenario_answering(&scenario))
		return;
	for (size_t i = 0; i < scenario.n_namespaces; i++)
		if (scenario_concerns(&scenario, scenario.namespaces[i].head))
			check_namespace(&scenario, &scenario.namespaces[i], problems);
}

/* --- backups */

/* The snapshots of a namespace exist at the same time. The problem names the first that does not
 * fit. */
static void check_room(const struct head *head, const struct move_cluster *cluster,
		       struct problem_list *problems)
{
	_cleanup_(strv_freep) char **volumes = NULL;

	for (size_t i = 0; i < head->n_volumes; i++) {
		const struct head_volume *record = &head->volumes[i];
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_(move_sites_clear) struct move_sites sites = { .standbys = NULL };

		if (record->unsaved || record->mode == VOLUME_SHARED)
			continue;
		strv_push_unique(&volumes, xstrdup(record->name));
		if (move_choose_sites(head, volumes, cluster, &sites, &failure) == 0)
			continue;
		problem_add(problems, PROBLEM_BACKUP_LACKS_ROOM, OBJECT_OF(head->ns, record->name),
			    next_of_failure(&failure), "the next off-site backup would fail: %s",
			    failure.message);
		return;
	}
}

void protection_check_room(const struct recovery_input *input, struct problem_list *problems)
{
	const struct plan_input *cluster = &input->cluster;
	_cleanup_free_ struct move_site *machines =
		xcalloc(cluster->n_machines + 1, sizeof(*machines));
	const struct move_cluster sites = { machines, cluster->n_machines,
					    input->request->offsite };

	for (size_t i = 0; i < cluster->n_machines; i++)
		machines[i] = (struct move_site){ cluster->machines[i].member,
						  cluster->machines[i].copies };
	for (size_t i = 0; input->request->offsite && i < cluster->n_others; i++)
		check_room(cluster->others[i].head, &sites, problems);
}

static int64_t saved_bytes(const struct offsite_state *offsite)
{
	int64_t bytes = 0;

	for (size_t i = 0; i < offsite->n_saved; i++)
		for (size_t j = 0; j < offsite->saved[i].n_copies; j++)
			if (ckd_add(&bytes, bytes, offsite->saved[i].copies[j].bytes))
				return INT64_MAX;
	return bytes;
}

static int64_t least_room(const struct plan_input *cluster)
{
	int64_t least = INT64_MAX;

	for (size_t i = 0; i < cluster->n_machines; i++)
		if (cluster->machines[i].copies && cluster->machines[i].copies->free_bytes >= 0)
			least = MIN2(least, cluster->machines[i].copies->free_bytes);
	return least;
}

/* No size matters if a second copy of all that is on the disk would fit. The
 * probe describes that disk only if it shows the same free space. */
bool protection_needs_sizes(const struct recovery_input *input, const struct machine_view *machine)
{
	const struct risk_request *request = input->request;
	const int64_t room = machine->copies->free_bytes,
		      engine_room = (int64_t)machine->probe->disk_free +
				    machine->copies->superseded_bytes;
	const int64_t used = (int64_t)machine->probe->disk - engine_room;

	if (!machine->copies->n_copies || room < 0)
		return false;
	if (room_inodes_left((struct inode_demand){ .files = machine->copies->disk_inodes -
							     machine->copies->free_inodes,
						    .free = machine->copies->free_inodes,
						    .total = machine->copies->disk_inodes }) < 0)
		return true;
	if (!request->protection && least_room(&input->cluster) < room_for_copy(used))
		return true;
	if (!request->offsite)
		return false;
	if (llabs(room - engine_room) > room / 100)
		return true;
	return room - room_for_copy(used) -
		       room_reserve(CLAIM_ORDINARY, machine->copies->disk_bytes) <
	       (request->protection ? 0 : saved_bytes(request->offsite));
}
