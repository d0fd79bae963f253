/* The host names of slots with data. Some programs, such as RabbitMQ, find their data by that name.
 *
 * The default depends only on the service and the slot, so it is the same in a branch and in
 * another cluster. A slot whose container has had another name keeps that one. `names` below maps
 * SERVICE.SLOT to a host name. */
#ifndef PLOYZ_MODEL_HOSTNAME_H
#define PLOYZ_MODEL_HOSTNAME_H

#include "lib/model/namespace/instance.h"

#define HOSTNAME_LENGTH 12 /* hex digits, as in the names that the engines choose */

/* Whether the name, which may be NULL, has that form, and so cannot be that of a service. */
bool hostname_is_valid(const char *name);
/* Whether the service, which may be NULL, mounts a volume or writes to a host path. */
bool hostname_is_needed(const struct service *service);
/* Returns the slot's entry (borrowed), or NULL. */
const char *hostnames_get(const struct pairs *names, const char *service, int64_t slot);
/* Returns the slot's entry or its default. The caller frees the result. */
char *hostnames_choose(const struct pairs *names, const char *service, int64_t slot);
/* Adds the name of the instance's container, unless its slot has an entry. Accepts NULL. */
void hostnames_add(struct pairs *names, const struct instance *instance);
bool hostnames_is_default(const struct pair *entry);

#endif
