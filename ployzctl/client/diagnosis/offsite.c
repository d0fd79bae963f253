/* Describes the off-site backups for `status`, and finds the data that no copy protects (pure). */
#include "lib/model/recovery/unfinished.h"
#include "lib/model/rules/offsite-gaps.h"
#include "lib/model/rules/outside.h"
#include "ployzctl/client/diagnosis/diagnosis.h"

#define DAY_S 86400

const struct secret_version *status_offsite_settings(const struct status *status)
{
	_cleanup_free_ char *subject = secret_subject(SYSTEM_NAMESPACE, OFFSITE_SECRET);
	const struct secret *secret = map_get(&status->keyring.secrets, subject);

	return secret ? secret_version(secret, 0) : NULL;
}

char *status_offsite_summary(const struct status *status)
{
	const struct offsite_state *state = status->offsite;
	_cleanup_free_ char *time = NULL, *age = NULL;

	if (!status_offsite_settings(status) || status->offsite_error)
		return NULL;
	if (!state || !state->completed_s)
		return xstrdup("off-site backup: this cluster has no complete one");
	time = time_format((uint64_t)state->completed_s * 1000000);
	age = age_of(time, status->now_usec);
	return xasprintf("off-site backup: the last complete one is %s old", age ?: "-");
}

/* Returns the time of the last complete backup or of the setup. Falls back to the date of the
 * settings, because the record expires after 90 days without a command. */
static int64_t protected_since_s(const struct status *status)
{
	if (status->offsite && status->offsite->since_s)
		return MAX2(status->offsite->completed_s, status->offsite->since_s);
	return (int64_t)(time_or_zero(status_offsite_settings(status)->since) / 1000000);
}

static struct next_step overdue_step(const struct timetable_row *row)
{
	if (!timetable_schedule(row))
		return next_step_new("run `ployzctl offsite backup`; `ployzctl offsite set "
				     "REPOSITORY` schedules it again");
	if (timetable_is_paused(row))
		return next_step_new(
			"unless this is a drill, run `ployzctl schedule resume " OFFSITE_SCHEDULE
			"`");
	return next_step_new("run `ployzctl schedule run " OFFSITE_SCHEDULE "`");
}

/* Returns the time of the oldest of the namespaces' last backups, or 0 if there is none. */
static int64_t all_saved_s(const struct status *status)
{
	int64_t oldest_s = INT64_MAX;

	for (size_t i = 0; i < status->snapshot->n_heads; i++) {
		const struct head *head = status->snapshot->heads[i].head;
		const struct offsite_saved *saved = offsite_saved_of(status->offsite, head->ns);

		if (saved && (head->n_services || head->n_volumes))
			oldest_s = MIN2(oldest_s, saved->at_s);
	}
	return oldest_s == INT64_MAX ? 0 : oldest_s;
}

/* Returns when the first backup after the last complete one, and after `saved_s`, was due, if its
 * grace period has passed, or else 0. */
static int64_t overdue_since_s(const struct status *status, int64_t saved_s)
{
	const struct timetable_row *row = map_get(&status->timetable.rows, OFFSITE_SCHEDULE);
	const struct schedule_record *schedule = timetable_schedule(row);
	const struct schedule_run *last = schedule_last_run(timetable_state(row));
	const int64_t now_s = (int64_t)(status->now_usec / 1000000);
	int64_t due_s = 0, grace_s = SCHEDULE_LATE_S;

	if (!status_offsite_settings(status) || status->timetable_error)
		return 0;
	saved_s = MAX2(saved_s, protected_since_s(status));
	due_s = schedule ? times_next(schedule->times, saved_s) : saved_s + DAY_S;
	if (due_s > now_s || !status->records)
		return 0;
	if (schedule)
		grace_s = MIN2(grace_s, times_next(schedule->times, due_s) - due_s);
	/* The backup is not overdue while the first run that was due is still running. */
	if (schedule && last && last->outcome == RUN_RUNNING && last->due_s <= due_s)
		return 0;
	return now_s > due_s + grace_s ? due_s : 0;
}

/* While `lacks_data` is a problem of its own, only a missing backup of the rest is reported, so
 * that this further failure causes an alert. */
static void add_overdue(const struct status *status, bool lacks_data, struct problem_list *problems)
{
	const struct timetable_row *row = map_get(&status->timetable.rows, OFFSITE_SCHEDULE);
	const int64_t due_s = overdue_since_s(status, lacks_data ? all_saved_s(status) : 0);
	_cleanup_free_ char *time = NULL, *due = NULL;

	if (!due_s)
		return;
	due = offsite_time(due_s);
	time = status->offsite && status->offsite->completed_s
		       ? offsite_time(status->offsite->completed_s)
		       : NULL;
	problem_add(problems, PROBLEM_OFFSITE_OVERDUE, NULL, overdue_step(row),
		    "the off-site backup that was due at %s is missing; %s%s", due,
		    time ? "the last complete one is of " : "this cluster has no complete one",
		    time ?: "");
}

