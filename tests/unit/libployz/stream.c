/* Tests requests to the store, and the recorded state of a stream. */
#include "lib/store/bucket.h"
#include "lib/store/stream-private.h"
#include "tests/lib/blocks.h"
#include "tests/lib/store.h"
#include "tests/tap.h"

#define S(n) SECONDS(n)
#define A "ployz.v1.intent.member.a"
#define B "ployz.v1.intent.member.b"
#define C "ployz.v1.intent.namespace.c"
#define D "ployz.v1.intent.route.d"

static struct store_stream *intent;
static long blocks;

/* --- requests */

static int outcome;
static uint64_t at, at_usec;
static size_t calls;
static char *message, *hint, *data, *subject;
static int code;

static void keep_failure(const struct failure *failure)
{
	calls++;
	free(message);
	free(hint);
	message = failure ? xstrdup(failure->message) : NULL;
	hint = failure ? xstrdup(failure->hint) : NULL;
	code = failure ? failure->code : FAILURE_NONE;
}

static void on_append(enum stream_outcome result, uint64_t sequence, const struct failure *failure,
		      _unused_ void *userdata)
{
	keep_failure(failure);
	outcome = result;
	at = sequence;
}

static void on_entry(const struct failure *failure, const struct stream_entry *entry,
		     _unused_ void *userdata)
{
	keep_failure(failure);
	free(data);
	free(subject);
	data = entry ? xstrndup(entry->data, entry->size) : NULL;
	subject = entry ? xstrdup(entry->subject) : NULL;
	at = entry ? entry->sequence : 0;
	at_usec = entry ? entry->time_usec : 0;
}

static void on_done(const struct failure *failure, _unused_ void *userdata)
{
	keep_failure(failure);
}

static void on_info(const struct failure *failure, const json_t *info, _unused_ void *userdata)
{
	keep_failure(failure);
	free(data);
	data = info ? json_dumps(info, JSON_COMPACT) : NULL;
}

static void begin(void)
{
	store_reset();
	blocks = blocks_live;
	intent = store_stream("ployz", "PLOYZ_INTENT", 256, 1);
	outcome = -1;
	at = 0;
	calls = 0;
}

static void end(void)
{
	HOLDS(!fake_requests && !fake_timers && !fake_subscriptions);
	free(steal(message));
	free(steal(hint));
	free(steal(data));
	free(steal(subject));
	store_reset();
	HOLDS(blocks_live == blocks);
}

static void answer(const char *text)
{
	fake_answer(fake_requests, 0, text, strlen(text));
}

static void append(uint64_t expected, size_t size)
{
	const struct stream_append what = {
		.subject = A, .data = "{\"n\":1}", .size = size, .expected = expected
	};

	stream_append(&fake_bus, &what, on_append, NULL, NULL);
}

/* The store's answers to an append, and their interpretation. */
static const struct {
	const char *answer;
	enum stream_outcome outcome;
	int code;
	const char *message; /* part of the error */
} answers[] = {
	{ "{\"stream\":\"PLOYZ_INTENT\",\"seq\":7}", STREAM_DONE, FAILURE_NONE, NULL },
	{ "{\"error\":{\"code\":400,\"err_code\":10071,\"description\":\"wrong\"}}",
	  STREAM_CONFLICT, FAILURE_STALE, "cannot append to " A ": another writer changed it" },
	{ "{\"error\":{\"code\":400,\"err_code\":10164,\"description\":\"wrong\"}}",
	  STREAM_CONFLICT, FAILURE_STALE, "another writer" },
	{ "{\"error\":{\"code\":400,\"err_code\":10054,\"description\":\"too big\"}}",
	  STREAM_REFUSED, FAILURE_TOO_LARGE, "too big (JetStream error 10054)" },
	{ "{\"error\":{\"code\":503,\"err_code\":10077,\"description\":\"maximum bytes "
	  "exceeded\"}}",
	  STREAM_REFUSED, FAILURE_REFUSED, "maximum bytes exceeded" },
	{ "{\"error\":{\"code\":503,\"err_code\":10077,\"description\":\"x: no space left on "
	  "device\"}}",
	  STREAM_UNKNOWN, FAILURE_REFUSED, "the store's disk is full" },
	{ "{\"error\":{\"code\":503,\"err_code\":10077,\"description\":\"x: disk quota "
	  "exceeded\"}}",
	  STREAM_UNKNOWN, FAILURE_REFUSED, "the store's disk is full" },
	{ "{\"error\":{\"code\":503,\"err_code\":10008,\"description\":\"unavailable\"}}",
	  STREAM_UNKNOWN, FAILURE_NO_QUORUM, "has no leader" },
	{ "{\"error\":{\"code\":503}}", STREAM_UNKNOWN, FAILURE_REFUSED, "no reason given" },
	{ "{\"error\":{\"code\":400}}", STREAM_REFUSED, FAILURE_REFUSED, "no reason given" },
	{ "{\"error\":{\"code\":404,\"err_code\":10059,\"description\":\"stream not found\"}}",
	  STREAM_REFUSED, FAILURE_NOT_FOUND, "stream not found" },
	{ "{\"seq\":0}", STREAM_UNKNOWN, FAILURE_NO_QUORUM, "cannot decode the store's answer" },
	{ "what", STREAM_UNKNOWN, FAILURE_NO_QUORUM, "cannot decode the store's answer" },
};

