/* The verbs `quorum`, `recover`, `store`, `lease`, `backup` and `restore`: they manage the store.
 *
 * It may use core/, secrets/, diagnosis/, quorum/, access/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_STORE_H
#define PLOYZ_PLOYZCTL_STORE_H

#include "lib/model/cluster/quorum.h"
#include "ployzctl/core/core.h"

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
			      const char *summary, bool all_answer);

/* --- dismiss.c */

int verb_store_dismiss(struct ployzctl *ctl, const struct command *command);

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
[[nodiscard]] int backup_file_write(struct backup_file *file, enum frame_kind kind,
				    const void *data, size_t size, struct failure *failure);
[[nodiscard]] int backup_file_commit(struct backup_file *file, struct failure *failure);
int backup_file_open(const char *path, const char *private_key, struct backup_file **ret,
		     struct failure *failure);
int backup_file_read(struct backup_file *file, struct frame *ret, struct failure *failure);
/* Rewinds the file to its first frame. */
int backup_file_rewind(struct backup_file *file, struct failure *failure);
void backup_file_free(struct backup_file *file);
DEFINE_CLEANUP(struct backup_file, backup_file_free);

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
