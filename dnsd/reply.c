/* Reply (pure): validates an upstream's answer and adapts it to each client. */
#include "dnsd/forward.h"

#define TTL_MAX 86400u		/* maximum time to cache a record, in seconds */
#define TTL_NEGATIVE_MAX 10800u /* RFC 2308, 5: one to three hours */
#define POINTERS 16384u		/* range of a compression pointer, in bytes */
#define WORD 64u		/* bits */

bool asker_parse(const uint8_t *wire, size_t size, bool tcp, size_t limit, struct asker *ret)
{
	struct record edns;

	memset(ret, 0, sizeof(*ret));
	ret->question = message_question(wire, size);
	if (!ret->question)
		return false;
	memcpy(ret->wire, wire + KNOT_WIRE_HEADER_SIZE, ret->question);
	memcpy(ret->header, wire, sizeof(ret->header));
	ret->tcp = tcp;
	ret->limit = limit;
	ret->edns = message_edns(wire, size, &edns);
	ret->dnssec = ret->edns && wire[edns.ttl_at + 2] & 0x80;
	return true;
}

void asker_key(const struct asker *asker, char ret[ASKER_KEY_MAX])
{
	const uint8_t *after = asker->wire + asker->question - 4;
	uint8_t name[KNOT_DNAME_MAXLEN];
	char *at = ret;

	memcpy(name, asker->wire, asker->question - 4);
	knot_dname_to_lower(name);
	/* These flags are forwarded, and the answer may depend on them. */
	*at++ = (char)('a' + (asker->dnssec | knot_wire_get_cd(asker->header) >> 3 |
			      knot_wire_get_rd(asker->header) << 2));
	for (size_t i = 0; i < 4; i++) {
		*at++ = (char)('a' + (after[i] >> 4));
		*at++ = (char)('a' + (after[i] & 15));
	}
	if (!knot_dname_to_str(at, name, ASKER_KEY_MAX - (size_t)(at - ret)))
		*at = '\0';
}

size_t asker_query(const struct asker *asker, uint16_t id, uint8_t ret[ASKER_QUERY_MAX])
{
	memset(ret, 0, KNOT_WIRE_HEADER_SIZE);
	knot_wire_set_id(ret, id);
	knot_wire_set_qdcount(ret, 1);
	if (knot_wire_get_rd(asker->header))
		knot_wire_set_rd(ret);
	if (knot_wire_get_cd(asker->header))
		knot_wire_set_cd(ret);
	/* RFC 6840, 5.7: setting AD in a query requests the AD bit in the answer. */
	knot_wire_set_ad(ret);
	memcpy(ret + KNOT_WIRE_HEADER_SIZE, asker->wire, asker->question);
	return message_put_edns(ret, KNOT_WIRE_HEADER_SIZE + asker->question, 0, asker->dnssec);
}

size_t asker_refuse(const struct asker *asker, uint8_t rcode, uint8_t *out)
{
	size_t size = KNOT_WIRE_HEADER_SIZE + asker->question;

	message_answer_header(asker->header, out);
	knot_wire_set_rcode(out, rcode);
	knot_wire_set_qdcount(out, 1);
	memcpy(out + KNOT_WIRE_HEADER_SIZE, asker->wire, asker->question);
	return asker->edns ? message_put_edns(out, size, 0, asker->dnssec) : size;
}

/* A bit set of the offsets at which a label begins; these are the valid targets of compression
 * pointers. */
struct names {
	uint64_t bits[POINTERS / WORD];
};

/* Records the label offsets of a name that libknot has validated, and returns the name's end
 * offset. Returns 0 if a pointer does not point to an earlier name (RFC 1035, 4.1.4). Such a name
 * could change when the header and TTLs are rewritten for a client. */
static size_t take_name(struct names *names, const uint8_t *wire, size_t at)
{
	for (;; at += wire[at] + 1u) {
		bool is_pointer = knot_wire_is_pointer(wire + at);
		size_t to = is_pointer ? knot_wire_get_pointer(wire + at) : 0;

		if (is_pointer && !(names->bits[to / WORD] >> to % WORD & 1))
			return 0;
		if (at < POINTERS)
			names->bits[at / WORD] |= 1ull << at % WORD;
		if (is_pointer || !wire[at])
			return at + (is_pointer ? 2 : 1);
	}
}

