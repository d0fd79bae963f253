/* Tests that a replacement takes over the old address only after a stop, and on the same data. */
#include "tests/lib/move-rows.h"

#define PAUSES ",'update':'stop-first'"
#define CHANGED ",'user':'1'"
#define ALL(services) SHOP(services, "'data':{},'more':{}")
#define APP(more) ALL(SERVICE("app", PAUSES more))
#define OVERLAPS(more) ALL(SERVICE("app", ",'update':'start-first'" more))
#define BESIDE(app, web) ALL(SERVICE("app", PAUSES app) "," SERVICE("web", web))
#define MOUNT(members) ",'mounts':[{" members "}]"
#define DATA MOUNTS("data")
#define TWO(second) \
	",'mounts':[{'volume':'data','target':'/v'},{'volume':'" second "','target':'/w'}]"
#define BIND(path) MOUNT("'bind':'" path "','target':'/v'")
#define NEWER ALL("'app':{'image':'app:2'" PAUSES "}")
#define RUNS "app.0@m1=ready"
#define BOTH_RUN RUNS " web.0@m2=ready"
#define RESTART "{'restart':['app']}"

static void without_address(struct world *world)
{
	free(steal(world->probes[0]->instances[0].address));
}

static void finished(struct world *world)
{
	world->probes[0]->instances[0].finished = true;
}

static void add_volume(struct world *world, const char *image, const char *path)
{
	struct probe *probe = world->probes[0];

	see_image(probe, image, streq(image, "app:2") ? "id-app:2" : image);
	for (size_t i = 0; i < probe->n_images; i++)
		if (streq(probe->images[i].image, image))
			strv_push(&probe->images[i].volumes, xstrdup(path));
}

static void same_image_volume(struct world *world)
{
	add_volume(world, "id-app:1", "/v");
	add_volume(world, "app:2", "/v");
}

static void further_image_volume(struct world *world)
{
	same_image_volume(world);
	add_volume(world, "app:2", "/w");
}

static void written_image_volume(struct world *world)
{
	same_image_volume(world);
	pairs_add(&world->probes[0]->instances[0].image_data, "/v", "image-a");
}

