/* Tests reattaching to a stream after missing deliveries, after a loss of the bus, and after the
 * stream was replaced. */
#include "tests/lib/follow.h"

static struct bus_subscription *inbox(void)
{
	for (size_t i = 0; i < STORE_CONSUMERS; i++)
		if (store_consumers[i].stream)
			return store_inbox(&store_consumers[i]);
	return NULL;
}

static void deliver(const char *reply)
{
	fake_deliver(inbox(), A, reply, NULL, "{}", 2);
}

static void control(const char *reply, const char *delivered, const char *stalled)
{
	const struct fake_headers headers = { "100",
					      { delivered ? "Nats-Last-Consumer" : NULL,
						stalled ? "Nats-Consumer-Stalled" : NULL },
					      { delivered, stalled } };

	fake_deliver(inbox(), "x", reply, &headers, "", 0);
}

static void test_deliveries(void)
{
	const struct fake_headers gone = { "409", { NULL, NULL }, { NULL, NULL } };

	follow_begin();
	start(STREAM_FROM_ALL, NULL);
	store_run();
	forget();
	deliver("$JS.ACK.S.c.1.7.1.1764000000000000000.0");
	ok(has_heard("7 "), "a delivery names its place");
	deliver("$JS.ACK.d.a.S.c.1.9.2.1764000000000000000.0.t");
	ok(has_heard("9 "), "with a domain too");
	deliver("$JS.ACK.d.a.S.c.1.10.3.1764000000000000000.0");
	ok(has_heard("10 "), "and without the token at its end");
	deliver("$JS.ACK.S.c.1.11.4");
	deliver("$JS.ACK.S.c.1.x.4.1764000000000000000.0");
	deliver("$JS.ACK.S.c.1.11.x.1764000000000000000.0");
	deliver("$JS.ACK.S.c.1.11.4.x.0");
	deliver("$JS.NAK.S.c.1.11.4.1764000000000000000.0");
	deliver("$JX.ACK.S.c.1.11.4.1764000000000000000.0");
	deliver(NULL);
	ok(has_heard("") && stream_follow_is_live(follow), "one that does not is ignored");
	deliver("$JS.ACK.S.c.1.11.4.1764000000000000000.0");
	ok(has_heard("11 "), "and none is missing after it");
	ok(stream_follow_seen(follow)->sequence == 11 &&
		   stream_follow_seen(follow)->time_usec == 1764000000000000ull,
	   "what is known follows");
	deliver("$JS.ACK.S.c.1.13.6.1764000000000000000.0");
	ok(has_heard("") && !stream_follow_is_live(follow), "a skipped one: it attaches again");
	ok(strstr(fake_log_notice, "skipped or repeated"), "which is logged");
	follow_end();

	follow_begin();
	fill();
	start(STREAM_FROM_ALL, NULL);
	store_run();
	forget();
	deliver("$JS.ACK.S.c.1.5.6.1764000000000000000.0");
	ok(has_heard("") && !stream_follow_is_live(follow), "one that comes twice too");
	store_run();
	ok(has_heard("L5 ") && store_n_creations == 2 && losses == 0, "at once");
	ok(store_n_consumers() == 1, "the other consumer is ended");
	follow_end();

	follow_begin();
	fill();
	start(STREAM_FROM_ALL, NULL);
	store_run();
	forget();
	control(NULL, "5", NULL);
	ok(stream_follow_is_live(follow), "a heartbeat with as many deliveries");
	control(NULL, "6", NULL);
	ok(!stream_follow_is_live(follow) &&
		   strstr(fake_log_notice, "last received 5, server reports 6"),
	   "one with more: some are missing");
	store_run();
	ok(has_heard("L5 "), "it attaches again");
	control("$JS.FC.1", NULL, NULL);
	is(store_flow, "$JS.FC.1", "flow control is answered");
	control(NULL, "0", "$JS.FC.2");
	is(store_flow, "$JS.FC.2", "and a consumer that stalls");
	control("", "0", "$JS.FC.3");
	is(store_flow, "$JS.FC.3", "an empty reply is none");
	control(NULL, "x", NULL);
	ok(stream_follow_is_live(follow), "a number that is none is ignored");
	fake_deliver(inbox(), "x", NULL, &gone, "", 0);
	ok(!stream_follow_is_live(follow) && strstr(fake_log_notice, "(status 409)"),
	   "a consumer that the server ends");
	store_run();
	ok(has_heard("L5 ") && losses == 0, "is replaced at once");
	follow_end();
}

