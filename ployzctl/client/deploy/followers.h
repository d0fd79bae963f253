/* Decides which restarts follow a deploy, and which commits belong to it (pure decision). */
#ifndef PLOYZ_PLOYZCTL_FOLLOWERS_H
#define PLOYZ_PLOYZCTL_FOLLOWERS_H

#include "ployzctl/client/deploy/deploy.h"

/* The lists of services are borrowed from the records. */
struct followers {
	char **current;	  /* the services of the last restart */
	char **unsent[2]; /* the groups that this client has yet to submit */
};
enum followers_step {
	FOLLOWERS_END,
	FOLLOWERS_ATTACH, /* leased has begun the restart, as `next_deploy` of the last record */
	FOLLOWERS_SUBMIT,
};
/* `submitted`: this client has submitted the deploy of `record`, which has ended. */
struct followers followers_of(const struct deploy *record, bool submitted);
/* Sets `current` unless the result is FOLLOWERS_END. `last` is the record of the deploy that has
 * just ended, or NULL. */
enum followers_step followers_next(struct followers *followers, const struct deploy *last);
/* Advances `last` to the commit of `record`, unless another command has committed in between.
 * `first` is the record of the deploy that the restarts follow. `last` and `record` may be NULL. */
void followers_note_commit(struct follow_commit *last, const struct deploy *first,
			   const struct deploy *record);

#endif
