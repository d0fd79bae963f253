/* Declarations shared by `ployzctl backup` and `ployzctl restore`. */
#ifndef PLOYZ_PLOYZCTL_BACKUP_H
#define PLOYZ_PLOYZCTL_BACKUP_H

#include "ployzctl/ployzctl.h"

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

#endif
