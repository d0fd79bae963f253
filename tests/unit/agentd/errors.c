/* What agentd answers, publishes and reports when a request is invalid, the engine refuses a step,
 * or its health checks find a problem. */
#include "tests/lib/surroundings.h"

#include <arpa/inet.h>

#define RUN "shop.web.-1.d1"
#define DIGEST "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define MEMBER "ployz.v1.intent.member." MACHINE
#define PUBLISH "'ports':{'http':{'port':80}},'publish':[{'port':'http','host_port':8080}]"

static struct deploy_of d1;

static void ask_run(const char *more)
{
	ask(SUBJECT_AGENT_RUN,
	    "{%s,'service':{'name':'web','image':'x','pre_deploy':{'command':['x'],'timeout':'10s'}"
	    "%s}}",
	    command(&d1), more);
}

static void world_with_web(const char *more)
{
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, more);
	pass(3 * SECOND);
}

static void invalid_requests(void)
{
	static const struct {
		enum subject_id subject;
		const char *fields, *message;
	} rows[] = {
		{ SUBJECT_AGENT_START, "'instance':'shop.web.0.d1','service':{'image':'x'}",
		  "the service has no valid name" },
		{ SUBJECT_AGENT_START,
		  "'instance':'shop.web.1.d1','slot':0,'service':{'name':'web','image':'x'}",
		  "must have the id shop.web.0.d1" },
		{ SUBJECT_AGENT_RUN, "'service':{'name':'web','image':'x'}",
		  "the service has no such command" },
		{ SUBJECT_IMAGE_COPY, "'image':'x','digest':'sha256:1','from':'m2'",
		  "'sha256:1' is not an image id" },
		{ SUBJECT_IMAGE_OFFER, "'digest':'sha256:1'", "cannot export image 'sha256:1'" },
	};

	world_with_deploy(&d1);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		ask(rows[i].subject, "{%s,%s}", command(&d1), rows[i].fields);
		is_answer("INVALID", rows[i].fields);
		has_part(answer.failure.message, rows[i].message, "  with the reason");
	}
	engine.away = true;
	pass(SECOND);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		ask(rows[i].subject, "{%s,%s}", command(&d1), rows[i].fields);
		is_answer("ENGINE", "an unreachable engine is reported first");
	}
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'x'}", command(&d1));
	is_answer("ENGINE", "also for prepare");
	world_end();
}

static void invalid_configuration(void)
{
	static char *bad_port[] = { (char *)"80/sctp", NULL };
	static const struct {
		const char *engine, *isolation, *bridge;
		char **ports;
		const char *message;
	} rows[] = {
		{ "tcp://x", "off", "ployz0", NULL, "cannot use container engine tcp://x" },
		{ "unix:///x", "ajar", "ployz0", NULL, "cannot use isolation 'ajar'" },
		{ "unix:///x", "open", "0x", NULL, "'0x' is not a valid table name" },
		{ "unix:///x", "closed", "ployz0", bad_port, "cannot use machine-port '80/sctp'" },
	};

	world_begin();
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(agentd_freep) struct agentd *other = NULL;
		struct agentd_config config = config_;

		config.engine = (char *)rows[i].engine;
		config.isolation = (char *)rows[i].isolation;
		config.bridge = (char *)rows[i].bridge;
		config.machine_port = rows[i].ports;
		ok(agentd_new(&daemon_, &config, &other) < 0 && !other, "agentd does not start");
		has_part(log_lines, rows[i].message, rows[i].message);
	}
	world_end();
}

static void refused_steps(void)
{
	static const struct {
		const char *refuse, *block;
		bool directory;
		const char *instance, *run; /* reasons; NULL: not affected */
	} rows[] = {
		{ "/containers/create", NULL, false, "the engine cannot create the container: no",
		  "the engine cannot create the container: no" },
		{ "/start", NULL, false, "the engine cannot start the container: no",
		  "the engine cannot start the container: no" },
		{ NULL, "containers.json", true,
		  "cannot record the container's name: Is a directory",
		  "cannot record the container's name: Is a directory" },
		{ NULL, "files", false, "/files/" WEB ": Not a directory",
		  "/files/" RUN ": Not a directory" },
		{ NULL, "orders", false, "cannot save the start request", NULL },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		world_with_deploy(&d1);
		engine.refuse = rows[i].refuse;
		if (rows[i].block)
			state_replace(rows[i].block, rows[i].directory ? NULL : "");
		ask_start(&d1, "web", 0, RUNNING);
		pass(SECOND);
		is_state(WEB, "failed", rows[i].instance);
		has_reason(rows[i].instance, "  with the reason");
		if (rows[i].run) {
			ask_run("");
			pass(SECOND);
			ask_run("");
			has_part(answer.text, rows[i].run, "  a pre_deploy command fails too");
			has_part(answer.text, "\"exit_code\":-1,", "  without an exit code");
			is(engine_state(RUN), "none", "  and leaves no container");
			ok(!published("shop", RUN), "  and no fact");
		}
		world_end();
	}
}

