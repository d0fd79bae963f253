/* Answer (pure): builds the response packet for a query packet. */
#include "dnsd/answer.h"

#include <stdio.h>

#define DATA_MAX 1024 /* bytes of record data; enough for three strings or any name */
#define TEXT_MAX 256  /* bytes, with the terminator; enough for any name in the zone */

/* \5ployz\10internal */
static const uint8_t apex[] = "\005ployz\010internal";
/* mname ployz.internal., rname hostmaster.ployz.internal. */
static const uint8_t hostmaster[] = "\012hostmaster\005ployz\010internal";

struct answer {
	const struct zone *zone;
	const struct answer_caller *caller;
	const knot_pkt_t *query;
	knot_pkt_t *pkt;
	struct name name;
	struct lookup lookup;
	uint16_t type;
	size_t far; /* number of a service's addresses in other regions */
};

/* Appends a record; libknot copies the data. A record that does not fit is omitted, and TC is set
 * unless `extra` is true. */
static int put(struct answer *a, const uint8_t *owner, uint16_t hint, uint16_t type,
	       const uint8_t *data, uint16_t size, bool extra)
{
	_Alignas(knot_rdata_t) uint8_t buffer[sizeof(knot_rdata_t) + DATA_MAX];
	knot_rdata_t *rdata = (knot_rdata_t *)buffer;
	knot_dname_storage_t name;
	knot_rrset_t rr;

	memcpy(name, owner, knot_dname_size(owner));
	knot_rdata_init(rdata, size, data);
	knot_rrset_init(&rr, name, type, KNOT_CLASS_IN, DNSD_TTL);
	rr.rrs.count = 1;
	rr.rrs.size = (uint32_t)knot_rdata_size(size);
	rr.rrs.rdata = rdata;
	return knot_pkt_put(a->pkt, hint, &rr, extra ? KNOT_PF_NOTRUNC : KNOT_PF_NULL);
}

static int put_here(struct answer *a, uint16_t type, const uint8_t *data, uint16_t size)
{
	return put(a, knot_pkt_qname(a->query), KNOT_COMPR_HINT_QNAME, type, data, size, false);
}

static int put_address(struct answer *a, const uint8_t *owner, uint16_t hint, uint32_t address,
		       bool extra)
{
	uint8_t data[4];

	knot_wire_write_u32(data, address);
	return put(a, owner, hint, KNOT_RRTYPE_A, data, sizeof(data), extra);
}

/* Returns the zone that contains the name, for the SOA record of a negative answer (RFC 2308,
 * 3). */
static const uint8_t *zone_of(const struct answer *a, uint8_t buffer[KNOT_DNAME_MAXLEN])
{
	uint32_t address = a->name.address;
	char text[TEXT_MAX];

	if (a->name.single || a->name.kind == NAME_FOREIGN)
		return (const uint8_t *)"";
	switch ((enum name_kind)a->name.kind) {
	case NAME_LOCALHOST:
		return (const uint8_t *)"\011localhost";
	case NAME_REVERSE:
	case NAME_REVERSE_ZONE:
	case NAME_REVERSE_INVALID:
		snprintf(text, sizeof(text), "%u.%u.%u.in-addr.arpa", address >> 8 & 255,
			 address >> 16 & 255, address >> 24);
		name_write(text, buffer);
		return buffer;
	default:
		return apex;
	}
}

static void put_soa(struct answer *a)
{
	uint8_t data[sizeof(apex) + sizeof(hostmaster) + 20], *at = data, buffer[KNOT_DNAME_MAXLEN];

	memcpy(at, apex, sizeof(apex));
	at += sizeof(apex);
	memcpy(at, hostmaster, sizeof(hostmaster));
	at += sizeof(hostmaster);
	/* The serial is constant because the zone is never transferred. The last number is the TTL
	 * of negative answers; that TTL is short because a missing name may be created at any time.
	 */
	static const uint32_t numbers[] = { 1, 3600, 600, 86400, DNSD_TTL };
	for (size_t i = 0; i < ARRAY_SIZE(numbers); i++, at += 4)
		knot_wire_write_u32(at, numbers[i]);
	put(a, zone_of(a, buffer), KNOT_COMPR_HINT_NONE, KNOT_RRTYPE_SOA, data,
	    (uint16_t)(at - data), false);
}

