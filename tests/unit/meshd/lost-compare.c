/* Tests which entries of an outdated mirror count as lost. */
#include "meshd/store/store.h"
#include "tests/tap.h"

/* Each character is the entry at the next sequence: a letter is a namespace, in upper case if it
 * was written at another time, and `.` was dropped. */
static struct lost_entries entries_of(const char *text)
{
	struct lost_entries entries = { .first = 1 };

	for (size_t i = 0; text[i]; i++)
		if (text[i] != '.')
			*array_add(entries.list, entries.count) = (struct lost_entry){
				(int64_t)i + 1, 2 * (int64_t)i + (text[i] < 'a'),
				xasprintf("ployz.v1.intent.namespace.%c", text[i] | 0x20)
			};
	return entries;
}

static bool keep(struct lost_entries *entries, uint64_t sequence, uint64_t subject)
{
	_cleanup_free_ char *text = xasprintf("s%d", (int)subject);

	return lost_entries_keep(entries,
				 &(struct stream_entry){ .subject = text, .sequence = sequence });
}

static void tail(void)
{
	_cleanup_(lost_entries_clear) struct lost_entries entries = { .list = NULL };

	ok(keep(&entries, 1, 1) && keep(&entries, 2, 2) && keep(&entries, 3, 1) &&
		   entries.count == 2 && entries.list[0].sequence == 2 &&
		   entries.list[1].sequence == 3,
	   "the last entry of each subject is kept, in order");
	ok(!keep(&entries, 3, 2) && entries.list[0].sequence == 2,
	   "a sequence that is assigned again replaces nothing");
	for (uint64_t i = 4; i < 4 + LOST_KEPT; i++)
		keep(&entries, i, i);
	ok(entries.count == LOST_KEPT && entries.list[0].sequence == 4, "the oldest are dropped");
}

static void appended_again(void)
{
	struct lost_entry before = { 1, 10, "ployz.v1.intent.operator.ada" };
	struct lost_entry after = { 1, 20, before.subject };
	_cleanup_(lost_report_freep) struct lost_report *report = codec_new(&lost_report_schema);

	lost_compare(&(struct lost_entries){ .list = &before, .count = 1 },
		     &(struct lost_entries){ .list = &after, .count = 1 }, report);
	is(report->n_changes ? report->changes[0].what : NULL, "operator ada (written again since)",
	   "a restore keeps an operator");
}

int main(void)
{
	static const struct {
		const char *name, *mirror, *store, *lost;
		size_t count;
	} rows[] = {
		{ "a migration", "abc", "abcd", "", 0 },
		{ "entries that the store has dropped", "abc", "..cab", "", 0 },
		{ "a mirror of which nothing is left", "abc", "...abc", "", 0 },
		{ "a store that ends earlier", "abc", "a", "bc", 2 },
		{ "sequences that were assigned again", "abc", "aBC", "bc", 2 },
		{ "another subject at the same time", "ab", "ac", "b", 1 },
		{ "new entries on top of lost ones", "abcDE", "aXYDE", "bc", 2 },
		{ "a dropped entry after a lost one", "abc", "aX.Z", "bc", 2 },
		{ "a sequence that was assigned again and dropped", "ab", "a..c", "b", 1 },
		{ "a record is named once", "abb", "a", "b", 2 },
		{ "gaps in the mirror", "a.c", "ab", "c", 1 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(lost_entries_clear) struct lost_entries mirror =
			entries_of(rows[i].mirror);
		_cleanup_(lost_entries_clear) struct lost_entries store = entries_of(rows[i].store);
		_cleanup_(lost_report_freep) struct lost_report *report =
			codec_new(&lost_report_schema);
		size_t count = lost_compare(&mirror, &store, report);
		char names[8] = "";

		for (size_t j = 0; j < report->n_changes; j++)
			names[j] = report->changes[j].what[strlen("namespace ")];
		is(names, rows[i].lost, rows[i].name);
		is_int((long long)count, (long long)rows[i].count, "  the number of entries");
	}
	tail();
	appended_again();
	return tap_done();
}
