/* Tests what a branch with safeguards may run, when it expires, and who may use a rehearsal. */
#include "lib/model/rules/safeguards.h"

#include "lib/model/namespace/operations.h"
#include "lib/model/rules/expiry.h"
#include "tests/lib/parsed.h"

#define BIND(path, keys) ",'mounts':[{'bind':'" path "','target':'/m'" keys "}]"
#define READ(path) BIND(path, ",'readonly':true")
#define ROUTE(keys) ",'routes':[{'http':{'port':'p','hosts':['a.test']" keys "}}]"
#define NOON "2030-01-01T12:00:00.000Z"
#define LATER "2030-01-02T12:00:00.000Z"

static struct manifest *manifest_with(const char *keys)
{
	return parsed(
		&manifest_schema,
		"{'namespace':'pr','services':{'web':{'image':'a','ports':{'p':{'port':80}}%s}}}",
		keys);
}

static void test_refusals(void)
{
	static const struct {
		const char *keys;
		bool leaves, bypasses; /* the isolation, and the password */
	} rows[] = {
		{ ROUTE(""), false, false },
		{ ",'host_network':true", true, true },
		{ ",'privileged':true", true, false },
		{ ",'cap_add':['CHOWN','cap_ipc_lock']", false, false },
		{ ",'cap_add':['CHOWN','NET_RAW']", true, false },
		{ ",'cap_add':['ALL']", true, false },
		{ ",'devices':['/dev/net/tun']", true, false },
		{ ",'devices':['nvidia.com/gpu=all']", false, false },
		{ BIND("/srv/media", ""), true, false },
		{ READ("/srv/media"), false, false },
		{ READ("/running"), false, false },
		{ READ("/run/postgresql"), true, false },
		{ READ("/var"), true, false },
		{ READ("/home/a/docker.sock"), true, false },
		{ ROUTE(",'tls':'passthrough'"), false, true },
		{ ",'routes':[{'tcp':{'port':'p','listen':99}}]", false, true },
		{ ",'publish':[{'port':'p','host_port':99}]", false, true },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(manifest_freep) struct manifest *manifest = manifest_with(rows[i].keys);

		is_int(safeguards_check(&(struct lineage){ .internal = true }, manifest, NULL) < 0,
		       rows[i].leaves, rows[i].keys);
		is_int(safeguards_check(&(struct lineage){ .auth = true }, manifest, NULL) < 0,
		       rows[i].bypasses, "  with a password");
	}
}

static void test_routes(void)
{
	static const struct {
		const char *name, *keys;
		bool auth, tls;
		const char *expected;
	} rows[] = {
		{ "without safeguards", ROUTE(""), false, false, "off -" },
		{ "the committed version", ROUTE(""), true, false, "off branch-auth 4" },
		{ "in place of another", ROUTE(",'auth':{'secret':'staff'}"), true, true,
		  "auto branch-auth 4" },
		{ "a chosen one stays", ROUTE(",'auth':{'secret':'branch-auth','version':5}"), true,
		  false, "off branch-auth 5" },
		{ "a local certificate", ROUTE(",'tls':'local'"), false, true, "auto -" },
		{ "passthrough stays", ROUTE(",'tls':'passthrough'"), false, true,
		  "passthrough -" },
	};
	struct setting committed = { .secret = SECRET_BRANCH_AUTH, .version = 4 };
	struct setting other = { .secret = "staff", .version = 9 };
	struct head_route routes[] = { { .options.auth = &committed }, { .options.auth = &other } };
	const struct head head = { .routes = routes, .n_routes = ARRAY_SIZE(routes) };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(manifest_freep) struct manifest *manifest = manifest_with(rows[i].keys);
		const struct route_options *options = &manifest->services->routes->http->options;
		_cleanup_free_ char *auth = NULL, *text = NULL;

		safeguards_apply(&(struct lineage){ .auth = rows[i].auth, .tls = rows[i].tls },
				 &head, manifest);
		if (options->auth)
			auth = xasprintf("%s %lld", options->auth->secret,
					 (long long)options->auth->version);
		text = xasprintf("%s %s", tls_mode_names[options->tls.mode], auth ?: "-");
		is(text, rows[i].expected, rows[i].name);
	}
}

static void test_heads(void)
{
	static const struct {
		const char *name, *open, *outcome;
		size_t n_services;
		bool is_rehearsal, is_internal, expires;
	} rows[] = {
		{ "a branch", NULL, NULL, 1, false, true, true },
		{ "a removed one", NULL, NULL, 0, false, false, false },
		{ "after a failed deploy to its name", NULL, "failed", 0, false, false, false },
		{ "a deploy to its name", VERB_DEPLOY, NULL, 0, false, false, false },
		{ "a rollback of its removal", VERB_ROLLBACK, NULL, 0, false, true, false },
		{ "a removed rehearsal", NULL, NULL, 0, true, false, false },
		{ "one that has failed to start", NULL, "failed", 0, true, false, true },
		{ "one whose start was abandoned", VERB_BRANCH, NULL, 0, true, false, true },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct lineage lineage = { .internal = true,
					   .rehearsal = rows[i].is_rehearsal,
					   .expires = NOON };
		struct open_deploy open = { .verb = (char *)rows[i].open };
		const struct head head = { .n_services = rows[i].n_services,
					   .lineage = &lineage,
					   .open = rows[i].open ? &open : NULL,
					   .outcome = (char *)rows[i].outcome };

		is_int(safeguards_is_internal(&head), rows[i].is_internal, rows[i].name);
		is_int(expiry_usec(&head) > 0, rows[i].expires, "  and its date");
	}
	ok(safeguards_is_internal(&(struct head){
		   .open = &(struct open_deploy){ .verb = "branch", .internal = true } }),
	   "a branch is internal from its first entry on");
	ok(!expiry_usec(&(struct head){ .n_services = 1 }), "no other namespace expires");
}

