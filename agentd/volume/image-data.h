/* The directories that the engine creates for the VOLUMEs of an image that a service does not mount
 * (part of volume.h). Each is an anonymous engine volume. It passes from an instance to its
 * replacement once it has been written, and stays after the last one until an operator removes it.
 */
#ifndef PLOYZ_AGENTD_IMAGE_DATA_H
#define PLOYZ_AGENTD_IMAGE_DATA_H

#include <sys/queue.h>

#include "agentd/engine/engine.h"
#include "lib/model/namespace/volume.h"
#include "lib/model/problem/problem.h"

struct agentd;

struct image_dir {
	char *engine_name;
	char *ns;
	char *service;
	int64_t slot;
	char *target;	/* in the container */
	char *path;	/* on the machine; NULL: not known yet */
	char **points;	/* mount points below it, which the engine creates; each begins with ./ */
	char *parent;	/* the mounted volume that it hides a part of, or NULL */
	char *origin;	/* the instance for which the engine has created it */
	char **users;	/* the instances that mount it */
	char *rival;	/* an instance that starts without it by `update: start-first`, or NULL */
	char *digest;	/* of the files from the image */
	int64_t files;	/* their number */
	bool recorded;	/* the container may have run, so `digest` and `files` are final */
	bool written;	/* its files have differed from those */
	bool discarded; /* it is removed with its last user */
	bool orphaned;	/* its last user has vanished or failed, so the slot's next one gets it */
	/* The remaining fields are not stored. */
	struct agentd *agentd;
	bool clean;	       /* the last scan has found no change */
	bool due;	       /* a scan is wanted */
	bool recording;	       /* that scan finds the files from the image */
	uint64_t seen_usec;    /* when this process has first seen it; boot-time clock */
	uint64_t scanned_usec; /* when the last scan has ended; boot-time clock */
	struct job *job;
	struct engine_request *removal;
	struct bus_call *call; /* waits for the removal, or NULL */
};
struct image_dirs {
	struct map map; /* engine name → struct image_dir */
	LIST_HEAD(, image_scan) scans;
	bool unsaved; /* the file lacks a change */
};

/* Whether it has been written, or no scan can rule that out. */
static inline bool image_dir_has_data(const struct image_dir *dir)
{
	return dir->written || !dir->clean;
}

/* --- image-data.c: the records */
/* Returns 0, or a negative errno after logging it. */
int image_data_load(struct agentd *agentd);
/* Returns 0, or a negative errno after logging it. */
[[nodiscard]] int image_data_save(const struct agentd *agentd);
/* Saves the records. If that fails, image_scans_poll() retries. */
void image_data_changed(struct agentd *agentd);
void image_data_clear(struct image_dirs *dirs);
/* Returns the name under which operators see it as a volume; the caller owns it. */
char *image_data_name(const struct image_dir *dir);
/* Records the directories in the engine's description of the instance's container. */
void image_data_read(struct agentd *agentd, const struct instance *fact, const json_t *container);
bool image_data_is_used(const struct agentd *agentd, const char *instance);
/* Returns the target (borrowed) of a directory that both instances mount, or NULL. */
const char *image_data_shared(const struct agentd *agentd, const char *a, const char *b);
/* Adds the target and the name of each directory of the instance that has data. */
void image_data_describe(const struct agentd *agentd, struct instance *instance);
/* Removes the directory if it has neither users nor data to keep. */
void image_data_collect(struct image_dir *dir);
/* Serves agentd.volume.remove. Returns false if the request is about another volume. */
bool image_data_remove(struct agentd *agentd, struct bus_call *call,
		       const struct volume_remove *request);
void image_data_check(const struct agentd *agentd, struct problem_list *list);

/* --- image-scans.c: finds out whether the directories have been written */
/* A request for a list waits this long; placerd allows 2 s for the answer. */
#define IMAGE_SCAN_LIST_USEC 1200000ull
struct image_scan;
/* Scans the directories of a namespace and an instance; NULL matches all. Returns NULL if there is
 * nothing to scan. Otherwise `fn` is called once, after this function has returned and the scan
 * has been freed. A directory that is not scanned within `usec` counts as written. */
struct image_scan *image_scans_begin(struct agentd *agentd, const char *ns, const char *instance,
				     uint64_t usec, loop_fn fn, void *userdata);
void image_scans_cancel(struct image_scan *scan);
/* Calls `fn` with the arguments of an endpoint when the namespace has been scanned. */
void image_scans_serve(struct agentd *agentd, const char *ns, struct bus_call *call,
		       void (*fn)(struct bus_call *call, void *request, void *userdata));
/* Called every second: scans what image_data_check() and image_data_collect() need. */
void image_scans_poll(struct agentd *agentd);
void image_scans_clear(struct image_dirs *dirs);
/* Forgets the users that have no control. `lost`: no commit has removed them from their slots. */
void image_data_release(struct agentd *agentd, bool lost);

#endif
