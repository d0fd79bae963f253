/* Tests how the inspections of the three image stores are read, and which images are the same. */
#include "agentd/image/image.h"
#include "tests/tap.h"

#define LAYERS "\"RootFS\":{\"Layers\":[\"sha256:a\"]},\"Architecture\":\"amd64\""

static struct image_seen *read_text(const char *text, const char *name, enum image_store store)
{
	_cleanup_json_ json_t *json = json_loads(text, 0, NULL);

	return image_read(json, name, store);
}

static void references(void)
{
	static const struct {
		const char *about, *name, *rest, *reference;
		enum image_store store;
	} rows[] = {
		{ "the registry that the name has", "b:5000/shop:3",
		  "[\"a/shop@sha256:1\",\"b:5000/shop@sha256:2\"]", "b:5000/shop@sha256:2",
		  STORE_DOCKER },
		{ "another one", "shop", "[\"a/shop@sha256:1\",\"b:5000/shop@sha256:2\"]",
		  "a/shop@sha256:1", STORE_DOCKER },
		{ "none", "shop", "[]", NULL, STORE_DOCKER },
		{ "a short name matches its full form", "shop:3",
		  "[\"a.test/shop@sha256:1\",\"docker.io/library/shop@sha256:2\"]",
		  "docker.io/library/shop@sha256:2", STORE_DOCKER },
		{ "containerd gives a local build a digest", "shop",
		  "[\"shop@sha256:1\"],\"Manifests\":[{\"Available\":true}]", NULL,
		  STORE_CONTAINERD },
		{ "but has only a part of a pulled index", "shop",
		  "[\"shop@sha256:1\"],\"Manifests\":[{\"Available\":true},{\"Available\":false}]",
		  "shop@sha256:1", STORE_CONTAINERD },
		{ "agentd's own name is in no registry", "sha256:1",
		  "[\"localhost/ployz/kept@sha256:1\"],\"Manifests\":[{\"Available\":false}]", NULL,
		  STORE_CONTAINERD },
		{ "Podman gives a local build one digest", "shop", "[\"shop@sha256:1\"]", NULL,
		  STORE_PODMAN },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *text =
			xasprintf("{\"Id\":\"sha256:1\",\"RepoDigests\":%s}", rows[i].rest);
		_cleanup_(image_seen_freep) struct image_seen *seen =
			read_text(text, rows[i].name, rows[i].store);

		is(seen->reference, rows[i].reference, rows[i].about);
	}
}

static void identity(void)
{
	static const struct {
		const char *about, *text;
		bool same;
	} rows[] = {
		{ "another id, time zone and way to print empty settings",
		  "{\"Id\":\"sha256:2\",\"Created\":\"2020-01-01T02:00:00.500000001+02:00\"," LAYERS
		  ",\"Config\":{\"Cmd\":[\"a\"],\"Env\":[],\"User\":\"\"}}",
		  true },
		{ "another command",
		  "{\"Id\":\"sha256:2\",\"Created\":\"2020-01-01T00:00:00.5Z\"," LAYERS
		  ",\"Config\":{\"Cmd\":[\"b\"]}}",
		  false },
		{ "another variant of the same index",
		  "{\"Id\":\"sha256:2\",\"RepoDigests\":[\"shop@sha256:9\"]}", true },
		{ "that digest in a stranger's repository",
		  "{\"Id\":\"sha256:2\",\"RepoDigests\":[\"a.test/x@sha256:9\"]}", false },
	};
	_cleanup_(image_seen_freep) struct image_seen *first =
		read_text("{\"Id\":\"sha256:1\",\"Created\":\"2020-01-01T00:00:00.5Z\"," LAYERS
			  ",\"Config\":{\"Cmd\":[\"a\"]},\"RepoDigests\":[\"shop@sha256:9\"]}",
			  "shop:1", STORE_DOCKER);

	is_int(first->built_ms, 1577836800500, "the time of the build");
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(image_seen_freep) struct image_seen *other =
			read_text(rows[i].text, "shop:1", STORE_DOCKER);

		ok(image_same(first, other, "shop:1") == rows[i].same, "%s is %s image",
		   rows[i].about, rows[i].same ? "the same" : "another");
	}
	ok(arch_runs("x86_64", "amd64") && arch_runs("aarch64", "arm64") &&
		   arch_runs("x86_64", NULL) && !arch_runs("aarch64", "amd64") &&
		   !arch_runs("x86_64", "arm64"),
	   "a machine runs the images of its own architecture");
}

