/* Tests which arguments of a build count as values of a namespace. */
#include "ployzctl/app/project/build-args.h"

#include "lib/model/rules/build-values.h"
#include "tests/tap.h"

#define MAIN "/app/compose.yaml"
#define HEX "0123abc"

static const struct {
	const char *key, *text, *file;
	bool has_variable, is_value;
} rows[] = {
	{ "URL", "a", MAIN, true, true },
	{ "URL", "", MAIN, true, true },
	{ "URL", "a", MAIN, false, false },
	{ "URL", "a", "docker-compose.yml", false, false },
	{ "URL", "a", "/app/compose.staging.yaml", false, true },
	{ "URL", "a", "/app/compose.override.yaml", false, true },
	{ "GIT_SHA", HEX, MAIN, true, false },
	{ "source_commit", HEX HEX, MAIN, true, false },
	{ "GIT_SHA", "012abc", MAIN, true, true },
	{ "API_VERSION", "staging", MAIN, true, true },
	{ "API_KEY", HEX HEX, MAIN, true, true },
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(document_freep) struct document *document = document_new();
		const struct node like = { .document = document, .file = rows[i].file };
		struct node *build = node_new(&like, NODE_MAP), *args = node_new(&like, NODE_MAP);
		struct node *arg = node_string(&like, rows[i].text);
		_cleanup_free_ char *mark = nullptr;

		arg->written = rows[i].has_variable ? "" : nullptr;
		node_set(args, rows[i].key, arg);
		node_set(build, "args", args);
		mark = build_args_mark(build);
		ok(streq(mark, BUILD_VALUES_MARK BUILD_VALUES_NONE) != rows[i].is_value,
		   "%s=%s, %s in %s, is %s", rows[i].key, rows[i].text,
		   rows[i].has_variable ? "from a variable" : "written", rows[i].file,
		   rows[i].is_value ? "compared" : "not compared");
	}
	return tap_done();
}
