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

int main(void)
{
	references();
	identity();
	return tap_done();
}
