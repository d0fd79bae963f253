/* Lock end: releases expired locks, and starts the work that was waiting for a lock to be
 * released. */
#include "agentd/deploy/deploy.h"
#include "agentd/agentd.h"

void locks_ended(struct agentd *agentd)
{
	abort_unlocked(agentd->aborts);
	settle_unlocked(agentd->settle);
	runs_unlocked(agentd->runs);
	transfers_unlocked(agentd);
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		struct control *control = i->value;

		if (control->fact->state == INSTANCE_READY)
			control_allow_restarts(control);
	}
}

void locks_expire(void *userdata)
{
	struct agentd *agentd = userdata;
	uint64_t next = 0, now = boot_now_usec();

	if (locks_lapse(&agentd->locks, now)) {
		log_notice("a deploy's lock has expired: no message from its holder for %llu s",
			   LOCK_TERM_USEC / 1000000);
		agentd->locks.unsaved = true;
		locks_ended(agentd);
	}
	for (struct map_item *i = NULL; (i = map_next(&agentd->locks.map, i));) {
		const struct lock *lock = i->value;

		if (lock->held && (!next || lock->until < next))
			next = lock->until;
	}
	if (next)
		timer_arm(agentd->lapse, next - now);
}
