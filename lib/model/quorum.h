/* Quorum: the machines that run the store, and the requests that change them. */
#ifndef PLOYZ_MODEL_QUORUM_H
#define PLOYZ_MODEL_QUORUM_H

#include "lib/model/backup.h"

#define QUORUM_MAX 5 /* replicas that nats-server permits */

/* A machine's place in the quorum. */
struct seat {
	char *machine;
	/* Random; names the server and its directory, so that a machine that gets a seat again
	 * never uses earlier data. NULL: the seat that `init` created. */
	char *id;
	char *public_key; /* in the mesh; NULL: the machine has no mesh */
	char **endpoints; /* for machines that were away when this one joined */
	bool leaving;	  /* an unfinished change removes it */
};
/* Which machines run the store. It cannot be kept in the store that it describes: each machine has
 * a copy. Of two copies, the one with the higher generation is newer, then the higher revision. */
struct quorum {
	char *store;	    /* id of the store; NULL in revision 0 */
	int64_t generation; /* that the last migration created */
	int64_t revision;   /* 0: never changed */
	char *cluster;	    /* random id of that migration */
	struct seat *seats;
	size_t n_seats;
	bool unfinished; /* seats are being added or removed */
	char *password;	 /* of the routes between the servers; only seats get it */
	char *operator_; /* who has signed quorum_text; NULL: nobody */
	char *signature;
};
DEFINE_MODEL(quorum);
extern const struct codec_schema seat_schema;

/* The machine's seat, borrowed, or NULL. `quorum` may be NULL. */
const struct seat *quorum_seat(const struct quorum *quorum, const char *machine);
/* The number of seats that are not leaving. */
size_t quorum_size(const struct quorum *quorum);
/* Their machines, separated by commas; owned by the caller. */
char *quorum_machines(const struct quorum *quorum);
/* Negative, 0 or positive: `a` is older than `b`, as old, or newer. */
int quorum_compare(const struct quorum *a, const struct quorum *b);
/* The text that an operator signs; owned by the caller. */
char *quorum_text(const struct quorum *quorum);

/* --- observation */

struct replica_view {
	char *machine; /* the server's name, if it has no seat */
	bool current;
	int64_t lag; /* operations behind the leader */
};
struct stream_view {
	char *stream;
	int64_t sequence, messages;
	char *leader;		       /* machine; NULL: none */
	struct replica_view *replicas; /* with the leader */
	size_t n_replicas;
};
DEFINE_MODEL(stream_view);
/* The machine's replica, borrowed, or NULL. */
const struct replica_view *stream_view_replica(const struct stream_view *view, const char *machine);
/* What is wrong with the replicas; NULL: nothing. Owned by the caller. */
char *stream_view_problem(const struct stream_view *view, const struct quorum *quorum);

struct mirror_view {
	char *stream;
	int64_t generation, sequence;
	int64_t time_usec; /* when the store took the last entry; 0: there is none */
};
struct entry_name {
	int64_t sequence;
	char *subject;
};
/* What a machine reports about itself before the quorum changes. */
struct store_probe {
	char *version, *nats_version;
	uint64_t room;	     /* free bytes on the disk for a store */
	int64_t generation;  /* the highest that it has seen, or that was announced to it */
	bool usable;	     /* it can use the store */
	bool damaged;	     /* the store answers, and contradicts what the machine has seen */
	int64_t silent_usec; /* for how long the store has not answered it */
	struct mirror_view *mirrors;
	size_t n_mirrors;
	struct entry_name *recent; /* the last entries of its mirror of PLOYZ_INTENT */
	size_t n_recent;
};
DEFINE_MODEL(store_probe);
struct probed_machine {
	char *machine, *name, *zone;
	int life_cycle;
	int64_t rtt_usec;
	struct store_probe *probe; /* NULL: it does not answer */
	char *unfit;		   /* why it cannot get a seat; NULL: it can, or has one */
};

/* --- changes */

enum quorum_verb {
	QUORUM_SHOW,
	QUORUM_SET,	  /* `count` stores */
	QUORUM_REPLACE,	  /* another machine gets the seat of `machine` */
	QUORUM_VACATE,	  /* the same, or fewer stores where no machine is left */
	QUORUM_STEP_DOWN, /* `machine` leads nothing any more */
	QUORUM_RECOVER,	  /* one store on this machine, from the mirrors */
};
extern const char *const quorum_verb_names[];
struct quorum_request { /* meshd.quorum.plan */
	int verb;
	int64_t count;
	char *machine; /* id or name; QUORUM_RECOVER: the only mirror to use, or NULL */
	char **with;   /* the only machines that may get a seat; NULL: any */
	bool force;    /* accept a shared zone, another version, a slow link */
	struct backup_ref *backup; /* QUORUM_RECOVER: used instead of the mirrors, or NULL */
};
DEFINE_MODEL(quorum_request);

enum quorum_method {
	METHOD_MIGRATION, /* the streams are copied to the servers of the next generation */
	METHOD_SEATS,	  /* servers are added to the running ones, or removed */
	METHOD_STEP_DOWN,
	METHOD_RECOVERY, /* a migration from mirrors or from a backup */
};
extern const char *const quorum_method_names[];
struct quorum_order { /* meshd.quorum.change, sent to the coordinator */
	char *id;
	int method;
	char *coordinator; /* the machine that executes it */
	int64_t revision;  /* of the quorum that was planned from */
	struct quorum *next;
	char *machine;	      /* METHOD_STEP_DOWN */
	struct pairs sources; /* METHOD_RECOVERY: stream → machine whose mirror is used */
	struct backup_ref *backup; /* used instead of `sources`, or NULL */
	char *operator_;
};
DEFINE_MODEL(quorum_order);

/* The state of a change; when it has ended, also ployz.v1.status.quorum.<id>. */
struct quorum_change {
	char *id;
	int method;
	char *coordinator;
	char *operator_;
	char *since;
	char **steps; /* that have begun, as text */
	bool ended;
	char *error, *hint; /* NULL: it has not failed */
	int code;	    /* enum failure_code */
	int64_t paused_ms;  /* for how long the store took no entries */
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
	struct stream_view *streams; /* that have answered */
	size_t n_streams;
	struct change_ref *running; /* a change that is under way, or NULL */
	struct quorum_order *order; /* NULL: nothing to do */
};
DEFINE_MODEL(quorum_plan);
/* The machine with this id or name, borrowed, or NULL. */
struct probed_machine *quorum_plan_machine(const struct quorum_plan *plan, const char *machine);
/* The machine with the freshest mirror of a stream; `preferred` (may be NULL) if no other is
 * fresher. */
const struct probed_machine *quorum_plan_freshest(const struct quorum_plan *plan,
						  const char *stream,
						  const struct probed_machine *preferred);
/* The machine's mirror of a stream, borrowed; NULL: it has none, or does not answer. */
const struct mirror_view *probed_machine_mirror(const struct probed_machine *view,
						const char *stream);

#endif
