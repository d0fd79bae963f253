/* Hashes the arguments of builds. A read-only key may read a manifest, and an argument may be a
 * password, so the hash is slow. */
#include "lib/model/rules/build-values.h"
#include "ployzctl/app/images/images.h"
#include "ployzctl/app/project/build-args.h"

#include <fnmatch.h>
#include <sodium.h>

/* Changing one of these changes the hashes. */
#define HASH_PASSES 2
#define HASH_MEMORY_BYTES ((size_t)32 << 20)
#define HASH_KEPT_BYTES 4

static constexpr size_t COMMIT_DIGITS_MIN = 7;

/* Returns NULL if the build has neither arguments nor a target. */
static char *describe(const struct node *build)
{
	_cleanup_json_ json_t *all = json_object();

	NODE_EACH (arg, node_get(build, "args"))
		if (node_text(arg))
			json_object_set_new(all, arg->key, json_utf8(arg->text));
	if (compose_text(build, "target"))
		json_object_set_new(all, "=target", json_utf8(compose_text(build, "target")));
	return json_object_size(all) ? json_sorted(all) : NULL;
}

/* The tag is the salt, because it stays with the image in a branch, a promotion and a restore. */
static char *hash_slowly(const char *text, const char *tag)
{
	unsigned char hash[crypto_pwhash_BYTES_MIN], salt[crypto_pwhash_SALTBYTES] = { 0 };

	memcpy(salt, tag, strnlen(tag, sizeof(salt)));
	crypto_prepare();
	if (crypto_pwhash(hash, sizeof(hash), text, strlen(text), salt, HASH_PASSES,
			  HASH_MEMORY_BYTES, crypto_pwhash_ALG_ARGON2ID13) < 0)
		mem_exhausted();
	return hex_text(hash, HASH_KEPT_BYTES);
}

/* No namespace or service has an underscore in its name. */
char *build_args_name(const struct node *build, const char *image)
{
	_cleanup_(secret_text_freep) char *text = describe(build);
	_cleanup_free_ char *repository = NULL, *tag = NULL, *hash = NULL;

	image_split(image, &repository, &tag);
	*strchrnul(repository, '_') = '\0';
	if (!text)
		return xasprintf("%s:%s", repository, tag);
	hash = hash_slowly(text, tag);
	return xasprintf("%s_%s:%s", repository, hash, tag);
}

/* Older clients would take an underscore for the hash of other arguments. */
char *build_args_suffix(const char *sources, const char *tag)
{
	_cleanup_free_ char *hash = sources ? hash_slowly(sources, tag) : NULL;

	return hash ? xasprintf("--%s", hash) : xstrdup("");
}

/* A key can be hexadecimal too, so the name must also fit. */
static bool is_commit(const struct node *setting)
{
	static const char *const names[] = { "*COMMIT*",  "*SHA",  "*SHA1",    "*REVISION", "*_REV",
					     "*GIT_HASH", "*_REF", "*VERSION", "*RELEASE" };
	const size_t length = strlen(setting->text);

	if (length < COMMIT_DIGITS_MIN || strspn(setting->text, "0123456789abcdef") < length)
		return false;
	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (fnmatch(names[i], setting->key, FNM_CASEFOLD) == 0)
			return true;
	return false;
}

/* Every namespace reads the main file. Any other file may be for one of them. */
static bool is_in_main_file(const struct node *setting)
{
	static char *const names[] = { "compose.yaml", "compose.yml", "docker-compose.yaml",
				       "docker-compose.yml", nullptr };
	const char *slash = strrchr(setting->file, '/');

	return !setting->written && strv_contains(names, slash ? slash + 1 : setting->file);
}

static void add_value(json_t *values, const char *name, const struct node *setting)
{
	if (node_text(setting) && !is_in_main_file(setting) && !is_commit(setting))
		json_object_set_new(values, name, json_utf8(setting->text));
}

/* The salt is constant, because `promote` compares the hashes of two images. */
char *build_args_mark(const struct node *build)
{
	_cleanup_json_ json_t *values = json_object();
	_cleanup_(secret_text_freep) char *text = nullptr;
	_cleanup_free_ char *hash = nullptr;

	if (!node_item(node_get(build, "args"), 0) && !compose_text(build, "target"))
		return xstrdup("");
	NODE_EACH (arg, node_get(build, "args"))
		add_value(values, arg->key, arg);
	add_value(values, "=target", node_get(build, "target"));
	if (!json_object_size(values))
		return xstrdup(BUILD_VALUES_MARK BUILD_VALUES_NONE);
	text = json_sorted(values);
	hash = hash_slowly(text, BUILD_VALUES_MARK);
	return xasprintf(BUILD_VALUES_MARK "%s", hash);
}

bool build_args_match(const struct node *build, const char *sources, const char *image)
{
	const char *colon = sources ? strchr(image, ':') : NULL;
	_cleanup_free_ char *suffix = colon ? build_args_suffix(sources, colon + 1) : NULL;
	_cleanup_free_ char *name =
		suffix && strstr(image, suffix) ? build_args_name(build, image) : NULL;

	return streq(name, image);
}

static bool is_on_this_host(const char *image)
{
	static const char *const engines[] = { "docker", "podman" };

	for (size_t i = 0; i < ARRAY_SIZE(engines); i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_free_ char *id = NULL;

		if (image_find_in(engines[i], image, &id, &failure) == 0 && id)
			return true;
	}
	return false;
}

/* If other arguments gave the same image, the service has kept the old name, and only the builder
 * has the new one. */
bool build_args_changed(const struct node *build, const char *image)
{
	_cleanup_free_ char *name = strchr(image, '_') ? build_args_name(build, image) : NULL;

	return name && !streq(name, image) && !is_on_this_host(name);
}
