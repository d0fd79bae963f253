/* Tests the decision to take a lease, and holding a lease on a store that loses answers. */
#include "tests/lib/leases.h"

/* --- the decision (pure) */

static const struct {
	const char *what;
	int state; /* -1: no value yet */
	const char *machine, *incarnation;
	uint64_t quiet_usec;
	enum lease_decision expected;
} decisions[] = {
	{ "never held", -1, NULL, NULL, 0, LEASE_TAKE_FREE },
	{ "free", LEASE_FREE, "m2", "x", 0, LEASE_TAKE_FREE },
	{ "held by another machine, just renewed", LEASE_HELD, "m2", "x", 0, LEASE_REFUSE },
	{ "held by another machine, not renewed for almost the term", LEASE_HELD, "m2", "x",
	  S(30) - 1, LEASE_REFUSE },
	{ "held by another machine, not renewed for the term", LEASE_HELD, "m2", "x", S(30),
	  LEASE_TAKE_EXPIRED },
	{ "held by this incarnation: another deploy of it", LEASE_HELD, "m1", "now", 0,
	  LEASE_REFUSE },
	{ "held by an earlier incarnation of this machine", LEASE_HELD, "m1", "before", 0,
	  LEASE_TAKE_OWN },
	{ "held by this incarnation and yet not renewed for the term", LEASE_HELD, "m1", "now",
	  S(31), LEASE_TAKE_EXPIRED },
	{ "another machine with the same incarnation", LEASE_HELD, "m2", "now", 0, LEASE_REFUSE },
};

static void test_decisions(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(decisions); i++) {
		const struct lease lease = {
			.state = decisions[i].state,
			.machine = (char *)decisions[i].machine,
			.incarnation = (char *)decisions[i].incarnation,
		};

		is_int(lease_decide(decisions[i].state < 0 ? NULL : &lease, "m1", "now",
				    decisions[i].quiet_usec),
		       decisions[i].expected, decisions[i].what);
	}
}

static void test_refusal(void)
{
	struct lease lease = {
		.ns = (char *)"shop",
		.state = LEASE_HELD,
		.machine = (char *)"m2",
		.operator_ = (char *)"alice@desk",
		.deploy = (char *)"abc",
		.verb = (char *)"deploy",
		.since = (char *)"2026-01-01T10:00:00.000Z",
	};
	struct failure failure = FAILURE_INIT;
	uint64_t since = 0;

	time_parse(lease.since, &since);
	lease_refusal(&lease, S(10), since + S(75), &failure);
	is(failure.message,
	   "cannot take the lease of namespace shop: alice@desk has held it for deploy abc on "
	   "machine m2 since 2026-01-01T10:00:00.000Z (75 s ago); if the holder has exited, the "
	   "lease expires in at most 20 s",
	   "a refusal names holder, reason, since when, and when it is free");
	is(failure.hint,
	   "wait for the deploy to finish (`ployzctl deploy attach abc`), or run `ployzctl lease "
	   "break shop`",
	   "and the next step");
	is_int(failure_exit((enum failure_code)failure.code), EXIT_LEASE_HELD, "exit 4");
	lease_refusal(&lease, S(40), since - S(5), &failure);
	ok(strstr(failure.message, "(0 ms ago)") && strstr(failure.message, "at most 0 ms"),
	   "clocks that disagree give no nonsense");
	failure_clear(&failure);
}

