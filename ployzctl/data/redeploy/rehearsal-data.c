/* Decides whether a rehearsal copies standbys, and which ones (pure decision). */
#include "ployzctl/data/redeploy/rehearsal.h"

#include "lib/model/rules/ancestry.h"
#include "lib/model/rules/copy-ranking.h"

/* An operation that has failed may have changed the data too, so its opening entry counts. The log
 * may have dropped any operation before its first entry. */
int64_t rehearsal_last_operation(int64_t epoch, const struct head *head)
{
	if (!head)
		return INT64_MAX;
	if (epoch < 0 || streq(head->writer, head->deploy) ||
	    (head->open && !operation_has(head->open->verb, TRAIT_ONLY_COPIES)))
		return MAX2(epoch, head->epoch);
	return epoch;
}

static bool admits_services(const struct manifest *manifest, const char *volume,
			    const struct member *member)
{
	for (size_t i = 0; member && i < manifest->n_services; i++)
		if (service_mounts(&manifest->services[i], volume) &&
		    !copy_ranking_admits(&manifest->services[i].placement, member))
			return false;
	return member && member->life_cycle == MACHINE_ACTIVE;
}

static bool is_older(const struct inventory_item *a, const struct inventory_item *b)
{
	return a->copy->capture->epoch < b->copy->capture->epoch;
}

/* A deploy takes its snapshots before its commands run, so an equal epoch is too old. */
static const struct inventory_item *newest_standby(const struct inventory *inventory,
						   const struct manifest *manifest, int64_t epoch,
						   const char *volume)
{
	const struct inventory_item *newest = nullptr;

	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];
		const struct capture *capture = item->copy ? item->copy->capture : nullptr;

		if (item->state == ITEM_STANDBY && streq(item->volume, volume) && capture &&
		    capture->taken && !capture->written && !capture->held &&
		    capture->epoch > epoch && inventory_ancestry(item) == ANCESTRY_ANCESTOR &&
		    admits_services(manifest, volume,
				    snapshot_member(inventory->snapshot, item->machine)) &&
		    (!newest || is_older(newest, item)))
			newest = item;
	}
	return newest;
}

static bool share_a_service(const struct manifest *manifest, const char *a, const char *b)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		if (service_mounts(&manifest->services[i], a) &&
		    service_mounts(&manifest->services[i], b))
			return true;
	return false;
}

/* The volumes of one service, and of the services that share one of them, need one machine. */
static void gather_volumes(const struct manifest *manifest, struct lineage *lineage)
{
	struct fill *fills = lineage->volumes;
	const size_t count = lineage->n_volumes;

	for (size_t i = 0; i < count; i++)
		for (size_t j = i + 1; j < count; j++) {
			_cleanup_free_ char *apart = xstrdup(fills[j].machine);

			if (!share_a_service(manifest, fills[i].volume, fills[j].volume))
				continue;
			for (size_t k = 0; k < count; k++)
				if (streq(fills[k].machine, apart) &&
				    !streq(apart, fills[i].machine)) {
					free(fills[k].machine);
					fills[k].machine = xstrdup(fills[i].machine);
				}
		}
}

const struct inventory_item *rehearsal_choose_standbys(const struct inventory *inventory,
						       const struct manifest *manifest,
						       int64_t epoch, struct lineage *lineage)
{
	const struct inventory_item *oldest = nullptr;

	for (size_t i = 0; i < lineage->n_volumes; i++)
		if (!newest_standby(inventory, manifest, epoch, lineage->volumes[i].volume))
			return nullptr;
	for (size_t i = 0; i < lineage->n_volumes; i++) {
		struct fill *fill = &lineage->volumes[i];
		const struct inventory_item *item =
			newest_standby(inventory, manifest, epoch, fill->volume);

		codec_clear(&fill_schema, fill);
		*fill = (struct fill){ .volume = xstrdup(item->volume),
				       .machine = xstrdup(item->machine),
				       .from = xstrdup(item->machine),
				       .generation = item->generation,
				       .driver = item->copy->driver,
				       .snapshot = xstrdup(STANDBY_NAME) };
		if (!oldest || is_older(item, oldest))
			oldest = item;
	}
	gather_volumes(manifest, lineage);
	return oldest;
}
