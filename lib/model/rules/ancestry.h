/* Orders the snapshots of a volume by the log, and finds from which of them its data descends. */
#ifndef PLOYZ_MODEL_ANCESTRY_H
#define PLOYZ_MODEL_ANCESTRY_H

#include "lib/model/namespace/volume.h"

#define GAPS_MAX 8 /* in one record; the oldest ones are merged */

enum ancestry {
	ANCESTRY_ANCESTOR, /* the data descends from the snapshot, perhaps through a restore */
	ANCESTRY_EARLIER, /* it is of data that was removed, or replaced by an import or adoption */
	ANCESTRY_LOST,	  /* it has writes that a failover or a restored store has lost */
};

/* Judges the data that the volume's name had at this epoch. */
enum ancestry ancestry_of_epoch(const struct head_volume *record, int64_t epoch);
/* Returns the epoch of the deploy that made the copy with this generation. */
int64_t ancestry_first_epoch(int64_t generation);
/* The same for a listed copy, which may have been promoted from a snapshot. */
int64_t ancestry_made_epoch(const struct volume_copy *copy);
/* Returns the discarded period (borrowed) in which a copy that was in use from epoch `first` to
 * `last` took its last write, or NULL. `record` may be NULL. */
const struct gap *ancestry_gap_of(const struct head_volume *record, int64_t first, int64_t last);

/* In these functions, `copy`, `a` and `b` have a capture. */
/* Returns the epoch of the deploy that took the snapshot. */
int64_t ancestry_epoch(const struct volume_copy *copy);
bool ancestry_is_newer(const struct volume_copy *a, const struct volume_copy *b);
/* `record` is that of the volume with the copy's name. Without one, nothing has taken the place of
 * the snapshot's volume, and the result is ANCESTRY_ANCESTOR. */
enum ancestry ancestry_of(const struct head_volume *record, const struct volume_copy *copy);
/* Completes "the standby …" for any result but ANCESTRY_ANCESTOR. */
const char *ancestry_text(enum ancestry ancestry);

/* Whether the copy is a standby of this very volume. It need not have a capture. */
bool ancestry_is_standby(const struct head_volume *record, const struct volume_copy *copy);
/* Whether a live copy of this generation was made after the recorded one, by a commit that the
 * store has lost. */
bool ancestry_is_ahead(const struct head_volume *record, int64_t generation);
/* The same for a listed copy, which may have been promoted from a snapshot. */
bool ancestry_copy_is_ahead(const struct head_volume *record, const struct volume_copy *copy);
/* Whether that is so, and the copy is live and marked as guarded or received. */
bool ancestry_has_succeeded(const struct head_volume *record, const struct volume_copy *copy);
/* Returns the next step for such a copy on `machine`. The caller owns it. */
char *ancestry_ahead_step(const char *ns, const struct head_volume *record, const char *machine,
			  int64_t generation);
/* Returns the next step for a snapshot or standby that is not an ancestor. The caller owns it. */
char *ancestry_snapshot_step(const struct volume_copy *copy, const char *machine);
/* Whether the standby stays because its volume has lost most of its data, and has not been restored
 * from it. `record` may be NULL. */
bool ancestry_is_held(const struct head_volume *record, const struct volume_copy *copy);
/* Describes such a standby. The caller owns the result. */
char *ancestry_held_text(const struct volume_copy *copy, const char *machine);
/* Returns a volume (borrowed) that has a standby on `machine`, and on whose own machine all
 * instances of the service run, so that a failover needs their image; or NULL. */
const struct head_volume *ancestry_needs_image(const struct head *head,
					       const struct head_service *service,
					       const char *machine);
/* Records that the deploy with this epoch gives the volume other data: that of the snapshot from
 * epoch `after`, or new data if `after` is 0. */
void ancestry_add_gap(struct head_volume *record, int64_t after, int64_t epoch);

/* Records that the volume has got the data of the snapshot from this epoch. */
void ancestry_add_ancestor(struct head_volume *record, int64_t epoch);
/* Records that the deploy with this epoch discards the writes since epoch `after`; 0: not known. */
void ancestry_set_rewound(struct head_volume *record, int64_t after, int64_t epoch);
/* Records that the writes between these epochs are discarded too. */
void ancestry_add_rewind(struct head_volume *record, int64_t after, int64_t epoch);
/* Whether the snapshot is a backup that a restore has downloaded. */
bool ancestry_is_download(const struct capture *capture);

#endif
