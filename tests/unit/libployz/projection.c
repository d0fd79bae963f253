/* Tests the projection on a store that is silent, behind, reverted or recreated. */
#include "tests/lib/projected.h"

static void test_start(void)
{
	begin();
	put(intent, A, "x");
	start();
	ok(is_stale_for("not been read yet") && !n_stale &&
		   projection_applied(projection)->intent == 0,
	   "before anything is read the view is stale, and nothing is applied");
	store_run();
	ok(projection_is_live(projection) && !projection_stale_since(projection) &&
		   !projection_stale_reason(projection) && !projection_contradiction(projection),
	   "then it is live");
	end();
}

static void test_first_load(void)
{
	begin();
	put(intent, A, "x");
	put(facts, F, "y");
	start();
	store_run();
	ok(told("a=1x fa=1y fresh [1 1 1] "), "both streams are read before the view is settled");
	put(intent, A, "z");
	put(facts, G, "v");
	store_run();
	ok(strstr(seen.text, "a=2z") && strstr(seen.text, "fb=2v") && strstr(seen.text, "[1 2 2]"),
	   "what follows is handed over");
	forget();
	put(intent, M, "m");
	store_run();
	ok(told(""), "what does not match is not");
	is_int((long long)store_n_infos, 4, "each mirror and each stream was described once");
	n_checked = 0;
	store_pass(S(30));
	ok(store_n_infos == 6 && n_checked && told("[1 3 2] "), "then each is checked every 30 s");
	end();

	/* One of the two streams is late. */
	begin();
	put(intent, A, "x");
	put(facts, F, "y");
	facts->domain[0] = '?';
	start();
	store_run();
	ok(told("stale a=1x "), "one of two that is read is handed over");
	ok(!projection_is_live(projection) && is_stale_for("stream not found"),
	   "without one of them it is not live");
	put(intent, A, "z");
	store_run();
	ok(!strchr(seen.text ? seen.text : "", '['), "nor settled");
	forget();
	facts->domain[0] = 'p';
	store_pass(S(5));
	ok(told("fa=1y fresh [1 2 1] "), "with it it is");
	end();

	begin();
	options.facts = NULL;
	put(intent, A, "x");
	put(facts, F, "y");
	start();
	store_run();
	ok(told("a=1x fresh [1 1 0] ") && projection_is_live(projection), "only one is followed");
	is_int((long long)store_n_consumers(), 1, "by one consumer");
	end();

	begin();
	options.intent = NULL;
	put(facts, F, "y");
	projection = projection_new(&fake_bus, &options, &few_ops, NULL);
	store_run();
	ok(told("fa=1y [1 0 1] "), "or the other");
	end();

	begin();
	start();
	store_run();
	ok(told("fresh [1 0 0] "), "an empty store is a view");
	end();

	/* A replica is behind: a partial view is never delivered. */
	begin();
	for (int i = 0; i < 5; i++)
		put(intent, i % 2 ? A : B, "x");
	intent->visible = 2;
	start();
	store_run();
	ok(told("") && !projection_is_live(projection), "half a view is not handed over");
	intent->visible = 0;
	store_run();
	ok(told("b=5x a=4x fresh [1 5 0] "), "a whole one is");
	end();
}

static void test_store_away(void)
{
	uint64_t since;

	begin();
	put(intent, A, "x");
	put(facts, F, "y");
	start();
	store_run();
	forget();
	store_vanishes();
	since = fake_now;
	store_pass(S(13));
	ok(told("stale ") && is_stale_for("stream not found"), "a store that is away: stale");
	ok(projection_stale_since(projection) > FAKE_REAL_USEC + since, "since it was noticed");
	is_int((long long)fake_log_warnings, 4, "which is logged for each stream and reason");
	ok(strstr(fake_log_line, "serving the last known state") &&
		   !strstr(fake_log_line, "ployzctl"),
	   "with what is served");
	store_pass(S(60));
	is_int((long long)fake_log_warnings, 4, "and not again for the same reason");
	ok(told("") && n_stale == 2, "what was known stays");
	store_returns();
	put(intent, B, "z");
	store_pass(S(6));
	ok(told("b=2z fresh [1 2 1] ") && projection_is_live(projection),
	   "when it is back, what is new is handed over, and nothing else");
	end();

	begin();
	put(intent, A, "x");
	put(facts, F, "y");
	projection = projection_new(&fake_bus, &options, &few_ops, NULL);
	store_run();
	store_vanishes();
	store_pass(S(15));
	store_returns();
	store_pass(S(6));
	ok(projection_is_live(projection), "without a callback for staleness too");
	end();

	/* Facts keep one entry: the last one known is often gone. */
	begin();
	put(intent, A, "x");
	put(facts, F, "y");
	put(facts, G, "y");
	start();
	store_run();
	forget();
	store_vanishes();
	put(facts, G, "z");
	store_pass(S(15));
	store_returns();
	store_pass(S(6));
	ok(told("stale fb=3z fresh [1 1 3] "),
	   "what is read again is handed over only where it differs");
	end();

	/* Many changes while the projection was disconnected: only the last entry of each subject
	 * counts. */
	begin();
	put(intent, A, "x");
	start();
	store_run();
	forget();
	store_vanishes();
	store_pass(S(15));
	for (int i = 0; i < 9; i++)
		put(intent, A, i == 8 ? "last" : "between");
	store_returns();
	store_pass(S(6));
	ok(told("stale a=10last fresh [1 10 0] "), "between them nothing is handed over");
	end();
}

