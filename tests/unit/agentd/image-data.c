/* Tests who gets the data in an image's VOLUME when it is written late, or cannot be scanned. */
#include "tests/lib/fake-helper.h"

static struct deploy_of d2;

#define NEXT "shop.web.0.d2"
#define NAMES_WEB "web/0/" WEB "/d1"
#define FIRST "a2" /* the engine's second volume */
#define AS_BUILT "{'state':'done','files':2,'digest':'aa'}"
#define WRITTEN "{'state':'done','files':2,'digest':'bb'}"

/* Answers the next scan. */
static void scan(const char *step)
{
	job_end(job_take("\"files\""), step);
	pass(1000);
}

static void start_with(const struct deploy_of *deploy, const char *more)
{
	ask(SUBJECT_AGENT_START,
	    "{%s,'instance':'shop.web.0.%s','slot':0,'unmounted':['/v'],"
	    "'service':{'name':'web','image':'x'," RUNNING "%s}}",
	    command(deploy), deploy->id, more);
}

static void start(const struct deploy_of *deploy)
{
	start_with(deploy, "");
}

static void begin(void)
{
	machine_begin();
	engine.image_volume = "/v";
	start(&d1);
	is(engine_state(WEB), "created", "the first start waits for the scan");
	scan(AS_BUILT);
	pass(3 * SECOND);
	write_head(&d1, false, "d1", NAMES_WEB);
	ask_unlock(&d1);
	d2 = (struct deploy_of){ "d2", 6, 0 };
	open_deploy(&d2, "d1", NAMES_WEB);
	take_lock(&d2);
}

static bool next_inherits(void)
{
	const struct container *next = engine_find(NEXT);
	_cleanup_free_ char *text = next ? json_text(next->body) : NULL;

	return text && strstr(text, "\"" FIRST "\"") && streq(next->state, "running");
}

static void stop_first(const char *step, bool inherits, const char *name)
{
	begin();
	agentd_restart();
	ask_ref(SUBJECT_AGENT_STOP, &d2, WEB);
	start(&d2);
	scan(step);
	if (!inherits || !streq(step, WRITTEN))
		scan(inherits ? step : AS_BUILT);
	ok(next_inherits() == inherits, "%s", name);
	ask_ref(SUBJECT_AGENT_RESUME, &d2, WEB);
	pass(3 * SECOND);
	is(engine_state(WEB), inherits ? "exited" : "running", "  an inherited one has one writer");
	machine_end();
}

static void written_after_plan(void)
{
	_cleanup_free_ char *reason = NULL;

	begin();
	start(&d2);
	scan(WRITTEN);
	pass(SECOND);
	reason = published_field("shop", NEXT, "reason");
	ok(reason && strstr(reason, "must stop first"), "a write since the plan fails start-first");
	ask(SUBJECT_AGENT_LIST, "{'focus':'shop'}");
	ok(answer.text && strstr(answer.text, "\"/v\":\"image-" FIRST "\""),
	   "  and the next plan knows of it");
	machine_end();
}

static void removal(const char *step, bool stays, const char *name)
{
	begin();
	write_head(&d2, false, "d2", "");
	ask_unlock(&d2);
	ask_ref(SUBJECT_AGENT_REMOVE, &d2, WEB);
	scan(step);
	ok(strv_contains(engine.volumes, FIRST) == stays, "%s", name);
	if (stays) {
		ask(SUBJECT_COPY_REMOVE,
		    "{'namespace':'shop','volume':'image-" FIRST "','generation':1}");
		ok(!strv_contains(engine.volumes, FIRST), "  until it is removed by its name");
	}
	machine_end();
}

/* The deploy removes its own candidate, and a later one removes the resumed instance. */
static void failed_deploy(void)
{
	struct deploy_of d3 = { "d3", 7, 0 };

	begin();
	ask_ref(SUBJECT_AGENT_STOP, &d2, WEB);
	start(&d2);
	scan(WRITTEN);
	ask_ref(SUBJECT_AGENT_REMOVE, &d2, NEXT);
	ask_ref(SUBJECT_AGENT_RESUME, &d2, WEB);
	pass(3 * SECOND);
	is(engine_state(NEXT), "none", "a failed deploy removes the container that has inherited");
	ask_unlock(&d2);
	write_head(&d3, false, "d3", "");
	ask_ref(SUBJECT_AGENT_REMOVE, &d3, WEB);
	pass(3 * SECOND);
	is(engine_state(WEB), "none", "  a later one removes the old container");
	ok(strv_contains(engine.volumes, FIRST), "  and the data stays");
	machine_end();
}

