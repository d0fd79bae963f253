/* Tests which restarts a client submits after a deploy, and which commits it counts as its own. */
#include "ployzctl/client/deploy/followers.h"
#include "tests/lib/words.h"

#define STEPS_MAX 5

/* The words describe the record of the deploy. `next` is a restart that leased has begun, and
 * `then` a second one. A restart that the client submits ends without a record. */
static const struct row step_rows[] = {
	{ "a deploy without followers ends", { "" }, "" },
	{ "the client restarts the followers", { "ready=web" }, "submit web" },
	{ "those that were not ready come last, and apart",
	  { "ready=web unready=cron" },
	  "submit web submit cron" },
	{ "they may be the only ones", { "unready=cron" }, "submit cron" },
	{ "a client that has only attached restarts nothing",
	  { "ready=web unready=cron attached" },
	  "" },
	{ "a restart that leased has begun is not repeated",
	  { "ready=web next=web" },
	  "attach web" },
	{ "nor a second one",
	  { "ready=web unready=cron next=web then=cron" },
	  "attach web attach cron" },
	{ "a client that has only attached follows it too",
	  { "ready=web next=web attached" },
	  "attach web" },
};

static void decide_steps(const struct words *options, _unused_ const char *const *input,
			 struct strbuf *result)
{
	char *ready[] = { word(options, "ready"), NULL },
	     *unready[] = { word(options, "unready"), NULL };
	char *next[] = { word(options, "next"), NULL }, *then[] = { word(options, "then"), NULL };
	const struct deploy records[STEPS_MAX + 1] = {
		{ .followers = *ready ? ready : NULL,
		  .unready_followers = *unready ? unready : NULL,
		  .next_deploy = *next ? "d2" : NULL,
		  .next_services = next },
		{ .next_deploy = *then ? "d3" : NULL, .next_services = then },
	};
	struct followers followers = followers_of(records, !word(options, "attached"));
	const struct deploy *last = records;

	for (size_t i = 1; i <= STEPS_MAX; i++) {
		const enum followers_step step = followers_next(&followers, last);

		if (step == FOLLOWERS_END)
			return;
		put_list(result, step == FOLLOWERS_ATTACH ? "attach " : "submit ",
			 followers.current);
		last = step == FOLLOWERS_ATTACH ? &records[i] : NULL;
	}
}

/* The last own commit is revision 4, at sequence 40. */
static const struct row commit_rows[] = {
	{ "the deploy's own commit counts", { "first revision=7" }, "7 at 70" },
	{ "not if it has changed nothing", { "first revision=7 unchanged" }, "4 at 40" },
	{ "so does a restart directly after it", { "revision=5" }, "5 at 50" },
	{ "not one after the commit of another command", { "revision=6" }, "4 at 40" },
	{ "nor one that has failed", { "revision=5 unchanged" }, "4 at 40" },
	{ "nor one without a record", { "refused" }, "4 at 40" },
	{ "a caller need not ask for the commit", { "first revision=7 unwanted" }, "4 at 40" },
};

static void decide_commit(const struct words *options, _unused_ const char *const *input,
			  struct strbuf *result)
{
	const int64_t revision = word_number(options, "revision", 0);
	const struct deploy earlier = { .revision = 4 };
	const struct deploy record = { .revision = revision,
				       .sequence = 10 * revision,
				       .changed = !word(options, "unchanged") };
	struct follow_commit last = { 4, 40 };

	followers_note_commit(word(options, "unwanted") ? NULL : &last,
			      word(options, "first") ? &record : &earlier,
			      word(options, "refused") ? NULL : &record);
	put_number(result, "", last.revision);
	put_number(result, "at ", last.sequence);
}

int main(void)
{
	ROWS_CHECK(step_rows, decide_steps);
	ROWS_CHECK(commit_rows, decide_commit);
	return tap_done();
}