static void test_expect(void)
{
	struct watermark wanted = { 1, 3, 0 };
	size_t infos;

	begin();
	put(intent, A, "x");
	start();
	store_run();
	forget();
	put(intent, M, "m");
	put(intent, M, "m");
	infos = store_n_infos;
	projection_expect(projection, &wanted);
	store_pass(S(0.25) - 1);
	ok(told("") && store_n_infos == infos, "an entry that others know of is waited for");
	store_pass(1);
	ok(told("[1 3 0] ") && store_n_infos == infos + 1,
	   "for a moment; then the leader is asked, and an entry that does not match is reached");
	projection_expect(projection, &wanted);
	store_pass(S(1));
	ok(told("") && store_n_infos == infos + 1, "what is reached is not asked for");
	end();

	/* An entry that does not arrive. */
	begin();
	put(intent, A, "x");
	start();
	store_run();
	forget();
	intent->visible = 1;
	put(intent, A, "y");
	wanted = (struct watermark){ 1, 2, 0 };
	projection_expect(projection, &wanted);
	store_pass(S(1.25));
	intent->visible = 0;
	store_pass(S(0.1));
	ok(told("stale a=2y fresh [1 2 0] "), "one that does not arrive: attached again");
	end();

	/* In time. */
	begin();
	put(intent, A, "x");
	start();
	store_run();
	infos = store_n_infos;
	projection_expect(projection, &wanted);
	put(intent, A, "y");
	store_pass(S(0.25));
	ok(store_n_infos == infos, "one that arrives in time: nothing is asked");
	wanted = (struct watermark){ 1, 9, 0 };
	projection_expect(projection, &wanted);
	wanted = (struct watermark){ 1, 2, 4 };
	projection_expect(projection, &wanted);
	store_pass(S(0.25));
	ok(store_n_infos == infos + 2, "what is expected of both is asked of both");
	end();

	/* Only the stream that is behind is asked. */
	begin();
	start();
	store_run();
	infos = store_n_infos;
	wanted = (struct watermark){ 1, 0, 4 };
	projection_expect(projection, &wanted);
	store_pass(S(0.25));
	is_int((long long)(store_n_infos - infos), 1, "only the stream that is behind is asked");
	end();

	/* Another generation. */
	begin();
	put(intent, A, "x");
	put(facts, F, "y");
	start();
	store_run();
	forget();
	infos = store_n_infos;
	wanted = (struct watermark){ 0, 9, 9 };
	projection_expect(projection, &wanted);
	store_pass(S(0.25));
	ok(store_n_infos == infos, "of a lower generation nothing is expected");
	intent->generation = facts->generation = 2;
	wanted = (struct watermark){ 2, 0, 0 };
	projection_expect(projection, &wanted);
	store_pass(S(0.25));
	ok(told("[2 1 1] ") || told("[1 1 1] [2 1 1] "), "a higher one is looked for");
	ok(projection_applied(projection)->generation == 2, "and found");
	wanted = (struct watermark){ 3, 1, 0 };
	projection_expect(projection, &wanted);
	wanted = (struct watermark){ 2, 7, 7 };
	projection_expect(projection, &wanted);
	infos = store_n_infos;
	store_pass(S(0.25));
	ok(store_n_infos > infos, "one that is not there yet is looked for too");
	end();

	/* Before the first answers. */
	begin();
	store_infos = STORE_SILENT;
	start();
	wanted = (struct watermark){ 1, 1, 1 };
	projection_expect(projection, &wanted);
	projection_check(projection);
	store_pass(S(0.5));
	ok(told(""), "before the store is followed nothing is asked");
	end();
}

