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
#include "lib/model/transfer/volume-job.h"
#include "ployz-volume/changes.h"

/* Paths in the sandbox. rsync can send a directory without its entries only by its name, so each
 * volume is mounted under the same name in a directory of its own. */
#define SANDBOX_NAME "volume"
#define SANDBOX_VOLUME_PARENT "/main"
#define SANDBOX_VOLUME SANDBOX_VOLUME_PARENT "/" SANDBOX_NAME
#define SANDBOX_SOURCE_PARENT "/source" /* JOB_COPY and JOB_UNDO_MAKE */
#define SANDBOX_SOURCE SANDBOX_SOURCE_PARENT "/" SANDBOX_NAME
/* JOB_RECEIVE and JOB_REBUILD; the receiver sees only SANDBOX_VOLUME_PARENT. */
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

/* A later change may get the same ctime, and a write() in progress has already set it. */
constexpr time_t YOUNG_S = 2;

static inline bool time_equal(struct timespec a, struct timespec b)
{
	return a.tv_sec == b.tv_sec && a.tv_nsec == b.tv_nsec;
}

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
	bool full;
	bool reflink;
	bool in_memory;
	bool ended_early;
	bool trusted;
	enum tracking tracking;
	enum pass_stage stage;
	int64_t audited;
	int64_t read_ms, disk_bytes, links, free_inodes, disk_inodes;
	uint64_t waited_usec; /* for the disk to sync, or because of the rate */
	char digest[DIGEST_TEXT_SIZE], contents[DIGEST_TEXT_SIZE];
	char seed[2 * sizeof(uint64_t) + 1];
	char suspect[600], missed[600];
	char damaged[64];
	char reason[1024];
	char hint[256];
};

/* Unless noted otherwise, the int functions return 0, or a negative errno and set `failure`.
 * Its message is a reason, to which agentd adds the operation and the volume. */

/* Sets `failure` to "cannot WHAT: ERROR" with the next step for that error. Returns -error. */
int fail_errno(struct failure *failure, int error, const char *format, ...) _printf_(3, 4);
/* The same for ENOSPC or EDQUOT while a copy is written. */
int fail_full(struct failure *failure, int error);

/* --- job.c */

/* Serves the job that arrives on `connection` if the peer is `user`, and exits. */
_noreturn_ void job_serve(const struct helper_config *config, uid_t user, int connection);

/* --- work.c */

struct work {
	const struct helper_config *config;
	const struct volume_job *job;
	int connection; /* to agentd */
	int stream;	/* -1: none */
	int state;	/* the state directory */
	struct report *report;
	const struct device *device; /* NULL unless the job has to do with the tracker */
	struct throttle *throttle;   /* NULL: its readings are not slowed down */
};
/* Does the job. The caller must be process 1 of a pid namespace, and is confined afterwards. */
int work_run(struct work *work, struct failure *failure);
struct sums;
struct tree;

/* --- stage.c */

void stage_announce(const struct work *work, enum pass_stage stage);
/* Returns agentd's next decision, or STAGE_PREPARING after the timeout. */
enum pass_stage stage_await(const struct work *work, int timeout_ms);

/* --- work-send.c */

int work_send(const struct work *work, struct failure *failure);
/* Reports a pass that rsync has abandoned as one that has ended early. Returns 0. */
int work_excuse_abandoned(const struct work *work, struct failure *failure);

/* --- work-digest.c */

/* Writes the volume to its disk. */
[[nodiscard]] int work_sync_volume(struct failure *failure);
/* Reports the digests of SANDBOX_VOLUME; that of the contents only with `sums`. */
int work_digest(const struct work *work, struct sums *sums, struct failure *failure);
/* Keeps the digests of a captured instant for a JOB_DIGEST. Returns -ESTALE without a `failure` if
 * the sums are not those of the instant. */
int work_digest_keep(const struct work *work, const struct tree *instant, struct sums *sums,
		     struct failure *failure);
#define DIGEST_SUFFIX ".digest"
/* Does a JOB_DIGEST. */
int work_digest_run(const struct work *work, struct failure *failure);
/* Fails for a volume in which changes cannot be detected. */
int work_refuse_memory(struct failure *failure);

/* --- clone.c: both copy SANDBOX_SOURCE to SANDBOX_VOLUME */

int clone_copy(const struct work *work, struct failure *failure);
/* The files share their blocks if all of them can. */
int clone_share(const struct work *work, struct failure *failure);

/* --- process.c: both need the machine's pid namespace */

bool process_is_in_container(pid_t pid, const char *container);
/* Does a JOB_SOCKETS. */
int process_list_sockets(const struct volume_job *job, int out, struct failure *failure);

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

/* --- subvolume.c; unless they take a failure, its int functions return a negative errno */

/* Returns the descriptor of a directory, or -1 with errno set. */
int subvolume_open(int parent, const char *name);
bool subvolume_is_root(const struct stat *st);
int subvolume_create(int parent, const char *name);
/* Also destroys the subvolumes in it. */
int subvolume_destroy(int parent, const char *name);
int subvolume_snapshot(int from, const char *original, int to, const char *name, bool writable);
/* Takes a snapshot of a volume in the pool, unless it has a nested subvolume. */
int subvolume_capture(int pool, const char *volume, int to, const char *name, bool writable,
		      struct failure *failure);
