/* Determines which machines run the store (the seats of the quorum), and changes that set.
 *
 * Changing between three and five stores, or replacing one of them, adds servers to the running
 * cluster and removes others. Every other change is a migration to the next generation. A migration
 * always starts or ends with a single store, whose machine is the coordinator. The coordinator
 * alone decides the outcome, with one write to quorum.json. A single coordinator costs no
 * availability, because the cluster depends on this machine just before or just after the migration
 * anyway.
 *
 * It may use wireguard/, state/, nats/, store/, members/, mesh/, leaves/ and lib/. */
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

/* A machine could report any generation, so a report that is more than this many generations ahead
 * is ignored. */
#define GENERATIONS_AHEAD_MAX 65536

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

/* --- batch.c: sends several requests and waits for all of them */

struct batch_item {
	struct batch *batch;
	char *key;		/* the machine or subject to which the request was sent */
	struct failure failure; /* empty if the request succeeded */
	void *answer;		/* a machine's answer */
	json_t *json;		/* a server's answer, even if it is an error */
	enum direct_verb verb;
	const struct codec_schema *schema; /* type of `answer` */
	struct direct_request *direct;
	struct bus_request *request;
};
struct batch {
	struct meshd *meshd;
	struct batch_item **items; /* in the order of the requests */
	size_t count, left;
	uint64_t server_usec; /* time limit of a request to a server */
	struct deferred *done;
};
struct batch *batch_new(struct meshd *meshd, loop_fn done, void *userdata);
void batch_free(struct batch *batch);
void batch_ask(struct batch *batch, const char *machine, enum direct_verb verb, const void *body,
	       uint64_t timeout_usec);
/* Exchanges quorum notes with a machine. */
void batch_sync(struct batch *batch, const char *machine);
/* Sends a request to a nats-server and takes ownership of `body` (may be NULL). The request fails
 * if `bus` is NULL. */
void batch_request(struct batch *batch, struct bus *bus, const char *subject,
		   const struct bus_headers *headers, json_t *body);
/* batch_stream() sends `STREAM.<verb>` for one stream of the store; batch_streams() sends
 * STREAM.INFO for every stream. */
void batch_stream(struct batch *batch, struct bus *bus, const char *verb, enum streams_id id,
		  json_t *body);
void batch_streams(struct batch *batch, struct bus *bus);
/* Calls `ask` for every other machine that is reachable. */
void batch_others(struct batch *batch, void (*ask)(struct batch *batch, const char *machine));
/* Call this after adding the last request; `done` is called from the event loop when all requests
 * have completed. */
void batch_run(struct batch *batch);
/* The first failure, borrowed, or NULL. */
const struct failure *batch_failure(const struct batch *batch);
/* Returns the first answer (borrowed) from `machine` to this verb, or NULL. */
void *batch_answer(const struct batch *batch, const char *machine, enum direct_verb verb);

/* --- tracker.c: keeps this machine's note current and applies it to the servers */

struct tracker;
/* Reads quorum.json. Returns 0, or a negative errno after logging the reason. */
int tracker_start(struct meshd *meshd, const struct direct_endpoint *endpoints);
/* Ends the exchanges with other machines. Call it once, before tracker_free(). */
void tracker_stop(struct tracker *tracker);
void tracker_free(struct meshd *meshd);
/* Saves and applies a changed copy of the note, and takes ownership of the copy. Returns 0, or a
 * negative errno with `failure` set, in which case the current note is unchanged. */
int tracker_update(struct tracker *tracker, struct quorum_note *note, struct failure *failure);
void tracker_apply(struct tracker *tracker);
/* The quorum whose server runs on this machine, borrowed, or NULL. */
const struct quorum *tracker_served(const struct tracker *tracker);
/* Whether the configured store server is running and answers; blocks for at most 0.5 s. */
bool tracker_server_runs(struct tracker *tracker);
/* Returns the note's contents to send to machine `to`; the caller owns the result. */
struct quorum_sync *tracker_offer(struct tracker *tracker, const char *to);
void tracker_take(struct tracker *tracker, const char *from, const struct quorum_sync *sync);
void tracker_serve(struct meshd *meshd, struct direct_call *call, const void *request);
/* Whether `machine` is the local machine or answers echo probes. */
bool tracker_reaches(const struct tracker *tracker, const char *machine);
/* Checks that the store is writable, which it is not during a migration. Returns 0, or a negative
 * errno with `failure` set. */
int tracker_require_writable(const struct meshd *meshd, struct failure *failure);
/* Call this after each poll of the store. */
void tracker_polled(struct tracker *tracker);
/* Restarts this machine's store at the request of another store machine during a change. */
void tracker_serve_restart(struct meshd *meshd, struct direct_call *call, const void *request);
json_t *tracker_status(const struct tracker *tracker);
/* Adds any problem with the quorum to the list. */
void tracker_check(const struct tracker *tracker, struct problem_list *list);