/* Only the size of each entry is delivered. */
static size_t last_size;
static void on_sized(const struct stream_entry *entry, _unused_ void *userdata)
{
	last_size = entry->size;
	strbuf_printf(&heard, "%llu ", (unsigned long long)entry->sequence);
}

static void test_headers_only(void)
{
	static const struct stream_follow_ops sized_ops = { .entry = on_sized };
	struct fake_headers headers = { NULL, { "Nats-Msg-Size", NULL }, { "4711", NULL } };
	const struct stream_follow_options options = { .domain = "ployz",
						       .stream = "PLOYZ_INTENT",
						       .from = STREAM_FROM_ALL,
						       .headers_only = true };

	follow_begin();
	follow = stream_follow_new(&fake_bus, &options, &sized_ops, NULL);
	store_run();
	ok(strstr(store_last_creation, "\"headers_only\":true"), "only headers are delivered");
	fake_deliver(inbox(), A, "$JS.ACK.S.c.1.7.1.1764000000000000000.0", &headers, "", 0);
	ok(has_heard("7 ") && last_size == 4711, "with the size of the data");
	headers.values[0] = "x";
	fake_deliver(inbox(), A, "$JS.ACK.S.c.1.8.2.1764000000000000000.0", &headers, "", 0);
	ok(has_heard("8 ") && last_size == 0, "if it is one");
	follow_end();

	follow_begin();
	start(STREAM_FROM_ALL, NULL);
	store_run();
	ok(!strstr(store_last_creation, "headers_only"), "otherwise the data is");
	forget();
	headers.values[0] = "4711";
	follow_end();
}