/* Whether the restore would replace a volume whose machine answers, and is not known to lack it. */
static bool replaces_data(const struct status *status, const struct unfinished_restore *restore,
			  const struct head *head)
{
	if (!head || !(restore->volume || head->n_services))
		return false;
	for (size_t i = 0; i < head->n_volumes; i++) {
		const struct head_volume *record = &head->volumes[i];
		const struct response *response =
			workload_response(&status->workload, record->machine);

		if (!response || response->contact == CONTACT_SILENT ||
		    (restore->volume && !streq(restore->volume, record->name)))
			continue;
		if (!response->copies ||
		    volume_copy_is_complete(volume_listed_find(response->copies, head->ns,
							       record->name, record->generation)))
			return true;
	}
	return false;
}

/* Returns the step for an unfinished restore. Advises giving up first if the restore would replace
 * present data, because the lost machine may have returned. */
static struct next_step unfinished_step(const struct status *status,
					const struct unfinished_restore *restore,
					const struct head *head, const char *target)
{
	if (replaces_data(status, restore, head))
		return next_step_new(
			"unless it is still running, keep the present data and give it up with "
			"`ployzctl offsite restore %s --abandon`, or replace that data and finish "
			"it with `ployzctl offsite restore %s`",
			target, restore->arguments);
	return next_step_new("unless it is still running, finish it with `ployzctl offsite restore "
			     "%s`, or give it up with `ployzctl offsite restore %s --abandon`",
			     restore->arguments, target);
}

static void add_unfinished(const struct status *status, const struct unfinished_restore *restore,
			   struct problem_list *problems)
{
	const struct snapshot_head *at = snapshot_head(status->snapshot, restore->ns);
	_cleanup_free_ char *target = unfinished_target(restore),
			    *time = offsite_time(restore->began_s);

	if (!restore->arguments || unfinished_is_obsolete(restore, at ? at->head : NULL))
		return;
	problem_add(problems, PROBLEM_RESTORE_UNFINISHED, OBJECT_OF(restore->ns),
		    unfinished_step(status, restore, at ? at->head : NULL, target),
		    "the restore of %s %s, which began at %s, is unfinished",
		    restore->volume ? "volume" : "namespace", target, time);
}

static void add_fork(const struct offsite_state *state, struct problem_list *problems)
{
	_cleanup_free_ char *step = NULL;

	if (!state || !state->chain || !state->chain->rival)
		return;
	step = offsite_fork_step(state->chain->rival);
	problem_add(problems, PROBLEM_OFFSITE_FORKED, NULL, next_step_new("%s", step),
		    "another writer has put backup %s into the off-site repository, so no backup "
		    "expires",
		    state->chain->rival);
}

/* Whether data outside volumes makes a backup incomplete. An older member would refuse the key that
 * declines such data. */
static bool counts_outside(const struct status *status)
{
	_cleanup_(strv_freep) char **older = keyring_older_members(&status->keyring);

	return status_offsite_settings(status) && !older;
}

static void add_written(const struct status *status, const struct head *head,
			const struct head_service *service, struct pairs *gaps)
{
	for (size_t i = 0; i < service->n_slots; i++) {
		const struct slot *slot = &service->slots[i];
		const struct member *member = snapshot_member(status->snapshot, slot->machine);
		const struct instance *seen =
			workload_state(&status->workload, slot->machine, slot->instance).last;

		for (size_t j = 0; member && seen && j < seen->image_data.count; j++)
			outside_add_image(
				gaps,
				&(struct outside_image){
					head->ns, workload_spec(&status->workload, head, service),
					slot->machine, member->life_cycle != MACHINE_ACTIVE,
					seen->image_data.items[j].key,
					seen->image_data.items[j].value });
	}
}

/* Only the lists of copies show the data of a service without instances. */
static void add_left(const struct status *status, const struct head *head,
		     const struct manifest *manifest, struct pairs *gaps)
{
	for (size_t i = 0; i < status->workload.n_responses; i++) {
		const struct response *response = &status->workload.responses[i];
		const struct member *member = snapshot_member(status->snapshot, response->machine);

		for (size_t j = 0; member && response->copies && j < response->copies->n_image_data;
		     j++) {
			const struct volume_copy *copy = &response->copies->image_data[j];

			if (outside_is_current(head, copy))
				outside_add_image(
					gaps,
					&(struct outside_image){
						head->ns, manifest_service(manifest, copy->service),
						member->id, member->life_cycle != MACHINE_ACTIVE,
						copy->target, copy->volume });
		}
	}
}

