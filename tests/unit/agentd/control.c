/* Tests instances and pre_deploy commands with unusual answers and events from the engine, and with
 * commands that arrive while an engine request is pending. */
#include "tests/lib/quoted.h"
#include "tests/lib/surroundings.h"

#define RUN "shop.web.-1.d1"
#define HTTP \
	"'ports':{'http':{'port':80}},'ready':{'interval':'1s','retries':1,'http':{'port':'http'"

static struct deploy_of d1;

static void world_with_web(const char *more)
{
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, more);
	pass(3 * SECOND);
	free(steal(log_lines));
}

static void is_field(const char *field, const char *expected, const char *name)
{
	_cleanup_free_ char *value = published_field("shop", WEB, field);

	is(value, expected, name);
}

static void release(void)
{
	engine.hold = NULL;
	pass(SECOND);
}

/* Sends an event of the container WEB with an exit code (NULL: none) and a time. */
static void send_event(const char *action, const char *code, uint64_t usec)
{
	_cleanup_json_ json_t *event =
		json_pack("{s:s, s:I, s:{s:s, s:{s:s, s:s*}}}", "Action", action, "timeNano",
			  (json_int_t)usec * 1000, "Actor", "ID", engine_find(WEB)->id,
			  "Attributes", "ployz.instance", WEB, "exitCode", code);

	adopt_engine_event(agentd, event);
	settle();
}

