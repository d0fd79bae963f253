/* Tests which fields need a feature, and that every new manifest key declares one. */
#include "lib/model/rules/support.h"
#include "lib/ployz.h"
#include "tests/tap.h"

/* --- a test-only table */

struct leaf {
	char *name;
	bool marked;
};
struct tree {
	struct leaf inner, *pointer, *list, *map;
	size_t n_list, n_map;
};

static const struct codec_field leaf_fields[] = {
	FIELD(struct leaf, marked, CODEC_BOOL, .flags = CODEC_OMIT, .feature = FEATURE_SECRET_SEAL),
	FIELD_END,
};
static const struct codec_schema leaf_schema = SCHEMA(leaf, .keyed = true);

static const struct codec_field tree_fields[] = {
	FIELD(struct tree, inner, CODEC_STRUCT, .schema = &leaf_schema),
	FIELD(struct tree, pointer, CODEC_POINTER, .schema = &leaf_schema),
	FIELD_LIST(struct tree, list, n_list, CODEC_LIST, &leaf_schema),
	FIELD_LIST(struct tree, map, n_map, CODEC_MAP, &leaf_schema),
	FIELD_END,
};
static const struct codec_schema tree_schema = SCHEMA(tree);

#define MARKED "{\"marked\":true}"

static void test_needs(void)
{
	static const struct {
		const char *text, *path;
	} rows[] = {
		{ "{}", NULL },
		{ "{\"inner\":{\"marked\":false},\"pointer\":{},\"list\":[{}]}", NULL },
		{ "{\"inner\":" MARKED "}", "inner.marked" },
		{ "{\"pointer\":" MARKED "}", "pointer.marked" },
		{ "{\"list\":[{}," MARKED "," MARKED "]}", "list[1].marked" },
		{ "{\"map\":{\"a\":{},\"b\":" MARKED "}}", "map.b.marked" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(pairs_free) struct pairs needs = { NULL, 0 };
		void *tree = NULL;

		if (codec_parse(&tree_schema, rows[i].text, strlen(rows[i].text), CODEC_STRICT,
				&tree, NULL) < 0)
			abort();
		codec_features(&tree_schema, tree, &needs);
		is(pairs_get(&needs, "secret-seal"), rows[i].path, rows[i].text);
		is_int((long long)needs.count, rows[i].path ? 1 : 0, "a feature is listed once");
		codec_destroy(&tree_schema, tree);
	}
}

static void test_verdict(void)
{
	/* One letter for each machine: it has the feature, is older, or has no facts. */
	static const struct {
		const char *machines;
		enum support_verdict verdict;
	} rows[] = {
		{ "hh", SUPPORT_ALL },	    { "hn", SUPPORT_UNKNOWN }, { "ho", SUPPORT_LACKING },
		{ "hno", SUPPORT_LACKING }, { "n", SUPPORT_LACKING },  { "", SUPPORT_LACKING },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct support_tally tally = { .feature = FEATURE_TLS };

		for (const char *at = rows[i].machines; *at; at++)
			support_count(&tally, *at != 'n', *at == 'h' ? features_supported : NULL);
		is_int(support_judge(&tally), rows[i].verdict, rows[i].machines);
	}
}

/* --- the refusal */

static void test_refusal(void)
{
	_cleanup_(support_clear) struct support support = { NULL, 0 };
	_cleanup_(pairs_free) struct pairs needs = { NULL, 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	support_add(&support, "m1", (char *[]){ "a", "b", NULL }, true);
	support_add(&support, "m2", (char *[]){ "a", NULL }, true);
	support_add(&support, "m3", (char *[]){ "b", NULL }, true);
	is_int(support_check(&support, &needs, &failure), 0, "nothing is needed");
	pairs_add(&needs, "a", "x");
	pairs_add(&needs, "b", "y");
	support_check(&support, &needs, &failure);
	is(failure.message,
	   "x needs feature a, which machine m3 lacks, and y needs feature b, which machine m2 "
	   "lacks",
	   "the reason has every feature");
	ok(str_starts(failure.hint, "run `ployzctl upgrade run m3 m2`"),
	   "one command upgrades all these machines");
}

/* --- the manifest's table */

/* The keys that release 6075a18a knows. Never add to this list. */
static const struct {
	const char *schema, *keys;
} released[] = {
	{ "manifest", "namespace services volumes grants reachable_from" },
	{ "service", "image replicas command entrypoint env files ports publish routes ready "
		     "update stop_grace restart pull mounts resources user cap_add cap_drop "
		     "sysctls hostname stop_signal labels privileged host_network placement "
		     "depends_on reachable_from pre_deploy" },
	{ "env_value", "secret version" },
	{ "file_value", "text secret version mode" },
	{ "port", "port protocol" },
	{ "publish", "port host_port address" },
	{ "route_spec", "http tcp" },
	{ "http_route", "port hosts path strip" },
	{ "tcp_route", "port listen" },
	{ "ready", "http tcp exec running interval timeout retries start_period" },
	{ "ready_http", "port path host status" },
	{ "ready_tcp", "port" },
	{ "mount", "volume tmpfs bind target readonly owner perm exec" },
	{ "resources", "cpus memory pids open_files log shm_size ulimits" },
	{ "ulimit", "soft hard" },
	{ "placement", "machines regions zones labels spread" },
	{ "pre_deploy", "command timeout" },
	{ "volume", "mode driver quota owner perm" },
};

/* A key that is encoded by default would make every manifest need its feature. */
static void check_schema(const struct codec_schema *schema)
{
	struct strbuf keys = STRBUF_INIT;
	void *object = codec_new(schema);
	_cleanup_json_ json_t *defaults = codec_encode(schema, object);
	const char *expected = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(released); i++)
		if (streq(released[i].schema, schema->name))
			expected = released[i].keys;
	for (const struct codec_field *field = schema->fields; field->key; field++) {
		if (field->feature) {
			ok(!json_object_get(defaults, field->key), "%s is omitted by default",
			   field->key);
			continue;
		}
		strbuf_printf(&keys, "%s%s", keys.size ? " " : "", field->key);
		if (field->schema)
			check_schema(field->schema);
	}
	is(keys.text, expected, "only the keys of the release need no feature");
	strbuf_clear(&keys);
	codec_destroy(schema, object);
}

static void test_settings(void)
{
	static const char *const rows[][2] = {
		{ "env: {A: {secret: s, field: f}}", "services.a.env.A.field" },
		{ "files: {/a: {secret: s, field: f}}", "services.a.files./a.field" },
		{ "files: {/a: {base64: ''}}", "services.a.files./a.base64" },
		{ "files: {/a: {directory: true}}", "services.a.files./a.directory" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *text =
			xasprintf("namespace: n\nservices: {a: {image: i, %s}}", rows[i][0]);
		_cleanup_(manifest_freep) struct manifest *manifest = NULL;
		_cleanup_(pairs_free) struct pairs needs = { NULL, 0 };
		_cleanup_(strv_freep) char **errors = NULL;

		if (manifest_parse("m", text, strlen(text), &manifest, &errors) == 0)
			manifest_features(manifest, &needs);
		is(pairs_get(&needs, "compose"), rows[i][1], rows[i][0]);
	}
}

int main(void)
{
	test_settings();
	test_needs();
	test_verdict();
	test_refusal();
	check_schema(&manifest_schema);
	return tap_done();
}
