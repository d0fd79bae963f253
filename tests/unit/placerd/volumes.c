/* Tests volumes in a plan. A slot is bound to the machine that has its data, and a volume starts
 * empty only if the plan marks it as new. */
#include "placerd/placerd.h"
#include "tests/lib/plan-rows.h"

#define DB NS "{'db':{'image':'web:1'" DATA
#define DB2 NS "{'db':{'image':'web:2'" DATA
#define SHARED(more)                                                                   \
	NS "{'db':{'image':'web:1','mounts':[{'volume':'data','target':'/data'}]" more \
	   "}},'volumes':{'data':{'mode':'shared'}}}"

#define MOUNT "'mounts':[{'volume':'data','target':'/data'}]"
#define COLOCATED                                                                      \
	NS "{'a':{'image':'web:1'," MOUNT "},'b':{'image':'web:1','replicas':2," MOUNT \
	   "}},'volumes':{'data':{'mode':'colocated'}}}"

static const struct row rows[] = {
	{ ROW("a slot stays where its volume is", "m1; m2", DB, "db.0@m2=ready", DB2,
	      "replace db.0 m2 stop-first: changed: image\nvolume data m2\n") },
	{ ROW("a service that comes back finds its volume", "m1; m2; volume data=m2", WEB(""),
	      "web.0@m1=ready", NS "{'web':{'image':'web:1'},'db':{'image':'web:1'" DATA,
	      "keep web.0 m1: unchanged\n"
	      "start db.0 m2: new service; the only eligible machine\nvolume data m2\n") },
	{ ROW("also where nothing else is left of its namespace", "m1; m2; volume data=m2",
	      NS "{}}", NULL, DB,
	      "start db.0 m2: new service; the only eligible machine\n"
	      "volume data m2\n") },
	{ ROW("refused rather than started empty: the machine is not a member",
	      "m1; volume data=m2", NS "{}}", NULL, DB,
	      "volume data m2\n"
	      "refused services.db.mounts: cannot place slot 0 of service db: m1: volume data is "
	      "on machine m2, which is not a member\n") },
	{ ROW("it does not answer", "m1; m2 unreachable; volume data=m2", NS "{}}", NULL, DB,
	      "volume data m2\n"
	      "refused services.db.mounts: cannot place slot 0 of service db: m1: volume data is "
	      "on machine m2; m2: it did not answer: nobody listens\n"
	      "warning: machine m2 did not answer: nobody listens\n") },
	{ ROW("it drains", "m1; m2 life=draining; volume data=m2", NS "{}}", NULL, DB,
	      "volume data m2\n"
	      "refused services.db.mounts: cannot place slot 0 of service db: m1: volume data is "
	      "on machine m2; m2: it is draining\n") },
	{ ROW("its engine is down", "m1; m2 engine=refused", DB, "db.0@m2", DB2,
	      "volume data m2\n"
	      "refused services.db.mounts: cannot place slot 0 of service db: m1: volume data is "
	      "on machine m2; m2: its container engine cannot be reached: refused\n"
	      "warning: the container engine on machine m2 cannot be reached: instance "
	      "shop.db.0.old of slot 0 of service db is left on that machine and will get no "
	      "traffic\n") },
	{ ROW("it has no room", "m1; m2 mem=1G; volume data=m2", NS "{}}", NULL,
	      NS "{'db':{'image':'web:1','resources':{'memory':'2G'}" DATA,
	      "volume data m2\n"
	      "refused services.db.resources.memory: cannot place slot 0 of service db: m1: volume "
	      "data is on machine m2; m2: the service requests 2.0 GiB of memory, but only 1.0 GiB "
	      "is available\n") },
	{ ROW("a new volume is named as such", "m1", NULL, NULL, DB,
	      "start db.0 m1: new service; the only machine; new volume data\n"
	      "volume data m1 new\n") },
	{ ROW("two of them", "m1", NULL, NULL,
	      NS "{'db':{'image':'web:1','mounts':[{'volume':'b','target':'/b'},{'volume':'a',"
		 "'target':'/a'}]}},'volumes':{'a':{},'b':{},'unused':{}}}",
	      "start db.0 m1: new service; the only machine; new volumes b, a\n"
	      "volume a m1 new\nvolume b m1 new\n") },
	{ ROW("a second volume of a service that has one", "m1; m2; volume data=m2", WEB(""),
	      "web.0@m1=ready",
	      NS "{'web':{'image':'web:1','mounts':[{'volume':'data','target':'/data'},{'volume':"
		 "'more','target':'/more'}]}},'volumes':{'data':{},'more':{}}}",
	      "replace web.0 m2 from m1 stop-first: cannot stay on machine m1: volume data is on "
	      "machine m2; changed: mounts; the only eligible machine; new volume more\n"
	      "volume data m2\nvolume more m2 new\n") },
	{ ROW("a service that mounts it readonly is bound too", "m1; m2", DB, "db.0@m2=ready",
	      NS "{'copy':{'image':'web:1','mounts':[{'volume':'data','target':'/data','readonly':"
		 "true}]},'db':{'image':'web:1'" DATA,
	      "start copy.0 m2: new service; the only eligible machine\n"
	      "keep db.0 m2: unchanged\nvolume data m2\n") },
	{ ROW("two services with one new volume", "m1; m2", NULL, NULL,
	      NS "{'copy':{'image':'web:1','mounts':[{'volume':'data','target':'/data','readonly':"
		 "true}]},'db':{'image':'web:1'" DATA,
	      "start copy.0 m1: new service; best of 2 eligible machines: it has the lowest id "
	      "among equally suitable machines; new volume data\n"
	      "start db.0 m1: new service; the only eligible machine\n"
	      "volume data m1 new\n") },
	{ ROW("no replicas: the record stays, and comes back", "m1; m2", DB, "db.0@m2=ready",
	      NS "{'db':{'image':'web:1','replicas':0" DATA,
	      "remove db.0 m2: the service now has 0 replicas\nvolume data m2\n") },
	{ ROW("no replicas and no record: no volume", "m1", NULL, NULL,
	      NS "{'db':{'image':'web:1','replicas':0" DATA, "") },
	{ ROW("a volume that is omitted keeps its data", "m1", NS "{'web':{'image':'web:1'" DATA,
	      "web.0@m1=ready", WEB(""),
	      "replace web.0 m1: changed: mounts\n"
	      "warning: volume data is no longer in the manifest: its data stays on machine "
	      "m1\n"
	      "warning: service web loses volume data at /data; to keep using that data, mount "
	      "data at /data\n") },
	{ ROW("and is named once", "m1; volume data=m1", WEB(""), "web.0@m1=ready", WEB(""),
	      "keep web.0 m1: unchanged\nno changes\n") },
	{ ROW("shared: one on each machine", "m1; m2; volume data=m1:shared", NS "{}}", NULL,
	      SHARED(",'replicas':2"),
	      "start db.0 m1: new service; best of 2 eligible machines: it holds the service's "
	      "volumes\n"
	      "start db.1 m2: new service; best of 2 eligible machines: spread over machines; new "
	      "volume data\n"
	      "volume data m1 shared\n"
	      "volume data m2 shared new\n") },
	{ ROW("shared: comes back where it was", "m1; m2; m3; volume data=m3:shared", NS "{}}",
	      NULL, SHARED(""),
	      "start db.0 m3: new service; best of 3 eligible machines: it holds the service's "
	      "volumes\n"
	      "volume data m3 shared\n") },
	{ ROW("shared: spread comes first", "m1; m2; volume data=m1:shared",
	      SHARED(",'replicas':1"), "db.0@m1=ready", SHARED(",'replicas':2"),
	      "keep db.0 m1: needs no new container\n"
	      "start db.1 m2: new slot; best of 2 eligible machines: spread over machines; new "
	      "volume data\n"
	      "volume data m1 shared\n"
	      "volume data m2 shared new\n") },
	{ ROW("shared: two slots of one machine create it once", "m1", NULL, NULL,
	      SHARED(",'replicas':2"),
	      "start db.0 m1: new service; the only machine; new volume data\n"
	      "start db.1 m1: new service; the only machine\nvolume data m1 shared new\n") },
	{ ROW("shared: on a lost machine it stays recorded",
	      "m1; m2 life=draining; volume "
	      "data=m2:shared",
	      NS "{}}", NULL, SHARED(""),
	      "start db.0 m1: new service; the only eligible machine; new volume data\n"
	      "volume data m1 shared new\nvolume data m2 shared\n") },
	{ ROW("global: one on each machine", "m1; m2", NULL, NULL, SHARED(",'replicas':'global'"),
	      "start db.0 m1: new service; one on each eligible machine; new volume data\n"
	      "start db.1 m2: new service; one on each eligible machine; new volume data\n"
	      "volume data m1 shared new\nvolume data m2 shared new\n") },
	{ ROW("from shared to exclusive: any of its machines",
	      "m1; m2; m3; volume data=m2:shared; "
	      "volume data=m3:shared",
	      NS "{}}", NULL, DB,
	      "start db.0 m2: new service; best of 2 eligible machines: it has the lowest id among "
	      "equally suitable machines\n"
	      "volume data m2\n"
	      "volume data m3\n") },
	{ ROW("from exclusive to shared is a change", "m1", DB, "db.0@m1=ready", SHARED(""),
	      "keep db.0 m1: unchanged\nvolume data m1 shared\n") },
	{ ROW("drivers and quotas that nothing offers", "m1", NULL, NULL,
	      NS "{},'volumes':{'a':{'driver':'zfs'},'b':{'quota':'1G'}}}",
	      "refused volumes.a.driver: cannot use volume driver zfs: no machine supports it\n"
	      "refused volumes.b.quota: a volume that is a plain directory cannot have a "
	      "quota\n") },
	{ ROW("an owner and a mode are accepted", "m1", NULL, NULL,
	      NS "{'db':{'image':'web:1'," MOUNT
		 "}},'volumes':{'data':{'owner':'33:33','perm':'0750'}}}",
	      "start db.0 m1: new service; the only machine; new volume data\nvolume data m1 "
	      "new\n") },
	{ ROW("colocated: all writers follow the volume", "m1; m2; volume data=m2", NS "{}}", NULL,
	      COLOCATED,
	      "start a.0 m2: new service; the only eligible machine\n"
	      "start b.0 m2: new service; the only eligible machine\n"
	      "start b.1 m2: new service; the only eligible machine\nvolume data m2\n") },
	{ ROW("colocated: a new volume is created once", "m1; m2", NULL, NULL, COLOCATED,
	      "start a.0 m1: new service; best of 2 eligible machines: it has the lowest id among "
	      "equally suitable machines; new volume data\n"
	      "start b.0 m1: new service; the only eligible machine\n"
	      "start b.1 m1: new service; the only eligible machine\nvolume data m1 new\n") },
	{ ROW("one writer: several instances", "m1", NULL, NULL,
	      NS "{'db':{'image':'web:1','replicas':2" DATA,
	      "start db.0 m1: new service; the only machine; new volume data\n"
	      "start db.1 m1: new service; the only machine\n"
	      "volume data m1 new\n"
	      "refused services.db.replicas: volume data is exclusive and allows only one writer, "
	      "but service db would have several instances\n") },
	{ ROW("one writer: one on each machine", "m1", NULL, NULL,
	      NS "{'db':{'image':'web:1','replicas':'global'" DATA,
	      "start db.0 m1: new service; one on each eligible machine; new volume data\n"
	      "volume data m1 new\n"
	      "refused services.db.replicas: volume data is exclusive and allows only one writer, "
	      "but service db would have several instances\n") },
	{ ROW("one writer: two services", "m1", NULL, NULL,
	      NS
	      "{'a':{'image':'web:1','mounts':[{'volume':'data','target':'/data'}]},'db':{'image'"
	      ":'web:1'" DATA,
	      "start a.0 m1: new service; the only machine; new volume data\n"
	      "start db.0 m1: new service; the only machine\n"
	      "volume data m1 new\n"
	      "refused services.db.mounts[0]: volume data is exclusive and allows only one writer, "
	      "but service a already mounts it read-write\n") },
};

