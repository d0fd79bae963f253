/* Tests agentd's use of the engine (listings, images, exec, output, events and an unreachable
 * engine), its progress messages and its shutdown. */
#include "tests/lib/quoted.h"
#include "tests/lib/surroundings.h"

static struct deploy_of d1;

static void lists(void)
{
	struct deploy_of d2 = { "d2", 6, 0 };
	_cleanup_(strbuf_clear) struct strbuf images = STRBUF_INIT;

	world_with_deploy(&d1);
	ask(SUBJECT_AGENT_LOCK, "{%s,'holder':'m1','reserve':{'memory':1000,'cpus':0.5}}",
	    command(&d1));
	ask_start(&d1, "web", 0,
		  "'ports':{'http':{'port':80}},'publish':[{'port':'http','host_port':8080}],"
		  "'ready':{'running':'1s'}");
	pass(2 * SECOND);
	container_start(engine_make("stranger", NULL));
	ask(SUBJECT_AGENT_LIST, "{'images':['x','y']}");
	ok(strstr(answer.text, "\"engine\":true") && strstr(answer.text, "\"arch\":\"x86_64\"") &&
		   strstr(answer.text, "\"engine_version\":\"1.0\""),
	   "a list describes the engine: %s", answer.text);
	ok(strstr(answer.text, "\"port\":8080") && strstr(answer.text, "\"owner\":\"shop/web\""),
	   "a host port has its owner");
	ok(strstr(answer.text, "\"memory\":1000") && strstr(answer.text, "\"cpus\":0.5") &&
		   strstr(answer.text, "\"deploy\":\"d1\""),
	   "reservations are listed");
	is_int((long long)count(answer.text, "\"digest\":\"sha256:1\""), 3,
	       "so are the ids of the images that were asked for");
	is_int((long long)count(answer.text, "\"id\":\"shop.web.0.d1\""), 1, "and the instance");
	ok(!strstr(answer.text, "\"epoch\":0"), "without a namespace there is no epoch");
	ask(SUBJECT_AGENT_LIST, "{'focus':'other'}");
	ok(strstr(answer.text, "\"others\":[\"" WEB "\"],\"other_addresses\":1") &&
		   !strstr(answer.text, "\"id\":"),
	   "an instance outside the focus is reduced to its id: %s", answer.text);
	for (int i = 0; i <= LIST_IMAGES_MAX; i++)
		strbuf_printf(&images, "%s'i%d'", i ? "," : "", i);
	ask(SUBJECT_AGENT_LIST, "{'images':[%s]}", images.text);
	is_answer("TOO_LARGE", "refused: more images than a manifest has (limit of a request)");
	pass(LOCK_TERM_USEC);
	ask(SUBJECT_AGENT_LIST, "{'namespace':'other'}");
	ok(!strstr(answer.text, WEB) && !strstr(answer.text, "\"reservations\":[{"),
	   "a lapsed reservation and other namespaces' instances are not: %s", answer.text);
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, WEB);
	pass(SECOND);
	is_state(WEB, "gone", "what has ended is published …");
	open_deploy(&d2, NULL, "");
	take_lock(&d2);
	pass(SECOND);
	ok(!published("shop", WEB), "… until the namespace's next deploy");
	engine.refuse = "/containers/json";
	ask(SUBJECT_AGENT_LIST, "{}");
	ok(strstr(answer.text, "\"engine\":false") &&
		   strstr(answer.text, "\"engine_error\":\"no\""),
	   "a listing that the engine refuses says so: %s", answer.text);
	world_end();
}

static void owners(void)
{
	_cleanup_free_ char *text = NULL;

	world_with_deploy(&d1);
	ask_start(&d1, "web", 0,
		  "'ports':{'http':{'port':80}},'publish':[{'port':'http','host_port':8080}],"
		  "'ready':{'running':'1s'}");
	pass(2 * SECOND);
	/* A manually created container with the same ports and labels. */
	engine_make("copy", engine_find(WEB)->labels)->body = json_incref(engine_find(WEB)->body);
	ask(SUBJECT_AGENT_LIST, "{}");
	is_int((long long)count(answer.text, "\"owner\":\"shop/web\""), 1,
	       "a copy's host port is not the service's");
	world_end();
}

