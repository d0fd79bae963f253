/* Builds a timetable from one line of text, for the rows of a table. */
#ifndef PLOYZ_TESTS_LIB_TIMETABLE_H
#define PLOYZ_TESTS_LIB_TIMETABLE_H

#include "lib/store/timetable.h"
#include "tests/lib/words.h"

#define MINUTE_USEC 60000000ULL

static inline void timetable_add_text(struct timetable *timetable, const char *text)
{
	struct timetable_row *row = xcalloc(1, sizeof(*row));
	struct schedule_record *schedule = codec_new(&schedule_record_schema);
	struct words words;

	words_parse(&words, text);
	*row = (struct timetable_row){ .name = xstrdup(words.text), .stored = schedule };
	map_put(&timetable->rows, row->name, row);
	if (!word(&words, "runs"))
		return;
	schedule->id = xstrdup("one");
	schedule->command = strv_split(word(&words, "runs"), ",");
	schedule->times = codec_new(&times_schema);
	schedule->times->every = (uint64_t)word_number(&words, "every", 15) * MINUTE_USEC;
	schedule->on_outage = word(&words, "on-outage") ? 5000000 : 0;
	schedule->paused = word(&words, "paused");
	schedule->chosen = word(&words, "chosen");
	strv_push(&schedule->namespaces, xstrdup(word(&words, "in") ?: EVERY_NAMESPACE));
	if (!word(&words, "last"))
		return;
	row->state = codec_new(&schedule_state_schema);
	row->state->id = xstrdup(schedule->id);
	*array_add(row->state->runs, row->state->n_runs) = (struct schedule_run){
		.outcome = streq(word(&words, "last"), "running") ? RUN_RUNNING : RUN_SUCCEEDED
	};
}

/* Takes schedules `NAME runs=WORD,… [every=MINUTES] [on-outage] [paused] [chosen] [in=NAMESPACE]
 * [last=running|succeeded]`, separated by semicolons. One without `runs` has been removed. The
 * caller clears the result. */
static inline struct timetable timetable_parse(const char *text)
{
	_cleanup_(strv_freep) char **items = strv_split(text, ";");
	struct timetable timetable = { .rows = MAP_INIT };

	for (char **item = items; item && *item; item++)
		timetable_add_text(&timetable, *item);
	return timetable;
}

#endif
