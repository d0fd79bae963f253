/* Tests the matching of upstream answers, the choice of the next upstream, and the parsing of
 * addresses. */
#define BLOCKS_GUARDED
#include "tests/lib/blocks.h"

#include "tests/lib/dns.h"
#include "tests/tap.h"

static struct forward *with_upstreams(size_t count)
{
	struct address addresses[FORWARD_UPSTREAMS];

	for (size_t i = 0; i < count; i++)
		address_parse("192.0.2.1", 53, &addresses[i]);
	return forward_new(addresses, count);
}

static struct forward_query *open_query(struct forward *forward, const char *text, uint16_t id,
					struct asker *asker)
{
	uint8_t wire[512];
	char key[ASKER_KEY_MAX];

	if (!asker_parse(wire, dns_query(text, wire), false, 512, asker))
		abort();
	asker_key(asker, key);
	return forward_open(forward, asker, key, id);
}

/* Which packets are the answer to `example.org A` with id 0xabcd. */
static void test_judge(void)
{
	static const struct {
		const char *name, *packet;
		int verdict;
	} rows[] = {
		{ "the answer", "example.org A id=43981", FORWARD_ANSWER },
		{ "the client's id is none of ours", "example.org A", FORWARD_IGNORE },
		{ "another name", "fxample.org A id=43981", FORWARD_IGNORE },
		{ "a longer one", "example.orga A id=43981", FORWARD_IGNORE },
		{ "the name in another case", "Example.ORG A id=43981", FORWARD_ANSWER },
		{ "another type", "example.org AAAA id=43981", FORWARD_IGNORE },
		{ "one that differs as cases do", "example.org TYPE33 id=43981", FORWARD_IGNORE },
		{ "another class", "example.org A CH id=43981", FORWARD_IGNORE },
		{ "truncated", "example.org A id=43981 tc", FORWARD_TRUNCATED },
		{ "SERVFAIL", "example.org A id=43981 rcode=2", FORWARD_REFUSED },
		{ "REFUSED", "example.org A id=43981 rcode=5", FORWARD_REFUSED },
		{ "FORMERR", "example.org A id=43981 rcode=1", FORWARD_PLAIN },
		{ "NOTIMP", "example.org A id=43981 rcode=4", FORWARD_PLAIN },
		{ "NXDOMAIN is an answer", "example.org A id=43981 rcode=3", FORWARD_ANSWER },
	};
	struct forward *forward = with_upstreams(2);
	struct asker asker;
	struct forward_query *query = open_query(forward, "example.org A", 0xabcd, &asker);
	uint8_t wire[512];

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		size_t size = dns_query(rows[i].packet, wire);

		is_int(forward_classify(forward, query, 0, false, wire, size), FORWARD_IGNORE,
		       "a question is no answer");
		knot_wire_set_qr(wire);
		is_int(forward_classify(forward, query, 0, false, wire, size), rows[i].verdict,
		       rows[i].name);
		is_int(forward_classify(forward, query, 0, false, wire, 11), FORWARD_IGNORE,
		       "cut short");
	}
	dns_query("example.org A id=43981", wire);
	knot_wire_set_qr(wire);
	knot_wire_set_qdcount(wire, 0);
	is_int(forward_classify(forward, query, 0, false, wire, 12), FORWARD_IGNORE,
	       "an answer without a question");
	knot_wire_set_rcode(wire, KNOT_RCODE_SERVFAIL);
	is_int(forward_classify(forward, query, 0, false, wire, 12), FORWARD_REFUSED,
	       "an error without one");
	forward_close(forward, query);
	forward_free(forward);
}

/* One client fills the table. Its queries are evicted for those of other clients and for its own
 * newer ones. */
