/* Tests which entries a follower receives, also from a store that is silent or behind. */
#include "tests/lib/follow.h"

static void test_policies(void)
{
	follow_begin();
	fill();
	start(STREAM_FROM_LAST_PER_SUBJECT, NULL);
	ok(!stream_follow_is_live(follow), "a follower is not live at first");
	store_run();
	ok(has_heard("2 3 4 5 L5 ") && stream_follow_is_live(follow),
	   "the last entry of each subject, then it is live");
	ok(strstr(store_last_creation, "\"filter_subject\":\"_R_.>\""),
	   "last-per-subject delivery uses a filter for all subjects");
	put(A);
	store_run();
	ok(has_heard("6 "), "a live follower receives new entries");
	follow_end();

	follow_begin();
	fill();
	start(STREAM_FROM_ALL, NULL);
	store_run();
	ok(has_heard("1 2 3 4 5 L5 ") && !strstr(store_last_creation, "filter"),
	   "STREAM_FROM_ALL delivers every entry without a filter");
	follow_end();

	follow_begin();
	fill();
	start(STREAM_FROM_SEQUENCE, NULL);
	store_run();
	ok(has_heard("3 4 5 L5 "), "STREAM_FROM_SEQUENCE starts at the given sequence");
	follow_end();

	follow_begin();
	put(A);
	start(STREAM_FROM_SEQUENCE, NULL);
	store_run();
	ok(has_heard("L1 "), "the follower is live even if its start sequence does not exist yet");
	put(A);
	put(A);
	store_run();
	ok(has_heard("3 "), "delivery begins when the stream reaches the start sequence");
	follow_end();

	follow_begin();
	fill();
	start(STREAM_FROM_NEW, NULL);
	store_run();
	ok(has_heard("L5 "), "STREAM_FROM_NEW skips existing entries");
	store_forget_consumers();
	put(A);
	store_infos = STORE_GONE;
	store_pass(S(15));
	store_infos = STORE_ANSWERS;
	store_pass(S(6));
	ok(has_heard("6 L6 "), "entries appended while the follower is detached are delivered");
	intent->generation++;
	put(A);
	stream_follow_check(follow);
	store_run();
	ok(has_heard("restart L7 "),
	   "STREAM_FROM_NEW skips the existing entries of a new generation");
	put(A);
	store_run();
	ok(has_heard("8 "), "later entries of the new generation are delivered");
	follow_end();

	follow_begin();
	fill();
	start(STREAM_FROM_LAST_PER_SUBJECT, members);
	store_run();
	ok(has_heard("3 4 L5 "), "a filtered follower is live as of the stream's last entry");
	ok(strstr(store_last_creation, "\"filter_subject\":\"_R_.ployz.v1.intent.member.*\""),
	   "one filter is sent as filter_subject");
	follow_end();

	follow_begin();
	fill();
	start(STREAM_FROM_LAST_PER_SUBJECT, two);
	store_run();
	ok(has_heard("2 3 4 L5 "), "entries that match either of two filters are delivered");
	ok(strstr(store_last_creation, "\"filter_subjects\":[\"_R_.ployz.v1.intent.member.*\","
				       "\"_R_.ployz.v1.intent.namespace.*\"]") &&
		   !strstr(store_last_creation, "\"filter_subject\":"),
	   "two filters are sent as filter_subjects");
	follow_end();

	follow_begin();
	start(STREAM_FROM_LAST_PER_SUBJECT, NULL);
	store_run();
	ok(has_heard("L0 "), "a follower of an empty stream is live at once");
	ok(strstr(store_last_creation,
		  "\"ack_policy\":\"none\",\"deliver_policy\":\"last_per_subject\""),
	   "the consumer is ephemeral and wants no acknowledgements");
	ok(strstr(store_last_creation, "\"flow_control\":false,\"idle_heartbeat\":5000000000,"
				       "\"inactive_threshold\":60000000000,\"max_deliver\":1,"
				       "\"mem_storage\":true"),
	   "the consumer has heartbeats and expires when inactive");
	follow_end();
}