static void refused_ends(void)
{
	world_with_web(RUNNING);
	engine.refuse = "/stop";
	ask_ref(SUBJECT_AGENT_STOP, &d1, WEB);
	is_state(WEB, "draining", "an instance whose stop is refused is not reported as stopped");
	has_part(log_lines, "cannot stop " WEB ": no", "the refusal is logged");
	engine.refuse = "DELETE";
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, WEB);
	is_state(WEB, "draining", "nor as gone if its removal is refused");
	has_part(log_lines, "cannot remove " WEB ": no", "that is logged too");
	engine.refuse = NULL;
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, WEB);
	is_state(WEB, "gone", "the next request removes it");
	ask_run("");
	engine.refuse = "/stop";
	pass(10 * SECOND);
	has_part(log_lines, "cannot complete engine request POST /containers/",
		 "a refused stop of a command is logged");
	engine.refuse = "DELETE";
	engine_die(RUN, 0);
	settle();
	has_part(log_lines, "cannot remove the pre_deploy container " RUN,
		 "so is a refused removal");
	is_state(RUN, "stopped", "the command stays in the facts");
	world_end();

	world_with_deploy(&d1);
	ask_run("");
	engine.refuse = "/json";
	engine_die(RUN, 0);
	settle();
	ask_run("");
	has_part(answer.text, "cannot read the command's exit code: no",
		 "a command without an exit code has failed");
	world_end();

	world_with_deploy(&d1);
	engine_make(RUN, NULL);
	ask_run("");
	ask_run("");
	has_part(answer.text, "did not create is already named " RUN,
		 "a foreign container has a command's name");
	has_part(answer.text, "\"exit_code\":-1,", "the command has no exit code");
	is(engine_state(RUN), "created", "it is left alone");
	world_end();

	world_with_deploy(&d1);
	engine.sick = true;
	engine.refuse = "/stop";
	ask_start(&d1, "web", 0,
		  PUBLISH
		  ",'ready':{'http':{'port':'http','path':'/'},'interval':'1s','retries':1}");
	pass(5 * SECOND);
	has_reason("not ready after 1 probes: GET /: status 503", "a failed instance");
	has_part(log_lines, "cannot stop failed instance " WEB, "whose stop is refused is logged");
	world_end();
}

static void removed_from_outside(void)
{
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(SECOND);
	engine_die(WEB, 3);
	settle();
	has_cause(INSTANCE_EXITED, "an exit is published as the cause");
	engine_remove(WEB);
	settle();
	has_reason(REASON_REMOVED ": its process ended with exit code 3",
		   "a failed instance that is removed keeps both reasons");
	world_end();

	world_with_web(RUNNING);
	engine.quiet = true;
	engine_remove(WEB);
	ask(SUBJECT_AGENT_PROBE, "{%s,'instances':['" WEB "']}", command(&d1));
	pass(SECOND);
	has_reason(REASON_MISSING, "an inspection finds a removal whose event was lost");
	world_end();
}

