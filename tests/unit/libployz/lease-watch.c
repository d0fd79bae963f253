/* Tests watching and breaking leases. */
#include "tests/lib/leases.h"

static void test_watch(void)
{
	const struct lease_seen *seen;

	begin();
	ok(lease_watch_is_live(watch), "a watch is live when it has read all leases");
	put(LEASE_HELD, "m2", "x", 3, "d0");
	store_run();
	seen = map_get(lease_watch_all(watch), "shop");
	ok(seen && seen->revision == 1 && seen->lease->epoch == 3 && seen_changes == 1,
	   "it knows what it saw");
	store_pass(S(7));
	ok(lease_watch_quiet(watch, "shop", 1) == S(7), "and how long that has not moved");
	is_int((long long)lease_watch_quiet(watch, "shop", 2), 0, "another revision: not known");
	is_int((long long)lease_watch_quiet(watch, "other", 1), 0, "another lease: not known");
	put(LEASE_HELD, "m2", "x", 3, "d0");
	store_pass(S(1));
	ok(lease_watch_quiet(watch, "shop", 2) == S(1), "a renewal begins anew");
	store_mute = true;
	store_infos = STORE_SILENT;
	store_pass(S(30));
	ok(!lease_watch_is_live(watch) && lease_watch_quiet(watch, "shop", 2) == 0,
	   "without heartbeats nothing is known");
	ok(fake_log_warnings == 1 && strstr(fake_log_line, "cannot follow the leases"),
	   "which is logged once");
	store_mute = false;
	store_infos = STORE_ANSWERS;
	store_pass(S(6));
	ok(lease_watch_is_live(watch) && lease_watch_quiet(watch, "shop", 2) <= S(6),
	   "when it is back, counting begins there");
	store_put(leases, KEY, "{}");
	store_run();
	ok(!map_get(lease_watch_all(watch), "shop") && seen_changes == 2,
	   "a value that cannot be decoded replaces what was known");
	seen = map_get(lease_watch_undecodable(watch), "shop");
	ok(seen && seen->revision == leases->last && streq(seen->lease->ns, "shop") &&
		   strstr(seen->error, "is missing"),
	   "it is listed with the reason");
	ok(strstr(fake_log_line, "cannot decode lease shop: "), "and is logged");
	put(LEASE_FREE, "m2", "x", 4, "d0");
	store_run();
	ok(map_get(lease_watch_all(watch), "shop") &&
		   !map_get(lease_watch_undecodable(watch), "shop"),
	   "until a value replaces it");
	end();

	/* The bucket of a new generation begins with revision 1 again. */
	begin();
	put(LEASE_HELD, "m2", "x", 3, "d0");
	store_put(leases, "$KV.PLOYZ_LEASES.other",
		  "{\"namespace\":\"other\",\"state\":\"free\",\"epoch\":1}");
	store_run();
	ok(map_get(lease_watch_all(watch), "other") != NULL, "it knows every lease");
	store_pass(S(40));
	store_stream_clear(leases);
	leases->generation = 2;
	strcpy(leases->created, "2026-01-01T00:00:00Z");
	put(LEASE_HELD, "m3", "y", 1, "d9");
	store_forget_consumers();
	store_pass(S(20));
	seen = map_get(lease_watch_all(watch), "shop");
	ok(seen && seen->revision == 1 && streq(seen->lease->machine, "m3") &&
		   lease_watch_quiet(watch, "shop", 1) <= S(20),
	   "a revision of another bucket is another one");
	ok(!map_get(lease_watch_all(watch), "other"), "and what is not there is not known");
	end();
	lease_watch_free(NULL);
}

/* --- breaking one */

static struct lease_breaking *breaking;
static size_t breaks;
static uint64_t broken_revision;

static void on_broken(const struct failure *failure, const struct lease *lease, uint64_t revision,
		      _unused_ void *userdata)
{
	breaks++;
	broken_revision = revision;
	free(why);
	why = failure ? xstrdup(failure->message) : NULL;
	lease_free(broken);
	broken = lease ? codec_copy(&lease_schema, lease) : NULL;
	lease_breaking_free(steal(breaking));
}

static struct store_stream *intent;

static void break_begin(void)
{
	begin();
	intent = store_stream("ployz", "PLOYZ_INTENT", 256, 1);
	breaks = 0;
}

