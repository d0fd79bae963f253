/* Tests the answers to DNS packets: sizes, truncation and malformed input. */
#define BLOCKS_GUARDED
#include "tests/lib/blocks.h"

#include "tests/lib/dns.h"
#include "tests/tap.h"

#define SLOTS 100

/* A service with slots that are not ready, and a candidate service. */
static void add_gaps(struct zone *zone, struct strbuf *head, struct strbuf *facts)
{
	static const bool ready[] = { true, false, true, true, false, false, true };

	strbuf_clear(head);
	strbuf_clear(facts);
	strbuf_puts(head,
		    "{\"namespace\":\"gaps\",\"revision\":1,\"deploy\":\"d\",\"open\":{"
		    "\"deploy\":\"e\",\"epoch\":1},\"services\":[{\"name\":\"gaps\",\"ports\":"
		    "{\"http\":{\"port\":80}},\"slots\":[");
	strbuf_puts(facts, "{\"machine\":\"m\",\"namespace\":\"gaps\",\"instances\":[");
	for (int i = 0; i < 7; i++) {
		strbuf_printf(head, "%s{\"slot\":%d,\"instance\":\"g%d\",\"machine\":\"m\"}",
			      i ? "," : "", i, i);
		strbuf_printf(facts,
			      "{\"id\":\"g%d\",\"namespace\":\"gaps\",\"service\":\"gaps\","
			      "\"slot\":%d,\"state\":\"%s\",\"address\":\"10.101.2.%d\"},",
			      i, i, ready[i] ? "ready" : "unready", i);
	}
	for (int i = 0; i < 3; i++)
		strbuf_printf(facts,
			      "%s{\"id\":\"n%d\",\"namespace\":\"gaps\",\"service\":\"new\","
			      "\"slot\":%d,\"deploy\":\"e\",\"state\":\"%s\","
			      "\"address\":\"10.101.3.%d\"}",
			      i ? "," : "", i, i, i ? "starting" : "pulling", i);
	strbuf_puts(head, "]}]}");
	strbuf_puts(facts, "]}");
	zone_entry(zone, "ployz.v1.intent.namespace.gaps", 4, head->text, head->size);
	zone_entry(zone, "ployz.v1.facts.m.gaps", 5, facts->text, facts->size);
}

static struct zone *make_zone(void)
{
	static const char member[] = "{\"id\":\"m\",\"life_cycle\":\"active\"}";
	struct zone *zone = zone_new();
	struct strbuf head = STRBUF_INIT, facts = STRBUF_INIT;

	strbuf_puts(&head, "{\"namespace\":\"shop\",\"revision\":1,\"deploy\":\"d\",\"services\":[{"
			   "\"name\":\"web\",\"ports\":{\"http\":{\"port\":80}},\"slots\":[");
	strbuf_puts(&facts, "{\"machine\":\"m\",\"namespace\":\"shop\",\"instances\":[");
	for (int i = 0; i < SLOTS; i++) {
		strbuf_printf(&head, "%s{\"slot\":%d,\"instance\":\"i%d\",\"machine\":\"m\"}",
			      i ? "," : "", i, i);
		strbuf_printf(
			&facts,
			"%s{\"id\":\"i%d\",\"namespace\":\"shop\",\"service\":\"web\",\"slot\":%d,"
			"\"state\":\"ready\",\"address\":\"10.101.1.%d\"}",
			i ? "," : "", i, i, i + 2);
	}
	strbuf_puts(&head, "]}]}");
	strbuf_puts(&facts, "]}");
	zone_entry(zone, "ployz.v1.intent.namespace.shop", 1, head.text, head.size);
	zone_entry(zone, "ployz.v1.intent.member.m", 1, member, strlen(member));
	zone_entry(zone, "ployz.v1.facts.m.shop", 2, facts.text, facts.size);
	zone_entry(zone, "ployz.v1.intent.namespace.news", 3, "{", 1);
	strbuf_clear(&head);
	strbuf_printf(&head,
		      "{\"namespace\":\"long\",\"revision\":2,\"deploy\":\"%0300d\",\"services\":["
		      "{\"name\":\"web\",\"slots\":[]}]}",
		      0);
	zone_entry(zone, "ployz.v1.intent.namespace.long", 6, head.text, head.size);
	add_gaps(zone, &head, &facts);
	zone_apply(zone, NULL);
	zone_settle(zone);
	strbuf_clear(&head);
	strbuf_clear(&facts);
	return zone;
}

