/* Tests that containers obey the states of copies, and that heads settle those states. */
#include "tests/lib/fake-ask.h"
#include "tests/lib/surroundings.h"

#define OLD "shop.db.0.d0"
#define NEW "shop.db.0.d1"
#define NAMES_OLD "db/0/" OLD "/d0"
#define NAMES_NEW "db/0/" NEW "/d1"
#define SERVICE                                                                         \
	"'service':{'name':'db','image':'x','restart':'always'," RUNNING ",'mounts':[{" \
	"'volume':'data','target':'/d'}],'pre_deploy':{'command':['x']}},'volumes':{'data':{}}"
#define RECORD "copy.shop.data.1.json"
#define DONE "\"state\":\"done\""

static struct deploy_of d0, d1, d2;

/* The committed state that the next heads carry. */
static struct {
	const char *deploy, *slots, *machine;
	int generation, store;
	uint64_t sequence;
} committed;

static uint64_t append(const struct deploy_of *deploy, bool open)
{
	uint64_t sequence = write_head(deploy, open, committed.deploy, committed.slots);
	struct entry *entry = store.entries;
	_cleanup_json_ json_t *head = json_loads(entry->data, 0, NULL);

	json_object_set_new(head, "committed", json_integer((json_int_t)committed.sequence));
	json_object_set_new(head, "generation", json_integer(committed.store));
	json_object_set_new(head, "volumes",
			    json_pack("[{s:s, s:s, s:i}]", "name", "data", "machine",
				      committed.machine, "generation", committed.generation));
	free(entry->data);
	entry->data = json_text(head);
	return sequence;
}

static void commit(const struct deploy_of *deploy, const char *slots, const char *machine,
		   int generation)
{
	committed.deploy = deploy->id;
	committed.slots = slots;
	committed.machine = machine;
	committed.generation = generation;
	committed.sequence = 0;
	committed.sequence = append(deploy, false);
}

static void open_and_lock(struct deploy_of *deploy)
{
	deploy->opened = append(deploy, true);
	take_lock(deploy);
}

static void start(const struct deploy_of *deploy, const char *more)
{
	ask(SUBJECT_AGENT_START, "{%s,'instance':'shop.db.0.%s','slot':0," SERVICE "%s}",
	    command(deploy), deploy->id, more);
	pass(3 * SECOND);
}

static const char *seal(void)
{
	ask(SUBJECT_COPY_SEAL, "{%s,'volume':'data','volume_generation':1}", command(&d1));
	for (int i = 0; i < 300 && !answer.given; i++)
		pass(10000);
	return answer.text;
}

static int set_state(const struct deploy_of *deploy, int64_t generation, enum copy_state state)
{
	const struct agent_command order = { .ns = (char *)"shop",
					     .deploy = (char *)deploy->id,
					     .epoch = deploy->epoch,
					     .generation = 1,
					     .opened = (int64_t)deploy->opened };

	if (state == COPY_LIVE)
		return copies_undo(agentd->copies, &order, "data", generation);
	return copies_set(agentd->copies, &order, "data", generation, state);
}

static void is_copy(int64_t generation, const char *state, const char *name)
{
	const struct volume_copy *copy = copies_get(agentd->copies, "shop", "data", generation);

	is(copy_state_names[copy ? copy->state : COPY_LIVE], state, name);
}

static void is_container(const char *id, const char *expected, const char *name)
{
	const struct container *c = engine_find(id);
	_cleanup_free_ char *got = c ? xasprintf("%s %s", c->state, c->policy) : NULL;

	is(got, expected, name);
}

static void begin(const char *machine)
{
	d0 = (struct deploy_of){ "d0", 4, 0 };
	d1 = (struct deploy_of){ "d1", 5, 0 };
	d2 = (struct deploy_of){ "d2", 6, 0 };
	committed = (typeof(committed)){ NULL, "", machine, 1, 1, 0 };
	world_begin();
	store.daemons_wait = true;
	strv_push(&engine.volumes, xstrdup("ployz.shop.data"));
}

