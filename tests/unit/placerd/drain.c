/* Tests the plans of `ployzctl machine drain` and `ployzctl rebalance`. */
#include "tests/lib/move-rows.h"

#define DRAIN "{'from':['m1']}"
#define ALL "{'from':['m1'],'volumes':true}"
#define HEAL "{'from':['m1'],'heal':true}"
#define SPREAD "{'spread':true}"
#define RUNS "db.0@m1=ready web.0@m1=ready"
#define GLOBAL ",'replicas':'global'"
#define SHARED(more) SHOP(SERVICE("db", MOUNTS("data") more), "'data':{'mode':'shared'}")
#define PAIR(b)                                                                                   \
	SHOP(SERVICE("a", MOUNTS("x")) "," SERVICE("b", MOUNTS("x") b), "'x':{'mode':'colocated'" \
									"}")
#define LEFT(state, service)                                    \
	"warning: machine m1 " state ": instance shop." service \
	".0.old of slot 0 of service " service                  \
	" is left on that machine and will get no traffic\n"
#define FOUR \
	SHOP(SERVICE("a", "") "," SERVICE("b", "") "," SERVICE("c", "") "," SERVICE("d", ""), "")
#define FOUR_RUN "a.0@m1=ready b.0@m1=ready c.0@m1=ready d.0@m1=ready"

#define LOST                                                                                       \
	"keep db.0 m1: volume data is on machine m1 and cannot move: volume data cannot be read: " \
	"machine m1 "
#define FAIL_OVER                                                                         \
	"to continue on machine m2 with the standby of T, run `ployzctl migrate shop/db " \
	"--from-standby`"
#define DB SHOP(SERVICE("db", MOUNTS("data")), "'data':{}")

/* The last machine has a standby of the volume. */
static void add_standby(struct world *world)
{
	static struct capture capture = { .kind = CAPTURE_STANDBY,
					  .name = (char *)STANDBY_NAME,
					  .taken = (char *)"T" };
	static struct volume_copy copy = { .ns = (char *)"shop",
					   .volume = (char *)"data",
					   .generation = 5,
					   .state = COPY_KEPT,
					   .capture = &capture,
					   .engine_name = (char *)"e5" };
	static const struct volume_listed listed = { .copies = &copy, .n_copies = 1 };

	world->views[world->n_machines - 1].copies = &listed;
}

static void leave_only_standby(struct world *world)
{
	remove_volume(world);
	add_standby(world);
}

static void hide_copies(struct world *world)
{
	world->views[0].copies = NULL;
}

