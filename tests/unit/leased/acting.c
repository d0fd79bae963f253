/* Tests complete deploys in the real leased program: its lease, requests, reads and appends, with
 * answers that are late, lost or refused. */
#include "tests/lib/acting.h"

#define FULL                                                           \
	"{\"error\":{\"code\":503,\"err_code\":10077,\"description\":" \
	"\"write /data/1.blk: no space left on device\"}}"
#define OTHER_HEAD "{\"namespace\":\"shop\",\"writer\":\"other\",\"epoch\":99,\"nonce\":\"x\"}"

static void plain(void)
{
	deploy("d1", "ok:1");
	like(answer, "{\"ok\":{\"deploy\":\"d1\",\"record\":{", "a deploy is accepted at once");
	like(last(leases, LEASE), "\"state\":\"held\",\"epoch\":1,\"machine\":\"m1\"",
	     "its lease names the machine");
	like(last(leases, LEASE), leased->incarnation, "and this start of leased");
	like(last(leases, LEASE),
	     "\"operator\":\"d1@desk\",\"deploy\":\"d1\",\"verb\":\"deploy\",\"since\":\"2025-11-"
	     "24T",
	     "and who deploys what since when");
	ended("d1", "done", "it ends as done");
	ok(fake_now < SECONDS(0.5), "the agent's progress ends the wait, not the next tick");
	like(last(intent, HEAD), "\"revision\":1", "it has committed");
	like(last(intent, HEAD), "\"generation\":1", "in the store's generation");
	like(last(leases, LEASE), "\"state\":\"free\",\"epoch\":1", "the lease is free");
	ok(LIST_EMPTY(&leased->executions), "nothing is executed any more");
	is(status_text, "2 machines taking part in deploys", "its status counts the machines");
	is_int((long long)count(&requests, "m2.agentd.unlock"), 1, "the locks are released");
	pass(30);
	is_int((long long)written(leases, LEASE), 2, "and the lease is not renewed");
	deploy("d2", "ok:1");
	ended("d2", "done", "the same again ends as done");
	like(record("d2"), "nothing to change", "and changes nothing");
	is_int((long long)written(intent, HEAD), 2, "without an entry in the log");
}

/* --- the lease and the time */

static void long_start(void)
{
	deploy("d1", "slow:1");
	pass(9.5);
	is_int((long long)written(leases, LEASE), 1, "the lease is not renewed before 10 s");
	ok(count(&requests, "m1.agentd.start") >= 9, "a start is repeated each second");
	ok(count(&requests, "m1.agentd.start") <= 11, "not more often");
	is_int((long long)count(&requests, "m1.agentd.lock"), 1, "each machine is locked once");
	pass(1);
	is_int((long long)written(leases, LEASE), 2, "after 10 s it is");
	is_int((long long)count(&requests, "m1.agentd.lock"), 2, "and the locks with it");
	pass(50);
	is_int((long long)written(leases, LEASE), 7, "and so on");
	is(phase_of("d1"), "starting", "the deploy is still under way");
	deploy("d2", "ok:2");
	like(answer, "\"ok\"", "a second one is accepted");
	ok(ends_within(5, "d2"), "and ends soon");
	ok(has(&events, "LEASE_HELD"), "because the lease is held");
	ok(!record("d2"), "a deploy without a lease has no stored record");
	ask("cancel", "{'deploy':'d1','operator':'bob'}");
	like(answer, "\"ok\":{\"deploy\":\"d1\"", "it can be cancelled");
	ended("d1", "failed", "then it fails");
	like(record("d1"), "deploy d1 was cancelled by bob", "naming who did it");
	ok(has(&requests, "m1.agentd.remove"), "its candidates are removed");
	like(last(leases, LEASE), "\"state\":\"free\"", "its lease is free");
}

