/* Tests which routes a plan reports as open below a protected one, and which of them as newly open.
 */
#include "placerd/placerd.h"
#include "tests/lib/plan-rows.h"

#define AT(host, path, more) \
	"{'http':{'port':'http','hosts':['" host "'],'path':'" path "'" more "}}"
#define ALLOW ",'allow':['10.0.0.0/8']"
#define CLOSED AT("a.test", "/", ALLOW) ","
#define API(more) AT("a.test", "/api", more)
#define SITE(routes) WEB(PORTS ",'routes':[" routes "]")
#define OPENED "route-opened"
#define KEPT "route-unprotected"

static const struct {
	const char *name, *before, *after, *expected, *other;
} rows[] = {
	{ "a new route", SITE(AT("a.test", "/", ALLOW)), SITE(CLOSED API("")), OPENED, nullptr },
	{ "a first deploy", nullptr, SITE(CLOSED API("")), OPENED, nullptr },
	{ "a new protection above", SITE(AT("a.test", "/", "") "," API("")), SITE(CLOSED API("")),
	  OPENED, nullptr },
	{ "a route that loses its own", SITE(CLOSED API(ALLOW)), SITE(CLOSED API("")), OPENED,
	  nullptr },
	{ "one that was open", SITE(CLOSED API("")), SITE(CLOSED API("")), KEPT, nullptr },
	{ "one that loses its declaration", SITE(CLOSED API(",'open':true")), SITE(CLOSED API("")),
	  OPENED, nullptr },
	{ "a declaration", nullptr, SITE(CLOSED API(",'open':true")), nullptr, nullptr },
	{ "its own protection", nullptr, SITE(CLOSED API(ALLOW)), nullptr, nullptr },
	{ "another letter case", nullptr, SITE(API(ALLOW) "," AT("a.test", "/API/x", "")), OPENED,
	  nullptr },
	{ "a longer segment", nullptr, SITE(API(ALLOW) "," AT("a.test", "/apis", "")), nullptr,
	  nullptr },
	{ "a route above", nullptr, SITE(API(ALLOW) "," AT("a.test", "/", "")), nullptr, nullptr },
	{ "another host", nullptr, SITE(CLOSED AT("b.test", "/api", "")), nullptr, nullptr },
	{ "below a wildcard", nullptr,
	  SITE(AT("*.a.test", "/", ALLOW) "," AT("b.a.test", "/api", "")), OPENED, nullptr },
	{ "a whole host beside it", nullptr,
	  SITE(AT("*.a.test", "/", ALLOW) "," AT("b.a.test", "/", "")), nullptr, nullptr },
	{ "below another namespace", nullptr, SITE(API("")), OPENED,
	  OTHER(PORTS ",'routes':[" AT("a.test", "/", ALLOW) "]") },
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct world world = {};
		const struct row row = { ROW("", "m1", rows[i].before,
					     rows[i].before ? "web.0@m1=ready" : nullptr,
					     rows[i].after, ""),
					 .other = rows[i].other };
		_cleanup_(plan_freep) struct plan *plan = plan_of(&world, &row);
		const char *found = nullptr;

		for (size_t j = 0; j < plan->n_warning_details; j++)
			if (warning_is(&plan->warning_details[j], WARNING_ROUTE_OPENED))
				found = OPENED;
			else if (warning_is(&plan->warning_details[j], WARNING_ROUTE_UNPROTECTED))
				found = KEPT;
		is(found, rows[i].expected, rows[i].name);
		end_world(&world);
	}
	return tap_done();
}