/* Marks the names in a record's RDATA as valid pointer targets. Returns false if the data is
 * malformed. */
static bool take_data(struct names *names, const uint8_t *wire, const struct record *record)
{
	const knot_rdata_descriptor_t *form = knot_get_rdata_descriptor(record->type);
	size_t at = record->data;
	int size;

	if (!form->type_name)
		form = knot_get_obsolete_rdata_descriptor(record->type);
	for (const int *block = form->block_types; *block != KNOT_RDATA_WF_END; block++) {
		switch (*block) {
		case KNOT_RDATA_WF_NAPTR_HEADER:
			size = knot_naptr_header_size(wire + at, wire + record->end);
			if (size < 0)
				return false;
			at += (size_t)size;
			break;
		case KNOT_RDATA_WF_COMPRESSIBLE_DNAME:
		case KNOT_RDATA_WF_DECOMPRESSIBLE_DNAME:
		case KNOT_RDATA_WF_FIXED_DNAME:
			if (knot_dname_wire_check(wire + at, wire + record->end, wire) <= 0)
				return false;
			at = take_name(names, wire, at);
			if (!at)
				return false;
			break;
		default:
			/* A negative block type stands for the rest of the data. The name of that
			 * constant differs between libknot versions. */
			if (*block < 0)
				return true;
			at += (size_t)*block;
		}
		if (at > record->end)
			return false;
	}
	return at == record->end;
}

/* Returns how long this record allows the reply to be cached, in seconds. */
static uint32_t lifetime(const uint8_t *wire, const struct record *record, bool authority)
{
	uint32_t ttl = record->ttl;

	/* RFC 2181, 8: a TTL with the highest bit set is treated as zero. */
	if (ttl > INT32_MAX)
		return 0;
	/* RFC 2308, 5: the SOA's MINIMUM field also limits the TTL of a negative answer. */
	if (authority && record->type == KNOT_RRTYPE_SOA)
		ttl = MIN2(MIN2(ttl, TTL_NEGATIVE_MAX), knot_wire_read_u32(wire + record->end - 4));
	return MIN2(ttl, TTL_MAX);
}

struct sections {
	uint16_t counts[3]; /* complete records in each section */
	size_t end;	    /* end offset of the last complete record */
	uint32_t ttl;
	uint8_t extended; /* the upper bits of the rcode */
	bool answers;	  /* has a record of the type that was asked for */
	bool soa;	  /* the authority section has an SOA record */
	bool whole;	  /* no record is missing or malformed */
};

/* Scans the records before the first OPT or TSIG record. These two types apply only to the original
 * packet and are not kept. */
static void scan_records(const uint8_t *wire, size_t size, size_t question, struct sections *ret)
{
	uint16_t type = knot_wire_read_u16(wire + KNOT_WIRE_HEADER_SIZE + question - 4);
	uint16_t declared[3] = { knot_wire_get_ancount(wire), knot_wire_get_nscount(wire),
				 knot_wire_get_arcount(wire) };
	struct names names = { 0 };
	struct record record;

	*ret = (struct sections){ .end = KNOT_WIRE_HEADER_SIZE + question, .ttl = TTL_MAX };
	take_name(&names, wire, KNOT_WIRE_HEADER_SIZE);
	for (int section = 0; section < 3; section++) {
		for (; ret->counts[section] < declared[section]; ret->counts[section]++) {
			if (!message_record(wire, size, ret->end, &record))
				return;
			if (record.type == KNOT_RRTYPE_OPT)
				ret->extended = wire[record.ttl_at];
			ret->whole =
				record.type == KNOT_RRTYPE_OPT || record.type == KNOT_RRTYPE_TSIG;
			if (ret->whole)
				return;
			if (!take_name(&names, wire, ret->end) || !take_data(&names, wire, &record))
				return;
			ret->ttl = MIN2(ret->ttl, lifetime(wire, &record, section == 1));
			ret->answers |=
				section == 0 && (record.type == type || type == KNOT_RRTYPE_ANY);
			ret->soa |= section == 1 && record.type == KNOT_RRTYPE_SOA;
			ret->end = record.end;
		}
	}
	ret->whole = true;
}