static void events(void)
{
	static const struct {
		const char *name, *action, *code;
		int offset; /* microseconds after the container's start */
		const char *state;
		bool inspects;
	} rows[] = {
		{ "an exit", "die", "0", 0, "unready", false },
		{ "Podman's name for it", "died", "255", 1, "unready", false },
		{ "an exit before the start", "die", "1", -1, "ready", true },
		{ "an exit without a code", "die", NULL, 0, "ready", true },
		{ "an exit with an invalid code", "die", "256", 0, "ready", true },
		{ "a removal", "destroy", NULL, 0, "gone", false },
		{ "Podman's name for it", "remove", NULL, 0, "gone", false },
		{ "a start by another program", "start", NULL, 0, "ready", true },
		{ "another event", "rename", NULL, 0, "ready", false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		uint64_t started = 0;

		world_with_web(RUNNING);
		HOLDS(time_parse(engine_find(WEB)->started_at, &started) == 0);
		engine.hold = "/json";
		send_event(rows[i].action, rows[i].code, started + (uint64_t)rows[i].offset);
		is_state(WEB, rows[i].state, rows[i].name);
		is_int(!!pending("/json"), rows[i].inspects,
		       "  an inspection only if it is uncertain");
		world_end();
	}
}

static void pending_inspections(void)
{
	world_with_web(RUNNING);
	engine.hold = "/json";
	send_event("start", NULL, 0);
	send_event("destroy", NULL, 0);
	is_state(WEB, "ready", "an event waits for the pending inspection");
	respond(awaited("/json"), 200, inspect(engine_find(WEB)));
	ok(pending("/json"), "and is then checked by another one");
	respond(awaited("/json"), 200, inspect(engine_find(WEB)));
	ok(!pending("/json"), "once");
	send_event("start", NULL, 0);
	answer_held("/json", 500, "{'message':'first\\nsecond\\rthird'}");
	is_logged("first second third", 1, "a refused inspection is logged in one line");
	send_event("start", NULL, 0);
	answer_held("/json", 503, "{'message':''}");
	is_logged("503", 1, "with the status if there is no message");
	send_event("start", NULL, 0);
	answer_held("/json", 200, "{'Id':'other','State':{'Status':'exited'}}");
	is_state(WEB, "ready", "an answer about another container is ignored");
	send_event("start", NULL, 0);
	answer_held("/json", -EFBIG, NULL);
	ok(agentd->engine->up, "an oversized answer is not an outage");
	send_event("start", NULL, 0);
	answer_held("/json", -EPERM, NULL);
	ok(!agentd->engine->up && !pending("/events"), "a broken connection is");
	is_logged(WEB, 2, "and is not logged for the instance");
	world_end();

	world_with_web(RUNNING);
	engine.hold = "/json";
	send_event("start", NULL, 0);
	answer_held("/json", -ETIMEDOUT, NULL);
	ok(engine_is_returning(agentd->engine) && !agentd->engine->breaks, "a timeout is no break");
	fake_end(awaited("/events"), 0, 200);
	ok(agentd->engine->breaks, "unless the engine then ends its event stream");
	world_end();

	world_with_web(RUNNING);
	engine.hold = "/json";
	send_event("start", NULL, 0);
	send_event("die", "1", 0);
	is_state(WEB, "unready", "an exit counts during an inspection");
	world_end();

	world_with_web(RUNNING ",'restart':'no'");
	engine.hold = "/json";
	send_event("start", NULL, 0);
	send_event("die", "1", 0);
	is_state(WEB, "failed", "a final exit does not wait for the output then");
	world_end();
}

static void changed_container(void)
{
	struct container *c;

	world_with_web(RUNNING);
	is_field("exit_code", NULL, "a running instance has no exit code");
	c = engine_find(WEB);
	free(c->image);
	c->image = xstrdup("sha256:2");
	send_event("start", NULL, 0);
	is_field("digest", "\"sha256:2\"", "the image id of an inspection is published");
	free(c->address);
	c->address = xstrdup("10.101.1.77");
	send_event("start", NULL, 0);
	is_field("address", "\"10.101.1.77\"", "so is the address");
	send_event("die", "1", 0);
	send_event("die", "2", 0);
	is_field("exit_code", "2", "and the code of each exit");
	is_logged(WEB ": ready → unready", 1, "a transition is logged once");
	world_end();
}

static void image_commands(void)
{
	static const struct {
		const char *name;
		int status;
		bool removed;
		const char *state, *container;
	} rows[] = {
		{ "an empty entrypoint needs the image's command", 200, false, "starting",
		  "running" },
		{ "the image is missing", 404, false, "failed", "none" },
		{ "the engine is unreachable", -EPERM, false, "pulling", "none" },
		{ "the instance is removed meanwhile", 200, true, "gone", "none" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		world_with_deploy(&d1);
		engine.hold = "/images/x/json";
		ask_start(&d1, "web", 0, RUNNING ",'entrypoint':[]");
		if (rows[i].removed)
			ask_ref(SUBJECT_AGENT_REMOVE, &d1, WEB);
		answer_held("/images/x/json", rows[i].status, "{'Config':{'Cmd':['serve']}}");
		pass(SECOND);
		is_state(WEB, rows[i].state, rows[i].name);
		is(engine_state(WEB), rows[i].container, "  its container");
		world_end();
	}
}

static void unusual_answers(void)
{
	static const struct {
		const char *name;
		enum subject_id command;
		const char *hold;
		int status;
		const char *state;
		size_t warnings;
	} rows[] = {
		{ "a stop of a missing container", SUBJECT_AGENT_STOP, "/stop", 404, "stopped", 0 },
		{ "a refused stop before a removal", SUBJECT_AGENT_REMOVE, "/stop", 500, "gone",
		  1 },
		{ "a removal of a missing container", SUBJECT_AGENT_REMOVE, "force", 404, "gone",
		  0 },
		{ "a removal in progress", SUBJECT_AGENT_REMOVE, "force", 409, "draining", 0 },
		{ "output of a missing container", SUBJECT_AGENT_REMOVE, "/logs", 404, "gone", 0 },
		{ "output during a removal", SUBJECT_AGENT_REMOVE, "/logs", 409, "gone", 0 },
		{ "refused output", SUBJECT_AGENT_REMOVE, "/logs", 500, "gone", 1 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		world_with_web(RUNNING);
		engine.hold = rows[i].hold;
		ask_ref(rows[i].command, &d1, WEB);
		answer_held(rows[i].hold, rows[i].status, "{'message':'refusal'}");
		is_state(WEB, rows[i].state, rows[i].name);
		is_logged("refusal", rows[i].warnings, "  only a real error is logged");
		if (engine_find(WEB) && streq(rows[i].state, "draining")) {
			send_event("destroy", NULL, 0);
			is_state(WEB, "gone", "  its event completes it");
			is_field("reason", NULL, "  without a reason");
		}
		world_end();
	}
}

static void orders_of_commands(void)
{
	static const enum subject_id later[] = { SUBJECT_AGENT_RESUME, SUBJECT_AGENT_STOP };
	static const struct {
		int ms;
		const char *path;
	} graces[] = { { 0, "t=0" }, { 1, "t=1" }, { 1000, "t=1" }, { 1001, "t=2" } };

	for (size_t i = 0; i < ARRAY_SIZE(later); i++) {
		world_with_web(RUNNING);
		engine.hold = "/stop";
		ask_ref(SUBJECT_AGENT_REMOVE, &d1, WEB);
		ask_ref(later[i], &d1, WEB);
		is_state(WEB, "draining", "a later command does not change a removal");
		release();
		is(engine_state(WEB), "none", "  which is completed");
		world_end();
	}
	for (size_t i = 0; i < ARRAY_SIZE(graces); i++) {
		world_with_web(RUNNING);
		engine.hold = "/stop";
		ask(SUBJECT_AGENT_STOP, "{%s,'instance':'" WEB "','grace_ms':%d}", command(&d1),
		    graces[i].ms);
		is(strchr(awaited("/stop")->url, '?') + 1, graces[i].path,
		   "the grace period is rounded up to seconds");
		is_int((long long)awaited("/stop")->options.timeout_usec,
		       (long long)(ENGINE_USEC + SECOND * (uint64_t)atoi(graces[i].path + 2)),
		       "  and added to the timeout");
		world_end();
	}
}

static void restart_policies(void)
{
	world_with_web(RUNNING);
	engine.hold = "/update";
	ask_unlock(&d1);
	send_event("start", NULL, 0);
	answer_held("/update", 500, "{'message':'refusal'}");
	ok(!pending("/update"), "one request sets the restart policy");
	is_logged("refusal", 1, "a refusal is logged");
	ok(records_restart(agentd->records, WEB), "and leaves the restarts to agentd");
	engine.hold = NULL;
	send_event("start", NULL, 0);
	ok(!records_restart(agentd->records, WEB), "until the engine accepts the policy");
	is_logged("policy", 1, "which is not logged");
	world_end();
}

static void taken_names(void)
{
	static const struct {
		int status;
		const char *state;
	} rows[] = { { 500, "failed" }, { -EPERM, "pulling" } };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		world_with_deploy(&d1);
		engine_make(WEB, NULL);
		engine.hold = WEB "/json";
		ask_start(&d1, "web", 0, RUNNING);
		answer_held(WEB "/json", rows[i].status, "{'message':'refusal'}");
		pass(FACTS_GATHER_USEC);
		is_state(WEB, rows[i].state,
			 "the container with the same name cannot be inspected");
		if (rows[i].status > 0)
			has_reason("refusal", "  the engine's reason");
		world_end();
	}
	world_with_deploy(&d1);
	engine.hold = "/containers/create";
	ask_start(&d1, "web", 0, RUNNING);
	answer_held("/containers/create", 201, "{}");
	is_state(WEB, "failed", "a creation without an id fails");
	has_part(log_lines, "201", "  and is logged");
	world_end();
}

static char *summary_of(const struct engine_answer *logs)
{
	_cleanup_(excerpt_freep) struct excerpt *excerpt = excerpt_read(logs);

	return excerpt ? steal(excerpt->summary) : NULL;
}

static void failure_output(void)
{
	static char line[2 * REASON_MAX];
	static const struct {
		int status;
		const char *body, *expected;
	} rows[] = {
		{ 200, "first line\n\nsecond\tline", "first line | second line" },
		{ 200, "", NULL },
		{ 404, "not the output", NULL },
	};
	_cleanup_free_ char *cut = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *output =
			summary_of(&(struct engine_answer){ .status = rows[i].status,
							    .body = rows[i].body,
							    .size = strlen(rows[i].body) });

		is(output, rows[i].expected, "the output in a failure's reason");
	}
	memset(line, 'x', sizeof(line));
	cut = summary_of(
		&(struct engine_answer){ .status = 200, .body = line, .size = sizeof(line) });
	is_int((long long)strspn(cut, "x"), 600, "its length is limited");
	world_with_web(RUNNING ",'restart':'no'");
	engine.hold = "/logs";
	send_event("die", "1", 0);
	has_part(awaited("/logs")->url, "tail=200", "the last lines are read");
	send_event("die", "1", 0);
	answer_held("/logs", 200, "['its output']");
	has_quoted_reason("its output", "a repeated exit event does not discard them");
	world_end();
}

/* --- probes */

static void http_probes(void)
{
	static const struct {
		int status;
		const char *state;
	} rows[] = { { 199, "starting" }, { 200, "ready" }, { 399, "ready" }, { 400, "starting" } };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		engine.hold = "http://10.";
		world_with_deploy(&d1);
		ask_start(&d1, "web", 0, HTTP ",'path':'/a','host':'a.test','status':'200-399'}}");
		pass(0);
		is(awaited("http://10.")->url, "http://10.101.1.2:80/a",
		   "an HTTP probe starts at once");
		is(awaited("http://10.")->header, "Host: a.test", "  with the configured host");
		answer_held("http://10.", rows[i].status, NULL);
		pass(FACTS_GATHER_USEC);
		is_state(WEB, rows[i].state, "  only the configured statuses pass");
		world_end();
	}
}

