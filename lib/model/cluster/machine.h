/* The intent records of members, regions and subnets, and the facts that a machine reports about
 * itself. */
#ifndef PLOYZ_MODEL_MACHINE_H
#define PLOYZ_MODEL_MACHINE_H

#include "lib/codec/codec.h"

enum life_cycle {
	MACHINE_JOINING,
	MACHINE_ACTIVE,
	MACHINE_DRAINING,
	MACHINE_STANDBY,
	MACHINE_REMOVED
};
extern const char *const life_cycle_names[];
enum region_role { REGION_HOME_DATA, REGION_COMPUTE, REGION_DRAINING, REGION_DISABLED };
extern const char *const region_role_names[];

/* ployz.v1.intent.member.<id>: the admission of a machine. This record and the machine's own facts
 * together describe a member. */
struct member {
	char *id;
	char *name;
	char *public_key; /* WireGuard public key, base64; NULL without a mesh */
	char *overlay;	  /* IPv6 address in the mesh, or NULL */
	/* Public nkey with which the local bus authenticates to the store, or NULL. */
	char *bus_key;
	char *subnet; /* containers' IPv4 network: 10.101.N.0/24 */
	char *region;
	char *zone;
	struct pairs labels;
	int life_cycle;
	bool seat;	 /* the machine has a seat in the quorum */
	bool wiped;	 /* it is removed, and an operator has stated that its disk was wiped */
	bool erased;	 /* with `wiped`: it was stated with --wiped, and not with --dismiss */
	char *since;	 /* RFC 3339 */
	char *nonce;	 /* identifies this write */
	char *operator_; /* operator who wrote this entry; NULL: the machine itself */
	char *why;
};
DEFINE_MODEL(member);

/* ployz.v1.facts.<machine>: what a machine reports about itself. */
struct machine_facts {
	char *machine;
	char **endpoints; /* WireGuard endpoints, as address:port */
	char *version;
	char *arch;	  /* in the engine's notation, such as x86_64 */
	int64_t cpus;	  /* total */
	uint64_t memory;  /* total, bytes */
	char *agentd_key; /* public key to which secrets are sealed for this machine's agentd */
	char *certd_key;  /* the same for its certd */
	/* Public key to which secrets are sealed for this machine's operators. */
	char *operator_key;
	char *operator_;    /* the operator that the machine's operator.conf names, or NULL */
	char *signing_key;  /* public key of the signing key in that file */
	bool own_operator;  /* that key was generated on this machine */
	int64_t generation; /* highest store generation that the machine has seen */
	char *shutdown;	    /* when it has last announced a shutdown, or NULL; RFC 3339 */
	bool stopping;	    /* its meshd has not started since */
	char *since;	    /* RFC 3339 */
	char *nonce;	    /* identifies this write */
};
DEFINE_MODEL(machine_facts);

/* ployz.v1.intent.region.<name> */
struct region {
	char *name;
	int role;
	char *since;
	char *who;
	char *nonce;  /* identifies this write */
	bool removed; /* tombstone; entries are never deleted */
};
DEFINE_MODEL(region);

/* ployz.v1.intent.subnet.<a-b-c>, ployz.v1.intent.name.<name> */
struct machine_claim {
	char *machine;
	char *since;
	char *nonce; /* identifies this write */
};
DEFINE_MODEL(machine_claim);

/* Requests to meshd; `machine` is an id or a name. */
struct machine_set { /* meshd.machine.set: NULL fields are left unchanged */
	char *machine;
	char *name;
	char *region;
	char *zone;	     /* `-`: none */
	struct pairs labels; /* an empty value removes the label */
	char *why;
	char *operator_;
};
struct machine_state { /* meshd.machine.state */
	char *machine;
	int life_cycle;
	bool force;	    /* remove the machine even if it has instances or volumes */
	bool wiped, erased; /* for a removal, also a repeated one: as in struct member */
	/* With `asked`, a removal is refused unless the machine has only the volumes in `shown`,
	 * each as from volume_record_key(). */
	bool asked;
	char **shown;
	char *why;
	char *operator_;
};
struct region_set { /* meshd.region.set */
	char *name;
	int role;
	char *operator_;
};
struct region_ref { /* meshd.region.rm */
	char *name;
	char *operator_;
};
DEFINE_MODEL(machine_set);
DEFINE_MODEL(machine_state);
DEFINE_MODEL(region_set);
DEFINE_MODEL(region_ref);

/* Whether the member's agentd, routed and dnsd take part in deploys. This is true unless the member
 * is joining or removed. Standby machines take part because their gateways still serve traffic. */
static inline bool member_takes_part(const struct member *member)
{
	return member->life_cycle != MACHINE_JOINING && member->life_cycle != MACHINE_REMOVED;
}

#define MESH_KEY_LENGTH 44 /* length of a WireGuard key: 32 bytes in base64 */
/* Derives the overlay address from a public key: the byte 0xfd followed by the first 15 bytes of
 * the key. The caller frees the result. Returns NULL if the key is invalid. */
char *overlay_of_key(const char *public_key);

/* Returns the member's name, or its id if it has no name. The result is borrowed. */
static inline const char *member_name(const struct member *member)
{
	return member->name ? member->name : member->id;
}

#define MACHINES_NAMED_MAX 5
/* Returns `machine a`, `machines a, b and c`, or for a long list the first ones and the number of
 * the others. The caller owns the result. */
char *machines_phrase(char *const *machines);

/* The IPv4 network of a machine's containers. */
struct subnet {
	uint32_t network, mask; /* host byte order; a mask of 0 means unknown */
};

/* Parses a network such as 10.101.7.0/24. Returns 0 or -EBADMSG. */
int subnet_parse(const char *text, struct subnet *ret);
/* Whether a container in the subnet can have this address (host byte order). The first address is
 * excluded, because it belongs to the machine. */
bool subnet_has_container(const struct subnet *subnet, uint32_t address);
/* Like subnet_has_container(), for a member's subnet and an address as text. `member` may be
 * NULL. */
bool member_has_container(const struct member *member, const char *address);

/* The pool from which container subnets are allocated: <first>.<base>.<third>.0/24. A `third` of
 * -1 allows any third octet. */
struct subnet_pool {
	int first;
	int base;
	int third;
};
#define SUBNET_FORMS \
	"A.B.0.0/16 or A.B.N.0/24 in 10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16 or 100.64.0.0/10"
/* Parses a private pool in canonical form, such as `10.101.0.0/16` or `10.101.7.0/24`. Returns 0 or
 * -EINVAL. */
int subnet_pool_parse(const char *text, struct subnet_pool *ret);

#endif
