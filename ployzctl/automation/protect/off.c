/* `ployzctl protect --off`: removes the two schedules, and the standbys that would become stale. */
#include "ployzctl/automation/protect/protect.h"

#define CANCEL_USEC (2 * LEASE_TERM_USEC)

int protect_remove_schedule(struct ployzctl *ctl, const char *name)
{
	const struct schedule_ref ref = { .name = (char *)name, .action = SCHEDULE_REMOVE };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (await_answer(ctl, SUBJECT_SCHEDULE_CHANGE, &ref, CHANGE_USEC, NULL, &failure) < 0)
		return await_report(ctl, &failure);
	return 0;
}

/* A refresh continues without its schedule, and would leave a new standby. One that can no longer
 * be cancelled ends by itself. */
static int end_refresh(struct ployzctl *ctl, char *ns)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, ns, NULL);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(head_freep) struct head *head = NULL;
	struct waiting waiting = { 0 };

	if (await_entry(ctl, STREAM_INTENT, subject, 0, &head_schema, (void *)&head, &failure) < 0)
		return await_report(ctl, &failure);
	if (!off_cancels(head))
		return 0;
	await_machine(ctl, SUBJECT_CANCEL, head->open->machine,
		      &(struct deploy_ref){ .deploy = head->open->deploy, .ns = ns }, REQUEST_USEC,
		      NULL, &failure);
	ctl->options.wait = CANCEL_USEC;
	if (waiting_await(ctl, &waiting, ns) > 0)
		return 0;
	return session_refuse(
		FAILURE_LEASE_HELD, "run `ployzctl lease ls`",
		"cannot end the scheduled work in namespace %s: deploy %s is still open", ns,
		head->open->deploy);
}

static int delete_standbys(struct ployzctl *ctl, const struct standby_site *site)
{
	_cleanup_(deletion_clear) struct deletion deletion = {
		.ctl = ctl, .ns = site->ns, .volume = site->volume, .snapshot = STANDBY_NAME
	};
	_cleanup_free_ char *hint =
		xasprintf("run `ployzctl doctor`, and later `ployzctl volume rm %s/%s standby`",
			  site->ns, site->volume);
	const int code = end_refresh(ctl, site->ns) ?: deletion_find(&deletion);
	const char *silent = NULL;

	if (code)
		return code;
	switch (off_judge(&deletion, &silent)) {
	case OFF_REDUNDANT:
		return deletion_run(&deletion);
	case OFF_NO_STANDBY:
		return deletion_release_guards(&deletion, &deletion.inventory);
	case OFF_MACHINE_SILENT:
		return session_refuse(
			FAILURE_REFUSED, hint,
			"cannot delete the standby of volume %s/%s: machine %s does not answer",
			site->ns, site->volume, silent);
	case OFF_ONLY_COPY:
		break;
	}
	return session_refuse(FAILURE_REFUSED, hint,
			      "cannot delete the standby of volume %s/%s: it may be the "
			      "only copy of some writes",
			      site->ns, site->volume);
}

static void print_standby(const struct standby_site *site, enum off_fate fate)
{
	if (fate == OFF_DELETED)
		terminal_line(stderr,
			      "to delete: any standby of volume %s/%s with its earlier states, "
			      "also one that you have "
			      "made, if the volume is intact",
			      site->ns, site->volume);
	else if (fate == OFF_KEPT)
		terminal_line(stderr,
			      "the standby of volume %s/%s stays; to delete it, run `ployzctl "
			      "volume rm %s/%s standby`",
			      site->ns, site->volume, site->ns, site->volume);
}

int protect_off(const struct protect_state *state)
{
	struct ployzctl *ctl = state->status.ctl;
	const struct map *rows = &state->status.timetable.rows;
	const bool heals = timetable_schedule(map_get(rows, PROTECT_HEAL));
	const bool refreshes = timetable_schedule(map_get(rows, PROTECT_STANDBY));
	int first = 0;

	for (size_t i = 0; i < state->sites.count; i++)
		print_standby(&state->sites.items[i],
			      off_fate_of(&state->sites.items[i], refreshes));
	if (!heals && !refreshes) {
		terminal_line(stderr, "`protect` has no schedule in this cluster; nothing changed");
		return 0;
	}
	if (heals)
		terminal_line(stderr, "to remove: schedule " PROTECT_HEAL);
	if (refreshes)
		terminal_line(stderr, "to remove: schedule " PROTECT_STANDBY);
	terminal_line(stderr, "other schedules, off-site backups and alerts stay");
	if (ctl->options.dry_run ||
	    !session_confirm(ctl->options.yes, "End the protection?", "end the protection", &first))
		return first;
	if (heals)
		first = protect_remove_schedule(ctl, PROTECT_HEAL);
	if (!first && refreshes)
		first = protect_remove_schedule(ctl, PROTECT_STANDBY);
	if (first)
		return first;
	for (size_t i = 0; i < state->sites.count && !ctl->ended; i++) {
		const struct standby_site *site = &state->sites.items[i];
		const int code = off_fate_of(site, refreshes) == OFF_DELETED
					 ? delete_standbys(ctl, site)
					 : 0;

		first = first ?: code;
	}
	return first;
}
