/* Tests the zone that is built from store entries, and its answers. */
#include "dnsd/dnsd.h"

#define BLOCKS_GUARDED
#include "tests/lib/processor-time.h"
#include "tests/lib/blocks.h"

#include "tests/tap.h"

#define SLOT(n, id, address) \
	"{\"slot\":" #n ",\"instance\":\"" id "\",\"machine\":\"m1\",\"address\":\"" address "\"}"
#define FACT(n, id, state, address)                                                  \
	"{\"id\":\"" id "\",\"namespace\":\"shop\",\"service\":\"web\",\"slot\":" #n \
	",\"state\":\"" state "\",\"address\":\"" address "\"}"
#define FACTS_OF(machine, list) \
	"{\"machine\":\"" machine "\",\"namespace\":\"shop\",\"instances\":[" list "]}"
#define FACTS(list) FACTS_OF("m1", list)

#define HEAD(services) \
	"{\"namespace\":\"shop\",\"revision\":3,\"deploy\":\"d3\",\"services\":[" services "]}"
#define SUBNET "\"subnet\":\"10.101.1.0/24\"}"
#define ACTIVE(id) "{\"id\":\"" id "\",\"life_cycle\":\"active\"}"
#define MEMBER_M1 "ployz.v1.intent.member.m1"
#define MEMBER_M2 "ployz.v1.intent.member.m2"
#define HEAD_SHOP "ployz.v1.intent.namespace.shop"
#define FACTS_M1 "ployz.v1.facts.m1.shop"
#define FACTS_M2 "ployz.v1.facts.m2.shop"

static const char head[] =
	HEAD("{\"name\":\"web\",\"ports\":{\"http\":{\"port\":8080},\"stat\":{\"port\":8125,"
	     "\"protocol\":\"udp\"}},\"slots\":[" SLOT(0, "a", "10.101.1.2") "," SLOT(
		     1, "b", "10.101.1.3") "," SLOT(2, "c", "10.101.1.4") "]}");

static int take(struct zone *zone, const char *subject, const char *data)
{
	int r = zone_entry(zone, subject, 12, data, data ? strlen(data) : 0);

	zone_apply(zone, NULL);
	zone_settle(zone);
	return r;
}

