/* Naming: decides how an image name is spelled for the engine, and which image may get it. All
 * namespaces share the names, so a deploy may only repeat what a name means on another machine. */
#include "agentd/image/image.h"

static bool is_hex(const char *name)
{
	return !name[strspn(name, "0123456789abcdef")];
}

bool naming_is_tag(const char *name)
{
	return !strchr(name, '@') && !image_may_be_id(name);
}

/* The engines take any other text after `@` for a tag, and an empty one for all tags. */
bool naming_is_pullable(const char *name)
{
	const char *at = strchr(name, '@');

	if (!at)
		return true;
	return (str_starts(at, "@sha256:") || str_starts(at, "@sha384:") ||
		str_starts(at, "@sha512:")) &&
	       !strpbrk(strchr(at, ':') + 1, ":/@");
}

/* Podman would complete a short name with the registry of any local image that ends with it, and
 * would take `dir:srv` for a directory. */
char *naming_full(const struct engine *engine, const char *name)
{
	return engine->podman && !image_may_be_id(name) ? image_qualified(name) : xstrdup(name);
}

/* Docker would answer for `db` with any image whose id begins with these letters. Podman stores a
 * local build under `localhost/`. */
char **naming_spellings(const struct engine *engine, const char *name)
{
	char *full = naming_full(engine, name);
	char **spellings = NULL;

	if (is_hex(full) && !image_may_be_id(full)) {
		free(full);
		full = xasprintf("%s:latest", name);
	}
	strv_push(&spellings, full);
	if (engine->podman && !image_may_be_id(name) && !registry_in_image(name))
		strv_push(&spellings, xasprintf("localhost/%s", name));
	return spellings;
}

/* Returns the request `start`, followed by the repository and the tag of the name. */
static char *path_with(const struct engine *engine, const char *start, const char *name)
{
	_cleanup_free_ char *full = naming_full(engine, name), *repository = NULL, *tag = NULL;
	_cleanup_free_ char *escaped_repository = NULL, *escaped_tag = NULL;

	image_split(full, &repository, &tag);
	escaped_repository = http_escape(repository, NULL);
	escaped_tag = http_escape(tag, NULL);
	return xasprintf("%s=%s&tag=%s", start, escaped_repository, escaped_tag);
}

char *naming_tag_path(const struct engine *engine, const char *image, const char *name)
{
	_cleanup_free_ char *start = xasprintf("/images/%s/tag?repo", image);

	return path_with(engine, start, name);
}

char *naming_pull_path(const struct engine *engine, const char *name)
{
	return path_with(engine, "/images/create?fromImage", name);
}

/* Equal content is no proof, because its fingerprint omits settings such as the health check. */
bool naming_is_source(const struct image_ids *ids, const struct image_seen *seen,
		      const struct image_seen *source, const char *name)
{
	struct image_seen ours = *seen;

	ours.content = NULL;
	ours.image = NULL;
	return source && source->digest && streq(source->image, name) &&
	       (streq(seen->digest, image_ids_local(ids, NULL, source->digest)) ||
		image_same(&ours, source, name));
}

/* --- what the table of ids remembers of a name */

/* The image that the name meant at its last use here. */
static char *use_key(const char *name)
{
	return xasprintf("!%s", name);
}

/* The older build that has kept the name when a namespace started a newer one here. */
static char *pass_key(const char *name)
{
	return xasprintf("?%s", name);
}

static void remember(struct image_ids *ids, const char *ns, const char *key, const char *value)
{
	int r = image_ids_set(ids, ns, key, value);

	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot write %s", ids->path);
}

void naming_note_use(struct image_ids *ids, const char *ns, const char *name, const char *digest)
{
	_cleanup_free_ char *use = use_key(name), *pass = pass_key(name);

	remember(ids, NULL, use, digest);
	remember(ids, ns, pass, pass);
}

void naming_note_passed_over(struct image_ids *ids, const char *ns, const struct image_seen *named)
{
	_cleanup_free_ char *key = pass_key(named->image);

	remember(ids, ns, key, named->digest);
}

bool naming_is_passed_over(const struct image_ids *ids, const char *ns,
			   const struct image_seen *named)
{
	_cleanup_free_ char *key = pass_key(named->image);

	return streq(image_ids_local(ids, ns, key), named->digest);
}

/* A build with the same time counts as older only if an earlier deploy has used it. */
bool naming_is_older(const struct image_ids *ids, const struct image_seen *named,
		     const struct image_seen *seen)
{
	_cleanup_free_ char *key = use_key(named->image);

	if (streq(named->digest, seen->digest))
		return false;
	if (named->built_ms != seen->built_ms)
		return named->built_ms < seen->built_ms;
	return streq(named->digest, image_ids_local(ids, NULL, key));
}

/* --- for which namespaces a tag has moved */

#define KEY_MOVED "!^"	 /* the image to which a namespace has moved the tag */
#define KEY_PULLING "!~" /* what the tag meant before a pull whose result is not recorded */
#define KEY_ASKED "^"	 /* the image that this namespace has asked for */

/* All spellings of a tag have the same key. */
static char *tag_key(const char *kind, const char *name)
{
	static const char *const defaults[] = { "index.docker.io/", "docker.io/", "library/" };
	_cleanup_free_ char *repository = NULL, *tag = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(defaults); i++)
		if (str_starts(name, defaults[i]))
			name += strlen(defaults[i]);
	image_split(name, &repository, &tag);
	return xasprintf("%s%s:%s", kind, repository, tag);
}

/* A NULL value removes the entry. */
static void remember_tag(struct image_ids *ids, const char *ns, const char *kind, const char *name,
			 const char *value)
{
	_cleanup_free_ char *key = tag_key(kind, name);

	remember(ids, ns, key, value ?: key);
}

static const char *recall_tag(const struct image_ids *ids, const char *ns, const char *kind,
			      const char *name)
{
	_cleanup_free_ char *key = tag_key(kind, name);
	const char *value = image_ids_local(ids, ns, key);

	return value == key ? NULL : value;
}

void naming_note_pull(struct image_ids *ids, const char *name, const char *before)
{
	if (!recall_tag(ids, NULL, KEY_PULLING, name))
		remember_tag(ids, NULL, KEY_PULLING, name, before ?: "none");
}

void naming_note_result(struct image_ids *ids, const char *ns, const char *name, const char *before,
			const char *after)
{
	const char *earliest = recall_tag(ids, NULL, KEY_PULLING, name) ?: before;

	if (after && !(streq(earliest, after) && streq(before, after)))
		remember_tag(ids, NULL, KEY_MOVED, name, after);
	if (after && ns)
		remember_tag(ids, ns, KEY_ASKED, name, after);
	remember_tag(ids, NULL, KEY_PULLING, name, NULL);
}

void naming_note_move(struct image_ids *ids, const char *ns, const char *name, const char *digest)
{
	remember_tag(ids, NULL, KEY_MOVED, name, ns ? digest : NULL);
	if (ns)
		remember_tag(ids, ns, KEY_ASKED, name, digest);
	else
		remember_tag(ids, NULL, KEY_PULLING, name, NULL);
}

bool naming_is_foreign(const struct image_ids *ids, const char *ns, const struct image_seen *named)
{
	const char *name = named->image, *before = recall_tag(ids, NULL, KEY_PULLING, name);

	if (!ns || !naming_is_tag(name) ||
	    streq(recall_tag(ids, ns, KEY_ASKED, name), named->digest))
		return false;
	return streq(recall_tag(ids, NULL, KEY_MOVED, name), named->digest) ||
	       (before && !streq(before, named->digest));
}
