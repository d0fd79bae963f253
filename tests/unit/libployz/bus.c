/* Tests endpoints and requests: a daemon's answers to valid and invalid requests, and a client's
 * handling of the answers. */
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/log.h"
#include "lib/base/str.h"
#include "lib/model/namespace/agent.h"
#include "lib/model/namespace/deploy.h"
#include "lib/model/namespace/lease.h"
#include "tests/unit/fuzz/fake/bus.h"
#include "tests/unit/fuzz/fake/log.h"
#include "tests/lib/blocks.h"
#include "tests/lib/greet.h"
#include "tests/tap.h"

#define OWN "ployz.v1.m1.leased."
#define ALL "ployz.v1.all.leased."

static struct bus_call *call;
static size_t calls;
static char *asked; /* the namespace of the last request */

static void on_show(struct bus_call *c, void *request, void *userdata)
{
	const struct lease_ref *ref = request;

	HOLDS(userdata == &calls && request == bus_call_request(c));
	calls++;
	free(asked);
	asked = xstrdup(ref->ns);
	call = c;
}

static void on_list(struct bus_call *c, _unused_ void *request, _unused_ void *userdata)
{
	calls++;
	call = c;
}

static const struct bus_endpoint endpoints[] = {
	{ SUBJECT_LEASE_SHOW, on_show },
	{ SUBJECT_LEASE_LIST, on_list },
};

static json_t *status(void *userdata)
{
	HOLDS(userdata == &calls);
	return json_pack("{s:s}", "state", "good");
}

static long blocks;
static bool warm; /* triggers the one-time allocations of libraries */

static void begin(bus_status_fn fn)
{
	blocks = blocks_live;
	calls = 0;
	call = NULL;
	ok(bus_serve(&fake_bus, "leased", "m1", endpoints, ARRAY_SIZE(endpoints), fn, &calls) == 0,
	   "endpoints are served");
}

static void end(void)
{
	bus_services_free(&fake_bus);
	while (fake_subscriptions)
		bus_subscription_free(fake_subscriptions);
	free(steal(asked));
	fake_bus_end();
	fake_loop_end();
	HOLDS(blocks_live == blocks || !warm);
}

static struct bus_subscription *listener(const char *subject)
{
	struct bus_subscription *sub = fake_subscriptions;

	while (sub && !streq(sub->subject, subject))
		sub = sub->next;
	return sub;
}

static void ask(const char *pattern, const char *subject, const char *reply, const char *text)
{
	HOLDS(listener(pattern));
	fake_last_clear();
	fake_deliver(listener(pattern), subject, reply, NULL, text, strlen(text));
}

static void ask_own(const char *verb, const char *text)
{
	_cleanup_free_ char *subject = xasprintf(OWN "%s", verb);

	ask(OWN ">", subject, "_INBOX.y.1", text);
}

/* Returns the text at a path of the last message, such as `ok/state`, or NULL if it is absent. */
static char *got(const char *where)
{
	_cleanup_json_ json_t *json = fake_last.data ? json_loads(fake_last.data, 0, NULL) : NULL;
	_cleanup_(strv_freep) char **words = strv_split(where, "/");
	const json_t *at = json;

	for (char **word = words; word && *word; word++)
		at = json_is_array(at) ? json_array_get(at, strtoul(*word, NULL, 10))
				       : json_object_get(at, *word);
	return json_is_string(at)    ? xstrdup(json_string_value(at))
	       : json_is_integer(at) ? xasprintf("%lld", (long long)json_integer_value(at))
	       : json_is_object(at)  ? xasprintf("{%zu}", json_object_size(at))
	       : json_is_array(at)   ? xasprintf("[%zu]", json_array_size(at))
				     : NULL;
}

static void is_at(const char *where, const char *expected, const char *name)
{
	_cleanup_free_ char *text = got(where);

	is(text, expected, name);
}

static void has_at(const char *where, const char *part, const char *name)
{
	_cleanup_free_ char *text = got(where);

	if (!ok(text && strstr(text, part), "%s", name))
		printf("# got: %s\n", text ? text : "nothing");
}

