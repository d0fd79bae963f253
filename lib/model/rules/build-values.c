/* Decides whether the image of a branch was built with the values of its source (pure decision). */
#include "lib/model/rules/build-values.h"

#include "lib/base/str.h"
#include "lib/model/namespace/image.h"

/* Returns the part SERVICE…:ID of a built image, or nullptr. */
static const char *built_name(const char *image)
{
	return str_starts(image, IMAGE_BUILT) ? strrchr(image, '/') + 1 : nullptr;
}

static bool has_arguments(const char *name)
{
	return name && (strchr(name, '_') || strstr(name, BUILD_VALUES_MARK));
}

/* Returns nullptr if the name does not record the values. The caller frees the result. */
static char *hash_of(const char *name)
{
	const char *hash = name ? strstr(name, BUILD_VALUES_MARK) : nullptr;

	if (!hash)
		return has_arguments(name) ? nullptr : xstrdup(BUILD_VALUES_NONE);
	hash += strlen(BUILD_VALUES_MARK);
	return xstrndup(hash, strcspn(hash, "_:"));
}

enum build_values build_values_compare(const char *image, const char *running)
{
	const char *theirs = built_name(image), *ours = built_name(running);
	_cleanup_free_ char *their_hash = hash_of(theirs), *our_hash = hash_of(ours);

	/* The tag is the image's id. */
	if (!has_arguments(theirs) || (ours && streq(strchr(theirs, ':'), strchr(ours, ':'))))
		return BUILD_VALUES_FIT;
	if (!their_hash || !our_hash)
		return streq(their_hash, BUILD_VALUES_NONE) ? BUILD_VALUES_FIT
							    : BUILD_VALUES_UNKNOWN;
	return streq(their_hash, our_hash) ? BUILD_VALUES_FIT : BUILD_VALUES_DIFFER;
}
