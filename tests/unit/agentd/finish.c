/* Tests instances that finish, restarts of candidates, and probes that come from the image. */
#include "tests/lib/surroundings.h"

#define ONCE "'once':true"
#define MAY "'may_finish':true"
#define RETRY "'ready':{'restart':true,'retries':10}"
#define IMAGE "'ready':{'image':true,'retries':5}"
#define CHECK "{'Healthcheck':{'Test':['CMD-SHELL','check'],'StartPeriod':10000000000}}"
#define EXPOSE "{'ExposedPorts':{'53/udp':{},'80/tcp':{},'81/tcp':{}}}"

static struct deploy_of d1;

static void exit_unseen(bool reboot)
{
	struct container *container = engine_find(WEB);

	agentd_kill();
	free(container->started_at);
	container->started_at = time_format(reboot ? SECOND : time_now_usec());
	engine_die(WEB, 0);
	agentd_begin();
}

static void step(const char *word)
{
	if (*word == '+')
		pass((uint64_t)atoi(word + 1) * SECOND);
	else if (*word == '=')
		engine_die(WEB, atoi(word + 1));
	else if (*word == '!')
		engine_event(engine_find(WEB), word + 1);
	else if (streq(word, "agentd"))
		agentd_restart();
	else if (streq(word, "unseen") || streq(word, "reboot"))
		exit_unseen(streq(word, "reboot"));
	else if (streq(word, "outage"))
		engine_lost(agentd->engine, "it restarts");
	else if (streq(word, "unlock"))
		ask_unlock(&d1);
	else if (streq(word, "start"))
		container_start(engine_find(WEB));
	else if (streq(word, "well") || streq(word, "sick"))
		engine.exec_code = streq(word, "sick");
	else
		ask_ref(streq(word, "stop") ? SUBJECT_AGENT_STOP : SUBJECT_AGENT_RESUME, &d1, WEB);
	settle();
}

/* Steps: +SECONDS pass, =CODE is an exit, !ACTION is an event of the engine. */
static const struct row {
	const char *service, *image, *steps, *label, *container, *reason;
} rows[] = {
	{ ONCE, NULL, "+620", "starting", "running", NULL },
	{ ONCE, NULL, "+640", "failed", "exited", "has not finished within" },
	{ ONCE, NULL, "=3 +2", "failed", "exited", "exit code 3" },
	{ ONCE, NULL, "=0 +2 unlock agentd +700", "finished", "exited", NULL },
	{ ONCE, NULL, "=0 +2 stop +1 agentd +1 resume +5", "finished", "exited", NULL },
	{ ONCE, NULL, "unseen +3", "finished", "exited", NULL },
	{ ONCE, NULL, "reboot +3", "failed", "exited", "unreachable" },
	{ ONCE, NULL, "=0 +2 unlock reboot +3", "finished", "exited", NULL },
	{ ONCE "," RETRY, NULL, "reboot +3", "starting", "running", "(start 2)" },
	{ ONCE, NULL, "!kill =0 +2", "failed", "exited", "because it was stopped" },
	{ ONCE, NULL, "outage =0 +2", "failed", "exited", "unreachable" },
	{ ONCE "," RETRY, NULL, "=1 +2 =1 +60 =0 +2", "finished", "exited", NULL },
	{ ONCE "," RETRY, NULL, "=1 +2 =1 +60 =1 +2", "failed", "exited", "after 3 starts" },
	{ RETRY, NULL, "=1 +1", "starting", "running", "(start 2)" },
	{ RETRY, NULL, "=1 agentd +5", "ready", "running", NULL },
	{ RETRY, NULL, "=1 stop +5", "stopped", "exited", NULL },
	{ MAY, NULL, "=0 +5", "finished", "exited", NULL },
	{ MAY, NULL, "=1 +5", "failed", "exited", "before it was ready" },
	{ MAY, NULL, "!kill =0 +5", "ready", "running", NULL },
	{ MAY, NULL, "+3 unlock =0 +2 agentd +5", "finished", "exited", NULL },
	{ MAY, NULL, "+3 unlock agentd +1 =0 +2", "finished", "exited", NULL },
	{ MAY, NULL, "+3 unlock =1 +5", "unready", "restarting", NULL },
	{ MAY, NULL, "+3 unlock !kill =0 +5", "ready", "running", NULL },
	{ MAY, NULL, "+3 unlock =0 !stop +5", "ready", "running", NULL },
	{ MAY, NULL, "+3 unlock =0 !stop +5 =0 +2", "finished", "exited", NULL },
	{ MAY, NULL, "+3 unlock outage =0 +5", "ready", "running", NULL },
	{ MAY ",'restart':'no'", NULL, "+3 unlock unseen +5", "ready", "running", NULL },
	{ MAY, NULL, "=0 +2 start +3 agentd +1", "ready", "running", NULL },
	{ IMAGE, "{'Healthcheck':{'Test':['NONE']}}", "+2", "ready", "running", NULL },
	{ IMAGE, CHECK, "+12 well +2", "ready", "running", NULL },
	{ IMAGE, CHECK, "+17", "failed", "exited", "/bin/sh: exit code 1" },
	{ IMAGE, CHECK, "well +2 agentd sick +9", "unready", "running", "image's HEALTHCHECK" },
	{ IMAGE ",'command':['x']", CHECK, "+18", "starting", "running", NULL },
	{ IMAGE ",'command':['x']", CHECK, "+21 agentd +9", "ready", "running", NULL },
	{ IMAGE ",'command':['x']", CHECK, "well +2 sick +40", "unready", "running", NULL },
	{ IMAGE ",'command':['x']", CHECK, "+21 +900", "ready", "running", NULL },
	{ IMAGE ",'command':['x']", CHECK, "+21 well +22 sick +40", "unready", "running", NULL },
	{ IMAGE ",'command':['x']", CHECK, "+900 well +301 sick +40", "unready", "running", NULL },
	{ IMAGE ",'command':['x']", CHECK, "+21 agentd well +9 sick +40", "unready", "running",
	  NULL },
	{ IMAGE ",'command':['x']", CHECK, "+21 well +22 agentd sick +40", "unready", "running",
	  NULL },
	{ IMAGE ",'command':['x']", EXPOSE, "+2", "ready", "running", NULL },
	{ IMAGE ",'ports':{'p':{'port':9}}", EXPOSE, "+9", "failed", "exited", "first TCP port" },
	{ IMAGE, "{'ExposedPorts':{'53/udp':{}}}", "+2", "ready", "running", NULL },
	{ IMAGE, EXPOSE, "+58", "starting", "running", NULL },
	{ IMAGE, EXPOSE, "+61 agentd +9", "ready", "running", NULL },
};