static const struct row drains[] = {
	{ ROW("a slot without a volume leaves", "m1 life=draining; m2", DB_WEB("", ""), RUNS, DRAIN,
	      "keep db.0 m1: volume data is on machine m1 => run `ployzctl machine drain m1 "
	      "--all`\n"
	      "replace web.0 m2 from m1\nvolume data m1\nneeds m1 m2") },
	{ ROW("before the mark, to where the service is not", "m1; m2; m3", WEB(",'replicas':2"),
	      "web.0@m1=ready web.1@m2=ready", DRAIN, "replace web.0 m3 from m1\nneeds m1 m2 m3") },
	{ ROW("two machines", "m1; m2; m3", WEB(",'replicas':2"), "web.0@m1=ready web.1@m2=failed",
	      "{'from':['m1','m2']}",
	      "replace web.0 m3 from m1\nreplace web.1 m3 from m2\nneeds m1 m2 m3") },
	{ ROW("not another draining machine", "m1; m2 life=draining; m3", WEB(""), "web.0@m2=ready",
	      DRAIN, "no changes\n") },
	{ ROW("a global slot is removed", "m1; m2; m3", WEB(GLOBAL),
	      "web.0@m1=ready web.1@m2=ready", DRAIN, "remove web.0 m1\nneeds m1 m2") },
	{ ROW("on a dead machine too", "m1 unreachable; m2", WEB(GLOBAL), "web.0@m1 web.1@m2=ready",
	      DRAIN, LEFT("did not answer", "web") "needs m2") },
	{ ROW("the last one moves", "m1; m2", WEB(GLOBAL), "web.0@m1=ready", DRAIN,
	      "replace web.0 m2 from m1\nneeds m1 m2") },
	{ ROW("a dead machine: slots are replaced, volumes stay", "m1 unreachable; m2",
	      DB_WEB("", ""), RUNS, ALL,
	      "keep db.0 m1: volume data is on machine m1 and cannot move: volume data cannot be "
	      "read: machine m1 did not answer => start machine m1; if it is lost with its data, "
	      "run `ployzctl machine rm m1 --force`\nstart web.0 m2\nvolume data m1\n" LEFT(
		      "did not answer", "web") "needs m2") },
	{ ROW("no room for the second", "m1; m2 mem=3G", WEB(",'replicas':2" MEMORY("2G")),
	      "web.0@m1=ready web.1@m1=ready", DRAIN,
	      "replace web.0 m2 from m1\nkeep web.1 m1: no machine is eligible (m1: it is "
	      "draining; "
	      "m2: the service requests 2.0 GiB of memory, but only 1.0 GiB is available) => "
	      "deploy "
	      "service web with less memory, or remove another service from machine m2\n"
	      "needs m1 m2") },
	{ ROW("pinned", "m1; m2", WEB(ON("m1")), "web.0@m1=ready", DRAIN,
	      "keep web.0 m1: no machine is eligible (m1: it is draining; m2: its name is m2, but "
	      "the service requires m1) => first deploy service web with a `placement` that also "
	      "allows machine m2\nno changes\n") },
	{ ROW("the only machine", "m1", DB_WEB("", ""), RUNS, ALL,
	      "keep db.0 m1: volume data is on machine m1 and cannot move: the cluster has no "
	      "other "
	      "machine => " NEXT_ADD_MACHINE "\nkeep web.0 m1: no machine is eligible (m1: it is "
	      "draining) => " NEXT_ADD_MACHINE "\nvolume data m1\nno changes\n") },
	{ ROW("a volume goes to the most free disk", "m1; m2 disk=10G; m3 disk=90G", DB_WEB("", ""),
	      RUNS, ALL,
	      "replace db.0 m3 from m1 stop-first\nreplace web.0 m2 from m1\n"
	      "volume data m3 from m1, generation 2\nneeds m1 m2 m3") },
	{ ROW("among the machines that suit all its services", "m1; m2; m3 disk=90G mem=1G",
	      PAIR(MEMORY("2G")), "a.0@m1=ready b.0@m1=ready", ALL,
	      "replace a.0 m2 from m1 stop-first\nreplace b.0 m2 from m1 stop-first\n"
	      "volume x m2 from m1, generation 2\nneeds m1 m2") },
	{ ROW("a volume that nothing mounts", "m1; m2; volume data=m1", SHOP("", ""), NULL, ALL,
	      "volume data m2 from m1, generation 2\nneeds m1 m2") },
	{ ROW("is named if it stays", "m1; m2; volume data=m1", SHOP("", ""), NULL, DRAIN,
	      "warning: volume data is on machine m1; run `ployzctl machine drain m1 --all`\n"
	      "no changes\n") },
	{ ROW("an uncommitted volume stays", "m1; m2", SHOP("", ""), NULL, ALL,
	      "warning: volume data is on machine m1 and cannot move: volume data is from deploy "
	      "failed, which has not committed; deploy a service that mounts it, or run `ployzctl "
	      "volume rm shop/data`\nno changes\n"),
	  .edit = leave_volume },
	{ ROW("a slot that writes to a host path stays", "m1; m2",
	      WEB(",'mounts':[{'bind':'/srv','target':'/srv'}]"), "web.0@m1=ready", ALL,
	      "keep web.0 m1: the host path /srv does not move with it => copy it, then run "
	      "`ployzctl migrate shop/web --to MACHINE --leave-paths`\nno changes\n") },
	{ ROW("a slot with a shared volume stays", "m1; m2", SHARED(""), "db.0@m1=ready", ALL,
	      "keep db.0 m1: the shared volume data does not move with it => run `ployzctl "
	      "rollback "
	      "shop --to 3` to start the slot on another machine, with that machine's volume, "
	      "which "
	      "may be empty\nvolume data m1\nwarning: volume data stays on machine m1, because it "
	      "is "
	      "shared; once no slot there mounts it, run `ployzctl volume rm shop/data --on m1` to "
	      "delete it\nno changes\n") },
	{ ROW("a removed volume is not created again", "m2", DB_WEB("", ""),
	      "db.0@m1 web.0@m2=ready", ALL,
	      "keep db.0 m1: volume data has been removed => run `ployzctl rollback shop --to 3` "
	      "to "
	      "start with an empty volume\nno changes\n"),
	  .edit = remove_volume },
	{ ROW("the standby of a removed volume is offered", "m2", DB, "db.0@m1", ALL,
	      "keep db.0 m1: volume data has been removed => to use the standby of T, run "
	      "`ployzctl volume adopt shop/data --on m2 --from e5` and then `ployzctl rollback "
	      "shop --to 3`\nno changes\n"),
	  .edit = leave_only_standby },
	{ ROW("so is that of a dead machine", "m1 unreachable; m2", DB, "db.0@m1", ALL,
	      LOST "did not answer => start machine m1; if it is dead, " FAIL_OVER
		   "\nvolume data m1\nno changes\n"),
	  .edit = add_standby },
	{ ROW("and of a removed one", "m2", DB, "db.0@m1", ALL,
	      LOST "is not a member => " FAIL_OVER "\nvolume data m1\nno changes\n"),
	  .edit = add_standby },
	{ ROW("no empty volume is offered while a machine may have a copy", "m2", DB, "db.0@m1",
	      ALL,
	      LOST "is not a member => run `ployzctl volume show shop/data` for the command that "
		   "continues on its standby or its newest copy\nvolume data m1\nno changes\n"),
	  .edit = hide_copies },
	{ ROW("only the volumes that were shown move", "m1; m2", DB, "db.0@m1=ready",
	      "{'from':['m1'],'volumes':true,'only':['other']}",
	      "keep db.0 m1: volume data is on machine m1 => run `ployzctl machine drain m1 "
	      "--all`\nvolume data m1\nno changes\n") },
	{ ROW("a slot follows its adopted volume", "m2; m3", DB_WEB("", ""),
	      "db.0@m1 web.0@m2=ready", DRAIN,
	      "start db.0 m3\nvolume data m3\n" LEFT("is not a member", "db") "needs m2 m3"),
	  .edit = adopt_volume },
};

