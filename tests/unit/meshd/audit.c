/* Tests which entries of a local mirror become suspects, and what a suspect means for the verdict
 * and for a mirror that waits to attach. */
#include "meshd/meshd.h"
#include "tests/tap.h"

/* Words such as `a3`: subject a at sequence 3. A trailing `!` gives the entry another time. */
static void parse(const char *text, struct lost_entries *entries)
{
	_cleanup_(strv_freep) char **words = strv_split(text, " ");

	entries->generation = 1;
	for (char **word = words; word && *word; word++)
		if (**word)
			*array_add(entries->list, entries->count) =
				(struct lost_entry){ strtol(*word + 1, NULL, 10),
						     strchr(*word, '!') ? 2 : 1,
						     xstrndup(*word, 1) };
}

/* The stream keeps 16 entries of a subject. */
static const struct {
	const char *name, *mirror, *store;
	int64_t complete_from;
	const char *suspects; /* `SEQUENCE/KEPT-UNTIL` */
} readings[] = {
	{ "the same entries", "a1 b2 a3", "a1 b2 a3", 1, "" },
	{ "a mirror that lags", "a1 b2", "a1 b2 a3 c4", 1, "" },
	{ "a mirror that lacks an entry", "a1 a3", "a1 b2 a3", 1, "" },
	{ "a compaction", "a1 b2 a3 b4", "a3 b4", 0, "" },
	{ "a compaction while the mirror lags", "a1 b2", "a3 b4", 0, "" },
	{ "a subject at its limit", "a1 a2",
	  "a2 a3 a4 a5 a6 a7 a8 a9 a10 a11 a12 a13 a14 a15 a16 a17", 1, "" },
	{ "an absent subject", "a1 b2 a3", "a1 a3", 0, "2/0 " },
	{ "an older last entry", "a1 a2 b3", "a1 b3", 0, "2/0 " },
	{ "another entry at a sequence", "a1 b2", "a1 b2! b3", 0, "2/0 " },
	{ "an earlier entry that no limit explains", "a1 a2 b3", "a2 b3", 1, "1/18 " },
	{ "such an entry from a snapshot", "a1 a2 b3", "a2 b3", 2, "" },
	{ "of many, the first and the last", "a1 b2 c3 d4 e5 f6", "", 0, "1/0 2/0 3/0 6/0 " },
};

static void test_readings(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(readings); i++) {
		struct audit_reading reading = { .stream = STREAMS_SECRETS,
						 .complete_from = readings[i].complete_from };
		_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
		struct suspects suspects = { .list = NULL };

		parse(readings[i].mirror, &reading.mirror);
		parse(readings[i].store, &reading.store);
		audit_compare(&reading, &suspects);
		for (size_t k = 0; k < suspects.count; k++)
			strbuf_printf(&text, "%lld/%lld ",
				      (long long)suspects.list[k].entry.sequence,
				      (long long)suspects.list[k].kept_until);
		is(text.size ? text.text : "", readings[i].suspects, readings[i].name);
		suspects_clear(&suspects);
		lost_entries_clear(&reading.mirror);
		lost_entries_clear(&reading.store);
	}
}

static const struct {
	const char *name, *mirror, *store;
	bool hole;
} holes[] = {
	{ "a mirror without a subject has a hole", "a1 a3", "a1 b2 a3", true },
	{ "and so has one without a subject's last entry", "b1 a3", "b1 b2 a3", true },
	{ "not one that lags", "a1", "a1 b2 a3", false },
	{ "nor one that has dropped an earlier entry", "b2 a3", "a1 b2 a3", false },
	{ "nor one whose store has gone back in time", "a1 a2 a3", "a1 b2!", false },
};

static void test_holes(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(holes); i++) {
		struct audit_reading reading = { .stream = STREAMS_SECRETS };

		parse(holes[i].mirror, &reading.mirror);
		parse(holes[i].store, &reading.store);
		ok(audit_finds_hole(&reading) == holes[i].hole, "%s", holes[i].name);
		lost_entries_clear(&reading.mirror);
		lost_entries_clear(&reading.store);
	}
}

/* The store does not return entry 5, and its stream ends at entry 20. */
static const struct {
	const char *name;
	int64_t last_of_subject, kept_until, per_subject;
	bool updated;
	enum suspect_state state;
} answers[] = {
	{ "the subject is absent", 0, 0, 16, true, SUSPECT_MISSING },
	{ "its last entry is older", 4, 0, 16, true, SUSPECT_MISSING },
	{ "a later entry has arrived", 6, 0, 16, false, SUSPECT_CLEARED },
	{ "too few have arrived to displace it", 6, 21, 16, false, SUSPECT_MISSING },
	{ "enough have arrived", 6, 20, 16, false, SUSPECT_CLEARED },
	{ "a compaction is running", 6, 21, 2, false, SUSPECT_CLEARED },
	{ "a compaction has ended", 6, 21, 16, true, SUSPECT_CLEARED },
};

static void test_answers(void)
{
	_cleanup_json_ json_t *updated = json_pack("{s:{s:s}}", "metadata", STREAMS_UPDATED, "yes");

	for (size_t i = 0; i < ARRAY_SIZE(answers); i++) {
		const struct suspect suspect = { .stream = STREAMS_SECRETS,
						 .entry.sequence = 5,
						 .kept_until = answers[i].kept_until };
		const struct polled_stream stream = { .last_sequence = 20,
						      .per_subject = answers[i].per_subject,
						      .config =
							      answers[i].updated ? updated : NULL };

		is_int(suspect_judge(&suspect, &stream, answers[i].last_of_subject),
		       answers[i].state, answers[i].name);
	}
}

