/* Decides where the data of a mount comes from: the operator's files, a volume of the cluster, or a
 * container that Compose has run (pure decision). */
#include "ployzctl/client/compose/mounts.h"

#define ANONYMOUS_DIGITS 64

const struct original *sources_find_original(const struct compose *c,
					     const struct takeover *project, const char *service)
{
	const struct original *found = NULL;

	for (size_t i = 0; project && i < project->n_containers && !(found && found->running); i++)
		if (streq(compose_name(c, project->containers[i].service), service))
			found = &project->containers[i];
	return found;
}

const char *sources_of_target(const struct compose *c, const struct takeover *project,
			      const char *service, const char *target)
{
	const struct original *original =
		sources_find_original(c, project, compose_name(c, service));

	for (size_t i = 0; original && target && i < original->mounts.count; i++)
		if (streq(compose_path(c, "/", original->mounts.items[i].key),
			  compose_path(c, "/", target)))
			return original->mounts.items[i].value;
	return NULL;
}

bool sources_is_anonymous(const char *source)
{
	return strspn(source, "0123456789abcdef") == ANONYMOUS_DIGITS;
}

/* A volume that the cluster has wins over what the path holds now, but one that a failed deploy has
 * left does not hide files that can be copied. */
enum bind_kind sources_judge_bind(const struct bind_facts *bind)
{
	const bool is_kept = bind->is_directory && bind->has_volume &&
			     (bind->is_data || !bind->has_files || !bind->is_uncommitted);

	if (bind->is_missing && !is_kept)
		return BIND_MISSING;
	if (bind->is_directory && bind->has_original && !bind->is_build_context &&
	    (bind->is_writable || bind->is_data || !bind->has_files))
		return BIND_TAKEN_OVER;
	if (is_kept)
		return BIND_VOLUME;
	if (bind->is_data)
		return BIND_REFUSED;
	if (bind->has_files)
		return BIND_FILES;
	return bind->is_writable ? BIND_VOLUME : BIND_EMPTY;
}