static void test_append(void)
{
	const char *refusal = store_refusal;

	for (size_t i = 0; i < ARRAY_SIZE(answers); i++) {
		begin();
		store_appends = STORE_REFUSES;
		store_refusal = answers[i].answer;
		append(0, 2);
		ok(calls == 0, "not called before the append has returned");
		store_run();
		ok(calls == 1 && outcome == (int)answers[i].outcome && code == answers[i].code &&
			   (answers[i].message
				    ? message && hint && strstr(message, answers[i].message)
				    : !message && at == 7),
		   "%s: %s", answers[i].answer, message ? message : "done");
		end();
	}
	store_refusal = refusal;

	begin();
	append(0, 7);
	ok(fake_requests && streq(fake_requests->expected, "0") &&
		   streq(fake_requests->data, "{\"n\":1}"),
	   "the condition is sent with the data");
	append(12, 7);
	ok(streq(fake_requests->expected, "12"), "as a number");
	append(STREAM_ANY, 7);
	ok(!fake_requests->expected, "or not at all");
	store_run();
	end();

	begin();
	store_appends = STORE_SILENT;
	append(0, 2);
	store_pass(S(5) - 1);
	ok(calls == 0, "an answer is waited for");
	store_pass(1);
	ok(calls == 1 && outcome == STREAM_UNKNOWN && code == FAILURE_NO_QUORUM &&
		   strstr(message, "did not answer in time"),
	   "for 5 s");
	end();

	begin();
	store_appends = STORE_GONE;
	append(0, 2);
	store_run();
	ok(outcome == STREAM_UNKNOWN && code == FAILURE_NO_QUORUM &&
		   strstr(message, "does not answer"),
	   "without responders");
	end();

	begin();
	append(0, 2);
	fake_connection(false);
	ok(outcome == STREAM_UNKNOWN && code == FAILURE_UNREACHABLE &&
		   strstr(message, "local bus is not connected"),
	   "without a bus");
	fake_connection(true);
	end();

	begin();
	append(0, BUS_PAYLOAD_MAX + 1);
	store_pass(1);
	ok(outcome == STREAM_REFUSED && code == FAILURE_TOO_LARGE && strstr(message, "8 MiB"),
	   "too large: certain");
	end();
}

