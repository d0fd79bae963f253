/* Tests manifests that earlier and later versions of Ployz have written. */
#include "lib/ployz.h"
#include "tests/tap.h"

#define WEB(more) "{\"namespace\":\"a\",\"services\":{\"web\":{\"image\":\"x\"" more "}}}"
#define WEB_YAML(more) "namespace: a\nservices:\n  web:\n    image: x\n" more
#define RULES                                                            \
	"{\"machines\":[\"m1\"],\"regions\":[\"eu\"],\"zones\":[\"a\"]," \
	"\"labels\":{\"disk\":\"ssd\"},\"spread\":\"machine\"}"

/* Returns the manifest as it is sent and stored, or else its errors. */
static char *parsed(const char *text)
{
	_cleanup_(manifest_freep) struct manifest *manifest = NULL;
	_cleanup_(strv_freep) char **errors = NULL;

	if (manifest_parse("m", text, strlen(text), &manifest, &errors) < 0)
		return strv_join(errors, "\n");
	return codec_print(&manifest_schema, manifest);
}

/* Returns the object as it would be written again, or else the error. */
static char *decoded(const struct codec_schema *schema, enum codec_mode mode, const char *text)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	void *object = NULL;
	char *result = NULL;

	if (codec_parse(schema, text, strlen(text), mode, &object, &failure) < 0)
		return xasprintf("%s: %s", failure.path, failure.message);
	result = codec_print(schema, object);
	codec_destroy(schema, object);
	return result;
}

/* --- `place` */

#define PLACED WEB(",\"replicas\":1,\"stop_grace\":\"10s\",\"placement\":" RULES)
#define BOTH "is another spelling of `placement`, which is also present; keep only one of them"

/* Both hashes are computed from the text that is compared here. */
static void test_place(void)
{
	static const struct {
		const char *name, *text, *result;
	} rows[] = {
		{ "placement", WEB(",\"placement\":" RULES), PLACED },
		{ "place in JSON", WEB(",\"place\":" RULES), PLACED },
		{ "place in YAML",
		  WEB_YAML("    place:\n      machines: [m1]\n      regions: [eu]\n      zones: "
			   "[a]\n"
			   "      labels: {disk: ssd}\n      spread: machine\n"),
		  PLACED },
		{ "place without a value", WEB_YAML("    place:\n"),
		  WEB(",\"replicas\":1,\"stop_grace\":\"10s\"") },
		{ "both spellings", WEB_YAML("    placement: {}\n    place: {zones: [a]}\n"),
		  "m:6:5: services.web.place: " BOTH },
		{ "both, one without a value",
		  WEB_YAML("    place:\n    placement: {zones: [a]}\n"),
		  "m:5:5: services.web.place: " BOTH },
		{ "an error has the position and the hint",
		  WEB_YAML("    place:\n      constraints: []\n"),
		  "m:6:7: services.web.place.constraints: unknown key; to choose machines, write "
		  "`placement: {labels: {disk: ssd}}`" },
	};
	_cleanup_free_ char *stored =
		decoded(&manifest_schema, CODEC_LENIENT, WEB(",\"place\":" RULES));

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *result = parsed(rows[i].text);

		is(result, rows[i].result, rows[i].name);
	}
	is(stored, PLACED, "a stored manifest with place keeps its placement");
}

/* --- keys of a later version */

#define REQUEST(manifest) "{\"namespace\":\"a\",\"later\":1,\"manifest\":" manifest "}"
#define START(more)                                                                        \
	"{\"namespace\":\"a\",\"epoch\":1,\"generation\":1,\"opened\":1,\"deploy\":\"d\"," \
	"\"instance\":\"i\","                                                              \
	"\"later\":1," more "}"
#define SERVICE(more) "\"service\":{\"name\":\"web\",\"image\":\"x\"" more "}"

static void test_unknown_keys(void)
{
	static const struct {
		const struct codec_schema *schema;
		const char *text;
		const char *path; /* of the refused key; NULL: none */
	} rows[] = {
		{ &plan_request_schema, REQUEST(WEB("")), NULL },
		{ &plan_request_schema, REQUEST("{\"namespace\":\"a\",\"services\":{},\"k\":1}"),
		  "manifest.k" },
		{ &plan_request_schema, REQUEST(WEB(",\"k\":1")), "manifest.services.web.k" },
		{ &plan_request_schema, REQUEST(WEB(",\"ports\":{\"p\":{\"port\":1,\"k\":1}}")),
		  "manifest.services.web.ports.p.k" },
		{ &plan_request_schema, REQUEST(WEB(",\"env\":{\"A\":{\"secret\":\"s\",\"k\":1}}")),
		  "manifest.services.web.env.A.k" },
		{ &deploy_request_schema, "{\"deploy\":\"d\",\"manifest\":" WEB(",\"k\":1") "}",
		  "manifest.services.web.k" },
		{ &plan_request_schema, "{\"manifest\":" WEB(",\"ready\":{\"k\":1}") "}",
		  "manifest.services.web.ready.k" },
		{ &agent_start_schema, START(SERVICE("")), NULL },
		{ &agent_start_schema, START(SERVICE(",\"k\":1")), "service.k" },
		{ &agent_run_schema, START(SERVICE("") ",\"volumes\":{\"v\":{\"k\":1}}"),
		  "volumes.v.k" },
		{ &port_schema, "{\"port\":1,\"k\":1}", NULL },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *result = decoded(rows[i].schema, CODEC_LENIENT, rows[i].text);
		_cleanup_free_ char *part = decoded(rows[i].schema, CODEC_PARTIAL, rows[i].text);
		_cleanup_free_ char *error =
			rows[i].path ? xasprintf("%s: unknown key", rows[i].path) : NULL;

		is(result, error ? error : part, rows[i].text);
		ok(part[0] == '{', "a partial decoding accepts it");
	}
}

int main(void)
{
	test_place();
	test_unknown_keys();
	return tap_done();
}
