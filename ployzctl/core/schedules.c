/* Reads the schedules, the jobs and their runs from the store. */
#include "lib/model/recovery/offsite.h"
#include "lib/store/timetable.h"
#include "ployzctl/core/core.h"

static void take_entry(const struct stream_entry *entry, void *target)
{
	timetable_take(target, entry);
}

static int scan(struct ployzctl *ctl, const char *stream, const char *const *filters,
		struct timetable *timetable, struct failure *failure)
{
	struct stream_scan order = { .stream = stream,
				     .filters = filters,
				     .from = STREAM_FROM_LAST_PER_SUBJECT,
				     .timeout_usec = REQUEST_USEC,
				     .take = take_entry,
				     .target = timetable };

	return await_scan(ctl, &order, failure);
}

int schedules_read(struct ployzctl *ctl, const struct snapshot *snapshot, struct timetable *ret,
		   struct failure *failure)
{
	_cleanup_free_ char *schedules = subject_filter(SUBJECT_SCHEDULE);
	const char *const intent[] = { schedules, snapshot ? NULL : INTENT_NAMESPACES, NULL };
	const int r = scan(ctl, STREAM_INTENT, intent, ret, failure);

	return r < 0 ? r : schedules_read_runs(ctl, snapshot, false, ret, failure);
}

int schedules_read_runs(struct ployzctl *ctl, const struct snapshot *snapshot, bool by_name,
			struct timetable *ret, struct failure *failure)
{
	_cleanup_(strv_freep) char **filters = NULL;

	for (size_t i = 0; snapshot && i < snapshot->n_heads; i++)
		timetable_take_head(ret, snapshot->heads[i].head->ns, snapshot->heads[i].head);
	if (!ret->rows.count)
		return 0;
	for (struct map_item *i = NULL; by_name && (i = map_next(&ret->rows, i));) {
		_cleanup_free_ char *key = schedule_key(i->key);

		strv_push(&filters, subject_make(SUBJECT_SCHEDULE_STATE, key, NULL));
	}
	if (!by_name)
		strv_push(&filters, subject_filter(SUBJECT_SCHEDULE_STATE));
	return scan(ctl, STREAM_STATUS, (const char *const *)filters, ret, failure);
}

int schedules_read_commands(struct ployzctl *ctl, struct timetable *ret, struct failure *failure)
{
	_cleanup_free_ char *schedules = subject_filter(SUBJECT_SCHEDULE);

	return scan(ctl, STREAM_INTENT, (const char *const[]){ schedules, NULL }, ret, failure);
}

char **schedules_names(const struct timetable *timetable)
{
	char **names = NULL;

	for (struct map_item *i = NULL; (i = map_next(&timetable->rows, i));)
		if (timetable_schedule(i->value))
			strv_push(&names, xstrdup(i->key));
	strv_sort(names);
	return names;
}

int schedules_read_offsite(struct ployzctl *ctl, struct offsite_state **ret,
			   struct failure *failure)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_OFFSITE_STATE, NULL, NULL);
	_cleanup_free_ char *saved = subject_make(SUBJECT_OFFSITE_SAVED, NULL, NULL);
	_cleanup_(offsite_state_freep) struct offsite_state *state = NULL, *logged = NULL;
	_cleanup_(answers_clear) struct answers answers = { 0 };
	int r = 0;

	answers_ask_entry(ctl, &answers,
			  &(struct entry_query){ .stream = STREAM_STATUS, .subject = subject });
	answers_ask_entry(ctl, &answers,
			  &(struct entry_query){ .stream = STREAM_INTENT, .subject = saved });
	r = await_answers(ctl, &answers);
	if (r == 0)
		r = await_decode(&answers.items[0], &offsite_state_schema, &state, failure);
	if (r == 0)
		r = await_decode(&answers.items[1], &offsite_state_schema, &logged, failure);
	if (r < 0)
		return r;
	offsite_catch_up(&state, logged);
	*ret = steal(state);
	return 0;
}
