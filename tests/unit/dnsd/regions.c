/* Tests that answers begin with the addresses of the resolver's region, also from the memo. */
#include "dnsd/dnsd.h"

#include "tests/lib/dns.h"
#include "tests/tap.h"

#define NETWORK "10.101."
#define WEB "web.shop.ployz.internal A"

/* The resolver is on m0; m1 to m4 have a replica of web, and m5 one of api. `regions` has a letter
 * for each machine. `orders` lists the machines of the answers for the rotations 0 and 1. */
static const struct {
	const char *name, *regions, *query, *orders;
} rows[] = {
	{ "one region", "aaaaaa", WEB, "1234 2341" },
	{ "two regions", "ababaa", WEB, "2413 4231" },
	{ "the resolver's machine has a new label", "bbabaa", WEB, "1324 3142" },
	{ "no replica is near", "cbabaa", WEB, "1234 2341" },
	{ "an alias of two services", "abbbba", "both A", "51234 52341" },
};

static void put(struct zone *zone, char *subject, char *text)
{
	if (zone_entry(zone, subject, 1, text, strlen(text)) != 1)
		ok(false, "%s", zone_error(zone, subject));
	zone_apply(zone, NULL);
	zone_settle(zone);
	free(subject);
	free(text);
}

static void label(struct zone *zone, const char *regions)
{
	for (int i = 0; regions[i]; i++)
		put(zone, xasprintf("ployz.v1.intent.member.m%d", i),
		    xasprintf("{\"id\":\"m%d\",\"life_cycle\":\"active\",\"region\":\"%c\"}", i,
			      regions[i]));
}

#define SLOT(n) "{\"slot\":" #n ",\"instance\":\"i" #n "\",\"machine\":\"m" #n "\"}"
#define SERVICE                                                                                   \
	"{\"name\":\"%s\",\"near\":%s,\"aliases\":[\"both\"],\"ports\":{\"http\":{\"port\":80}}," \
	"\"slots\":[%s]}"

static void deploy(struct zone *zone, const char *near)
{
	for (int i = 1; i <= 5; i++)
		put(zone, xasprintf("ployz.v1.facts.m%d.shop", i),
		    xasprintf("{\"machine\":\"m%d\",\"namespace\":\"shop\",\"instances\":[{\"id\":"
			      "\"i%d\","
			      "\"namespace\":\"shop\",\"service\":\"%s\",\"deploy\":\"d\","
			      "\"state\":\"ready\","
			      "\"address\":\"" NETWORK "%d.2\"}]}",
			      i, i, i < 5 ? "web" : "api", i));
	put(zone, xstrdup("ployz.v1.intent.namespace.shop"),
	    xasprintf("{\"namespace\":\"shop\",\"revision\":1,\"services\":[" SERVICE "," SERVICE
		      "]}",
		      "web", near, SLOT(1) "," SLOT(2) "," SLOT(3) "," SLOT(4), "api", near,
		      SLOT(5)));
}

static char *ask(const struct zone *zone, struct memo *memo, const char *text, uint32_t rotation)
{
	const struct answer_caller caller = {
		.caller = { .ns = "shop" }, .allowed = true, .loaded = true, .rotation = rotation
	};
	uint8_t query[600], out[DNSD_UDP_MAX];
	size_t asked = dns_query(text, query), size = 0, far = 0;

	if (memo && memo_get(memo, &caller, query, asked, out, &size))
		return dns_text(out, size);
	answer_make_for_memo(zone, &caller, query, asked, out, &size, &far);
	if (memo)
		memo_put(memo, &caller, query, asked, out, size, far);
	return dns_text(out, size);
}

static void expect(const struct zone *zone, struct memo *memo, const char *query,
		   const char *orders, const char *name)
{
	_cleanup_(strbuf_clear) struct strbuf got = STRBUF_INIT;

	for (uint32_t rotation = 0; rotation < 2; rotation++) {
		_cleanup_free_ char *text = ask(zone, memo, query, rotation);

		strbuf_puts(&got, rotation ? " " : "");
		for (const char *at = strstr(text, NETWORK); at; at = strstr(at + 1, NETWORK))
			strbuf_add(&got, at + strlen(NETWORK), 1);
	}
	is(got.text, orders, name);
}

int main(void)
{
	_cleanup_(zone_freep) struct zone *zone = zone_new();
	_cleanup_free_ char *records = NULL;
	struct memo *memo = memo_new();

	zone->self = "m0";
	deploy(zone, "true");
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		label(zone, rows[i].regions);
		memo_clear(memo);
		expect(zone, NULL, rows[i].query, rows[i].orders, rows[i].name);
		expect(zone, memo, rows[i].query, rows[i].orders, "  from the memo");
	}
	memo_free(memo);
	label(zone, "ababaa");
	records = ask(zone, NULL, "_http._tcp.web.shop.ployz.internal SRV", 0);
	ok(strstr(records, "SRV 0 1 80 2.web") && strstr(records, "SRV 1 1 80 1.web"),
	   "far replicas have the priority 1");
	deploy(zone, "false");
	expect(zone, NULL, WEB, "1234 2341", "a service without the setting");
	return tap_done();
}
