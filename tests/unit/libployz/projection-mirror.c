/* Tests the projection on local mirrors, and after a restart of its reader. */
#include "tests/lib/projected.h"

static void test_mirror(void)
{
	/* The store cannot be reached. */
	begin();
	put(intent, A, "x");
	put(intent, B, "x");
	put(facts, F, "y");
	mirrors();
	store_vanishes();
	start();
	store_pass(S(1) - 1);
	ok(told("stale "), "a store that is away is waited for");
	store_pass(1);
	ok(strstr(seen.text, "a=1x b=2x ") && strstr(seen.text, "fa=1y ") &&
		   told_settled("[0 2 1] "),
	   "for 1 s, then the mirror serves");
	ok(is_stale_for("stream not found"), "stale");
	put(intent, B, "z");
	store_returns();
	store_pass(S(6));
	ok(told("b=3z fresh [1 3 1] "), "the store continues from there");
	ok(store_n_consumers() == 2, "and the mirror is not followed any more");
	end();

	/* A silent store. */
	begin();
	put(intent, A, "x");
	put(facts, F, "y");
	mirrors();
	store_creations = STORE_SILENT;
	start();
	store_pass(S(1) - 1);
	ok(told(""), "a store that is silent");
	store_creations = STORE_ANSWERS;
	store_pass(1);
	ok(projection_applied(projection)->intent == 1 && !projection_is_live(projection),
	   "is waited for 1 s, then the mirror serves");
	forget();
	store_pass(S(6));
	ok(projection_is_live(projection), "until the store is there");
	ok(!strstr(seen.text ? seen.text : "", "a=1"), "nothing is handed over again");
	end();

	/* The mirror never overrides entries that are already applied. */
	begin();
	put(intent, A, "x");
	put(facts, F, "y");
	mirrors();
	start();
	store_run();
	forget();
	put(intent, A, "z");
	store_run();
	forget();
	store_vanishes();
	store_pass(S(30));
	ok(told("stale ") && projection_applied(projection)->intent == 2,
	   "a mirror that is behind is not used later");
	end();

	/* The store becomes reachable while the mirror is read. */
	begin();
	put(intent, A, "x");
	mirrors();
	put(intent, A, "z");
	store_vanishes();
	start();
	for (int i = 0; i < 4; i++)
		store_answer(store_oldest()), fake_tick();
	store_returns();
	store_run();
	store_pass(S(6));
	ok(projection_is_live(projection) && strstr(seen.text, "a=2z") &&
		   !strstr(strstr(seen.text, "a=2z"), "a=1x"),
	   "an older entry never follows a newer one");
	end();

	/* The mirror is older than the served view. */
	begin();
	put(intent, A, "x");
	put(facts, F, "y");
	mirrors();
	options.served = (struct watermark){ 1, 2, 1 };
	store_vanishes();
	start();
	store_pass(S(20));
	ok(told("stale fa=1y ") || told("stale "), "a mirror that is older than what is served");
	ok(projection_applied(projection)->intent == 0, "is not used");
	put(intent, B, "b");
	mirrors();
	store_pass(S(6));
	ok(projection_applied(projection)->intent == 2, "until it is as new");
	ok(strstr(seen.text, "[1 2 1]") != NULL, "with the generation that is served");
	end();

	/* A store that has fewer entries than the mirror. */
	begin();
	put(intent, A, "x");
	put(intent, B, "x");
	put(facts, F, "y");
	mirrors();
	store_stream_clear(intent);
	fake_now += S(60);
	put(intent, A, "new");
	start();
	store_pass(S(3));
	ok(projection_applied(projection)->intent == 2 && is_stale_for("1, but entry 2 was seen"),
	   "a store that lacks what the mirror has is refused, and the mirror serves");
	forget();
	intent->generation = facts->generation = 2;
	store_pass(S(10));
	ok(projection_is_live(projection) && strstr(seen.text, "b=1!") &&
		   strstr(seen.text, "a=1new"),
	   "until it is accepted");
	end();

	/* A store that has other entries than the mirror. */
	begin();
	put(intent, A, "x");
	mirrors();
	store_stream_clear(intent);
	fake_now += S(60);
	put(intent, B, "new");
	put(intent, B, "new");
	start();
	store_pass(S(3));
	ok(is_stale_for("1 differs") && projection_applied(projection)->intent == 1,
	   "or that has another entry there");
	end();

	/* The mirror of another store. */
	begin();
	put(intent, A, "x");
	mirrors();
	mirror->generation = mirrored_facts->generation = 1;
	strcpy(mirror->store, "other");
	start();
	store_pass(S(3));
	ok(is_stale_for("has been re-created"), "or that is another store");
	end();

	begin();
	put(intent, A, "x");
	mirrors();
	mirror->generation = mirrored_facts->generation = 1;
	intent->generation = facts->generation = 2;
	store_stream_clear(intent);
	start();
	store_pass(S(3));
	ok(projection_is_live(projection) && told("fresh [2 0 0] "),
	   "a store of a higher generation than the mirror's is taken at once");
	end();

	begin();
	put(intent, A, "x");
	mirrors();
	mirror->generation = mirrored_facts->generation = 1;
	options.served = (struct watermark){ 2, 0, 0 };
	store_vanishes();
	start();
	store_pass(S(10));
	ok(told("stale "), "a mirror of a lower generation than what is served is not used");
	end();

	begin();
	put(intent, A, "x");
	mirrors();
	mirror->generation = mirrored_facts->generation = 3;
	options.served = (struct watermark){ 2, 50, 0 };
	store_vanishes();
	start();
	store_pass(S(10));
	ok(told("stale a=1x [3 1 0] "), "one of a higher generation is");
	end();

	/* The store must have every entry that was served from the mirror. */
	begin();
	put(intent, A, "x");
	mirrors();
	store_vanishes();
	start();
	store_run();
	put(intent, B, "y");
	mirrors();
	store_pass(S(2));
	ok(told_settled("[0 2 0] "), "a mirror that follows while it is waited for");
	store_stream_clear(intent);
	put(intent, A, "x");
	store_returns();
	store_pass(S(6));
	ok(is_stale_for("1, but entry 2 was seen") && told(""), "and a store that has less then");
	end();

	/* The store is reachable before the mirror has been read. */
	begin();
	put(intent, A, "x");
	put(facts, F, "y");
	mirrors();
	intent->visible = facts->visible = 0;
	store_vanishes();
	start();
	store_pass(S(0.9));
	mirror->visible = mirrored_facts->visible = 9;
	store_creations = STORE_SILENT;
	store_pass(S(0.5));
	store_creations = STORE_ANSWERS;
	store_returns();
	store_pass(S(2));
	ok(projection_is_live(projection) && store_n_consumers() == 2,
	   "when the store is there, the mirror is not read on");
	end();

	/* The projection is freed while it collects entries. */
	begin();
	put(intent, A, "x");
	put(intent, B, "x");
	intent->visible = 1;
	start();
	store_run();
	end();
	begin();
	put(intent, A, "x");
	put(intent, B, "x");
	mirrors();
	mirror->visible = 1;
	store_vanishes();
	start();
	store_pass(S(1.1));
	ok(told("stale "), "half a mirror is not served");
	end();

	/* Without a mirror. */
	begin();
	put(intent, A, "x");
	store_vanishes();
	start();
	store_pass(S(20));
	ok(told("stale ") && fake_log_warnings == 0, "without store and mirror nothing is served");
	mirrors();
	store_pass(S(6));
	ok(strstr(seen.text, "a=1x") != NULL, "a mirror that is created later is found");
	end();

	/* A store that is behind the served view. */
	begin();
	put(intent, A, "x");
	put(facts, F, "y");
	options.served = (struct watermark){ 1, 5, 1 };
	start();
	store_pass(S(2));
	ok(!projection_is_live(projection) && is_stale_for("1, but entry 5 was seen"),
	   "a store that is behind what is served is refused");
	ok(!strstr(seen.text, "a=1x"), "and not taken");
	end();

	begin();
	put(intent, A, "x");
	options.served = (struct watermark){ 2, 0, 0 };
	start();
	store_pass(S(2));
	ok(is_stale_for("generation 2 was seen"), "one of a lower generation too");
	end();

	/* The mirror's probe is not answered. */
	begin();
	put(intent, A, "x");
	mirrors();
	store_infos = STORE_SILENT;
	start();
	store_pass(S(1) - 1);
	ok(told("") && store_n_infos == 2, "a local bus that is silent");
	store_infos = STORE_ANSWERS;
	store_pass(1);
	ok(projection_is_live(projection), "is waited for 1 s");
	end();

	begin();
	start();
	projection_free(steal(projection));
	start();
	store_vanishes();
	store_run();
	projection_free(steal(projection));
	projection_free(NULL);
	ok(told("stale "), "it can be freed at any time");
	end();
}

