/* Tests how HAProxy's counters and log lines become histories and failed requests. */
#include "routed/traffic.h"
#include "tests/tap.h"

#define OWNER "shop/web/http"
#define SECOND_USEC 1000000ULL

static struct table_backend backend;
static struct table_route route;
static const struct table table = {
	.backends = &backend, .n_backends = 1, .routes = &route, .n_routes = 1
};
static struct map records;
static struct counters counters;
static uint64_t now_usec;
static int instance_good; /* the responses of instance `i` */

static void reset(void)
{
	backend = (struct table_backend){ .owner = (char *)OWNER, .slot = 1 };
	route = (struct table_route){ .ns = (char *)"shop",
				      .service = (char *)"web",
				      .owner = (char *)OWNER };
	records_clear(&records);
	counters_clear(&counters);
	counters.read_usec = now_usec = 1000 * SECOND_USEC;
	records_settle(&records, &table, NULL, now_usec);
}

struct counts {
	int good, left, bad, average_ms, slowest_ms;
};

/* Lets one sample pass, after which HAProxy has these counts. */
static void sample(struct counts counts)
{
	const int columns[] = { [40] = counts.good,
				[42] = counts.left,
				[43] = counts.bad,
				[60] = counts.average_ms,
				[92] = counts.slowest_ms };
	_cleanup_(strbuf_clear) struct strbuf reply = STRBUF_INIT;

	strbuf_puts(&reply, "# pxname,svname\np1,i:near");
	for (size_t i = 2; i < ARRAY_SIZE(columns); i++)
		strbuf_printf(&reply, ",%d", i == 40 ? instance_good : 0);
	strbuf_puts(&reply, "\np1,BACKEND");
	for (size_t i = 2; i < ARRAY_SIZE(columns); i++)
		strbuf_printf(&reply, ",%d", columns[i]);
	strbuf_puts(&reply, "\n");
	now_usec += SAMPLE_USEC;
	counters_take(&counters, reply.text, &table, &records, now_usec);
}

static void log_request(const char *fields, const char *texts)
{
	_cleanup_free_ char *line = xasprintf(
		"access namespace=shop service=web instance=%s method=GET %s\n", fields, texts);

	failures_take(&records, &table, line, now_usec, now_usec);
}

/* `expected` has AGE:REQUESTS/ERRORS/MILLISECONDS for each step. */
static void has_steps(int64_t history_ms, int64_t step_ms, const char *expected, const char *name)
{
	const struct history *history = records_history(&records, backend.owner);
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	struct port_traffic port = { 0 };

	if (history)
		history_steps(history, now_usec, history_ms, step_ms, &port);
	for (size_t i = 0; i < port.n_steps; i++)
		strbuf_printf(&text, "%s%lld:%lld/%lld/%lld", i ? " " : "",
			      (long long)port.steps[i].age_ms, (long long)port.steps[i].requests,
			      (long long)port.steps[i].errors, (long long)port.steps[i].total_ms);
	is(text.text ? text.text : "", expected, name);
	free(port.steps);
}

static void test_history(void)
{
	reset();
	sample((struct counts){ .bad = 1 });
	sample((struct counts){ .good = 2, .bad = 1 });
	sample((struct counts){ .good = 6, .bad = 1 });
	has_steps(60000, 10000, "0:4/0/0 10000:3/1/0", "samples are summed in steps");
	has_steps(14000, 14000, "0:6/0/0", "a sample that began earlier is left out");
	now_usec += 280 * SECOND_USEC;
	ok(history_has_recent_errors(records_history(&records, OWNER), now_usec, 10),
	   "an error is recent for 5 minutes");
	ok(!history_has_recent_errors(records_history(&records, OWNER), now_usec, 20),
	   "but not below the limit");
	now_usec += 10 * SECOND_USEC;
	ok(!history_has_recent_errors(records_history(&records, OWNER), now_usec, 10),
	   "and no longer");
	now_usec += 700 * SECOND_USEC;
	has_steps(TRAFFIC_HISTORY_MS, 5000, "", "expired samples do not return");

	reset();
	sample((struct counts){ .bad = 1 });
	backend.owner = (char *)"shop/api/http";
	sample((struct counts){ .bad = 9 });
	sample((struct counts){ .good = 1, .bad = 9 });
	has_steps(60000, 60000, "0:1/0/0", "a reassigned backend passes on no errors");
}

