/* Tests what agentd requests from the engine and reports about the machine: the engine's
 * description, lists, pulls, the network, progress, locks, facts and output. */
#include "tests/lib/surroundings.h"

#include <sys/statvfs.h>

static struct deploy_of d1;
static uint64_t free_blocks = 500;

int statvfs(const char *path, struct statvfs *ret)
{
	*ret = (struct statvfs){ .f_frsize = 1 << 30,
				 .f_blocks = 1000,
				 .f_bfree = free_blocks,
				 .f_bavail = free_blocks };
	return streq(path, "/data") ? 0 : -1;
}

static void engine_description(void)
{
	_cleanup_free_ char *body = NULL;

	engine.hold = "/info";
	engine.podman = true;
	world_begin();
	answer_held("/info", 200,
		    "{'DockerRootDir':'/"
		    "data','MemTotal':1073741824,'MemoryLimit':true,'PidsLimit':true}");
	is_logged("podman 1.0", 1, "the engine's version is logged");
	has_part(status_text, "podman 1.0", "and is in the status");
	ask(SUBJECT_AGENT_LIST, "{'images':['','x']}");
	has_part(answer.text, "\"disk\":1073741824000,\"disk_free\":536870912000",
		 "a list has the size of the engine's disk");
	is_int((long long)count(answer.text, "\"image\":"), 1, "and omits an empty image name");
	lacks_part(problems_after(0), "/data", "a half-empty disk is no problem");
	free_blocks = 0;
	has_part(problems_after(0), "/data", "a full one is");
	has_part(problems_after(0), "ployz-podman", "Podman has its own units");
	d1 = (struct deploy_of){ "d1", 5, 0 };
	open_deploy(&d1, NULL, "");
	take_lock(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	body = json_text(engine_find(WEB)->body);
	has_part(body, "\"Memory\":536870912,\"PidsLimit\":4096",
		 "supported limits are set by default");
	pass(SECOND);
	has_part(status_text, "1 instance", "the status counts the instances");
	engine_event(engine_find(WEB), "pause");
	has_part(problems_after(0), "podman unpause", "and Podman has its own command");
	world_end();

	engine.hold = "/info";
	engine.podman = true;
	world_begin();
	answer_held("/info", 200, "{'PidsLimit':true}");
	answer_held("/libpod/info", 500, "{'message':'refusal'}");
	ask(SUBJECT_AGENT_LIST, "{}");
	has_part(answer.text, "\"engine_error\":\"refusal\"", "Podman needs its native API");
	lacks_part(answer.text, "\"disk\":1", "an unknown disk has no size");
	world_end();

	engine.hold = "/version";
	world_begin();
	lacks_part(status_now(), "\"version\"",
		   "the status has no version before the first answer");
	answer_held("/version", 200, "{}");
	ok(!agentd->engine->up && !pending("/version"), "an answer without a version is an error");
	pass(ENGINE_RETRY_USEC);
	answer_held("/version", 200, "{'Version':'2'}");
	ok(agentd->engine->up && !agentd->engine->podman, "one without components is Docker's");
	world_end();
}

static void event_lines(void)
{
	static char filler[1024 * 1024];
	_cleanup_free_ char *line = NULL;
	struct http_request *events;

	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	events = awaited("/events");
	line = xasprintf("junk\n{\"Action\":\"pause\",\"Actor\":{\"ID\":\"%s\",\"Attributes\":{"
			 "\"ployz.instance\":\"" WEB "\"}}}\n",
			 engine_find(WEB)->id);
	fake_piece(events, 200, line, 20);
	fake_piece(events, 200, line + 20, strlen(line) - 20);
	ok(control_get(agentd, WEB)->paused,
	   "an event may arrive in pieces, after an invalid line");
	memset(filler, ' ', sizeof(filler));
	fake_piece(events, 200, filler, sizeof(filler));
	ok(!events->over, "a line may have 1 MiB");
	fake_piece(events, 200, filler, 1);
	ok(events->over, "but no more");
	pass(SECOND);
	engine_event(engine_find(WEB), "unpause");
	ok(!control_get(agentd, WEB)->paused && !awaited("/events")->over,
	   "the next stream starts with an empty line");
	fake_end(awaited("/events"), 0, 200);
	has_part(agentd->engine->error, "event", "the end of the stream is an outage");
	world_end();
}

static void pings(void)
{
	engine.hold = "_ping";
	world_begin();
	problems_after(1);
	answer_held("_ping", -EPERM, NULL);
	is_int(agentd->engine->unanswered_polls, 1, "a failed ping counts");
	engine_ping(agentd->engine);
	engine_ping(agentd->engine);
	is_int(agentd->engine->unanswered_polls, 2, "so does a pending one");
	answer_held("_ping", 200, NULL);
	is_int(agentd->engine->unanswered_polls, 0, "an answer resets the count");
	engine.hold = "engine";
	problems_after(2);
	engine.hold = "_ping";
	ask(SUBJECT_AGENT_LIST, "{}");
	is_int(agentd->engine->unanswered_polls, 0, "so does the answer to any request");
	world_end();
}

static void on_unexpected(_unused_ const struct engine_answer *unexpected, _unused_ void *userdata)
{
	ok(false, "a cancelled request has no answer");
}

static void cancelled_requests(void)
{
	struct engine_request *request;

	world_begin();
	fake_url_max = 1;
	engine_ask(agentd->engine, "POST", "/libpod/networks/create", NULL, SECOND, on_unexpected,
		   NULL, &request);
	is_int((long long)agentd->engine->creating, 1,
	       "the creation of a Podman network is counted");
	engine_cancel(request);
	settle();
	is_int((long long)agentd->engine->creating, 0, "until it is cancelled");
	world_end();
}

/* --- pulls */

static void begin_pull(const char *fields)
{
	engine.no_image = true;
	engine.hold = "/images/create";
	world_with_deploy(&d1);
	ask(SUBJECT_AGENT_PREPARE, "{%s,%s}", command(&d1), fields);
	engine.no_image = false;
}

static void pull_output(const char *text)
{
	fake_piece(awaited("/images/create"), 200, text, strlen(text));
}

static void pull_ends(void)
{
	static const struct {
		const char *name, *output;
		int status;
		const char *result;
	} rows[] = {
		{ "a pull succeeds", "{}\n", 200, "\"ready\"" },
		{ "an error in an incomplete line", "{\"error\":\"refusal\"}", 200, "x: refusal" },
		{ "a broken connection", NULL, -EPERM, "x: it broke off" },
		{ "an error without a message", NULL, 300, "\"failed\"" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		begin_pull("'image':'x'");
		has_part(progress_take(), "\"slot\":-1,",
			 "the start of a pull is reported without a slot");
		if (rows[i].output)
			pull_output(rows[i].output);
		answer_held("/images/create", rows[i].status, NULL);
		has_part(progress_take(), rows[i].result, rows[i].name);
		world_end();
	}
}

#define LAYER(id, done, total) \
	"{\"id\":\"" id "\",\"progressDetail\":{\"current\":" #done ",\"total\":" #total "}}\n"

static void pull_progress(void)
{
	static char filler[64 * 1024 + 1];

	begin_pull("'image':'x'");
	progress_take();
	pass(PULL_EVENT_USEC - 1);
	pull_output(LAYER("a", 1, 10) LAYER("b", 0, 1) LAYER("c", -1, 100)
			    LAYER("a", 0, 0) "{\"id");
	is(progress_take(), "", "the progress of a pull is limited in rate");
	pass(1);
	pull_output("\":\"d\",\"progressDetail\":{\"current\":2,\"total\":20}}\n");
	has_part(progress_take(), "\"done_bytes\":3,\"total_bytes\":31",
		 "it adds the valid counts");
	pass(PULL_EVENT_USEC);
	pull_output(LAYER("a", 5, 10));
	has_part(progress_take(), "\"done_bytes\":7,\"total_bytes\":31", "with each layer once");
	memset(filler, ' ', sizeof(filler) - 1);
	pull_output(filler);
	ok(!awaited("/images/create")->over, "a line may have 64 KiB");
	pull_output(" ");
	ok(awaited("/images/create")->over, "but no more");
	world_end();
}

static void tags(void)
{
	static const struct {
		const char *fields;
		const char *state;
		size_t tags;
	} rows[] = {
		{ "'image':'x','reference':'x@sha256:2'", "\"ready\"", 1 },
		{ "'image':'x','reference':'y@sha256:2'", "\"failed\"", 0 },
		{ "'image':'x@sha256:2','reference':'x@sha256:2'", "\"ready\"", 0 },
		{ "'image':'sha256:1','digest':'sha256:1','reference':'y@sha256:2'", "\"ready\"",
		  0 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		begin_pull(rows[i].fields);
		answer_held("/images/create", 200, NULL);
		has_part(progress_take(), rows[i].state, rows[i].fields);
		is_asked("/tag", rows[i].tags, "  only a name is tagged");
		world_end();
	}
	world_with_deploy(&d1);
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'x','pull':'always','digest':'sha256:1'}",
	    command(&d1));
	is_asked("/images/create", 0, "an image with the required id is not pulled");
	world_end();
}

/* --- the network */

#define WRONG "{'IPAM':{'Config':[{'Subnet':'10.9.9.0/24'}]},'Labels':{'ployz.machine':'m1'}}"

static void network_outages(void)
{
	static const char *const steps[] = { "/networks/ployz", "%22network", "DELETE",
					     "/networks/create" };

	for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
		engine.network = WRONG;
		engine.hold = steps[i];
		world_begin();
		answer_held(streq(steps[i], "DELETE") ? "/networks/ployz" : steps[i], -EPERM, NULL);
		is_logged("it broke off", 1,
			  "an outage is logged for the engine, not for the network");
		engine.hold = NULL;
		pass(SECOND);
		ok(agentd->network.ready, "  the network is replaced after the outage of %s",
		   steps[i]);
		is_logged("10.9.9.0/24", 1, "  which is logged with the difference");
		is_logged("10.101.1.0/24", 2, "  and the new network");
		world_end();
	}
}

