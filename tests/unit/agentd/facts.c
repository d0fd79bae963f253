/* Tests agentd's facts: the last query before the commit, which changes are appended, another
 * machine with the same id, and running pre_deploy commands. */
#include "tests/lib/quoted.h"
#include "tests/lib/surroundings.h"

static struct deploy_of d1;

#define BLOG "'namespace':'blog','epoch':5,'deploy':'b1','generation':1,'opened':%llu"

/* --- the last query */

static void query(void)
{
	struct reply reply = { .given = false };
	_cleanup_free_ char *text = NULL;

	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	ask(SUBJECT_AGENT_PROBE, "{%s,'instances':['" WEB "','shop.none.0.d1']}", command(&d1));
	is_answer("ok", "the candidates are inspected");
	ok(strstr(answer.text, "\"state\":\"ready\"") && count(answer.text, "\"sequence\":0}") == 1,
	   "  the answer has state and sequence: %s", answer.text);
	ok(count(answer.text, "\"sequence\"") == 2, "  one for each, in their order");
	engine.quiet = true;
	engine_die(WEB, 3);
	ask(SUBJECT_AGENT_PROBE, "{%s,'instances':['" WEB "']}", command(&d1));
	ok(strstr(answer.text, "\"state\":\"unready\""),
	   "a process that has ended, of which no event tells: %s", answer.text);
	is_state(WEB, "unready", "the fact fell with it");
	engine_restart(WEB);
	pass(3 * SECOND);
	ask(SUBJECT_AGENT_PROBE, "{%s,'instances':['" WEB "']}", command(&d1));
	pass(3 * SECOND);
	engine_die(WEB, 1);
	engine_restart(WEB);
	ask(SUBJECT_AGENT_PROBE, "{%s,'instances':['" WEB "']}", command(&d1));
	ok(strstr(answer.text, "\"state\":\"unready\""), "one that was restarted since: %s",
	   answer.text);
	engine.quiet = false;
	pass(5 * SECOND);
	text = xasprintf("{%s,'instances':['" WEB "']}", command(&d1));
	store.away = true;
	engine_die(WEB, 1);
	send_request(SUBJECT_AGENT_PROBE, text, &reply);
	pass(SECOND);
	ok(!reply.given, "it waits until the fact is acknowledged");
	pass(3 * SECOND);
	ok(reply.text && strstr(reply.text, "\"sequence\":0"), "or answers that it is not: %s",
	   reply.text);
	reply_clear(&reply);
	store.away = false;
	pass(5 * SECOND);
	engine.hold = "/json";
	send_request(SUBJECT_AGENT_PROBE, text, &reply);
	pass(4 * SECOND);
	is(code_of(&reply), "ENGINE", "an engine that does not answer is not taken for a state");
	reply_clear(&reply);
	engine.hold = NULL;
	world_end();
}

static void query_ends(void)
{
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING ",'restart':'no'");
	pass(3 * SECOND);
	engine.quiet = true;
	engine.hold = "/logs";
	engine_die(WEB, 3);
	ask(SUBJECT_AGENT_PROBE, "{%s,'instances':['" WEB "']}", command(&d1));
	is_state(WEB, "unready", "one that ended for good falls at once");
	ok(!answer.given, "the answer waits for its last output");
	engine.hold = NULL;
	settle();
	ok(answer.text && strstr(answer.text, "\"state\":\"failed\""), "then it has failed: %s",
	   answer.text);
	engine.quiet = false;
	world_end();
}

/* --- facts */

static void batches(void)
{
	size_t before;

	world_with_deploy(&d1);
	before = store.appends;
	ask_start(&d1, "web", 0, RUNNING);
	ask_start(&d1, "web", 1, RUNNING);
	ask_start(&d1, "web", 2, RUNNING);
	pass(SECOND);
	ok(store.appends - before <= 3, "three starts are %zu entries", store.appends - before);
	pass(5 * SECOND);
	before = store.appends;
	agentd_restart();
	pass(60 * SECOND);
	is_int((long long)(store.appends - before), 0, "nothing is appended when nothing changes");
	world_end();
}