static void lost_lease(void)
{
	deploy("d1", "slow:1");
	pass(5);
	fault(LEASE, NULL, STORE_SILENT, -1);
	pass(21.5);
	is(phase_of("d1"), "starting", "a lease that is not renewed is held until its deadline");
	pass(1);
	is(phase_of("d1"), "failed", "27 s after the last renewal the deploy ends");
	like(record("d1"), "it could not be renewed in time", "it says why");
	ok(!has(&requests, "agentd.remove"), "and does nothing more");
	faults_clear();
	pass(30);
	deploy("d2", "ok:2");
	ended("d2", "done", "the next deploy takes over");
	ok(has(&requests, "m1.agentd.remove"), "and removes what was left");
}

static void broken_lease(void)
{
	deploy("d1", "slow:1");
	pass(1);
	store_put(leases, "$KV.PLOYZ_LEASES.else",
		  "{\"namespace\":\"else\",\"state\":\"free\",\"epoch\":5,\"nonce\":\"y\"}");
	pass(0.1);
	is(phase_of("d1"), "starting", "another namespace's lease does not matter");
	ask("lease.break", "{'namespace':'shop','operator':'bob','why':'it hangs'}");
	like(answer, "\"state\":\"free\"", "a lease can be broken");
	ok(has(&log_lines, "5 lease of namespace shop broken by bob: it hangs\n"),
	   "which is logged");
	pass(0.1);
	is(phase_of("d1"), "failed", "its deploy ends at once");
	like(record("d1"), "broken by bob", "and names who did it");
}

/* The lease's own writes and reads are late. */
static void slow_lease(void)
{
	size_t infos = store_n_infos;

	fault("MSG.GET.KV_PLOYZ_LEASES", NULL, STORE_SILENT, 1);
	deploy("d1", "ok:1");
	ok(store_n_infos > infos, "the machine view is checked while the lease is taken");
	pass(2.1);
	ok(has(&events, "; retrying\""), "a lease that waits for the store is reported");
	ended("d1", "done", "and taken when it answers");
	fault("MSG.GET.KV_PLOYZ_LEASES", NULL, STORE_SILENT, 1);
	deploy("d2", "ok:2");
	ok(execution_find(leased, "d2"), "leased ends while it takes a lease");
}

/* A lease that names this process and a deploy that has ended here is free. */
static void own_lease(void)
{
	_cleanup_free_ char *text = NULL;

	store_refusal = FULL;
	fault(LEASE, "\"free\"", STORE_REFUSES, -1);
	deploy("d1", "ok:1");
	pass(1);
	fault("status.deploy.shop.d1", NULL, STORE_SILENT, -1);
	pass(15);
	like(last(leases, LEASE), "\"state\":\"held\"", "a lease could not be released");
	faults_clear();
	deploy("d2", "ok:2");
	ended("d2", "done", "the next deploy here takes it over at once");
	/* A deploy whose own lease already exists. */
	text = xasprintf(
		"{\"namespace\":\"shop\",\"state\":\"held\",\"epoch\":9,\"machine\":\"m1\","
		"\"incarnation\":\"%s\",\"deploy\":\"d3\",\"nonce\":\"z\"}",
		leased->incarnation);
	store_put(leases, LEASE, text);
	deploy("d3", "ok:3");
	ended("d3", "done", "so does the deploy that it names");
	like(last(leases, LEASE), "\"epoch\":10", "with a higher epoch");
}

/* The end is not recorded yet, but the deploy does nothing more. */
static void own_lease_of_ended(void)
{
	store_refusal = FULL;
	fault(LEASE, "\"free\"", STORE_REFUSES, -1);
	fault("status.deploy.shop.d1", "\"done\"", STORE_SILENT, -1);
	deploy("d1", "ok:1");
	for (int i = 0; i < 400 && !execution_find(leased, "d1")->rollout->ended; i++)
		pass(0.1);
	deploy("d2", "ok:2");
	ok(execution_find(leased, "d1"), "the record of the first is not stored");
	ended("d2", "done", "the next deploy does not wait for that");
}

static void raised_epoch(void)
{
	map_put(&machines[1].epochs, "shop", (void *)7);
	deploy("d1", "ok:1");
	ended("d1", "done", "a machine that has seen a higher epoch");
	like(last(leases, LEASE), "\"epoch\":8", "raises that of the lease");
	like(last(intent, HEAD), "\"epoch\":8", "and of the deploy");
}

