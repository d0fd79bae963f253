/* The state and the steps of one quorum change on its coordinator.
 *
 * A change is a list of steps. One attempt of a step sends a batch of requests and evaluates their
 * answers; the dispatcher repeats attempts until the step is done or its time limit expires. */
#ifndef PLOYZ_MESHD_CHANGE_H
#define PLOYZ_MESHD_CHANGE_H

#include "lib/lease.h"
#include "meshd/meshd.h"

#define STEP_USEC 30000000ull /* covers the start of a server and two elections */
/* A reconfiguration takes effect some time after its answer, so it is not repeated within this
 * interval. */
#define ORDER_USEC 1000000ull

enum step_result { STEP_DONE, STEP_REPEAT, STEP_FAILED };
struct step {
	const char *name;		    /* name of its failpoint */
	const char *what;		    /* completes "cannot …" */
	void (*ask)(struct change *change); /* adds requests to change->batch; may be NULL */
	/* Evaluates the answers, and sets change->why unless the step is done. If NULL, the step is
	 * done when every request has succeeded. */
	enum step_result (*judge)(struct change *change);
	uint64_t limit_usec; /* time limit; 0: repeat until done */
	bool optional;	     /* its failure is logged, and the change continues */
	bool urgent;	     /* writers are paused, so reconfigurations are repeated sooner */
};

enum prune_order {
	PRUNE_UPDATE, /* an update resets each replica's members to the assigned ones */
	/* A new leader writes its members to the Raft log, which a restart replays. */
	PRUNE_ELECT_STREAMS,
	PRUNE_ELECT_META, /* elects a new leader of the meta group, for the same reason */
	PRUNE_DONE,
};

struct change_stream {
	json_t *info;		    /* the last answer to STREAM.INFO, or NULL */
	int64_t last;		    /* sequence that every new replica must have */
	struct saved_stream *saved; /* its snapshot, or NULL */
	bool loaded;
};
struct change {
	struct meshd *meshd;
	struct seating *seating;
	struct quorum_order *order;
	int64_t generation; /* generation of the quorum when the change began */
	struct quorum_change *record;
	const struct step *const *step; /* the current step, in a NULL-terminated list */
	uint64_t began;			/* boot time when the step began; 0: not yet */
	bool stopped;			/* waiting at the step's failpoint */
	struct failure why;		/* why the last attempt did not succeed */
	struct batch *batch;
	struct timer *timer;
	struct bus *admin, *system; /* connections to this machine's store, during one step */
	struct held_lease *lease;
	struct lease_watch *leases; /* exists only during one step */
	enum prune_order pruning;   /* the next action of step_prune */
	bool unsynced;		    /* the new servers are filled without syncs, and restarted */
	bool needs_lease;	    /* losing the lease ends the change */
	uint64_t paused;	    /* boot time when the store was paused; 0: it was not */
	struct change_stream streams[STREAMS_COUNT];
	int64_t copied;	   /* sum of the sequences that the replicas have reached */
	uint64_t advanced; /* boot time when `copied` last rose; restarts the step's time limit */
	uint64_t scaled;   /* boot time of the last request to change a stream's replicas */
	uint64_t ordered;  /* boot time of the last request to reconfigure the servers */
	char **newcomers;  /* machines that get a seat */
	char **attached;   /* machines that use the new quorum */
	json_t *meta;	   /* ClusterInfo of the JetStream meta group, or NULL */
	int64_t amended;   /* bytes of UPLOAD_RECORDS that the store has accepted */
	int64_t amending;  /* further bytes that the current batch appends */
};

/* --- steps.c: the steps shared by all kinds of change */

extern const struct step step_lease, step_inspect, step_replicas, step_verify, step_decide,
	step_spread, step_attach, step_record, step_release;
/* Return the connection as USER_ADMIN or USER_SYSTEM, or NULL if the store does not answer. */
struct bus *step_admin(struct change *change);
struct bus *step_system(struct change *change);
/* Sets change->why and returns STEP_REPEAT. */
enum step_result step_wait(struct change *change, const char *format, ...) _printf_(2, 3);
/* Returns STEP_DONE if every request in the batch has succeeded. */
enum step_result step_answered(struct change *change);
/* Stores the answers to batch_streams, which must be first in the batch. */
enum step_result step_take_streams(struct change *change);
/* Returns STEP_DONE if this Raft group has a leader and every awaited seat (see step_awaits()) is
 * current in it. */
enum step_result step_current(struct change *change, const char *what, const json_t *cluster);
/* Sends JSZ to the server of each awaited seat. */
void step_ask_servers(struct change *change);
/* Writes a changed copy of the note. */
enum step_result step_update(struct change *change, struct quorum_note *note);
/* Exchanges notes with every machine that is reachable. */
void step_sync_all(struct change *change);
/* Returns STEP_DONE if every other awaited seat is running its server. */
enum step_result step_servers_run(struct change *change);
/* Whether steps wait for this seat. METHOD_SEATS skips existing seats that are unreachable. */
bool step_awaits(const struct change *change, const char *machine);
/* Whether the next reconfiguration may be sent: the servers' state has been read, and the previous
 * request has had time to take effect. */
bool step_may_order(struct change *change);

/* --- steps-migration.c */

extern const struct step step_announce, step_start, step_idle, step_pause, step_settle, step_save,
	step_switch, step_load, step_reopen, step_restart, step_flush, step_revert, step_resume;

/* --- steps-restore.c */

extern const struct step step_uploads, step_amend;

/* --- steps-seats.c */

extern const struct step step_transition, step_add, step_join, step_down, step_lead, step_remove,
	step_prune, step_scale;

#endif