/* The result lists the slots that get a new instance, with `=` if that has the old address. */
static const struct row rows[] = {
	{ ROW("a stop-first replacement keeps the address", "m1", APP(""), RUNS, APP(CHANGED),
	      "app.0=") },
	{ ROW("in every slot", "m1; m2", APP(",'replicas':2"), RUNS " app.1@m2=ready", RESTART,
	      "app.0= app.1=") },
	{ ROW("a new slot has none to keep", "m1; m2", APP(""), RUNS, APP(CHANGED ",'replicas':2"),
	      "app.0= app.1") },
	{ ROW("an overlap needs two addresses", "m1", ALL(SERVICE("app", "")), RUNS, RESTART,
	      "app.0") },
	{ ROW("each service has its own order", "m1; m2", BESIDE("", ""), BOTH_RUN,
	      BESIDE(CHANGED, CHANGED), "app.0= web.0") },
	{ ROW("a dependent that is replaced with it", "m1; m2",
	      BESIDE("", PAUSES ",'depends_on':['app'],'replace_with':['app']"), BOTH_RUN, RESTART,
	      "app.0= web.0=") },
	{ ROW("another machine has another subnet", "m1; m2", APP(""), RUNS,
	      "{'service':'app','to':'m2'}", "app.0") },
	{ ROW("the old instance is missing", "m1", APP(""), "app.0@m1", APP(CHANGED), "app.0") },
	{ ROW("it has no address", "m1", APP(""), RUNS, RESTART, "app.0"),
	  .edit = without_address },
	{ ROW("it has finished", "m1", APP(",'may_finish':true"), RUNS,
	      APP(",'may_finish':true" CHANGED), "app.0"),
	  .edit = finished },
	{ ROW("the network changes", "m1", APP(""), RUNS, APP(",'network':'internal'"), "app.0") },
	{ ROW("the service runs once", "m1", APP(""), RUNS, APP(",'once':true"), "app.0") },

	{ ROW("the same volumes", "m1", APP(TWO("more")), RUNS, RESTART, "app.0=") },
	{ ROW("the same host path", "m1", APP(BIND("/srv/a")), RUNS, RESTART, "app.0=") },
	{ ROW("a new volume", "m1", APP(""), RUNS, APP(DATA), "app.0") },
	{ ROW("a further one", "m1", APP(DATA), RUNS, APP(TWO("more")), "app.0") },
	{ ROW("one fewer", "m1", APP(TWO("more")), RUNS, APP(DATA), "app.0") },
	{ ROW("another volume at the same path", "m1", APP(DATA), RUNS, APP(MOUNTS("more")),
	      "app.0") },
	{ ROW("the same volume at another path", "m1", APP(DATA), RUNS,
	      APP(MOUNT("'volume':'data','target':'/w'")), "app.0") },
	{ ROW("another host path", "m1", APP(BIND("/srv/a")), RUNS, APP(BIND("/srv/b")), "app.0") },
	{ ROW("a read-only mount takes no writes", "m1", APP(""), RUNS,
	      APP(MOUNT("'bind':'/srv/a','target':'/v','readonly':true")), "app.0=") },
	{ ROW("a tmpfs keeps none", "m1", APP(""), RUNS, APP(MOUNT("'tmpfs':'1M','target':'/v'")),
	      "app.0=") },
	{ ROW("the same VOLUME of the image", "m1", APP(""), RUNS, NEWER, "app.0="),
	  .edit = same_image_volume },
	{ ROW("a further VOLUME", "m1", APP(""), RUNS, NEWER, "app.0"),
	  .edit = further_image_volume },
	{ ROW("the data in a VOLUME requires the stop", "m1", ALL(SERVICE("app", "")), RUNS,
	      RESTART, "app.0="),
	  .edit = written_image_volume },
	{ ROW("also despite start-first", "m1", OVERLAPS(""), RUNS, RESTART, "app.0="),
	  .edit = written_image_volume },
	{ ROW("unless a deploy gives it up", "m1", OVERLAPS(""), RUNS, OVERLAPS(CHANGED), "app.0"),
	  .edit = written_image_volume },

	{ ROW("another service keeps its data", "m1; m2", BESIDE("", DATA), BOTH_RUN, RESTART,
	      "app.0=") },
	{ ROW("it gets other data", "m1; m2", BESIDE("", DATA), BOTH_RUN,
	      BESIDE(CHANGED, MOUNTS("more")), "app.0 web.0") },
	{ ROW("it starts again on its data", "m1; m2", BESIDE("", DATA), RUNS " web.0@m2",
	      BESIDE(CHANGED, DATA), "app.0= web.0") },
	{ ROW("or on other data", "m1; m2", BESIDE("", DATA), RUNS " web.0@m2",
	      BESIDE(CHANGED, MOUNTS("more")), "app.0 web.0") },
	{ ROW("it is removed", "m1; m2", BESIDE("", DATA), BOTH_RUN, APP(CHANGED), "app.0=") },
	{ ROW("a new service without data", "m1", APP(""), RUNS, BESIDE(CHANGED, ""),
	      "app.0= web.0") },
	{ ROW("a new service with data", "m1", APP(""), RUNS, BESIDE(CHANGED, DATA),
	      "app.0 web.0") },
	{ ROW("a service moves without data", "m1; m2", BESIDE("", ""), BOTH_RUN,
	      BESIDE(CHANGED, ON("m1")), "app.0= web.0") },
	{ ROW("or away from its host path", "m1; m2", BESIDE("", BIND("/srv/a")), BOTH_RUN,
	      BESIDE(CHANGED, BIND("/srv/a") ON("m1")), "app.0 web.0") },
};

static void try_addresses(const struct row *row)
{
	struct world world = { .n_machines = 0 };
	_cleanup_(plan_freep) struct plan *plan = NULL;
	_cleanup_(strv_freep) char **slots = NULL;
	_cleanup_free_ char *text = NULL;

	make_world(&world, row->world);
	commit(&world, row->before, row->running);
	world.policy = from_text(&policy_schema, "{'namespace':'shop','host_paths':['/srv']}");
	for (size_t i = 0; i < world.n_machines; i++)
		for (size_t j = 0; j < world.probes[i]->n_instances; j++)
			world.probes[i]->instances[j].address =
				xasprintf("10.101.%zu.%zu", i + 1, j + 2);
	if (row->edit)
		row->edit(&world);
	plan = plan_request(&world, row->request);
	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *slot = &plan->slots[i];

		if (slot->keeps_address || slot->action == SLOT_START ||
		    slot->action == SLOT_REPLACE)
			strv_push(&slots,
				  xasprintf("%s.%lld%s", slot->service, (long long)slot->slot,
					    slot->keeps_address ? "=" : ""));
	}
	strv_sort(slots);
	text = strv_join(slots, " ");
	is(plan->n_refusals ? plan->refusals[0].message : text, row->expected, row->name);
	end_world(&world);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_addresses(&rows[i]);
	return tap_done();
}
