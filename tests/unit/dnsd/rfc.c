/* Tests the answers against the DNS standards. Each row names its RFC. `shop: ` before a query is
 * the namespace of its client. Rows about TCP are in tcp.c, those about forwarding in upstream.c
 * and reply.c. */
#include "tests/lib/dns.h"
#include "tests/tap.h"

#define FACT(service, slot, state, address)                                                     \
	"{\"id\":\"" service #slot "\",\"namespace\":\"shop\",\"service\":\"" service           \
	"\",\"slot\":" #slot ",\"deploy\":\"d\",\"state\":\"" state "\",\"address\":\"" address \
	"\"}"
#define SLOT(service, slot) \
	"{\"slot\":" #slot ",\"instance\":\"" service #slot "\",\"machine\":\"m1\"}"

static const struct {
	const char *subject, *data;
} entries[] = {
	{ "ployz.v1.intent.member.m1",
	  "{\"id\":\"m1\",\"life_cycle\":\"active\",\"subnet\":\"10.101.7.0/24\"}" },
	{ "ployz.v1.intent.namespace.shop",
	  "{\"namespace\":\"shop\",\"revision\":1,\"deploy\":\"d\",\"services\":[{\"name\":\"web\","
	  "\"ports\":{\"http\":{\"port\":80}},\"slots\":[" SLOT(
		  "web", 0) "]},{\"name\":\"org\","
			    "\"slots\":[" SLOT("org", 0) "]}]}" },
	{ "ployz.v1.facts.m1.shop",
	  "{\"machine\":\"m1\",\"namespace\":\"shop\",\"instances\":[" FACT(
		  "web", 0, "ready", "10.101.7.10") "," FACT("org", 0, "ready",
							     "10.101.7.11") "]}" },
};

#define SOA(zone) " " zone " 1 SOA ployz.internal. hostmaster.ployz.internal. 1 3600 600 86400 1"
#define WEB "web.shop.ployz.internal"

