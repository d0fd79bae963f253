/* Tests that agentd finds a Compose project, stops it for a deploy, and leaves it stopped only
 * after the commit. */
#include "tests/lib/fake-ask.h"
#include "tests/lib/surroundings.h"

#define FILE_NAME "takeover.shop.json"
#define COPY "ployz.shop.data.6"
#define NEIGHBOUR "news.web.0.d7"
#define DONE "\"state\":\"done\""
#define AS_BEFORE "running always, running unless-stopped, exited no, running always"
#define STOPPED "exited no, exited no, exited no, running always"

static struct deploy_of d1, d2;
static char *project; /* as ployzctl sends it */

static struct container *add(const char *name, const char *of, const char *policy,
			     const char *state)
{
	_cleanup_json_ json_t *labels =
		json_pack("{s:s, s:s, s:s}", "com.docker.compose.project", of,
			  "com.docker.compose.service", name, "com.docker.compose.oneoff", "False");
	struct container *c = engine_make(name, labels);

	free(c->id);
	c->id = xstrdup(name);
	free(c->policy);
	c->policy = xstrdup(policy);
	c->state = state;
	return c;
}

static void is_project(const char *expected, const char *name)
{
	static const char *const names[] = { "db", "app", "job", "blog" };
	_cleanup_(strbuf_clear) struct strbuf got = STRBUF_INIT;

	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		const struct container *c = engine_find(names[i]);

		strbuf_printf(&got, "%s%s %s", i ? ", " : "", c ? c->state : "removed",
			      c ? c->policy : "");
	}
	is(got.text, expected, name);
}

static void search(void)
{
	ask(SUBJECT_AGENT_PROJECT, "{'namespace':'shop'}");
}

/* The app depends on the database. */
static void begin(void)
{
	_cleanup_json_ json_t *found = NULL;
	json_t *container = NULL;
	size_t i = 0;

	world_with_deploy(&d1);
	d2 = (struct deploy_of){ "d2", 6, 0 };
	store.daemons_wait = true;
	add("db", "shop", "always", "running");
	add("blog", "blog", "always", "running");
	add("app", "shop", "unless-stopped", "running");
	add("job", "shop", "no", "exited");
	search();
	found = json_loads(answer.text ?: "", 0, NULL);
	json_array_foreach (json_object_get(found, "containers"), i, container)
		json_object_update_new(container,
				       json_pack("{s:s, s:i}", "image", "x", "stage", i == 1));
	free(project);
	project = json_text(found);
}

/* Sends the order twice, because the first answer precedes the work. */
static const char *order(const struct deploy_of *deploy, const char *more)
{
	for (int i = 0; i < 2; i++)
		ask(SUBJECT_AGENT_TAKEOVER, "{%s%s}", command(deploy), more);
	return answer.text ?: answer.failure.message;
}

static const char *stop_by(const struct deploy_of *deploy, bool check)
{
	_cleanup_free_ char *more =
		xasprintf(",'project':%s,'check':%s", project, check ? "true" : "false");

	return order(deploy, more);
}

static void stopped(void)
{
	begin();
	stop_by(&d1, false);
}

static void close_deploy(bool commits)
{
	write_head(&d1, false, commits ? "d1" : NULL, commits ? "web/0/" WEB "/d1" : "");
	ask_unlock(&d1);
	pass(5 * SECOND);
}

static void searching(void)
{
	begin();
	is_int((long long)count(project, "\"service\""), 3,
	       "the search finds the containers of the project");
	has_part(project, "\"machine\":\"m1\"", "on this machine");
	is_project(AS_BEFORE, "and changes nothing");
	engine.hold = "/volumes";
	search();
	answer_held("/volumes", 200,
		    "{'Volumes':[{'Name':'shop_db','Labels':{'com.docker.compose.project':'shop',"
		    "'com.docker.compose.volume':'db'}}]}");
	has_part(answer.text, "\"volumes\":{\"db\":\"shop_db\"}", "it finds the volumes");
	engine.hold = "/containers/json";
	search();
	ok(pending("/containers/json?all=1"), "it also asks for the stopped containers");
	engine.hold = NULL;
	settle();
	for (char **path = (char *[]){ "/volumes", "/containers/json", "/app/json", NULL }; *path;
	     path++) {
		engine.refuse = *path;
		search();
		is_answer("ENGINE", "an error of the engine gives no partial answer");
	}
	engine.refuse = NULL;
	json_object_set_new(add("shell", "shop", "no", "running")->labels,
			    "com.docker.compose.oneoff", json_string("True"));
	search();
	is_answer("NOT_READY", "a running `compose run` prevents a takeover");
	world_end();
}

