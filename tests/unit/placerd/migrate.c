/* Tests the plans of `ployzctl migrate`. */
#include "tests/lib/move-rows.h"

#define RUNS "db.0@m1=ready web.0@m1=ready"
#define TO_M2(service) "{'service':'" service "','to':'m2'}"
#define SLOT_TO_M2(service, slot) "{'service':'" service "','slot':" #slot ",'to':'m2'}"
#define DATA_MOVES "volume data m2 from m1, generation 2\n"
#define DB_MOVES "replace db.0 m2 from m1 stop-first\n" DATA_MOVES
#define REFUSED(what) "refused: cannot migrate shop/" what " to m2: "
#define SHOW " => run `ployzctl ns show shop` to list its services and slots\n"
/* a and b share x, b and c share y, and d has a volume of its own. */
#define CHAIN(a, c)                                                                                          \
	SHOP(SERVICE("a", MOUNTS("x") a) "," SERVICE(                                                        \
		     "b",                                                                                    \
		     ",'mounts':[{'volume':'x','target':"                                                    \
		     "'/x'},{'volume':'y','target':'/y'}]") "," SERVICE("c",                                 \
									MOUNTS("y")                          \
										c) "," SERVICE("d",          \
											       MOUNTS("z")), \
	     "'x':{'mode':'colocated'},'y':{'mode':'colocated'},'z':{}")
#define CHAIN_RUNS "a.0@m1=ready b.0@m1=ready c.0@m1=ready d.0@m1=ready"
#define TWO ",'replicas':2"
#define BOTH "web.0@m1=ready web.1@m1=ready"

static void uncommit(struct world *world)
{
	head_free(steal(world->head));
}

static void allow_host_path(struct world *world)
{
	world->policy = from_text(&policy_schema, "{'namespace':'shop','host_paths':['/srv']}");
}