/* The fields of a planned volume other than its machine. */
static void records(void)
{
	static const struct row row = { ROW("", "m1; m2; volume data=m1:shared", NS "{}}", NULL,
					    SHARED(",'replicas':2"), "") };
	struct world world = { .n_machines = 0 };
	_cleanup_(plan_freep) struct plan *plan = plan_of(&world, &row);

	is_int(plan->volumes[0].generation, 2, "the recorded generation");
	is_int(plan->volumes[0].driver, VOLUME_DIR, "the recorded driver");
	is_int(plan->volumes[1].generation, 1, "a new volume's generation");
	is_int(plan->volumes[1].driver, VOLUME_DIR, "the driver that auto stands for");
	end_world(&world);
}

/* Plans `wanted` after a failed deploy has left a second volume `data` on m1. */
static void try_uncommitted(const char *machines, const char *wanted, const char *expected,
			    const char *name)
{
	struct world world = { .n_machines = 0 };
	_cleanup_(manifest_freep) struct manifest *manifest = from_text(&manifest_schema, wanted);
	_cleanup_(plan_freep) struct plan *plan = NULL;
	struct plan_input input;

	make_world(&world, machines);
	commit(&world, NS "{}}", NULL);
	*array_add(world.head->uncommitted, world.head->n_uncommitted) = (struct head_volume){
		.name = xstrdup("data"),
		.machine = xstrdup("m1"),
		.mode = VOLUME_SHARED,
		.uncommitted = xstrdup("failed"),
	};
	input = input_of(&world, manifest);
	plan = plan_make(&input);
	is(plan->n_slots      ? plan->slots[0].machine
	   : plan->n_refusals ? "refused"
	   : plan->warnings   ? plan->warnings[0]
			      : "",
	   expected, name);
	end_world(&world);
}

