/* Tests the stored record and the progress of a deploy: their contents, when they are written, and
 * the behaviour while the store refuses them. */
#include "tests/lib/acting.h"

#define RECORD(id) "ployz.v1.status.deploy.shop." id

static void contents(void)
{
	ask("deploy", "{" DEPLOY ",'from':'desk','why':'new colours'," MANIFEST "}", "d1", "alice",
	    "ok:1", "");
	pass(2);
	like(record("d1"),
	     "{\"deploy\":\"d1\",\"namespace\":\"shop\",\"verb\":\"deploy\",\"operator\":\"alice@"
	     "desk\","
	     "\"from\":\"desk\",\"why\":\"new colours\",\"machine\":\"m1\",\"epoch\":1,",
	     "the record names who, where from and why");
	ok(has(&log_lines, "6 deploy d1 of namespace shop: done\n"), "each phase is logged");
	deploy("d2", "ok:1");
	pass(2);
	ok(has(&log_lines, "6 deploy d2 of namespace shop: done: nothing to change\n"),
	   "with its note");
}

static void progress(void)
{
	deploy("d1", "fail:1");
	ended("d1", "failed", "a deploy that fails");
	ok(has(&events,
	       "progress.m1.d1 {\"kind\":\"phase\",\"at\":\"2025-11-24T16:00:00.000Z\","
	       "\"machine\":\"m1\",\"namespace\":\"shop\",\"slot\":-1,\"phase\":\"planning\"}"),
	   "progress names time, machine, namespace and phase");
	ok(has(&events, "\"kind\":\"slot\""), "slots are reported");
	ok(has(&events, "\"phase\":\"starting\",\"elapsed_ms\":20}") ||
		   has(&events, "\"elapsed_ms\":20,"),
	   "and the time since the beginning");
	ok(has(&events,
	       "progress.m1.d1 {\"kind\":\"end\",\"at\":\"2025-11-24T16:00:00.020Z\","
	       "\"machine\":\"m1\",\"namespace\":\"shop\",\"slot\":-1,\"phase\":\"failed\","
	       "\"record\":{\"deploy\":\"d1\""),
	   "the end has the record");
	ok(has(&events, "\"elapsed_ms\":20}\n"), "and the whole time");
	is_int((long long)count(&events, "\"kind\":\"end\""), 1, "it is reported once");
	forget();
	deploy("d2", "slow:1");
	pass(1);
	fault("m1.agentd.lock", NULL, STORE_GONE, -1);
	pass(25);
	ok(has(&events, "\"namespace\":\"shop\",\"slot\":-1,\"phase\":\"starting\","
			"\"message\":\"cannot renew the lock") &&
		   has(&log_lines, "6 deploy d2: cannot renew"),
	   "notes are published and logged");
	ok(!has(&log_lines, "cannot publish"), "nothing was lost");
}

static void without_bus(void)
{
	deploy("d1", "slow:1");
	pass(1);
	fake_connection(false);
	pass(40);
	ok(LIST_EMPTY(&leased->executions), "without the bus a deploy ends with its lease");
	ok(has(&log_lines, "6 cannot publish the end of deploy d1: Transport endpoint is not "
			   "connected; clients will poll its record\n"),
	   "nobody gets to know at once");
	fake_connection(true);
	pass(10);
	ask("attach", "{'deploy':'d1'}");
	like(answer, "\"phase\":\"failed\"", "but an attach does later");
}

/* Changes during a write are included in the next write. */
static void changes(void)
{
	fault(RECORD("d1"), NULL, STORE_SILENT, 1);
	deploy("d1", "ok:1");
	pass(1.9);
	is_int((long long)written(statuses, RECORD("d1")), 0, "a record waits for the one before");
	pass(0.5);
	is_int((long long)written(statuses, RECORD("d1")), 1, "then all changes are in one");
	is(phase_of("d1"), "done", "with the end");
	ok(has(&events, "\"kind\":\"end\""), "which is reported when it is stored");
}

