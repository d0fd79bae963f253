/* The verb `risk` (part of machines.h). */
#ifndef PLOYZ_PLOYZCTL_CLUSTER_RISK_H
#define PLOYZ_PLOYZCTL_CLUSTER_RISK_H

#include "lib/model/recovery/risk.h"
#include "ployzctl/client/diagnosis/diagnosis.h"

/* --- risk.c */

/* Prints on stderr what stops when this machine is removed, and how it returns. Returns false if
 * the cluster cannot plan that. */
bool risk_warn_of_removal(struct ployzctl *ctl, const char *machine, bool silent);
extern const struct verb_options options_risk;
int verb_risk(struct ployzctl *ctl, const struct command *command);

#endif
