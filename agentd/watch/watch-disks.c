/* Reports the disks that are full or nearly full, and has them surveyed while they are. */
#include "agentd/agentd.h"
#include "agentd/watch/disks.h"

#define LOCATE_POLLS 30 /* between searches of the mounts, and between jobs for a hidden disk */
#define SURVEY_USEC (15 * 60 * 1000000ull) /* between the surveys of an unchanged disk */
#define CHANGE_DIVISOR 100 /* a change by this fraction of the disk causes an earlier survey */
#define REST_FACTOR 20	   /* a survey is followed by a pause of this many times its duration */

enum place { PLACE_ENGINE, PLACE_IMAGES, PLACE_VOLUMES, PLACE_POOL, PLACE_STATE, PLACES };
static const char *const labels[PLACES] = {
	[PLACE_ENGINE] = "the container engine",
	[PLACE_IMAGES] = "the engine's images",
	[PLACE_VOLUMES] = "the volumes",
	[PLACE_POOL] = "the btrfs pool",
	[PLACE_STATE] = "agentd",
};

struct watched_disk {
	char *path;   /* NULL: there is no such place */
	char *device; /* NULL: not known */
	/* The first place on the same file system, which may be this one. Only that is surveyed. */
	const struct watched_disk *first;
	struct disk disk;
	struct job *job; /* reads a disk that agentd's user cannot reach */
	struct room_survey *survey;
	struct room *room;		/* NULL: not surveyed yet */
	struct disk surveyed;		/* `disk` at the start of the last survey */
	uint64_t began_usec, rest_usec; /* CLOCK_BOOTTIME: that start, and the end of its pause */
};
struct disk_watch {
	struct agentd *agentd;
	struct watched_disk places[PLACES];
	unsigned polls;
};

static char *path_of(const struct agentd *agentd, enum place place)
{
	const char *root = agentd->engine->root;

	switch (place) {
	case PLACE_ENGINE:
		return xstrdup(root);
	case PLACE_IMAGES:
		return xstrdup(agentd->engine->images);
	case PLACE_VOLUMES:
		return root ? xasprintf("%s/volumes", root) : NULL;
	case PLACE_POOL:
		return xstrdup(agentd->config->btrfs_pool);
	default:
		return xstrdup(agentd->config->daemon.state);
	}
}

static void on_disk(const struct volume_step *step, void *userdata)
{
	struct watched_disk *place = userdata;

	if (step->state == VOLUME_STEP_RUNNING)
		return;
	place->job = NULL;
	if (step->state == VOLUME_STEP_FAILED)
		log_debug("cannot read the free space at %s: %s", place->path, step->reason ?: "");
	else
		place->disk = (struct disk){
			.used_bytes = (uint64_t)step->done_bytes,
			.free_bytes = (uint64_t)step->total_bytes,
			.used_inodes = (uint64_t)(step->disk_inodes - step->free_inodes),
			.free_inodes = (uint64_t)step->free_inodes,
		};
}

static void locate(struct disk_watch *watch)
{
	struct agentd *agentd = watch->agentd;
	struct watched_disk *places = watch->places;

	for (enum place i = 0; i < PLACES; i++) {
		struct watched_disk *place = &places[i];

		free(place->path);
		free(place->device);
		place->path = path_of(agentd, i);
		place->device = place->path ? disk_device(place->path) : NULL;
		place->first = place->device ? places : place;
		while (!streq(place->first->device, place->device))
			place->first++;
		if (place->device && place->first == place && !place->job &&
		    disk_read(place->path, &place->disk) == -EACCES)
			place->job = job_start(
				agentd,
				&(struct volume_job){ .kind = JOB_DISK, .path = place->path }, -1,
				on_disk, place);
	}
}

static void refresh(struct disk_watch *watch)
{
	struct watched_disk *places = watch->places;

	if (!places->first || !streq(places[PLACE_ENGINE].path, watch->agentd->engine->root) ||
	    !streq(places[PLACE_IMAGES].path, watch->agentd->engine->images))
		locate(watch);
	for (struct watched_disk *place = places; place < places + PLACES; place++) {
		int r = -ENOENT;

		if (place->path && place->first == place)
			r = disk_read(place->path, &place->disk);
		if (r < 0 && r != -EACCES)
			place->disk = (struct disk){ 0 };
	}
}

/* --- surveys */

static void forget_room(struct watched_disk *place)
{
	room_survey_free(steal(place->survey));
	free(steal(place->room));
}

