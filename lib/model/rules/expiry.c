/* Decides when a branch is removed with its volumes (pure decision). */
#include "lib/model/rules/expiry.h"

#include "lib/base/str.h"
#include "lib/model/namespace/operations.h"

void expiry_cancel(struct lineage *lineage)
{
	lineage->expire = 0;
	free(steal(lineage->expires));
}

void expiry_commit(struct lineage *lineage, const char *verb, const char *now, uint64_t lag_usec)
{
	uint64_t now_usec = 0;

	if (!lineage->expire || operation_has(verb, TRAIT_FROM_BACKUP)) {
		expiry_cancel(lineage);
		return;
	}
	if (lineage->expires && !operation_has(verb, TRAIT_NEW_CODE))
		return;
	free(steal(lineage->expires));
	if (time_parse(now, &now_usec) == 0)
		lineage->expires = time_format(now_usec + lag_usec + lineage->expire);
}

uint64_t expiry_usec(const struct head *head)
{
	const struct lineage *lineage = head->lineage;
	uint64_t usec = 0;

	if (!lineage || !lineage->expires || time_parse(lineage->expires, &usec) < 0)
		return 0;
	/* A rehearsal that has failed before its first commit still has secrets. */
	if (head_is_empty(head) && !(lineage->rehearsal && (head->outcome || head->open)))
		return 0;
	return usec;
}
