/* Challenges are random strings that an operator's signature must cover, to prevent replay attacks
 * (pure).
 *
 * Each daemon process has its own challenges and rotates them by its boot-time clock, because wall
 * clocks may differ. */
#ifndef PLOYZ_CHALLENGE_H
#define PLOYZ_CHALLENGE_H

#include "lib/base/map.h"

#define CHALLENGE_TERM_USEC (60 * 1000000ull) /* challenge rotation interval */
/* Number of requests after which a challenge is replaced; this bounds the memory used to detect
 * replays. */
#define CHALLENGE_REQUESTS_MAX 4096

struct challenge {
	char *text; /* NULL: none yet */
	uint64_t since;
	struct map served; /* reply subjects of the requests accepted with this challenge */
};
struct challenges {
	struct challenge current, previous;
};

/* The challenge for the next request; borrowed until the next call. */
const char *challenge_current(struct challenges *challenges, uint64_t now_usec);
/* Whether `text` is the current challenge or a previous one that is still valid. */
bool challenge_known(struct challenges *challenges, const char *text, uint64_t now_usec);
/* Accepts a request whose signature is valid. Returns false if the challenge is outdated, or a
 * request with this reply subject was accepted before. */
[[nodiscard]] bool challenge_accept(struct challenges *challenges, const char *text,
				    const char *reply, uint64_t now_usec);
void challenge_clear(struct challenges *challenges);

#endif