static void test_requests(void)
{
	struct lease_view view = { .lease = { .ns = (char *)"shop", .epoch = 7 }, .revision = 12 };
	struct failure failure = FAILURE_INIT;

	begin(status);
	ok(listener(OWN ">") && listener(ALL ">") && listener("$SRV.>"), "on three subjects");
	ask_own("lease.show", "{\"namespace\":\"shop\"}");
	ok(calls == 1 && call && streq(asked, "shop") && !fake_last.data,
	   "a request reaches its handler, decoded; the answer may come later");
	bus_call_ok(call, &view);
	is(fake_last.subject, "_INBOX.y.1", "the answer goes to the reply subject");
	is_at("ok/lease/epoch", "7", "encoded");
	is_at("error", NULL, "it is no error");
	ok(!fake_last.keys[0], "and has no headers");

	ask(ALL ">", ALL "lease.show", "_INBOX.y.2", "{\"namespace\":\"shop\"}");
	bus_call_ok(call, NULL);
	ok(calls == 2 && streq(fake_last.data, "{\"ok\":{}}"), "one to all machines too");

	ask_own("lease.list", "");
	ok(calls == 3, "one without data is an empty object");
	failure_set(&failure, FAILURE_STALE, "read it again", "it was changed");
	failure_prefix(&failure, "a.b");
	bus_call_fail(call, &failure);
	failure_clear(&failure);
	is(fake_last.data,
	   "{\"error\":{\"code\":\"STALE\",\"message\":\"it was changed\",\"hint\":\"read it "
	   "again\",\"path\":\"a.b\"}}",
	   "a failure is encoded");
	ok(streq(fake_last.keys[0], "Nats-Service-Error") &&
		   streq(fake_last.values[0], "it was changed") &&
		   streq(fake_last.keys[1], "Nats-Service-Error-Code") &&
		   streq(fake_last.values[1], "5"),
	   "and counts as an error of the Services protocol");

	ask_own("lease.list", "{}");
	bus_call_fail(call,
		      &(struct failure){ .code = FAILURE_BUG, .message = (char *)"two\nlines 2" });
	ok(streq(fake_last.data, "{\"error\":{\"code\":\"BUG\",\"message\":\"two\\nlines 2\"}}") &&
		   !fake_last.keys[0],
	   "a message of two lines is in the body only, without a hint");
	ask_own("lease.list", "{}");
	bus_call_failf(call, FAILURE_BUG, NULL, "cut \xe2\x82");
	is_at("error/message", "cut \xef\xbf\xbd\xef\xbf\xbd", "what is no UTF-8 is repaired");

	ask_own("lease.list", "{}");
	bus_call_drop(call);
	ok(!fake_last.data, "a dropped call is not answered");
	end();
}

/* The requests that a signed-in daemon accepts. */
static void test_replies(void)
{
	static const struct {
		const char *verb, *reply;
		bool taken;
	} rows[] = {
		{ "lease.list", "_INBOX.operator.m2.c.r", true },
		{ "lease.list", "_INBOX.dnsd.m2.c.r", false },
		{ "lease.list", "_INBOX.c.r", false },
		{ "lease.list", "$JS.ACK.PLOYZ_INTENT.c.1.7.1.1764000000000000000.0", false },
		{ "lease.list", "ployz.v1.m1.agentd.start", false },
		{ "lease.list", NULL, false },
		{ "status", "_INBOX.operator.m2.c.r", true },
		{ "status", "_INBOX.leased.m2.c.r", false },
		{ "what", "_INBOX.leased.m2.c.r", false },
	};

	size_t warnings;

	begin(status);
	warnings = fake_log_warnings;
	fake_bus.user = (char *)"leased";
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *subject = xasprintf(OWN "%s", rows[i].verb);

		call = NULL;
		ask(OWN ">", subject, rows[i].reply, "{}");
		if (call)
			bus_call_ok(call, NULL);
		ok((fake_last.data != NULL) == rows[i].taken, "%s with reply subject %s: %s",
		   rows[i].verb, rows[i].reply ? rows[i].reply : "(none)",
		   rows[i].taken ? "answered" : "dropped");
	}
	ask(OWN ">", "ployz.v1.facts.m1", "$JS.ACK.PLOYZ_FACTS.c.1.7.1.1764000000000000000.0",
	    "{}");
	ask(OWN ">", "a", NULL, "");
	ask(OWN ">", "a", "_INBOX.operator.m2.c.r", "");
	ok(!fake_last.data,
	   "an entry that a consumer delivers, with the entry's subject, is dropped");
	ok(strstr(fake_log_line, "cannot accept a message on " OWN "lease.list: its reply subject "
				 "'_INBOX.dnsd.m2.c.r' is not an inbox of operator"),
	   "the first is logged, and the others are counted");
	is_int((long long)(fake_log_warnings - warnings), 1, "in one line");
	fake_bus.user = NULL;
	end();
}