static void serving(bool podman)
{
	engine.podman = podman;
	begin(MACHINE);
	open_and_lock(&d0);
	start(&d0, "");
	commit(&d0, NAMES_OLD, MACHINE, 1);
	ask_unlock(&d0);
	pass(SECOND);
}

static void stopped(void)
{
	serving(false);
	open_and_lock(&d1);
	ask_ref(SUBJECT_AGENT_STOP, &d1, OLD);
}

static void sealed(void)
{
	stopped();
	has_part(seal(), DONE, "the copy is sealed");
}

/* Answers agentd's request to attach with this phase; returns false if there is no request. */
static bool answer_attach(enum deploy_phase phase)
{
	struct deploy record = { .deploy = (char *)"d1", .phase = (int)phase };

	for (struct bus_request *r = store.requests; r; r = r->next) {
		const struct bus_request copy = *r;

		if (!streq(r->stream, MACHINE " leased") || !strstr(r->data, "\"d1\""))
			continue;
		bus_request_cancel(r);
		copy.answered(NULL, &(struct deploy_accepted){ record.deploy, &record },
			      copy.userdata);
		return true;
	}
	return false;
}

static void sealing(void)
{
	stopped();
	is_container(OLD, "exited always", "a stop keeps the restart policy");
	engine.hold = "/update";
	has_part(seal(), "\"running\"", "the seal is not done while the policy is set");
	engine.hold = NULL;
	has_part(seal(), DONE, "it is done afterwards");
	is_container(OLD, "exited no", "the policy is cleared");
	ok(state_exists(RECORD), "the state is on disk");
	ask_ref(SUBJECT_AGENT_RESUME, &d1, OLD);
	pass(5 * SECOND);
	is_container(OLD, "exited no", "a resume is held back");
	container_start(engine_find(OLD));
	pass(SECOND);
	is_container(OLD, "exited no", "a start by hand is undone");
	agentd_restart();
	pass(5 * SECOND);
	is_container(OLD, "exited no", "a restart of agentd starts nothing");
	start(&d1, "");
	has_part(answer.failure.message, "is sealed", "a new instance is refused");
	ask(SUBJECT_AGENT_RUN, "{%s," SERVICE "}", command(&d1));
	has_part(answer.failure.message, "is sealed", "a pre_deploy command is refused");
	is_int(set_state(&d1, 1, COPY_LIVE), 0, "the holder unseals the copy");
	pass(5 * SECOND);
	is_container(OLD, "running always", "the held start follows, with its policy");
	is_state(OLD, "ready", "the instance is ready");
	world_end();
}

static void seal_before_stop(void)
{
	serving(false);
	open_and_lock(&d1);
	engine.hold = "/stop";
	has_part(seal(), "\"running\"", "the seal is not done while an instance runs");
	engine.hold = NULL;
	has_part(seal(), DONE, "it is done when agentd has stopped the instance");
	is_container(OLD, "exited no", "the container has stopped");
	append(&d1, false);
	ask_unlock(&d1);
	pass(5 * SECOND);
	is_container(OLD, "running always", "it runs again after the deploy, without a resume");
	world_end();
}

static void refused_seals(void)
{
	struct container *other;

	stopped();
	other = engine_make("backup", NULL);
	other->body = json_incref(engine_find(OLD)->body);
	engine_make("unrelated", NULL)->state = "running";
	other->state = "running";
	has_part(seal(), "run `docker stop backup`", "a running container outside Ployz");
	other->state = "exited";
	free(other->policy);
	other->policy = xstrdup("always");
	has_part(seal(), "run `docker update --restart=no backup`", "one with a restart policy");
	engine_remove("backup");
	engine.refuse = "/containers/json";
	has_part(seal(), "cannot find the containers", "an engine that does not list");
	engine.refuse = NULL;
	has_part(seal(), DONE, "a container without the volume does not matter");
	world_end();

	stopped();
	engine.no_update = true;
	has_part(seal(), "update --restart=no " OLD, "a policy that cannot be cleared");
	world_end();

	stopped();
	state_replace(RECORD, NULL);
	has_part(seal(), "cannot write under", "a state that cannot be stored");
	world_end();

	stopped();
	pass(LOCK_TERM_USEC + 5 * SECOND);
	take_lock(&d1);
	has_part(seal(), "has resumed the instances", "a seal after presumed abort");
	is_container(OLD, "running always", "the instance keeps running");
	world_end();
}