static void late(void)
{
	deploy("d1", "slow:1");
	pass(1);
	store_refusal =
		"{\"error\":{\"code\":400,\"err_code\":10054,\"description\":\"too large\"}}";
	fault(RECORD("d2"), NULL, STORE_REFUSES, -1);
	ask("cancel", "{'deploy':'d1'}");
	ended("d1", "failed", "a deploy is over");
	deploy("d2", "slow:1");
	pass(20);
	is_int((long long)count(&log_lines, "4 cannot store the record of deploy d2: "), 1,
	       "a record that cannot be stored is reported once");
	ok(has(&log_lines, "too large (JetStream error 10054); retrying\n"), "with the reason");
	faults_clear();
	pass(0.3);
	is(phase_of("d2"), "starting", "and repeated until it is stored");
	fault(RECORD("d2"), NULL, STORE_REFUSES, -1);
	ask("cancel", "{'deploy':'d2'}");
	pass(0.1);
	is_int((long long)count(&log_lines, "4 cannot store the record of deploy d2: "), 2,
	       "the next failure is reported again");
}

/* The end is reported after ten attempts, stored or not. */
static void never(void)
{
	size_t before;

	deploy("d1", "slow:1");
	pass(1);
	store_refusal =
		"{\"error\":{\"code\":400,\"err_code\":10054,\"description\":\"too large\"}}";
	fault(RECORD("d1"), NULL, STORE_REFUSES, -1);
	before = store_n_appends;
	ask("cancel", "{'deploy':'d1'}");
	pass(2.2);
	is_int((long long)(store_n_appends - before), 11, "the last record is tried nine times");
	ok(!has(&events, "\"kind\":\"end\""), "and the end not reported");
	pass(0.1);
	is_int((long long)(store_n_appends - before), 12, "the tenth is the last one");
	ok(has(&events, "\"kind\":\"end\""), "then the end is reported without it");
	ok(LIST_EMPTY(&leased->executions), "and the deploy is over");
	ask("attach", "{'deploy':'d1'}");
	like(answer, "\"phase\":\"failed\"", "an attach still gets its record");
	is(phase_of("d1"), "starting", "which the store does not have");
	pass(30);
	faults_clear();
	pass(2.1);
	is(phase_of("d1"), "failed", "the store gets it when it takes records again");
}

/* Leaves deploy d1 with an outcome that only leased has. */
static void cut_off(void)
{
	deploy("d1", "slow:1");
	pass(1);
	fake_connection(false);
	pass(60);
	is(phase_of("d1"), "starting", "the store lacks the end of a deploy that was cut off");
}

static void after_partition(void)
{
	size_t before;

	cut_off();
	for (int i = 0; i < RECORDS_KEPT; i++) {
		_cleanup_free_ char *id = xasprintf("e%d", i);
		const struct deploy_request request = { .deploy = id,
							.ns = (char *)"blog",
							.verb = (char *)VERB_SWEEP };

		execution_new(leased, &request);
	}
	pass(60);
	ok(LIST_EMPTY(&leased->executions), "as many deploys as leased remembers fail after it");
	fake_connection(true);
	pass(10);
	is(phase_of("d1"), "failed", "the store gets that end after the partition");
	like(record("d1"), "the local bus is not connected", "with the true reason");
	before = written(statuses, RECORD("d1"));
	pass(10);
	is_int((long long)(written(statuses, RECORD("d1")) - before), 0, "once");
}

static void never_recorded(void)
{
	fault(RECORD("d1"), NULL, STORE_SILENT, -1);
	deploy("d1", "ok:1");
	pass(40);
	ok(LIST_EMPTY(&leased->executions) && !written(statuses, RECORD("d1")),
	   "a deploy ends without any stored record");
	faults_clear();
	pass(10);
	is(phase_of("d1"), "done", "which the store gets later");
}

static void closed_during_partition(void)
{
	cut_off();
	store_put(statuses, RECORD("d1"),
		  "{\"deploy\":\"d1\",\"namespace\":\"shop\",\"phase\":\"failed\",\"why\":\"m2\"}");
	fake_connection(true);
	pass(10);
	like(record("d1"), "\"why\":\"m2\"", "the record of another holder stays");
}

static void recovered_during_partition(void)
{
	cut_off();
	intent->generation = 2;
	fake_connection(true);
	pass(40);
	is(phase_of("d1"), "starting", "a recovered store does not get the outcome from memory");
	ask("attach", "{'deploy':'d1'}");
	pass(10);
	is(phase_of("d1"), "failed", "an attach takes it from the log of that store");
}

