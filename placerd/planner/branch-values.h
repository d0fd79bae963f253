/* The refusals of a plan that would lose the own values of a branch. */
#ifndef PLOYZ_PLACERD_BRANCH_VALUES_H
#define PLOYZ_PLACERD_BRANCH_VALUES_H

#include "placerd/planner/planner.h"

/* Checks the variables of `branch --env`. */
void branch_values_check_env(struct planning *planning);
/* Checks the secrets with own values. `input` has the manifest as the client has sent it. */
void branch_values_check_secrets(struct plan *plan, const struct plan_input *input);

#endif
