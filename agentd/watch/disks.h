/* The disks of the engine, the volumes and agentd, and what takes their room. */
#ifndef PLOYZ_AGENTD_DISKS_H
#define PLOYZ_AGENTD_DISKS_H

#include "lib/daemon/disk.h"
#include "lib/ployz.h"

struct agentd;

/* --- room-advice.c (pure) */

enum room_use {
	ROOM_IMAGES,
	ROOM_BUILD_CACHE,
	ROOM_VOLUMES,
	ROOM_COPIES, /* snapshots and replaced copies, which `volume prune` deletes */
	ROOM_STANDBYS,
	ROOM_ORIGINALS, /* the volumes that a takeover or an adoption has copied */
	ROOM_LOGS,
	ROOM_STORE,
	ROOM_OTHER, /* the rest; it is not measured */
	ROOM_USES,
};
struct room {
	uint64_t bytes[ROOM_USES];
	uint64_t files[ROOM_USES]; /* the engine does not count those of images */
	char originals[200];	   /* the names of ROOM_ORIGINALS that fit, each after a space */
	bool prunable_images;	   /* `image prune --keep 1` deletes one */
	bool incomplete;	   /* a measurement has failed */
};
/* Takes the engine's answer to /system/df. */
void room_take_engine(struct room *room, const json_t *usage);
/* Returns the uses, the largest first, or NULL if there is none. The caller frees the text. */
char *room_text(const struct room *room, const struct disk *disk);
/* `path` is on the disk. */
struct next_step room_step(const struct room *room, const struct disk *disk, const char *path);

/* --- room-survey.c */

struct room_survey;
typedef void (*room_fn)(const struct room *room, void *userdata);
/* Measures what is on the file system `device`. `fn` is called once, after this function has
 * returned, and may free the survey. */
struct room_survey *room_survey_new(struct agentd *agentd, const char *device, room_fn fn,
				    void *userdata);
void room_survey_free(struct room_survey *survey);

/* --- watch-disks.c */

struct disk_watch;
struct disk_watch *disk_watch_new(struct agentd *agentd);
void disk_watch_free(struct disk_watch *watch);
void disk_watch_poll(struct disk_watch *watch);
void disk_watch_check(struct disk_watch *watch, struct problem_list *list);
/* Returns the room for copies and the old images, as a new reference. */
json_t *disk_watch_status(const struct disk_watch *watch);

#endif
