/* What a deletion selects (part of copies.h). `current` is an inventory from after the question. */
#ifndef PLOYZ_PLOYZCTL_VOLUME_SELECTION_H
#define PLOYZ_PLOYZCTL_VOLUME_SELECTION_H

#include "ployzctl/client/copies/copies.h"

/* Returns `before_usec` for a value of --older-than. */
uint64_t selection_before(uint64_t now_usec, uint64_t age_usec);
bool selection_has(const struct deletion *deletion, const struct inventory *inventory,
		   const struct inventory_item *item);
/* Whether the item is selected, but is no target. */
bool selection_has_new(const struct deletion *deletion, const struct inventory *current,
		       const struct inventory_item *item);
bool selection_still_has(const struct deletion *deletion, const struct inventory *current,
			 const struct inventory_item *target);
/* Whether such a new item is deleted without a question. */
bool selection_was_written_at_stop(const struct deletion *deletion, const struct inventory *current,
				   const struct inventory_item *item);
/* Whether the item is a guarded volume that has lost its last standby. */
bool selection_has_guard(const struct deletion *deletion, const struct inventory *current,
			 const struct inventory_item *item);
/* Whether the item is one of the copies between which a schedule's refreshes move a standby that is
 * a target. They replace each other while the operator reads the question. */
bool selection_takes_turns(const struct deletion *deletion, const struct inventory *current,
			   const struct inventory_item *item);

#endif
