/* Tests the answers of leased's endpoints, and how leased resolves the outcome of a deploy. */
#include "tests/lib/acting.h"

#define RECORD(id) "ployz.v1.status.deploy.shop." id

/* --- requests that are refused */

static const struct {
	const char *verb, *request, *code, *message;
} bad[] = {
	{ "deploy", "{'deploy':'A b','manifest':{'namespace':'shop','services':{}}}", "INVALID",
	  "'A b' is not a valid name" },
	{ "deploy", "{'deploy':'d1'}", "INVALID", "its namespace is missing or invalid" },
	{ "deploy", "{'deploy':'d1','namespace':'shop'}", "INVALID",
	  "its namespace is missing or invalid" },
	{ "deploy", "{'deploy':'d1','manifest':{'services':{}}}", "INVALID", "namespace" },
	{ "deploy", "{'deploy':'d1','manifest':{'namespace':'shop','services':{'web':{}}}}",
	  "INVALID", "image is missing" },
	{ "deploy", "{'deploy':'d1','manifest':{'namespace':'shop','services':{},'later':1}}",
	  "INVALID", "manifest.later unknown key" },
	{ "rollback", "{'deploy':'d1'}", "INVALID",
	  "it must specify a namespace and must not contain a manifest" },
	{ "rollback",
	  "{'deploy':'d1','namespace':'shop','manifest':{'namespace':'shop','services':{}}}",
	  "INVALID", "it must specify a namespace and must not contain a manifest" },
	{ "sweep", "{'deploy':'d1'}", "INVALID",
	  "it must specify a namespace and must not contain a manifest" },
	{ "sweep", "{'deploy':'','namespace':'shop'}", "INVALID", "deploy '' is not a valid name" },
	{ "attach", "{'deploy':'A'}", "INVALID", "'A' is not a valid name" },
	{ "attach", "{'deploy':'none'}", "NOT_FOUND",
	  "cannot attach to deploy none: the store has no record of it" },
	{ "cancel", "{'deploy':'A'}", "INVALID", "'A' is not a valid name" },
	{ "cancel", "{'deploy':'none'}", "NOT_FOUND",
	  "cannot cancel deploy none: machine m1 is not executing it" },
	{ "lease.show", "{'namespace':'A'}", "INVALID", "'A' is not a valid name" },
	{ "lease.show", "{'namespace':'shop'}", "NOT_FOUND",
	  "lease of namespace shop: the namespace has never had a lease" },
	{ "lease.break", "{'namespace':'A'}", "INVALID", "'A' is not a valid name" },
	{ "lease.break", "{'namespace':'shop'}", "NOT_FOUND", "shop" },
};

static void refusals(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
		_cleanup_free_ char *code = xasprintf("{\"error\":{\"code\":\"%s\"", bad[i].code);

		ask(bad[i].verb, "%s", bad[i].request);
		like(answer, code, bad[i].request);
		like(answer, bad[i].message, "the message says why");
	}
	is_int((long long)leased->executed, 0, "nothing was executed");
}

/* A manifest whose file brings it to the maximum size, and one byte over. */
static void sizes(void)
{
	static const char begin[] =
		"{'deploy':'%s','manifest':{'namespace':'shop','services':{'web':{"
		"'image':'ok:1','files':{'/a':'%s'}}}}}";
	_cleanup_free_ char *text = xcalloc(1, MANIFEST_MAX_BYTES + 2);
	size_t rest;

	memset(text, 'x', MANIFEST_MAX_BYTES);
	ask("deploy", begin, "d1", text);
	like(answer, "TOO_LARGE", "a manifest beyond the limit is refused");
	like(strstr(answer, "it has "), " bytes, but the limit is 262144", "which says the sizes");
	rest = strtoul(strstr(answer, "it has ") + 7, NULL, 10) - MANIFEST_MAX_BYTES;
	text[MANIFEST_MAX_BYTES - rest] = '\0';
	ask("deploy", begin, "d2", text);
	like(answer, "\"ok\"", "one that has exactly as many bytes is not");
	text[MANIFEST_MAX_BYTES - rest] = 'x';
	text[MANIFEST_MAX_BYTES - rest + 1] = '\0';
	ask("deploy", begin, "d3", text);
	like(answer, "it has 262145 bytes", "one byte more is");
	ends_within(10, "d2");
}