static void pre_deploy(void)
{
	serving(false);
	open_and_lock(&d1);
	ask(SUBJECT_AGENT_RUN, "{%s," SERVICE "}", command(&d1));
	pass(SECOND);
	is(engine.containers->next->state, "running", "a pre_deploy command runs on the copy");
	has_part(seal(), DONE, "the seal ends it");
	ok(!engine.containers->next || !streq(engine.containers->next->state, "running"),
	   "it has stopped");
	world_end();
}

static void holder_dies(void)
{
	sealed();
	pass(LOCK_TERM_USEC - 2 * SECOND);
	ok(!answer_attach(DEPLOY_STARTING), "agentd waits while the lock is held");
	pass(10 * SECOND);
	ok(answer_attach(DEPLOY_STARTING), "it then asks leased to attach");
	has_part(status_now(), "\"doubt\"", "presumed abort waits");
	agentd_restart();
	pass(600 * SECOND);
	has_part(status_now(), "\"doubt\"", "also after a restart");
	is_container(OLD, "exited no", "the instance stays stopped while the deploy is open");
	has_part(problems_after(1), "run `ployzctl deploy sweep shop`", "that is a problem");
	append(&d2, true);
	pass(5 * SECOND);
	is_copy(1, "live", "the entry that closes the deploy unseals the copy");
	is_container(OLD, "running always", "the instance runs again");
	lacks_part(problems_after(1), "volume", "the problem is gone");
	store.reads = 0;
	pass(60 * SECOND);
	is_int((long long)store.reads, 0, "the head is no longer read");
	world_end();

	sealed();
	pass(LOCK_TERM_USEC + 2 * SECOND);
	answer_attach(DEPLOY_FAILED);
	pass(5 * SECOND);
	is_container(OLD, "running always", "a deploy that failed but is still open has ended");
	world_end();
}

static void late_commit(void)
{
	sealed();
	pass(LOCK_TERM_USEC + 10 * SECOND);
	commit(&d1, "", "m2", 6);
	pass(5 * SECOND);
	is_copy(1, "replaced", "a late commit replaces the copy");
	is_asked("/start", 1, "the old instance was never started again");
	lacks_part(problems_after(1), "volume", "a replaced copy is no problem");

	commit(&d0, NAMES_OLD, MACHINE, 1);
	agentd_restart();
	pass(5 * SECOND);
	is_copy(1, "replaced", "it stays replaced when a restored store names it");
	has_part(problems_after(1), "`ployzctl volume show shop/data` for the command",
		 "that is a problem");
	open_and_lock(&d2);
	start(&d2, "");
	has_part(answer.failure.hint, "volume show shop/data", "a start is refused");
	start(&d2, ",'new_volumes':['data']");
	has_part(answer.failure.hint, "volume rm shop/data --on m1 --generation 1",
		 "a new volume does not get the old data");
	ask_ref(SUBJECT_AGENT_RESUME, &d2, OLD);
	pass(SECOND);
	is_state(OLD, "failed", "a resume fails");
	container_start(engine_find(OLD));
	pass(SECOND);
	is_container(OLD, "exited no", "a start by hand is undone");

	is_int(set_state(&d2, 1, COPY_CONFIRMED), 0, "a deploy adopts the copy");
	is_int(set_state(&d2, 1, COPY_LIVE), 0, "its abort removes nothing");
	is_copy(1, "replaced", "and restores the state");
	is_int(set_state(&d2, 1, COPY_CONFIRMED), -EPERM, "a delayed adoption is refused");
	d2 = (struct deploy_of){ "d3", 7, 0 };
	open_and_lock(&d2);
	set_state(&d2, 1, COPY_CONFIRMED);
	commit(&d2, NAMES_OLD, MACHINE, 1);
	ask_unlock(&d2);
	is_copy(1, "live", "its commit makes the copy live");
	world_end();
}