static int stored_as(const char *state)
{
	_cleanup_free_ char *part = xasprintf("\"state\":\"%s\"", state);

	return (int)count(store_last(STREAM_FACTS, "ployz.v1.facts.m1.shop")->data, part);
}

/* Starts instances 10 ms apart, and returns when the first of them is ready. */
static void start_many(int n)
{
	world_with_deploy(&d1);
	for (int slot = 0; slot < n; slot++) {
		ask_start(&d1, "web", slot, RUNNING);
		pass(SECOND / 100);
	}
	pass(2 * SECOND - (uint64_t)n * SECOND / 100);
}

static void pauses(void)
{
	size_t before;

	start_many(2);
	is_int(stored_as("ready"), 1, "of two instances, the first is written when it is ready");
	world_end();

	start_many(10);
	before = store.appends;
	pass(9 * SECOND / 100);
	is_int(stored_as("ready"), 10, "of ten, the last is written when it is ready");
	ok(store.appends - before <= 3, "  9 changes are %zu entries", store.appends - before);
	world_end();

	start_many(100);
	before = store.appends;
	pass(SECOND / 10);
	engine_die(WEB, 1);
	settle();
	is_int(stored_as("unready"), 1, "a long list reports an exit at once");
	pass(89 * SECOND / 100);
	is_int(stored_as("starting"), 0, "  and also the last instance that becomes ready");
	ok(store.appends - before <= 12, "  100 changes are %zu entries", store.appends - before);
	world_end();
}

static void foreign_entry(const char *nonce)
{
	_cleanup_free_ char *text =
		xasprintf("{\"machine\":\"m1\",\"namespace\":\"shop\",\"instances\":[],\"nonce\":"
			  "\"%s\"}",
			  nonce);

	store_put(STREAM_FACTS, "ployz.v1.facts.m1.shop", text);
}

static void cloned(void)
{
	const struct entry *last;
	size_t appends;
	json_t *json;
	char *text;

	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	foreign_entry("somebody-else");
	last = store_last(STREAM_FACTS, "ployz.v1.facts.m1.shop");
	engine_die(WEB, 1);
	pass(60 * SECOND);
	ok(store_last(STREAM_FACTS, "ployz.v1.facts.m1.shop") == last,
	   "another machine with this id: its entry is not overwritten");
	ok(strstr(log_lines, "another machine with this id") && strstr(log_lines, "a different id"),
	   "the log says so, and what to do");
	ok(problem_is_found(&agentd_health, "another machine with this id"), "so does the status");
	appends = store.appends;
	engine_restart(WEB);
	pass(10 * SECOND);
	is_int((long long)(store.appends - appends), 0, "no append is tried any more");
	json = status_fn(agentd);
	text = json_text(json);
	ok(strstr(text, "\"cloned\":true"), "the namespace is marked: %s", text);
	free(text);
	json_decref(json);
	take_lock(&d1);
	ask_start(&d1, "web", 1, RUNNING);
	is_answer("REFUSED", "nothing is started");
	ok(answer.failure.hint && strstr(answer.failure.hint, "a different id"), "  %s; %s",
	   answer.failure.message, answer.failure.hint);
	ask(SUBJECT_AGENT_RUN,
	    "{%s,'service':{'name':'web','image':'x','pre_deploy':{'command':['x']}}}",
	    command(&d1));
	is_answer("REFUSED", "nothing is run");
	agentd_restart();
	take_lock(&d1);
	ask_start(&d1, "web", 1, RUNNING);
	is_answer("ok", "a restart, when the operator has decided, reads the facts anew");
	world_end();
}