static void test_reading(void)
{
	struct bus_request *request = NULL;

	begin();
	store_put(intent, A, "{\"n\":1}");
	store_put(intent, C, "{\"n\":2}");
	store_put(intent, A, "{\"n\":3}");
	store_put(intent, B, "{\"n\":4}");
	stream_last(&fake_bus, "ployz", "PLOYZ_INTENT", A, S(1), on_entry, NULL, NULL);
	store_run();
	ok(!message && at == 3 && streq(data, "{\"n\":3}") && streq(subject, A),
	   "the last entry of a subject");
	ok(at_usec == intent->entries[2].time_usec, "with its time");
	stream_last(&fake_bus, "ployz", "PLOYZ_INTENT", "ployz.v1.intent.member.*", S(1), on_entry,
		    NULL, NULL);
	store_run();
	ok(at == 4 && streq(subject, B), "of a filter");
	stream_last(&fake_bus, "ployz", "PLOYZ_INTENT", D, S(1), on_entry, NULL, NULL);
	store_run();
	ok(!message && !data && calls == 3, "none is no failure");
	stream_next(&fake_bus, "ployz", "PLOYZ_INTENT", A, 2, S(1), on_entry, NULL, NULL);
	store_run();
	ok(at == 3, "the first from a sequence on");
	stream_next(&fake_bus, "ployz", "PLOYZ_INTENT", A, 3, S(1), on_entry, NULL, NULL);
	store_run();
	ok(at == 3, "that sequence too");
	stream_next(&fake_bus, "ployz", "PLOYZ_INTENT", A, 4, S(1), on_entry, NULL, NULL);
	store_run();
	ok(!message && !data, "or none");
	stream_at(&fake_bus, "ployz", "PLOYZ_INTENT", 2, S(1), on_entry, NULL, NULL);
	store_run();
	ok(at == 2 && streq(subject, C), "the entry at a sequence");
	stream_at(&fake_bus, "ployz", "PLOYZ_INTENT", 9, S(1), on_entry, NULL, NULL);
	store_run();
	ok(!message && !data, "or none");
	stream_last(&fake_bus, "ployz", "NONE", A, S(1), on_entry, NULL, NULL);
	store_run();
	ok(message && code == FAILURE_NOT_FOUND && !data, "a stream that is not there: a failure");
	store_reads = STORE_SILENT;
	stream_last(&fake_bus, "ployz", "PLOYZ_INTENT", A, S(1), on_entry, NULL, &request);
	store_pass(S(1) - 1);
	ok(calls == 9, "an answer is waited for");
	store_pass(1);
	ok(calls == 10 && code == FAILURE_NO_QUORUM, "as long as was said");
	stream_last(&fake_bus, "ployz", "PLOYZ_INTENT", A, S(1), on_entry, NULL, &request);
	bus_request_cancel(request);
	stream_next(&fake_bus, "ployz", "PLOYZ_INTENT", A, 1, S(1), on_entry, NULL, &request);
	bus_request_cancel(request);
	stream_at(&fake_bus, "ployz", "PLOYZ_INTENT", 1, S(1), on_entry, NULL, &request);
	bus_request_cancel(request);
	store_pass(S(2));
	is_int((long long)calls, 10, "one that is cancelled is not called");
	end();

	static const char *const broken[] = {
		"{\"message\":{\"subject\":\"a\",\"seq\":0}}",
		"{\"message\":{\"seq\":3}}",
		"{\"message\":{\"subject\":\"a\",\"seq\":3,\"data\":\"?\"}}",
		"nothing",
	};
	for (size_t i = 0; i < ARRAY_SIZE(broken); i++) {
		const char *refusal = store_refusal;

		begin();
		store_reads = STORE_REFUSES;
		store_refusal = broken[i];
		stream_last(&fake_bus, "ployz", "PLOYZ_INTENT", A, S(1), on_entry, NULL, NULL);
		store_run();
		ok(code == FAILURE_BUG && strstr(message, "cannot decode the store's answer") &&
			   !data,
		   "an answer that cannot be decoded: %s", broken[i]);
		store_refusal = refusal;
		end();
	}
	{
		const char *refusal = store_refusal;

		begin();
		store_reads = STORE_REFUSES;
		store_refusal = "{\"message\":{\"subject\":\"a\",\"seq\":3,\"time\":\"never\"}}";
		stream_last(&fake_bus, "ployz", "PLOYZ_INTENT", A, S(1), on_entry, NULL, NULL);
		store_run();
		ok(!message && streq(data, "") && at == 3 && at_usec == 0,
		   "an entry without data is empty, one without a time has none");
		store_refusal = refusal;
		end();
	}
}