static void test_names(void)
{
	static const struct {
		const char *text;
		int kind;
		const char *service, *ns;
	} rows[] = {
		{ "web", NAME_SERVICE, "web", "" },
		{ "web.ployz.internal", NAME_SERVICE, "web", "" },
		{ "web.shop.ployz.internal", NAME_SERVICE, "web", "shop" },
		{ "0.web.ployz.internal", NAME_SLOT, "web", "" },
		{ "12.web.shop.ployz.internal", NAME_SLOT, "web", "shop" },
		{ "_http._tcp.web.shop.ployz.internal", NAME_PORT, "web", "shop" },
		{ "_http._udp.web.ployz.internal", NAME_PORT, "web", "" },
		{ "_tcp.web.shop.ployz.internal", NAME_PROTOCOL, "web", "shop" },
		{ "ployz.internal", NAME_APEX, "", "" },
		{ "0.ployz.internal", NAME_INVALID, NULL, NULL },
		{ "_http.web.shop.ployz.internal", NAME_INVALID, NULL, NULL },
		{ "_http._sctp.web.shop.ployz.internal", NAME_INVALID, NULL, NULL },
		{ "a.web.shop.ployz.internal", NAME_INVALID, NULL, NULL },
		{ "a.b.web.shop.ployz.internal", NAME_INVALID, NULL, NULL },
		{ "a.b.c.d.e.f.web.shop.ployz.internal", NAME_INVALID, NULL, NULL },
		{ "we\\000b.shop.ployz.internal", NAME_INVALID, NULL, NULL },
		{ "-web.shop.ployz.internal", NAME_INVALID, NULL, NULL },
		{ "7", NAME_INVALID, NULL, NULL },
		{ "_tcp", NAME_INVALID, NULL, NULL },
		{ ".", NAME_FOREIGN, "", "" },
		{ "example.org", NAME_FOREIGN, "", "" },
		{ "internal", NAME_SERVICE, "internal", "" },
		{ "xployz.internal", NAME_FOREIGN, "", "" },
		{ "ployz.internal.example.org", NAME_FOREIGN, "", "" },
		{ "2.1.101.10.in-addr.arpa", NAME_REVERSE, "", "" },
		{ "1.101.10.in-addr.arpa", NAME_REVERSE_ZONE, "", "" },
		{ "256.1.101.10.in-addr.arpa", NAME_REVERSE_INVALID, "", "" },
		{ "0.2.1.101.10.in-addr.arpa", NAME_REVERSE_INVALID, "", "" },
		{ "101.10.in-addr.arpa", NAME_FOREIGN, "", "" },
		{ "2.1.101.10.in-addr.org", NAME_FOREIGN, "", "" },
		{ "localhost", NAME_LOCALHOST, "", "" },
		{ "a.b.c.d.e.f.localhost", NAME_LOCALHOST, "", "" },
		{ "localhost.org", NAME_FOREIGN, "", "" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		uint8_t wire[KNOT_DNAME_MAXLEN];
		struct name name = { 0 };
		bool good = name_write(rows[i].text, wire);

		if (good)
			name_parse(wire, &name);
		good = good && name.kind == rows[i].kind &&
		       (!rows[i].service ||
			(streq(name.service, rows[i].service) && streq(name.ns, rows[i].ns)));
		ok(good, "name %s", rows[i].text);
	}
}

static int verdict(const struct zone *zone, const char *ns, const char *text)
{
	const struct caller caller = { .ns = ns };
	uint8_t wire[KNOT_DNAME_MAXLEN];
	struct lookup found;
	struct name name;
	char *why;

	name_write(text, wire);
	name_parse(wire, &name);
	lookup(zone, &caller, &name, KNOT_RRTYPE_A, &found);
	why = lookup_why(&found, &name, &caller, KNOT_RRTYPE_A);
	if (!why || !*why)
		return -1;
	free(why);
	return found.verdict;
}

static void test_verdicts(const struct zone *zone)
{
	static const struct {
		const char *ns, *text;
		int verdict;
	} rows[] = {
		{ NULL, "web.shop.ployz.internal", LOOKUP_SERVICE },
		{ "shop", "web", LOOKUP_SERVICE },
		{ "shop", "web.ployz.internal", LOOKUP_SERVICE },
		{ NULL, "web", LOOKUP_NO_CALLER },
		{ "blog", "web", LOOKUP_NO_SERVICE },
		{ "shop", "nix", LOOKUP_NO_SERVICE },
		{ NULL, "web.nix.ployz.internal", LOOKUP_NO_NAMESPACE },
		{ NULL, "2.web.shop.ployz.internal", LOOKUP_SLOT },
		{ NULL, "3.web.shop.ployz.internal", LOOKUP_NO_SLOT },
		{ NULL, "_http._tcp.web.shop.ployz.internal", LOOKUP_PORT },
		{ NULL, "_8080._tcp.web.shop.ployz.internal", LOOKUP_PORT },
		{ NULL, "_stat._udp.web.shop.ployz.internal", LOOKUP_PORT },
		{ NULL, "_stat._tcp.web.shop.ployz.internal", LOOKUP_NO_PORT },
		{ NULL, "_tcp.web.shop.ployz.internal", LOOKUP_EMPTY },
		{ NULL, "shop.ployz.internal", LOOKUP_EMPTY },
		{ "shop", "shop", LOOKUP_NO_SERVICE },
		{ NULL, "2.1.101.10.in-addr.arpa", LOOKUP_REVERSE },
		{ NULL, "99.1.101.10.in-addr.arpa", LOOKUP_NO_HOST },
		{ NULL, "99.1.102.10.in-addr.arpa", LOOKUP_FORWARD },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		is_int(verdict(zone, rows[i].ns, rows[i].text), rows[i].verdict, rows[i].text);
}

static size_t ready(const struct zone *zone)
{
	const struct zone_namespace *ns = zone_find(zone, "shop");
	const struct zone_service *service = ns ? zone_service(ns, "web") : NULL;

	return service ? service->ready.count : 99;
}

static const struct zone_service *web(const struct zone *zone)
{
	return zone_service(zone_find(zone, "shop"), "web");
}

static void test_facts(struct zone *zone)
{
	uint32_t bridge;

	is_int((long long)ready(zone), 0, "a head without facts has no ready instance");
	take(zone, FACTS_M1,
	     FACTS(FACT(0, "a", "ready", "10.101.1.2") "," FACT(
		     1, "b", "unready", "10.101.1.3") "," FACT(9, "x", "ready", "10.101.1.9")));
	is_int((long long)ready(zone), 1, "only a ready instance that the head names");
	ok(zone_slot(web(zone), 0)->ready && !zone_slot(web(zone), 1)->ready, "slot by slot");
	ok(zone_host(zone, 0x0a650109) && zone_host(zone, 0x0a650109)->role == ZONE_OTHER,
	   "an instance that the head does not name has its address");
	take(zone, FACTS_M2, FACTS_OF("m2", FACT(7, "old", "unready", "10.101.1.2")));
	is_int(zone_host(zone, 0x0a650102)->slot, 0, "of two with one address, the ready one");
	take(zone, FACTS_M2, FACTS_OF("m2", FACT(7, "old", "ready", "10.101.1.2")));
	is_int(zone_host(zone, 0x0a650102)->slot, 0, "of two ready ones, the committed one");
	take(zone, FACTS_M2, FACTS_OF("m2", FACT(0, "a", "ready", "10.101.1.66")));
	is_int(zone_slot(web(zone), 0)->address, 0x0a650102,
	       "another machine's fact about an instance does not count");
	take(zone, FACTS_M2, NULL);
	take(zone, FACTS_M1,
	     FACTS(FACT(0, "a", "ready", "10.101.1.7") "," FACT(1, "b", "ready", "")));
	is_int(zone_slot(web(zone), 0)->address, 0x0a650107, "the address of the fact");
	is_int((long long)ready(zone), 1, "without an address it is not ready");
	ok(!zone_host(zone, 0x0a650102), "the old address is free");
	take(zone, FACTS_M1,
	     FACTS(FACT(0, "a", "stopped", "10.101.1.7") "," FACT(1, "b", "failed", "10.101.1.8")));
	ok(zone_host(zone, 0x0a650107) && zone_host(zone, 0x0a650108) && ready(zone) == 0,
	   "an instance that may be started again is known by its address");
	take(zone, FACTS_M1, FACTS(FACT(0, "a", "gone", "10.101.1.7")));
	ok(!zone_host(zone, 0x0a650107) && ready(zone) == 0, "an instance that is gone");
	ok(zone_bridge(zone, "m1", &bridge) && bridge == 0x0a650101,
	   "the bridge has the first address of the subnet");
	ok(!zone_bridge(zone, "m2", &bridge), "a machine without a record has none");
}

/* A machine that claims another machine's container could answer for it or send queries in its
 * name. */
static void test_foreign(struct zone *zone)
{
	static const struct {
		const char *address, *what;
		uint32_t number;
		bool counts;
	} rows[] = {
		{ "10.101.2.2", "its own container", 0x0a650202, true },
		{ "10.101.1.2", "a container of another machine", 0x0a650102, false },
		{ "10.101.2.1", "itself", 0x0a650201, false },
		{ "127.0.0.1", "the loopback of whoever asks", 0x7f000001, false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *facts = xasprintf(
			FACTS_OF("m2", "{\"id\":\"a\",\"namespace\":\"shop\",\"service\":\"web\","
				       "\"slot\":0,\"state\":\"ready\",\"address\":\"%s\"}"),
			rows[i].address);

		take(zone, MEMBER_M2, NULL);
		take(zone, FACTS_M2, facts);
		ok(!zone_host(zone, rows[i].number), "a machine that is not a member: %s",
		   rows[i].what);
		take(zone, MEMBER_M2, ACTIVE("m2"));
		ok(zone_host(zone, rows[i].number), "while its subnet is not known: %s",
		   rows[i].what);
		take(zone, MEMBER_M2,
		     "{\"id\":\"m2\",\"life_cycle\":\"active\",\"subnet\":\"10.101.2.0/24\"}");
		ok(!zone_host(zone, rows[i].number) == !rows[i].counts,
		   "%s: a machine reports an instance at the address of %s%s",
		   rows[i].counts ? "served" : "refused", rows[i].what,
		   rows[i].counts ? "" : " (subnet of a machine)");
	}
	take(zone, FACTS_M2, NULL);
}

/* Facts of a removed member count as absent, in whatever order the entries arrive. */
static void test_removed(struct zone *zone)
{
	static const char removed[] = "{\"id\":\"m1\",\"life_cycle\":\"removed\"," SUBNET;

	take(zone, FACTS_M1, FACTS(FACT(0, "a", "ready", "10.101.1.2")));
	is_int((long long)ready(zone), 1, "a member's facts");
	take(zone, MEMBER_M1, removed);
	is_int((long long)ready(zone), 0, "a removed member's facts");
	ok(!zone_host(zone, 0x0a650102), "nor has its instance an address");
	ok(!zone_is_inside(zone, 0x0a650105), "nor is its subnet allowed");
	take(zone, FACTS_M1, FACTS(FACT(1, "b", "ready", "10.101.1.3")));
	is_int((long long)ready(zone), 0, "facts that arrive after its removal");
	is_int(take(zone, FACTS_M1, "{"), -EBADMSG, "an undecodable one");
	ok(zone_error(zone, FACTS_M1) && !zone_held(zone, "shop"), "holds nothing back");
	take(zone, MEMBER_M1, "{\"id\":\"m1\",\"life_cycle\":\"active\"," SUBNET);
	is_int((long long)ready(zone), 1, "facts of a member that is admitted again");
	ok(zone_held(zone, "shop"), "and their error counts");
	take(zone, FACTS_M1, NULL);
	ok(!zone_error(zone, FACTS_M1), "an entry that is gone has no error");
}

static void test_errors(struct zone *zone)
{
	take(zone, FACTS_M1, FACTS(FACT(0, "a", "ready", "10.101.1.2")));
	is_int(take(zone, FACTS_M1, "{\"x"), -EBADMSG, "facts that cannot be decoded");
	is_int((long long)ready(zone), 1, "leave the last good ones");
	is_int(take(zone, HEAD_SHOP, "{\"namespace\":\"shop\",\"revision\":\"x\"}"), -EBADMSG,
	       "a head that cannot be decoded");
	is_int((long long)ready(zone), 1, "leaves the last good one");
	is(zone_error(zone, HEAD_SHOP),
	   "entry 12 on ployz.v1.intent.namespace.shop: revision: must be a whole number, not a "
	   "string",
	   "its error names entry, field and reason");
	ok(zone_held(zone, "shop"), "and holds the namespace back");
	ok(!zone_held(zone, "blog"), "but no other namespace");
	ok(zone_held(zone, NULL), "all namespaces together are held back");
	is_int(take(zone, HEAD_SHOP, head), 1, "a good head");
	ok(!zone_error(zone, HEAD_SHOP), "has no error");
	ok(zone_held(zone, "shop") == zone_error(zone, FACTS_M1), "the facts still have theirs");
	take(zone, FACTS_M1, FACTS(FACT(0, "a", "ready", "10.101.1.2")));
	ok(!zone_held(zone, NULL), "until good ones arrive");
	is_int(take(zone, MEMBER_M1, "{\"id\":\"m1\",\"life_cycle\":\"active\",\"subnet\":\"x\"}"),
	       -EBADMSG, "a member whose subnet cannot be parsed");
	is(zone_error(zone, MEMBER_M1),
	   "entry 12 on ployz.v1.intent.member.m1: subnet: 'x' is not an IPv4 network", "is named");
	ok(zone_is_inside(zone, 0x0a650105), "its last good record counts");
	ok(!zone_held(zone, "shop") && zone_held(zone, NULL), "a member is no namespace's item");
	take(zone, MEMBER_M1, "{\"id\":\"m1\",\"life_cycle\":\"active\"," SUBNET);
	is_int(take(zone, "ployz.v1.facts.m1", "{"), 0, "a subject that the zone does not need");
}

/* A head that was never decoded: nothing can be denied. */
static void test_unknown(struct zone *zone)
{
	static const char news[] =
		"{\"namespace\":\"news\",\"revision\":1,\"services\":[{\"name\":\"web\"}]}";

	take(zone, "ployz.v1.intent.namespace.news", "{\"namespace\":7}");
	is_int(verdict(zone, NULL, "web.news.ployz.internal"), LOOKUP_UNKNOWN,
	       "a namespace whose only head cannot be decoded");
	is_int(verdict(zone, "news", "web"), LOOKUP_UNKNOWN, "the same from inside");
	is_int(zone_restore(zone, "ployz.v1.intent.namespace.news", "{", 1), -EBADMSG,
	       "a stored entry that cannot be decoded either");
	is_int(zone_restore(zone, "ployz.v1.intent.namespace.news", head, strlen(head)), -EBADMSG,
	       "nor is the head of another namespace restored");
	zone_restore(zone, "ployz.v1.intent.namespace.news", news, strlen(news));
	zone_settle(zone);
	is_int(verdict(zone, NULL, "web.news.ployz.internal"), LOOKUP_SERVICE,
	       "a stored entry is its last good one");
	ok(zone_held(zone, "news"), "the error stays");
	take(zone, "ployz.v1.intent.namespace.news", NULL);
	is_int(verdict(zone, NULL, "web.news.ployz.internal"), LOOKUP_NO_NAMESPACE,
	       "a namespace that is gone");
}

#define HEAD_OF(deploy, facts)                                                      \
	"{\"namespace\":\"shop\",\"revision\":1,\"generation\":1,\"facts\":" #facts \
	",\"deploy\":\"" deploy "\"}"

static void take_head(struct zone *zone, const char *head_text, int64_t generation, int64_t facts)
{
	const struct watermark applied = { .generation = generation, .facts = facts };

	if (head_text)
		zone_entry(zone, HEAD_SHOP, 1, head_text, strlen(head_text));
	zone_apply(zone, &applied);
	zone_settle(zone);
}

/* The streams of heads and of facts have no common order: a head waits for the facts that it relies
 * on. */
static void test_waiting(void)
{
	static const struct {
		const char *what;
		int64_t generation, facts;
		bool waits;
	} rows[] = {
		{ "the facts are not applied yet", 1, 6, true },
		{ "they are", 1, 7, false },
		{ "facts of another generation are not compared", 2, 3, false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct zone *zone = zone_new();

		take_head(zone, HEAD_OF("d1", 5), 1, 5);
		is(zone_find(zone, "shop")->deploy, "d1", "a head whose facts are applied");
		ok(!zone_waits(zone, "shop") && !zone_waits(zone, NULL), "takes effect");
		take_head(zone, HEAD_OF("d2", 7), 1, 6);
		is(zone_find(zone, "shop")->deploy, "d1", "one whose facts are not waits");
		ok(zone_waits(zone, "shop") && zone_waits(zone, NULL), "and is known to wait");
		ok(!zone_waits(zone, "blog"), "no other namespace waits");
		take_head(zone, NULL, rows[i].generation, rows[i].facts);
		is(zone_find(zone, "shop")->deploy, rows[i].waits ? "d1" : "d2", rows[i].what);
		is_int(zone_waits(zone, "shop"), rows[i].waits, "it waits, or it does not");
		take_head(zone, HEAD_OF("d3", 6), 1, 6);
		is(zone_find(zone, "shop")->deploy, "d3", "the last one counts");
		take_head(zone, HEAD_OF("d4", 9), 1, 6);
		take(zone, HEAD_SHOP, NULL);
		ok(!zone_find(zone, "shop") && !zone_waits(zone, NULL), "with its subject it goes");
		zone_free(zone);
	}
}

/* A first head that waits: nothing can be denied until it, or a stored one, takes effect. */
static void test_first_waits(void)
{
	static const char stored[] = HEAD_OF("d0", 3);
	struct zone *zone = zone_new();

	take_head(zone, HEAD_OF("d1", 5), 1, 4);
	is_int(verdict(zone, NULL, "web.shop.ployz.internal"), LOOKUP_UNKNOWN, "unknown");
	zone_restore(zone, HEAD_SHOP, stored, strlen(stored));
	take_head(zone, NULL, 1, 4);
	is(zone_find(zone, "shop")->deploy, "d0", "a stored head is in effect meanwhile");
	ok(zone_waits(zone, "shop"), "while the first one waits");
	take_head(zone, NULL, 1, 5);
	is(zone_find(zone, "shop")->deploy, "d1", "until the facts are applied");
	zone_free(zone);
}

/* The owner of an address that two instances report, in either order. */
static void test_ranks(void)
{
	static const struct {
		const char *what, *committed, *other;
		int64_t slot; /* of the winner: 0 is committed, 7 is not */
	} rows[] = {
		{ "a ready one before one that is committed", "unready", "ready", 7 },
		{ "a committed one before another", "ready", "ready", 0 },
		{ "also when neither is ready", "unready", "unready", 0 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		for (int order = 0; order < 2; order++) {
			struct zone *zone = zone_new();
			_cleanup_free_ char *facts = xasprintf(
				order ? FACTS("{\"id\":\"a\",\"namespace\":\"shop\",\"service\":"
					      "\"web\",\"slot\":0,\"state\":\"%s\",\"address\":"
					      "\"10.101.1.2\"},{\"id\":\"x\",\"namespace\":"
					      "\"shop\","
					      "\"service\":\"web\",\"slot\":7,\"state\":\"%s\","
					      "\"address\":\"10.101.1.2\"}")
				      : FACTS("{\"id\":\"x\",\"namespace\":\"shop\",\"service\":"
					      "\"web\",\"slot\":7,\"state\":\"%s\",\"address\":"
					      "\"10.101.1.2\"},{\"id\":\"a\",\"namespace\":"
					      "\"shop\","
					      "\"service\":\"web\",\"slot\":0,\"state\":\"%s\","
					      "\"address\":\"10.101.1.2\"}"),
				order ? rows[i].committed : rows[i].other,
				order ? rows[i].other : rows[i].committed);

			take(zone, MEMBER_M1, ACTIVE("m1"));
			take(zone, HEAD_SHOP, head);
			take(zone, FACTS_M1, facts);
			is_int(zone_host(zone, 0x0a650102)->slot, rows[i].slot, rows[i].what);
			zone_free(zone);
		}
	}
}

/* The numbers of a service's slots need not begin with 0. */
static void test_numbers(void)
{
	static const char later[] =
		HEAD("{\"name\":\"web\",\"slots\":[" SLOT(1, "a", "10.101.1.2") "," SLOT(
			2, "b", "10.101.1.3") "," SLOT(3, "c", "10.101.1.4") "]}");
	struct zone *zone = zone_new();

	take(zone, HEAD_SHOP, later);
	is_int(verdict(zone, NULL, "0.web.shop.ployz.internal"), LOOKUP_NO_SLOT, "no slot 0");
	is_int(verdict(zone, NULL, "3.web.shop.ployz.internal"), LOOKUP_SLOT, "but a slot 3");
	zone_free(zone);
}

/* Only changed entries are rebuilt. */
static void test_changes(void)
{
	static const char facts[] = FACTS(FACT(0, "a", "ready", "10.101.1.2"));
	struct zone *zone = zone_new();

	take(zone, MEMBER_M1, ACTIVE("m1"));
	zone_entry(zone, HEAD_SHOP, 1, head, strlen(head));
	zone_entry(zone, "ployz.v1.intent.namespace.blog", 2, "{\"namespace\":\"blog\"}", 20);
	zone_apply(zone, NULL);
	is_int((long long)zone_settle(zone), 2, "two namespaces are built");
	is_int((long long)zone_settle(zone), 0, "once");
	zone_entry(zone, FACTS_M1, 3, facts, strlen(facts));
	is_int((long long)zone_settle(zone), 1, "one that has new facts is built again");
	take(zone, HEAD_SHOP, NULL);
	ok(zone_host(zone, 0x0a650102), "without a head its instances still have addresses");
	is_int(verdict(zone, NULL, "web.shop.ployz.internal"), LOOKUP_NO_SERVICE, "but no names");
	take(zone, FACTS_M1, NULL);
	is_int(verdict(zone, NULL, "web.shop.ployz.internal"), LOOKUP_NO_NAMESPACE,
	       "then it is gone");
	zone_free(zone);
}

/* 2,000 slots on one machine: a rebuild is linear in their number. */
static void test_size(void)
{
	struct strbuf slots = STRBUF_INIT, facts = STRBUF_INIT;
	struct zone *zone = zone_new();
	uint64_t started;

	strbuf_puts(&slots, "{\"namespace\":\"shop\",\"revision\":1,\"services\":[{\"name\":"
			    "\"web\",\"slots\":[");
	strbuf_puts(&facts, "{\"machine\":\"m1\",\"namespace\":\"shop\",\"instances\":[");
	for (int i = 0; i < MANIFEST_MAX_SLOTS; i++) {
		strbuf_printf(&slots,
			      "%s{\"slot\":%d,\"instance\":\"shop.web.%d.d\","
			      "\"machine\":\"m1\"}",
			      i ? "," : "", i, i);
		strbuf_printf(&facts,
			      "%s{\"id\":\"shop.web.%d.d\",\"namespace\":\"shop\",\"service\":"
			      "\"web\",\"slot\":%d,\"state\":\"ready\",\"address\":"
			      "\"10.101.%d.%d\"}",
			      i ? "," : "", i, i, 1 + i / 250, 2 + i % 250);
	}
	strbuf_puts(&slots, "]}]}");
	strbuf_puts(&facts, "]}");
	take(zone, MEMBER_M1, ACTIVE("m1"));
	zone_entry(zone, HEAD_SHOP, 1, slots.text, slots.size);
	zone_entry(zone, FACTS_M1, 2, facts.text, facts.size);
	started = boot_now_usec();
	zone_apply(zone, NULL);
	zone_settle(zone);
	ok(boot_now_usec() - started < 250000 * slowdown() && ready(zone) == MANIFEST_MAX_SLOTS,
	   "2,000 slots: rebuilt in %llu us", (unsigned long long)(boot_now_usec() - started));
	strbuf_clear(&slots);
	strbuf_clear(&facts);
	zone_free(zone);
}

#define WEB_WITH_A "\"services\":[{\"name\":\"web\",\"slots\":[" SLOT(0, "a", "10.101.1.2") "]}]"

/* The open deploy d4 has given the address of the committed instance `a` to its candidate, unless
 * the row has another one. */
static void test_inherited_address(void)
{
	static const struct {
		const char *name, *old, *candidate, *address;
		bool ready, running;
	} rows[] = {
		{ "a stopped instance counts as running until its address is taken", "stopped",
		  "created", "10.101.1.2", false, true },
		{ "a ready candidate serves its clients", "stopped", "ready", "10.101.1.2", true,
		  true },
		{ "but not on another address", "stopped", "ready", "10.101.1.7", false, true },
		{ "a candidate that waits leaves the slot ready", "ready", "created", "10.101.1.2",
		  true, true },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct zone *zone = zone_new();
		_cleanup_free_ char *facts = xasprintf(
			FACTS(FACT(0, "a", "%s",
				   "10.101.1.2") ",{\"id\":\"n\",\"namespace\":\"shop\","
						 "\"service\":\"web\",\"slot\":0,\"deploy\":\"d4\","
						 "\"state\":\"%s\",\"address\":\"%s\"}"),
			rows[i].old, rows[i].candidate, rows[i].address);
		const struct zone_slot *slot = NULL;

		take(zone, MEMBER_M1, ACTIVE("m1"));
		take(zone, HEAD_SHOP,
		     "{\"namespace\":\"shop\",\"revision\":3,\"deploy\":\"d3\"," WEB_WITH_A
		     ",\"open\":{\"deploy\":\"d4\",\"epoch\":4," WEB_WITH_A "}}");
		take(zone, FACTS_M1, facts);
		slot = zone_slot(web(zone), 0);
		ok(slot->ready == rows[i].ready && slot->running == rows[i].running, "%s",
		   rows[i].name);
		zone_free(zone);
	}
}

int main(void)
{
	struct zone *zone;
	long blocks;

	blocks_begin();
	blocks = blocks_live;
	zone = zone_new();
	test_names();
	take(zone, MEMBER_M1, "{\"id\":\"m1\",\"life_cycle\":\"active\"," SUBNET);
	take(zone, HEAD_SHOP, head);
	take(zone, "ployz.v1.intent.namespace.blog", "{\"namespace\":\"blog\",\"revision\":1}");
	take(zone, FACTS_M1, FACTS(FACT(0, "a", "ready", "10.101.1.2")));
	test_verdicts(zone);
	take(zone, FACTS_M1, NULL);
	test_facts(zone);
	test_foreign(zone);
	test_removed(zone);
	test_errors(zone);
	test_unknown(zone);
	take(zone, FACTS_M1, NULL);
	take(zone, HEAD_SHOP, NULL);
	ok(!zone_find(zone, "shop"), "a namespace that is gone");
	zone_free(zone);
	test_waiting();
	test_first_waits();
	test_ranks();
	test_numbers();
	test_changes();
	test_inherited_address();
	test_size();
	is_int(blocks_live - blocks, 0, "no memory is left behind");
	return tap_done();
}
