/* Finds the standbys of a namespace that `volume standby --all` refreshes now, and reports the
 * others. */
#include "ployzctl/client/workload/pacing.h"
#include "ployzctl/data/volumes/volumes.h"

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

const struct timetable_row *standby_turn_schedule(const struct ployzctl *ctl,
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

int standby_turn_choose(struct ployzctl *ctl, const struct timetable *timetable,
			struct inventory *inventory, const struct head *head,
			struct standby_sites *sites, struct pairs *chosen)
{
	const struct timetable_row *paced = standby_turn_schedule(ctl, timetable);
	int first = standbys_survey(ctl, timetable, inventory, head, sites);

	for (size_t i = 0; i < sites->count; i++) {
		const struct standby_site *site = &sites->items[i];
		const struct head_volume *waiting_volume =
			paced && site->machine
				? standbys_waiting(paced, inventory, sites, site, time_now_usec())
				: NULL;
		const int code = waiting_volume ? skip_site(paced, head, site, waiting_volume)
						: take_site(site, chosen);

		first = first ?: code;
	}
	return first;
}
