/* The verb `risk`, and the text of a planned recovery (part of cluster.h). */
#ifndef PLOYZ_PLOYZCTL_CLUSTER_RISK_H
#define PLOYZ_PLOYZCTL_CLUSTER_RISK_H

#include "lib/model/recovery/risk.h"
#include "ployzctl/client/diagnosis/diagnosis.h"

/* --- risk-text.c */

/* Prints one row for each loss. */
/* The lines of a loss about its services after the failover, and those about its data. */
void risk_print_returning(FILE *to, const struct risk_loss *loss);
void risk_print_data(FILE *to, const struct risk_loss *loss);
void risk_print_table(const struct risk *risk);
/* Prints the indented lines that describe one loss. */
void risk_print_loss(FILE *to, const struct risk_loss *loss);

/* --- risk.c */

/* Prints on stderr what stops when this machine is removed, and how it returns. Returns false if
 * the cluster cannot plan that. */
bool risk_warn_of_removal(struct ployzctl *ctl, const char *machine, bool silent);
extern const struct verb_options options_risk;
int verb_risk(struct ployzctl *ctl, const struct command *command);

#endif
