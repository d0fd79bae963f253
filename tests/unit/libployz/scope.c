/* Tests every request with operators of different scopes. */
#include "lib/bus/scope.h"

#include "lib/base/str.h"
#include "lib/model/namespace/deploy.h"
#include "tests/tap.h"

#define KEY "\"key\":\"d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a\""
#define ROOT "{\"name\":\"root\"," KEY ",\"namespaces\":[\"*\"],\"system\":true,\"cluster\":true}"
#define EVERY "{\"name\":\"every\"," KEY ",\"namespaces\":[\"*\"]}"
#define SHOP "{\"name\":\"shop\"," KEY ",\"namespaces\":[\"shop\",\"blog\"]}"
#define SYSTEM "{\"name\":\"sys\"," KEY ",\"system\":true}"
#define CLUSTER "{\"name\":\"clu\"," KEY ",\"cluster\":true}"
#define NAMED "{\"name\":\"named\"," KEY ",\"namespaces\":[\"system\"]}"
#define OTHER "{\"name\":\"other\"," KEY ",\"cluster\":true}"
#define SHOP_REMOVED "{\"name\":\"shop\"}"
#define ROOT_REMOVED "{\"name\":\"root\"}"
#define ROOT_LESS "{\"name\":\"root\"," KEY ",\"cluster\":true}"
#define ROOT_SYSTEM "{\"name\":\"root\"," KEY ",\"system\":true}"
#define OPS "{\"name\":\"ops\"," KEY ",\"namespaces\":[\"shop\",\"blog\"],\"cluster\":true}"
#define NONE "{\"name\":\"none\"," KEY "}"

#define MANIFEST(ns) "{\"deploy\":\"d\",\"manifest\":{\"namespace\":\"" ns "\",\"services\":{}}}"
#define TAKEOVER(ns)                                                                            \
	"{\"deploy\":\"d\",\"takeover\":{\"machine\":\"m1\"},\"manifest\":{\"namespace\":\"" ns \
	"\",\"services\":{}}}"
#define BRANCH(source, ns)                                    \
	"{\"deploy\":\"d\",\"lineage\":{\"source\":\"" source \
	"\"},\"manifest\":{\"namespace\":\"" ns "\",\"services\":{}}}"
#define ADOPT(ns, source)                       \
	"{\"deploy\":\"d\",\"namespace\":\"" ns \
	"\",\"change\":{\"volumes\":[\"data\"],\"source\":\"" source "\"}}"

