/* Message (pure): parses the sections of a packet, and writes headers and OPT records. */
#include "dnsd/message.h"

#include <ctype.h>

size_t message_question(const uint8_t *wire, size_t size)
{
	int length;

	if (size <= KNOT_WIRE_HEADER_SIZE || knot_wire_get_qdcount(wire) != 1)
		return 0;
	/* With a NULL `pkt`, libknot rejects compression pointers, which are invalid in a
	 * question. */
	length = knot_dname_wire_check(wire + KNOT_WIRE_HEADER_SIZE, wire + size, NULL);
	if (length <= 0 || KNOT_WIRE_HEADER_SIZE + (size_t)length + 4 > size)
		return 0;
	return (size_t)length + 4;
}

bool message_same_question(const uint8_t *a, size_t a_size, const uint8_t *b, size_t b_size)
{
	size_t question = message_question(a, a_size);

	if (!question || question != message_question(b, b_size))
		return false;
	a += KNOT_WIRE_HEADER_SIZE;
	b += KNOT_WIRE_HEADER_SIZE;
	/* tolower() does not change length bytes, because they are smaller than 'A'. */
	for (size_t i = 0; i < question - 4; i++)
		if (tolower(a[i]) != tolower(b[i]))
			return false;
	return memcmp(a + question - 4, b + question - 4, 4) == 0;
}

bool message_record(const uint8_t *wire, size_t size, size_t at, struct record *ret)
{
	int length = at < size ? knot_dname_wire_check(wire + at, wire + size, wire) : 0;
	size_t fixed = at + (size_t)MAX2(length, 0);

	if (length <= 0 || fixed + 10 > size)
		return false;
	ret->ttl_at = fixed + 4;
	ret->type = knot_wire_read_u16(wire + fixed);
	ret->ttl = knot_wire_read_u32(wire + fixed + 4);
	ret->data = fixed + 10;
	ret->end = ret->data + knot_wire_read_u16(wire + fixed + 8);
	return ret->end <= size;
}

size_t message_records(const uint8_t *wire)
{
	return (size_t)knot_wire_get_ancount(wire) + knot_wire_get_nscount(wire) +
	       knot_wire_get_arcount(wire);
}

bool message_edns(const uint8_t *wire, size_t size, struct record *ret)
{
	size_t at = KNOT_WIRE_HEADER_SIZE + message_question(wire, size);
	size_t records = size >= KNOT_WIRE_HEADER_SIZE ? message_records(wire) : 0;

	if (at == KNOT_WIRE_HEADER_SIZE && records && knot_wire_get_qdcount(wire))
		return false;
	for (; records && message_record(wire, size, at, ret); records--, at = ret->end)
		if (ret->type == KNOT_RRTYPE_OPT)
			return true;
	return false;
}

size_t message_put_edns(uint8_t *wire, size_t size, uint8_t extended, bool dnssec)
{
	uint8_t *opt = wire + size;

	memset(opt, 0, KNOT_EDNS_MIN_SIZE);
	knot_wire_write_u16(opt + 1, KNOT_RRTYPE_OPT);
	knot_wire_write_u16(opt + 3, DNSD_UDP_MAX);
	opt[KNOT_EDNS_EXT_RCODE_POS] = extended;
	if (dnssec)
		opt[7] = 0x80;
	knot_wire_set_arcount(wire, (uint16_t)(knot_wire_get_arcount(wire) + 1));
	return size + KNOT_EDNS_MIN_SIZE;
}

void message_answer_header(const uint8_t *query, uint8_t *out)
{
	memset(out, 0, KNOT_WIRE_HEADER_SIZE);
	memcpy(out, query, 2);
	/* Copy the opcode, RD and CD from the query, but not AD, Z or the rcode (RFC 1035,
	 * 4.1.1). */
	out[2] = (uint8_t)(0x80 | (query[2] & 0x79));
	out[3] = (uint8_t)(0x80 | (query[3] & 0x10));
}