static void test_shares(void)
{
	struct forward *forward = with_upstreams(1);
	struct client client = { .listener = 1 };
	struct share greedy = { .forwards = 0 }, modest = { .forwards = 0 };
	struct forward_query *query;
	struct forward_client *first;
	struct asker asker;

	query = open_query(forward, "example.org A", 1, &asker);
	for (int i = 0; i < FORWARD_MAX; i++) {
		if (forward_surplus(forward))
			ok(false, "there is room for client %d", i + 1);
		address_parse("127.0.0.1", (uint16_t)(i + 1), &client.from);
		forward_join(forward, query, &client, &asker, i ? &greedy : &modest);
	}
	forward_join(forward, query, &client, &asker, &greedy);
	is_int((long long)forward->n_clients, FORWARD_MAX, "a client that asks again waits once");
	first = TAILQ_NEXT(TAILQ_FIRST(&forward->clients), by_age);
	ok(forward_surplus(forward) == first, "the oldest of the client with the most makes room");
	forward_leave(forward, first);
	is_int((long long)greedy.forwards, FORWARD_MAX - 2, "its share is smaller then");
	ok(!forward_surplus(forward), "there is room now");
	client.listener = 0;
	client.connection = 1;
	forward_join(forward, query, &client, &asker, NULL);
	forward_join(forward, query, &client, &asker, NULL);
	is_int((long long)forward->n_clients, FORWARD_MAX + 1, "over TCP each question counts");
	while (!TAILQ_EMPTY(&forward->clients))
		forward_leave(forward, TAILQ_FIRST(&forward->clients));
	ok(!greedy.forwards && !modest.forwards, "nothing is left");
	forward_close(forward, query);
	forward_free(forward);
}

/* How clients are identified, and how long they wait. */
static void test_repeated(void)
{
	struct forward *forward = with_upstreams(1);
	struct client client = { .listener = 1 }, other = { .listener = 2 };
	struct forward_query *query;
	struct asker asker, later;

	query = open_query(forward, "example.org A", 1, &asker);
	later = asker;
	later.header[1]++;
	address_parse("127.0.0.1", 1, &client.from);
	other.from = client.from;
	forward_join(forward, query, &client, &asker, NULL);
	TAILQ_FIRST(&query->clients)->steps = 4;
	forward_join(forward, query, &client, &asker, NULL);
	is_int((long long)forward->n_clients, 1, "a client that repeats its question");
	is_int(TAILQ_FIRST(&query->clients)->steps, 0, "waits as long as at first");
	forward_join(forward, query, &client, &later, NULL);
	is_int((long long)forward->n_clients, 2, "with another id it is another question");
	forward_join(forward, query, &other, &asker, NULL);
	is_int((long long)forward->n_clients, 3, "so it is at another address of dnsd");
	while (!TAILQ_EMPTY(&forward->clients))
		forward_leave(forward, TAILQ_FIRST(&forward->clients));
	forward_close(forward, query);
	forward_free(forward);
}

