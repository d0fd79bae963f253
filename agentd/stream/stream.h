/* Direct connections between the agentds of two machines, for data that is too large for the bus. A
 * request on the bus returns a ticket: an address and a token. The client connects, and sends the
 * token and a newline. What follows depends on the ticket. It may use lib/. */
#ifndef PLOYZ_AGENTD_STREAM_H
#define PLOYZ_AGENTD_STREAM_H

#include "lib/model/namespace/volume.h"
#include "lib/ployz.h"

#define TICKET_USEC (30 * 1000000ull)	       /* lifetime of a token */
#define TICKET_HANDSHAKE_USEC (5 * 1000000ull) /* time for a new connection to send its token */
#define TICKET_HANDSHAKES_MAX 256	       /* connections that have not sent a token yet */
#define DIAL_USEC (10 * 1000000ull)	       /* timeout for connecting */

struct agentd;

/* --- tickets.c: the listener and its tokens */
/* Takes ownership of `fd`, which is non-blocking. Nothing after the token has been read from it. */
typedef void (*ticket_fn)(int fd, void *userdata);
struct tickets;
struct tickets *tickets_new(struct agentd *agentd);
void tickets_free(struct tickets *tickets);
/* Issues a ticket for one connection, which is passed to `fn`. The caller owns the strings in *ret.
 * Returns 0, or a negative errno with `failure`. */
int tickets_issue(struct tickets *tickets, ticket_fn fn, void *userdata, struct ticket *ret,
		  struct failure *failure);
/* Revokes the unused tickets that were issued with `userdata`. */
void tickets_revoke(struct tickets *tickets, const void *userdata);

/* --- dial.c: connects to another machine's listener */
/* Starts to connect. Returns a non-blocking socket that the caller owns, or a negative errno. */
int dial_socket(const struct agentd *agentd, const char *address);
/* Takes ownership of `fd`, on which the token has been sent; a negative value is an errno. */
typedef void (*dial_fn)(int fd, void *userdata);
struct dial;
/* Connects and sends the token. Returns 0 or a negative errno. After 0, `fn` is called once, after
 * this function has returned, and may free the dial. */
int dial_new(struct agentd *agentd, const struct ticket *ticket, dial_fn fn, void *userdata,
	     struct dial **ret);
void dial_free(struct dial *dial);

#endif
