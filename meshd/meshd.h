/* meshd manages this machine's membership of the cluster: its identity and records, the mesh
 * between the machines, the two nats-servers, the store, and the quorum that runs the store.
 *
 * The folders are its layers, lowest first: wireguard/, state/, nats/, store/, members/, mesh/,
 * leaves/, tracker/, integrity/, quorum/ and join/; units/ has the systemd units. The top stands
 * above them: it has the daemon's state, which all folders share, the start, the bootstrap of the
 * store, and the requests that change the store or a machine. It may use wireguard/, state/, nats/,
 * store/, members/, mesh/, leaves/, tracker/, integrity/, quorum/, join/ and lib/.
 *
 * A few functions block the event loop for a short time: the access to the WireGuard device and the
 * packet filter, and those whose comments give a time limit. */
#ifndef PLOYZ_MESHD_H
#define PLOYZ_MESHD_H

#include <sys/queue.h>

#include "lib/daemon/health.h"
#include "lib/ployz.h"
#include "lib/store/cas.h"
#include "lib/store/streams.h"
#include "meshd/members/members.h"
#include "meshd/mesh/mesh.h"
#include "meshd/nats/logins.h"
#include "meshd/nats/nats.h"
#include "meshd/state/state.h"
#include "meshd/store/store.h"
#include "meshd/wireguard/wireguard.h"

/* Poll interval until the bootstrap is complete. It is short because the store normally answers
 * within a fraction of a second of starting, and every daemon waits for the streams. */
#define STORE_RETRY_USEC 50000ull
#define STORE_RETRY_MAX_USEC 1000000ull
/* A store error is reported only if a second poll after this delay confirms it: the streams are not
 * polled atomically, and a new leader may briefly be behind. */
#define STORE_CONFIRM_USEC 500000ull
/* Delay before raising a per-subject limit that another machine's compaction left too low. A limit
 * that is already too low when meshd starts is raised at once. */
#define LIMIT_REPAIR_USEC 60000000ull
/* A store that does not answer is reported after this time. */
#define STORE_UNREACHABLE_USEC 5000000ull
/* How long meshd delays readiness while a new cluster's store does not answer. The cluster has no
 * operators or local mirrors until the first bootstrap is complete. systemd's start timeout is 90
 * s. */
#define STORE_CREATE_USEC 60000000ull

struct meshd_config {
	struct daemon_config daemon;
	bool mesh;	 /* bring up the mesh device, and exit */
	bool prepare;	 /* write identity, credentials and the servers' configuration, and exit */
	bool join;	 /* join the cluster whose token is on stdin, and exit */
	char *logins;	 /* apply the struct login_list in this file below <run>, and exit */
	char *hardware;	 /* the file with the hardware's identity */
	char *init;	 /* with prepare: name of the cluster to bootstrap, or NULL */
	char *operator_; /* with init: name of the first operator */
	char *name;	 /* machine name if there is no member record yet; NULL: host name */
	char *region;	 /* region to use if there is no member record yet */
	char *zone;	 /* likewise, or NULL */
	char *leaf_listen;  /* the store's address:port for leaf links if there is no mesh */
	char *store_listen; /* loopback address:port for admin connections to the store */
	char *bus_data;	    /* the local bus's JetStream directory */
	char *store_data;   /* the store's JetStream directory */
	char *nats_server;  /* name or path of the nats-server program */
	char *subnet;	    /* A.B.0.0/16 to claim any /24 in it, or a specific A.B.N.0/24 */
	char *wireguard;    /* auto, kernel, userspace; none: this machine has no mesh */
	char *choose;	    /* with init or join: value for `wireguard` if the file has none */
	bool no_device;	    /* with prepare: do not bring up the mesh device */
	char *wireguard_device;
	int64_t wireguard_port;
	int64_t mtu;	      /* upper limit for the MTU of the mesh device; 0: none */
	bool needs_userspace; /* only report whether the device needs a userspace program */
	bool run_userspace;   /* execute the userspace WireGuard program */
};

/* --- prepare.c: --prepare, which runs before the servers start */

/* Returns 0, or a negative errno after logging the reason. */
int meshd_prepare(const struct meshd_config *config);
/* Implements --logins. Returns like meshd_prepare(). */
int prepare_logins(const struct meshd_config *config);
/* Has the supervisor run --logins, or does that work if this process may. An error is logged. */
void prepare_request_logins(const struct meshd_config *config, const struct login_list *list);
/* Whether the supervisor has yet to take that request. */
bool prepare_is_requested(const struct meshd_config *config);
/* Validates the addresses of the servers. Returns like meshd_prepare(). */
int prepare_check_values(const struct meshd_config *config);

