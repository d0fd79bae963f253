/* The features that this version supports. */
#ifndef PLOYZ_FEATURE_H
#define PLOYZ_FEATURE_H

enum feature {
	FEATURE_NONE,
#define FEATURE(id, name) FEATURE_##id,
#include "lib/base/features.def"
#undef FEATURE
	FEATURE_END,
};

/* The names of all features, NULL-terminated. */
extern char *const features_supported[];

/* Returns the static name of a feature other than FEATURE_NONE. */
const char *feature_name(enum feature feature);
/* Returns the names in `wanted` that `present` lacks, or NULL. The caller owns the list. */
char **features_missing(char *const *wanted, char *const *present);

#endif
