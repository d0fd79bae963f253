/* The earlier states of the volumes whose standbys this machine has (part of transfer.h).
 *
 * Each standby adds a moment to its volume's timeline. The previous standby stays until
 * ployz-volume has stored the undo file that leads back to it. */
#ifndef PLOYZ_AGENTD_TRANSFER_TIMELINES_H
#define PLOYZ_AGENTD_TRANSFER_TIMELINES_H

#include "agentd/volume/volume.h"
#include "lib/model/namespace/timeline.h"

struct transfer;
struct transfers;

/* --- thinning.c (pure decision); all times count back from the newest moment */
struct thinning {
	size_t dropped;	       /* the oldest moments that go */
	size_t target, merged; /* `merged` moments go that follow the one at index `target` */
	bool drops_protected;  /* the oldest precedes a migration or an emptying */
};
/* Both return all zeros if nothing must or can go. */
struct thinning thinning_by_age(const struct timeline *timeline, bool may_merge);
enum thinning_cause { THINNING_BUDGET, THINNING_DISK };
struct thinning thinning_for_room(const struct timeline *timeline, enum thinning_cause cause,
				  bool may_merge);
/* Returns the bytes that count against the budget. What a volume has just lost does not. */
int64_t thinning_charged_bytes(const struct timeline *timeline);
/* Returns the moment (borrowed) since which the newest has lost more than half of its data, unless
 * that is marked already; or NULL. `record` may be NULL. */
const struct moment *thinning_find_emptied(const struct timeline *timeline,
					   const struct head_volume *record);

/* --- timelines.c */
struct kept_timeline {
	struct timeline *timeline;
	struct agentd *agentd;
	char *name;	       /* NS.VOLUME */
	struct pairs listings; /* generation → the listing of that standby */
	bool is_unsaved;
	bool is_untidy;		   /* it may have undo files that no moment needs */
	struct volume_order *trim; /* that has left standbys for an undo file, or NULL */
	uint64_t noted_usec;	   /* when the newest moment was added */
	/* The undo file that is being made. */
	struct inventory *inventory;
	struct job *making;
	uint64_t failed_usec, remake_usec; /* its first failure, and the next attempt; 0: none */
	/* A merge or a tidying. */
	struct job *thinning;
	int64_t target;	     /* the generation into which it merges; 0: it tidies */
	int64_t merged;	     /* as in struct thinning */
	uint64_t retry_usec; /* after a failure of either */
};
void timelines_load(struct agentd *agentd);
void timelines_clear(struct transfers *transfers);
/* Has undo_jobs_poll() called soon. */
void timelines_wake(const struct agentd *agentd);
void timelines_cancel_jobs(struct kept_timeline *kept);
/* Whether a deploy is rebuilding one of the timeline's moments. */
bool timelines_is_read(const struct kept_timeline *kept);
/* Returns NULL if the volume has none. */
struct kept_timeline *timelines_get(const struct agentd *agentd, const char *ns,
				    const char *volume);
/* Adds the moment of a standby before that is kept. After a crash between the two, a moment without
 * a standby is dropped, but a standby without a moment would end the timeline. */
void timelines_note(const struct transfer *transfer, const struct volume_order *order,
		    int64_t bytes, int64_t inodes);
/* Returns the seed (borrowed) for the sums of the volume's next standby, or NULL. */
char *timelines_seed(const struct transfer *transfer);
/* Whether an undo file is still to be made from this standby. */
bool timelines_need(const struct agentd *agentd, const struct volume_copy *copy);
/* Takes the trim of a refresh. Returns true while that should wait for an undo file. */
bool timelines_delay_trim(struct agentd *agentd, const struct volume_order *order);
/* Removes `count` moments from index `first` on. `reason` (may be NULL) reports a loss. */
void timelines_remove(struct kept_timeline *kept, size_t first, size_t count, const char *reason);
/* Removes the moments that depend on a standby which is gone. */
void timelines_reconcile(struct kept_timeline *kept);
/* Writes a changed timeline, and removes and frees one that is empty and tidy. */
void timelines_save(struct kept_timeline *kept);
void timelines_list(const struct agentd *agentd, const struct volume_list *request,
		    struct volume_listed *listed);
void timelines_check(const struct agentd *agentd, struct problem_list *list);

/* --- undo-jobs.c */
/* Starts what is due; `userdata` is the struct agentd. */
void undo_jobs_poll(void *userdata);
/* Returns the names of the undo files that lead from the moment at index `end` to that at `first`.
 * The caller frees them. */
char **undo_jobs_names(const struct timeline *timeline, size_t first, size_t end);
/* Ends the timeline at the undo file that a failed step names, if it names one. */
void undo_jobs_note_damage(struct kept_timeline *kept, const struct volume_step *step);
int64_t undo_jobs_budget_bytes(const struct agentd *agentd);
/* Returns the size of the undo files that would give way to a volume. */
int64_t undo_jobs_spare_bytes(const struct agentd *agentd);
/* Has undo files deleted until a volume of this size has room. Returns true while that lasts. */
bool undo_jobs_make_room(struct agentd *agentd, int64_t bytes, enum room_claim claim);

/* --- rebuilds.c: the import of a moment */
/* Sets `original`, `source` and the sizes. Returns false after failing the task. The arguments are
 * those of an inventory_fn. */
bool rebuilds_find(struct transfer *transfer, const struct map *volumes, const char *error);
/* Fills the new copy, and confirms it only if it has the moment's digests. */
void rebuilds_start(struct transfer *transfer);

#endif