/* A late write of an earlier process is not mistaken for a clone. */
static void late_write(void)
{
	_cleanup_free_ char *nonce = NULL;

	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	ask_unlock(&d1);
	nonce = xasprintf("%s-x", records_incarnation(agentd->records));
	agentd_restart();
	foreign_entry(nonce);
	engine_die(WEB, 1);
	pass(5 * SECOND);
	is_state(WEB, "unready", "it is written over");
	ok(!strstr(log_lines, "another machine"), "and no other machine is suspected");
	store.lost = true;
	engine_restart(WEB);
	pass(SECOND);
	store.lost = false;
	pass(5 * SECOND);
	is_state(WEB, "ready", "an own write without an answer is recognised");
	ok(!strstr(log_lines, "another machine"), "and no other machine is suspected");
	world_end();
}

static void refused(void)
{
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	ask_unlock(&d1);
	store.full = true;
	engine_die(WEB, 1);
	take_lock(&d1);
	pass(3 * SECOND);
	ask_start(&d1, "web", 1, RUNNING);
	is_answer("REFUSED", "a store that takes no facts: nothing is started");
	ok(strstr(answer.failure.message, "no space left"), "  %s", answer.failure.message);
	is_int((long long)count(log_lines, "cannot append the facts"), 1, "that is logged once");
	store.full = false;
	pass(3 * SECOND);
	is_state(WEB, "unready", "when it takes them again, they are there");
	take_lock(&d1);
	ask_start(&d1, "web", 1, RUNNING);
	is_answer("ok", "and what is asked is started");
	world_end();
}

/* The refused start is undone before the store accepts facts again. Nothing remains to be written,
 * so no later append would end the refusal. */
static void refusal_forgotten(void)
{
	struct deploy_of d2 = { "d2", 6, 0 };

	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	store.full = true;
	ask_start(&d1, "web", 1, RUNNING);
	pass(3 * SECOND);
	ask_start(&d1, "web", 2, RUNNING);
	is_answer("REFUSED", "while the disk is full nothing is started");
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, "shop.web.1.d1");
	pass(SECOND);
	open_deploy(&d2, NULL, "");
	take_lock(&d2);
	pass(3 * SECOND);
	store.full = false;
	pass(3 * SECOND);
	take_lock(&d2);
	ask_start(&d2, "web", 1, RUNNING);
	is_answer("ok", "with room and nothing left to write, a start is accepted");
	pass(3 * SECOND);
	is_state("shop.web.1.d2", "ready", "and its fact is stored");
	world_end();
}

/* A deploy of another namespace, with a lock; returns the sequence of its opening entry. */
static uint64_t open_blog(void)
{
	uint64_t opened =
		store_put(STREAM_INTENT, "ployz.v1.intent.namespace.blog",
			  "{\"namespace\":\"blog\",\"writer\":\"b1\",\"epoch\":5,\"generation\":1,"
			  "\"open\":{\"deploy\":\"b1\",\"epoch\":5,\"generation\":1}}");

	ask(SUBJECT_AGENT_LOCK, "{" BLOG ",'holder':'m1','reserve':{}}",
	    (unsigned long long)opened);
	return opened;
}

static void start_blog(uint64_t opened)
{
	ask(SUBJECT_AGENT_START,
	    "{" BLOG
	    ",'instance':'blog.web.0.b1','slot':0,'service':{'name':'web','image':'x'," RUNNING
	    "}}",
	    (unsigned long long)opened);
}

/* Another namespace has nothing left to write: the refused write of this one is still outstanding.
 */
static void refusal_stays(void)
{
	uint64_t opened;

	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	opened = open_blog();
	start_blog(opened);
	is_answer("ok", "an instance of another namespace");
	pass(3 * SECOND);
	store.full = true;
	engine_die(WEB, 1);
	pass(3 * SECOND);
	ok(facts_refused(agentd->facts, "shop"), "the store refuses the facts of one namespace");
	ask(SUBJECT_AGENT_REMOVE, "{" BLOG ",'instance':'blog.web.0.b1'}",
	    (unsigned long long)opened);
	for (int i = 0; i < 40 && facts_refused(agentd->facts, "shop"); i++)
		pass(SECOND / 10);
	ok(facts_refused(agentd->facts, "shop"), "nothing of the other one ends the refusal");
	world_end();
}

