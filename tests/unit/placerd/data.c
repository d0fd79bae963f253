/* Tests the plans that protect data: host paths, removed writers, jobs and volumes of images. */
#include "tests/lib/move-rows.h"

#define WRITES ",'update':'stop-first','mounts':[{'bind':'/srv/db','target':'/d'}]"
#define READS ",'mounts':[{'bind':'/srv','target':'/d','readonly':true}]"
#define ONE(name, more) SHOP(SERVICE(name, more), "")
#define PAIR(web) SHOP(SERVICE("db", WRITES) "," SERVICE("web", READS web), "")
#define DATA(name, more, mode) \
	SHOP(SERVICE(name, MOUNTS("data") more), "'data':{'mode':'" mode "'}")
#define PRE_DEPLOY ",'command':['x'],'pre_deploy':{'command':['y']}"
#define DB ONE("db", WRITES)
#define RUNS "db.0@m1=ready"
#define STAYS "the host path /srv/db does not move with it"
#define COPY " => copy it, then run `ployzctl migrate shop/db --to MACHINE --leave-paths`\n"
#define GONE                                                                                \
	"warning: service db is not in the manifest: it will be removed, along with its 1 " \
	"instance\nneeds m1"
#define LEFT(name, path)                                       \
	"warning: service " name " mounts the host path " path \
	", which is not copied to machine m2\n"

#define UNMOUNTED                                                                                 \
	"warning: service db has no volume for its image's VOLUME /v/below: data there does not " \
	"move, "                                                                                  \
	"and every snapshot, export, standby and branch lacks it; mount a named volume (in a "    \
	"Compose file, `volumes: [NAME:/v/below]`)\n"
#define LEAVES                                                                                  \
	"warning: service db, slot 0, leaves the data in its image's VOLUME /v on machine m1, " \
	"as "                                                                                   \
	"volume shop/image-1, until `volume rm` deletes it\n"

#define TO_M2 "{'service':'db','to':'m2'}"
#define DRAINING "m1 life=draining; m2"
#define GLOBAL_DB ONE("db", ",'replicas':'global'")
#define OVERLAPS(more) ONE("db", ",'update':'start-first'" more)
#define GLOBAL(more) ONE("db", ",'replicas':'global'" more)
#define GLOBAL_DATA(more) DATA("db", ",'replicas':'global'" more, "shared")
#define BOTH RUNS " db.1@m2=ready"
#define AT_D ",'mounts':[{'volume':'data','target':'/d'}]"
#define SHARING SHOP(SERVICE("db", AT_D) "," SERVICE("web", AT_D), "'data':{'mode':'colocated'}")
#define WRITTEN "service db has data in its image's VOLUME /v, which does not move with it"
#define ACTIVATE "`ployzctl machine activate m1`, "
#define TMPFS "if that data does not matter, mount a tmpfs at /v and deploy\n"
#define ADOPT(first)                                                                             \
	" => to make it a volume, run " first "`ployzctl scale shop/db=0` and `ployzctl volume " \
	"adopt shop/db-image-1 --on m1 --from image-1`, then mount volume db-image-1 at /v and " \
	"deploy; " TMPFS
#define VOLUME_STAYS "volume data is on machine m1 and cannot move: " WRITTEN ADOPT(ACTIVATE)
#define SLOT_STAYS "warning: slot 0 of service db stays on machine m1: " WRITTEN "\nno changes\n"
#define HIDES(data)                                                    \
	"warning: service db leaves machine m1 without the data " data \
	"; to keep using that data, "                                  \
	"let its `placement` permit machine m1\n"

static void write_data(struct world *world)
{
	pairs_add(&world->probes[0]->instances[0].image_data, "/v", "image-1");
}

static void allow(struct world *world)
{
	world->policy = from_text(&policy_schema, "{'namespace':'shop','host_paths':['/srv']}");
}

static void allow_and_write(struct world *world)
{
	allow(world);
	write_data(world);
}

static void finish(struct world *world)
{
	world->probes[0]->instances[0].finished = true;
}

static void declare(struct world *world)
{
	struct probe *probe = world->probes[0];

	see_image(probe, "db:1", world->head->services[0].digest);
	probe->images[0].volumes = strv_split("/v/ /v/below", " ");
}

