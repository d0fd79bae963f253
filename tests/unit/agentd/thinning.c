/* Tests which earlier states of a volume go. */
#include "agentd/transfer/transfer.h"
#include "tests/lib/words.h"

static constexpr int64_t NOW_S = 100 * 86400; /* the start of an hour */
static constexpr int64_t MB = 1 << 20;

static void add_moment(struct timeline *timeline, int64_t age_s, const struct words *words)
{
	const int64_t number = (int64_t)timeline->n_moments + 1;

	*array_add(timeline->moments, timeline->n_moments) = (struct moment){
		.generation = number,
		.epoch = number,
		.taken = time_format((uint64_t)(NOW_S - age_s) * 1'000'000),
		.bytes = word_number(words, "mb", 100) * MB,
		.undo_bytes = age_s ? word_number(words, "undo", 1) * MB : 0,
		.precedes_migration = word(words, "migration"),
		.precedes_emptying = word(words, "emptying"),
	};
}

/* Takes moments `AGE [count=N step=SECONDS] [mb=N] [undo=MB] [migration] [emptying]`, separated by
 * semicolons. The ages are in seconds, and the last is 0. */
static struct timeline *timeline_parse(const char *text)
{
	_cleanup_(strv_freep) char **items = strv_split(text, ";");
	struct timeline *timeline = codec_new(&timeline_schema);

	for (char **item = items; *item; item++) {
		struct words words;

		words_parse(&words, *item);
		for (int64_t i = 0; i < word_number(&words, "count", 1); i++)
			add_moment(timeline,
				   strtoll(words.text, nullptr, 10) -
					   i * word_number(&words, "step", 0),
				   &words);
	}
	return timeline;
}

static void put_thinning(struct strbuf *result, struct thinning thinning)
{
	if (thinning.dropped)
		put_number(result, "drop=", (int64_t)thinning.dropped);
	if (thinning.merged) {
		put_number(result, "merge=", (int64_t)thinning.merged);
		put_number(result, "into=", (int64_t)thinning.target);
	}
	put(result, thinning.drops_protected ? "protected" : nullptr);
}

#define DAYS_3 "259200"

static const struct row age_rows[] = {
	{ "a single standby stays", { "", "0" }, "" },
	{ "all states of the last 10 min stay", { "", "590 count=29 step=20; 0" }, "" },
	{ "but only 30 of them", { "", "59 count=40 step=1; 0" }, "drop=11" },
	{ "each minute of the last hour stays", { "", "3600 count=60 step=60; 0" }, "" },
	{ "a second state of a minute is merged", { "", "1200; 1170; 1140; 0" }, "merge=1 into=0" },
	{ "but not while a job runs", { "busy", "1200; 1170; 1140; 0" }, "" },
	{ "the oldest goes without a merge", { "busy", "1170; 1140; 0" }, "drop=1" },
	{ "a state counts for the minute that began in it", { "", "1210; 1190; 1130; 0" }, "" },
	{ "a minute of more than an hour ago goes", { "", "3660; 3600; 0" }, "drop=1" },
	{ "each hour of two days stays", { "", "172800 count=48 step=3600; 0" }, "" },
	{ "an earlier hour goes", { "", "176400; 172800; 0" }, "drop=1" },
	{ "an old state stays if it lasted until recently", { "", DAYS_3 "; 30; 0" }, "" },
	{ "a merge waits while more can come", { "", "7200; 4440 count=15 step=60; 0" }, "" },
	{ "but not for more than 15", { "", "7200; 4500 count=16 step=60; 0" }, "merge=15 into=0" },
	{ "nor if the hour is complete", { "", "10800; 9000; 7200; 3700; 0" }, "merge=1 into=0" },
	{ "one merge takes at most 31",
	  { "", "10800; 10000 count=40 step=60; 7200; 3700; 0" },
	  "merge=31 into=0" },
	{ "the states before three migrations stay",
	  { "", DAYS_3 " count=3 step=60 migration; 259000; 0" },
	  "" },
	{ "that before a fourth goes",
	  { "", DAYS_3 " count=4 step=60 migration; 259000; 0" },
	  "drop=1" },
	{ "the state before an emptying stays for a day", { "", "86390 emptying; 86380; 0" }, "" },
	{ "and no longer", { "", "86420 emptying; 86410; 0" }, "drop=1" },
	{ "three such states stay", { "", "80000 count=4 step=10 emptying; 79950; 0" }, "drop=1" },
	{ "a standby without its undo file stays", { "", "3700 undo=0; 3660 undo=0; 0" }, "" },
	{ "the list has a limit",
	  { "busy", DAYS_3 " migration; 200000 count=405 step=60; 0" },
	  "drop=6" },
};