static size_t make_query(const char *name, uint16_t type, int payload, uint8_t *wire)
{
	knot_pkt_t *pkt = knot_pkt_new(wire, 512, NULL);
	uint8_t dname[KNOT_DNAME_MAXLEN];
	size_t size;

	memset(wire, 0, KNOT_WIRE_HEADER_SIZE);
	name_write(name, dname);
	knot_wire_set_id(pkt->wire, 0x1234);
	knot_pkt_put_question(pkt, dname, KNOT_CLASS_IN, type);
	size = pkt->size;
	knot_pkt_free(pkt);
	if (payload) {
		uint8_t opt[11] = { 0, 0, 41, (uint8_t)(payload >> 8), (uint8_t)payload };

		memcpy(wire + size, opt, sizeof(opt));
		size += sizeof(opt);
		knot_wire_set_arcount(wire, 1);
	}
	return size;
}

static void test_sizes(const struct zone *zone)
{
	static const struct {
		const char *what, *name;
		uint16_t type;
		int payload;
		bool tcp;
		size_t most;
		bool cut;
		unsigned answers; /* 0: as many as fit */
	} rows[] = {
		{ "one slot", "1.web.shop.ployz.internal", KNOT_RRTYPE_A, 0, false, 512, false, 1 },
		{ "without EDNS", "web.shop.ployz.internal", KNOT_RRTYPE_A, 0, false, 512, true,
		  0 },
		{ "a tiny EDNS size", "web.shop.ployz.internal", KNOT_RRTYPE_A, 100, false, 512,
		  true, 0 },
		{ "a huge EDNS size", "web.shop.ployz.internal", KNOT_RRTYPE_A, 65000, false, 1232,
		  true, 0 },
		{ "TCP", "web.shop.ployz.internal", KNOT_RRTYPE_A, 0, true, 65535, false, SLOTS },
		{ "SRV, cut", "_http._tcp.web.shop.ployz.internal", KNOT_RRTYPE_SRV, 1232, false,
		  1232, true, 0 },
		{ "SRV over TCP", "_http._tcp.web.shop.ployz.internal", KNOT_RRTYPE_SRV, 0, true,
		  65535, false, SLOTS },
	};
	static uint8_t query[600], out[65535];

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct answer_caller caller = { .allowed = true,
						.tcp = rows[i].tcp,
						.loaded = true };
		size_t size = 0,
		       asked = make_query(rows[i].name, rows[i].type, rows[i].payload, query);
		int verdict = answer_make(zone, &caller, query, asked, out, &size);
		knot_pkt_t *parsed = knot_pkt_new(out, (uint16_t)size, NULL);
		unsigned count;

		ok(verdict == ANSWER_SEND && size <= rows[i].most &&
			   knot_pkt_parse(parsed, 0) == KNOT_EOK,
		   "%s: %zu bytes, a whole packet", rows[i].what, size);
		count = knot_wire_get_ancount(out);
		ok(rows[i].answers ? count == rows[i].answers : count > 0 && count < SLOTS,
		   "%s: %u answers", rows[i].what, count);
		is_int(!!knot_wire_get_tc(out), rows[i].cut, rows[i].what);
		is_int(knot_pkt_has_edns(parsed), rows[i].payload != 0, rows[i].what);
		knot_pkt_free(parsed);
	}
}

