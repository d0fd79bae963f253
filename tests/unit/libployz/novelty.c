/* Tests which keys and machines count as new and as older, and that every new manifest key is
 * marked. */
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
	FIELD(struct leaf, marked, CODEC_BOOL, .flags = CODEC_OMIT | CODEC_NEW),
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

static void test_paths(void)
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
		_cleanup_free_ char *path = NULL;
		void *tree = NULL;

		if (codec_parse(&tree_schema, rows[i].text, strlen(rows[i].text), CODEC_STRICT,
				&tree, NULL) < 0)
			abort();
		path = codec_new_key(&tree_schema, tree);
		is(path, rows[i].path, rows[i].text);
		codec_destroy(&tree_schema, tree);
	}
}

static void test_versions(void)
{
	static const struct {
		const char *version;
		bool is_older;
	} rows[] = {
		{ NULL, true },		  { "0.5.0", true },
		{ PLOYZ_VERSION, false }, { PLOYZ_VERSION ".1", false },
		{ "0.100.0", false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		is_int(version_is_older(rows[i].version), rows[i].is_older,
		       rows[i].version ?: "none");
}

/* --- the manifest's table */

/* The keys of the last release. */
static const struct {
	const char *schema, *keys;
} released[] = {
	{ "manifest", "namespace services volumes grants reachable_from variables branch_env" },
	{ "service", "image replicas command entrypoint env files ports publish routes ready"
		     " update stop_grace restart pull mounts resources user cap_add cap_drop"
		     " sysctls hostname stop_signal labels privileged host_network placement"
		     " depends_on reachable_from pre_deploy once may_finish aliases "
		     "compose_project compose_networks replace_with working_dir init "
		     "read_only tty extra_hosts devices group_add expand depends_on_start "
		     "create_paths network new_privileges schedule traffic follow_addresses "
		     "check_ports movable overlap after_commit file_owners remembered" },
	{ "env_value", "secret version field" },
	{ "file_value", "text secret version mode field base64 directory" },
	{ "port", "port protocol" },
	{ "publish", "port host_port address" },
	{ "route_spec", "http tcp" },
	{ "http_route", "port hosts path strip tls plain hsts redirect auth allow timeout "
			"protocol proxy_protocol sticky compress max_errors" },
	{ "tcp_route", "port listen proxy_protocol" },
	{ "ready", "http tcp exec running interval timeout retries start_period image "
		   "restart fail_fast check_interval check_retries check_from_image "
		   "restart_after restart_hung strict any_port" },
	{ "ready_http", "port path host status" },
	{ "ready_tcp", "port" },
	{ "mount", "volume tmpfs bind target readonly owner perm exec" },
	{ "resources", "cpus memory pids open_files log shm_size ulimits cpu_limit "
		       "memory_limit" },
	{ "ulimit", "soft hard" },
	{ "placement", "machines regions zones labels spread" },
	{ "pre_deploy", "command timeout with_entrypoint" },
	{ "volume", "mode driver quota owner perm snapshot keep_snapshots standby backup "
		    "max_pause pause_budget" },
	{ "job_schedule", "cron every zone timeout" },
};

/* A key that is encoded by default would make every manifest new. */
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
		if (field->flags & CODEC_NEW) {
			ok(!json_object_get(defaults, field->key), "%s is omitted by default",
			   field->key);
			continue;
		}
		strbuf_printf(&keys, "%s%s", keys.size ? " " : "", field->key);
		if (field->schema)
			check_schema(field->schema);
	}
	is(keys.text, expected, "only the keys of the release lack the mark");
	strbuf_clear(&keys);
	codec_destroy(schema, object);
}

int main(void)
{
	test_paths();
	test_versions();
	check_schema(&manifest_schema);
	return tap_done();
}
