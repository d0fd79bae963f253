/* Old images: those that Ployz has brought to this machine, and that nothing needs any more. */
#ifndef PLOYZ_AGENTD_OLD_IMAGES_H
#define PLOYZ_AGENTD_OLD_IMAGES_H

#include "lib/model/cluster/usage.h"
#include "lib/model/rules/room.h"
#include "lib/ployz.h"

#define ROOM_POLL_USEC 50000ULL /* between the calls of old_images_make_room() */

struct agentd;
struct engine;

/* --- old-choice.c (pure decision) */

struct image_budget {
	bool off;
	int64_t percent; /* of the disk; -1: see `bytes` */
	uint64_t bytes;
};
/* Reads `off`, a percentage or a size. Returns 0 or -EINVAL. */
int image_budget_parse(const char *text, struct image_budget *ret);
int64_t image_budget_bytes(const struct image_budget *budget, int64_t disk_bytes);

struct old_totals {
	size_t count;
	int64_t bytes;	    /* what their deletion frees at least */
	size_t n_left;	    /* images that only `image prune` deletes */
	int64_t left_bytes; /* their sizes, with shared layers */
	bool prunable;	    /* `image prune --keep 1` deletes an image */
};
struct old_input {
	const struct stored_images *list;
	const struct image_needs *needs;
	const struct map *committed; /* the ids that a revision has run since they were brought */
	const json_t *usage;	     /* the engine's answer to /system/df, or NULL */
	int64_t wait_s;		     /* as from image_wait_s() */
	int64_t budget_bytes;
};
struct old_choice {
	struct old_image {
		const struct stored_image *image; /* borrowed */
		int64_t own_bytes;		  /* of the layers that no other image has */
	} *items;				  /* the one that was used last comes first */
	size_t n_within;			  /* the first ones, which keep the budget */
	struct old_totals totals;
};
/* Whether the image may be old, which only the cluster's needs can tell. */
bool old_is_candidate(const struct stored_image *image);
/* The caller frees `items`. */
struct old_choice old_choose(const struct old_input *input);

/* Returns the beginning of agentd's own name for the image with this id. The caller frees it. */
char *old_own_name(const char *id);
/* Returns the name in IMAGE_KEPT that the image has (borrowed), or NULL. */
const char *old_own_name_of(const struct stored_image *image);
/* Whether old_name_step() may have a step for an image that Ployz has used. */
bool old_may_need_step(const struct stored_image *image);
enum name_step { NAME_STAYS, NAME_GIVE, NAME_RELEASE };
enum name_step old_name_step(const struct old_input *input, const struct stored_image *image);

/* --- own-names.c: changes the names in the background, and logs its errors */

struct own_names;
struct own_names *own_names_new(struct engine *engine);
void own_names_free(struct own_names *names);
/* Continues after the engine was down. */
void own_names_poll(struct own_names *names);
/* Does nothing if the engine lacks the image. */
void own_names_give(struct own_names *names, const char *id);
/* Never deletes the image. A waiting request to give the name takes precedence. */
void own_names_release(struct own_names *names, const char *name);

/* --- old-images.c: deletes them */

struct old_images;
struct old_images *old_images_new(struct agentd *agentd);
void old_images_free(struct old_images *old);
/* Call it once a second. */
void old_images_poll(struct old_images *old);
/* These take the engine's id. The first one also marks the image; the others give it agentd's own
 * name, until a pass finds that nothing needs it. */
void old_images_note_needed(struct old_images *old, const char *id, const char *name, bool brought);
void old_images_note_committed(struct old_images *old, const char *id);
/* Gives the image its own name now. `old` may be NULL. */
void old_images_keep(struct old_images *old, const char *id);
/* Has the totals renewed soon. */
void old_images_recount(struct old_images *old);
/* Returns the totals of the last count (borrowed). `count` and `bytes` are 0 without a budget. */
const struct old_totals *old_images_totals(const struct old_images *old);
/* Whether the volumes are on the engine's disk. */
bool old_images_share_disk(const struct old_images *old);
/* Returns the room that their deletion gives to volumes. */
int64_t old_images_volume_bytes(const struct old_images *old);
/* Deletes old images until the engine's disk has room for `bytes` beside its free tenth. Returns
 * true while work with this claim must wait, and call it again. *pass is 0 in the first call. */
bool old_images_make_room(struct old_images *old, int64_t bytes, enum room_claim claim,
			  uint64_t *pass);

#endif
