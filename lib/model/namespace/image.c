/* The schema of an image on one machine, image names, and architectures. */
#include "lib/model/namespace/image.h"

#include "lib/base/str.h"
#include "lib/model/manifest/registry.h"

#define HUB "docker.io/"
#define SHORT_ID_LENGTH 12 /* as the engines print an id */

static const struct codec_field image_seen_fields[] = {
	FIELD(struct image_seen, image, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct image_seen, digest, CODEC_STRING,
	      .note = "image id; absent if the image is not on this machine"),
	FIELD(struct image_seen, reference, CODEC_STRING, .note = "name@digest in a registry"),
	FIELD(struct image_seen, references, CODEC_STRV,
	      .note = "every name@digest that the engine knows for it"),
	FIELD(struct image_seen, content, CODEC_STRING,
	      .note = "hash of its layers and settings; the same in every image store"),
	FIELD(struct image_seen, arch, CODEC_STRING),
	FIELD(struct image_seen, platforms, CODEC_STRV,
	      .note = "architectures that the reference provides; absent: unknown"),
	FIELD(struct image_seen, built_ms, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "when it was built, since the epoch"),
	FIELD(struct image_seen, tagged_ms, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "when it last got a tag on this machine"),
	FIELD(struct image_seen, bytes, CODEC_INT, .flags = CODEC_OMIT, .note = "its size"),
	FIELD(struct image_seen, volumes, CODEC_STRV, .note = "paths that it declares as volumes"),
	FIELD(struct image_seen, owners, CODEC_STRV,
	      .note = "namespaces that have built it, if it has no other name; *: it has no name"),
	FIELD(struct image_seen, local_build, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it was built on this machine, so a takeover makes it the namespace's own"),
	FIELD(struct image_seen, passed_over, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "only another namespace has asked for it, or this one has started a newer "
		      "build here"),
	FIELD_END,
};
const struct codec_schema image_seen_schema = SCHEMA(image_seen);

/* --- names */

bool image_is_id(const char *name)
{
	return str_starts(name, "sha256:");
}

bool image_may_be_id(const char *name)
{
	return image_is_id(name) ||
	       (!name[strspn(name, "0123456789abcdef")] && strlen(name) >= SHORT_ID_LENGTH);
}

char *image_builder(const char *name)
{
	if (!str_starts(name, IMAGE_BUILT))
		return NULL;
	name += strlen(IMAGE_BUILT);
	/* An off-site restore names an image without a namespace. */
	return strchr(name, '/') ? xstrndup(name, strcspn(name, "/"))
				 : xstrdup(IMAGE_OWNER_UNKNOWN);
}

bool image_is_kept_name(const char *name)
{
	return str_starts(name, IMAGE_KEPT ":") || str_starts(name, IMAGE_KEPT "@");
}

void image_split(const char *reference, char **ret_repository, char **ret_tag)
{
	const char *at = strchr(reference, '@'), *slash = strrchr(reference, '/');
	const char *colon = strchr(slash ? slash : reference, ':');

	if (at) {
		/* A tag is ignored if there is a digest. */
		const char *end = colon && colon < at ? colon : at;

		*ret_repository = xstrndup(reference, (size_t)(end - reference));
		*ret_tag = xstrdup(at + 1);
	} else if (colon) {
		*ret_repository = xstrndup(reference, (size_t)(colon - reference));
		*ret_tag = xstrdup(colon + 1);
	} else {
		*ret_repository = xstrdup(reference);
		*ret_tag = xstrdup("latest");
	}
}

/* Returns the repository in a form that is equal for all of its spellings. The caller frees it. */
static char *repository_key(const char *name)
{
	_cleanup_free_ char *repository = NULL, *tag = NULL;
	const char *path;

	image_split(name, &repository, &tag);
	if (str_starts(repository, HUB))
		path = repository + strlen(HUB);
	else if (!registry_in_image(repository))
		path = repository;
	else
		return steal(repository);
	return xasprintf(HUB "%s%s", strchr(path, '/') ? "" : "library/", path);
}

char *image_qualified(const char *name)
{
	if (registry_in_image(name))
		return xstrdup(name);
	return xasprintf(HUB "%s%s", strchr(name, '/') ? "" : "library/", name);
}

bool image_same_repository(const char *a, const char *b)
{
	_cleanup_free_ char *x = repository_key(a), *y = repository_key(b);

	return streq(x, y);
}

/* --- identity */

static void add_reference(char ***keys, const char *reference, const char *name)
{
	const char *at = reference ? strchr(reference, '@') : NULL;

	if (at && image_same_repository(reference, name))
		strv_push_unique(keys, xstrdup(at));
}

char **image_keys(const struct image_seen *seen, const char *name)
{
	char **keys = NULL;

	if (!seen->digest)
		return NULL;
	strv_push(&keys, xstrdup(seen->digest));
	if (seen->image && image_is_id(seen->image))
		strv_push_unique(&keys, xstrdup(seen->image));
	if (seen->content)
		strv_push(&keys, xasprintf("=%s", seen->content));
	add_reference(&keys, seen->reference, name);
	for (char **reference = seen->references; reference && *reference; reference++)
		add_reference(&keys, *reference, name);
	return keys;
}

bool image_same(const struct image_seen *a, const struct image_seen *b, const char *name)
{
	_cleanup_(strv_freep) char **x = image_keys(a, name), **y = image_keys(b, name);

	for (char **key = x; key && *key; key++)
		if (strv_contains(y, *key))
			return true;
	return false;
}

/* --- architectures */

const char *arch_name(const char *arch)
{
	static const struct {
		const char *kernel, *image;
	} names[] = {
		{ "x86_64", "amd64" }, { "aarch64", "arm64" },	     { "i386", "386" },
		{ "i686", "386" },     { "armv6l", "arm" },	     { "armv7l", "arm" },
		{ "armv8l", "arm" },   { "loongarch64", "loong64" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (streq(arch, names[i].kernel))
			return names[i].image;
	return arch && *arch ? arch : NULL;
}

bool arch_runs(const char *machine, const char *image)
{
	machine = arch_name(machine);
	image = arch_name(image);
	return !machine || !image || streq(machine, image) ||
	       (streq(machine, "amd64") && streq(image, "386")) ||
	       (streq(machine, "arm64") && streq(image, "arm"));
}
