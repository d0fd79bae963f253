/* The outside hosts that the containers of an internal namespace have looked up. */
#ifndef PLOYZ_MODEL_LOOKUPS_H
#define PLOYZ_MODEL_LOOKUPS_H

#include "lib/codec/codec.h"

struct lookups_request { /* dnsd.lookups */
	char *ns;
	int64_t within_ms; /* selects the lookups of this time before the request */
};
DEFINE_MODEL(lookups_request);
struct lookups {
	char **hosts;
};
DEFINE_MODEL(lookups);

#endif
