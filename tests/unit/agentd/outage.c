/* Tests when requests wait for an instance during a restart of the engine, and that a stop without
 * a grace period overtakes a slow one. */
#include "tests/lib/surroundings.h"

#include <sys/wait.h>

#define PROBED \
	"'ports':{'http':{'port':80}},'ready':{'interval':'1s','http':{'port':'http','path':'/'}}"

static struct deploy_of d1;

static void is_held(bool held, const char *name)
{
	_cleanup_free_ char *value = published_field("shop", WEB, "returning");

	is(value, held ? "true" : NULL, name);
}

/* The process of the container is a child of the test. */
static void world_with_web(const char *more)
{
	engine.pid = fork();
	if (engine.pid == 0) {
		alarm(60);
		pause();
		_exit(0);
	}
	HOLDS(engine.pid > 0);
	engine.no_live_restore = true;
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, more);
	pass(3 * SECOND);
	write_head(&d1, false, "d1", "web/0/" WEB "/d1");
	ask_unlock(&d1);
	pass(SECOND);
}

static void end_process(void)
{
	HOLDS(engine.pid > 0 && kill(engine.pid, SIGKILL) == 0 &&
	      waitpid(engine.pid, NULL, 0) == engine.pid);
	engine.pid = 0;
}

static void lose_engine(void)
{
	engine.away = engine.quiet = true;
	pass(SECOND);
}

static void end_container(void)
{
	end_process();
	container_end(engine_find(WEB), 143, "exited");
	pass(SECOND);
}

static void return_engine(bool starts)
{
	if (starts)
		container_start(engine_find(WEB));
	engine.away = engine.quiet = false;
	pass(SECOND);
}

static void shutdown_with_events(void)
{
	world_with_web(RUNNING);
	engine.closed = true;
	end_container();
	is_state(WEB, "unready", "a container that the engine's shutdown stops has not failed");
	is_held(true, "  and requests wait for it");
	engine.closed = false;
	return_engine(true);
	is_held(true, "  also while it starts");
	pass(3 * SECOND);
	is_state(WEB, "ready", "  and it returns");
	world_end();

	world_with_web(RUNNING);
	end_container();
	is_state(WEB, "failed", "one that an operator stops has failed");
	world_end();
}

static void exits_without_events(void)
{
	static const struct {
		const char *name, *service;
		bool held;
	} rows[] = {
		{ "unless-stopped", RUNNING, true },
		{ "always", RUNNING ",'restart':'always'", true },
		{ "on-failure", RUNNING ",'restart':'on-failure'", true },
		{ "no restart", RUNNING ",'restart':'no'", false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		world_with_web(rows[i].service);
		lose_engine();
		is_state(WEB, "ready", rows[i].name);
		end_container();
		is_state(WEB, "unready", "  the exit is noticed without the engine");
		is_held(rows[i].held, "  requests wait if it will return");
		return_engine(false);
		pass(3 * SECOND);
		is_state(WEB, rows[i].held ? "ready" : "failed", "  agentd applies the policy");
		world_end();
	}
}

static void long_outage(void)
{
	world_with_web(RUNNING);
	lose_engine();
	end_container();
	pass(60 * SECOND);
	is_held(false, "requests wait for at most a minute");
	return_engine(true);
	is_held(true, "  and again when the process starts");
	world_end();
}

static void slow_exit(void)
{
	world_with_web(PROBED);
	lose_engine();
	engine.sick = true;
	pass(10 * SECOND);
	is_held(true, "requests wait for a process that fails its probes during the shutdown");
	pass(60 * SECOND);
	is_held(false, "  for at most a minute");
	end_container();
	has_reason("has ended", "  and its exit replaces the reason");
	world_end();
}

static void ask_with_grace(enum subject_id subject, const struct deploy_of *deploy, int ms)
{
	ask(subject, "{%s,'instance':'" WEB "','grace_ms':%d}", command(deploy), ms);
}

static void shortened_stop(void)
{
	struct deploy_of d2 = { "d2", 6, 0 };

	world_with_web(RUNNING ",'stop_grace':'2m'");
	end_process();
	open_deploy(&d2, "d1", "web/0/" WEB "/d1");
	take_lock(&d2);
	engine.hold = "/stop";
	ask_with_grace(SUBJECT_AGENT_STOP, &d2, -1);
	ask_with_grace(SUBJECT_AGENT_STOP, &d2, 10000);
	is_asked("/kill", 0, "a shorter grace period does not change a stop");
	ask_with_grace(SUBJECT_AGENT_STOP, &d2, 0);
	is_asked("/kill", 1, "one of 0 kills the process");
	engine.hold = NULL;
	pass(SECOND);
	ask_with_grace(SUBJECT_AGENT_STOP, &d2, 0);
	is_asked("/kill", 1, "  unless it has stopped");
	ask_with_grace(SUBJECT_AGENT_RESUME, &d2, -1);
	pass(3 * SECOND);
	ask_with_grace(SUBJECT_AGENT_STOP, &d2, -1);
	is_asked("/stop?t=120", 2, "a resumed instance has its own grace period again");
	world_end();
}

int main(void)
{
	shutdown_with_events();
	exits_without_events();
	long_outage();
	slow_exit();
	shortened_stop();
	return surroundings_done();
}
