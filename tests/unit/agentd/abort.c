/* Tests the presumed abort, which restores an instance that a deploy has stopped when the deploy's
 * holder is gone. */
#include "tests/lib/surroundings.h"

static struct deploy_of d0, d1, d2;

#define OLD "shop.web.0.d0"
#define NEW "shop.web.0.d1"
#define NAMES_OLD "web/0/" OLD "/d0"
#define NAMES_NEW "web/0/" NEW "/d1"

#define PUBLISHED                                                                     \
	"'ports':{'http':{'port':80}},'publish':[{'port':'http','host_port':8080}],'" \
	"ready':{'running':'2s'}"

/* A committed instance with a host port. */
static void one_committed(void)
{
	d0 = (struct deploy_of){ "d0", 4, 0 };
	d1 = (struct deploy_of){ "d1", 5, 0 };
	d2 = (struct deploy_of){ "d2", 6, 0 };
	world_begin();
	open_deploy(&d0, NULL, "");
	take_lock(&d0);
	ask_start(&d0, "web", 0, PUBLISHED);
	pass(3 * SECOND);
	write_head(&d0, false, "d0", NAMES_OLD);
	ask_unlock(&d0);
	is_state(OLD, "ready", "an instance is committed and ready");
}

/* Runs a stop-first update until its candidate is ready. */
static void updated(void)
{
	one_committed();
	open_deploy(&d1, "d0", NAMES_OLD);
	take_lock(&d1);
	ask_ref(SUBJECT_AGENT_DRAIN, &d1, OLD);
	ask_ref(SUBJECT_AGENT_STOP, &d1, OLD);
	pass(SECOND);
	is_state(OLD, "stopped", "its deploy stops the old one");
	ask_start(&d1, "web", 0, PUBLISHED);
	pass(3 * SECOND);
	is_state(NEW, "ready", "and starts a new one");
}

static void is_restored(const char *how)
{
	ok(streq(engine_state(OLD), "running"), "%s: the committed instance runs", how);
	ok(!streq(engine_state(NEW), "running"), "  the candidate does not");
	is_state(OLD, "ready", "  the facts say so");
}

static void holder_dies(void)
{
	updated();
	pass(LOCK_TERM_USEC - 4 * SECOND);
	ok(streq(engine_state(NEW), "running"), "while the lock may be renewed nothing happens");
	pass(8 * SECOND);
	is_restored("the holder died");
	is_state(NEW, "stopped", "the candidate is kept: a commit may still come");
	pass(600 * SECOND);
	is_state(NEW, "stopped", "for as long as the deploy is open");
	open_deploy(&d2, "d0", NAMES_OLD);
	pass(5 * SECOND);
	is_state(NEW, "gone", "when another deploy has closed it, the candidate is removed");
	is_state(OLD, "ready", "the committed instance stays");
	ok(!strstr(log_lines, "Bail"), "nothing else");
	world_end();
}

static void start_writer(const struct deploy_of *deploy, const char *service)
{
	ask(SUBJECT_AGENT_START,
	    "{%s,'instance':'shop.%s.0.%s','slot':0,'service':{'name':'%s','image':'x',"
	    "'mounts':[{'volume':'data','target':'/d'}]},"
	    "'volumes':{'data':{'mode':'colocated'}},'new_volumes':['data']}",
	    command(deploy), service, deploy->id, service);
	pass(5 * SECOND);
}

static void renamed_writer(void)
{
	world_with_deploy(&d1);
	start_writer(&d1, "web");
	write_head(&d1, false, "d1", NAMES_NEW);
	ask_unlock(&d1);
	d2 = (struct deploy_of){ "d2", 6, 0 };
	open_deploy(&d2, "d1", NAMES_NEW);
	take_lock(&d2);
	ask_ref(SUBJECT_AGENT_STOP, &d2, NEW);
	start_writer(&d2, "pg");
	is_state("shop.pg.0.d2", "ready", "another service takes over a colocated volume");
	pass(LOCK_TERM_USEC + 5 * SECOND);
	is_state("shop.pg.0.d2", "stopped", "it is stopped when the holder dies");
	is_state(NEW, "ready", "and the committed writer is resumed");
	world_end();
}