/* --- compact.c: store.compact and store.reclaim, which lower limits temporarily */

struct compaction;
void compact_serve(struct bus_call *call, void *request, void *userdata);
void compact_serve_reclaim(struct bus_call *call, void *request, void *userdata);
/* Compacts this machine's mirrors after a compaction on another machine. */
void compact_mirrors(struct meshd *meshd);
void compact_free(struct meshd *meshd);

/* --- manifests.c: store.manifest */

void manifests_serve(struct bus_call *call, void *request, void *userdata);
void manifests_free(struct meshd *meshd);

/* --- accept.c: store.accept */

struct accepting;
void accept_serve(struct bus_call *call, void *request, void *userdata);
void accept_free(struct meshd *meshd);

/* --- withdrawals.c: invite.rm and operator.rotate */

void withdrawals_serve(struct bus_call *call, void *request, void *userdata);
void withdrawals_free(struct meshd *meshd);

/* --- machines.c: machine.set, machine.state, machine.check, region.set, region.rm */

struct machine_change;
void machine_serve(struct bus_call *call, void *request, void *userdata);
void machines_free(struct meshd *meshd);

/* --- meshd.c: the daemon's state */

/* State of an operation that is being retried. */
struct failing {
	uint64_t since;		 /* CLOCK_BOOTTIME of the first failure; 0: not failing */
	struct failure reported; /* the reported failure; empty until it is reported */
};

enum bootstrap_step {
	BOOTSTRAP_POLL,	   /* the store has not been checked yet, or does not answer */
	BOOTSTRAP_WAIT,	   /* waiting for `ployzctl init` */
	BOOTSTRAP_CREATE,  /* creating the streams of the store */
	BOOTSTRAP_MIRRORS, /* updating the local mirrors and repairing limits */
	BOOTSTRAP_RECORDS,
	BOOTSTRAP_DONE,
	BOOTSTRAP_ERROR, /* waiting for an operator's decision */
};

struct mesh {
	struct clone_watch {
		bool listens, observed;
		struct wireguard_key key; /* with which a copy of this machine calls */
		uint64_t received;	  /* bytes */
		uint64_t seen_until;	  /* CLOCK_BOOTTIME; 0: no copy runs */
		struct address endpoint;
	} clone;
	struct meshd *meshd;
	struct wireguard_key private_key;
	char *public_key;
	char *overlay;
	struct device device;
	struct mesh_peers *peers; /* the contents of peers.json */
	char *written;		  /* the text last written to peers.json, or NULL */
	struct map contacts;	  /* machine → struct contact */
	char **endpoints;	  /* this machine's own endpoints */
	char **published;	  /* the same with its secondary addresses, for its facts */
	char *reflexive;	  /* this machine's address as other machines see it, or NULL */
	struct failure error;	  /* the device's current error, if any */

	struct projection *projection;
	struct map members, facts; /* machine → struct member, struct machine_facts */
	struct map closed;	   /* name of a draining or disabled region → this struct */
	struct map operators; /* name → struct operator_record, for verifying quorum signatures */
	struct map claims;    /* `10-101-7` → the machine that has claimed this subnet */
	bool changed;	      /* the records have changed since they were last applied */
	char *overlaps;	      /* result of mesh_overlaps(), for problem reports; may be NULL */
	char *refused;	      /* the last logged list of omitted members, or NULL */

	struct timer *judge;  /* triggers a poll of the store after a change */
	uint64_t judge_after; /* earliest time of the next poll (CLOCK_BOOTTIME) */
	struct timer *check;
	struct mnl_socket *events; /* notifications of address changes */
	sd_event_source *events_source;

	/* State of observe.c. */
	struct echo *echo;
	struct timer *tick, *announce, *reflexive_timer;
	uint64_t ticked; /* CLOCK_BOOTTIME of the last tick; 0: none yet */
	struct bus_scatter *asking;
};

/* State of repair.c. Times are CLOCK_BOOTTIME. */
struct repair {
	uint64_t accused; /* since when a machine contradicts this one's store; 0: none does */
	uint64_t stepped_down;
	unsigned step_downs;
	bool announced[STREAMS_COUNT]; /* STREAMS_REREAD was changed since this store last led */
	struct bus *admin;
	struct batch *batch;   /* the requests to step down, or NULL */
	struct bus_call *call; /* store.repair, or NULL */
	struct polling *polling;
};