static void test_managing(void)
{
	json_t *config = json_pack("{s:s}", "name", "PLOYZ_INTENT");
	const char *refusal = store_refusal;
	struct bus_request *request = NULL;

	begin();
	stream_manage(&fake_bus, "ployz", STREAM_CREATE, "PLOYZ_INTENT", config, on_done, NULL,
		      NULL);
	answer("{\"error\":{\"err_code\":10052,\"description\":\"no\"}}");
	ok(calls == 1 && code == FAILURE_REFUSED && strstr(message, "no (JetStream error 10052)"),
	   "a refusal is reported");
	stream_manage(&fake_bus, "ployz", STREAM_CREATE, "PLOYZ_INTENT", config, on_done, NULL,
		      NULL);
	while (fake_tick())
		;
	ok(calls == 2 && code == FAILURE_NO_QUORUM && fake_now == S(10),
	   "and a timeout, after 10 s");
	end();
	json_decref(config);

	config = json_pack("{s:s}", "name", "S");
	begin();
	stream_manage(&fake_bus, "m1", STREAM_CREATE, "S", config, on_done, NULL, NULL);
	ok(streq(fake_requests->subject, "$JS.m1.API.STREAM.CREATE.S") &&
		   streq(fake_requests->data, "{\"name\":\"S\"}"),
	   "one request creates a stream");
	answer("{}");
	ok(calls == 1 && !message, "when it is answered");
	stream_manage(&fake_bus, "m1", STREAM_CREATE, "S", config, on_done, NULL, NULL);
	answer("{\"error\":{\"err_code\":10058,\"description\":\"in use\"}}");
	ok(calls == 2 && strstr(message, "in use") && !fake_requests, "and never changes another");
	stream_manage(&fake_bus, "m1", STREAM_UPDATE, "S", config, on_done, NULL, NULL);
	ok(streq(fake_requests->subject, "$JS.m1.API.STREAM.UPDATE.S"), "one updates it");
	answer("what");
	ok(calls == 3 && code == FAILURE_BUG, "an answer that cannot be decoded is a failure");
	stream_manage(&fake_bus, "m1", STREAM_DELETE, "S", NULL, on_done, NULL, &request);
	ok(streq(fake_requests->subject, "$JS.m1.API.STREAM.DELETE.S") && !*fake_requests->data,
	   "one deletes it");
	bus_request_cancel(request);
	stream_manage(&fake_bus, "m1", STREAM_DELETE, "S", NULL, on_done, NULL, NULL);
	while (fake_tick())
		;
	ok(calls == 4 && code == FAILURE_NO_QUORUM && fake_now == S(10), "within 10 s");
	stream_info_subjects(&fake_bus, "ployz", "PLOYZ_INTENT", 7, S(1), on_info, NULL, NULL);
	is(fake_requests->data, "{\"subjects_filter\":\">\",\"offset\":7}",
	   "a description with its subjects");
	store_run();
	ok(calls == 5 && data, "is given as the others are");
	end();
	json_decref(config);

	begin();
	stream_info(&fake_bus, "ployz", "PLOYZ_INTENT", S(1), on_info, NULL, NULL);
	store_run();
	ok(!message && data && strstr(data, "\"last_seq\":0"), "a stream is described");
	stream_info(&fake_bus, "ployz", "NONE", S(1), on_info, NULL, NULL);
	store_run();
	ok(code == FAILURE_NOT_FOUND && !data, "or not there");
	store_infos = STORE_SILENT;
	stream_info(&fake_bus, "ployz", "PLOYZ_INTENT", S(1), on_info, NULL, NULL);
	store_pass(S(1));
	ok(code == FAILURE_NO_QUORUM && !data, "or the store is silent");
	stream_info(&fake_bus, "ployz", "PLOYZ_INTENT", S(1), on_info, NULL, &request);
	bus_request_cancel(request);
	store_infos = STORE_REFUSES;
	store_refusal = "[1]";
	stream_info(&fake_bus, "ployz", "PLOYZ_INTENT", S(1), on_info, NULL, NULL);
	store_run();
	ok(code == FAILURE_BUG && strstr(message, "cannot decode the store's answer"),
	   "or not understood");
	is_int((long long)calls, 4, "each is told once");
	store_refusal = refusal;
	end();
}

static char *server, *error;

static void on_health(const struct failure *failure, const struct server_health *health,
		      _unused_ void *userdata)
{
	keep_failure(failure);
	free(server);
	free(error);
	server = xstrdup(health->name);
	error = xstrdup(health->error);
}

