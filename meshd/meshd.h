/* meshd manages this machine's membership of the cluster: its identity, the configuration of the
 * two nats-servers, the bootstrap of the store, this machine's records, and reports on the
 * store. */
#ifndef PLOYZ_MESHD_H
#define PLOYZ_MESHD_H

#include <sys/queue.h>

#include "lib/daemon/health.h"
#include "lib/ployz.h"

#include "lib/store/cas.h"
#include "lib/store/streams.h"
#include "meshd/join.h"
#include "meshd/leaves.h"
#include "meshd/members.h"
#include "meshd/mesh.h"
#include "meshd/nats/nats.h"
#include "meshd/quorum/quorum.h"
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
/* Number of extra manifests that a compaction keeps, because deploys may append manifests and then
 * abort while it runs. */
#define COMPACT_MARGIN 4

struct meshd_config {
	struct daemon_config daemon;
	bool mesh;	 /* bring up the mesh device, and exit */
	bool prepare;	 /* write identity, credentials and the servers' configuration, and exit */
	bool join;	 /* join the cluster whose token is on stdin, and exit */
	char *init;	 /* with prepare: name of the cluster to bootstrap, or NULL */
	char *operator_; /* with init: name of the first operator */
	char *name;	 /* machine name if there is no member record yet; NULL: host name */
	char *region;	 /* region to use if there is no member record yet */
	char *leaf_listen;  /* the store's address:port for leaf links if there is no mesh */
	char *store_listen; /* loopback address:port for admin connections to the store */
	char *bus_data;	    /* the local bus's JetStream directory */
	char *store_data;   /* the store's JetStream directory */
	char *nats_server;  /* name or path of the nats-server program */
	char *subnet;	    /* 10.B.0.0/16 to claim any /24 in it, or a specific 10.B.N.0/24 */
	char *wireguard;    /* auto, kernel, userspace; none: this machine has no mesh */
	char *choose;	    /* with init or join: value for `wireguard` if the file has none */
	bool no_device;	    /* with prepare: do not bring up the mesh device */
	char *wireguard_device;
	int64_t wireguard_port;
	bool needs_userspace; /* only report whether the device needs a userspace program */
	bool run_userspace;   /* execute the userspace WireGuard program */
};

/* --- plan.c: chooses names and subnets, and builds this machine's records (pure) */

/* Derives a valid machine name from a host name: `Web_01.example.org` → `web-01`; owned by the
 * caller. */
char *plan_name(const char *hostname);
/* Returns the name for a given attempt (`web`, `web-2`, `web-3` …); the caller owns it. */
char *plan_name_attempt(const char *name, unsigned attempt);
/* Returns the third octet of the subnet to try on a given attempt, or -1 if all subnets have been
 * tried. The search starts at a hash of the machine's id and wraps around. */
int plan_subnet(const struct subnet_pool *pool, const char *machine, unsigned attempt);
/* These functions format a subnet (`10.101.7.0/24`) and the token of its claim's subject
 * (`10-101-7`); the caller owns the results. */
char *plan_subnet_text(const struct subnet_pool *pool, int third);
char *plan_subnet_claim(const struct subnet_pool *pool, int third);
/* Parses a subnet and returns its third octet, or -1 if the subnet is not in the pool. */
int plan_subnet_parse(const struct subnet_pool *pool, const char *text);
/* This machine's current properties, from which its records are built. */
struct plan_machine {
	const char *machine;
	const char *name;
	const char *region;
	const char *subnet;
	const char *arch;
	const char *version;
	const char *agentd_key, *operator_key;
	/* The operator in operator.conf and its public key, or NULL. */
	const char *operator_, *signing_key;
	bool own_operator; /* that key was generated on this machine */
	/* WireGuard key and overlay address; NULL without a mesh. */
	const char *public_key, *overlay;
	const char *bus_key;
	bool seat; /* the machine runs a store */
	char *const *endpoints;
	int64_t cpus;
	uint64_t memory;    /* bytes */
	int64_t generation; /* generation of the store */
	const char *now;    /* RFC 3339 */
	const char *nonce;  /* nonce for the write, if one is needed */
};
/* Returns a copy of `actual` (may be NULL) updated with the current values, or NULL if nothing has
 * changed. Values set by operators (life cycle, region, zone, labels) are kept. `ret_why` receives
 * a description of the changes. The caller owns both results. */
struct member *plan_member(const struct member *actual, const struct plan_machine *machine,
			   char **ret_why);
struct machine_facts *plan_facts(const struct machine_facts *actual,
				 const struct plan_machine *machine, char **ret_why);

/* --- identity.c: this machine's id, keys and passwords */

struct identity {
	char *machine; /* machine id */
	/* Nkey with which the local bus authenticates to the store (lib/crypto/nkey.h). */
	char *bus_seed, *bus_key;
	char *public_key;	   /* WireGuard public key */
	char *overlay;		   /* overlay address */
	char *admin_password;	   /* password of the store's administrator */
	struct render_user *users; /* users of the local bus, in the order of permission_users */
	size_t n_users;
};
/* Reads the identity from `directory` and generates the missing parts, such as the id and each
 * user's password. The directory gets mode 0700 and the files 0600. Returns 0, or a negative errno
 * after logging the reason. */