static void on_probe(enum event event, const char *reason, void *said)
{
	strbuf_printf(said, "%s: %s;", event_names[event], reason ? reason : "");
}

static void probers(void)
{
	static const char *const probes[] = { "'http':{'port':'p','path':'/'}",
					      "'tcp':{'port':'p'}" };
	_cleanup_(strbuf_clear) struct strbuf said = STRBUF_INIT;
	struct prober *prober;

	world_begin();
	prober = prober_new(agentd, NULL, "c", NULL, false, on_probe, &said);
	pass(READY_RUNNING_USEC - 1);
	is(said.text, NULL, "an unknown service is not ready at once");
	pass(1);
	pass(60 * SECOND);
	is(said.text, "passed: ;", "but after the default time, which is reported once");
	prober_free(prober);
	for (size_t i = 0; i < ARRAY_SIZE(probes); i++) {
		_cleanup_free_ char *text = xasprintf(
			"{'image':'x','ports':{'p':{'port':80}},'ready':{%s,'interval':'1s'}}",
			probes[i]);
		_cleanup_json_ json_t *json = json_of(text);
		_cleanup_(service_freep) struct service *service = NULL;

		HOLDS(codec_decode_new(&service_schema, json, CODEC_LENIENT, (void **)&service,
				       NULL) == 0);
		strbuf_clear(&said);
		prober = prober_new(agentd, service, "c", NULL, true, on_probe, &said);
		pass(SECOND);
		has_part(said.text, "no address", probes[i]);
		prober_free(prober);
	}
	world_end();
}