static const struct {
	const char *rfc, *query, *expected;
} rows[] = {
	{ "RFC 1035, 4.1.1: the answer has the query's id, opcode and RD", WEB " A rd",
	  "NOERROR qr aa rd ra; " WEB ". 1 A 10.101.7.10" },
	{ "RFC 1035, 4.1.1: Z is zero", WEB " A z", "NOERROR qr aa ra; " WEB ". 1 A 10.101.7.10" },
	{ "RFC 1035, 4.1.1: the rcode is the answer's", WEB " A rcode=3",
	  "NOERROR qr aa ra; " WEB ". 1 A 10.101.7.10" },
	{ "RFC 1035, 4.1.1: AA and TC of a query mean nothing", WEB " AAAA aa tc rcode=2",
	  "NOERROR qr aa ra;;" SOA("ployz.internal.") },
	{ "RFC 4035, 3.2.2: CD is copied", WEB " A cd",
	  "NOERROR qr aa ra cd; " WEB ". 1 A 10.101.7.10" },
	{ "RFC 6840, 5.8: AD is for validated answers", WEB " A ad",
	  "NOERROR qr aa ra; " WEB ". 1 A 10.101.7.10" },
	{ "RFC 4343: names are compared without case, and answered as they were asked",
	  "Web.SHOP.ployz.internal A",
	  "NOERROR qr aa ra; Web.SHOP.ployz.internal. 1 A 10.101.7.10" },

	/* EDNS */
	{ "RFC 6891, 6.1.1: an OPT record is answered with one", WEB " A edns",
	  "NOERROR qr aa ra; " WEB ". 1 A 10.101.7.10 +edns=1232" },
	{ "RFC 6891, 6.1.1: also when the answer is an error", "nix." WEB " A edns",
	  "NXDOMAIN qr aa ra;;" SOA("ployz.internal.") " +edns=1232" },
	{ "RFC 6891, 6.1.1: two are a format error", WEB " A twice", "FORMERR qr ra +edns=1232" },
	{ "RFC 6891, 6.1.2: its owner is the root", WEB " A owned cd",
	  "FORMERR qr ra cd +edns=1232" },
	{ "RFC 6891, 6.1.2: unknown options are ignored", WEB " A option=100",
	  "NOERROR qr aa ra; " WEB ". 1 A 10.101.7.10 +edns=1232" },
	{ "RFC 6891, 6.1.3: another version is BADVERS", WEB " A edns=1",
	  "BADVERS qr ra +edns=1232" },
	{ "RFC 6891, 6.1.3: in every class", "version.bind TXT CH edns=1",
	  "BADVERS qr ra +edns=1232" },
	{ "RFC 3225, 3: DO is copied", WEB " A do",
	  "NOERROR qr aa ra; " WEB ". 1 A 10.101.7.10 +edns=1232 do" },

	{ "RFC 6891, 7: an error has OPT and CD", "web.news.ployz.internal A edns cd",
	  "SERVFAIL qr ra cd +edns=1232" },

	/* opcodes, classes and types */
	{ "RFC 8906, 8.1.4: an unknown opcode is NOTIMP, without sections", WEB " A opcode=15 rd",
	  "NOTIMPL qr rd ra" },
	{ "RFC 6891, 7: also with an OPT record", WEB " SOA opcode=4 cd edns do",
	  "NOTIMPL qr ra cd +edns=1232 do" },
	{ "RFC 2136, 3.1: updates as well", "ployz.internal SOA opcode=5", "NOTIMPL qr ra" },
	{ "RFC 5936, 2.2: transfers are refused", "ployz.internal AXFR", "REFUSED qr ra" },
	{ "RFC 1035, 3.2.4: another class is refused", "version.bind TXT CH edns",
	  "REFUSED qr ra +edns=1232" },
	{ "RFC 8482, 4.2: ANY is one HINFO record", WEB " ANY",
	  "NOERROR qr aa ra; " WEB ". 1 HINFO \"RFC8482\" \"\"" },
	{ "RFC 3597, 3: an unknown type of a name is no data", WEB " TYPE1000",
	  "NOERROR qr aa ra;;" SOA("ployz.internal.") },
	{ "RFC 2782: SRV, with the addresses of its targets", "_http._tcp." WEB " SRV",
	  "NOERROR qr aa ra; _http._tcp." WEB ". 1 SRV 0 1 80 0." WEB ".;; 0." WEB
	  ". 1 A 10.101.7.10" },

	/* negative answers */
	{ "RFC 2308, 2.2: no data", WEB " AAAA", "NOERROR qr aa ra;;" SOA("ployz.internal.") },
	{ "RFC 2308, 2.1: a name that does not exist", "nix.shop.ployz.internal A",
	  "NXDOMAIN qr aa ra;;" SOA("ployz.internal.") },
	{ "RFC 8020, 2: a name with names below it exists", "shop.ployz.internal A",
	  "NOERROR qr aa ra;;" SOA("ployz.internal.") },
	{ "RFC 8020, 2: `_tcp` of a service with ports", "_tcp." WEB " A",
	  "NOERROR qr aa ra;;" SOA("ployz.internal.") },
	{ "RFC 8020, 2: `_tcp` of one without", "_tcp.org.shop.ployz.internal A",
	  "NXDOMAIN qr aa ra;;" SOA("ployz.internal.") },
	{ "RFC 8020, 2: `_udp` of one without ports of UDP", "_udp." WEB " A",
	  "NXDOMAIN qr aa ra;;" SOA("ployz.internal.") },
	{ "RFC 8020, 2: the parent of the zone exists", "internal A",
	  "NOERROR qr aa ra;;" SOA(".") },
	{ "RFC 8020, 2: for all types", "internal SOA", "NOERROR qr aa ra;;" SOA(".") },
	{ "RFC 2308, 3: the SOA is an ancestor's: of a free address",
	  "99.7.101.10.in-addr.arpa PTR", "NXDOMAIN qr aa ra;;" SOA("7.101.10.in-addr.arpa.") },
	{ "RFC 2308, 3: of no data at an address", "10.7.101.10.in-addr.arpa A",
	  "NOERROR qr aa ra;;" SOA("7.101.10.in-addr.arpa.") },
	{ "RFC 2308, 3: of a single label", "nix A", "NXDOMAIN qr aa ra;;" SOA(".") },
	{ "RFC 1034, 4.2.1: the reverse zone has an SOA record", "7.101.10.in-addr.arpa SOA",
	  "NOERROR qr aa ra;" SOA("7.101.10.in-addr.arpa.") },
	{ "RFC 1034, 4.2.1: and a name server", "7.101.10.in-addr.arpa NS",
	  "NOERROR qr aa ra; 7.101.10.in-addr.arpa. 1 NS ployz.internal." },
	{ "RFC 1034, 4.2.1: no other records", "7.101.10.in-addr.arpa A",
	  "NOERROR qr aa ra;;" SOA("7.101.10.in-addr.arpa.") },

	{ "RFC 1034, 4.2.1: the zone has an SOA record", "ployz.internal SOA",
	  "NOERROR qr aa ra;" SOA("ployz.internal.") },
	{ "RFC 1034, 4.2.1: a name server", "ployz.internal NS",
	  "NOERROR qr aa ra; ployz.internal. 1 NS ployz.internal." },
	{ "RFC 1034, 4.2.1: with its address", "ployz.internal A",
	  "NOERROR qr aa ra; ployz.internal. 1 A 10.101.7.1" },
	{ "RFC 1034, 4.2.1: and nothing else", "ployz.internal DS",
	  "NOERROR qr aa ra;;" SOA("ployz.internal.") },

	/* one name has one spelling */
	{ "RFC 1034, 3.1: `00` is not `0`", "00." WEB " A",
	  "NXDOMAIN qr aa ra;;" SOA("ployz.internal.") },
	{ "RFC 1034, 3.1: nor is `-0`", "-0." WEB " A",
	  "NXDOMAIN qr aa ra;;" SOA("ployz.internal.") },
	{ "RFC 1034, 3.1: a port by its number", "_80._tcp." WEB " SRV",
	  "NOERROR qr aa ra; _80._tcp." WEB ". 1 SRV 0 1 80 0." WEB ".;; 0." WEB
	  ". 1 A 10.101.7.10" },
	{ "RFC 1034, 3.1: `_080` is not `_80`", "_080._tcp." WEB " SRV",
	  "NXDOMAIN qr aa ra;;" SOA("ployz.internal.") },
	{ "RFC 1035, 3.5: a reverse name", "10.7.101.10.in-addr.arpa PTR",
	  "NOERROR qr aa ra; 10.7.101.10.in-addr.arpa. 1 PTR 0." WEB "." },
	{ "RFC 1035, 3.5: octets have no leading zeros", "010.7.101.10.in-addr.arpa PTR",
	  "NXDOMAIN qr aa ra;;" SOA("7.101.10.in-addr.arpa.") },
	{ "RFC 1035, 3.5: nor names below them", "0.10.7.101.10.in-addr.arpa PTR",
	  "NXDOMAIN qr aa ra;;" SOA("7.101.10.in-addr.arpa.") },
	{ "RFC 1035, 3.5: addresses elsewhere are forwarded", "10.8.101.10.in-addr.arpa PTR",
	  "forwarded" },
	{ "RFC 1035, 3.5: so are networks", "101.10.in-addr.arpa NS", "forwarded" },
	{ "RFC 1035, 3.5: with leading zeros", "10.07.101.10.in-addr.arpa PTR", "forwarded" },

	/* localhost */
	{ "RFC 6761, 6.3: localhost is loopback", "localhost A",
	  "NOERROR qr aa ra; localhost. 1 A 127.0.0.1" },
	{ "RFC 6761, 6.3: also IPv6, also below it", "x.localhost AAAA",
	  "NOERROR qr aa ra; x.localhost. 1 AAAA ::1" },
	{ "RFC 6761, 6.3: other types have no data", "localhost MX",
	  "NOERROR qr aa ra;;" SOA("localhost.") },

	/* single labels are top-level domains, too */
	{ "RFC 4035, 5: a validator needs DS", "org DS", "forwarded" },
	{ "RFC 4035, 5: DNSKEY", "org DNSKEY do cd", "forwarded" },
	{ "RFC 4035, 5: NS", "org NS", "forwarded" },
	{ "RFC 4035, 5: SOA", "org SOA", "forwarded" },
	{ "RFC 4035, 5: also where a service has the name", "shop: org DS", "forwarded" },
	{ "RFC 4035, 5: its other records as well", "shop: org DNSKEY", "forwarded" },
	{ "RFC 1034, 4.2.1: its name servers", "shop: org NS", "forwarded" },
	{ "RFC 1034, 4.2.1: its SOA record", "shop: org SOA", "forwarded" },
	{ "RFC 4035, 3.1.4: signatures", "shop: org RRSIG", "forwarded" },
	{ "RFC 4035, 3.1.3: proofs", "shop: org NSEC", "forwarded" },
	{ "RFC 5155, 4: their parameters", "shop: org NSEC3PARAM", "forwarded" },
	{ "RFC 7344, 3: keys for the parent", "shop: org CDS", "forwarded" },
	{ "RFC 7344, 3: in their other form", "shop: org CDNSKEY", "forwarded" },
	{ "RFC 4035, 5: of the root", ". DNSKEY", "forwarded" },
	{ "RFC 4035, 5: the parent of the zone is not delegated by dnsd", "internal DS",
	  "forwarded" },
	{ "RFC 1034, 3.1: a service of the caller's namespace", "shop: org A",
	  "NOERROR qr aa ra; org. 1 A 10.101.7.11" },
	{ "RFC 1034, 3.1: has its other records", "shop: org TXT",
	  "NOERROR qr aa ra; org. 1 TXT \"deploy=d\" \"revision=1\" \"ready=1/1\"" },
	{ "RFC 1034, 3.1: and no data of other types", "shop: org HTTPS",
	  "NOERROR qr aa ra;;" SOA(".") },
	{ "RFC 1034, 3.1: other single labels are forwarded", "shop: nix HTTPS", "forwarded" },
};

int main(void)
{
	struct zone *zone = zone_new();
	uint8_t query[512], out[DNSD_UDP_MAX];

	for (size_t i = 0; i < ARRAY_SIZE(entries); i++)
		if (zone_entry(zone, entries[i].subject, i + 1, entries[i].data,
			       strlen(entries[i].data)) != 1)
			abort();
	zone_entry(zone, "ployz.v1.intent.namespace.news", 9, "{", 1);
	zone_apply(zone, NULL);
	zone_settle(zone);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		bool shop = str_starts(rows[i].query, "shop: ");
		const struct answer_caller caller = { .caller = { .ns = shop ? "shop" : NULL },
						      .allowed = true,
						      .self = 0x0a650701,
						      .loaded = true };
		size_t asked = dns_query(rows[i].query + (shop ? 6 : 0), query), size = 0;
		_cleanup_free_ char *got = NULL;

		if (answer_make(zone, &caller, query, asked, out, &size) == ANSWER_SEND)
			got = dns_text(out, size);
		is(got ? got : "forwarded", rows[i].expected, rows[i].rfc);
		if (got && knot_wire_get_id(out) != 0x1234)
			ok(false, "%s: id", rows[i].rfc);
	}
	zone_free(zone);
	return tap_done();
}