struct reply *reply_new(const uint8_t *wire, size_t size)
{
	size_t question = size >= KNOT_WIRE_HEADER_SIZE ? message_question(wire, size) : 0;
	struct sections sections;
	struct reply *reply;
	uint8_t rcode;

	if (!question)
		return NULL;
	scan_records(wire, size, question, &sections);
	/* Only a truncated answer may end in the middle of a record. */
	if (!sections.whole && !knot_wire_get_tc(wire))
		return NULL;
	/* An extended rcode becomes SERVFAIL, because its lower bits alone would mean something
	 * else. */
	rcode = sections.extended ? KNOT_RCODE_SERVFAIL : knot_wire_get_rcode(wire);
	reply = xmalloc(sizeof(*reply) + sections.end);
	reply->size = sections.end;
	reply->question = question;
	/* Errors and negative answers without an SOA record are not cached (RFC 2308, 5). */
	reply->ttl =
		knot_wire_get_tc(wire) ||
				(rcode != KNOT_RCODE_NOERROR && rcode != KNOT_RCODE_NXDOMAIN) ||
				(!sections.answers && !sections.soa)
			? 0
			: sections.ttl;
	memcpy(reply->wire, wire, sections.end);
	knot_wire_set_rcode(reply->wire, rcode);
	knot_wire_set_ancount(reply->wire, sections.counts[0]);
	knot_wire_set_nscount(reply->wire, sections.counts[1]);
	knot_wire_set_arcount(reply->wire, sections.counts[2]);
	return reply;
}

/* Omits the records that end beyond `limit`, and returns the remaining size. */
static size_t cut(const struct reply *reply, size_t limit, uint8_t *out)
{
	struct sections kept;

	scan_records(reply->wire, limit, reply->question, &kept);
	/* RFC 2181, 9: additional records may be left out silently. */
	if (kept.counts[0] < knot_wire_get_ancount(reply->wire) ||
	    kept.counts[1] < knot_wire_get_nscount(reply->wire))
		knot_wire_set_tc(out);
	knot_wire_set_ancount(out, kept.counts[0]);
	knot_wire_set_nscount(out, kept.counts[1]);
	knot_wire_set_arcount(out, kept.counts[2]);
	return kept.end;
}

static void lower_ttls(uint8_t *wire, size_t size, size_t question, uint32_t age)
{
	size_t at = KNOT_WIRE_HEADER_SIZE + question;
	struct record record;

	for (; message_record(wire, size, at, &record); at = record.end)
		knot_wire_write_u32(wire + record.ttl_at, record.ttl > age ? record.ttl - age : 0);
}

size_t reply_write(const struct reply *reply, const struct asker *asker, uint32_t age, uint8_t *out)
{
	size_t limit = asker->limit - (asker->edns ? KNOT_EDNS_MIN_SIZE : 0), size = reply->size;
	size_t records = KNOT_WIRE_HEADER_SIZE + reply->question;

	/* Use the client's id and flags. The client's capitalization of the name is restored below.
	 */
	message_answer_header(asker->header, out);
	memcpy(out + 4, reply->wire + 4, KNOT_WIRE_HEADER_SIZE - 4);
	knot_wire_set_rcode(out, knot_wire_get_rcode(reply->wire));
	if (knot_wire_get_tc(reply->wire))
		knot_wire_set_tc(out);
	/* RFC 6840, 5.8: set AD only if the query had DO or AD set. */
	if (knot_wire_get_ad(reply->wire) && (asker->dnssec || knot_wire_get_ad(asker->header)))
		knot_wire_set_ad(out);
	if (size > limit)
		size = cut(reply, limit, out);
	memcpy(out + KNOT_WIRE_HEADER_SIZE, asker->wire, asker->question);
	memcpy(out + records, reply->wire + records, size - records);
	if (age)
		lower_ttls(out, size, reply->question, age);
	return asker->edns ? message_put_edns(out, size, 0, asker->dnssec) : size;
}
