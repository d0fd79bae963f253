/* Tests that no plan replaces or gives up a slot whose machine is only silent, or whose data is in
 * its image's VOLUME there. */
#include "tests/lib/move-rows.h"

#define ALIVE "m1 unreachable reached; m2"
#define UNKNOWN "m1 unreachable unwitnessed; m2"
#define LOST "m1 unreachable; m2"
#define V2 ",'env':{'V':'2'}"
#define GLOBAL ",'replicas':'global'"
#define START_FIRST ",'update':'start-first'"
#define STOP_FIRST ",'update':'stop-first'"
#define WITH_VOLUME SHOP(SERVICE("web", MOUNTS("data")), "'data':{}")
#define HEAL "{'from':['m1'],'heal':true}"
#define DRAIN "{'from':['m1']}"

#define MAY_RUN(reason) "machine m1 did not answer, but is not known to be lost: " reason
#define REACHED MAY_RUN("machine m2 reaches it")
#define NO_ENGINE "the container engine on machine m1 cannot be reached"
#define DATA "the data in its image's VOLUME /data is on machine m1"
#define DOCTOR                                                                                     \
	" => run `ployzctl doctor`; to replace its instances anyway, run `ployzctl machine drain " \
	"m1`\n"
#define START \
	" => start machine m1; to continue without that data, run `ployzctl machine drain m1`\n"
#define STAYS(why, hint)                                                                       \
	"keep web.0 m1: " why hint                                                             \
	"warning: slot 0 of service web stays on machine m1 and may not be running: " why "\n" \
	"no changes\n"
#define REFUSED(verb, why) "refused: cannot " verb " slot 0 of service web: " why
#define LEFT(why)                                                                             \
	"warning: " why ": instance shop.web.0.old of slot 0 of service web is left on that " \
	"machine and will get no traffic\n"
#define REPLACED "start web.0 m2\n" LEFT("machine m1 did not answer")
#define UNMOUNTED                                                                                  \
	"warning: service web has no volume for its image's VOLUME /data: data there does not "    \
	"move, and every snapshot, export, standby and branch lacks it; mount a named volume (in " \
	"a Compose file, `volumes: [NAME:/data]`)\n"

static void declare_volume(struct world *world)
{
	struct probe *probe = world->probes[1];
	const char *digest = world->head->services[0].digest;

	see_image(probe, "web:1", digest);
	see_image(probe, digest, digest);
	for (size_t i = 0; i < probe->n_images; i++)
		probe->images[i].volumes = strv_split("/data", " ");
}

static const struct row silent[] = {
	{ ROW("an unchanged deploy keeps the slot of a machine that is reached", ALIVE, WEB(""),
	      "web.0@m1", WEB(""), STAYS(REACHED, DOCTOR)) },
	{ ROW("and of one that may be lost", UNKNOWN, WEB(""), "web.0@m1", WEB(""),
	      STAYS(MAY_RUN("no majority"), DOCTOR)) },
	{ ROW("also of a global service", ALIVE, WEB(GLOBAL), "web.0@m1 web.1@m2=ready",
	      WEB(GLOBAL), STAYS(REACHED, DOCTOR)) },
	{ ROW("a change is refused", ALIVE, WEB(""), "web.0@m1", WEB(V2),
	      REFUSED("replace", REACHED) DOCTOR) },
	{ ROW("so is the removal of the service", ALIVE, WEB(""), "web.0@m1", SHOP("", ""),
	      REFUSED("give up", REACHED) DOCTOR) },
	{ ROW("and a smaller number of replicas", ALIVE, WEB(",'replicas':2"),
	      "web.0@m1 web.1@m2=ready", WEB(""), REFUSED("give up", REACHED) DOCTOR) },
	{ ROW("and a migration", ALIVE, WEB(""), "web.0@m1", "{'service':'web','to':'m2'}",
	      REFUSED("replace", REACHED) DOCTOR) },
	{ ROW("a heal keeps the slot", UNKNOWN, WEB(""), "web.0@m1", HEAL,
	      "keep web.0 m1: " MAY_RUN("no majority") DOCTOR "no changes\n") },
	{ ROW("a drain that names the machine replaces it", ALIVE, WEB(""), "web.0@m1", DRAIN,
	      REPLACED "needs m2") },
	{ ROW("so does a deploy after the drain", "m1 life=draining unreachable reached; m2",
	      WEB(""), "web.0@m1", WEB(V2), REPLACED "needs m2") },
	{ ROW("a silent engine alone replaces nothing", "m1 engine=refused; m2", WEB(""),
	      "web.0@m1", WEB(""), STAYS(NO_ENGINE, DOCTOR)) },
	{ ROW("but does not prevent a change", "m1 engine=refused; m2", WEB(""), "web.0@m1",
	      WEB(V2), "start web.0 m2\n" LEFT(NO_ENGINE) "needs m2") },
	{ ROW("unless it has only timed out", "m1 engine=late slow=yes; m2", WEB(""), "web.0@m1",
	      WEB(V2),
	      REFUSED("replace", "machine m1 is too slow, and may still run it: late") DOCTOR) },
	{ ROW("unless the service must not run twice", "m1 engine=refused; m2", WEB(STOP_FIRST),
	      "web.0@m1", WEB(STOP_FIRST V2),
	      REFUSED("replace", "it has `update: stop-first`, and its instance cannot be stopped "
				 "without the container engine on machine m1") DOCTOR) },
	{ ROW("a slot follows a volume that was adopted elsewhere", UNKNOWN "; m3", WITH_VOLUME,
	      "web.0@m1", WITH_VOLUME,
	      "start web.0 m3\nvolume data m3\n" LEFT("machine m1 did not answer") "needs m3"),
	  .edit = adopt_volume },
};