static void test_rules(const struct zone *zone)
{
	static const struct {
		const char *what, *name;
		uint16_t type;
		bool allowed, loaded;
		int verdict, rcode;
	} rows[] = {
		{ "strangers", "web.shop.ployz.internal", KNOT_RRTYPE_A, false, true, ANSWER_SEND,
		  KNOT_RCODE_REFUSED },
		{ "strangers, other zones", "example.org", KNOT_RRTYPE_A, false, true, ANSWER_SEND,
		  KNOT_RCODE_REFUSED },
		{ "a head that cannot be decoded", "web.news.ployz.internal", KNOT_RRTYPE_A, true,
		  true, ANSWER_SEND, KNOT_RCODE_SERVFAIL },
		{ "before the first load", "web.shop.ployz.internal", KNOT_RRTYPE_A, true, false,
		  ANSWER_SEND, KNOT_RCODE_SERVFAIL },
		{ "other zones before the first load", "example.org", KNOT_RRTYPE_A, true, false,
		  ANSWER_FORWARD, 0 },
		{ "a transfer", "ployz.internal", KNOT_RRTYPE_AXFR, true, true, ANSWER_SEND,
		  KNOT_RCODE_REFUSED },
		{ "an unknown type", "web.shop.ployz.internal", 65280, true, true, ANSWER_SEND,
		  KNOT_RCODE_NOERROR },
		{ "an unknown name", "nix.shop.ployz.internal", KNOT_RRTYPE_A, true, true,
		  ANSWER_SEND, KNOT_RCODE_NXDOMAIN },
		{ "a single label", "nix", KNOT_RRTYPE_A, true, true, ANSWER_SEND,
		  KNOT_RCODE_NXDOMAIN },
	};
	static uint8_t query[600], out[65535];

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct answer_caller caller = { .allowed = rows[i].allowed,
						.loaded = rows[i].loaded };
		size_t size = 0, asked = make_query(rows[i].name, rows[i].type, 0, query);
		int verdict = answer_make(zone, &caller, query, asked, out, &size);

		ok(verdict == rows[i].verdict &&
			   (verdict != ANSWER_SEND || knot_wire_get_rcode(out) == rows[i].rcode),
		   "%s", rows[i].what);
	}
}