static void test_generations(void)
{
	uint64_t since;

	begin();
	put(intent, A, "x");
	put(intent, B, "x");
	put(facts, F, "y");
	start();
	store_run();
	forget();

	/* The store was reverted and has grown to the same sequences. */
	store_vanishes();
	store_pass(S(15));
	store_stream_clear(intent);
	fake_now += S(60);
	put(intent, A, "new");
	put(intent, A, "newer");
	store_returns();
	store_pass(S(10));
	ok(told("stale "), "a store that lacks entries changes nothing");
	ok(is_stale_for("differs from the one") && is_stale_for("ployzctl store accept"),
	   "and the reason names the next step");
	ok(strstr(fake_log_line, "differs from the one") &&
		   strstr(fake_log_line, "ployzctl store accept"),
	   "the log too");
	is(projection_contradiction(projection), projection_stale_reason(projection),
	   "the view is contradicted");
	put(facts, G, "z");
	store_pass(S(10));
	ok(strstr(seen.text ? seen.text : "", "a=") == NULL, "what other streams have goes on");
	forget();
	intent->generation = 2;
	store_pass(S(6));
	ok(told("a=2newer b=2! fresh [1 2 2] "),
	   "with a higher generation it is taken, and what it lacks is dropped");
	ok(projection_applied(projection)->generation == 1,
	   "as long as one stream is of the lower one, that is the generation");
	facts->generation = 2;
	store_pass(S(31));
	ok(projection_applied(projection)->generation == 2 && projection_is_live(projection),
	   "then it is the higher one");
	end();

	/* Both generations are raised while no entry is missing: a check queries the store at
	 * once. */
	begin();
	put(intent, A, "x");
	put(facts, F, "y");
	start();
	ok(!projection_checked(projection), "nothing is checked before the first load");
	store_run();
	n_checked = 0;
	store_pass(S(5));
	since = boot_now_usec();
	ok(projection_checked(projection) && projection_checked(projection) < since && !n_checked,
	   "without a check the view rests on the last request");
	intent->generation = facts->generation = 2;
	put(intent, B, "x");
	projection_check(projection);
	projection_check(projection);
	store_run();
	ok(projection_checked(projection) >= since && n_checked &&
		   projection_applied(projection)->generation == 2,
	   "a check finds a raised generation");
	store_vanishes();
	store_pass(S(20));
	ok(!projection_checked(projection), "a view that is not live is not checked");
	end();

	/* Both generations are raised: the stream that was never lost is queried at once. */
	begin();
	put(intent, A, "x");
	put(facts, F, "y");
	start();
	store_run();
	strcpy(intent->created, "2025-12-24T16:00:00Z");
	store_consumer_end(&store_consumers[0]);
	HOLDS(store_consumers[1].stream == facts);
	store_pass(S(20));
	ok(is_stale_for("PLOYZ_INTENT has been re-created"), "one of two streams is created again");
	forget();
	intent->generation = facts->generation = 2;
	store_pass(S(5.5));
	ok(projection_applied(projection)->generation == 2 && projection_is_live(projection),
	   "when both are raised, the other is asked too");
	end();

	/* A load that is under way when the generation is raised. */
	begin();
	put(intent, A, "x");
	put(intent, B, "x");
	intent->visible = 1;
	start();
	store_run();
	store_stream_clear(intent);
	intent->visible = 0;
	intent->generation = facts->generation = 2;
	put(intent, B, "y");
	store_forget_consumers();
	store_pass(S(20));
	ok(projection_is_live(projection) && strstr(seen.text, "b=1y") && !strstr(seen.text, "a="),
	   "what was read of the lower one is dropped");
	end();
}

/* Facts cannot verify the store's identity, so their reload waits until intent has been
 * verified. */
static void test_gate(void)
{
	begin();
	put(intent, A, "x");
	put(facts, F, "y");
	put(facts, G, "y");
	start();
	store_run();
	forget();
	store_vanishes();
	store_pass(S(15));
	/* The store was reverted: facts have advanced, and intent lacks an entry. */
	store_stream_clear(intent);
	store_stream_clear(facts);
	put(facts, F, "old");
	put(facts, F, "old");
	put(facts, F, "old");
	store_returns();
	store_pass(S(20));
	ok(told("stale ") && is_stale_for("PLOYZ_INTENT"),
	   "facts of a store that was reverted are not taken");
	put(facts, F, "older");
	store_pass(S(1));
	ok(told(""), "nor what follows");
	intent->generation = facts->generation = 2;
	store_pass(S(31));
	ok(projection_is_live(projection) && strstr(seen.text, "a=0!") &&
		   strstr(seen.text, "fa=4older") && strstr(seen.text, "[2 0 4]"),
	   "until the whole store is accepted");
	store_pass(S(60));
	ok(strstr(seen.text, "fb=4!"), "the facts that it lacks are dropped 60 s later");
	end();
}

