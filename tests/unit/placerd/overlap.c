/* Tests the order of a replacement under `overlap`, new owners of files, and `after_commit`. */
#include "placerd/planner/overlap.h"
#include "tests/lib/move-rows.h"

static const struct {
	struct overlap_facts facts;
	enum overlap_order order;
	const char *name;
} choices[] = {
	{ { OVERLAP_ALWAYS, SOCKETS_PEERS, true }, ORDER_OVERLAP, "without the key" },
	{ { OVERLAP_HTTP, SOCKETS_REQUESTS, false }, ORDER_OVERLAP, "a web server" },
	{ { OVERLAP_HTTP, SOCKETS_REQUESTS, true }, ORDER_OVERLAP, "one with a VOLUME" },
	{ { OVERLAP_HTTP, SOCKETS_OTHER, false }, ORDER_STOP_FIRST, "another server" },
	{ { OVERLAP_STATELESS, SOCKETS_OTHER, false }, ORDER_OVERLAP, "one that a site uses" },
	{ { OVERLAP_STATELESS, SOCKETS_OTHER, true }, ORDER_STOP_FIRST, "and has a VOLUME" },
	{ { OVERLAP_STATELESS, SOCKETS_PEERS, false }, ORDER_STOP_FIRST, "or peers" },
	{ { OVERLAP_HTTP, SOCKETS_NONE, false }, ORDER_SIGNAL_FIRST, "a worker" },
	{ { OVERLAP_STATELESS, SOCKETS_NONE, false }, ORDER_SIGNAL_FIRST, "one that a site names" },
	{ { OVERLAP_HTTP, SOCKETS_NONE, true }, ORDER_STOP_FIRST, "one with a VOLUME" },
	{ { OVERLAP_HTTP, SOCKETS_UNKNOWN, false }, ORDER_OVERLAP, "unknown sockets" },
	{ { OVERLAP_HTTP, SOCKETS_UNKNOWN, true }, ORDER_STOP_FIRST, "those and a VOLUME" },
};

#define HTTP ",'overlap':'http'"
#define CHANGED ",'user':'1'"
#define APP(more) SHOP(SERVICE("app", more), "")
#define RUNS "app.0@m1=ready"
#define FILE_OF(owner) ",'files':{'/key':'k'},'file_owners':{" owner "}"
#define ROUTED(host) \
	",'ports':{'http':{'port':80}},'routes':[{'http':{'port':'http','hosts':['" host "']}}]"
#define LATER ",'after_commit':true"
#define SSO(login, app) SHOP(SERVICE("app", app) "," SERVICE("login", ROUTED("a.test") login), "")
#define BOTH_RUN RUNS " login.0@m1=ready"

static void listening(struct world *world)
{
	world->probes[0]->instances[0].sockets = SOCKETS_OTHER;
}

static void silent(struct world *world)
{
	world->probes[0]->instances[0].sockets = SOCKETS_NONE;
}

static void finished(struct world *world)
{
	silent(world);
	world->probes[0]->instances[0].finished = true;
}

/* The result lists each service with a new instance, and its order unless that is start-first. */
static const struct row rows[] = {
	{ ROW("a server stops first", "m1", APP(HTTP), RUNS, APP(HTTP CHANGED), "app:stop"),
	  .edit = listening },
	{ ROW("also in a restart", "m1", APP(HTTP), RUNS, "{'restart':['app']}", "app:stop"),
	  .edit = listening },
	{ ROW("but not in a heal", "m1; m2", APP(HTTP), RUNS,
	      "{'from':['m1'],'heal':true,'shutdown':true}", "app"),
	  .edit = listening },
	{ ROW("a written order holds", "m1", APP(HTTP), RUNS,
	      APP(HTTP CHANGED ",'update':'start-first'"), "app"),
	  .edit = listening },
	{ ROW("a worker gets its signal first", "m1", APP(HTTP), RUNS, APP(HTTP CHANGED),
	      "app:signal"),
	  .edit = silent },
	{ ROW("one that has finished needs none", "m1", APP(HTTP), RUNS, APP(HTTP CHANGED), "app"),
	  .edit = finished },
	{ ROW("the key replaces nothing", "m1", APP(""), RUNS, APP(HTTP), ""), .edit = listening },
	{ ROW("a new owner of a file does", "m1", APP(FILE_OF("")), RUNS,
	      APP(FILE_OF("'/key':'9:9'")), "app") },
	{ ROW("the same owner does not", "m1", APP(FILE_OF("'/key':'9:9'")), RUNS,
	      APP(FILE_OF("'/key':'9:9'") HTTP), "") },
	{ ROW("a caller starts after a new route", "m1", APP(""), RUNS, SSO("", LATER CHANGED),
	      "app:later login") },
	{ ROW("only with its key", "m1", APP(""), RUNS, SSO("", CHANGED), "app login") },
	{ ROW("and after a pause", "m1", SSO("", LATER), BOTH_RUN,
	      SSO(CHANGED ",'update':'stop-first'", LATER CHANGED), "app:later login:stop") },
	{ ROW("but beside an overlap", "m1", SSO("", LATER), BOTH_RUN, SSO(CHANGED, LATER CHANGED),
	      "app login") },
	{ ROW("its own route does not count", "m1", APP(""), RUNS, APP(LATER ROUTED("a.test")),
	      "app") },
	{ ROW("its dependents wait with it", "m1", APP(""), RUNS,
	      SHOP(SERVICE("app", LATER CHANGED) "," SERVICE("login", ROUTED("a.test")) "," SERVICE(
			   "proxy", ",'depends_on':['app']"),
		   ""),
	      "app:later login proxy:later") },
};

static const char *order_of(const struct plan *plan, const struct plan_slot *slot)
{
	if (slot->finished && plan_has_follower(plan, slot->service))
		return ":later";
	if (slot->update == UPDATE_STOP_FIRST)
		return ":stop";
	return slot->signal_first ? ":signal" : "";
}

static void try_order(const struct row *row)
{
	struct world world = { .n_machines = 0 };
	_cleanup_(plan_freep) struct plan *plan = NULL;
	_cleanup_(strv_freep) char **slots = NULL;
	_cleanup_free_ char *text = NULL;

	make_world(&world, row->world);
	commit(&world, row->before, row->running);
	if (row->edit)
		row->edit(&world);
	plan = plan_request(&world, row->request);
	for (size_t i = 0; i < plan->n_slots; i++)
		if (plan->slots[i].action == SLOT_START || plan->slots[i].action == SLOT_REPLACE)
			strv_push(&slots, xasprintf("%s%s", plan->slots[i].service,
						    order_of(plan, &plan->slots[i])));
	text = strv_join(slots, " ");
	is(plan->n_refusals ? plan->refusals[0].message : text, row->expected, row->name);
	end_world(&world);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(choices); i++)
		is_int(overlap_choose(&choices[i].facts).order, choices[i].order, choices[i].name);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_order(&rows[i]);
	return tap_done();
}