/* --- members */

static void member_put(const char *id, const char *life_cycle)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_MEMBER, id, NULL);
	_cleanup_free_ char *text =
		xasprintf("{\"id\":\"%s\",\"life_cycle\":\"%s\"}", id, life_cycle);

	store_put(intent, subject, text);
}

static void members(void)
{
	char **found = NULL;

	member_put("m0", "active");
	store_put(intent, "ployz.v1.intent.member.m2", "{\"id\":7}");
	pass(0.1);
	is(status_text, "3 machines taking part in deploys", "a machine joins");
	ok(has(&log_lines, "4 cannot decode entry 4 on ployz.v1.intent.member.m2: ") &&
		   has(&log_lines, "; using the last good entry"),
	   "a record that cannot be decoded is reported");
	ok(leased_members(leased, &found), "the machine view is live");
	ok(strv_count(found) == 3 && streq(found[0], "m0") && streq(found[1], "m1") &&
		   streq(found[2], "m2"),
	   "the machines are sorted");
	strv_free(found);
	is_int(leased_generation(leased), 1, "it has the store's generation");
	member_put("m0", "removed");
	pass(0.1);
	is(status_text, "2 machines taking part in deploys", "one is removed");
	/* The view is behind when the deploy begins. */
	intent->visible = intent->last;
	member_put("m3", "active");
	deploy("d1", "ok:1");
	ok(!has(&requests, "agentd.fence"), "a view that is behind is not used");
	intent->visible = 0;
	ended("d1", "cleanup_pending", "but waited for");
	like(record("d1"), "on machine m3 has not confirmed generation 1, intent 8, facts 1: ",
	     "what has not confirmed the commit is named");
	like(record("d1"), "of machine m3 did not answer within 2.0 s", "with the reason");
	ok(has(&requests, "m3.agentd.fence"), "a machine that has just joined is asked too");
}

/* A machine joins while a deploy is under way, and the machine view is on a replica that is behind.
 */
static void late_member(void)
{
	deploy("d1", "slow:1");
	pass(1);
	intent->visible = intent->last;
	member_put("m3", "active");
	machines[0].instances[0]->state = machines[1].instances[0]->state = INSTANCE_READY;
	pass(2);
	intent->visible = 0;
	ended("d1", "cleanup_pending", "a deploy that a machine has joined");
	ok(has(&requests, "m3.routed.applied"), "asks its gateway, too");
}

/* The rollout continues when the store's leaders have answered, not with the next tick. */
static void late_check(void)
{
	pass(1);
	fault("STREAM.INFO.PLOYZ_INTENT", NULL, STORE_SILENT, 1);
	deploy("d1", "ok:1");
	pass(0.3);
	ok(!has(&requests, "agentd.fence"),
	   "the machines are not known before the view is checked");
	store_release("$JS");
	store_run();
	ok(has(&requests, "m2.agentd.fence"), "and asked as soon as it is");
	ended("d1", "done", "the deploy ends well");
}

static void raised_generation(void)
{
	deploy("d1", "slow:1");
	pass(1);
	intent->generation = 2;
	pass(40);
	is_int(leased_generation(leased), 2, "an operator has accepted another store meanwhile");
	machines[0].instances[0]->state = machines[1].instances[0]->state = INSTANCE_READY;
	ended("d1", "cleanup_pending", "a deploy of the generation before does not clean up");
	like(record("d1"), "the list of machines is not up to date", "because sequences differ");
}

/* --- what the store does with appends */

static void commit_refused(void)
{
	store_refusal =
		"{\"error\":{\"code\":400,\"err_code\":10054,\"description\":\"too large\"}}";
	fault(HEAD, "\"revision\":1", STORE_REFUSES, 1);
	deploy("d1", "ok:1");
	ended("d1", "failed", "a commit that the store refuses fails");
	like(record("d1"), "too large", "with its reason");
	ok(has(&requests, "agentd.remove"), "and is undone");
	like(last(intent, HEAD), "\"outcome\":", "it is closed in the log");
}