/* The log names the refused user and request. */
static void test_logged(void)
{
	static const struct {
		const char *operator_, *line;
		enum failure_code code;
	} rows[] = {
		{ "ada", "refused lease.list from operator ada: a.b: not yours", FAILURE_REFUSED },
		{ NULL, "refused lease.list from user operator on machine m2: a.b: not yours",
		  FAILURE_INVALID },
		{ "ada", "", FAILURE_STALE },
	};

	begin(status);
	fake_bus.user = (char *)"leased";
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct failure failure = FAILURE_INIT;

		fake_log_line[0] = '\0';
		ask(OWN ">", OWN "lease.list", "_INBOX.operator.m2.c.r", "{}");
		if (rows[i].operator_)
			bus_call_signer(call)->operator_ = xstrdup(rows[i].operator_);
		failure_set(&failure, rows[i].code, NULL, "not yours");
		failure_prefix(&failure, "a.b");
		bus_call_fail(call, &failure);
		failure_clear(&failure);
		is(fake_log_line, rows[i].line, failure_code_names[rows[i].code]);
	}
	ask(OWN ">", OWN "lease.show", "_INBOX.operator.m2.c.r", "{}");
	ok(strstr(fake_log_line,
		  "refused lease.show from user operator on machine m2: cannot decode"),
	   "so is what cannot be decoded");
	fake_bus.user = NULL;
	end();
}

static void test_answered(void)
{
	long before;
	char *large;

	begin(status);
	before = blocks_live;
	for (int i = 0; i < 20; i++) {
		ask_own("lease.list", "{}");
		bus_call_ok(call, NULL);
	}
	fake_last_clear();
	ok(blocks_live - before < 10, "an answered call is freed");
	is_int((long long)fake_log_warnings, 0, "and not logged");
	large = xmalloc(BUS_PAYLOAD_MAX + 1);
	memset(large, 'x', BUS_PAYLOAD_MAX);
	large[BUS_PAYLOAD_MAX] = '\0';
	ask_own("lease.list", "{}");
	bus_call_failf(call, FAILURE_BUG, NULL, "%s", large);
	ok(fake_last.data && strstr(fake_last.data, "\"TOO_LARGE\"") &&
		   strstr(fake_log_line, "the limit is"),
	   "one that is too large becomes an error, which is logged");
	free(large);
	end();
}

static void test_refused(void)
{
	begin(status);
	ask_own("lease.show", "{}");
	ok(calls == 0, "a request that does not fit its schema");
	is_at("error/code", "INVALID", "is refused");
	has_at("error/message", "lease.show: namespace is missing", "with the field");
	ask_own("lease.show", "nonsense");
	has_at("error/message", "cannot decode request lease.show: the request", "or as a whole");
	ask_own("lease.show", "{\"namespace\":\"No\"}");
	has_at("error/hint", "use 1 to 63 lowercase letters", "the hint is that of the field");
	ask_own("lease.what", "{}");
	is_at("error/code", "INVALID", "an unknown one too");
	has_at("error/message",
	       "'lease.what': leased has no such verb (valid verbs: lease.show, lease.list, "
	       "status)",
	       "with those that exist");
	ok(calls == 0 && streq(fake_last.values[1], "2"), "and calls nothing");
	end();
}