static const struct {
	enum subject_id subject;
	const char *request;
	const char *allowed; /* names of the operators below */
} rows[] = {
	{ SUBJECT_DEPLOY, MANIFEST("shop"), "root every shop" },
	{ SUBJECT_DEPLOY, MANIFEST("pay"), "root every" },
	{ SUBJECT_DEPLOY, MANIFEST("system"), "root sys" },
	{ SUBJECT_DEPLOY,
	  "{\"deploy\":\"d\",\"namespace\":\"shop\",\"manifest\":{\"namespace\":\"pay\","
	  "\"services\":{}}}",
	  "root every" },
	{ SUBJECT_DEPLOY,
	  "{\"deploy\":\"d\",\"namespace\":\"shop\",\"manifest\":{\"namespace\":\"system\","
	  "\"services\":{}}}",
	  "root" },
	{ SUBJECT_DEPLOY, "{\"deploy\":\"d\"}", "root" },
	{ SUBJECT_DEPLOY, TAKEOVER("shop"), "root" },
	{ SUBJECT_DEPLOY, TAKEOVER("system"), "root" },
	{ SUBJECT_AGENT_PROJECT, "{\"namespace\":\"shop\",\"check\":true}", "root" },
	{ SUBJECT_PLAN, "{\"manifest\":{\"namespace\":\"system\",\"services\":{}}}", "root sys" },
	{ SUBJECT_RISK, "{\"deploys\":true}", "root" },
	{ SUBJECT_ROLLBACK, "{\"deploy\":\"d\",\"namespace\":\"blog\"}", "root every shop" },
	{ SUBJECT_ROLLBACK, "{\"deploy\":\"d\",\"namespace\":\"system\"}", "root sys" },
	{ SUBJECT_AGENT_REBIND,
	  "{\"namespace\":\"shop\",\"version\":1,\"original\":{\"namespace\":\"pay\",\"name\":"
	  "\"a\",\"version\":1}}",
	  "root every" },
	{ SUBJECT_BRANCH, BRANCH("shop", "blog"), "root every shop" },
	{ SUBJECT_BRANCH, BRANCH("pay", "blog"), "root every" },
	{ SUBJECT_BRANCH, BRANCH("shop", "pay"), "root every" },
	{ SUBJECT_BRANCH, BRANCH("system", "shop"), "root" },
	{ SUBJECT_COPY_EXPORT, "{\"namespace\":\"pay\",\"volume\":\"a\",\"id\":\"d\"}",
	  "root every" },
	{ SUBJECT_SWEEP, "{\"deploy\":\"d\",\"namespace\":\"pay\"}", "root every" },
	{ SUBJECT_CANCEL, "{\"deploy\":\"d\",\"namespace\":\"shop\"}", "root every shop" },
	{ SUBJECT_CANCEL, "{\"deploy\":\"d\"}", "root" },
	{ SUBJECT_ATTACH, "{\"deploy\":\"d\",\"namespace\":\"pay\"}", "root every" },
	{ SUBJECT_ATTACH, "{\"deploy\":\"d\",\"namespace\":\"shop\"}", "root every shop" },
	{ SUBJECT_ATTACH, "{\"deploy\":\"d\"}", "root" },
	{ SUBJECT_LEASE_BREAK, "{\"namespace\":\"pay\"}", "root every" },
	{ SUBJECT_LEASE_LIST, "{}", "root every shop sys clu named none" },
	{ SUBJECT_AGENT_LIST, "{}", "root every shop sys clu named none" },
	{ SUBJECT_AGENT_LOGS, "{\"stream\":\"s\",\"namespace\":\"pay\"}", "root every" },
	{ SUBJECT_AGENT_LOGS, "{\"stream\":\"s\",\"namespace\":\"system\"}", "root sys" },
	{ SUBJECT_STORE_COMPACT, "{\"keep\":1}", "root clu" },
	{ SUBJECT_STORE_ACCEPT, "{}", "root clu" },
	{ SUBJECT_OPERATOR_ADD, "{\"name\":\"eve\"}", "root clu" },
	{ SUBJECT_OPERATOR_RM, "{\"name\":\"eve\"}", "root clu" },
	{ SUBJECT_MACHINE_SET, "{\"machine\":\"m1\",\"name\":\"web\"}", "root clu" },
	{ SUBJECT_MACHINE_STATE, "{\"machine\":\"m1\",\"life_cycle\":\"draining\"}", "root clu" },
	{ SUBJECT_REGION_SET, "{\"name\":\"eu\",\"role\":\"compute\"}", "root clu" },
	{ SUBJECT_ROUTE_TRUST, "{}", "root clu" },
	{ SUBJECT_REGION_RM, "{\"name\":\"eu\"}", "root clu" },
	{ SUBJECT_VOLUME_ADOPT, ADOPT("shop", "pgdata"), "root ops" },
	{ SUBJECT_VOLUME_ADOPT, ADOPT("pay", "pgdata"), "root" },
	{ SUBJECT_VOLUME_ADOPT, ADOPT("shop", "ployz.shop.data.2"), "root ops" },
	{ SUBJECT_VOLUME_ADOPT, ADOPT("shop", "ployz.pay.shop.2"), "root" },
	{ SUBJECT_VOLUME_ADOPT, ADOPT("shop", "ployz.system.data"), "root" },
	{ SUBJECT_VOLUME_ADOPT, ADOPT("shop", "ployz-shop-data"), "root ops" },
	{ SUBJECT_VOLUME_ADOPT, ADOPT("shop", "ployz-shop-two-data"), "root" },
	{ SUBJECT_RECOVER, MANIFEST("shop"), "root" },
	{ SUBJECT_IMAGE_SAVE, NULL, "root" },
	{ SUBJECT_CERT_IMPORT, NULL, "root" },
	{ SUBJECT_OFFSITE_RECORD, NULL, "root" },
	{ SUBJECT_OFFSITE_TASK, NULL, "root" },
	/* Only daemons send these. */
	{ SUBJECT_AGENT_START, NULL, "" },
	{ SUBJECT_AGENT_RUN, NULL, "" },
	{ SUBJECT_AGENT_LOCK, NULL, "" },
	{ SUBJECT_AGENT_REMOVE, NULL, "" },
	{ SUBJECT_PROBE, NULL, "" },
};