static void verbs(void)
{
	ask("deploy", "{'deploy':'d1','verb':'rollback'," MANIFEST "}", "ok:1", "");
	ended("d1", "done", "a manifest whose verb is rollback");
	like(record("d1"), "\"verb\":\"deploy\"", "is a deploy");
	ask("deploy", "{'deploy':'d2','verb':'sweep'," MANIFEST "}", "ok:2", "");
	ended("d2", "done", "and so is one with sweep");
	like(record("d2"), "\"verb\":\"deploy\"", "whatever it says");
	ask("deploy", "{'deploy':'d3','verb':'remove','yes':true,'manifest':{'namespace':'shop',"
		      "'services':{}}}");
	ended("d3", "done", "a removal");
	like(record("d3"), "\"verb\":\"remove\"", "keeps its verb");
	ask("cancel", "{'deploy':'d3'}");
	like(answer, "is not executing it", "a deploy that has ended cannot be cancelled");
}

static void repeated(void)
{
	deploy("d1", "slow:1");
	pass(1);
	deploy("d1", "slow:1");
	like(answer, "\"phase\":\"starting\"", "a repeated request gets the record of the first");
	is_int((long long)leased->executed, 1, "and starts nothing");
	ask("cancel", "{'deploy':'d1'}");
	like(answer, "\"ok\"", "it can be cancelled");
	ask("cancel", "{'deploy':'d1'}");
	pass(1);
	like(record("d1"), "cancelled by an unnamed operator", "by somebody without a name");
	/* Both requests read whether the deploy is known. */
	fault("MSG.GET.PLOYZ_STATUS", "d2", STORE_SILENT, 2);
	deploy("d2", "ok:1");
	deploy("d2", "ok:1");
	ends_within(10, "d2");
	is_int((long long)leased->executed, 2, "two requests at one time start one deploy");
	like(answer, "\"deploy\":\"d2\"", "and both are answered");
}

static void past_commit(void)
{
	deploy("d1", "ok:1");
	pass(1);
	fault("m2.routed.applied", NULL, STORE_GONE, -1);
	deploy("d2", "ok:2");
	pass(1);
	ask("cancel", "{'deploy':'d2'}");
	like(answer, "cannot cancel deploy d2: it is already committing or cleaning up",
	     "a deploy that has committed cannot be cancelled");
}

/* --- status and leases */

static void status(void)
{
	ask("status", "{}");
	like(answer, "\"leases_watched\":true,\"leases\":0,\"executed\":0,\"rollouts\":[]",
	     "the status of a leased that has done nothing");
	like(answer, leased->incarnation, "names its start");
	like(answer, "\"log\":{\"subjects\":2", "and its view of the log");
	deploy("d1", "slow:1");
	pass(1);
	ask("status", "{}");
	like(answer,
	     "\"leases\":1,\"executed\":1,\"rollouts\":[{\"deploy\":\"d1\",\"namespace\":\"shop\","
	     "\"phase\":\"starting\"}]",
	     "then it lists what is under way");
	fault(RECORD("d1"), NULL, STORE_SILENT, -1);
	ask("cancel", "{'deploy':'d1'}");
	pass(1);
	ask("status", "{}");
	like(answer, "\"executed\":1,\"rollouts\":[]", "and not what has ended");
}