static const struct row rows[] = {
	{ ROW("the users of a path start together", "m1; m2", SHOP("", ""), "", PAIR(""),
	      "start db.0 m1\nstart web.0 m1\nwarning: service db gets the host path /srv/db of "
	      "machine m1, one of several eligible machines; choose with `placement: {machines: "
	      "[m1]}` (in a Compose file, under `x-ployz`)\nneeds m1"),
	  .edit = allow },
	{ ROW("one placement decides for both", "m1; m2", SHOP("", ""), "", PAIR(ON("m2")),
	      "start db.0 m2\nstart web.0 m2\nneeds m2"),
	  .edit = allow },
	{ ROW("a placement separates them", "m1; m2", DB, RUNS, PAIR(ON("m2")),
	      "start web.0 m2\nwarning: service web gets the host path /srv of machine m2, but "
	      "service db has its data on another machine; give them the same `placement`\nneeds "
	      "m1 m2"),
	  .edit = allow },
	{ ROW("a draining machine", "m1 life=draining; m2", DB, RUNS, DB,
	      "keep db.0 m1: " STAYS COPY
	      "warning: slot 0 of service db stays on machine m1: " STAYS "\nno changes\n"),
	  .edit = allow },
	{ ROW("a lost machine", "m1 unreachable; m2", DB, "db.0@m1", DB,
	      "keep db.0 m1: " STAYS COPY
	      "warning: slot 0 of service db stays on machine m1 and may not be running: " STAYS
	      "\nno changes\n"),
	  .edit = allow },
	{ ROW("a changed placement", "m1; m2", DB, RUNS, ONE("db", WRITES ON("m2")),
	      "replace db.0 m2 from m1 stop-first\n" LEFT("db", "/srv/db")
		      HIDES("of the host path /srv/db") "needs m1 m2"),
	  .edit = allow },
	{ ROW("a migration", "m1; m2", PAIR(""), RUNS " web.0@m1=ready",
	      "{'service':'db','to':'m2'}",
	      "replace db.0 m2 from m1 stop-first\nreplace web.0 m2 from m1\n" LEFT("db", "/srv/db")
		      LEFT("web", "/srv") "needs m1 m2"),
	  .edit = allow },
	{ ROW("a drain with volumes", "m1 life=draining; m2",
	      SHOP(SERVICE("db", ",'mounts':[{'bind':'/srv/db','target':'/"
				 "d'},{'volume':'data','target':'/v'}]"),
		   "'data':{}"),
	      RUNS, "{'from':['m1'],'volumes':true}",
	      "keep db.0 m1: volume data is on machine m1 and cannot move: " STAYS COPY
	      "volume data m1\nno changes\n"),
	  .edit = allow },
	{ ROW("a renamed writer of a path", "m1; m2", DB, RUNS, ONE("pg", WRITES),
	      "start pg.0 m1\nremove db.0 m1 stop-first\n" GONE),
	  .edit = allow },
	{ ROW("a renamed writer of a volume", "m1", DATA("db", "", "exclusive"), RUNS,
	      DATA("pg", "", "exclusive"),
	      "start pg.0 m1\nremove db.0 m1 stop-first\nvolume data m1\n" GONE) },
	{ ROW("a renamed start-first writer", "m1", DATA("db", "", "colocated"), RUNS,
	      DATA("pg", "", "colocated"),
	      "start pg.0 m1\nremove db.0 m1\nvolume data m1\n" GONE) },
	{ ROW("a volume passes to another service", "m1", DATA("db", "", "exclusive"), RUNS,
	      SHOP(SERVICE("db", "") "," SERVICE("pg", MOUNTS("data")), "'data':{}"),
	      "replace db.0 m1 stop-first\nstart pg.0 m1\nvolume data m1\nwarning: service db "
	      "loses "
	      "volume data at /v; to keep using that data, mount data at /v\nneeds m1") },
	{ ROW("a volume becomes exclusive", "m1", DATA("db", ",'replicas':2", "colocated"),
	      RUNS " db.1@m1=ready", DATA("db", ",'command':['x']", "exclusive"),
	      "replace db.0 m1 stop-first\nremove db.1 m1 stop-first\nvolume data m1\nneeds m1") },
	{ ROW("only the mode and the replicas change", "m1",
	      DATA("db", ",'replicas':2", "colocated"), RUNS " db.1@m1=ready",
	      DATA("db", "", "exclusive"),
	      "replace db.0 m1 stop-first\nremove db.1 m1 stop-first\nvolume data m1\nneeds m1") },
	{ ROW("the only writer stays", "m1", DATA("db", "", "colocated"), RUNS,
	      DATA("db", "", "exclusive"), "volume data m1\nneeds m1") },
	{ ROW("pre_deploy beside a writer", "m1", DATA("db", "", "exclusive"), RUNS,
	      DATA("db", PRE_DEPLOY, "exclusive"),
	      "replace db.0 m1 stop-first\nvolume data m1\nwarning: the pre_deploy command of "
	      "service "
	      "db and the old instance of service db can both write to the exclusive volume data; "
	      "if "
	      "the command changes files there, run it at the start of the service's `command` "
	      "instead\nneeds m1") },
	{ ROW("pre_deploy beside a failed writer", "m1", DATA("db", "", "exclusive"),
	      "db.0@m1=failed", DATA("db", PRE_DEPLOY, "exclusive"),
	      "replace db.0 m1 stop-first\nvolume data m1\nneeds m1") },
	{ ROW("a restart runs no pre_deploy", "m1", DATA("db", PRE_DEPLOY, "exclusive"), RUNS,
	      "{'restart':['db']}", "replace db.0 m1 stop-first\nvolume data m1\nneeds m1") },
	{ ROW("a finished service", "m1", ONE("db", ",'may_finish':true"), RUNS,
	      "{'restart':['db']}",
	      "replace db.0 m1\nwarning: service db runs again, although it has finished; if it "
	      "must not, first deploy it with 0 replicas\nneeds m1"),
	  .edit = finish },
	{ ROW("one that still runs", "m1", ONE("db", ",'may_finish':true"), RUNS,
	      "{'restart':['db']}", "replace db.0 m1\nneeds m1") },
	{ ROW("a volume of the image", "m1", DATA("db", "", "colocated"), RUNS,
	      "{'restart':['db']}", "replace db.0 m1\nvolume data m1\n" UNMOUNTED "needs m1"),
	  .edit = declare },
	{ ROW("its data is inherited", "m1", ONE("db", ""), RUNS, "{'restart':['db']}",
	      "replace db.0 m1 stop-first\nneeds m1"),
	  .edit = write_data },
	{ ROW("a restart keeps it despite start-first", "m1", OVERLAPS(""), RUNS,
	      "{'restart':['db']}", "replace db.0 m1 stop-first\nneeds m1"),
	  .edit = write_data },
	{ ROW("so does a rollback", "m1; pin db=id-db:1", OVERLAPS(""), RUNS,
	      OVERLAPS(",'command':['x']"), "replace db.0 m1 stop-first\nneeds m1"),
	  .edit = write_data },
	{ ROW("and the repair of an unchanged service", "m1", OVERLAPS(""), "db.0@m1=failed",
	      OVERLAPS(""), "replace db.0 m1 stop-first\nneeds m1"),
	  .edit = write_data },
	{ ROW("the deploy of a change gives it up", "m1", OVERLAPS(""), RUNS,
	      OVERLAPS(",'command':['x']"),
	      "replace db.0 m1\nwarning: service db, slot 0, loses the data in its image's VOLUME "
	      "/v, because "
	      "the manifest specifies `update: start-first`; omit that to keep the data, or "
	      "mount a tmpfs there if it does not matter\nneeds m1"),
	  .edit = write_data },
	{ ROW("a migration is refused", "m1; m2", ONE("db", ""), RUNS, TO_M2,
	      "refused: cannot migrate shop/db to m2: " WRITTEN ADOPT("")),
	  .edit = write_data },
	{ ROW("also that of a service on the same volume", "m1; m2", SHARING,
	      RUNS " web.0@m1=ready", "{'service':'web','to':'m2'}",
	      "refused: cannot migrate shop/web to m2: " WRITTEN ADOPT("")),
	  .edit = write_data },
	{ ROW("but not that of another replica", "m1; m2", ONE("db", ",'replicas':2"),
	      RUNS " db.1@m1=ready", "{'service':'db','slot':1,'to':'m2'}",
	      "replace db.1 m2 from m1\nneeds m1 m2"),
	  .edit = write_data },
	{ ROW("a drain leaves the service", DRAINING, ONE("db", ""), RUNS, "{'from':['m1']}",
	      "keep db.0 m1: " WRITTEN ADOPT(ACTIVATE) "no changes\n"),
	  .edit = write_data },
	{ ROW("also with its volume", DRAINING, SHARING, RUNS " web.0@m1=ready",
	      "{'from':['m1'],'volumes':true}",
	      "keep db.0 m1: " VOLUME_STAYS "keep web.0 m1: " VOLUME_STAYS
	      "volume data m1\nno changes\n"),
	  .edit = write_data },
	{ ROW("and a global one", DRAINING, GLOBAL_DB, RUNS " db.1@m2=ready", "{'from':['m1']}",
	      "keep db.0 m1: " WRITTEN " => " TMPFS "no changes\n"),
	  .edit = write_data },
	{ ROW("so does the next deploy", DRAINING, ONE("db", ""), RUNS, ONE("db", ""),
	      "keep db.0 m1: " WRITTEN ADOPT(ACTIVATE) SLOT_STAYS),
	  .edit = write_data },
	{ ROW("also of a global one", DRAINING, GLOBAL_DB, RUNS " db.1@m2=ready", GLOBAL_DB,
	      "keep db.0 m1: " WRITTEN " => " TMPFS SLOT_STAYS),
	  .edit = write_data },
	{ ROW("a tmpfs lets it move", DRAINING, ONE("db", ""), RUNS,
	      ONE("db", ",'mounts':[{'tmpfs':'1M','target':'/v'}]"),
	      "replace db.0 m2 from m1\n" LEAVES "needs m1 m2"),
	  .edit = write_data },
	{ ROW("a rebalance leaves it", "m1 life=draining; m2", ONE("db", ""), RUNS,
	      "{'spread':true}", "no changes\n"),
	  .edit = write_data },
	{ ROW("a changed placement hides it", "m1; m2", ONE("db", ""), RUNS, ONE("db", ON("m2")),
	      "replace db.0 m2 from m1\n" LEAVES HIDES("in its image's VOLUME") "needs m1 m2"),
	  .edit = write_data },
	{ ROW("also that of a global service", "m1; m2", GLOBAL_DB, BOTH, GLOBAL(ON("m2")),
	      "remove db.0 m1\n" LEAVES HIDES("in its image's VOLUME") "needs m1 m2"),
	  .edit = write_data },
	{ ROW("and its shared volume", "m1; m2", GLOBAL_DATA(""), BOTH, GLOBAL_DATA(ON("m2")),
	      "remove db.0 m1\nvolume data m1\nvolume data m2\n" HIDES(
		      "of the shared volume data") "needs m1 m2") },
	{ ROW("and its host path", "m1; m2", GLOBAL(WRITES), BOTH, GLOBAL(WRITES ON("m2")),
	      "remove db.0 m1\n" HIDES("of the host path /srv/db") "needs m1 m2"),
	  .edit = allow },
	{ ROW("one without data may leave a machine", "m1; m2", GLOBAL_DB, BOTH, GLOBAL(ON("m2")),
	      "remove db.0 m1\nneeds m1 m2") },
	{ ROW("and any may leave a drained one", DRAINING, GLOBAL_DATA(""), BOTH, GLOBAL_DATA(""),
	      "remove db.0 m1\nvolume data m1\nvolume data m2\nneeds m1 m2") },
	{ ROW("a host path hides it", "m1", ONE("db", ""), RUNS,
	      ONE("db", ",'mounts':[{'bind':'/srv/db','target':'/v'}]"),
	      "replace db.0 m1\n" LEAVES
	      "warning: service db gets the host path /srv/db at /v, without the data in its "
	      "image's VOLUME; to keep using that data, omit that mount\nneeds m1"),
	  .edit = allow_and_write },
	{ ROW("a mount leaves it", "m1", ONE("db", ""), RUNS, DATA("db", "", "colocated"),
	      "replace db.0 m1\nvolume data m1 new\n" LEAVES
	      "warning: service db gets the new volume data at /v, without the data in its image's "
	      "VOLUME; to keep using that data, run `ployzctl scale shop/db=0` and `ployzctl "
	      "volume adopt shop/db-image-1 --on m1 --from image-1`, then mount volume "
	      "db-image-1 at /v and deploy\n"
	      "needs m1"),
	  .edit = write_data },
	{ ROW("a removal leaves it", "m1", ONE("db", ""), RUNS, SHOP("", ""),
	      "remove db.0 m1\n" LEAVES
	      "warning: this plan removes everything in namespace shop\nneeds m1"),
	  .edit = write_data },
};

int main(void)
{
	try_rows(rows, ARRAY_SIZE(rows));
	return tap_done();
}