static const char *const operators[] = { ROOT, EVERY, SHOP, SYSTEM, CLUSTER, NAMED, NONE, OPS };

static struct operator_record *record_of(const char *text)
{
	struct failure failure = FAILURE_INIT;
	void *record = NULL;

	if (codec_parse(&operator_record_schema, text, strlen(text), CODEC_STRICT, &record,
			&failure) < 0)
		printf("# %s %s\n", failure.path, failure.message);
	failure_clear(&failure);
	return record;
}

static void test_requests(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(strv_freep) char **allowed = strv_split(rows[i].allowed, " ");
		const struct codec_schema *schema = subjects[rows[i].subject].request;
		void *request = NULL;

		if (rows[i].request)
			codec_parse(schema, rows[i].request, strlen(rows[i].request), CODEC_LENIENT,
				    &request, NULL);
		else
			request = codec_new(schema);
		for (size_t o = 0; o < ARRAY_SIZE(operators); o++) {
			_cleanup_(operator_record_freep) struct operator_record *record =
				record_of(operators[o]);
			_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
			/* `ops` has the scopes of both. */
			bool expected =
				strv_contains(allowed, record->name) ||
				(streq(record->name, "ops") &&
				 (strv_contains(allowed, "shop") || strv_contains(allowed, "clu")));
			int r = scope_check(record, rows[i].subject, request, &failure);

			ok((r == 0) == expected && failure_is_set(&failure) == !expected,
			   expected ? "allowed: %s %s for %s" : "refused: %s %s for %s (scope)",
			   subject_verb(rows[i].subject), rows[i].request ? rows[i].request : "",
			   record->name);
		}
		codec_destroy(schema, request);
	}
}

/* An operator can grant only scopes that the operator has. */
static const struct {
	const char *by, *record;
	bool covers;
} covered[] = {
	{ ROOT, ROOT, true },	   { ROOT, SHOP, true },     { EVERY, SHOP, true },
	{ SHOP, SHOP, true },	   { SHOP, NONE, true },     { SHOP, EVERY, false },
	{ CLUSTER, SHOP, false },  { CLUSTER, ROOT, false }, { CLUSTER, CLUSTER, true },
	{ EVERY, SYSTEM, false },  { EVERY, NAMED, false },  { SHOP, CLUSTER, false },
	{ EVERY, CLUSTER, false },
};

static const struct {
	const char *what, *by, *old, *wanted;
	bool removal, allowed;
} changes[] = {
	{ "a new operator", ROOT, NULL, SHOP, false, true },
	{ "other scopes for an operator", ROOT, SHOP, EVERY, false, true },
	{ "removing an operator", ROOT, SHOP, SHOP_REMOVED, true, true },
	{ "an operator for the cluster, by one for the cluster", CLUSTER, NULL, OTHER, false,
	  true },
	{ "an operator with a scope that is not one's own", CLUSTER, NULL, SHOP, false, false },
	{ "less for an operator with more scopes", CLUSTER, ROOT, ROOT_LESS, false, false },
	{ "removing an operator with more scopes", CLUSTER, ROOT, ROOT_REMOVED, true, false },
	{ "removing an operator that does not exist", ROOT, NULL, SHOP_REMOVED, true, false },
	{ "removing one that was removed", ROOT, SHOP_REMOVED, SHOP_REMOVED, true, false },
	{ "adding one that was removed", ROOT, SHOP_REMOVED, SHOP, false, true },
	{ "an operator without a key", ROOT, NULL, SHOP_REMOVED, false, false },
	{ "removing oneself", ROOT, ROOT, ROOT_REMOVED, true, false },
	{ "taking the cluster from oneself", ROOT, ROOT, ROOT_SYSTEM, false, false },
	{ "another key for oneself", ROOT, ROOT, ROOT, false, true },
};

