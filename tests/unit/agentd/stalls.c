/* Probes, pulls, exports and output lines that never complete, and exits by the OOM killer. */
#include "tests/lib/surroundings.h"

#define RUN "shop.web.-1.d1"
#define DIGEST "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define OOM "its process exceeded its memory limit (OOM) and ended with exit code 137"
#define PLAIN "its process ended with exit code 137"
#define LIMIT ",'resources':{'memory':'64M'}"

static struct deploy_of d1;

static void is_field(const char *field, const char *expected, const char *name)
{
	_cleanup_free_ char *got = published_field("shop", WEB, field);
	_cleanup_free_ char *quoted = xasprintf("\"%s\"", expected);

	is(got, quoted, name);
}

static void ask_run(const char *more)
{
	ask(SUBJECT_AGENT_RUN,
	    "{%s,'service':{'name':'web','image':'x','pre_deploy':{'command':['migrate']}%s}}",
	    command(&d1), more);
}

/* The kill hangs too, so every probe leaves two commands. */
static void hanging_probe(void)
{
	size_t before;

	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, "'ready':{'exec':['check'],'interval':'1s','timeout':'1s'}");
	pass(SECOND);
	engine.exec_hangs = true;
	pass(30 * SECOND);
	is_asked(WEB "/exec", 5, "two commands that hang are each followed by a kill");
	is_state(WEB, "unready", "the instance becomes unready");
	has_reason("no answer within 1", "with the reason");
	has_cause(INSTANCE_TIMED_OUT, "and with its cause");
	pass(1800 * SECOND);
	before = count(engine.asked.text, WEB "/exec");
	ok(before > 5 && before <= 11, "commands that cannot be killed become rare: %zu", before);
	engine.refuse = "/exec/e1/json";
	engine.exec_hangs = false;
	pass(10 * SECOND);
	is_asked(WEB "/exec", before, "no command starts while the state of the others is unknown");
	engine.refuse = NULL;
	engine.hold = "/exec/e1/json";
	pass(SECOND);
	respond_message(pending("/exec/e1/json"), 404, "no such exec");
	engine.hold = NULL;
	pass(SECOND);
	is_state(WEB, "ready", "a command that the engine has forgotten has ended");
	world_end();
}

static void prepare(const char *more)
{
	ask(SUBJECT_AGENT_PREPARE, "{%s,'image':'x'%s}", command(&d1), more);
}

static void stalled_pull(void)
{
	static const char line[] = "{\"status\":\"Waiting\"}\n";

	world_with_deploy(&d1);
	engine.no_image = true;
	engine.hold = "/images/create";
	prepare("");
	progress_clear();
	pass(PULL_IDLE_USEC - 1);
	is(progress_take(), "", "a short pause of a pull is not reported");
	pass(1);
	has_part(progress_take(), "fetching x: no progress for 30 s", "a longer one is");
	pass(PULL_STALL_USEC - PULL_IDLE_USEC - SECOND);
	has_part(progress_take(), "no progress for 270 s", "repeatedly");
	fake_piece(pending("/images/create"), 200, line, strlen(line));
	pass(PULL_STALL_USEC - 1);
	prepare("");
	has_part(answer.text, "\"pulling\"", "output restarts the timeout");
	pass(1);
	prepare("");
	has_part(answer.text, "\"failed\"", "a stalled pull fails");
	has_part(answer.text, "cannot fetch image x: no progress for 300 s; check",
		 "with the reason");
	ok(!pending("/images/create"), "and its request is cancelled");
	world_end();

	world_with_deploy(&d1);
	engine.no_image = true;
	engine.hold = "/images/create";
	prepare(",'digest':'" DIGEST "','reference':'x@sha256:1','from':'m2'");
	engine.hold = "/images/";
	pass(PULL_STALL_USEC);
	has_part(progress_take(), "copying x from machine m2",
		 "a machine that has the image replaces a stalled registry");
	world_end();

	world_with_deploy(&d1);
	prepare(",'pull':'always'");
	progress_clear();
	pass(2 * PULL_STALL_USEC);
	is(progress_take(), "", "a finished pull does not time out");
	world_end();
}

/* Polls as a copying machine does, so that the export is kept. */
static void poll_offer(uint64_t usec)
{
	for (uint64_t waited = 0; waited < usec; waited += 30 * SECOND) {
		pass(30 * SECOND);
		ask(SUBJECT_IMAGE_OFFER, "{'digest':'" DIGEST "'}");
	}
}

