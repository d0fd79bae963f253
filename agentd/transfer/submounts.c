/* Refuses a source of a takeover or an adoption whose copy would lack a file system that is mounted
 * below it (pure decision). */
#include "agentd/transfer/transfer.h"

#include "lib/model/namespace/takeover.h"
#include "lib/model/rules/mounts.h"

/* Whether the container gets `path` from another mount than that at `outer`. */
static bool is_covered(const struct original *original, const char *outer, const char *path)
{
	for (size_t i = 0; i < original->mounts.count; i++) {
		const char *target = original->mounts.items[i].key;

		if (!mount_path_is_within(outer, target) && mount_path_is_within(path, target))
			return true;
	}
	return false;
}

/* Returns the next step, or NULL if no container would miss the files at `below`. */
static char *step_for(const struct source *source, const char *directory, const char *below)
{
	const struct takeover *project = source->stopping;
	bool is_used = false;

	for (size_t i = 0; project && i < project->n_containers; i++) {
		const struct original *original = &project->containers[i];

		for (size_t j = 0; j < original->mounts.count; j++) {
			const struct pair *mount = &original->mounts.items[j];
			_cleanup_free_ char *path = xasprintf("%s/%s", mount->key, below);

			if (!streq(mount->value, source->name))
				continue;
			if (!is_covered(original, mount->key, path))
				return xasprintf(
					"add \"%s/%s:%s%s\" to the volumes of service %s, here and "
					"on "
					"that machine, run `docker compose up -d` there, "
					"and " NEXT_REPEAT,
					directory, below, path,
					strv_contains(original->read_only, mount->key) ? ":ro" : "",
					original->service);
			is_used = true;
		}
	}
	return is_used ? nullptr
		       : xstrdup("unmount it, put its files into that directory, and " NEXT_REPEAT);
}

int submounts_check(const struct source *source, const char *directory, char *const *mounts,
		    struct failure *why)
{
	for (char *const *below = mounts; below && *below; below++) {
		_cleanup_free_ char *step = step_for(source, directory, *below);

		if (step)
			return failure_set(why, FAILURE_REFUSED, step,
					   "the copy would lack what is mounted at %s/%s",
					   directory, *below);
	}
	return 0;
}
