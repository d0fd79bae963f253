/* The verbs that deploy with data, or copy it: `rollback`, `migrate`, `branch`, `promote`, and
 * `volume snapshot`, `standby`, `restore`, `accept`, `export` and `import`.
 *
 * It may use syntax/, ployzctl/, compose/, access/, values/, diagnosis/, deploy/, volume/ and lib/.
 */
#ifndef PLOYZ_PLOYZCTL_DATA_H
#define PLOYZ_PLOYZCTL_DATA_H

#include "ployzctl/client/copies/copies.h"
#include "ployzctl/client/workload/coverage.h"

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
/* Continues a service on its standbys; `machine` and `accepted`, the value of --accept-loss, may
 * be NULL. */
int restore_standby(struct ployzctl *ctl, const char *ns, const char *service, const char *machine,
		    const char *accepted);
extern const struct verb_options options_volume_restore;
int verb_volume_restore(struct ployzctl *ctl, const struct command *command);

/* --- standby.c */

/* Adds to `ret` the machine for the standby of each volume, and prints why. A volume for which none
 * is found is reported and left out. The inventory has the states of the namespace's copies. */
int standby_choose(struct ployzctl *ctl, struct inventory *inventory, const struct head *head,
		   char *const *volumes, struct pairs *ret);

/* What `volume standby --all` does with one volume. */
struct standby_site {
	char *ns, *volume;
	enum coverage coverage;
	char *taken;   /* of its newest standby, or NULL */
	char *machine; /* that gets the standby; NULL: it is not wanted, or see `obstacle` */
	struct failure obstacle;
	bool failed; /* the obstacle is a fault, and not a lack of machines or room */
	/* The costs of a first standby. The first of the volumes that fail over together has all.
	 */
	int64_t bytes;
	uint64_t pause_usec;
};
struct standby_sites {
	struct standby_site *items;
	size_t count;
};
/* Like standby_choose() for the last of the sites, but it prints nothing, and leaves spare room. */
void standby_propose(struct ployzctl *ctl, const struct inventory *inventory,
		     const struct head *head, struct standby_sites *sites);

/* --- standby-all.c */

extern const struct verb_options options_volume_standby;
int verb_volume_standby(struct ployzctl *ctl, const struct command *command);

/* --- standby-survey.c */

/* Adds a site for each volume of the head. The inventory has the states of its copies. */
int standbys_survey(struct ployzctl *ctl, const struct timetable *timetable,
		    struct inventory *inventory, const struct head *head,
		    struct standby_sites *sites);
void standby_sites_clear(struct standby_sites *sites);
struct standby_options {
	char *on;
	uint64_t rate;
	bool all;
};
int standby_check_arguments(const struct command *command);

/* --- accept.c */

extern const struct verb_options options_volume_accept;
int verb_volume_accept(struct ployzctl *ctl, const struct command *command);

/* --- capture.c */

/* Takes the snapshots; without `volumes`, of all volumes that can have one. See struct
 * follow_options for `replan`. */
int capture_take(struct ployzctl *ctl, const struct inventory *inventory, const char *ns,
		 struct capture_request *capture, struct waiting *replan);
/* Takes the standbys of volumes (volume → machine), with one deploy for each machine. */
int capture_take_each(struct ployzctl *ctl, const struct inventory *inventory, const char *ns,
		      const struct pairs *chosen, struct capture_request capture,
		      struct waiting *waiting);
/* Like waiting_repeats(), and also true after a refresh has yielded. */
bool capture_repeats(struct ployzctl *ctl, struct waiting *waiting, int code);
/* Runs either verb for NS[/VOLUME]. */
int capture_target(struct ployzctl *ctl, const char *word, struct capture_request capture);
extern const struct verb_options options_volume_snapshot;
int verb_volume_snapshot(struct ployzctl *ctl, const struct command *command);

/* --- pump.c: a child process that moves the bytes of an archive, so that the loop keeps running */

#define PUMP_FILE_ERROR 2 /* exit code; without a `sum`, the child has printed the error */
#define PUMP_STALL_S 600  /* with a `sum`, the child ends if no byte has passed for this time */
enum pump_direction {
	PUMP_RECEIVE,
	PUMP_RECEIVE_IMAGE, /* makes an archive of the files of an offered image */
	PUMP_SEND,
	PUMP_SEND_DIRECTORY,
	PUMP_MEASURE, /* only reads `fd`, and needs no ticket */
};
/* What has passed through a pump; the child writes it. */
struct pump_sum {
	int64_t bytes;
	char digest[33]; /* XXH128, in hex; empty until the input has ended */
};
struct pump_sum *pump_sum_new(void);
void pump_sum_free(struct pump_sum *sum);
struct pump {
	enum pump_direction direction;
	int fd;
	struct pump_sum *sum; /* may be NULL */
	const char *expected; /* with `sum`: input with another digest is not sent to its end */
	const struct image_offered *image;
	const char *image_name;
	pid_t peer; /* with `sum`: the process at the other end of `fd`; its progress counts too */
};
/* Connects with the ticket, and copies between that stream and the pump's descriptor. Returns the
 * pid, or a negative errno with `failure`. */
pid_t pump_start(struct ployzctl *ctl, const struct ticket *ticket, const struct pump *pump,
		 struct failure *failure);
/* Like pump_start(), and waits for a successful end. Returns like await_answer(). */
int pump_run(struct ployzctl *ctl, const struct ticket *ticket, const struct pump *pump,
	     struct failure *failure);
/* Ends the child unless `pid` is 0. */
void pump_stop(const pid_t *pid);

/* --- archive.c */

/* Passes the archive of a snapshot through the pump. Returns like await_answer(). */
int archive_receive(struct ployzctl *ctl, const char *machine, const struct volume_archive *request,
		    const struct pump *pump, struct failure *failure);
/* Names the data in images' VOLUMEs, as leased does when it takes a snapshot. */
void archive_warn_lacking(const struct inventory *inventory);
/* Submits the import of the pump's archive, and follows it to its end. */
struct submitted archive_send(struct ployzctl *ctl, struct deploy_request *request,
			      const struct pump *pump);

/* --- branch.c */

/* Takes the words OLD=NEW of --host, which may be NULL. */
int branch_take_hosts(char *const *words, struct lineage *lineage);
/* Checks that the manifest can have a branch, and makes it that of `ns`. `parent` is the lineage of
 * the source, or NULL. `what` completes "cannot". */
int branch_adapt(struct manifest *manifest, const char *ns, struct lineage *lineage,
		 const struct lineage *parent, const char *what);

/* --- the verbs in archive.c, branch.c, promote.c, migrate.c and rollback.c */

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
