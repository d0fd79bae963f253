/* Tests which members of a request each subject lets through, and which verb it records. */
#include "leased/rollout/rollout.h"

#include "lib/model/namespace/takeover.h"
#include "tests/tap.h"

#define MANIFEST "{'namespace':'shop','services':{'web':{'image':'w:2'}}}"
#define FILL "{'volume':'data','machine':'m1','from':'m1','generation':1}"
#define OPTIONAL                                                                              \
	"pull hostnames builds references relocation lineage fills failover change snapshot " \
	"capture"

/* The JSON for each word of a row. */
static const struct {
	const char *word, *json;
} members[] = {
	{ "manifest", "{'manifest':" MANIFEST "}" },
	{ "bad-manifest", "{'manifest':{'namespace':'shop','services':{'web':{'image':'w:2',"
			  "'depends_on':['none']}}}}" },
	{ "namespace", "{'namespace':'shop'}" },
	{ "to", "{'to':2}" },
	{ "pull", "{'pull':['web']}" },
	{ "takeover", "{'takeover':{'machine':'m1'}}" },
	{ "hostnames", "{'hostnames':{'web.0':'a'}}" },
	{ "builds", "{'builds':['sha256:1']}" },
	{ "references", "{'references':{'web':'w@sha256:1'}}" },
	{ "relocation", "{'relocation':{'spread':true}}" },
	{ "move", "{'relocation':{'service':'web','to':'m2'}}" },
	{ "from", "{'relocation':{'from':['m1']}}" },
	{ "from-lost", "{'relocation':{'from':['m1'],'heal':true}}" },
	{ "restart", "{'relocation':{'restart':['web']}}" },
	{ "lineage", "{'lineage':{'source':'live'}}" },
	{ "own-lineage", "{'lineage':{'source':'shop'}}" },
	{ "copying-lineage", "{'lineage':{'source':'live','volumes':[" FILL "]}}" },
	{ "fills", "{'fills':[" FILL "," FILL "]}" },
	{ "failover", "{'failover':{'machines':['m2']}}" },
	{ "change", "{'change':{'volumes':['data'],'machine':'m1','source':'old'}}" },
	{ "snapshot", "{'change':{'volumes':['data'],'machine':'m1','source':'old',"
		      "'snapshot':{'name':'n','kind':'manual'}}}" },
	{ "capture", "{'capture':{'volumes':['data'],'name':'n','kind':'manual'}}" },
};

struct row {
	enum subject_id subject;
	const char *sent;     /* words of `members` */
	const char *expected; /* the verb and the members that are left, or a part of the error */
	const char *verb;     /* that of the client; NULL: deploy */
};

/* Each is tried with every verb that belongs to another subject. */
static const struct row permitted[] = {
	{ SUBJECT_DEPLOY, "manifest " OPTIONAL, "deploy pull", NULL },
	{ SUBJECT_DEPLOY, "manifest takeover " OPTIONAL, "takeover pull takeover hostnames", NULL },
	{ SUBJECT_ROLLBACK, "namespace to takeover " OPTIONAL, "rollback", NULL },
	{ SUBJECT_SWEEP, "namespace to takeover " OPTIONAL, "sweep", NULL },
	{ SUBJECT_MIGRATE, "namespace takeover " OPTIONAL, "rebalance relocation", NULL },
	{ SUBJECT_MIGRATE, "namespace move", "migrate relocation", NULL },
	{ SUBJECT_MIGRATE, "namespace from", "drain relocation", NULL },
	{ SUBJECT_MIGRATE, "namespace from-lost", "heal relocation", NULL },
	{ SUBJECT_MIGRATE, "namespace restart", "restart relocation", NULL },
	{ SUBJECT_VOLUME_RM, "namespace takeover " OPTIONAL, "volume-rm change", NULL },
	{ SUBJECT_VOLUME_ADOPT, "namespace takeover " OPTIONAL, "volume-adopt change", NULL },
	{ SUBJECT_VOLUME_IMPORT, "namespace takeover " OPTIONAL, "volume-import change snapshot",
	  NULL },
	{ SUBJECT_VOLUME_SNAPSHOT, "namespace takeover " OPTIONAL, "snapshot capture", NULL },
	{ SUBJECT_VOLUME_RESTORE, "namespace takeover " OPTIONAL, "restore fills", NULL },
	{ SUBJECT_VOLUME_RESTORE, "namespace to takeover " OPTIONAL, "rollback fills", NULL },
	{ SUBJECT_BRANCH, "manifest takeover " OPTIONAL, "branch lineage", NULL },
	{ SUBJECT_RECOVER,
	  "manifest takeover pull hostnames references relocation fills failover snapshot capture",
	  "offsite-restore hostnames references fills", NULL },
	{ SUBJECT_RECOVER, "manifest builds", "offsite-restore builds", NULL },
	{ SUBJECT_RECOVER, "manifest lineage", "offsite-restore lineage", NULL },
	{ SUBJECT_FAILOVER, "manifest takeover " OPTIONAL, "failover fills failover", NULL },
};