static void test_take(void)
{
	begin();
	take();
	ok(is_state(HELD_TAKING) && !changes && held_lease_deadline(held) == 0,
	   "a lease is being taken at first");
	store_run();
	ok(is_state(HELD_HELD) && changes == 1, "then it is held");
	ok(stored_is(LEASE_HELD, 1, "d1"), "with the first epoch");
	is_int(held_lease_get(held)->epoch, 1, "which the holder knows");
	ok(held_lease_deadline(held) == boot_now_usec() + S(27),
	   "for the term less the margin, from when it was sent");
	ok(!failure_is_set(held_lease_failure(held)), "without a failure");
	is_int((long long)seen_changes, 1, "the watch sees it");
	ok(is_state(HELD_HELD), "and the holder recognises its own value");
	end();

	begin();
	put(LEASE_FREE, "m2", "x", 7, "d0");
	store_run();
	take();
	store_run();
	ok(stored_is(LEASE_HELD, 8, "d1"), "a free lease is taken with the next epoch");
	end();

	begin();
	put(LEASE_HELD, "m2", "x", 7, "d0");
	store_run();
	take();
	store_run();
	ok(is_state(HELD_REFUSED) && changes == 1 && leases->last == 1,
	   "a lease that another machine holds is refused");
	ok(strstr(held_lease_failure(held)->message, "bob has held it") &&
		   held_lease_failure(held)->code == FAILURE_LEASE_HELD,
	   "in its name");
	store_pass(S(60));
	ok(leases->last == 1 && changes == 1, "and not taken later");
	held_lease_release(held);
	store_pass(S(1));
	ok(is_state(HELD_REFUSED) && changes == 1, "releasing a refused one does nothing");
	end();

	begin();
	put(LEASE_HELD, "m2", "x", 7, "d0");
	store_run();
	store_pass(S(30) - 1);
	take();
	store_run();
	ok(is_state(HELD_REFUSED), "one that was not renewed for almost the term is refused");
	held_lease_free(steal(held));
	store_pass(1);
	take();
	store_run();
	ok(is_state(HELD_HELD) && stored_is(LEASE_HELD, 8, "d1"), "after the term it is taken");
	end();

	begin();
	put(LEASE_HELD, "m1", "before", 7, "d0");
	store_run();
	take();
	store_run();
	ok(is_state(HELD_HELD) && stored_is(LEASE_HELD, 8, "d1"),
	   "of an earlier incarnation: at once");
	end();

	begin();
	put(LEASE_HELD, "m1", "now", 7, "d1");
	store_run();
	executes = true;
	take();
	store_run();
	ok(is_state(HELD_REFUSED), "of a deploy that this process executes: refused");
	held_lease_free(steal(held));
	executes = false;
	take();
	store_run();
	ok(is_state(HELD_HELD), "of one that has ended here: at once");
	end();

	begin();
	put(LEASE_HELD, "m1", "now", 7, "d1");
	store_run();
	held = held_lease_new(&fake_bus, watch, &holder, &few_ops, NULL);
	store_run();
	ok(is_state(HELD_REFUSED), "without the question it counts as executed");
	end();

	begin();
	store_put(leases, KEY, "{\"namespace\":7}");
	store_run();
	take();
	store_run();
	ok(is_state(HELD_REFUSED) && strstr(held_lease_failure(held)->message, "decoded") &&
		   strstr(held_lease_failure(held)->hint, "lease break shop"),
	   "a value that cannot be decoded is refused");
	end();
}

static void test_take_after_sweep(void)
{
	begin();
	put_sweep();
	store_run();
	take();
	store_pass(S(2));
	ok(is_state(HELD_TAKING) && leases->last == 1,
	   "a sweep that holds the lease is waited for");
	ok(waits == 1 && told && strstr(told, "sweep s1 on machine m2 holds it"),
	   "which is reported once: %s", told ? told : "");
	put(LEASE_FREE, "m2", "x", 7, "s1");
	store_pass(S(1));
	ok(is_state(HELD_HELD) && stored_is(LEASE_HELD, 8, "d1"), "then it is taken");
	end();

	begin();
	put_sweep();
	store_run();
	take();
	store_pass(S(11));
	ok(is_state(HELD_REFUSED) && strstr(held_lease_failure(held)->message, "for sweep s1"),
	   "one that takes long is not");
	end();

	begin();
	put_sweep();
	store_run();
	take();
	store_pass(S(2));
	put_held();
	store_pass(S(1));
	ok(is_state(HELD_REFUSED), "nor is a deploy that comes after it");
	end();
}

