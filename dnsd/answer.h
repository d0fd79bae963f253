/* Declarations for the answers from the zone, and for their cache (part of dnsd.h). */
#ifndef PLOYZ_DNSD_ANSWER_H
#define PLOYZ_DNSD_ANSWER_H

#include "dnsd/zone.h"

#define DNSD_TTL 1 /* seconds; limits how long stale answers are cached */

/* --- answer.c */

enum answer_verdict {
	ANSWER_DROP, /* not a query */
	ANSWER_SEND,
	ANSWER_FORWARD, /* the name is in another zone; nothing was written */
};
struct answer_caller {
	struct caller caller;
	bool allowed; /* may use this resolver */
	bool tcp;
	bool loaded;	   /* the zone has been loaded */
	uint32_t rotation; /* random number that selects which address is listed first */
	uint32_t self;	   /* the resolver's own address, host order, or 0 */
};
/* Answers a query of at most 65535 bytes. Writes the answer into `out` (65535 bytes over TCP,
 * DNSD_UDP_MAX over UDP) and its size into *ret_size. For ANSWER_FORWARD, *ret_size is the size of
 * the largest answer that the client accepts. */
enum answer_verdict answer_make(const struct zone *zone, const struct answer_caller *caller,
				const uint8_t *query, size_t size, uint8_t *out, size_t *ret_size);
/* Like answer_make(), and counts the far addresses, which must stay at the end of the answer. */
enum answer_verdict answer_make_for_memo(const struct zone *zone,
					 const struct answer_caller *caller, const uint8_t *query,
					 size_t size, uint8_t *out, size_t *ret_size,
					 size_t *ret_far);
/* Writes an answer with the query's question, this rcode, the TC bit if `truncated` is set, and no
 * records except OPT. Returns its size, at most ANSWER_REFUSE_MAX. */
#define ANSWER_REFUSE_MAX (KNOT_WIRE_HEADER_SIZE + KNOT_DNAME_MAXLEN + 4 + KNOT_EDNS_MIN_SIZE)
size_t answer_refuse(const uint8_t *query, size_t size, uint8_t rcode, bool truncated,
		     uint8_t *out);

/* --- memo.c */

struct memo *memo_new(void);
void memo_free(struct memo *memo);
/* Invalidates all answers. Call it when the zone or any other input of an answer changes. */
void memo_clear(struct memo *memo);
/* Writes a cached answer as answer_make would. Returns false if there is none. */
bool memo_get(struct memo *memo, const struct answer_caller *caller, const uint8_t *query,
	      size_t size, uint8_t *out, size_t *ret_size);
void memo_put(struct memo *memo, const struct answer_caller *caller, const uint8_t *query,
	      size_t size, const uint8_t *answer, size_t answered, size_t far);

#endif