static void image_steps(void)
{
	static const struct {
		const char *fields, *refuse;
		bool no_image;
		const char *result;
	} rows[] = {
		{ "", "/images/x/json", false, "cannot inspect image x: no" },
		{ ",'digest':'sha256:2'", "/images/sha", false,
		  "cannot inspect image sha256:2: no" },
		{ ",'digest':'sha256:2'", "/tag", false, "cannot tag image sha256:2 as x: no" },
		{ "", "/images/create", true, "cannot fetch image x: no" },
		{ ",'pull':'always'", "/images/x/json", true, "cannot fetch image x: no" },
		{ ",'digest':'sha256:2'", NULL, true,
		  "cannot use image x: its id is now sha256:1, not sha256:2" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		world_with_deploy(&d1);
		engine.refuse = rows[i].refuse;
		engine.no_image = rows[i].no_image;
		ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'x'%s}", command(&d1), rows[i].fields);
		has_part(progress_take(), rows[i].result, rows[i].result);
		has_part(log_lines, rows[i].result, "  is logged");
		ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'x'%s}", command(&d1), rows[i].fields);
		has_part(answer.text, "\"failed\"", "  and fails the request");
		world_end();
	}
	world_begin();
	for (int i = 0; i < 4; i++) {
		ask(SUBJECT_IMAGE_COPY, "{'image':'x','digest':'" DIGEST "','from':'m2'}");
		has_part(answer.text, i % 2 ? "\"ready\"" : "\"pulling\"",
			 "the result of a copy is reported once");
	}
	is(progress_take(), "", "a copy without a deploy sends no progress");
	engine.refuse = "/get";
	for (int i = 0; i < 4; i++) {
		ask(SUBJECT_IMAGE_OFFER, "{'digest':'" DIGEST "'}");
		has_part(answer.text, i % 2 ? "with HTTP status 500" : "\"exporting\"",
			 "so is a failed export");
	}
	has_part(log_lines, "cannot export image " DIGEST, "which is logged");
	engine.refuse = NULL;
	engine.hold = "/get";
	ask(SUBJECT_IMAGE_OFFER, "{'digest':'" DIGEST "'}");
	pass(COPY_KEEP_USEC);
	ok(pending("/get"), "an export is kept for a minute");
	pass(5 * SECOND);
	ok(!pending("/get"), "and then removed");
	world_end();
}

static void network_steps(void)
{
	static const char wrong[] =
		"{'IPAM':{'Config':[{'Subnet':'10.9.9.0/24'}]},'Labels':{'ployz.machine':'m1'}}";
	static const struct {
		const char *network, *refuse, *problem;
	} rows[] = {
		{ NULL, "/networks/ployz", "the engine cannot inspect network ployz: no" },
		{ wrong, "/networks/create",
		  "the engine cannot create the network ployz (10.101.1.0/24, bridge ployz0): no" },
		{ wrong, "DELETE", "instead of ployz0: no; retrying in 30 s" },
		{ wrong, "%22network", "instead of ployz0: no; retrying in 30 s" },
	};
	struct sockaddr_in address = { .sin_family = AF_INET,
				       .sin_addr.s_addr = inet_addr("10.101.1.1") };
	struct ifaddrs other = { .ifa_name = (char *)"old0",
				 .ifa_addr = (struct sockaddr *)&address };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		engine.network = rows[i].network;
		engine.refuse = rows[i].refuse;
		world_with_deploy(&d1);
		has_part(problems_after(0), rows[i].problem, rows[i].refuse);
		has_part(log_lines, rows[i].problem, "  is logged");
		ask_start(&d1, "web", 0, RUNNING);
		is_answer("NOT_READY", "  and prevents starts");
		world_end();
	}
	interface_addresses = &other;
	engine.no_network = true;
	world_begin();
	has_part(problems_after(0), "link old0 has address 10.101.1.1",
		 "another interface has the bridge's address");
	is_asked("/networks/create", 0, "so the network is not created");
	other.ifa_name = (char *)"ployz0";
	agentd_restart();
	is_asked("/networks/create", 1, "the bridge itself may have the address");
	interface_addresses = NULL;
	store_put(STREAM_INTENT, MEMBER,
		  "{\"id\":\"m1\",\"subnet\":\"10.101.0.0/16\",\"life_cycle\":\"active\"}");
	agentd_restart();
	has_part(log_lines, "10.101.0.0/16", "a subnet that is not a /24 is logged");
	store_put(STREAM_INTENT, MEMBER, "{\"id\":7}");
	agentd_restart();
	has_part(log_lines, "keeping the current subnet", "so is an invalid member record");
	world_end();
}