static void restored_while_sealed(void)
{
	sealed();
	committed.store = 2;
	append(&d2, false);
	pass(LOCK_TERM_USEC + 10 * SECOND);
	is_container(OLD, "exited no", "a restored store may lack the commit: the seal stays");
	has_part(problems_after(1), "has lost the outcome of deploy d1", "that is a problem");
	agentd_restart();
	pass(10 * SECOND);
	is_copy(1, "sealed", "also after a restart");
	world_end();
}

static void unread_head(void)
{
	sealed();
	agentd_kill();
	store.away = true;
	agentd_begin();
	pass(LOCK_TERM_USEC + 10 * SECOND);
	has_part(problems_after(1), "deploy d1 has stopped responding",
		 "a head that cannot be read leaves the deploy open");
	lacks_part(problems_after(1), "volume rm", "and is no reason to delete the copy");
	world_end();
}

static void damaged(void)
{
	static const char *const texts[] = { "", "{}", NULL };

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		sealed();
		state_replace(RECORD, texts[i]);
		append(&d1, false);
		agentd_restart();
		pass(LOCK_TERM_USEC + 5 * SECOND);
		is_container(OLD, "exited no", "an unreadable state starts nothing");
		has_part(problems_after(1), "cannot read its state", "that is a problem");
		world_end();
	}
}

/* Under Podman, agentd starts the containers at boot, before it has read the store. */
static void boot(void)
{
	for (int with_seal = 0; with_seal < 2; with_seal++) {
		serving(true);
		open_and_lock(&d1);
		if (with_seal)
			set_state(&d1, 1, COPY_SEALED);
		agentd_kill();
		container_end(engine_find(OLD), 255, "exited");
		store.away = true;
		agentd_begin();
		pass(SECOND);
		is(engine_state(OLD), with_seal ? "exited" : "running", "only a live copy boots");
		world_end();
	}
}

static void outdated(void)
{
	serving(false);
	agentd_restart();
	pass(SECOND);
	is_container(OLD, "running always", "an instance on the named copy survives a restart");
	agentd_kill();
	commit(&(struct deploy_of){ "earlier", 3, 0 }, "", "m2", 1);
	agentd_begin();
	pass(SECOND);
	is_container(OLD, "running always", "and a head from before its deploy");
	agentd_kill();
	commit(&d1, NAMES_OLD, "m2", 1);
	agentd_begin();
	pass(SECOND);
	is_container(OLD, "exited no", "it is stopped if a later head names another copy");
	is_copy(1, "live", "its data may be the newest, and is not marked as replaced");
	world_end();
}

/* The machine returns while a failover replaces its volume with a standby. */
static void fenced(void)
{
	json_t *head = NULL;

	serving(true);
	state_replace("guarded.ployz.shop.data", "");
	agentd_kill();
	container_end(engine_find(OLD), 255, "exited");
	append(&d1, true);
	head = json_loads(store.entries->data, 0, NULL);
	json_object_set_new(json_object_get(head, "open"), "failover", json_pack("[s]", "data"));
	free(store.entries->data);
	store.entries->data = json_text(head);
	json_decref(head);
	agentd_begin();
	pass(5 * SECOND);
	is(engine_state(OLD), "exited", "an open failover keeps the instance from starting");
	append(&d1, false);
	pass(5 * SECOND);
	is(engine_state(OLD), "running", "it starts when the failover has failed");
	world_end();
}

/* --- the target of a move */

static void on_discard(const struct volume_copy *copy, _unused_ void *userdata)
{
	is(engine_state(NEW), "none", "the candidate is removed before its copy");
	copies_drop(agentd->copies, copy->ns, copy->volume, copy->generation);
}