static void test_times(void)
{
	static const struct {
		const char *name;
		struct counts before, after;
		const char *expected;
	} rows[] = {
		{ "a steady time", { 5000, 0, 0, 20, 30 }, { 5010, 0, 0, 20, 30 }, "0:10/0/200" },
		{ "one slow request", { 5000, 0, 0, 5, 9 }, { 5001, 0, 0, 5, 400 }, "0:1/0/400" },
		{ "a rise to 1 s", { 5000, 0, 0, 5, 9 }, { 5010, 0, 0, 24, 1000 }, "0:10/0/9347" },
		{ "a fall to 5 ms", { 5000, 0, 0, 900, 999 }, { 5010, 0, 0, 882, 5 }, "0:10/0/50" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		reset();
		sample(rows[i].before);
		sample(rows[i].after);
		has_steps(6000, 6000, rows[i].expected, rows[i].name);
	}
}

#define TEXTS "host=\"a\" path=\"/\""
#define LEFT "i end=CH backend=p1 ms=4000 status=400"
#define FAILED "i end=-- backend=p1 ms=1 status=500"
#define LOCAL "<NOSRV> end=LR backend=gateway ms=0 status=503"

static void test_logged_errors(void)
{
	struct setting secret = { 0 };

	reset();
	log_request(LEFT, TEXTS);
	sample((struct counts){ .good = 1, .left = 1 });
	log_request(LEFT, TEXTS);
	sample((struct counts){ .good = 1, .left = 2 });
	has_steps(60000, 60000, "0:3/0/0", "a long poll is no error while others are answered");
	log_request(LEFT, TEXTS);
	sample((struct counts){ .good = 1, .left = 3 });
	has_steps(60000, 60000, "0:4/1/4000", "it is one if nobody is answered");

	reset();
	route.options.auth = &secret;
	route.lacks = (char *)LACK_PASSWORDS;
	log_request(LOCAL, TEXTS);
	route.paused = true;
	log_request(LOCAL, TEXTS);
	route.options.auth = NULL;
	has_steps(60000, 60000, "0:1/1/0", "missing passwords are an error, except in a pause");
}

/* Each sample has 20 requests. After `good` samples, the clients of `left` of them leave instance
 * `i`, which answers `answered` others, for five minutes. */
static void test_leaving(void)
{
	static const struct {
		const char *name;
		int good, left, answered;
		int usual_percent;
		bool suspect;
	} rows[] = {
		{ "long polls from the start", 0, 5, 10, 25, false },
		{ "pages that hang from the start, beside assets", 0, 12, 8, 29, true },
		{ "a later rise", 4, 10, 0, 6, true },
		{ "a site that hangs from the start", 0, 19, 1, 0, true },
	};
	struct table_server servers[2] = {
		{ .instance = (char *)"i", .address = (char *)"a", .state = SERVER_READY }
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct port_traffic port = { 0 };
		struct counts counts = { 0 };

		reset();
		backend.servers = servers;
		backend.n_servers = ARRAY_SIZE(servers);
		for (int at = -rows[i].good; at < 60; at++) {
			const int left = at < 0 ? 0 : rows[i].left;

			for (int j = 0; j < left; j++)
				log_request(LEFT, TEXTS);
			counts.left += left;
			counts.good += 20 - left;
			instance_good += rows[i].answered;
			sample(counts);
		}
		history_steps(records_history(&records, OWNER), now_usec, 6000, 6000, &port);
		is_int(port.usual_permille / 10, rows[i].usual_percent, rows[i].name);
		is_int(port.steps[0].interrupted, rows[i].left, "its interrupted requests");
		is_int(records_suspect(&records, &backend, 0, now_usec) != NULL, rows[i].suspect,
		       "whether the instance is suspected");
		free(port.steps);
	}
	ok(records_follow_replicas(&records, now_usec), "the servers' counters are then read");
	ok(!records_follow_replicas(&records, now_usec + 300 * SECOND_USEC), "for five minutes");
	backend.servers = NULL;
}

static struct failed_requests *list_failures(struct failures_request request)
{
	struct failed_requests *list = codec_new(&failed_requests_schema);

	failures_list(map_get(&records, "shop"), &request, list);
	return list;
}

static void test_lines(void)
{
	static const struct {
		const char *name, *fields, *texts, *expected;
	} rows[] = {
		{ "a retry that succeeds", "i end=-- backend=p1 ms=3000 status=200", TEXTS, NULL },
		{ "a closed WebSocket", "i end=SD backend=p1 ms=9000 status=101", TEXTS, NULL },
		{ "a response that is cut off", "i end=SD backend=p1 ms=9 status=200", TEXTS,
		  "200 a /" },
		{ "a missing field", "i end=-- ms=1 status=500", TEXTS, NULL },
		{ "fields in the host", FAILED, "host=\"a\\\" path=\\\"\\n\" path=\"/\\]\"",
		  "500 a\" path=\"\\n /]" },
		{ "a truncated line", FAILED, "host=\"a\xff\\", "500 a\xef\xbf\xbd\\ -" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(failed_requests_freep) struct failed_requests *list = NULL;
		_cleanup_free_ char *text = NULL;

		reset();
		log_request(rows[i].fields, rows[i].texts);
		list = list_failures((struct failures_request){ 0 });
		if (list->n_requests)
			text = xasprintf("%lld %s %s", (long long)list->requests->status,
					 list->requests->host, list->requests->path);
		is(text, rows[i].expected, rows[i].name);
	}
}

static void test_ring(void)
{
	_cleanup_(failed_requests_freep) struct failed_requests *newest = NULL, *other = NULL;

	reset();
	for (now_usec = 1; now_usec <= FAILURES_MAX + 7; now_usec++)
		log_request(FAILED, TEXTS);
	newest = list_failures((struct failures_request){ .after_usec = FAILURES_MAX + 5 });
	is_int(newest->dropped, 7, "overwritten requests are counted");
	is_int(newest->since_usec, 8, "the record begins with the oldest that is kept");
	is_int((long long)newest->n_requests, 2, "requests are selected by time");
	other = list_failures((struct failures_request){ .service = (char *)"api" });
	is_int((long long)other->n_requests, 0, "and by service");
}

static void log_slow(int response_ms, const char *path, int number)
{
	_cleanup_free_ char *fields = xasprintf("i end=-- backend=p1 ms=%d status=200 queue_ms=0 "
						"connect_ms=1 response_ms=%d id=1-2",
						response_ms + 1, response_ms);
	_cleanup_free_ char *texts =
		xasprintf("host=\"a\" client_id=\"-\" path=\"%s%d\"", path, number);

	now_usec++;
	log_request(fields, texts);
}

static void test_slow(void)
{
	_cleanup_(failed_requests_freep) struct failed_requests *list = NULL, *failed = NULL;

	reset();
	log_slow(999, "/fast", 0);
	log_slow(1000, "/api/report/", 0);
	log_slow(25000, "/export/", 0);
	now_usec++;
	log_request(FAILED, TEXTS);
	for (int i = 0; i < 10 * SLOW_MAX; i++)
		log_slow(25000 + i, "/api/poll/", i);
	list = list_failures((struct failures_request){ .slow = true });
	failed = list_failures((struct failures_request){ 0 });
	is_int((long long)list->n_requests, SLOW_MAX + 1, "the slow requests are bounded");
	is_int(list->slow_dropped, 9 * SLOW_MAX + 2, "  and the others counted");
	is(list->requests[0].path, "/api/report/0",
	   "long polls displace no request with another time");
	is(list->requests[0].id, "1-2", "  which has its id");
	is(list->requests[1].path, "/export/0", "nor one with another path");
	is(list->requests[SLOW_MAX].path, "/api/poll/999", "  but older long polls");
	is_int((long long)failed->n_requests, 1, "the failures stay, and can be listed alone");
}

int main(void)
{
	test_history();
	test_times();
	test_logged_errors();
	test_leaving();
	test_lines();
	test_ring();
	test_slow();
	records_clear(&records);
	counters_clear(&counters);
	return tap_done();
}