/* The data of such a volume is in its directory only. */
static void bound_volume(void)
{
	begin();
	engine.hold = "/volumes";
	search();
	engine.hold = "/db/json";
	respond(awaited("/volumes"), 200,
		json_of("{'Volumes':[{'Name':'shop_db','Options':{'o':'bind','device':'/srv/"
			"db'}}]}"));
	settle();
	engine.hold = NULL;
	answer_held("/db/json", 200,
		    "{'Id':'db','Mounts':[{'Type':'volume','Name':'shop_db','Destination':'/d'}]}");
	has_part(answer.text, "\"/d\":\"/srv/db\"",
		 "a volume that binds a directory is described as that directory");
	config_.volume_socket = (char *)"/nonexistent";
	engine.hold = "/db/json";
	search();
	engine.hold = NULL;
	answer_held("/db/json", 200,
		    "{'Id':'db','State':{'Pid':7},'Mounts':[{'Source':'/s','Destination':'/d'}]}");
	pass(SECOND);
	has_part(answer.text, "\"view_error\":\"cannot reach ployz-volume",
		 "mounts that cannot be compared are reported");
	world_end();
}

static void stopping(void)
{
	begin();
	engine.hold = "/app/stop";
	has_part(stop_by(&d1, false), "\"running\"", "the stop is not done while a container runs");
	ok(awaited("/app/stop")->options.timeout_usec > ENGINE_USEC,
	   "which gets its own grace period");
	ok(state_exists(FILE_NAME), "the order is on the disk by then");
	is(engine_state("db"), "running", "a dependency waits");
	engine.hold = NULL;
	settle();
	has_part(stop_by(&d1, false), DONE, "it is done afterwards");
	is_project(STOPPED, "only the project is stopped, and does not start at boot");
	search();
	is_answer("NOT_READY", "a further search is refused");
	pass(5 * SECOND);
	is_project(STOPPED, "it stays stopped while the deploy is open");
	engine.hold = "/app/start";
	has_part(order(&d1, ""), "\"running\"", "the return is not done before the last start");
	has_part(stop_by(&d1, false), "is being undone", "a late order to stop is refused");
	engine.hold = NULL;
	settle();
	has_part(order(&d1, ""), DONE, "it is done afterwards");
	is_project(AS_BEFORE, "the project is as before");
	ok(!state_exists(FILE_NAME), "and its file is gone");
	world_end();
}

static void refusals(void)
{
	begin();
	state_replace(FILE_NAME, NULL);
	has_part(stop_by(&d1, false), "cannot write", "an order that cannot be saved fails");
	is_project(AS_BEFORE, "and stops nothing");
	world_end();

	begin();
	ask_unlock(&d1);
	stop_by(&d1, false);
	is_project(AS_BEFORE, "nor does a deploy without the lock");
	take_lock(&d1);
	engine.refuse = "/db/stop";
	has_part(stop_by(&d1, false), "\"failed\",\"reason\":\"cannot stop container db",
		 "a failed stop is reported");
	close_deploy(false);
	is_project(AS_BEFORE, "and undone");
	world_end();

	begin();
	write_head(&d1, false, NULL, "");
	heads_read(agentd->heads, "shop");
	pass(SECOND);
	stop_by(&d1, false);
	is_asked("/stop", 0, "a closed deploy stops nothing, even with its lock");
	world_end();

	stopped();
	engine.refuse = "/app/start";
	has_part(order(&d1, ""), "\"failed\",\"reason\":\"cannot start container app",
		 "a failed start is reported");
	world_end();
}

static void checking(int status, const char *expected, const char *name)
{
	stopped();
	engine.hold = "/stop";
	has_part(stop_by(&d1, true), "\"running\"", "the check asks the engine");
	answer_held("/app/stop", 304, NULL);
	answer_held("/stop", 304, NULL);
	answer_held("/stop", status, NULL);
	has_part(stop_by(&d1, true), expected, name);
	world_end();
}