static void commit_conflict(void)
{
	deploy("d1", "slow:1");
	pass(1);
	store_put(intent, HEAD, OTHER_HEAD);
	machines[0].instances[0]->state = machines[1].instances[0]->state = INSTANCE_READY;
	ended("d1", "failed", "a commit after another holder's entry fails");
	like(record("d1"), "another deploy opened the namespace before the commit", "it says so");
	like(last(intent, HEAD), "\"other\"", "the other's entry stays");
	ok(!has(&requests, "agentd.remove"), "nothing more is done");
}

static void commit_superseded(void)
{
	fault(HEAD, "\"revision\":1", STORE_LOSES_ACK, 1);
	deploy("d1", "ok:1");
	pass(1);
	store_put(intent, HEAD, OTHER_HEAD);
	ended("d1", "cleanup_pending", "a commit that another holder's entry follows is one");
	like(record("d1"), "it has committed, but another deploy has since opened the namespace",
	     "but it is not cleaned up");
	like(record("d1"), "\"revision\":1,\"sequence\":4", "its place in the log is known");
}

/* The lease is renewed meanwhile, so the commit is repeated for longer than one term. */
static void commit_late(void)
{
	fault(HEAD, "\"revision\":1", STORE_SILENT, -1);
	deploy("d1", "ok:1");
	pass(40);
	is(phase_of("d1"), "committing", "a commit without an answer is repeated");
	ok(has(&events, "retrying until the lease's deadline"), "which is reported");
	faults_clear();
	ended("d1", "done", "until the store has it");
}

static void commit_unknown(void)
{
	fault(HEAD, "\"revision\":1", STORE_SILENT, -1);
	deploy("d1", "ok:1");
	ended("d1", "unknown", "after 60 s the outcome is unknown");
	ok(fake_now > SECONDS(59) && fake_now < SECONDS(64), "not earlier");
	like(record("d1"), "run `ployzctl deploy attach d1` to determine the outcome",
	     "the record says what to do");
	ok(!has(&requests, "agentd.remove"), "nothing is removed");
	faults_clear();
	ask("attach", "{'deploy':'d1'}");
	pass(5);
	is(phase_of("d1"), "failed", "an attach resolves it");
}

/* An earlier holder's entry arrives between the read of the head and the opening entry. */
static void late_entry(void)
{
	deploy("d1", "ok:1");
	ended("d1", "done", "a deploy");
	fault("m1.agentd.list", NULL, STORE_SILENT, 1);
	deploy("d2", "ok:2");
	pass(1);
	store_put(intent, HEAD, last(intent, HEAD));
	ended("d2", "done", "the next one follows an entry that arrives late");
	like(last(intent, HEAD), "\"revision\":2", "and commits");
}

static void full_disk(void)
{
	store_refusal = FULL;
	fault(HEAD, "\"open\"", STORE_REFUSES, -1);
	deploy("d1", "ok:1");
	ok(ends_within(5, "d1"), "a full disk ends a deploy that has not begun at once");
	like(record("d1"), "disk", "naming the disk");
	faults_clear();
	fault(HEAD, "\"revision\":1", STORE_REFUSES, -1);
	deploy("d2", "ok:1");
	pass(15);
	is(phase_of("d2"), "committing", "a commit waits for the space");
	faults_clear();
	ended("d2", "done", "and is stored then");
}

/* Appends that are in flight when the deploy ends are cancelled. */
static void cancelled_write(void)
{
	fault(HEAD, "\"revision\":1", STORE_SILENT, -1);
	deploy("d1", "ok:1");
	pass(3);
	ask("lease.break", "{'namespace':'shop'}");
	pass(1);
	ok(has(&log_lines, "broken by an unnamed operator\n"),
	   "a lease is broken during the commit");
	is(phase_of("d1"), "unknown", "the outcome is unknown");
	faults_clear();
	pass(5);
	ok(!strstr(last(intent, HEAD), "\"revision\":1"), "the commit is not repeated");
}

