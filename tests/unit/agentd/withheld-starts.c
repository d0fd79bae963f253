/* Tests that agentd starts no container at boot, in a freeze, for a job or for `ployzctl run` after
 * one of its checks has refused. */
#include "tests/lib/surroundings.h"

#define DB "shop.db.0.d2"
#define DATA "'mounts':[{'volume':'data','target':'/data'}]"
#define VOLUME "ployz.shop.data"
#define POLICY SUBJECT_PREFIX "intent.policy.shop"
#define CAPABLE "'cap_add':['NET_ADMIN']"

static struct deploy_of d1, d2;

static void start(const struct deploy_of *deploy, const char *service, const char *keys)
{
	ask(SUBJECT_AGENT_START,
	    "{%s,'instance':'shop.%s.0.%s','slot':0,'service':{'name':'%s','image':'x'," DATA
	    ",%s},'volumes':{'data':{}},'new_volumes':['data']}",
	    command(deploy), service, deploy->id, service, keys);
	HOLDS(answer.text);
	pass(3 * SECOND);
}

/* --- at boot, without the store */

/* Leaves two writers of one exclusive volume, which both are to be restarted. DB is the newer. */
static void make_rivals(void)
{
	engine.podman = engine.no_update = true;
	world_with_deploy(&d1);
	start(&d1, "web", "'restart':'always'," RUNNING);
	write_head(&d1, false, "d1", "web/0/" WEB "/d1");
	ask_unlock(&d1);
	d2 = (struct deploy_of){ "d2", 6, 0 };
	open_deploy(&d2, "d1", "web/0/" WEB "/d1");
	take_lock(&d2);
	ask_ref(SUBJECT_AGENT_STOP, &d2, WEB);
	start(&d2, "db", "'restart':'always'," RUNNING);
	HOLDS(streq(engine_state(DB), "running"));
	records_set_restart(agentd->records, WEB, true);
	records_set_restart(agentd->records, DB, true);
	pass(SECOND);
}