/* Every request is answered regardless of its contents, because a client would otherwise wait for
 * its timeout. */
static void test_oversized(void)
{
	static const char *const fields[] = { "namespace", "operator", "why" };
	size_t most = BUS_PAYLOAD_MAX - 100, size = 500000;
	_cleanup_free_ char *long_ = xcalloc(1, most + 1);
	char *request;
	struct lease_view view = { .lease = { .ns = long_ } };

	begin(status);
	memset(long_, 'a', size);
	for (size_t i = 0; i < ARRAY_SIZE(fields); i++) {
		_cleanup_free_ char *text = xasprintf("{\"%s\":\"%s\",\"%s\":\"%s\"}", fields[i],
						      long_, i ? "namespace" : "why", "x");
		_cleanup_free_ char *part =
			xasprintf("%s is %zu bytes long, but the limit", fields[i], size);

		ask_own("lease.show", text);
		is_at("error/code", "INVALID", fields[i]);
		has_at("error/message", part, "that is too long is refused with its limit");
	}
	memset(long_, 'a', most);
	request = xasprintf("{\"namespace\":\"shop\",\"other\":\"%s\"}", long_);
	ask_own("lease.show", request);
	free(request);
	is_at("error/code", "TOO_LARGE", "a request of 8 MB is refused");
	has_at("error/message", "the request is larger than 524288 bytes", "before it is decoded");
	ok(calls == 0, "and no handler is called");
	ask_own("lease.show", "{\"namespace\":\"shop\"}");
	memset(long_, '"', most);
	bus_call_ok(call, &view);
	is_at("error/code", "TOO_LARGE", "an answer over the bus limit is replaced by an error");
	has_at("error/message", "cannot answer request lease.show: the answer is ", "that says so");
	end();
}

static void test_status(void)
{
	begin(status);
	ask_own("status", "");
	ok(str_starts(fake_last.data, "{\"ok\":{\"state\":\"good\",\"features\":["),
	   "every daemon has a status");
	end();
	begin(NULL);
	ask_own("status", "");
	ok(str_starts(fake_last.data, "{\"ok\":{\"features\":[\"secret-seal\""),
	   "which has at least the features");
	end();
}

static void services(const char *subject, const char *reply)
{
	ask("$SRV.>", subject, reply, "");
}

