/* Leases, which grant the exclusive right to change a namespace. */
#ifndef PLOYZ_MODEL_LEASE_H
#define PLOYZ_MODEL_LEASE_H

#include "lib/codec/codec.h"

enum lease_state { LEASE_FREE, LEASE_HELD };
extern const char *const lease_state_names[];

#define LEASE_RENEW_USEC (10 * 1000000ull)
#define LEASE_TERM_USEC (30 * 1000000ull)

/* The key of the lease for quorum changes; no namespace can have this name. */
#define LEASE_CLUSTER "_cluster"
/* The key of the lease under which certd obtains certificates. */
#define LEASE_TLS "_tls"

/* The value of key <ns> in PLOYZ_LEASES. */
struct lease {
	char *ns;
	int state;
	int64_t epoch;	   /* incremented when the holder changes, but not on renewal or release */
	char *machine;	   /* machine of the holder */
	char *incarnation; /* changes each time the holder's daemon starts */
	char *operator_;
	char *deploy;
	char *verb;
	bool yields; /* the holder accepts leased.yield */
	char *since; /* RFC 3339; for display only */
	char *nonce; /* identifies this write */
};
DEFINE_MODEL(lease);

/* The answer to leased.lease.show, and an item in the answer to leased.lease.list. */
struct lease_view {
	struct lease lease;
	int64_t revision;
	int64_t quiet_ms;   /* time since the revision was last seen to change; -1: unknown */
	int64_t free_in_ms; /* maximum time until the lease can be taken over */
	char *error;	    /* decoding error, or NULL; if set, only `lease.ns` is valid */
};
DEFINE_MODEL(lease_view);
struct lease_list_request {
	char **namespaces; /* the free leases of others are left out; NULL: none are */
};
DEFINE_MODEL(lease_list_request);
struct lease_list {
	struct lease_view *leases;
	size_t n_leases;
};
DEFINE_MODEL(lease_list);
struct lease_ref { /* lease.show, lease.break */
	char *ns;
	char *operator_; /* operator who breaks the lease */
	char *why;
};
DEFINE_MODEL(lease_ref);

/* Whether a process may take a lease with this value (pure). */
enum lease_decision {
	LEASE_TAKE_FREE,    /* not held */
	LEASE_TAKE_OWN,	    /* held by an earlier incarnation of this machine's daemon */
	LEASE_TAKE_EXPIRED, /* not renewed for a full lease term */
	LEASE_REFUSE,
};
/* `lease` is NULL if the key has no value yet. `quiet_usec` is how long the caller has seen the
 * value stay unchanged. */
enum lease_decision lease_decide(const struct lease *lease, const char *machine,
				 const char *incarnation, uint64_t quiet_usec);
/* Sets a failure that names the holder and its operation, and states when the lease will expire if
 * it is not renewed. */
void lease_refusal(const struct lease *lease, uint64_t quiet_usec, uint64_t now_realtime_usec,
		   struct failure *failure);
/* Returns the next step for a command that an open deploy blocks. The caller frees it. */
char *lease_next_step(const char *verb, const char *deploy);

#endif
