/* Tests how long sums are trusted, and the verdict on the original of a move. */
#include "agentd/transfer/transfer.h"
#include "tests/lib/words.h"

static constexpr int64_t HOUR_USEC = 3600'000'000;
static constexpr int64_t NOW_HOURS = 1000;

/* `read` and `ended` are hours before now. */
static void lasts(const struct words *options, const char *const *, struct strbuf *result)
{
	const struct trust trust = {
		(uint64_t)((NOW_HOURS - word_number(options, "read", 0)) * HOUR_USEC),
		(uint64_t)((NOW_HOURS - word_number(options, "ended", 0)) * HOUR_USEC),
		word(options, "tracked")
	};

	put(result,
	    trust_lasts(&trust, NOW_HOURS * HOUR_USEC, word(options, "backup")) ? "yes" : "no");
}

static const struct row periods[] = {
	{ "without a tracker, sums last for 23 hours", { "read=23" }, "yes" },
	{ "and no longer", { "read=24" }, "no" },
	{ "with one, a refresh does not wait for the audit", { "tracked read=168" }, "yes" },
	{ "unless that has failed for a week", { "tracked read=169" }, "no" },
	{ "a backup needs a recent audit", { "tracked backup read=23" }, "yes" },
	{ "or reads everything", { "tracked backup read=24" }, "no" },
	{ "sums may be unused for 23 hours", { "tracked read=30 ended=23" }, "yes" },
	{ "and are then removed", { "tracked read=30 ended=24" }, "no" },
	{ "a clock that has gone back ends the trust", { "tracked read=1 ended=-1" }, "no" },
};

static void judge(const struct words *options, const char *const *, struct strbuf *result)
{
	static const char *const states[] = { "equal", "reading", "unread", "differs", "changed" };
	const struct volume_step step = { .state = word(options, "failed") ? VOLUME_STEP_FAILED
									   : VOLUME_STEP_DONE,
					  .digest = word(options, "digest"),
					  .contents = word(options, "contents") };

	put(result, states[original_judge(&step, "d", "c")]);
}

static const struct row verdicts[] = {
	{ "the same contents", { "digest=d contents=c" }, "equal" },
	{ "also with other metadata", { "digest=x contents=c" }, "equal" },
	{ "other contents with the same metadata were missed",
	  { "digest=d contents=x" },
	  "differs" },
	{ "with other metadata, they were written later", { "digest=x contents=x" }, "changed" },
	{ "a failed reading proves nothing", { "failed digest=d contents=c" }, "unread" },
};

int main(void)
{
	ROWS_CHECK(periods, lasts);
	ROWS_CHECK(verdicts, judge);
	return tap_done();
}