static void images(void)
{
	world_with_deploy(&d1);
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'x'}", command(&d1));
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'x'}", command(&d1));
	ok(strstr(answer.text, "\"ready\"") && strstr(answer.text, "sha256:1"),
	   "an image that is there is ready: %s", answer.text);
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'x','pull':'always'}", command(&d1));
	is_asked("/images/create", 1, "  and fetched for a service whose pull is always");
	engine.no_image = true;
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'y','pull':'never'}", command(&d1));
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'y','pull':'never'}", command(&d1));
	ok(strstr(answer.text, "\"failed\"") && strstr(answer.text, "`pull` is `never`"),
	   "one that is not, and may not be pulled, has failed: %s", answer.text);
	engine.pull = "{\"status\":\"Downloading\",\"id\":\"a\",\"progressDetail\":{\"current\":5,"
		      "\"total\":10}}\n{\"status\":\"Extracting\",\"id\":\"a\",\"progressDetail\":{"
		      "\"current\":1,\"total\":10}}\n";
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'z'}", command(&d1));
	ok(strstr(answer.text, "\"pulling\""), "one that is pulled: %s", answer.text);
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'z'}", command(&d1));
	ok(strstr(answer.text, "\"ready\"") && strstr(answer.text, "\"done_bytes\":5"),
	   "is ready then: %s", answer.text);
	engine.no_image = true;
	engine.pull = "{\"error\":\"no such host\"}\n";
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'q','pull':'always'}", command(&d1));
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'q','pull':'always'}", command(&d1));
	ok(strstr(answer.text, "\"failed\"") && strstr(answer.text, "no such host"),
	   "a pull that fails gives the engine's reason: %s", answer.text);
	engine.pull = "{\"error\":\"write /x: no space left on device\"}\n";
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'r','pull':'always'}", command(&d1));
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'r','pull':'always'}", command(&d1));
	ok(strstr(answer.text, "disk on machine m1 is full") &&
		   strstr(answer.text, "free up space"),
	   "a full disk is named with the next step: %s", answer.text);
	world_end();
}

/* The deploy already has the image's id. */
static void known_images(void)
{
	world_with_deploy(&d1);
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'x','digest':'sha256:1'}", command(&d1));
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'x','digest':'sha256:1'}", command(&d1));
	ok(strstr(answer.text, "\"ready\""), "the name means the wanted image: %s", answer.text);
	is_asked("/tag?", 0, "  and is left as it is");
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'y:new','digest':'sha256:2'}", command(&d1));
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'y:new','digest':'sha256:2'}", command(&d1));
	ok(strstr(answer.text, "\"ready\""), "the name means another one: %s", answer.text);
	is_asked("/images/sha256:1/tag?repo=y&tag=new", 1, "  until the wanted one gets it");
	engine.no_image = true;
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'z','digest':'sha256:3','pull':'never'}",
	    command(&d1));
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'z','digest':'sha256:3','pull':'never'}",
	    command(&d1));
	ok(strstr(answer.text, "cannot use image sha256:3: it is not on this machine"),
	   "one that may not be fetched has failed: %s", answer.text);
	ask(SUBJECT_AGENT_PREPARE,
	    "{%s,'image':'v','digest':'sha256:1','reference':'v@sha256:r','from':'m2'}",
	    command(&d1));
	ask(SUBJECT_AGENT_PREPARE,
	    "{%s,'image':'v','digest':'sha256:1','reference':'v@sha256:r','from':'m2'}",
	    command(&d1));
	ok(strstr(answer.text, "\"ready\""), "one that a registry has: %s", answer.text);
	is_asked("/images/create?fromImage=v&tag=sha", 1, "  is fetched by its digest");
	is_asked("/images/sha256:1/tag?repo=v&tag=latest", 1, "  and named");
	world_end();
}

/* The pull by digest yields another id than the wanted one, as on another architecture. */
static void other_architecture(void)
{
	static const struct {
		const char *image, *repository;
		bool accepted;
	} rows[] = {
		{ "nginx:1", "nginx", true },
		{ "nginx:1", "docker.io/library/nginx", true },
		{ "docker.io/ada/app", "ada/app", true },
		{ "nginx:1", "a.test/nginx", false },
		{ "nginx:1", "eve/nginx", false },
		{ "a.test/app", "docker.io/a.test/app", false },
		{ "a.test/app", "a.test/library/app", false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		world_with_deploy(&d1);
		engine.no_image = true;
		for (int n = 0; n < 2; n++)
			ask(SUBJECT_AGENT_PREPARE,
			    "{%s,'image':'%s','digest':'sha256:2','reference':'%s@sha256:r'}",
			    command(&d1), rows[i].image, rows[i].repository);
		ok(strstr(answer.text, rows[i].accepted ? "\"ready\"" : "its id is sha256:1"),
		   "%s from %s: %s", rows[i].image, rows[i].repository, answer.text);
		is_asked("/tag?", rows[i].accepted, "  only an accepted image is tagged");
		world_end();
	}
}

static void commands(void)
{
	_cleanup_free_ char *reason = NULL;

	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, "'ready':{'exec':['check','me'],'interval':'1s','retries':2}");
	pass(SECOND);
	is_state(WEB, "ready", "a command that ends with 0 makes it ready");
	engine.exec_code = 4;
	pass(20 * SECOND);
	is_state(WEB, "unready", "one that does not makes it unready");
	reason = published_field("shop", WEB, "reason");
	ok(reason && strstr(quoted(reason), "check: exit code 4: it says why"), "  %s", reason);
	engine.exec_code = 0;
	pass(10 * SECOND);
	is_state(WEB, "ready", "and ready again");
	engine.exec_hangs = true;
	pass(30 * SECOND);
	is_state(WEB, "unready", "one that never ends counts as failed");
	engine.exec_hangs = false;
	pass(10 * SECOND);
	is_state(WEB, "ready", "until one does");
	engine.refuse = "/exec";
	pass(30 * SECOND);
	is_state(WEB, "unready", "so does one that the engine refuses");
	world_end();
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0,
		  "'ports':{'http':{'port':80}},'ready':{'tcp':{'port':'http'},'interval':'1s',"
		  "'retries':2}");
	pass(10 * SECOND);
	is_state(WEB, "failed", "a port that cannot be reached");
	free(reason);
	reason = published_field("shop", WEB, "reason");
	ok(reason && strstr(reason, "port 80: Too many open files"), "  %s", reason);
	world_end();
}