struct tracker {
	struct meshd *meshd;
	struct quorum_note *note;
	struct direct *direct;
	struct uplink *uplink; /* NULL if this machine has no mesh */
	/* This machine is the coordinator and has switched its server to `next`. */
	bool switched;
	char *server;	     /* name of the store server as last configured; NULL: none */
	bool loads_unsynced; /* the coordinator's new store loads its data without fsync */
	bool unsynced;	     /* the server is configured not to fsync each entry */
	bool server_runs;    /* the configured server has been seen running */
	uint64_t restarted;  /* when a restart of the server was last requested (boot-time clock) */
	char *rules;	     /* the rules last applied to the packet filter; NULL: none */
	uint64_t adopted;    /* when the current quorum was adopted (boot-time clock) */
	uint64_t changed;    /* the same, or when a migration was announced; 0 at the start */
	bool reattached;     /* a poll has reached the store since the current quorum was adopted */
	uint64_t announced;  /* when the coordinator last confirmed `next` (boot-time clock) */
	uint64_t synced;     /* when notes were last exchanged (boot-time clock) */
	int64_t inherited;   /* the last generation announced before meshd started */
	size_t turn;	     /* round-robin index of the next peer to ask */
	size_t reachable;    /* number of reachable machines at the last tick */
	struct batch *syncing;
	struct timer *tick;
	char *rival;	    /* a machine that uses another store of the same generation, or NULL */
	const char *behind; /* a stream whose replica on this machine is not current, or NULL */
	bool behind_confirmed;
	/* When all local replicas were first found to be behind, or without a leader (boot-time
	 * clock); 0 otherwise. */
	uint64_t isolated_since;
	unsigned isolated_restarts;
	struct failure error; /* error from applying the note, if any */

	struct map objections;	 /* objections.c: machine → struct objection */
	struct check *checks[2]; /* verify.c: by enum verify_depth; NULL: none yet */
	struct repair repair;
	/* The generation in which a stream of a single store has unreadable entries, or 0. */
	int64_t unreadable[STREAMS_COUNT];
	struct scrub *scrub;		 /* NULL: none runs */
	unsigned scrubbed;		 /* `count` of the audits when the last one began */
	struct map saved;		 /* saved.c: `OWNER STREAM` → struct saved */
	LIST_HEAD(, planning) plannings; /* planning requests in progress (planning.c) */
	struct change *change;		 /* the current or last change; NULL: none */
	/* Watch on the lease bucket, created by the first change. */
	struct lease_watch *leases;
	char *incarnation;
	char *grow_for;	 /* the operator for whom a migration starts after the last join, or NULL */
	char *not_grown; /* why the last join did not start a migration, or NULL */
};

struct meshd {
	const struct meshd_config *config;
	struct daemon *daemon;
	sd_event *loop;
	struct bus *bus;
	const char *machine; /* this machine's id; borrowed from the configuration */
	char *name;
	char *arch;
	struct public_keys keys;
	int64_t cpus;
	uint64_t memory; /* bytes */
	bool has_store;	 /* a store runs on this machine */

	/* State of bootstrap.c. */
	struct marker *marker;	      /* the contents of store.json; NULL: none */
	struct init_request *init;    /* the request from `init`; NULL: none */
	struct poll *poll;	      /* the last poll; NULL: none yet */
	struct marker *known;	      /* the marker combined with the mirror state from `poll` */
	struct store_verdict verdict; /* the verdict on the last poll */
	bool verdict_outdated;	      /* a later probe has found another state */
	struct failure error;	      /* the store's confirmed error, if any */
	enum store_state suspected;   /* the error that the previous poll found */
	uint64_t since;		      /* CLOCK_REALTIME of the last change of verdict.state */
	enum bootstrap_step step;
	struct polling *polling;
	struct operations *operations;
	struct timer *timer;	    /* triggers the next poll */
	uint64_t retry_usec;	    /* the next retry delay during the bootstrap */
	struct failing unreachable; /* the store does not answer */
	struct failing failing;	    /* a bootstrap step is being retried */
	bool creating;		    /* this process has read an `init` request */
	bool settled;		    /* the start-up wait is over; meshd may report readiness */
	bool marker_failed;	    /* a failure to write the marker has been logged */
	uint64_t lowered_since;	    /* CLOCK_BOOTTIME when a limit was first found too low, or 0 */
	bool started;		    /* the bootstrap has completed at least once */

