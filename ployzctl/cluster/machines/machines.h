/* The verbs `machine`, `region`, `rebalance`, `heal`, `quorum`, `recover`, `store`, `lease`,
 * `backup` and `restore`: they manage the machines and the store.
 *
 * It may use ployzctl/, access/, gateway/, diagnosis/, deploy/, volume/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_CLUSTER_H
#define PLOYZ_PLOYZCTL_CLUSTER_H

#include "lib/model/cluster/quorum.h"
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/cluster/access/access.h"
#include "ployzctl/core/core.h"

struct invite_request;

/* --- quorum-text.c (pure): each text is owned by the caller */

/* Like quorum_observed_summary, but takes the number of answering stores from the plan, excluding
 * `except` (may be NULL). */
char *quorum_plan_summary(const struct quorum_plan *plan, const char *except);
void quorum_machines_table(FILE *to, const struct quorum_plan *plan);
void quorum_streams_table(FILE *to, const struct quorum_plan *plan);
/* Describes the requested change, plan->order, in one line. */
char *quorum_order_text(const struct quorum_plan *plan);
/* Returns the first problem of the quorum, or NULL if there is none. */
char *quorum_problem(const struct quorum_plan *plan);
/* Prints a table of the mirrors available for a recovery and the entries that each lacks. */
void recover_table(FILE *to, const struct quorum_plan *plan, uint64_t now_usec);
/* Both functions list the machines in rolling-upgrade order: the first as a NULL-terminated array,
 * the second as a table. */
const struct probed_machine **upgrade_order(const struct quorum_plan *plan);
void upgrade_table(FILE *to, const struct quorum_plan *plan);

/* --- quorum-task.c: plans, submits and follows a change of the quorum */

/* Asks the session's machine what `request` would do. The caller owns *ret. Returns like
 * await_answer(). */
int quorum_task_plan(struct ployzctl *ctl, const struct quorum_request *request,
		     struct quorum_plan **ret, struct failure *failure);
struct quorum_task {
	struct ployzctl *ctl;
	struct quorum_request request;
	/* Is asked about each plan, unless it is NULL. Returns 0 to continue, or the exit code. */
	int (*confirm)(const struct ployzctl *ctl, const struct quorum_plan *plan);
	bool quiet; /* do not print the result */
};
/* Makes the change in an open session, after any that another command has begun. Returns the exit
 * code. */
int quorum_task_run(const struct quorum_task *task);
/* The `confirm` of a recovery: prints what the mirrors lack, and asks. */
int quorum_confirm_recovery(const struct ployzctl *ctl, const struct quorum_plan *plan);
/* Runs `recover`, with its question, in an open session. Returns the exit code. */
int quorum_recover(struct ployzctl *ctl);

/* --- quorum.c */

