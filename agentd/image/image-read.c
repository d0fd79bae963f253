/* Image read (pure): turns the engine's inspection of an image into a struct image_seen. */
#include "agentd/image/image.h"

#include <stdio.h>
#include <time.h>

#include "lib/model/manifest/compose-name.h"

/* The description of any image must fit into a probe. */
#define VOLUMES_MAX 16
#define VOLUME_PATH_MAX 256
#define OWNERS_MAX 32
#define LOCALHOST "localhost/"
#define NAMING_MS 3000 /* the engine adds a name within this time after the request */

static const char *text_at(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key));
}

/* Parses RFC 3339 in any time zone. Returns 0 if the time is invalid or not after the epoch. */
static int64_t time_ms(const char *text)
{
	struct tm time = { 0 }, zone = { 0 };
	const char *rest = text ? strptime(text, "%Y-%m-%dT%H:%M:%S", &time) : NULL;
	int64_t ms = 0;

	if (!rest)
		return 0;
	if (*rest == '.') {
		rest++;
		for (int64_t unit = 100; *rest >= '0' && *rest <= '9'; rest++, unit /= 10)
			ms += (*rest - '0') * unit;
	}
	if (!strptime(rest, "%z", &zone))
		return 0;
	ms += ((int64_t)timegm(&time) - zone.tm_gmtoff) * 1000;
	return MAX2(ms, 0);
}

/* The engines differ in how they print a setting that the image does not have. */
static bool is_set(const json_t *value)
{
	return json_string_length(value) || json_array_size(value) || json_object_size(value);
}

static char *content_of(const json_t *image, const struct image_seen *seen)
{
	static const char *const settings[] = {
		"Cmd", "Entrypoint", "Env", "Labels", "StopSignal", "User", "Volumes", "WorkingDir"
	};
	json_t *layers = json_object_get(json_object_get(image, "RootFS"), "Layers");
	_cleanup_json_ json_t *all = NULL;
	_cleanup_free_ char *text = NULL;

	if (!json_array_size(layers))
		return NULL;
	all = json_pack("{s:O, s:o, s:I}", "layers", layers, "arch", json_utf8(seen->arch), "built",
			(json_int_t)seen->built_ms);
	for (size_t i = 0; i < ARRAY_SIZE(settings); i++) {
		json_t *value = json_object_get(json_object_get(image, "Config"), settings[i]);

		if (is_set(value))
			json_object_set(all, settings[i], value);
	}
	text = json_sorted(all);
	return hash_hex(text, strlen(text));
}

static bool inherits_env(const json_t *image)
{
	const json_t *variables = json_object_get(json_object_get(image, "Config"), "Env");

	for (size_t i = 0; i < json_array_size(variables); i++) {
		const char *text = json_string_value(json_array_get(variables, i));

		if (text && *text && !strchr(text, '='))
			return true;
	}
	return false;
}

const char *image_read_reference(const struct image_seen *seen, const char *name,
				 const char *digest)
{
	const char *other = NULL;

	for (char **at = seen->references; at && *at; at++) {
		if (digest && !streq(strchr(*at, '@') + 1, digest))
			continue;
		if (image_same_repository(*at, name))
			return *at;
		other = other ? other : *at;
	}
	return other;
}

/* An index of which the engine has only a part was pulled. Returns whether that is the case. */
static bool read_platforms(const json_t *manifests, struct image_seen *seen)
{
	bool partial = false;

	for (size_t i = 0; i < json_array_size(manifests); i++) {
		const json_t *manifest = json_array_get(manifests, i);
		const json_t *platform =
			json_object_get(json_object_get(manifest, "ImageData"), "Platform");
		const char *arch = arch_name(text_at(platform, "architecture"));

		partial |= json_is_false(json_object_get(manifest, "Available"));
		if (arch && streq(text_at(platform, "os"), "linux"))
			strv_push_unique(&seen->platforms, xstrdup(arch));
	}
	return partial;
}

/* Podman and containerd give a digest also to an image that was never in a registry. Podman has two
 * digests in a repository only for an image that was pulled through an index. */
static bool is_from_registry(const json_t *image, enum image_store store, const char *reference,
			     struct image_seen *seen)
{
	const json_t *manifests = json_object_get(image, "Manifests");
	size_t digests = 0;

	if (store == STORE_DOCKER)
		return true;
	if (store == STORE_CONTAINERD)
		return manifests ? read_platforms(manifests, seen)
				 : !str_starts(reference, "localhost/");
	for (char **at = seen->references; *at; at++)
		digests += image_same_repository(*at, reference);
	return digests > 1;
}

/* The engines also give a digest to a local image, under its former name or a placeholder. */
static bool is_local_digest(const char *name)
{
	return strchr(name, '@') && (str_starts(name, "localhost/") ||
				     str_starts(name, "moby-dangling@") || *name == '<');
}

static char **read_owners(const json_t *image)
{
	static const char *const lists[] = { "RepoTags", "RepoDigests" };
	_cleanup_(strv_freep) char **owners = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(lists); i++) {
		const json_t *names = json_object_get(image, lists[i]);
		const char *name = NULL;

		for (size_t j = 0; (name = json_string_value(json_array_get(names, j))); j++) {
			_cleanup_free_ char *ns = NULL;

			if (image_is_kept_name(name))
				continue;
			ns = image_builder(name);
			if (!ns && !is_local_digest(name))
				return NULL;
			if (ns && strv_count(owners) < OWNERS_MAX)
				strv_push_unique(&owners, steal(ns));
		}
	}
	if (!owners)
		strv_push(&owners, xstrdup(IMAGE_OWNER_UNKNOWN));
	return steal(owners);
}