int subvolume_refuse_nested(const char *path, struct failure *failure);
/* Calls `fn` for the entries of a directory whose names begin with `prefix`. */
int subvolume_each(int parent, const char *prefix, int (*fn)(int parent, const char *name));
/* Sets or removes the quota of the job's volume. */
int subvolume_limit(const struct volume_job *job, int pool, struct failure *failure);

/* --- stream.c: the passes between two pools */

int stream_send(const struct work *work, struct failure *failure);
int stream_receive(const struct work *work, struct failure *failure);
int stream_forget(const struct work *work, struct failure *failure);
/* Destroys the snapshots that a volume keeps for its standbys. Returns 0 or a negative errno. */
int stream_drop_bases(int pool, const char *volume);

/* --- pool.c: the other jobs on a btrfs pool */

int pool_subvolume(const struct work *work, struct failure *failure);
int pool_snapshot(const struct work *work, struct failure *failure);
int pool_destroy(const struct work *work, struct failure *failure);

/* --- unpack.c */

/* The bytes of an archive on a stream, which may be compressed. */
struct unpacker;
struct unpacker *unpacker_new(int stream);
/* Returns the size of the next part and sets *ret_bytes, returns 0 after the last checksum has been
 * verified, or -1. */
ssize_t unpacker_read(struct unpacker *unpacker, const void **ret_bytes);
/* Returns why a read has failed, or NULL. */
const char *unpacker_error(const struct unpacker *unpacker);
void unpacker_free(struct unpacker *unpacker);
DEFINE_CLEANUP(struct unpacker, unpacker_free);

/* --- archive.c */

int tar_export(const struct work *work, struct failure *failure);
int tar_import(const struct work *work, struct failure *failure);

/* --- members.c */

/* Writes the paths of a tree in the order of its archive, each with its NUL, and rewinds the list's
 * descriptor. */
[[nodiscard]] int members_list(const char *top, FILE *list, struct failure *failure);

/* --- scan.c */

/* rsync needs room for a prefix and a temporary name within PATH_MAX. */
#define SCAN_PATH_MAX 4000

struct scan_entry {
	const char *path; /* "." for the top directory, "./NAME" and so on below it */
	struct stat st;
	int parent; /* with `name`, it leads to the entry of a scan */
	const char *name;
	const char *extras; /* for the entry of an image: as from survey_describe(); else NULL */
	size_t extras_size;
};
typedef int (*scan_fn)(const struct scan_entry *entry, void *userdata, struct failure *failure);
/* Changes to the directory `top`, and visits it and its entries in the order of scan_compare().
 * Entries that vanish are left out. */
int scan_tree(const char *top, scan_fn visit, void *userdata, struct failure *failure);
/* A directory, or an image of one. */
typedef int (*tree_fn)(const void *top, scan_fn visit, void *userdata, struct failure *failure);
struct tree {
	tree_fn walk;
	const void *top;
};
int scan_walk(const void *top, scan_fn visit, void *userdata, struct failure *failure);
#define TREE_AT(path) ((const struct tree){ scan_walk, (path) })
/* Like strcmp(), but the entries of a directory follow it immediately. */
int scan_compare(const char *a, const char *b);
/* The same, but NULL is the end of a tree, and follows every path. */
static inline int scan_compare_ends(const char *a, const char *b)
{
	if (a && b)
		return scan_compare(a, b);
	return a ? -1 : !!b;
}

/* A set of inodes, each with a number. NULL is the empty set. */
struct inodes;
/* Adds the inode with `number` unless it is present. Returns the number that it has. */
int64_t inodes_add(struct inodes **set, dev_t device, ino_t inode, int64_t number);
bool inodes_contain(struct inodes *const *set, dev_t device, ino_t inode);
void inodes_free(struct inodes *set);
DEFINE_CLEANUP(struct inodes, inodes_free);

/* --- files.c */

int files_count(const struct work *work, struct failure *failure);

/* --- stamp.c */

int stamp_run(const struct work *work, struct failure *failure);

/* --- survey.c */

struct survey {
	int64_t files;	    /* entries below the top directory */
	int64_t links;	    /* those that are further names of an inode */
	int64_t size_bytes; /* of the regular files; hard links count once */
	int64_t disk_bytes;
	char digest[DIGEST_TEXT_SIZE];	 /* of the names and metadata */
	char contents[DIGEST_TEXT_SIZE]; /* digest of the files' bytes; empty without sums */
	char *suspect;	    /* the first file that does not have its expected digest, or NULL */
	int64_t busy_bytes; /* disk space of the files that have changed recently */
	char *largest_busy; /* the largest of them, or NULL */
	struct failure obstacle; /* set if one of the entries cannot be copied */
};
/* `sums` may be NULL. For an image, it returns -ESTALE without a `failure` if they are outdated. */
int survey_tree(const struct tree *tree, struct sums *sums, struct survey *survey,
		struct failure *failure);
