/* Chooses another machine for the volumes of a branch if their own has no room or no memory (pure
 * decision). */
#include "lib/model/rules/copy-ranking.h"
#include "lib/model/rules/move-check.h"
#include "ployzctl/data/redeploy/redeploy.h"

/* Whether the copies from machine `from` can all be made on machine `to`. */
static bool can_copy(const struct inventory *inventory, const struct lineage *lineage,
		     const char *from, const char *to)
{
	_cleanup_free_ struct move_survey *surveys = NULL;
	size_t count = 0;

	if (!inventory_listing(inventory, from) || !inventory_listing(inventory, to))
		return false;
	for (size_t i = 0; i < lineage->n_volumes; i++) {
		const struct fill *fill = &lineage->volumes[i];

		if (!streq(fill->from, from) && !streq(fill->machine, to))
			continue;
		if (!inventory_listing(inventory, fill->from))
			return false;
		*array_add(surveys, count) = (struct move_survey){
			.role = ROLE_BRANCH,
			.claim = CLAIM_SPARE,
			.ns = lineage->source,
			.to_ns = "",
			.volume = fill->volume,
			.from = fill->from,
			.to = to,
			.generation = fill->generation,
			.driver = fill->driver,
			.source = inventory_listing(inventory, fill->from),
			.target = inventory_listing(inventory, to),
		};
	}
	return move_check(surveys, count, NULL) == 0;
}

static bool admits_services(const struct manifest *manifest, const struct lineage *lineage,
			    const char *from, const struct member *member)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		for (size_t j = 0; j < lineage->n_volumes; j++)
			if (streq(lineage->volumes[j].from, from) &&
			    service_mounts(&manifest->services[i], lineage->volumes[j].volume) &&
			    !copy_ranking_admits(&manifest->services[i].placement, member))
				return false;
	return member->life_cycle == MACHINE_ACTIVE;
}

/* Returns the suitable machine with the most room, or NULL. */
static const char *find_other(const struct inventory *inventory, const struct manifest *manifest,
			      const struct lineage *lineage, const char *from, char *const *avoided)
{
	const char *best = NULL;

	for (size_t i = 0; i < inventory->snapshot->n_members; i++) {
		const struct member *member = inventory->snapshot->members[i];

		if (!strv_contains(avoided, member->id) &&
		    admits_services(manifest, lineage, from, member) &&
		    can_copy(inventory, lineage, from, member->id) &&
		    (!best || inventory_listing(inventory, member->id)->free_bytes >
				      inventory_listing(inventory, best)->free_bytes))
			best = member->id;
	}
	return best;
}

/* Returns false if `to` is NULL. */
static bool move(struct lineage *lineage, const char *from, const char *to)
{
	for (size_t i = 0; to && i < lineage->n_volumes; i++) {
		if (!streq(lineage->volumes[i].from, from))
			continue;
		free(lineage->volumes[i].machine);
		lineage->volumes[i].machine = xstrdup(to);
	}
	return to;
}

void branch_choose_sites(const struct inventory *inventory, const struct manifest *manifest,
			 struct lineage *lineage)
{
	for (size_t i = 0; i < lineage->n_volumes; i++) {
		const char *from = lineage->volumes[i].from;

		if (streq(lineage->volumes[i].machine, from) &&
		    !can_copy(inventory, lineage, from, from))
			move(lineage, from, find_other(inventory, manifest, lineage, from, NULL));
	}
}

bool branch_leave_site(const struct inventory *inventory, const struct manifest *manifest,
		       struct lineage *lineage, const char *crowded, char *const *avoided)
{
	bool has_moved = false;

	for (size_t i = 0; i < lineage->n_volumes; i++) {
		const char *from = lineage->volumes[i].from;

		if (streq(lineage->volumes[i].machine, crowded))
			has_moved |= move(lineage, from,
					  find_other(inventory, manifest, lineage, from, avoided));
	}
	return has_moved;
}