/* A follower is live once it has reached the leader's last entry for its filters. */
static void test_lag(void)
{
	follow_begin();
	fill();
	intent->visible = 2;
	start(STREAM_FROM_LAST_PER_SUBJECT, two);
	store_run();
	ok(has_heard("1 2 ") && !stream_follow_is_live(follow),
	   "on a replica that is behind it is not live");
	intent->visible = 3;
	store_pass(S(0.5));
	ok(has_heard("3 ") && !stream_follow_is_live(follow),
	   "the follower is not live while the replica catches up");
	intent->visible = 4;
	store_pass(S(0.4));
	ok(has_heard("4 L5 "), "the follower is live once the replica has caught up");
	is_int((long long)losses, 0, "no loss is reported while the replica catches up");
	follow_end();

	follow_begin();
	fill();
	intent->visible = 2;
	start(STREAM_FROM_LAST_PER_SUBJECT, NULL);
	store_pass(S(2) - 1);
	ok(losses == 0 && store_n_creations == 1, "a replica that stays behind is waited for");
	store_pass(1);
	ok(losses == 1 &&
		   strstr(why,
			  "is behind: it delivered entries up to 2, but the leader is at entry 5"),
	   "a loss is reported after a full second without a delivery");
	intent->visible = 0;
	store_pass(S(0.1));
	ok(has_heard("1 2 3 4 5 L5 ") && store_n_creations == 2,
	   "then another consumer continues, perhaps on another replica");
	ok(strstr(store_last_creation, "\"opt_start_seq\":3"),
	   "the new consumer starts after the last delivered entry");
	follow_end();

	follow_begin();
	put(A);
	intent->visible = 1;
	start(STREAM_FROM_LAST_PER_SUBJECT, NULL);
	store_run();
	forget();
	for (int i = 0; i < 5; i++) {
		put(A);
		store_pass(S(0.9));
		intent->visible++;
	}
	ok(losses == 0, "deliveries that come slowly are progress");
	follow_end();

	/* Entries that match only other filters need not be delivered. */
	follow_begin();
	put(A);
	put(D);
	put(D);
	start(STREAM_FROM_LAST_PER_SUBJECT, members);
	store_run();
	ok(has_heard("1 L3 "), "entries that do not match are not waited for");
	follow_end();

	follow_begin();
	store_reads = STORE_SILENT;
	fill();
	start(STREAM_FROM_LAST_PER_SUBJECT, two);
	store_run();
	ok(has_heard("2 3 4 "), "while the leader does not answer it is not live");
	store_pass(S(5));
	ok(losses == 1, "after 5 s it is lost");
	store_reads = STORE_ANSWERS;
	store_pass(S(0.1));
	ok(has_heard("L5 "), "and attaches again");
	follow_end();

	/* The answers of the leader come after the entries. */
	follow_begin();
	store_reads = STORE_SILENT;
	fill();
	start(STREAM_FROM_ALL, two);
	store_run();
	store_reads = STORE_ANSWERS;
	store_release("");
	store_answer(store_oldest());
	ok(has_heard("1 2 3 4 "), "the follower is not live until both filters are answered");
	store_run();
	ok(has_heard("L5 "), "the follower is live after both answers");
	follow_end();
}

