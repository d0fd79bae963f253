/* Invites: how a new machine is admitted. One invite admits one machine. */
#ifndef PLOYZ_MODEL_INVITE_H
#define PLOYZ_MODEL_INVITE_H

#include "lib/model/machine.h"

#define INVITE_LIFETIME "10m"
#define INVITE_MIN_USEC (60 * 1000000ll)
#define INVITE_MAX_USEC (24 * 3600000000ll)

enum invite_state { INVITE_ISSUED, INVITE_USED, INVITE_EXPIRED };
extern const char *const invite_state_names[];

/* ployz.v1.intent.invite.<id> */
struct invite {
	char *id;
	char *issuer; /* the issuing machine; no other accepts the invite */
	int state;
	char *machine;	  /* the machine that used the invite */
	char *public_key; /* of that machine in the mesh */
	char *operator_;
	char *since;
	char *nonce; /* of this write */
};
DEFINE_MODEL(invite);

/* The guest is the new machine until it is admitted. Its private keys are in the token alone. */
struct invite_request {	  /* meshd.invite */
	char *public_key; /* of the guest in the mesh, base64 */
	char *bus_key; /* with which it signs in at the store and signs its request: lib/nkey.h */
	uint64_t lifetime; /* µs */
	char *region;	   /* of the new machine; NULL: the issuer's */
	bool keep_store;   /* one store does not become three when the machine has joined */
	char *operator_;
};
struct invited { /* what the token needs besides the guest's secret */
	char *invite;
	char *public_key; /* of the issuer in the mesh */
	char **endpoints;
	char *fingerprint; /* of the cluster */
};
struct admit_request { /* meshd.admit */
	char *invite;
	char *fingerprint; /* of the cluster that the token names */
	char *machine;	   /* its new id */
	char *name;	   /* requested name */
	char *public_key;  /* its own WireGuard key, base64 */
	char *bus_key;	   /* its own public nkey */
	char *signature;   /* of admit_text, with the guest's ed25519 key */
};
struct admitted {
	struct member *member;
	char *cluster;
	char *store; /* id */
	int64_t generation;
	/* The other machines: with these the new one reaches the store. */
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
