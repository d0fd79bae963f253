/* `ployzctl failover`: carries out the recovery that placerd plans for `risk`.
 *
 * It may use core/, gateway/, diagnosis/, quorum/, deploy/, copies/, offsite/ and lib/. The int
 * functions return 0, or an exit code after printing an error. */
#ifndef PLOYZ_PLOYZCTL_FAILOVER_H
#define PLOYZ_PLOYZCTL_FAILOVER_H

#include "ployzctl/data/offsite/restore.h"

/* --- consent.c (pure) */

const struct risk_deploy *consent_deploy(const struct risk_loss *loss, const char *ns);
/* Whether the namespace's deploy in `fresh` gives up nothing but what `agreed` has shown. */
bool consent_covers(const struct risk_loss *agreed, const struct risk_loss *fresh, const char *ns);
/* Whether a backup has the writes that `agreed` has shown for the volume. */
bool consent_covers_backup(const struct risk_loss *agreed, const char *ns,
			   const struct restored_volume *volume);
/* Returns a line for each service and mounted volume that the lost machines still have. The caller
 * owns the list. */
char **consent_missing(const struct risk_loss *loss);

/* --- machines.c */

/* Sets *ret to the ids of the named machines, once no member reaches them and the store has a
 * quorum. It runs `recover` if that is necessary. */
int machines_await_loss(struct ployzctl *ctl, char *const *names, char ***ret);

/* --- deploy.c */

/* One run of the command, over all namespaces. */
struct failover_task {
	struct ployzctl *ctl;
	struct risk_request request;
	struct risk *agreed;
	struct backup_source source;
	enum { SOURCE_CLOSED, SOURCE_OPEN, SOURCE_FAILED } source_state;
};
/* Brings the downloads and makes the deploy. If a service is the cause of a failure, it is added to
 * `request.skipped`. EXIT_STALE also asks for a new plan. */
int failover_deploy(struct failover_task *failover, const struct risk_deploy *deploy);
/* Opens the repository, unless that was tried. Returns whether it can be read. */
bool failover_open_source(struct failover_task *failover);

/* --- failover.c */

extern const struct verb_options options_failover;
int verb_failover(struct ployzctl *ctl, const struct command *command);

#endif