/* Returns whether the namespace has such data. */
static bool add_outside(const struct status *status, const struct head *head,
			struct problem_list *problems)
{
	const struct release *release = map_get(&status->workload.releases, head->ns);
	_cleanup_(pairs_free) struct pairs gaps = {};
	_cleanup_(strbuf_clear) struct strbuf list = STRBUF_INIT;

	if (!release || head_is_rehearsal(head))
		return false;
	for (size_t i = 0; i < head->n_services; i++)
		add_written(status, head, &head->services[i], &gaps);
	add_left(status, head, release->manifest, &gaps);
	outside_add_paths(&gaps, head, release->manifest);
	for (size_t i = 0; i < gaps.count; i++)
		strbuf_printf(&list, "%s%s", i ? ", " : "", gaps.items[i].key);
	if (gaps.count)
		problem_add(problems, PROBLEM_OFFSITE_LACKS_DATA, OBJECT_OF(head->ns),
			    next_step_new("%s%s", gaps.count > 1 ? "for the first: " : "",
					  gaps.items[0].value),
			    "the off-site backups lack %s", list.text);
	return gaps.count > 0;
}

void status_offsite_problems(const struct status *status, struct problem_list *problems)
{
	bool lacks_data = false;

	if (status->offsite_error && !status->timetable_error) {
		problem_add(problems, PROBLEM_CHECK_FAILED, OBJECT_OF("offsite"),
			    next_step_new("run `ployzctl offsite ls`"),
			    "cannot check the off-site backups: %s", status->offsite_error);
		return;
	}
	for (size_t i = 0; status->offsite && i < status->offsite->n_restores; i++)
		add_unfinished(status, &status->offsite->restores[i], problems);
	for (size_t i = 0, n = counts_outside(status) ? status->snapshot->n_heads : 0; i < n; i++)
		lacks_data |= add_outside(status, status->snapshot->heads[i].head, problems);
	add_overdue(status, lacks_data, problems);
	add_fork(status->offsite, problems);
}

/* --- notes */

static struct next_step protection_step(const struct status *status, const struct head *head,
					const struct head_volume *volume)
{
	const struct member *member = snapshot_member(status->snapshot, volume->machine);

	if (volume->mode == VOLUME_SHARED)
		return next_step_new("if its data matters, deploy it with the mode colocated");
	if (volume->unsaved)
		return next_step_new("if its data matters, remove `backup: false` from it");
	if (status_offsite_settings(status) && member && !member_takes_part(member))
		return next_step_new("its machine was removed, so run `ployzctl volume show %s/%s`",
				     head->ns, volume->name);
	if (status_offsite_settings(status))
		return next_step_new("run `ployzctl offsite backup %s`", head->ns);
	return next_step_new("run `ployzctl offsite set REPOSITORY`");
}

static void add_notes(const struct status *status, const struct head *head,
		      struct problem_list *notes)
{
	const struct release *release = map_get(&status->workload.releases, head->ns);
	_cleanup_(strv_freep) char **paths = release ? offsite_host_paths(release->manifest) : NULL;
	_cleanup_free_ char *list = strv_join(paths, ", ");

	for (size_t i = 0; i < head->n_volumes; i++) {
		const struct head_volume *volume = &head->volumes[i];
		const bool earlier = offsite_is_earlier(status->offsite, head->ns, volume);

		if (readiness_standby(&status->workload, head->ns, volume) ||
		    (!earlier && offsite_has_volume(status->offsite, head->ns, volume->name)))
			continue;
		problem_add(notes, PROBLEM_VOLUME_UNPROTECTED, OBJECT_OF(head->ns, volume->name),
			    protection_step(status, head, volume),
			    "volume %s/%s has neither a standby nor an off-site backup%s", head->ns,
			    volume->name, earlier ? " since it was created or imported" : "")
			->mergeable = true;
	}
	if (paths && !counts_outside(status))
		problem_add(
			notes, PROBLEM_HOST_PATHS_UNSAVED, OBJECT_OF(head->ns),
			next_step_new("move that data into a volume, or back it up in another way"),
			"namespace %s can write to host paths that no off-site backup has: %s",
			head->ns, list);
}

void status_offsite_notes(const struct status *status, struct problem_list *notes)
{
	const struct timetable_row *row = map_get(&status->timetable.rows, OFFSITE_SCHEDULE);

	if (status->snapshot->mirror || status->keyring_error || status->offsite_error)
		return;
	if (status_offsite_settings(status) && timetable_schedule(row) &&
	    timetable_is_paused(row) && !overdue_since_s(status, 0))
		problem_add(notes, PROBLEM_OFFSITE_OVERDUE, NULL, overdue_step(row),
			    "the cluster makes no off-site backups: schedule " OFFSITE_SCHEDULE
			    " is paused");
	for (size_t i = 0; i < status->snapshot->n_heads; i++)
		add_notes(status, status->snapshot->heads[i].head, notes);
}