static void lease_view(void)
{
	deploy("d1", "slow:1");
	pass(4);
	ask("lease.show", "{'namespace':'shop'}");
	like(answer, "\"lease\":{\"namespace\":\"shop\",\"state\":\"held\",\"epoch\":1",
	     "a held lease");
	like(answer, "\"revision\":1,\"quiet_ms\":4000,\"free_in_ms\":26000",
	     "is shown with the time until it is free");
	store_put(leases, "$KV.PLOYZ_LEASES.else",
		  "{\"namespace\":\"else\",\"state\":\"held\",\"epoch\":5,\"machine\":\"m2\","
		  "\"nonce\":\"y\"}");
	pass(0.1);
	ask("lease.list", "{}");
	like(answer, "\"namespace\":\"else\"", "all are listed");
	like(answer, "\"namespace\":\"shop\"", "from all machines");
	pass(29.9);
	ask("lease.show", "{'namespace':'else'}");
	like(answer, "\"quiet_ms\":30000,\"free_in_ms\":0}",
	     "one that is not renewed is free after 30 s");
	ask("lease.break", "{'namespace':'else','operator':'bob'}");
	like(answer, "\"state\":\"free\",\"epoch\":5", "it can be broken");
	ok(has(&log_lines, "5 lease of namespace else broken by bob\n"), "by anybody");
	ask("lease.show", "{'namespace':'else'}");
	like(answer, "\"quiet_ms\":0,\"free_in_ms\":0}", "then it is free at once");
	fake_connection(false);
	fake_connection(true);
	ask("lease.show", "{'namespace':'else'}");
	pass(0.2);
	like(answer, "\"state\":\"free\"", "it is shown directly after a restart of the bus");
	fault("KV_PLOYZ_LEASES", NULL, STORE_SILENT, -1);
	fault(LEASE, NULL, STORE_SILENT, -1);
	ask("lease.break", "{'namespace':'shop'}");
	ok(!answer, "without the store nothing can be broken");
	store_mute = true;
	pass(20);
	ask("lease.list", "{}");
	like(answer, "cannot read the leases: the store does not answer", "nor listed");
	ask("lease.show", "{'namespace':'shop'}");
	like(answer, "NO_QUORUM", "nor shown");
	fake_connection(false);
	fake_connection(true);
	ask("lease.show", "{'namespace':'shop'}");
	ok(!answer, "after a restart of the bus, the answer waits for the store");
	pass(3.2);
	like(answer, "NO_QUORUM", "but only for 3 s");
	store_mute = false;
	ask("lease.break", "{'namespace':'shop'}");
}

/* --- attach */

static const char *put_record(const char *id, const char *phase, const char *more)
{
	_cleanup_free_ char *subject = xasprintf("ployz.v1.status.deploy.shop.%s", id);
	_cleanup_free_ char *text = xasprintf("{\"deploy\":\"%s\",\"namespace\":\"shop\","
					      "\"operator\":\"alice\",\"phase\":\"%s\"%s}",
					      id, phase, more);

	store_put(statuses, subject, text);
	return id;
}

static uint64_t put_head(const char *writer, const char *more)
{
	_cleanup_free_ char *text =
		xasprintf("{\"namespace\":\"shop\",\"writer\":\"%s\",\"epoch\":1,"
			  "\"nonce\":\"x\"%s}",
			  writer, more);

	return store_put(intent, HEAD, text);
}

#define OPEN(id) ",\"open\":{\"deploy\":\"" id "\",\"epoch\":1}"

static void attach_ended(void)
{
	put_record("d1", "done", "");
	ask("attach", "{'deploy':'d1'}");
	like(answer, "{\"ok\":{\"deploy\":\"d1\",\"record\":{\"deploy\":\"d1\",",
	     "a deploy that has ended");
	is_int((long long)written(statuses, RECORD("d1")), 1, "has its record");
	put_record("d2", "cleanup_pending", "");
	ask("attach", "{'deploy':'d2'}");
	like(answer, "\"phase\":\"cleanup_pending\"", "also with a pending clean-up");
	is_int((long long)leased->executed, 0, "nothing is executed for it");
	store_put(statuses, RECORD("d3"), "{\"deploy\":7}");
	ask("attach", "{'deploy':'d3'}");
	like(answer, "\"error\"", "a record that cannot be decoded is an error");
	/* A deploy of this id is known to the store. */
	deploy("d1", "ok:1");
	like(answer, "\"phase\":\"done\"",
	     "a request with the id of an earlier deploy gets its record");
	ask("sweep", "{'deploy':'d2','namespace':'shop'}");
	like(answer, "\"phase\":\"cleanup_pending\"", "a sweep too");
	is_int((long long)leased->executed, 0, "and is not executed");
}