/* --- objections.c: the objections of other machines to the store */

/* Returns this machine's objection, or NULL; the caller owns it. */
struct objection *objections_own(const struct meshd *meshd);
/* Whether the machine has not been removed. */
bool objections_is_member(const struct meshd *meshd, const char *machine);
/* Adds what this machine has seen of the store, and its objection if it has one. */
void objections_offer(const struct meshd *meshd, struct quorum_sync *sync);
/* Whether a machine's note is about this machine's store, and that machine is still a member. */
bool objections_note_applies(const struct meshd *meshd, const char *from,
			     const struct quorum_sync *sync);
/* Replaces the machine's objection. `sync` is NULL if the machine has not answered. */
void objections_take(struct meshd *meshd, const char *from, const struct quorum_sync *sync);
/* Call this when an exchange of notes with the machine has failed. */
void objections_unanswered(struct meshd *meshd, const char *machine);
/* Iterates over the objections that count, like map_next(): machine → struct objection. */
const struct map_item *objections_next(const struct meshd *meshd, const struct map_item *after);
/* Returns 0 if there is none, or a negative errno with `failure` set. */
int objections_refuse(const struct meshd *meshd, struct failure *failure);
/* Whether the machine with this id or name objects. */
bool objections_include(const struct meshd *meshd, const char *machine);
void objections_free(struct tracker *tracker);

/* --- verify.c: checks the store against the local mirrors and the other machines */

enum verify_depth {
	VERIFY_LAST_ENTRIES, /* the entries on which a change is based; takes at most 3 s */
	VERIFY_ALL_ENTRIES,
};
/* Refuses the call if the store is contradicted; otherwise passes it to `then`, with meshd. */
void verify_then(struct meshd *meshd, enum verify_depth depth, struct bus_call *call,
		 bus_endpoint_fn then);
/* Answers store.check. */
void verify_serve(struct bus_call *call, void *request, void *userdata);
void verify_free_all(struct tracker *tracker);

/* --- repair.c: moves the leaders off a damaged store, and serves store.repair */

#define NEXT_RECOVER "run `ployzctl recover` to rebuild it from the local mirrors"
/* Whether this machine runs one of several stores, and the quorum is not being changed. */
bool repair_is_replicated(const struct meshd *meshd);
/* Records that this machine's replica of a stream has lost entries that `witness` has. */
void repair_mark(struct meshd *meshd, const char *stream, const char *witness);
/* Records what a recount of a single store has found. Changes continue, because their basis is
 * compared with the mirrors; but a recovery is offered and permitted. */
void repair_note_recount(struct meshd *meshd, enum streams_id id, bool damaged);
/* Returns a stream of the single store that has unreadable entries, or NULL. */
const char *repair_unreadable(const struct meshd *meshd);
/* Call this after each poll of the store. */
void repair_polled(struct meshd *meshd);
void repair_check(const struct meshd *meshd, struct problem_list *list);
void repair_serve(struct bus_call *call, void *request, void *userdata);
void repair_free(struct tracker *tracker);

/* --- recount.c: finds out whether a leader counts entries that it cannot read */

struct recount;
enum recount_result { RECOUNT_INTACT, RECOUNT_DAMAGED, RECOUNT_UNKNOWN };
/* `leader` is borrowed, and NULL for a single store. Only a complete reading shows that it is
 * intact. Called once, from the loop, within 25 s; it may free the recount. */
typedef void (*recount_fn)(enum recount_result result, const char *leader, void *userdata);
struct recount *recount_start(struct meshd *meshd, enum streams_id id, recount_fn fn,
			      void *userdata);
void recount_free(struct recount *recount);

/* --- scrub.c: checks this machine's replicas for damage that no mirror shows */

/* Call this after each poll of the store; a check accompanies each audit in the background. */
void scrub_polled(struct tracker *tracker);
void scrub_free(struct tracker *tracker);

/* --- require.c: preconditions of requests */
/* Refuses a request that needs the store unless the verdict is STORE_GOOD. Returns 0, or a negative
 * errno with `failure` set. */
int require_good_store(const struct meshd *meshd, struct failure *failure);
/* Like require_good_store(), and also refuses while another machine objects to the store. */
int require_store_without_objection(const struct meshd *meshd, struct failure *failure);
/* Refuses changes to the store's streams if this machine does not run a store. Returns 0, or a
 * negative errno with `failure` set. */
int require_local_store(const struct meshd *meshd, struct failure *failure);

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