/* Appends `key=value` as one length-prefixed string of a TXT record, truncated to 255 bytes. */
static void text_add(uint8_t *data, uint16_t *size, const char *key, const char *value)
{
	char text[TEXT_MAX];
	size_t length;

	snprintf(text, sizeof(text), "%s=%s", key, value);
	length = strlen(text);
	data[(*size)++] = (uint8_t)length;
	memcpy(data + *size, text, length);
	*size = (uint16_t)(*size + length);
}

static void put_text(struct answer *a)
{
	const struct lookup *lookup = &a->lookup;
	uint8_t data[DATA_MAX];
	uint16_t size = 0;
	char number[TEXT_MAX];

	if (lookup->verdict == LOOKUP_SERVICE) {
		bool committed = lookup_is_committed(lookup);
		const char *deploy = committed ? lookup->ns->deploy : lookup->ns->open;

		text_add(data, &size, "deploy", deploy ? deploy : "");
		snprintf(number, sizeof(number), "%lld", (long long)lookup->ns->revision);
		/* An open deploy has no revision yet. */
		if (committed)
			text_add(data, &size, "revision", number);
		snprintf(number, sizeof(number), "%zu/%zu", lookup->service->ready.count,
			 lookup->service->n_slots);
		text_add(data, &size, "ready", number);
	} else {
		text_add(data, &size, "instance", lookup->slot->instance);
		text_add(data, &size, "machine", lookup->slot->machine);
		text_add(data, &size, "state",
			 lookup->slot->state < 0 ? "unknown"
						 : instance_state_names[lookup->slot->state]);
	}
	put_here(a, KNOT_RRTYPE_TXT, data, size);
}

/* Returns false if the packet is full. */
typedef bool (*put_slot_fn)(struct answer *a, const struct zone_slot *slot);

static bool is_listed(const struct answer *a, const struct zone_slot *slot, bool far)
{
	return slot->far == far && lookup_has(&a->lookup, slot);
}

/* Chooses the first slot at random among the listed ones. Choosing among all slots would favor a
 * slot that follows an omitted slot. */
static size_t first_slot(const struct answer *a, bool far)
{
	const struct zone_service *service = a->lookup.service;
	size_t count = lookup_count(&a->lookup), skip;

	for (size_t i = 0; i < service->n_slots; i++)
		count -= is_listed(a, &service->slots[i], !far);
	skip = count ? a->caller->rotation % count : 0;
	for (size_t i = 0; i < service->n_slots; i++)
		if (is_listed(a, &service->slots[i], far) && !skip--)
			return i;
	return 0;
}

/* Puts either the near or the far slots of the answer. */
static bool put_slots(struct answer *a, bool far, put_slot_fn put_slot)
{
	const struct zone_service *service = a->lookup.service;
	const size_t first = first_slot(a, far);

	for (size_t i = 0; i < service->n_slots; i++) {
		const struct zone_slot *slot = &service->slots[(first + i) % service->n_slots];

		if (is_listed(a, slot, far) && !put_slot(a, slot))
			return false;
	}
	return true;
}

static void put_near_first(struct answer *a, put_slot_fn put_slot)
{
	if (put_slots(a, false, put_slot))
		put_slots(a, true, put_slot);
}

static bool put_slot_address(struct answer *a, const struct zone_slot *slot)
{
	a->far += slot->far;
	return put_address(a, knot_pkt_qname(a->query), KNOT_COMPR_HINT_QNAME, slot->address,
			   false) == KNOT_EOK;
}

