/* Chooses the machines that have room for the temporary snapshots of a backup (pure). */
#include "lib/model/rules/move-site.h"

#include <stdlib.h>

#include "lib/base/mem.h"
#include "lib/base/str.h"
#include "lib/model/rules/move-check.h"

struct choice {
	const struct move_site *machines;
	size_t n_machines;
	struct move_survey *placed; /* has space for all volumes */
	size_t n_placed;
};

enum volume_driver move_site_driver(enum volume_driver driver, const struct volume_listed *target)
{
	return target->pool_bytes < 0 ? VOLUME_DIR : driver;
}

/* Describes the snapshot on the volume's own machine. Returns false if it cannot be read. */
static bool survey_at_home(const struct choice *choice, const struct head *head, const char *volume,
			   struct move_survey *survey)
{
	const struct head_volume *record = head_volume(head, volume, NULL);

	for (size_t i = 0; record && i < choice->n_machines; i++) {
		const struct volume_listed *listed = choice->machines[i].listed;

		if (!listed || !streq(choice->machines[i].member->id, record->machine))
			continue;
		*survey = (struct move_survey){
			.role = ROLE_SNAPSHOT,
			.ns = head->ns,
			.volume = volume,
			.from = record->machine,
			.to = record->machine,
			.generation = record->generation,
			.driver = record->driver,
			.source = listed,
			.target = listed,
		};
		return move_check_ends(survey, NULL) == 0;
	}
	return false;
}

static int largest_first(const void *a, const void *b)
{
	const struct volume_copy *x = move_source(a), *y = move_source(b);

	if (x->bytes != y->bytes)
		return x->bytes > y->bytes ? -1 : 1;
	return strcmp(x->volume, y->volume);
}

/* Returns the bytes that the target has left with this snapshot; negative: it lacks them. */
static int64_t room_left(struct choice *choice, const struct move_survey *survey)
{
	choice->placed[choice->n_placed] = *survey;
	return move_room(survey) - move_needed(choice->placed, choice->n_placed + 1, survey);
}

/* Returns the snapshot on the machine that has the most room left, or lacks the least. */
static struct move_survey best_site(struct choice *choice, const struct move_survey *home)
{
	struct move_survey best = *home;

	for (size_t i = 0; i < choice->n_machines; i++) {
		const struct move_site *site = &choice->machines[i];
		struct move_survey survey = *home;

		if (!site->listed || site->member->life_cycle != MACHINE_ACTIVE)
			continue;
		survey.to = site->member->id;
		survey.target = site->listed;
		survey.driver =
			(int)move_site_driver((enum volume_driver)home->driver, site->listed);
		if (move_check_ends(&survey, NULL) == 0 && move_is_verified(&survey) &&
		    room_left(choice, &survey) > room_left(choice, &best))
			best = survey;
	}
	return best;
}

static int refuse(const struct move_survey *best, int64_t lacking, struct failure *failure)
{
	_cleanup_free_ char *size = size_human((uint64_t)lacking);

	return failure_set(
		failure, FAILURE_REFUSED,
		"free that space (`ployzctl volume ls` shows old copies), or add a machine",
		"cannot back up volume %s/%s: no machine has room for its snapshot, and "
		"machine %s lacks %s of disk space",
		best->ns, best->volume, best->to, size);
}

/* A machine's own volumes get its room before those of other machines do. */
int move_choose_sites(const struct head *head, char *const *volumes,
		      const struct move_site *machines, size_t n_machines, struct pairs *sites,
		      struct failure *failure)
{
	const size_t n_volumes = strv_count(volumes);
	_cleanup_free_ struct move_survey *homes = xcalloc(n_volumes + 1, sizeof(*homes));
	_cleanup_free_ struct move_survey *placed = xcalloc(n_volumes + 1, sizeof(*placed));
	struct choice choice = { machines, n_machines, placed, 0 };
	size_t n_homes = 0, n_left = 0;

	for (size_t i = 0; i < n_volumes; i++)
		n_homes += survey_at_home(&choice, head, volumes[i], &homes[n_homes]);
	qsort(homes, n_homes, sizeof(*homes), largest_first);
	for (size_t i = 0; i < n_homes; i++)
		if (move_room(&homes[i]) < 0 || room_left(&choice, &homes[i]) >= 0)
			placed[choice.n_placed++] = homes[i];
		else
			homes[n_left++] = homes[i];
	for (size_t i = 0; i < n_left; i++) {
		const struct move_survey best = best_site(&choice, &homes[i]);
		const int64_t left = room_left(&choice, &best);

		if (left < 0)
			return refuse(&best, -left, failure);
		placed[choice.n_placed++] = best;
		pairs_add(sites, best.volume, best.to);
	}
	return 0;
}
