/* The recent requests of the routes, summed over all gateways. Ages count back from the answers.
 * The http routes to one port of a service share their figures. */
#ifndef PLOYZ_PLOYZCTL_DIAGNOSIS_TRAFFIC_H
#define PLOYZ_PLOYZCTL_DIAGNOSIS_TRAFFIC_H

#include "lib/model/gateway/traffic.h"
#include "ployzctl/core/core.h"

/* --- traffic.c */

/* Sets *ret to the names and patterns of the namespaces that the context's key may see, which the
 * caller owns. Returns like await_answer(). */
int traffic_scope(struct ployzctl *ctl, bool mirror, char ***ret, struct failure *failure);
/* Only sends, like answers_ask_each(). A gateway refuses the request unless the key may see all of
 * its namespaces. After await_answers(), the functions of traffic-sum.c read `answers`. */
void traffic_ask(struct ployzctl *ctl, struct answers *answers, char *const *machines,
		 const struct traffic_request *request, uint64_t timeout_usec);
/* Asks the gateways of all members, and waits. A request without namespaces gets those of
 * traffic_scope(). A silent gateway is no error. Returns like await_answer(). */
int traffic_read(struct ployzctl *ctl, const struct snapshot *snapshot,
		 const struct traffic_request *request, uint64_t timeout_usec, struct answers *ret,
		 struct failure *failure);

/* --- traffic-sum.c */

enum traffic_source {
	TRAFFIC_ANSWERED,
	TRAFFIC_SILENT, /* no answer, a refusal, or an answer without history */
};
enum traffic_source traffic_source_of(const struct machine_answer *answer);
/* Returns the machines whose answer is of this kind. The caller owns the list. */
char **traffic_machines(const struct answers *answers, enum traffic_source source);

struct traffic_sum {
	/* See struct traffic_step; here, `errors` and `abandoned` include `interrupted`. */
	int64_t requests, errors, abandoned, total_ms, slow;
	/* The longest part of the period that a gateway has recorded. If it is 0, the figures are
	 * unknown rather than zero. */
	int64_t covered_ms;
	bool complete; /* every gateway has recorded the whole period */
};
/* Sums the requests with an age from `newest_ms` to `oldest_ms`. Both should be multiples of the
 * request's step, because a step that is partly in the period counts in proportion. A route
 * without http counts its connections, and has no errors. */
struct traffic_sum traffic_sum(const struct answers *answers, const char *ns,
			       const struct head_route *route, int64_t newest_ms,
			       int64_t oldest_ms);
/* Returns the sums of the last `period_ms` in steps of TRAFFIC_SAMPLE_MS, oldest first; the last
 * one is still growing. With `instance`, the sums are its own, from the gateways that suspect it.
 * The caller frees the array, which has TRAFFIC_STEPS(period_ms) items. */
struct traffic_sum *traffic_series(const struct answers *answers, const char *ns,
				   const struct head_route *route, const char *instance,
				   int64_t period_ms);
#define TRAFFIC_STEPS(period_ms) \
	((size_t)(((period_ms) + TRAFFIC_SAMPLE_MS - 1) / TRAFFIC_SAMPLE_MS))
/* Returns the instances that any gateway suspects. The caller owns the list. */
char **traffic_suspects(const struct answers *answers, const char *ns,
			const struct head_route *route);
/* Returns the usual share of abandoned requests, from 0 to 1. */
double traffic_usual_share(const struct answers *answers, const char *ns,
			   const struct head_route *route);
/* Returns the time since the last error of the route, or UINT64_MAX. */
uint64_t traffic_error_age_usec(const struct answers *answers, const char *ns,
				const struct head_route *route);
/* Whether two routes of a namespace share their figures, so that a total must count only one. */
bool traffic_is_shared(const struct head_route *a, const struct head_route *b);

/* --- route-judge.c (pure): the verdict on a route, for `status`, alerts and `deploy --watch` */

/* What the failed requests must exceed. The usual shares are from 0 to 1. */
struct route_limits {
	int percent;	       /* `max_errors` */
	double usual_errors;   /* of responses with 5xx */
	double usual_failures; /* of those and the abandoned requests together */
};
enum route_health {
	ROUTE_GOOD,
	ROUTE_DOUBTFUL, /* as good, but too few answers prove that earlier failures have ended */
	ROUTE_BURST,	/* too many requests have failed, but not for long enough */
	ROUTE_FAILING,
};
struct route_verdict {
	enum route_health health;
	struct traffic_sum period;  /* the requests that decide, in the last `covered_ms` */
	int64_t good_since;	    /* requests after the last step with a failure */
	const struct slot *replica; /* it fails while others answer, and `period` is its own */
};
/* Whether the share of failures is above `percent`, and clearly above the usual one. */
bool route_has_risen(const struct route_limits *limits, int64_t failures, int64_t requests);
/* Returns the route's limits, with the share of abandoned requests that the gateways find usual. */
struct route_limits route_limits_of(const struct answers *answers, const char *ns,
				    const struct head_route *route);
/* Judges the route and each of its replicas by the requests of the last `period_ms`. */
struct route_verdict route_judge(const struct answers *answers, const struct head *head,
				 const struct head_route *route, const struct route_limits *limits,
				 int64_t period_ms);
/* Whether most recent requests were answered, but slowly. */
bool route_is_slow(const struct answers *answers, const char *ns, const struct head_route *route);

#endif