static void committed_replacement(bool stops_first, const char *name)
{
	begin();
	if (stops_first)
		ask_ref(SUBJECT_AGENT_STOP, &d2, WEB);
	start_with(&d2, stops_first ? "" : ",'update':'start-first'");
	scan(WRITTEN);
	if (!stops_first)
		scan(AS_BUILT);
	pass(3 * SECOND);
	write_head(&d2, false, "d2", "web/0/" NEXT "/d2");
	ask_unlock(&d2);
	ask_ref(SUBJECT_AGENT_REMOVE, &d2, WEB);
	pass(3 * SECOND);
	if (stops_first) {
		const struct deploy_of d3 = { "d3", 7, 0 };

		write_head(&d3, false, "d3", "");
		ask_ref(SUBJECT_AGENT_REMOVE, &d3, NEXT);
		pass(3 * SECOND);
		is(engine_state(NEXT), "none", "a committed replacement is removed");
	}
	ok(strv_contains(engine.volumes, FIRST) == stops_first, "%s", name);
	machine_end();
}

static void lost_container(void)
{
	begin();
	engine_remove(WEB);
	scan(WRITTEN);
	start(&d2);
	pass(SECOND);
	ok(next_inherits(),
	   "the data of a container that another program has removed is inherited");
	machine_end();
}

static void unrecorded_heir(void)
{
	begin();
	ask_ref(SUBJECT_AGENT_STOP, &d2, WEB);
	start(&d2);
	state_replace("image-data.json", NULL);
	scan(WRITTEN);
	pass(SECOND);
	is(engine_state(NEXT), "none", "no container gets the data unless that is recorded");
	is_state(NEXT, "failed", "  and the instance fails");
	machine_end();
}

/* Another program runs the container before agentd has recorded the files of the image. */
static void started_before_scan(void)
{
	machine_begin();
	engine.image_volume = "/v";
	engine.quiet = true;
	engine.hold = "/create";
	start(&d1);
	engine.hold = "/json";
	settle();
	container_start(engine_find(WEB));
	engine.hold = NULL;
	settle();
	scan(WRITTEN);
	pass(3 * SECOND);
	ask(SUBJECT_AGENT_LIST, "{'focus':'shop'}");
	ok(answer.text && strstr(answer.text, "\"/v\":\"image-" FIRST "\""),
	   "the files of a container that has run do not count as those of its image");
	machine_end();
}

/* A directory in the place of the file makes its replacement fail. */
static void failed_save(void)
{
	_cleanup_free_ char *text = nullptr;

	begin();
	state_replace("image-data.json", nullptr);
	start(&d2);
	scan(WRITTEN);
	is_int(rmdir(state_path("image-data.json")), 0,
	       "a write is found while no record can be saved");
	agentd_health.poll(agentd);
	ok(file_read(state_path("image-data.json"), 1 << 16, &text, nullptr) == 0 &&
		   strstr(text, "\"written\":true"),
	   "  and the next poll saves it");
	machine_end();
}

int main(void)
{
	stop_first(AS_BUILT, false, "an unchanged directory is not inherited");
	stop_first(WRITTEN, true, "a written one is");
	stop_first(FULL, true, "and so is one that cannot be scanned");
	written_after_plan();
	removal(AS_BUILT, false, "an unchanged directory is deleted with its container");
	removal(WRITTEN, true, "a written one stays");
	removal(FULL, true, "and so does one that cannot be scanned");
	failed_deploy();
	committed_replacement(true, "  and the data that it has inherited stays");
	committed_replacement(false, "start-first gives the data up with the old container");
	lost_container();
	unrecorded_heir();
	started_before_scan();
	failed_save();
	return tap_done();
}
