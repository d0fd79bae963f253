/* Tests that only a run starts the container of a job, and what stops or prevents a run. */
#include "tests/lib/surroundings.h"

#define DATA "'mounts':[{'volume':'data','target':'/data'}]"
#define JOB "'schedule':{'every':'1m'}," DATA

static struct deploy_of d1;
static const char *refusal;

static void run(void)
{
	struct control *control = control_get(agentd, WEB);

	refusal = control_job_claim(control) ? control_job_obstacle(control) : "it is claimed";
	if (!refusal)
		control_job_start(control);
}

static void start_with_volume(const char *service, const char *keys)
{
	ask(SUBJECT_AGENT_START,
	    "{%s,'instance':'shop.%s.0.d1','slot':0,'service':{'name':'%s','image':'x',%s},"
	    "'volumes':{'data':{}},'new_volumes':['data']}",
	    command(&d1), service, service, keys);
}

static void step(const char *word)
{
	if (*word == '=')
		engine_die(WEB, atoi(word + 1));
	else if (streq(word, "run"))
		run();
	else if (streq(word, "release"))
		control_job_release(control_get(agentd, WEB));
	else if (streq(word, "agentd"))
		agentd_restart();
	else if (streq(word, "outside"))
		container_start(engine_find(WEB));
	else if (streq(word, "writer"))
		start_with_volume("db", DATA);
	else if (streq(word, "seal"))
		ask(SUBJECT_COPY_SEAL, "{%s,'volume':'data','volume_generation':1}", command(&d1));
	else
		ask_ref(streq(word, "stop") ? SUBJECT_AGENT_STOP : SUBJECT_AGENT_RESUME, &d1, WEB);
	pass(SECOND);
}

/* =CODE is an exit. `reason` is the refusal of the last run, or else the listed reason. */
static const struct row {
	const char *steps, *label, *container, *reason;
} rows[] = {
	{ "", "idle", "created", NULL },
	{ "agentd", "idle", "created", NULL },
	{ "stop resume", "idle", "created", NULL },
	{ "run", "running", "running", NULL },
	{ "run run", "running", "running", "it is claimed" },
	{ "run =3 release", "idle", "exited", "its last run ended with exit code 3" },
	{ "run =3 release agentd", "idle", "exited", "its last run ended with exit code 3" },
	{ "run =0 release run", "running", "running", NULL },
	{ "run release", "idle", "exited", "its last run ended" },
	{ "run agentd", "idle", "exited", "its last run ended" },
	{ "outside", "idle", "exited", "its last run ended" },
	{ "run stop", "stopped", "exited", NULL },
	{ "run stop release resume", "idle", "exited", "its last run ended" },
	{ "stop run", "stopped", "created", "its instance is out of service" },
	{ "run seal", "idle", "exited", "its last run ended" },
	{ "seal run", "idle", "created", "a copy of its volumes is frozen or not live" },
	{ "writer run", "idle", "created", "another container can write" },
};

static void begin(void)
{
	refusal = NULL;
	world_with_deploy(&d1);
	start_with_volume("web", JOB);
	pass(SECOND);
}

static void check(const struct row *row)
{
	_cleanup_(strv_freep) char **steps = strv_split(row->steps, " ");
	_cleanup_(instance_freep) struct instance *listed = NULL;

	begin();
	for (char **word = steps; word && *word; word++)
		step(*word);
	listed = codec_copy(&instance_schema, facts_get(agentd->facts, WEB));
	control_job_describe(control_get(agentd, WEB), listed);
	is(instance_label(listed), row->label, row->steps);
	is(engine_state(WEB), row->container, "  its container");
	if (row->reason)
		has_part(refusal ?: listed->reason, row->reason, "  its reason");
	else
		is(refusal ?: listed->reason, NULL, "  it has no reason");
	world_end();
}

static void test_facts(void)
{
	uint64_t before;

	begin();
	before = facts_sequence(agentd->facts, facts_get(agentd->facts, WEB));
	for (int i = 0; i < 4; i++) {
		step("run");
		step("=1");
		step("release");
	}
	ok(before && facts_sequence(agentd->facts, facts_get(agentd->facts, WEB)) == before,
	   "runs store no fact");
	world_end();
}

static void test_new_writer(void)
{
	begin();
	step("run");
	step("writer");
	is(engine_state("shop.db.0.d1"), "created", "another writer waits for a run");
	step("=0");
	is(engine_state("shop.db.0.d1"), "running", "and starts after it");
	world_end();
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		check(&rows[i]);
	test_facts();
	test_new_writer();
	return surroundings_done();
}
