/* What a restored service gives up if the planner finds no machine for it. */
#ifndef PLOYZ_MODEL_REDUCTION_H
#define PLOYZ_MODEL_REDUCTION_H

#include "lib/model/namespace/plan.h"

enum { RESERVES_CPUS = 1, RESERVES_MEMORY = 2 };
struct reduction {
	unsigned dropped; /* RESERVES_*: the reservations that become mere limits */
	int64_t replicas; /* 0: it keeps all */
};

/* Returns the service that is refused, or NULL. *ret_key is the rest of the refusal's path, such as
 * `.publish`. Both are borrowed. */
const struct service *reduction_subject(const struct manifest *manifest,
					const struct plan_refusal *refusal, const char **ret_key);
/* Chooses the next reduction that may remove such a refusal of `plan`. Returns false if none is
 * left. */
bool reduction_widen(struct reduction *reduction, const struct service *service, const char *key,
		     const struct plan *plan);
/* Changes the service, and adds a line to `notes` for each change. */
void reduction_apply(const struct reduction *reduction, struct service *service, char ***notes);

#endif
