/* The verbs that show or control a deployed namespace: `ns` except `ns rm`, `diff`, `restart`,
 * `scale`, and `deploy ls`, `show`, `attach`, `cancel` and `sweep`.
 *
 * It may use syntax/, core/, workload/, diagnosis/, deploy/, copies/, attach/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_NAMESPACES_H
#define PLOYZ_PLOYZCTL_NAMESPACES_H

#include "lib/model/manifest/policy.h"
#include "ployzctl/core/core.h"

/* --- restart.c */

extern const struct verb_options options_restart, options_scale;
int verb_restart(struct ployzctl *ctl, const struct command *command);
int verb_scale(struct ployzctl *ctl, const struct command *command);

/* --- manifest.c */

int verb_ns_manifest(struct ployzctl *ctl, const struct command *command);

/* --- deploy-control.c */

extern const struct verb_options options_control, options_sweep;
int verb_deploy_attach(struct ployzctl *ctl, const struct command *command);
int verb_deploy_cancel(struct ployzctl *ctl, const struct command *command);
int verb_deploy_sweep(struct ployzctl *ctl, const struct command *command);

/* --- deploys.c */

extern const struct verb_options options_deploy_ls;
int verb_deploy_ls(struct ployzctl *ctl, const struct command *command);
int verb_deploy_show(struct ployzctl *ctl, const struct command *command);

/* --- diff.c */

int verb_diff(struct ployzctl *ctl, const struct command *command);

/* --- ns.c */

int verb_ns_ls(struct ployzctl *ctl, const struct command *command);
int verb_ns_show(struct ployzctl *ctl, const struct command *command);
int verb_ns_history(struct ployzctl *ctl, const struct command *command);

/* --- policy.c */

#define POLICY_KEYS 14 /* number of keys that `ns policy` can set */
/* Applies KEY=VALUE changes to a policy; KEY= restores the default. Returns 0, or a negative errno
 * and sets `failure`. */
int policy_apply(struct policy **policy, char *const *changes, struct failure *failure);
void policy_print(FILE *to, const struct policy *policy);
extern const struct verb_options options_ns_policy;
int verb_ns_policy(struct ployzctl *ctl, const struct command *command);

#endif