static void output(void)
{
	_cleanup_free_ char *reason = NULL;

	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(SECOND);
	engine.output = (char *)"plain text\nlast\001line\n";
	engine_die(WEB, 3);
	settle();
	reason = published_field("shop", WEB, "reason");
	ok(reason && strstr(quoted(reason), "its last output: plain text | last line"),
	   "a failure has the last output: %s", reason);
	ask_start(&d1, "web", 1, RUNNING);
	pass(SECOND);
	progress_clear();
	ask(SUBJECT_AGENT_LOGS, "{'stream':'s1','namespace':'shop'}");
	ok(strstr(answer.text, "\"instances\":2"), "output of two instances: %s", answer.text);
	pass(SECOND);
	ok(n_progress > 2 && streq(progress[0].id, "s1") && strstr(progress[0].text, "plain text"),
	   "comes as progress");
	ok(strstr(progress[n_progress - 1].text, "\"end\"") ||
		   strstr(progress[n_progress - 2].text, "\"end\""),
	   "and ends");
	ask(SUBJECT_AGENT_LOGS, "{'stream':'s2','namespace':'shop','instance':'shop.none.0.d1'}");
	ok(strstr(answer.text, "\"instances\":0"), "of an instance that is not there: none");
	pass(0);
	ask(SUBJECT_AGENT_LOGS, "{'stream':'s3','namespace':'shop','follow':true}");
	ok(strstr(answer.text, "\"instances\":2"), "a stream is followed: %s", answer.text);
	ask(SUBJECT_AGENT_LOGS, "{'stream':'s3','namespace':'blog','follow':true}");
	ok(strstr(answer.text, "\"instances\":0"),
	   "refused: a request for another namespace takes over its id (streams of a namespace)");
	for (int i = 1; i < LOGS_STREAMS_MAX; i++)
		ask(SUBJECT_AGENT_LOGS, "{'stream':'t%d','namespace':'shop','follow':true}", i);
	is_answer("ok", "as many clients as are permitted");
	ask(SUBJECT_AGENT_LOGS, "{'stream':'u','namespace':'shop','follow':true}");
	is_answer("REFUSED", "refused: one more (streams of a namespace)");
	ask(SUBJECT_AGENT_LOGS, "{'stream':'u','namespace':'pay','follow':true}");
	is_answer("ok", "another namespace's output is shown");
	world_end();
}

/* A change is published as progress only after it is stored. */
static void reports(void)
{
	size_t before;

	world_with_deploy(&d1);
	pass(SECOND);
	ask_start(&d1, "web", 0, RUNNING);
	pass(SECOND);
	before = n_progress;
	ok(before > 0 && streq(progress[0].id, "d1") &&
		   strstr(progress[0].text, "\"namespace\":\"shop\"") &&
		   strstr(progress[0].text, "\"service\":\"web\"") &&
		   strstr(progress[0].text, "\"machine\":\"m1\"") &&
		   strstr(progress[0].text, "\"instance\":\"" WEB "\""),
	   "changes are reported to the deploy: %s", before ? progress[0].text : "");
	store.away = true;
	pass(5 * SECOND);
	is_int((long long)(n_progress - before), 0, "not before they are acknowledged");
	store.away = false;
	pass(5 * SECOND);
	is_int((long long)(n_progress - before), 1, "then they are, each once");
	ok(strstr(progress[n_progress - 1].text, "\"state\":\"ready\""), "with the state: %s",
	   progress[n_progress - 1].text);
	world_end();
}

