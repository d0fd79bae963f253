/* Tests that the container of `ployzctl run` gets its volumes, and counts as their writer. */
#include "tests/lib/fake-helper.h"

static struct client client;
static struct attach_command request;
static struct one_off *one_off;
static const char *id;

static void on_wake(void *)
{
}

static void begin(const char *program)
{
	machine_begin();
	ask(SUBJECT_AGENT_START,
	    "{%s,'instance':'" WEB
	    "','slot':0,'service':{'name':'web','image':'x','command':['%s'],"
	    "'restart':'always','mounts':[{'volume':'data','target':'/data'}]," RUNNING "},"
	    "'volumes':{'data':{}},'new_volumes':['data']}",
	    command(&d1), program);
	pass(3 * SECOND);
	HOLDS(streq(engine_state(WEB), "running"));
	client = (struct client){ .agentd = agentd,
				  .ns = (char *)"shop",
				  .wake = deferred_new(nullptr, on_wake, nullptr) };
}

static void poll_one_off(void)
{
	_cleanup_json_ json_t *settings = json_object();

	id = nullptr;
	for (int polls = 0; polls < 8 && !client.finished && !id; polls++) {
		id = one_off_poll(one_off, settings);
		pass(SECOND / 100);
	}
}

static void run(const char *program, enum attach_volumes volumes)
{
	static char *words[2];

	words[0] = (char *)program;
	request = (struct attach_command){ .target = { (char *)"shop", (char *)WEB },
					   .command = words,
					   .volumes = volumes };
	one_off = one_off_new(&client, &request);
	poll_one_off();
}

static void end(void)
{
	one_off_free(steal(one_off));
	pass(SECOND);
	deferred_free(client.wake);
	queue_clear(&client.output);
	machine_end();
}

static const char *outcome(void)
{
	const json_t *mount = nullptr;
	size_t i = 0;

	if (!id)
		return client.finished ? "refused" : "waits";
	json_array_foreach (
		json_object_get(json_object_get(engine_find(id)->body, "HostConfig"), "Mounts"), i,
		mount)
		if (streq(json_string_value(json_object_get(mount, "Source")), OLD))
			return json_is_true(json_object_get(mount, "ReadOnly")) ? "reads"
										: "writes";
	return "none";
}

static void test_access(void)
{
	static const struct {
		const char *server, *program;
		enum attach_volumes volumes;
		const char *outcome, *name;
	} rows[] = {
		{ "httpd", "import", ATTACH_VOLUMES_GUARDED, "writes",
		  "a command gets the volume" },
		{ "httpd", "httpd", ATTACH_VOLUMES_GUARDED, "refused", "a second server does not" },
		{ "httpd", "httpd", ATTACH_VOLUMES_NONE, "none", "  and runs without it" },
		{ "postgres", "psql", ATTACH_VOLUMES_GUARDED, "reads",
		  "a database's is read-only" },
		{ "postgres", "psql", ATTACH_VOLUMES_WRITABLE, "writes",
		  "  unless that is asked for" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		begin(rows[i].server);
		run(rows[i].program, rows[i].volumes);
		is(outcome(), rows[i].outcome, rows[i].name);
		end();
	}
}

static void test_stopped_instance(void)
{
	static const struct {
		const char *server, *program, *state, *name;
	} rows[] = {
		{ "httpd", "import", "running", "  and the instance starts beside it" },
		{ "httpd", "httpd", "exited", "  and the instance waits for its own program" },
		{ "postgres", "repair", "exited", "  and a database waits for any writer" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		begin(rows[i].server);
		ask_ref(SUBJECT_AGENT_STOP, &d1, WEB);
		pass(SECOND);
		run(rows[i].program, ATTACH_VOLUMES_GUARDED);
		is(outcome(), "writes", "a command writes while the instance is stopped");
		ask_ref(SUBJECT_AGENT_RESUME, &d1, WEB);
		pass(2 * SECOND);
		is(engine_state(WEB), rows[i].state, rows[i].name);
		one_off_free(steal(one_off));
		pass(3 * SECOND);
		is(engine_state(WEB), "running", "  it runs after the command");
		end();
	}
}

static void test_freezes(void)
{
	struct freeze *freeze = nullptr;

	begin("httpd");
	HOLDS(freeze_new(agentd->freezer, OLD, nullptr, 60 * SECOND, &freeze) == 0);
	run("import", ATTACH_VOLUMES_GUARDED);
	is(outcome(), "waits", "no command starts on a frozen volume");
	freeze_free(freeze);
	poll_one_off();
	is(outcome(), "writes", "  until the freeze has ended");
	engine.hold = "pause";
	order(SUBJECT_COPY_FREEZE, 1, ",'origin':'shop'");
	ok(freezer_knows(agentd->freezer, id), "a freeze includes a command that is starting");
	poll_one_off();
	is(outcome(), "waits", "  whose start then waits");
	end();
}

static void test_copies(void)
{
	begin("httpd");
	run("import", ATTACH_VOLUMES_GUARDED);
	ok(one_off_check(one_off), "a command continues on a live copy");
	state_set("d1", 1, COPY_SEALED);
	ok(!one_off_check(one_off) && client.finished, "  not on a sealed one");
	end();

	begin("httpd");
	run("import", ATTACH_VOLUMES_GUARDED);
	control_get(agentd, WEB)->outdated = true;
	ok(!one_off_check(one_off), "  not on one that a failover has replaced");
	end();

	begin("httpd");
	state_set("d1", 1, COPY_SEALED);
	run("import", ATTACH_VOLUMES_GUARDED);
	is(outcome(), "waits", "a new command waits for the outcome of a move");
	state_set("d1", 1, COPY_REPLACED);
	poll_one_off();
	is(outcome(), "refused", "  and does not get the old copy");
	end();

	begin("httpd");
	HOLDS(marks_set(agentd, MARK_GUARDED, OLD) == 0);
	control_get(agentd, WEB)->verified = false;
	run("import", ATTACH_VOLUMES_GUARDED);
	is(outcome(), "waits", "it waits while a standby may have replaced the copy");
	end();
}

int main(void)
{
	test_access();
	test_stopped_instance();
	test_freezes();
	test_copies();
	return surroundings_done();
}