/* Many instances with many ports reach the maximum size of an entry. */
static void too_large(void)
{
	struct deploy_of d2 = { "d2", 6, 0 };
	uint64_t opened;
	size_t appends;

	world_with_deploy(&d1);
	opened = open_blog();
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	store.largest = strlen(store_last(STREAM_FACTS, "ployz.v1.facts.m1.shop")->data) + 100;
	ask_start(&d1, "web", 1, RUNNING);
	pass(3 * SECOND);
	ask_start(&d1, "web", 2, RUNNING);
	is_answer("TOO_LARGE", "a namespace whose facts are too large for an entry: no more of it");
	appends = store.appends;
	pass(10 * SECOND);
	is_int((long long)(store.appends - appends), 0, "they are not sent again unchanged");
	start_blog(opened);
	is_answer("ok", "refused: one namespace's facts stop the others (size of an entry)");
	pass(3 * SECOND);
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, "shop.web.1.d1");
	pass(3 * SECOND);
	open_deploy(&d2, NULL, "");
	take_lock(&d2);
	pass(3 * SECOND);
	ask_start(&d2, "web", 1, RUNNING);
	is_answer("ok", "with fewer of them it starts instances again");
	store.largest = 0;
	world_end();
}

/* Reading back fails too, and an entry cannot be decoded. */
static void read_back(void)
{
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	ask_unlock(&d1);
	store.away = true;
	engine_die(WEB, 1);
	settle();
	for (int i = 0; i < 40; i++) {
		store_time_out();
		pass(SECOND);
	}
	is_int((long long)count(log_lines, "cannot append the facts"), 1,
	       "a store that does not answer is logged once");
	store.away = false;
	pass(15 * SECOND);
	is_state(WEB, "unready", "when it does, the facts are there");
	ok(strstr(log_lines, "accepts facts again"), "that is logged too");
	store_put(STREAM_FACTS, "ployz.v1.facts.m1.shop", "{\"machine\":7}");
	engine_restart(WEB);
	pass(5 * SECOND);
	ok(strstr(log_lines, "another machine with this id"),
	   "an entry that cannot be decoded is not this machine's");
	agentd_restart();
	ok(strstr(log_lines, "cannot decode entry"), "at the start it is reported");
	pass(5 * SECOND);
	is_state(WEB, "ready", "what runs is adopted, however often it was restarted before");
	engine_die(WEB, 1);
	pass(5 * SECOND);
	is_state(WEB, "unready", "and replaced by the next change");
	world_end();
}

/* A healthy instance whose facts are lost, while its probe fails. */
static void lost(void)
{
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0,
		  "'ports':{'http':{'port':80}},'ready':{'http':{'port':'http','path':'/'},"
		  "'interval':'1s','retries':3}");
	pass(3 * SECOND);
	is_state(WEB, "ready", "an instance is ready");
	agentd_kill();
	store_put(STREAM_FACTS, "ployz.v1.facts.m1.shop",
		  "{\"machine\":\"m1\",\"namespace\":\"shop\",\"instances\":[]}");
	engine.sick = true;
	agentd_begin();
	pass(60 * SECOND);
	is(engine_state(WEB), "running", "its facts are lost and it is slow: it is not stopped");
	is_state(WEB, "unready", "it is unready");
	engine.sick = false;
	pass(20 * SECOND);
	is_state(WEB, "ready", "until it is ready again");
	world_end();
}