static void away(void)
{
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	ask_unlock(&d1);
	pass(0);
	engine.away = true;
	ask(SUBJECT_AGENT_LIST, "{}");
	ok(strstr(answer.text, "\"engine\":false"), "an engine that breaks off is away: %s",
	   answer.text);
	pass(5 * SECOND);
	is_state(WEB, "ready", "that changes no fact");
	is_int((long long)count(log_lines, "cannot reach the container engine"), 1,
	       "it is logged once");
	ok(problem_is_found(&agentd_health, "is not running, or does not answer"),
	   "and in the status");
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, WEB);
	is_answer("ENGINE", "a command is refused");
	engine.quiet = true;
	engine.away = false;
	engine_find(WEB)->state = "exited";
	engine_find(WEB)->exit_code = 1;
	engine.quiet = false;
	pass(SECOND);
	is_state(WEB, "failed", "back, what happened meanwhile is seen: the engine left it ended");
	container_start(engine_find(WEB));
	pass(3 * SECOND);
	is_state(WEB, "ready", "started from outside, it is ready again");
	ok(strstr(log_lines, "reachable again"), "that is logged too");
	ok(strstr(status_text, "1 instances"), "and in the status: %s", status_text);
	world_end();
}

#define PORT "'ports':{'http':{'port':80}},'publish':[{'port':'http','host_port':8080}],"

/* The ready fact was not stored, so the next agentd process can infer readiness only from the
 * restart policy. */
static void ready_unstored(void)
{
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(SECOND);
	store.away = true;
	pass(3 * SECOND);
	ask_unlock(&d1);
	pass(0);
	engine_die(WEB, 1);
	engine_restart(WEB);
	agentd_restart();
	is(engine_state(WEB), "running", "what was ready is not stopped for an old fact");
	store.away = false;
	pass(5 * SECOND);
	is_state(WEB, "ready", "it is ready again");
	engine_die(WEB, 1);
	pass(SECOND);
	engine_restart(WEB);
	pass(5 * SECOND);
	is_state(WEB, "ready", "its engine restarts it");
	world_end();
}

#define PROBED                                                                                \
	"'ports':{'http':{'port':80}},'ready':{'http':{'port':'http','path':'/'},'interval':" \
	"'1s','retries':3}"

/* One service with a secret in a file, sealed to the key in `directory`. */
static void start_with_secret(const char *directory)
{
	const struct secret_about about = { "shop", "key", 1 };
	_cleanup_(secret_text_freep) char *private = secret_private_key();
	_cleanup_free_ char *public = secret_public_key(private);
	_cleanup_free_ char *path = xasprintf("%s/agentd.conf", directory);
	_cleanup_free_ char *line = xasprintf("key = %s\n", private);
	_cleanup_free_ char *value = NULL, *wrapped = NULL;
	struct secret_value_key key;

	if (file_write_atomic(path, line, strlen(line), 0600) < 0)
		abort();
	agentd_restart();
	value = secret_seal(&about, "x", 1, &key);
	wrapped = secret_wrap(&key, public);
	ask(SUBJECT_AGENT_START,
	    "{%s,'instance':'" WEB "','slot':0,'secrets':[{'name':'key','version':1,'value':'%s',"
	    "'key':'%s'}],'service':{'name':'web','image':'x','files':{'/key':{'secret':'key',"
	    "'version':1}}," PROBED "}}",
	    command(&d1), value, wrapped);
}

/* The same for an instance that agentd restarts itself, and that is slow after agentd's own
 * restart. */
static void ready_unstored_own(void)
{
	static const char *const ways[] = { "an engine without policies", "secrets in files" };
	char directory[] = "/dev/shm/plt.XXXXXX";

	if (!mkdtemp(directory)) {
		skip("what was ready is not stopped", "/dev/shm cannot be written");
		return;
	}
	config_.secrets = config_.daemon.credentials = directory;
	for (size_t way = 0; way < ARRAY_SIZE(ways); way++) {
		world_with_deploy(&d1);
		engine.sick = true;
		engine.podman = engine.no_update = way == 0;
		if (way == 0) {
			agentd_restart();
			ask_start(&d1, "web", 0, PROBED);
		} else {
			start_with_secret(directory);
		}
		pass(SECOND);
		is_state(WEB, "starting", ways[way]);
		store.away = true;
		engine.sick = false;
		pass(2 * SECOND);
		engine.sick = true;
		agentd_restart();
		store.away = false;
		pass(10 * SECOND);
		is_state(WEB, "unready", "what was ready has not failed for an old fact");
		is(engine_state(WEB), "running", "and is not stopped");
		ask_ref(SUBJECT_AGENT_REMOVE, &d1, WEB);
		pass(SECOND);
		world_end();
	}
	config_.secrets = config_.daemon.credentials = NULL;
	directory_remove(directory);
}