/* An alias may have several services. */
static void put_addresses(struct answer *a, bool far)
{
	const struct lookup first = a->lookup;

	while (put_slots(a, far, put_slot_address) && lookup_next(&a->lookup, &a->caller->caller))
		;
	a->lookup = first;
}

static bool target(const struct answer *a, const struct zone_slot *slot,
		   uint8_t ret[KNOT_DNAME_MAXLEN])
{
	char text[TEXT_MAX];

	snprintf(text, sizeof(text), "%lld.%s.%s.ployz.internal", (long long)slot->slot,
		 a->lookup.service->name, a->lookup.ns->ns);
	return name_write(text, ret);
}

/* Clients choose among SRV records by their priority, not by their order. */
static bool put_service(struct answer *a, const struct zone_slot *slot)
{
	uint8_t data[6 + KNOT_DNAME_MAXLEN];

	if (!target(a, slot, data + 6))
		return true;
	knot_wire_write_u16(data, slot->far ? 1 : 0);
	knot_wire_write_u16(data + 2, 1);
	knot_wire_write_u16(data + 4, (uint16_t)a->lookup.port->port);
	return put_here(a, KNOT_RRTYPE_SRV, data, (uint16_t)(6 + knot_dname_size(data + 6))) ==
	       KNOT_EOK;
}

static bool put_target(struct answer *a, const struct zone_slot *slot)
{
	uint8_t owner[KNOT_DNAME_MAXLEN];

	return !target(a, slot, owner) ||
	       put_address(a, owner, KNOT_COMPR_HINT_NONE, slot->address, true) == KNOT_EOK;
}

static void put_reverse(struct answer *a)
{
	uint8_t data[KNOT_DNAME_MAXLEN];
	char text[TEXT_MAX];

	snprintf(text, sizeof(text), "%lld.%s.%s.ployz.internal", (long long)a->lookup.host->slot,
		 a->lookup.host->service, a->lookup.host->ns->ns);
	if (name_write(text, data))
		put_here(a, KNOT_RRTYPE_PTR, data, (uint16_t)knot_dname_size(data));
}

static void put_apex(struct answer *a)
{
	if (a->type == KNOT_RRTYPE_SOA)
		put_soa(a);
	else if (a->type == KNOT_RRTYPE_NS)
		put_here(a, KNOT_RRTYPE_NS, apex, sizeof(apex));
	else if (a->type == KNOT_RRTYPE_A && a->caller->self && a->lookup.verdict == LOOKUP_APEX)
		put_address(a, knot_pkt_qname(a->query), KNOT_COMPR_HINT_QNAME, a->caller->self,
			    false);
}

/* RFC 6761, 6.3: `localhost` and all names below it resolve to the loopback address. */
static void put_localhost(struct answer *a)
{
	static const uint8_t loopback[16] = { [15] = 1 };

	if (a->type == KNOT_RRTYPE_A)
		put_address(a, knot_pkt_qname(a->query), KNOT_COMPR_HINT_QNAME, INADDR_LOOPBACK,
			    false);
	else if (a->type == KNOT_RRTYPE_AAAA)
		put_here(a, KNOT_RRTYPE_AAAA, loopback, sizeof(loopback));
}