/* --- agentd's own name
 *
 * The engine has one time for all names of an image, by which placerd orders builds. The own name
 * must not make a build look new, so it ends with `.EARLIER.NOW`: that time before the name was
 * given, and the moment of the request, both in milliseconds. */

static const char *find_own_name(const json_t *image)
{
	const json_t *tags = json_object_get(image, "RepoTags");
	const char *tag = NULL;

	for (size_t i = 0; (tag = json_string_value(json_array_get(tags, i))); i++)
		if (image_is_kept_name(tag))
			break;
	return tag;
}

static int64_t read_tagged_ms(const json_t *image)
{
	const int64_t last_ms = time_ms(text_at(json_object_get(image, "Metadata"), "LastTagTime"));
	_cleanup_(strv_freep) char **parts = strv_split(find_own_name(image) ?: "", ".");
	int64_t earlier_ms = 0, given_ms = 0;

	if (strv_count(parts) == 3 && int_parse(parts[1], 0, INT64_MAX, &earlier_ms) == 0 &&
	    int_parse(parts[2], 0, INT64_MAX, &given_ms) == 0 && last_ms - NAMING_MS <= given_ms)
		return earlier_ms;
	return last_ms;
}

char *image_read_new_own_name(const json_t *image, int64_t now_ms)
{
	const char *id = text_at(image, "Id");
	_cleanup_free_ char *name = NULL;

	if (!id || !layers_digest_valid(id) || find_own_name(image))
		return NULL;
	name = old_own_name(id);
	return xasprintf("%s.%lld.%lld", name, (long long)MAX2(read_tagged_ms(image), (int64_t)0),
			 (long long)now_ms);
}

/* --- the description */

struct image_seen *image_read(const json_t *image, const char *name, enum image_store store)
{
	const json_t *digests = json_object_get(image, "RepoDigests");
	struct image_seen *seen = codec_new(&image_seen_schema);
	json_t *volumes = json_object_get(json_object_get(image, "Config"), "Volumes");
	const char *reference;

	seen->image = xstrdup(name);
	seen->digest = xstrdup(text_at(image, "Id"));
	seen->arch = xstrdup(arch_name(text_at(image, "Architecture")));
	seen->built_ms = time_ms(text_at(image, "Created"));
	seen->tagged_ms = read_tagged_ms(image);
	seen->bytes = MAX2(json_integer_value(json_object_get(image, "Size")), 0);
	seen->content = content_of(image, seen);
	/* A tag shows the owner itself, except that Podman also finds an image by a short name. */
	if (image_may_be_id(name) || strchr(name, '@') || store == STORE_PODMAN)
		seen->owners = read_owners(image);
	seen->inherits_env = inherits_env(image);
	for (void *at = json_object_iter(volumes); at && strv_count(seen->volumes) < VOLUMES_MAX;
	     at = json_object_iter_next(volumes, at))
		if (strlen(json_object_iter_key(at)) <= VOLUME_PATH_MAX)
			strv_push(&seen->volumes, xstrdup(json_object_iter_key(at)));
	for (size_t i = 0; i < MIN2(json_array_size(digests), IMAGE_REFERENCES_MAX); i++) {
		reference = json_string_value(json_array_get(digests, i));
		if (reference && strstr(reference, "@sha256:") && !image_is_kept_name(reference))
			strv_push(&seen->references, xstrdup(reference));
	}
	reference = image_read_reference(seen, name, NULL);
	if (reference && is_from_registry(image, store, reference, seen))
		seen->reference = xstrdup(reference);
	return seen;
}

/* --- builds of Compose */

/* Compose 2 labels its builds. Without `image`, every Compose names them PROJECT-SERVICE or
 * PROJECT_SERVICE. */
static bool shows_project(const json_t *image, const char *ns)
{
	const json_t *labels = json_object_get(json_object_get(image, "Config"), "Labels");
	const json_t *tags = json_object_get(image, "RepoTags");
	const char *project = text_at(labels, "com.docker.compose.project"), *tag = NULL;
	_cleanup_free_ char *labelled = project ? name_from_compose(project) : NULL;
	_cleanup_free_ char *prefix = xasprintf("%s-", ns);
	bool shows = streq(labelled, ns);

	for (size_t i = 0; !shows && (tag = json_string_value(json_array_get(tags, i))); i++) {
		const char *path = str_starts(tag, LOCALHOST) ? tag + strlen(LOCALHOST) : tag;
		_cleanup_free_ char *repository = xstrndup(path, strcspn(path, ":"));
		_cleanup_free_ char *name = name_from_compose(repository);

		shows = !strchr(path, '/') && str_starts(name, prefix);
	}
	return shows;
}

/* An image that was imported has neither of these signs. */
static bool is_from_dockerfile(const json_t *image)
{
	return is_set(json_object_get(image, "Parent")) ||
	       str_starts(text_at(image, "Comment") ?: "", "buildkit.");
}

/* containerd's store and Podman do not show whether they have pulled an image that has only one
 * architecture. Before Docker 28, containerd's store has a `reference` for its own builds too. */
bool image_read_is_local_build(const json_t *image, const struct image_seen *seen,
			       enum image_store store, const char *ns)
{
	bool may_be_pulled = false;

	if (seen->reference && (store != STORE_CONTAINERD || json_object_get(image, "Manifests")))
		return false;
	for (char **at = seen->references; at && *at; at++)
		may_be_pulled |= !is_local_digest(*at);
	return shows_project(image, ns) || (!may_be_pulled && is_from_dockerfile(image));
}