static const char *const foreign_verbs[] = {
	"deploy",	 "takeover",  "rollback", "restore",	     "sweep",	  "migrate",
	"drain",	 "rebalance", "heal",	  "restart",	     "volume-rm", "volume-adopt",
	"volume-import", "snapshot",  "branch",	  "offsite-restore", "failover",
};

static const struct row others[] = {
	{ SUBJECT_DEPLOY, "manifest " OPTIONAL, "promote pull", "promote" },
	{ SUBJECT_DEPLOY, "manifest " OPTIONAL, "scale pull", "scale" },
	{ SUBJECT_DEPLOY, "manifest " OPTIONAL, "scale-scheduled pull", "scale-scheduled" },
	{ SUBJECT_DEPLOY, "manifest " OPTIONAL, "remove pull", "remove" },
	{ SUBJECT_DEPLOY, "manifest " OPTIONAL, "unheard-of pull", "unheard-of" },
	{ SUBJECT_DEPLOY, "manifest takeover", "takeover takeover", "promote" },
	{ SUBJECT_SWEEP, "namespace", "sweep", "unheard-of" },
	{ SUBJECT_BRANCH, "manifest lineage", "branch lineage", "scale" },
};

static const struct row refused[] = {
	{ SUBJECT_DEPLOY, "namespace", "namespace is missing", NULL },
	{ SUBJECT_DEPLOY, "bad-manifest", "none", NULL },
	{ SUBJECT_ROLLBACK, "", "must specify a namespace", NULL },
	{ SUBJECT_ROLLBACK, "namespace manifest", "must not contain a manifest", NULL },
	{ SUBJECT_SWEEP, "namespace manifest", "must not contain a manifest", NULL },
	{ SUBJECT_MIGRATE, "namespace", "what to move", NULL },
	{ SUBJECT_MIGRATE, "namespace manifest move", "must not contain a manifest", NULL },
	{ SUBJECT_VOLUME_RM, "namespace", "its volumes", NULL },
	{ SUBJECT_VOLUME_ADOPT, "namespace", "its volumes", NULL },
	{ SUBJECT_VOLUME_IMPORT, "namespace", "its volumes", NULL },
	{ SUBJECT_VOLUME_SNAPSHOT, "namespace", "its volumes", NULL },
	{ SUBJECT_VOLUME_RESTORE, "namespace", "does not name a snapshot", NULL },
	{ SUBJECT_VOLUME_RESTORE, "namespace manifest fills", "must not contain a manifest", NULL },
	{ SUBJECT_BRANCH, "manifest", "another namespace", NULL },
	{ SUBJECT_BRANCH, "manifest own-lineage", "another namespace", NULL },
	{ SUBJECT_BRANCH, "namespace lineage", "namespace is missing", NULL },
	{ SUBJECT_RECOVER, "namespace", "namespace is missing", NULL },
	{ SUBJECT_RECOVER, "manifest own-lineage", "another namespace", NULL },
	{ SUBJECT_RECOVER, "manifest lineage fills", "copies no volume", NULL },
	{ SUBJECT_RECOVER, "manifest copying-lineage", "copies no volume", NULL },
	{ SUBJECT_FAILOVER, "manifest", "lost machines", NULL },
	{ SUBJECT_FAILOVER, "namespace failover", "namespace is missing", NULL },
};

