/* Declares how leased gets a stored secret sealed to every member. */
#ifndef PLOYZ_LEASED_SHARING_H
#define PLOYZ_LEASED_SHARING_H

#include "leased/leased.h"

/* --- sharing.c: collects the sealed keys from the machines that can decrypt the secret */

struct sharing;
/* `next` is the secret with the new recipients, or NULL if none was added; the callback owns it.
 * `unsealed` is set if no machine has opened a wanted version. Called once, from the loop, and may
 * free the sharing. */
typedef void (*sharing_fn)(struct secret *next, const struct failure *unsealed, void *userdata);
/* `wanted` is the version that must be sealed. If it is 0, all versions must be sealed, except
 * those that no member can decrypt. `secret` is copied. */
struct sharing *sharing_start(const struct leased *leased, const struct secret *secret,
			      int64_t wanted, sharing_fn fn, void *userdata);
void sharing_free(struct sharing *sharing);

/* --- sealing.c */

/* Serves secret.seal and secret.extend; `userdata` is the struct leased. */
void sealing_share(struct bus_call *call, void *request, void *userdata);

#endif