static void on_room(const struct room *room, void *userdata)
{
	struct watched_disk *place = userdata;
	struct room *copy = xmemdup(room, sizeof(*room));
	const uint64_t now = boot_now_usec();

	forget_room(place);
	place->room = copy;
	place->rest_usec = now + REST_FACTOR * (now - place->began_usec);
}

static bool differs(uint64_t before, uint64_t now)
{
	return MAX2(before, now) - MIN2(before, now) > before / CHANGE_DIVISOR;
}

static bool survey_is_due(const struct watched_disk *place, uint64_t now)
{
	if (place->survey || now < place->rest_usec)
		return false;
	return !place->room || now - place->began_usec >= SURVEY_USEC ||
	       disk_judge(&place->surveyed) != disk_judge(&place->disk) ||
	       differs(place->surveyed.used_bytes, place->disk.used_bytes) ||
	       differs(place->surveyed.used_inodes, place->disk.used_inodes);
}

/* The check of the previous second has read the disks. */
void disk_watch_poll(struct disk_watch *watch)
{
	const struct watched_disk *volumes = &watch->places[PLACE_VOLUMES];
	const uint64_t now = boot_now_usec();

	if (++watch->polls % LOCATE_POLLS == 0)
		locate(watch);
	if (volumes->first && disk_judge(&volumes->first->disk) != DISK_GOOD)
		standbys_give_up(watch->agentd);
	for (struct watched_disk *place = watch->places; place < watch->places + PLACES; place++) {
		if (disk_judge(&place->disk) == DISK_GOOD) {
			forget_room(place);
		} else if (survey_is_due(place, now)) {
			place->began_usec = now;
			place->surveyed = place->disk;
			place->survey =
				room_survey_new(watch->agentd, place->device, on_room, place);
		}
	}
}

/* --- problems */

static void explain(struct problem *problem, const struct watched_disk *place)
{
	_cleanup_free_ char *uses = room_text(place->room, &place->disk);

	if (uses) {
		_cleanup_free_ char *what = problem->what;

		problem->what = xasprintf("%s; it holds %s", what, uses);
	}
	problem_set_next(problem, room_step(place->room, &place->disk, place->path));
}

/* Every daemon's list already has the disk of its state directory, which only gains the uses. */
void disk_watch_check(struct disk_watch *watch, struct problem_list *list)
{
	refresh(watch);
	for (enum place i = 0; i < PLACES; i++) {
		const struct watched_disk *place = &watch->places[i];
		const struct problem key = { .kind = (char *)problem_kind_name(PROBLEM_DISK_FULL),
					     .object = (char *)labels[i] };
		struct problem *problem = NULL;

		if (i != PLACE_STATE)
			check_disk_room(list, labels[i], place->path, &place->disk);
		problem = problem_find(list, &key);
		if (!problem || !place->first->room)
			continue;
		place->first->room->prunable_images =
			old_images_totals(watch->agentd->old_images)->prunable;
		explain(problem, place->first);
	}
}

json_t *disk_watch_status(const struct disk_watch *watch)
{
	const struct agentd *agentd = watch->agentd;
	const struct watched_disk *volumes = watch->places[PLACE_VOLUMES].first;
	const struct disk disk = volumes ? volumes->disk : (struct disk){ 0 };
	const struct old_totals *old = old_images_totals(agentd->old_images);
	const int64_t room = (int64_t)disk.free_bytes + copies_superseded_bytes(agentd->copies) +
			     old_images_volume_bytes(agentd->old_images);
	const uint64_t inodes =
		disk.free_inodes + (uint64_t)copies_superseded_inodes(agentd->copies);

	return json_pack(
		"{s:I, s:I, s:I, s:I, s:I, s:I, s:I}", "disk_bytes", (json_int_t)disk_size(&disk),
		"disk_inodes", (json_int_t)disk_inodes(&disk), "free_inodes", (json_int_t)inodes,
		"free_bytes", (json_int_t)room, "old_images", (json_int_t)old->count, "left_images",
		(json_int_t)old->n_left, "left_bytes", (json_int_t)old->left_bytes);
}

struct disk_watch *disk_watch_new(struct agentd *agentd)
{
	struct disk_watch *watch = xcalloc(1, sizeof(*watch));

	watch->agentd = agentd;
	return watch;
}

void disk_watch_free(struct disk_watch *watch)
{
	for (size_t i = 0; watch && i < PLACES; i++) {
		forget_room(&watch->places[i]);
		job_cancel(watch->places[i].job);
		free(watch->places[i].path);
		free(watch->places[i].device);
	}
	free(watch);
}
