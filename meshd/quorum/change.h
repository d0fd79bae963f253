/* The state and the steps of one quorum change on its coordinator.
 *
 * A change is a list of steps. One attempt of a step sends a batch of requests and evaluates their
 * answers; the dispatcher repeats attempts until the step is done or its time limit expires. */
#ifndef PLOYZ_MESHD_CHANGE_H
#define PLOYZ_MESHD_CHANGE_H

#include "lib/store/lease.h"
#include "meshd/meshd.h"
#include "meshd/quorum/quorum.h"
#include "meshd/tracker/tracker.h"

#define STEP_USEC 30000000ull /* long enough for a server start and two elections */
/* Minimum interval between reconfiguration requests, which take effect only some time after they
 * are acknowledged. */
#define ORDER_USEC 1000000ull

enum step_result { STEP_DONE, STEP_REPEAT, STEP_FAILED };
/* The conditions under which a step is executed; all of a step's conditions must hold. */
enum step_condition {
	STEP_IF_SINGLE = 1 << 0,     /* the new quorum has one store */
	STEP_IF_REPLICATED = 1 << 1, /* the new quorum has several stores */
	STEP_IF_UNSYNCED = 1 << 2,   /* see `unsynced` in struct change */
	STEP_IF_REOPENING = 1 << 3,  /* see `reopens` in struct change */
};
struct step {
	const char *name;		    /* name of its failpoint */
	const char *what;		    /* verb phrase for the error message "cannot …" */
	void (*ask)(struct change *change); /* adds requests to change->batch; may be NULL */
	/* Evaluates the answers, and sets change->why unless the step is done. If NULL, the step is
	 * done when every request has succeeded. */
	enum step_result (*judge)(struct change *change);
	uint64_t limit_usec; /* time limit; 0: repeat until done */
	unsigned conditions; /* a set of enum step_condition */
	bool optional;	     /* if the step fails, the failure is logged and the change continues */
	bool urgent;	     /* writers are paused, so reconfigurations are repeated sooner */
};

/* The actions of step_prune and step_confirm, in order. */
enum prune_order {
	/* A stream update resets each replica's Raft members to the assigned servers. */
	PRUNE_UPDATE,
	/* A new leader of the meta group sends its list of members to the followers. */
	PRUNE_ELECT_META,
	/* Reads the members from every server. If one list is wrong, the step starts again. */
	PRUNE_VERIFY,
	/* New stream leaders write the members to the Raft logs, which are replayed after a
	 * restart. This must follow the verification, because any replica can be elected. */
	PRUNE_ELECT_STREAMS,
	/* Like PRUNE_VERIFY, for step_confirm. An old store that missed its removal can become a
	 * member again, until the other stores have closed their ports to it. */
	PRUNE_CONFIRM,
	PRUNE_DONE,
};

struct change_stream {
	json_t *info;		    /* the last answer to STREAM.INFO, or NULL */
	int64_t last;		    /* sequence that every new replica must reach */
	struct saved_stream *saved; /* its snapshot, or NULL */
	bool loaded;
};
struct change {
	struct meshd *meshd;
	struct tracker *tracker;
	struct quorum_order *order;
	int64_t generation; /* generation of the quorum when the change began */
	struct quorum_change *record;
	const struct step *const *step; /* the current step, in a NULL-terminated list */
	uint64_t began;			/* when the step began (boot-time clock); 0: not yet */
	bool stopped;			/* waiting at the step's failpoint */
	struct failure why;		/* why the last attempt did not succeed */
	struct batch *batch;
	struct timer *timer;
	/* Connections to this machine's store, kept for one step only. */
	struct bus *admin, *system;
	struct held_lease *lease;
	struct lease_watch *leases; /* watch on the lease bucket, kept for one step only */
	enum prune_order pruning;   /* the next action of step_prune */
	char *deposed;		    /* the server that PRUNE_ELECT_META has asked to step down */
	/* The new servers load the data without fsync and are then restarted. */
	bool unsynced;
	/* The coordinator's server also loads without fsync, and is restarted last. */
	bool reopens;
	int first_replicas; /* number of replicas with which the streams are loaded */
	bool needs_update;  /* step_scale must update every stream; see choose_loading() */
	bool needs_lease;   /* losing the lease ends the change */
	uint64_t paused;    /* when the store was paused (boot-time clock); 0: not paused */
	struct change_stream streams[STREAMS_COUNT];
	int64_t copied; /* sum of the sequences that the replicas have reached */
	/* When `copied` last increased (boot-time clock); the step's time limit runs from then. */
	uint64_t advanced;
	/* When a change to a stream's replicas was last requested (boot-time clock). */
	uint64_t scaled;
	/* When a reconfiguration of the servers was last requested (boot-time clock). */
	uint64_t ordered;
	char **newcomers; /* machines that join the quorum */
	char **attached;  /* machines that have connected to the new store */
	json_t *meta;	  /* ClusterInfo of the JetStream meta group, or NULL */
	int64_t amended;  /* bytes of UPLOAD_RECORDS that the store has accepted */
	int64_t amending; /* further bytes that the current batch appends */
};

/* --- steps.c: the steps shared by all kinds of change */

extern const struct step step_lease, step_inspect, step_replicas, step_verify, step_recheck,
	step_decide, step_spread, step_attach, step_record, step_release;
/* Both return a connection to the store, as USER_ADMIN and USER_SYSTEM respectively, or NULL if the
 * store does not answer. */
struct bus *step_admin(struct change *change);
struct bus *step_system(struct change *change);
/* Sets change->why and returns STEP_REPEAT. */
enum step_result step_wait(struct change *change, const char *format, ...) _printf_(2, 3);
/* Returns STEP_DONE if every request in the batch has succeeded. */
enum step_result step_answered(struct change *change);
/* Stores the answers to the batch_streams() requests, which must come first in the batch. */
enum step_result step_take_streams(struct change *change);
/* Returns STEP_DONE if this Raft group has a leader and is up to date on every machine for which
 * step_awaits() is true. */
enum step_result step_current(struct change *change, const char *what, const json_t *cluster);
/* Sends a system request with the fields of `body` (borrowed) to the store on each machine for
 * which step_awaits() is true. */
void step_ask_each(struct change *change, const char *subject, const json_t *body);
/* Calls step_ask_each() with JSZ. */
void step_ask_servers(struct change *change);
/* Replaces this machine's quorum note with a modified copy, and saves it. */
enum step_result step_update(struct change *change, struct quorum_note *note);
/* Exchanges quorum notes with every reachable machine. */
void step_sync_all(struct change *change);
/* Returns STEP_DONE if the store runs on every other machine for which step_awaits() is true. */
enum step_result step_servers_run(struct change *change);
/* Whether steps must wait for this seat. With METHOD_SEATS, they do not wait for existing seats
 * that are unreachable. */
bool step_awaits(const struct change *change, const char *machine);
/* Whether the next reconfiguration may be sent: the servers' state has been read, and the previous
 * request has had time to take effect. */
bool step_may_order(struct change *change);

/* --- steps-migration.c */

extern const struct step step_announce, step_start, step_idle, step_pause, step_settle, step_save,
	step_switch, step_load, step_reopen, step_restart, step_restart_single, step_flush,
	step_revert, step_resume;

/* --- steps-restore.c */

extern const struct step step_uploads, step_amend;

/* --- steps-seats.c */

extern const struct step step_transition, step_add, step_join, step_down, step_lead, step_vacate,
	step_remove, step_prune, step_confirm, step_scale;

#endif
