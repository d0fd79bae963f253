/* The messages between agentd and ployz-volume.
 *
 * Each connection to the helper's SOCK_SEQPACKET socket carries one job. agentd sends one message,
 * with the stream's descriptor if the job has one. The helper answers with any number of
 * struct volume_step in VOLUME_STEP_RUNNING, and then with a final one. It ends the job and its
 * processes when agentd closes the connection. To a job with `instant`, agentd also sends one byte
 * for each enum pass_stage that it decides: STAGE_FROZEN, STAGE_THAWED and STAGE_LAPSED. */
#ifndef PLOYZ_MODEL_VOLUME_JOB_H
#define PLOYZ_MODEL_VOLUME_JOB_H

#include "lib/model/namespace/volume.h"

#define VOLUME_SOCKET_DEFAULT "/run/ployz/volume.sock"
#define VOLUME_MESSAGE_MAX 16384 /* bytes */
#define ENGINE_DATA "_data"	 /* the directory with the files of a volume, in both engines */

/* The arguments with which tar writes all that a volume may hold to its standard output. */
/* Unchanged files give the same bytes in each archive, so that a backup can share them. */
#define TAR_CREATE_OPTIONS                                                               \
	"--create", "--file=-", "--format=pax", "--numeric-owner", "--sparse", "--acls", \
		"--xattrs", "--sort=name", "--pax-option=delete=atime,delete=ctime"

#define SOCKETS_HEADING "table %s %s\n" /* the pid, and the table's name in /proc/net */

enum job_kind {
	JOB_CHECK,   /* fails if rsync cannot run confined; reports the free space */
	JOB_MEASURE, /* reports the disk space in use and the entries; fails if they cannot move */
	JOB_SEND,    /* sends what has changed since the last successful pass of `listing` */
	JOB_RECEIVE, /* receives one pass, and syncs the file system */
	JOB_DIGEST,  /* syncs the file system, and reports the digests, the sizes and the entries */
	JOB_COPY,    /* copies all of `source` to `path`, syncs it, and compares the digests */
	JOB_FORGET,  /* removes `listing` */
	JOB_REFLINK, /* like JOB_COPY, but shares the blocks of the files */
	JOB_EXPORT,  /* sends a tar archive */
	JOB_IMPORT,  /* extracts an archive, and syncs the file system */
	JOB_FILES,   /* reports the number and a digest of the files and links, without a sync */
	/* Reports the file system of `path`: `done_bytes` are used, and `total_bytes` are free. */
	JOB_DISK,
	/* Signals the session of process `pid` in container `name`. SIGKILL follows a SIGHUP. */
	JOB_SIGNAL,
	/* The stream is a directory with a list of owners (lib/base/owners.h). With `create`, the
	 * entries get these owners; otherwise they return to the sender. */
	JOB_OWNERS,
	/* Writes the socket tables of the network of each of `pids` to the stream, which is a file.
	 * Each table follows a line SOCKETS_HEADING. */
	JOB_SOCKETS,
	/* Reports those targets of `mounts` at which process `pid` of container `name` sees other
	 * files than the host has at their source. */
	JOB_VIEW,
	/* Exchanges the ENGINE_DATA of the engine volumes `name` and `source` in `path`. With
	 * `listing`, `suspect` is a reason not to trust its sums for the files of `source`, and
	 * `audited` reports an audit that has finished, and is now removed. */
	JOB_SWAP,
	JOB_SYNC, /* writes the entries of the directory to the disk */
	/* Follows the writes to the disk of `path`, and sends one step when it has begun. It is
	 * done at once if another job does so, or none can. */
	JOB_TRACK,
	/* Reads all files, and notes the blocks that differ from the sums of `listing`, and from
	 * those of the listing `name` if that is set. It continues an audit that was interrupted.
	 */
	JOB_AUDIT,
	/* Reports a stamp as its digest, unless the volume is being written. `name` is the boot. */
	JOB_STAMP,
	/* In the next four, `name` identifies the volume whose undo files are meant. The first
	 * writes the one that leads from `source` to `path`, and the second one that replaces
	 * `undos`. Both report its size. */
	JOB_UNDO_MAKE,
	JOB_UNDO_MERGE,
	JOB_UNDO_TIDY, /* removes all but `undos` */
	JOB_REBUILD,   /* fills `path` from `source` and `undos`, and ends like JOB_DIGEST */
	/* The `path` of the remaining jobs is a btrfs pool, and `name` a subvolume in it. */
	JOB_SUBVOLUME, /* creates it if `create` is set, and sets its quota */
	JOB_SNAPSHOT,  /* creates it as a snapshot of the subvolume `source` */
	JOB_DESTROY,
	JOB_STREAM_SEND,    /* sends a snapshot of it, or its difference to the last pass */
	JOB_STREAM_RECEIVE, /* replaces it with what JOB_STREAM_SEND sends */
	/* Removes the snapshots of `listing`, except that `name` and `standby` keep the last as a
	 * base. Without `listing`, it removes the bases of `name`, or else the snapshots of all
	 * listings. */
	JOB_STREAM_FORGET,
};
extern const char *const job_kind_names[];

