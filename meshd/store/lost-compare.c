/* Finds the entries of an outdated mirror that the store does not have (pure).
 *
 * A migration keeps the sequence and the time of each entry. After a recovery, the store assigns
 * the sequences of lost entries again, and the mirror may have received later ones on top of its
 * own. */
#include "meshd/store/store.h"

static const struct codec_field lost_entry_fields[] = {
	FIELD(struct lost_entry, sequence, CODEC_INT),
	FIELD(struct lost_entry, time_usec, CODEC_INT),
	FIELD(struct lost_entry, subject, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD_END,
};
static const struct codec_schema lost_entry_schema = SCHEMA(lost_entry);

static const struct codec_field lost_entries_fields[] = {
	FIELD(struct lost_entries, generation, CODEC_INT),
	FIELD_LIST(struct lost_entries, list, count, CODEC_LIST, &lost_entry_schema),
	FIELD_END,
};
const struct codec_schema lost_entries_schema = SCHEMA(lost_entries);

void lost_entries_clear(struct lost_entries *entries)
{
	codec_clear(&lost_entries_schema, entries);
}

static void drop(struct lost_entries *entries, size_t at)
{
	free(entries->list[at].subject);
	memmove(&entries->list[at], &entries->list[at + 1],
		(--entries->count - at) * sizeof(*entries->list));
}

bool lost_entries_keep(struct lost_entries *entries, const struct stream_entry *entry)
{
	if (entries->count &&
	    (int64_t)entry->sequence <= entries->list[entries->count - 1].sequence)
		return false;
	for (size_t i = entries->count; i-- > 0;)
		if (streq(entries->list[i].subject, entry->subject))
			drop(entries, i);
	if (entries->count >= LOST_KEPT)
		drop(entries, 0);
	*array_add(entries->list, entries->count) =
		(struct lost_entry){ (int64_t)entry->sequence, (int64_t)entry->time_usec,
				     xstrdup(entry->subject) };
	return true;
}

static char *record_of(const char *subject)
{
	static const struct {
		enum subject_id subject;
		const char *kind;
	} kinds[] = {
		{ SUBJECT_TLS_ENTRY, "TLS entry" }, { SUBJECT_PAUSE, "pause of" },
		{ SUBJECT_NAMESPACE, "namespace" }, { SUBJECT_SECRET, "secret" },
		{ SUBJECT_POLICY, "policy of" },    { SUBJECT_MEMBER, "machine" },
		{ SUBJECT_OPERATOR, "operator" },   { SUBJECT_REGION, "region" },
		{ SUBJECT_ROUTE, "route" },	    { SUBJECT_VOLUME_MOVE, "move of volume" },
		{ SUBJECT_SCHEDULE, "schedule" },   { SUBJECT_ALERT, "alert" },
		{ SUBJECT_INVITE_RECORD, "token" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++) {
		_cleanup_free_ char *a = NULL, *b = NULL;

		if (subject_match(kinds[i].subject, subject, &a, &b))
			return xasprintf("%s %s%s%s", kinds[i].kind, a, b ? "/" : "", b ? b : "");
	}
	if (subject_match(SUBJECT_TRUST, subject, NULL, NULL))
		return xstrdup("the trusted proxies");
	return xstrdup(subject_match(SUBJECT_PASSWORD, subject, NULL, NULL) ? "the bus password"
									    : subject);
}

/* `ployzctl restore` appends these records again. Only headers are compared, so it is not known
 * whether the new entry is equal to the lost one. */
static bool may_be_kept(const struct lost_entry *entry, const struct lost_entry *last)
{
	static const enum subject_id kept[] = { SUBJECTS_OF_ACCESS };

	for (size_t i = 0; last && last->time_usec > entry->time_usec && i < ARRAY_SIZE(kept); i++)
		if (subject_match(kept[i], entry->subject, NULL, NULL))
			return true;
	return false;
}

size_t lost_compare(const struct lost_entries *mirror, const struct lost_entries *store,
		    struct lost_report *report)
{
	_cleanup_(map_clear_borrowed) struct map latest = MAP_INIT;
	size_t count = 0, at = 0;
	bool lost = false;

	for (size_t i = 0; i < store->count; i++)
		map_put(&latest, store->list[i].subject, &store->list[i]);
	for (size_t i = 0; i < mirror->count; i++) {
		const struct lost_entry *entry = &mirror->list[i];
		const struct lost_entry *last = map_get(&latest, entry->subject);
		_cleanup_free_ char *record = NULL, *what = NULL, *time = NULL;

		while (at < store->count && store->list[at].sequence < entry->sequence)
			at++;
		/* The store drops an entry only for a later one of its subject. Such an entry
		 * shares the fate of the one before it. */
		if (at < store->count && store->list[at].sequence == entry->sequence)
			lost = store->list[at].time_usec != entry->time_usec ||
			       !streq(store->list[at].subject, entry->subject);
		else if (entry->sequence >= store->first &&
			 (!last || last->sequence < entry->sequence))
			lost = true;
		if (!lost)
			continue;
		record = record_of(entry->subject);
		what = xasprintf("%s%s", record,
				 may_be_kept(entry, last) ? " (written again since)" : "");
		time = time_format((uint64_t)entry->time_usec);
		lost_report_add(report, what, time);
		count++;
	}
	return count;
}