static void test_break(void)
{
	break_begin();
	put(LEASE_HELD, "m2", "x", 3, "d0");
	breaking = lease_break(&fake_bus, "shop", "carol", on_broken, NULL);
	ok(breaks == 0, "the callback is not called before lease_break has returned");
	store_run();
	ok(breaks == 1 && !why && broken_revision == 2 && stored_is(LEASE_FREE, 3, "d0"),
	   "a held lease is freed, its epoch stays");
	ok(streq(broken->operator_, "carol") && streq(broken->verb, "break") && broken->since &&
		   broken->state == LEASE_FREE,
	   "with who did it");
	end();

	break_begin();
	put(LEASE_FREE, "m2", "x", 3, "d0");
	breaking = lease_break(&fake_bus, "shop", "carol", on_broken, NULL);
	store_run();
	ok(breaks == 1 && broken_revision == 1 && leases->last == 1 && broken->epoch == 3,
	   "a free one is given as it is");
	end();

	break_begin();
	breaking = lease_break(&fake_bus, "shop", "carol", on_broken, NULL);
	store_run();
	ok(breaks == 1 && strstr(why, "never had one") && !broken && leases->last == 0,
	   "one that was never held is not found");
	end();

	break_begin();
	store_put(leases, KEY, "{\"epoch\":\"x\"}");
	breaking = lease_break(&fake_bus, "shop", NULL, on_broken, NULL);
	store_run();
	ok(breaks == 1 && !why && stored_is(LEASE_FREE, 0, NULL) && streq(broken->ns, "shop"),
	   "a value that cannot be decoded is replaced");
	end();

	break_begin();
	store_put(leases, KEY, "{}");
	store_put(intent, "ployz.v1.intent.namespace.shop",
		  "{\"namespace\":\"shop\",\"epoch\":6,\"open\":{\"deploy\":\"d1\",\"epoch\":7}}");
	breaking = lease_break(&fake_bus, "shop", NULL, on_broken, NULL);
	store_run();
	ok(breaks == 1 && !why && stored_is(LEASE_FREE, 8, NULL),
	   "its epoch is above that of the head");
	end();

	/* The holder renews it meanwhile. */
	break_begin();
	put(LEASE_HELD, "m2", "x", 3, "d0");
	breaking = lease_break(&fake_bus, "shop", "carol", on_broken, NULL);
	store_answer(store_oldest());
	put(LEASE_HELD, "m2", "x", 3, "d0");
	store_run();
	ok(breaks == 0 && leases->last == 2, "a renewal is faster");
	store_pass(S(0.25));
	ok(breaks == 1 && broken_revision == 3 && stored_is(LEASE_FREE, 3, "d0"),
	   "then it is read again and freed");
	end();

	break_begin();
	put(LEASE_HELD, "m2", "x", 3, "d0");
	store_reads = STORE_GONE;
	breaking = lease_break(&fake_bus, "shop", "carol", on_broken, NULL);
	store_pass(S(1));
	ok(breaks == 0 && store_n_reads > 2, "a store that does not answer is asked again");
	store_reads = STORE_ANSWERS;
	store_pass(S(1));
	ok(breaks == 1 && broken_revision == 2, "until it answers");
	end();

	break_begin();
	put(LEASE_HELD, "m2", "x", 3, "d0");
	store_reads = STORE_GONE;
	breaking = lease_break(&fake_bus, "shop", "carol", on_broken, NULL);
	store_pass(S(15) - 1);
	ok(breaks == 0, "for 15 s");
	store_pass(S(0.25) + 1);
	ok(breaks == 1 && why && !broken && broken_revision == 0, "then it fails");
	end();

	break_begin();
	put(LEASE_HELD, "m2", "x", 3, "d0");
	store_appends = STORE_REFUSES;
	breaking = lease_break(&fake_bus, "shop", "carol", on_broken, NULL);
	store_run();
	ok(breaks == 1 && strstr(why, "exceeds maximum") && !broken && broken_revision == 0,
	   "a refusal is told");
	end();

	break_begin();
	put(LEASE_HELD, "m2", "x", 3, "d0");
	breaking = lease_break(&fake_bus, "shop", "carol", on_broken, NULL);
	lease_breaking_free(steal(breaking));
	store_pass(S(20));
	ok(breaks == 0 && leases->last == 1, "one that was freed does nothing");
	store_appends = STORE_SILENT;
	breaking = lease_break(&fake_bus, "shop", "carol", on_broken, NULL);
	store_pass(S(1));
	lease_breaking_free(steal(breaking));
	store_pass(S(20));
	ok(breaks == 0 && store_n_appends == 1, "nor during its write");
	end();
	lease_breaking_free(NULL);

	/* Every attempt conflicts until the deadline. */
	break_begin();
	put(LEASE_HELD, "m2", "x", 3, "d0");
	breaking = lease_break(&fake_bus, "shop", "carol", on_broken, NULL);
	store_interfere = put_held;
	store_pass(S(15) - 1);
	ok(breaks == 0, "one that is renewed each time is tried for 15 s");
	store_pass(S(0.25) + 1);
	ok(breaks == 1 && strstr(why, "another writer"), "then it is given up");
	ok(store_n_appends > 50 && store_n_appends < 62, "after a pause each time (%zu)",
	   store_n_appends);
	end();
}

int main(void)
{
	blocks_begin();
	fake_published = store_published;
	test_watch();
	test_break();
	return tap_done();
}
