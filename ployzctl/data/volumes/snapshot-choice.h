/* The snapshots that a restore uses, and the writes that it loses (part of volumes.h). */
#ifndef PLOYZ_PLOYZCTL_DATA_SNAPSHOT_CHOICE_H
#define PLOYZ_PLOYZCTL_DATA_SNAPSHOT_CHOICE_H

#include "ployzctl/data/volumes/volumes.h"

/* A NULL `volume` matches all. With generation 0, only the preferred snapshot of each matches. */
bool choice_is_named(const struct inventory *inventory, const struct inventory_item *item,
		     const char *volume, const char *name, int64_t generation);
/* Whether the snapshot is used only if the operator names its generation. */
bool choice_needs_generation(const struct inventory_item *item);
/* Returns the machine that gets the data, or NULL if it does not answer. `record` may be NULL. */
const char *choice_machine(const struct inventory_item *record,
			   const struct inventory_item *snapshot);
/* Returns a snapshot of `deploy`; if that is NULL, of the last attempt to replace the revision. */
const struct inventory_item *choice_of_deploy(const struct inventory *inventory, int64_t revision,
					      const char *deploy);
/* Whether a rollback to `release` needs a snapshot of the volume. `current` may be NULL. */
bool choice_expects_snapshot(const struct release *release, const struct release *current,
			     const struct volume *volume);

struct loss {
	struct strbuf copies; /* identifies the snapshots that are used */
	uint64_t age_usec;    /* of the oldest */
};
void loss_add(struct loss *loss, const struct inventory_item *snapshot, uint64_t now_usec);
/* Returns a duration that duration_parse() accepts, such as 2h5m. The caller owns it. */
char *loss_age(uint64_t usec);
/* Returns `AGE:MARK`, which the caller owns. The mark is a hash of the age and the copies, so that
 * it fits no other. */
char *loss_text(const struct loss *loss, const char *age);
bool loss_is_accepted(const struct loss *loss, const char *accepted);

#endif