static void exec_probes(void)
{
	_cleanup_free_ char *first = xasprintf("a b~\x7f\x01%0300d\n", 0);
	_cleanup_free_ char *reason = xasprintf("exit code 3: a b~%0196d\"", 0);

	engine.hold = "/exec";
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0,
		  "'ready':{'exec':['a','b'],'interval':'1s','timeout':'9s','retries':1}");
	pass(SECOND);
	is(awaited("/exec")->body,
	   "{\"AttachStdout\":true,\"AttachStderr\":true,\"Env\":[\"PLOYZ_PROBE=1\"],"
	   "\"Cmd\":[\"a\",\"b\"]}",
	   "a command is created with its output attached");
	answer_held("/exec", 201, "{'Id':'e1'}");
	is(awaited("/exec/e1/start")->body, "{\"Detach\":false,\"Tty\":false}",
	   "and started without a terminal");
	fake_piece(awaited("/exec/e1/start"), 200, first, strlen(first));
	answer_held("/exec/e1/start", 200, NULL);
	answer_held("/exec/e1/json", 200, "{'ExitCode':3}");
	has_quoted_reason(reason, "a failure quotes 200 printable characters");
	world_end();
}

/* --- pre_deploy commands */

static void ask_run(void)
{
	ask(SUBJECT_AGENT_RUN,
	    "{%s,'service':{'name':'web','image':'x','pre_deploy':{'command':['x'],'timeout':'10s'}"
	    "}}",
	    command(&d1));
}