static void late_commit(void)
{
	updated();
	pass(LOCK_TERM_USEC + 5 * SECOND);
	is_restored("presumed aborted");
	write_head(&d1, false, "d1", NAMES_NEW);
	pass(5 * SECOND);
	ok(streq(engine_state(NEW), "running"), "a late commit: what it names runs again");
	ok(streq(engine_state(OLD), "exited"), "what it does not name is stopped, and kept");
	is_state(NEW, "ready", "the facts say so");
	agentd_restart();
	pass(5 * SECOND);
	is_state(NEW, "ready", "also after a restart");
	is_state(OLD, "stopped", "for the clean-up of a later holder");
	world_end();
	updated();
	pass(LOCK_TERM_USEC + 5 * SECOND);
	engine.hold = "/stop";
	write_head(&d1, false, "d1", NAMES_NEW);
	pass(2 * SECOND);
	agentd_restart();
	engine.hold = "/start";
	pass(2 * SECOND);
	agentd_restart();
	engine.hold = NULL;
	pass(5 * SECOND);
	ok(streq(engine_state(NEW), "running") && streq(engine_state(OLD), "exited"),
	   "killed while it reversed the abort: it is reversed");
	is_state(NEW, "ready", "the facts say so");
	ok(!strstr(log_lines, "damaged"), "and nothing was damaged");
	world_end();
}

static void committed_in_time(void)
{
	updated();
	write_head(&d1, false, "d1", NAMES_NEW);
	pass(LOCK_TERM_USEC + 5 * SECOND);
	ok(streq(engine_state(NEW), "running") && streq(engine_state(OLD), "exited"),
	   "a holder that died after its commit: nothing is undone");
	world_end();
}

static void superseded(void)
{
	updated();
	open_deploy(&d2, "d0", NAMES_OLD);
	ask(SUBJECT_AGENT_FENCE, "{%s}", command(&d2));
	is_answer("ok", "the next holder lists");
	pass(3 * SECOND);
	is_restored("superseded");
	is_state(NEW, "gone", "the candidate is removed at once: its deploy is closed");
	world_end();
}

/* The commands of the next holder arrive during the abort. */
static void next_holder(void)
{
	updated();
	engine.hold = "POST http://engine/v1.41/containers/c";
	open_deploy(&d2, "d0", NAMES_OLD);
	ask(SUBJECT_AGENT_FENCE, "{%s}", command(&d2));
	ask_ref(SUBJECT_AGENT_REMOVE, &d2, NEW);
	is_answer("ok", "its sweep removes the candidate while that is being stopped");
	take_lock(&d2);
	ok(strstr(answer.text, OLD) && strstr(answer.text, "\"unready\""),
	   "its lock shows that the old one comes back");
	engine.hold = NULL;
	pass(5 * SECOND);
	is_restored("swept");
	is_state(NEW, "gone", "the candidate is gone");
	ask_ref(SUBJECT_AGENT_DRAIN, &d2, OLD);
	ask_ref(SUBJECT_AGENT_STOP, &d2, OLD);
	pass(5 * SECOND);
	is_state(OLD, "stopped", "the next holder stops it in its turn");
	pass(LOCK_TERM_USEC + 5 * SECOND);
	is_state(OLD, "ready", "and dies in its turn");
	world_end();
}

static void next_holder_stops(void)
{
	updated();
	open_deploy(&d2, "d0", NAMES_OLD);
	engine.hold = "/start";
	take_lock(&d2);
	ask_ref(SUBJECT_AGENT_STOP, &d2, OLD);
	is_answer("ok", "the next holder stops the instance that is just being resumed");
	engine.hold = NULL;
	pass(20 * SECOND);
	is_state(OLD, "stopped", "it stays stopped: its own deploy wants it so");
	ask_unlock(&d2);
	pass(5 * SECOND);
	is_state(OLD, "ready", "until that deploy itself gives the lock back without a commit");
	world_end();
}

/* agentd is killed at each point of the abort. */
static void restarts(void)
{
	updated();
	agentd_restart();
	pass(5 * SECOND);
	is_state(OLD, "stopped", "a restart while the holder lives changes nothing");
	ok(streq(engine_state(NEW), "running"), "  the candidate runs");
	engine.hold = "/stop";
	pass(LOCK_TERM_USEC + 2 * SECOND);
	agentd_restart();
	engine.hold = NULL;
	pass(5 * SECOND);
	is_restored("killed while it stopped the candidate");
	engine.hold = "DELETE";
	open_deploy(&d2, "d0", NAMES_OLD);
	pass(3 * SECOND);
	agentd_restart();
	engine.hold = NULL;
	pass(5 * SECOND);
	is_state(NEW, "gone", "killed while it removed it: it is removed");
	is_state(OLD, "ready", "and the instance stays");
	world_end();
}

