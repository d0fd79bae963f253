/* Tests that a slot that cannot move does not block the deploy of its namespace, and that a
 * refusal names a next step for its situation. */
#include "tests/lib/move-rows.h"

#define RUNS "db.0@m2=ready web.0@m1=ready"
#define V2 ",'env':{'V':'2'}"
#define GLOBAL ",'replicas':'global'"
#define STAYS(state, hint, running)                                                        \
	"keep db.0 m2: volume data is on machine m2, which " state " => " hint "\n"        \
	"replace web.0 m1\nvolume data m2\n"                                               \
	"warning: slot 0 of service db stays on machine m2" running ": volume data is on " \
	"machine m2, which " state "\n"
#define SHARED SHOP(SERVICE("db", MOUNTS("data")), "'data':{'mode':'shared'}")
#define DOWN " and may not be running"
#define MIGRATE "run `ployzctl migrate shop/db --to m1`"
#define START "start machine m2; if it is lost with its data, run `ployzctl machine rm m2 --force`"
#define ADOPT                                                                                     \
	"if a member has the data, run `ployzctl volume adopt shop/data --on MACHINE`; to start " \
	"with an empty volume, run `ployzctl volume rm shop/data --on m2`; then deploy again"
#define AWAY                                                                                    \
	"refused: cannot place slot 0 of service db: m1: volume data is on machine m2; m2: it " \
	"did not answer: nobody listens => " START "\n"
#define PINNED                                                                                \
	"no machine is eligible (m1: its name is m1, but the service requires m2; m2: it is " \
	"draining)"
#define UNPIN                                                                               \
	"change `placement` of service web so that it allows a machine such as m1, or run " \
	"`ployzctl machine activate m2`"
#define MISPLACED                                                                                \
	"refused: cannot place slot 0 of service db: m1: volume data is on machine m2; m2: its " \
	"name is m2, but the service requires m1 => "
#define LEFT                                                                                      \
	"warning: machine m2 is not a member: instance shop.db.0.old of slot 0 of service db is " \
	"left on that machine and will get no traffic\n"