static void failed_commands(void)
{
	static const struct {
		const char *name, *hold;
		int status;
		const char *body, *reason;
		bool taken, exits;
	} rows[] = {
		{ "a creation without an id", "/containers/create", 201, "{}", .reason = "201" },
		{ "a refused start", "/start", 500, "{'message':'refusal'}", .reason = "refusal" },
		{ "a broken wait", "/wait", -EPERM, NULL, .reason = "it broke off" },
		{ "a taken name", RUN "/json", 500, "{'message':'refusal'}", "refusal",
		  .taken = true },
		{ "no exit code", RUN "/json", 200, "{}", "exit code", .exits = true },
		{ "a refused inspection", RUN "/json", 500, "{'message':'refusal'}", "refusal",
		  .exits = true },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		world_with_deploy(&d1);
		if (rows[i].taken)
			engine_make(RUN, NULL);
		engine.hold = rows[i].exits ? NULL : rows[i].hold;
		ask_run();
		engine.hold = rows[i].hold;
		if (rows[i].exits)
			engine_die(RUN, 0);
		settle();
		answer_held(rows[i].hold, rows[i].status, rows[i].body);
		release();
		ask_run();
		has_part(answer.text, "\"failed\",\"exit_code\":-1,", rows[i].name);
		has_part(answer.text, rows[i].reason, "  with the reason");
		has_part(log_lines, "shop/web: failed: ", "  is logged");
		ok(!state_exists("files/" RUN), "  its files are deleted");
		is_int((long long)agentd->network.commands.count, 0, "  its address is free");
		pass(20 * SECOND);
		is_asked("/stop", 0, "  its timeout has ended");
		world_end();
	}
}

static void command_limits(void)
{
	static const struct {
		int status;
		size_t warnings;
	} rows[] = { { 204, 0 }, { 404, 0 }, { 409, 0 }, { 500, 1 } };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		world_with_deploy(&d1);
		engine.hold = "/start";
		ask_run();
		is_int(json_integer_value(json_object_get(engine_find(RUN)->body, "StopTimeout")),
		       2, "a command has 2 s to stop");
		pass(10 * SECOND);
		is_asked("/stop", 0, "a command that times out during its start");
		engine.hold = "/stop?t=2";
		settle();
		answer_held("/stop?t=2", rows[i].status, "{'message':'refusal'}");
		is_logged("refusal", rows[i].warnings, "  is stopped; only a real error is logged");
		engine.hold = "force";
		engine_die(RUN, 143);
		settle();
		answer_held("force", rows[i].status, "{'message':'refusal'}");
		is_logged("refusal", 2 * rows[i].warnings, "  and removed likewise");
		is_int(!!published("shop", RUN), rows[i].status >= 409,
		       "  its fact stays until then");
		world_end();
	}
}