/* The records of the last 16 deploys are in memory. */
static void kept(void)
{
	size_t reads;

	for (int i = 0; i < 17; i++) {
		char id[8];

		snprintf(id, sizeof(id), "d%d", i);
		deploy(id, "ok:1");
		ends_within(10, id);
		if (i != 15)
			continue;
		reads = store_n_reads;
		ask("attach", "{'deploy':'d0'}");
		like(answer, "\"deploy\":\"d0\"", "the first of 16 deploys");
		is_int((long long)(store_n_reads - reads), 0, "is in memory");
	}
	reads = store_n_reads;
	ask("attach", "{'deploy':'d1'}");
	like(answer, "\"deploy\":\"d1\"", "so is the second of 17");
	is_int((long long)(store_n_reads - reads), 0, "without a read");
	ask("attach", "{'deploy':'d0'}");
	like(answer, "\"deploy\":\"d0\"", "the first is not");
	is_int((long long)(store_n_reads - reads), 1, "it is read");
}

/* --- the records of other deploys */

#define OPENED                                                                             \
	"{\"namespace\":\"shop\",\"writer\":\"d0\",\"epoch\":1,\"nonce\":\"x\",\"open\":{" \
	"\"deploy\":\"d0\",\"epoch\":1,\"machine\":\"m2\"}}"
#define STARTING                                                                                   \
	"{\"deploy\":\"d0\",\"namespace\":\"shop\",\"epoch\":1,\"phase\":\"starting\",\"opened\":" \
	"3,"                                                                                       \
	"\"at\":\"x\",\"failure\":{\"code\":\"FAILED\",\"message\":\"old\"},"                      \
	"\"left\":[{\"instance\":\"i\",\"machine\":\"m2\"}]}"

static void orphan(void)
{
	store_put(intent, HEAD, OPENED);
	store_put(statuses, RECORD("d0"), STARTING);
	deploy("d1", "ok:1");
	ended("d1", "done", "a deploy after one whose leased ended");
	like(record("d0"), "\"phase\":\"failed\"", "closes its record");
	like(record("d0"),
	     "\"note\":\"leased on machine m2 stopped before the deploy finished; deploy d1 took "
	     "over\"",
	     "with the reason");
	like(record("d0"), "\"phases\":[{\"phase\":\"failed\",\"at\":\"2025-11-24T16",
	     "and the time");
	like(record("d0"), "\"machine\":\"m1\"", "and the machine");
	like(record("d0"),
	     "\"failure\":{\"code\":\"LEASE_LOST\",\"message\":\"leased on machine m2",
	     "as its failure");
	like(record("d0"), "\"left\":[{", "what it left stays listed");
}

static void orphan_has_ended(void)
{
	store_put(intent, HEAD, OPENED);
	store_put(statuses, RECORD("d0"),
		  "{\"deploy\":\"d0\",\"namespace\":\"shop\",\"phase\":\"failed\"}");
	deploy("d1", "ok:1");
	ended("d1", "done", "a deploy after one that has ended");
	is_int((long long)written(statuses, RECORD("d0")), 1, "does not change its record");
}

static void orphan_without_record(void)
{
	store_put(intent, HEAD, OPENED);
	store_put(statuses, RECORD("d0"), "{\"deploy\":7}");
	deploy("d1", "ok:1");
	ended("d1", "done", "a record that cannot be decoded");
	is_int((long long)written(statuses, RECORD("d0")), 1, "stays as it is");
}

static void orphan_is_slow(void)
{
	store_put(intent, HEAD, OPENED);
	store_put(statuses, RECORD("d0"), STARTING);
	store_refusal =
		"{\"error\":{\"code\":400,\"err_code\":10054,\"description\":\"too large\"}}";
	fault("MSG.GET.PLOYZ_STATUS", "shop.d0", STORE_SILENT, 1);
	fault(RECORD("d0"), NULL, STORE_REFUSES, -1);
	deploy("d1", "ok:1");
	pass(1);
	is(phase_of("d1"), "done", "a deploy does not wait for another's record");
	ok(!LIST_EMPTY(&leased->executions), "it stays until that is closed");
	pass(1.5);
	ok(LIST_EMPTY(&leased->executions), "or cannot be read");
	store_put(intent, HEAD, OPENED);
	deploy("d2", "ok:1");
	ended("d2", "done", "the next deploy");
	ok(has(&log_lines, "6 cannot close the record of deploy d0: "), "reports what is refused");
	ok(has(&log_lines, "too large (JetStream error 10054)\n"), "with the reason");
	faults_clear();
	fault("MSG.GET.PLOYZ_STATUS", "shop.d0", STORE_SILENT, -1);
	store_put(intent, HEAD, OPENED);
	deploy("d3", "ok:1");
	pass(1);
	ok(!LIST_EMPTY(&leased->executions), "leased ends while a record is read");
}

