/* Tests memoised answers. A repeated query gets the zone's answer, each address is first equally
 * often, and a change of the zone invalidates every entry. */
#define BLOCKS_GUARDED
#include "tests/lib/blocks.h"

#include "tests/lib/dns.h"
#include "tests/tap.h"

static uint8_t query[512], out[DNSD_UDP_MAX];

static void put(struct memo *memo, const struct answer_caller *caller, const char *asked,
		const uint8_t *answer, size_t size)
{
	memo_put(memo, caller, query, dns_query(asked, query), answer, size, 0);
}

/* The answer as text; NULL: there is none. */
static char *get(struct memo *memo, const struct answer_caller *caller, const char *asked)
{
	size_t size = 0, length = dns_query(asked, query);

	return memo_get(memo, caller, query, length, out, &size) ? dns_text(out, size) : NULL;
}

/* An answer to `asked` with that many addresses from 10.0.0.1 upwards, and an OPT record. */
static size_t make_answer(const char *asked, int addresses, uint16_t type, uint8_t *answer)
{
	size_t size = dns_query(asked, answer);

	knot_wire_set_qr(answer);
	knot_wire_set_ancount(answer, (uint16_t)addresses);
	for (int i = 1; i <= addresses; i++) {
		const uint8_t record[] = { 0xc0, 12, 0, (uint8_t)type, 0, 1, 0, 0, 0, 1, 0, 4,
					   10,	 0,  0, (uint8_t)i };

		memcpy(answer + size, record, sizeof(record));
		size += sizeof(record);
	}
	return message_put_edns(answer, size, 0, false);
}

static void is_answer(struct memo *memo, const struct answer_caller *caller, const char *asked,
		      const char *expected, const char *what)
{
	_cleanup_free_ char *got = get(memo, caller, asked);

	is(got, expected, what);
}

/* More queries than the table holds: a lookup returns the correct answer or none. */
static void test_many(struct memo *memo, const struct answer_caller *caller)
{
	unsigned found = 0, wrong = 0;
	uint8_t answer[2048];

	for (int round = 0; round < 2; round++) {
		for (int i = 0; i < 40000; i++) {
			_cleanup_free_ char *name = xasprintf("n%d.b A", i);
			size_t length = dns_query(name, query), size = 0;

			if (round == 0) {
				size = make_answer(name, 1, KNOT_RRTYPE_A, answer);
				memcpy(answer + size - KNOT_EDNS_MIN_SIZE - 4, &i, sizeof(i));
				memo_put(memo, caller, query, length, answer, size, 0);
			} else if (memo_get(memo, caller, query, length, out, &size)) {
				found++;
				wrong += memcmp(out + size - KNOT_EDNS_MIN_SIZE - 4, &i,
						sizeof(i)) != 0;
			}
		}
	}
	ok(found > 20000 && found <= 32768, "%u of 40,000 queries are remembered", found);
	is_int(wrong, 0, "each has its own answer");
}

int main(void)
{
	static const char shop[] = "shop";
	struct answer_caller caller = { .caller = { .ns = shop } }, other = { .allowed = true },
			     candidate = { .caller = { .ns = shop, .candidate = true } };
	struct memo *memo;
	long blocks;
	unsigned firsts[5] = { 0 };
	uint8_t answer[2048];
	size_t size = make_answer("a.b A", 1, KNOT_RRTYPE_A, answer);

	blocks_begin();
	blocks = blocks_live;
	memo = memo_new();
	is_answer(memo, &caller, "a.b A", NULL, "nothing yet");
	put(memo, &caller, "a.b A", answer, size);
	is_answer(memo, &caller, "a.b A", "NOERROR qr; a.b. 1 A 10.0.0.1 +edns=1232", "the answer");
	is_answer(memo, &caller, "a.b A id=9", "NOERROR qr; a.b. 1 A 10.0.0.1 +edns=1232",
		  "to another id");
	is_int(knot_wire_get_id(out), 9, "which it has");
	is_answer(memo, &caller, "a.b A rd", NULL, "not with another flag");
	is_answer(memo, &caller, "a.b A edns", NULL, "nor with EDNS");
	is_answer(memo, &caller, "A.b A", NULL, "nor in another case");
	is_answer(memo, &other, "a.b A", NULL, "nor for another namespace");
	is_answer(memo, &candidate, "a.b A", NULL, "nor for a candidate");
	is_int(memo_get(memo, &caller, query, 11, out, &size), 0, "a part of a header");

	size = make_answer("a.b A", 4, KNOT_RRTYPE_A, answer);
	put(memo, &caller, "a.b A", answer, size);
	for (caller.rotation = 0; caller.rotation < 400; caller.rotation++) {
		_cleanup_free_ char *got = get(memo, &caller, "a.b A");
		const char *address = strstr(got, "10.0.0.");
		int first = address ? address[7] - '0' : 0;
		_cleanup_free_ char *expected = xasprintf(
			"NOERROR qr; a.b. 1 A 10.0.0.%d, a.b. 1 A 10.0.0.%d, a.b. 1 A 10.0.0.%d, "
			"a.b. 1 A 10.0.0.%d +edns=1232",
			first, first % 4 + 1, (first + 1) % 4 + 1, (first + 2) % 4 + 1);

		if (!streq(got, expected))
			is(got, expected, "four addresses in turn");
		else
			firsts[first]++;
	}
	for (int i = 1; i <= 4; i++)
		is_int(firsts[i], 100, "each is the first as often as the others");

	memo_clear(memo);
	is_answer(memo, &caller, "a.b A", NULL, "nothing outlives a change");
	size = make_answer("a.b A", 2, KNOT_RRTYPE_NULL, answer);
	put(memo, &caller, "a.b A", answer, size);
	is_answer(memo, &caller, "a.b A", NULL, "several records of another type take turns, too");
	size = make_answer("a.b A", 2, KNOT_RRTYPE_A, answer);
	knot_wire_set_tc(answer);
	put(memo, &caller, "a.b A", answer, size);
	is_answer(memo, &caller, "a.b A", NULL, "a truncated answer has some records by chance");
	size = make_answer("a.b A", 40, KNOT_RRTYPE_A, answer);
	put(memo, &caller, "a.b A", answer, size);
	is_answer(memo, &caller, "a.b A", NULL, "a large answer");
	test_many(memo, &other);
	memo_free(memo);
	is_int(blocks_live - blocks, 0, "no memory is left behind");
	return tap_done();
}