/* Another machine's leased counts as executing the deploy while it renews the lease. */
static void attach_elsewhere(void)
{
	put_head("d1", OPEN("d1"));
	put_head("d2", "");
	put_record("d1", "starting", ",\"opened\":3");
	store_put(leases, LEASE,
		  "{\"namespace\":\"shop\",\"state\":\"held\",\"epoch\":1,\"machine\":\"m2\","
		  "\"deploy\":\"d1\",\"nonce\":\"y\"}");
	pass(29.9);
	ask("attach", "{'deploy':'d1'}");
	like(answer, "\"phase\":\"starting\"", "a deploy that another machine executes");
	is_int((long long)written(statuses, RECORD("d1")), 1, "is not resolved");
	pass(0.1);
	ask("attach", "{'deploy':'d1'}");
	like(answer, "\"phase\":\"failed\"", "until its lease has lapsed");
	is(phase_of("d1"), "failed", "then it is, and recorded");
	put_record("d1", "starting", ",\"opened\":3");
	store_put(leases, LEASE,
		  "{\"namespace\":\"shop\",\"state\":\"held\",\"epoch\":2,\"machine\":\"m2\","
		  "\"deploy\":\"d9\",\"nonce\":\"z\"}");
	pass(0.1);
	ask("attach", "{'deploy':'d1'}");
	like(answer, "\"phase\":\"failed\"", "another deploy's lease does not matter");
	put_record("d1", "starting", ",\"opened\":3");
	store_put(leases, LEASE,
		  "{\"namespace\":\"shop\",\"state\":\"held\",\"epoch\":3,\"machine\":\"m1\","
		  "\"deploy\":\"d1\",\"nonce\":\"a\"}");
	pass(0.1);
	ask("attach", "{'deploy':'d1'}");
	like(answer, "\"phase\":\"failed\"", "nor one of this machine, which does not execute it");
	put_record("d1", "starting", ",\"opened\":3");
	store_put(leases, LEASE,
		  "{\"namespace\":\"shop\",\"state\":\"free\",\"epoch\":3,\"machine\":\"m2\","
		  "\"deploy\":\"d1\",\"nonce\":\"b\"}");
	pass(0.1);
	ask("attach", "{'deploy':'d1'}");
	like(answer, "\"phase\":\"failed\"", "nor a free one");
}

static void attach_resolves(void)
{
	put_head("d1", OPEN("d1"));
	put_head("d1", ",\"deploy\":\"d1\",\"revision\":4");
	put_record("d1", "unknown", ",\"opened\":3");
	ask("attach", "{'deploy':'d1'}");
	like(answer, "\"phase\":\"cleanup_pending\",\"revision\":4,\"sequence\":4",
	     "the entry after the opening one is its commit");
	is(phase_of("d1"), "cleanup_pending", "which is recorded");
	like(record("d1"), "\"phases\":[{\"phase\":\"cleanup_pending\",\"at\":\"2025-11-24T16",
	     "with the time");
	like(record("d1"),
	     "\"machine\":\"m1\",\"elapsed_ms\":0,\"note\":\"deploy d1 committed revision 4",
	     "who did it and the reason");
	ok(has(&events, "progress.m1.d1 {\"kind\":\"end\""), "and reported");
	is_int((long long)leased->executed, 0, "without a sweep");
	/* The record is older than the opening entry. */
	put_head("d2", OPEN("d2"));
	put_head("d3", "");
	put_record("d2", "planning", "");
	store_refusal =
		"{\"error\":{\"code\":400,\"err_code\":10054,\"description\":\"too large\"}}";
	fault(RECORD("d2"), NULL, STORE_REFUSES, 1);
	ask("attach", "{'deploy':'d2'}");
	like(answer,
	     "did not commit: it was superseded by entry 6 of namespace shop, written by deploy d3",
	     "an opening entry that the record does not have is searched");
	like(answer, "\"opened\":5", "and then known");
	ok(has(&log_lines, "4 cannot store the outcome of deploy "), "an end that is not stored");
	ok(has(&log_lines,
	       "too large (JetStream error 10054); run `ployzctl deploy attach d2` to retry\n"),
	   "is reported");
	ask("attach", "{'deploy':'d2'}");
	is(phase_of("d2"), "failed", "and stored by the next attach");
}