/* A reader that was restarted, with a saved view and what it knew of the store. */
static char *saved;

static void save(void)
{
	begin();
	put(intent, A, "x");
	put(intent, B, "x");
	put(facts, F, "y");
	start();
	store_run();
	free(saved);
	saved = projection_seen(projection);
	projection_free(steal(projection));
	store_run();
	forget();
	options.served = (struct watermark){ 1, 2, 1 };
	options.seen = saved;
}

static void saved_end(void)
{
	projection_free(steal(projection));
	free(steal(saved));
	end();
}

static void test_saved(void)
{
	save();
	start();
	store_run();
	ok(projection_is_live(projection) && strstr(seen.text, "[1 2 1]"),
	   "a restarted reader takes the store that it knew");
	saved_end();

	save();
	intent->entries[1].time_usec++;
	start();
	store_run();
	ok(is_stale_for("2 differs"), "not one with another entry at the same sequence");
	saved_end();

	save();
	put(intent, B, "z");
	intent->entries[1].time_usec++;
	start();
	store_run();
	ok(is_stale_for("2 differs"), "nor one that has moved on from there");
	saved_end();

	save();
	strcpy(intent->created, "2025-12-24T16:00:00Z");
	start();
	store_run();
	ok(is_stale_for("PLOYZ_INTENT has been re-created"), "nor one that was created again");
	saved_end();

	save();
	strcpy(intent->store, "s2");
	start();
	store_run();
	ok(is_stale_for("PLOYZ_INTENT has been re-created"), "nor another store");
	saved_end();

	save();
	strcpy(intent->created, "2025-12-24T16:00:00Z");
	intent->generation = facts->generation = 2;
	store_stream_clear(intent);
	start();
	store_run();
	ok(projection_is_live(projection) && strstr(seen.text, "[2 0 1]"),
	   "but one of a higher generation");
	saved_end();

	save();
	mirrors();
	store_vanishes();
	start();
	store_pass(S(1));
	ok(strstr(seen.text, "a=1x b=2x ") && strstr(seen.text, "[1 2 1]"), "the mirror serves");
	ok(is_stale_for("stream not found"), "stale");
	saved_end();

	save();
	mirrors();
	mirror->entries[1].time_usec++;
	store_vanishes();
	start();
	store_pass(S(20));
	ok(!strstr(seen.text, "a=1x"), "unless it has another entry there");
	saved_end();

	save();
	mirrors();
	mirror->generation = 1;
	strcpy(mirror->store, "s2");
	store_vanishes();
	start();
	store_pass(S(20));
	ok(!strstr(seen.text, "a=1x"), "or is of another store");
	saved_end();

	/* Saved state that is foreign or missing. */
	static const char *const broken[] = {
		"?",
		"{}",
		"{\"PLOYZ_INTENT\":7}",
		"{\"PLOYZ_INTENT\":{\"sequence\":\"x\",\"time_usec\":-5,\"created\":[]}}",
		"{\"PLOYZ_INTENT\":{\"sequence\":1,\"time_usec\":5}}",
		"{\"PLOYZ_INTENT\":{\"sequence\":9,\"time_usec\":0}}",
	};
	for (size_t i = 0; i < ARRAY_SIZE(broken); i++) {
		save();
		options.seen = broken[i];
		start();
		store_run();
		ok(projection_is_live(projection), "%s says nothing", broken[i]);
		saved_end();
	}
	save();
	put(intent, B, "z");
	options.seen = "{\"PLOYZ_INTENT\":{\"sequence\":2,\"time_usec\":5}}";
	start();
	store_run();
	ok(is_stale_for("2 differs"), "a time counts at the sequence that is served");
	projection_free(steal(projection));
	store_run();
	options.seen = "{\"PLOYZ_INTENT\":{\"sequence\":3,\"time_usec\":5}}";
	start();
	store_run();
	ok(is_stale_for("3 differs"), "or at a later one");
	saved_end();
}

