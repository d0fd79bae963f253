/* ployz-volume: measures, copies and compares the files of volumes for agentd.
 *
 * A job has two processes. The first communicates with agentd (job.c). The second is process 1 of
 * new namespaces, does the work (work.c), and is the parent of every rsync.
 *
 * It may use lib/. */
#ifndef PLOYZ_VOLUME_H
#define PLOYZ_VOLUME_H

#include <limits.h>
#include <pthread.h>
#include <sys/stat.h>

#include "lib/base/base.h"
#include "lib/model/volume-job.h"

/* Paths in the sandbox. rsync can send a directory without its entries only by its name, so each
 * volume is mounted under the same name in a directory of its own. */
#define SANDBOX_NAME "volume"
#define SANDBOX_VOLUME_PARENT "/main"
#define SANDBOX_VOLUME SANDBOX_VOLUME_PARENT "/" SANDBOX_NAME
#define SANDBOX_SOURCE_PARENT "/source" /* JOB_COPY */
#define SANDBOX_SOURCE SANDBOX_SOURCE_PARENT "/" SANDBOX_NAME
/* JOB_RECEIVE; the receiver sees only SANDBOX_VOLUME_PARENT. */
#define SANDBOX_BASIS_PARENT "/basis"
#define SANDBOX_BASIS SANDBOX_VOLUME_PARENT SANDBOX_BASIS_PARENT "/" SANDBOX_NAME
#define SANDBOX_RSYNC "/rsync"
#define SANDBOX_RSYNC_CONFIG "/rsyncd.conf"
#define SANDBOX_LOG "/log" /* a FIFO for the messages of rsync */

#define CAN(name) (1ull << CAP_##name)
/* A reader's mounts are read-only. CAP_DAC_READ_SEARCH would let it open any file by handle. */
#define CAN_READ CAN(DAC_OVERRIDE)
#define CAN_WRITE \
	(CAN(CHOWN) | CAN(DAC_OVERRIDE) | CAN(FOWNER) | CAN(FSETID) | CAN(MKNOD) | CAN(SETFCAP))

#define DIGEST_BYTES 32
#define DIGEST_TEXT_SIZE (2 * DIGEST_BYTES + 1)

struct helper_config {
	char *listen; /* NULL: the service manager passes one connection */
	char *state;
	char *user; /* NULL: the user who runs this program */
	char *rsync;
	bool version;
	bool help;
};

/* The state of a job, in memory that its two processes share. */
struct report {
	_Atomic int64_t done_bytes, total_bytes, files;
	_Atomic bool stream_ended; /* the peer may now be silent */
	/* The remaining fields are read after the work has ended. */
	bool succeeded;
	bool reflink;
	char digest[DIGEST_TEXT_SIZE];
	char reason[1024];
	char hint[256];
};

/* Unless noted otherwise, the int functions return 0, or a negative errno and set `failure`.
 * Its message is a reason, to which agentd adds the operation and the volume. */

/* Sets `failure` to "cannot WHAT: ERROR" with the next step for that error. Returns -error. */
int fail_errno(struct failure *failure, int error, const char *format, ...) _printf_(3, 4);

/* --- job.c */

/* Serves the job that arrives on `connection` if the peer is `user`, and exits. */
_noreturn_ void job_serve(const struct helper_config *config, uid_t user, int connection);

/* --- work.c */

struct work {
	const struct helper_config *config;
	const struct volume_job *job;
	int stream; /* -1: none */
	int state;  /* the state directory */
	struct report *report;
};
/* Does the job. The caller must be process 1 of a pid namespace, and is confined afterwards. */
int work_run(struct work *work, struct failure *failure);

/* --- signal.c */

/* Does a JOB_SIGNAL, which needs the machine's pid namespace and reads no volume. */
int signal_run(const struct volume_job *job, struct failure *failure);

/* --- sandbox.c */

struct sandbox {
	const char *scratch; /* an existing directory, on which the new root is assembled */
	const char *volume;  /* may be NULL, like `source` and `rsync` */
	bool writable;	     /* applies to `volume` */
	const char *source;
	const char *basis;
	const char *rsync;
};
/* Moves this process to a new network and a root that holds only /usr and the given paths. The
 * kernel follows no symbolic link in `volume` or `source`. */
int sandbox_enter(const struct sandbox *sandbox, struct failure *failure);
/* Leaves this process and its programs only the capabilities in the bit set. Returns false with
 * errno set on failure. */
bool sandbox_limit(uint64_t capabilities);
/* Starts a program with its three standard descriptors. Returns its pid or a negative errno. */
pid_t sandbox_spawn(const char *path, char *const *argv, uint64_t capabilities, const int fds[3]);

/* --- program.c */

#define PROGRAM_BTRFS "/usr/bin/btrfs"
#define PROGRAM_CP "/usr/bin/cp"
#define PROGRAM_TAR "/usr/bin/tar"

/* Runs a program to its end. `input` and `output` may be -1. */
int program_run(const char *path, char *const *argv, uint64_t capabilities, int input, int output,
		struct failure *failure);
/* Both return 0 or a negative errno. The first reads until the peer closes the stream, and the
 * second closes this side before. */
int stream_drain(int stream);
int stream_finish(int stream);

/* --- pool.c: the jobs on a btrfs pool */