#define RECOVER "run `ployzctl recover`"
static const struct {
	const char *name, *subject;
	enum suspect_state suspect;
	int64_t replicas;
	bool stores_agree;
	enum store_state state;
	bool attaches;
	const char *step;
} verdicts[] = {
	{ "a cleared suspect", "a", SUSPECT_CLEARED, 1, false, STORE_GOOD, true, NULL },
	{ "no answer for a suspect", "a", SUSPECT_OPEN, 1, false, STORE_GOOD, true, NULL },
	{ "no answer for the mirror's end", NULL, SUSPECT_OPEN, 1, false, STORE_GOOD, false, NULL },
	{ "a damaged single store", "a", SUSPECT_MISSING, 1, false, STORE_DAMAGED, true, RECOVER },
	{ "one damaged store of three", "a", SUSPECT_MISSING, 3, false, STORE_DAMAGED, true,
	  "run `ployzctl store repair m3`" },
	{ "several damaged stores", "a", SUSPECT_MISSING, 3, true, STORE_DAMAGED, true, RECOVER },
	{ "another history", NULL, SUSPECT_DIFFERENT, 3, false, STORE_DIVERGED, false, RECOVER },
};

static void test_verdicts(void)
{
	const struct marker marker = { .store = (char *)"s", .generation = 1 };

	for (size_t i = 0; i < ARRAY_SIZE(verdicts); i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		struct suspect suspect = { .stream = STREAMS_INTENT,
					   .entry = { 5, 1, (char *)verdicts[i].subject },
					   .state = verdicts[i].suspect };
		struct poll poll = { .suspects = { &suspect, 1 },
				     .stores_agree = verdicts[i].stores_agree };
		struct store_verdict verdict;

		for (size_t k = 0; k < STREAMS_COUNT; k++)
			poll.store[k] = poll.mirrors[k] =
				(struct polled_stream){ .result = POLL_PRESENT,
							.store = marker.store,
							.generation = 1,
							.replicas = verdicts[i].replicas,
							.leader = (char *)"m3" };
		verdict = store_judge(&marker, &marker, NULL, &poll);
		store_failure(&verdict, &marker, NULL, &poll, &failure);
		is_int(verdict.state, verdicts[i].state, verdicts[i].name);
		is_int(mirror_may_attach(&verdict, &marker, &poll, STREAMS_INTENT),
		       verdicts[i].attaches, "whether the mirror attaches");
		ok(verdicts[i].step ? failure.hint && str_starts(failure.hint, verdicts[i].step)
				    : !failure.hint,
		   "the first step");
	}
}

static bool requests_audit(const char *elected_before, const char *elected_now)
{
	_cleanup_json_ json_t *was = json_pack("{s:s*}", "leader_since", elected_before);
	_cleanup_json_ json_t *is = json_pack("{s:s*}", "leader_since", elected_now);
	struct poll before = { 0 }, poll = { 0 };
	struct meshd meshd = { .poll = &poll,
			       .verdict.state = STORE_UNREACHABLE,
			       .audits.due = UINT64_MAX };

	for (size_t i = 0; i < STREAMS_COUNT; i++)
		before.store[i] = poll.store[i] = (struct polled_stream){ .result = POLL_PRESENT,
									  .leader = (char *)"m1",
									  .cluster = was };
	poll.store[STREAMS_LEASES].cluster = is;
	audits_polled(&meshd, &before);
	return meshd.audits.due != UINT64_MAX;
}

static void test_elections(void)
{
	ok(requests_audit("2026-01-01T10:00:00Z", "2026-01-01T10:00:04Z"),
	   "a store that was elected again between two polls is audited");
	ok(!requests_audit("2026-01-01T10:00:00Z", "2026-01-01T10:00:00Z"),
	   "a store that has stayed the leader is not");
	ok(!requests_audit(NULL, NULL), "nor one that does not state its election");
}

static void filters(void)
{
	char *namespaces[] = { (char *)"shop", (char *)"*", (char *)"shop", NULL };
	_cleanup_(strv_freep) char **intent = audit_filters(STREAMS_INTENT, namespaces);
	_cleanup_(strv_freep) char **secrets = audit_filters(STREAMS_SECRETS, namespaces);
	_cleanup_free_ char *text = strv_join(secrets, " ");

	ok(!audit_filters(STREAMS_INTENT, NULL), "without namespaces, all entries are read");
	ok(strv_contains(intent, "ployz.v1.intent.member.*"),
	   "the cluster's entries are always read");
	ok(strv_contains(intent, "ployz.v1.intent.namespace.shop"), "and the named heads");
	ok(!strv_contains(intent, "ployz.v1.intent.namespace.*") &&
		   !strv_contains(intent, "ployz.v1.intent.route.*"),
	   "but nothing that removed namespaces leave");
	is(text,
	   "ployz.v1.secret.sealed.shop.* ployz.v1.secret.sealed._tls.* "
	   "ployz.v1.secret.sealed._cert.*",
	   "the filters of the secrets do not overlap");
}

int main(void)
{
	test_elections();
	test_readings();
	test_holes();
	test_answers();
	test_verdicts();
	filters();
	return tap_done();
}
