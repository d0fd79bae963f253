/* Backup: the file that `ployzctl backup` writes and `ployzctl restore` reads. */
#ifndef PLOYZ_PLOYZCTL_BACKUP_H
#define PLOYZ_PLOYZCTL_BACKUP_H

#include "ployzctl/ployzctl.h"

/* --- backup-file.c: a line with the format, a line with a random key that is sealed to the
 * recipient, the header of a libsodium secretstream under that key, and frames. A frame is a length
 * (32 bits, big-endian) and one message of the secretstream, which begins with its kind.
 *
 * Each function that returns int returns 0, or a negative errno with `failure`. */

enum frame_kind {
	FRAME_ORIGIN = 'O', /* struct backup_origin */
	FRAME_DATA = 'D',   /* a chunk of a snapshot */
	FRAME_STREAM = 'S', /* struct saved_stream ends a snapshot; in the order of streams_rows */
	FRAME_RECORD = 'R', /* struct backup_record */
	FRAME_END = 'E',
};
struct frame {
	int kind;
	const void *data; /* valid until the next read */
	size_t size;
};
struct backup_file;
/* The file gets its name in backup_file_commit. */
int backup_file_create(const char *path, const char *public_key, struct backup_file **ret,
		       struct failure *failure);
int backup_file_write(struct backup_file *file, enum frame_kind kind, const void *data, size_t size,
		      struct failure *failure);
int backup_file_commit(struct backup_file *file, struct failure *failure);
int backup_file_open(const char *path, const char *private_key, struct backup_file **ret,
		     struct failure *failure);
int backup_file_read(struct backup_file *file, struct frame *ret, struct failure *failure);
/* Returns to the first frame. */
int backup_file_rewind(struct backup_file *file, struct failure *failure);
void backup_file_free(struct backup_file *file);
DEFINE_CLEANUP(struct backup_file, backup_file_free);

/* --- backup-records.c (pure): the records that a backup has besides its streams, and those that a
 * restore appends. */

struct record_list {
	struct backup_record *items;
	size_t count;
};
/* Takes the reference to `value`. */
void record_list_add(struct record_list *list, const char *subject, json_t *value);
void record_list_clear(struct record_list *list);
/* Seals each version of the secrets in `list` that `private_key` (may be NULL) opens to the
 * backup's key. The secrets with a version that it does not open are added to *unopened. */
void record_list_seal(struct record_list *list, const char *private_key, const char *backup_key,
		      char ***unopened);
/* Adds a record that removes each member of `saved`. */
void record_list_remove_members(struct record_list *list, const struct record_list *saved,
				const char *operator_);
/* Adds each secret of `saved` that this machine cannot open yet, sealed to it and to its operators.
 * `private_key` is the backup's. *unopened is as above. */
void record_list_share_secrets(struct record_list *list, const struct record_list *saved,
			       const char *private_key, const struct machine_facts *facts,
			       char ***unopened);

/* --- backup.c */

struct backup {
	struct backup_file *file;
	char *private_key; /* NULL while it is written */
	struct backup_origin *origin;
	struct saved_stream *streams[STREAMS_COUNT];
	size_t n_streams;
	struct record_list records; /* the last entry of each member and secret */
};
/* Opens a backup with the key in a file, and verifies all of it. */
int backup_read(struct backup *backup, const char *path, const char *key_path,
		struct failure *failure);
void backup_print(const struct ployzctl *ctl, const struct backup *backup);
void backup_clear(struct backup *backup);

/* --- await.c: requests that run the session's loop until they are answered. -EINTR without a
 * failure: a signal has ended the session. */

/* Asks the session's machine. `ret` (may be NULL) points to a pointer of the answer's type, which
 * the caller owns. */
int await_answer(struct ployzctl *ctl, enum subject_id subject, const void *request,
		 uint64_t timeout_usec, void *ret, struct failure *failure);
struct record_query {
	const char *domain, *stream;
	const enum subject_id *subjects; /* ends with SUBJECT_COUNT */
	int64_t after;			 /* entries up to this sequence are left out */
};
/* Adds the last entry of each subject, in the order of the stream. */
int await_records(struct ployzctl *ctl, const struct record_query *query, struct record_list *list,
		  struct failure *failure);
/* Prints the failure of one of these requests; returns the exit code. */
int await_report(struct ployzctl *ctl, const struct failure *failure);

#endif
