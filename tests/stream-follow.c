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
	ok(strstr(store_last_creation, "\"filter_subject\":\"_R_.>\""), "that needs a filter");
	put(A);
	store_run();
	ok(has_heard("6 "), "then what follows");
	follow_end();

	follow_begin();
	fill();
	start(STREAM_FROM_ALL, NULL);
	store_run();
	ok(has_heard("1 2 3 4 5 L5 ") && !strstr(store_last_creation, "filter"), "everything");
	follow_end();

	follow_begin();
	fill();
	start(STREAM_FROM_SEQUENCE, NULL);
	store_run();
	ok(has_heard("3 4 5 L5 "), "from a sequence on");
	follow_end();

	follow_begin();
	put(A);
	start(STREAM_FROM_SEQUENCE, NULL);
	store_run();
	ok(has_heard("L1 "), "which may not be there yet");
	put(A);
	put(A);
	store_run();
	ok(has_heard("3 "), "until it is");
	follow_end();

	follow_begin();
	fill();
	start(STREAM_FROM_NEW, NULL);
	store_run();
	ok(has_heard("L5 "), "only what follows");
	store_forget_consumers();
	put(A);
	store_infos = STORE_GONE;
	store_pass(S(15));
	store_infos = STORE_ANSWERS;
	store_pass(S(6));
	ok(has_heard("6 L6 "), "what comes while it is away too");
	intent->generation++;
	put(A);
	stream_follow_check(follow);
	store_run();
	ok(has_heard("restart L7 "), "of a higher generation only what follows");
	put(A);
	store_run();
	ok(has_heard("8 "), "that");
	follow_end();

	follow_begin();
	fill();
	start(STREAM_FROM_LAST_PER_SUBJECT, members);
	store_run();
	ok(has_heard("3 4 L5 "), "of one filter; live as of the stream's last entry");
	ok(strstr(store_last_creation, "\"filter_subject\":\"_R_.ployz.v1.intent.member.*\""),
	   "which the server is told");
	follow_end();

	follow_begin();
	fill();
	start(STREAM_FROM_LAST_PER_SUBJECT, two);
	store_run();
	ok(has_heard("2 3 4 L5 "), "of two");
	ok(strstr(store_last_creation, "\"filter_subjects\":[\"_R_.ployz.v1.intent.member.*\","
				       "\"_R_.ployz.v1.intent.namespace.*\"]") &&
		   !strstr(store_last_creation, "\"filter_subject\":"),
	   "which the server is told in another field");
	follow_end();

	follow_begin();
	start(STREAM_FROM_LAST_PER_SUBJECT, NULL);
	store_run();
	ok(has_heard("L0 "), "of an empty stream it is live at once");
	ok(strstr(store_last_creation,
		  "\"ack_policy\":\"none\",\"deliver_policy\":\"last_per_subject\""),
	   "the consumer is ephemeral and wants no acknowledgements");
	ok(strstr(store_last_creation, "\"flow_control\":false,\"idle_heartbeat\":5000000000,"
				       "\"inactive_threshold\":60000000000,\"max_deliver\":1,"
				       "\"mem_storage\":true"),
	   "has heartbeats and ends by itself");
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
	ok(has_heard("3 ") && !stream_follow_is_live(follow), "while it catches up neither");
	intent->visible = 4;
	store_pass(S(0.4));
	ok(has_heard("4 L5 "), "when it has caught up it is");
	is_int((long long)losses, 0, "and was never lost");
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
	   "for a whole second without a delivery");
	intent->visible = 0;
	store_pass(S(0.1));
	ok(has_heard("1 2 3 4 5 L5 ") && store_n_creations == 2,
	   "then another consumer continues, perhaps on another replica");
	ok(strstr(store_last_creation, "\"opt_start_seq\":3"), "from where it was");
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
	ok(has_heard("1 2 3 4 "), "one answer of two is not enough");
	store_run();
	ok(has_heard("L5 "), "both are");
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
	is_int((long long)store_n_infos, 1, "for 30 s it is not asked");
	store_pass(1);
	ok(has_heard("R6 ") && store_n_infos == 2, "then it is: everything was handed over");
	put(D);
	put(A);
	store_pass(S(30));
	ok(has_heard("8 R8 "), "and again");
	is_int((long long)store_n_creations, 1, "by the same consumer");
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
	ok(losses == 0, "for a second");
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
	ok(has_heard("6 R6 ") && losses == 0, "one that comes meanwhile is enough");
	store_pass(S(29));
	is_int((long long)store_n_infos, 2, "and the next question is in 30 s");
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
	ok(has_heard("6 R6 ") && losses == 0, "or if its last entry was delivered");
	put(D);
	store_pass(S(30));
	ok(losses > 0, "otherwise a leader that does not answer the read is lost");
	follow_end();
}

