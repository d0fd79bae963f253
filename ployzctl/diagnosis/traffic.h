/* The recent requests of the routes, summed over all gateways. Ages count back from the answers.
 * The http routes to one port of a service share their figures. */
#ifndef PLOYZ_PLOYZCTL_DIAGNOSIS_TRAFFIC_H
#define PLOYZ_PLOYZCTL_DIAGNOSIS_TRAFFIC_H

#include "lib/model/traffic.h"
#include "ployzctl/ployzctl.h"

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
	TRAFFIC_SILENT,	 /* no answer, or a refusal; see the answer's failure */
	TRAFFIC_TOO_OLD, /* its version keeps no history */
};
enum traffic_source traffic_source_of(const struct machine_answer *answer);
/* Returns the machines whose answer is of this kind. The caller owns the list. */
char **traffic_machines(const struct answers *answers, enum traffic_source source);

struct traffic_sum {
	int64_t requests, errors, abandoned, total_ms; /* see struct traffic_step */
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
/* Returns the sums of the last `count` steps, oldest first. The last one is still growing, and
 * lacks up to TRAFFIC_SAMPLE_MS. The caller frees the array. */
struct traffic_sum *traffic_series(const struct answers *answers, const char *ns,
				   const struct head_route *route, int64_t step_ms, size_t count);
/* Returns the time since the last error of the route, or UINT64_MAX. */
uint64_t traffic_error_age_usec(const struct answers *answers, const char *ns,
				const struct head_route *route);
/* Whether two routes of a namespace share their figures, so that a total must count only one. */
bool traffic_is_shared(const struct head_route *a, const struct head_route *b);

#endif
