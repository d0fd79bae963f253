/* Carries many TCP connections over one stream, each with its own flow control, half-close and
 * reset. ssh's own forwarding turns a reset into an orderly end, and a server may forbid it. */
#ifndef PLOYZ_PLOYZCTL_MULTIPLEX_H
#define PLOYZ_PLOYZCTL_MULTIPLEX_H

#include <poll.h>

#include "lib/base/address.h"
#include "lib/base/str.h"

/* A target is this word, or the address and the token of a ticket with a space between them. */
#define MULTIPLEX_BUS "bus"
#define MULTIPLEX_TARGET_MAX 256

struct multiplex;
/* Finds the address of a target, and adds the bytes that are sent first to `greeting`. Returns 0 or
 * a negative errno. */
typedef int (*multiplex_resolve_fn)(const char *target, struct address *ret,
				    struct strbuf *greeting, void *userdata);
/* The descriptors are borrowed, and become non-blocking. `resolve` is NULL at the end that opens
 * the connections. */
struct multiplex *multiplex_new(int input, int output, multiplex_resolve_fn resolve,
				void *userdata);
/* Has the other end connect to the target, and joins that connection to the socket `fd`, which it
 * takes over. */
void multiplex_open(struct multiplex *multiplex, int fd, const char *target);
/* Waits for an event of a connection or of `others`, and moves the bytes that are ready. Returns 0,
 * -EPIPE at the end of the stream, or another negative errno. */
int multiplex_step(struct multiplex *multiplex, struct pollfd *others, size_t n_others);
/* Resets the connections that are still open. */
void multiplex_free(struct multiplex *multiplex);
DEFINE_CLEANUP(struct multiplex, multiplex_free);

#endif