static const struct row rebalances[] = {
	{ ROW("replicas are spread", "m1; m2; m3", WEB(",'replicas':3"),
	      "web.0@m1=ready web.1@m1=ready web.2@m2=ready", SPREAD,
	      "replace web.1 m3 from m1\nneeds m1 m2 m3") },
	{ ROW("over zones first", "m1 zone=a; m2 zone=a; m3 zone=b", WEB(",'replicas':2"),
	      "web.0@m1=ready web.1@m2=ready", SPREAD,
	      "replace web.0 m3 from m1\nneeds m1 m2 m3") },
	{ ROW("unless the service spreads over machines", "m1 zone=a; m2 zone=a; m3 zone=b",
	      WEB(",'replicas':2,'placement':{'spread':'machine'}"),
	      "web.0@m1=ready web.1@m2=ready", SPREAD, "no changes\n") },
	{ ROW("a new machine gets single replicas", "m1; m2", FOUR, FOUR_RUN, SPREAD,
	      "replace a.0 m2 from m1\nreplace b.0 m2 from m1\nneeds m1 m2") },
	{ ROW("not from a region for compute to one for data",
	      "m1; m2 region=r2; region r1=compute; region r2=home_data", FOUR, FOUR_RUN, SPREAD,
	      "no changes\n") },
	{ ROW("only as many as fit", "m1 mem=8G; m2 mem=3G", WEB(",'replicas':4" MEMORY("2G")),
	      "web.0@m1=ready web.1@m1=ready web.2@m1=ready web.3@m1=ready", SPREAD,
	      "replace web.3 m2 from m1\nneeds m1 m2") },
	{ ROW("a volume stays", "m1; m2", DB_WEB("", ""), RUNS, SPREAD,
	      "replace web.0 m2 from m1\nvolume data m1\nneeds m1 m2") },
	{ ROW("so does a shared one", "m1; m2", SHARED(",'replicas':2"),
	      "db.0@m1=ready db.1@m1=ready", SPREAD, "volume data m1\nno changes\n") },
	{ ROW("a slot leaves a machine that is not eligible", "m1 life=draining; m2", WEB(""),
	      "web.0@m1=ready", SPREAD, "replace web.0 m2 from m1\nneeds m1 m2") },
	{ ROW("a lost slot stays", "m1 unreachable; m2", WEB(""), "web.0@m1", SPREAD,
	      "keep web.0 m1: machine m1 did not answer => run `ployzctl rollback shop --to 3` to "
	      "replace the instance\nno changes\n") },
	{ ROW("and is not replaced on an empty volume beside a standby", "m2", DB, "db.0@m1",
	      SPREAD,
	      "keep db.0 m1: machine m1 is not a member => to use the standby of T, run `ployzctl "
	      "volume adopt shop/data --on m2 --from e5` and then `ployzctl rollback shop --to "
	      "3`\nno changes\n"),
	  .edit = leave_only_standby },
	{ ROW("a global service gets its missing slots", "m1; m2; m3 life=draining", WEB(GLOBAL),
	      "web.1@m2=ready", SPREAD, "start web.0 m1\nneeds m1 m2") },
	{ ROW("so it does in a heal", "m1; m2", WEB(GLOBAL), "web.1@m2=ready",
	      "{'spread':true,'heal':true}", "start web.0 m1\nneeds m1 m2") },
	{ ROW("which spreads no replicas", "m1; m2", WEB(",'replicas':2"),
	      "web.0@m1=ready web.1@m1=ready", "{'spread':true,'heal':true}", "no changes\n") },
	{ ROW("within the quota", "m1; m2", WEB(GLOBAL), "web.0@m1=ready", SPREAD,
	      "warning: service web gets no instance on machine m2: cannot deploy namespace shop: "
	      "it would have 2 instances, but its quota is 1; request fewer resources, or raise "
	      "the quota with `ployzctl ns policy shop instances=N`\nno changes\n"),
	  .edit = limit_to_one },
};

