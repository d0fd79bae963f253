/* `ployzctl failover`: carries out the recovery that placerd plans for `risk`.
 *
 * It may use core/, gateway/, diagnosis/, quorum/, deploy/, copies/, attach/, offsite/ and lib/.
 * The int functions return 0, or an exit code after printing an error. */
#ifndef PLOYZ_PLOYZCTL_FAILOVER_H
#define PLOYZ_PLOYZCTL_FAILOVER_H

#include "lib/model/cluster/quorum.h"
#include "lib/model/rules/liveness.h"
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/data/offsite/restore.h"

/* --- consent.c (pure decision) */

/* What does not work after a failover. */
struct failover_gaps {
	char **lines;
	char **namespaces; /* that the lines concern */
};
void consent_gaps_clear(struct failover_gaps *gaps);
/* Takes ownership of the line. */
void consent_add_gap(struct failover_gaps *gaps, const char *ns, char *line);

const struct risk_deploy *consent_deploy(const struct risk_loss *loss, const char *ns);
/* Whether the namespace's deploy in `fresh` gives up nothing but what `agreed` has shown. */
bool consent_covers(const struct risk_loss *agreed, const struct risk_loss *fresh, const char *ns);
/* Whether a backup has the writes that `agreed` has shown for the volume. */
bool consent_covers_backup(const struct risk_loss *agreed, const char *ns,
			   const struct restored_volume *volume);
/* Returns a gap for each service and mounted volume that the lost machines still have. One of the
 * `branches` is added to *down_branches instead. */
struct failover_gaps consent_missing(const struct risk_loss *loss, char *const *branches,
				     char ***down_branches);
/* Returns the question, which is static. */
const char *consent_question(const struct risk_loss *loss);
/* Whether the plan lacks a service or a mounted volume, apart from those of `branches`. */
bool consent_leaves_out(const struct risk_loss *loss, char *const *branches);
/* Adds a line for each migration that the head's failover has not completed. Returns whether there
 * is one. */
bool consent_add_unmigrated(const struct head *head, char *const *lost, struct failover_gaps *gaps);
/* Whether the namespace's last revision is a failover, apart from restarts and heals. */
bool consent_follows_failover(const struct head *head);

/* --- retry.c (pure decision); `skipped` is that of struct risk_request */

/* Leaves a service out of the next plans. The first reason stays. */
void retry_skip_service(struct pairs *skipped, const char *ns, const char *service,
			const char *reason);
/* The same for the services that mount a volume whose backup cannot be read. */
void retry_skip_volume(struct pairs *skipped, const struct restoration *restoration,
		       const char *volume);
/* The same for the services whose image only the backup has. Returns whether there is one. */
bool retry_skip_images(struct pairs *skipped, const struct restoration *restoration);
/* Whether a namespace is planned and deployed again after a deploy that has ended with `code`.
 * `skips`: that deploy has added to `skipped`. *stale_plans is 0 at first. */
bool retry_is_due(int code, bool skips, unsigned *stale_plans);

/* --- absence.c (pure decision); `names` are the ids or names that the operator has given */

enum absence_store {
	ABSENCE_ANSWERS,  /* a named machine answers */
	ABSENCE_READY,	  /* every store answers */
	ABSENCE_SETTLING, /* the store keeps its quorum, and may be electing leaders */
	ABSENCE_UNNAMED,  /* it has no quorum, and some silent stores are not named */
	ABSENCE_RECOVER,  /* it has no quorum, and all silent stores are named */
};
/* Adds to *ret_machines the machine that answers, or the silent stores that are not named. */
enum absence_store absence_judge_store(const struct quorum_plan *plan, char *const *names,
				       char ***ret_machines);
/* Whether the machines that answer agree that the store is `usable`, or that it is not. A usable
 * store has all its streams. */
bool absence_store_is_settled(const struct quorum_plan *plan, bool usable);
/* Whether the meshd that has made the list gets the machine's echoes. */
bool absence_is_reached(const struct peer_list *list, const char *machine);
/* Finds removed members too, because a failover may require `machine rm --force` first. */
const struct member *absence_member(const struct snapshot *snapshot, const char *name);
/* Returns the witnesses' verdict on the machines, which the caller clears. Sets *ret_machine
 * (borrowed) to a machine that is not lost, if there is any. */
struct liveness absence_judge(const struct witnesses *witnesses, char *const *machines,
			      const char **ret_machine);

/* --- machines.c */

/* Sets the request's `machines` and `finished`, and waits until no member reaches these machines
 * and the store has a quorum. It runs `recover` if that is necessary. */
int machines_await_loss(struct ployzctl *ctl, char *const *names, struct risk_request *request);

/* --- pages.c */

/* Adds a line for each site and migration that does not work after a failover, also after that of
 * an earlier command. With `retries`, a failing page is requested again for some time. A branch
 * is added to *down_branches instead. */
int pages_check(struct ployzctl *ctl, char *const *lost, bool retries, struct failover_gaps *gaps,
		char ***down_branches);

/* --- deploy.c */

/* One run of the command, over all namespaces. */
struct failover_task {
	struct ployzctl *ctl;
	struct risk_request request;
	struct risk *agreed;
	struct risk_view view;
	char **branches, **down_branches; /* these do not affect the exit code */
	struct pairs doubts;		  /* on a terminal: namespace → why it may still be down */
	struct backup_source source;
	enum { SOURCE_CLOSED, SOURCE_OPEN, SOURCE_FAILED } source_state;
};
/* Brings the downloads and makes the deploy. If a service is the cause of a failure, it is added to
 * `request.skipped`. EXIT_STALE also asks for a new plan. */
int failover_deploy(struct failover_task *failover, const struct risk_deploy *deploy);
/* Opens the repository, unless that was tried. Returns whether it can be read. */
bool failover_open_source(struct failover_task *failover);

/* --- result.c */

/* Ends the output. `left` is what the lost machines still have, and `missing` has the lines of
 * consent_missing() and pages_check(), whose step is `hint`. `has_failed`: a deploy has printed an
 * error. */
void result_print(const struct failover_task *failover, const struct risk_loss *left,
		  const struct failover_gaps *missing, const char *hint, bool has_failed);

/* --- failover.c */

extern const struct verb_options options_failover;
int verb_failover(struct ployzctl *ctl, const struct command *command);

#endif