/* Cases that no standard specifies. */
static void test_texts(const struct zone *zone)
{
	static const struct {
		const char *query;
		bool candidate;
		const char *expected;
	} rows[] = {
		{ "gaps.gaps.ployz.internal TXT", false,
		  "NOERROR qr aa ra; gaps.gaps.ployz.internal. 1 TXT \"deploy=d\" \"revision=1\" "
		  "\"ready=4/7\"" },
		{ "0.gaps.gaps.ployz.internal TXT", false,
		  "NOERROR qr aa ra; 0.gaps.gaps.ployz.internal. 1 TXT \"instance=g0\" "
		  "\"machine=m\" \"state=ready\"" },
		{ "1.gaps.gaps.ployz.internal TXT", false,
		  "NOERROR qr aa ra; 1.gaps.gaps.ployz.internal. 1 TXT \"instance=g1\" "
		  "\"machine=m\" \"state=unready\"" },
		{ "7.gaps.gaps.ployz.internal TXT", false,
		  "NXDOMAIN qr aa ra;; ployz.internal. 1 SOA ployz.internal. "
		  "hostmaster.ployz.internal. 1 3600 600 86400 1" },
		{ "new.gaps.ployz.internal TXT", true,
		  "NOERROR qr aa ra; new.gaps.ployz.internal. 1 TXT \"deploy=e\" \"ready=0/3\"" },
		{ "1.new.gaps.ployz.internal TXT", true,
		  "NOERROR qr aa ra; 1.new.gaps.ployz.internal. 1 TXT \"instance=n1\" "
		  "\"machine=m\" \"state=starting\"" },
		{ "1.new.gaps.ployz.internal A", true,
		  "NOERROR qr aa ra; 1.new.gaps.ployz.internal. 1 A 10.101.3.1" },
		{ "0.new.gaps.ployz.internal A", true,
		  "NOERROR qr aa ra;; ployz.internal. 1 SOA ployz.internal. "
		  "hostmaster.ployz.internal. 1 3600 600 86400 1" },
		{ "2.gaps.gaps.ployz.internal SRV", false,
		  "NOERROR qr aa ra;; ployz.internal. 1 SOA ployz.internal. "
		  "hostmaster.ployz.internal. 1 3600 600 86400 1" },
		{ "_http._tcp.gaps.gaps.ployz.internal A", false,
		  "NOERROR qr aa ra;; ployz.internal. 1 SOA ployz.internal. "
		  "hostmaster.ployz.internal. 1 3600 600 86400 1" },
		{ "web.long.ployz.internal TXT", false,
		  "NOERROR qr aa ra; web.long.ployz.internal. 1 TXT "
		  "\"deploy="
		  "00000000000000000000000000000000000000000000000000000000000000000000000000000000"
		  "00000000000000000000000000000000000000000000000000000000000000000000000000000000"
		  "00000000000000000000000000000000000000000000000000000000000000000000000000000000"
		  "00000000\" \"revision=2\" \"ready=0/0\"" },
		{ "web.long.ployz.internal A", false,
		  "NOERROR qr aa ra;; ployz.internal. 1 SOA ployz.internal. "
		  "hostmaster.ployz.internal. 1 3600 600 86400 1" },
		{ "ployz.internal A", false,
		  "NOERROR qr aa ra;; ployz.internal. 1 SOA ployz.internal. "
		  "hostmaster.ployz.internal. 1 3600 600 86400 1" },
	};
	uint8_t query[600], out[65535];

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct answer_caller caller = { .caller = { .ns = "gaps",
							    .candidate = rows[i].candidate },
						.allowed = true,
						.tcp = true,
						.loaded = true };
		size_t size = 0;
		_cleanup_free_ char *got = NULL;

		answer_make(zone, &caller, query, dns_query(rows[i].query, query), out, &size);
		got = dns_text(out, size);
		is(got, rows[i].expected, rows[i].query);
	}
}

/* The truncated answer that makes a client retry over TCP. */
static void test_refusal(void)
{
	uint8_t query[600], out[ANSWER_REFUSE_MAX];
	size_t size = dns_query("a.org A edns cd do rd", query);
	_cleanup_free_ char *got = NULL;

	size = answer_refuse(query, size, KNOT_RCODE_NOERROR, true, out);
	got = dns_text(out, size);
	is(got, "NOERROR qr tc rd ra cd +edns=1232 do", "RFC 6891, 7: TC with OPT and CD");
	ok(knot_wire_get_qdcount(out) == 1 && memcmp(out + 12, query + 12, 11) == 0,
	   "and the question");
}

/* A client that uses the first address reaches each ready instance equally often, regardless of
 * unready slots and of other queries in between. */
static void test_shares_of_slots(const struct zone *zone)
{
	static const struct {
		const char *name;
		uint16_t type;
		unsigned
			ready; /* slots 0, 2, 3 and 6 of seven, or of candidates 1 and 2 of three */
		bool candidate;
	} rows[] = {
		{ "gaps.gaps.ployz.internal", KNOT_RRTYPE_A, 4, false },
		{ "_http._tcp.gaps.gaps.ployz.internal", KNOT_RRTYPE_SRV, 4, false },
		{ "new.gaps.ployz.internal", KNOT_RRTYPE_A, 2, true },
	};
	static uint8_t query[600], out[65535];
	unsigned short random_state[3] = { 1, 2, 3 };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		unsigned firsts[256] = { 0 }, seen = 0, unfair = 0;
		size_t asked = make_query(rows[i].name, rows[i].type, 1232, query), size;

		for (int round = 0; round < 20000; round++) {
			struct answer_caller caller = {
				.caller = { .ns = "gaps", .candidate = rows[i].candidate },
				.allowed = true,
				.loaded = true,
				.rotation = (uint32_t)nrand48(random_state)
			};
			knot_pkt_t *parsed;
			const knot_rrset_t *rr;

			answer_make(zone, &caller, query, asked, out, &size);
			parsed = knot_pkt_new(out, (uint16_t)size, NULL);
			knot_pkt_parse(parsed, 0);
			rr = knot_pkt_rr(knot_pkt_section(parsed, KNOT_ANSWER), 0);
			/* The last byte of the address, or the digit of the target's slot. */
			firsts[rr->rrs.rdata->data[rr->type == KNOT_RRTYPE_A ? 3 : 7]]++;
			if (knot_wire_get_ancount(out) != rows[i].ready)
				unfair++;
			knot_pkt_free(parsed);
		}
		for (size_t n = 0; n < ARRAY_SIZE(firsts); n++) {
			double share = (double)firsts[n] * rows[i].ready / 20000;

			seen += firsts[n] != 0;
			unfair += firsts[n] && (share < 0.9 || share > 1.1);
		}
		ok(seen == rows[i].ready && !unfair, "%s: each is the first as often as the others",
		   rows[i].name);
	}
}

