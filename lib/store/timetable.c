/* Collects the schedules, the jobs and their runs from the entries of the store (pure). */
#include "lib/store/timetable.h"

#include "lib/base/str.h"
#include "lib/bus/head-decode.h"

static struct timetable_row *row_of(struct timetable *timetable, const char *name)
{
	struct timetable_row *row = map_get(&timetable->rows, name);

	if (!row) {
		row = xcalloc(1, sizeof(*row));
		row->name = xstrdup(name);
		map_put(&timetable->rows, name, row);
	}
	return row;
}

static void row_free(void *value)
{
	struct timetable_row *row = value;

	free(row->name);
	schedule_record_free(row->stored);
	schedule_record_free(row->job);
	schedule_state_free(row->state);
	free(row);
}

void timetable_clear(struct timetable *timetable)
{
	map_clear(&timetable->rows, row_free);
	map_clear(&timetable->errors, free);
}

static struct schedule_record *job_new(const struct head *head, const struct head_service *service)
{
	struct schedule_record *job = codec_new(&schedule_record_schema);

	job->name = xasprintf("%s/%s", head->ns, service->name);
	job->times = codec_copy(&times_schema, &service->schedule->times);
	job->timeout = service->schedule->timeout;
	strv_push(&job->command, xstrdup("schedule"));
	strv_push(&job->command, xstrdup("job"));
	strv_push(&job->command, xstrdup(job->name));
	strv_push(&job->namespaces, xstrdup(head->ns));
	job->branch = xstrdup(head_branch(head));
	job->first_revision = head->first_revision;
	job->id = xstrdup(job->branch ?: "job");
	job->paused = job->branch || strv_contains(head->held_jobs, service->name);
	job->operator_ = xstrdup(head->operator_);
	job->at = xstrdup(head->at);
	return job;
}

void timetable_take_head(struct timetable *timetable, const char *ns, const struct head *head)
{
	for (struct map_item *i = NULL; (i = map_next(&timetable->rows, i));) {
		struct timetable_row *row = i->value;

		if (!row->job || !streq(row->job->namespaces[0], ns))
			continue;
		schedule_record_free(steal(row->job));
		if (!row->stored_sequence && !row->state_sequence)
			row_free(map_remove(&timetable->rows, row->name));
	}
	for (size_t i = 0; head && streq(head->ns, ns) && i < head->n_services; i++)
		if (head->services[i].schedule) {
			struct schedule_record *job = job_new(head, &head->services[i]);
			struct timetable_row *row = row_of(timetable, job->name);
			const char *held = pairs_get(&head->held_since, head->services[i].name);

			row->job = job;
			if (!held || int_parse(held, 0, INT64_MAX, &row->held_since) < 0)
				row->held_since = 0;
		}
}

/* Returns the object, which the caller owns, or NULL if there is none or it cannot be decoded. */
static void *decode(struct timetable *timetable, const struct codec_schema *schema,
		    const struct stream_entry *entry)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	void *object = NULL;

	free(map_remove(&timetable->errors, entry->subject));
	if (entry->data && head_decode_or_parse(schema, entry->subject, entry->data, entry->size,
						&object, &failure) < 0)
		map_put(&timetable->errors, entry->subject, steal(failure.message));
	return object;
}

bool timetable_take(struct timetable *timetable, const struct stream_entry *entry)
{
	_cleanup_free_ char *key = NULL, *name = NULL;
	const bool is_state = subject_match(SUBJECT_SCHEDULE_STATE, entry->subject, &key, NULL);
	struct timetable_row *row = NULL;

	if (!is_state && subject_match(SUBJECT_NAMESPACE, entry->subject, &key, NULL)) {
		_cleanup_(head_freep) struct head *head = decode(timetable, &head_schema, entry);

		if (head || !entry->data)
			timetable_take_head(timetable, key, head);
		return true;
	}
	if (!is_state && !subject_match(SUBJECT_SCHEDULE, entry->subject, &key, NULL))
		return false;
	name = schedule_name(key);
	row = row_of(timetable, name);
	if (is_state) {
		schedule_state_free(row->state);
		row->state = decode(timetable, &schedule_state_schema, entry);
		row->state_sequence = entry->data ? entry->sequence : 0;
		row->state_usec = entry->time_usec;
	} else {
		schedule_record_free(row->stored);
		row->stored = decode(timetable, &schedule_record_schema, entry);
		row->stored_sequence = entry->data ? entry->sequence : 0;
	}
	return true;
}

const struct schedule_record *timetable_schedule(const struct timetable_row *row)
{
	if (!row)
		return NULL;
	if (schedule_is_job(row->name))
		return row->job;
	return row->stored && row->stored->command && row->stored->times ? row->stored : NULL;
}

const struct schedule_state *timetable_state(const struct timetable_row *row)
{
	const struct schedule_record *schedule = timetable_schedule(row);

	return schedule && row->state && streq(row->state->id, schedule->id) ? row->state : NULL;
}

/* Returns the entry that has paused or resumed the schedule last. Ignores a job's stored entry if
 * the entry is for an earlier namespace or branch with the same name, or if a restore has added the
 * job again since. */
static const struct schedule_record *decisive(const struct timetable_row *row)
{
	if (row->job && !(row->stored && streq(row->stored->branch, row->job->branch) &&
			  row->stored->first_revision == row->job->first_revision &&
			  row->stored_sequence >= (uint64_t)row->held_since))
		return row->job;
	return row->stored;
}

bool timetable_is_paused(const struct timetable_row *row)
{
	return decisive(row)->paused;
}

char *timetable_basis(const struct timetable_row *row)
{
	_cleanup_free_ char *times = times_text(timetable_schedule(row)->times);
	const char *nonce = decisive(row)->nonce;

	return xasprintf("%s %s", times, nonce ?: "-");
}

int64_t timetable_changed_s(const struct timetable_row *row)
{
	const struct schedule_record *const both[] = { row->job, row->stored };
	uint64_t latest_usec = 0;

	for (size_t i = 0; i < ARRAY_SIZE(both); i++) {
		uint64_t usec = 0;

		if (both[i] && both[i]->at && time_parse(both[i]->at, &usec) == 0)
			latest_usec = MAX2(latest_usec, usec);
	}
	return (int64_t)(latest_usec / 1000000);
}

bool timetable_heals_at_shutdown(const struct timetable_row *row)
{
	const struct schedule_record *schedule = timetable_schedule(row);

	return schedule && schedule->on_outage && schedule->command &&
	       streq(schedule->command[0], "heal") &&
	       !strv_contains(schedule->command, "--dry-run") && !timetable_is_paused(row);
}
