/* Finds the entries of a local mirror that a reading of the store should have returned (pure).
 *
 * The store drops only the oldest entries of a subject: when the subject exceeds its limit, or in a
 * compaction. It never drops the last one. */
#include "meshd/store/store.h"

/* The first suspects of a stream are kept, and its last one: a reading ends early if the server
 * cannot read the stream's last entry, and then lacks intact entries too. */
#define FIRST_MAX 3

/* The store's entries of one subject. */
struct history {
	int64_t count, last;
};

void suspects_clear(struct suspects *suspects)
{
	for (size_t i = 0; i < suspects->count; i++)
		free(suspects->list[i].entry.subject);
	free(suspects->list);
	*suspects = (struct suspects){ .list = NULL };
}

void suspects_add(struct suspects *suspects, const struct suspect *suspect)
{
	struct suspect *copy;

	for (size_t i = 0; i < suspects->count; i++)
		if (suspects->list[i].stream == suspect->stream &&
		    suspects->list[i].generation == suspect->generation &&
		    suspects->list[i].entry.sequence == suspect->entry.sequence)
			return;
	if (suspects->count >= SUSPECTS_MAX)
		return;
	copy = array_add(suspects->list, suspects->count);
	*copy = *suspect;
	copy->entry.subject = xstrdup(suspect->entry.subject);
}

static void read_histories(const struct lost_entries *store, struct map *histories)
{
	for (size_t i = 0; i < store->count; i++) {
		struct history *history = map_get(histories, store->list[i].subject);

		if (!history) {
			history = xcalloc(1, sizeof(*history));
			map_put(histories, store->list[i].subject, history);
		}
		history->count++;
		history->last = store->list[i].sequence;
	}
}

/* Whether the limit of its subject cannot explain that the store lacks an entry. Sets
 * `kept_until`. */
static bool is_unexplained(const struct audit_reading *reading, const struct history *history,
			   struct suspect *suspect)
{
	const struct lost_entries *store = &reading->store;
	const int64_t room =
		streams_rows[reading->stream].per_subject - (history ? history->count : 0);

	if (reading->complete_from && suspect->entry.sequence >= reading->complete_from && room > 0)
		suspect->kept_until =
			(store->count ? store->list[store->count - 1].sequence : 0) + room;
	return !history || history->last < suspect->entry.sequence || suspect->kept_until;
}

void audit_compare(const struct audit_reading *reading, struct suspects *suspects)
{
	const struct lost_entries *mirror = &reading->mirror, *store = &reading->store;
	struct map histories = MAP_INIT;
	struct suspect last = { .generation = 0 };
	size_t at = 0, found = 0;

	read_histories(store, &histories);
	for (size_t i = 0; i < mirror->count; i++) {
		const struct lost_entry *entry = &mirror->list[i];
		struct suspect suspect = { .stream = reading->stream,
					   .generation = mirror->generation,
					   .entry = *entry };

		while (at < store->count && store->list[at].sequence < entry->sequence)
			at++;
		if (at < store->count && store->list[at].sequence == entry->sequence
			    ? store->list[at].time_usec == entry->time_usec
			    : !is_unexplained(reading, map_get(&histories, entry->subject),
					      &suspect))
			continue;
		if (found++ < FIRST_MAX)
			suspects_add(suspects, &suspect);
		last = suspect;
	}
	if (found)
		suspects_add(suspects, &last);
	map_clear(&histories, free);
}

/* Ignores entries that are newer than the mirror's last one, because a store that has gone back in
 * time reuses sequences. */
bool audit_finds_hole(const struct audit_reading *reading)
{
	const struct lost_entries *mirror = &reading->mirror, *store = &reading->store;
	const struct lost_entry *last = mirror->count ? &mirror->list[mirror->count - 1] : NULL;
	struct map histories = MAP_INIT;
	bool found = false;

	read_histories(mirror, &histories);
	for (size_t i = 0; last && !found && i < store->count; i++) {
		const struct lost_entry *entry = &store->list[i];
		const struct history *history = map_get(&histories, entry->subject);

		found = entry->sequence < last->sequence && entry->time_usec <= last->time_usec &&
			(!history || history->last < entry->sequence);
	}
	map_clear(&histories, free);
	return found;
}

enum suspect_state suspect_judge(const struct suspect *suspect, const struct polled_stream *stream,
				 int64_t last_of_subject)
{
	if (last_of_subject < suspect->entry.sequence)
		return SUSPECT_MISSING;
	return stream->last_sequence < suspect->kept_until &&
			       !stream_was_compacted(suspect->stream, stream)
		       ? SUSPECT_MISSING
		       : SUSPECT_CLEARED;
}

char **audit_filters(enum streams_id stream, char *const *namespaces)
{
	char **filters = NULL;

	for (enum subject_id id = 0; namespaces && id < SUBJECT_COUNT; id++) {
		if (!streq(subject_stream(subjects[id].kind), streams_rows[stream].name))
			continue;
		if (!strstr(subjects[id].pattern, "<ns>") && id != SUBJECT_ROUTE)
			strv_push(&filters, subject_filter(id));
		if (id != SUBJECT_NAMESPACE && id != SUBJECT_SECRET)
			continue;
		for (char *const *ns = namespaces; *ns; ns++)
			if (name_valid(*ns))
				strv_push_unique(&filters, subject_make(id, *ns, "*"));
	}
	return filters;
}