/* After a reboot nothing runs, and the engine starts nothing. */
static void boots(void)
{
	world_with_deploy(&d1);
	engine.podman = engine.no_update = true;
	agentd_restart();
	ask_start(&d1, "web", 0, RUNNING);
	ask_start(&d1, "web", 1, RUNNING);
	pass(3 * SECOND);
	ask_ref(SUBJECT_AGENT_STOP, &d1, "shop.web.1.d1");
	pass(SECOND);
	agentd_kill();
	engine_find(WEB)->state = "exited";
	engine_find(WEB)->exit_code = 137;
	store.away = true;
	agentd_begin();
	pass(SECOND);
	is(engine_state(WEB), "running",
	   "after a reboot agentd starts it again, without the store");
	is(engine_state("shop.web.1.d1"), "exited", "but not what a deploy has stopped");
	store.away = false;
	pass(5 * SECOND);
	is_state(WEB, "ready", "with the store it is ready");
	is_state("shop.web.1.d1", "stopped", "and the other one still stopped");
	world_end();
}

/* The options that agentd passes to the engine, and those that it never passes, even for a request
 * that no manifest could produce and that is sent with a daemon's password. */
static void privileges(void)
{
	static const char *const refused[] = {
		"'privileged':true",
		"'host_network':true",
		"'cap_add':['SYS_ADMIN']",
		"'cap_add':['CHOWN','CAP_NET_RAW']",
		"'sysctls':{'kernel.core_pattern':'|/x'}",
		"'mounts':[{'bind':'/','target':'/host'}]",
		"'mounts':[{'tmpfs':'1M','target':'/proc'}]",
		"'files':{'/sys/x':'1'}",
		"'labels':{'ployz.run':'x'}",
	};
	_cleanup_free_ char *text = NULL;

	world_with_deploy(&d1);
	for (size_t i = 0; i < ARRAY_SIZE(refused); i++) {
		ask_start(&d1, "web", 0, refused[i]);
		is_answer("INVALID", refused[i]);
		ok(answer.failure.message &&
			   strstr(answer.failure.message,
				  "cannot start service web of namespace shop: services.web."),
		   "  the answer, which is logged, names who and what: %s", answer.failure.message);
		ask(SUBJECT_AGENT_RUN,
		    "{%s,'service':{'name':'web','image':'x','pre_deploy':{'command':['x']},%s}}",
		    command(&d1), refused[i]);
		is_answer("INVALID", "  nor for a pre_deploy command");
	}
	pass(SECOND);
	is_asked("/containers/create", 0, "the engine is asked for none of them");
	ask_start(&d1, "web", 0, RUNNING ",'cap_add':['KILL']");
	pass(SECOND);
	text = json_text(engine_find(WEB)->body);
	ok(strstr(text, "\"CapAdd\":[\"KILL\"]") && strstr(text, "\"CapDrop\":[\"NET_RAW\"]") &&
		   strstr(text, "\"SecurityOpt\":[\"no-new-privileges\"]"),
	   "a container is made without NET_RAW and new privileges: %s", text);
	world_end();
}

static void policies(void)
{
	static const char port_22[] = "'ports':{'a':{'port':80}},"
				      "'publish':[{'port':'a','host_port':22}]";

	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, port_22);
	is_answer("REFUSED", "a host port of the system");
	store_put(STREAM_INTENT, "ployz.v1.intent.policy.shop",
		  "{\"namespace\":\"shop\",\"instances\":2,\"ports\":[\"22\"]}");
	store.lagging = store.away = true;
	ask_start(&d1, "web", 0, port_22);
	pass(5 * SECOND);
	is_answer("NOT_READY", "a policy that may be old refuses nothing");
	store.away = false;
	ask_start(&d1, "web", 0, port_22);
	pass(SECOND);
	is_answer("ok", "its policy may permit it, and is read for that");
	agentd_restart();
	settle();
	ask_start(&d1, "web", 1, RUNNING);
	is_answer("ok", "as many instances as the quota has are started");
	ask_start(&d1, "web", 1, RUNNING);
	is_answer("ok", "a repeated request is no further one");
	ask_start(&d1, "web", 2, RUNNING);
	is_answer("REFUSED", "one more is not");
	ask(SUBJECT_AGENT_RUN,
	    "{%s,'service':{'name':'web','image':'x','pre_deploy':{'command':['x']}}}",
	    command(&d1));
	is_answer("REFUSED", "nor is a pre_deploy command beside them");
	store_put(STREAM_INTENT, "ployz.v1.intent.policy.shop",
		  "{\"namespace\":\"shop\",\"cpus\":-1}");
	agentd_restart();
	settle();
	ask_start(&d1, "api", 0, RUNNING);
	is_answer("REFUSED", "nor is any with a policy that cannot be decoded");
	world_end();
}