static const struct row image_data[] = {
	{ ROW("a heal keeps a slot with a VOLUME", LOST, WEB(""), "web.0@m1", HEAL,
	      "keep web.0 m1: " DATA START "no changes\n"),
	  .edit = declare_volume },
	{ ROW("also on a machine that shuts down", "m1; m2", WEB(""), "web.0@m1=ready",
	      "{'from':['m1'],'heal':true,'shutdown':true}",
	      "keep web.0 m1: " DATA START "no changes\n"),
	  .edit = declare_volume },
	{ ROW("so does a deploy", LOST, WEB(""), "web.0@m1", WEB(""), STAYS(DATA, START)),
	  .edit = declare_volume },
	{ ROW("a change of the service is refused", LOST, WEB(""), "web.0@m1", WEB(V2),
	      REFUSED("replace", DATA) START),
	  .edit = declare_volume },
	{ ROW("also if only the engine is down", "m1 engine=refused; m2", WEB(""), "web.0@m1",
	      WEB(V2), REFUSED("replace", DATA) START),
	  .edit = declare_volume },
	{ ROW("a drain leaves the data", LOST, WEB(""), "web.0@m1", DRAIN,
	      REPLACED UNMOUNTED "needs m2"),
	  .edit = declare_volume },
	{ ROW("a global service keeps its slot there", LOST, WEB(GLOBAL), "web.0@m1 web.1@m2=ready",
	      WEB(GLOBAL V2), REFUSED("give up", DATA) START),
	  .edit = declare_volume },
	{ ROW("a deploy passes no data to a service that starts first", LOST, WEB(START_FIRST),
	      "web.0@m1", WEB(START_FIRST), REPLACED UNMOUNTED "needs m2"),
	  .edit = declare_volume },
	{ ROW("but a heal keeps its slot", LOST, WEB(START_FIRST), "web.0@m1", HEAL,
	      "keep web.0 m1: " DATA START "no changes\n"),
	  .edit = declare_volume },
};

static bool defers_check(const char *machines, const char *request)
{
	struct world world = { .n_machines = 0 };
	_cleanup_(plan_freep) struct plan *plan = NULL;

	make_world(&world, machines);
	commit(&world, WEB(""), "web.0@m1");
	plan = plan_request(&world, request);
	end_world(&world);
	return plan->n_slots == 1 && plan->slots[0].without_data;
}

int main(void)
{
	try_rows(silent, ARRAY_SIZE(silent));
	try_rows(image_data, ARRAY_SIZE(image_data));
	ok(defers_check(LOST " image=web:1@; reference web web@sha256:1", HEAL),
	   "an image that must be pulled is checked later");
	ok(!defers_check(LOST " image=web:1@; reference web web@sha256:1", DRAIN),
	   "not for a drain");
	ok(!defers_check(LOST, HEAL), "nor if a machine has the image");
	return tap_done();
}