/* Nothing follows the opening entry: a sweep appends an entry. */
static void attach_sweeps(void)
{
	put_head("d1", OPEN("d1"));
	put_record("d1", "committing", ",\"opened\":3");
	ask("attach", "{'deploy':'d1'}");
	like(answer, "\"phase\":\"unknown\"", "an outcome that the log does not show yet");
	is_int((long long)leased->executed, 1, "is resolved by a sweep");
	ok(has(&events, "\"verb\":\"sweep\",\"operator\":\"alice\",\"why\":\"resolve an unknown "
			"outcome\"") ||
		   strstr(last(intent, HEAD), "sweep") ||
		   strstr(statuses->entries[statuses->n_entries - 1].data, "resolves"),
	   "in the operator's name");
	ok(ends_within(5, "d1"), "which fences the deploy");
	is(phase_of("d1"), "failed", "so that it has failed");
	like(record("d1"), "stopped before the deploy finished; deploy ",
	     "because the sweep took over");
	ok(LIST_EMPTY(&leased->attachings), "the attach is over");
}

static void attach_unopened(void)
{
	put_head("d0", "");
	put_record("d1", "planning", "");
	ask("attach", "{'deploy':'d1'}");
	ok(ends_within(5, "d1"), "a deploy without an entry in the log");
	like(record("d1"), "did not commit: it wrote no entry to the log of namespace shop",
	     "has failed");
}

/* The sweep cannot take the lease, so nothing is resolved. */
static void attach_unresolved(void)
{
	put_head("d1", OPEN("d1"));
	put_record("d1", "committing", ",\"opened\":3");
	store_put(leases, LEASE,
		  "{\"namespace\":\"shop\",\"state\":\"held\",\"epoch\":2,\"machine\":\"m2\","
		  "\"deploy\":\"d9\",\"nonce\":\"z\"}");
	pass(0.1);
	ask("attach", "{'deploy':'d1'}");
	pass(3);
	ok(has(&log_lines,
	       "4 cannot resolve the outcome of deploy d1: another deploy holds the lease of "
	       "its namespace\n"),
	   "an outcome that stays unknown is reported");
	is(phase_of("d1"), "committing", "the record stays");
	ok(LIST_EMPTY(&leased->attachings), "and the attach ends");
}

/* The leased that executes it releases the lease, then writes its end. */
static void its_leased_ends(void)
{
	store_interfere = NULL;
	put_record("d1", "done", ",\"opened\":3,\"revision\":4");
}

static void attach_at_the_end(void)
{
	put_head("d1", OPEN("d1"));
	put_head("d1", ",\"deploy\":\"d1\",\"revision\":4");
	put_record("d1", "cleaning", ",\"opened\":3");
	store_interfere = its_leased_ends;
	ask("attach", "{'deploy':'d1'}");
	like(answer, "\"phase\":\"done\"", "an end that is written meanwhile is the outcome");
	is(phase_of("d1"), "done", "and stays recorded");
	ok(LIST_EMPTY(&leased->attachings), "the attach is over");
}