/* The same while a failed candidate is being stopped and the presumed abort runs. */
static void halt_after_loss(void)
{
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, PORT "'ready':{'running':'1s'}");
	pass(3 * SECOND);
	ask_ref(SUBJECT_AGENT_STOP, &d1, WEB);
	pass(SECOND);
	engine.sick = true;
	engine.hold = "/stop";
	ask_start(&d1, "next", 0,
		  PORT "'ready':{'http':{'port':'http','path':'/'},'interval':'1s','retries':2}");
	pass(10 * SECOND);
	is_state("shop.next.0.d1", "failed", "a candidate is never ready");
	engine.away = true;
	pass(SECOND);
	control_command(control_get(agentd, "shop.next.0.d1"), EVENT_STOP, -1, NULL);
	control_command(control_get(agentd, WEB), EVENT_RESUME, -1, NULL);
	engine.away = false;
	engine.hold = NULL;
	pass(5 * SECOND);
	is(engine_state("shop.next.0.d1"), "exited", "its process is ended in the end");
	is_state(WEB, "ready", "and the instance before it is ready again");
	world_end();
}

/* Events arrive in pieces, and may concern any object. */
static void events(void)
{
	static const char *const pieces[] = {
		"{\"Action\":\"oo",
		"m\",\"Actor\":{\"ID\":\"%s\",\"Attributes\":{\"ployz.instance\":\"" WEB "\"}}}\n{",
		"\"Action\":\"die\",\"Actor\":{\"ID\":\"other\",\"Attributes\":{\"ployz.instance\":"
		"\"" WEB "\",\"exitCode\":\"9\"}}}\nnot json\n",
	};
	struct http_request *stream = NULL;
	_cleanup_free_ char *reason = NULL;

	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING ",'restart':'no'");
	pass(3 * SECOND);
	for (struct http_request *r = agentd->http->requests; r; r = r->next)
		if (strstr(r->url, "/events"))
			stream = r;
	assert(stream);
	for (size_t i = 0; i < ARRAY_SIZE(pieces); i++) {
		const char *hole = strstr(pieces[i], "%s");
		_cleanup_free_ char *text =
			hole ? xasprintf("%.*s%s%s", (int)(hole - pieces[i]), pieces[i],
					 engine_find(WEB)->id, hole + 2)
			     : xstrdup(pieces[i]);

		fake_piece(stream, 200, text, strlen(text));
	}
	settle();
	is_state(WEB, "ready", "another container's end is not its own");
	engine_die(WEB, 137);
	settle();
	reason = published_field("shop", WEB, "reason");
	ok(reason && strstr(reason, "exceeded its memory limit"), "its own has its reason: %s",
	   reason);
	is_state(WEB, "failed", "it has ended for good");
	fake_end(stream, -ECONNRESET, 0);
	settle();
	ok(strstr(log_lines, "cannot reach the container engine"), "a stream that ends is a loss");
	world_end();
}

/* A start waits until the container that holds its port has exited. */
static void ports(void)
{
	static const char *const more = PORT "'ready':{'running':'1s'}";

	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, more);
	pass(3 * SECOND);
	engine.hold = "/stop";
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, WEB);
	ask_start(&d1, "next", 0, more);
	ask_start(&d1, "free", 0, "'ready':{'running':'1s'}");
	pass(3 * SECOND);
	is_state("shop.next.0.d1", "created", "a start waits for the end of what holds its port");
	is_state("shop.free.0.d1", "ready", "one that needs no such port does not");
	engine.hold = NULL;
	pass(3 * SECOND);
	is_state("shop.next.0.d1", "ready", "and follows it");
	world_end();
}

/* An instance is stopped for a candidate that needs its port. */
static void stopped_for_next(void)
{
	static const char *const more = PORT "'ready':{'running':'1s'}";

	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, more);
	pass(3 * SECOND);
	ask_ref(SUBJECT_AGENT_STOP, &d1, WEB);
	ask_start(&d1, "next", 0, more);
	pass(3 * SECOND);
}

/* The engine becomes unreachable during the removal of a candidate. The candidate holds the port of
 * the resumed instance, which was created first. */
static void ports_after_loss(void)
{
	stopped_for_next();
	engine.hold = "/stop";
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, "shop.next.0.d1");
	ask_ref(SUBJECT_AGENT_RESUME, &d1, WEB);
	engine.away = true;
	pass(SECOND);
	engine.away = false;
	pass(3 * SECOND);
	is(engine_state("shop.next.0.d1"), "running", "the candidate still holds the port");
	engine.hold = NULL;
	pass(3 * SECOND);
	is_state(WEB, "ready", "the instance waits for it, and is ready again");
	world_end();
}

/* A deploy resumes an instance although its candidate, which holds the port, still runs. */
static void ports_of_candidate(void)
{
	stopped_for_next();
	ask_ref(SUBJECT_AGENT_RESUME, &d1, WEB);
	pass(3 * SECOND);
	is_state(WEB, "unready", "a resumed instance waits for the candidate that has its port");
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, "shop.next.0.d1");
	pass(3 * SECOND);
	is_state(WEB, "ready", "and is ready once the candidate is removed");
	world_end();
}

