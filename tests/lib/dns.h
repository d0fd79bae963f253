/* Converts DNS packets from and to text, for table-driven tests.
 *
 * A query is `NAME TYPE` and any of: CLASS; `opcode=N`; `rcode=N`; the flags `rd cd ad z aa tc`;
 * `edns`, `edns=VERSION`, `size=N` (its UDP size), `do`, `option=N` (an empty one), `owned` (by a
 * name), `twice`; `id=N` (0x1234).
 *
 * A packet is printed as `RCODE FLAGS; ANSWER; AUTHORITY; ADDITIONAL; EDNS`, records as `NAME TTL
 * TYPE DATA` joined by commas; empty sections at the end are left out. */
#ifndef PLOYZ_TESTS_LIB_DNS_H
#define PLOYZ_TESTS_LIB_DNS_H

#include "dnsd/dnsd.h"

static inline long dns_number(const char *word, const char *name)
{
	size_t length = strlen(name);

	return strncmp(word, name, length) == 0 && word[length] == '=' ? atol(word + length + 1)
								       : -1;
}

static inline size_t dns_put_opt(uint8_t *wire, size_t size, bool owned, long version, long payload,
				 bool dnssec, long option)
{
	uint8_t opt[] = { 0, 0, KNOT_RRTYPE_OPT, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0 };
	size_t length = option < 0 ? 11 : 15;

	if (owned) {
		memcpy(wire + size, "\3opt", 4);
		size += 4;
	}
	knot_wire_write_u16(opt + 3, (uint16_t)payload);
	opt[6] = (uint8_t)version;
	opt[7] = dnssec ? 0x80 : 0;
	opt[10] = (uint8_t)(length - 11);
	knot_wire_write_u16(opt + 11, (uint16_t)MAX2(option, 0));
	memcpy(wire + size, opt, length);
	knot_wire_set_arcount(wire, (uint16_t)(knot_wire_get_arcount(wire) + 1));
	return size + length;
}

/* Writes a query of at most 512 bytes, and returns its size. */
static inline size_t dns_query(const char *text, uint8_t *wire)
{
	static const struct {
		const char *name;
		int byte, bits;
	} flags[] = { { "rd", 2, 1 },	 { "tc", 2, 2 },  { "aa", 2, 4 },
		      { "cd", 3, 0x10 }, { "ad", 3, 32 }, { "z", 3, 64 } };
	char **words = strv_split(text, " ");
	long version = -1, payload = 1232, option = -1, n;
	bool dnssec = false, owned = false, twice = false;
	uint16_t type = 0, class = KNOT_CLASS_IN;
	size_t size = KNOT_WIRE_HEADER_SIZE;

	memset(wire, 0, size);
	knot_wire_set_id(wire, 0x1234);
	knot_wire_set_qdcount(wire, 1);
	if (streq(words[0], "."))
		wire[size] = 0;
	else if (!name_write(words[0], wire + size))
		abort();
	size += knot_dname_size(wire + size);
	if (knot_rrtype_from_string(words[1], &type) < 0)
		abort();
	for (char **word = words + 2; *word; word++) {
		bool known = false;

		for (size_t i = 0; i < ARRAY_SIZE(flags); i++) {
			if (streq(*word, flags[i].name)) {
				wire[flags[i].byte] |= (uint8_t)flags[i].bits;
				known = true;
			}
		}
		if ((n = dns_number(*word, "opcode")) >= 0)
			knot_wire_set_opcode(wire, (uint8_t)n);
		else if ((n = dns_number(*word, "rcode")) >= 0)
			knot_wire_set_rcode(wire, (uint8_t)n);
		else if ((n = dns_number(*word, "id")) >= 0)
			knot_wire_set_id(wire, (uint16_t)n);
		else if ((n = dns_number(*word, "edns")) >= 0)
			version = n;
		else if ((n = dns_number(*word, "size")) >= 0)
			payload = n;
		else if ((n = dns_number(*word, "option")) >= 0)
			option = n;
		else if (streq(*word, "do"))
			dnssec = true;
		else if (streq(*word, "owned"))
			owned = true;
		else if (streq(*word, "twice"))
			twice = true;
		else if (!known && !streq(*word, "edns") &&
			 knot_rrclass_from_string(*word, &class) < 0)
			abort();
		if (version < 0 && (payload != 1232 || option >= 0 || dnssec || owned || twice ||
				    streq(*word, "edns")))
			version = 0;
	}
	knot_wire_write_u16(wire + size, type);
	knot_wire_write_u16(wire + size + 2, class);
	size += 4;
	for (int i = 0; version >= 0 && i < (twice ? 2 : 1); i++)
		size = dns_put_opt(wire, size, owned, version, payload, dnssec, option);
	strv_free(words);
	return size;
}

static inline void dns_add_record(struct strbuf *text, const knot_rrset_t *rr)
{
	char data[2048] = "", type[32] = "";
	char *owner = knot_dname_to_str_alloc(rr->owner);

	knot_rrtype_to_string(rr->type, type, sizeof(type));
	if (rr->rrs.count && rr->rrs.rdata->len)
		knot_rrset_txt_dump_data(rr, 0, data, sizeof(data), &KNOT_DUMP_STYLE_DEFAULT);
	strbuf_printf(text, " %s %u %s %s", owner, rr->ttl, type, data);
	free(owner);
}

/* The caller owns the result. */
static inline char *dns_text(const uint8_t *wire, size_t size)
{
	static const char *const flags[] = { "qr", "aa", "tc", "rd", "ra", "z", "ad", "cd" };
	static const uint8_t bits[] = { 0x80, 4, 2, 1, 0x80, 0x40, 0x20, 0x10 };
	uint8_t *copy = xmemdup(wire, size);
	knot_pkt_t *parsed = knot_pkt_new(copy, (uint16_t)size, NULL);
	struct strbuf text = STRBUF_INIT;
	const knot_lookup_t *rcode;
	unsigned empty = 0;

	if (knot_pkt_parse(parsed, KNOT_PF_NOCANON) != KNOT_EOK) {
		knot_pkt_free(parsed);
		free(copy);
		return xstrdup("malformed");
	}
	rcode = knot_lookup_by_id(knot_rcode_names, knot_pkt_ext_rcode(parsed));
	strbuf_puts(&text, rcode ? rcode->name : "?");
	for (size_t i = 0; i < ARRAY_SIZE(flags); i++)
		if (wire[i < 4 ? 2 : 3] & bits[i])
			strbuf_printf(&text, " %s", flags[i]);
	for (int s = KNOT_ANSWER; s <= KNOT_ADDITIONAL; s++) {
		const knot_pktsection_t *section = knot_pkt_section(parsed, s);
		unsigned records = 0;

		empty++;
		for (uint16_t i = 0; i < section->count; i++) {
			const knot_rrset_t *rr = knot_pkt_rr(section, i);

			if (rr->type == KNOT_RRTYPE_OPT)
				continue;
			for (; empty; empty--)
				strbuf_puts(&text, ";");
			strbuf_puts(&text, records++ ? "," : "");
			dns_add_record(&text, rr);
		}
	}
	if (parsed->opt_rr)
		strbuf_printf(&text, " +edns=%u%s", knot_edns_get_payload(parsed->opt_rr),
			      knot_edns_do(parsed->opt_rr) ? " do" : "");
	knot_pkt_free(parsed);
	free(copy);
	return strbuf_steal(&text);
}

#endif