/* Fills the answer section, which stays empty if the name has no records of this type. */
static void fill(struct answer *a)
{
	static const uint8_t hinfo[] = "\007RFC8482"; /* the NUL encodes an empty second string */

	if (a->type == KNOT_RRTYPE_ANY) {
		put_here(a, KNOT_RRTYPE_HINFO, hinfo, sizeof(hinfo));
		return;
	}
	switch ((enum lookup_verdict)a->lookup.verdict) {
	case LOOKUP_APEX:
	case LOOKUP_REVERSE_ZONE:
		put_apex(a);
		break;
	case LOOKUP_LOCALHOST:
		put_localhost(a);
		break;
	case LOOKUP_SERVICE:
		if (a->type == KNOT_RRTYPE_A) {
			put_addresses(a, false);
			put_addresses(a, true);
		} else if (a->type == KNOT_RRTYPE_TXT) {
			put_text(a);
		}
		break;
	case LOOKUP_SLOT:
		if (a->type == KNOT_RRTYPE_A && lookup_has(&a->lookup, a->lookup.slot))
			put_address(a, knot_pkt_qname(a->query), KNOT_COMPR_HINT_QNAME,
				    a->lookup.slot->address, false);
		else if (a->type == KNOT_RRTYPE_TXT)
			put_text(a);
		break;
	case LOOKUP_HOST:
		if (a->type == KNOT_RRTYPE_A)
			put_address(a, knot_pkt_qname(a->query), KNOT_COMPR_HINT_QNAME,
				    a->lookup.host->address, false);
		break;
	case LOOKUP_PORT:
		if (a->type == KNOT_RRTYPE_SRV)
			put_near_first(a, put_service);
		break;
	case LOOKUP_REVERSE:
		if (a->type == KNOT_RRTYPE_PTR)
			put_reverse(a);
		break;
	default:
		break;
	}
}

static void write_zone(struct answer *a)
{
	knot_wire_set_aa(a->pkt->wire);
	if (!lookup_exists(&a->lookup)) {
		knot_wire_set_rcode(a->pkt->wire, KNOT_RCODE_NXDOMAIN);
		knot_pkt_begin(a->pkt, KNOT_AUTHORITY);
		put_soa(a);
		return;
	}
	knot_pkt_begin(a->pkt, KNOT_ANSWER);
	fill(a);
	if (knot_wire_get_ancount(a->pkt->wire) == 0 && !knot_wire_get_tc(a->pkt->wire)) {
		knot_pkt_begin(a->pkt, KNOT_AUTHORITY);
		put_soa(a);
	} else if (a->lookup.verdict == LOOKUP_PORT && a->type == KNOT_RRTYPE_SRV) {
		knot_pkt_begin(a->pkt, KNOT_ADDITIONAL);
		put_near_first(a, put_target);
	}
}

/* Returns the extended rcode, or -1 if the query must be forwarded. */
static int respond(struct answer *a)
{
	const knot_rrset_t *edns = a->query->opt_rr;

	/* RFC 6891, 6.1.2 and 6.1.3: the EDNS version is checked before the class. */
	if (edns && edns->owner[0])
		return KNOT_RCODE_FORMERR;
	if (edns && knot_edns_get_version(edns) != KNOT_EDNS_VERSION)
		return KNOT_RCODE_BADVERS;
	if (!a->caller->allowed || knot_pkt_qclass(a->query) != KNOT_CLASS_IN)
		return KNOT_RCODE_REFUSED;
	if (a->type == KNOT_RRTYPE_AXFR || a->type == KNOT_RRTYPE_IXFR)
		return KNOT_RCODE_REFUSED;
	name_parse(knot_pkt_qname(a->query), &a->name);
	lookup(a->zone, &a->caller->caller, &a->name, a->type, &a->lookup);
	if (a->lookup.verdict == LOOKUP_FORWARD)
		return -1;
	/* Without the zone or the namespace's head, NXDOMAIN could be wrong. */
	if ((!a->caller->loaded && a->lookup.verdict != LOOKUP_LOCALHOST) ||
	    a->lookup.verdict == LOOKUP_UNKNOWN)
		return KNOT_RCODE_SERVFAIL;
	write_zone(a);
	return knot_wire_get_rcode(a->pkt->wire);
}

static size_t client_limit(const knot_pkt_t *query, bool tcp)
{
	size_t size = DNSD_UDP_MIN;

	if (tcp)
		return UINT16_MAX;
	if (knot_pkt_has_edns(query))
		size = MAX2(size, (size_t)knot_edns_get_payload(query->opt_rr));
	return MIN2(size, (size_t)DNSD_UDP_MAX);
}

