/* Members, regions and subnets: intent. What a machine reports about itself: facts. */
#ifndef PLOYZ_MODEL_MACHINE_H
#define PLOYZ_MODEL_MACHINE_H

#include "lib/codec.h"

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

/* ployz.v1.intent.member.<id>: the admission of a machine. A member consists of this record and the
 * machine's own facts. */
struct member {
	char *id;
	char *name;
	char *public_key; /* WireGuard's, base64; NULL while there is no mesh */
	char *overlay;	  /* IPv6 address in the mesh, or NULL */
	char *bus_key;	  /* with which its local bus signs in at the store: lib/nkey.h; or NULL */
	char *subnet;	  /* containers' IPv4 network: 10.101.N.0/24 */
	char *region;
	char *zone;
	struct pairs labels;
	int life_cycle;
	bool seat;	 /* it has a store seat */
	char *since;	 /* RFC 3339 */
	char *nonce;	 /* of this write */
	char *operator_; /* who made this entry; NULL: the machine itself */
	char *why;
};
DEFINE_MODEL(member);

/* ployz.v1.facts.<machine>: what a machine reports about itself. */
struct machine_facts {
	char *machine;
	char **endpoints; /* address:port where WireGuard is reached */
	char *version;
	char *arch;	    /* as the engine names it: x86_64 */
	int64_t cpus;	    /* total */
	uint64_t memory;    /* total, bytes */
	char *agentd_key;   /* public keys that secrets are sealed to: this machine's agentd … */
	char *operator_key; /* … and the operators who work on it */
	int64_t generation; /* highest store generation that the machine has seen */
	char *since;	    /* RFC 3339 */
	char *nonce;	    /* of this write */
};
DEFINE_MODEL(machine_facts);

/* ployz.v1.intent.region.<name> */
struct region {
	char *name;
	int role;
	char *since;
	char *who;
	char *nonce;  /* of this write */
	bool removed; /* entries are never deleted */
};
DEFINE_MODEL(region);

/* ployz.v1.intent.subnet.<a-b-c>, ployz.v1.intent.name.<name> */
struct machine_claim {
	char *machine;
	char *since;
	char *nonce; /* of this write */
};
DEFINE_MODEL(machine_claim);

/* Requests to meshd; `machine` is an id or a name. */
struct machine_set { /* meshd.machine.set: what is NULL or absent stays */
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
	bool force; /* removed: also with instances and volumes */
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

/* Whether agentd, routed and dnsd of a member take part in deploys, because they may have
 * containers or traffic. True in every state but joining and removed: the gateway of a standby
 * machine serves, too. */
static inline bool member_takes_part(const struct member *member)
{
	return member->life_cycle != MACHINE_JOINING && member->life_cycle != MACHINE_REMOVED;
}

#define MESH_KEY_LENGTH 44 /* characters of a key in the mesh: 32 bytes as base64 */
/* The overlay address that belongs to a public key: `fd` and the key's first 15 bytes; owned by the
 * caller. NULL: the key is invalid. */
char *overlay_of_key(const char *public_key);

/* What people call it; borrowed. */
static inline const char *member_name(const struct member *member)
{
	return member->name ? member->name : member->id;
}

/* Where a machine's containers are. */
struct subnet {
	uint32_t network, mask; /* host order; mask 0: not known */
};

/* From a network such as 10.101.7.0/24. 0 or -EBADMSG. */
int subnet_parse(const char *text, struct subnet *ret);
/* Whether a container of the machine can have this address (host order). It is not that of the
 * machine itself, which is the first one. */
bool subnet_has_container(const struct subnet *subnet, uint32_t address);
/* The same for what a machine reports about itself; `member` may be NULL. */
bool member_has_container(const struct member *member, const char *address);

/* Where the containers' /24 may come from: 10.<base>.<third>.0/24, third -1: any. */
struct subnet_pool {
	int base;
	int third;
};
/* `10.101.0.0/16` or `10.101.7.0/24`. 0 or -EINVAL. */
int subnet_pool_parse(const char *text, struct subnet_pool *ret);

#endif