/* A clean-up that stayed pending is finished by the next deploy. */
static void pending(void)
{
	deploy("d1", "ok:1");
	ended("d1", "done", "a deploy");
	fault("m1.agentd.remove", NULL, STORE_GONE, -1);
	deploy("d2", "ok:2");
	ended("d2", "cleanup_pending", "one that cannot remove what it replaced");
	like(record("d2"), "\"left\":[{\"instance\":\"shop.web.0.d1\",\"machine\":\"m1\"",
	     "records what is left");
	faults_clear();
	ask("sweep", "{'deploy':'d3','namespace':'shop','verb':'x'}");
	ended("d3", "done", "a sweep removes it");
	is(phase_of("d2"), "done", "and the record is done");
	like(record("d2"), "\"note\":\"cleaned up by deploy d3\"", "naming who did it");
	ok(!strstr(record("d2"), "\"left\""), "and has nothing left");
	ok(!strstr(record("d2"), "\"failure\""), "and no failure");
	like(record("d3"), "\"verb\":\"sweep\"", "the sweep is recorded as what it is");
	is_int((long long)machines[0].instances[0]->state, INSTANCE_GONE, "the instance is gone");
}

/* The store has the commit, but only the record from before it. */
static void unrecorded_commit(void)
{
	deploy("d1", "ok:1");
	ended("d1", "done", "a deploy");
	store_put(
		statuses, RECORD("d1"),
		"{\"deploy\":\"d1\",\"namespace\":\"shop\",\"epoch\":1,\"phase\":\"committing\"}");
	deploy("d2", "ok:2");
	ended("d2", "done", "the next one");
	like(record("d1"), "\"phase\":\"done\",\"revision\":1,\"sequence\":0,\"changed\":true",
	     "adds the revision to the record that it closes");
}

/* The holder was cut off during its clean-up; another one finished that and closed the record. */
static void closed_meanwhile(void)
{
	deploy("d1", "ok:1");
	ended("d1", "done", "a deploy");
	fault("m1.agentd.remove", NULL, STORE_GONE, -1);
	deploy("d2", "ok:2");
	pass(1);
	is(phase_of("d2"), "cleaning", "the next one cleans up");
	fault("$KV.", NULL, STORE_SILENT, -1);
	fault(RECORD("d2"), NULL, STORE_SILENT, -1);
	pass(28);
	store_put(statuses, RECORD("d2"),
		  "{\"deploy\":\"d2\",\"namespace\":\"shop\",\"epoch\":2,\"revision\":2,"
		  "\"sequence\":6,\"phase\":\"done\",\"phases\":[{\"phase\":\"done\","
		  "\"note\":\"cleaned up by deploy d3\"}]}");
	faults_clear();
	ok(ends_within(10, "d2"), "it ends when it reaches the store again");
	is(phase_of("d2"), "done", "the record that another holder has closed stays");
	ok(has(&events, "cleaned up by deploy d3"), "and is reported");
}

int main(void)
{
	blocks_begin();
	in_world("contents", contents);
	in_world("progress", progress);
	in_world("without the bus", without_bus);
	in_world("changes", changes);
	in_world("a late record", late);
	in_world("a record that is refused", never);
	in_world("a partition", after_partition);
	in_world("a deploy without a record", never_recorded);
	in_world("a record that is closed during a partition", closed_during_partition);
	in_world("a store that is recovered during a partition", recovered_during_partition);
	in_world("kept records", kept);
	in_world("an orphan", orphan);
	in_world("an orphan that has ended", orphan_has_ended);
	in_world("an orphan without a record", orphan_without_record);
	in_world("an orphan's record is slow", orphan_is_slow);
	in_world("a pending clean-up", pending);
	in_world("a commit that was not recorded", unrecorded_commit);
	in_world("a record that was closed meanwhile", closed_meanwhile);
	return tap_done();
}
