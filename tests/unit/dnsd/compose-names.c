/* Tests the names that Compose gives to containers: who can resolve them, and to which address. */
#include "dnsd/zone.h"

#include "tests/tap.h"

#define SLOT(n, id) "{'slot':" #n ",'instance':'" id "','machine':'m1'}"
#define FACT(id, service, slot, deploy, state, byte, more)                           \
	"{'id':'" id "','namespace':'my-shop','service':'" service "','slot':" #slot \
	",'deploy':'" deploy "','state':'" state "','address':'10.101.1." #byte "'," more "}"
#define ID(digits) "'container':'" digits "ffff'"
#define KEPT ID("000000000000") ",'hostname':'0123456789ab'"

/* clang-format off */
static const char *const entries[][2] = {
	{ "ployz.v1.intent.member.m1", "{'id':'m1','life_cycle':'active','subnet':'10.101.1.0/24'}" },
	{ "ployz.v1.intent.namespace.blog", "{'namespace':'blog','revision':1}" },
	{ "ployz.v1.intent.namespace.my-shop",
	  "{'namespace':'my-shop','revision':1,'deploy':'d1','open':{'deploy':'d2','epoch':2,'sources':['prod'],"
	  "'services':[{'name':'new','compose_networks':['next']}]},'services':["
	  "{'name':'my-db','aliases':['my_db'],'compose_project':'store','compose_networks':['Proxy.Net'],"
	  "'slots':[" SLOT(0, "db") "]},"
	  "{'name':'web','slots':[" SLOT(0, "web0") "," SLOT(1, "web1") "]},"
	  "{'name':'other','aliases':['store-web-2'],'slots':[" SLOT(0, "other") "]}]}" },
	{ "ployz.v1.facts.m1.my-shop",
	  "{'machine':'m1','namespace':'my-shop','instances':["
	  FACT("lost", "my-db", 0, "d0", "ready", 9, KEPT) ","
	  FACT("db", "my-db", 0, "d1", "unready", 10, KEPT) ","
	  FACT("db-next", "my-db", 0, "d2", "starting", 11, KEPT) ","
	  FACT("web0", "web", 0, "d1", "ready", 20, ID("aaaaaaaaaaaa")) ","
	  FACT("web1", "web", 1, "d1", "ready", 21, ID("bbbbbbbbbbbb")) ","
	  FACT("other", "other", 0, "d1", "ready", 30, ID("cccccccccccc")) ","
	  FACT("new", "new", 0, "d2", "starting", 40, ID("dddddddddddd")) "]}" },
};
/* clang-format on */

static const struct caller own = { .ns = "my-shop" }, other = { .ns = "blog" }, none = { 0 },
			   candidate = { .ns = "my-shop", .candidate = true };

static const struct {
	const struct caller *caller;
	const char *name, *answer; /* the last bytes of the addresses */
} rows[] = {
	{ &own, "aaaaaaaaaaaa", "20" },
	{ &own, "bbbbbbbbbbbb.my-shop.ployz.internal", "21" },
	{ &own, "bbbbbbbbbbbb.my-shop_default", "21" },
	{ &own, "dddddddddddd", "40" },
	{ &own, "eeeeeeeeeeee", "none" },
	{ &own, "0123456789ab", "10" },
	{ &candidate, "0123456789ab", "11" },
	{ &own, "my-shop-web-1", "20" },
	{ &own, "my_shop-web-2", "21" },
	{ &own, "my_shop-web-2.my-shop.ployz.internal", "21" },
	{ &own, "my_shop-web-2.my_shop_default", "21" },
	{ &own, "my_shop-my_db-1", "10" },
	{ &own, "store-web-1", "20" },
	{ &own, "store-web-2", "30" },
	{ &own, "prod-web-1", "20" },
	{ &own, "my-shop-web-3", "none" },
	{ &own, "my-shop-web-0", "none" },
	{ &own, "my-shop-web-01", "none" },
	{ &own, "my-shop--1", "none" },
	{ &own, "-1", "none" },
	{ &own, "blog-web-1", "none" },
	{ &own, "my-shop-new-1", "none" },
	{ &candidate, "my-shop-new-1", "40" },
	{ &own, "web.my_shop_default", "20 21" },
	{ &own, "web.prod_back_end", "20 21" },
	{ &own, "web.store_default.my-shop.ployz.internal", "20 21" },
	{ &own, "my_db.proxy.net", "10" },
	{ &candidate, "new.next", "40" },
	{ &own, "web.blog_default", "forwarded" },
	{ &own, "web.net", "forwarded" },
	{ &own, "www.proxy.net", "forwarded" },
	{ &other, "aaaaaaaaaaaa", "none" },
	{ &other, "aaaaaaaaaaaa.my-shop.ployz.internal", "none" },
	{ &other, "my-shop-web-1", "none" },
	{ &other, "my-shop-web-1.my-shop.ployz.internal", "none" },
	{ &other, "web.my-shop_default", "forwarded" },
	{ &none, "my-shop-web-1.my-shop.ployz.internal", "none" },
};

static char *resolve(const struct zone *zone, const struct caller *caller, const char *text)
{
	uint8_t wire[KNOT_DNAME_MAXLEN];
	struct strbuf bytes = STRBUF_INIT;
	struct lookup found;
	struct name name;

	name_write(text, wire);
	name_parse(wire, &name);
	lookup(zone, caller, &name, KNOT_RRTYPE_A, &found);
	if (!lookup_exists(&found))
		return xstrdup(found.verdict == LOOKUP_FORWARD ? "forwarded" : "none");
	if (found.host || found.slot)
		return xasprintf("%u",
				 (found.host ? found.host->address : found.slot->address) & 255);
	for (size_t i = 0; i < found.service->n_slots; i++)
		strbuf_printf(&bytes, "%s%u", i ? " " : "", found.service->slots[i].address & 255);
	return strbuf_steal(&bytes);
}

int main(void)
{
	_cleanup_(zone_freep) struct zone *zone = zone_new();

	for (size_t i = 0; i < ARRAY_SIZE(entries); i++) {
		_cleanup_free_ char *text = xstrdup(entries[i][1]);

		for (char *p = text; (p = strchr(p, '\''));)
			*p = '"';
		is_int(zone_entry(zone, entries[i][0], 1, text, strlen(text)), 1, entries[i][0]);
	}
	zone_apply(zone, NULL);
	zone_settle(zone);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *answer = resolve(zone, rows[i].caller, rows[i].name);

		is(answer, rows[i].answer, rows[i].name);
	}
	return tap_done();
}