static size_t discarded;

static void on_discard(const struct volume_copy *copy, _unused_ void *userdata)
{
	discarded += copy->generation == 6;
	copies_drop(agentd->copies, copy->ns, copy->volume, copy->generation);
}

/* A candidate runs on a copy of the project's data. */
static void started(void)
{
	struct volume_order copy = { .volume = (char *)"data",
				     .generation = 6,
				     .disposable = true };

	stopped();
	copy.command = (struct agent_command){ (char *)"shop", d1.epoch, (char *)d1.id, 1,
					       (int64_t)d1.opened };
	discarded = 0;
	copies_on_discard(agentd->copies, on_discard, NULL);
	strv_push(&engine.volumes, xstrdup(COPY));
	copies_set(agentd->copies, &copy.command, copy.volume, copy.generation, COPY_RECEIVING);
	copies_confirm(agentd->copies, &copy);
	ask(SUBJECT_AGENT_START,
	    "{%s,'instance':'" WEB "','slot':0,'service':{'name':'web','image':'x'," RUNNING
	    ",'mounts':[{'volume':'data','target':'/"
	    "d'}]},'volumes':{'data':{}},'generations':{'data':'6'}}",
	    command(&d1));
	pass(3 * SECOND);
}

/* An instance of another namespace. */
static void start_neighbour(void)
{
	const uint64_t opened =
		store_put(STREAM_INTENT, "ployz.v1.intent.namespace.news",
			  "{\"namespace\":\"news\",\"writer\":\"d7\",\"epoch\":1,\"generation\":1,"
			  "\"open\":{\"deploy\":\"d7\",\"epoch\":1,\"generation\":1}}");
	_cleanup_free_ char *d7 =
		xasprintf("'namespace':'news','epoch':1,'deploy':'d7','generation':1,'opened':%llu",
			  (unsigned long long)opened);

	ask(SUBJECT_AGENT_LOCK, "{%s,'holder':'m1','reserve':{}}", d7);
	ask(SUBJECT_AGENT_START,
	    "{%s,'instance':'" NEIGHBOUR "','slot':0,'service':{'name':'web','image':'x'," RUNNING
	    "}}",
	    d7);
}

static void outcomes(void)
{
	started();
	start_neighbour();
	is(engine_state(WEB), "running", "a candidate runs on its copy");
	engine.hold = "DELETE";
	close_deploy(false);
	is_project(STOPPED, "after a failure, the project waits for the removal of the candidates");
	engine.hold = NULL;
	pass(5 * SECOND);
	is_project(AS_BEFORE, "and then runs again without an order");
	ok(!engine_find(WEB) && discarded, "the candidate and its copy are deleted");
	is(engine_state(NEIGHBOUR), "running", "the instance of another deploy stays");
	world_end();

	stopped();
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	agentd_kill();
	write_head(&d1, false, NULL, "");
	engine.hold = "/containers/json";
	agentd_begin();
	pass(LOCK_TERM_USEC + 5 * SECOND);
	is_project(STOPPED, "a restarted agentd first looks for candidates");
	engine.hold = NULL;
	pass(10 * SECOND);
	is_project(AS_BEFORE, "and then starts the project");
	is(engine_state(WEB), "none", "without a candidate that has no volume");
	world_end();

	stopped();
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	close_deploy(true);
	ok(!state_exists(FILE_NAME), "the commit ends the takeover");
	agentd_restart();
	pass(2 * LOCK_TERM_USEC);
	is_project(STOPPED, "the originals stay, and are stopped");
	is(engine_state(WEB), "running", "and the instance runs");
	world_end();
}

/* Answers agentd's request to attach with this phase; returns false if there is no request. */
static bool answer_attach(enum deploy_phase phase)
{
	struct deploy record = { .deploy = (char *)"d1", .phase = (int)phase };

	for (struct bus_request *r = store.requests; r; r = r->next) {
		const struct bus_request request = *r;

		if (!streq(r->stream, MACHINE " leased"))
			continue;
		bus_request_cancel(r);
		request.answered(NULL, &(struct deploy_accepted){ record.deploy, &record },
				 request.userdata);
		return true;
	}
	return false;
}