/* Checks that the reader requests. */
static void test_check(void)
{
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
	is_int((long long)store_n_infos, 2, "so no second check runs beside it");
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
	ok(has_heard("R6 ") && store_n_infos == 2, "asked twice, it asks once");
	store_pass(S(29.9));
	store_infos = STORE_SILENT;
	stream_follow_check(follow);
	store_pass(S(1));
	is_int((long long)store_n_infos, 3, "and not when its time would have come");
	store_infos = STORE_ANSWERS;
	store_release("");
	store_run();
	ok(has_heard("R6 "), "until it is answered");
	store_pass(S(30) - 1);
	ok(store_n_infos == 4, "and then again");
	store_pass(1);
	ok(store_n_infos == 5, "after 30 s");
	store_infos = STORE_GONE;
	stream_follow_kick(follow);
	store_pass(S(20));
	store_infos = STORE_ANSWERS;
	put(A);
	stream_follow_check(follow);
	store_run();
	ok(stream_follow_is_live(follow), "one that waits to retry retries at once");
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
	ok(losses == 0 || why, "a missing heartbeat");
	store_pass(S(5));
	ok(losses > 0 && strstr(why, "does not answer"), "or two");
	store_pass(S(60));
	ok(losses < 30, "it retries less and less often (%zu)", losses);
	losses = 0;
	store_pass(S(30));
	is_int((long long)losses, 6, "down to every 5 s");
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
	ok(losses == 0, "without its consumer");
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
	ok(losses == 1 && store_n_infos == 1, "a store that does not answer");
	store_pass(S(0.1) - 1);
	ok(store_n_infos == 1, "is asked again");
	store_pass(1);
	ok(store_n_infos == 2, "after 100 ms");
	store_pass(S(0.2));
	ok(store_n_infos == 3, "200 ms");
	store_pass(S(0.4) - 1);
	ok(store_n_infos == 3, "and twice that");
	store_infos = STORE_ANSWERS;
	store_pass(1);
	ok(stream_follow_is_live(follow), "until it answers");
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
	ok(losses == 2 && store_n_infos == 4, "neither its heartbeat nor its next question");
	store_infos = STORE_ANSWERS;
	intent->visible = 5;
	put(A);
	store_pass(S(5));
	losses = 0;
	store_pass(S(0.5));
	stream_follow_kick(follow);
	store_infos = STORE_SILENT;
	store_pass(S(4));
	ok(losses == 0, "nor its waiting for a replica");
	intent->visible = 0;
	follow_end();

	/* Requests without an answer. */
	follow_begin();
	store_creations = STORE_SILENT;
	start(STREAM_FROM_ALL, NULL);
	store_pass(S(5) - 1);
	ok(losses == 0 && !stream_follow_is_live(follow), "a consumer that is not created");
	store_pass(1);
	ok(losses == 1 && strstr(why, "did not answer in time"), "is given up after 5 s");
	store_creations = STORE_REFUSES;
	store_pass(S(0.2));
	ok(losses > 1 && strstr(why, "exceeds maximum"), "or when it is refused");
	store_creations = STORE_ANSWERS;
	store_pass(S(5));
	ok(has_heard("L0 "), "and tried again");
	follow_end();

	follow_begin();
	fake_deaf = true;
	start(STREAM_FROM_ALL, NULL);
	store_run();
	ok(store_n_creations == 0 && losses == 0, "without a subscription nothing is created");
	fake_deaf = false;
	store_pass(S(0.1));
	ok(has_heard("L0 "), "and that is tried again");
	follow_end();

	follow_begin();
	const struct stream_follow_options often = { .domain = "ployz",
						     .stream = "PLOYZ_INTENT",
						     .from = STREAM_FROM_ALL,
						     .heartbeat_usec = S(1) };
	follow = stream_follow_new(&fake_bus, &often, &follow_ops, NULL);
	store_run();
	ok(strstr(store_last_creation, "\"idle_heartbeat\":1000000000"), "other heartbeats");
	store_mute = true;
	store_pass(S(2.5));
	ok(losses == 1 && strstr(why, "for 2 s"), "are missed earlier");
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

int main(void)
{
	blocks_begin();
	fake_published = store_published;
	test_policies();
	test_lag();
	test_verify();
	test_check();
	test_silence();
	test_flow_control();
	return tap_done();
}
