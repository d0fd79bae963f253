/* What a new instance takes over from the previous instance of its slot. */
#ifndef PLOYZ_AGENTD_SUCCESSION_H
#define PLOYZ_AGENTD_SUCCESSION_H

#include "agentd/instance/instance.h"

enum bequest {
	BEQUEST_NONE,
	BEQUEST_TAKE,	 /* the new container mounts the directory */
	BEQUEST_GIVE_UP, /* it starts without the directory, which goes with the old instance */
	BEQUEST_REFUSE,	 /* it is not created, because the old instance still writes there */
};

/* Whether they are two instances of one slot. */
bool succession_shares_slot(const struct control *a, const struct control *b);
/* `old` is the instance that `address_of` names, or NULL. */
bool succession_may_take_address(const struct agent_start *order, const struct instance *old);
/* Returns the newest other instance of the slot that keeps its container, or NULL. */
const struct control *succession_predecessor(const struct map *controls,
					     const struct control *control);
/* `old` is the predecessor of `control`, or NULL. */
enum bequest succession_bequest(const struct control *control, const struct control *old,
				const struct image_dir *dir);

#endif