static const struct row rows[] = {
	{ ROW("a service moves with its volume", "m1; m2", DB_WEB("", ""), RUNS, TO_M2("db"),
	      DB_MOVES "needs m1 m2") },
	{ ROW("a published port takes writes before the commit", "m1; m2",
	      DB_WEB(",'ports':{'q':{'port':1}},'publish':[{'port':'q','host_port':5432}]", ""),
	      RUNS, TO_M2("db"),
	      DB_MOVES
	      "warning: service db listens on ports of machine m2 before the commit; if the "
	      "migration fails, what clients have written there is only in the new "
	      "copy\nwarning: service db takes its published port 5432/tcp (loopback by default) "
	      "from machine m1 to machine m2, so its clients must connect there\nneeds m1 m2") },
	{ ROW("without a slot, none of several copies is known to be current",
	      "m1; m2; m3; volume data=m1; volume data=m3", DB_WEB(",'replicas':0", ""),
	      "web.0@m1=ready", TO_M2("db"),
	      "refused: cannot migrate shop/db to m2: volume data is on several machines, and no "
	      "slot "
	      "shows which is current => find the newest data, and delete the others with "
	      "`ployzctl "
	      "volume rm shop/data --on MACHINE`\n") },
	{ ROW("from a draining machine", "m1 life=draining; m2", DB_WEB("", ""), RUNS, TO_M2("db"),
	      DB_MOVES "needs m1 m2") },
	{ ROW("its only slot, by number", "m1; m2", DB_WEB("", ""), RUNS, SLOT_TO_M2("db", 0),
	      DB_MOVES "needs m1 m2") },
	{ ROW("with a crashed instance", "m1; m2", DB_WEB("", ""), "db.0@m1=failed web.0@m1=ready",
	      TO_M2("db"), DB_MOVES "needs m1 m2") },
	{ ROW("without its container", "m1; m2", DB_WEB("", ""), "db.0@m1 web.0@m2=ready",
	      TO_M2("db"), "start db.0 m2\n" DATA_MOVES "needs m1 m2") },
	{ ROW("with 0 replicas", "m1; m2; m3; volume data=m1", DB_WEB(",'replicas':0", ""),
	      "web.0@m3=ready", TO_M2("db"), DATA_MOVES "needs m1 m2 m3") },
	{ ROW("services that share volumes move together", "m1; m2", CHAIN("", ""), CHAIN_RUNS,
	      TO_M2("a"),
	      "replace a.0 m2 from m1 stop-first\nreplace b.0 m2 from m1 stop-first\n"
	      "replace c.0 m2 from m1 stop-first\nvolume x m2 from m1, generation 2\n"
	      "volume y m2 from m1, generation 2\nvolume z m1\nneeds m1 m2") },
	{ ROW("without a volume: by its update strategy", "m1; m2", WEB(TWO), BOTH, TO_M2("web"),
	      "replace web.0 m2 from m1\nreplace web.1 m2 from m1\nneeds m1 m2") },
	{ ROW("one slot", "m1; m2", WEB(TWO ",'update':'stop-first'"), BOTH, SLOT_TO_M2("web", 1),
	      "replace web.1 m2 from m1 stop-first\nneeds m1 m2") },
	{ ROW("a lost slot", "m1 unreachable; m2", WEB(TWO), "web.0@m1 web.1@m2=ready",
	      TO_M2("web"),
	      "start web.0 m2\nwarning: machine m1 did not answer: instance shop.web.0.old of slot "
	      "0 of service web is left on that machine and will get no traffic\nneeds m2") },
	{ ROW("a host path", "m1; m2", WEB(TWO ",'mounts':[{'bind':'/srv','target':'/srv'}]"), BOTH,
	      TO_M2("web"),
	      "replace web.0 m2 from m1\nreplace web.1 m2 from m1\nwarning: service web mounts the "
	      "host path /srv, which is not copied to machine m2\nneeds m1 m2"),
	  .edit = allow_host_path },
	{ ROW("to where it runs", "m1; m2 life=draining", DB_WEB("", ""),
	      "db.0@m2=ready web.0@m1=ready", TO_M2("db"), "volume data m2\nno changes\n") },

	{ ROW("`pull: always` replaces nothing else", "m1; m2", DB_WEB("", ",'pull':'always'"),
	      RUNS, TO_M2("db"), DB_MOVES "needs m1 m2") },
	{ ROW("nor does a newer image", "m1 image=web:1@newer; m2", DB_WEB("", ""), RUNS,
	      TO_M2("db"), DB_MOVES "needs m1 m2") },
	{ ROW("nor a dead machine", "m1; m2; m3 unreachable", DB_WEB("", ""),
	      "db.0@m1=ready web.0@m3", TO_M2("db"),
	      "replace db.0 m2 from m1 stop-first\nkeep web.0 m3: machine m3 did not answer => run "
	      "`ployzctl rollback shop --to 3` to replace the instance\n" DATA_MOVES
	      "needs m1 m2") },
	{ ROW("a quota that is already exceeded does not matter", "m1; m2", DB_WEB("", ""), RUNS,
	      TO_M2("db"), DB_MOVES "needs m1 m2"),
	  .edit = limit_to_one },

	{ ROW("an unknown service", "m1; m2", WEB(""), "web.0@m1=ready", TO_M2("db"),
	      REFUSED("db") "namespace shop has no service db" SHOW) },
	{ ROW("an unknown slot", "m1; m2", WEB(""), "web.0@m1=ready", SLOT_TO_M2("web", 1),
	      REFUSED("web/1") "service web has no slot 1" SHOW) },
	{ ROW("an unknown machine", "m1", WEB(""), "web.0@m1=ready", TO_M2("web"),
	      REFUSED("web") "that machine is not a member => run `ployzctl machine ls` to list "
			     "the "
			     "machines\n") },
	{ ROW("another manifest than the committed one", "m1; m2", WEB(""), NULL, TO_M2("web"),
	      "refused: cannot move slots of namespace shop: the request lacks the committed "
	      "manifest => run the command again\n"),
	  .edit = uncommit },
	{ ROW("a global service", "m1; m2", WEB(",'replicas':'global'"), "web.0@m1=ready",
	      TO_M2("web"),
	      REFUSED("web") "service web is global, so each of its slots belongs to its machine "
			     "=> "
			     "deploy service web with a number of `replicas` first, or choose its "
			     "machines with "
			     "`placement`\n") },
	{ ROW("a shared volume", "m1; m2",
	      SHOP(SERVICE("db", MOUNTS("data")), "'data':{'mode':'shared'}"), "db.0@m1=ready",
	      TO_M2("db"),
	      REFUSED("db") "service db mounts the shared volume data, of which each machine has "
			    "its "
			    "own => deploy volume data with the mode colocated first\n") },
	{ ROW("one of the slots that share a volume", "m1; m2", CHAIN("", ""), CHAIN_RUNS,
	      SLOT_TO_M2("a", 0),
	      REFUSED("a/0") "other slots share a volume with it, and must stay on the same "
			     "machine "
			     "=> run `ployzctl migrate shop/a --to m2` to move them all\n") },
	{ ROW("the placement of another service", "m1 zone=a; m2 zone=b",
	      CHAIN("", ",'placement':{'zones':['a']}"), CHAIN_RUNS, TO_M2("a"),
	      REFUSED("a") "`placement.zones` of service c forbids machine m2: its zone is b, but "
			   "the service requires a => first deploy service c with a `placement` "
			   "that also allows "
			   "machine m2\n") },
	{ ROW("memory for all of them", "m1; m2 mem=3G", CHAIN(MEMORY("2G"), MEMORY("2G")),
	      CHAIN_RUNS, TO_M2("a"),
	      REFUSED("a") "machine m2 cannot take service c: the service requests 2.0 GiB of "
			   "memory, but only 1.0 GiB is available => deploy service c with less "
			   "memory, or "
			   "remove another service from machine m2\n") },
	{ ROW("the port of its other slot", "m1; m2",
	      WEB(TWO ",'ports':{'http':{'port':80}},'publish':[{'port':'http','host_port':81}]"),
	      "web.0@m1=ready web.1@m2=ready", SLOT_TO_M2("web", 0),
	      REFUSED("web/0") "machine m2 cannot take service web: host port 81/tcp is taken by "
			       "shop/web => each slot of service web needs its own machine: deploy "
			       "it with fewer "
			       "replicas, or " NEXT_ADD_MACHINE "\n") },
	{ ROW("an image that is not copied", "m1; m2 image=db:1@", DB_WEB(",'pull':'never'", ""),
	      RUNS, TO_M2("db"),
	      REFUSED("db") "machine m2 cannot take service db: it does not have image id-db:1, "
			    "which the service must run, and db:1 cannot be pulled by digest => "
			    "run `ployzctl "
			    "image push db:1 --to m2` on machine m1\n") },
	{ ROW("a draining target", "m1; m2 life=draining", DB_WEB("", ""), RUNS, TO_M2("db"),
	      REFUSED("db") "machine m2 is not available: it is draining => run `ployzctl machine "
			    "activate m2`\n") },
	{ ROW("a disabled region", "m1; m2 region=r2; region r2=disabled", DB_WEB("", ""), RUNS,
	      TO_M2("db"),
	      REFUSED("db") "machine m2 is not available: its region r2 is disabled => run "
			    "`ployzctl region set r2 compute`\n") },
	{ ROW("a target that is away", "m1; m2 unreachable", DB_WEB("", ""), RUNS, TO_M2("db"),
	      REFUSED("db") "machine m2 is not available: it did not answer: nobody listens => "
			    "start machine m2, or " NEXT_STATUS "\n") },
	{ ROW("a source that is away", "m1 unreachable; m2", DB_WEB("", ""), RUNS, TO_M2("db"),
	      REFUSED("db") "volume data cannot be read: machine m1 did not answer => start "
			    "machine "
			    "m1; if it is lost with its data, run `ployzctl machine rm m1 "
			    "--force`\n") },
	{ ROW("a volume that was removed", "m2", DB_WEB("", ""), RUNS, TO_M2("db"),
	      REFUSED("db") "volume data has been removed => run `ployzctl rollback shop --to 3` "
			    "to "
			    "start with an empty volume\n"),
	  .edit = remove_volume },
	{ ROW("a volume of that name on the target", "m1; m2", DB_WEB("", ""),
	      "db.0@m2=ready web.0@m1=ready", "{'service':'db','to':'m1'}",
	      "refused: cannot migrate shop/db to m1: machine m1 has another volume named data => "
	      "run `ployzctl volume rm shop/data --on m1` to delete that one\n"),
	  .edit = leave_volume },
};

int main(void)
{
	try_rows(rows, ARRAY_SIZE(rows));
	return tap_done();
}