/* The store is an older copy, which an operator has accepted: its generation is higher. */
static void reverted(void)
{
	const struct entry *last;

	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	is_state(WEB, "ready", "an instance is ready");
	store_revert_facts();
	is_state(WEB, NULL, "the store is an older copy without it");
	pass(60 * SECOND);
	d1.opened = store_put(STREAM_INTENT, "ployz.v1.intent.namespace.shop",
			      "{\"namespace\":\"shop\",\"writer\":\"d2\",\"epoch\":6,"
			      "\"generation\":2,\"open\":{\"deploy\":\"d2\",\"epoch\":6,"
			      "\"generation\":2}}");
	ask(SUBJECT_AGENT_FENCE,
	    "{'namespace':'shop','epoch':6,'deploy':'d2','generation':2,'opened':%llu}",
	    (unsigned long long)d1.opened);
	is_answer("ok", "the next deploy opens in the next generation");
	pass(5 * SECOND);
	last = store_last(STREAM_FACTS, "ployz.v1.facts.m1.shop");
	ok(last && strstr(last->data, WEB), "and the facts are stored again");
	world_end();
}

static void recovered(void)
{
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	store_revert_facts();
	store_migrate();
	pass(3 * SECOND);
	is_state(WEB, "ready", "the facts are stored again in a new generation, without a deploy");
	world_end();
}

/* The machine has gone back in time, and the recovered store has the entry of a later process. */
static void recovered_newer(void)
{
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	foreign_entry("forgotten");
	store_migrate();
	pass(5 * SECOND);
	is_state(WEB, "ready", "an unknown entry of an earlier generation is replaced");
	ok(!facts_refused(agentd->facts, NULL), "and is not taken for a clone");
	foreign_entry("other");
	engine_die(WEB, 1);
	pass(60 * SECOND);
	ok(facts_refused(agentd->facts, NULL), "unlike one of the new generation");
	world_end();
}

/* agentd restarts and loads the fact that `command` caused, although it has resumed the instance.
 */
static void resume_lost(enum subject_id command)
{
	static const char subject[] = "ployz.v1.facts.m1.shop";
	_cleanup_free_ char *older = NULL;

	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	ask_ref(command, &d1, WEB);
	pass(3 * SECOND);
	older = xstrdup(store_last(STREAM_FACTS, subject)->data);
	ask_ref(SUBJECT_AGENT_RESUME, &d1, WEB);
	pass(3 * SECOND);
	write_head(&d1, false, "d1", "web/0/" WEB "/d1");
	ask_unlock(&d1);
	pass(3 * SECOND);
	agentd_kill();
	store_put(STREAM_FACTS, subject, older);
	agentd_begin();
	pass(10 * SECOND);
	is_state(WEB, "ready", "an outdated fact does not take a resumed instance out of service");
	world_end();
}

static void policy_lost(void)
{
	static const char subject[] = "ployz.v1.intent.policy.shop";
	struct entry *entry;

	world_with_deploy(&d1);
	store_put(STREAM_INTENT, subject, "{\"namespace\":\"shop\",\"instances\":1}");
	entry = store.entries;
	store_migrate();
	settle();
	store_migrate();
	settle();
	ask_start(&d1, "web", 0, RUNNING);
	ask_start(&d1, "web", 1, RUNNING);
	is_answer("REFUSED", "a policy stays in effect in a new generation that has it");
	entry->subject[0] = '?';
	store_migrate();
	settle();
	ask_start(&d1, "web", 1, RUNNING);
	is_answer("ok", "a policy is dropped in a new generation that lacks it");
	world_end();
}

static void judged(void)
{
	static const struct {
		const char *name;
		bool there;
		const char *nonce;
		uint64_t sequence, expected;
		const char *previous;
		enum facts_verdict verdict;
	} rows[] = {
		{ "no entry", false, NULL, 0, 5, "p", FACTS_RETRY },
		{ "an older one: the store has gone back", true, "x-1", 4, 5, "p", FACTS_RETRY },
		{ "the expected one", true, "x-1", 5, 5, "p", FACTS_RETRY },
		{ "the one that was sent", true, "me-7", 6, 5, "p", FACTS_STORED },
		{ "an earlier one of this process", true, "me-6", 6, 5, "p", FACTS_RETRY },
		{ "one of the last process", true, "p-6", 6, 5, "p", FACTS_RETRY },
		{ "one whose writer only begins like it", true, "me2-6", 6, 5, "p", FACTS_CLONED },
		{ "another machine's", true, "x-1", 6, 5, "p", FACTS_CLONED },
		{ "without a nonce", true, NULL, 6, 5, NULL, FACTS_CLONED },
		{ "of an unknown last process", true, "-6", 6, 5, "", FACTS_CLONED },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const struct instances entry = { .nonce = (char *)rows[i].nonce };

		is_int(facts_judge(rows[i].there ? &entry : NULL, rows[i].sequence,
				   rows[i].expected, "me-7", "me", rows[i].previous),
		       rows[i].verdict, rows[i].name);
	}
}

