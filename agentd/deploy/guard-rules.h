/* The decisions of guard.c. */
#ifndef PLOYZ_AGENTD_GUARD_RULES_H
#define PLOYZ_AGENTD_GUARD_RULES_H

#include "agentd/instance/instance.h"

enum guard_step {
	GUARD_DONE, /* the engine cannot start the container on that copy */
	GUARD_CLEAR_POLICY,
	GUARD_REFUSE, /* the engine has refused to clear the policy */
};
/* `copy` is the engine's name of the guarded copy. */
enum guard_step guard_rules_step(const struct control *control, const char *copy);

enum accept_step {
	ACCEPT_REFUSE,
	ACCEPT_BACKUP,	/* the live copy continues without the writes of the backup */
	ACCEPT_STANDBY, /* the standby becomes a snapshot */
	ACCEPT_DONE,	/* the copy is already a snapshot */
};
/* `stored` is the state of the copy that the request names, or NULL for a live copy. */
enum accept_step guard_rules_accept(const struct volume_accept *request,
				    const struct volume_copy *stored);

#endif
