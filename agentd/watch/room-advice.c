/* Describes what takes the room on a disk, and chooses the steps that free it (pure). */
#include "agentd/watch/disks.h"

#include <inttypes.h>

#define SMALL_DIVISOR 100 /* a use below this fraction of the total gets no step */

static const char *const names[ROOM_USES] = {
	[ROOM_IMAGES] = "images",     [ROOM_BUILD_CACHE] = "build cache",
	[ROOM_VOLUMES] = "volumes",   [ROOM_COPIES] = "snapshots and old copies",
	[ROOM_LOGS] = "logs",	      [ROOM_STORE] = "the store",
	[ROOM_STANDBYS] = "standbys", [ROOM_ORIGINALS] = "Compose's original volumes",
	[ROOM_OTHER] = "other files",
};

/* `amount` counts what the disk lacks: bytes or inodes. */
struct share {
	enum room_use use;
	uint64_t amount;
};
struct ranking {
	struct share shares[ROOM_USES]; /* the largest first */
	uint64_t total;
	bool inodes;
};

/* The engines report an unknown size as -1. */
static uint64_t number_of(const json_t *object, const char *key)
{
	return (uint64_t)MAX2(json_integer_value(json_object_get(object, key)), 0);
}

/* Podman 4 reports no total, so its layers are estimated from the images. */
void room_take_engine(struct room *room, const json_t *usage)
{
	const uint64_t layers = number_of(usage, "LayersSize");
	uint64_t own = 0, most_shared = 0;
	const json_t *item = NULL;
	size_t i = 0;

	json_array_foreach (json_object_get(usage, "Images"), i, item) {
		const uint64_t size = number_of(item, "Size");
		const uint64_t shared = MIN2(number_of(item, "SharedSize"), size);

		own += size - shared;
		most_shared = MAX2(most_shared, shared);
	}
	room->bytes[ROOM_IMAGES] = layers ? layers : own + most_shared;
	json_array_foreach (json_object_get(usage, "BuildCache"), i, item)
		if (!json_is_true(json_object_get(item, "Shared")))
			room->bytes[ROOM_BUILD_CACHE] += number_of(item, "Size");
}

static int compare_shares(const void *a, const void *b)
{
	const struct share *x = a, *y = b;

	if (x->amount == y->amount)
		return (int)x->use - (int)y->use;
	return x->amount > y->amount ? -1 : 1;
}

/* Copies can share their blocks with a volume, so they get at most what the others leave. */
static struct ranking rank(const struct room *room, const struct disk *disk)
{
	static const enum room_use order[] = { ROOM_STORE,    ROOM_LOGS,	ROOM_VOLUMES,
					       ROOM_IMAGES,   ROOM_BUILD_CACHE, ROOM_ORIGINALS,
					       ROOM_STANDBYS, ROOM_COPIES };
	const bool inodes = disk_lacks_inodes(disk_judge(disk));
	const uint64_t *amounts = inodes ? room->files : room->bytes;
	uint64_t left = inodes ? disk->used_inodes : disk->used_bytes;
	struct ranking ranking = { .total = left, .inodes = inodes };

	for (size_t i = 0; i < ARRAY_SIZE(order); i++) {
		ranking.shares[i] = (struct share){ order[i], MIN2(amounts[order[i]], left) };
		left -= ranking.shares[i].amount;
	}
	ranking.shares[ARRAY_SIZE(order)] = (struct share){ ROOM_OTHER, left };
	qsort(ranking.shares, ROOM_USES, sizeof(*ranking.shares), compare_shares);
	return ranking;
}

static const char *name_of(const struct room *room, enum room_use use, bool inodes)
{
	if (use == ROOM_OTHER && room->incomplete)
		return "unmeasured files";
	if (use == ROOM_OTHER && inodes && room->bytes[ROOM_IMAGES])
		return "images and other files";
	return names[use];
}

char *room_text(const struct room *room, const struct disk *disk)
{
	const struct ranking ranking = rank(room, disk);
	struct strbuf text = STRBUF_INIT;

	for (size_t i = 0; i < ROOM_USES && ranking.shares[i].amount; i++) {
		const struct share *share = &ranking.shares[i];
		_cleanup_free_ char *amount =
			ranking.inodes ? xasprintf("%" PRIu64 " inodes", share->amount)
				       : size_human(share->amount);

		strbuf_printf(&text, "%s%s %s", i ? ", " : "",
			      name_of(room, share->use, ranking.inodes), amount);
	}
	return text.text;
}

/* Returns NULL if the use has no step of its own. */
static char *step_of(const struct room *room, enum room_use use, bool inodes, const char *path)
{
	switch (use) {
	case ROOM_IMAGES:
		return room->prunable_images
			       ? xstrdup("`ployzctl image prune --keep 1` deletes the "
					 "images of earlier revisions")
			       : NULL;
	case ROOM_BUILD_CACHE:
		return xstrdup(
			"on that machine, `docker builder prune --all` deletes the build cache");
	case ROOM_VOLUMES:
		return xstrdup("delete data in the volumes that `ployzctl volume ls` shows, or "
			       "enlarge the disk");
	case ROOM_COPIES:
		return xstrdup("`ployzctl volume prune` deletes snapshots and old copies");
	case ROOM_STANDBYS:
		return xstrdup("`ployzctl volume standby NAMESPACE --on MACHINE` makes a standby "
			       "elsewhere, and prints the command that deletes this one");
	case ROOM_ORIGINALS:
		return xasprintf(
			"on that machine, `docker compose down` in the project's directory "
			"and then `docker volume rm%s` delete the data from before the "
			"takeover",
			room->originals);
	case ROOM_LOGS:
		return xstrdup("a lower `log` limit in the manifests shortens the logs");
	case ROOM_OTHER:
		return xasprintf("on that machine, `du -xah%s $(stat -c %%m %s) | "
				 "sort -h | tail -30` shows the largest files (delete none of the "
				 "engine's or of Ployz's)",
				 inodes ? " --inodes" : "", path);
	default:
		return NULL;
	}
}

/* The largest use with a step comes first. Unneeded images, copies and originals follow; on a full
 * disk it helps even if it is small. */
struct next_step room_step(const struct room *room, const struct disk *disk, const char *path)
{
	const struct ranking ranking = rank(room, disk);
	const bool full = disk_is_full(disk_judge(disk));
	_cleanup_(strbuf_clear) struct strbuf steps = STRBUF_INIT;

	for (size_t i = 0; i < ROOM_USES; i++) {
		const struct share *share = &ranking.shares[i];
		const bool prunable = share->use == ROOM_IMAGES || share->use == ROOM_COPIES ||
				      share->use == ROOM_ORIGINALS;
		const bool uncounted = share->use == ROOM_IMAGES && ranking.inodes;
		const bool helps = share->amount > (full ? 0 : ranking.total / SMALL_DIVISOR);
		_cleanup_free_ char *step = step_of(room, share->use, ranking.inodes, path);

		/* A full disk refuses the deploy that would shorten the logs. */
		if (!step || (full && share->use == ROOM_LOGS))
			continue;
		if ((helps || uncounted) && (prunable || !steps.size))
			strbuf_printf(&steps, "%s %s", steps.size ? ";" : ":", step);
	}
	return next_step_new("free up space on that disk%s", steps.size ? steps.text : "");
}
