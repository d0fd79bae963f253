/* Tests how the roles of regions, and the regions of volumes, rank the machines. */
#include "tests/lib/move-rows.h"

#define SPREAD "{'spread':true}"
#define ROLES "m1 region=d; m2 region=c; m3 region=c; region d=home_data; region c=compute"
#define EQUALS "m1 region=a; m2 region=b; m3 region=b"
#define ON_M2 ",'placement':{'machines':['m2']}"
#define NEEDS(service) ",'depends_on':['" service "']"
#define DB SERVICE("db", MOUNTS("data") ON_M2)

static const struct row rows[] = {
	{ ROW("the role comes before the zone", ROLES, NULL, NULL, WEB(",'replicas':2"),
	      "start web.0 m2\nstart web.1 m3\nneeds m2 m3") },
	{ ROW("a machine without a replica comes before the role", ROLES, NULL, NULL,
	      WEB(",'replicas':4"),
	      "start web.0 m2\nstart web.1 m3\nstart web.2 m1\nstart web.3 m2\nneeds m1 m2 m3") },
	{ ROW("a deploy moves nothing for the role", ROLES, WEB(",'replicas':2"),
	      "web.0@m1=ready web.1@m2=ready", WEB(",'replicas':2"), "no changes\n") },
	{ ROW("a rebalance does", ROLES, WEB(",'replicas':2"), "web.0@m1=ready web.1@m2=ready",
	      SPREAD, "replace web.0 m3 from m1\nneeds m1 m2 m3") },
	{ ROW("but puts no two replicas together for it", ROLES, WEB(",'replicas':3"),
	      "web.0@m1=ready web.1@m2=ready web.2@m3=ready", SPREAD, "no changes\n") },
	{ ROW("a service follows a database that is listed after it", EQUALS, NULL, NULL,
	      SHOP(SERVICE("app", NEEDS("cache")) "," SERVICE(
			   "cache", NEEDS("db") ",'placement':{'machines':['m1']}") "," DB,
		   "'data':{}"),
	      "start app.0 m3\nstart cache.0 m1\nstart db.0 m2\nvolume data m2 new\nneeds m1 m2 "
	      "m3") },
	{ ROW("its replicas are still spread", EQUALS, NULL, NULL,
	      DB_WEB(ON_M2, NEEDS("db") ",'replicas':2"),
	      "start db.0 m2\nstart web.0 m3\nstart web.1 m1\nvolume data m2 new\nneeds m1 m2 "
	      "m3") },
	{ ROW("a rebalance brings it to the database", EQUALS, DB_WEB("", NEEDS("db")),
	      "db.0@m2=ready web.0@m1=ready", SPREAD,
	      "replace web.0 m3 from m1\nvolume data m2\nneeds m1 m2 m3") },
	{ ROW("a drain keeps it there", EQUALS " life=draining", DB_WEB("", NEEDS("db")),
	      "db.0@m2=ready web.0@m3=ready", "{'from':['m3']}",
	      "replace web.0 m2 from m3\nvolume data m2\nneeds m2 m3") },
};

int main(void)
{
	try_rows(rows, ARRAY_SIZE(rows));
	return tap_done();
}