static void test_health(void)
{
	struct bus_request *request = NULL;
	struct failure failure = FAILURE_INIT;
	char *asked;

	begin();
	asked = stream_health_subject("m1");
	is(asked, "$HEALTH.m1", "health is asked of a domain");
	free(asked);
	store_health = "{\"server\":{\"name\":\"store-m1\"},\"data\":{\"status\":\"ok\"}}";
	stream_health(&fake_bus, "ployz", S(1), on_health, NULL, NULL);
	store_run();
	ok(calls == 1 && !message && streq(server, "store-m1") && !error, "a server that is well");
	store_health = "{\"server\":{\"name\":\"store-m1\"},\"data\":{\"status\":\"error\","
		       "\"error\":\"x\"}}";
	stream_health(&fake_bus, "ployz", S(1), on_health, NULL, NULL);
	store_run();
	ok(!message && streq(error, "x"), "one that is not");
	store_health = "{\"server\":{\"name\":\"store-m1\"},\"data\":{\"status\":\"error\","
		       "\"error\":\"failed to be ready for connections after 1ms\"}}";
	stream_health(&fake_bus, "ployz", S(1), on_health, NULL, NULL);
	store_run();
	ok(!message && !error, "one that was only busy is");
	store_health = "{}";
	stream_health(&fake_bus, "ployz", S(1), on_health, NULL, NULL);
	store_run();
	ok(!message && !server && error, "one that does not say why");
	store_health = NULL;
	stream_health(&fake_bus, "ployz", S(1), on_health, NULL, NULL);
	store_run();
	ok(calls == 5 && code == FAILURE_NO_QUORUM && !server && !error, "and one that is silent");
	stream_health(&fake_bus, "ployz", S(1), on_health, NULL, &request);
	bus_request_cancel(request);
	ok(calls == 5, "one that is cancelled is not called");
	free(steal(server));
	free(steal(error));
	ok(stream_disk_full("no space left on device", "store-m7", &failure) &&
		   streq(failure.message,
			 "the store's disk on machine m7 is full: no space left on device"),
	   "a full disk names its machine");
	ok(stream_disk_full("disk quota exceeded", "other", &failure) &&
		   streq(failure.message, "the store's disk is full: disk quota exceeded") &&
		   failure.code == FAILURE_REFUSED && failure.hint,
	   "if it is known");
	ok(!stream_disk_full("something else", "store-m7", NULL), "other errors are none");
	ok(stream_disk_full("no space left on device", NULL, NULL), "no failure is needed");
	failure_clear(&failure);
	end();
}

static void test_buckets(void)
{
	begin();
	store_stream("ployz", "KV_B", 1, 1);
	store_put(store_find("ployz", "KV_B"), "$KV.B.shop", "{\"n\":5}");
	bucket_get(&fake_bus, "B", "shop", S(1), on_entry, NULL, NULL);
	store_run();
	ok(!message && at == 1 && streq(data, "{\"n\":5}"), "a key of a bucket is read");
	is(bucket_key("$KV.B.shop.x"), "shop.x", "the key of a subject");
	is(bucket_key("shop"), "shop", "or what it is");
	is(bucket_key("$KV.B"), "$KV.B", "where it has none");
	end();
}

/* --- what is known of a stream (pure) */