int verb_quorum_show(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_quorum_seat;
int verb_quorum_plan(struct ployzctl *ctl, const struct command *command);
int verb_quorum_set(struct ployzctl *ctl, const struct command *command);
int verb_quorum_replace(struct ployzctl *ctl, const struct command *command);
int verb_quorum_step_down(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_recover;
int verb_recover(struct ployzctl *ctl, const struct command *command);
int verb_upgrade_plan(struct ployzctl *ctl, const struct command *command);

/* --- dependence-summary.c */

/* Prints `summary`, the description of `quorum`, to `to`. If the loss of a machine would lock the
 * operators out or make a secret unreadable, prints that instead of the store's tolerance. */
void dependence_print_summary(struct ployzctl *ctl, FILE *to, const struct quorum *quorum,
			      const char *summary);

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

/* --- dismiss.c */

int verb_store_dismiss(struct ployzctl *ctl, const struct command *command);

/* --- rtt.c */

int verb_machine_rtt(struct ployzctl *ctl, const struct command *command);

/* --- region.c */

/* Validates the name of a region. Returns 0, or an exit code after printing an error. */
int region_argument(const char *word);
int verb_region_ls(struct ployzctl *ctl, const struct command *command);
int verb_region_set(struct ployzctl *ctl, const struct command *command);
int verb_region_rm(struct ployzctl *ctl, const struct command *command);

/* --- repair.c */

int verb_store_repair(struct ployzctl *ctl, const struct command *command);

/* --- store.c */

int verb_store_usage(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_store_compact;
int verb_store_compact(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_store_accept;
int verb_store_accept(struct ployzctl *ctl, const struct command *command);

/* --- lease.c */

/* Prints a lease as `field value` lines. `now_usec` is CLOCK_REALTIME. */
void lease_print(FILE *to, const struct lease_view *view, uint64_t now_usec);
int verb_lease_ls(struct ployzctl *ctl, const struct command *command);
int verb_lease_show(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_lease_break;
int verb_lease_break(struct ployzctl *ctl, const struct command *command);

/* --- backup-file.c: A file consists of a format line, a line with a random key sealed to the
 * recipient, the header of a libsodium secretstream under that key, and frames. A frame is a 32-bit
 * big-endian length followed by one secretstream message, whose first byte is the frame's kind. The
 * int functions return 0, or a negative errno and set `failure`. */

enum frame_kind {
	FRAME_ORIGIN = 'O', /* struct backup_origin */
	FRAME_DATA = 'D',   /* a chunk of a snapshot */
	FRAME_STREAM = 'S', /* struct saved_stream; ends each stream's snapshot */
	FRAME_RECORD = 'R', /* struct backup_record */
	FRAME_END = 'E',
};
struct frame {
	int kind;
	const void *data; /* valid until the next read */
	size_t size;
};
struct backup_file;
/* Creates a temporary file, which backup_file_commit renames to `path`. */
int backup_file_create(const char *path, const char *public_key, struct backup_file **ret,
		       struct failure *failure);
int backup_file_write(struct backup_file *file, enum frame_kind kind, const void *data, size_t size,
		      struct failure *failure);
int backup_file_commit(struct backup_file *file, struct failure *failure);
int backup_file_open(const char *path, const char *private_key, struct backup_file **ret,
		     struct failure *failure);
int backup_file_read(struct backup_file *file, struct frame *ret, struct failure *failure);
/* Rewinds the file to its first frame. */
int backup_file_rewind(struct backup_file *file, struct failure *failure);
void backup_file_free(struct backup_file *file);
DEFINE_CLEANUP(struct backup_file, backup_file_free);

/* --- backup-records.c (pure) */

/* Decodes a record; the caller owns the result. Returns NULL if the record has a different subject
 * or cannot be decoded. */
void *record_decode(const struct backup_record *record, enum subject_id subject);
/* Seals the secrets in `list` to the backup's key. If `private_key` (may be NULL) cannot decrypt
 * every version of a secret, the secret's name is added to *unopened. */
void record_list_seal(struct record_list *list, const char *private_key, const char *backup_key,
		      char ***unopened);
/* For each member in `saved`, appends a record that marks the member as removed, and
 * one that removes the operator that is named after it. */
void record_list_remove_members(struct record_list *list, const struct record_list *saved,
				const char *operator_);
/* For each secret in `saved` that this machine cannot decrypt yet, seals the secret to the machine
 * and its operators and appends it to `list`. `private_key` is the backup's key; the names of
 * secrets that this key cannot decrypt are added to *unopened. */
void record_list_share_secrets(struct record_list *list, const struct record_list *saved,
			       const char *private_key, const struct machine_facts *facts,
			       char ***unopened);

/* --- backup.c */

struct backup {
	struct backup_file *file;
	char *private_key; /* NULL while the backup is being written */
	struct backup_origin *origin;
	struct saved_stream *streams[STREAMS_COUNT];
	size_t n_streams;
	struct record_list records; /* the last entry of each member, operator and secret */
};
/* Opens a backup with the private key stored at `key_path`, and verifies every frame. */
int backup_read(struct backup *backup, const char *path, const char *key_path,
		struct failure *failure);
void backup_print(const struct ployzctl *ctl, const struct backup *backup);
void backup_clear(struct backup *backup);
int verb_backup_key(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_backup_show;
int verb_backup_show(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_backup;
int verb_backup(struct ployzctl *ctl, const struct command *command);

/* --- restore.c */

extern const struct verb_options options_restore;
int verb_restore(struct ployzctl *ctl, const struct command *command);

#endif