static void test_take_trouble(void)
{
	begin();
	store_reads = STORE_GONE;
	take();
	store_run();
	ok(is_state(HELD_TAKING) && waits == 1 && told, "a store that does not answer is told");
	store_pass(S(0.25));
	is_int((long long)waits, 2, "and asked again");
	store_reads = STORE_ANSWERS;
	store_pass(S(0.25));
	ok(is_state(HELD_HELD), "until it answers");
	end();

	begin();
	store_reads = STORE_GONE;
	take();
	store_pass(S(15) - 1);
	ok(is_state(HELD_TAKING), "for 15 s");
	store_pass(S(0.25) + 1);
	ok(is_state(HELD_REFUSED) && changes == 1 &&
		   strstr(held_lease_failure(held)->message, "does not answer"),
	   "then it is refused with the reason");
	is_int((long long)store_n_appends, 0, "nothing was written");
	end();

	/* Another writer is faster. */
	begin();
	take();
	store_answer(store_oldest());
	put(LEASE_HELD, "m2", "x", 3, "d0");
	store_run();
	ok(is_state(HELD_TAKING) && leases->last == 1, "another writer was faster");
	store_pass(S(0.25));
	ok(is_state(HELD_REFUSED) && strstr(held_lease_failure(held)->message, "bob has held it"),
	   "its value is read, and refused in its name");
	end();

	begin();
	put(LEASE_HELD, "m1", "before", 3, "d0");
	take();
	store_answer(store_oldest());
	put(LEASE_HELD, "m1", "before", 4, "d2");
	store_pass(S(0.25));
	ok(is_state(HELD_HELD) && stored_is(LEASE_HELD, 5, "d1"), "or it is taken over from there");
	end();

	/* The answer of the write is lost. */
	begin();
	store_appends = STORE_LOSES_ACK;
	take();
	store_run();
	store_pass(S(2));
	ok(is_state(HELD_TAKING) && waits, "a lost answer is told");
	store_pass(S(0.25));
	ok(is_state(HELD_HELD), "and the lease recognised in the log");
	ok(held_lease_deadline(held) == FAKE_BOOT_USEC + S(27),
	   "the deadline counts from the first attempt");
	end();

	begin();
	store_appends = STORE_SILENT;
	take();
	store_pass(S(15) - 1);
	ok(is_state(HELD_TAKING), "taking lasts 15 s");
	store_pass(1);
	ok(is_state(HELD_REFUSED) && held_lease_failure(held)->message, "and is refused then");
	end();

	begin();
	store_interfere = put_free;
	take();
	store_pass(S(15) - 1);
	ok(is_state(HELD_TAKING), "one that others write each time is tried for 15 s");
	store_pass(S(0.25) + 1);
	ok(is_state(HELD_REFUSED) &&
		   strstr(held_lease_failure(held)->message, "other deploys changed it"),
	   "then it is given up");
	ok(store_n_appends > 50 && store_n_appends < 62, "after a pause each time (%zu)",
	   store_n_appends);
	end();
}

/* On a full disk, taking a lease fails at once, while a renewal is retried. */
static void test_disk(void)
{
	begin();
	store_appends = STORE_SILENT;
	store_health = "{\"server\":{\"name\":\"store-m1\"},\"data\":{\"status\":\"error\","
		       "\"error\":\"no space left on device\"}}";
	take();
	store_pass(S(2));
	ok(is_state(HELD_REFUSED) && strstr(held_lease_failure(held)->message, "is full"),
	   "with a full disk it is refused at once");
	held_lease_free(steal(held));
	store_appends = STORE_ANSWERS;
	take();
	store_run();
	store_appends = STORE_SILENT;
	store_pass(S(20));
	ok(is_state(HELD_HELD) && strstr(told, "is full"), "one that is held is renewed");
	store_appends = STORE_ANSWERS;
	store_pass(S(5));
	ok(is_state(HELD_HELD) && renewals == 2, "until there is room, and then again at once");
	end();
}

