/* Tests whether a slot is kept, replaced or started, and when its old instance stops. */
#include "tests/lib/move-rows.h"

#define CHANGED ",'user':'1'"
#define PAUSES ",'update':'stop-first'"
#define RUNS "web.0@m1=ready"
#define BINDS                                                                                    \
	",'mounts':[{'bind':'/srv/a','target':'/a'},{'tmpfs':'1M','target':'/t'},{'bind':'/srv/" \
	"b','target':'/b'}]"
#define VOLUMES(mounts) SHOP(SERVICE("web", ",'mounts':[" mounts "]"), "'a':{},'b':{}")
#define AT(volume) "{'volume':'" volume "','target':'/" volume "'}"
#define BESIDE(web, app) SHOP(SERVICE("web", web) "," SERVICE("app", app), "")
#define WRITTEN "stop-first (the manifest specifies stop-first)"
#define EXCLUSIVE "stop-first (an exclusive volume can be held by only one instance)"
#define MOVED                                                                                 \
	": cannot stay on machine m1: its name is m1, but the service requires m2; the only " \
	"eligible machine\n"
#define INHERITS "stop-first (it inherits the data in its image's VOLUME)"

static void write_image_volume(struct world *world)
{
	pairs_add(&world->probes[0]->instances[0].image_data, "/a", "image-a");
}

static const struct row rows[] = {
	{ ROW("an unchanged slot is kept", "m1", WEB(""), RUNS, WEB(""),
	      "keep web m1: unchanged\n") },
	{ ROW("a changed one is replaced", "m1; m2", WEB(""), RUNS, WEB(CHANGED),
	      "replace web m1 old: changed: user\n") },
	{ ROW("a restart says so", "m1", WEB(""), RUNS, "{'restart':['web']}",
	      "replace web m1 old: restart\n") },
	{ ROW("a missing instance is started", "m1", WEB(PAUSES), "web.0@m1", WEB(PAUSES CHANGED),
	      "start web m1: instance shop.web.0.old no longer exists; changed: user\n") },
	{ ROW("stop-first", "m1", WEB(PAUSES), RUNS, WEB(PAUSES CHANGED),
	      "replace web m1 old " WRITTEN ": changed: user\n") },
	{ ROW("the data in an image's VOLUME requires it", "m1", WEB(""), RUNS, WEB(CHANGED),
	      "replace web m1 old " INHERITS ": changed: user\n"),
	  .edit = write_image_volume },
	{ ROW("unless a mount takes its place", "m1", WEB(""), RUNS,
	      WEB(",'mounts':[{'tmpfs':'1M','target':'/a'}]"),
	      "replace web m1 old: changed: mounts\n"),
	  .edit = write_image_volume },
	{ ROW("or the slot moves", "m1; m2", WEB(""), RUNS, WEB(ON("m2")),
	      "replace web m2 old on m1" MOVED),
	  .edit = write_image_volume },
	{ ROW("a slot that moves keeps stop-first", "m1; m2", WEB(PAUSES), RUNS,
	      WEB(PAUSES ON("m2")), "replace web m2 old on m1 " WRITTEN MOVED) },
	{ ROW("its host paths stay behind", "m1; m2", WEB(BINDS), RUNS, WEB(BINDS ON("m2")),
	      "replace web m2 old on m1" MOVED
	      "not copied: web//srv/a\nnot copied: web//srv/b\n") },
	{ ROW("the instance on a dead machine cannot be stopped", "m1 unreachable; m2", WEB(PAUSES),
	      "web.0@m1", WEB(PAUSES),
	      "start web m2: machine m1 did not answer; the only eligible machine\n") },

	{ ROW("an overlap needs room for both instances", "m1 mem=3G; m2 mem=3G", WEB(MEMORY("2G")),
	      RUNS, WEB(MEMORY("2G") CHANGED),
	      "replace web m2 old on m1: cannot stay on machine m1: the service requests 2.0 GiB "
	      "of memory, but only 1.0 GiB is available; changed: user; the only eligible "
	      "machine\n") },
	{ ROW("a stop frees the room", "m1 mem=3G; m2 mem=3G", WEB(MEMORY("2G") PAUSES), RUNS,
	      WEB(MEMORY("2G") PAUSES CHANGED),
	      "replace web m1 old " WRITTEN ": changed: user\n") },
	{ ROW("also one for the data in a VOLUME", "m1 mem=3G; m2 mem=3G", WEB(MEMORY("2G")), RUNS,
	      WEB(MEMORY("2G") CHANGED), "replace web m1 old " INHERITS ": changed: user\n"),
	  .edit = write_image_volume },
	{ ROW("the replacement takes it again", "m1 mem=3G", WEB(MEMORY("2G") PAUSES), RUNS,
	      BESIDE(MEMORY("2G") PAUSES CHANGED, MEMORY("2G")), "refused") },
	{ ROW("an instance that moves does not free it", "m1 mem=3G; m2 mem=5G",
	      WEB(MEMORY("2G") PAUSES), RUNS, BESIDE(MEMORY("4G") PAUSES, MEMORY("2G") ON("m1")),
	      "refused") },

	{ ROW("a new volume is named", "m1", WEB(""), RUNS, VOLUMES(AT("a")),
	      "replace web m1 old " EXCLUSIVE ": changed: mounts; new volume a\n") },
	{ ROW("so are two", "m1", WEB(""), RUNS, VOLUMES(AT("a") "," AT("b")),
	      "replace web m1 old " EXCLUSIVE ": changed: mounts; new volumes a, b\n") },
};

static void add_slot(const struct plan_slot *slot, struct strbuf *text)
{
	strbuf_printf(text, "%s %s %s%s", slot_action_names[slot->action], slot->service,
		      slot->machine, slot->old ? " old" : "");
	if (slot->from)
		strbuf_printf(text, " on %s", slot->from);
	if (slot->update == UPDATE_STOP_FIRST)
		strbuf_printf(text, " stop-first (%s)", slot->why_update);
	strbuf_printf(text, ": %s\n", slot->why);
}

static void try_slot(const struct row *row)
{
	struct world world = { .n_machines = 0 };
	_cleanup_(plan_freep) struct plan *plan = NULL;
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

	make_world(&world, row->world);
	commit(&world, row->before, row->running);
	world.policy = from_text(&policy_schema, "{'namespace':'shop','host_paths':['/srv']}");
	if (row->edit)
		row->edit(&world);
	plan = plan_request(&world, row->request);
	for (size_t i = 0; i < plan->n_slots; i++)
		add_slot(&plan->slots[i], &text);
	for (size_t i = 0; i < plan->n_warning_details; i++)
		if (warning_is(&plan->warning_details[i], WARNING_PATH_NOT_COPIED))
			strbuf_printf(&text, "not copied: %s\n", plan->warning_details[i].object);
	is(plan->n_refusals ? "refused" : text.text, row->expected, row->name);
	end_world(&world);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_slot(&rows[i]);
	return tap_done();
}
