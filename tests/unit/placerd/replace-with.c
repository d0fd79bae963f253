/* Tests the plans for services that have `replace_with`, `follow_addresses` or `aliases`. */
#include "tests/lib/move-rows.h"

#define WITH(name) ",'depends_on':['" name "'],'replace_with':['" name "']"
#define PAIR(web, app) SHOP(SERVICE("web", WITH("app") web) "," SERVICE("app", app), "")
#define RUNS "web.0@m1=ready app.0@m2=ready"
#define RESTART "{'restart':['app']}"
#define PUBLISH ",'ports':{'http':{'port':80}},'publish':[{'port':'http','host_port':8080}]"

#define STORES SHOP(SERVICE("web", WITH("app")) "," SERVICE("app", MOUNTS("data")), "'data':{}")
#define LATER                                                                             \
	"warning: service web keeps the old addresses of its `replace_with` until it is " \
	"restarted after the commit\n"

static void finish(struct world *world)
{
	world->probes[0]->instances[0].finished = true;
}

#define FOLLOWS ",'depends_on':['app'],'follow_addresses':['app']"
#define BEHIND(web, app) SHOP(SERVICE("web", web) "," SERVICE("app", app), "'data':{},'more':{}")
#define PAUSES ",'update':'stop-first'"

static void give_address(struct world *world)
{
	world->probes[1]->instances[0].address = xstrdup("10.101.2.2");
}

static const struct row rows[] = {
	{ ROW("a kept address replaces no dependent", "m1; m2", BEHIND(FOLLOWS, PAUSES), RUNS,
	      RESTART, "replace app.0 m2 stop-first\nneeds m1 m2"),
	  .edit = give_address },
	{ ROW("except for `replace_with`", "m1; m2", BEHIND(WITH("app"), PAUSES), RUNS, RESTART,
	      "replace web.0 m1\nreplace app.0 m2 stop-first\nneeds m1 m2"),
	  .edit = give_address },
	{ ROW("an overlap changes the address", "m1; m2", BEHIND(FOLLOWS, ""), RUNS, RESTART,
	      "replace web.0 m1\nreplace app.0 m2\nneeds m1 m2"),
	  .edit = give_address },
	{ ROW("so does other data", "m1; m2", BEHIND(FOLLOWS, PAUSES), RUNS,
	      BEHIND(FOLLOWS, MOUNTS("more")),
	      "replace web.0 m1\nreplace app.0 m2 stop-first\nvolume more m2 new\nneeds m1 m2"),
	  .edit = give_address },
	{ ROW("also that of another service", "m1; m2", BEHIND(FOLLOWS, PAUSES), RUNS,
	      SHOP(SERVICE("web", FOLLOWS) "," SERVICE("app", PAUSES ",'user':'1'") "," SERVICE(
			   "db", MOUNTS("more") ON("m2")),
		   "'more':{}"),
	      "replace web.0 m1\nreplace app.0 m2 stop-first\nstart db.0 m2\nvolume more m2 "
	      "new\nneeds m1 m2"),
	  .edit = give_address },
	{ ROW("a job that has finished does not run again", "m1; m2",
	      PAIR(",'may_finish':true", ""), RUNS, RESTART, "replace app.0 m2\nneeds m1 m2"),
	  .edit = finish },
	{ ROW("nothing starts beside a new copy", "m1; m2", STORES, RUNS,
	      "{'service':'app','to':'m1'}",
	      "replace app.0 m1 from m2 stop-first\nvolume data m1 from m2, generation 2\n" LATER
	      "needs m1 m2") },
	{ ROW("one that is not ready does not fail a relocation", "m1; m2", PAIR("", ""),
	      "web.0@m1=unready app.0@m2=ready", RESTART,
	      "replace app.0 m2\n" LATER "needs m1 m2") },
	{ ROW("no change", "m1; m2", PAIR("", ""), RUNS, PAIR("", ""), "no changes\n") },
	{ ROW("an alias replaces nothing", "m1; m2", PAIR("", ""), RUNS,
	      PAIR("", ",'aliases':['a_b']"), "needs m1 m2") },
	{ ROW("more replicas", "m1; m2", PAIR("", ""), RUNS, PAIR("", ",'replicas':2"),
	      "replace web.0 m1\nstart app.1 m1\nneeds m1 m2") },
	{ ROW("fewer replicas", "m1; m2", PAIR("", ",'replicas':2"), RUNS " app.1@m1=ready",
	      PAIR("", ""), "replace web.0 m1\nremove app.1 m1\nneeds m1 m2") },
	{ ROW("a published port", "m1; m2", PAIR(PUBLISH, ""), RUNS, RESTART,
	      "replace web.0 m1 stop-first\nreplace app.0 m2\nneeds m1 m2") },
	{ ROW("not the other way", "m1; m2", PAIR("", ""), RUNS, "{'restart':['web']}",
	      "replace web.0 m1\nneeds m1 m2") },
	{ ROW("a migration", "m1; m2", PAIR("", ""), RUNS, "{'service':'app','to':'m1'}",
	      "replace web.0 m1\nreplace app.0 m1 from m2\nneeds m1 m2") },
	{ ROW("a rebalance", "m1; m2 life=draining", PAIR("", ""), RUNS, "{'spread':true}",
	      "replace web.0 m1\nreplace app.0 m1 from m2\nneeds m1 m2") },
	{ ROW("a drain reports the slot that stays", "m1 life=draining; m2",
	      SHOP(SERVICE("web", WITH("app") MOUNTS("data")) "," SERVICE("app", ""), "'data':{}"),
	      "web.0@m1=ready app.0@m1=ready", "{'from':['m1']}",
	      "replace web.0 m1 stop-first: volume data is on machine m1 => run `ployzctl machine "
	      "drain m1 --all`\nreplace app.0 m2 from m1\nvolume data m1\nneeds m1 m2") },
	{ ROW("a chain", "m1; m2",
	      SHOP(SERVICE("edge", WITH("web")) "," SERVICE("web", WITH("app")) "," SERVICE("app",
											    ""),
		   ""),
	      "edge.0@m1=ready " RUNS, RESTART,
	      "replace edge.0 m1\nreplace web.0 m1\nreplace app.0 m2\nneeds m1 m2") },
	{ ROW("no room", "m1 mem=3G; m2", PAIR(MEMORY("2G"), ""), RUNS, RESTART,
	      "refused: cannot replace slot 0 of service web on machine m1 together with service "
	      "app: the service requests 2.0 GiB of memory, but only 1.0 GiB is available => "
	      "remove "
	      "that obstacle, or move the slot to another machine\n") },
	{ ROW("a lost machine", "m1 unreachable; m2", PAIR("", ""), "web.0@m1 app.0@m2=ready",
	      RESTART,
	      "keep web.0 m1: machine m1 did not answer => run `ployzctl rollback shop --to 3` to "
	      "replace the instance\nreplace app.0 m2\nwarning: cannot replace slot 0 of service "
	      "web together with service app: machine m1 did not answer; run `ployzctl restart "
	      "shop/web` when the machine is back\nneeds m2") },
};

int main(void)
{
	try_rows(rows, ARRAY_SIZE(rows));
	return tap_done();
}