static void test_services(void)
{
	char *id, *named, *other;

	begin(status);
	services("$SRV.PING", "_INBOX.y.1");
	is(fake_last.subject, "_INBOX.y.1", "the Services protocol is answered");
	is_at("type", "io.nats.micro.v1.ping_response", "PING");
	is_at("name", "leased", "with the daemon's name");
	is_at("version", PLOYZ_VERSION, "its version");
	is_at("metadata/machine", "m1", "its machine");
	is_at("endpoints", NULL, "without endpoints");
	id = got("id");
	ok(id && *id, "an id");
	services("$SRV.INFO.leased", "_INBOX.y.1");
	is_at("type", "io.nats.micro.v1.info_response", "INFO");
	is_at("description", "ployz", "a description");
	is_at("endpoints", "[2]", "the endpoints");
	is_at("endpoints/0/name", "lease.show", "each with its name");
	is_at("endpoints/0/subject", OWN "lease.show", "subject");
	is_at("endpoints/0/queue_group", "", "no queue group");
	is_at("endpoints/0/metadata/description", "one namespace's lease", "and description");
	is_at("endpoints/0/num_requests", NULL, "and no counts");

	ask_own("lease.show", "{\"namespace\":\"shop\"}");
	fake_now += 7;
	bus_call_ok(call, NULL);
	ask_own("lease.show", "{\"namespace\":\"shop\"}");
	fake_now += 3;
	bus_call_failf(call, FAILURE_STALE, NULL, "no");
	services("$SRV.STATS.leased", "_INBOX.y.1");
	is_at("type", "io.nats.micro.v1.stats_response", "STATS");
	has_at("started", "2025-", "since when");
	is_at("endpoints/0/num_requests", "2", "requests");
	is_at("endpoints/0/num_errors", "1", "errors");
	is_at("endpoints/0/last_error", "no", "the last one");
	is_at("endpoints/0/processing_time", "10000", "time, ns");
	is_at("endpoints/0/average_processing_time", "5000", "and its average");
	is_at("endpoints/0/metadata", NULL, "no description then");
	is_at("endpoints/1/num_requests", "0", "of one without requests");
	is_at("endpoints/1/last_error", "", "no error");
	is_at("endpoints/1/average_processing_time", "0", "no time");

	named = xasprintf("$SRV.PING.leased.%s", id);
	services(named, "_INBOX.y.1");
	ok(fake_last.data, "by name and id");
	other = xasprintf("$SRV.PING.leased.%s.x", id);
	static const char *const ignored[] = { "$SRV.PING.routed", "$SRV.PING.leased.other",
					       "$SRV.WHAT", "$SRV" };
	for (size_t i = 0; i < ARRAY_SIZE(ignored); i++) {
		services(ignored[i], "_INBOX.y.1");
		ok(!fake_last.data, "%s is not answered", ignored[i]);
	}
	services(other, "_INBOX.y.1");
	ok(!fake_last.data, "nor what is longer");
	services("$SRV.PING", NULL);
	ok(!fake_last.data, "nor one without a reply subject");
	free(id);
	free(named);
	free(other);
	end();
}

static void test_open_calls(void)
{
	struct bus_call *first, *second;

	begin(status);
	ask_own("lease.show", "{\"namespace\":\"a\"}");
	first = call;
	ask_own("lease.show", "{\"namespace\":\"b\"}");
	second = call;
	ask_own("lease.show", "{\"namespace\":\"c\"}");
	bus_call_ok(second, NULL);
	bus_call_ok(first, NULL);
	end();
	ok(true, "calls that are open are freed with their bus");

	fake_deaf = true;
	blocks = blocks_live;
	ok(bus_serve(&fake_bus, "leased", "m1", endpoints, 1, status, &calls) == -ENOTCONN,
	   "without a subscription nothing is served");
	fake_deaf = false;
	end();

	begin(status);
	fake_connection(false);
	ask_own("status", "");
	ok(!fake_last.data, "without a bus nothing is answered");
	fake_connection(true);
	end();
}

/* --- requests to others */

static size_t answers;
static char *message, *hint, *path;
static int code;
static int64_t epoch;

static void on_answer(const struct failure *failure, void *answer, _unused_ void *userdata)
{
	const struct lease_view *view = answer;

	HOLDS(!failure == (answer != NULL));
	answers++;
	free(message);
	free(hint);
	message = failure ? xstrdup(failure->message) : NULL;
	hint = failure ? xstrdup(failure->hint) : NULL;
	free(path);
	path = failure ? xstrdup(failure->path) : NULL;
	code = failure ? failure->code : FAILURE_NONE;
	epoch = view ? view->lease.epoch : -1;
}

static void show(const char *machine)
{
	const struct lease_ref ref = { .ns = (char *)"shop" };

	bus_ask(&fake_bus, SUBJECT_LEASE_SHOW, machine, &ref, 2000000, on_answer, NULL, NULL);
}

