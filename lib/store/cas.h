/* Compare-and-set writer: one append that is repeated until its outcome is known. After an append
 * without an answer the writer reads the subject from the leader, identifies its own entry by the
 * nonce, and repeats the same compare-and-set until the deadline. Another writer's entry is never
 * overwritten. All heads, claims, members, facts, manifests and leases are written this way. */
#ifndef PLOYZ_CAS_H
#define PLOYZ_CAS_H

#include "lib/store/stream.h"

/* Time limit for one answer; a healthy store needs milliseconds. */
#define CAS_STORE_USEC (2 * 1000000ull)
#define CAS_REPEAT_USEC 250000ull /* pause between two attempts */
/* Maximum time between the first attempt and the last, regardless of the deadline. */
#define CAS_MAX_USEC (60 * 1000000ull)

enum cas_outcome {
	CAS_DONE,	/* stored at `sequence`, as the subject's last entry */
	CAS_SUPERSEDED, /* stored at `sequence`; another writer has written since */
	CAS_CONFLICT,	/* not stored: another writer appended first */
	CAS_REFUSED,	/* not stored: the store refused the entry */
	CAS_UNKNOWN,	/* no answer in time; the entry may have been stored, or may yet be */
};
/* `failure` is set for CONFLICT, REFUSED and UNKNOWN. The callback may free the writer. */
typedef void (*cas_fn)(enum cas_outcome outcome, uint64_t sequence, const struct failure *failure,
		       void *userdata);
struct cas_options {
	const char *bucket; /* the bucket of `key`; if NULL, `key` is a subject in `stream` */
	const char *stream; /* NULL: PLOYZ_INTENT */
	const char *key;
	const char *text; /* a JSON object whose "nonce" member equals `nonce` */
	const char *nonce;
	uint64_t expected;	/* the subject's last sequence, as read by the writer; 0: none */
	uint64_t deadline_usec; /* boot-time clock; see also cas_extend */
	bool eager; /* best effort: give up with CAS_UNKNOWN at once if the disk is full */
};
struct cas;
/* `fn` is called once, after cas_append() has returned, unless the writer is freed first. `waiting`
 * (may be NULL) is called once when the store does not answer, and again when the store reports an
 * error. */
[[nodiscard]] struct cas *cas_append(struct bus *bus, const struct cas_options *options, cas_fn fn,
				     void (*waiting)(const char *why, void *userdata),
				     void *userdata);
/* Extends the deadline after a renewal of the lease. CAS_MAX_USEC still counts from the first
 * attempt. */
void cas_extend(struct cas *cas, uint64_t deadline_usec);
void cas_free(struct cas *cas);

#endif