static const struct row rows[] = {
	{ ROW("the volume's machine is draining", "m1; m2 life=draining", DB_WEB("", ""), RUNS,
	      DB_WEB("", V2), STAYS("is draining", MIGRATE, "") "needs m1") },
	{ ROW("on standby", "m1; m2 life=standby", DB_WEB("", ""), RUNS, DB_WEB("", V2),
	      STAYS("is standby", MIGRATE, "") "needs m1") },
	{ ROW("in a disabled region", "m1; m2 region=r2; region r2=disabled", DB_WEB("", ""), RUNS,
	      DB_WEB("", V2), STAYS("is in the disabled region r2", MIGRATE, "") "needs m1") },
	{ ROW("without the label that it had", "m1 label=ssd:yes; m2",
	      DB_WEB(",'placement':{'labels':{'ssd':'yes'}}", ""), RUNS,
	      DB_WEB(",'placement':{'labels':{'ssd':'yes'}}", V2),
	      STAYS("does not match `placement`", MIGRATE, "") "needs m1") },
	{ ROW("down", "m1; m2 unreachable", DB_WEB("", ""), RUNS, DB_WEB("", V2),
	      STAYS("did not answer", START, DOWN) "needs m1") },
	{ ROW("without its engine", "m1; m2 engine=refused", DB_WEB("", ""), RUNS, DB_WEB("", V2),
	      STAYS("cannot reach its container engine",
		    "start the container engine and agentd on machine m2, or " NEXT_STATUS,
		    DOWN) "needs m1") },
	{ ROW("removed", "m1", DB_WEB("", ""), RUNS, DB_WEB("", V2),
	      STAYS("is not a member", ADOPT, DOWN) "needs m1") },
	{ ROW("`pull: always` is no change", "m1; m2 unreachable", DB_WEB(",'pull':'always'", ""),
	      RUNS, DB_WEB(",'pull':'always'", V2),
	      STAYS("did not answer", START, DOWN) "needs m1") },
	{ ROW("nor is a newer image of the same name", "m1 image=db:1@newer; m2 unreachable",
	      DB_WEB("", ""), RUNS, DB_WEB("", V2),
	      STAYS("did not answer", START, DOWN) "needs m1") },
	{ ROW("nor a placement that still allows the machine", "m1; m2 unreachable",
	      DB_WEB(ON("m2"), ""), RUNS, DB_WEB("", V2),
	      STAYS("did not answer", START, DOWN) "needs m1") },
	{ ROW("a rollback keeps it too", "m1; m2 unreachable; pin db=id-db:1", DB_WEB("", ""), RUNS,
	      DB_WEB("", V2), STAYS("did not answer", START, DOWN) "needs m1") },
	{ ROW("a service that depends on it", "m1; m2 unreachable", DB_WEB("", ""), RUNS,
	      DB_WEB("", V2 ",'depends_on':['db']"),
	      STAYS("did not answer", START,
		    DOWN) "warning: service web starts without waiting for "
			  "service db, which it depends on and which may not be running\nneeds "
			  "m1") },

	{ ROW("changed: replaced in place on a draining machine", "m1; m2 life=draining",
	      DB_WEB("", ""), RUNS, DB_WEB(V2, ""),
	      "replace db.0 m2 stop-first\nvolume data m2\n"
	      "warning: slot 0 of service db stays on machine m2: volume data is on machine m2, "
	      "which is draining\nneeds m1 m2") },
	{ ROW("unless it does not fit there", "m1; m2 life=draining mem=1G", DB_WEB("", ""), RUNS,
	      DB_WEB(MEMORY("2G"), ""),
	      "refused: cannot place slot 0 of service db: m1: volume data is on machine m2; m2: "
	      "the service requests 2.0 GiB of memory, but only 1.0 GiB is available => deploy "
	      "service db with less memory, or remove another service from machine m2\n") },
	{ ROW("changed: refused while the machine is away", "m1; m2 unreachable", DB_WEB("", ""),
	      RUNS, DB_WEB(V2, ""), AWAY) },
	{ ROW("a rollback to another image is a change",
	      "m1 image=old@old; m2 unreachable; pin db=old", DB_WEB("", ""), RUNS, DB_WEB("", ""),
	      AWAY) },
	{ ROW("so is a placement that excludes the machine", "m1; m2 unreachable", DB_WEB("", ""),
	      RUNS, DB_WEB(ON("m1"), ""), AWAY) },
	{ ROW("a placement does not move a volume", "m1; m2", DB_WEB("", ""), RUNS,
	      DB_WEB(ON("m1"), ""), MISPLACED MIGRATE " first\n") },
	{ ROW("the committed placement would refuse that migration", "m1; m2", DB_WEB(ON("m2"), ""),
	      RUNS, DB_WEB(ON("m1"), ""),
	      MISPLACED
	      "deploy service db with a `placement` that allows machines m2 and m1, " MIGRATE
	      ", then repeat this command\n") },

	{ ROW("a slot that is pinned to a draining machine", "m1; m2 life=draining", WEB(ON("m2")),
	      "web.0@m2=ready", WEB(ON("m2")),
	      "keep web.0 m2: " PINNED " => " UNPIN "\n"
	      "warning: slot 0 of service web stays on machine m2: " PINNED "\nno changes\n") },
	{ ROW("a global one, changed", "m1; m2 life=draining", WEB(GLOBAL ON("m2")),
	      "web.0@m2=ready", WEB(GLOBAL ON("m2") V2),
	      "replace web.0 m2\n"
	      "warning: slot 0 of service web stays on machine m2: " PINNED "\nneeds m2") },
	{ ROW("without any engine, nothing can be deployed", "m1 engine=refused", WEB(""),
	      "web.0@m1", WEB(""),
	      "refused: cannot place slot 0 of service web: m1: its container engine cannot be "
	      "reached: refused => start the container engine and agentd on machine m1, "
	      "or " NEXT_STATUS "\n") },

	{ ROW("the volume of a removed machine, after its service", "m1; volume data=m2",
	      SHOP("", ""), NULL, DB_WEB("", ""),
	      "refused: cannot place slot 0 of service db: m1: volume data is on machine m2, which "
	      "is not a member => " ADOPT "\n") },
	{ ROW("after `volume rm`, it starts empty", "m1", DB_WEB("", ""), RUNS, DB_WEB("", ""),
	      "start db.0 m1\nvolume data m1 new\n" LEFT "needs m1"),
	  .edit = remove_volume },
	{ ROW("after `volume adopt`, it starts on that machine", "m1; m3", DB_WEB("", ""), RUNS,
	      DB_WEB("", ""), "start db.0 m3\nvolume data m3\n" LEFT "needs m1 m3"),
	  .edit = adopt_volume },
	{ ROW("a slot that leaves a shared volume is named", "m1; m2 life=draining", SHARED,
	      "db.0@m2=ready", SHARED,
	      "replace db.0 m1 from m2\nvolume data m1 new\nvolume data m2\nwarning: slot 0 of "
	      "service db leaves the data of the shared volume data on machine m2, and gets the "
	      "volume of machine m1\nwarning: service db leaves machine m2 without the data of the "
	      "shared volume data; to keep using that data, let its `placement` permit machine "
	      "m2\nneeds m1 m2") },
	{ ROW("but it hides nothing if that machine is gone", "m1", SHARED, "db.0@m2=ready", SHARED,
	      "start db.0 m1\nvolume data m1 new\nvolume data m2\nwarning: slot 0 of service db "
	      "leaves the data of the shared volume data on machine m2, and gets the volume of "
	      "machine m1\nwarning: machine m2 is not a member: instance shop.db.0.old of slot 0 "
	      "of service db is left on that machine and will get no traffic\nneeds m1") },
	{ ROW("without a slot, the choice among several copies is named",
	      "m1; m2; volume data=m1; volume data=m2", DB_WEB(",'replicas':0", ""),
	      "web.0@m1=ready", DB_WEB("", ""),
	      "start db.0 m2\nvolume data m1\nvolume data m2\nwarning: volume data is on several "
	      "machines, and service db gets the data on machine m2, which may not be the newest; "
	      "choose with `placement`\nneeds m1 m2") },
	{ ROW("unless the placement makes it", "m1; m2; volume data=m1; volume data=m2",
	      DB_WEB(",'replicas':0", ""), "web.0@m1=ready", DB_WEB(ON("m1"), ""),
	      "start db.0 m1\nvolume data m1\nvolume data m2\nneeds m1") },
	{ ROW("two volumes on different machines", "m1; m2; volume more=m1", DB_WEB("", ""), RUNS,
	      SHOP(SERVICE("db", ",'mounts':[{'volume':'more','target':'/"
				 "m'},{'volume':'data','target':'/v'}]"),
		   "'data':{},'more':{}"),
	      "refused: cannot place slot 0 of service db: m1: volume data is on machine m2; m2: "
	      "volume more is on machine m1 => " MIGRATE " first\n") },
	{ ROW("a once shared volume's other copies are not its data",
	      "m1; m2 life=draining; volume data=m1:shared", DB_WEB("", ""), RUNS, DB_WEB("", ""),
	      "keep db.0 m2: volume data is on machine m2, which is draining => run `ployzctl "
	      "volume rm shop/data --on m1` to delete that one\nvolume data m1\nvolume data m2\n"
	      "warning: slot 0 of service db stays on machine m2: volume data is on machine m2, "
	      "which is draining\nno changes\n") },
};

int main(void)
{
	try_rows(rows, ARRAY_SIZE(rows));
	return tap_done();
}
