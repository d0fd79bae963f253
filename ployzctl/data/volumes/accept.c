/* `ployzctl volume accept`: lets volumes that have gone back in time continue with their older
 * data. */
#include "ployzctl/data/volumes/volumes.h"

static const struct config_row rows[] = {
	OPTION_YES(""),
	OPTION_WAIT,
	CONFIG_END,
};
const struct verb_options options_volume_accept = { rows, 0, NULL };

/* A standby, or the volume itself for the backup that it lacks. */
struct newer_copy {
	const struct inventory_item *item;
	int64_t backup; /* its epoch */
};
struct acceptance {
	struct ployzctl *ctl;
	char *ns, *volume;
	struct inventory inventory;
	struct offsite_state *offsite;
	struct newer_copy *copies;
	size_t count;
};

static void acceptance_clear(struct acceptance *acceptance)
{
	free(acceptance->ns);
	free(acceptance->volume);
	inventory_clear(&acceptance->inventory);
	offsite_state_free(acceptance->offsite);
	free(acceptance->copies);
}

static void find_newer(struct acceptance *acceptance, const struct inventory_item *live)
{
	const struct inventory *inventory = &acceptance->inventory;
	const struct offsite_mark *backup =
		rewind_lacked_backup(live->record, live->copy, acceptance->offsite);
	_cleanup_free_ char *time = backup ? offsite_time(backup->at_s) : NULL;

	if (backup) {
		terminal_line(
			stderr,
			"volume %s/%s continues without the writes in the backup of %s, which "
			"then never expires",
			live->ns, live->volume, time);
		*array_add(acceptance->copies, acceptance->count) =
			(struct newer_copy){ live, backup->epoch };
	}
	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];
		_cleanup_free_ char *name = rewind_snapshot_name(item->generation);

		if (item->state != ITEM_STANDBY ||
		    !rewind_lacks_standby(live->record, live->copy, item->copy))
			continue;
		terminal_line(stderr,
			      "volume %s/%s continues without the writes in its standby on machine "
			      "%s, which stays as snapshot %s",
			      live->ns, live->volume, item->machine, name);
		*array_add(acceptance->copies, acceptance->count) = (struct newer_copy){ item, 0 };
	}
}

static int survey(struct acceptance *acceptance)
{
	struct inventory *inventory = &acceptance->inventory;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const int code = lookup_copies(acceptance->ctl, acceptance->ns, acceptance->volume,
				       INVENTORY_STATES, inventory);

	if (code)
		return code;
	if (!snapshot_head(inventory->snapshot, acceptance->ns))
		return namespace_report_missing(inventory->snapshot, acceptance->ns);
	if (acceptance->volume && !inventory_record(inventory, acceptance->volume))
		return lookup_not_found(inventory, acceptance->ns, acceptance->volume, NULL);
	if (schedules_read_offsite(acceptance->ctl, &acceptance->offsite, &failure) < 0)
		return await_report(acceptance->ctl, &failure);
	for (size_t i = 0; i < inventory->n_items; i++)
		if (advice_has_marks(&inventory->items[i]))
			find_newer(acceptance, &inventory->items[i]);
	return 0;
}

static int keep_copies(const struct acceptance *acceptance)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	for (size_t i = 0; i < acceptance->count; i++) {
		const struct inventory_item *item = acceptance->copies[i].item;
		const struct volume_accept request = { acceptance->ns, (char *)item->volume,
						       item->generation,
						       acceptance->copies[i].backup };
		_cleanup_(volume_step_freep) struct volume_step *step = NULL;

		if (await_machine(acceptance->ctl, SUBJECT_COPY_ACCEPT, item->machine, &request,
				  CHANGE_USEC, (void *)&step, &failure) < 0)
			return await_report(acceptance->ctl, &failure);
		if (step->state != VOLUME_STEP_DONE)
			return session_refuse(FAILURE_FAILED, step->hint, "%s",
					      step->reason ?: "cannot accept the volume");
	}
	return 0;
}

/* Returns the volumes whose standby on this machine has become a snapshot. The caller owns them. */
static char **former_standbys(const struct acceptance *acceptance, const char *machine)
{
	char **volumes = NULL;

	for (size_t i = 0; i < acceptance->count; i++) {
		const struct inventory_item *item = acceptance->copies[i].item;

		if (streq(item->machine, machine) &&
		    !streq(inventory_record(&acceptance->inventory, item->volume)->machine,
			   machine))
			strv_push_unique(&volumes, xstrdup(item->volume));
	}
	return volumes;
}

/* A failover would otherwise return to the writes that were given up. */
static int renew_standbys(const struct acceptance *acceptance)
{
	const struct inventory *inventory = &acceptance->inventory;
	int code = 0;

	for (size_t i = 0; !code && i < inventory->n_machines; i++) {
		char *machine = (char *)inventory->machines[i].id;
		_cleanup_(strv_freep) char **volumes = former_standbys(acceptance, machine);
		struct capture_request capture = { .kind = CAPTURE_STANDBY,
						   .name = (char *)STANDBY_NAME,
						   .machine = machine,
						   .volumes = volumes };

		if (volumes)
			code = capture_take(acceptance->ctl, inventory, acceptance->ns, &capture,
					    NULL);
		if (code)
			terminal_line(
				stderr,
				"the older data is accepted, but has no standby yet; run `ployzctl "
				"volume standby %s`",
				acceptance->ns);
	}
	return code;
}

int verb_volume_accept(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(acceptance_clear) struct acceptance acceptance = { .ctl = ctl };
	FILE *to = ctl->options.json ? stderr : stdout;
	int code = lookup_target(command->words[0], &acceptance.ns, &acceptance.volume);

	if (!code)
		code = session_open(ctl) ?: survey(&acceptance);
	if (code)
		return code;
	if (!acceptance.count) {
		if (lookup_report_silent(&acceptance.inventory, NULL, NEXT_STATUS))
			return EXIT_UNREACHABLE;
		terminal_line(to, "nothing to accept: no standby or backup is newer than %s",
			      command->words[0]);
		return EXIT_DONE;
	}
	if (!session_confirm(ctl->options.yes, "Continue with the older data?",
			     "accept the older data", &code))
		return code;
	code = keep_copies(&acceptance) ?: renew_standbys(&acceptance);
	if (code)
		return code;
	terminal_line(to, "%s continues with the older data", command->words[0]);
	if (offsite_saved_of(acceptance.offsite, acceptance.ns))
		terminal_line(stderr, "run `ployzctl offsite backup`, so that a failover from the "
				      "backup does that too");
	return EXIT_DONE;
}