int pool_subvolume(const struct work *work, struct failure *failure);
int pool_snapshot(const struct work *work, struct failure *failure);
int pool_destroy(const struct work *work, struct failure *failure);
int pool_send(const struct work *work, struct failure *failure);
int pool_receive(const struct work *work, struct failure *failure);
int pool_forget(const struct work *work, struct failure *failure);

/* --- archive.c */

int tar_export(const struct work *work, struct failure *failure);
int tar_import(const struct work *work, struct failure *failure);

/* --- scan.c */

/* rsync needs room for a prefix and a temporary name within PATH_MAX. */
#define SCAN_PATH_MAX 4000

struct scan_entry {
	const char *path; /* "." for the top directory, "./NAME" and so on below it */
	struct stat st;
};
typedef int (*scan_fn)(const struct scan_entry *entry, void *userdata, struct failure *failure);
/* Changes to the directory `top`, and visits it and its entries in the order of scan_compare().
 * Entries that vanish are left out. */
int scan_tree(const char *top, scan_fn visit, void *userdata, struct failure *failure);
/* Like strcmp(), but the entries of a directory follow it immediately. */
int scan_compare(const char *a, const char *b);
/* Whether the errno means that an entry was removed or replaced after it had been listed. */
bool scan_is_race(int error);

/* A set of inodes, each with a number. NULL is the empty set. */
struct inodes;
/* Adds the inode with `number` unless it is present. Returns the number that it has. */
int64_t inodes_add(struct inodes **set, dev_t device, ino_t inode, int64_t number);
bool inodes_contain(struct inodes *const *set, dev_t device, ino_t inode);
void inodes_free(struct inodes *set);
DEFINE_CLEANUP(struct inodes, inodes_free);

/* --- files.c */

int files_count(const struct work *work, struct failure *failure);

/* --- survey.c */

struct survey {
	int64_t files;	    /* entries below the top directory */
	int64_t size_bytes; /* of the regular files; hard links count once */
	int64_t disk_bytes;
	char digest[DIGEST_TEXT_SIZE]; /* of the names and metadata */
	struct failure obstacle;       /* set if rsync cannot copy one of the entries */
};
int survey_tree(const char *top, struct survey *survey, struct failure *failure);
void survey_clear(struct survey *survey);
/* Whether an extended attribute belongs to the machine or its file system, and is not copied. */
bool survey_is_local(const char *attribute);

/* --- removal.c */

/* Appends a path of a scan to a list. Write errors are detected when the list is flushed. */
void removal_add(FILE *list, const char *path);
/* The receiver makes this path sticky if it is a directory, and otherwise clears its setuid and
 * setgid bits. */
void removal_add_mode(FILE *list, const char *path);
int removal_send(FILE *list, int stream, struct failure *failure);
/* Receives a list, and removes its paths from SANDBOX_VOLUME. */
int removal_receive(int stream, struct failure *failure);

/* --- listing.c */

/* What one pass must send. */
struct changes {
	FILE *listing;	/* the new listing */
	FILE *paths;	/* the paths for rsync, each followed by a zero byte */
	FILE *removals; /* written by removal_add() */
	int64_t files;
	int64_t size_bytes;
	int64_t hole_bytes;    /* the part of `size_bytes` that occupies no disk space */
	int64_t largest_bytes; /* size of the largest file */
	bool first;	       /* there was no earlier pass */
};
/* Compares `top` with the listing `name` in the directory `state`, and replaces that listing with
 * one in which the changes are pending. If `name` is NULL, every entry counts as changed. */
int listing_compare(int state, const char *name, const char *top, struct changes *changes,
		    struct failure *failure);
/* Records that the receiver has the changes. */
int listing_commit(const struct changes *changes, struct failure *failure);
int listing_forget(int state, const char *name, struct failure *failure);
/* Removes the listings that no job has used for a day. */
void listing_expire(int state);
void changes_clear(struct changes *changes);

/* --- relay.c */

#define RELAY_PORT 8730

/* Connects rsync, which cannot use an open socket as a client, to the stream. */
struct relay {
	int listener, local, stream;
	_Atomic int64_t *sent_bytes;
	pthread_t thread;
};
/* Listens on RELAY_PORT of the sandbox's loopback device. Returns 0 or a negative errno. */
int relay_start(struct relay *relay, int stream, _Atomic int64_t *sent_bytes);
/* Waits until all that rsync has written is delivered, or discards it unless `deliver` is set. */
void relay_finish(struct relay *relay, bool deliver);

/* --- rsync.c */

int rsync_check(struct failure *failure);
int rsync_send(const struct work *work, const struct changes *changes, struct failure *failure);
int rsync_receive(const struct work *work, struct failure *failure);
/* Sends the changes from SANDBOX_SOURCE to SANDBOX_VOLUME. */
int rsync_copy(const struct work *work, const struct changes *changes, struct failure *failure);

/* --- verdict.c (pure) */

/* What the messages of rsync say about a pass. */
struct verdict {
	int error;     /* the first errno that a changing file does not explain, or 0 */
	char *message; /* the line with `error`, or else the last line that may explain a failure */
};
void verdict_read(struct verdict *verdict, const char *line);
/* Judges a pass by its messages and a wait status. */
int verdict_judge(const struct verdict *verdict, int status, struct failure *failure);
/* Returns the next step after an errno, or NULL. */
const char *verdict_hint(int error);
void verdict_clear(struct verdict *verdict);

#endif
