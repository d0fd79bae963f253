/* Names the features of lib/base/features.def, and compares lists of them (pure). */
#include "lib/base/feature.h"

#include <assert.h>

#include "lib/base/str.h"

char *const features_supported[] = {
#define FEATURE(id, name) name,
#include "lib/base/features.def"
#undef FEATURE
	NULL,
};

const char *feature_name(enum feature feature)
{
	assert(feature != FEATURE_NONE);
	return features_supported[feature - 1];
}

char **features_missing(char *const *wanted, char *const *present)
{
	char **missing = NULL;

	for (; wanted && *wanted; wanted++)
		if (!strv_contains(present, *wanted))
			strv_push(&missing, xstrdup(*wanted));
	return missing;
}
