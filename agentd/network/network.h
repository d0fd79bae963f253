/* The containers' network: the bridge, the packet filter (filter.h), the test of other packet
 * filters (trial.h), and the announcement of new addresses (announce.h). It may use engine/, facts/
 * and lib/.
 *
 * filter-model.c also reads the services in agentd->controls, for their published ports. */
#ifndef PLOYZ_AGENTD_NETWORK_H
#define PLOYZ_AGENTD_NETWORK_H

#include "agentd/engine/engine.h"
#include "agentd/facts/facts.h"
#include "agentd/network/announce.h"
#include "agentd/network/filter.h"
#include "agentd/network/trial.h"
#include "lib/ployz.h"

/* Interval between checks of a network that cannot be replaced. */
#define NETWORK_RETRY_USEC (30 * 1000000ull)
/* MTU in bytes until the mesh device exists: the value that meshd sets when the underlying link is
 * Ethernet. */
#define MESH_MTU_DEFAULT 1420

struct agentd;

/* --- network-plan.c (pure): the required settings of the engine's network */
#define NETWORK_LABEL "ployz.machine"
struct network_plan {
	const char *name, *bridge;
	const char *subnet, *address; /* the bridge's address */
	const char *machine;
	const char *mesh;   /* name of the mesh device; NULL: there is no mesh */
	int mtu;	    /* MTU of the mesh device, in bytes */
	const char *engine; /* the engine's version */
	bool podman;
};
/* Returns the body of the request that creates the network. */
json_t *network_body(const struct network_plan *plan);
enum network_verdict {
	NETWORK_GOOD,
	NETWORK_LARGE, /* only its MTU is too large, of which the kernel informs containers */
	/* It is from before Docker 28, so only the rules of filter-forward.c admit the mesh. */
	NETWORK_OLD,
	NETWORK_USABLE, /* containers can start, but connections to other machines may fail */
	NETWORK_WRONG,
};
/* Compares the plan with an inspection of the network. *ret_difference describes the differences
 * and is owned by the caller; NULL: there are none. */
enum network_verdict network_compare(const struct network_plan *plan, const json_t *seen,
				     char **ret_difference);

/* --- network.c: the containers' bridge */
struct network {
	struct agentd *agentd;
	bool ready;
	char *subnet;  /* from the member record; NULL: none yet */
	char *address; /* the bridge's address */
	char *overlay; /* this machine's overlay address, or NULL */
	unsigned last; /* last byte of the most recently assigned address */
	char *error;   /* why the network is not ready */
	char *step;    /* the next step with which `error` ends, or NULL */
	bool checked;  /* `error` is the result of a check, not the initial text */
	bool started;  /* network_start was called */
	int mtu;       /* MTU of the mesh device, in bytes */
	/* Maps an address to the struct agent_run (borrowed) of the pre_deploy or one-off
	 * command that uses it. */
	struct map commands;
	struct pairs macs; /* address → the MAC address that the engine has chosen for it */
	void (*on_ready)(struct agentd *agentd);
	struct engine_request *request;
	enum network_verdict verdict; /* result of the last comparison with the plan */
	char *differs;		      /* the differences found, or NULL */
	struct failure difference;    /* set if the network differs but containers can start */
	struct timer *retry;	      /* repeats the check while the network differs */
};
/* `on_ready` is called after each check that finds the network usable. */
void network_new(struct agentd *agentd, void (*on_ready)(struct agentd *agentd));
void network_free(struct network *network);
/* Takes the subnet and the overlay address from this machine's member record. */
void network_set_member(struct network *network, const struct member *member);
/* Allows network_ensure to create the network. No container starts before this call. */
void network_start(struct network *network);
typedef void (*network_address_fn)(const char *ns, const char *service, const char *address,
				   void *userdata);
/* Calls `fn` for each instance and pre_deploy command whose container may exist; `address` may be
 * NULL. */
void network_each_address(const struct network *network, network_address_fn fn, void *userdata);
/* Checks the engine's network, and creates or replaces it if necessary. */
void network_ensure(struct network *network);
/* Whether the inspection `seen` agrees with what the last network_ensure found. */
bool network_is_unchanged(const struct network *network, const json_t *seen);
/* Returns an address for a new container, or NULL if all are in use. The caller frees it. */
char *network_assign_address(struct network *network);
extern const char network_full[]; /* error message when no address is free */
/* Returns the `.1` address of a /24 (pure), owned by the caller; NULL: `subnet` is not a /24. */
char *network_bridge_address(const char *subnet);

#endif
