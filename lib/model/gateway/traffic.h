/* What a gateway has served: its counters, their recent history, and the failed and slow requests.
 * routed keeps all of it in memory only. */
#ifndef PLOYZ_MODEL_TRAFFIC_H
#define PLOYZ_MODEL_TRAFFIC_H

#include "lib/codec/codec.h"

#define TRAFFIC_SAMPLE_MS 5000
#define TRAFFIC_HISTORY_MS 900000
#define TRAFFIC_RECENT_MS 300000   /* for `recent_errors` of a route_view */
#define TRAFFIC_SUSPECT_PERCENT 50 /* of its requests must fail before an instance is listed */
#define TRAFFIC_UNRECORDED (-1)
#define TRAFFIC_SLOW_MS 1000 /* until the response begins */

struct traffic_request {    /* routed.traffic */
	char **namespaces;  /* as for operator_list_matches() */
	int64_t history_ms; /* 0: only the counters */
	int64_t step_ms;    /* 0: the whole history is one step */
};
/* The samples that began between `age_ms` and one step earlier. No request in them is older than
 * that, but some are up to TRAFFIC_SAMPLE_MS newer than `age_ms`. */
struct traffic_step {
	int64_t age_ms;
	int64_t requests;    /* that have ended */
	int64_t errors;	     /* responses with 5xx, and `abandoned` */
	int64_t abandoned;   /* the client left after a long wait for a silent service */
	int64_t total_ms;    /* estimated sum of the times until the response began */
	int64_t interrupted; /* like `abandoned`, but others were answered; not in `errors` */
	int64_t slow;	     /* those whose response began after TRAFFIC_SLOW_MS */
};
/* An instance whose recent requests have mostly failed. Its steps begin with its first failure. */
struct replica_traffic {
	char *instance;
	struct traffic_step *steps;
	size_t n_steps;
};
#define STATUS_CLASSES 5
struct port_traffic {
	char *ns, *service, *port;
	bool http;
	int64_t requests; /* without `http`: connections */
	int64_t connect_errors;
	int64_t responses[STATUS_CLASSES]; /* 1xx to 5xx */
	struct traffic_step *steps;	   /* newest first; none for a step without requests */
	size_t n_steps;
	int64_t error_age_ms;	/* no error in `steps` is newer */
	int64_t usual_permille; /* of requests that are abandoned or interrupted; 0 if unknown */
	struct replica_traffic *suspects;
	size_t n_suspects;
};
struct traffic {
	struct port_traffic *ports;
	size_t n_ports;
	int64_t recorded_ms; /* how far back the history goes, or TRAFFIC_UNRECORDED */
	int64_t step_ms;     /* a multiple of the wanted step, if the answer would be too large */
};

struct failures_request { /* routed.failures */
	char *ns;
	char *service;	    /* NULL: all */
	int64_t after_usec; /* only requests with a later `at_usec` */
	bool slow;	    /* also the slow requests */
};
struct failed_request {
	int64_t at_usec; /* when it ended, since the epoch */
	char *service;
	char *instance;		    /* NULL: it was sent to none */
	char *method, *host, *path; /* the client's text, which may be truncated */
	int64_t status;		    /* 0: no response was sent */
	int64_t duration_ms;
	char *end;    /* HAProxy's termination state, such as `sH` */
	char *reason; /* who ended the request, as text */
	char *id;     /* its header X-Request-Id, or NULL */
	bool slow;    /* it has not failed, but took over TRAFFIC_SLOW_MS */
	int64_t waited_ms,
		response_ms; /* of a slow one: for an instance, and then for its response */
};
struct failed_requests {
	struct failed_request *requests; /* oldest first */
	size_t n_requests;
	int64_t since_usec;   /* when the namespace's record begins, since the epoch */
	int64_t dropped;      /* failed requests of the namespace that are not in the record */
	int64_t slow_dropped; /* the same for the slow ones, if they were requested */
};

DEFINE_MODEL(traffic_request);
DEFINE_MODEL(traffic);
DEFINE_MODEL(failures_request);
DEFINE_MODEL(failed_request);
DEFINE_MODEL(failed_requests);

#endif
