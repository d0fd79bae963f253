/* Reads the last record of each deploy from PLOYZ_STATUS. */
#include "lib/model/namespace/operations.h"
#include "lib/model/namespace/record-index.h"
#include "ployzctl/client/diagnosis/records.h"

bool rollout_listed(const json_t *status, const char *deploy)
{
	const json_t *list = json_object_get(status, "rollouts"), *rollout;
	size_t i;

	json_array_foreach (list, i, rollout)
		if (streq(json_string_value(json_object_get(rollout, "deploy")), deploy))
			return true;
	return false;
}

/* Whether `later` has taken over the clean-up of `record`. Requires that `later` has committed,
 * because its list `supersedes` is written before the commit. */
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

bool record_is_superseded(const struct records *records, const struct deploy *record)
{
	const bool is_release = operation_is_release(record->verb);

	for (size_t i = 0; i < records->count; i++) {
		const struct deploy *later = records->items[i];

		if (later->epoch <= record->epoch || !streq(later->ns, record->ns))
			continue;
		if (!is_release && later->changed)
			return true;
		if (operation_is_release(later->verb) &&
		    (later->changed || (is_release && later->phase == DEPLOY_DONE)))
			return true;
	}
	return false;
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

/* --- only the records that a check needs: those that leased's index lists, those that the heads
 * name, and those that are newer than the index */

struct found_record {
	uint64_t sequence;
	struct deploy *record; /* NULL: see `errors` */
	char **errors;
};

static void found_free(void *value)
{
	struct found_record *found = value;

	if (!found)
		return;
	deploy_free(found->record);
	strv_free(found->errors);
	free(found);
}

static void found_clear(struct map *subjects_found)
{
	map_clear(subjects_found, found_free);
}

/* `target` maps each subject to the newest entry that was read. */
static void take_entry(const struct stream_entry *entry, void *target)
{
	struct found_record *found = map_get(target, entry->subject);

	if ((found && found->sequence >= entry->sequence) ||
	    !subject_match(SUBJECT_DEPLOY_STATUS, entry->subject, NULL, NULL))
		return;
	found = xcalloc(1, sizeof(*found));
	found->sequence = entry->sequence;
	found->record = snapshot_decode(&deploy_schema, entry, &found->errors);
	found_free(map_put(target, entry->subject, found));
}

static void ask_named(struct ployzctl *ctl, struct answers *answers, const char *ns,
		      const char *deploy)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_DEPLOY_STATUS, ns, deploy);

	answers_ask_entry(ctl, answers,
			  &(struct entry_query){ .stream = STREAM_STATUS, .subject = subject });
}

static void ask_entries(struct ployzctl *ctl, const struct snapshot *snapshot,
			const struct record_index *index, struct answers *answers)
{
	for (size_t i = 0; i < index->n_records; i++) {
		const struct entry_query query = { .stream = STREAM_STATUS,
						   .sequence =
							   (uint64_t)index->records[i].sequence };

		answers_ask_entry(ctl, answers, &query);
	}
	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;

		if (head->deploy)
			ask_named(ctl, answers, head->ns, head->deploy);
		if (head->open)
			ask_named(ctl, answers, head->ns, head->open->deploy);
	}
}

static int take_entries(struct ployzctl *ctl, const struct answers *answers, struct map *found,
			struct failure *failure)
{
	if (await_answers(ctl, answers) < 0)
		return -EINTR;
	for (size_t i = 0; i < answers->count; i++) {
		if (failure_is_set(&answers->items[i].failure)) {
			failure_copy(failure, &answers->items[i].failure);
			return -EREMOTEIO;
		}
		if (answers->items[i].entry)
			take_entry(answers->items[i].entry, found);
	}
	return 0;
}

static int compare_found(const void *a, const void *b)
{
	const struct found_record *x = a, *y = b;

	return (x->sequence > y->sequence) - (x->sequence < y->sequence);
}

static void subtract(struct record_index *index, const struct deploy *record)
{
	for (size_t i = 0; i < index->n_settled; i++)
		if (index->settled[i].phase == (enum deploy_phase)record->phase &&
		    streq(index->settled[i].ns, record->ns))
			index->settled[i].count--;
}

static void move_sorted(const struct map *found, struct records *records)
{
	_cleanup_free_ struct found_record *sorted = xcalloc(found->count + 1, sizeof(*sorted));
	size_t count = 0;

	for (struct map_item *i = NULL; (i = map_next(found, i));) {
		struct found_record *each = i->value;

		sorted[count++] = *each;
		each->record = NULL;
	}
	qsort(sorted, count, sizeof(*sorted), compare_found);
	for (size_t i = 0; i < count; i++) {
		if (!sorted[i].record) {
			strv_push(&records->errors, strv_join(sorted[i].errors, "; "));
			continue;
		}
		*array_add(records->items, records->count) = sorted[i].record;
		if (sorted[i].sequence <= (uint64_t)records->unread->through)
			subtract(records->unread, sorted[i].record);
	}
}

int records_read_indexed(struct ployzctl *ctl, const struct snapshot *snapshot,
			 const struct record_index *index, struct records *ret,
			 struct failure *failure)
{
	_cleanup_(answers_clear) struct answers answers = { 0 };
	_cleanup_(found_clear) struct map found = MAP_INIT;
	_cleanup_(stream_seen_clear) struct stream_seen now = { 0 };
	struct stream_scan newer = { .stream = STREAM_STATUS,
				     .from = STREAM_FROM_SEQUENCE,
				     .take = take_entry,
				     .target = &found };
	int r = 0;

	if (!index || index->through <= 0)
		return records_read(ctl, NULL, NULL, ret, failure);
	ask_entries(ctl, snapshot, index, &answers);
	r = await_stream(ctl, STREAM_STATUS, REQUEST_USEC, &now, failure);
	if (r < 0)
		return r;
	if (now.generation != index->generation || now.sequence < (uint64_t)index->through)
		return records_read(ctl, NULL, NULL, ret, failure);
	r = take_entries(ctl, &answers, &found, failure);
	newer.sequence = (uint64_t)index->through + 1;
	if (r == 0 && now.sequence >= newer.sequence)
		r = await_scan(ctl, &newer, failure);
	if (r < 0)
		return r;
	ret->unread = codec_copy(&record_index_schema, index);
	move_sorted(&found, ret);
	return 0;
}