static const struct {
	int error;
	const char *answer;
	int code;
	const char *message, *hint; /* parts */
} replies[] = {
	{ 0, "{\"ok\":{\"lease\":{\"namespace\":\"shop\",\"state\":\"held\",\"epoch\":7}}}",
	  FAILURE_NONE, NULL, NULL },
	{ 0, "{\"error\":{\"code\":\"LEASE_HELD\",\"message\":\"m\",\"hint\":\"h\"}}",
	  FAILURE_LEASE_HELD, "m", "h" },
	{ 0, "{\"error\":{\"code\":\"NOT_FOUND\"}}", FAILURE_NOT_FOUND, "without a reason", NULL },
	{ 0, "{\"error\":{\"code\":\"WHAT\",\"message\":\"m\"}}", FAILURE_BUG, "m", NULL },
	{ 0, "{\"error\":{}}", FAILURE_BUG, "without a reason", NULL },
	{ 0, "{\"ok\":{\"lease\":{}}}", FAILURE_BUG, "lease.namespace is missing",
	  "the same version" },
	{ 0, "{}", FAILURE_BUG, "neither `ok` nor `error`", "the same version" },
	{ 0, "{\"ok\":7}", FAILURE_BUG, "neither `ok` nor `error`", "the same version" },
	{ 0, "what", FAILURE_BUG, "neither `ok` nor `error`", "the same version" },
	{ -EHOSTUNREACH, "", FAILURE_UNREACHABLE, "leased of machine m1", "ployz-leased" },
	{ -ETIMEDOUT, "", FAILURE_TIMEOUT, "within 2.0 s", "journalctl -u ployz-leased" },
	{ -EMSGSIZE, "", FAILURE_TOO_LARGE, "8 MiB", NULL },
	{ -ENAMETOOLONG, "", FAILURE_INVALID, "'m1' is not a machine id", NULL },
	{ -ENOTCONN, "", FAILURE_UNREACHABLE, "local bus", NULL },
};

static void test_ask(void)
{
	struct bus_request *request = NULL;
	blocks = blocks_live;
	for (size_t i = 0; i < ARRAY_SIZE(replies); i++) {
		answers = 0;
		show("m1");
		HOLDS(streq(fake_requests->subject, OWN "lease.show") &&
		      streq(fake_requests->data, "{\"namespace\":\"shop\"}"));
		fake_answer(fake_requests, replies[i].error, replies[i].answer,
			    strlen(replies[i].answer));
		ok(answers == 1 && code == replies[i].code &&
			   (!replies[i].message || strstr(message, replies[i].message)) &&
			   (!replies[i].hint || (hint && strstr(hint, replies[i].hint))) &&
			   (code != FAILURE_NONE || epoch == 7),
		   "%s: %s", replies[i].answer, message ? message : "an answer");
	}
	answers = 0;
	show("m1");
	fake_now += 1999999;
	HOLDS(fake_earliest()->at == fake_now + 1);
	ok(answers == 0, "an answer is waited for");
	fake_tick();
	ok(answers == 1 && code == FAILURE_TIMEOUT, "as long as was said");
	bus_ask(&fake_bus, SUBJECT_LEASE_LIST, "m1", NULL, 1, on_answer, NULL, &request);
	ok(streq(fake_requests->data, "{}"), "no request is an empty one");
	bus_request_cancel(request);
	ok(answers == 1 && !fake_requests, "one that is cancelled is not called");
	show(NULL);
	fake_answer(fake_requests, -EHOSTUNREACH, "", 0);
	ok(strstr(message, "this machine") != NULL, "without a machine it is this one");
	show("m1");
	fake_answer(fake_requests, 0,
		    "{\"error\":{\"code\":\"INVALID\",\"message\":\"m\",\"path\":\"a.b\"}}", 55);
	ok(code == FAILURE_INVALID && streq(path, "a.b"),
	   "an error has the field that is at fault");
	free(steal(message));
	free(steal(hint));
	free(steal(path));
	end();
}

static size_t parts, part_failures, ends;
static struct bus_scatter *scatter;
static bool cancel_in;

static void on_part(const char *machine, const struct failure *failure, void *answer,
		    _unused_ void *userdata)
{
	if (!machine) {
		HOLDS(!failure && !answer);
		ends++;
		scatter = NULL;
		return;
	}
	HOLDS(!failure == (answer != NULL));
	parts++;
	part_failures += failure != NULL;
	if (cancel_in)
		bus_scatter_cancel(steal(scatter));
}

