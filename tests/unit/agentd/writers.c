/* Tests that no path starts a container while another one can write to its exclusive volume. */
#include "tests/lib/surroundings.h"

static struct deploy_of d1, d2;

#define DB "shop.db.0.d2"
#define NAMES_WEB "web/0/" WEB "/d1"
#define NAMES_DB "db/0/" DB "/d2"
#define MOUNT(more) "'mounts':[{'volume':'data','target':'/d'" more "}]"
#define VOLUMES "'volumes':{'data':{'mode':'%s'}},'new_volumes':['data']"

static void start(const struct deploy_of *deploy, const char *service, const char *mode,
		  const char *mount)
{
	ask(SUBJECT_AGENT_START,
	    "{%s,'instance':'shop.%s.0.%s','slot':0,'service':{'name':'%s','image':'x',"
	    "'restart':'always'," RUNNING ",%s}," VOLUMES "}",
	    command(deploy), service, deploy->id, service, mount, mode);
	pass(3 * SECOND);
}

/* Commits WEB, and opens d2. */
static void begin(const char *mode, bool podman)
{
	world_with_deploy(&d1);
	engine.podman = engine.no_update = podman;
	agentd_restart();
	start(&d1, "web", mode, MOUNT(""));
	write_head(&d1, false, "d1", NAMES_WEB);
	ask_unlock(&d1);
	d2 = (struct deploy_of){ "d2", 6, 0 };
	open_deploy(&d2, "d1", NAMES_WEB);
	take_lock(&d2);
}

static void are(const char *web, const char *db, const char *name)
{
	_cleanup_free_ char *got = xasprintf("%s %s", engine_state(WEB), engine_state(DB));
	_cleanup_free_ char *expected = xasprintf("%s %s", web, db);

	is(got, expected, name);
}

static void power_failure(bool with_store)
{
	agentd_kill();
	for (struct container *c = engine.containers; c; c = c->next)
		container_end(c, 255, "exited");
	store.away = !with_store;
	agentd_begin();
	pass(5 * SECOND);
}

/* The decision is the same in a deploy, after a restart of agentd, after an exit and after a boot.
 */
static void decisions(void)
{
	static const struct {
		const char *before, *mode, *mount;
		bool starts;
	} rows[] = {
		{ "exclusive", "exclusive", MOUNT(""), false },
		{ "colocated", "exclusive", MOUNT(""), false },
		{ "exclusive", "exclusive", MOUNT(",'readonly':true"), true },
		{ "exclusive", "colocated", MOUNT(""), true },
		{ "colocated", "colocated", MOUNT(""), true },
		{ "shared", "shared", MOUNT(""), true },
	};

	for (size_t i = 0; i < 2 * ARRAY_SIZE(rows); i++) {
		const char *db = rows[i / 2].starts ? "running" : "created";
		_cleanup_free_ char *name =
			xasprintf("%s, then %s with %s%s", rows[i / 2].before, rows[i / 2].mode,
				  rows[i / 2].mount, i % 2 ? ", after a restart" : "");

		begin(rows[i / 2].before, true);
		if (i % 2)
			agentd_restart();
		start(&d2, "db", rows[i / 2].mode, rows[i / 2].mount);
		are("running", db, name);
		is_state(DB, rows[i / 2].starts ? "ready" : "failed", "  the facts say so");
		agentd_restart();
		engine_die(WEB, 1);
		pass(5 * SECOND);
		are("running", db, "  after an exit");
		power_failure(true);
		are("running", db, "  after a boot");
		power_failure(false);
		are("running", db, "  after a boot without the store");
		world_end();
	}
}

static void handover(void)
{
	begin("exclusive", false);
	is(engine_find(WEB)->policy, "always", "the engine restarts the committed writer");
	engine.hold = "/stop";
	ask_ref(SUBJECT_AGENT_STOP, &d2, WEB);
	start(&d2, "db", "exclusive", MOUNT(""));
	are("running", "created", "the next writer waits for its stop");
	engine.hold = "/update";
	pass(SECOND);
	are("exited", "created", "and until the engine cannot start it");
	engine.hold = NULL;
	pass(3 * SECOND);
	are("exited", "running", "then it starts");
	is(engine_find(WEB)->policy, "no", "  the old one has no restart policy");
	ask_ref(SUBJECT_AGENT_RESUME, &d2, WEB);
	pass(3 * SECOND);
	are("exited", "running", "a resumed instance waits for the candidate");
	agentd_restart();
	pass(3 * SECOND);
	are("exited", "running", "  also after a restart");
	ask_ref(SUBJECT_AGENT_REMOVE, &d2, DB);
	pass(5 * SECOND);
	are("running", "none", "  and starts when that is gone");
	is(engine_find(WEB)->policy, "always", "  with its restart policy");
	world_end();
}

/* Under Podman, agentd starts the containers at boot, and the engine may execute that late. */
static void slow_boot(void)
{
	char held[100];

	begin("exclusive", true);
	snprintf(held, sizeof(held), "%s/start", engine_find(WEB)->id);
	engine.hold = held;
	engine.refuse = "/containers/json"; /* delays the adoption */
	power_failure(true);
	engine.refuse = NULL;
	pass(10 * SECOND);
	take_lock(&d2);
	ask_ref(SUBJECT_AGENT_STOP, &d2, WEB);
	start(&d2, "db", "exclusive", MOUNT(""));
	answer_held(held, 500, NULL); /* the start that has followed the adoption */
	ok(pending(held), "the start at boot is not answered yet");
	are("exited", "created", "the next writer waits for the answer to a start at boot");
	engine.hold = NULL;
	pass(3 * SECOND);
	are("exited", "running", "  and starts when the old one is stopped again");
	world_end();
}

static void started_outside(void)
{
	begin("exclusive", true);
	engine.refuse = "/stop";
	start(&d2, "db", "exclusive", MOUNT(""));
	ok(!problem_is_found(&agentd_health, "two writers"), "one writer is no problem");
	container_start(engine_find(DB));
	pass(SECOND);
	ok(problem_is_found(&agentd_health, "shop/data has two writers"),
	   "a second one that another program has started is");
	engine_die(WEB, 1);
	pass(5 * SECOND);
	are("exited", "running", "the first is not restarted beside it");
	agentd_kill();
	store.away = true;
	agentd_begin();
	pass(5 * SECOND);
	are("exited", "running", "  nor without the store");
	store.away = false;
	pass(5 * SECOND);
	engine_die(DB, 1);
	pass(5 * SECOND);
	are("running", "exited", "  but after its exit");
	world_end();
}

static void pre_deploy(void)
{
	static const char *const name = "shop.web.-1.d2";

	begin("exclusive", true);
	ask(SUBJECT_AGENT_RUN,
	    "{%s,'service':{'name':'web','image':'x','pre_deploy':{'command':['x']}," MOUNT(
		    "") "}," VOLUMES "}",
	    command(&d2), "exclusive");
	pass(SECOND);
	is(engine_state(name), "running", "pre_deploy runs beside the old instance");
	ask_ref(SUBJECT_AGENT_STOP, &d2, WEB);
	agentd_restart();
	start(&d2, "db", "exclusive", MOUNT(""));
	are("exited", "created", "a new instance waits for it");
	engine_die(name, 0);
	pass(3 * SECOND);
	are("exited", "running", "  until it has ended");
	world_end();
}

int main(void)
{
	decisions();
	handover();
	slow_boot();
	started_outside();
	pre_deploy();
	return tap_done();
}
