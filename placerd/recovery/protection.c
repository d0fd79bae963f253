/* Protection (pure): finds the standbys and backups that were set up, and would not work. */
#include "placerd/recovery/recovery.h"

#include "lib/model/mounts.h"
#include "lib/model/move-check.h"
#include "lib/model/move-site.h"

/* --- failovers and restores */

static int try_standby(struct scenario *scenario, struct namespace_view *view,
		       const struct salvage *salvage, const struct salvage_choice *choice,
		       struct failure *failure)
{
	if (choice->method == SALVAGE_FAILOVER)
		return method_fail_over(scenario, view, salvage, choice, failure);
	return failure_set(failure, FAILURE_REFUSED, NULL, "%s",
			   choice->obstacle ?: "its services cannot use it");
}

/* One failover that works is enough. A standby that is missing or unreachable is another problem.
 */
static void check_failover(struct scenario *scenario, struct namespace_view *view,
			   const char *volume, struct problem_list *problems)
{
	_cleanup_free_ struct salvage_machine *machines = scenario_copies(scenario);
	const struct salvage salvage = method_salvage(scenario, view, machines, volume);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const char *ns = view->head->ns, *refused = NULL;
	size_t count = 0;
	struct salvage_choice *choices = salvage_rank(&salvage, &count);

	for (size_t i = 0; i < count; i++) {
		if (!choices[i].copy || !descent_is_standby(salvage.record, choices[i].copy))
			continue;
		if (try_standby(scenario, view, &salvage, &choices[i], refused ? NULL : &failure) ==
		    0) {
			refused = NULL;
			break;
		}
		refused = refused ?: choices[i].machine->member->id;
	}
	salvage_choices_free(choices, count);
	if (refused)
		problem_add(
			problems, PROBLEM_FAILOVER_REFUSED, OBJECT_OF(ns, volume),
			next_step_new(
				"remove that obstacle, or run `ployzctl volume standby %s --on "
				"MACHINE` for a machine that can run the services; to do without a "
				"standby, run `ployzctl volume rm %s/%s standby`",
				ns, ns, volume),
			"a failover of volume %s/%s to its standby on machine %s would be refused: "
			"%s",
			ns, volume, refused, failure.message);
}

/* A new machine could still take the backup, so this is only a note. */
static void check_restore(struct scenario *scenario, struct namespace_view *view,
			  const struct head_volume *record, struct problem_list *notes)
{
	_cleanup_(refit_clear) struct refit refit = { 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const char *ns = view->head->ns;
	struct offsite_copy copy = { 0 };

	if (!scenario_answering(scenario) || record->unsaved ||
	    !offsite_copy_of(scenario->input->request->offsite, ns, record->name, &copy))
		return;
	if (method_plan_restore(scenario, view, record->name, false, &refit, &failure) == 0)
		method_restore(scenario, view, &refit);
	else
		problem_add(notes, PROBLEM_VOLUME_UNPROTECTED, OBJECT_OF(ns, record->name),
			    next_step_new("run `ployzctl risk %s`", record->machine),
			    "without machine %s, the other machines could not use the backup of "
			    "volume %s/%s: %s",
			    record->machine, ns, record->name, failure.message);
}

void protection_check_machine(const struct recovery_input *input, const char *machine,
			      struct problem_list *problems)
{
	char *const lost[] = { (char *)machine, NULL };
	_cleanup_(scenario_clear) struct scenario scenario = { 0 };

	scenario_begin(&scenario, input, lost);
	for (size_t i = 0; i < scenario.n_namespaces; i++) {
		struct namespace_view *view = &scenario.namespaces[i];

		for (size_t j = 0; view->manifest && j < view->head->n_volumes; j++) {
			const struct head_volume *record = &view->head->volumes[j];

			if (streq(record->machine, machine) && record->mode != VOLUME_SHARED &&
			    services_mount(view->manifest, record->name))
				check_failover(&scenario, view, record->name, problems);
			if (streq(view->head->volumes[j].machine, machine))
				check_restore(&scenario, view, &view->head->volumes[j], problems);
		}
	}
}

/* --- backups */

/* The snapshots of a namespace exist at the same time. The problem names the first that does not
 * fit. */
static void check_room(const struct head *head, const struct move_site *machines, size_t count,
		       struct problem_list *problems)
{
	_cleanup_(strv_freep) char **volumes = NULL;

	for (size_t i = 0; i < head->n_volumes; i++) {
		const struct head_volume *record = &head->volumes[i];
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_(pairs_free) struct pairs sites = { NULL, 0 };

		if (record->unsaved || record->mode == VOLUME_SHARED)
			continue;
		strv_push_unique(&volumes, xstrdup(record->name));
		if (move_choose_sites(head, volumes, machines, count, &sites, &failure) == 0)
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

	for (size_t i = 0; i < cluster->n_machines; i++)
		machines[i] = (struct move_site){ cluster->machines[i].member,
						  cluster->machines[i].copies };
	for (size_t i = 0; input->request->offsite && i < cluster->n_others; i++)
		check_room(cluster->others[i].head, machines, cluster->n_machines, problems);
}

static int64_t saved_bytes(const struct offsite_state *offsite)
{
	int64_t bytes = 0;

	for (size_t i = 0; i < offsite->n_saved; i++)
		for (size_t j = 0; j < offsite->saved[i].n_copies; j++)
			if (__builtin_add_overflow(bytes, offsite->saved[i].copies[j].bytes,
						   &bytes))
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
		      engine_room = (int64_t)machine->probe->disk_free;
	const int64_t used = (int64_t)machine->probe->disk - engine_room;

	if (!machine->copies->n_copies || room < 0)
		return false;
	if (!request->protection && least_room(&input->cluster) < move_with_margin(used))
		return true;
	if (!request->offsite)
		return false;
	if (llabs(room - engine_room) > room / 100)
		return true;
	return room - move_with_margin(used) <
	       (request->protection ? 0 : saved_bytes(request->offsite));
}
