/* The deploy records of PLOYZ_STATUS. */
#ifndef PLOYZ_PLOYZCTL_RECORDS_H
#define PLOYZ_PLOYZCTL_RECORDS_H

#include "ployzctl/core/core.h"

struct records {
	struct deploy **items; /* sorted from oldest to newest */
	size_t count;
	char **errors; /* records that cannot be decoded */
	/* Its `settled` counts the records that `items` lacks; NULL: all were read. */
	struct record_index *unread;
};
/* Reads the records that match `ns` and `deploy`; NULL matches all. The caller clears `ret` in
 * every case. Returns like await_answer(). */
int records_read(struct ployzctl *ctl, const char *ns, const char *deploy, struct records *ret,
		 struct failure *failure);
/* Like records_read(), but leaves out the settled records that neither `index` nor a head names.
 * It reads all records if `index` is NULL, or does not fit the stream. */
int records_read_indexed(struct ployzctl *ctl, const struct snapshot *snapshot,
			 const struct record_index *index, struct records *ret,
			 struct failure *failure);
void records_clear(struct records *records);
/* Whether leased's status reply lists the deploy as running. */
bool rollout_listed(const json_t *status, const char *deploy);
/* Whether the clean-up of this deploy is pending, and no later deploy has taken it over. */
bool record_pending(const struct records *records, const struct deploy *record);
/* Whether a later release has succeeded, or for another operation, whether any has committed. */
bool record_is_superseded(const struct records *records, const struct deploy *record);
/* Whether the deploy lost its lease before committing and is still open in the log. */
bool record_left_open(const struct records *records, const struct deploy *record);

#endif