static void network_bodies(void)
{
	static const char *const bodies[] = {
		"{'Name':'ployz','Driver':'bridge','CheckDuplicate':true,'IPAM':{'Driver':'default'"
		","
		"'Config':[{'Subnet':'10.101.1.0/24','Gateway':'10.101.1.1'}]},'Options':{"
		"'com.docker.network.bridge.name':'ployz0',"
		"'com.docker.network.bridge.enable_ip_masquerade':'true'},'Labels':{'ployz.machine'"
		":'m1'}}",
		"{'name':'ployz','driver':'bridge','network_interface':'ployz0','dns_enabled':"
		"false,"
		"'subnets':[{'subnet':'10.101.1.0/24','gateway':'10.101.1.1'}],'options':{},"
		"'labels':{'ployz.machine':'m1'}}",
	};

	for (size_t podman = 0; podman < ARRAY_SIZE(bodies); podman++) {
		_cleanup_json_ json_t *json = json_of(bodies[podman]);
		_cleanup_free_ char *expected = json_text(json);

		engine.podman = podman;
		engine.no_network = true;
		engine.hold = "/networks/create";
		world_begin();
		is(awaited("/networks/create")->body, expected,
		   "the request that creates the network");
		is_int(!!pending("/libpod/"), (long long)podman, "  only Podman has a native API");
		world_end();
	}
}