/* --- reads */

static void rollback(void)
{
	deploy("d1", "ok:1");
	ended("d1", "done", "the first revision");
	deploy("d2", "ok:2");
	ended("d2", "done", "and the second");
	ask("rollback", "{'deploy':'d3','namespace':'shop','operator':'x','verb':'deploy'}");
	ended("d3", "done", "are followed by the first again");
	like(last(intent, HEAD), "\"revision\":3", "as a new one");
	ok(has(&requests, "\"digests\":{\"web\":\"sha256:ok:1\"}"), "planned with its images");
	ok(!has(&events, "still open on machine"), "no connection was cut");
	like(last(intent, HEAD), "\"digest\":\"sha256:ok:1\"", "with its image");
	like(record("d3"), "\"verb\":\"rollback\"", "recorded as what it is");
	ask("rollback", "{'deploy':'d4','namespace':'shop','to':2}");
	ended("d4", "done", "any revision can be named");
	like(last(intent, HEAD), "\"digest\":\"sha256:ok:2\"", "and is deployed");
}

static void failures_keep_revisions(void)
{
	store_refusal =
		"{\"error\":{\"code\":400,\"err_code\":10054,\"description\":\"too large\"}}";
	deploy("d1", "ok:1");
	ended("d1", "done", "the first revision");
	deploy("d2", "ok:2");
	ended("d2", "done", "and the second");
	fault(HEAD, "\"revision\":3", STORE_REFUSES, 2);
	deploy("d3", "ok:3");
	ended("d3", "failed", "are followed by a deploy that fails");
	deploy("d4", "ok:3");
	ended("d4", "failed", "and by another");
	like(last(intent, HEAD), "\"earlier\":[{\"revision\":1,",
	     "whose entries keep the first revision, in case the log drops it");
}

static void rollback_unread(void)
{
	uint64_t began;

	deploy("d1", "ok:1");
	ended("d1", "done", "a revision");
	deploy("d2", "ok:2");
	ended("d2", "done", "and another");
	pass(3);
	store_mute = true;
	began = fake_now;
	ask("rollback", "{'deploy':'d3','namespace':'shop'}");
	ended("d3", "failed", "a history that cannot be read fails the rollback");
	like(record("d3"), "cannot read PLOYZ_INTENT: the store did not answer within 5 s",
	     "with the reason");
	ok(fake_now - began >= SECONDS(25) && fake_now - began < SECONDS(25.5),
	   "after five reads of 5 s each");
	store_mute = false;
	store_refusal =
		"{\"error\":{\"code\":500,\"err_code\":10002,\"description\":\"no consumers\"}}";
	fault("CONSUMER.CREATE.PLOYZ_INTENT", NULL, STORE_REFUSES, -1);
	began = fake_now;
	ask("rollback", "{'deploy':'d4','namespace':'shop'}");
	ended("d4", "failed", "so does one that is refused");
	like(record("d4"), "no consumers", "with the reason");
	ok(fake_now - began < SECONDS(1), "at once");
	faults_clear();
	fault("CONSUMER.CREATE.PLOYZ_INTENT", NULL, STORE_SILENT, -1);
	ask("rollback", "{'deploy':'d5','namespace':'shop'}");
	ask("cancel", "{'deploy':'d5'}");
	ended("d5", "failed", "a read ends with its deploy");
}

static void unread_head(void)
{
	fault("MSG.GET.PLOYZ_INTENT", "last_by_subj\":\"_R_." HEAD, STORE_SILENT, 3);
	deploy("d1", "ok:1");
	pass(2.5);
	is(phase_of("d1"), "planning", "a head that cannot be read is read again");
	ended("d1", "done", "until it can");
}

static void lost_entries(void)
{
	store_lost = true;
	deploy("d1", "ok:1");
	ended("d1", "failed", "nothing is deployed on a store that has lost entries");
	like(record("d1"), "it has lost entries", "meshd's reason is in its record");
	is_int((long long)written(intent, HEAD), 0, "without an entry in the log");
	store_lost = false;
	deploy("d2", "ok:1");
	ended("d2", "done", "once it is accepted a deploy succeeds");
}

