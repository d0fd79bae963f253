/* Reads the variables that `branch --env` has given to a namespace. */
#ifndef PLOYZ_PLOYZCTL_BRANCH_VARIABLES_H
#define PLOYZ_PLOYZCTL_BRANCH_VARIABLES_H

#include "ployzctl/client/deploy/deploy.h"

/* Appends those that `env` does not replace, from the last revision with services. Returns 0, or an
 * exit code after printing an error. */
int branch_variables_read(struct ployzctl *ctl, const struct head *head, struct pairs *env);

#endif