static void other_namespaces(void)
{
	static const enum subject_id refused[] = { SUBJECT_AGENT_START, SUBJECT_AGENT_STOP };
	static const char blog[] =
		"'namespace':'blog','epoch':1,'deploy':'b1','generation':1,'opened':1";

	world_with_web(RUNNING);
	ask_run();
	store_put(STREAM_INTENT, "ployz.v1.intent.namespace.blog",
		  "{\"namespace\":\"blog\",\"open\":{\"deploy\":\"b1\",\"epoch\":1,\"generation\":"
		  "1}}");
	ask(SUBJECT_AGENT_LOCK, "{%s,'holder':'m1','reserve':{}}", blog);
	is(answer.text, "{}", "a lock lists nothing of another namespace");
	is(engine_state(RUN), "running", "and does not end its command");
	for (size_t i = 0; i < ARRAY_SIZE(refused); i++) {
		ask(refused[i], "{%s,'instance':'" WEB "','service':{'name':'web','image':'x'}}",
		    blog);
		is_answer("INVALID", "a command for another namespace's instance is refused");
	}
	ask(SUBJECT_AGENT_PROBE, "{%s,'instances':['" WEB "']}", blog);
	lacks_part(answer.text, WEB, "a probe does not show it");
	ask(SUBJECT_AGENT_START, "{%s,'instance':'" RUN "','service':{'name':'web','image':'x'}}",
	    command(&d1));
	is_answer("INVALID", "a command cannot be started as an instance");
	ask(SUBJECT_AGENT_START, "{%s,'instance':'A','service':{'name':'web','image':'x'}}",
	    command(&d1));
	is_answer("INVALID", "nor can an invalid id");
	ask_ref(SUBJECT_AGENT_STOP, &d1, RUN);
	is(engine_state(RUN), "running", "a stop does not affect a command");
	ask(SUBJECT_AGENT_LIST, "{}");
	has_part(answer.text, RUN, "a list without a namespace has it");
	engine_die(RUN, 0);
	settle();
	ask_run();
	has_part(answer.text, "\"done\"", "it ends normally");
	world_end();
}

static void command_without_container(void)
{
	world_with_deploy(&d1);
	engine.hold = "/containers/create";
	ask_run();
	answer_held("/containers/create", -EPERM, NULL);
	engine.hold = "json?all";
	pass(SECOND);
	answer_held("json?all", 200, "[]");
	ok(!published("shop", RUN), "a listing shows that an unanswered creation had no effect");
	world_end();
}

static void command_events(void)
{
	static const struct {
		const char *action, *state;
		bool copy; /* the event is about another container with the same labels */
	} rows[] = {
		{ "rename", "starting", false }, { "die", "stopped", false },
		{ "destroy", NULL, false },	 { "die", "starting", true },
		{ "destroy", "starting", true },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		world_with_deploy(&d1);
		ask_run();
		engine_event(rows[i].copy ? engine_make("copy", engine_find(RUN)->labels)
					  : engine_find(RUN),
			     rows[i].action);
		settle();
		is_state(RUN, rows[i].state, rows[i].action);
		world_end();
	}
}

static void cancelled_commands(void)
{
	static const char *const holds[] = { "/volumes/", "/containers/create" };

	for (size_t i = 0; i < ARRAY_SIZE(holds); i++) {
		world_with_deploy(&d1);
		strv_push(&engine.volumes, xstrdup("ployz.shop.data"));
		engine.hold = holds[i];
		for (int again = 0; again <= 1; again++) {
			take_lock(&d1);
			ask(SUBJECT_AGENT_RUN,
			    "{%s,'volumes':{'data':{}},'service':{'name':'web','image':'x','pre_"
			    "deploy':{"
			    "'command':['x']},'mounts':[{'volume':'data','target':'/d'}]}}",
			    command(&d1));
			has_part(answer.text,
				 again ? "\"failed\",\"exit_code\":-1," : "\"running\"",
				 "a command whose lock ends before its start fails");
			ask_unlock(&d1);
			release();
		}
		is_asked("/start", 0, "  and is not started");
		world_end();
	}
}

static void probes_end(void)
{
	static const enum subject_id commands[] = { SUBJECT_AGENT_DRAIN, SUBJECT_AGENT_STOP };

	for (size_t i = 0; i < ARRAY_SIZE(commands); i++) {
		world_with_web(HTTP ",'path':'/'}}");
		engine.hold = "http://10.";
		ask_ref(commands[i], &d1, WEB);
		for (int second = 0; second < 10 && !pending("http://10."); second++)
			pass(SECOND);
		ok(!pending("http://10."), "an instance that is out of service is not probed");
		world_end();
	}
}

