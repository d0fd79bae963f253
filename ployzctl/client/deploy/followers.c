/* Decides which restarts follow a deploy, and which commits belong to it (pure decision). */
#include "ployzctl/client/deploy/followers.h"

struct followers followers_of(const struct deploy *record, bool submitted)
{
	if (!submitted || record->next_deploy)
		return (struct followers){ .current = NULL };
	return (struct followers){ .unsent = { record->followers, record->unready_followers } };
}

enum followers_step followers_next(struct followers *followers, const struct deploy *last)
{
	if (last && last->next_deploy) {
		followers->current = last->next_services;
		return FOLLOWERS_ATTACH;
	}
	for (size_t i = 0; i < ARRAY_SIZE(followers->unsent); i++)
		if (followers->unsent[i]) {
			followers->current = steal(followers->unsent[i]);
			return FOLLOWERS_SUBMIT;
		}
	return FOLLOWERS_END;
}

void followers_note_commit(struct follow_commit *last, const struct deploy *first,
			   const struct deploy *record)
{
	if (last && record && record->changed &&
	    (record == first || record->revision == last->revision + 1))
		*last = (struct follow_commit){ record->revision, record->sequence };
}
