/* Tests how long an upstream's answer is cached, and how it is adapted for each client. */
#define BLOCKS_GUARDED
#include "tests/lib/blocks.h"

#include "tests/lib/dns.h"
#include "tests/tap.h"

static uint8_t wire[4096], out[UINT16_MAX];

/* Appends a record `SECTION TYPE TTL [MINIMUM]`, section 0 to 2; for SOA with that last number. */
static size_t add_record(const char *text, size_t size)
{
	unsigned section = 0, ttl = 0, minimum = 0;
	uint16_t type = 0, length;
	char name[16];

	if (sscanf(text, "%u %15s %u %u", &section, name, &ttl, &minimum) < 3 ||
	    knot_rrtype_from_string(name, &type) < 0)
		abort();
	length = type == KNOT_RRTYPE_SOA   ? 22
		 : type == KNOT_RRTYPE_A   ? 4
		 : type == KNOT_RRTYPE_MX  ? 3
		 : type == KNOT_RRTYPE_OPT ? 0
					   : 1;
	if (type == KNOT_RRTYPE_OPT)
		wire[size++] = 0;
	else
		memcpy(wire + size, "\xc0\x0c", 2), size += 2;
	knot_wire_write_u16(wire + size, type);
	knot_wire_write_u16(wire + size + 2, KNOT_CLASS_IN);
	knot_wire_write_u32(wire + size + 4, ttl);
	knot_wire_write_u16(wire + size + 8, length);
	size += 10;
	memset(wire + size, 0, length);
	if (length > 4)
		knot_wire_write_u32(wire + size + length - 4, minimum);
	knot_wire_write_u16(wire + 6 + 2 * section,
			    (uint16_t)(knot_wire_read_u16(wire + 6 + 2 * section) + 1));
	return size + length;
}

/* `QUERY; RECORD; …`: an answer to it. */
static size_t make_answer(const char *text)
{
	char **parts = strv_split(text, ";");
	size_t size = dns_query(parts[0], wire);

	knot_wire_set_qr(wire);
	for (char **part = parts + 1; *part; part++)
		size = add_record(*part, size);
	strv_free(parts);
	return size;
}

