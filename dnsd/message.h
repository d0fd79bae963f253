/* Declarations for the wire format of DNS messages (part of dnsd.h). */
#ifndef PLOYZ_DNSD_MESSAGE_H
#define PLOYZ_DNSD_MESSAGE_H

#include <libknot/libknot.h>
#include <libknot/rrtype/opt.h>
/* libknot defines attributes with the same names. */
#undef _cleanup_
#undef _noreturn_
#undef _unused_

#include "lib/ployz.h"

DEFINE_CLEANUP(knot_pkt_t, knot_pkt_free);

#define DNSD_PORT 53
#define DNSD_UDP_MIN 512  /* bytes; limit without EDNS (RFC 1035) */
#define DNSD_UDP_MAX 1232 /* bytes; avoids fragmentation on any path */
#define DNSD_PACKET 4096  /* bytes; largest UDP answer from an upstream */

/* --- message.c */

struct record {
	size_t ttl_at; /* offset of the TTL field */
	size_t data, end;
	uint32_t ttl;
	uint16_t type;
};
/* Returns the size of the question section, or 0 if it is not exactly one complete question. */
size_t message_question(const uint8_t *wire, size_t size);
/* Whether both packets have the same question. Names are compared case-insensitively. */
bool message_same_question(const uint8_t *a, size_t a_size, const uint8_t *b, size_t b_size);
/* Parses the record at offset `at`. Returns false if it is malformed or incomplete. */
bool message_record(const uint8_t *wire, size_t size, size_t at, struct record *ret);
/* Returns the number of records that the header declares. */
size_t message_records(const uint8_t *wire);
/* Finds the OPT record. Returns false if there is none, or if a malformed record precedes it. */
bool message_edns(const uint8_t *wire, size_t size, struct record *ret);
/* Appends an OPT record of KNOT_EDNS_MIN_SIZE bytes and returns the new size. `extended` holds the
 * upper bits of the rcode. */
size_t message_put_edns(uint8_t *wire, size_t size, uint8_t extended, bool dnssec);
/* Writes the header of an answer to `query`, with rcode and section counts set to zero. */
void message_answer_header(const uint8_t *query, uint8_t *out);

#endif
