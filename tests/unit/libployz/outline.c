/* Tests which operators get a stored release in full, and what the others get of it. */
#include "lib/base/str.h"
#include "lib/bus/scope.h"
#include "lib/model/cluster/secret.h"
#include "lib/model/namespace/release.h"
#include "tests/tap.h"

#define KEY "'key':'d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a'"

static const char stored[] =
	"{'namespace':'shop','revision':3,'digests':{'web':'sha256:1'},'later':'canary',"
	"'derived':{'web':{'ready.exec':['canary']}},"
	"'manifest':{'namespace':'shop','branch_env':{'A':'canary'},'later':'canary',"
	"'volumes':{'data':{}},'services':{'web':{'image':'web:1','replicas':2,'later':'canary',"
	"'command':['canary'],'entrypoint':['canary'],'labels':{'a':'canary'},"
	"'env':{'A':'canary','B':{'secret':'b','version':2,'later':'canary'}},"
	"'files':{'/a':'canary','/b':{'text':'canary'},'/c':{'base64':'canaryAA'}},"
	"'ready':{'http':{'port':'p','path':'/?canary'}},'pre_deploy':{'command':['canary']},"
	"'hostname':'canary','remembered':{'a':'canary'},'ports':{'p':{'port':80}},"
	"'mounts':[{'volume':'data','target':'/data'}]}}}}";

static const struct {
	const char *scopes, *ns;
	bool whole;
} rows[] = {
	{ KEY ",'namespaces':['shop']", "shop", true },
	{ KEY ",'namespaces':['blog']", "shop", false },
	{ KEY ",'namespaces':['*']", "shop", true },
	{ KEY ",'namespaces':['*']", "system", false },
	{ KEY ",'system':true", "system", true },
	{ KEY ",'cluster':true", "shop", false },
	{ "'narrow':{" KEY ",'namespaces':['shop'],'read_only':true}", "shop", true },
	{ "'narrow':{" KEY ",'namespaces':['blog'],'read_only':true}", "shop", false },
	{ "'narrow':{" KEY ",'namespaces':['pr-*']}", "pr-1", true },
	{ "'narrow':{" KEY ",'namespaces':['pr-*']}", "shop", false },
	{ "'narrow':{" KEY ",'namespaces':['pr-*'],'branch_from':['shop']}", "shop", true },
	{ "'narrow':{" KEY ",'namespaces':['pr-*'],'branch_from':['*']}", "system", false },
	{ nullptr, "shop", false },
};

static char *with_quotes(char *text)
{
	for (char *at = text; (at = strchr(at, '\''));)
		*at = '"';
	return text;
}

static void test_scopes(const char *text)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *json =
			with_quotes(xasprintf("{'name':'a',%s}", rows[i].scopes ?: ""));
		_cleanup_free_ char *subject = subject_make(SUBJECT_MANIFEST, rows[i].ns, nullptr);
		_cleanup_(operator_record_freep) struct operator_record *record = nullptr;
		_cleanup_free_ char *got = nullptr;

		codec_parse(&operator_record_schema, json, strlen(json), CODEC_LENIENT,
			    (void **)&record, nullptr);
		got = scope_release_text(record, subject, text, strlen(text));
		ok(!record == !rows[i].scopes &&
			   (rows[i].whole ? streq(got, text) : !strstr(got, "canary")),
		   "%s gets %s of %s", json, rows[i].whole ? "the release" : "no value",
		   rows[i].ns);
	}
}

static void test_outline(const char *text)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_MANIFEST, "shop", nullptr);
	_cleanup_free_ char *outline = scope_release_text(nullptr, subject, text, strlen(text));
	_cleanup_free_ char *broken = scope_release_text(nullptr, subject, text, strlen(text) - 1);
	_cleanup_(release_freep) struct release *release = nullptr;
	const struct service *web = nullptr;

	is(broken, "{}", "an entry that is not JSON has an empty outline");
	codec_parse(&release_schema, outline, strlen(outline), CODEC_LENIENT, (void **)&release,
		    nullptr);
	ok(release && release->is_outline, "an outline is a release with a mark");
	if (!release)
		return;
	web = manifest_service(release->manifest, "web");
	ok(release_is_of(release, "shop", 3) && pairs_get(&release->digests, "web") &&
		   web->replicas == 2 && service_mounts(web, "data") && service_port(web, "p"),
	   "it has what the reports need");
	is_int(secret_pinned(release->manifest, "b"), 2, "and the secrets in use");
}

int main(void)
{
	_cleanup_free_ char *text = with_quotes(xstrdup(stored));

	test_scopes(text);
	test_outline(text);
	return tap_done();
}