static void engine_problems(void)
{
	_cleanup_free_ char *socket_file = NULL;

	world_with_web(RUNNING);
	has_part(problems_after(0),
		 "No such file or directory; run `systemctl restart docker.socket docker`",
		 "the engine's socket is gone");
	state_replace("socket", "");
	socket_file = agentd->engine->socket;
	agentd->engine->socket = xasprintf("%s/socket", state_directory);
	is(problems_after(5), "[]", "a healthy machine has no problems");
	engine.hold = "engine";
	is(problems_after(WATCH_UNANSWERED_POLLS), "[]", "a slow ping is tolerated");
	has_part(problems_after(1), "does not answer: it is suspended or overloaded",
		 "a missing one is not");
	engine.hold = NULL;
	settle();
	is(problems_after(0), "[]", "the answer ends the problem");
	engine_event(engine_find(WEB), "pause");
	has_part(problems_after(0), "run `docker unpause " WEB "`", "a paused container");
	engine_event(engine_find(WEB), "unpause");
	is(problems_after(0), "[]", "is no problem once it runs again");
	has_part(status_now(), "\"version\":\"1.0\"", "the status has the engine's version");
	has_part(status_now(), "\"subnet\":\"10.101.1.0/24\"", "and the subnet");
	engine.hold = "/version";
	agentd_restart();
	has_part(problems_after(0), "it has not answered yet", "an engine before its first answer");
	respond(pending("/version"), 200,
		json_pack("{s:s, s:s}", "Version", "19.03", "ApiVersion", "1.40"));
	has_part(problems_after(0), "its version is not supported: its API version is 1.40",
		 "an engine whose API is too old");
	engine.hold = NULL;
	engine.refuse = "/info";
	pass(SECOND);
	has_part(status_now(), "\"reachable\":false", "an engine that refuses /info is not usable");
	engine.refuse = "/containers/json";
	pass(SECOND);
	has_part(status_now(), "\"adopted\":false", "nor is one that does not list its containers");
	engine.refuse = NULL;
	pass(SECOND);
	has_part(status_now(), "\"adopted\":true", "agentd retries");
	world_end();
}

static void event_stream(void)
{
	_cleanup_free_ char *since = xasprintf("/events?since=%llu&", FAKE_REAL_USEC / SECOND - 1);

	world_begin();
	ok(pending(since), "the event stream begins one second before the connection");
	world_end();
}

static void podman_limits(void)
{
	static const struct {
		const char *controller;
		bool limits_pids;
	} rows[] = { { "pids", true }, { "cpu", false } };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		engine.podman = true;
		engine.hold = "/info";
		world_begin();
		respond(pending("/info"), 200, json_of("{'PidsLimit':true}"));
		respond(pending(PODMAN_API "/libpod/info"), 200,
			json_pack("{s:{s:[s]}}", "host", "cgroupControllers", rows[i].controller));
		ok(agentd->engine->up && agentd->engine->limits_pids == rows[i].limits_pids,
		   "Podman limits processes only with their controller: %s", rows[i].controller);
		world_end();
	}
}

static void podman_new_volume(void)
{
	static const char refusal[] = "name ployz.shop.data is in use: volume already exists";
	static const struct {
		const char *refuse, *container, *name;
	} rows[] = {
		{ NULL, "running", "a creation is repeated if another one has created its volume" },
		{ "/containers/create", "none", "but not without end" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		engine.podman = true;
		world_with_deploy(&d1);
		engine.hold = "/containers/create";
		ask(SUBJECT_AGENT_START,
		    "{%s,'instance':'" WEB "','slot':0,'service':{'name':'web','image':'x',"
		    "'mounts':[{'volume':'data','target':'/d'}]},"
		    "'volumes':{'data':{'mode':'colocated'}},'new_volumes':['data']}",
		    command(&d1));
		respond_message(pending("/containers/create"), 500, refusal);
		engine.hold = NULL;
		engine.refuse = rows[i].refuse;
		engine.refusal = refusal;
		pass(SECOND);
		is(engine_state(WEB), rows[i].container, rows[i].name);
		if (rows[i].refuse)
			has_reason(refusal, "  and the refusal is reported");
		world_end();
	}
}

static void image_event(void)
{
	fake_piece(pending("%22image"), 200, "{}\n", 3);
}

static void image_problems(void)
{
	static const char missing[] = "image x missing from the container engine";

	world_with_deploy(&d1);
	problems_after(1);
	ok(!pending("%22image"), "image events are not followed without instances");
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	engine.no_image = true;
	lacks_part(problems_after(2), missing, "an image that never had its name is no problem");
	engine.no_image = false;
	image_event();
	lacks_part(problems_after(2), missing, "nor is one that exists");
	engine.no_image = true;
	lacks_part(problems_after(1), missing, "images are inspected only after an event");
	image_event();
	engine.refuse = "/images/x";
	lacks_part(problems_after(1), missing, "a failed inspection proves nothing");
	engine.refuse = NULL;
	has_part(problems_after(1), missing, "it is repeated, and finds the image removed");
	agentd_restart();
	has_part(problems_after(1), missing, "a restarted agentd remembers the image");
	engine.no_image = false;
	fake_end(pending("%22image"), 0, 200);
	lacks_part(problems_after(1), missing,
		   "images are inspected after the event stream has ended");
	engine.no_image = true;
	image_event();
	engine_remove(WEB);
	has_part(problems_after(2), missing, "a lost container still needs its image");
	agentd_restart();
	has_part(problems_after(2), missing, "the stored fact records that the container was lost");
	lacks_part(log_lines, "seen-images", "no error is logged");
	world_end();

	world_with_web(RUNNING);
	problems_after(1);
	engine.no_image = true;
	image_event();
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, WEB);
	lacks_part(problems_after(2), missing, "a removed instance does not");
	world_end();
}