/* --- pre_deploy */

#define PRE "shop.web.-1.d1"

static void ask_run(void)
{
	ask(SUBJECT_AGENT_RUN,
	    "{%s,'service':{'name':'web','image':'x','pre_deploy':{'command':['migrate'],"
	    "'timeout':'60s'}}}",
	    command(&d1));
}

/* Its holder renews the lock. */
static void pass_locked(uint64_t seconds)
{
	for (; seconds > 20; seconds -= 20) {
		pass(20 * SECOND);
		take_lock(&d1);
	}
	pass(seconds * SECOND);
}

static void pre_deploy(void)
{
	_cleanup_free_ char *slot = NULL, *address = NULL, *deploy = NULL;

	world_with_deploy(&d1);
	ask_run();
	ok(strstr(answer.text, "\"running\""), "a command runs: %s", answer.text);
	slot = published_field("shop", PRE, "slot");
	address = published_field("shop", PRE, "address");
	deploy = published_field("shop", PRE, "deploy");
	is(slot, "-1", "it is published, with slot -1");
	ok(address && strstr(address, "10.101.1."), "its address %s", address);
	is(deploy, "\"d1\"", "and its deploy");
	is_state(PRE, "starting", "as starting");
	ask(SUBJECT_AGENT_LIST, "{'namespace':'shop'}");
	ok(strstr(answer.text, PRE), "a list has it");
	engine.output = (char *)"migrating\n";
	engine.quiet = true;
	engine_die(PRE, 0);
	settle();
	engine.quiet = false;
	ok(!published("shop", PRE), "when it has ended it is not published");
	ok(n_progress && strstr(progress[n_progress - 1].text, "migrating") &&
		   streq(progress[n_progress - 1].id, "d1"),
	   "its output is progress");
	ask_run();
	ok(strstr(answer.text, "\"done\""), "and done: %s", answer.text);
	is(engine_state(PRE), "none", "its container is removed");
	ok(!records_expect(agentd->records, PRE), "and its record");
	world_end();
	world_with_deploy(&d1);
	engine.refuse = "DELETE";
	ask_run();
	engine_die(PRE, 0);
	settle();
	ok(records_id(agentd->records, PRE) && strstr(log_lines, "cannot remove the pre_deploy"),
	   "one that cannot be removed stays recorded");
	world_end();
	world_with_deploy(&d1);
	ask_run();
	engine_die(PRE, 4);
	settle();
	ask_run();
	ok(strstr(answer.text, "\"failed\"") && strstr(answer.text, "exit code 4"), "%s",
	   answer.text);
	world_end();
	world_with_deploy(&d1);
	ask_run();
	pass_locked(61);
	take_lock(&d1);
	ask_run();
	ok(strstr(answer.text, "did not finish within 60 s"), "a limit: %s", answer.text);
	is_asked("/stop", 1, "it is stopped");
	world_end();
}

