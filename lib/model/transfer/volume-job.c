/* The schema of a job of ployz-volume. */
#include "lib/model/transfer/volume-job.h"

#include <limits.h>
#include <signal.h>

const char *const job_kind_names[] = {
	[JOB_CHECK] = "check",
	[JOB_MEASURE] = "measure",
	[JOB_SEND] = "send",
	[JOB_RECEIVE] = "receive",
	[JOB_DIGEST] = "digest",
	[JOB_COPY] = "copy",
	[JOB_FORGET] = "forget",
	[JOB_REFLINK] = "reflink",
	[JOB_EXPORT] = "export",
	[JOB_IMPORT] = "import",
	[JOB_FILES] = "files",
	[JOB_DISK] = "disk",
	[JOB_SIGNAL] = "signal",
	[JOB_OWNERS] = "owners",
	[JOB_SOCKETS] = "sockets",
	[JOB_VIEW] = "view",
	[JOB_SWAP] = "swap",
	[JOB_SYNC] = "sync",
	[JOB_SUBVOLUME] = "subvolume",
	[JOB_SNAPSHOT] = "snapshot",
	[JOB_DESTROY] = "destroy",
	[JOB_STREAM_SEND] = "stream-send",
	[JOB_STREAM_RECEIVE] = "stream-receive",
	[JOB_STREAM_FORGET] = "stream-forget",
	NULL,
};

static const struct codec_field volume_job_fields[] = {
	FIELD(struct volume_job, kind, CODEC_ENUM, .flags = CODEC_REQUIRED,
	      .names = job_kind_names),
	FIELD(struct volume_job, path, CODEC_STRING, .max = PATH_MAX),
	FIELD(struct volume_job, source, CODEC_STRING, .max = PATH_MAX),
	FIELD(struct volume_job, listing, CODEC_STRING, .max = 200),
	FIELD(struct volume_job, rate, CODEC_INT, .flags = CODEC_OMIT),
	FIELD(struct volume_job, name, CODEC_STRING, .max = 200),
	FIELD(struct volume_job, quota, CODEC_SIZE, .flags = CODEC_OMIT),
	FIELD(struct volume_job, pass, CODEC_INT, .flags = CODEC_OMIT),
	FIELD(struct volume_job, pid, CODEC_INT, .flags = CODEC_OMIT, .max = INT_MAX),
	FIELD(struct volume_job, signal, CODEC_INT, .flags = CODEC_OMIT, .max = SIGTERM),
	FIELD(struct volume_job, pids, CODEC_STRV),
	FIELD(struct volume_job, mounts, CODEC_PAIRS, .flags = CODEC_OMIT),
	FIELD(struct volume_job, claim, CODEC_ENUM, .flags = CODEC_OMIT, .names = room_claim_names),
	FIELD(struct volume_job, skip, CODEC_STRV),
	FIELD(struct volume_job, most, CODEC_INT, .flags = CODEC_OMIT),
	FIELD(struct volume_job, create, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct volume_job, standby, CODEC_NAME),
	FIELD(struct volume_job, compared, CODEC_INT, .flags = CODEC_OMIT, .max = INT64_MAX),
	FIELD(struct volume_job, continues, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct volume_job, final, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct volume_job, basis, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct volume_job, local, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct volume_job, partial, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct volume_job, frozen, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD_END,
};
const struct codec_schema volume_job_schema = SCHEMA(volume_job);
