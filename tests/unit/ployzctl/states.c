/* Tests which earlier states a volume has, and which of them a time means. */
#include "ployzctl/client/copies/states.h"

#include "tests/lib/inventory.h"

static constexpr uint64_t SECOND_USEC = 1'000'000;

#define AT(seconds) "1970-01-01T00:00:" #seconds "Z"
#define STANDBY "data live; data standby on=b gen=30 epoch=30 taken=" AT(35)

static char *time_of(int64_t seconds)
{
	return seconds ? time_format((uint64_t)seconds * SECOND_USEC) : nullptr;
}

/* Takes moments `SECOND [until=SECOND] [revision=N] [standby] [migration]`. The second is also the
 * generation and the epoch. The last moment is a standby. */
static struct timeline *timeline_parse(const char *text, const char *volume)
{
	_cleanup_(strv_freep) char **items = strv_split(text, ";");
	struct timeline *timeline = codec_new(&timeline_schema);

	timeline->volume = xstrdup(volume);
	for (char **item = items; item && *item; item++) {
		const int64_t second = strtoll(*item, nullptr, 10);
		struct words words;

		words_parse(&words, *item);
		*array_add(timeline->moments, timeline->n_moments) =
			(struct moment){ .generation = second,
					 .epoch = second,
					 .revision = word_number(&words, "revision", 1),
					 .precedes_migration = word(&words, "migration"),
					 .taken = time_of(second),
					 .until = time_of(word_number(&words, "until", 0)),
					 .undo_bytes = item[1] && !word(&words, "standby") };
	}
	return timeline;
}

static void put_state(struct strbuf *result, const struct volume_state *state)
{
	put_number(result,
		   state->moment ? "" : "snapshot:", (int64_t)(state->first_usec / SECOND_USEC));
	if (state->last_usec != state->first_usec)
		strbuf_printf(result, "-%llu",
			      (unsigned long long)(state->last_usec / SECOND_USEC));
	if (state->moment)
		strbuf_printf(result, "@%lld", (long long)state->item->generation);
	if (state->is_discarded)
		strbuf_puts(result, "!");
}

/* The inputs are the query, the items, and the moments on machine b. A state is printed as
 * FIRST[-LAST]@STANDBY, and with `!` if it has discarded writes. */
static const struct row rows[] = {
	{ "a standby is a state until its last renewal", { "", STANDBY, "30" }, "30-35@30" },
	{ "earlier ones are rebuilt from it",
	  { "", STANDBY, "10 until=15; 20; 30" },
	  "10-15@30 20@30 30-35@30" },
	{ "or from the one before it, until its undo file exists",
	  { "", STANDBY "; data standby on=b gen=20 taken=" AT(20), "10; 20 standby; 30" },
	  "10@20 20@20 30-35@30" },
	{ "none without that standby", { "", STANDBY, "10; 20 standby; 30" }, "30-35@30" },
	{ "which must be on their machine",
	  { "", "data live; data standby gen=30", "10; 30" },
	  "" },
	{ "and of their volume", { "", "data live; logs standby on=b gen=30", "10; 30" }, "" },
	{ "the moments of another volume are none", { "other", STANDBY, "10; 30" }, "snapshot:35" },
	{ "a volume without a record has none",
	  { "", "data standby on=b gen=30 taken=" AT(30), "30" },
	  "" },
	{ "snapshots are sorted among them",
	  { "", STANDBY "; data snapshot taken=" AT(15), "10; 30" },
	  "10@30 snapshot:15 30-35@30" },
	{ "but no exports", { "", "data live; data snapshot export taken=" AT(15), "" }, "" },
	{ "no rebuilt states", { "rebuilt", "data live; data snapshot taken=" AT(15), "" }, "" },
	{ "none that was written",
	  { "written", "data live; data snapshot taken=" AT(15), "" },
	  "" },
	{ "no downloads",
	  { "", "data live; data snapshot name=offsite-abc taken=" AT(15), "" },
	  "" },
	{ "none without a time", { "", "data live; data snapshot", "" }, "" },
	{ "and none of another volume", { "", "data live; logs snapshot taken=" AT(15), "" }, "" },
	{ "nor of an earlier volume with that name",
	  { "", "data live created=15; data standby on=b gen=30", "10; 20; 30" },
	  "20@30 30@30" },
	{ "discarded writes are marked",
	  { "restored", STANDBY, "10; 20; 30" },
	  "10@30 20@30! 30-35@30" },
	{ "a time means the newest state before it",
	  { "at=29", STANDBY, "10; 20; 30" },
	  "20@30 of=20" },
	{ "or at it", { "at=30", STANDBY, "10; 20; 30" }, "30-35@30 of=30" },
	{ "an unchanged state is of that time", { "at=33", STANDBY, "30" }, "30-35@30 of=33" },
	{ "as far as that is known", { "at=40", STANDBY, "30" }, "30-35@30 of=35" },
	{ "a later state is never used", { "at=9", STANDBY, "10; 30" }, "" },
	{ "a revision means its last moment",
	  { "at=59 revision=1", STANDBY, "10; 20; 30 revision=2" },
	  "20@30 of=20" },
	{ "or that of an earlier one",
	  { "at=59 revision=2", STANDBY, "10; 20; 30 revision=3" },
	  "20@30 of=20" },
	{ "after a failed migration, the one before that",
	  { "at=59 revision=1 failed", STANDBY, "10 migration; 20; 30" },
	  "10@30 of=10" },
	{ "which must be of that revision",
	  { "at=59 revision=2 failed", STANDBY, "10 migration; 30 revision=2" },
	  "" },
	{ "a revision means no snapshot",
	  { "at=59 revision=1", "data live; data snapshot revision=1 taken=" AT(15), "" },
	  "" },
};

static void decide(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(timeline_freep) struct timeline *timeline =
		timeline_parse(input[2], word(options, "other") ? "logs" : "data");
	const struct state_query query = { (uint64_t)word_number(options, "at", 0) * SECOND_USEC,
					   word_number(options, "revision", 0),
					   word(options, "failed") };
	struct volume_listed listed = { .timelines = timeline, .n_timelines = 1 };
	struct gap gap = { .after = 10, .before = 25 };
	_cleanup_free_ struct volume_state *states = nullptr;
	const struct volume_state *chosen = nullptr;
	struct scene scene;
	size_t count = 0;

	scene_parse(&scene, input[1]);
	scene.machines[1].listed = &listed;
	scene.records[0].rewound = word(options, "restored") ? &gap : nullptr;
	scene.storage[1].capture.rebuilt = word(options, "rebuilt");
	scene.storage[1].capture.written = word(options, "written");
	states = states_list(&scene.inventory, "data", &count);
	for (size_t i = 0; !query.at_usec && i < count; i++)
		put_state(result, &states[i]);
	chosen = states_choose(states, count, query);
	if (!chosen)
		return;
	put_state(result, chosen);
	put_number(result, "of=", (int64_t)(states_time_usec(chosen, query.at_usec) / SECOND_USEC));
}

static bool shares_instant(uint64_t first_usec, uint64_t last_usec)
{
	const struct volume_state states[] = { { .first_usec = 10, .last_usec = 20 },
					       { .first_usec = first_usec,
						 .last_usec = last_usec } };

	return states_share_instant(states, ARRAY_SIZE(states));
}

int main(void)
{
	ROWS_CHECK(rows, decide);
	ok(shares_instant(20, 30) && shares_instant(5, 10), "states that overlap show one instant");
	ok(!shares_instant(21, 30) && !shares_instant(5, 9), "others do not");
	return tap_done();
}
