/* Fuzzes the relaying of an upstream's answer. The client must get a complete packet within its
 * size limit, with its own id and question, and with the upstream's records except for the TTL.
 *
 * The first byte selects the client's query, and the second the age of the reply; the rest is the
 * packet.
 *
 * covers: dnsd/reply.c dnsd/message.c
 *
 * options: -max_len=1500 */
#include "dnsd/dnsd.h"

#include <ctype.h>

#include "tests/unit/fuzz/fuzz.h"

static void holds_packet(const uint8_t *wire, size_t size)
{
	_cleanup_free_ uint8_t *copy = xmemdup(wire, size);
	size_t at = KNOT_WIRE_HEADER_SIZE + message_question(copy, size);
	struct record record;

	HOLDS(at > KNOT_WIRE_HEADER_SIZE);
	for (size_t left = message_records(copy); left; left--, at = record.end)
		HOLDS(message_record(copy, size, at, &record));
	HOLDS(at == size);
}

/* Names may differ in case, because the question keeps the client's spelling. */
static void holds_record(const knot_rrset_t *a, const knot_rrset_t *b)
{
	HOLDS(a->type == b->type && a->rclass == b->rclass && a->rrs.size == b->rrs.size);
	HOLDS(knot_dname_is_case_equal(a->owner, b->owner));
	for (uint16_t i = 0; a->rrs.count && i < a->rrs.rdata->len; i++)
		HOLDS(tolower(a->rrs.rdata->data[i]) == tolower(b->rrs.rdata->data[i]));
}

/* Compares the records as a client parses them, if the upstream's packet can be parsed. */
static void holds_records(const uint8_t *upstream, size_t size, const uint8_t *client,
			  size_t written)
{
	_cleanup_free_ uint8_t *one = xmemdup(upstream, size), *other = xmemdup(client, written);
	knot_pkt_t *a = knot_pkt_new(one, (uint16_t)size, NULL);
	knot_pkt_t *b = knot_pkt_new(other, (uint16_t)written, NULL);

	if (knot_pkt_parse(a, 0) == KNOT_EOK) {
		HOLDS(knot_pkt_parse(b, 0) == KNOT_EOK);
		for (int s = KNOT_ANSWER; s <= KNOT_ADDITIONAL; s++) {
			const knot_pktsection_t *of_a = knot_pkt_section(a, s);
			const knot_pktsection_t *of_b = knot_pkt_section(b, s);

			for (uint16_t i = 0; i < of_b->count; i++) {
				const knot_rrset_t *rr = knot_pkt_rr(of_b, i);

				if (rr->type == KNOT_RRTYPE_OPT)
					continue;
				HOLDS(i < of_a->count);
				holds_record(knot_pkt_rr(of_a, i), rr);
			}
		}
	}
	knot_pkt_free(a);
	knot_pkt_free(b);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const uint16_t limits[] = { DNSD_UDP_MIN, 700, DNSD_UDP_MAX, UINT16_MAX };
	struct cursor c = { data, data + size };
	uint8_t flags = cursor_byte(&c), age = cursor_byte(&c);
	size_t left = cursor_left(&c), written;
	_cleanup_free_ uint8_t *wire = xmalloc(left), *out = NULL;
	_cleanup_free_ struct reply *reply = NULL;
	char key[ASKER_KEY_MAX];
	struct asker asker;

	memcpy(wire, c.at, left);
	reply = reply_new(wire, left);
	if (!reply)
		return 0;
	HOLDS(reply->ttl <= 86400);
	HOLDS(asker_parse(wire, left, flags & 4, limits[flags & 3], &asker));
	asker.edns = flags & 8;
	asker.dnssec = (flags & 24) == 24;
	asker.header[0] ^= 0x55;
	asker_key(&asker, key);
	HOLDS(strlen(key) < sizeof(key));
	out = xmalloc(asker.limit);
	written = reply_write(reply, &asker, age, out);
	HOLDS(written <= asker.limit);
	HOLDS(memcmp(out, asker.header, 2) == 0 && knot_wire_get_qr(out));
	HOLDS(memcmp(out + KNOT_WIRE_HEADER_SIZE, asker.wire, asker.question) == 0);
	holds_packet(out, written);
	holds_records(wire, left, out, written);
	return 0;
}