static void scatter_begin(char *const *machines)
{
	const struct lease_ref ref = { .ns = (char *)"shop" };

	parts = part_failures = ends = 0;
	cancel_in = false;
	bus_scatter(&fake_bus, SUBJECT_LEASE_SHOW, machines, &ref, 1000000, on_part, NULL,
		    &scatter);
}

static void test_scatter(void)
{
	char *const machines[] = { (char *)"m1", (char *)"m2", (char *)"m3", NULL };
	char *const nobody[] = { NULL };
	static const char good[] =
		"{\"ok\":{\"lease\":{\"namespace\":\"shop\",\"state\":\"held\",\"epoch\":7}}}";

	blocks = blocks_live;
	scatter_begin(machines);
	ok(parts == 0 && fake_requests && fake_requests->next && fake_requests->next->next,
	   "several machines are asked at once");
	fake_answer(fake_requests, 0, good, strlen(good));
	fake_answer(fake_requests, -EHOSTUNREACH, "", 0);
	ok(parts == 2 && part_failures == 1 && ends == 0, "each answer is given, or its failure");
	fake_answer(fake_requests, 0, good, strlen(good));
	ok(parts == 3 && part_failures == 1 && ends == 1, "and then the end");

	scatter_begin(nobody);
	ok(ends == 0, "with nobody to ask the end is not given at once");
	fake_tick();
	ok(ends == 1 && parts == 0, "but soon");

	scatter_begin(machines);
	fake_answer(fake_requests, 0, good, strlen(good));
	bus_scatter_cancel(steal(scatter));
	ok(!fake_requests && parts == 1 && ends == 0, "one that is cancelled asks nobody");

	scatter_begin(machines);
	cancel_in = true;
	fake_answer(fake_requests, 0, good, strlen(good));
	ok(!fake_requests && parts == 1 && ends == 0, "from its callback too");

	bus_scatter(&fake_bus, SUBJECT_LEASE_SHOW, nobody, NULL, 1000000, on_part, NULL, NULL);
	fake_tick();
	ok(ends == 1, "no handle is needed");

	scatter_begin(nobody);
	bus_scatter_cancel(steal(scatter));
	ok(!fake_tick() && ends == 0, "with nobody to ask too");
	bus_scatter_cancel(NULL);
	end();
}

static void test_event(void)
{
	struct progress progress = { .message = (char *)"hello" };

	blocks = blocks_live;
	progress.ns = (char *)"shop";
	ok(bus_event(&fake_bus, SUBJECT_PROGRESS, "m1", "d1", &progress) == 0 &&
		   streq(fake_last.subject, "ployz.v1.progress.m1.d1"),
	   "an event is published");
	is_at("message", "hello", "encoded");
	fake_connection(false);
	ok(bus_event(&fake_bus, SUBJECT_PROGRESS, "m1", "d1", &progress) == -ENOTCONN,
	   "unless there is no bus");
	fake_connection(true);
	end();
}

/* --- the server's version */

