/* The quorum, which is the set of machines that run the store, and the requests that change it. */
#ifndef PLOYZ_MODEL_QUORUM_H
#define PLOYZ_MODEL_QUORUM_H

#include "lib/model/cluster/backup.h"

#define QUORUM_MAX 5 /* maximum number of replicas in nats-server */

/* A machine's membership in the quorum. */
struct seat {
	char *machine;
	/* A random id used in the names of the server and its directory, so that a machine that
	 * rejoins the quorum never reuses old data. NULL for the seat that `init` created. */
	char *id;
	char *public_key; /* WireGuard public key; NULL if the machine has no mesh */
	char **endpoints; /* used by peers that were offline when this machine joined */
	bool leaving;	  /* a change in progress is removing this seat */
};
/* The machines that run the store. This record cannot be kept in the store that it describes, so
 * each machine has a copy. Copies are ordered by generation, then by revision. */
struct quorum {
	char *store;	    /* id of the store; NULL in revision 0 */
	int64_t generation; /* store generation created by the last migration */
	int64_t revision;   /* 0: never changed */
	char *cluster;	    /* random id of the last migration */
	struct seat *seats;
	size_t n_seats;
	bool unfinished; /* seats are being added or removed */
	/* Password for the routes between servers; known only to machines with a seat. */
	char *password;
	char *operator_; /* operator who signed quorum_text(), or NULL */
	char *signature;
};
DEFINE_MODEL(quorum);
extern const struct codec_schema seat_schema;

/* The machine's seat, borrowed, or NULL. `quorum` may be NULL. */
const struct seat *quorum_seat(const struct quorum *quorum, const char *machine);
/* The number of seats, excluding those that are being removed. */
size_t quorum_size(const struct quorum *quorum);
/* Lists the machines of the seats that quorum_size() counts, separated by commas. The caller frees
 * the result. */
char *quorum_machines(const struct quorum *quorum);
/* Returns a negative number if `a` is older than `b`, 0 if they are equal, and a positive number
 * otherwise. */
int quorum_compare(const struct quorum *a, const struct quorum *b);
/* The text that an operator signs; owned by the caller. */
char *quorum_text(const struct quorum *quorum);

/* --- observation */

struct replica_view {
	char *machine; /* the machine; for a server without a seat, the server name */
	bool current;
	int64_t lag;	     /* number of operations behind the leader */
	int64_t silent_usec; /* time since it last answered the leader; -1: an older meshd reports
			      */
};
struct stream_view {
	char *stream;
	int64_t sequence, messages;
	char *leader;		       /* machine of the leader; NULL: no leader */
	struct replica_view *replicas; /* including the leader */
	size_t n_replicas;
};
DEFINE_MODEL(stream_view);
/* The machine's replica, borrowed, or NULL. */
const struct replica_view *stream_view_replica(const struct stream_view *view, const char *machine);
/* Describes the first problem with the stream's replicas, or returns NULL. The caller frees the
 * result. */
char *stream_view_problem(const struct stream_view *view, const struct quorum *quorum);

struct mirror_view {
	char *stream;
	int64_t generation, sequence;
	int64_t time_usec; /* when the store received the last entry; 0 if there is none */
	int64_t seen;	   /* the last entry that the machine has seen, if the mirror lacks it */
	bool damaged;	   /* it lacks the last entry of a subject */
	bool continued;	   /* a store that has gone back in time still has its last entry */
};
struct entry_name {
	int64_t sequence;
	char *subject;
};
/* The state that a machine reports before a quorum change. */
struct store_probe {
	char *version, *nats_version;
	char *store_version; /* of the nats-server of its store; NULL: none, or not known */
	uint64_t room;	     /* free disk space available to a store, in bytes */
	/* Highest store generation known to the machine, whether observed or announced. */
	int64_t generation;
	bool usable;	     /* the machine can use the store */
	bool damaged;	     /* the store is reachable but contradicts this machine's records */
	bool contradicts;    /* like `damaged`, but not for an unfinished migration */
	bool reverted;	     /* the store has gone back in time, and the mirrors have not */
	int64_t silent_usec; /* time since the store last answered */
	char **unreached;    /* the machines whose echoes have stopped */
	struct mirror_view *mirrors;
	size_t n_mirrors;
	struct entry_name *recent; /* the last entries in the machine's mirror of PLOYZ_INTENT */
	size_t n_recent;
};
DEFINE_MODEL(store_probe);
/* Whether the machine's store runs another series of nats-server than a new one would. Accepts
 * NULL. */