int identity_open(const char *directory, struct identity *ret);
/* On an installed system, gives group ployz read access to the operator's credentials and the id;
 * identity_open() has already made the directory searchable for the group. Returns 0, or a negative
 * errno after logging the reason. */
int identity_share(const char *directory);
void identity_clear(struct identity *identity);
/* Returns the password of the store's administrator, or NULL after logging the reason. Free it with
 * secret_text_free(). */
char *identity_admin_password(const char *directory);
/* The file to which --prepare writes the public keys for secrets and for the local bus. */
#define PUBLIC_KEYS "public-keys"
struct public_keys {
	char *agentd, *operator_, *bus; /* NULL if unknown; the reason was logged */
	char *signer, *signing;		/* name and key of the operator in operator.conf, or NULL */
};
/* Writes that file again, after operator.conf has changed. Returns 0, or a negative errno after
 * logging the reason. */
int identity_publish(const char *directory, const struct identity *identity);
void identity_public_keys(const char *directory, struct public_keys *ret);
void identity_public_keys_clear(struct public_keys *keys);
/* Reads this machine's WireGuard private key, which --prepare has written. Returns 0, or a negative
 * errno after logging the reason. */
int identity_mesh_key(const char *directory, struct wireguard_key *ret);
/* --- operator-key.c */

/* Writes a private key for this machine's first operator to <credentials>/operator.conf, unless the
 * file already has one, and saves the record that meshd later writes to the store. `name` (NULL:
 * `operator`) is used only for a new key. Returns 0, or a negative errno after logging the
 * reason. */
int operator_key_make(const char *credentials, const char *state, const char *name);
/* Like operator_key_make(), for a machine that has joined. The operator is named after the
 * machine's id, and has no record until the invite or another operator grants one. */
int operator_key_make_joined(const char *credentials, const char *machine);
/* Whether the credentials have the key of the operator `name`. */
bool operator_key_is_named(const char *credentials, const char *name);
/* Gives a machine that has been admitted a key of its own if operator.conf names another operator,
 * such as that of an earlier cluster. Returns 0, or a negative errno with `failure` set. */
int operator_key_renew(const char *credentials, const char *machine, struct failure *failure);
/* Appends the name and the public key of the operator in <credentials>/operator.conf, if it has
 * one, to the text of PUBLIC_KEYS. */
void operator_key_publish(const char *credentials, struct strbuf *text);
/* Reads the record of this machine's first operator; *ret is NULL if there is none. */
int first_operator_read(const char *state, struct operator_record **ret, struct failure *failure);
int first_operator_write(const char *state, const struct operator_record *record);

/* --- prepare.c: --prepare, which runs before the servers start */

/* Returns 0, or a negative errno after logging the reason. */
int meshd_prepare(const struct meshd_config *config);

/* --- compact.c: store.compact, which lowers limits temporarily */

struct compaction;
void compact_serve(struct bus_call *call, void *request, void *userdata);
/* Compacts this machine's mirrors after a compaction on another machine. */
void compact_mirrors(struct meshd *meshd);
void compact_free(struct meshd *meshd);

/* --- accept.c: store.accept */

struct accepting;
void accept_serve(struct bus_call *call, void *request, void *userdata);
void accept_free(struct meshd *meshd);

/* --- operators.c: operator.add, operator.rm */

struct operator_change;
void operator_add_serve(struct bus_call *call, void *request, void *userdata);
void operator_rm_serve(struct bus_call *call, void *request, void *userdata);
/* Writes the record of this machine's first operator if the store has none; the last step of
 * records.c. */
void operators_first(struct meshd *meshd);
/* Returns the first operator's record, for authorising requests. The record is read from the state
 * directory on every call, because `init` may write it at any time. */
struct operator_record *operators_local(const char *name, void *userdata);
/* Sets the fields of `machine` that describe the operator in operator.conf. They are borrowed from
 * `meshd`. */
void operators_describe(const struct meshd *meshd, struct plan_machine *machine);
/* Reads meshd->first_operator from the state directory; a failure is logged. */
void operators_load(struct meshd *meshd);
/* Saves an entry of the operator that is named after this machine, so that this operator, like the
 * first one, can act even if the store has lost its record. */
void operators_save(const struct meshd *meshd, const struct operator_record *record);
void operators_free(struct meshd *meshd);

/* --- filter.c */

/* Replaces a packet filter table. `what` names the restricted traffic in error messages. Returns 0,
 * or a negative errno with `failure` set. */
int filter_apply(const char *rules, const char *what, struct failure *failure);
/* Whether the table <device>-<name> has rules. This function uses netlink directly, to avoid the
 * memory cost of libnftables. */
bool filter_has(const char *device, const char *name);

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