static void test_renew(void)
{
	uint64_t deadline;

	begin();
	take();
	store_run();
	deadline = held_lease_deadline(held);
	store_pass(S(10) - 1);
	is_int((long long)leases->last, 1, "for 10 s nothing is written");
	store_pass(1);
	ok(leases->last == 2 && renewals == 1 && changes == 1, "then it is renewed");
	ok(stored_is(LEASE_HELD, 1, "d1"), "with the same epoch");
	ok(held_lease_deadline(held) == deadline + S(10), "and the deadline is later");
	store_pass(S(100));
	ok(is_state(HELD_HELD) && renewals == 11 && leases->last == 12, "and so on");
	end();

	begin();
	take();
	store_run();
	deadline = held_lease_deadline(held);
	store_appends = store_reads = STORE_SILENT;
	store_pass(S(27) - 1);
	ok(is_state(HELD_HELD) && held_lease_deadline(held) == deadline,
	   "without an answer it is held up to the deadline");
	store_pass(1);
	ok(is_state(HELD_LOST) && changes == 2 && held_lease_deadline(held) == 0, "then lost");
	ok(held_lease_failure(held)->code == FAILURE_LEASE_LOST &&
		   strstr(held_lease_failure(held)->message, "not be renewed in time"),
	   "for that reason");
	store_appends = store_reads = STORE_ANSWERS;
	store_pass(S(60));
	ok(is_state(HELD_LOST) && changes == 2 && leases->last == 1,
	   "a renewal that was under way does not come later");
	held_lease_release(held);
	store_pass(S(1));
	ok(is_state(HELD_LOST) && leases->last == 1, "a lost one is not released");
	end();

	begin();
	take();
	store_run();
	store_appends = STORE_REFUSES;
	store_pass(S(10));
	ok(is_state(HELD_HELD) && waits == 1 && strstr(told, "exceeds maximum"),
	   "a refused renewal is told; the lease is held up to its deadline");
	store_pass(S(0.25));
	ok(waits == 2 && leases->last == 1, "and tried again");
	store_appends = STORE_ANSWERS;
	store_pass(S(0.25));
	ok(is_state(HELD_HELD) && renewals == 1 && leases->last == 2 &&
		   !failure_is_set(held_lease_failure(held)),
	   "until it succeeds");
	store_appends = STORE_REFUSES;
	store_pass(S(27));
	ok(is_state(HELD_LOST) && strstr(held_lease_failure(held)->message, "exceeds maximum"),
	   "or the deadline passes, which names it");
	end();

	begin();
	held = held_lease_new(&fake_bus, watch, &holder, &few_ops, NULL);
	store_run();
	store_appends = STORE_REFUSES;
	store_pass(S(10));
	store_appends = STORE_ANSWERS;
	store_pass(S(10));
	ok(is_state(HELD_HELD) && leases->last > 1, "callbacks that are not set are not called");
	end();

	begin();
	take();
	store_run();
	lease_watch_free(steal(watch));
	watch = lease_watch_new(&fake_bus, NULL, NULL);
	put(LEASE_HELD, "m2", "x", 2, "d2");
	store_pass(S(10));
	ok(is_state(HELD_LOST) && strstr(held_lease_failure(held)->message, "another process"),
	   "another writer's value is found by the next renewal");
	ok(leases->last == 2, "and not written over");
	end();
}

