/* Changes which machines run the store (the seats of the quorum), and serves its backups.
 *
 * Changing between three and five stores, or replacing one of them, adds servers to the running
 * cluster and removes others. Every other change is a migration to the next generation. A migration
 * always starts or ends with a single store, whose machine is the coordinator. The coordinator
 * alone decides the outcome, with one write to quorum.json. A single coordinator costs no
 * availability, because the cluster depends on this machine just before or just after the migration
 * anyway.
 *
 * It may use wireguard/, state/, nats/, store/, mesh/, tracker/, integrity/ and lib/. */
#ifndef PLOYZ_MESHD_QUORUM_H
#define PLOYZ_MESHD_QUORUM_H

#include "lib/ployz.h"
#include "lib/store/streams.h"
#include "meshd/leaves/leaves.h"
#include "meshd/members/members.h"
#include "meshd/mesh/mesh.h"
#include "meshd/nats/nats.h"
#include "meshd/state/state.h"
#include "meshd/store/store.h"
#include "meshd/wireguard/wireguard.h"

/* --- candidate.c: judges whether a machine can run a store (pure) */

/* Maximum round-trip time to a store machine; higher latency would slow down every write. */
#define SEAT_RTT_MAX_USEC 250000
/* Maximum number of entries by which a candidate's mirror may be behind. */
#define SEAT_LAG_MAX 1000

struct neighbours {
	size_t count;
	const char *first; /* its name; NULL: there is none */
};
/* Returns the first current store machine that answers and remains in `quorum`, or NULL. */
const char *candidate_first_answering(const struct quorum_plan *plan, const struct quorum *quorum);
/* Returns the machines in `quorum` that are in the failure domain of `view`. */
struct neighbours candidate_neighbours(const struct quorum_plan *plan, const struct quorum *quorum,
				       const struct probed_machine *view);
/* Returns a machine in `quorum` whose nats-server has a different major or minor version, or NULL.
 * Servers of different series replicate the streams that they already have, but cannot add a
 * replica: 2.10 and 2.15 reassign streams in different ways, and an empty 2.15 replica does not
 * catch up with a 2.10 leader. */
const struct probed_machine *candidate_other_series(const struct quorum_plan *plan,
						    const struct quorum *quorum,
						    const struct store_probe *probe);
/* Returns why the machine cannot join `quorum` even with --force, or NULL if it can. */
char *candidate_obstacle(const struct quorum_plan *plan, const struct quorum *quorum,
			 const struct probed_machine *view);
/* Returns why the machine needs --force to join `quorum`, or NULL if it does not. A store may move
 * to a place that is no worse than `before`, which may be NULL. */
char *candidate_objection(const struct quorum_plan *plan, const struct quorum *quorum,
			  const struct probed_machine *view, const struct probed_machine *before);
/* Whether choose_order() has rejected a machine for a reason that may be temporary. */
bool candidate_may_improve(const struct quorum_plan *plan);

/* --- choose.c: chooses the change that fulfils a request (pure) */

/* While a majority of the stores is running, the store counts as lost only after it has been
 * unusable for this long: an election takes up to 9 s, and a restart of all stores takes 12 s. */
#define STORE_LOST_USEC 30000000

/* Sets each machine's `unfit` and fills in the plan's `order`, except for the order's ids and keys.
 * `machine` is the id of the planning machine. Returns 0, or a negative errno with `failure`
 * set. */
int choose_order(struct quorum_plan *plan, const struct quorum_request *request,
		 const char *machine, struct failure *failure);
/* Whether `machine` may execute an order on this quorum. Returns 0, or a negative errno with
 * `failure` set. */
int choose_check(const struct quorum *current, const struct quorum_order *order,
		 const char *machine, struct failure *failure);

/* --- probe.c */

void probe_serve(struct meshd *meshd, struct direct_call *call, const void *request);

/* --- saved.c: snapshots of streams, kept until they have been read */

