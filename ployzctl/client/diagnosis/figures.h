/* The figures of a route that `top`, `describe` and the page show. */
#ifndef PLOYZ_PLOYZCTL_DIAGNOSIS_FIGURES_H
#define PLOYZ_PLOYZCTL_DIAGNOSIS_FIGURES_H

#include "ployzctl/client/diagnosis/traffic.h"

#define FIGURES_PERIOD_MS 60000

struct route_figures {
	int64_t period_ms;
	int64_t requests, errors, abandoned;
	int64_t response_ms, slow;
	bool partial;
};
DEFINE_MODEL(route_figures);

/* Whether the gateways pass the route's requests to its service, and see the responses. */
bool figures_exist(const struct head_route *route);
/* Returns how to make it an http route if the gateways cannot read its responses, or else NULL. The
 * caller owns the result. */
char *figures_remedy(const struct head_route *route);
/* Adds a note with that step for each such route. */
void figures_note_unmeasured(const struct head *head, struct problem_list *notes);
/* Sums the answers to a request for FIGURES_PERIOD_MS. Returns NULL if the route has no figures, or
 * no gateway has reported them. The caller owns the result. */
struct route_figures *figures_of(const struct answers *answers, const char *ns,
				 const struct head_route *route);

#endif
