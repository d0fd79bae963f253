/* The verbs that deploy with data, or copy it: `rollback`, `migrate`, `branch`, `promote`, and
 * `volume snapshot`, `standby`, `restore`, `export` and `import`.
 *
 * It may use ployzctl/, access/, deploy/, volume/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_DATA_H
#define PLOYZ_PLOYZCTL_DATA_H

#include "ployzctl/volume/volume.h"

/* The int functions return 0, or an exit code after printing an error. */

/* --- filling.c: a deploy that gives volumes other data */

struct filling {
	struct deploy_task task;
	struct release *release; /* owned; may be NULL */
};
/* Reads the committed release of a head. `what` completes "cannot". */
int filling_release(struct ployzctl *ctl, const struct head *head, const char *what,
		    struct release **ret);
/* Makes the task deploy the committed revision of a namespace. */
int filling_redeploy(struct filling *filling, const struct inventory *inventory, const char *ns,
		     const char *what);
/* Has a volume get the data of a snapshot, on `machine`; see struct fill for `chosen`. */
void filling_add(struct filling *filling, const struct inventory_item *snapshot,
		 const char *machine, bool chosen);
/* Prints the task's plan and its copies, or refuses them. */
int filling_plan(struct filling *filling);
void filling_clear(struct filling *filling);

/* --- restore.c */

/* Deploys a revision that has its content, with the snapshots that were taken when it was
 * replaced. `current` is the committed release, or NULL. */
int restore_revision(struct ployzctl *ctl, const struct revision *revision,
		     const struct release *current);
/* Continues a service on its standbys; `machine` may be NULL. */
int restore_standby(struct ployzctl *ctl, const char *ns, const char *service, const char *machine);
extern const struct verb_options options_volume_restore;
int verb_volume_restore(struct ployzctl *ctl, const struct command *command);

/* --- standby.c */

/* Adds to `ret` the machine for the standby of each volume, and prints why. A volume for which none
 * is found is reported and left out. The inventory has the states of the namespace's copies. */
int standby_choose(struct ployzctl *ctl, struct inventory *inventory, const struct head *head,
		   char *const *volumes, struct pairs *ret);

/* --- capture.c */

/* Takes the snapshots; without `volumes`, of all volumes that can have one. See struct
 * follow_options for `replan`. */
int capture_take(struct ployzctl *ctl, const struct inventory *inventory, const char *ns,
		 struct capture_request *capture, struct waiting *replan);
extern const struct verb_options options_volume_snapshot;
int verb_volume_snapshot(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_volume_standby;
int verb_volume_standby(struct ployzctl *ctl, const struct command *command);

/* --- pump.c: a child process that moves the bytes of an archive, so that the loop keeps running */

#define PUMP_FILE_ERROR 2 /* exit code; the child has printed the error */
enum pump_direction { PUMP_RECEIVE, PUMP_SEND, PUMP_SEND_DIRECTORY };
/* Connects with the ticket, and copies between that stream and `fd`. Returns the pid, or a negative
 * errno with `failure`. The child prints its own errors. */
pid_t pump_start(struct ployzctl *ctl, const struct ticket *ticket, enum pump_direction direction,
		 int fd, struct failure *failure);
/* Ends the child unless `pid` is 0. */
void pump_stop(const pid_t *pid);

/* --- archive.c, branch.c, promote.c, migrate.c and rollback.c */

extern const struct verb_options options_volume_export;
int verb_volume_export(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_volume_import;
int verb_volume_import(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_branch;
int verb_branch(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_promote;
int verb_promote(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_migrate;
int verb_migrate(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_rollback;
int verb_rollback(struct ployzctl *ctl, const struct command *command);

#endif