/* Podman sometimes never ends the followed output of a process that has exited. */
static void pre_deploy_endless(void)
{
	world_with_deploy(&d1);
	engine.endless_follow = true;
	engine.output = (char *)"no such table\n";
	ask_run();
	engine_die(PRE, 4);
	pass(SECOND);
	ask_run();
	ok(strstr(answer.text, "\"running\""), "its output is awaited: %s", answer.text);
	pass(2 * SECOND);
	ask_run();
	ok(strstr(quoted(answer.text), "exit code 4; its last line: no such table"),
	   "output that does not end is read again without following: %s", answer.text);
	is_int((long long)count(quoted(answer.text), "no such table"), 1, "once");
	is(engine_state(PRE), "none", "its container is removed");
	world_end();
	world_with_deploy(&d1);
	engine.hold = "/logs";
	ask_run();
	engine_die(PRE, 0);
	pass(5 * SECOND);
	ask_run();
	ok(strstr(answer.text, "\"done\""), "without any output its exit code decides: %s",
	   answer.text);
	world_end();
	world_with_deploy(&d1);
	engine.hold = "/logs";
	ask_run();
	pass_locked(61);
	pass(5 * SECOND);
	take_lock(&d1);
	ask_run();
	ok(strstr(answer.text, "did not finish within 60 s"), "and the limit holds: %s",
	   answer.text);
	engine.hold = NULL;
	settle();
	world_end();
}

static void ask_remove(void)
{
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, PRE);
}

static void ask_unlocked(void)
{
	ask_unlock(&d1);
}

/* Its container exists, so that its deploy can ask for the outcome. */
static void is_left(const char *name)
{
	_cleanup_free_ char *address = published_field("shop", PRE, "address");

	is_state(PRE, "stopped", name);
	ok(!address, "  it has no address");
	ask_unlocked();
	pass(SECOND);
	is(engine_state(PRE), "none", "  its container is removed with the end of its deploy");
	ok(!published("shop", PRE), "  then it is not published");
	world_end();
}

/* agentd is killed while the command runs or before it has started; also with Podman's state
 * names. */
static void pre_deploy_restarts(void)
{
	static const char *const made[] = { "created", "configured", "initialized" };

	for (size_t i = 0; i < ARRAY_SIZE(made); i++) {
		world_with_deploy(&d1);
		engine.hold = "/start";
		ask_run();
		agentd_restart();
		engine.hold = NULL;
		engine_find(PRE)->state = made[i];
		take_lock(&d1);
		ask_run();
		is(engine_state(PRE), "running", made[i]);
		ok(published("shop", PRE), "it is published");
		agentd_restart();
		ok(published("shop", PRE), "after a restart it still is");
		ask_run();
		engine_die(PRE, 0);
		engine_find(PRE)->state = i ? "stopped" : "exited";
		settle();
		ask_run();
		ok(strstr(answer.text, "\"done\""), "what has run is not run again: %s",
		   answer.text);
		is_asked("/start", 1, "once");
		world_end();
	}
	for (int code = 0; code < 2; code++) {
		world_with_deploy(&d1);
		ask_run();
		engine_die(PRE, code);
		settle();
		is(engine_state(PRE), "none", "a command has ended");
		agentd_restart();
		ask_run();
		ok(strstr(answer.text, code ? "\"failed\"" : "\"done\"") &&
			   (!code || strstr(answer.text, "ended with exit code 1")),
		   "its deploy gets the outcome after a restart: %s", answer.text);
		is_asked("/start", 1, "it is not run again");
		world_end();
	}
	world_with_deploy(&d1);
	ask_run();
	agentd_kill();
	engine.quiet = true;
	engine_find(PRE)->state = "exited";
	engine.quiet = false;
	agentd_begin();
	is_left("one that ended while agentd was away");
	world_with_deploy(&d1);
	ask_run();
	agentd_restart();
	engine_die(PRE, 0);
	settle();
	is_left("one that ends and nobody asks for");
	world_with_deploy(&d1);
	store.away = true;
	ask_run();
	agentd_kill();
	store.away = false;
	agentd_begin();
	is_state(PRE, "starting", "one whose fact was not stored is published after a restart");
	ask_remove();
	pass(SECOND);
	is(engine_state(PRE), "none", "  and can be removed");
	world_end();
}