static const struct {
	const char *what;
	struct stream_seen seen, now;
	enum stream_verdict expected;
	const char *message;
} verdicts[] = {
	{ "nothing is known", { 0 }, { (char *)"c", (char *)"s", 3, 9, 9 }, STREAM_FIRST, NULL },
	{ "the same",
	  { (char *)"c", (char *)"s", 3, 9, 8 },
	  { (char *)"c", (char *)"s", 3, 9, 8 },
	  STREAM_SAME,
	  NULL },
	{ "grown",
	  { (char *)"c", (char *)"s", 3, 9, 8 },
	  { (char *)"c", (char *)"s", 3, 10, 9 },
	  STREAM_SAME,
	  NULL },
	{ "another entry at the same sequence",
	  { (char *)"c", (char *)"s", 3, 9, 8 },
	  { (char *)"c", (char *)"s", 3, 9, 9 },
	  STREAM_FOREIGN,
	  "entries of X are missing: entry 9 differs from the one that was seen" },
	{ "its time is not known",
	  { (char *)"c", (char *)"s", 3, 9, 0 },
	  { (char *)"c", (char *)"s", 3, 9, 9 },
	  STREAM_SAME,
	  NULL },
	{ "nor now",
	  { (char *)"c", (char *)"s", 3, 9, 9 },
	  { (char *)"c", (char *)"s", 3, 9, 0 },
	  STREAM_SAME,
	  NULL },
	{ "shorter",
	  { (char *)"c", (char *)"s", 3, 9, 8 },
	  { (char *)"c", (char *)"s", 3, 8, 7 },
	  STREAM_FOREIGN,
	  "entries of X are missing: its last entry is 8, but entry 9 was seen" },
	{ "created again",
	  { (char *)"c", (char *)"s", 3, 9, 8 },
	  { (char *)"d", (char *)"s", 3, 90, 9 },
	  STREAM_FOREIGN,
	  "X has been re-created since it was last read" },
	{ "of another store",
	  { (char *)"c", (char *)"s", 3, 9, 8 },
	  { (char *)"c", (char *)"t", 3, 90, 9 },
	  STREAM_FOREIGN,
	  "has been re-created" },
	{ "of a lower generation",
	  { (char *)"c", (char *)"s", 3, 9, 8 },
	  { (char *)"c", (char *)"s", 2, 90, 9 },
	  STREAM_FOREIGN,
	  "X has store generation 2, but generation 3 was seen" },
	{ "without a generation, where one was seen",
	  { NULL, NULL, 3, 0, 0 },
	  { (char *)"c", NULL, 0, 90, 9 },
	  STREAM_FOREIGN,
	  "generation 0" },
	{ "of a higher generation",
	  { (char *)"c", (char *)"s", 3, 9, 8 },
	  { (char *)"c", (char *)"s", 4, 9, 8 },
	  STREAM_NEWER,
	  NULL },
	{ "of a higher generation and otherwise another one",
	  { (char *)"c", (char *)"s", 3, 9, 8 },
	  { (char *)"d", (char *)"t", 4, 1, 1 },
	  STREAM_NEWER,
	  NULL },
	{ "of a generation, where none was known",
	  { NULL, NULL, 0, 9, 8 },
	  { (char *)"d", (char *)"t", 4, 9, 8 },
	  STREAM_SAME,
	  NULL },
	{ "shorter, where none was known",
	  { NULL, NULL, 0, 9, 8 },
	  { (char *)"d", (char *)"t", 4, 8, 7 },
	  STREAM_FOREIGN,
	  "missing" },
	{ "only the store was known",
	  { NULL, (char *)"s", 0, 0, 0 },
	  { (char *)"c", (char *)"t", 1, 0, 0 },
	  STREAM_FOREIGN,
	  "has been re-created" },
	{ "only the creation was known",
	  { (char *)"c", NULL, 0, 0, 0 },
	  { (char *)"d", (char *)"t", 1, 0, 0 },
	  STREAM_FOREIGN,
	  "has been re-created" },
};