static void set_subnet(const char *subnet)
{
	network_set_member(&agentd->network, &(struct member){ .subnet = (char *)subnet });
	settle();
}

static void network_changes(void)
{
	world_begin();
	engine.hold = "/networks/";
	set_subnet("10.101.1.0/24");
	network_start(&agentd->network);
	ok(agentd->network.ready && !pending("/networks/"), "an unchanged subnet needs no check");
	problems_after(WATCH_NETWORK_POLLS);
	engine.hold = "%22network";
	engine.network = WRONG;
	settle();
	ok(!agentd->network.ready, "a network that was replaced from outside is detected");
	engine.hold = NULL;
	settle();
	engine.hold = "/networks/";
	set_subnet("10.101.2.0/24");
	ok(!agentd->network.ready && pending("/networks/ployz"), "a new subnet is checked");
	free(steal(log_lines));
	set_subnet(NULL);
	set_subnet(NULL);
	is_logged("a.b.c.0/24", 1, "a missing subnet is logged once");
	world_end();
}

/* --- progress */

static void readers(void)
{
	struct progress line = { 0 };

	caller_inbox = "first";
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(SECOND);
	is(progress[0].reader, "first", "progress is sent to the deploy's client");
	caller_inbox = "second";
	take_lock(&d1);
	for (int i = 1; i < 1024; i++) {
		_cleanup_free_ char *deploy = xasprintf("other%d", i);

		progress_set_reader(agentd, deploy, NULL);
	}
	progress_set_reader(agentd, "other1", NULL);
	progress_clear();
	progress_send(agentd, "d1", &line);
	is(progress[0].reader, "second", "the latest client counts, also among 1024 deploys");
	progress_set_reader(agentd, "another", NULL);
	progress_send(agentd, "d1", &line);
	is(progress[1].reader, MACHINE, "beyond that, progress is published locally");
	codec_clear(&progress_schema, &line);
	caller_inbox = NULL;
	world_end();
}