/* While it is live, the leader is asked every 30 s. */
static void test_verify(void)
{
	uint64_t checked;

	follow_begin();
	fill();
	start(STREAM_FROM_LAST_PER_SUBJECT, members);
	store_run();
	forget();
	put(D);
	store_pass(S(30) - 1);
	is_int((long long)store_n_infos, 1, "the leader is not queried for 30 s");
	store_pass(1);
	ok(has_heard("R6 ") && store_n_infos == 2,
	   "after 30 s, a check confirms that every entry was delivered");
	put(D);
	put(A);
	store_pass(S(30));
	ok(has_heard("8 R8 "), "the check is repeated after another 30 s");
	is_int((long long)store_n_creations, 1, "checks do not create a new consumer");
	follow_end();

	/* The consumer's replica is cut off from the leader, and still sends heartbeats. */
	follow_begin();
	fill();
	start(STREAM_FROM_LAST_PER_SUBJECT, members);
	store_run();
	forget();
	intent->visible = 5;
	put(A);
	put(B);
	store_pass(S(30));
	ok(stream_follow_is_live(follow) && has_heard(""),
	   "an entry that is missing is waited for");
	store_pass(S(1) - 1);
	ok(losses == 0, "no loss is reported during the first second");
	store_pass(1);
	ok(losses == 1 &&
		   strstr(why,
			  "is behind: it delivered entries up to 4, but the leader is at entry 7"),
	   "then it is lost");
	intent->visible = 0;
	store_pass(S(0.1));
	ok(has_heard("6 7 L7 "), "and continues on another replica");
	follow_end();

	follow_begin();
	fill();
	start(STREAM_FROM_LAST_PER_SUBJECT, members);
	store_run();
	forget();
	intent->visible = 5;
	put(A);
	store_pass(S(30.5));
	intent->visible = 0;
	store_run();
	ok(has_heard("6 R6 ") && losses == 0,
	   "a missing entry that arrives in time completes the check");
	store_pass(S(29));
	is_int((long long)store_n_infos, 2, "the next check is not started early");
	follow_end();

	follow_begin();
	start(STREAM_FROM_ALL, NULL);
	store_run();
	store_infos = STORE_SILENT;
	store_pass(S(35));
	ok(losses == 1 && !stream_follow_is_live(follow), "a leader that does not answer: lost");
	follow_end();

	follow_begin();
	fill();
	start(STREAM_FROM_LAST_PER_SUBJECT, members);
	store_run();
	forget();
	store_reads = STORE_GONE;
	checked = stream_follow_checked(follow);
	store_pass(S(30));
	ok(has_heard("R5 ") && losses == 0, "no entry is read if the stream has not grown");
	ok(stream_follow_checked(follow) == checked, "such a check does not count as confirmation");
	put(A);
	store_pass(S(30));
	ok(has_heard("6 R6 ") && losses == 0,
	   "no entry is read if the stream's last entry was delivered");
	put(D);
	store_pass(S(30));
	ok(losses > 0, "a loss is reported if the leader does not answer a necessary read");
	follow_end();
}

/* Tests the checks requested with stream_follow_check(). */
static void test_check(void)
{
	uint64_t requested;

	follow_begin();
	fill();
	intent->visible = 1;
	start(STREAM_FROM_ALL, NULL);
	store_pass(S(0.5));
	requested = boot_now_usec();
	stream_follow_check(follow);
	intent->visible = 0;
	store_run();
	store_pass(S(30));
	ok(stream_follow_checked(follow) > requested,
	   "a check that is requested during a load is made by the next periodic check");
	follow_end();

	follow_begin();
	start(STREAM_FROM_ALL, NULL);
	store_run();
	store_reads = STORE_GONE;
	stream_follow_check(follow);
	store_run();
	ok(losses > 0, "a requested check reads an entry even if the stream is idle");
	follow_end();

	follow_begin();
	start(STREAM_FROM_ALL, NULL);
	store_run();
	forget();
	store_infos = STORE_SILENT;
	stream_follow_check(follow);
	put(A);
	store_run();
	ok(has_heard("1 "),
	   "a delivery does not complete a check that the leader has not answered");
	stream_follow_check(follow);
	store_run();
	is_int((long long)store_n_infos, 2, "no second check starts while one is pending");
	follow_end();

	/* The leader is queried at once. */
	follow_begin();
	fill();
	start(STREAM_FROM_LAST_PER_SUBJECT, members);
	stream_follow_check(follow);
	store_run();
	ok(has_heard("3 4 L5 "), "before it is attached, asking changes nothing");
	put(D);
	stream_follow_check(follow);
	stream_follow_check(follow);
	store_run();
	ok(has_heard("R6 ") && store_n_infos == 2, "two requests for a check cause one query");
	store_pass(S(29.9));
	store_infos = STORE_SILENT;
	stream_follow_check(follow);
	store_pass(S(1));
	is_int((long long)store_n_infos, 3, "a requested check replaces the periodic one");
	store_infos = STORE_ANSWERS;
	store_release("");
	store_run();
	ok(has_heard("R6 "), "the check completes when the leader answers");
	store_pass(S(30) - 1);
	ok(store_n_infos == 4, "no periodic check starts within the next 30 s");
	store_pass(1);
	ok(store_n_infos == 5, "the next periodic check starts after 30 s");
	store_infos = STORE_GONE;
	stream_follow_kick(follow);
	store_pass(S(20));
	store_infos = STORE_ANSWERS;
	put(A);
	stream_follow_check(follow);
	store_run();
	ok(stream_follow_is_live(follow), "a requested check ends the retry delay");
	follow_end();

	follow_begin();
	fill();
	start(STREAM_FROM_LAST_PER_SUBJECT, members);
	store_run();
	forget();
	intent->generation = 2;
	stream_follow_check(follow);
	store_run();
	ok(has_heard("restart 3 4 L5 ") && stream_follow_seen(follow)->generation == 2,
	   "a generation that was raised is found");
	follow_end();
}

