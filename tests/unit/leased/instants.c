/* Tests the attempts to capture two volumes in a short freeze. */
#include "leased/rollout/rollout.h"
#include "tests/lib/words.h"

enum { VOLUMES = 2, MS = 1000 };

static enum pass_stage stage_of(const char *name)
{
	enum pass_stage stage = STAGE_PREPARING;

	while (name && !streq(pass_stage_names[stage], name))
		stage++;
	return stage;
}

/* The first input has the rollout, and the others have the volumes. All times are in ms. */
static void ask(const struct words *options, const char *const *input, struct strbuf *result)
{
	struct words words[VOLUMES];
	struct move volumes[VOLUMES], *moves[] = { &volumes[0], &volumes[1] };
	struct rollout r = { .moves = moves,
			     .n_moves = VOLUMES,
			     .freezes = !word(options, "atomic"),
			     .freeze_usec = (uint64_t)word_number(options, "max", 30000) * MS,
			     .instant.attempt = word_number(options, "after", 0) };

	for (size_t i = 0; i < VOLUMES; i++) {
		words_parse(&words[i], input[i + 1] ?: "");
		volumes[i] = (struct move){
			.survey = { .role = word(&words[i], "moves") ? ROLE_MOVE : ROLE_SNAPSHOT,
				    .from = word(&words[i], "on") ?: "m1",
				    .rollout_rtt_usec =
					    (uint64_t)word_number(&words[i], "rtt", 0) * MS },
			.tracking = word(&words[i], "xfs") ? TRACKING_FILE_SYSTEM : TRACKING_ON,
			.pass.stage = stage_of(word(&words[i], "stage")),
		};
	}
	if (word(options, "limit")) {
		put_number(result, "", (int64_t)instants_next_limit_usec(&r) / MS);
		return;
	}
	r.instant.reached = instants_reached(&r);
	put(result, pass_stage_names[r.instant.reached]);
	put(result, pass_stage_names[instants_for(&r, moves[0]).reached]);
	put_number(result, "", instants_for(&r, moves[0]).volumes);
}

static const struct row limits[] = {
	{ "the first attempt is short", { "limit" }, "140" },
	{ "so is the fifth", { "limit after=4" }, "140" },
	{ "the sixth is longer", { "limit after=5" }, "560" },
	{ "and the seventh", { "limit after=6" }, "2240" },
	{ "but within max_pause", { "limit after=6 max=1000" }, "1000" },
	{ "then a whole pass is frozen", { "limit after=7" }, "0" },
	{ "as it is if one volume is not tracked", { "limit", "", "xfs" }, "0" },
	{ "unless that one only moves", { "limit", "", "xfs moves" }, "140" },
	{ "a copy without a freeze needs no attempt", { "limit atomic" }, "0" },
	{ "the distance does not count for one machine", { "limit", "rtt=50", "rtt=50" }, "140" },
	{ "but for two", { "limit", "rtt=50", "on=m2 rtt=10" }, "290" },
};

/* The result has the stage of the attempt, that for the first volume, and its machine's volumes. */
static const struct row stages[] = {
	{ "one machine may freeze and thaw at once", { "" }, "preparing frozen 2" },
	{ "two wait for each other", { "", "stage=ready", "on=m2" }, "preparing preparing 1" },
	{ "until both are ready", { "", "stage=frozen", "on=m2 stage=ready" }, "ready ready 1" },
	{ "and frozen", { "", "stage=frozen", "on=m2 stage=captured" }, "frozen frozen 1" },
	{ "a volume that moves takes no part",
	  { "", "stage=thawed", "on=m2 moves" },
	  "thawed thawed 1" },
	{ "nor on the same machine", { "", "stage=thawed", "moves" }, "thawed thawed 1" },
	{ "one lapse ends the attempt", { "", "stage=thawed", "stage=lapsed" }, "lapsed lapsed 2" },
};

int main(void)
{
	ROWS_CHECK(limits, ask);
	ROWS_CHECK(stages, ask);
	return tap_done();
}
