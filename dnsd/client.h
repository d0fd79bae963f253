/* Declarations for the clients of dnsd, and for the limits on what each may use (part of
 * dnsd.h). */
#ifndef PLOYZ_DNSD_CLIENT_H
#define PLOYZ_DNSD_CLIENT_H

#include "dnsd/message.h"
#include "lib/base/address.h"

#define SHARE_RATE 2000			  /* UDP queries per second per client */
#define SHARE_BURST_USEC (1000 * 1000ull) /* burst allowance, in µs of traffic at SHARE_RATE */
#define SHARES_MAX 4096			  /* idle shares are freed above this count */
#define SHARE_LOG_USEC (60 * 1000000ull)  /* minimum log interval per client */

/* Identifies the recipient of an answer. The struct remains valid after the socket is closed. */
struct client {
	uint64_t listener;   /* id of the UDP listener, or 0 */
	uint64_t connection; /* id of the TCP connection, or 0 */
	struct address from;
};

/* The resources that one client is using. Times are CLOCK_BOOTTIME in µs. */
struct share {
	size_t forwards;    /* pending forwarded queries */
	size_t connections; /* open TCP connections */
	uint64_t due;	    /* when the rate limiter's token bucket will be full */
	uint64_t limited;   /* queries that exceeded the rate limit */
	uint64_t logged;    /* time at which the rate limit was last logged */
};

/* --- share.c */

/* Returns the resource accounting entry for `client`, a namespace or an address. An idle share may
 * be freed by a later call. `now` is CLOCK_BOOTTIME in µs. */
struct share *share_get(struct map *shares, const char *client, uint64_t now);
enum share_verdict {
	SHARE_ANSWER,
	SHARE_TRUNCATE, /* rate exceeded; the client may retry over TCP */
	SHARE_DROP,
};
/* Counts a UDP query against the rate limit and returns how to handle it. */
enum share_verdict share_take(struct share *share, uint64_t now);

#endif