/* Removal and stop at each stage of a start. */
static void interrupted(void)
{
	static const char *const held[] = { "/containers/create", "/start", "/json" };

	for (size_t i = 0; i < ARRAY_SIZE(held); i++) {
		world_with_deploy(&d1);
		engine.hold = held[i];
		ask_start(&d1, "web", 0, RUNNING);
		pass(SECOND);
		ask_ref(SUBJECT_AGENT_REMOVE, &d1, WEB);
		engine.hold = NULL;
		pass(5 * SECOND);
		is_state(WEB, "gone", held[i]);
		is(engine_state(WEB), "none", "  nothing is left");
		world_end();
		world_with_deploy(&d1);
		engine.hold = held[i];
		ask_start(&d1, "web", 0, RUNNING);
		pass(SECOND);
		ask_ref(SUBJECT_AGENT_STOP, &d1, WEB);
		engine.hold = NULL;
		pass(5 * SECOND);
		is_state(WEB, "stopped", held[i]);
		ok(!streq(engine_state(WEB), "running"), "  it does not run");
		ask_ref(SUBJECT_AGENT_RESUME, &d1, WEB);
		pass(5 * SECOND);
		ok(streq(engine_state(WEB), "running") || i == 0, "  resumed, it does");
		world_end();
	}
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING ",'stop_grace':'3s'");
	pass(3 * SECOND);
	engine.hold = "/stop";
	ask_ref(SUBJECT_AGENT_STOP, &d1, WEB);
	ask_ref(SUBJECT_AGENT_RESUME, &d1, WEB);
	engine.hold = NULL;
	pass(5 * SECOND);
	is_state(WEB, "ready", "resumed while it was being stopped");
	ask(SUBJECT_AGENT_STOP, "{%s,'instance':'" WEB "','grace_ms':7500}", command(&d1));
	pass(SECOND);
	is_asked("/stop?t=8", 1, "the command's grace");
	is_asked("/stop?t=3", 1, "or the service's");
	world_end();
}

/* agentd is signalled while the engine creates a container, and waits for the result. */
static void its_end(void)
{
	world_with_deploy(&d1);
	ok(daemon_.may_end(daemon_.may_end_userdata), "it may end at once when nothing is made");
	engine.hold = "/containers/create";
	ask_start(&d1, "web", 0, RUNNING);
	pass(SECOND);
	ok(!daemon_.may_end(daemon_.may_end_userdata), "while the engine makes something it waits");
	daemon_.stopping = true;
	ask_start(&d1, "web", 1, RUNNING);
	is_answer("UNREACHABLE", "and begins nothing");
	ok(!loop_ended, "it has not ended");
	engine.hold = NULL;
	settle();
	ok(loop_ended, "then it ends");
	is(engine_state(WEB), "created", "what was made is not started");
	world_end();
	world_with_deploy(&d1);
	engine.hold = "/containers/create";
	ask_start(&d1, "web", 0, RUNNING);
	pass(SECOND);
	daemon_.may_end(daemon_.may_end_userdata);
	daemon_.stopping = true;
	pass(ENGINE_CREATING_USEC - SECOND);
	ok(!loop_ended, "it waits for a time");
	pass(2 * SECOND);
	ok(loop_ended, "not for ever");
	world_end();
}

/* A pre_deploy command of an earlier deploy, in the same process. */
static void earlier_run(void)
{
	struct deploy_of d2 = { "d2", 6, 0 };

	world_with_deploy(&d1);
	ask(SUBJECT_AGENT_RUN,
	    "{%s,'service':{'name':'web','image':'x','pre_deploy':{'command':['x']}}}",
	    command(&d1));
	open_deploy(&d2, NULL, "");
	take_lock(&d2);
	ok(!published("shop", "shop.web.-1.d1"), "the next deploy ends an earlier one's command");
	pass(SECOND);
	is(engine_state("shop.web.-1.d1"), "none", "and removes its container");
	ask(SUBJECT_AGENT_RUN,
	    "{%s,'service':{'name':'web','image':'x','pre_deploy':{'command':['x']}}}",
	    command(&d2));
	take_lock(&d2);
	ok(published("shop", "shop.web.-1.d2"), "its own goes on when it locks again");
	engine.output = (char *)"without a newline";
	engine_die("shop.web.-1.d2", 5);
	settle();
	ask(SUBJECT_AGENT_RUN,
	    "{%s,'service':{'name':'web','image':'x','pre_deploy':{'command':['x']}}}",
	    command(&d2));
	ok(strstr(answer.text, "\"exit_code\":5") &&
		   strstr(quoted(answer.text), "its last line: without a newline"),
	   "%s", answer.text);
	world_end();
}