struct saved {
	struct tracker *tracker;
	char *key, *id;
	int fd;
	struct timer *expiry;
	enum streams_id stream;	    /* of `recount` */
	struct recount *recount;    /* precedes the snapshot for a backup; or NULL */
	struct snapshot_copy *copy; /* the transfer that is writing the snapshot, or NULL */
	/* Call from a machine that is waiting for the snapshot, or NULL. */
	struct direct_call *call;
	/* Call from an operator who is waiting for the snapshot, or NULL. */
	struct bus_call *bus_call;
	json_t *state; /* StreamState of a complete upload; otherwise NULL */
};
/* Creates an empty snapshot with an expiry time, replacing the owner's earlier snapshot of this
 * stream. Returns NULL with `failure` set on error. */
struct saved *saved_new(struct tracker *tracker, const char *owner, const char *stream,
			struct failure *failure);
void saved_free(void *userdata);
/* Returns the snapshot (borrowed), or NULL. */
struct saved *saved_get(const struct tracker *tracker, const char *owner, const char *stream);
/* Postpones the expiry of all snapshots. */
void saved_renew(struct tracker *tracker);
/* The members of the result are borrowed. */
struct saved_stream saved_describe(const struct saved *saved, json_t *state);
/* Returns the `data` of a chunk, owned by the caller, or NULL with `failure` set. */
char *saved_read(const struct tracker *tracker, const struct read_request *request,
		 struct failure *failure);
void saved_serve_save(struct meshd *meshd, struct direct_call *call, const void *request);
void saved_serve_read(struct meshd *meshd, struct direct_call *call, const void *request);
void saved_free_all(struct tracker *tracker);

/* --- backup.c: meshd.backup.origin, save, read and upload */

void backup_serve_origin(struct bus_call *call, void *request, void *userdata);
void backup_serve_save(struct bus_call *call, void *request, void *userdata);
void backup_serve_read(struct bus_call *call, void *request, void *userdata);
void backup_serve_upload(struct bus_call *call, void *request, void *userdata);
/* Returns a part (borrowed) of the upload named in the order, or NULL if that part is missing or
 * incomplete. */
const struct saved *backup_uploaded(const struct tracker *tracker, const struct quorum_order *order,
				    const char *part);

/* --- load.c: fills the store of the next generation on this machine */

struct load_request {
	json_t *config;		    /* StreamConfig */
	struct saved_stream *saved; /* NULL: the stream is created empty */
};
DEFINE_MODEL(load_request);
void load_serve(struct meshd *meshd, struct direct_call *call, const void *request);
/* The state of a store's server, as reported by the server itself. */
struct load_report {
	bool syncs; /* the server syncs each entry to disk */
	/* Only `stream` and `sequence` are set. A stream that the server lacks is left out. */
	struct stream_view *streams;
	size_t n_streams;
};
DEFINE_MODEL(load_report);
void load_serve_inspect(struct meshd *meshd, struct direct_call *call, const void *request);
/* Replies once the store's files have been flushed to disk. */
void load_serve_flush(struct meshd *meshd, struct direct_call *call, const void *request);

/* --- planning.c: meshd.quorum.plan and meshd.quorum.progress */

void planning_serve(struct bus_call *call, void *request, void *userdata);
void planning_serve_progress(struct bus_call *call, void *request, void *userdata);
/* Whether the cluster has a single store and at least three machines. */
bool planning_may_grow(const struct meshd *meshd);
/* Requests the migration of a single store to three machines, as the last step of a join. It starts
 * in planning_invite_ended(), once no join is in progress. `operator_` is copied. */
void planning_request_growth(struct meshd *meshd, const char *operator_);
void planning_invite_ended(struct meshd *meshd);
/* Adds `growing` and `not_grown`, which `ployzctl join` polls, to the status of the quorum. */
void planning_status(const struct tracker *tracker, json_t *status);
void planning_free_all(struct tracker *tracker);

/* --- change.c: meshd.quorum.change; change.h declares its steps */

void change_serve(struct bus_call *call, void *request, void *userdata);
void change_serve_progress(struct meshd *meshd, struct direct_call *call, const void *request);
/* Returns 0, or a negative errno with `failure` set. */
int change_begin(struct meshd *meshd, const struct quorum_order *order, struct failure *failure);
/* Finishes or undoes a change that was interrupted by a restart of meshd. */
void change_resume(struct meshd *meshd);
void change_free_all(struct tracker *tracker);

#endif