static void past_readers(void)
{
	struct deploy_of d2 = { "d2", 6, 0 };

	caller_inbox = "client";
	world_with_deploy(&d1);
	open_deploy(&d2, NULL, "");
	take_lock(&d2);
	ok(agentd->readers.count == 1 && map_get(&agentd->readers, "d2"),
	   "the client of a deploy is forgotten when the next one has the lock");
	caller_inbox = NULL;
	world_end();
}

/* --- requests that wait */

static void waiting_requests(void)
{
	struct reply reply = { .given = false };
	_cleanup_free_ char *probe = NULL;

	engine.hold = "/version";
	world_begin();
	send_request(SUBJECT_AGENT_LIST, "{}", &reply);
	pass(COMMAND_WAIT_USEC);
	answer_held("/version", -EPERM, NULL);
	has_part(reply.text, "it broke off", "a request waits 4 s for the engine's first answer");
	reply_clear(&reply);
	agentd_restart();
	send_request(SUBJECT_AGENT_LIST, "{}", &reply);
	pass(COMMAND_WAIT_USEC + HEAD_RETRY_USEC);
	answer_held("/version", -EPERM, NULL);
	ok(!reply.given, "then it is dropped");
	world_end();

	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	engine.hold = "/json";
	probe = xasprintf("{%s,'instances':['" WEB "']}", command(&d1));
	send_request(SUBJECT_AGENT_PROBE, probe, &reply);
	pass(QUERY_USEC - 1);
	world_end();
	ok(!reply.given, "a probe that is pending at the end of agentd is dropped");
}

static void lock_terms(void)
{
	static const char *const names[] = { "a", "b", "c" };

	world_begin();
	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, names[i], NULL);
		_cleanup_free_ char *head = xasprintf(
			"{\"namespace\":\"%s\",\"writer\":\"d\",\"epoch\":1,\"generation\":1}",
			names[i]);

		store_put(STREAM_INTENT, subject, head);
		ask(SUBJECT_AGENT_LOCK,
		    "{'namespace':'%s','epoch':1,'deploy':'d','generation':1,'opened':1,'holder':'"
		    "m1'}",
		    names[i]);
		pass(SECOND);
	}
	pass(LOCK_TERM_USEC - 4 * SECOND);
	for (size_t i = ARRAY_SIZE(names); i > 0; i--) {
		pass(SECOND - 1);
		is_int((long long)count(status_now(), "\"held\":true"), (long long)i,
		       "each lock is held for its own term");
		pass(1);
		is_int((long long)count(status_now(), "\"held\":true"), (long long)i - 1,
		       "  and no longer");
	}
	agentd_restart();
	lacks_part(status_now(), "\"held\":true", "expired locks stay released after a restart");
	world_end();
}