static void routes(void)
{
	const char *web = ",'ports':{'http':{'port':80}},'routes':[{'http':{'port':'http',"
			  "'hosts':['shop.example']}}]";

	deploy_with("d1", "ok:1", web);
	ended("d1", "done", "a deploy with a route");
	ok(has(&log_lines, "deploy d1") && written(intent, HEAD) == 2, "has committed");
	ask("deploy",
	    "{'deploy':'d2','manifest':{'namespace':'else','services':{'web':{"
	    "'image':'ok:1'%s}}}}",
	    web);
	ends_within(10, "d2");
	ok(has(&events, "cannot claim route shop.example/"), "nobody else gets its route");
}

/* --- the bus */

static void deaf(void)
{
	fake_deaf = true;
	deploy("d1", "ok:1");
	fake_deaf = false;
	ok(has(&log_lines, "4 cannot subscribe to the progress of deploy d1: Transport endpoint is "
			   "not connected; polling the agents"),
	   "a deploy that gets no progress says so");
	ended("d1", "done", "and asks its agents");
	ok(fake_now >= SECONDS(1), "once a second");
}

static void strange_progress(void)
{
	deploy("d1", "slow:1");
	on_published("ployz.v1.progress.m1.d1", "{", 1);
	on_published("ployz.v1.progress.m1.d1", "{\"kind\":7}", 10);
	pass(0.5);
	is_int((long long)count(&requests, "m1.agentd.start"), 1,
	       "progress that cannot be decoded is ignored");
}

static void stop_first(void)
{
	deploy_with("d1", "ok:1", ",'update':'stop-first'");
	ended("d1", "done", "a service that is stopped first");
	deploy_with("d2", "fail:2", ",'update':'stop-first'");
	ended("d2", "failed", "whose next image fails");
	ok(has(&requests, "m1.agentd.drain") || has(&requests, "m1.agentd.stop"), "was stopped");
	ok(has(&requests, "m1.agentd.resume"), "and is resumed");
	like(last(intent, HEAD), "sha256:ok:1", "as the committed state");
	forget();
	deploy_with("d3", "ok:3", ",'update':'stop-first'");
	ended("d3", "done", "one that is ready replaces it");
	is_int((long long)count(&requests, "routed.drained"), 4,
	       "connections are waited for before the stop, not again before the removal");
}

static void pre_deploy(void)
{
	deploy_with("d1", "prefail:1", ",'pre_deploy':{'command':['x']}");
	ended("d1", "failed", "a pre_deploy command that fails");
	like(record("d1"), "its pre_deploy command failed: it exited with code 1",
	     "fails the deploy");
	deploy_with("d2", "ok:1", ",'pre_deploy':{'command':['x']}");
	ended("d2", "done", "one that succeeds does not");
	is_int((long long)count(&requests, "agentd.run"), 2, "it runs once a deploy");
	deploy_with("d3", "ok:2", ",'pull':'always','pre_deploy':{'command':['x']}");
	ended("d3", "done", "an image that may have changed");
	deploy_with("d4", "ok:2", ",'pull':'always','pre_deploy':{'command':['x']}");
	ended("d4", "done", "and has not");
	is_int((long long)count(&requests, "agentd.run"), 3, "needs no pre_deploy");
	is_int((long long)count(&requests, "-d4\",\"slot\""), 0, "nor a new instance");
}

/* --- the restore of an off-site backup */

#define SAVED ",'pre_deploy':{'command':['x']}"
#define PINNED ",'digests':{'web':'sha256:ok:1'},'references':{'web':'ok@sha256:r'},'backup':'b1'"

