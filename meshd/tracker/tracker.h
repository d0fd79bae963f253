/* Tracks which machines run the store, by exchanging notes with the other machines, and keeps the
 * servers and the leaf link in line with the result.
 *
 * It may use state/, nats/, store/, members/, mesh/, leaves/ and lib/. */
#ifndef PLOYZ_MESHD_TRACKER_H
#define PLOYZ_MESHD_TRACKER_H

#include "lib/ployz.h"
#include "meshd/mesh/mesh.h"

/* A machine could report any generation, so a report that is more than this many generations ahead
 * is ignored. */
#define GENERATIONS_AHEAD_MAX 65536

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

/* --- tracker-reach.c */

/* Whether `machine` is the local machine or answers echo probes. Until a machine has had time to
 * answer, it counts as reachable if it has an endpoint. */
bool tracker_reaches(const struct tracker *tracker, const char *machine);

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

#endif
