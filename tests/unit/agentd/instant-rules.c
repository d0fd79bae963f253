/* Tests the next step of a pass that captures an instant. */
#include "agentd/transfer/transfer.h"
#include "tests/lib/words.h"

static int index_of(const char *const *names, const char *name)
{
	int index = 0;

	while (name && !streq(names[index], name))
		index++;
	return index;
}

/* `own` and `other` are the stages of two passes on this machine; the second may not have begun. */
static void decide(const struct words *options, const char *const *, struct strbuf *result)
{
	static const char *const freezes[] = { "pausing",  "failed",  "held",
					       "resuming", "resumed", "lapsed" };
	static const char *const actions[] = { "wait", "freeze",  "capture",
					       "thaw", "succeed", "lapse" };
	const struct instant instant = {
		.volumes = 2,
		.reached = index_of(pass_stage_names, word(options, "reached") ?: "frozen")
	};
	struct instant_view view = { .instant = &instant,
				     .stage = index_of(pass_stage_names, word(options, "own")),
				     .is_listing = word(options, "listing"),
				     .has_freeze = word(options, "freeze"),
				     .freeze = index_of(freezes, word(options, "freeze")) };

	view.counts[view.stage]++;
	if (word(options, "other"))
		view.counts[index_of(pass_stage_names, word(options, "other"))]++;
	put(result, actions[instant_decide(&view)]);
}

static const struct row steps[] = {
	{ "the writers are frozen when all jobs are ready", { "own=ready other=ready" }, "freeze" },
	{ "or further", { "own=ready other=captured" }, "freeze" },
	{ "not while one prepares", { "own=ready other=preparing" }, "wait" },
	{ "or this one", { "own=preparing other=ready" }, "wait" },
	{ "or one has not begun", { "own=ready" }, "wait" },
	{ "or another machine prepares", { "own=ready other=ready reached=preparing" }, "wait" },
	{ "but when that is ready", { "own=ready other=ready reached=ready" }, "freeze" },
	{ "the engine is asked once", { "own=ready other=ready listing" }, "wait" },
	{ "the capture waits for the pause", { "own=ready other=ready freeze=pausing" }, "wait" },
	{ "and then begins", { "own=ready other=ready freeze=held" }, "capture" },
	{ "once", { "own=frozen other=captured freeze=held" }, "wait" },
	{ "the thaw waits for the other volume",
	  { "own=captured other=frozen freeze=held" },
	  "wait" },
	{ "and for the freeze of each machine",
	  { "own=captured other=captured freeze=held reached=ready" },
	  "wait" },
	{ "and then begins", { "own=captured other=captured freeze=held" }, "thaw" },
	{ "also after that of the other volume",
	  { "own=captured other=thawed freeze=held" },
	  "thaw" },
	{ "the instant counts only after the thaw",
	  { "own=captured other=captured freeze=resuming" },
	  "wait" },
	{ "and then does", { "own=captured other=captured freeze=resumed" }, "succeed" },
	{ "a freeze that has lapsed ends the attempt",
	  { "own=captured other=captured freeze=lapsed" },
	  "lapse" },
	{ "so does one that has failed", { "own=ready other=ready freeze=failed" }, "lapse" },
	{ "and another volume without an instant",
	  { "own=frozen other=lapsed freeze=held" },
	  "lapse" },
	{ "also on another machine", { "own=preparing reached=lapsed" }, "lapse" },
	{ "an instant that has succeeded stays", { "own=thawed other=lapsed" }, "wait" },
	{ "and a lapse happens once", { "own=lapsed other=lapsed" }, "wait" },
};

int main(void)
{
	ROWS_CHECK(steps, decide);
	return tap_done();
}