static void check(const struct row *row)
{
	_cleanup_(strv_freep) char **steps = strv_split(row->steps, " ");
	_cleanup_free_ char *name = xasprintf("%s: %s", row->service, row->steps);
	_cleanup_json_ json_t *image = row->image ? json_of(row->image) : NULL;

	world_with_deploy(&d1);
	engine.image_config = image;
	engine.exec_code = 1;
	ask_start(&d1, "web", 0, row->service);
	pass(SECOND);
	for (char **word = steps; *word; word++)
		step(*word);
	is(instance_label(facts_get(agentd->facts, WEB)), row->label, name);
	is(engine_state(WEB), row->container, "  its container");
	if (row->reason)
		has_reason(row->reason, "  its reason");
	world_end();
}

/* The steps apply to the first instance. The second one starts afterwards, with a failing check. */
static const struct successor {
	const char *image, *steps, *service;
	int ready_s;
	const char *next_image; /* NULL: the same */
} successors[] = {
	{ CHECK, "+21", "web", 5, NULL },
	{ CHECK, "+21 stop +1 agentd +1", "web", 5, NULL },
	{ CHECK, "+21", "other", 20, NULL },
	{ CHECK, "well +2", "web", 20, NULL },
	{ CHECK, "+21 well +22", "web", 20, NULL },
	{ EXPOSE, "+61", "web", 5, NULL },
	{ EXPOSE, "+61", "other", 60, NULL },
	{ EXPOSE, "+61", "web", 20, CHECK },
	{ EXPOSE, "+61", "web", 60, "{'ExposedPorts':{'7/tcp':{}}}" },
};

/* Returns a service for which the image's probe is a guess. */
static const char *guessing(const char *image)
{
	return streq(image, CHECK) ? IMAGE ",'command':['x']" : IMAGE;
}

static void check_successor(const struct successor *row)
{
	const char *next = row->next_image ? row->next_image : row->image;
	_cleanup_(strv_freep) char **steps = strv_split(row->steps, " ");
	_cleanup_free_ char *name = xasprintf("after %s, an instance of %s waits %d s", row->steps,
					      row->service, row->ready_s);
	_cleanup_free_ char *id = xasprintf("shop.%s.1.d1", row->service);
	_cleanup_json_ json_t *image = json_of(row->image), *next_image = json_of(next);

	world_with_deploy(&d1);
	engine.image_config = image;
	engine.exec_code = 1;
	ask_start(&d1, "web", 0, guessing(row->image));
	pass(SECOND);
	for (char **word = steps; *word; word++)
		step(*word);
	engine.exec_code = 1;
	take_lock(&d1);
	engine.image_config = next_image;
	ask_start(&d1, row->service, 1, guessing(next));
	pass((uint64_t)(row->ready_s - 1) * SECOND);
	is(instance_label(facts_get(agentd->facts, id)), "starting", name);
	pass(3 * SECOND);
	is(instance_label(facts_get(agentd->facts, id)), "ready", "  and is then ready");
	world_end();
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		check(&rows[i]);
	for (size_t i = 0; i < ARRAY_SIZE(successors); i++)
		check_successor(&successors[i]);
	return surroundings_done();
}
