/* Refuses or questions a plan that looks like a mistake of the operator. */
#ifndef PLOYZ_PLOYZCTL_DEPLOY_MISTAKES_H
#define PLOYZ_PLOYZCTL_DEPLOY_MISTAKES_H

#include "ployzctl/client/deploy/deploy.h"

/* For a Compose project without `name`: adds a warning if it seems to replace another project.
 * See struct deploy_task for `is_foreign`. */
void mistakes_check_unnamed(struct plan *plan, const struct manifest *manifest, bool is_foreign);
void mistakes_drop_warnings(struct plan *plan, enum warning_kind kind);
/* Adds a refusal for each warning that the deploy would hide data, or replace another project. */
void mistakes_refuse(const struct ployzctl *ctl, struct plan *plan);
/* Refuses a plan that newly opens a route below a protected one. */
void mistakes_refuse_opening(struct ployzctl *ctl, struct plan *plan);
/* If a volume has been deleted, names its backup and requires a confirmation. Returns an exit
 * code, or 0 if the rollback may continue. */
int mistakes_confirm_rollback(struct deploy_task *task);

#endif
