/* Tests the probes of an instance that has been ready, and `ready.restart_after`. */
#include "tests/lib/surroundings.h"

#define EXEC(keys) "'ready':{'exec':['check']," keys "}"
#define SLOW EXEC("'check_interval':'10s','check_retries':3")
#define QUICK EXEC("'check_interval':'1s','check_retries':1")
#define RESTARTS EXEC("'check_interval':'1s','restart_after':'20s'")
#define HTTP "'ports':{'p':{'port':80}},'ready':{'http':{'port':'p'},'restart_after':'20s'}"
#define IMAGE(keys) "'ready':{'image':true" keys "}"
#define FROM_IMAGE ",'check_from_image':true"
#define HEALTHCHECK "{'Healthcheck':{'Test':['CMD','check'],'Interval':10000000000,'Retries':2}}"

static struct deploy_of d1;

static void commit_checks(const char *checks)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, "shop", NULL);
	_cleanup_free_ char *head =
		xasprintf("{'namespace':'shop','services':[{'name':'web','checks':%s,'slots':"
			  "[{'slot':0,'instance':'" WEB "','machine':'" MACHINE "'}]}]}",
			  checks);
	_cleanup_json_ json_t *json = json_of(head);
	_cleanup_free_ char *text = json_text(json);

	fake_entry(agentd->projection, subject, 1, text);
}

static void step(const char *word)
{
	if (*word == '+')
		pass((uint64_t)atoi(word + 1) * SECOND);
	else if (*word == '!')
		engine_event(engine_find(WEB), word + 1);
	else if (*word == '{')
		commit_checks(word);
	else if (*word == '/')
		engine.hold = word;
	else if (streq(word, "answer"))
		engine.hold = NULL;
	else if (streq(word, "away") || streq(word, "back"))
		engine.away = streq(word, "away");
	else if (streq(word, "well") || streq(word, "sick"))
		engine.exec_code = engine.sick = streq(word, "sick");
	else if (streq(word, "freeze") || streq(word, "thaw"))
		control_set_frozen(control_get(agentd, WEB), streq(word, "freeze"));
	else if (streq(word, "agentd"))
		agentd_restart();
	else if (streq(word, "stopped"))
		container_end(engine_find(WEB), 0, "exited");
	else if (streq(word, "started"))
		container_start(engine_find(WEB));
	else if (streq(word, "unlock"))
		ask_unlock(&d1);
	else
		ask_ref(SUBJECT_AGENT_DRAIN, &d1, WEB);
	settle();
}

/* Steps: +SECONDS pass, !ACTION is an event of the engine, {…} are the checks of a new head, and
 * requests with /PATH get no answer. */
static const struct row {
	const char *service, *steps, *label;
	int restarts;
} rows[] = {
	{ SLOW, "sick +27", "ready", 0 },
	{ SLOW, "sick +31", "unready", 0 },
	{ SLOW, "sick +31 well +2", "ready", 0 },
	{ SLOW, "sick +25 well +10 sick +20", "ready", 0 },
	{ SLOW, "sick +15 freeze thaw +15", "unready", 0 },
	{ QUICK, "sick +600", "unready", 0 },
	{ IMAGE(""), "sick +7", "unready", 0 },
	{ IMAGE(FROM_IMAGE), "sick +17", "ready", 0 },
	{ IMAGE(FROM_IMAGE), "sick +21", "unready", 0 },
	{ IMAGE(FROM_IMAGE ",'check_retries':1"), "sick +11", "unready", 0 },

	{ QUICK, "/exec +200", "ready", 0 },
	{ QUICK, "/exec/e1/start +200", "ready", 0 },
	{ QUICK, "/exec/e1/json +200", "ready", 0 },
	{ QUICK, "away +200", "ready", 0 },
	{ QUICK, "/exec +20 answer sick +70", "unready", 0 },

	{ RESTARTS, "sick +18", "unready", 0 },
	{ RESTARTS, "sick +23", "unready", 1 },
	{ HTTP, "sick +28", "unready", 1 },
	{ RESTARTS, "unlock sick +23 well +2", "ready", 1 },
	{ RESTARTS, "sick +300 agentd +300", "unready", 1 },
	{ RESTARTS, "sick +23 well +2 sick +23", "unready", 2 },
	{ RESTARTS, "sick +15 well +2 sick +15", "unready", 0 },
	{ RESTARTS, "sick +10 agentd +23", "unready", 1 },
	{ RESTARTS, "sick +10 agentd well +2", "ready", 0 },
	{ RESTARTS, "sick +10 started +100", "unready", 1 },
	{ RESTARTS, "sick +10 freeze +100 thaw +5", "unready", 0 },
	{ RESTARTS, "sick +10 freeze +100 thaw +15", "unready", 1 },
	{ RESTARTS, "!pause sick +100 !unpause +15", "unready", 0 },
	{ RESTARTS, "!pause sick +100 !unpause +23", "unready", 1 },
	{ RESTARTS, "sick +10 /exec +40 answer +5", "unready", 0 },
	{ RESTARTS, "sick +10 away +100 back +5", "unready", 0 },
	{ RESTARTS, "sick +10 drain +15", "draining", 0 },
	{ RESTARTS, "unlock /stop sick +23 agentd answer well +5", "ready", 1 },
	{ RESTARTS, "unlock /stop sick +23 stopped agentd answer well +5", "ready", 1 },
	{ RESTARTS ",'may_finish':true", "unlock /stop sick +23 stopped answer well +5", "ready",
	  1 },

	{ QUICK, "{'check_retries':50} sick +40", "ready", 0 },
	{ QUICK, "{'check_retries':50} agentd sick +40", "ready", 0 },
	{ QUICK, "sick +9 {'restart_after':'5s'} +7", "unready", 1 },
	{ QUICK, "away agentd {'check_retries':50} back sick +40", "ready", 0 },
	{ RESTARTS, "{} sick +100", "unready", 0 },
};

static void check(const struct row *row)
{
	_cleanup_(strv_freep) char **steps = strv_split(row->steps, " ");
	_cleanup_free_ char *name = xasprintf("%s: %s", row->service, row->steps);
	_cleanup_json_ json_t *image = json_of(HEALTHCHECK);

	world_with_deploy(&d1);
	engine.image_config = image;
	ask_start(&d1, "web", 0, row->service);
	pass(SECOND);
	for (char **word = steps; *word; word++)
		step(*word);
	is(instance_label(facts_get(agentd->facts, WEB)), row->label, name);
	is_int(facts_get(agentd->facts, WEB)->restarts, row->restarts, "  its restarts");
	is(engine_state(WEB), "running", "  its container");
	world_end();
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		check(&rows[i]);
	return surroundings_done();
}
