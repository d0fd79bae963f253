/* Hashes the arguments of builds. Every operator may read a manifest, and an argument may be a
 * password, so the hash is slow. */
#include "ployzctl/project/build-args.h"

#include <sodium.h>

/* Changing one of these changes the hashes. */
#define HASH_PASSES 2
#define HASH_MEMORY_BYTES ((size_t)32 << 20)
#define HASH_SALT "ployz build args" /* fixed, because a branch inherits the hashes */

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

static char *hash_slowly(const char *text)
{
	unsigned char hash[crypto_pwhash_BYTES_MIN];

	_Static_assert(sizeof(HASH_SALT) - 1 == crypto_pwhash_SALTBYTES,
		       "the salt has a fixed size");
	crypto_prepare();
	if (crypto_pwhash(hash, sizeof(hash), text, strlen(text), (const unsigned char *)HASH_SALT,
			  HASH_PASSES, HASH_MEMORY_BYTES, crypto_pwhash_ALG_ARGON2ID13) < 0)
		mem_exhausted();
	return hex_text(hash, sizeof(hash));
}

bool build_args_record(const struct project *project)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(pairs_free) struct pairs hashes = { NULL, 0 }; /* description → hash */
	struct pairs *recorded = &project->manifest->build_args;

	NODE_EACH (build, project->compose.builds) {
		_cleanup_(secret_text_freep) char *text = describe(build);

		if (!text || pairs_get(recorded, build->key))
			continue;
		/* The plan repeats the check, and reports any other failure. */
		if (!hashes.count &&
		    features_check(project->ctl, FEATURE_SHIP, "record the builds", &failure) < 0 &&
		    failure.code == FAILURE_REFUSED)
			return false;
		if (!pairs_get(&hashes, text)) {
			_cleanup_free_ char *hash = hash_slowly(text);

			pairs_add(&hashes, text, hash);
		}
		pairs_add(recorded, build->key, pairs_get(&hashes, text));
	}
	return true;
}
