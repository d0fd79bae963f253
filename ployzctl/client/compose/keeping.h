/* What a project keeps of its committed revision. These functions do nothing without the option
 * `keeps_variables`. */
#ifndef PLOYZ_PLOYZCTL_KEEPING_H
#define PLOYZ_PLOYZCTL_KEEPING_H

#include "ployzctl/client/compose/compose.h"

/* Returns the committed value of a variable that is not given, or NULL. */
const char *keeping_variable(struct compose *c, const char *name);
/* Refuses each such variable in a key whose value is not sealed. */
void keeping_check(struct compose *c, const struct node *project);
/* Whether the committed service has variables in place of an absent env file. */
bool keeping_has_env_file(const struct compose *c, const struct node *service);
/* Adds the committed variables that the service's env files lack. */
void keeping_env_file(const struct compose_service *s);
/* Whether the file is absent, and the namespace has the secret with this label. */
bool keeping_has_file(const struct compose *c, const char *path, const char *label);
/* Gives the service that secret at `target`, and returns true, if it has had it there. */
bool keeping_file(const struct compose_service *s, const char *path, const char *label,
		  const char *target);

#endif