static const struct recovery_row {
	const char *name, *subject, *more;
	const char *refusal; /* NULL: it is deployed */
	bool restores;
} recovery_rows[] = {
	{ "a restore", "recover", PINNED, NULL, true },
	{ "a restore as a branch of a namespace that is gone", "recover",
	  PINNED ",'lineage':{'source':'old','revision':4}", NULL, true },
	{ "a deploy that claims to be one", "deploy", PINNED ",'verb':'offsite-restore'", NULL,
	  false },
	{ "a restored branch of itself", "recover", ",'lineage':{'source':'shop'}",
	  "must name another namespace", false },
	{ "a restored branch with a volume to copy", "recover",
	  ",'lineage':{'source':'old','volumes':[{'volume':'data','machine':'m1','from':'m1','"
	  "generation':1}]}",
	  "copies no volume", false },
};
static const struct recovery_row *recovery_row;

static void recovery(void)
{
	const struct recovery_row *wanted = recovery_row;

	ask(wanted->subject, "{" DEPLOY "," MANIFEST "%s}", "d1", "d1", "ok:1", SAVED,
	    wanted->more);
	if (wanted->refusal) {
		like(answer, wanted->refusal, "it is refused");
		return;
	}
	ended("d1", "done", "it is deployed");
	is_int(has(&requests, "agentd.run"), !wanted->restores, "only a deploy runs pre_deploy");
	is_int(has(&requests, "\"reference\":\"ok@sha256:r\""), wanted->restores,
	       "only a restore pulls the image by the backup's reference");
	is_int(strstr(last(intent, HEAD), "\"restored\":\"b1\"") != NULL, wanted->restores,
	       "the head records a restore");
}

/* --- failpoints */

static char points[] = "/tmp/plt-points.XXXXXX";
static sd_event_inotify_handler_t point_handler;
static void *point_userdata;
static uint32_t point_mask;

int sd_event_add_inotify(_unused_ sd_event *loop, _unused_ sd_event_source **ret, const char *path,
			 uint32_t mask, sd_event_inotify_handler_t handler, void *userdata)
{
	if (!streq(path, points))
		return -ENOENT;
	point_handler = handler;
	point_userdata = userdata;
	point_mask = mask;
	return 0;
}

static void failpoints(void)
{
	_cleanup_free_ char *path = xasprintf("%s/shop.commit", points);
	_cleanup_free_ char *other = xasprintf("%s/else.list", points);

	ok(has(&log_lines, "5 failpoints enabled: PLOYZ_FAILPOINT is /tmp/"),
	   "failpoints are logged");
	fclose(fopen(path, "w"));
	fclose(fopen(other, "w"));
	deploy("d1", "ok:1");
	pass(15);
	is(phase_of("d1"), "starting", "a deploy waits before the phase that a file names");
	is_int((long long)count(&events, "failpoint: waiting before phase commit"), 1,
	       "which is reported once");
	is_int((long long)written(leases, LEASE), 2, "it keeps its lease");
	unlink(path);
	unlink(other);
	is_int(point_mask & 0x240, 0x240, "files that are removed or renamed are noticed");
	is_int(point_handler(NULL, NULL, point_userdata), 0, "when it is gone");
	store_run();
	is(phase_of("d1"), "done", "the deploy continues at once");
}

static bool exists_on_m2(const char *id)
{
	const struct instance *instance = find(&machines[1], id);

	return instance && instance->state != INSTANCE_GONE;
}

static void returned_machine(void)
{
	deploy("d1", "ok:1");
	ended("d1", "done", "a deploy");
	fault("m2.agentd.start", NULL, STORE_LOSES_ACK, -1);
	fault("m2.agentd.remove", NULL, STORE_SILENT, -1);
	deploy("d2", "ok:2");
	ended("d2", "failed", "the next one loses a machine");
	ok(exists_on_m2("shop.web.1.d2"), "where its candidate stays");
	faults_clear();
	fault("m2.agentd.list", NULL, STORE_SILENT, 1);
	ask("sweep", "{" DEPLOY ",'namespace':'shop'}", "s1", "s1");
	ended("s1", "done", "a sweep without that machine");
	like(events.text, "cannot list the instances on machine m2", "names it");
	fault("m2.agentd.fence", NULL, STORE_SILENT, -1);
	deploy("d3", "ok:3");
	ended("d3", "done", "the machine returns after the sweep of the next deploy");
	ok(!exists_on_m2("shop.web.1.d2"), "the candidate is removed");
	ok(exists_on_m2("shop.web.1.d3"), "the new instance is not");
}

