/* Tests that a heal, and the restart after a deploy, neither stop a working site nor repeat a run.
 */
#include "tests/lib/move-rows.h"

/* clang-format off */
#define PAUSES ",'update':'stop-first'"
#define SITE(db, web) SHOP(SERVICE("cache", "") "," SERVICE("db", db) "," SERVICE("web", web), "'data':{}")
#define BOTH ",'depends_on':['cache','db']"
#define CHAIN SHOP(SERVICE("web", "") "," SERVICE("init", ",'once':true,'depends_on':['web'],'replace_with':['web']"), "")
#define HEAL "{'from':['m1'],'heal':true}"
#define FOLLOWS ",'depends_on':['cache'],'replace_with':['cache']"
#define SHUTDOWN "{'from':['m3'],'heal':true,'shutdown':true}"
#define DB_LOST "cache.0@m1 db.0@m1 web.0@m2=ready"
#define RUNS "web.0@m2=ready init.0@m2=ready"

/* Machine m1 is lost. The result has the services that get a new instance. */
static const struct {
	const char *name, *manifest, *running, *request;
	bool pending; /* the first service has a pending restart */
	const char *expected;
} cases[] = {
	{ "a site is not stopped while its database is down", SITE(MOUNTS("data"), BOTH PAUSES), DB_LOST, HEAL, false, "" },
	{ "nor while a bound dependency is", SITE(",'host_network':true", BOTH PAUSES), DB_LOST, HEAL, false, "" },
	{ "nor one that must not run twice", SITE(PAUSES, BOTH PAUSES), DB_LOST, HEAL, false, "" },
	{ "a site that starts first runs no risk", SITE(MOUNTS("data"), BOTH), DB_LOST, HEAL, false, "cache" },
	{ "nor does one whose database runs", SITE(MOUNTS("data"), BOTH PAUSES),
	  "cache.0@m1 db.0@m2=ready web.0@m2=ready", HEAL, false, "cache" },
	{ "or is healed too", SITE("", BOTH PAUSES), DB_LOST, HEAL, false, "cache db" },
	{ "or has finished", SITE(MOUNTS("data") ",'once':true", BOTH PAUSES), DB_LOST, HEAL, false, "cache" },
	{ "nor one that is down anyway", SITE(MOUNTS("data"), BOTH PAUSES), "cache.0@m1 db.0@m1 web.0@m1", HEAL, false, "cache" },
	{ "nor one that the move does not restart", SITE(MOUNTS("data"), ",'depends_on':['db']" PAUSES), DB_LOST, HEAL, false, "cache" },
	{ "a drain is an operator's order", SITE(MOUNTS("data"), BOTH PAUSES), DB_LOST, "{'from':['m1']}", false, "cache" },
	{ "nothing is replaced on a machine that shuts down", SITE("", MOUNTS("data") FOLLOWS),
	  "cache.0@m3=ready db.0@m2=ready web.0@m3=ready", SHUTDOWN, false, "cache" },
	{ "a follower on another machine is", SITE("", MOUNTS("data") FOLLOWS),
	  "cache.0@m3=ready db.0@m2=ready web.0@m2=ready", SHUTDOWN, false, "cache web" },

	{ "an operator's restart repeats the run that follows it", CHAIN, RUNS, "{'restart':['web']}", false, "web init" },
	{ "the restart after a deploy does not", CHAIN, RUNS, "{'restart':['web']}", true, "web" },
};
/* clang-format on */

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct world world = { .n_machines = 0 };
		_cleanup_(plan_freep) struct plan *plan = NULL;
		_cleanup_(strv_freep) char **started = NULL;
		_cleanup_free_ char *text = NULL;

		make_world(&world, "m1 unreachable; m2; m3");
		assert(world.probes[1]);
		commit(&world, cases[i].manifest, cases[i].running);
		world.head->services->slots->restart_pending = cases[i].pending;
		for (size_t j = 0; j < world.probes[1]->n_instances; j++)
			world.probes[1]->instances[j].finished =
				streq(world.probes[1]->instances[j].service, "init");
		plan = plan_request(&world, cases[i].request);
		for (size_t j = 0; j < plan->n_slots; j++)
			if (plan->slots[j].action != SLOT_KEEP)
				strv_push(&started, xstrdup(plan->slots[j].service));
		text = strv_join(started, " ");
		is(plan->n_refusals ? plan->refusals->message : text, cases[i].expected,
		   cases[i].name);
		end_world(&world);
	}
	return tap_done();
}