static void uncommitted(void)
{
	try_uncommitted("m1; m2; volume data=m2", DB, "m2",
			"the volume of a failed deploy does not replace the committed one");
	try_uncommitted("m1; m2 life=draining; volume data=m2", DB, "refused",
			"even if the machine of the committed one is not available");
	try_uncommitted("m1; m2; volume data=m2:shared", SHARED(""), "m2",
			"a shared volume comes back to its committed data");
	try_uncommitted("m2; m1 life=draining", DB, "refused", "alone, it binds the slot");
	try_uncommitted("m1", NS "{}}",
			"volume data of deploy failed, which has not committed, is not in the "
			"manifest: its data stays on machine m1",
			"a plan without it names it");
}

/* The example of ployz-manifest(5) can be deployed. */
static void manual_example(void)
{
	static const char heading[] = ".Sh EXAMPLES\n.Bd -literal\n";
	_cleanup_free_ char *page = NULL;
	_cleanup_(strv_freep) char **errors = NULL;
	_cleanup_(manifest_freep) struct manifest *manifest = NULL;
	_cleanup_(plan_freep) struct plan *plan = NULL;
	struct world world = { .n_machines = 0 };
	struct plan_input input;
	const char *from, *to;

	file_read("man/ployz-manifest.5", MANIFEST_MAX_BYTES, &page, NULL);
	from = page ? strstr(page, heading) : NULL;
	to = from ? strstr(from, "\n.Ed") : NULL;
	if (!to) {
		ok(false, "ployz-manifest(5) has an example");
		return;
	}
	from += strlen(heading);
	manifest_parse("example", from, (size_t)(to + 1 - from), &manifest, &errors);
	is(errors ? errors[0] : NULL, NULL, "the example of ployz-manifest(5) is valid");
	if (!manifest)
		return;
	make_world(&world, "m1");
	input = input_of(&world, manifest);
	plan = plan_make(&input);
	is(plan->n_refusals ? plan->refusals[0].message : NULL, NULL, "no plan refuses it");
	end_world(&world);
}

int main(void)
{
	try_rows(rows, ARRAY_SIZE(rows));
	records();
	uncommitted();
	manual_example();
	return tap_done();
}