static void test_observe(void)
{
	struct lease *own;
	size_t reads;

	begin();
	take();
	store_run();
	put(LEASE_FREE, "m1", "now", 1, "d1");
	store_run();
	ok(is_state(HELD_LOST) && strstr(held_lease_failure(held)->message, "broken by bob"),
	   "a broken lease is lost at once");
	store_pass(S(60));
	ok(leases->last == 2 && changes == 2,
	   "nothing is written any more, and no deadline passes");
	end();

	begin();
	take();
	store_run();
	store_appends = STORE_SILENT;
	store_pass(S(11));
	put(LEASE_HELD, "m2", "x", 2, "d2");
	store_run();
	ok(is_state(HELD_LOST) && store_n_appends == 2, "during a renewal too");
	reads = store_n_reads;
	store_pass(S(5));
	ok(store_n_reads == reads, "whose outcome is not looked for");
	store_pass(S(60));
	ok(store_n_appends == 2 && changes == 2, "which is not repeated then");
	end();

	begin();
	take();
	store_run();
	put(LEASE_HELD, "m2", "x", 2, "d2");
	store_run();
	ok(is_state(HELD_LOST) && strstr(held_lease_failure(held)->message, "taken over by bob"),
	   "one that was taken over too");
	end();

	begin();
	take();
	store_run();
	own = stored();
	held_lease_observe(held, own, 1);
	ok(is_state(HELD_HELD), "its own value is no loss");
	own->state = LEASE_FREE;
	held_lease_observe(held, own, 7);
	ok(is_state(HELD_HELD), "nor one with the nonce of the last write");
	free(own->nonce);
	own->nonce = xstrdup("other");
	held_lease_observe(held, own, 1);
	ok(is_state(HELD_HELD), "nor an older revision");
	held_lease_observe(held, own, 2);
	ok(is_state(HELD_LOST), "another value that is newer is");
	lease_free(own);
	end();

	begin();
	take();
	put(LEASE_FREE, "m2", "x", 2, "d2");
	store_run();
	ok(is_state(HELD_HELD), "while it is being taken another value is no loss");
	free_in_changed = true;
	put(LEASE_FREE, "m2", "x", 4, "d2");
	store_run();
	ok(!held, "the callback may free it");
	end();
}

static void test_raise(void)
{
	begin();
	take();
	held_lease_raise(held, 5);
	store_run();
	ok(is_state(HELD_HELD) && stored_is(LEASE_HELD, 1, "d1"), "one not held yet is not raised");
	held_lease_raise(held, 0);
	ok(is_state(HELD_HELD) && !fake_requests, "an epoch that is higher already is left");
	held_lease_raise(held, 1);
	ok(is_state(HELD_RAISING) && changes == 1 && held_lease_deadline(held),
	   "the same epoch is raised");
	store_run();
	ok(is_state(HELD_HELD) && changes == 2 && renewals == 1 && stored_is(LEASE_HELD, 2, "d1"),
	   "by one");
	held_lease_raise(held, 40);
	held_lease_raise(held, 30);
	store_run();
	ok(is_state(HELD_HELD) && stored_is(LEASE_HELD, 41, "d1") && leases->last == 3 &&
		   held_lease_get(held)->epoch == 41,
	   "above what is wanted, in one write");
	held_lease_raise(held, 41);
	held_lease_raise(held, 50);
	store_run();
	ok(is_state(HELD_HELD) && stored_is(LEASE_HELD, 51, "d1") && leases->last == 5,
	   "what is wanted meanwhile follows");
	end();

	/* During a renewal. */
	begin();
	take();
	store_run();
	store_pass(S(10) - 1);
	fake_now++;
	fake_tick();
	held_lease_raise(held, 9);
	ok(is_state(HELD_RAISING) && leases->last == 1, "a renewal under way is waited for");
	store_run();
	ok(is_state(HELD_HELD) && stored_is(LEASE_HELD, 10, "d1") && leases->last == 3,
	   "then it is raised");
	end();

	begin();
	take();
	store_run();
	store_appends = STORE_REFUSES;
	held_lease_raise(held, 9);
	store_run();
	ok(is_state(HELD_RAISING) && waits == 1, "a refused one is tried again");
	store_appends = STORE_ANSWERS;
	store_pass(S(0.25));
	ok(is_state(HELD_HELD) && stored_is(LEASE_HELD, 10, "d1"), "with the same epoch");
	end();

	begin();
	take();
	store_run();
	store_appends = store_reads = STORE_SILENT;
	held_lease_raise(held, 9);
	store_pass(S(27));
	ok(is_state(HELD_LOST), "it is lost at the deadline");
	held_lease_raise(held, 90);
	ok(is_state(HELD_LOST), "and not raised any more");
	end();
}

