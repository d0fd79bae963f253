/* The messages between agentd and ployz-volume.
 *
 * Each connection to the helper's SOCK_SEQPACKET socket carries one job. agentd sends one message,
 * with the stream's descriptor for JOB_SEND and JOB_RECEIVE. The helper answers with any number of
 * struct volume_step in VOLUME_STEP_RUNNING, and then with a final one. It ends the job and its
 * processes when agentd closes the connection. */
#ifndef PLOYZ_MODEL_VOLUME_JOB_H
#define PLOYZ_MODEL_VOLUME_JOB_H

#include "lib/model/volume.h"

#define VOLUME_SOCKET_DEFAULT "/run/ployz/volume.sock"
#define VOLUME_MESSAGE_MAX 16384 /* bytes */

enum job_kind {
	JOB_CHECK,   /* fails if rsync cannot run confined */
	JOB_MEASURE, /* reports the disk space in use and the entries; fails if they cannot move */
	JOB_SEND,    /* sends what has changed since the last successful pass of `listing` */
	JOB_RECEIVE, /* receives one pass, and syncs the file system */
	JOB_DIGEST,  /* syncs the file system, and reports the digest, the sizes and the entries */
	JOB_COPY,    /* copies all of `source` to `path`, syncs it, and compares the digests */
	JOB_FORGET,  /* removes `listing` */
};
extern const char *const job_kind_names[];

struct volume_job {
	int kind;      /* enum job_kind */
	char *path;    /* the volume's directory, as the engine reports it */
	char *source;  /* JOB_COPY: the directory to copy */
	char *listing; /* name under which the helper keeps the state of the last pass */
	int64_t rate;  /* JOB_SEND: bytes per second; 0: unlimited */
};
DEFINE_MODEL(volume_job);

#endif
