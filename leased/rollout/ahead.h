/* Requests that a rollout sends before the phase that needs their answers, to save round trips.
 *
 * That phase asks as it always does, and gets the early answer if its request is the same in every
 * byte. An early request must change nothing, and must not depend on a step that is still to come.
 * While rollout->ahead is NULL, nothing is sent early. */
#ifndef PLOYZ_LEASED_AHEAD_H
#define PLOYZ_LEASED_AHEAD_H

#include "leased/rollout/state.h"

struct ahead_use {
	enum phase phase;  /* the only one that may take the answer */
	uint64_t age_usec; /* for how long after its arrival */
};
struct ahead_request {
	enum subject_id subject;
	const char *machine;
	const void *request;
	uint64_t timeout_usec;
};

/* ahead.c uses rpc.c and store.c, so they call it through these pointers. */
struct ahead {
	struct map requests; /* private to ahead.c */
	/* Each returns whether an early request will complete this one. */
	bool (*serve_rpc)(struct rpc *rpc, const void *request);
	bool (*serve_read)(struct store_read *read, const char *stream, const char *subject);
	/* Returns whether the rpc or read was served early, and then cancels that request. */
	bool (*cancel)(struct rollout *r, const void *taker);
};

struct ahead *ahead_new(void);
void ahead_free(struct ahead *ahead);

void ahead_ask(struct rollout *r, struct ahead_use use, const struct ahead_request *request);
/* The arguments are those of read_begin(). */
void ahead_read(struct rollout *r, struct ahead_use use, const char *stream, const char *subject);
/* Returns for how long the early request with this subject has been unanswered, or 0. */
uint64_t ahead_waited_usec(const struct rollout *r, enum subject_id subject);
/* Forgets the requests for a phase that it has not taken yet. */
void ahead_drop(struct rollout *r, enum phase phase);

/* Passes the answers on, and forgets those that can no longer be used. */
void ahead_poll(struct rollout *r);

#endif