static void test_silence(void)
{
	follow_begin();
	fill();
	start(STREAM_FROM_LAST_PER_SUBJECT, NULL);
	store_run();
	forget();
	store_pass(S(29));
	ok(losses == 0 && store_n_creations == 1, "heartbeats keep it attached");
	store_mute = true;
	store_infos = STORE_GONE;
	store_pass(S(8));
	ok(losses == 0 || why, "any loss after one missed heartbeat has a reason");
	store_pass(S(5));
	ok(losses > 0 && strstr(why, "does not answer"),
	   "a loss is reported after two missed heartbeats");
	store_pass(S(60));
	ok(losses < 45, "it retries less and less often (%zu)", losses);
	losses = 0;
	store_pass(S(30));
	is_int((long long)losses, 15, "the retry interval is capped at 2 s");
	store_mute = false;
	store_infos = STORE_ANSWERS;
	put(A);
	store_pass(S(5));
	ok(has_heard("6 L6 "), "and continues when the store is back");
	store_infos = STORE_GONE;
	store_beat();
	store_forget_consumers();
	losses = 0;
	store_pass(S(12.5) - 1);
	ok(losses == 0, "a deleted consumer is not detected before the heartbeat timeout");
	store_pass(1);
	ok(losses == 1 && strstr(why, "no heartbeat from PLOYZ_INTENT for 12 s"),
	   "it is lost after two and a half heartbeats");
	store_infos = STORE_ANSWERS;
	store_pass(S(0.1));
	ok(has_heard("L6 "), "and attaches again at once");
	follow_end();

	/* The time to the first retry. */
	follow_begin();
	store_infos = STORE_GONE;
	start(STREAM_FROM_ALL, NULL);
	store_run();
	ok(losses == 1 && store_n_infos == 1, "a loss is reported if the store does not answer");
	store_pass(S(0.1) - 1);
	ok(store_n_infos == 1, "no retry is sent within 100 ms");
	store_pass(1);
	ok(store_n_infos == 2, "the first retry is sent after 100 ms");
	store_pass(S(0.2));
	ok(store_n_infos == 3, "the second retry is sent after 200 ms");
	store_pass(S(0.4) - 1);
	ok(store_n_infos == 3, "the third retry is not sent within 400 ms");
	store_infos = STORE_ANSWERS;
	store_pass(1);
	ok(stream_follow_is_live(follow), "the follower is live once the store answers");
	store_infos = STORE_GONE;
	losses = 0;
	stream_follow_kick(follow);
	store_run();
	store_pass(S(0.1));
	ok(losses == 2, "after that it begins with 100 ms again");
	follow_end();

	/* An attachment is freed completely before the next one begins. */
	follow_begin();
	fill();
	start(STREAM_FROM_ALL, NULL);
	store_run();
	store_pass(S(28));
	store_infos = STORE_SILENT;
	stream_follow_kick(follow);
	store_pass(S(12.4));
	ok(losses == 2 && store_n_infos == 4,
	   "reattaching cancels the old heartbeat and check timers");
	store_infos = STORE_ANSWERS;
	intent->visible = 5;
	put(A);
	store_pass(S(5));
	losses = 0;
	store_pass(S(0.5));
	stream_follow_kick(follow);
	store_infos = STORE_SILENT;
	store_pass(S(4));
	ok(losses == 0, "reattaching cancels the wait for a lagging replica");
	intent->visible = 0;
	follow_end();

	/* Requests without an answer. */
	follow_begin();
	store_creations = STORE_SILENT;
	start(STREAM_FROM_ALL, NULL);
	store_pass(S(5) - 1);
	ok(losses == 0 && !stream_follow_is_live(follow),
	   "the follower waits 5 s for its consumer to be created");
	store_pass(1);
	ok(losses == 1 && strstr(why, "did not answer in time"),
	   "an unanswered consumer creation fails after 5 s");
	store_creations = STORE_REFUSES;
	store_pass(S(0.2));
	ok(losses > 1 && strstr(why, "exceeds maximum"), "a refused consumer creation is reported");
	store_creations = STORE_ANSWERS;
	store_pass(S(5));
	ok(has_heard("L0 "), "a failed consumer creation is retried");
	follow_end();

	follow_begin();
	fake_deaf = true;
	start(STREAM_FROM_ALL, NULL);
	store_run();
	ok(store_n_creations == 0 && losses == 0, "without a subscription nothing is created");
	fake_deaf = false;
	store_pass(S(0.1));
	ok(has_heard("L0 "), "a failed subscription is retried");
	follow_end();

	follow_begin();
	const struct stream_follow_options often = { .domain = "ployz",
						     .stream = "PLOYZ_INTENT",
						     .from = STREAM_FROM_ALL,
						     .heartbeat_usec = S(1) };
	follow = stream_follow_new(&fake_bus, &often, &follow_ops, NULL);
	store_run();
	ok(strstr(store_last_creation, "\"idle_heartbeat\":1000000000"),
	   "the heartbeat interval is configurable");
	store_mute = true;
	store_pass(S(2.5));
	ok(losses == 1 && strstr(why, "for 2 s"),
	   "a shorter heartbeat interval detects a loss sooner");
	follow_end();
}

