/* Tests that agentd carries out volume.guard and volume.accept. */
#include "tests/lib/fake-helper.h"

#define STANDBY ",'mark':'m2'"

static const char *unwritable; /* part of the path of the files that cannot be created, or NULL */

int mkostemp(char *template, int flags)
{
	if (!unwritable || !strstr(template, unwritable))
		return mkostemps(template, 0, flags);
	errno = ENOSPC;
	return -1;
}

static void begin(void)
{
	machine_begin();
	ask(SUBJECT_AGENT_START,
	    "{%s,'instance':'" WEB "','slot':0,'volumes':{'data':{}},'service':{'name':'web',"
	    "'image':'x','restart':'always'," RUNNING
	    ",'mounts':[{'volume':'data','target':'/d'}]}}",
	    command(&d1));
	pass(3 * SECOND);
	write_head(&d1, false, "d1", "web/0/" WEB "/d1");
	ask_unlock(&d1);
	d1 = (struct deploy_of){ "d2", 6, 0 };
	open_deploy(&d1, "d1", "web/0/" WEB "/d1");
	take_lock(&d1);
	pass(SECOND);
}

/* Checks the container's restart policy, and what is stored about the live copy. */
static void is_marked(const char *expected, const char *name)
{
	_cleanup_(volume_copy_freep) struct volume_copy *copy = codec_new(&volume_copy_schema);
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

	marks_describe(agentd, OLD, copy);
	strbuf_printf(&text, "restart=%s%s", engine_find(WEB)->policy,
		      copy->guarded ? " guarded" : "");
	for (size_t i = 0; copy->marks && i < copy->marks->count; i++)
		strbuf_printf(&text, " %s=%lld", copy->marks->items[i].site,
			      (long long)copy->marks->items[i].epoch);
	if (copy->marks && copy->marks->accepted)
		strbuf_printf(&text, " accepted=%lld", (long long)copy->marks->accepted);
	is(text.text, expected, name);
}

static void guards(void)
{
	begin();
	order(SUBJECT_COPY_GUARD, 1, ",'mark':'/offsite'");
	is_step("done", NULL, "a backup leaves its mark");
	is_marked("restart=always /offsite=6", "  and guards nothing");
	engine.hold = "/update";
	order(SUBJECT_COPY_GUARD, 1, STANDBY);
	is_step("running", NULL, "a standby waits while the engine can start the container");
	engine.hold = NULL;
	pass(SECOND);
	order(SUBJECT_COPY_GUARD, 1, STANDBY);
	is_step("done", NULL, "  and then succeeds");
	is_marked("restart=no guarded /offsite=6 m2=6", "  with both marks");
	engine_die(WEB, 1);
	pass(5 * SECOND);
	is(engine_state(WEB), "running", "  agentd restarts the container itself");

	ask(SUBJECT_COPY_ACCEPT, "{'namespace':'shop','volume':'data','generation':1,'backup':9}");
	is_marked("restart=no guarded /offsite=6 m2=6 accepted=9",
		  "an accepted backup keeps the marks");
	machine_end();
}

static void refusals(void)
{
	begin();
	unwritable = "/guarded.";
	order(SUBJECT_COPY_GUARD, 1, STANDBY);
	is_step("failed", "cannot write under", "a guard that cannot be stored fails the standby");
	is_marked("restart=always", "  which leaves no mark");
	unwritable = NULL;

	engine.refuse = "/update";
	order(SUBJECT_COPY_GUARD, 1, "");
	is_step("failed", "cannot clear the restart policy",
		"a policy that stays fails the standby");
	engine.refuse = NULL;
	order(SUBJECT_COPY_GUARD, 1, "");
	is_step("done", NULL, "  and the next request tries again");
	is_marked("restart=no guarded", "  a request without a mark only guards");

	HOLDS(mkdir(state_path("captured." OLD), 0700) == 0);
	order(SUBJECT_COPY_GUARD, 1, STANDBY);
	is_step("failed", "cannot write under", "a mark that cannot be stored fails the standby");
	ask(SUBJECT_COPY_ACCEPT, "{'namespace':'shop','volume':'data','generation':1,'backup':9}");
	is_step("failed", NULL, "  and the acceptance of a backup");
	machine_end();
}

static void accepts_standby(void)
{
	struct capture capture = { .kind = CAPTURE_STANDBY, .name = STANDBY_NAME };
	struct volume_order keep = { .volume = "data", .generation = 4, .capture = &capture };
	const struct volume_copy *copy = NULL;

	machine_begin();
	keep.command = (struct agent_command){ "shop", d1.epoch, "d1", 1, (int64_t)d1.opened };
	state_set("d1", 4, COPY_RECEIVING);
	ask(SUBJECT_COPY_ACCEPT, "{'namespace':'shop','volume':'data','generation':4}");
	is_step("failed", "a deploy has changed the copy", "an incomplete copy is not accepted");
	HOLDS(copies_keep(agentd->copies, &keep, 0, 0) == 0);
	ask(SUBJECT_COPY_ACCEPT, "{'namespace':'shop','volume':'data','generation':4}");
	is_step("done", NULL, "a standby is");
	copy = copies_get(agentd->copies, "shop", "data", 4);
	is_int(copy->capture->kind, CAPTURE_MANUAL, "  no refresh replaces it any more");
	is(copy->capture->name, "before-rewind-4", "  and it has the name of a snapshot");
	machine_end();
}

int main(void)
{
	guards();
	refusals();
	accepts_standby();
	return tap_done();
}