/* The steps of records.c, in order. */
enum record_step {
	RECORD_FACTS,
	RECORD_MEMBER,
	RECORD_NAME,
	RECORD_SUBNET,
	RECORD_ADMISSION,
	RECORD_REGION,
	RECORD_OPERATOR,
	RECORD_DONE,
};

struct mesh {
	struct meshd *meshd;
	struct wireguard_key private_key;
	char *public_key;
	char *overlay;
	struct device device;
	struct mesh_peers *peers; /* the contents of peers.json */
	char *written;		  /* the text last written to peers.json, or NULL */
	struct map contacts;	  /* machine → struct contact */
	char **endpoints;	  /* this machine's own endpoints */
	char *reflexive;	  /* this machine's address as other machines see it, or NULL */
	struct failure error;	  /* the device's current error, if any */

	struct projection *projection;
	struct map members, facts; /* machine → struct member, struct machine_facts */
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

struct tracker {
	struct meshd *meshd;
	struct quorum_note *note;
	struct direct *direct;
	/* This machine is the coordinator and has switched its server to `next`. */
	bool switched;
	char *server;	     /* name of the store server as last configured; NULL: none */
	bool loads_unsynced; /* the coordinator's new store loads its data without fsync */
	bool unsynced;	     /* the server is configured not to fsync each entry */
	bool server_runs;    /* the configured server has been seen running */
	uint64_t restarted;  /* when a restart of the server was last requested (boot-time clock) */
	char *rules;	     /* the rules last applied to the packet filter; NULL: none */
	uint64_t adopted;    /* when the current quorum was adopted (boot-time clock) */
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
	/* When all local replicas were first found to be behind (boot-time clock); 0 if at least
	 * one is up to date. */
	uint64_t isolated_since;
	unsigned isolated_restarts;
	struct failure error; /* error from applying the note, if any */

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

	struct lease_copy lease_copy;
	struct rebuilding *rebuilding; /* the rebuild in progress; NULL: none */
	bool bus_too_old;	       /* the local bus cannot read the snapshots of the store */
	struct stall stalls[STREAMS_COUNT]; /* progress of each local mirror */

	/* State of records.c. */
	const struct records_ops *records_ops; /* set by records_run() */
	enum record_step record_step;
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
	uint64_t servers_polled; /* CLOCK_BOOTTIME of the last poll */

	/* State of usage.c, compact.c and accept.c. */
	struct usage *usage;
	struct compaction *compaction;
	int64_t mirror_excess[STREAMS_COUNT]; /* extra entries in each mirror when last measured */
	struct accepting *accepting;

	struct mesh *mesh;		 /* NULL if this machine has no mesh */
	struct tracker *tracker;	 /* tracks which machines run the store */
	struct revoked *revoked;	 /* machines that operators have removed */
	struct store_users *store_users; /* NULL: this machine has no store */

	/* State of operators.c. */
	struct operator_record *first_operator; /* NULL if none was created on this machine */
	LIST_HEAD(, operator_change) operator_changes;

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

/* --- require.c: preconditions of requests */
/* Refuses a request that needs the store unless the verdict is STORE_GOOD. Returns 0, or a negative
 * errno with `failure` set. */
int require_good_store(const struct meshd *meshd, struct failure *failure);
/* Refuses changes to the store's streams if this machine does not run a store. Returns 0, or a
 * negative errno with `failure` set. */
int require_local_store(const struct meshd *meshd, struct failure *failure);

/* --- records.c */

/* <state>/facts.json: the nonces of this machine's own writes to facts.<machine>. */
struct facts_note {
	char *written;	/* nonce of the last confirmed write; NULL: none */
	char **pending; /* nonces of later writes with an unknown outcome */
};
DEFINE_MODEL(facts_note);
/* Sets *ret to NULL if the file does not exist. Returns 0, or a negative errno with `failure` set
 * if the file cannot be read. */
int facts_note_read(const char *state, struct facts_note **ret, struct failure *failure);
int facts_note_write(const char *state, const struct facts_note *note);

/* Notes that this machine's facts have changed; they are written once the store is usable. */
void records_changed(struct meshd *meshd);
struct records_ops {
	/* Called when all records have been written. */
	void (*done)(struct meshd *meshd);
	/* Called when a step has failed; `what` completes "cannot …". The caller runs the steps
	 * again later. */
	void (*retry)(struct meshd *meshd, const char *what, const struct failure *failure);
};
void records_run(struct meshd *meshd, const struct records_ops *ops);
void records_stop(struct meshd *meshd);
/* Checks that this machine wrote the last entry of its facts, and picks up operators' changes to
 * its member record. */
void records_check(struct meshd *meshd);
/* Stops writing records because `member` shows that an operator has removed this machine. This is
 * reported once. */
void records_removed(struct meshd *meshd, const struct member *member);
void records_free(struct meshd *meshd);

/* --- problems.c */

extern const struct health_ops meshd_health;

/* --- bus.c */

/* Registers the endpoints. Returns 0 or a negative errno. */
int meshd_serve(struct meshd *meshd);

#endif