static void holder_dies(void)
{
	stopped();
	pass(LOCK_TERM_USEC - 2 * SECOND);
	ok(!answer_attach(DEPLOY_STARTING), "agentd waits while the lock is held");
	pass(10 * SECOND);
	ok(answer_attach(DEPLOY_STARTING), "it then asks leased to attach");
	pass(10 * SECOND);
	is_project(STOPPED, "the project stays stopped while the deploy may commit");
	answer_attach(DEPLOY_FAILED);
	pass(5 * SECOND);
	is_project(AS_BEFORE, "it runs again when leased reports the failure");
	world_end();

	stopped();
	store.away = true;
	pass(2 * LOCK_TERM_USEC);
	is_project(STOPPED, "a silent store starts nothing");
	lacks_part(problems_after(1), "has lost the outcome", "and has lost nothing");
	store.away = false;
	engine.refuse = "/app/start";
	open_deploy(&d2, NULL, "");
	take_lock(&d2);
	pass(5 * SECOND);
	has_part(problems_after(1), "does not run again after deploy d1",
		 "a failed return is a problem");
	has_part(stop_by(&d2, false), "deploy d1 is being undone",
		 "and keeps the next deploy away");
	engine.refuse = NULL;
	pass(5 * SECOND);
	is_project(AS_BEFORE, "agentd repeats it");
	lacks_part(problems_after(1), "Compose", "which ends the problem");
	world_end();

	stopped();
	store_put(STREAM_INTENT, "ployz.v1.intent.namespace.shop",
		  "{\"namespace\":\"shop\",\"writer\":\"d0\",\"generation\":2}");
	pass(2 * LOCK_TERM_USEC);
	is_project(STOPPED, "the project stays stopped if the store may have lost the commit");
	has_part(problems_after(1), "the store has lost the outcome of deploy d1",
		 "which is a problem");
	world_end();
}

static void directories(void)
{
	static const struct {
		const char *name, *state, *source;
		bool writes, refused;
	} rows[] = {
		{ "a directory with a writer is not copied", "running", "/srv/shop", true, true },
		{ "nor with one above it", "running", "/srv", true, true },
		{ "or below it", "running", "/srv/shop/a", true, true },
		{ "a reader does not matter", "running", "/srv/shop", false, false },
		{ "nor a stopped container", "exited", "/srv/shop", true, false },
		{ "nor another directory", "running", "/srv/shop2", true, false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *list =
			xasprintf("[{'Id':'c9','Names':['/"
				  "other'],'State':'%s','Mounts':[{'Source':'%s','RW':%s}]}]",
				  rows[i].state, rows[i].source, rows[i].writes ? "true" : "false");
		const char *adopt = "'volume':'data','volume_generation':6,'source':'/srv/shop'";

		stopped();
		engine.hold = "/containers/json";
		ask(SUBJECT_COPY_ADOPT, "{%s,%s}", command(&d1), adopt);
		engine.hold = "/volumes/create";
		answer_held("/containers/json", 200, list);
		ok(!pending("/volumes/create") == rows[i].refused, "%s", rows[i].name);
		ask(SUBJECT_COPY_ADOPT, "{%s,%s}", command(&d1), adopt);
		is_int((long long)count(answer.text, "docker stop other"), rows[i].refused,
		       "only a refusal names the container");
		world_end();
	}
}

static void remapped_users(void)
{
	begin();
	lacks_part(problems_after(1), "userns-remap", "an ordinary engine is no problem");
	agentd->engine->remaps = true;
	has_part(problems_after(1), "runs with userns-remap", "one that remaps users is");
	search();
	has_part(answer.text, "\"remaps\":true", "the search reports it");
	has_part(stop_by(&d1, false), "runs with userns-remap", "the stop is refused");
	is_project(AS_BEFORE, "and the project keeps running");
	world_end();
}

int main(void)
{
	searching();
	bound_volume();
	stopping();
	refusals();
	checking(304, DONE, "it passes if all containers are stopped");
	checking(204, "another program has started", "it fails if one has run");
	outcomes();
	holder_dies();
	directories();
	remapped_users();
	free(project);
	return surroundings_done();
}