static void test_connection(void)
{
	follow_begin();
	fill();
	start(STREAM_FROM_ALL, NULL);
	store_run();
	forget();
	cut();
	ok(losses == 1 && strstr(why, "local bus is not connected") &&
		   !stream_follow_is_live(follow),
	   "without the bus it is lost");
	store_pass(S(1));
	put(A);
	fake_connection(true);
	store_run();
	ok(has_heard("6 L6 "), "with it it attaches at once");
	follow_end();

	/* Callbacks may free the follower. */
	for (const char *callback = "elrsx"; *callback; callback++) {
		follow_begin();
		fill();
		free_in = (unsigned char)*callback;
		start(STREAM_FROM_ALL, NULL);
		store_run();
		if (*callback == 'r')
			store_pass(S(30));
		if (*callback == 's') {
			intent->generation++;
			store_pass(S(31));
		}
		if (*callback == 'x')
			cut();
		fake_connection(true);
		ok(!follow, "callback %c frees it", *callback);
		store_run();
		follow_end();
	}
	stream_follow_free(NULL);

	/* The follower is freed at each point of its attachment. */
	for (int steps = 0; steps < 12; steps++) {
		follow_begin();
		fill();
		start(STREAM_FROM_ALL, two);
		for (int i = 0; i < steps; i++)
			if (store_oldest())
				store_answer(store_oldest());
			else
				fake_tick();
		follow_end();
	}

	follow_begin();
	fill();
	const struct stream_follow_options plain = { .domain = "ployz",
						     .stream = "PLOYZ_INTENT",
						     .from = STREAM_FROM_ALL };
	follow = stream_follow_new(&fake_bus, &plain, &few_ops, NULL);
	store_pass(S(35));
	cut();
	fake_connection(true);
	intent->generation++;
	store_pass(S(35));
	ok(has_heard("1 2 3 4 5 1 2 3 4 5 "), "callbacks that are not set are not called");
	follow_end();

	/* Once. */
	follow_begin();
	fill();
	const struct stream_follow_options once = {
		.domain = "ployz", .stream = "PLOYZ_INTENT", .from = STREAM_FROM_ALL, .once = true
	};
	store_infos = STORE_GONE;
	follow = stream_follow_new(&fake_bus, &once, &follow_ops, NULL);
	store_pass(S(60));
	ok(losses == 1 && store_n_infos == 1, "one that follows once does not retry");
	follow_end();

	follow_begin();
	fill();
	follow = stream_follow_new(&fake_bus, &once, &follow_ops, NULL);
	store_run();
	ok(has_heard("1 2 3 4 5 L5 ") && store_n_consumers() == 0, "it ends when it is live");
	store_infos = STORE_SILENT;
	store_pass(S(60));
	fake_connection(false);
	fake_connection(true);
	store_run();
	ok(has_heard("") && losses == 0, "and is not told of a store that is lost afterwards");
	follow_end();

	follow_begin();
	fill();
	intent->visible = 2;
	follow = stream_follow_new(&fake_bus, &once, &follow_ops, NULL);
	store_pass(S(4));
	ok(losses == 0 && has_heard("1 2 "), "on a replica that is behind it is not lost");
	intent->visible = 0;
	store_pass(S(1));
	ok(losses == 0 && has_heard("3 4 5 L5 "), "but attaches to another");
	follow_end();

	follow_begin();
	fill();
	intent->visible = 2;
	follow = stream_follow_new(&fake_bus, &once, &follow_ops, NULL);
	store_pass(S(60));
	ok(losses == 1 && store_n_creations == 6 && has_heard("1 2 "), "five times");
	follow_end();
}