static void long_requests(void)
{
	world_with_deploy(&d1);
	fake_url_max = strlen("http://engine/v1.41/containers/json?all=1");
	ask(SUBJECT_AGENT_LIST, "{'images':['a-very-long-name','another-long-name']}");
	has_part(answer.text, "\"engine\":true",
		 "requests that cannot be sent are answered, and the engine stays reachable");
	is_int((long long)count(log_lines, "the request path is too long"), 2, "each is logged");
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'a-very-long-name','pull':'always'}", command(&d1));
	has_part(progress_take(), "the request to the engine is too long", "so is a streamed one");
	world_end();
}

static void unreadable_facts(void)
{
	static const struct {
		enum failure_code code;
		const char *line;
	} rows[] = {
		{ FAILURE_NOT_FOUND, "PLOYZ_FACTS does not exist; waiting" },
		{ FAILURE_NO_QUORUM, "cannot read this machine's facts from PLOYZ_FACTS: why" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const struct failure failure = { .code = rows[i].code, .message = (char *)"why" };
		const struct stream_follow *follow;

		world_begin();
		agentd_kill();
		store_put(STREAM_FACTS, "ployz.v1.facts." MACHINE ".shop", "{\"instances\":7}");
		ok(agentd_new(&daemon_, &config_, &agentd) == 0 && agentd_start(agentd) == 0,
		   "agentd starts");
		for (follow = store.follows; !streq(follow->stream, STREAM_FACTS);)
			follow = follow->next;
		follow->ops->lost(&failure, follow->userdata);
		follow->ops->lost(&failure, follow->userdata);
		is_int((long long)count(log_lines, rows[i].line), 1, rows[i].line);
		has_part(problems_after(0), "facts have not been read yet", "  is a problem");
		pass(SECOND);
		lacks_part(problems_after(0), "facts", "  until they are read");
		has_part(log_lines, "the next change will overwrite the entry",
			 "  an invalid entry is logged");
		world_end();
	}
}

static void failed_probes(void)
{
	static const struct {
		const char *probe, *hold, *refuse, *reason;
	} rows[] = {
		{ "'http':{'port':'http','path':'/slow'}", "/slow", NULL, "no answer within 1" },
		{ "'exec':['x']", NULL, "/exec/e1/start", "the engine could not run the command" },
		{ "'exec':['x']", NULL, "/exec/e1/json", "probes: no\"" },
		{ "'exec':['x']", NULL, WEB "/exec", "probes: no\"" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *more = xasprintf(
			PUBLISH ",'ready':{%s,'interval':'1s','timeout':'1s','retries':2}",
			rows[i].probe);

		engine.hold = rows[i].hold;
		engine.refuse = rows[i].refuse;
		world_with_web(more);
		pass(5 * SECOND);
		has_reason(rows[i].reason, rows[i].reason);
		world_end();
	}
	world_with_web("'ready':{'exec':['x'],'interval':'1s'}");
	engine.away = true;
	pass(20 * SECOND);
	is_state(WEB, "ready", "a command is not run while the engine is unreachable");
	engine.away = false;
	engine.exec_code = 1;
	pass(10 * SECOND);
	is_state(WEB, "unready", "but again afterwards");
	world_end();
}

/* The previous agentd process exited while the engine created a command's container. */
static void command_after_restart(void)
{
	for (int started = 0; started <= 1; started++) {
		struct late late;

		world_with_deploy(&d1);
		engine.hold = "/containers/create";
		ask_run("");
		late = engine_held_creation();
		agentd_restart();
		engine.hold = NULL;
		engine_late(&late);
		if (started)
			container_start(engine_find(RUN));
		ask_run("");
		is(engine_state(RUN), "running", "a repeated request adopts the container");
		is_asked("/start", !started, "  which is started once");
		engine_die(RUN, 0);
		settle();
		ask_run("");
		has_part(answer.text, "\"done\"", "  and its result is reported");
		world_end();
	}
}

static void full_network(void)
{
	struct agent_run order = { .command.ns = (char *)"shop",
				   .service = &(struct service){ 0 } };

	world_with_deploy(&d1);
	for (int host = 2; host <= 254; host++) {
		_cleanup_free_ char *address = xasprintf("10.101.1.%d", host);

		map_put(&agentd->network.commands, address, &order);
	}
	ask_start(&d1, "web", 0, RUNNING);
	pass(SECOND);
	has_reason(network_full, "an instance fails without a free address");
	ask_run("");
	ask_run("");
	has_part(answer.text, network_full, "so does a pre_deploy command");
	has_part(answer.text, "\"exit_code\":-1,", "without an exit code");
	is_asked("/containers/create", 0, "no container is created");
	world_end();
}

static void abandoned_pull(void)
{
	struct deploy_of d2 = { "d2", 6, 0 };

	world_with_deploy(&d1);
	engine.hold = "/images/create";
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'x','pull':'always'}", command(&d1));
	images_forget(agentd->images, "blog");
	ok(pending("/images/create"), "another namespace does not affect a pull");
	open_deploy(&d2, NULL, "");
	take_lock(&d2);
	ok(!pending("/images/create"), "the namespace's next deploy cancels it");
	world_end();
}

static void reserve(const struct deploy_of *deploy, const char *ns, const char *what)
{
	ask(SUBJECT_AGENT_LOCK,
	    "{'namespace':'%s','epoch':%d,'deploy':'%s','generation':1,'opened':%llu,'holder':'m1',"
	    "'reserve':{%s}}",
	    ns, deploy->epoch, deploy->id, (unsigned long long)deploy->opened, what);
}

static void locks(void)
{
	static const char port[] = "'host_ports':[{'port':8080}]";
	struct deploy_of d2 = { "d2", 6, 0 }, blog = { "b1", 1, 0 };

	world_with_deploy(&d1);
	blog.opened = store_put(
		STREAM_INTENT, "ployz.v1.intent.namespace.blog",
		"{\"namespace\":\"blog\",\"writer\":\"b1\",\"epoch\":1,\"generation\":1}");
	reserve(&d1, "shop", port);
	reserve(&blog, "blog", port);
	has_part(answer.failure.message, "host port 8080: a deploy of namespace shop uses it",
		 "a lock reserves a host port");
	open_deploy(&d2, NULL, "");
	ask(SUBJECT_AGENT_FENCE, "{%s}", command(&d2));
	has_part(status_now(), "\"held\":false", "a newer epoch releases the lock");
	reserve(&blog, "blog", port);
	is_answer("ok", "and its reservation");
	reserve(&blog, "blog", "");
	take_lock(&d2);
	ask_start(&d2, "web", 0, RUNNING "," PUBLISH);
	pass(3 * SECOND);
	ask_unlock(&d2);
	reserve(&blog, "blog", port);
	has_part(answer.failure.message, "service web of namespace shop uses it",
		 "a running instance keeps its published port");
	reserve(&blog, "blog", "'host_ports':[{'port':8080,'protocol':'udp'}]");
	is_answer("ok", "the same number is free for UDP");
	pass(LOCK_TERM_USEC);
	is_int((long long)count(log_lines, "a deploy's lock has expired"), 1,
	       "an expired lock is logged");
	store_put(STREAM_INTENT, "ployz.v1.intent.namespace.shop", "{\"epoch\":\"x\"}");
	take_lock(&d2);
	has_part(answer.failure.message, "cannot decode entry",
		 "a command is refused if the head is invalid");
	world_end();
}

int main(void)
{
	invalid_requests();
	invalid_configuration();
	refused_steps();
	refused_ends();
	removed_from_outside();
	image_steps();
	network_steps();
	engine_problems();
	event_stream();
	podman_limits();
	podman_new_volume();
	image_problems();
	long_requests();
	unreadable_facts();
	failed_probes();
	command_after_restart();
	full_network();
	abandoned_pull();
	locks();
	return surroundings_done();
}