/* The process is killed after its decision was saved, before anything was done. */
static void killed_early(void)
{
	updated();
	agentd_kill();
	agentd_begin();
	/* A lock that is read from the file gets its full term again. */
	pass(LOCK_TERM_USEC - 2 * SECOND);
	ok(streq(engine_state(NEW), "running"), "after a restart the holder has its term again");
	engine.away = true;
	pass(5 * SECOND);
	agentd_restart();
	pass(5 * SECOND);
	engine.away = false;
	pass(10 * SECOND);
	is_restored("with an engine that was away");
	world_end();
}

/* The lock ends and the head is read before the containers are known. */
static void before_adoption(void)
{
	updated();
	engine.hold = "/containers/json";
	agentd_restart();
	pass(LOCK_TERM_USEC + 5 * SECOND);
	ok(strstr(log_lines, "doubt → aborted"), "it is decided before the containers are known");
	ok(streq(engine_state(NEW), "running"), "and not carried out");
	engine.hold = NULL;
	pass(10 * SECOND);
	is_restored("when they are known");
	world_end();
	/* An instance that is only drained is not stopped by a restart. */
	one_committed();
	open_deploy(&d1, "d0", NAMES_OLD);
	take_lock(&d1);
	ask_ref(SUBJECT_AGENT_DRAIN, &d1, OLD);
	agentd_restart();
	pass(5 * SECOND);
	ok(streq(engine_state(OLD), "running"), "what is only drained keeps running");
	is_state(OLD, "draining", "drained");
	world_end();
}

static void store_away(void)
{
	updated();
	store.away = true;
	pass(LOCK_TERM_USEC + 20 * SECOND);
	ok(streq(engine_state(NEW), "running") && streq(engine_state(OLD), "exited"),
	   "without the store nothing is decided");
	for (int i = 0; i < 20; i++) {
		store_time_out();
		pass(2 * SECOND);
	}
	ok(streq(engine_state(NEW), "running"), "however often it does not answer");
	agentd_restart();
	store.away = false;
	pass(LOCK_TERM_USEC + 10 * SECOND);
	is_restored("the store is back");
	world_end();
}

static void store_away_committed(void)
{
	updated();
	store.away = true;
	pass(LOCK_TERM_USEC + 5 * SECOND);
	write_head(&d1, false, "d1", NAMES_NEW);
	store.away = false;
	pass(5 * SECOND);
	ok(streq(engine_state(NEW), "running") && streq(engine_state(OLD), "exited"),
	   "a commit that was stored meanwhile counts");
	world_end();
}

/* The holder was only disconnected, and returns. */
static void comes_back(void)
{
	updated();
	pass(LOCK_TERM_USEC + 5 * SECOND);
	is_restored("cut off for too long");
	take_lock(&d1);
	is_answer("ok", "the holder comes back and locks");
	ok(strstr(answer.text, "\"stopped\"") && strstr(answer.text, "\"ready\""),
	   "the answer shows what became of its instances");
	pass(10 * SECOND);
	is_restored("nothing is stopped again by itself");
	ask_ref(SUBJECT_AGENT_STOP, &d1, OLD);
	ask_ref(SUBJECT_AGENT_RESUME, &d1, NEW);
	pass(10 * SECOND);
	ok(streq(engine_state(OLD), "exited") && streq(engine_state(NEW), "running"),
	   "the holder's commands count again");
	ask_ref(SUBJECT_AGENT_STOP, &d1, NEW);
	ask_ref(SUBJECT_AGENT_RESUME, &d1, OLD);
	pass(5 * SECOND);
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, NEW);
	ask_ref(SUBJECT_AGENT_RESUME, &d1, OLD);
	write_head(&d1, false, "d0", NAMES_OLD);
	ask_unlock(&d1);
	pass(5 * SECOND);
	is_state(OLD, "ready", "it aborts by itself");
	is_state(NEW, "gone", "and removes its candidate");
	world_end();
}

/* The deploy aborts on its own, and its holder crashes or unlocks before the instance runs. */
static void own_abort(void)
{
	updated();
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, NEW);
	pass(SECOND);
	engine.hold = "/start";
	ask_ref(SUBJECT_AGENT_RESUME, &d1, OLD);
	is_answer("ok", "the deploy resumes the instance");
	settle();
	agentd_restart();
	engine.hold = NULL;
	pass(5 * SECOND);
	is_state(OLD, "ready", "a restart before it runs does not leave it stopped");
	write_head(&d1, false, "d0", NAMES_OLD);
	ask_unlock(&d1);
	pass(5 * SECOND);
	ok(!strstr(log_lines, "→ doubt"), "and nothing is in doubt afterwards");
	world_end();
	updated();
	ask_unlock(&d1);
	write_head(&d1, false, "d0", NAMES_OLD);
	pass(5 * SECOND);
	is_restored("one that unlocks without resuming");
	is_state(NEW, "gone", "its candidate is removed");
	world_end();
}

