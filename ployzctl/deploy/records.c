/* Reads the last record of each deploy from PLOYZ_STATUS. */
#include "ployzctl/deploy/deploy.h"

struct records_read {
	struct records records;
	records_fn fn;
	void *userdata;
	struct stream_follow *follow;
};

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

static void on_entry(const struct stream_entry *entry, void *userdata)
{
	struct records_read *read = userdata;
	struct deploy *record = snapshot_decode(&deploy_schema, entry, &read->records.errors);

	if (record)
		*array_add(read->records.items, read->records.count) = record;
}

/* Frees the follower first; otherwise a later loss of the store would invoke the callback again. */
static void end(struct records_read *read, const struct failure *why)
{
	stream_follow_free(steal(read->follow));
	read->fn(why, &read->records, read->userdata);
}

static void on_live(_unused_ uint64_t sequence, void *userdata)
{
	end(userdata, NULL);
}

static void on_lost(const struct failure *why, void *userdata)
{
	end(userdata, why);
}

struct records_read *records_read(struct ployzctl *ctl, const char *ns, const char *deploy,
				  records_fn fn, void *userdata)
{
	static const struct stream_follow_ops ops = { .entry = on_entry,
						      .live = on_live,
						      .lost = on_lost };
	struct records_read *read = xcalloc(1, sizeof(*read));
	_cleanup_free_ char *filter =
		subject_make(SUBJECT_DEPLOY_STATUS, ns ? ns : "*", deploy ? deploy : "*");
	const char *const filters[] = { filter, NULL };
	const struct stream_follow_options options = {
		.domain = STORE_DOMAIN,
		.stream = STREAM_STATUS,
		.filters = filters,
		.from = STREAM_FROM_LAST_PER_SUBJECT,
		.once = true,
	};

	read->fn = fn;
	read->userdata = userdata;
	read->follow = stream_follow_new(ctl->bus, &options, &ops, read);
	return read;
}

void records_read_free(struct records_read *read)
{
	if (!read)
		return;
	stream_follow_free(read->follow);
	for (size_t i = 0; i < read->records.count; i++)
		deploy_free(read->records.items[i]);
	free(read->records.items);
	strv_free(read->records.errors);
	free(read);
}