/* Every truncation and every single-byte change of a valid packet produces at most one answer. */
static void test_damage(const struct zone *zone)
{
	struct answer_caller caller = { .allowed = true, .loaded = true };
	uint8_t query[600], damaged[600], out[DNSD_UDP_MAX];
	size_t asked = make_query("web.shop.ployz.internal", KNOT_RRTYPE_A, 1232, query), size;
	static const uint8_t header[KNOT_WIRE_HEADER_SIZE] = { 0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 1 };
	unsigned wrong = 0, rounds = 0;

	for (size_t cut = 0; cut < asked; cut++) {
		int verdict = answer_make(zone, &caller, query, cut, out, &size);

		wrong += cut < KNOT_WIRE_HEADER_SIZE
				 ? verdict != ANSWER_DROP
				 : verdict != ANSWER_SEND ||
					   knot_wire_get_rcode(out) != KNOT_RCODE_FORMERR;
	}
	is_int(wrong, 0, "each cut: FORMERR, and silence without a whole header");
	for (uint16_t count = 0; count < 4; count++) {
		memcpy(damaged, query, asked);
		knot_wire_set_qdcount(damaged, count);
		answer_make(zone, &caller, damaged, count ? asked : 12, out, &size);
		is_int(knot_wire_get_rcode(out),
		       count == 1 ? KNOT_RCODE_NOERROR : KNOT_RCODE_FORMERR,
		       "a packet with another number of questions than one");
	}
	for (size_t at = 0; at < asked; at++) {
		for (int value = 0; value < 256; value++) {
			memcpy(damaged, query, asked);
			damaged[at] = (uint8_t)value;
			rounds++;
			size = 0;
			if (answer_make(zone, &caller, damaged, asked, out, &size) == ANSWER_SEND &&
			    (size < KNOT_WIRE_HEADER_SIZE || size > DNSD_UDP_MAX ||
			     !knot_wire_get_qr(out)))
				wrong++;
		}
	}
	ok(rounds && !wrong, "%u packets with one byte changed", rounds);
	srandom(1);
	for (int round = 0; round < 200000; round++) {
		size_t length = (size_t)random() % 200;

		for (size_t i = 0; i < length; i++)
			damaged[i] = (uint8_t)random();
		if (round % 2 && length > 12)
			memcpy(damaged, header, sizeof(header));
		answer_make(zone, &caller, damaged, length, out, &size);
	}
	ok(true, "noise");
}

int main(void)
{
	struct zone *zone;
	long blocks;

	blocks_begin();
	blocks = blocks_live;
	zone = make_zone();
	test_sizes(zone);
	test_rules(zone);
	test_texts(zone);
	test_refusal();
	test_shares_of_slots(zone);
	test_damage(zone);
	zone_free(zone);
	is_int(blocks_live - blocks, 0, "no memory is left behind");
	return tap_done();
}