static void attach_waits(void)
{
	fault("MSG.GET.PLOYZ_STATUS", NULL, STORE_GONE, -1);
	ask("attach", "{'deploy':'d1'}");
	pass(14.9);
	ok(!answer, "a record that cannot be read is read again");
	pass(0.1);
	like(answer, "\"error\"", "for 15 s");
	ok(LIST_EMPTY(&leased->attachings), "not longer");
	faults_clear();
	fault("MSG.GET.PLOYZ_STATUS", NULL, STORE_SILENT, 1);
	deploy("d1", "ok:1");
	pass(2.2);
	ok(!answer, "a deploy waits too");
	pass(0.1);
	like(answer, "\"ok\":{\"deploy\":\"d1\"", "and is accepted then");
	ended("d1", "done", "and executed");
	/* The log cannot be read. */
	put_record("d2", "starting", ",\"opened\":3");
	fault("MSG.GET.PLOYZ_INTENT", "next_by_subj", STORE_SILENT, 1);
	ask("attach", "{'deploy':'d2'}");
	pass(2.1);
	like(answer, "\"error\"", "without the log an attach fails");
	fault("MSG.GET", NULL, STORE_SILENT, -1);
	ask("attach", "{'deploy':'d2'}");
	ok(!LIST_EMPTY(&leased->attachings), "leased ends while a record is read");
}

static void attach_submitted(void)
{
	fault("MSG.GET.PLOYZ_STATUS", NULL, STORE_SILENT, 1);
	deploy("d1", "ok:1");
	ask("attach", "{'deploy':'d1'}");
	is(answer, "{\"ok\":{\"deploy\":\"d1\"}}",
	   "a deploy that waits for the store is not reported as missing");
	ended("d1", "done", "and commits");
}

static void unacknowledged(void)
{
	static const struct {
		const char *verb, *request, *append, *step;
	} writes[] = {
		{ "policy.set", "{'policy':{'namespace':'shop'}}", "intent.policy.shop",
		  "`ployzctl ns policy shop`" },
		{ "lease.break", "{'namespace':'shop'}", "PLOYZ_LEASES.shop",
		  "`ployzctl lease show shop`" },
	};

	store_put(leases, LEASE,
		  "{\"namespace\":\"shop\",\"state\":\"held\",\"machine\":\"m2\",\"epoch\":1}");
	for (size_t i = 0; i < ARRAY_SIZE(writes); i++) {
		fault(writes[i].append, NULL, STORE_SILENT, -1);
		ask(writes[i].verb, "%s", writes[i].request);
		pass(25);
		like(answer, "\"code\":\"UNKNOWN\"", "an unacknowledged append is not a failure");
		like(answer, writes[i].step, "the next step shows the outcome");
		faults_clear();
	}
	fault("MSG.GET", NULL, STORE_SILENT, -1);
	ask("lease.break", "{'namespace':'shop'}");
	pass(25);
	like(answer, "\"code\":\"NO_QUORUM\"", "a request that appended nothing is a failure");
}

int main(void)
{
	blocks_begin();
	in_world("refusals", refusals);
	in_world("sizes", sizes);
	in_world("verbs", verbs);
	in_world("repeated requests", repeated);
	in_world("past the commit", past_commit);
	in_world("status", status);
	in_world("leases", lease_view);
	in_world("attach: an ended deploy", attach_ended);
	in_world("attach: a deploy elsewhere", attach_elsewhere);
	in_world("attach: an unknown outcome", attach_resolves);
	in_world("attach: a sweep", attach_sweeps);
	in_world("attach: never opened", attach_unopened);
	in_world("attach: unresolved", attach_unresolved);
	in_world("attach: at the end of the deploy", attach_at_the_end);
	in_world("attach: a submitted deploy", attach_submitted);
	in_world("unacknowledged appends", unacknowledged);
	in_world("attach: late answers", attach_waits);
	return tap_done();
}