static json_t *member_of(const char *word)
{
	for (size_t i = 0; i < ARRAY_SIZE(members); i++) {
		_cleanup_free_ char *text = xstrdup(members[i].json);

		for (char *quote = text; (quote = strchr(quote, '\''));)
			*quote = '"';
		if (streq(members[i].word, word))
			return json_loads(text, 0, NULL);
	}
	return NULL;
}

static struct deploy_request *request_of(const char *sent, const char *verb)
{
	_cleanup_(strv_freep) char **words = strv_split(sent, " ");
	_cleanup_json_ json_t *json = json_pack("{s:s, s:s*}", "deploy", "d2", "verb", verb);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	void *request = NULL;
	bool known = true;

	for (char **word = words; word && *word; word++)
		known &= json_object_update_new(json, member_of(*word)) == 0;
	if (!known ||
	    codec_decode_new(&deploy_request_schema, json, CODEC_LENIENT, &request, &failure) < 0) {
		printf("Bail out! cannot build `%s`: %s\n", sent,
		       failure.message ?: "unknown word");
		exit(1);
	}
	return request;
}

static char *describe(const struct deploy_request *request)
{
	return xasprintf(
		"%s%s%s%s%s%s%s%s%s%s%s%s%s", request->verb, request->pull ? " pull" : "",
		request->takeover ? " takeover" : "", request->hostnames.count ? " hostnames" : "",
		request->builds ? " builds" : "", request->references.count ? " references" : "",
		request->relocation ? " relocation" : "", request->lineage ? " lineage" : "",
		request->n_fills ? " fills" : "", request->failover ? " failover" : "",
		request->change ? " change" : "",
		request->change && request->change->snapshot ? " snapshot" : "",
		request->capture ? " capture" : "");
}

static void test_admitted(const struct row *row, const char *verb)
{
	_cleanup_(deploy_request_freep) struct deploy_request *request =
		request_of(row->sent, verb);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *name = xasprintf("%s, sent as %s: %s", subject_verb(row->subject),
					      verb ?: "deploy", row->expected);
	const int r = admission_check(row->subject, request, &failure);
	_cleanup_free_ char *left = describe(request);

	is(r < 0 ? failure.message : left, row->expected, name);
}

static void test_refused(const struct row *row)
{
	_cleanup_(deploy_request_freep) struct deploy_request *request =
		request_of(row->sent, row->verb);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (!ok(admission_check(row->subject, request, &failure) < 0 &&
			strstr(failure.message, row->expected),
		"%s refuses `%s`", subject_verb(row->subject), row->sent))
		tap_show("got", failure.message);
}

/* leased takes a subject's members from its first row, so the other rows must not differ. */
static void test_table(void)
{
	static const struct {
		const char *verb, *members;
		enum subject_id subject;
	} rows[] = {
#define OPERATION(id, verb, subject, members, ...) { verb, #members, subject },
#include "lib/model/namespace/operations.def"
#undef OPERATION
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		size_t first = 0;
		bool tested = false;

		while (rows[first].subject != rows[i].subject)
			first++;
		for (size_t j = 0; j < ARRAY_SIZE(permitted); j++)
			tested |= permitted[j].subject == rows[i].subject;
		ok(tested && streq(rows[i].members, rows[first].members),
		   "%s has the members of its subject, which this file tests", rows[i].verb);
	}
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(permitted); i++)
		for (size_t j = 0; j < ARRAY_SIZE(foreign_verbs); j++)
			test_admitted(&permitted[i], foreign_verbs[j]);
	for (size_t i = 0; i < ARRAY_SIZE(others); i++)
		test_admitted(&others[i], others[i].verb);
	for (size_t i = 0; i < ARRAY_SIZE(refused); i++)
		test_refused(&refused[i]);
	test_table();
	return tap_done();
}
