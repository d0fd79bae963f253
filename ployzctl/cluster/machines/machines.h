/* The verbs `machine`, `region`, `rebalance`, `heal` and `risk`: they manage the machines.
 *
 * It may use core/, secrets/, gateway/, workload/, diagnosis/, quorum/, deploy/, copies/, access/
 * and lib/. */
#ifndef PLOYZ_PLOYZCTL_MACHINES_H
#define PLOYZ_PLOYZCTL_MACHINES_H

#include "lib/model/cluster/quorum.h"
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/cluster/access/access.h"
#include "ployzctl/core/core.h"

struct invite_request;

/* --- invite.c */

#define INVITE_ENDPOINT_ROW(type)                                               \
	{ "endpoint",                                                           \
	  CONFIG_STRING,                                                        \
	  offsetof(type, endpoint),                                             \
	  NULL,                                                                 \
	  "ADDR",                                                               \
	  "public ADDRESS[:PORT] of the inviting machine, if it is behind NAT", \
	  0,                                                                    \
	  0 }
/* Checks the value of that option, which may be NULL. Returns 0, or a negative errno and sets
 * `failure`. */
int invite_check_endpoint(const char *endpoint, struct failure *failure);
/* Generates keys, requests an invite from the session's machine and runs the loop until the answer
 * arrives. Returns 0, -EINTR if the loop has ended, or another negative errno and sets `failure`.
 * `endpoint` has passed that check. Free the token with secret_text_free. */
int invite_issue(struct ployzctl *ctl, const struct invite_request *terms, const char *endpoint,
		 char **ret_token, struct failure *failure);
extern const struct verb_options options_machine_invite;
int verb_machine_invite(struct ployzctl *ctl, const struct command *command);

/* --- machine-secrets.c */

/* Adds a note with the secrets in use that the machine with this id can decrypt. */
void machine_secrets_find(struct ployzctl *ctl, const char *machine, struct problem_list *notes);
/* Implements `machine rm --wiped`. Returns the exit code. */
int machine_secrets_wiped(struct ployzctl *ctl, const char *machine, bool only_dismissed);

/* --- machine-loss.c */

/* What the removal of a machine gives up. */
struct machine_loss {
	struct volume_loss loss;
	bool known;	/* the heads were read */
	char **records; /* of its volumes, as from volume_record_key() */
	char **copies;	/* one key for each snapshot, standby and unrecorded copy */
	bool silent;	/* the machine has not listed its copies */
};
void machine_loss_clear(struct machine_loss *loss);
/* These two run the loop, and return 0 or an exit code after printing an error. The first prints
 * the losses with their next steps, and fills `ret`. */
int machine_loss_warn(struct ployzctl *ctl, const char *machine, bool force,
		      struct machine_loss *ret);
/* Refuses the removal if the machine has a copy that was not shown, or has returned. meshd refuses
 * a volume that was not shown, but does not know the other copies. */
int machine_loss_check(struct ployzctl *ctl, const char *machine, const struct machine_loss *shown);

/* --- machine.c */

/* Prints a member as `field value` lines. `facts` and `region` may be NULL. */
void machine_print(FILE *to, const struct member *member, const struct machine_facts *facts,
		   const struct region *region, uint64_t now_usec);
extern const struct verb_options options_machine_ls;
int verb_machine_ls(struct ployzctl *ctl, const struct command *command);
int verb_machine_inspect(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_machine_label;
int verb_machine_label(struct ployzctl *ctl, const struct command *command);
int verb_machine_rename(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_machine_state;
int verb_machine_activate(struct ployzctl *ctl, const struct command *command);
int verb_machine_standby(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_machine_rm;
int verb_machine_rm(struct ployzctl *ctl, const struct command *command);

/* --- drain.c; drain.h declares the rest of a drain */

extern const struct verb_options options_drain;
int verb_machine_drain(struct ployzctl *ctl, const struct command *command);

/* --- rebalance.c */

extern const struct verb_options options_rebalance;
int verb_rebalance(struct ployzctl *ctl, const struct command *command);

/* --- heal.c */

extern const struct verb_options options_heal;
int verb_heal(struct ployzctl *ctl, const struct command *command);

/* --- endpoint.c */

int verb_machine_endpoint(struct ployzctl *ctl, const struct command *command);

/* --- rtt.c */

int verb_machine_rtt(struct ployzctl *ctl, const struct command *command);

/* --- region.c */

/* Validates the name of a region. Returns 0, or an exit code after printing an error. */
int region_argument(const char *word);
int verb_region_ls(struct ployzctl *ctl, const struct command *command);
int verb_region_set(struct ployzctl *ctl, const struct command *command);
int verb_region_rm(struct ployzctl *ctl, const struct command *command);

#endif