/* The saved view has generation 1, the first request to the mirror times out, and the mirror then
 * serves entry 4 of `generation`. The store has three entries and is unreachable. */
static void serve_late_mirror(int64_t generation)
{
	begin();
	put(intent, A, "old");
	put(intent, A, "old");
	mirror = store_stream("m1", "PLOYZ_INTENT", 256, generation);
	mirrored_facts = store_stream("m1", "PLOYZ_FACTS", 1, generation);
	copy_entries(mirror, intent);
	put(mirror, A, "new");
	put(mirror, A, "new");
	options.served = (struct watermark){ 1, 2, 0 };
	store_vanishes();
	store_infos = STORE_SILENT;
	start();
	store_pass(S(1) - 1);
	store_infos = STORE_ANSWERS;
	store_pass(S(2));
	put(intent, B, "old");
}

static void test_late_mirror(void)
{
	static const struct {
		int64_t mirror, store; /* generations */
		bool accepted;
		const char *name;
	} rows[] = {
		{ 2, 1, false, "a store of an earlier generation than the mirror is refused" },
		{ 2, 2, false, "a store that lacks an entry of the mirror is refused" },
		{ 1, 2, true, "a shorter store of a later generation is accepted" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		serve_late_mirror(rows[i].mirror);
		intent->generation = facts->generation = rows[i].store;
		store_returns();
		store_pass(S(6));
		ok(projection_is_live(projection) == rows[i].accepted &&
			   projection_applied(projection)->intent == (rows[i].accepted ? 3 : 4),
		   "%s", rows[i].name);
		end();
	}
}

static void test_overtaken_load(void)
{
	begin();
	put(intent, B, "b");
	put(intent, A, "old");
	mirrors();
	mirror->generation = mirrored_facts->generation = 1;
	intent->visible = 1;
	start();
	store_pass(S(0.5));
	put(intent, A, "new");
	mirrors();
	store_pass(S(0.6));
	intent->visible = 2;
	store_pass(S(0.2));
	is_int(projection_applied(projection)->intent, 3,
	       "a slow load from the store does not replace the mirror's newer view");
	intent->visible = 0;
	store_pass(S(2));
	ok(projection_is_live(projection), "the view is live once the store has caught up");
	end();
}

int main(void)
{
	blocks_begin();
	fake_published = store_published;
	test_mirror();
	test_saved();
	test_late_mirror();
	test_overtaken_load();
	return tap_done();
}