/* The fact of the resumed instance is not stored yet when agentd is killed. */
static void resumed_unstored(void)
{
	updated();
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, NEW);
	pass(SECOND);
	store.away = true;
	ask_ref(SUBJECT_AGENT_RESUME, &d1, OLD);
	pass(5 * SECOND);
	agentd_kill();
	store.away = false;
	agentd_begin();
	pass(5 * SECOND);
	is_restored("killed before the store has the fact");
	write_head(&d1, false, "d0", NAMES_OLD);
	ask_unlock(&d1);
	pass(5 * SECOND);
	is_restored("and when its deploy has ended");
	world_end();
}

/* The holder locks again, stops the instance once more and resumes its candidate. agentd must not
 * undo that. */
static void comes_back_and_resumes(void)
{
	updated();
	pass(LOCK_TERM_USEC + 5 * SECOND);
	take_lock(&d1);
	ask_ref(SUBJECT_AGENT_STOP, &d1, OLD);
	pass(SECOND);
	ask_ref(SUBJECT_AGENT_RESUME, &d1, NEW);
	pass(10 * SECOND);
	ok(streq(engine_state(NEW), "running"), "a candidate that its holder resumes runs");
	world_end();
}

/* The holder is disconnected while its commit is in flight, and locks again before the commit is
 * stored. The head then names the candidate that the presumed abort has stopped. */
static void comes_back_and_commits(void)
{
	updated();
	pass(LOCK_TERM_USEC + 5 * SECOND);
	is_restored("presumed aborted while the commit is on its way");
	take_lock(&d1);
	pass(3 * SECOND);
	write_head(&d1, false, "d1", NAMES_NEW);
	pass(5 * SECOND);
	is_state(NEW, "ready", "a holder that locks again and commits: what it names runs");
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, OLD);
	pass(5 * SECOND);
	is_state(NEW, "ready", "also when the old instance is removed");
	is_state(OLD, "gone", "which is gone");
	world_end();
}

/* The old instance and the new one may have the same volume. */
static void comes_back_and_starts(void)
{
	one_committed();
	open_deploy(&d1, "d0", NAMES_OLD);
	take_lock(&d1);
	ask_ref(SUBJECT_AGENT_STOP, &d1, OLD);
	pass(LOCK_TERM_USEC + 5 * SECOND);
	is_state(OLD, "ready", "cut off before it has started the candidate");
	take_lock(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	is_answer("REFUSED", "a candidate is not started beside the instance that was resumed");
	ask_ref(SUBJECT_AGENT_STOP, &d1, OLD);
	pass(SECOND);
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	is_state(NEW, "ready", "when that is stopped again it is");
	world_end();
}

/* The holder crashes after resuming the instance, before the instance runs. */
static void resumed_in_doubt(void)
{
	updated();
	engine.hold = "/start";
	ask_ref(SUBJECT_AGENT_RESUME, &d1, OLD);
	pass(LOCK_TERM_USEC + 5 * SECOND);
	ok(strstr(log_lines, "resumed → doubt"), "a resumption that is not reached is in doubt");
	engine.hold = NULL;
	pass(5 * SECOND);
	is_restored("resumed by a holder that died");
	world_end();
}

/* The engine may still hold the port of the candidate, which has just exited. */
static void resumed_refused(void)
{
	updated();
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, NEW);
	pass(SECOND);
	engine.refuse = "/start";
	engine.refusal = "address already in use";
	ask_ref(SUBJECT_AGENT_RESUME, &d1, OLD);
	pass(3 * SECOND);
	is_state(OLD, "unready", "an instance that the engine cannot start now is not given up");
	engine.refuse = NULL;
	pass(10 * SECOND);
	is_restored("when it can");
	ask_ref(SUBJECT_AGENT_STOP, &d1, OLD);
	pass(SECOND);
	engine.refuse = "/start";
	ask_ref(SUBJECT_AGENT_RESUME, &d1, OLD);
	pass(30 * SECOND);
	is_state(OLD, "failed", "after 25 s it has failed");
	world_end();
}