/* Leftovers of another deploy, and a container that only has the same labels. */
static void pre_deploy_sweep(void)
{
	struct deploy_of d2 = { "d2", 6, 0 };
	struct container *copy;

	world_with_deploy(&d1);
	ask_run();
	copy = engine_make("copied", engine_find(PRE)->labels);
	container_start(copy);
	agentd_restart();
	open_deploy(&d2, NULL, "");
	take_lock(&d2);
	pass(SECOND);
	is(engine_state(PRE), "none", "the next deploy removes what an earlier one has left");
	ok(!published("shop", PRE), "it is not published any more");
	is(engine_state("copied"), "running", "a copy of it stays");
	world_end();
}

static void lapse(void)
{
	pass(31 * SECOND);
}

static void supersede(void)
{
	struct deploy_of d2 = { "d2", 6, 0 };

	open_deploy(&d2, NULL, "");
	ask(SUBJECT_AGENT_FENCE, "{%s}", command(&d2));
}

/* A command does not outlive its deploy, whichever process of agentd has started it. */
static void pre_deploy_ends(void)
{
	static const struct {
		const char *name;
		void (*end)(void);
	} ends[] = {
		{ "its deploy removes it", ask_remove },
		{ "the lock is released", ask_unlocked },
		{ "the lock lapses", lapse },
		{ "another deploy has opened the namespace", supersede },
	};

	for (size_t i = 0; i < 2 * ARRAY_SIZE(ends); i++) {
		const char *when = i % 2 ? "after a restart" : "by itself";

		world_with_deploy(&d1);
		ask_run();
		if (i % 2)
			agentd_restart();
		is(engine_state(PRE), "running", "a command runs");
		ends[i / 2].end();
		pass(SECOND);
		is(engine_state(PRE), "none", ends[i / 2].name);
		ok(!published("shop", PRE), "  it is not published any more (%s)", when);
		world_end();
	}
	world_with_deploy(&d1);
	engine.hold = "/containers/create";
	ask_run();
	ask_remove();
	engine.hold = NULL;
	agentd_restart();
	take_lock(&d1);
	ask_run();
	is_answer("REFUSED", "one that was removed before it ran is not started later");
	world_end();
}

/* An append is stored, but its answer is lost. */
static void lose_answer(void)
{
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	store.lost = true;
	store.appends = 0;
	ask_ref(SUBJECT_AGENT_DRAIN, &d1, WEB);
	store.lost = false;
}

static void unknown_outcomes(void)
{
	lose_answer();
	store.away = true;
	pass(FACTS_APPEND_USEC);
	store_time_out();
	pass(0);
	store.away = false;
	pass(5 * SECOND);
	ok(facts_sequence(agentd->facts, facts_get(agentd->facts, WEB)) == store.facts,
	   "an append is recognised even after its deadline");
	is_int((long long)store.appends, 1, "and is not repeated");
	world_end();

	lose_answer();
	foreign_entry("other");
	pass(5 * SECOND);
	ok(facts_refused(agentd->facts, NULL), "another machine's entry after it reveals a clone");
	world_end();
}

/* The list returns to its last acknowledged content while a write is in doubt. */
static void undone_in_doubt(void)
{
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	store.lost = true;
	ask_run();
	store.lost = false;
	store.away = true;
	is_int(stored_as("starting"), 1, "a fact is stored without an acknowledgement");
	ask_remove();
	for (int i = 0; i < 16; i++) {
		pass(SECOND);
		store_time_out();
		pass(0);
	}
	store.away = false;
	pass(30 * SECOND);
	is_int(stored_as("starting"), 0, "  its removal is written when the store is back");
	world_end();
}

int main(void)
{
	query();
	query_ends();
	batches();
	pauses();
	cloned();
	late_write();
	refused();
	refusal_forgotten();
	refusal_stays();
	too_large();
	read_back();
	undone_in_doubt();
	lost();
	reverted();
	recovered();
	recovered_newer();
	resume_lost(SUBJECT_AGENT_STOP);
	resume_lost(SUBJECT_AGENT_DRAIN);
	policy_lost();
	judged();
	pre_deploy();
	pre_deploy_endless();
	pre_deploy_restarts();
	pre_deploy_sweep();
	pre_deploy_ends();
	unknown_outcomes();
	return surroundings_done();
}
