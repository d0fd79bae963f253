/* What a copy keeps through every deploy: its isolation, its passwords and its certificates. */
#ifndef PLOYZ_MODEL_SAFEGUARDS_H
#define PLOYZ_MODEL_SAFEGUARDS_H

#include "lib/model/namespace/deploy.h"
#include "lib/model/namespace/namespace.h"

/* Returns the lineage (borrowed) that a deploy with this verb keeps, or NULL. `head` may be NULL.
 */
const struct lineage *safeguards_lineage(const struct head *head, const char *verb);
/* Whether the namespace is internal, or is becoming that. */
bool safeguards_is_internal(const struct head *head);
/* Both return a field of the head from the request's opening entry on: `internal` and `copy_of`
 * (borrowed). `head` may be NULL. */
bool safeguards_next_internal(const struct head *head, const struct deploy_request *request);
const char *safeguards_next_copy_of(const struct head *head, const struct deploy_request *request);
/* Refuses a request that would start services under the name of a removed copy, or whose `internal`
 * or `not_a_copy` cannot take effect. `head` may be NULL. Returns like safeguards_check(). */
int safeguards_check_name(const struct head *head, const struct deploy_request *request,
			  struct failure *failure);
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