/* --- facts */

static void full_store(void)
{
	struct failure failure = { .code = FAILURE_REFUSED,
				   .message = (char *)"no space left on device" };
	struct bus_request request;

	world_with_deploy(&d1);
	store.away = true;
	ask_start(&d1, "web", 0, RUNNING);
	pass(FACTS_GATHER_USEC);
	request = *store.requests;
	bus_request_cancel(store.requests);
	request.appended(STREAM_UNKNOWN, 0, &failure, request.userdata);
	is_logged("no space", 1, "a full store is logged");
	ask_start(&d1, "web", 0, RUNNING);
	is_answer("REFUSED", "a store that waits for disk space fails even a repeated start");
	has_part(problems_after(0), "no space", "and is a problem");
	store.away = false;
	pass(20 * SECOND);
	ask_start(&d1, "web", 0, RUNNING);
	is_answer("ok", "until it accepts the facts");
	world_end();
}

static void renewals(void)
{
	static const struct {
		const char *reserve, *code;
	} rows[] = {
		{ "'cpus':3,'volumes':['a'],'routes':['a']", "ok" },
		{ "'cpus':3.5", "REFUSED" },
		{ "'volumes':['a','b']", "REFUSED" },
		{ "'routes':['a','b']", "REFUSED" },
	};
	char *names[] = { (char *)"b", NULL };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const struct agent_lock other = {
			.command = { .ns = (char *)"blog", .deploy = (char *)"b1" },
			.reserve = { .cpus = 2, .volumes = names, .routes = names },
		};

		world_with_deploy(&d1);
		ask(SUBJECT_AGENT_LOCK, "{%s,'holder':'m1','reserve':{%s}}", command(&d1),
		    rows[0].reserve);
		locks_take(&agentd->locks, &other, boot_now_usec());
		ask(SUBJECT_AGENT_LOCK, "{%s,'holder':'m1','reserve':{%s}}", command(&d1),
		    rows[i].reserve);
		is_answer(rows[i].code, rows[i].reserve);
		world_end();
	}
}

static void fact_delays(void)
{
	static const struct {
		const char *hold, *state;
		uint64_t delay;
	} rows[] = {
		{ "/containers/create", "pulling", FACTS_GATHER_USEC },
		{ "/start", "created", FACTS_GATHER_USEC },
		{ NULL, "starting", FACTS_PROBE_USEC },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		world_with_deploy(&d1);
		engine.hold = rows[i].hold;
		ask_start(&d1, "web", 0, RUNNING);
		has_part(answer.text, "\"sequence\":0",
			 "a fact that is not stored has no sequence");
		pass(rows[i].delay - 1);
		is_state(WEB, NULL, "an early state is held back");
		has_part(status_now(), "\"acknowledged\":false", "  as the status shows");
		pass(1);
		is_state(WEB, rows[i].state, "  for a short time");
		has_part(status_now(), "\"instances\":1,\"sequence\":1,\"acknowledged\":true",
			 "  and then stored");
		world_end();
	}
}

static void generations(void)
{
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	store.appends = 0;
	for (int64_t generation = 0; generation <= 2; generation++) {
		facts_generation(agentd->facts, generation);
		is_int(!facts_sequence(agentd->facts, facts_get(agentd->facts, WEB)),
		       generation == 2,
		       "only a higher generation of the store invalidates the facts");
		settle();
		is_int((long long)store.appends, generation == 2, "  and sends them again");
		is_logged("generation", generation == 2, "  which is logged");
	}
	world_end();
}