static void failed_instances(void)
{
	static const struct {
		int status;
		size_t warnings;
		bool repeated;
	} rows[] = { { 204, 0, false }, { 404, 0, false }, { 500, 1, false }, { -EPERM, 0, true } };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		engine.sick = true;
		engine.hold = "/stop";
		world_with_web(HTTP ",'path':'/'}}");
		answer_held("/stop", rows[i].status, NULL);
		is_logged(WEB, rows[i].warnings,
			  "only a refused stop of a failed instance is logged");
		pass(SECOND);
		is_int(!!pending("/stop"), rows[i].repeated,
		       "  only an unanswered one is repeated");
		world_end();
	}
}

static void lost_before_start(void)
{
	world_with_deploy(&d1);
	engine.hold = "/containers/create";
	ask_start(&d1, "web", 0, RUNNING);
	pass(SECOND);
	agentd_restart();
	is_state(WEB, "pulling", "a restart keeps an instance that has no container yet");
	engine.hold = NULL;
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	is_state(WEB, "ready", "a repeated request starts it");
	is_field("address", "\"10.101.1.2\"", "with its address");
	agentd_kill();
	engine_remove(WEB);
	agentd_begin();
	is_state(WEB, "gone", "a container that was removed while agentd was down is gone");
	is_field("container", NULL, "and its id is dropped");
	world_end();
}

static void rotated_events(void)
{
	engine.podman = true;
	world_with_web(RUNNING);
	pass(SECOND);
	engine.hold = "/containers/json";
	fake_end(awaited("/events"), 0, 200);
	ok(agentd->engine->up && !agentd->engine->breaks,
	   "a complete end of Podman's event stream is no outage");
	ok(pending("/events") && pending("/containers/json"),
	   "the stream is opened again, and the containers are listed");
	fake_end(awaited("/events"), 0, 200);
	ok(!agentd->engine->up, "a stream that ends again at once is an outage");
	world_end();

	engine.podman = true;
	world_with_web(RUNNING);
	pass(SECOND);
	fake_end(awaited("/events"), -EPIPE, 200);
	ok(agentd->engine->breaks, "and so is one that breaks off");
	world_end();
}

static void rotate_events(void)
{
	fake_end(awaited("/events"), 0, 200);
	settle();
}

static void exits_around_rotation(void)
{
	_cleanup_free_ char *inspection = NULL;
	uint64_t exit_usec = 0;
	json_t *running = NULL;

	engine.podman = true;
	world_with_web("'once':true");
	engine_die(WEB, 0);
	pass(SECOND / 2);
	rotate_events();
	pass(3 * SECOND);
	ok(facts_get(agentd->facts, WEB)->finished,
	   "a service that runs once finishes although the events rotate after its exit");
	world_end();

	engine.podman = true;
	world_with_web(RUNNING);
	ask_unlock(&d1);
	inspection = xasprintf("%s/json", engine_find(WEB)->id);
	running = inspect(engine_find(WEB));
	engine.hold = inspection;
	control_inspect(control_get(agentd, WEB));
	settle();
	engine.quiet = true;
	engine_die(WEB, 1);
	engine.quiet = false;
	rotate_events();
	engine.hold = NULL;
	respond(awaited(inspection), 200, running);
	pass(30 * SECOND);
	is(engine_state(WEB), "running",
	   "an exit that the rotation hides is found behind a pending inspection");
	world_end();

	engine.podman = true;
	world_with_web(RUNNING);
	ask_unlock(&d1);
	exit_usec = time_now_usec();
	send_event("die", "1", exit_usec);
	send_event("die", "1", exit_usec + 1);
	rotate_events();
	send_event("die", "1", exit_usec);
	send_event("die", "1", exit_usec + 1);
	is_int(facts_get(agentd->facts, WEB)->recent_exits, 2,
	       "exits that the new stream repeats are counted once");
	world_end();
}

int main(void)
{
	events();
	pending_inspections();
	changed_container();
	image_commands();
	unusual_answers();
	rotated_events();
	exits_around_rotation();
	orders_of_commands();
	restart_policies();
	taken_names();
	failure_output();
	http_probes();
	probers();
	exec_probes();
	failed_commands();
	command_limits();
	other_namespaces();
	command_without_container();
	command_events();
	cancelled_commands();
	probes_end();
	failed_instances();
	lost_before_start();
	return surroundings_done();
}
