/* Tests where the data of a Compose file's mount comes from. */
#include "ployzctl/client/compose/mounts.h"

#include "tests/tap.h"

static void binds(void)
{
	static const struct {
		const char *name, *facts;
		enum bind_kind expected;
	} rows[] = {
		{ "a file is copied", "files", BIND_FILES },
		{ "so is a directory of text", "directory files writable", BIND_FILES },
		{ "an empty directory becomes a volume", "directory writable", BIND_VOLUME },
		{ "unless it is read-only", "directory", BIND_EMPTY },
		{ "data is not left behind", "directory files writable data", BIND_REFUSED },
		{ "nor is a database file", "files writable data volume original", BIND_REFUSED },
		{ "a missing file is an error", "directory writable missing", BIND_MISSING },
		{ "also in a takeover", "directory writable missing original", BIND_MISSING },

		{ "the cluster's volume wins over data", "directory files writable data volume",
		  BIND_VOLUME },
		{ "over files", "directory files volume", BIND_VOLUME },
		{ "over an empty directory", "directory volume", BIND_VOLUME },
		{ "and over a missing path", "directory missing volume", BIND_VOLUME },
		{ "but not over a file", "files volume", BIND_FILES },
		{ "that of a failed deploy hides no files", "directory files volume uncommitted",
		  BIND_FILES },
		{ "but may have the data", "directory files data volume uncommitted", BIND_VOLUME },
		{ "or the only files", "directory volume uncommitted", BIND_VOLUME },

		{ "an original may have written to a directory",
		  "directory files writable original", BIND_TAKEN_OVER },
		{ "it has the data that cannot be copied from here",
		  "directory files data original", BIND_TAKEN_OVER },
		{ "and the files of a directory that is empty here", "directory original",
		  BIND_TAKEN_OVER },
		{ "read-only files come from here", "directory files original", BIND_FILES },
		{ "so does a single file", "files writable original", BIND_FILES },
		{ "and source code", "directory files writable original context", BIND_FILES },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(strv_freep) char **words = strv_split(rows[i].facts, " ");
		const struct bind_facts facts = {
			.is_directory = strv_contains(words, "directory"),
			.is_writable = strv_contains(words, "writable"),
			.has_files = strv_contains(words, "files"),
			.is_data = strv_contains(words, "data"),
			.is_missing = strv_contains(words, "missing"),
			.is_build_context = strv_contains(words, "context"),
			.has_volume = strv_contains(words, "volume"),
			.is_uncommitted = strv_contains(words, "uncommitted"),
			.has_original = strv_contains(words, "original"),
		};

		is_int(sources_judge_bind(&facts), rows[i].expected, rows[i].name);
	}
}

static void add(struct takeover *project, const char *service, bool running, const char *source)
{
	struct original *original = array_add(project->containers, project->n_containers);

	*original = (struct original){ .service = xstrdup(service), .running = running };
	pairs_add(&original->mounts, "/logs", "logs");
	pairs_add(&original->mounts, "/data/", source);
}

static void targets(void)
{
	static const struct {
		const char *name, *service, *target, *expected;
	} rows[] = {
		{ "a running container precedes the stopped ones", "web", "/data", "second" },
		{ "a stopped one counts if it is alone", "my_db", "/data", "db" },
		{ "a service has its name of the manifest too", "my-db", "/data", "db" },
		{ "paths are compared in their normal form", "web", "//logs/.", "logs" },
		{ "another target has no source", "web", "/data/a", NULL },
		{ "nor has a mount without a target", "web", NULL, NULL },
		{ "nor another service", "cron", "/data", NULL },
	};
	const struct compose_options options = { 0 };
	_cleanup_(compose_clear) struct compose c = { 0 };
	_cleanup_(takeover_freep) struct takeover *project = codec_new(&takeover_schema);

	compose_init(&c, &options);
	add(project, "my_db", false, "db");
	add(project, "web", false, "first");
	add(project, "web", true, "second");
	add(project, "web", false, "third");
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		is(sources_of_target(&c, project, rows[i].service, rows[i].target),
		   rows[i].expected, rows[i].name);
	is(sources_of_target(&c, NULL, "web", "/data"), NULL, "there may be no project");
}

#define HEX16 "0123456789abcdef"

int main(void)
{
	binds();
	targets();
	ok(sources_is_anonymous(HEX16 HEX16 HEX16 HEX16), "an anonymous volume has 64 hex digits");
	ok(!sources_is_anonymous(HEX16 HEX16 HEX16 HEX16 "0") && !sources_is_anonymous("db"),
	   "no other name has");
	return tap_done();
}