	LIST_HEAD(, manifest_read) manifest_reads;
	struct lease_copy lease_copy;
	struct lost lost;
	struct audits audits;
	struct attach attach;
	char *damaged_leader; /* the first store that was found damaged in this error, or NULL */
	bool stores_agree;    /* more than one store has contradicted this machine */
	struct rebuilding *rebuilding; /* the rebuild in progress; NULL: none */
	bool bus_too_old;	       /* the local bus cannot read the snapshots of the store */
	struct stall stalls[STREAMS_COUNT]; /* progress of each local mirror */

	/* State of records.c. */
	const struct records_ops *records_ops; /* set by records_run() */
	enum record_step record_step;
	bool stopping;		     /* the machine shuts down */
	bool facts_changed;	     /* the facts changed after they were last read */
	struct bus_request *request; /* the current step's read request */
	struct cas *cas;	     /* the current step's write */
	struct facts_note *note;     /* the contents of facts.json */
	char *nonce;		     /* nonce of the pending write */
	/* If set, the reason why this machine must not write records: it was removed, or another
	 * machine writes with its id. */
	struct failure excluded;
	struct member *member;	  /* this machine's record in the log, or NULL */
	uint64_t member_sequence; /* sequence of that record; 0: none */
	struct member *member_wanted;
	struct machine_facts *facts_wanted;
	char *wanted_why;
	struct subnet_pool pool;
	int subnet; /* third octet of this machine's subnet, or -1 */
	unsigned subnet_attempt, name_attempt;
	char *name_tried;
	struct claim *claim;		  /* the current step's claim on a name or subnet */
	struct bus_request *facts_check;  /* checks that the last facts entry is this machine's */
	uint64_t facts_sequence;	  /* sequence of this machine's last known entry */
	struct bus_request *member_check; /* checks the member record for changes by operators */

	/* State of watch.c and servers.c. */
	bool alarmed[STREAMS_COUNT]; /* the condition has been reported */
	struct check_clock clock;
	bool mirrors_unanswered; /* the condition has been reported */
	/* The store (zeroed if not on this machine) and the local bus. */
	struct watched_server servers[2];
	uint64_t servers_polled;  /* CLOCK_BOOTTIME of the last poll */
	uint64_t reloading_until; /* CLOCK_BOOTTIME until which a server may be reloading */

	/* State of usage.c, compact.c and accept.c. */
	struct usage *usage;
	struct compaction *compaction;
	int64_t mirror_excess[STREAMS_COUNT]; /* extra entries that each mirror cannot drop */
	struct accepting *accepting;

	struct mesh *mesh;		 /* NULL if this machine has no mesh */
	struct tracker *tracker;	 /* tracks which machines run the store */
	struct revoked *revoked;	 /* machines that operators have removed */
	struct store_users *store_users; /* NULL: this machine has no store */

	/* State of operators.c. */
	struct operator_record *first_operator; /* NULL if none was created on this machine */
	LIST_HEAD(, operator_change) operator_changes;
	struct logins *logins;
	LIST_HEAD(, withdrawal) withdrawals;

	/* State of machines.c and invites.c. */
	LIST_HEAD(, machine_change) machine_changes;

	struct inviting *inviting; /* open invites */
	/* The guests that may connect; NULL until the packet filter restricts them. */
	const struct guests *guests;
	/* State of claim.c. */
	struct map claims_seen; /* name → struct claim_seen, for claims without a record */
};

struct meshd *meshd_new(struct daemon *daemon, const struct meshd_config *config);
void meshd_free(struct meshd *meshd);
DEFINE_CLEANUP(struct meshd, meshd_free);

/* --- bootstrap.c: polls the store and acts on the verdict */
void bootstrap_start(struct meshd *meshd);
void bootstrap_free(struct meshd *meshd);
/* Records the polled store in this machine's marker; the verdict must be STORE_TAKE or STORE_GOOD.
 * Returns 0 or a negative errno. */
int bootstrap_mark(struct meshd *meshd, const struct poll *poll);

/* --- problems.c */

extern const struct health_ops meshd_health;

/* --- bus.c */

/* Registers the endpoints. Returns 0 or a negative errno. */
int meshd_serve(struct meshd *meshd);
extern const struct direct_endpoint direct_endpoints[DIRECT_VERBS];

#endif
