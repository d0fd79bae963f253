/* The state of a rollout's requests to daemons and to the store. */
#ifndef PLOYZ_LEASED_REQUESTS_H
#define PLOYZ_LEASED_REQUESTS_H

#include "lib/base/failure.h"
#include "lib/bus/subjects.h"

struct rollout;

/* --- one request to another daemon */

enum rpc_state { RPC_IDLE, RPC_WAITING, RPC_ANSWERED, RPC_FAILED };
struct rpc {
	struct rollout *rollout;
	enum rpc_state state;
	enum subject_id subject;
	char *machine;
	struct failure failure; /* set in RPC_FAILED */
	void *answer;		/* set in RPC_ANSWERED; its type is the subject's reply schema */
	uint64_t sent_usec;	/* when the last request was sent (boot-time clock) */
	/* When the last answer arrived (boot-time clock); until the first answer, when the first
	 * request was sent. */
	uint64_t answered_usec;
	void *handle; /* private to the ops that send the request */
};
enum rpc_verdict { VERDICT_PENDING, VERDICT_ANSWER, VERDICT_ERROR };

/* --- one read from the leader, and one compare-and-set write */

struct store_entry {
	char *subject;
	uint64_t sequence;
	uint64_t time_usec; /* by the store's clock; 0: not known */
	char *text;
	size_t size;
};
struct store_read {
	struct rollout *rollout;
	enum rpc_state state;
	struct failure failure;
	struct store_entry *entries; /* empty if the subject has no entries */
	size_t n_entries;
	void *handle;
};
enum write_state {
	WRITE_IDLE,
	WRITE_WAITING,
	WRITE_DONE,
	WRITE_SUPERSEDED, /* stored, but another writer has appended since */
	WRITE_CONFLICT,	  /* not stored: another writer appended first */
	WRITE_REFUSED,	  /* not stored: the store refused it */
	WRITE_UNKNOWN,	  /* may have been stored, or may be stored later */
};
struct store_write {
	struct rollout *rollout;
	enum write_state state;
	uint64_t sequence;
	struct failure failure;
	void *handle;
};
struct store_append {
	const char *stream;
	const char *subject;
	const char *text;
	const char *nonce;
	uint64_t expected;
	bool eager; /* fail at once if the store's disk is full */
};

#endif
