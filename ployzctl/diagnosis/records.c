/* Reads the last record of each deploy from PLOYZ_STATUS. */
#include "lib/model/record-index.h"
#include "ployzctl/diagnosis/records.h"

bool rollout_listed(const json_t *status, const char *deploy)
{
	const json_t *list = json_object_get(status, "rollouts"), *rollout;
	size_t i;

	json_array_foreach (list, i, rollout)
		if (streq(json_string_value(json_object_get(rollout, "deploy")), deploy))
			return true;
	return false;
}

/* The list of clean-ups that a deploy supersedes is written before the commit, so the list is valid
 * only if the commit succeeded. */
static bool has_taken_over(const struct deploy *later, const struct deploy *record)
{
	return (later->phase == DEPLOY_CLEANUP_PENDING || later->phase == DEPLOY_DONE) &&
	       streq(later->ns, record->ns) && strv_contains(later->supersedes, record->deploy);
}

bool record_pending(const struct records *records, const struct deploy *record)
{
	if (record->phase != DEPLOY_CLEANUP_PENDING)
		return false;
	for (size_t i = 0; i < records->count; i++)
		if (has_taken_over(records->items[i], record))
			return false;
	return true;
}

bool record_left_open(const struct records *records, const struct deploy *record)
{
	if (!record->opened || record->revision || !record->failure ||
	    record->failure->code != FAILURE_LEASE_LOST)
		return false;
	for (size_t i = 0; i < records->count; i++)
		if (streq(records->items[i]->ns, record->ns) &&
		    records->items[i]->opened > record->opened)
			return false;
	return true;
}

static void take_record(const struct stream_entry *entry, void *target)
{
	struct records *records = target;
	struct deploy *record = snapshot_decode(&deploy_schema, entry, &records->errors);

	if (record)
		*array_add(records->items, records->count) = record;
}

int records_read(struct ployzctl *ctl, const char *ns, const char *deploy, struct records *ret,
		 struct failure *failure)
{
	_cleanup_free_ char *filter =
		subject_make(SUBJECT_DEPLOY_STATUS, ns ? ns : "*", deploy ? deploy : "*");
	const char *const filters[] = { filter, NULL };
	struct stream_scan scan = { .stream = STREAM_STATUS,
				    .filters = filters,
				    .from = STREAM_FROM_LAST_PER_SUBJECT,
				    .take = take_record,
				    .target = ret };

	return await_scan(ctl, &scan, failure);
}

void records_clear(struct records *records)
{
	for (size_t i = 0; i < records->count; i++)
		deploy_free(records->items[i]);
	free(records->items);
	strv_free(records->errors);
	record_index_free(records->unread);
	*records = (struct records){ 0 };
}
