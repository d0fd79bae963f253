/* Estimates the round trip to the farthest machine or stream that a connection uses (pure). */
#ifndef PLOYZ_DISTANCE_H
#define PLOYZ_DISTANCE_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/map.h"

/* The time limits in the code are ample up to this round trip. */
#define DISTANCE_MIN_USEC 20000ULL
#define DISTANCE_MAX_USEC 1000000ULL
#define DISTANCE_AGE_USEC (120 * 1000000ULL) /* an older measurement does not count */

struct distance {
	struct map peers;
};
struct distance_sample {
	const char *subject; /* of the request */
	bool challenged;     /* the answer was only a challenge */
	uint64_t sent_usec, answered_usec;
};

/* Ignores a request whose answer may have waited for work. */
void distance_take(struct distance *distance, const struct distance_sample *sample);
/* Returns 0 below DISTANCE_MIN_USEC, and at most DISTANCE_MAX_USEC. */
uint64_t distance_usec(const struct distance *distance, uint64_t now_usec);
void distance_clear(struct distance *distance);

#endif