static void test_versions(void)
{
	static const struct {
		const char *version;
		bool suits;
	} rows[] = {
		{ "2.10.0", true }, { "2.10.27", true }, { "2.11.0-dev", true }, { "3.0", true },
		{ "10.1.0", true }, { "2.9.25", false }, { "1.11.0", false },	 { "2", false },
		{ "2.x", false },   { "", false },	 { "v2.10.0", false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		ok((bus_version_check("s", rows[i].version, FAILURE_INVALID, NULL) == 0) ==
			   rows[i].suits,
		   "nats-server %s", rows[i].version);
}

static void test_server_version(void)
{
	static const char *const urls[][2] = { { "nats://127.0.0.1:", "" },
					       { "127.0.0.1:", "" },
					       { "nats://user:secret@127.0.0.1:", "" },
					       { "nats://127.0.0.1:", "/path" },
					       { "nats://127.0.0.1:", ",x" } };
	static char endless[5000];
	static const struct {
		const char *what, *greeting, *version;
		int r;
		uint64_t usec; /* time limit; 0: 5 s */
	} greetings[] = {
		{ "its INFO line", "INFO {\"version\":\"2.10.27\"}\r\n", "2.10.27", 0, 0 },
		{ "in two pieces", "INFO {\"ver|sion\":\"2.10.27\"}\r\nPING\r\n", "2.10.27", 0, 0 },
		{ "without a version", "INFO {}\r\n", NULL, -EPROTO, 0 },
		{ "another line", "HTTP/1.1 400\r\n", NULL, -EPROTO, 0 },
		{ "half a line", "INFO {", NULL, -ECONNRESET, 0 },
		{ "a line without an end", endless, NULL, -EPROTO, 0 },
		{ "nothing", NULL, NULL, -ETIMEDOUT, 50000 },
		{ "nothing, and the time is over", NULL, NULL, -ETIMEDOUT, 1 },
	};
	char port[8], *version = NULL, *url;
	int files = files_open(), r;
	long before;
	pid_t pid;

	memset(endless, 'x', sizeof(endless) - 1);
	for (size_t i = 0; i < ARRAY_SIZE(greetings); i++) {
		pid = greet(AF_INET, greetings[i].greeting, port, sizeof(port));
		url = xasprintf("nats://127.0.0.1:%s", port);
		r = bus_server_version(url, greetings[i].usec ? greetings[i].usec : 5000000,
				       &version, NULL);
		ok(r == greetings[i].r && streq(version, greetings[i].version),
		   "a server that says %s (%d)", greetings[i].what, r);
		kill(pid, SIGKILL);
		waitpid(pid, NULL, 0);
		free(steal(version));
		free(url);
	}
	for (size_t i = 0; i < ARRAY_SIZE(urls); i++) {
		pid = greet(AF_INET, greetings[0].greeting, port, sizeof(port));
		url = xasprintf("%s%s%s", urls[i][0], port, urls[i][1]);
		ok(bus_server_version(url, 5000000, &version, NULL) == 0 &&
			   streq(version, "2.10.27"),
		   "%sPORT%s", urls[i][0], urls[i][1]);
		kill(pid, SIGKILL);
		waitpid(pid, NULL, 0);
		free(steal(version));
		free(url);
	}
	pid = greet(AF_INET6, greetings[0].greeting, port, sizeof(port));
	url = xasprintf("nats://[::1]:%s", port);
	if (pid < 0)
		skip("nats://[::1]", "no IPv6 here");
	else
		ok(bus_server_version(url, 5000000, &version, NULL) == 0, "nats://[::1]");
	if (pid > 0) {
		kill(pid, SIGKILL);
		waitpid(pid, NULL, 0);
	}
	free(steal(version));
	ok(bus_server_version("nats://[::1", 50000, &version, NULL) == -EINVAL,
	   "an address without ]");
	ok(bus_server_version("nats://no.such.host.invalid", 50000, &version, NULL) ==
		   -EADDRNOTAVAIL,
	   "a host that is not known");
	ok(bus_server_version("nats://127.0.0.1:1", 50000, &version, NULL) == -ECONNREFUSED,
	   "a port without a listener");
	r = bus_server_version("nats://255.255.255.255:1", 50000, &version, NULL);
	ok(r == -ENETUNREACH || r == -EACCES, "an address that cannot be connected to (%d)", r);
	/* A real server may be listening on that port. */
	ok(bus_server_version("nats://127.0.0.1", 50000, &version, NULL) != -EADDRNOTAVAIL,
	   "without a port it is 4222");
	is_int(files_open(), files, "no socket is left open");
	before = blocks_live;
	for (int i = 0; i < 20; i++)
		bus_server_version("nats://127.0.0.1:1", 50000, &version, NULL);
	ok(blocks_live - before < 10, "and no memory");
	free(url);
}

int main(void)
{
	blocks_begin();
	test_status();
	warm = true;
	test_requests();
	test_answered();
	test_logged();
	test_replies();
	test_refused();
	test_oversized();
	test_services();
	test_open_calls();
	test_ask();
	test_scatter();
	test_event();
	test_versions();
	test_server_version();
	return tap_done();
}
