/* Tests how a release stores the derived keys and the unknown keys of its manifest. */
#include "lib/model/manifest/derived.h"

#include "tests/lib/parsed.h"

#define MANIFEST "{'namespace':'shop','services':{'web':{'image':'a'%s}}}"
#define ROUTE(keys) "{'http':{'port':'p','hosts':['a.test'],'path':'/'" keys "}}"
#define PLAIN ",'ready':{},'routes':[" ROUTE("") "," ROUTE("") "]"
#define WHOLE ",'ready':{'fail_fast':true},'routes':[" ROUTE("") "," ROUTE(",'sticky':true") "]"
#define NO_LABEL ",'ready':{'fail_fast':true},'routes':[" ROUTE("") "," ROUTE("") "]"
#define NAMES "['web.ready.fail_fast','web.routes.http.sticky']"
#define BOTH "{'web':{'ready.fail_fast':true,'routes.1.http.sticky':true}}"
#define FIRST "{'web':{'ready.fail_fast':true}}"

static json_t *json_of(const char *quoted)
{
	_cleanup_free_ char *text = xstrdup(quoted);

	for (char *at = text; (at = strchr(at, '\''));)
		*at = '"';
	return json_loads(text, JSON_DECODE_ANY, NULL);
}

static void is_json(const json_t *got, const char *wanted, const char *name)
{
	_cleanup_json_ json_t *json = json_of(wanted);
	_cleanup_free_ char *a = json_sorted(got ?: json_null()), *b = json_sorted(json);

	is(a, b, name);
}

static struct manifest *requested(const char *keys, const char *names)
{
	_cleanup_(plan_request_freep) struct plan_request *request =
		parsed(&plan_request_schema, "{'manifest':" MANIFEST ",'derived':%s}", keys, names);

	return codec_copy(&manifest_schema, request->manifest);
}

static void test_release(void)
{
	_cleanup_(manifest_freep) struct manifest *whole = requested(WHOLE, NAMES),
						  *plain = requested(PLAIN, "null");
	const struct release release = { .ns = whole->ns, .manifest = whole };
	_cleanup_json_ json_t *stored = codec_encode(&release_schema, &release),
			      *old = codec_encode(&manifest_schema, plain);
	_cleanup_free_ char *hash = manifest_hash(whole), *old_hash = manifest_hash(plain),
			    *whole_hash = manifest_whole_hash(whole), *text = json_text(stored);
	_cleanup_(release_freep) struct release *read = parsed(&release_schema, "%s", text);

	ok(json_equal(json_object_get(stored, "manifest"), old),
	   "the stored manifest lacks the keys");
	is_json(json_object_get(stored, "derived"), BOTH, "they are beside it");
	is(hash, old_hash, "a released client computes the hash of the head");
	ok(!streq(whole_hash, hash), "the hash of a plan covers them");
	ok(read->manifest->services[0].ready->fail_fast && derived_equal(read->manifest, whole),
	   "a reader gets them back");
	ok(derived_drop(whole, FEATURE_EDGE) &&
		   !whole->services[0].routes[1].http->options.sticky &&
		   whole->services[0].ready->fail_fast,
	   "the keys of one feature can be dropped");
}

static void test_choice(void)
{
	static const struct {
		const char *name, *keys, *names, *chosen;
	} rows[] = {
		{ "this client names them", WHOLE, NAMES, BOTH },
		{ "the user has written them", WHOLE, "[]", "null" },
		{ "the user has turned them off", PLAIN, "[]", "null" },
		{ "other keys cannot be hidden", WHOLE, "['web.image','web','','.']", "null" },
		{ "a released client restarts", PLAIN, "null", BOTH },
		{ "it scales", PLAIN ",'replicas':3", "null", BOTH },
		{ "it changes another key", PLAIN ",'user':'1'", "null", BOTH },
		{ "it changes the routes", ",'ready':{}", "null", FIRST },
		{ "0.3.0 translates the same file", WHOLE, "null", BOTH },
		{ "it translates a changed one", WHOLE ",'user':'1'", "null", BOTH },
		{ "the file has lost a label", NO_LABEL, "null", FIRST },
	};
	_cleanup_(manifest_freep) struct manifest *committed = requested(WHOLE, NAMES);

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(manifest_freep) struct manifest *manifest =
			requested(rows[i].keys, rows[i].names);
		_cleanup_json_ json_t *chosen = derived_choose(manifest, committed),
				      *applied = NULL;

		is_json(chosen, rows[i].chosen, rows[i].name);
		derived_apply(manifest, chosen);
		applied = derived_values(manifest);
		is_json(applied, rows[i].chosen, "  and the manifest gets these");
	}
}