static void test_lifetimes(void)
{
	static const struct {
		const char *what, *answer;
		long long ttl; /* -1: malformed */
	} rows[] = {
		{ "RFC 1035, 3.2.1: the shortest time to live",
		  "a.org A; 0 A 300; 0 A 200; 1 NS 100; 2 A 50", 50 },
		{ "at most a day", "a.org A; 0 A 999999", 86400 },
		{ "RFC 2181, 8: the highest bit means zero", "a.org A; 0 A 2147483648", 0 },
		{ "the largest number", "a.org A; 0 A 2147483647", 86400 },
		{ "RFC 6891, 6.1.3: what looks like one in OPT does not count",
		  "a.org A; 0 A 300; 2 OPT 32768", 300 },
		{ "an alias with its address", "a.org A; 0 CNAME 20; 0 A 300", 20 },
		{ "RFC 2308, 5: a name that does not exist: the SOA record's last number",
		  "a.org A rcode=3; 1 SOA 900 60", 60 },
		{ "RFC 2308, 5: or its time to live", "a.org A rcode=3; 1 SOA 90 600", 90 },
		{ "RFC 2308, 5: at most three hours", "a.org A rcode=3; 1 SOA 99999 99999", 10800 },
		{ "RFC 2308, 2.2: no data", "a.org A; 1 SOA 900 60", 60 },
		{ "RFC 2308, 2.2: behind an alias", "a.org A; 0 CNAME 300; 1 SOA 900 60", 60 },
		{ "RFC 2308, 5: without an SOA record it is not kept", "a.org A; 0 CNAME 300", 0 },
		{ "RFC 2308, 5: nor a name that does not exist", "a.org A rcode=3; 1 NS 300", 0 },
		{ "an SOA record that was asked for", "a.org SOA; 0 SOA 900 60", 900 },
		{ "every record of a question for all", "a.org ANY; 0 A 300; 0 MX 200", 200 },
		{ "errors are not kept", "a.org A rcode=2; 1 SOA 900 60", 0 },
		{ "REFUSED with an answer", "a.org A rcode=5; 0 A 60", 0 },
		{ "truncated answers are not kept", "a.org A tc; 0 A 300", 0 },
		{ "RFC 6891, 6.1.3: nor an error whose lower bits are NOERROR",
		  "a.org A; 0 A 300; 2 OPT 16777216", 0 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct reply *reply = reply_new(wire, make_answer(rows[i].answer));

		is_int(reply ? (long long)reply->ttl : -1, rows[i].ttl, rows[i].what);
		free(reply);
	}
}

static void test_damage(void)
{
	size_t size = make_answer("a.org A; 0 A 60; 0 A 60"), whole = size - 16, cut;
	unsigned wrong = 0;

	for (cut = 0; cut < size; cut++) {
		struct reply *reply = reply_new(wire, cut);

		wrong += reply != NULL;
		free(reply);
	}
	is_int(wrong, 0, "an answer that ends too early is malformed");
	knot_wire_set_tc(wire);
	for (cut = whole; cut < size; cut++) {
		struct reply *reply = reply_new(wire, cut);

		wrong += !reply || reply->size != whole || knot_wire_get_ancount(reply->wire) != 1;
		free(reply);
	}
	is_int(wrong, 0, "a truncated one has its whole records");
}

/* An answer to `a.org A` with that many records, from hexadecimal digits. The labels of the
 * question's name are at 12 and 14, its end at 18, the first record at 23. */
static struct reply *reply_of(const char *hex, uint16_t records)
{
	size_t size = dns_query("a.org A", wire);
	unsigned byte;
	int used;

	for (; sscanf(hex, " %2x%n", &byte, &used) == 1; hex += used)
		wire[size++] = (uint8_t)byte;
	knot_wire_set_qr(wire);
	knot_wire_set_ancount(wire, records);
	return reply_new(wire, size);
}

/* A pointer to bytes that are not a name would resolve differently in a client's answer, which has
 * its own header and TTLs. Many of these bytes are zero, which reads as the root. */
static void test_pointers(void)
{
	static const struct {
		const char *what;
		unsigned to;
		bool good;
	} rows[] = {
		{ "the question's name", 12, true },
		{ "a part of it", 14, true },
		{ "its end", 18, true },
		{ "an owner, which is a pointer itself", 23, true },
		{ "a name in a record's data", 35, true },
		{ "the pointer that ends it", 37, true },
		{ "an owner, the root", 39, true },
		{ "the header", 4, false },
		{ "the last number of the header", 10, false },
		{ "the question's type", 19, false },
		{ "a time to live", 29, false },
		{ "the text of a record", 51, false },
		{ "its own record's time to live", 58, false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		/* CNAME x.a.org at 23, TXT at 39. */
		static const char before[] = "c00c 0005 0001 00000000 0004 0178c00c "
					     "00 0010 0001 00000000 0002 0100";
		_cleanup_free_ char *owner = xasprintf("%s %04x 0001 0001 00000000 0004 0a000001",
						       before, 0xc000 | rows[i].to);
		_cleanup_free_ char *data = xasprintf("%s c00c 0005 0001 00000000 0002 %04x",
						      before, 0xc000 | rows[i].to);
		_cleanup_free_ struct reply *a = reply_of(owner, 3), *b = reply_of(data, 3);

		ok(!a == !rows[i].good, "RFC 1035, 4.1.4: an owner that points to %s",
		   rows[i].what);
		ok(!b == !rows[i].good, "RFC 1035, 4.1.4: data that points to %s", rows[i].what);
	}
}

/* The positions of names in the data of each type. c00c points to the question's name; c004 points
 * to no name. */
static void test_data(void)
{
	static const struct {
		const char *type, *data;
		bool good;
	} rows[] = {
		{ "A", "0a000001", true },
		{ "A", "0a0000", false },
		{ "A", "0a00000100", false },
		{ "NS", "c00c", true },
		{ "NS", "c004", false },
		{ "NS", "", false },
		{ "NS", "c00c00", false },
		{ "NS", "0161", false },
		{ "SOA", "c00cc00e 00000001 00000002 00000003 00000004 00000005", true },
		{ "SOA", "c00cc004 00000001 00000002 00000003 00000004 00000005", false },
		{ "SOA", "c00cc00e 00000001 00000002 00000003 00000004 000005", false },
		{ "MX", "000ac00c", true },
		{ "MX", "000ac004", false },
		{ "MX", "00", false },
		{ "SRV", "000000010050c00c", true },
		{ "SRV", "000000010050c004", false },
		{ "NAPTR", "00010001 0155 00 00 c00c", true },
		{ "NAPTR", "00010001 0155 00 00 c004", false },
		{ "NAPTR", "00010001 0155", false },
		{ "RRSIG", "00010802 0000003c 00000001 00000002 0003 c00c abcdef", true },
		{ "RRSIG", "00010802 0000003c 00000001 00000002 0003 c004 abcdef", false },
		{ "TYPE7", "c00c", true }, /* MB, obsolete */
		{ "TYPE7", "c004", false },
		{ "TXT", "02c004", true },
		{ "TYPE1000", "c004", true }, /* RFC 3597, 4: its data contains no names */
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ struct reply *reply = NULL;
		_cleanup_free_ char *hex = NULL;
		size_t digits = 0;
		uint16_t type = 0;

		for (const char *at = rows[i].data; *at; at++)
			digits += *at != ' ';
		if (knot_rrtype_from_string(rows[i].type, &type) < 0)
			abort();
		hex = xasprintf("c00c %04x 0001 0000003c %04zx %s", type, digits / 2, rows[i].data);
		reply = reply_of(hex, 1);
		ok(!reply == !rows[i].good, "%s %s %s", rows[i].type, rows[i].data,
		   rows[i].good ? "is handed on" : "is malformed");
	}
}

static void test_clients(void)
{
	static const struct {
		const char *what, *answer, *query;
		size_t limit;
		uint32_t age;
		const char *expected;
	} rows[] = {
		{ "RFC 1035, 4.1.1: the client's id, flags and spelling",
		  "a.org A ad cd rd; 0 A 60", "A.Org A rd", 512, 0,
		  "NOERROR qr rd ra; A.Org. 60 A 0.0.0.0" },
		{ "RFC 6840, 5.8: AD for a client that asks for it", "a.org A ad; 0 A 60",
		  "a.org A ad", 512, 0, "NOERROR qr ra ad; a.org. 60 A 0.0.0.0" },
		{ "RFC 6840, 5.8: or that sets DO", "a.org A ad; 0 A 60; 2 OPT 0", "a.org A do",
		  512, 0, "NOERROR qr ra ad; a.org. 60 A 0.0.0.0 +edns=1232 do" },
		{ "RFC 4035, 3.2.2: not for what was not validated", "a.org A; 0 A 60",
		  "a.org A ad cd", 512, 0, "NOERROR qr ra cd; a.org. 60 A 0.0.0.0" },
		{ "RFC 6891, 6.1.1: no OPT record for a client without one",
		  "a.org A; 0 A 60; 2 OPT 0", "a.org A", 512, 0,
		  "NOERROR qr ra; a.org. 60 A 0.0.0.0" },
		{ "RFC 6891, 6.1.3: an error that needs an OPT record is SERVFAIL",
		  "a.org A; 2 OPT 16777216", "a.org A", 512, 0, "SERVFAIL qr ra" },
		{ "RFC 6891, 6.1.1: one for a client with one", "a.org A rcode=3; 1 SOA 60 5",
		  "a.org A edns", 512, 0,
		  "NXDOMAIN qr ra;; a.org. 60 SOA . . 0 0 0 0 5 +edns=1232" },
		{ "RFC 1035, 3.2.1: older answers have less time to live",
		  "a.org A; 0 A 60; 1 NS 7; 2 A 9", "a.org A", 512, 8,
		  "NOERROR qr ra; a.org. 52 A 0.0.0.0; a.org. 0 NS .; a.org. 1 A 0.0.0.0" },
		{ "RFC 2181, 9: records that do not fit are left out, and TC says so",
		  "a.org A; 0 A 1; 0 A 2; 0 A 3", "a.org A", 23 + 32, 0,
		  "NOERROR qr tc ra; a.org. 1 A 0.0.0.0, a.org. 2 A 0.0.0.0" },
		{ "RFC 2181, 9: one byte less", "a.org A; 0 A 1; 0 A 2; 0 A 3", "a.org A", 23 + 31,
		  0, "NOERROR qr tc ra; a.org. 1 A 0.0.0.0" },
		{ "RFC 6891, 6.1.1: the OPT record needs its place", "a.org A; 0 A 1; 0 A 2; 0 A 3",
		  "a.org A edns", 23 + 32 + 10, 0,
		  "NOERROR qr tc ra; a.org. 1 A 0.0.0.0 +edns=1232" },
		{ "RFC 2181, 9: authority records count", "a.org A; 0 A 1; 1 A 2", "a.org A",
		  23 + 16, 0, "NOERROR qr tc ra; a.org. 1 A 0.0.0.0" },
		{ "RFC 2181, 9: additional ones may be missing", "a.org A; 0 A 1; 2 A 2", "a.org A",
		  23 + 16, 0, "NOERROR qr ra; a.org. 1 A 0.0.0.0" },
		{ "all of them fit", "a.org A; 0 A 1; 1 A 2; 2 A 3", "a.org A", 23 + 48, 0,
		  "NOERROR qr ra; a.org. 1 A 0.0.0.0; a.org. 2 A 0.0.0.0; a.org. 3 A 0.0.0.0" },
		{ "RFC 8945, 5.3: a signature of the message ends with it",
		  "a.org A; 0 A 1; 2 OPT 0; 2 A 3", "a.org A", 512, 0,
		  "NOERROR qr ra; a.org. 1 A 0.0.0.0" },
		{ "RFC 8945, 5.3: also without EDNS", "a.org A; 0 A 1; 2 A 2; 2 TSIG 0",
		  "a.org A edns", 512, 0,
		  "NOERROR qr ra; a.org. 1 A 0.0.0.0;; a.org. 2 A 0.0.0.0 +edns=1232" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct reply *reply = reply_new(wire, make_answer(rows[i].answer));
		_cleanup_free_ char *got = NULL;
		struct asker asker;
		size_t size;

		asker_parse(wire, dns_query(rows[i].query, wire), false, rows[i].limit, &asker);
		size = reply_write(reply, &asker, rows[i].age, out);
		got = dns_text(out, size);
		is(got, rows[i].expected, rows[i].what);
		ok(size <= rows[i].limit && knot_wire_get_id(out) == 0x1234, "within its limit");
		free(reply);
	}
}

static bool same_key(const char *a, const char *b)
{
	char keys[2][ASKER_KEY_MAX];
	struct asker asker;

	asker_parse(wire, dns_query(a, wire), false, 512, &asker);
	asker_key(&asker, keys[0]);
	asker_parse(wire, dns_query(b, wire), true, 1232, &asker);
	asker_key(&asker, keys[1]);
	return streq(keys[0], keys[1]);
}

static void test_keys(void)
{
	static const struct {
		const char *a, *b;
		bool same;
	} rows[] = {
		{ "a.org A", "A.ORG A edns id=7 ad", true },
		{ "a.org A", "a.org AAAA", false },
		{ "a.org A", "b.org A", false },
		{ "a.org A", "a.org A CH", false },
		{ "a.org A", "a.org RP", false },
		{ "a.org A", "a.org CAA", false },
		{ "a.org MX", "a.org MINFO", false },
		{ "a.org A", "a.org A do", false },
		{ "a.org A", "a.org A cd", false },
		{ "a.org A", "a.org A rd", false },
		{ "a.org A do", "a.org A cd", false },
		{ "a.org A rd", "a.org A cd", false },
		{ "a.b.org A", "a\\.b.org A", false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		ok(same_key(rows[i].a, rows[i].b) == rows[i].same, "%s and %s %s an answer",
		   rows[i].a, rows[i].b, rows[i].same ? "share" : "do not share");
}

/* The query that is sent upstream, and the client's answer if the upstream does not respond. */
static void test_queries(void)
{
	static const struct {
		const char *query, *asked, *refused;
	} rows[] = {
		{ "A.org A", "NOERROR ad +edns=1232", "SERVFAIL qr ra" },
		{ "a.org AAAA rd edns", "NOERROR rd ad +edns=1232",
		  "SERVFAIL qr rd ra +edns=1232" },
		{ "a.org A cd do z aa tc rcode=3", "NOERROR ad cd +edns=1232 do",
		  "SERVFAIL qr ra cd +edns=1232 do" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		uint8_t query[ASKER_QUERY_MAX], refusal[ANSWER_REFUSE_MAX];
		size_t size = dns_query(rows[i].query, wire), asked, refused;
		_cleanup_free_ char *text = NULL, *refusal_text = NULL;
		struct asker asker;

		asker_parse(wire, size, false, 512, &asker);
		asked = asker_query(&asker, 0xabcd, query);
		text = dns_text(query, asked);
		is(text, rows[i].asked, "RFC 6840, 5.7: the query that an upstream gets");
		ok(knot_wire_get_id(query) == 0xabcd &&
			   memcmp(query + 12, wire + 12, asker.question) == 0 &&
			   asked == 12 + asker.question + KNOT_EDNS_MIN_SIZE,
		   "its id and question");
		refused = asker_refuse(&asker, KNOT_RCODE_SERVFAIL, refusal);
		refusal_text = dns_text(refusal, refused);
		is(refusal_text, rows[i].refused, "the answer when there is none");
		ok(knot_wire_get_id(refusal) == 0x1234 &&
			   memcmp(refusal + 12, wire + 12, asker.question) == 0,
		   "with the client's id and question");
	}
}

static struct reply *make_reply(const char *text)
{
	return reply_new(wire, make_answer(text));
}

static void test_cache(void)
{
	struct cache *cache = cache_new();
	const struct reply *reply;
	uint32_t age = 9;
	char key[16];

	ok(!cache_get(cache, "a", 5000000, &age), "an empty cache");
	cache_put(cache, "a", make_reply("a.org A; 0 A 3"), 5000000);
	reply = cache_get(cache, "a", 5999999, &age);
	ok(reply && age == 0, "a reply");
	reply = cache_get(cache, "a", 7999999, &age);
	ok(reply && age == 2, "that is older");
	ok(!cache_get(cache, "a", 8000000, &age), "until its time is over");
	ok(!cache->entries.count && !cache->bytes, "then it is gone");
	cache_put(cache, "a", make_reply("a.org A; 0 A 0"), 5000000);
	ok(!cache->entries.count, "one that may not be kept");
	cache_put(cache, "a", make_reply("a.org A; 0 A 3"), 5000000);
	cache_put(cache, "a", make_reply("a.org A; 0 A 3; 0 A 3"), 5000000);
	reply = cache_get(cache, "a", 5000000, &age);
	ok(cache->entries.count == 1 && knot_wire_get_ancount(reply->wire) == 2 &&
		   cache->bytes == reply->size,
	   "a later reply replaces the one before");
	for (int i = 0; i < CACHE_ENTRIES_MAX; i++) {
		cache_get(cache, "a", 5000000, &age);
		snprintf(key, sizeof(key), "%d", i);
		cache_put(cache, key, make_reply("a.org A; 0 A 3"), 5000000);
	}
	is_int((long long)cache->entries.count, CACHE_ENTRIES_MAX, "a full cache");
	ok(cache_get(cache, "a", 5000000, &age) && !cache_get(cache, "0", 5000000, &age) &&
		   cache_get(cache, "1", 5000000, &age),
	   "has forgotten what was not used for longest");
	cache_free(cache);
}

/* With answers of 8 KiB, the cache is limited by size. */
static void test_bytes(void)
{
	struct cache *cache = cache_new();
	char key[16];

	for (int i = 0; i < 1000; i++) {
		struct reply *reply = xcalloc(1, sizeof(*reply) + CACHE_REPLY_MAX);

		reply->size = CACHE_REPLY_MAX;
		reply->ttl = 60;
		snprintf(key, sizeof(key), "%d", i);
		cache_put(cache, key, reply, 1);
	}
	is_int((long long)cache->bytes, CACHE_BYTES_MAX, "a cache that is full of large replies");
	is_int((long long)cache->entries.count, CACHE_BYTES_MAX / CACHE_REPLY_MAX,
	       "has as many as fit");
	struct reply *large = xcalloc(1, sizeof(*large));
	large->size = CACHE_REPLY_MAX + 1;
	large->ttl = 60;
	cache_put(cache, "large", large, 1);
	uint32_t age;
	ok(!cache_get(cache, "large", 1, &age), "a larger one is not kept");
	cache_free(cache);
}

int main(void)
{
	long blocks;

	blocks_begin();
	blocks = blocks_live;
	test_lifetimes();
	test_damage();
	test_pointers();
	test_data();
	test_clients();
	test_keys();
	test_queries();
	test_cache();
	test_bytes();
	is_int(blocks_live - blocks, 0, "no memory is left behind");
	return tap_done();
}
