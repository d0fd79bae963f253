/* Tests the record of the outside hosts that internal namespaces have looked up. */
#include "dnsd/withheld.h"

#include "tests/tap.h"

static struct map record;
static uint64_t now_usec;

static void look_up(const char *ns, const char *host)
{
	knot_dname_storage_t wire = {};

	name_write(host, wire);
	withheld_add(&record, ns, wire, ++now_usec);
}

static void lists(const char *ns, uint64_t since_usec, const char *expected, const char *name)
{
	_cleanup_(strv_freep) char **hosts = withheld_hosts(&record, ns, since_usec);
	_cleanup_free_ char *text = strv_join(hosts, " ");

	is(hosts ? text : "", expected, name);
}

static void limits(void)
{
	_cleanup_(strv_freep) char **hosts = nullptr;
	char name[32];

	for (size_t i = 0; i < 2 * WITHHELD_NAMESPACES; i++) {
		snprintf(name, sizeof(name), "h%zu.example", i);
		look_up("pr", name);
		look_up("pr", "pay.example");
		snprintf(name, sizeof(name), "n%zu", i);
		look_up(name, "a.example");
	}
	hosts = withheld_hosts(&record, "pr", 0);
	is_int(strv_count(hosts), WITHHELD_HOSTS, "the hosts of a namespace are limited");
	ok(strv_contains(hosts, "pay.example") && strv_contains(hosts, "h255.example"),
	   "the recent ones stay");
	is_int(record.count, WITHHELD_NAMESPACES, "so are the namespaces");
	lists("n0", 0, "", "the oldest is forgotten");
	lists("n255", 0, "a.example", "the newest stays");
}

int main(void)
{
	look_up("pr", "pay.example");
	look_up("pr", "mail.example");
	look_up("pr", "mail.example.pr.ployz.internal");
	look_up("pr", "mail.example.lan");
	look_up("pr", "db");
	lists("pr", 0, "pay.example mail.example", "names of the zone and searches are left out");
	lists("pr", 2, "mail.example", "so are earlier lookups");
	lists("shop", 0, "", "and those of another namespace");
	look_up("pr", "PAY.example");
	lists("pr", now_usec, "pay.example", "a repeated lookup counts again");
	limits();
	map_clear(&record, free);
	return tap_done();
}