static void stalled_export(void)
{
	world_begin();
	engine.hold = "/get";
	poll_offer(EXPORT_STALL_USEC);
	fake_piece(pending("/get"), 200, "x", 1);
	poll_offer(EXPORT_STALL_USEC - 30 * SECOND);
	has_part(answer.text, "\"exporting\"", "a slow export continues");
	poll_offer(30 * SECOND);
	has_part(answer.text, "\"failed\"", "a stalled one fails");
	has_part(answer.text, "the engine has sent no data for 15 minutes", "with the reason");
	ok(!pending("/get"), "and its request is cancelled");
	world_end();
}

static void print(const char *text)
{
	char frame[64] = { 1, 0, 0, 0, 0, 0, 0, (char)strlen(text) };

	strcpy(frame + 8, text);
	fake_piece(pending("follow=1"), 200, frame, 8 + strlen(text));
	pass(0);
}

static void incomplete_lines(const char *name)
{
	printf("# %s\n", name);
	pass(SECOND);
	progress_clear();
	print("one\nprompt> ");
	pass(LINE_HOLD_USEC - 1);
	is_int((long long)count(progress_take(), "\n"), 1, "an incomplete line is held briefly");
	pass(1);
	has_part(progress_take(), "\"message\":\"prompt> \"", "and then sent");
	print("\n");
	pass(SECOND);
	is(progress_take(), "", "its newline adds no empty line");
	print("\n");
	has_part(progress_take(), "\"kind\":\"line\"", "a real empty line is sent");
	pass(LINE_HOLD_USEC - 1);
	print("two\nth");
	pass(LINE_HOLD_USEC - 1);
	print("ree\n");
	has_part(progress_take(), "\"message\":\"three\"",
		 "a line that is completed in time stays whole");
	for (int i = 0; i < 5; i++) {
		print(".");
		pass(LINE_HOLD_USEC / 5);
	}
	has_part(progress_take(), "\"message\":\".....\"", "a line that keeps growing is sent too");
	world_end();
}

static void output(void)
{
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	ask(SUBJECT_AGENT_LOGS, "{'stream':'s','namespace':'shop','follow':true}");
	incomplete_lines("logs -f");
	world_with_deploy(&d1);
	ask_run("");
	incomplete_lines("pre_deploy");
}

enum oom_report {
	OOM_NONE,
	OOM_EVENT_BEFORE,
	OOM_EVENT_AFTER,
	OOM_EVENT_DURING_LOGS,
	OOM_INSPECTION
};

static void kill_process(enum oom_report report)
{
	struct container *c = engine_find(WEB);

	c->oom = report == OOM_INSPECTION;
	engine.hold = report == OOM_EVENT_DURING_LOGS ? "/logs" : NULL;
	if (report == OOM_EVENT_BEFORE)
		engine_event(c, "oom");
	engine_die(WEB, 137);
	settle();
	if (report == OOM_EVENT_AFTER || report == OOM_EVENT_DURING_LOGS)
		engine_event(c, "oom");
	engine.hold = NULL;
	settle();
}

static void oom_of_candidate(void)
{
	static const struct {
		const char *name, *more;
		bool podman;
		enum oom_report report;
		const char *reason;
	} rows[] = {
		{ "the OOM event precedes the exit", RUNNING, false, OOM_EVENT_BEFORE, OOM },
		{ "it follows the exit", RUNNING, false, OOM_EVENT_AFTER, OOM },
		{ "it arrives while the output is read", RUNNING, false, OOM_EVENT_DURING_LOGS,
		  OOM },
		{ "only the inspection shows it", RUNNING LIMIT, false, OOM_INSPECTION, OOM },
		{ "the same with Podman", RUNNING LIMIT, true, OOM_INSPECTION, OOM },
		{ "Docker reports no OOM", RUNNING LIMIT, false, OOM_NONE, PLAIN },
		{ "Podman reports no OOM", RUNNING LIMIT, true, OOM_NONE,
		  "its process was killed, possibly for exceeding its memory limit (OOM), and "
		  "ended with exit code 137" },
		{ "Podman, without a limit", RUNNING, true, OOM_NONE, PLAIN },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *reason = xasprintf("%s before it was ready", rows[i].reason);

		engine.podman = rows[i].podman;
		world_with_deploy(&d1);
		ask_start(&d1, "web", 0, rows[i].more);
		pass(SECOND);
		kill_process(rows[i].report);
		is_field("reason", reason, rows[i].name);
		world_end();
	}
}

