/* Invites, each of which admits one new machine to the cluster. */
#ifndef PLOYZ_MODEL_INVITE_H
#define PLOYZ_MODEL_INVITE_H

#include "lib/base/map.h"
#include "lib/model/cluster/machine.h"
#include "lib/model/cluster/operator.h"

#define INVITE_LIFETIME "10m"
#define INVITE_MIN_USEC (60 * 1000000ll)
#define INVITE_MAX_USEC (24 * 3600000000ll)

enum invite_state { INVITE_ISSUED, INVITE_USED, INVITE_EXPIRED };

/* ployz.v1.intent.invite.<id> */
struct invite {
	char *id;
	char *issuer; /* the issuing machine; no other machine accepts the invite */
	int state;
	char *machine;	  /* the machine that used the invite */
	char *public_key; /* WireGuard public key of `machine` */
	char *operator_;
	char *operator_key; /* with which it was requested; NULL: not recorded */
	char *expires;	    /* RFC 3339; NULL: not recorded */
	char *revoked_by;   /* the operator who has made it expire, or NULL */
	char *since;
	char *nonce; /* identifies this write */
};
DEFINE_MODEL(invite);
struct invite_ref { /* meshd.invite.rm */
	char *id;
	char *operator_;
};
DEFINE_MODEL(invite_ref);
/* Returns the record of the invite's operator (borrowed) if that key can no longer add a machine,
 * or else NULL. `operators` maps names to records. */
const struct operator_record *invite_revocation(const struct invite *invite,
						const struct map *operators);

/* Until it is admitted, a new machine is called the guest. The guest's private keys are stored only
 * in the token. */
struct invite_request {	  /* meshd.invite */
	char *public_key; /* WireGuard public key of the guest, base64 */
	/* Public nkey with which the guest authenticates to the store and signs its request. */
	char *bus_key;
	uint64_t lifetime; /* µs */
	char *region;	   /* region of the new machine; NULL: the issuer's region */
	char *zone;	   /* NULL: none */
	bool keep_store;   /* do not grow the quorum from one seat to three after the join */
	bool no_operator;  /* do not give the new machine an operator */
	char *operator_;
};
struct invited { /* the contents of the token, except for the guest's secret */
	char *invite;
	char *public_key; /* WireGuard public key of the issuer */
	char **endpoints;
	char *fingerprint; /* fingerprint of the cluster */
};
struct admit_request { /* meshd.admit */
	char *invite;
	char *fingerprint; /* cluster fingerprint from the token */
	char *machine;	   /* id of the new machine */
	char *name;	   /* requested name */
	char *public_key;  /* WireGuard public key of the new machine, base64 */
	char *bus_key;	   /* public nkey of the new machine */
	char *signature;   /* signature of admit_text() by the guest's ed25519 key */
	char *version;
};
struct admitted {
	struct member *member;
	char *cluster;
	char *store; /* id */
	int64_t generation;
	/* The records of the other machines; the new machine needs them to reach the store. */
	struct member *members;
	size_t n_members;
	struct machine_facts *facts;
	size_t n_facts;
	char *proof;
};
DEFINE_MODEL(invite_request);
DEFINE_MODEL(invited);
DEFINE_MODEL(admit_request);
DEFINE_MODEL(admitted);

/* The text that the guest signs; owned by the caller. */
char *admit_text(const struct admit_request *request);
/* Whether the owner of this nkey has signed the request. */
bool admit_is_signed(const struct admit_request *request, const char *bus_key);

#endif