#define BRANCH "'lineage':{'source':'shop'}"
#define RUNS "'services':[{'name':'web'}]"
#define DATA "'volumes':[{'name':'data','machine':'m1'}]"
#define INTERNAL "'internal':true"
#define NOT_A_COPY "'not_a_copy':true"
#define RECOVER "'verb':'offsite-restore'"

static void test_names(void)
{
	static const struct {
		const char *name, *head, *request, *expected;
	} rows[] = {
		{ "an ordinary namespace", RUNS, "", "open -" },
		{ "it accepts --not-a-copy", RUNS, NOT_A_COPY, "open -" },
		{ "a branch", BRANCH "," RUNS, "", "open -" },
		{ "it refuses --not-a-copy", BRANCH "," RUNS, NOT_A_COPY, "refused" },
		{ "so do its volumes", BRANCH "," DATA, NOT_A_COPY, "refused" },
		{ "which stay a branch", BRANCH "," DATA, "", "open shop" },
		{ "a removed branch", BRANCH, "", "refused" },
		{ "with --not-a-copy", BRANCH, NOT_A_COPY, "open -" },
		{ "a rollback of its removal", BRANCH, "'verb':'rollback'", "open shop" },
		{ "a new branch of its name", BRANCH, "'lineage':{'source':'blog'}", "open blog" },
		{ "a recovery under its name", BRANCH, RECOVER, "open -" },
		{ "a failed branch", "'copy_of':'shop'", "", "refused" },
		{ "with the volumes that it has left", "'copy_of':'shop'," DATA, "", "refused" },
		{ "with --not-a-copy", "'copy_of':'shop'," DATA, NOT_A_COPY, "open -" },
		{ "a drill", DATA, RECOVER "," INTERNAL, "internal -" },
		{ "it must not isolate production", RUNS, RECOVER "," INTERNAL, "refused" },
		{ "a deploy keeps it", INTERNAL "," RUNS, "", "internal -" },
		{ "so does a restore", INTERNAL "," RUNS, RECOVER, "internal -" },
		{ "its services refuse --not-a-copy", INTERNAL "," RUNS, NOT_A_COPY, "refused" },
		{ "its volumes keep it", INTERNAL "," DATA, "", "internal -" },
		{ "until --not-a-copy", INTERNAL "," DATA, NOT_A_COPY, "open -" },
		{ "or a recovery", INTERNAL "," DATA, RECOVER, "open -" },
		{ "a removed drill", INTERNAL, "", "refused" },
		{ "a rollback of its removal", INTERNAL, "'verb':'rollback'", "internal -" },
		{ "a branch with its name", INTERNAL, BRANCH, "open shop" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(head_freep) struct head *head =
			parsed(&head_schema, "{'namespace':'pr',%s}", rows[i].head);
		_cleanup_(deploy_request_freep) struct deploy_request *request =
			parsed(&deploy_request_schema, "{'deploy':'d1'%s%s}",
			       *rows[i].request ? "," : "", rows[i].request);
		_cleanup_free_ char *text = xasprintf(
			"%s %s", safeguards_next_internal(head, request) ? "internal" : "open",
			safeguards_next_copy_of(head, request) ?: "-");

		is(safeguards_check_name(head, request, nullptr) < 0 ? "refused" : text,
		   rows[i].expected, rows[i].name);
	}
	ok(safeguards_is_internal(&(struct head){ .internal = true }), "a drill is isolated");
}

static void test_dates(void)
{
	static const struct {
		const char *verb, *before, *after;
	} rows[] = {
		{ VERB_BRANCH, NULL, LATER },	 { VERB_DEPLOY, "old", LATER },
		{ VERB_ROLLBACK, "old", LATER }, { VERB_HEAL, "old", "old" },
		{ VERB_SCALE, "old", "old" },	 { VERB_REMOVE, "old", "old" },
		{ VERB_RECOVER, "old", NULL },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(lineage_freep) struct lineage *lineage =
			parsed(&lineage_schema, "{'source':'shop','expire':'24h'}");

		lineage->expires = xstrdup(rows[i].before);
		expiry_commit(lineage, rows[i].verb, NOON, 0);
		is(lineage->expires, rows[i].after, rows[i].verb);
		expiry_commit(lineage, VERB_DEPLOY, NOON, 0);
		is(lineage->expires, rows[i].after ? LATER : NULL, "  and the next deploy");
	}
}

static void test_scopes(void)
{
	static const struct {
		const char *scope, *ns;
		bool matches;
	} rows[] = {
		{ "shop", "shop--rehearsal", true },	{ "sh*p", "shop--rehearsal", true },
		{ "shop-*", "shop--rehearsal", false }, { "*", "system--rehearsal", false },
		{ "shop--rehearsal", "shop", false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		is_int(operator_list_matches((char *[]){ (char *)rows[i].scope, NULL }, rows[i].ns),
		       rows[i].matches, rows[i].scope);
}

int main(void)
{
	test_refusals();
	test_routes();
	test_heads();
	test_names();
	test_dates();
	test_scopes();
	return tap_done();
}
