/* The verbs `volume` and `ns rm`: they show, copy, restore, adopt and delete the data of volumes.
 *
 * It may use syntax/, core/, secrets/, workload/, deploy/, copies/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_VOLUMES_H
#define PLOYZ_PLOYZCTL_VOLUMES_H

#include "ployzctl/client/copies/copies.h"
#include "ployzctl/client/workload/coverage.h"

/* The int functions return 0, or an exit code after printing an error. */

/* --- restore.c and restore-revision.c */

/* Deploys a revision that has its content, with the data of the time when it was
 * replaced. `current` is the committed release, or NULL. */
int restore_revision(struct ployzctl *ctl, const struct revision *revision,
		     const struct release *current);
/* Continues a service on its standbys; `machine` and `accepted`, the value of --accept-loss, may
 * be NULL. */
int restore_standby(struct ployzctl *ctl, const char *ns, const char *service, const char *machine,
		    const char *accepted);
extern const struct verb_options options_volume_restore;
struct earlier_backups;
int restore_run(struct ployzctl *ctl, const struct command *command,
		const struct earlier_backups *backups);

/* --- standby-all.c */

extern const struct verb_options options_volume_standby;
int verb_volume_standby(struct ployzctl *ctl, const struct command *command);

/* --- standby-turn.c */

/* Returns the schedule that runs this command because it is due; NULL also for `schedule run`. */
const struct timetable_row *standby_turn_schedule(const struct ployzctl *ctl,
						  const struct timetable *timetable);
/* Finds the `sites` of a namespace, and adds a pair of volume and machine to `chosen` for each that
 * is refreshed now. It continues after an error. */
int standby_turn_choose(struct ployzctl *ctl, const struct timetable *timetable,
			struct inventory *inventory, const struct head *head,
			struct standby_sites *sites, struct pairs *chosen);

/* --- standby-routine.c */

int standby_routine_run(struct ployzctl *ctl, const struct timetable *timetable,
			const struct snapshot *snapshot);

/* --- accept.c */

extern const struct verb_options options_volume_accept;
int verb_volume_accept(struct ployzctl *ctl, const struct command *command);

/* --- capture.c */

/* Refuses a standby of a volume that lacks the writes of its backup. */
int capture_check_backups(struct ployzctl *ctl, const char *ns, char *const *volumes);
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

extern const struct verb_options options_volume_export;
int verb_volume_export(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_volume_import;
int verb_volume_import(struct ployzctl *ctl, const struct command *command);
/* Passes the archive of a snapshot through the pump. Returns like await_answer(). */
int archive_receive(struct ployzctl *ctl, const char *machine, const struct volume_archive *request,
		    const struct pump *pump, struct failure *failure);
/* Names the data in images' VOLUMEs, as leased does when it takes a snapshot. */
void archive_warn_lacking(const struct inventory *inventory);
/* Submits the import of the pump's archive, and follows it to its end. */
struct submitted archive_send(struct ployzctl *ctl, struct deploy_request *request,
			      const struct pump *pump);

/* --- show.c */

int verb_volume_ls(struct ployzctl *ctl, const struct command *command);
int verb_volume_show(struct ployzctl *ctl, const struct command *command);

/* --- remove.c */

extern const struct verb_options options_volume_rm, options_volume_prune;
int verb_volume_rm(struct ployzctl *ctl, const struct command *command);
int verb_volume_prune(struct ployzctl *ctl, const struct command *command);

/* --- ns-rm.c */

enum ns_rm_kind {
	NS_RM_ANY,
	NS_RM_EXPIRED,
	NS_RM_REHEARSAL, /* it is removed without a question */
};
/* Removes a namespace of that kind with its volumes, and returns the exit code. */
int ns_rm_all(struct ployzctl *ctl, char *ns, enum ns_rm_kind kind);
extern const struct verb_options options_ns_rm;
int verb_ns_rm(struct ployzctl *ctl, const struct command *command);

/* --- adopt.c */

extern const struct verb_options options_volume_adopt;
int verb_volume_adopt(struct ployzctl *ctl, const struct command *command);

#endif
