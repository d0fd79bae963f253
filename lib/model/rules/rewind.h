/* Finds the standbys and backups with writes that their volume lacks, because its disk has gone
 * back in time.
 *
 * A capture leaves a mark beside its source, after its instant and before it is kept. Each site has
 * its own mark, which does not advance while the site has newer data, so no later capture hides a
 * rewind. A move and a restore pass the marks on; any other new copy begins without them. */
#ifndef PLOYZ_MODEL_REWIND_H
#define PLOYZ_MODEL_REWIND_H

#include "lib/model/recovery/offsite.h"
#include "lib/model/rules/ancestry.h"

#define REWIND_OFFSITE "/offsite" /* the site of backups; no machine has this id */

/* In all functions, `live` is the copy that the record names. The caller owns the results that are
 * not const. */

/* Returns the marks after a capture. */
struct capture_marks *rewind_mark(const struct volume_copy *live, const char *site, int64_t epoch);
/* Returns the marks of the copy that succeeds `live`. A restore gives the mark and the epoch of its
 * data; otherwise `site` is NULL. */
struct capture_marks *rewind_inherit(const struct volume_copy *live, const char *site,
				     int64_t epoch);

bool rewind_lacks_standby(const struct head_volume *record, const struct volume_copy *live,
			  const struct volume_copy *copy);
/* Returns the backup whose writes `live` lacks, unless an operator has accepted that; or NULL.
 * `state` may be NULL. */
const struct offsite_mark *rewind_lacked_backup(const struct head_volume *record,
						const struct volume_copy *live,
						const struct offsite_state *state);
/* Returns the backup whose writes an operator has given up, or NULL. */
const struct offsite_mark *rewind_accepted_backup(const struct volume_copy *live,
						  const struct offsite_state *state);

/* The newest copies whose writes a volume lacks. All pointers are borrowed, and may be NULL. */
struct rewind {
	const struct volume_copy *standby;
	const char *machine; /* of the standby */
	const struct offsite_mark *backup;
};
/* Takes the copy if it is such a standby, and the newest so far. */
void rewind_add(struct rewind *found, const struct head_volume *record,
		const struct volume_copy *live, const char *machine,
		const struct volume_copy *copy);
/* Returns 0 if nothing was found, and otherwise a negative errno with the state and both steps. */
int rewind_check(const struct rewind *found, const char *ns, const struct head_volume *record,
		 struct failure *failure);
/* Returns the name of the snapshot that a standby becomes when the older data is accepted. */
char *rewind_snapshot_name(int64_t generation);

#endif
