/* What a branch keeps through every deploy: its isolation, its passwords and its certificates. */
#ifndef PLOYZ_MODEL_SAFEGUARDS_H
#define PLOYZ_MODEL_SAFEGUARDS_H

#include "lib/model/namespace/namespace.h"

/* Returns the lineage (borrowed) that a deploy with this verb keeps, or NULL. `head` may be NULL.
 */
const struct lineage *safeguards_lineage(const struct head *head, const char *verb);
/* Whether the namespace is an internal branch, or is becoming one. */
bool safeguards_is_internal(const struct head *head);
/* A copy of a branch has its data and its keys, so it gets its safeguards too. */
void safeguards_inherit(struct lineage *lineage, const struct lineage *parent);
/* Calls lineage_protect() with the version of the passwords that `head`, which may be NULL, uses.
 */
void safeguards_apply(const struct lineage *lineage, const struct head *head,
		      struct manifest *manifest);
/* Both refuse what would get around a safeguard: they return 0, or a negative errno and set
 * `failure`. The first is for a service of an internal branch. */
int safeguards_check_service(const char *ns, const struct service *service,
			     struct failure *failure);
int safeguards_check(const struct lineage *lineage, const struct manifest *manifest,
		     struct failure *failure);

#endif
