/* `ployzctl volume standby`: its options, and with --all the standbys of the whole cluster. */
#include "lib/model/rules/protection.h"
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/data/volumes/volumes.h"

static const struct config_row standby_rows[] = {
	{ "on", CONFIG_STRING, offsetof(struct standby_options, on), NULL, "MACHINE",
	  "machine that keeps the standby; by default, the one that has it, or else a suitable "
	  "one\n"
	  "A suitable machine is active, has room, and may run the services; one in another zone "
	  "or region is preferred. If there is none, the exit code is 6. Volumes that a failover "
	  "needs together get the same machine.",
	  0, 0 },
	{ "rate", CONFIG_SIZE, offsetof(struct standby_options, rate), NULL, "R",
	  "bytes per second while the services run, such as 20M; by default, unlimited", 0, 0 },
	{ "all", CONFIG_BOOL, offsetof(struct standby_options, all), NULL, NULL,
	  "every volume of the cluster that needs a standby and has room for one\n"
	  "The option replaces the argument and --on. It covers the mounted volumes, except those "
	  "of branches, shared ones, those with `standby: false` or `backup: false`, and those "
	  "that another schedule of this verb names. A skipped volume is named, and does not "
	  "change the exit code.",
	  0, 0 },
	OPTION_MAX_PAUSE,
	OPTION_WAIT,
	CONFIG_END,
};
const struct verb_options options_volume_standby = { standby_rows, sizeof(struct standby_options),
						     NULL };

/* --- the refresh; these functions return the first exit code that is not 0 */

static int refresh(struct ployzctl *ctl, const struct timetable *timetable, const char *ns,
		   struct capture_request capture, struct waiting *waiting)
{
	_cleanup_(inventory_clear) struct inventory inventory = { 0 };
	_cleanup_(standby_sites_clear) struct standby_sites sites = { 0 };
	_cleanup_(pairs_free) struct pairs chosen = { NULL, 0 };
	int first = lookup_copies(ctl, ns, NULL, INVENTORY_STATES, &inventory);
	const struct snapshot_head *at = first ? NULL : snapshot_head(inventory.snapshot, ns);

	if (!at)
		return first;
	/* The open deploy may be moving the volumes. */
	waiting->repeat = at->head->open && waiting_await(ctl, waiting, ns) > 0;
	if (waiting->repeat || ctl->ended)
		return await_report(ctl, NULL);
	first = standby_turn_choose(ctl, timetable, &inventory, at->head, &sites, &chosen);
	return capture_take_each(ctl, &inventory, ns, &chosen, capture, waiting) ?: first;
}

static int refresh_all(struct ployzctl *ctl, struct capture_request capture)
{
	_cleanup_(timetable_clear) struct timetable timetable = { .rows = MAP_INIT };
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int first = session_open(ctl);

	if (first)
		return first;
	if (snapshot_read(ctl, &snapshot, &failure) < 0 ||
	    schedules_read_commands(ctl, &timetable, &failure) < 0)
		return await_report(ctl, &failure);
	if (protection_is_routine(timetable_schedule(standby_turn_schedule(ctl, &timetable))))
		return standby_routine_run(ctl, &timetable, snapshot)
			       ?: (snapshot->errors ? EXIT_NO : 0);
	for (size_t i = 0; i < snapshot->n_heads && !ctl->ended && !ctl->signalled; i++) {
		const struct head *head = snapshot->heads[i].head;
		struct waiting waiting = { 0 };
		int code = 0;

		if (!head->n_volumes || !head->n_services || head->lineage)
			continue;
		do
			code = refresh(ctl, &timetable, head->ns, capture, &waiting);
		while (capture_repeats(ctl, &waiting, code));
		first = first ?: code;
	}
	return !first && snapshot->errors ? EXIT_NO : first;
}

int verb_volume_standby(struct ployzctl *ctl, const struct command *command)
{
	const struct standby_options *options = command->options;
	const struct capture_request capture = { .kind = CAPTURE_STANDBY,
						 .name = (char *)STANDBY_NAME,
						 .machine = options->on,
						 .rate = (int64_t)MIN2(options->rate,
								       (uint64_t)INT64_MAX) };
	const int code = standby_check_arguments(command);

	if (code)
		return code;
	return options->all ? refresh_all(ctl, capture)
			    : capture_target(ctl, command->words[0], capture);
}
