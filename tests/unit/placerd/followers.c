/* Tests which services are restarted after the commit, and not before it. */
#include "tests/lib/move-rows.h"

#define NEEDS ",'depends_on':['app']"
#define WITH NEEDS ",'replace_with':['app']"
#define PAIR(web, app) SHOP(SERVICE("web", web) "," SERVICE("app", app), "'data':{}")
#define TWO ",'replicas':2"
#define RUNS "web.0@m1=ready app.0@m2=ready"
#define LOST "web.0@m1=ready app.0@m2"
#define DOWN "m1; m2 unreachable"
#define MOVE "{'service':'app','to':'m1'}"
#define RESTART(service) "{'restart':['" service "']}"

static void finish(struct world *world)
{
	world->probes[0]->instances[0].finished = true;
}

static void first_is_pending(struct world *world)
{
	world->head->services[0].slots[0].restart_pending = true;
}

static void second_is_pending(struct world *world)
{
	world->head->services[0].slots[1].restart_pending = true;
}

/* The result has the slots that get a new instance, the followers, and the number of warnings about
 * them. */
static const struct row rows[] = {
	{ ROW("a dependent is replaced together with its dependency", "m1; m2", PAIR(WITH, ""),
	      RUNS, MOVE, "app.0 web.0") },
	{ ROW("but not before the commit of a new copy", "m1; m2", PAIR(WITH, MOUNTS("data")), RUNS,
	      MOVE, "app.0 later:web warnings:1") },
	{ ROW("its replicas count once", "m1; m2", PAIR(WITH TWO, MOUNTS("data")),
	      RUNS " web.1@m2=ready", MOVE, "app.0 later:web warnings:1") },
	{ ROW("a volume that stays defers nothing", "m1; m2", PAIR(WITH, MOUNTS("data")), RUNS,
	      RESTART("app"), "app.0 web.0") },
	{ ROW("a relocation does not depend on an unready dependent", "m1; m2", PAIR(WITH, ""),
	      "web.0@m1=unready app.0@m2=ready", MOVE, "app.0 unready:web warnings:1") },
	{ ROW("a deploy does", "m1; m2", PAIR(WITH, ""), "web.0@m1=unready app.0@m2=ready",
	      PAIR(WITH, ",'user':'1'"), "app.0 web.0") },

	{ ROW("nothing closes the connections to a dead machine", DOWN, PAIR(NEEDS, ""), LOST,
	      PAIR(NEEDS, ""), "app.0 later:web warnings:1") },
	{ ROW("also those of an unready dependent", DOWN, PAIR(NEEDS, ""),
	      "web.0@m1=unready app.0@m2", PAIR(NEEDS, ""), "app.0 unready:web warnings:1") },
	{ ROW("to any replica", DOWN, PAIR(NEEDS, TWO), "web.0@m1=ready app.0@m1=ready app.1@m2",
	      PAIR(NEEDS, TWO), "app.1 later:web warnings:1") },
	{ ROW("from any replica", DOWN, PAIR(NEEDS TWO, ""), "web.0@m2 web.1@m1=ready app.0@m2",
	      PAIR(NEEDS TWO, ""), "app.0 web.0 later:web warnings:1") },
	{ ROW("a service that does not depend on it stays", DOWN, PAIR("", ""), LOST, PAIR("", ""),
	      "app.0") },
	{ ROW("so does one that has finished", DOWN, PAIR(NEEDS ",'may_finish':true", ""), LOST,
	      PAIR(NEEDS ",'may_finish':true", ""), "app.0"),
	  .edit = finish },
	{ ROW("a new instance has no such connections", DOWN, PAIR(NEEDS, ""), LOST,
	      PAIR(NEEDS ",'user':'1'", ""), "app.0 web.0") },
	{ ROW("nor has a new service", DOWN, SHOP(SERVICE("app", ""), ""), "app.0@m2",
	      PAIR(NEEDS, ""), "app.0 web.0") },
	{ ROW("nobody connects to a new dependency", "m1", WEB(""), "web.0@m1=ready",
	      PAIR(NEEDS, ""), "app.0") },
	{ ROW("or to one that runs once", DOWN, PAIR(NEEDS, ",'once':true"), LOST,
	      PAIR(NEEDS, ",'once':true,'user':'1'"), "app.0") },
	{ ROW("a machine that answers closes them", "m1; m2", PAIR(NEEDS, ""), RUNS, MOVE,
	      "app.0") },
	{ ROW("an instance that is not given up may return", "m1; m2 unreachable; m3",
	      SHOP(SERVICE("web", NEEDS) "," SERVICE("app", "") "," SERVICE("db", ""), ""),
	      LOST " db.0@m3=ready", RESTART("db"), "db.0") },

	{ ROW("a deploy makes up for a pending restart", "m1; m2", PAIR("", ""), RUNS, PAIR("", ""),
	      "web.0"),
	  .edit = first_is_pending },
	{ ROW("the relocation of another service does not", "m1; m2", PAIR("", ""), RUNS,
	      RESTART("app"), "app.0"),
	  .edit = first_is_pending },
	{ ROW("a restart needs all machines", DOWN, WEB(TWO), "web.0@m1=ready web.1@m2",
	      RESTART("web"), "refused") },
	{ ROW("unless it is pending", DOWN, WEB(TWO), "web.0@m1=ready web.1@m2", RESTART("web"),
	      "web.0"),
	  .edit = first_is_pending },
	{ ROW("in any slot", DOWN, WEB(TWO), "web.0@m2 web.1@m1=ready", RESTART("web"), "web.1"),
	  .edit = second_is_pending },
	{ ROW("on a machine that answers", DOWN, WEB(TWO), "web.0@m1=ready web.1@m2",
	      RESTART("web"), "refused"),
	  .edit = second_is_pending },
};

static void try_followers(const struct row *row)
{
	struct world world = { .n_machines = 0 };
	_cleanup_(plan_freep) struct plan *plan = NULL;
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_free_ char *text = NULL;
	int warnings = 0;

	make_world(&world, row->world);
	commit(&world, row->before, row->running);
	if (row->edit)
		row->edit(&world);
	plan = plan_request(&world, row->request);
	for (size_t i = 0; i < plan->n_slots; i++)
		if (plan->slots[i].action == SLOT_START || plan->slots[i].action == SLOT_REPLACE)
			strv_push(&words, xasprintf("%s.%lld", plan->slots[i].service,
						    (long long)plan->slots[i].slot));
	strv_sort(words);
	for (char **name = plan->followers; name && *name; name++)
		strv_push(&words, xasprintf("later:%s", *name));
	for (char **name = plan->unready_followers; name && *name; name++)
		strv_push(&words, xasprintf("unready:%s", *name));
	for (size_t i = 0; i < plan->n_warning_details; i++)
		warnings += warning_is(&plan->warning_details[i], WARNING_FOLLOWER_STALE);
	if (warnings)
		strv_push(&words, xasprintf("warnings:%d", warnings));
	text = strv_join(words, " ");
	is(plan->n_refusals ? "refused" : text, row->expected, row->name);
	end_world(&world);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_followers(&rows[i]);
	return tap_done();
}