static void oom_of_committed(void)
{
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	ask_unlock(&d1);
	kill_process(OOM_EVENT_AFTER);
	pass(SECOND);
	is_field("reason", OOM "; restart pending", "a late OOM event of a ready instance");
	is_field("ended", OOM, "an inspection before the restart keeps the cause");
	engine_restart(WEB);
	pass(3 * SECOND);
	kill_process(OOM_NONE);
	is_field("ended", PLAIN, "the next exit does not inherit it");
	engine_restart(WEB);
	pass(3 * SECOND);
	engine_event(engine_find(WEB), "oom");
	pass(SECOND);
	is_field("ended", PLAIN, "the OOM kill of a child process does not change an earlier exit");
	container_end(engine_find(WEB), 137, "exited");
	pass(5 * SECOND);
	is_field("reason", OOM ", and the engine will not restart it",
		 "a final exit has the cause");
	world_end();
}

static void is_value(const char *field, const char *expected, const char *name)
{
	_cleanup_free_ char *got = published_field("shop", WEB, field);

	is(got ?: "absent", expected, name);
}

static void start_committed(void)
{
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	ask_unlock(&d1);
}

static void restart_process(void)
{
	engine_restart(WEB);
	pass(3 * SECOND);
}

static void cause_of_its_own_exit(void)
{
	start_committed();
	engine_find(WEB)->oom = true;
	engine_event(engine_find(WEB), "oom");
	pass(60 * SECOND);
	engine_die(WEB, 1);
	pass(SECOND);
	is_field("ended", "its process ended with exit code 1",
		 "an earlier OOM kill of a child is not the cause of an exit");
	restart_process();
	engine_event(engine_find(WEB), "oom");
	engine_die(WEB, 1);
	pass(SECOND);
	is_field("ended", "its process exceeded its memory limit (OOM) and ended with exit code 1",
		 "but one just before it is");
	restart_process();
	agentd_kill();
	engine_die(WEB, 2);
	engine_restart(WEB);
	agentd_restart();
	pass(3 * SECOND);
	is_value("ended", "absent", "an exit that agentd has not seen has no cause");
	world_end();
}

static void exit_while_unready(void)
{
	start_committed();
	engine_die(WEB, 0);
	settle();
	engine_restart(WEB);
	settle();
	kill_process(OOM_EVENT_BEFORE);
	is_field("reason", OOM "; restart pending",
		 "an unready instance has its last exit's cause");
	world_end();
}

static void repeated_exits(void)
{
	start_committed();
	engine_event(engine_find(WEB), "kill");
	engine_die(WEB, 143);
	settle();
	restart_process();
	is_value("recent_exits", "absent", "a stop through the engine is not counted");
	for (int i = 0; i < 3; i++) {
		pass(INSTANCE_QUIET_USEC / 2);
		kill_process(OOM_EVENT_BEFORE);
		restart_process();
	}
	is_state(WEB, "ready", "between two exits the instance is ready");
	is_value("recent_exits", "3", "and its exits are counted");
	agentd_restart();
	pass(INSTANCE_QUIET_USEC / 2);
	is_value("recent_exits", "3", "a new agentd keeps the count");
	pass(INSTANCE_QUIET_USEC);
	is_value("recent_exits", "absent", "a quiet period ends it");
	world_end();
}

static void oom_of_command(void)
{
	world_with_deploy(&d1);
	ask_run(LIMIT);
	engine_find(RUN)->oom = true;
	engine_die(RUN, 137);
	settle();
	ask_run(LIMIT);
	has_part(answer.text,
		 "migrate exceeded its memory limit (OOM) and ended with exit code 137",
		 "the OOM kill of a pre_deploy command");
	world_end();
}

int main(void)
{
	hanging_probe();
	stalled_pull();
	stalled_export();
	output();
	oom_of_candidate();
	oom_of_committed();
	cause_of_its_own_exit();
	exit_while_unready();
	repeated_exits();
	oom_of_command();
	return surroundings_done();
}