#define LABEL(project) "\"Config\":{\"Labels\":{\"com.docker.compose.project\":\"" project "\"}}"
#define TAG(name) "\"RepoTags\":[\"localhost/ployz/kept:1\",\"" name "\"]"
#define DIGEST(name) ",\"RepoDigests\":[\"" name "@sha256:1\"]"
#define BUILDKIT "\"Comment\":\"buildkit.dockerfile.v0\""
#define WHOLE ",\"Manifests\":[{\"Available\":true}]"
#define PART ",\"Manifests\":[{\"Available\":true},{\"Available\":false}]"

static void builds(void)
{
	static const struct {
		const char *about, *members;
		enum image_store store;
		bool built;
	} rows[] = {
		{ "the project's label", LABEL("my_shop"), STORE_DOCKER, true },
		{ "another project's label", LABEL("blog"), STORE_DOCKER, false },
		{ "the label on a pulled image", LABEL("my_shop") DIGEST("a.test/x"), STORE_DOCKER,
		  false },
		{ "the name from Compose 1", TAG("my_shop_web:latest"), STORE_DOCKER, true },
		{ "the name from podman-compose", TAG("localhost/my_shop_web:latest"), STORE_PODMAN,
		  true },
		{ "such a name in a registry", TAG("my-shop-web/x:1"), STORE_DOCKER, false },
		{ "a longer project name", TAG("my-shopping:1"), STORE_DOCKER, false },
		{ "an imported image", TAG("base:1") ",\"Parent\":\"\"", STORE_DOCKER, false },
		{ "a build of the old builder", "\"Parent\":\"sha256:2\"", STORE_DOCKER, true },
		{ "one of BuildKit", BUILDKIT, STORE_DOCKER, true },
		{ "one in Podman", BUILDKIT DIGEST("localhost/x"), STORE_PODMAN, true },
		{ "an image that Podman may have pulled", BUILDKIT DIGEST("a.test/x"), STORE_PODMAN,
		  false },
		{ "one that containerd may have pulled", BUILDKIT DIGEST("x") WHOLE,
		  STORE_CONTAINERD, false },
		{ "the label in containerd", LABEL("my-shop") DIGEST("x") WHOLE, STORE_CONTAINERD,
		  true },
		{ "also before Docker 28", LABEL("my-shop") DIGEST("x"), STORE_CONTAINERD, true },
		{ "but on a pulled index", LABEL("my-shop") DIGEST("x") PART, STORE_CONTAINERD,
		  false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *text = xasprintf("{\"Id\":\"sha256:1\",%s}", rows[i].members);
		_cleanup_json_ json_t *json = json_loads(text, 0, NULL);
		_cleanup_(image_seen_freep) struct image_seen *seen =
			image_read(json, "sha256:1", rows[i].store);

		ok(json && image_read_is_local_build(json, seen, rows[i].store, "my-shop") ==
				   rows[i].built,
		   "%s: %s", rows[i].about, rows[i].built ? "the project's build" : "common");
	}
}

static void owners(void)
{
	_cleanup_(image_seen_freep) struct image_seen *seen =
		read_text("{\"Id\":\"sha256:1\"," TAG("localhost/ployz/shop/web:1") "}", "sha256:1",
			  STORE_DOCKER);
	_cleanup_free_ char *text = strv_join(seen->owners, " ");

	is(text, "shop", "agentd's own name changes no owner");
}

static void own_name(void)
{
	static const struct {
		const char *what, *last;
		int64_t expected_ms;
	} rows[] = {
		{ "the own name leaves the time of the earlier one", "1970-01-01T00:01:01Z", 5000 },
		{ "a later name has its own time", "1970-01-01T00:01:10Z", 70000 },
	};
	_cleanup_free_ char *id = xasprintf("sha256:%064d", 0), *name = NULL, *second = NULL;
	_cleanup_json_ json_t *image =
		json_pack("{s:s, s:[s], s:{s:s}}", "Id", id, "RepoTags", "a.test/a:1.2", "Metadata",
			  "LastTagTime", "1970-01-01T00:00:05Z");

	name = image_read_new_own_name(image, 60000);
	is(name, IMAGE_KEPT ":0000000000000000.5000.60000", "the own name has two times");
	json_array_append_new(json_object_get(image, "RepoTags"), json_string(name));
	second = image_read_new_own_name(image, 90000);
	is(second, NULL, "it is given once");
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(image_seen_freep) struct image_seen *seen = NULL;

		json_object_set_new(image, "Metadata",
				    json_pack("{s:s}", "LastTagTime", rows[i].last));
		seen = image_read(image, "a.test/a:1.2", STORE_DOCKER);
		is_int(seen->tagged_ms, rows[i].expected_ms, rows[i].what);
	}
}

int main(void)
{
	builds();
	owners();
	references();
	identity();
	own_name();
	return tap_done();
}