static enum answer_verdict answer_parsed(struct answer *a, uint8_t *out, size_t *ret_size)
{
	_cleanup_(knot_pkt_freep) knot_pkt_t *pkt =
		knot_pkt_new(out, (uint16_t)client_limit(a->query, a->caller->tcp), NULL);
	bool edns = knot_pkt_has_edns(a->query);
	int rcode;

	a->type = knot_pkt_qtype(a->query);
	a->pkt = pkt;
	if (!a->pkt)
		mem_exhausted();
	knot_pkt_init_response(a->pkt, a->query);
	message_answer_header(a->query->wire, a->pkt->wire);
	knot_wire_set_qdcount(a->pkt->wire, 1);
	if (edns)
		knot_pkt_reserve(a->pkt, KNOT_EDNS_MIN_SIZE);
	rcode = respond(a);
	if (rcode >= 0) {
		knot_wire_set_rcode(a->pkt->wire, KNOT_EDNS_RCODE_LO(rcode));
		*ret_size = a->pkt->size;
		/* The space for the OPT record was reserved above. */
		if (edns)
			*ret_size =
				message_put_edns(out, *ret_size, (uint8_t)KNOT_EDNS_RCODE_HI(rcode),
						 knot_edns_do(a->query->opt_rr));
	} else {
		*ret_size = client_limit(a->query, a->caller->tcp);
	}
	return rcode < 0 ? ANSWER_FORWARD : ANSWER_SEND;
}

enum answer_verdict answer_make_for_memo(const struct zone *zone,
					 const struct answer_caller *caller, const uint8_t *query,
					 size_t size, uint8_t *out, size_t *ret_size,
					 size_t *ret_far)
{
	struct answer a = { .zone = zone, .caller = caller };
	enum answer_verdict verdict;
	_cleanup_(knot_pkt_freep) knot_pkt_t *parsed = NULL;

	*ret_far = 0;
	if (size < KNOT_WIRE_HEADER_SIZE || knot_wire_get_qr(query))
		return ANSWER_DROP;
	if (knot_wire_get_opcode(query) != KNOT_OPCODE_QUERY) {
		*ret_size = answer_refuse(query, size, KNOT_RCODE_NOTIMPL, false, out);
		return ANSWER_SEND;
	}
	/* libknot parses in place; KEEPWIRE prevents it from modifying the packet. */
	parsed = knot_pkt_new((void *)query, (uint16_t)size, NULL);
	if (!parsed)
		mem_exhausted();
	if (knot_pkt_parse(parsed, KNOT_PF_KEEPWIRE) != KNOT_EOK ||
	    knot_wire_get_qdcount(query) != 1) {
		*ret_size = answer_refuse(query, size, KNOT_RCODE_FORMERR, false, out);
		return ANSWER_SEND;
	}
	a.query = parsed;
	verdict = answer_parsed(&a, out, ret_size);
	*ret_far = a.far;
	return verdict;
}

enum answer_verdict answer_make(const struct zone *zone, const struct answer_caller *caller,
				const uint8_t *query, size_t size, uint8_t *out, size_t *ret_size)
{
	size_t far;

	return answer_make_for_memo(zone, caller, query, size, out, ret_size, &far);
}

size_t answer_refuse(const uint8_t *query, size_t size, uint8_t rcode, bool truncated, uint8_t *out)
{
	size_t question = message_question(query, size), answered = KNOT_WIRE_HEADER_SIZE;
	struct record edns;

	message_answer_header(query, out);
	knot_wire_set_rcode(out, rcode);
	if (truncated)
		knot_wire_set_tc(out);
	/* For opcodes other than QUERY, the first section need not be a question. */
	if (question && knot_wire_get_opcode(query) == KNOT_OPCODE_QUERY) {
		memcpy(out + answered, query + answered, question);
		knot_wire_set_qdcount(out, 1);
		answered += question;
	}
	if (message_edns(query, size, &edns))
		answered = message_put_edns(out, answered, 0, query[edns.ttl_at + 2] & 0x80);
	return answered;
}