static void test_verdicts(void)
{
	struct stream_seen seen = { 0 }, copy = { 0 };
	json_t *info;

	for (size_t i = 0; i < ARRAY_SIZE(verdicts); i++) {
		struct failure failure = FAILURE_INIT;
		enum stream_verdict verdict =
			stream_seen_compare(&verdicts[i].seen, &verdicts[i].now, "X", &failure);

		ok(verdict == verdicts[i].expected &&
			   (verdicts[i].message
				    ? failure.message &&
					      strstr(failure.message, verdicts[i].message) &&
					      strstr(failure.hint, "ployzctl store accept")
				    : !failure.message),
		   "%s: %s", verdicts[i].what, failure.message ? failure.message : "none");
		failure_clear(&failure);
	}
	info = json_loads(
		"{\"created\":\"c\",\"state\":{\"last_seq\":7,\"last_ts\":\"2025-11-24T16:"
		"00:00.000001999Z\"},\"config\":{\"metadata\":{\"ployz.generation\":\"1\","
		"\"ployz.store\":\"s\"}}}",
		0, NULL);
	stream_seen_parse(info, &seen);
	ok(streq(seen.created, "c") && streq(seen.store, "s") && seen.generation == 1 &&
		   seen.sequence == 7 && seen.time_usec == 1764000000000001ull,
	   "what a stream's description says");
	stream_seen_copy(&copy, &seen);
	stream_seen_copy(&copy, &seen);
	ok(streq(copy.created, "c") && copy.created != seen.created && streq(copy.store, "s") &&
		   copy.store != seen.store && copy.time_usec == seen.time_usec,
	   "is copied whole");
	stream_seen_clear(&copy);
	stream_seen_clear(&seen);
	ok(!seen.created && !seen.store && !seen.generation && !seen.sequence, "and cleared");
	json_object_set_new(json_object_get(json_object_get(info, "config"), "metadata"),
			    "ployz.generation", json_string("5"));
	stream_seen_parse(info, &seen);
	ok(seen.generation == 5 && !seen.created,
	   "after generation 1 its creation time is ignored");
	stream_seen_clear(&seen);
	json_decref(info);
	info = json_loads("{\"state\":{\"last_seq\":0,\"last_ts\":\"2025-11-24T16:00:00Z\"}}", 0,
			  NULL);
	stream_seen_parse(info, &seen);
	ok(!seen.created && !seen.store && !seen.generation && !seen.sequence && !seen.time_usec,
	   "an empty stream has no last entry");
	json_decref(info);
	info = json_loads("{\"state\":{\"last_seq\":-3,\"last_ts\":\"x\"}}", 0, NULL);
	stream_seen_parse(info, &seen);
	ok(!seen.sequence && !seen.time_usec, "nor one whose numbers are none");
	json_decref(info);
	info = json_loads("{\"state\":{\"last_seq\":3,\"last_ts\":\"x\"}}", 0, NULL);
	stream_seen_parse(info, &seen);
	ok(seen.sequence == 3 && !seen.time_usec, "a time that is none is not known");
	json_decref(info);
}

/* --- the configuration of a consumer (pure) */

static const char *const one_filter[] = { A, NULL }, *const two_filters[] = { A, B, NULL };

/* The first row has the settings that all consumers share; the others have only the differences. */
static const struct {
	struct stream_consumer consumer;
	const char *config;
} consumers[] = {
	{ { .start = 0 },
	  "{\"ack_policy\":\"none\",\"deliver_policy\":\"all\",\"deliver_subject\":\"i\","
	  "\"direct\":true,\"flow_control\":true,\"idle_heartbeat\":7000000,"
	  "\"inactive_threshold\":60000000000,"
	  "\"max_deliver\":1,\"mem_storage\":true,\"name\":\"n\",\"num_replicas\":1,"
	  "\"replay_policy\":\"instant\"}" },
	{ { .start = 1, .last_per_subject = true },
	  "{\"deliver_policy\":\"by_start_sequence\",\"filter_subject\":\"_R_.>\",\"opt_start_"
	  "seq\":"
	  "1}" },
	{ { .last_per_subject = true },
	  "{\"deliver_policy\":\"last_per_subject\",\"filter_subject\":\"_R_.>\"}" },
	{ { .headers_only = true }, "{\"headers_only\":true}" },
	{ { .filters = (char **)one_filter }, "{\"filter_subject\":\"_R_." A "\"}" },
	{ { .filters = (char **)two_filters },
	  "{\"filter_subjects\":[\"_R_." A "\",\"_R_." B "\"]}" },
};

static void test_consumers(void)
{
	json_t *common = NULL, *value;
	const char *key;
	void *next;

	for (size_t i = 0; i < ARRAY_SIZE(consumers); i++) {
		struct stream_consumer consumer = consumers[i].consumer;
		json_t *config;
		char *text;

		consumer.name = "n";
		consumer.inbox = "i";
		consumer.heartbeat_usec = 7000;
		config = stream_consumer_config(&consumer);
		json_object_foreach_safe(config, next, key,
					 value) if (json_equal(value, json_object_get(common, key)))
			json_object_del(config, key);
		text = json_dumps(config, JSON_SORT_KEYS | JSON_COMPACT);
		is(text, consumers[i].config, i ? "another consumer" : "a consumer");
		free(text);
		if (common)
			json_decref(config);
		else
			common = config;
	}
	json_decref(common);
}

int main(void)
{
	blocks_begin();
	fake_published = store_published;
	test_append();
	test_reading();
	test_managing();
	test_health();
	test_buckets();
	test_verdicts();
	test_consumers();
	return tap_done();
}
