/* `ployzctl volume standby`: its options, and with --all the standbys of the whole cluster. */
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/client/workload/pacing.h"
#include "ployzctl/data/volumes/volumes.h"

static const struct config_row standby_rows[] = {
	{ "on", CONFIG_STRING, offsetof(struct standby_options, on), NULL, "MACHINE",
	  "machine that keeps the standby; by default, the one that has it, or else a suitable one",
	  0, 0 },
	{ "rate", CONFIG_SIZE, offsetof(struct standby_options, rate), NULL, "R",
	  "bytes per second while the services run, such as 20M; by default, unlimited", 0, 0 },
	{ "all", CONFIG_BOOL, offsetof(struct standby_options, all), NULL, NULL,
	  "every volume of the cluster that needs a standby and has room for one", 0, 0 },
	OPTION_MAX_PAUSE,
	OPTION_WAIT,
	CONFIG_END,
};
const struct verb_options options_volume_standby = { standby_rows, sizeof(struct standby_options),
						     NULL };

/* --- the refresh; these functions return the first exit code that is not 0 */

static int take_site(const struct standby_site *site, struct pairs *chosen)
{
	if (site->failed)
		return session_refuse(FAILURE_REFUSED, site->obstacle.hint,
				      "cannot make a standby of volume %s/%s: %s", site->ns,
				      site->volume, site->obstacle.message);
	if (site->machine)
		pairs_add(chosen, site->volume, site->machine);
	else if (site->coverage == COVERAGE_WANTED)
		terminal_line(stderr, "volume %s/%s is skipped: %s; %s", site->ns, site->volume,
			      site->obstacle.message, site->obstacle.hint);
	return 0;
}

/* Returns the schedule that runs this command because it is due; NULL also for `schedule run`. */
static const struct timetable_row *paced_schedule(const struct ployzctl *ctl,
						  const struct timetable *timetable)
{
	const struct timetable_row *row = ctl->schedule && getenv("PLOYZ_SCHEDULE_DUE")
						  ? map_get(&timetable->rows, ctl->schedule)
						  : NULL;

	return timetable_schedule(row) ? row : NULL;
}

/* A run fails until a refused standby is tried again, so that its problem does not come and go. */
static int skip_site(const struct timetable_row *row, const struct head *head,
		     const struct standby_site *site, const struct head_volume *cause)
{
	_cleanup_(failure_clear) struct failure refusal = FAILURE_INIT;
	_cleanup_free_ char *pacing = pacing_text(row, head, cause);

	if (cause->standby_pause->refused && pacing_refusal(head, cause, &refusal))
		return session_refuse(FAILURE_FAILED, refusal.hint,
				      "cannot make a standby of volume %s/%s: %s", site->ns,
				      site->volume, refusal.message);
	terminal_line(stderr, "volume %s/%s is not due: it is refreshed %s", site->ns, site->volume,
		      pacing);
	return 0;
}

static int refresh(struct ployzctl *ctl, const struct timetable *timetable, const char *ns,
		   struct capture_request capture, struct waiting *waiting)
{
	_cleanup_(inventory_clear) struct inventory inventory = { 0 };
	_cleanup_(standby_sites_clear) struct standby_sites sites = { NULL, 0 };
	_cleanup_(pairs_free) struct pairs chosen = { NULL, 0 };
	const struct timetable_row *paced = paced_schedule(ctl, timetable);
	int first = lookup_copies(ctl, ns, NULL, INVENTORY_STATES, &inventory), code = 0;
	const struct snapshot_head *at = first ? NULL : snapshot_head(inventory.snapshot, ns);

	if (!at)
		return first;
	/* The open deploy may be moving the volumes. */
	waiting->repeat = at->head->open && waiting_await(ctl, waiting, ns) > 0;
	if (waiting->repeat || ctl->ended)
		return await_report(ctl, NULL);
	first = standbys_survey(ctl, timetable, &inventory, at->head, &sites);
	for (size_t i = 0; i < sites.count; i++) {
		const struct standby_site *site = &sites.items[i];
		const struct head_volume *waiting_volume =
			paced && site->machine
				? standbys_waiting(paced, &inventory, &sites, site, time_now_usec())
				: NULL;

		code = waiting_volume ? skip_site(paced, at->head, site, waiting_volume)
				      : take_site(site, &chosen);
		first = first ?: code;
	}
	code = capture_take_each(ctl, &inventory, ns, &chosen, capture, waiting);
	return code ?: first;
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