/* Whether the stream is the same one. */
static void test_identity(void)
{
	struct stream_seen seen = { .generation = 1, .sequence = 9 };

	follow_begin();
	fill();
	start(STREAM_FROM_LAST_PER_SUBJECT, NULL);
	store_run();
	is_int((long long)store_n_reads, 1, "at first only the leader's last entry is read");
	stream_follow_kick(follow);
	store_run();
	is_int((long long)store_n_reads, 2, "and where nothing was added");
	put(A);
	store_run();
	put(A);
	store_forget_consumers();
	stream_follow_kick(follow);
	store_run();
	is_int((long long)store_n_reads, 4, "where something was, the last one known too");
	follow_end();

	/* The store was reverted to a backup, with the same creation. */
	follow_begin();
	fill();
	start(STREAM_FROM_LAST_PER_SUBJECT, NULL);
	store_run();
	forget();
	intent->last = 3;
	free(intent->entries[4].subject);
	free(intent->entries[4].data);
	free(intent->entries[3].subject);
	free(intent->entries[3].data);
	intent->n_entries = 3;
	store_forget_consumers();
	store_pass(S(13));
	ok(losses > 1 && strstr(why, "its last entry is 3, but entry 5 was seen") && has_heard(""),
	   "a stream that lacks entries is refused");
	fake_now += S(3600);
	put(A);
	put(A);
	store_pass(S(10));
	ok(strstr(why, "entry 5 differs") && has_heard(""), "one with another entry there too");
	put(A);
	store_pass(S(10));
	ok(strstr(why, "entry 5 differs") && has_heard(""), "and one that has moved past it");
	ok(!stream_follow_is_live(follow), "it is not live");
	intent->generation = 2;
	store_pass(S(6));
	ok(has_heard("restart 2 6 L6 ") && strstr(fake_log_notice, "now has store generation 2"),
	   "until its generation is higher");
	follow_end();

	/* The last entry that was read is gone, as happens when a subject keeps only one entry. */
	follow_begin();
	intent->per_subject = 1;
	fill();
	start(STREAM_FROM_LAST_PER_SUBJECT, members);
	store_run();
	forget();
	put(D);
	store_forget_consumers();
	store_pass(S(14));
	ok(has_heard("restart 3 4 L6 ") && losses == 1, "an entry that is gone: everything again");
	follow_end();

	follow_begin();
	intent->per_subject = 1;
	fill();
	start(STREAM_FROM_ALL, NULL);
	store_run();
	forget();
	put(D);
	put(D);
	store_forget_consumers();
	store_pass(S(14));
	ok(has_heard("7 L7 "), "which others than the last of each subject do not need");
	follow_end();

	/* Created again. */
	follow_begin();
	fill();
	start(STREAM_FROM_LAST_PER_SUBJECT, NULL);
	store_run();
	forget();
	strcpy(intent->created, "2025-12-24T16:00:00Z");
	store_forget_consumers();
	store_pass(S(14));
	ok(strstr(why, "has been re-created") && has_heard(""), "a stream that was created again");
	follow_end();

	/* The evidence cannot be read. */
	follow_begin();
	fill();
	start(STREAM_FROM_LAST_PER_SUBJECT, NULL);
	store_run();
	forget();
	put(A);
	store_forget_consumers();
	store_reads = STORE_GONE;
	store_pass(S(14));
	ok(losses > 1 && store_n_creations == 1 && has_heard(""),
	   "without the last entry nothing is taken");
	store_reads = STORE_ANSWERS;
	store_pass(S(6));
	ok(has_heard("6 L6 "), "with it it continues");
	follow_end();

	/* The state that the reader had before. */
	follow_begin();
	fill();
	struct stream_follow_options options = { .domain = "ployz",
						 .stream = "PLOYZ_INTENT",
						 .from = STREAM_FROM_LAST_PER_SUBJECT,
						 .seen = &seen };
	follow = stream_follow_new(&fake_bus, &options, &follow_ops, NULL);
	store_run();
	ok(losses == 1 && strstr(why, "its last entry is 5, but entry 9 was seen"),
	   "what was known counts");
	for (int i = 0; i < 4; i++)
		put(A);
	store_pass(S(1));
	ok(has_heard("2 4 5 9 L9 "), "when it is there, the stream is read");
	follow_end();

	follow_begin();
	fill();
	seen = (struct stream_seen){ .generation = 2 };
	follow = stream_follow_new(&fake_bus, &options, &follow_ops, NULL);
	store_run();
	ok(losses == 1 && strstr(why, "generation 2 was seen"), "a lower generation is refused");
	follow_end();

	/* Without a generation: what is refused is raised above its own. */
	follow_begin();
	fill();
	seen = (struct stream_seen){ .sequence = 9 };
	follow = stream_follow_new(&fake_bus, &options, &follow_ops, NULL);
	store_run();
	ok(losses == 1 && strstr(why, "9 was seen"), "a generation that is not known");
	intent->generation = 2;
	store_pass(S(1));
	ok(has_heard("restart 2 3 4 5 L5 "), "is that of the stream that was refused");
	follow_end();

	/* The evidence differs from the start. */
	follow_begin();
	fill();
	seen = (struct stream_seen){ .sequence = 4, .time_usec = 7 };
	follow = stream_follow_new(&fake_bus, &options, &follow_ops, NULL);
	store_run();
	ok(losses == 1 && strstr(why, "4 differs"), "an entry that a mirror has otherwise");
	follow_end();

	follow_begin();
	intent->per_subject = 1;
	fill();
	seen = (struct stream_seen){ .sequence = 1, .time_usec = 7 };
	follow = stream_follow_new(&fake_bus, &options, &follow_ops, NULL);
	store_run();
	ok(has_heard("2 3 4 5 L5 "), "or that is gone: nothing was handed over yet");
	follow_end();
}

int main(void)
{
	blocks_begin();
	fake_published = store_published;
	test_deliveries();
	test_headers_only();
	test_connection();
	test_identity();
	return tap_done();
}