struct volume_job {
	enum job_kind kind;
	char *path; /* the volume's directory, as the engine reports it */
	/* The directory to copy; for JOB_RECEIVE a similar one, and for JOB_STREAM_RECEIVE its
	 * subvolume; for JOB_CHECK the pool. */
	char *source;
	char *listing; /* name under which the helper keeps the state of the last pass */
	int64_t rate;  /* of a sender: bytes per second; 0: unlimited */
	char *name;
	uint64_t quota; /* bytes; 0: none */
	int64_t pass;	/* 1 + the passes that have succeeded */
	int64_t pid, signal;
	char **pids;	     /* each as `PID CONTAINER` */
	struct pairs mounts; /* JOB_VIEW: target → source, which is empty for a tmpfs */
	int claim;	     /* JOB_IMPORT: enum room_claim */
	char **skip;	     /* JOB_FILES: paths that do not count, each beginning with ./ */
	int64_t most;	     /* JOB_FILES: it ends after this many; 0: no limit */
	char *standby;	     /* the machine that gets a standby from these passes, or NULL */
	int64_t compared;    /* JOB_SWAP: µs since the epoch, after which no file has changed */
	bool create;
	bool continues; /* JOB_SEND: `listing` is of the refresh whose files the receiver has */
	bool final;	/* JOB_SEND: no pass follows */
	bool basis;	/* JOB_SEND: the receiver has a similar directory */
	bool local;	/* JOB_SEND: the receiver is on this machine */
	bool partial;	/* JOB_RECEIVE: the pass is the first, and `path` has a partial copy */
	bool frozen;	/* no pass follows, and the writers wait: the volume is not synced */
	bool tracked;	/* as in struct volume_send; a receiver also spares its disk */
	/* JOB_SEND: it tries to capture an instant. JOB_DIGEST: it reports that instant. */
	bool instant;
	/* JOB_DIGEST reads every file again with this seed, and JOB_SEND begins new sums with it.
	 */
	char *seed;
	char *stamp;	      /* JOB_STAMP: the last one that was reported, or NULL */
	char *output;	      /* the name of a new undo file, whose limit is `quota` */
	char **undos;	      /* the names of undo files; the newest is first */
	char *source_listing; /* JOB_UNDO_MAKE: the listing of `source`; both may be NULL */
	bool pooled;	      /* JOB_UNDO_MAKE: both are subvolumes of the pool */
};
/* The subvolume of a pool that holds the snapshots of a listing's passes, named by their numbers.
 */
#define STREAM_PASSES_PREFIX ".passes."
#define UNDO_DIRECTORY "undo.%s" /* in the state directory of the helper, for a `name` */
DEFINE_MODEL(volume_job);

#endif
