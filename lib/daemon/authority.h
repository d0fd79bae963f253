/* Repeats the guard's check for work that outlasts its request, such as a shell. */
#ifndef PLOYZ_AUTHORITY_H
#define PLOYZ_AUTHORITY_H

#include "lib/daemon/daemon.h"

struct authority;
/* `failure` is borrowed. The callback may free this authority, but no other. */
typedef void (*authority_fn)(const struct failure *failure, void *userdata);
/* Calls `fn` a few seconds after the operator has lost the right to send the call's request.
 * A store that does not answer ends nothing. Returns NULL if the request is not signed. */
struct authority *authority_new(const struct daemon *daemon, struct bus_call *call, authority_fn fn,
				void *userdata);
/* Accepts NULL. */
void authority_free(struct authority *authority);

#endif