static void repeated_entries(void)
{
	static const char first[] =
		"{\"machine\":\"m1\",\"namespace\":\"shop\",\"instances\":[{\"id\":\"a\","
		"\"namespace\":\"shop\",\"service\":\"a\",\"state\":\"gone\"}]}";
	const struct stream_follow *follow;

	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	agentd_kill();
	HOLDS(agentd_new(&daemon_, &config_, &agentd) == 0 && agentd_start(agentd) == 0);
	for (follow = store.follows; !streq(follow->stream, STREAM_FACTS);)
		follow = follow->next;
	follow->ops->entry(&(struct stream_entry){ "other", 1, 0, first, strlen(first) },
			   follow->userdata);
	ok(!facts_get(agentd->facts, "a"), "an entry on another subject is ignored");
	follow->ops->entry(
		&(struct stream_entry){ "ployz.v1.facts.m1.shop", 1, 0, first, strlen(first) },
		follow->userdata);
	free(steal(log_lines));
	pass(SECOND);
	ok(!facts_get(agentd->facts, "a"), "a later entry replaces an earlier one");
	is_logged("1 instance", 1, "the adopted instances are logged");
	fake_end(awaited("/events"), -EPIPE, 0);
	pass(SECOND);
	is_logged("1 instance", 1, "  but not after an outage of the engine");
	world_end();
}

static void shutdown_waits(void)
{
	world_with_deploy(&d1);
	engine.hold = "/containers/create";
	ask_start(&d1, "web", 0, RUNNING);
	pass(SECOND);
	daemon_.stopping = true;
	free(steal(log_lines));
	ok(!daemon_.may_end(daemon_.may_end_userdata), "agentd does not exit during a creation");
	is_logged("\n", 1, "the reason is logged");
	pass(ENGINE_CREATING_USEC);
	ok(loop_ended, "its wait is limited");
	has_part(log_lines, "adopt", "which is logged too");
	world_end();
}

static void stream_ends(void)
{
	world_with_deploy(&d1);
	engine.hold = "/containers/create";
	ask_start(&d1, "web", 0, RUNNING);
	ask(SUBJECT_AGENT_LOGS, "{'namespace':'shop','stream':'a'}");
	is(answer.text, "{\"instances\":0}", "an instance without a container has no output");
	pass(0);
	has_part(progress_take(), "\"slot\":-1,", "the end of a stream has no slot");
	engine.hold = NULL;
	settle();
	ask(SUBJECT_AGENT_LOGS, "{'namespace':'shop','stream':'b'}");
	engine.hold = "/logs";
	pass(0);
	fake_piece(awaited("/logs"), 200, "plain text\nwithout an end", 25);
	fake_end(awaited("/logs"), 0, 200);
	engine.hold = NULL;
	pass(0);
	has_part(progress_take(), "without an end", "an incomplete last line is sent");
	ask(SUBJECT_AGENT_LOGS, "{'namespace':'shop','stream':'c','follow':true}");
	pass(0);
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, WEB);
	pass(10 * SECOND);
	ask(SUBJECT_AGENT_LOGS, "{'namespace':'shop','stream':'c','follow':true}");
	ok(!pending("/logs"), "a removed instance is not followed again");
	ask(SUBJECT_AGENT_LOGS, "{'namespace':'shop','stream':'c','stop':true}");
	is(answer.text, "{\"instances\":0}", "a stopped stream has no instances");
	world_end();
}

static void without_lock(void)
{
	struct deploy_of d2 = { "d2", 6, 0 };

	world_with_deploy(&d1);
	ask_unlock(&d1);
	ask(SUBJECT_AGENT_PROBE, "{%s,'instances':['a']}", command(&d1));
	is_answer("ok", "a probe needs no lock");
	engine.hold = "/images/x";
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'x'}", command(&d1));
	ok(pending("/images/x"), "nor does the inspection of an image");
	open_deploy(&d2, NULL, "");
	take_lock(&d2);
	ok(!pending("/images/x"), "which the next deploy cancels");
	world_end();
}

int main(void)
{
	engine_description();
	event_lines();
	pings();
	cancelled_requests();
	pull_ends();
	pull_progress();
	tags();
	network_outages();
	network_bodies();
	network_changes();
	readers();
	past_readers();
	waiting_requests();
	lock_terms();
	full_store();
	renewals();
	fact_delays();
	generations();
	repeated_entries();
	shutdown_waits();
	stream_ends();
	without_lock();
	return surroundings_done();
}
