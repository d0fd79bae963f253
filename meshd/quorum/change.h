/* Change: one change of the quorum, as its coordinator executes it.
 *
 * A change is a list of steps. One attempt of a step sends a batch of requests and judges their
 * answers; the dispatcher repeats attempts until the step is done or its time limit expires. */
#ifndef PLOYZ_MESHD_CHANGE_H
#define PLOYZ_MESHD_CHANGE_H

#include "lib/lease.h"
#include "meshd/meshd.h"

#define STEP_USEC 30000000ull /* covers the start of a server and two elections */

enum step_result { STEP_DONE, STEP_REPEAT, STEP_FAILED };
struct step {
	const char *name;		    /* of its failpoint */
	const char *what;		    /* completes "cannot …" */
	void (*ask)(struct change *change); /* adds requests to change->batch; may be NULL */
	/* Sets change->why unless it is done. NULL: done when every request has succeeded. */
	enum step_result (*judge)(struct change *change);
	uint64_t limit_usec; /* 0: it is repeated until it is done */
	bool optional;	     /* its failure is logged, and the change continues */
};

enum prune_order {
	PRUNE_UPDATE,	     /* an update resets each replica's members to the assigned ones */
	PRUNE_ELECT_STREAMS, /* a new leader logs its members; a restart replays the log */
	PRUNE_ELECT_META,    /* the same for the meta group */
	PRUNE_DONE,
};

struct change_stream {
	json_t *info;		    /* the last answer to STREAM.INFO, or NULL */
	int64_t last;		    /* sequence that every new replica must have */
	struct saved_stream *saved; /* NULL: none */
	bool loaded;
};
struct change {
	struct meshd *meshd;
	struct seating *seating;
	struct quorum_order *order;
	int64_t generation; /* of the quorum when the change began */
	struct quorum_change *record;
	const struct step *const *step; /* in a list that ends with NULL */
	uint64_t began;			/* boot time of the step; 0: it has not begun */
	bool stopped;			/* at its failpoint */
	struct failure why;		/* why the last attempt did not succeed */
	struct batch *batch;
	struct timer *timer;
	struct bus *admin, *system; /* connections to this machine's store, during one step */
	struct held_lease *lease;
	struct lease_watch *leases; /* during one step */
	enum prune_order pruning;   /* the next order of step_prune */
	bool unsynced;	  /* the new servers are filled without syncs, and restarted */
	bool needs_lease; /* its loss ends the change */
	uint64_t paused;  /* boot time when the store was paused; 0: it was not */
	struct change_stream streams[STREAMS_COUNT];
	int64_t copied;	   /* sum of the sequences that the replicas have reached */
	uint64_t advanced; /* boot time when it last rose; a step's limit counts from then */
	uint64_t scaled;   /* boot time of the last order that changes the replicas of a stream */
	uint64_t ordered; /* boot time of the last order to the servers */
	char **newcomers; /* machines that get a seat */
	char **attached;  /* machines that use the new quorum */
	json_t *meta;	  /* ClusterInfo of the servers' own Raft group, or NULL */
	int64_t amended;  /* bytes of UPLOAD_RECORDS that the store has taken */
	int64_t amending; /* bytes after them that the batch appends */
};

/* --- steps.c: the steps shared by all kinds of change. */

extern const struct step step_lease, step_inspect, step_replicas, step_verify, step_decide,
	step_spread, step_attach, step_record, step_release;
/* The connection as USER_ADMIN, or as USER_SYSTEM; NULL: the store does not answer. */
struct bus *step_admin(struct change *change);
struct bus *step_system(struct change *change);
/* Sets change->why and returns STEP_REPEAT. */
enum step_result step_wait(struct change *change, const char *format, ...) _printf_(2, 3);
/* Done when every request has succeeded. */
enum step_result step_answered(struct change *change);
/* Stores the answers to batch_streams, which must be first in the batch. */
enum step_result step_take_streams(struct change *change);
/* Done when this Raft group has a leader, and each awaited seat (step_awaits) is current in it. */
enum step_result step_current(struct change *change, const char *what, const json_t *cluster);
/* Sends JSZ to the server of each awaited seat. */
void step_ask_servers(struct change *change);
/* Writes a changed copy of the note. */
enum step_result step_update(struct change *change, struct quorum_note *note);
/* Exchanges notes with every machine that is reachable. */
void step_sync_all(struct change *change);
/* Done when every other awaited seat runs its server. */
enum step_result step_servers_run(struct change *change);
/* Whether steps wait for this seat. METHOD_SEATS skips existing seats that are unreachable. */
bool step_awaits(const struct change *change, const char *machine);

/* --- steps-migration.c */

extern const struct step step_announce, step_start, step_idle, step_pause, step_settle, step_save,
	step_switch, step_load, step_reopen, step_restart, step_flush, step_revert, step_resume;

/* --- steps-restore.c */

extern const struct step step_uploads, step_amend;

/* --- steps-seats.c */

/* Whether the servers have been read, and the last order to them has had time to take effect. */
bool step_may_order(struct change *change);

extern const struct step step_transition, step_add, step_join, step_down, step_lead, step_remove,
	step_prune, step_scale;

#endif