#define HEAL_WITH(keys) "{'from':['m1'],'heal':true," keys "}"
#define SHUTDOWN HEAL_WITH("'shutdown':true")
#define HOST_NETWORK ",'host_network':true"
#define MIGRATE " => if the machine is off, run `ployzctl migrate shop/web/0 --to m2`\nno changes\n"
#define BOUND "keep web.0 m1: the host's network binds the service to its machine" MIGRATE
#define FINISHED                                                                             \
	"keep web.0 m1: it has finished, and must not run again => if the machine does not " \
	"return, run `ployzctl failover m1`\nno changes\n"
#define PORT_MOVES                                                                                 \
	"warning: service web takes its published port 80/tcp (loopback by default) from machine " \
	"m1 to machine m2, so its clients must connect there\n"
#define PUBLISHED ",'ports':{'p':{'port':80}},'publish':[{'port':'p','host_port':80}]"
#define FOLLOWED(more)                                                                            \
	SHOP(SERVICE("web", "") "," SERVICE("job",                                                \
					    ",'depends_on':['web'],'replace_with':['web']" more), \
	     "")

static void finish_all(struct world *world)
{
	for (size_t i = 0; i < world->probes[1]->n_instances; i++)
		world->probes[1]->instances[i].finished = true;
}

static const struct row heals[] = {
	{ ROW("a heal leaves a bound service", "m1 unreachable; m2", WEB(HOST_NETWORK), "web.0@m1",
	      HEAL, BOUND) },
	{ ROW("unless it is movable", "m1 unreachable; m2", WEB(PUBLISHED ",'movable':true"),
	      "web.0@m1", HEAL,
	      "start web.0 m2\n" LEFT("did not answer", "web") PORT_MOVES "needs m2") },
	{ ROW("a drain moves it", "m1 unreachable; m2", WEB(PUBLISHED), "web.0@m1", DRAIN,
	      "start web.0 m2\n" LEFT("did not answer", "web") PORT_MOVES "needs m2") },
	{ ROW("a service that runs once stays", "m1 unreachable; m2", WEB(",'once':true"),
	      "web.0@m1", HEAL, FINISHED) },
	{ ROW("so does a finished instance", "m1 unreachable; m2", WEB(",'may_finish':true"),
	      "web.0@m1", HEAL_WITH("'finished':['shop.web.0.old']"), FINISHED) },
	{ ROW("and one that follows a healed service", "m1 unreachable; m2",
	      FOLLOWED(",'once':true"), "web.0@m1 job.0@m2=ready", HEAL,
	      "start web.0 m2\n" LEFT("did not answer", "web") "needs m2"),
	  .edit = finish_all },
	{ ROW("another follower is restarted after the commit", "m1 unreachable; m2", FOLLOWED(""),
	      "web.0@m1 job.0@m2=ready", HEAL,
	      "start web.0 m2\n" LEFT(
		      "did not answer",
		      "web") "warning: service job keeps the old addresses of its `replace_with` "
			     "until it is restarted after the commit\nneeds m2") },
	{ ROW("a deferred service stays", "m1 unreachable; m2", WEB(""), "web.0@m1",
	      HEAL_WITH("'only':['db']"),
	      "keep web.0 m1: other services are healed first => run `ployzctl heal`\nno "
	      "changes\n") },
	{ ROW("a replica leaves a machine that shuts down", "m1; m2", WEB(""), "web.0@m1=ready",
	      HEAL_WITH("'shutdown':true,'only':['web']"),
	      "replace web.0 m2 from m1\nneeds m1 m2") },
	{ ROW("not for another one that does", "m1; m2; m3", WEB(""), "web.0@m1=ready",
	      "{'from':['m1','m2'],'heal':true,'shutdown':true}",
	      "replace web.0 m3 from m1\nneeds m1 m3") },
	{ ROW("a bound service stays there", "m1; m2", WEB(HOST_NETWORK), "web.0@m1=ready",
	      SHUTDOWN, BOUND) },
	{ ROW("a movable one starts first", "m1; m2", WEB(PUBLISHED ",'movable':true"),
	      "web.0@m1=ready", SHUTDOWN, "replace web.0 m2 from m1\n" PORT_MOVES "needs m1 m2") },
	{ ROW("a heal replaces a replica", "m1 unreachable; m2", WEB(""), "web.0@m1", HEAL,
	      "start web.0 m2\n" LEFT("did not answer", "web") "needs m2") },
	{ ROW("not of a machine that answers", "m1; m2", WEB(""), "web.0@m1=ready", HEAL,
	      "keep web.0 m1: the machine answers => run `ployzctl machine rtt`\nno changes\n") },
	{ ROW("not of a service that must not run twice", "m1 unreachable; m2",
	      WEB(",'update':'stop-first'"), "web.0@m1", HEAL,
	      "keep web.0 m1: the service has `update: stop-first`, and its instance may still run "
	      "=> if the machine is off, run `ployzctl migrate shop/web/0 --to m2`\nno "
	      "changes\n") },
	{ ROW("not of a global service", "m1 unreachable; m2", WEB(GLOBAL),
	      "web.0@m1 web.1@m2=ready", HEAL,
	      "keep web.0 m1: the service is global, so the slot belongs to its machine => if the "
	      "machine does not return, run `ployzctl machine drain m1`\nno changes\n") },
};

int main(void)
{
	try_rows(drains, ARRAY_SIZE(drains));
	try_rows(heals, ARRAY_SIZE(heals));
	try_rows(rebalances, ARRAY_SIZE(rebalances));
	return tap_done();
}