static void decide_age(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(timeline_freep) struct timeline *timeline = timeline_parse(input[1]);

	put_thinning(result, thinning_by_age(timeline, !word(options, "busy")));
}

static const struct row room_rows[] = {
	{ "a standby never goes", { "disk", "30 undo=0; 0" }, "charged=0" },
	{ "the oldest goes first", { "", "90; 60; 30; 0" }, "drop=1 charged=3" },
	{ "the state before a migration stays by a merge",
	  { "", "150 migration; 120 count=4 step=30; 0" },
	  "merge=2 into=0 charged=5" },
	{ "which may be that of a later one",
	  { "", "150 migration; 120 migration; 90; 0" },
	  "merge=1 into=1 charged=3" },
	{ "and must gain a quarter",
	  { "", "90 migration undo=5; 60; 0" },
	  "drop=1 protected charged=6" },
	{ "as this one does", { "", "90 migration undo=4; 60; 0" }, "merge=1 into=0 charged=5" },
	{ "without merges it goes",
	  { "busy", "90 migration; 60; 0" },
	  "drop=1 protected charged=2" },
	{ "what a volume has just lost is free", { "", "30 undo=40; 0 mb=60" }, "charged=0" },
	{ "the rest counts", { "", "30 undo=42; 0 mb=60" }, "drop=1 charged=2" },
	{ "and all of it after 15 min",
	  { "", "1000 undo=40; 901 mb=60; 0 mb=60" },
	  "drop=1 charged=41" },
	{ "a volume that grows gains nothing", { "", "30; 0 mb=200" }, "drop=1 charged=1" },
	{ "the budget keeps the state before an emptying",
	  { "busy", "5000 emptying undo=90; 4000; 0" },
	  "charged=1" },
	{ "a full disk does not",
	  { "busy disk", "5000 emptying undo=90; 4000; 0" },
	  "drop=1 protected charged=1" },
};

static void decide_room(const struct words *options, const char *const *input,
			struct strbuf *result)
{
	_cleanup_(timeline_freep) struct timeline *timeline = timeline_parse(input[1]);

	put_thinning(result,
		     thinning_for_room(timeline,
				       word(options, "disk") ? THINNING_DISK : THINNING_BUDGET,
				       !word(options, "busy")));
	put_number(result, "charged=", thinning_charged_bytes(timeline) / MB);
}

static const struct row emptied_rows[] = {
	{ "a volume may lose half of its data", { "", "30; 0 mb=50" }, "" },
	{ "but no more", { "", "30; 0 mb=49" }, "1" },
	{ "also in small steps", { "", "120 mb=90; 90; 60 mb=80; 30 mb=60; 0 mb=40" }, "2" },
	{ "the last of equal states is meant", { "", "60; 30; 0 mb=1" }, "2" },
	{ "only 15 min count", { "", "2000; 901 mb=60; 0 mb=40" }, "" },
	{ "from the end of a state", { "", "2000; 900 mb=60; 0 mb=40" }, "1" },
	{ "it is found once", { "", "60 emptying; 30 mb=1; 0 mb=1" }, "" },
	{ "a small volume does not count", { "", "30 mb=3; 0 mb=0" }, "" },
	{ "one of 4 MB does", { "", "30 mb=4; 0 mb=0" }, "1" },
	{ "a restore may put back less", { "restored", "60 mb=1; 30; 0 mb=1" }, "" },
};

static void decide_emptied(const struct words *options, const char *const *input,
			   struct strbuf *result)
{
	_cleanup_(timeline_freep) struct timeline *timeline = timeline_parse(input[1]);
	const struct head_volume record = { .rewound = &(struct gap){ .after = 1, .before = 3 } };
	const struct moment *moment =
		thinning_find_emptied(timeline, word(options, "restored") ? &record : nullptr);

	if (moment)
		put_number(result, "", moment->generation);
}

int main(void)
{
	ROWS_CHECK(age_rows, decide_age);
	ROWS_CHECK(room_rows, decide_room);
	ROWS_CHECK(emptied_rows, decide_emptied);
	return tap_done();
}