/* A renewal is due while another write is in flight. */
static void test_write_under_way(void)
{
	begin();
	take();
	store_run();
	store_pass(S(9.9));
	store_appends = STORE_LOSES_ACK;
	held_lease_raise(held, 5);
	store_pass(S(2));
	ok(is_state(HELD_RAISING) && store_n_appends == 2,
	   "an epoch that is written is not renewed");
	store_appends = STORE_ANSWERS;
	store_pass(S(1));
	ok(is_state(HELD_HELD) && stored_is(LEASE_HELD, 6, "d1") && leases->last == 2,
	   "and the lease is held when its answer was lost");
	store_pass(S(10));
	ok(is_state(HELD_HELD) && leases->last == 3, "and renewed later");
	end();
}

static void test_release(void)
{
	begin();
	take();
	store_run();
	held_lease_release(held);
	ok(is_state(HELD_RELEASING) && changes == 1 && held_lease_deadline(held) == 0,
	   "a lease is being released");
	held_lease_release(held);
	store_run();
	ok(is_state(HELD_RELEASED) && changes == 2 && stored_is(LEASE_FREE, 1, "d1"),
	   "then it is free, with its epoch");
	ok(leases->last == 2 && !failure_is_set(held_lease_failure(held)), "by one write");
	store_pass(S(60));
	ok(leases->last == 2 && changes == 2, "and not renewed any more");
	end();

	/* During a renewal. */
	begin();
	take();
	store_run();
	store_pass(S(10) - 1);
	fake_now++;
	fake_tick();
	held_lease_release(held);
	ok(leases->last == 1 && is_state(HELD_RELEASING), "a renewal under way is waited for");
	store_run();
	ok(is_state(HELD_RELEASED) && leases->last == 3 && stored_is(LEASE_FREE, 1, "d1") &&
		   renewals == 0,
	   "then it is released");
	store_pass(S(60));
	ok(is_state(HELD_RELEASED) && changes == 2, "and no deadline passes later");
	end();

	begin();
	take();
	store_run();
	store_pass(S(10) - 1);
	fake_now++;
	fake_tick();
	held_lease_release(held);
	store_answer(store_oldest());
	store_appends = store_reads = STORE_SILENT;
	store_pass(S(15) - 1);
	ok(is_state(HELD_RELEASING) && leases->last == 2, "the renewal begins no new term");
	store_pass(1);
	ok(is_state(HELD_RELEASED), "for releasing there are 15 s then too");
	end();

	/* The store elects a leader at the deadline of a renewal whose answer was lost. */
	begin();
	take();
	store_run();
	store_appends = STORE_LOSES_ACK;
	store_reads = STORE_SILENT;
	store_pass(S(27) - 1);
	store_appends = STORE_SILENT;
	held_lease_release(held);
	store_pass(S(9));
	store_appends = store_reads = STORE_ANSWERS;
	store_pass(S(5));
	ok(is_state(HELD_RELEASED) && stored_is(LEASE_FREE, 1, "d1") &&
		   !failure_is_set(held_lease_failure(held)),
	   "the release does not conflict with the holder's own renewal");
	end();

	/* While it is being taken. */
	begin();
	store_n_reads = 0;
	take();
	held_lease_release(held);
	store_run();
	ok(is_state(HELD_RELEASED) && leases->last == 0 && changes == 1 && store_n_reads == 0,
	   "before anything was written it is released at once");
	end();
	begin();
	store_reads = STORE_SILENT;
	take();
	store_run();
	held_lease_release(held);
	store_reads = STORE_ANSWERS;
	store_release("");
	store_run();
	ok(is_state(HELD_RELEASED) && leases->last == 0, "and a read under way is cancelled");
	end();
	begin();
	take();
	store_answer(store_oldest());
	held_lease_release(held);
	store_run();
	ok(is_state(HELD_RELEASED) && leases->last == 2 && stored_is(LEASE_FREE, 1, "d1") &&
		   changes == 1,
	   "a write under way is waited for, and released");
	end();
	begin();
	take();
	store_answer(store_oldest());
	held_lease_release(held);
	put(LEASE_HELD, "m2", "x", 3, "d0");
	store_run();
	ok(is_state(HELD_RELEASED) && leases->last == 1 && failure_is_set(held_lease_failure(held)),
	   "unless it failed");
	end();
	begin();
	store_appends = STORE_LOSES_ACK;
	take();
	store_run();
	held_lease_release(held);
	store_n_reads = 0;
	while (store_n_reads == 0)
		fake_tick(), store_oldest() ? store_answer(store_oldest()) : (void)0;
	put(LEASE_HELD, "m2", "x", 3, "d0");
	store_run();
	ok(is_state(HELD_RELEASED) && leases->last == 2 &&
		   !failure_is_set(held_lease_failure(held)),
	   "or another holder has it already");
	end();

	begin();
	take();
	store_run();
	store_pass(S(20));
	store_appends = STORE_SILENT;
	held_lease_release(held);
	store_pass(S(14.9));
	ok(is_state(HELD_RELEASING) && changes == 1, "releasing is tried for 15 s");
	end();

	begin();
	take();
	store_run();
	store_pass(S(5));
	store_appends = store_reads = STORE_SILENT;
	store_pass(S(15));
	held_lease_release(held);
	store_pass(S(10));
	ok(is_state(HELD_RELEASING) && changes == 1, "the holder's deadline does not end that");
	store_pass(S(20) - 1);
	ok(is_state(HELD_RELEASING), "the pending renewal and the release get 15 s each");
	store_pass(1);
	ok(is_state(HELD_RELEASED), "the release ends after both time limits");
	end();

	begin();
	take();
	store_run();
	store_appends = STORE_SILENT;
	held_lease_release(held);
	store_run();
	held_lease_free(steal(held));
	store_pass(S(60));
	ok(store_n_appends == 2, "one that is freed writes nothing more");
	end();

	begin();
	store_reads = STORE_SILENT;
	take();
	store_run();
	held_lease_free(steal(held));
	store_pass(S(60));
	ok(store_n_appends == 0 && changes == 0, "nor reads");
	end();

	begin();
	take();
	store_run();
	store_appends = store_reads = STORE_SILENT;
	held_lease_release(held);
	store_pass(S(15) - 1);
	ok(is_state(HELD_RELEASING), "for 15 s it is tried");
	store_pass(1);
	ok(is_state(HELD_RELEASED) && failure_is_set(held_lease_failure(held)),
	   "then it is not known whether it is free");
	end();

	begin();
	take();
	store_run();
	store_mute = true;
	put(LEASE_HELD, "m2", "x", 3, "d0");
	held_lease_release(held);
	store_run();
	ok(is_state(HELD_RELEASED) && leases->last == 2, "another holder's value stays");
	end();

	begin();
	take();
	store_run();
	put(LEASE_HELD, "m2", "x", 3, "d0");
	held_lease_release(held);
	store_run();
	ok(is_state(HELD_RELEASED), "what the watch sees then changes nothing");
	end();
	held_lease_free(NULL);
}

static void test_watch(void)
{
	static const struct held_lease_ops trusting = { .changed = on_changed,
							.trusts_watch = true };

	begin();
	put_free();
	store_run();
	store_reads = STORE_SILENT;
	held = held_lease_new(&fake_bus, watch, &holder, &trusting, NULL);
	store_run();
	ok(stored_is(LEASE_HELD, 2, "d1"), "a lease that the watch shows as free needs no read");
	end();

	begin();
	put_free();
	store_run();
	store_mute = true;
	put_held();
	held = held_lease_new(&fake_bus, watch, &holder, &trusting, NULL);
	store_pass(S(1));
	ok(held_lease_state(held) == HELD_REFUSED && stored_is(LEASE_HELD, 3, "d0"),
	   "a watch that is behind takes no lease from its holder");
	end();
}

int main(void)
{
	blocks_begin();
	fake_published = store_published;
	test_decisions();
	test_refusal();
	test_take();
	test_take_after_sweep();
	test_take_trouble();
	test_disk();
	test_renew();
	test_observe();
	test_raise();
	test_write_under_way();
	test_release();
	test_watch();
	return tap_done();
}