static void test_later_feature(void)
{
	static const struct {
		const char *name, *keys, *names, *chosen;
	} rows[] = {
		{ "0.4.0 keeps a key that it does not know", NO_LABEL, "['web.ready.fail_fast']",
		  "{'web':{'ready.fail_fast':true,'overlap':'http'}}" },
		{ "  unless its basis has changed", ",'ready':{'fail_fast':true}",
		  "['web.ready.fail_fast']", FIRST },
		{ "a written key stays as it is", NO_LABEL ",'overlap':'stateless'",
		  "['web.ready.fail_fast']", FIRST },
		{ "this client has omitted it", NO_LABEL ",'remembered':{'format':'1'}",
		  "['web.remembered']", "{'web':{'remembered':{'format':'1'}}}" },
		{ "a manifest inherits nothing", NO_LABEL, "[]", "null" },
	};
	_cleanup_(manifest_freep) struct manifest *committed =
		requested(NO_LABEL ",'overlap':'http'", "['web.ready.fail_fast','web.overlap']");

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(manifest_freep) struct manifest *manifest =
			requested(rows[i].keys, rows[i].names);
		_cleanup_json_ json_t *chosen = derived_choose(manifest, committed);

		is_json(chosen, rows[i].chosen, rows[i].name);
	}
}

#define LATER "'later':[1,{'a':2}]"
#define STORED(top, keys)                                                                 \
	"{'namespace':'shop','revision':1,'number':1,'manifest':{'namespace':'shop'," top \
	"'services':{'web':{'image':'a','replicas':1,'stop_grace':'10s'" keys "}}}"

static void test_unknown(void)
{
	static const char *const rows[] = {
		STORED(LATER ",", "") "}",
		STORED("'volumes':{'data':{" LATER "}},", "") "}",
		STORED("", "," LATER) "}",
		STORED("", ",'resources':{" LATER "}") "}",
		STORED("", ",'ports':{'p':{'port':1," LATER "}}") "}",
		STORED("", ",'publish':[{'port':'p','host_port':1," LATER "}]") "}",
		STORED("", ",'mounts':[{'target':'/a'},{'target':'/b'," LATER "}]") "}",
		STORED("", ",'routes':[" ROUTE("," LATER) "]") "}",
		STORED("", ",'routes':[" ROUTE(",'tls':{'secret':'s'," LATER "}") "]") "}",
		STORED("", ",'env':{'A.B':{'secret':'s'," LATER "}}") "}",
		STORED("", ",'files':{'/a.txt':{'text':'t'," LATER "}}") "}",
		STORED("", "") ",'derived':{'web':{" LATER "}}}",
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_json_ json_t *json = json_of(rows[i]), *again = NULL, *sent = NULL;
		_cleanup_(release_freep) struct release *release = NULL, *copy = NULL;
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		struct manifest refused;

		codec_decode_new(&release_schema, json, CODEC_LENIENT, (void **)&release, NULL);
		ok(release != NULL, "%s", rows[i]);
		if (!release)
			continue;
		copy = codec_copy(&release_schema, release);
		again = codec_encode(&release_schema, copy);
		is_json(again, rows[i], "  a copy keeps the key");
		sent = codec_encode(&manifest_schema, copy->manifest);
		codec_decode(&manifest_schema, sent, CODEC_LENIENT, &refused, &failure);
		ok(codec_is_unknown_key(&failure), "  a daemon refuses it in a request");
	}
}

int main(void)
{
	test_release();
	test_choice();
	test_later_feature();
	test_unknown();
	return tap_done();
}