#define M2_UNREACHABLE "{\"machines\":[{\"machine\":\"m2\",\"reachable\":false}]}"

static void unreachable_machine(void)
{
	deliver("ployz.v1.m1.meshd.reach", NULL, M2_UNREACHABLE);
	deploy("d1", "ok:1");
	ended("d1", "done", "an unreachable machine that answers through the store takes part");
	fault("ployz.v1.m2.", NULL, STORE_SILENT, -1);
	forget();
	deploy("d2", "ok:2");
	pass(4.5);
	is_int((long long)count(&requests, "placerd.plan"), 2,
	       "one that does not answer either is left out within seconds");
}

static void nothing(void)
{
}

static void refusals(void)
{
	setenv("PLOYZ_FAILPOINT", "/nonexistent", 1);
	world_begin();
	is_int(run_leased(nothing), EXIT_FAILURE, "failpoints that cannot be watched end it");
	ok(has(&log_lines, "3 cannot watch PLOYZ_FAILPOINT /nonexistent"), "which is logged");
	unsetenv("PLOYZ_FAILPOINT");
	refuse_new = 0;
	is_int(run_leased(nothing), EXIT_SUCCESS, "--help ends it well");
	refuse_new = -EINVAL;
	is_int(run_leased(nothing), EXIT_FAILURE, "a wrong option does not");
	refuse_new = 1;
	refuse_bus = 0;
	is_int(run_leased(nothing), EXIT_SUCCESS, "a signal while it waits for the bus does");
	refuse_bus = -EACCES;
	is_int(run_leased(nothing), EXIT_FAILURE, "a bus that refuses it does not");
	refuse_bus = 1;
	refuse_serve = -EIO;
	is_int(run_leased(nothing), EXIT_FAILURE, "nor an endpoint that cannot be served");
	refuse_serve = 0;
	loop_code = -EIO;
	is_int(run_leased(nothing), EXIT_FAILURE, "nor a loop that fails");
	world_end("refusals: nothing is left behind");
}

int main(void)
{
	blocks_begin();
	in_world("plain", plain);
	in_world("a long start", long_start);
	in_world("a lost lease", lost_lease);
	in_world("a broken lease", broken_lease);
	in_world("a slow lease", slow_lease);
	in_world("its own lease", own_lease);
	in_world("the lease of an ended deploy", own_lease_of_ended);
	in_world("a raised epoch", raised_epoch);
	in_world("members", members);
	in_world("a late member", late_member);
	in_world("a machine that returns", returned_machine);
	in_world("an unreachable machine", unreachable_machine);
	in_world("a late check of the view", late_check);
	in_world("a raised generation", raised_generation);
	in_world("a refused commit", commit_refused);
	in_world("a commit that conflicts", commit_conflict);
	in_world("a superseded commit", commit_superseded);
	in_world("a late commit", commit_late);
	in_world("an unknown commit", commit_unknown);
	in_world("a late entry", late_entry);
	in_world("a full disk", full_disk);
	in_world("a cancelled write", cancelled_write);
	in_world("rollback", rollback);
	in_world("failures keep the revisions", failures_keep_revisions);
	in_world("rollback without answers", rollback_unread);
	in_world("an unread head", unread_head);
	in_world("a store that has lost entries", lost_entries);
	in_world("routes", routes);
	in_world("without progress", deaf);
	in_world("strange progress", strange_progress);
	in_world("stop-first", stop_first);
	in_world("pre_deploy", pre_deploy);
	for (recovery_row = recovery_rows; recovery_row < recovery_rows + ARRAY_SIZE(recovery_rows);
	     recovery_row++)
		in_world(recovery_row->name, recovery);
	refusals();
	if (!mkdtemp(points))
		return EXIT_FAILURE;
	setenv("PLOYZ_FAILPOINT", points, 1);
	in_world("failpoints", failpoints);
	rmdir(points);
	return tap_done();
}
