/* Chooses the machines that have room for the temporary snapshots of a backup (pure decision). */
#include "lib/model/rules/move-site.h"

#include <stdlib.h>

#include "lib/base/mem.h"
#include "lib/base/str.h"
#include "lib/model/rules/move-check.h"
#include "lib/model/rules/rewind.h"

struct choice {
	const struct move_site *machines;
	size_t n_machines;
	const struct offsite_state *offsite;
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
			.to_ns = head->ns,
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

static int64_t inodes_left(struct choice *choice, const struct move_survey *survey)
{
	choice->placed[choice->n_placed] = *survey;
	return room_inodes_left(move_inodes(choice->placed, choice->n_placed + 1, survey));
}

/* Returns the bytes that the target has left with this snapshot; negative: it lacks them, or
 * inodes. */
static int64_t room_left(struct choice *choice, const struct move_survey *survey)
{
	choice->placed[choice->n_placed] = *survey;
	if (inodes_left(choice, survey) < 0)
		return inodes_left(choice, survey) * ROOM_INODE_BYTES;
	return move_room(survey) - move_needed(choice->placed, choice->n_placed + 1, survey) -
	       move_reserve(choice->placed, choice->n_placed + 1, survey);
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
		survey.driver = move_site_driver((enum volume_driver)home->driver, site->listed);
		if (move_check_ends(&survey, NULL) == 0 &&
		    room_left(choice, &survey) > room_left(choice, &best))
			best = survey;
	}
	return best;
}

static int refuse(const struct move_survey *best, int64_t bytes, int64_t inodes,
		  struct failure *failure)
{
	_cleanup_free_ char *size =
		inodes > 0 ? xasprintf("%lld", (long long)inodes) : size_human((uint64_t)bytes);

	return failure_set(
		failure, FAILURE_REFUSED,
		"free that space (`ployzctl volume ls` shows old copies), or add a machine",
		"cannot back up volume %s/%s: no machine has room for its snapshot, and "
		"machine %s lacks %s %s",
		best->ns, best->volume, best->to, size, inodes > 0 ? "inodes" : "of disk space");
}

/* Returns the machine with the newest standby that a backup may refresh, or NULL. A volume that has
 * gone back in time has none, because its new standby would rank before the copy with newer data.
 */
static const struct move_site *standby_site(const struct choice *choice, const struct head *head,
					    const struct move_survey *home)
{
	const struct head_volume *record = head_volume(head, home->volume, NULL);
	const struct volume_copy *live = move_source(home), *newest = NULL;
	const struct move_site *found = NULL;

	if (rewind_lacked_backup(record, live, choice->offsite))
		return NULL;
	for (size_t i = 0; i < choice->n_machines; i++) {
		const struct move_site *site = &choice->machines[i];

		for (size_t j = 0; site->listed && j < site->listed->n_copies; j++) {
			const struct volume_copy *copy = &site->listed->copies[j];

			if (rewind_lacks_standby(record, live, copy))
				return NULL;
			if (streq(copy->ns, head->ns) && ancestry_is_standby(record, copy) &&
			    !streq(site->member->id, home->from) &&
			    (!newest || ancestry_is_newer(copy, newest))) {
				newest = copy;
				found = site;
			}
		}
	}
	return found;
}

/* Places the copy as the volume's next standby, and returns true, if that has room. */
static bool place_as_standby(struct choice *choice, const struct move_survey *home,
			     const struct move_site *site)
{
	struct move_survey survey = *home;

	survey.to = site->member->id;
	survey.target = site->listed;
	survey.standby = true;
	if (move_check_ends(&survey, NULL) < 0 || room_left(choice, &survey) < 0)
		return false;
	choice->placed[choice->n_placed++] = survey;
	return true;
}

/* The standbys of one machine's volumes must keep showing one instant, so all are refreshed or
 * none, including those of volumes that the backup leaves out. */
static void place_standbys(struct choice *choice, const struct head *head, const char *machine)
{
	const size_t before = choice->n_placed;

	for (size_t i = 0; i < head->n_volumes; i++) {
		const struct head_volume *record = &head->volumes[i];
		struct move_survey home = { .role = ROLE_SNAPSHOT };
		const struct move_site *site = NULL;

		if (!streq(record->machine, machine) || record->mode == VOLUME_SHARED)
			continue;
		if (survey_at_home(choice, head, record->name, &home))
			site = standby_site(choice, head, &home);
		if (site ? !place_as_standby(choice, &home, site)
			 : strv_count(record->standbys) > 0) {
			choice->n_placed = before;
			return;
		}
	}
}

static bool is_placed(const struct choice *choice, const char *volume)
{
	for (size_t i = 0; i < choice->n_placed; i++)
		if (streq(choice->placed[i].volume, volume))
			return true;
	return false;
}

static bool place_at_home(struct choice *choice, const struct move_survey *home)
{
	if (move_room(home) >= 0 && room_left(choice, home) < 0)
		return false;
	choice->placed[choice->n_placed++] = *home;
	return true;
}

/* If one volume lacks room, the standbys are used. A machine's own volumes get its room before the
 * snapshots of other machines do. */
static int place_all(struct choice *choice, const struct head *head, struct move_survey *homes,
		     size_t count, struct failure *failure)
{
	_cleanup_(strv_freep) char **machines = NULL;
	size_t n_left = 0;

	while (choice->n_placed < count && place_at_home(choice, &homes[choice->n_placed]))
		continue;
	if (choice->n_placed == count)
		return 0;
	choice->n_placed = 0;
	for (size_t i = 0; i < count; i++)
		if (!strv_contains(machines, homes[i].from)) {
			strv_push(&machines, xstrdup(homes[i].from));
			place_standbys(choice, head, homes[i].from);
		}
	for (size_t i = 0; i < count; i++)
		if (!is_placed(choice, homes[i].volume) && !place_at_home(choice, &homes[i]))
			homes[n_left++] = homes[i];
	for (size_t i = 0; i < n_left; i++) {
		const struct move_survey best = best_site(choice, &homes[i]);
		const int64_t left = room_left(choice, &best);

		if (left < 0)
			return refuse(&best, -left, -inodes_left(choice, &best), failure);
		choice->placed[choice->n_placed++] = best;
	}
	return 0;
}

int move_choose_sites(const struct head *head, char *const *volumes,
		      const struct move_cluster *cluster, struct move_sites *ret,
		      struct failure *failure)
{
	const size_t n_volumes = strv_count(volumes);
	_cleanup_free_ struct move_survey *homes = xcalloc(n_volumes + 1, sizeof(*homes));
	_cleanup_free_ struct move_survey *placed =
		xcalloc(n_volumes + head->n_volumes + 1, sizeof(*placed));
	struct choice choice = { cluster->machines, cluster->n_machines, cluster->offsite, placed,
				 0 };
	size_t n_homes = 0;
	int r = 0;

	for (size_t i = 0; i < n_volumes; i++)
		n_homes += survey_at_home(&choice, head, volumes[i], &homes[n_homes]);
	qsort(homes, n_homes, sizeof(*homes), largest_first);
	r = place_all(&choice, head, homes, n_homes, failure);
	for (size_t i = 0; r == 0 && i < choice.n_placed; i++) {
		if (!streq(placed[i].to, placed[i].from))
			pairs_add(&ret->sites, placed[i].volume, placed[i].to);
		if (placed[i].standby)
			strv_push(&ret->standbys, xstrdup(placed[i].volume));
	}
	return r;
}

void move_sites_clear(struct move_sites *sites)
{
	pairs_free(&sites->sites);
	strv_free(steal(sites->standbys));
}