static void test_boot(void)
{
	static const struct {
		const char *web; /* nullptr: the engine does not show it */
		const char *db, *name;
	} rows[] = {
		{ "exited", "running", "at boot, the newer of two writers starts" },
		{ "running", "exited", "  not while the older one runs" },
		{ "restarting", "exited", "  not while the engine restarts that" },
		{ nullptr, "exited", "  not while its state is unknown" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *inspection = nullptr;

		make_rivals();
		agentd_kill();
		container_end(engine_find(DB), 255, "exited");
		engine_find(WEB)->state = rows[i].web ?: "exited";
		inspection = xasprintf("%s/json", engine_find(WEB)->id);
		engine.refuse = rows[i].web ? nullptr : inspection;
		strbuf_clear(&engine.asked);
		HOLDS(agentd_new(&daemon_, &config_, &agentd) == 0);
		pass(SECOND);
		is(engine_state(DB), rows[i].db, rows[i].name);
		is_asked("/start", streq(rows[i].db, "running"), "    and no other");
		world_end();
	}
}

/* --- during a freeze */

static void test_frozen_start(void)
{
	struct freeze *freeze = nullptr;

	world_with_deploy(&d1);
	HOLDS(freeze_new(agentd->freezer, VOLUME, nullptr, 60 * SECOND, &freeze) == 0);
	start(&d1, "web", RUNNING);
	is(engine_state(WEB), "created", "no writer starts on a frozen volume");
	freeze_free(freeze);
	pass(3 * SECOND);
	is(engine_state(WEB), "running", "  until the freeze has ended");
	world_end();
}

/* --- the work of a client, whose stream is left out */

static struct client client;

static void on_wake(void *)
{
}

static void grant(const char *capabilities)
{
	_cleanup_free_ char *text =
		xasprintf("{\"namespace\":\"shop\",\"capabilities\":[%s]}", capabilities);

	policies_take(
		&agentd->policies,
		&(struct stream_entry){ .subject = POLICY, .data = text, .size = strlen(text) });
}

/* Writes a head in which `instance` is a job. `open` is the id of an open deploy, or nullptr. */
static uint64_t write_job(int epoch, const char *instance, const char *open)
{
	_cleanup_free_ char *opening =
		xasprintf(",'open':{'deploy':'%s','epoch':%d,'generation':1}", open ?: "", epoch);
	_cleanup_free_ char *fields = xasprintf(
		"{'namespace':'shop','writer':'%s','deploy':'d1','epoch':%d,'generation':1,"
		"'revision':1,'services':[{'name':'web','schedule':{'every':'1m','timeout':'1m'},"
		"'slots':[{'slot':0,'instance':'%s','machine':'" MACHINE "','deploy':'d1'}]}]%s}",
		open ?: "d1", epoch, instance, open ? opening : "");
	_cleanup_json_ json_t *head = json_of(fields);
	_cleanup_free_ char *text = json_text(head);

	return store_put(STREAM_INTENT, SUBJECT_PREFIX "intent.namespace.shop", text);
}

static void client_begin(void)
{
	world_with_deploy(&d1);
	grant("\"NET_ADMIN\"");
	start(&d1, "web", "'schedule':{'every':'1m'}," CAPABLE);
	write_job(d1.epoch, WEB, nullptr);
	ask_unlock(&d1);
	pass(SECOND);
	strbuf_clear(&engine.asked);
	client = (struct client){ .agentd = agentd,
				  .ns = (char *)"shop",
				  .wake = deferred_new(nullptr, on_wake, nullptr) };
}

static void client_end(void)
{
	deferred_free(client.wake);
	queue_clear(&client.output);
	world_end();
}

static void nothing(void)
{
}

static void revoke_capability(void)
{
	grant("");
}

static void lock_namespace(void)
{
	d2 = (struct deploy_of){ "d2", 6, write_job(6, WEB, "d2") };
	take_lock(&d2);
}

static void replace_instance(void)
{
	write_job(d1.epoch, "shop.web.0.d2", nullptr);
}

static void set_head_back(void)
{
	write_job(d1.epoch - 1, WEB, nullptr);
}

static void lose_store(void)
{
	store.away = true;
}

static void lose_engine(void)
{
	agentd->engine->up = false;
}

/* `meanwhile` comes between the admission of the run and its start. */
static void test_job_runs(void)
{
	static const struct {
		void (*before)(void), (*meanwhile)(void);
		bool starts;
		const char *name;
	} rows[] = {
		{ nothing, nothing, true, "a job runs" },
		{ lock_namespace, nothing, false, "  not during a deploy" },
		{ nothing, lock_namespace, false, "  not if a deploy begins meanwhile" },
		{ replace_instance, nothing, false, "  not after a failover has replaced it" },
		{ set_head_back, nothing, false, "  not by a head older than the machine's epoch" },
		{ lose_store, nothing, false, "  not without the store" },
		{ nothing, lose_engine, false, "  not despite an obstacle" },
		{ nothing, revoke_capability, false, "  not with a privilege that is revoked" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct job_run *run = nullptr;

		client_begin();
		rows[i].before();
		run = job_run_new(&client, control_get(agentd, WEB));
		for (int polls = 0; polls < 30 && !client.finished && !job_run_poll(run); polls++)
			pass(SECOND);
		rows[i].meanwhile();
		for (int polls = 0; polls < 10 && !client.finished && !job_run_start(run); polls++)
			pass(SECOND);
		is_asked("/start", rows[i].starts, rows[i].name);
		job_run_free(run);
		client_end();
	}
}

static void test_frozen_job(void)
{
	struct freeze *freeze = nullptr;
	struct job_run *run = nullptr;

	client_begin();
	HOLDS(freeze_new(agentd->freezer, VOLUME, nullptr, 60 * SECOND, &freeze) == 0);
	run = job_run_new(&client, control_get(agentd, WEB));
	pass(SECOND);
	ok(!job_run_poll(run) && client.finished, "a run is refused while its volume is frozen");
	job_run_free(run);
	freeze_free(freeze);
	client_end();
}

static void lose_order(void)
{
	order_remove(agentd, WEB);
}

static void block_records(void)
{
	state_replace("containers.json", nullptr);
}

static void test_one_offs(void)
{
	static const struct {
		void (*prepare)(void);
		bool creates;
		const char *name;
	} rows[] = {
		{ nothing, true, "a one-off container is created" },
		{ revoke_capability, false, "  not with a privilege that is revoked" },
		{ lose_order, false, "  not without a start request" },
		{ block_records, false, "  not unless its name is saved" },
	};
	static char *words[] = { (char *)"true", nullptr };
	static const struct attach_command request = {
		.target = { .ns = (char *)"shop", .instance = (char *)WEB }, .command = words
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_json_ json_t *settings = json_object();
		struct one_off *one_off = nullptr;
		const char *id = nullptr;

		client_begin();
		rows[i].prepare();
		one_off = one_off_new(&client, &request);
		for (int polls = 0; polls < 5 && !client.finished && !id; polls++) {
			id = one_off_poll(one_off, settings);
			pass(SECOND);
		}
		is_asked("/containers/create", rows[i].creates, rows[i].name);
		if (rows[i].creates) {
			_cleanup_free_ char *body = id ? json_text(engine_find(id)->body) : nullptr;

			ok(body && strstr(body, VOLUME), "  with the volume");
		}
		one_off_free(one_off);
		pass(SECOND);
		client_end();
	}
}

int main(void)
{
	test_boot();
	test_frozen_start();
	test_job_runs();
	test_frozen_job();
	test_one_offs();
	return surroundings_done();
}