static const struct {
	const char *text, *scopes;
} texts[] = {
	{ ROOT, "every namespace, system, cluster" },
	{ SHOP, "shop, blog" },
	{ NONE, "none" },
};

static const struct {
	const char *what, *text;
} invalid[] = {
	{ "a key that is none", "{\"name\":\"eve\",\"key\":\"abc\"}" },
	{ "a namespace that is none", "{\"name\":\"eve\",\"namespaces\":[\"a.b\"]}" },
	{ "a pattern that an older version would read",
	  "{\"name\":\"eve\",\"namespaces\":[\"a*\"]}" },
	{ "scopes beside a narrow key", "{\"name\":\"eve\",\"cluster\":true,\"narrow\":{}}" },
	{ "a narrow key that may change system",
	  "{\"name\":\"eve\",\"narrow\":{\"system\":true}}" },
	{ "a name that is none", "{\"name\":\"Eve!\"}" },
};

static void test_records(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(covered); i++) {
		_cleanup_(operator_record_freep) struct operator_record *by = record_of(
										covered[i].by),
									*record = record_of(
										covered[i].record);

		ok(scope_covers(by, record) == covered[i].covers, "%s %s", by->name,
		   covered[i].covers ? "may add an operator with no more than its own scopes"
				     : "is refused: an operator with more scopes (scope)");
	}
	for (size_t i = 0; i < ARRAY_SIZE(changes); i++) {
		_cleanup_(operator_record_freep) struct operator_record
			*by = record_of(changes[i].by),
			*old = changes[i].old ? record_of(changes[i].old) : NULL,
			*wanted = record_of(changes[i].wanted);
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

		ok((scope_check_change(by, old, wanted, changes[i].removal, &failure) == 0) ==
			   changes[i].allowed,
		   changes[i].allowed ? "allowed: %s" : "refused: %s (scope)", changes[i].what);
	}
	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		_cleanup_(operator_record_freep) struct operator_record *record =
			record_of(texts[i].text);
		_cleanup_free_ char *text = scope_text(record);

		is(text, texts[i].scopes, texts[i].scopes);
	}
	for (size_t i = 0; i < ARRAY_SIZE(invalid); i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		void *record = NULL;

		ok(codec_parse(&operator_record_schema, invalid[i].text, strlen(invalid[i].text),
			       CODEC_LENIENT, &record, &failure) < 0,
		   "refused: a record with %s (schema)", invalid[i].what);
	}
}

#define NARROW(fields) "{\"name\":\"narrow\",\"narrow\":{" KEY "," fields "}}"
#define READER NARROW("\"namespaces\":[\"*\"],\"read_only\":true")
#define PATTERNS NARROW("\"namespaces\":[\"pr-*\",\"s*m\",\"*-test\"]")
#define BRANCHER NARROW("\"namespaces\":[\"pr-*\"],\"branch_from\":[\"s*\"]")
#define LOGS(ns) "{\"stream\":\"s\",\"namespace\":\"" ns "\"}"