/* The engine creates the command's container while another deploy locks the namespace. */
static void earlier_run_in_creation(void)
{
	struct deploy_of d2 = { "d2", 6, 0 };

	world_with_deploy(&d1);
	engine.hold = "/containers/create";
	ask(SUBJECT_AGENT_RUN,
	    "{%s,'service':{'name':'web','image':'x','pre_deploy':{'command':['x']}}}",
	    command(&d1));
	pass(SECOND);
	open_deploy(&d2, NULL, "");
	take_lock(&d2);
	ok(published("shop", "shop.web.-1.d1"),
	   "the container of an earlier deploy's command is being created: it is listed");
	engine.hold = NULL;
	pass(SECOND);
	is_asked("/containers/create", 1, "  it is created");
	is_asked("/start", 0, "  it is not started");
	is(engine_state("shop.web.-1.d1"), "none", "  it is removed");
	ok(!published("shop", "shop.web.-1.d1"), "  then it is not listed");
	world_end();
}

/* A pre_deploy command is not reported as gone before the engine has removed its container. */
static void removed_run(void)
{
	static const char *const held[] = {
		"/containers/create", "/start", "/stop", "/wait", "/json", "DELETE"
	};
	static const char run[] =
		"{%s,'service':{'name':'web','image':'x','pre_deploy':{'command':['x']}}}";

	for (size_t i = 0; i < ARRAY_SIZE(held); i++) {
		world_with_deploy(&d1);
		engine.hold = held[i];
		ask(SUBJECT_AGENT_RUN, run, command(&d1));
		pass(SECOND);
		ask_ref(SUBJECT_AGENT_REMOVE, &d1, "shop.web.-1.d1");
		pass(SECOND);
		ask_ref(SUBJECT_AGENT_REMOVE, &d1, "shop.web.-1.d1");
		ok(strstr(answer.text, "\"id\":\"shop.web.-1.d1\""),
		   "removed during %s, a command is there still: %s", held[i], answer.text);
		engine.hold = NULL;
		pass(5 * SECOND);
		is(engine_state("shop.web.-1.d1"), "none", "  then nothing is left");
		ask_ref(SUBJECT_AGENT_REMOVE, &d1, "shop.web.-1.d1");
		ok(!strstr(answer.text, "\"id\""), "  and it is gone: %s", answer.text);
		world_end();
	}
	world_with_deploy(&d1);
	ask(SUBJECT_AGENT_RUN, run, command(&d1));
	pass(SECOND);
	engine.away = true;
	pass(SECOND);
	engine.away = false;
	pass(SECOND);
	ask(SUBJECT_AGENT_LIST, "{'namespace':'shop'}");
	ok(strstr(answer.text, "\"id\":\"shop.web.-1.d1\""),
	   "one that runs on while the engine is away is listed: %s", answer.text);
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, "shop.web.-1.d1");
	pass(SECOND);
	is(engine_state("shop.web.-1.d1"), "none", "  and can be removed");
	world_end();
}

/* The engine creates a container although the request's connection was closed. If the deploy's
 * removal request has already been answered, agentd removes the container on its own. */
static void created_late(void)
{
	static const struct {
		const char *name, *instance;
		bool restart; /* otherwise the request times out */
	} rows[] = {
		{ "a command, agentd was restarted", "shop.web.-1.d1", true },
		{ "a command, the engine was too slow", "shop.web.-1.d1", false },
		{ "an instance, agentd was restarted", WEB, true },
		{ "an instance, the engine was too slow", WEB, false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct late late;

		world_with_deploy(&d1);
		engine.hold = "/containers/create";
		if (streq(rows[i].instance, WEB))
			ask_start(&d1, "web", 0, RUNNING);
		else
			ask(SUBJECT_AGENT_RUN,
			    "{%s,'service':{'name':'web','image':'x','pre_deploy':{'command':["
			    "'x']}}}",
			    command(&d1));
		pass(SECOND);
		late = engine_held_creation();
		ok(late.url, "%s", rows[i].name);
		if (rows[i].restart) {
			agentd_restart();
		} else {
			engine.away = true;
			pass(SECOND);
			engine.away = false;
		}
		pass(5 * SECOND);
		take_lock(&d1);
		ask_ref(SUBJECT_AGENT_REMOVE, &d1, rows[i].instance);
		is_answer("ok", "  its deploy removes it");
		engine.hold = NULL;
		engine_late(&late);
		is(engine_state(rows[i].instance), "created", "  then it has one");
		pass(5 * SECOND);
		is(engine_state(rows[i].instance), "none", "  which is removed");
		world_end();
	}
}

int main(void)
{
	lists();
	owners();
	images();
	known_images();
	other_architecture();
	commands();
	output();
	reports();
	away();
	ready_unstored();
	ready_unstored_own();
	boots();
	privileges();
	policies();
	events();
	ports();
	ports_after_loss();
	ports_of_candidate();
	halt_after_loss();
	interrupted();
	its_end();
	earlier_run();
	earlier_run_in_creation();
	removed_run();
	created_late();
	return surroundings_done();
}