static void test_status(void)
{
	json_t *status;

	begin();
	put(intent, A, "x");
	put(facts, F, "y");
	put(facts, G, "y");
	start();
	store_run();
	status = projection_status(projection);
	is_int(json_integer_value(json_object_get(status, "subjects")), 3, "status: subjects");
	is_int(json_integer_value(
		       json_object_get(json_object_get(status, "applied"), "generation")),
	       1, "and what is applied");
	ok(!json_object_get(status, "stale_since") && !json_object_get(status, "stale_reason"),
	   "of a view that is fresh");
	json_decref(status);
	store_vanishes();
	store_pass(S(15));
	status = projection_status(projection);
	ok(json_string_value(json_object_get(status, "stale_since")) &&
		   strstr(json_string_value(json_object_get(status, "stale_reason")), "not found"),
	   "and of one that is stale, with the reason");
	json_decref(status);
	end();
}

/* The attempts to follow the two streams are interleaved. */
static void test_reason(void)
{
	int named = 0;

	begin();
	put(intent, A, "x");
	put(facts, F, "y");
	start();
	store_run();
	store_forget_consumers();
	intent->domain[0] = '?';
	store_beat();
	store_pass(S(15));
	store_forget_consumers();
	facts->domain[0] = '?';
	store_beat();
	store_pass(S(15));
	for (int i = 0; i < 300; i++) {
		store_pass(S(1) / 10);
		named += strstr(projection_stale_reason(projection), "PLOYZ_INTENT") != NULL;
	}
	is_int(named, 300, "of two lost streams the first one is named, at every attempt");
	end();
}

/* While it reattaches after a skipped delivery, the projection is neither stale nor live. */
static void test_attach_again(void)
{
	begin();
	put(intent, A, "x");
	start();
	store_run();
	forget();
	fake_deliver(store_inbox(&store_consumers[0]), A, "$JS.ACK.S.c.1.9.9.1764000000000000000.0",
		     NULL, "{}", 2);
	ok(!projection_is_live(projection) && !projection_stale_since(projection) && told(""),
	   "a skipped delivery: it attaches again");
	put(intent, B, "y");
	store_run();
	ok(told("b=2y [1 2 0] ") && projection_is_live(projection), "and nobody is told");
	end();
}

/* The reader has F and G from entries 3 and 2; a recovery leaves only the first entry of F. */
static void lose_facts(void)
{
	uint64_t stored;

	begin();
	put(intent, A, "x");
	put(facts, F, "old");
	stored = facts->entries[0].time_usec;
	put(facts, G, "lost");
	put(facts, F, "lost");
	start();
	store_run();
	store_vanishes();
	store_pass(S(15));
	forget();
	store_stream_clear(facts);
	put(facts, F, "old");
	facts->entries[0].time_usec = stored;
	intent->generation = facts->generation = 2;
}

static void test_lost_facts(void)
{
	lose_facts();
	store_returns();
	store_pass(S(10));
	ok(!strchr(seen.text, '=') && told_settled("[2 1 1] "),
	   "the reader keeps its facts if a new generation has older ones or none");
	put(facts, F, "again");
	store_run();
	ok(told("fa=2again [2 1 2] "), "facts that are sent again replace them at once");
	store_pass(S(40));
	ok(told(""), "the other facts are kept for 60 s");
	store_pass(S(30));
	ok(told("fb=1! [2 1 2] "), "then only those facts revert to the store's state");
	end();

	lose_facts();
	put(facts, F, "again");
	store_returns();
	store_pass(S(10));
	ok(strstr(seen.text, "fa=2again"),
	   "newer facts are delivered although their sequence is lower");
	end();

	lose_facts();
	store_returns();
	store_pass(S(80));
	ok(strstr(seen.text, "fa=1old"), "the older facts are delivered if none are sent again");
	end();
}

static void test_quiet(void)
{
	begin();
	put(intent, A, "x");
	start();
	projection_set_quiet(projection, true);
	store_run();
	ok(strstr(store_last_creation, "\"idle_heartbeat\":86400000000000"),
	   "the followers can be quiet from the start");
	forget();
	store_forget_consumers();
	put(facts, F, "y");
	store_pass(S(60));
	ok(!seen.text, "they then do not notice that their consumers have ended");
	projection_check(projection);
	store_pass(S(2));
	ok(strstr(seen.text, "fa=1y") && projection_is_live(projection),
	   "a check finds the missed entry, and the view stays live");
	end();
}

int main(void)
{
	blocks_begin();
	fake_published = store_published;
	test_start();
	test_first_load();
	test_store_away();
	test_expect();
	test_generations();
	test_lost_facts();
	test_gate();
	test_status();
	test_reason();
	test_attach_again();
	test_quiet();
	return tap_done();
}