/* The choice of upstream and transport, based on each upstream's history. */
static void test_order(void)
{
	static const struct {
		const char *what;
		struct upstream upstreams[2];
		uint32_t refused;
		const char *order; /* of four attempts; t: also over TCP */
	} rows[] = {
		{ "in turn", { { .unresponsive = false } }, 0, "0 1 0t 1t" },
		{ "a silent one last", { { .unresponsive = true } }, 0, "1 0 1t 0t" },
		{ "but each once before any twice",
		  { { .unresponsive = false }, { .unresponsive = true } },
		  0,
		  "0 1 0t 1t" },
		{ "one that answers over TCP only", { { .stream = true } }, 0, "0t 1 0t 1t" },
		{ "not one that loops", { { .loops = true } }, 0, "1 1t 1 1t" },
		{ "nor one that has refused", { { .loops = false } }, 2, "0 0t 0 0t" },
		{ "none is left", { { .loops = true } }, 2, "- - - -" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct forward *forward = with_upstreams(2);
		struct strbuf order = STRBUF_INIT;
		struct forward_query *query;
		struct asker asker;
		bool tcp;

		memcpy(forward->upstreams, rows[i].upstreams, sizeof(rows[i].upstreams));
		query = open_query(forward, "example.org A", 1, &asker);
		query->refused = rows[i].refused;
		for (int attempt = 0; attempt < 4; attempt++) {
			strbuf_puts(&order, attempt ? " " : "");
			if (forward_next(forward, query, &tcp))
				strbuf_printf(&order, "%zu%s", query->at, tcp ? "t" : "");
			else
				strbuf_puts(&order, "-");
		}
		is(order.text, rows[i].order, rows[i].what);
		for (int attempt = 0; attempt < 600; attempt++)
			forward_next(forward, query, &tcp);
		ok(forward_usable(forward) == (rows[i].order[0] != '-') || rows[i].refused,
		   "whether any can be asked");
		strbuf_clear(&order);
		forward_close(forward, query);
		forward_free(forward);
	}
}

/* Which questions are this dnsd's own probes. */
static void test_probes(void)
{
	struct forward *forward = with_upstreams(15), *other = with_upstreams(15);
	struct forward_query *query;
	static const struct {
		const char *what, *format;
		int upstream; /* -1: not a probe */
	} rows[] = {
		{ "of the first upstream", "%s00.loop.internal TXT", 0 },
		{ "of the second", "%s01.loop.internal TXT", 1 },
		{ "of the last", "%s0e.loop.internal TXT", 14 },
		{ "of one that it does not have", "%s0f.loop.internal TXT", -1 },
		{ "nor has it this one", "%s10.loop.internal TXT", -1 },
		{ "a longer label", "%s000.loop.internal TXT", -1 },
		{ "a shorter one", "%s0.loop.internal TXT", -1 },
		{ "another name", "example.org TXT", -1 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *text = xasprintf(
			"%.*s%s", str_starts(rows[i].format, "%s") ? 16 : 0, forward->token,
			rows[i].format + (str_starts(rows[i].format, "%s") ? 2 : 0));
		struct asker asker;
		size_t upstream = 9;
		uint8_t wire[512];

		asker_parse(wire, dns_query(text, wire), false, 512, &asker);
		ok(forward_takes_probe(forward, &asker, &upstream) == (rows[i].upstream >= 0) &&
			   (rows[i].upstream < 0 || (int)upstream == rows[i].upstream),
		   "a probe: %s", rows[i].what);
		ok(!forward_takes_probe(other, &asker, &upstream), "not another dnsd's");
	}
	query = forward_open_probe(forward, PROBE_LOOP, 1, 7);
	ok(query->at == 1 && query->id == 7 && !query->key && query->probe == PROBE_LOOP,
	   "a probe of the second one");
	for (int kind = PROBE_ALIVE; kind <= PROBE_LOOP; kind++) {
		struct forward_query *sent = forward_open_probe(forward, kind, 1, 8);
		_cleanup_free_ char *got = dns_text(sent->wire, sent->size);
		uint8_t expected[512];
		_cleanup_free_ char *name = xasprintf("%s01.loop.internal TXT", forward->token);
		size_t size = dns_query(kind == PROBE_LOOP ? name : ". NS", expected);

		is(got, "NOERROR rd ad +edns=1232", "its flags");
		ok(message_same_question(sent->wire, sent->size, expected, size), "its question");
		forward_close(forward, sent);
	}
	forward_close(forward, query);
	forward_free(forward);
	forward_free(other);
}

/* Queries that no client waits for any more. */
static void test_spare(void)
{
	struct forward *forward = with_upstreams(1);
	struct client client = { .listener = 1 };
	struct forward_query *queries[2 * FORWARD_MAX];
	struct asker asker;
	char name[32];

	for (size_t i = 0; i < ARRAY_SIZE(queries); i++) {
		if (forward_spare(forward))
			ok(false, "there is room for query %zu", i + 1);
		snprintf(name, sizeof(name), "n%zu.org A", i);
		queries[i] = open_query(forward, name, (uint16_t)(i * 64), &asker);
	}
	forward_join(forward, queries[0], &client, &asker, NULL);
	ok(forward_spare(forward) == queries[1], "the oldest without a client makes room");
	ok(forward_by_id(forward, 64 * 99) == queries[99], "queries are found by their ids");
	ok(!forward_by_id(forward, 65), "others are not");
	forward_leave(forward, TAILQ_FIRST(&forward->clients));
	for (size_t i = 0; i < ARRAY_SIZE(queries); i++)
		forward_close(forward, queries[i]);
	forward_free(forward);
}

static void test_rate(void)
{
	struct map shares = MAP_INIT;
	struct share *share = share_get(&shares, "shop", 1000000);
	unsigned counts[3] = { 0 };

	for (int i = 0; i < SHARE_RATE + 1001; i++)
		counts[share_take(share, 1000000)]++;
	is_int(counts[SHARE_ANSWER], SHARE_RATE + 1, "a burst of one second is answered");
	is_int(counts[SHARE_TRUNCATE], 500, "then every second query is truncated");
	is_int(counts[SHARE_DROP], 500, "and the others are dropped");
	is_int(share_take(share, 1500000), SHARE_ANSWER, "half a second later there is room");
	ok(share_get(&shares, "shop", 1500000) == share, "a client keeps its share");
	for (int i = 0; i < SHARES_MAX + 10; i++) {
		_cleanup_free_ char *name = xasprintf("n%d", i);

		share_get(&shares, name, 9000000);
	}
	ok(shares.count < SHARES_MAX, "clients that use nothing are forgotten");
	share_get(&shares, "asks", 9000000)->forwards = 1;
	share_get(&shares, "talks", 9000000)->connections = 1;
	share_take(share_get(&shares, "busy", 9000000), 9000000);
	for (int i = 0; i < SHARES_MAX + 10; i++) {
		_cleanup_free_ char *name = xasprintf("m%d", i);

		share_get(&shares, name, 9000000);
	}
	ok(map_get(&shares, "asks") && map_get(&shares, "talks") && map_get(&shares, "busy"),
	   "others are not");
	map_clear(&shares, free);
}

static void test_equal(void)
{
	static const char *const texts[] = { "192.0.2.1",	 "192.0.2.2", "192.0.2.1:54",
					     "::ffff:192.0.2.1", "fe80::1%1", "fe80::1" };
	struct address a, b;
	unsigned wrong = 0;

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		for (size_t j = 0; j < ARRAY_SIZE(texts); j++) {
			address_parse(texts[i], 53, &a);
			address_parse(texts[j], 53, &b);
			wrong += address_equal(&a, &b) != (i == j);
		}
	}
	is_int(wrong, 0, "an address equals itself only");
}

static void test_addresses(void)
{
	static const struct {
		const char *text, *expected;
	} rows[] = {
		{ "192.0.2.1", "192.0.2.1:53" },
		{ "192.0.2.1:5300", "192.0.2.1:5300" },
		{ "::1", "[::1]:53" },
		{ "[fd00::1]:5300", "[fd00::1]:5300" },
		{ "[::1]", "[::1]:53" },
		{ "192.0.2.1:", NULL },
		{ "192.0.2.1:70000", NULL },
		{ "192.0.2.1:65536", NULL },
		{ "192.0.2.1:65535", "192.0.2.1:65535" },
		{ "192.0.2.1:1", "192.0.2.1:1" },
		{ "192.0.2.1:0", NULL },
		{ "localhost", NULL },
		{ "[::1", NULL },
		{ "[::1]x", NULL },
		{ "", NULL },
		{ "1.2.3", NULL },
		{ "fe80::1%lo", "[fe80::1%lo]:53" },
		{ "[fe80::1%1]:5300", "[fe80::1%lo]:5300" },
		{ "fe80::1%nix", NULL },
		{ "fe80::1%0", NULL },
		{ "192.0.2.1%lo", NULL },
	};
	struct address parsed, *addresses;
	char **others;

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *text = address_parse(rows[i].text, 53, &parsed) == 0
						    ? address_format(&parsed)
						    : NULL;

		is(text, rows[i].expected, rows[i].text);
	}
	is_int((long long)addresses_of_resolv_conf(
		       "# nameserver 9.9.9.9\nsearch a b\nnameserver 192.0.2.1\n"
		       "nameserver\t::1 \nnameserver x\nnameserver",
		       &addresses, &others),
	       2, "resolv.conf");
	ok(strv_count(others) == 1 && streq(others[0], "x"), "what is no address is named");
	strv_free(others);
	free(addresses);
	address_parse("127.9.9.9", 1, &parsed);
	ok(address_is_loopback(&parsed) && !address_is_wildcard(&parsed), "loopback");
	address_parse("::ffff:10.101.1.2", 1, &parsed);
	uint32_t address = 0;
	ok(address_ipv4(&parsed, &address) && address == 0x0a650102 &&
		   !address_is_loopback(&parsed),
	   "a mapped address");
	address_parse("[::]:53", 1, &parsed);
	ok(address_is_wildcard(&parsed), "wildcard");
	test_equal();
}

int main(void)
{
	long blocks;

	blocks_begin();
	blocks = blocks_live;
	test_judge();
	test_shares();
	test_repeated();
	test_order();
	test_probes();
	test_spare();
	test_rate();
	test_addresses();
	is_int(blocks_live - blocks, 0, "no memory is left behind");
	return tap_done();
}
