/* Tests what leased keeps and refuses for a copy: its date, its isolation and its name. */
#include "lib/model/rules/safeguards.h"
#include "tests/lib/operations/cluster.h"
#include "tests/lib/parsed.h"

#define MANIFEST(ns, keys) \
	"'manifest':{'namespace':'" ns "','services':{'web':{'image':'w:1'" keys "}}}"
#define PR MANIFEST("pr", "")
#define REMOVAL "'manifest':{'namespace':'pr','services':{}},'yes':true"
#define BRANCH PR ",'lineage':{'source':'shop','revision':1,'internal':true,'expire':'24h'}"

static struct cluster cluster;

static void ends(enum deploy_phase phase, const char *verb, const char *members, const char *name)
{
	_cleanup_(deploy_request_freep) struct deploy_request *request =
		parsed(&deploy_request_schema, "{'deploy':'d%lld','verb':'%s',%s}",
		       (long long)cluster.epoch + 1, verb, members);
	_cleanup_(deploy_freep) struct deploy *record = cluster_run(&cluster, request).record;
	const bool is_refused =
		record->failure && record->failure->code == FAILURE_REFUSED && !record->opened;

	is(deploy_phase_names[is_refused ? DEPLOY_REFUSED : record->phase],
	   deploy_phase_names[phase], name);
}

static const struct head *pr(void)
{
	return cluster_head(&cluster, "pr", nullptr);
}

static void begin(void)
{
	cluster_init(&cluster);
	cluster_append(&cluster, "KV_PLOYZ_LEASES", "$KV.PLOYZ_LEASES.pr", "{}");
	ends(DEPLOY_DONE, "deploy", MANIFEST("shop", ""), "the source is deployed");
}

/* leased's clock shows the beginning of 2026. */
static void dates(void)
{
	begin();
	time_parse("2026-03-01T00:00:00.000Z", &cluster.now_usec);
	ends(DEPLOY_DONE, "branch", BRANCH, "a machine with a slow clock makes a branch");
	is(pr()->lineage->expires, "2026-03-02T00:00:00.000Z", "it expires by the store's time");
	time_parse("2026-04-01T00:00:00.000Z", &cluster.now_usec);
	ends(DEPLOY_DONE, "deploy", PR, "a deploy renews it");
	is(pr()->lineage->expires, "2026-04-02T00:00:00.000Z", "by that time too");
	time_parse("2025-01-01T00:00:00.000Z", &cluster.now_usec);
	ends(DEPLOY_DONE, "deploy", PR, "and again");
	is(pr()->lineage->expires, "2026-01-02T00:00:00.000Z", "a slow store does not shorten it");
	cluster_clear(&cluster);
}

static void names(void)
{
	begin();
	cluster.refuses_commit = true;
	ends(DEPLOY_FAILED, "branch", BRANCH, "a branch fails");
	cluster.refuses_commit = false;
	ends(DEPLOY_REFUSED, "deploy", PR, "its name is refused");
	ends(DEPLOY_DONE, "branch", BRANCH, "it is made again");
	ends(DEPLOY_DONE, "remove", REMOVAL, "and removed");
	ends(DEPLOY_REFUSED, "deploy", PR, "its name is refused");
	ends(DEPLOY_DONE, "rollback", "'namespace':'pr','to':1", "but not a rollback");
	ok(safeguards_is_internal(pr()), "which is internal");
	ends(DEPLOY_DONE, "remove", REMOVAL, "it is removed again");
	ends(DEPLOY_DONE, "deploy", PR ",'not_a_copy':true", "the option frees the name");
	ok(!pr()->lineage && !safeguards_is_internal(pr()), "for an ordinary namespace");
	ends(DEPLOY_DONE, "remove", REMOVAL, "after its removal");
	ends(DEPLOY_DONE, "deploy", PR, "the name stays free");
	cluster_clear(&cluster);
}

static void drill(void)
{
	begin();
	ends(DEPLOY_REFUSED, "offsite-restore", MANIFEST("shop", "") ",'internal':true",
	     "a drill does not isolate running services");
	ends(DEPLOY_DONE, "offsite-restore", PR ",'internal':true", "a drill is restored");
	ok(pr()->internal && !pr()->lineage, "it is internal, and no branch");
	ends(DEPLOY_DONE, "deploy", MANIFEST("pr", ",'replicas':2"), "a deploy");
	ok(safeguards_is_internal(pr()), "keeps that");
	ends(DEPLOY_REFUSED, "deploy", MANIFEST("pr", ",'host_network':true"),
	     "and has no way out");
	ends(DEPLOY_DONE, "remove", REMOVAL, "after its removal");
	ends(DEPLOY_DONE, "offsite-restore", PR, "a recovery");
	ok(!safeguards_is_internal(pr()), "is open");
	cluster_clear(&cluster);
}

int main(void)
{
	dates();
	names();
	drill();
	return tap_done();
}