/* Appends the *extras* of an entry as its digest has them: the target of a link, the number of its
 * copied attributes, and the name and value of each. Each text follows its size, and each number
 * has 8 bytes. Sets `obstacle` for an attribute that cannot be copied. Returns 0 or a negative
 * errno. */
int survey_describe(const char *path, const struct stat *st, struct strbuf *extras,
		    struct failure *obstacle);
bool survey_is_copied(const char *attribute);
/* Fails with the survey's obstacle, if it has one. */
int survey_refuse(struct survey *survey, struct failure *failure);
void survey_clear(struct survey *survey);
/* Whether an extended attribute belongs to the machine or its file system, and is not copied. */
bool survey_is_local(const char *attribute);

/* --- forecast.c */

/* Returns the time that reading the busy files takes. The survey's tree is the working directory.
 */
int64_t forecast_read_ms(const struct survey *survey);

/* --- removal.c */

/* Appends a path of a scan to a list. Write errors are detected when the list is flushed. */
void removal_add(FILE *list, const char *path);
/* The receiver makes this path sticky if it is a directory, and otherwise clears its setuid and
 * setgid bits. */
void removal_add_mode(FILE *list, const char *path);
/* Writes the list and its end. Returns 0, or a negative errno if the list cannot be read. */
[[nodiscard]] int removal_copy(FILE *list, FILE *to);
/* Changes to SANDBOX_VOLUME, receives a list, and removes its paths. */
int removal_receive(FILE *stream, struct failure *failure);
/* Removes an entry with all that is below it. Returns 0, or -1 with errno set. */
int removal_tree(const char *path);

/* --- listing.c */

/* What one pass must send. */
struct changes {
	FILE *listing;	       /* the new listing */
	FILE *paths;	       /* written by rsync_add_path() */
	FILE *removals;	       /* written by removal_add() */
	struct inodes *linked; /* the changed inodes that have several names */
	int64_t files;
	int64_t size_bytes;
	int64_t hole_bytes; /* the part of `size_bytes` that occupies no disk space */
	bool first;	    /* there was no earlier pass */
	bool follows;	    /* an earlier pass has succeeded */
	size_t entries;	    /* of the whole tree */
	/* The caller sets the remaining fields. */
	bool unsynced;		    /* no sync follows the listing */
	bool is_trial;		    /* the last listing stays */
	const struct spans *forced; /* inodes that count as changed, or NULL */
	time_t begun_s;		    /* this field and the next are those of struct image */
	uint64_t begun_usec;
};
/* Compares the tree with the listing `name` in the directory `state`, and replaces that listing
 * with one in which the changes are pending. */
int listing_compare(int state, const char *name, const struct tree *tree, struct changes *changes,
		    struct failure *failure);
/* A file still had this ctime at that time of the tracker's clock. */
struct seen {
	struct timespec ctime;
	uint64_t usec; /* 0: nothing is known */
};
/* An entry that the pass must send, as the listing has it. */
struct change {
	const char *path;
	uint64_t device, inode;
	struct timespec ctime;
	struct seen unchanged; /* by the last listing in which it had not changed */
	off_t position;	       /* in the listing */
	bool absent;	       /* the receiver may lack this file at this path */
	bool regular, empty;
	bool linked;	 /* it has several names */
	bool was_linked; /* it may have several on the receiver */
	bool young;	 /* the next pass sends it in any case */
};
typedef int (*change_fn)(const struct change *change, void *userdata);
/* Calls `fn` in the order of the scan. Returns 0, or the first negative errno. */
int listing_each(const struct changes *changes, change_fn fn, void *userdata);
/* Has the next pass send the entry again. Returns 0 or a negative errno. */
[[nodiscard]] int listing_repeat(const struct changes *changes, const struct change *change);
/* Makes a temporary file readable from its start. Returns a negative errno if a write has failed.
 */
[[nodiscard]] int spool_rewind(FILE *file);
/* Records that the receiver has the changes. */
[[nodiscard]] int listing_commit(const struct changes *changes, struct failure *failure);
[[nodiscard]] int listing_forget(int state, const char *name, struct failure *failure);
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
/* Appends a path of a scan to the list for rsync_send(). */
void rsync_add_path(FILE *paths, const char *path);

/* --- verdict.c (pure) */

/* What the messages of rsync say about a pass. */
struct verdict {
	int error;     /* the first errno that a changing file does not explain, or 0 */
	char *message; /* the line with `error`, or else the last line that may explain a failure */
	const char *abandoned; /* the change that has made rsync give up, or NULL */
};
void verdict_read(struct verdict *verdict, const char *line);
#define VERDICT_ABANDONED (-ERESTART)
/* Judges a pass by its messages and a wait status. Sets `failure` and returns VERDICT_ABANDONED if
 * only a change of the volume has ended rsync early. */
int verdict_judge(const struct verdict *verdict, int status, struct failure *failure);
/* Returns the next step after an errno, or NULL. */
const char *verdict_hint(int error);
void verdict_clear(struct verdict *verdict);
/* Whether the errno means that an entry was removed or replaced after it had been listed. */
bool verdict_is_race(int error);

#endif
