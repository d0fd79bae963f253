/* Tests how a release is read that has derived keys beside its manifest, or keys of a later
 * version. */
#include "lib/model/model.h"

#include "tests/lib/parsed.h"

#define MANIFEST "{'namespace':'shop','services':{'web':{'image':'a'%s}}}"
#define ROUTE(keys) "{'http':{'port':'p','hosts':['a.test'],'path':'/'" keys "}}"
#define PLAIN ",'ready':{},'routes':[" ROUTE("") "," ROUTE("") "]"
#define WHOLE ",'ready':{'fail_fast':true},'routes':[" ROUTE("") "," ROUTE(",'sticky':true") "]"
#define BOTH "{'web':{'ready.fail_fast':true,'routes.1.http.sticky':true}}"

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

static void test_release(void)
{
	_cleanup_(manifest_freep) struct manifest *whole =
		parsed(&manifest_schema, MANIFEST, WHOLE);
	_cleanup_(manifest_freep) struct manifest *plain =
		parsed(&manifest_schema, MANIFEST, PLAIN);
	_cleanup_free_ char *stored = codec_print(&manifest_schema, plain);
	_cleanup_(release_freep) struct release *read = parsed(
		&release_schema, "{'namespace':'shop','manifest':%s,'derived':" BOTH "}", stored);
	_cleanup_free_ char *text = codec_print(&release_schema, read);
	_cleanup_(release_freep) struct release *saved = parsed(&release_schema, "%s", text);
	_cleanup_free_ char *of_whole = manifest_hash(whole), *of_plain = manifest_hash(plain);
	_cleanup_free_ char *merged = manifest_hash(read->manifest),
			    *merged_again = manifest_hash(saved->manifest);
	_cleanup_free_ char *in_head = release_manifest_hash(read),
			    *in_head_again = release_manifest_hash(saved);
	_cleanup_free_ char *of_new = release_manifest_hash(&(struct release){ .manifest = whole });

	is(merged, of_whole, "a reader gets the keys in the manifest");
	is(in_head, of_plain, "its head has the hash of the manifest without them");
	is(merged_again, of_whole, "a backup of the release keeps the keys");
	is(in_head_again, of_plain, "  and that hash");
	is(of_new, of_whole, "the head of a new release has the hash of all keys");
}

static void test_request(void)
{
	static const struct {
		const char *more, *forwarded;
		bool ignores;
	} rows[] = {
		{ "", "null", true },
		{ ",'derived':[]", "[]", false },
		{ ",'derived':['web.ready.fail_fast']", "[]", false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(plan_request_freep) struct plan_request *request = parsed(
			&plan_request_schema, "{'manifest':" MANIFEST "%s}", WHOLE, rows[i].more);
		_cleanup_(plan_request_freep) struct plan_request *copy =
			codec_copy(&plan_request_schema, request);
		_cleanup_json_ json_t *json = codec_encode(&plan_request_schema, copy);

		is_int(request->manifest->ignores_own_values, rows[i].ignores,
		       "a client without `derived` ignores the values of a branch");
		is_json(json_object_get(json, "derived"), rows[i].forwarded,
			"  which leased passes on");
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
	test_request();
	test_unknown();
	return tap_done();
}
