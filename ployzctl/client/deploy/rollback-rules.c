/* Decides which values of a revision a rollback must not give back to a branch (pure decision). */
#include "ployzctl/client/deploy/rollback-rules.h"

#include "lib/model/namespace/branch-env.h"

static bool is_before(const struct secret_version *version, const char *time)
{
	return strcmp(version->since ?: "", time) < 0;
}

/* A version from before the branch was created is a copy of the source's. */
static int64_t choose_version(const struct secret *secret, int64_t number, const char *branched_at)
{
	const struct secret_version *pinned = secret_version(secret, number),
				    *last = secret_version(secret, 0);

	return pinned && is_before(pinned, branched_at) && !is_before(last, branched_at)
		       ? last->version
		       : number;
}

void rollback_replace_copies(struct manifest *manifest, const struct secrets *stored,
			     const char *branched_at)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		for (struct setting *at = NULL;
		     (at = service_secret(&manifest->services[i], at));) {
			const struct secret *secret =
				secrets_find(stored, manifest->ns, at->secret);

			if (secret && !secret_is_generated(at->secret))
				at->version = choose_version(secret, at->version, branched_at);
		}
}

/* An older version has put a variable of `--env` only where it stands alone. */
const char *rollback_unsafe_variable(const struct values *values)
{
	const struct manifest *manifest = values->manifest;

	if (values->uses || !values->committed ||
	    !branch_env_loses_secrets(values->committed, manifest))
		return NULL;
	for (size_t i = 0; i < manifest->branch_env.count; i++) {
		const char *key = manifest->branch_env.items[i].key;

		if (strv_contains(manifest->variables, branch_env_name(key)))
			return key;
	}
	return NULL;
}