bool store_probe_is_mixed(const struct store_probe *probe);
struct probed_machine {
	char *machine, *name, *region, *zone;
	bool closed; /* its region is draining or disabled */
	int life_cycle;
	int64_t rtt_usec;
	struct store_probe *probe; /* NULL if the machine does not answer */
	/* Why the machine cannot get a seat; NULL if it is eligible or already has one. */
	char *unfit;
};
/* Storage limit of a server. It exceeds the sum of the limits in lib/store/streams.c, so that a
 * stream can be restored next to the one that it replaces. */
#define FILE_STORE_MAX_BYTES (1536ull << 20)
/* Returns why the machine cannot get a new store until an operator acts, or NULL. The caller frees
 * the result. */
char *probed_machine_obstacle(const struct probed_machine *view);
/* Whether the machine's mirror may have entries from before the store went back in time, which the
 * store lacks. */
bool probed_machine_has_lost_history(const struct probed_machine *view, const char *stream);

/* --- changes */

enum quorum_verb {
	QUORUM_SHOW,
	QUORUM_SET,	/* run `count` stores */
	QUORUM_REPLACE, /* another machine gets the seat of `machine` */
	QUORUM_VACATE,	/* like QUORUM_REPLACE, but shrinks the quorum if no machine is eligible */
	QUORUM_STEP_DOWN, /* `machine` gives up all Raft leadership */
	QUORUM_RECOVER,	  /* rebuild a single store on this machine from the mirrors */
};
extern const char *const quorum_verb_names[];
struct quorum_request { /* meshd.quorum.plan */
	int verb;
	int64_t count;
	char *machine;		   /* id or name; QUORUM_RECOVER: the only mirror to use, or NULL */
	char **with;		   /* the only machines that may get a seat; NULL: any */
	bool force;		   /* accept a shared zone, a different version or a slow link */
	struct backup_ref *backup; /* QUORUM_RECOVER: used instead of the mirrors, or NULL */
};
DEFINE_MODEL(quorum_request);

enum quorum_method {
	METHOD_MIGRATION, /* the streams are copied to the servers of the next generation */
	METHOD_SEATS,	  /* servers are added to or removed from the running cluster */
	METHOD_STEP_DOWN,
	METHOD_RECOVERY, /* a migration from mirrors or from a backup */
};
extern const char *const quorum_method_names[];
struct quorum_order { /* meshd.quorum.change, sent to the coordinator */
	char *id;
	int method;
	char *coordinator; /* machine that executes the change */
	int64_t revision;  /* revision of the quorum on which the plan is based */
	struct quorum *next;
	char *machine;		   /* METHOD_STEP_DOWN: the machine that steps down */
	struct pairs sources;	   /* METHOD_RECOVERY: stream → machine whose mirror is used */
	struct backup_ref *backup; /* used instead of `sources`, or NULL */
	char *operator_;
};
DEFINE_MODEL(quorum_order);

/* The state of a change. The final state is stored at ployz.v1.status.quorum.<id>. */
struct quorum_change {
	char *id;
	int method;
	char *coordinator;
	char *operator_;
	char *since;
	char **steps; /* descriptions of the steps that have begun */
	bool ended;
	char *error, *hint; /* NULL unless the change has failed */
	int code;	    /* enum failure_code */
	int64_t paused_ms;  /* how long writes to the store were paused */
};
DEFINE_MODEL(quorum_change);
struct change_ref { /* meshd.quorum.progress */
	char *coordinator, *id;
};
DEFINE_MODEL(change_ref);

struct quorum_plan {
	char *cluster, *store; /* name and id; NULL: not known */
	struct quorum *current;
	struct probed_machine *machines;
	size_t n_machines;
	struct stream_view *streams; /* only the streams that answered */
	size_t n_streams;
	struct change_ref *running; /* a change that is under way, or NULL */
	struct quorum_order *order; /* NULL: nothing to do */
};
DEFINE_MODEL(quorum_plan);
/* The machine with this id or name, borrowed, or NULL. */
struct probed_machine *quorum_plan_machine(const struct quorum_plan *plan, const char *machine);
/* Returns the machine with the most recent mirror of a stream. The mirrors that have followed a
 * store back in time count as older. `preferred`, which may be NULL, wins a tie. */
const struct probed_machine *quorum_plan_freshest(const struct quorum_plan *plan,
						  const char *stream,
						  const struct probed_machine *preferred);
/* Returns the machine's mirror of a stream (borrowed), or NULL if the machine has no such mirror or
 * did not answer. */
const struct mirror_view *probed_machine_mirror(const struct probed_machine *view,
						const char *stream);

#endif