/* The recorded target state is reported until the instance reaches it. */
static void status(void)
{
	json_t *json;
	char *text;

	updated();
	engine.hold = "DELETE";
	open_deploy(&d2, "d0", NAMES_OLD);
	ask(SUBJECT_AGENT_FENCE, "{%s}", command(&d2));
	pass(5 * SECOND);
	json = status_fn(agentd);
	text = json_text(json);
	ok(strstr(text, "\"state\":\"closed\"") && strstr(text, OLD),
	   "the status shows what is under way: %s", text);
	free(text);
	json_decref(json);
	engine.hold = NULL;
	pass(5 * SECOND);
	json = status_fn(agentd);
	text = json_text(json);
	ok(!strstr(text, "\"state\":\"closed\""), "until it is done: %s", text);
	free(text);
	json_decref(json);
	world_end();
}

/* A drained instance runs, but gets no traffic. */
static void drained(void)
{
	one_committed();
	open_deploy(&d1, "d0", NAMES_OLD);
	take_lock(&d1);
	ask_ref(SUBJECT_AGENT_DRAIN, &d1, OLD);
	is_state(OLD, "draining", "drained");
	pass(LOCK_TERM_USEC + 5 * SECOND);
	is_state(OLD, "ready", "it gets traffic again when the holder is gone");
	world_end();
	one_committed();
	open_deploy(&d1, "d0", NAMES_OLD);
	take_lock(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	pass(3 * SECOND);
	write_head(&d1, false, "d1", NAMES_NEW);
	ask_ref(SUBJECT_AGENT_DRAIN, &d1, OLD);
	pass(LOCK_TERM_USEC + 5 * SECOND);
	is_state(OLD, "draining", "drained after the commit it stays so");
	ok(!strstr(log_lines, "taken out of service"), "and was never recorded");
	world_end();
}

/* A candidate of another service holds the port. */
static void port_moves(void)
{
	one_committed();
	open_deploy(&d1, "d0", NAMES_OLD);
	take_lock(&d1);
	ask_ref(SUBJECT_AGENT_STOP, &d1, OLD);
	pass(SECOND);
	ask_start(&d1, "other", 0, PUBLISHED);
	ask_start(&d1, "third", 0, RUNNING);
	ask_start(&d1, "web", 1, RUNNING);
	pass(3 * SECOND);
	engine.hold = "/stop";
	pass(LOCK_TERM_USEC + 5 * SECOND);
	ok(streq(engine_state(OLD), "exited"), "the port's holder is stopped first");
	engine.hold = NULL;
	pass(5 * SECOND);
	is_state(OLD, "ready", "then the instance is resumed");
	is_state("shop.other.0.d1", "stopped", "the candidate that held its port is stopped");
	is_state("shop.third.0.d1", "ready", "one that is not in its way is left to the sweep");
	is_state("shop.web.1.d1", "ready", "so is one of another slot");
	world_end();
}

/* An action that cannot be saved is not executed. */
static void unsaved(void)
{
	_cleanup_free_ char *path = NULL;

	updated();
	path = xasprintf("%s/locks.json", state_directory);
	unlink(path);
	directory_make(path, 0700);
	pass(LOCK_TERM_USEC + 5 * SECOND);
	ok(streq(engine_state(NEW), "running") && streq(engine_state(OLD), "exited"),
	   "a decision that cannot be saved is not carried out");
	rmdir(path);
	pass(5 * SECOND);
	is_restored("when it can");
	world_end();
}

/* The states of the record after each step, as the status shows them. */
static void is_record(const char *state, const char *name)
{
	_cleanup_free_ char *expected =
		state ? xasprintf("[{\"instance\":\"" OLD "\",\"deploy\":\"d1\",\"state\":\"%s\"}]",
				  state)
		      : xstrdup("\"out_of_service\":[]");

	has_part(status_now(), expected, name);
}

static void record_states(void)
{
	updated();
	is_record("held", "a stopped instance has one record");
	store.away = true;
	pass(LOCK_TERM_USEC);
	is_record("doubt", "it is in doubt without the lock");
	is_logged("held → doubt", 1, "the transition is logged");
	store.away = false;
	pass(5 * SECOND);
	is_logged("aborted → aborted", 0, "an unchanged state is not");
	engine.hold = "/start";
	write_head(&d1, false, "d1", NAMES_NEW);
	pass(5 * SECOND);
	is_record("reversed", "a reversal lasts until the candidate runs");
	engine.hold = NULL;
	pass(5 * SECOND);
	is_record(NULL, "then the record is dropped");
	world_end();

	updated();
	pass(LOCK_TERM_USEC + 5 * SECOND);
	engine_remove(OLD);
	write_head(&d1, false, "d1", NAMES_NEW);
	pass(5 * SECOND);
	is_state(NEW, "ready", "a reversal does not need the old instance");
	is_record(NULL, "  to be complete");
	world_end();

	updated();
	pass(LOCK_TERM_USEC + 5 * SECOND);
	engine.hold = "DELETE";
	open_deploy(&d2, "d0", "");
	pass(5 * SECOND);
	is_record("swept", "a sweep lasts until the candidate is removed");
	engine.hold = NULL;
	pass(SECOND);
	is_record(NULL, "then the record is dropped");
	world_end();

	updated();
	engine_remove(OLD);
	settle();
	agentd_restart();
	open_deploy(&d2, "d0", NAMES_OLD);
	pass(LOCK_TERM_USEC + 5 * SECOND);
	is_state(NEW, "gone", "a candidate is removed even if the old instance is lost");
	is_record(NULL, "  and the record is dropped");
	world_end();
}

static void lock_lapses(void)
{
	pass(LOCK_TERM_USEC);
}

static void deploy_resumes(void)
{
	ask_ref(SUBJECT_AGENT_STOP, &d1, NEW);
	ask_ref(SUBJECT_AGENT_RESUME, &d1, OLD);
}

static void deploy_is_closed(void)
{
	open_deploy(&d2, "d0", NAMES_OLD);
	ask_unlock(&d1);
}

static void commit_is_late(void)
{
	engine.hold = NULL;
	pass(LOCK_TERM_USEC + 5 * SECOND);
	engine.hold = "/start";
	write_head(&d1, false, "d1", NAMES_NEW);
	pass(ABORT_TICK_USEC);
}

/* agentd exits while the engine has not executed a start; the fact already shows it. */
static void interrupted_starts(void)
{
	static const struct {
		void (*cause)(void);
		const char *state, *instance, *after;
	} rows[] = {
		{ lock_lapses, "aborted", OLD, "aborted" },
		{ deploy_resumes, "resumed", OLD, NULL },
		{ deploy_is_closed, "closed", OLD, NULL },
		{ commit_is_late, "reversed", NEW, NULL },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		updated();
		engine.hold = "/start";
		rows[i].cause();
		is_record(rows[i].state, rows[i].state);
		ok(pending("/start"), "  the start is requested at once");
		agentd_kill();
		engine.hold = NULL;
		agentd_begin();
		is(engine_state(rows[i].instance), "running",
		   "  a restarted agentd repeats it at once");
		pass(3 * SECOND);
		is_record(rows[i].after, "  only an open deploy's presumed abort keeps the record");
		world_end();
	}
}

/* agentd exits before it has completed a command of the deploy. */
static void interrupted_commands(void)
{
	static const struct {
		enum subject_id command;
		const char *container;
	} rows[] = { { SUBJECT_AGENT_STOP, "exited" }, { SUBJECT_AGENT_DRAIN, "running" } };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		one_committed();
		open_deploy(&d1, "d0", NAMES_OLD);
		take_lock(&d1);
		engine.hold = "/stop";
		ask_ref(rows[i].command, &d1, OLD);
		agentd_kill();
		engine.hold = NULL;
		agentd_begin();
		is(engine_state(OLD), rows[i].container,
		   "a restarted agentd repeats a stop, and only a stop");
		world_end();
	}
	updated();
	ask_ref(SUBJECT_AGENT_STOP, &d1, NEW);
	engine.hold = "/start";
	store.full = true;
	ask_ref(SUBJECT_AGENT_RESUME, &d1, OLD);
	is_state(OLD, "stopped", "a resume that is not in the facts");
	agentd_kill();
	engine.hold = NULL;
	store.full = false;
	agentd_begin();
	is_state(OLD, "unready", "is repeated from the record");
	world_end();
}

int main(void)
{
	holder_dies();
	renamed_writer();
	late_commit();
	committed_in_time();
	superseded();
	next_holder();
	next_holder_stops();
	restarts();
	killed_early();
	before_adoption();
	store_away();
	store_away_committed();
	comes_back();
	comes_back_and_resumes();
	comes_back_and_commits();
	comes_back_and_starts();
	resumed_in_doubt();
	resumed_unstored();
	resumed_refused();
	status();
	own_abort();
	drained();
	port_moves();
	unsaved();
	record_states();
	interrupted_starts();
	interrupted_commands();
	return surroundings_done();
}