static void test_quiet(void)
{
	size_t infos = 0;

	follow_begin();
	fill();
	start(STREAM_FROM_LAST_PER_SUBJECT, members);
	stream_follow_set_quiet(follow, true);
	store_run();
	ok(strstr(store_last_creation, "\"idle_heartbeat\":86400000000000"),
	   "a quiet follower asks for one heartbeat a day");
	forget();
	put(A);
	store_run();
	ok(has_heard("6 "), "it gets its entries");
	infos = store_n_infos;
	store_forget_consumers();
	put(A);
	store_pass(S(3600));
	ok(losses == 0 && store_n_infos == infos, "it neither checks nor misses a heartbeat");
	stream_follow_check(follow);
	store_pass(S(1));
	ok(has_heard("7 L7 ") && losses == 0, "a check replaces a lost consumer without a report");
	stream_follow_set_quiet(follow, false);
	store_run();
	ok(strstr(store_last_creation, "\"idle_heartbeat\":5000000000,"),
	   "the heartbeats return when it is no longer quiet");
	follow_end();
}

static bool attaches_with_flow_control(void)
{
	stream_follow_kick(follow);
	store_run();
	return strstr(store_last_creation, "\"flow_control\":true");
}

static void test_flow_control(void)
{
	follow_begin();
	fill();
	free(intent->entries[0].data);
	intent->entries[0].data = xasprintf("%*s", 5 << 20, "{}");
	start(STREAM_FROM_LAST_PER_SUBJECT, members);
	ok(attaches_with_flow_control(), "a large stream is read with flow control");
	put(A);
	ok(!attaches_with_flow_control(), "a consumer that lacks few entries has none");
	for (int i = 0; i < 33; i++)
		put(D);
	ok(attaches_with_flow_control(), "one that lacks many has it");
	intent->generation++;
	ok(attaches_with_flow_control(), "and so has the first one of a new generation");
	follow_end();
}

static void test_eager(void)
{
	const struct stream_follow_options options = {
		.domain = "ployz", .stream = "PLOYZ_INTENT", .filters = members, .eager = true
	};

	follow_begin();
	fill();
	follow = stream_follow_new(&fake_bus, &options, &follow_ops, NULL);
	store_run();
	ok(has_heard("3 4 L4 "), "an eager follower is live as of its last entry");
	ok(strstr(store_last_creation, "\"flow_control\":true"), "it has flow control");
	follow_end();

	follow_begin();
	fill();
	store_infos = STORE_SILENT;
	follow = stream_follow_new(&fake_bus, &options, &follow_ops, NULL);
	store_run();
	ok(has_heard("3 4 "), "it gets entries before the stream's state, but is not live");
	store_infos = STORE_ANSWERS;
	store_pass(S(6));
	ok(has_heard("L5 "), "its next attachment continues after them");
	follow_end();
}

int main(void)
{
	blocks_begin();
	fake_published = store_published;
	test_policies();
	test_lag();
	test_verify();
	test_check();
	test_silence();
	test_quiet();
	test_flow_control();
	test_eager();
	return tap_done();
}