static const struct {
	const char *record, *request;
	enum subject_id subject;
	bool allowed;
} narrow_rows[] = {
	{ READER, LOGS("shop"), SUBJECT_AGENT_LOGS, true },
	{ READER, LOGS("system"), SUBJECT_AGENT_LOGS, false },
	{ READER, MANIFEST("shop"), SUBJECT_PLAN, true },
	{ READER, MANIFEST("shop"), SUBJECT_DEPLOY, false },
	{ READER, "{}", SUBJECT_CERT_CA, false },
	{ PATTERNS, MANIFEST("pr-1"), SUBJECT_DEPLOY, true },
	{ PATTERNS, MANIFEST("shop-test"), SUBJECT_DEPLOY, true },
	{ PATTERNS, MANIFEST("pr"), SUBJECT_DEPLOY, false },
	{ PATTERNS, MANIFEST("system"), SUBJECT_DEPLOY, false },
	{ PATTERNS, "{\"deploy\":\"d\"}", SUBJECT_CANCEL, false },
	{ PATTERNS, "{\"namespaces\":[\"pr-1*\"]}", SUBJECT_AGENT_USAGE, true },
	{ PATTERNS, "{\"namespaces\":[\"p*\"]}", SUBJECT_AGENT_USAGE, false },
	{ PATTERNS, "{\"namespaces\":[\"s[!x]m\"]}", SUBJECT_AGENT_USAGE, false },
	{ PATTERNS, BRANCH("shop", "pr-1"), SUBJECT_BRANCH, false },
	{ BRANCHER, BRANCH("shop", "pr-1"), SUBJECT_BRANCH, true },
	{ BRANCHER, BRANCH("shop", "pr-1"), SUBJECT_DEPLOY, false },
	{ BRANCHER, BRANCH("pr-1", "shop"), SUBJECT_BRANCH, false },
	{ BRANCHER, BRANCH("blog", "pr-1"), SUBJECT_BRANCH, false },
	{ BRANCHER, BRANCH("system", "pr-1"), SUBJECT_BRANCH, false },
	{ BRANCHER, "{\"deploy\":\"d\",\"lineage\":{\"source\":\"shop\"}}", SUBJECT_BRANCH, false },
	{ BRANCHER, LOGS("shop"), SUBJECT_AGENT_LOGS, false },
};

static void test_narrow(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(narrow_rows); i++) {
		const enum subject_id subject = narrow_rows[i].subject;
		const char *text = narrow_rows[i].request;
		_cleanup_(operator_record_freep) struct operator_record *record =
			record_of(narrow_rows[i].record);
		void *request = NULL;

		codec_parse(subjects[subject].request, text, strlen(text), CODEC_LENIENT, &request,
			    NULL);
		ok((scope_check(record, subject, request, NULL) == 0) == narrow_rows[i].allowed,
		   narrow_rows[i].allowed ? "allowed: %s %s for a narrow key"
					  : "refused: %s %s for a narrow key (scope)",
		   subject_verb(subject), text);
		codec_destroy(subjects[subject].request, request);
	}
}

static void test_name(void)
{
	struct deploy_request *request = codec_new(&deploy_request_schema);
	void *list = codec_new(subjects[SUBJECT_AGENT_LIST].request);

	request->operator_ = xstrdup("mallory");
	scope_sign_request(SUBJECT_DEPLOY, request, "ada");
	is(request->operator_, "ada", "the credential says who it is, not the request");
	scope_sign_request(SUBJECT_AGENT_LIST, list, "ada");
	codec_destroy(subjects[SUBJECT_AGENT_LIST].request, list);
	deploy_request_free(request);
}

/* A daemon cannot sign, and a request that changes something needs a signature from every sender
 * if operators may send it. */
static void test_daemons(void)
{
	for (enum subject_id i = 0; i < SUBJECT_COUNT; i++)
		if (subjects[i].scope != SCOPE_NOBODY && subjects[i].effect == REQUEST_ACTS)
			is(subjects[i].askers, "operator", subjects[i].pattern);
}

static void test_operators(void)
{
	for (enum subject_id i = 0; i < SUBJECT_COUNT; i++)
		if (subject_user_in(subjects[i].askers, USER_OPERATOR))
			ok(subjects[i].scope != SCOPE_NOBODY, "%s has a scope for its operators",
			   subjects[i].pattern);
}

int main(void)
{
	test_operators();
	test_daemons();
	test_requests();
	test_records();
	test_narrow();
	test_name();
	return tap_done();
}
