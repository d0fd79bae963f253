/* Declarations for the record of recent traffic: HAProxy's counters, their history, and the failed
 * requests (part of routed.h). Times are CLOCK_BOOTTIME, unless they are since the epoch. */
#ifndef PLOYZ_ROUTED_TRAFFIC_H
#define PLOYZ_ROUTED_TRAFFIC_H

#include "lib/model/gateway/traffic.h"
#include "routed/haproxy.h"

#define SAMPLE_USEC (TRAFFIC_SAMPLE_MS * 1000ULL)
#define SAMPLES (TRAFFIC_HISTORY_MS / TRAFFIC_SAMPLE_MS)
#define FAILURES_MAX 500 /* for each namespace */
#define SLOW_MAX 100	 /* likewise; an answer has at most FAILURES_MAX with these */
/* A client that leaves sooner than this has not waited for the service. */
#define ABANDONED_MS 900

/* --- history.c */

struct sample {
	uint64_t number; /* its beginning, divided by SAMPLE_USEC */
	int64_t requests, errors, abandoned, interrupted, total_ms, slow;
};
/* The share of requests whose clients usually leave, as those of long polls do. */
struct usual_share {
	double share;
	bool known;
	uint64_t first_usec;	/* of the first request */
	uint64_t period_usec;	/* when the current period began; 0: no client has left yet */
	int64_t requests, left; /* in that period */
};
/* The traffic of one backend of the table, or of one of its instances. */
struct history {
	struct sample samples[SAMPLES]; /* indexed by number, modulo SAMPLES */
	uint64_t changed_usec;
	uint64_t answered_usec; /* no successful response is newer */
	uint64_t failed_usec;	/* no error is newer; 0: there was none */
	int64_t uncounted;	/* responses with 5xx that were logged since the last reading */
	int64_t unanswered;	/* abandoned, unless the next reading finds a successful response */
	int64_t unanswered_ms;	/* how long their clients have waited */
	struct usual_share usual;
};
/* Call it when a client has left, before its request is added. */
void history_note_leaving(struct history *history, uint64_t now_usec, int64_t waited_ms);
/* Adds the counts to the sample that contains `at_usec`. */
void history_add(struct history *history, uint64_t at_usec, const struct sample *counts);
/* Sets the steps of `port`; `step_ms` must be positive. */
void history_steps(const struct history *history, uint64_t now_usec, int64_t history_ms,
		   int64_t step_ms, struct port_traffic *port);
/* Whether the errors exceed `percent` in some period of up to TRAFFIC_RECENT_MS that ends now. If
 * that holds on no gateway, it does not hold for their sum, and a check needs no history. */
bool history_has_recent_errors(const struct history *history, uint64_t now_usec, int percent);

/* --- slow.c */

struct slow_request {
	struct failed_request request;
	uint64_t kind;
	size_t alike; /* the kept requests of that kind, with this one */
};
struct slow_requests {
	struct slow_request *items; /* oldest first */
	size_t count;
	int64_t dropped;
};
/* Takes ownership of the request's members, and keeps at most SLOW_MAX requests. */
void slow_keep(struct slow_requests *slow, struct failed_request request);
void slow_clear(struct slow_requests *slow);

/* --- records.c: `records` maps each namespace that has had a route to its record */

struct traffic_record {
	int64_t first_revision; /* of the head; negative until that is known */
	struct map histories;	/* owner → struct history */
	struct map replicas;	/* `OWNER INSTANCE` → struct history, from its first failure on */
	struct failed_request *failures; /* a ring of FAILURES_MAX, or NULL */
	int64_t n_failures;		 /* including those that were overwritten */
	int64_t unlogged; /* responses with 5xx in the counters, minus those in the log */
	struct slow_requests slow;
};
/* Adds a record for each namespace of the table, and drops those of removed namespaces and the
 * expired histories. `view` is NULL while the table is the saved one. */
void records_settle(struct map *records, const struct table *table, const struct view *view,
		    uint64_t now_usec);
void records_clear(struct map *records);
/* These lookups by a backend's owner return a borrowed pointer, or NULL. */
struct traffic_record *records_find(const struct map *records, const char *owner);
struct history *records_history(const struct map *records, const char *owner);
/* Returns the owner's history (borrowed), which is created if necessary. */
struct history *records_open_history(struct traffic_record *record, const char *owner,
				     uint64_t now_usec);
/* The same for an instance that has failed a request. It is then followed for TRAFFIC_RECENT_MS. */
struct history *records_open_replica(struct traffic_record *record, const char *owner,
				     const char *instance, uint64_t now_usec);
/* Returns the history (borrowed) of an instance that is followed, or NULL. */
struct history *records_replica(const struct map *records, const char *owner, const char *instance,
				uint64_t now_usec);
bool records_follow_replicas(const struct map *records, uint64_t now_usec);
/* Like records_replica(), if the server is in use, is one of several, and mostly fails. */
const struct history *records_suspect(const struct map *records,
				      const struct table_backend *backend, size_t server,
				      uint64_t now_usec);

/* --- counters.c */

#define COUNTERS_COMMAND "show stat -1 2 -1"
#define COUNTERS_WITH_SERVERS_COMMAND "show stat -1 6 -1"

/* One backend of a process. Unlike the counters of its servers, these outlast a deploy, and
 * include the requests that found no instance. */
struct backend_counters {
	char *owner; /* NULL: the table does not use the backend */
	bool http;
	int64_t sessions, connect_errors;
	int64_t responses[STATUS_CLASSES];
	int64_t ended;	    /* requests, including those without a response */
	int64_t average_ms; /* HAProxy's moving average of the response time */
	int64_t slowest_ms; /* since the last `clear counters` */
};
/* The last reading of one process of HAProxy. */
struct counters {
	int64_t pid;
	uint64_t read_usec;
	struct map backends; /* name → struct backend_counters */
	struct map servers;  /* `BACKEND,SERVER` → 1 + its good responses, if it is followed */
};
void counters_clear(struct counters *counters);
/* Takes a reply to either command, and adds what has happened since the last reading to
 * `records`, unless that is NULL. `table` is NULL for an old process, whose backends keep their
 * owners. Returns 0 or -EBADMSG. */
int counters_take(struct counters *counters, const char *reply, const struct table *table,
		  const struct map *records, uint64_t now_usec);

/* --- failures.c */

/* Records a line of HAProxy's log if it is about a failed or slow request. `at_usec` is since the
 * epoch. The line is modified. */
void failures_take(const struct map *records, const struct table *table, char *line,
		   uint64_t at_usec, uint64_t now_usec);
/* Adds the wanted requests to `list`, and advances its `since_usec` if some were overwritten. */
void failures_list(const struct traffic_record *record, const struct failures_request *request,
		   struct failed_requests *list);

#endif