static void received(void)
{
	begin("m2");
	copies_on_discard(agentd->copies, on_discard, NULL);
	commit(&d0, "", "m2", 1);
	open_and_lock(&d1);
	strv_push(&engine.volumes, xstrdup("ployz.shop.data.6"));
	set_state(&d1, 6, COPY_RECEIVING);
	start(&d1, ",'generations':{'data':'6'}");
	has_part(answer.failure.message, "is incomplete", "nothing starts on an unconfirmed copy");
	set_state(&d1, 6, COPY_CONFIRMED);
}

static void confirmed(void)
{
	received();
	start(&d1, ",'generations':{'data':'6'}");
	is_state(NEW, "ready", "its deploy starts on a confirmed copy");
}

static void is_mounted(const char *id, const char *name)
{
	_cleanup_free_ char *body = json_text(engine_find(id)->body);

	has_part(body, "\"Source\":\"ployz.shop.data.6\"", name);
	has_part(body, "\"NoCopy\":true", "without the files of the image");
}

static void target(void)
{
	confirmed();
	is_mounted(NEW, "the command names the generation");
	commit(&d1, NAMES_NEW, MACHINE, 6);
	open_and_lock(&d2);
	is_copy(6, "live", "the commit makes the copy live");
	start(&d2, ",'generations':{'data':'x'}");
	is_answer("INVALID", "an invalid generation is refused");
	start(&d2, ",'new_volumes':['data']");
	is_answer("INVALID", "a later generation is never created empty");
	start(&d2, "");
	is_mounted("shop.db.0.d2", "otherwise the head names the generation");
	world_end();

	confirmed();
	agentd_restart();
	append(&d2, true);
	pass(LOCK_TERM_USEC + 5 * SECOND);
	is_copy(6, "replaced", "a failed deploy keeps a copy on which a container has run");
	world_end();

	received();
	pass(LOCK_TERM_USEC + 10 * SECOND);
	is_copy(6, "confirmed", "the copy is kept while the deploy is open");
	ok(answer_attach(DEPLOY_STARTING), "the target also asks leased to attach");
	append(&d2, true);
	pass(5 * SECOND);
	ok(!state_exists("copy.shop.data.6.json"), "an unused copy is discarded");
	world_end();

	confirmed();
	commit(&d1, NAMES_NEW, MACHINE, 6);
	commit(&d2, NAMES_NEW, "m2", 1);
	pass(LOCK_TERM_USEC + 5 * SECOND);
	is_copy(6, "replaced", "a copy that may have been committed is not deleted");
	is_container(NEW, "exited no", "its instance is stopped");
	world_end();
}

/* The source may be in use again, although the target has not read the outcome. */
static void target_boots(void)
{
	confirmed();
	pass(LOCK_TERM_USEC + 5 * SECOND);
	is_container(NEW, "running no", "the engine does not restart an uncommitted copy");
	agentd_kill();
	container_end(engine_find(NEW), 255, "exited");
	agentd_begin();
	pass(LOCK_TERM_USEC);
	is(engine_state(NEW), "exited", "nor does agentd after a reboot");
	commit(&d1, NAMES_NEW, MACHINE, 6);
	pass(LOCK_TERM_USEC);
	is_container(NEW, "running always", "it starts after a late commit");
	world_end();

	confirmed();
	pass(LOCK_TERM_USEC + 5 * SECOND);
	commit(&d1, NAMES_NEW, MACHINE, 6);
	pass(LOCK_TERM_USEC);
	is_container(NEW, "running always", "a late commit sets the policy of a running instance");
	world_end();
}

int main(void)
{
	sealing();
	seal_before_stop();
	refused_seals();
	pre_deploy();
	holder_dies();
	late_commit();
	restored_while_sealed();
	unread_head();
	damaged();
	boot();
	outdated();
	fenced();
	target();
	target_boots();
	return tap_done();
}
