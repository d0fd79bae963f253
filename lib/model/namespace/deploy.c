/* Schemas of deploy records, deploy requests and progress events. */
#include "lib/model/namespace/deploy.h"

#include "lib/model/namespace/own-values-field.h"
#include "lib/model/namespace/approval.h"
#include "lib/model/namespace/takeover.h"

const char *const deploy_phase_names[] = {
	[DEPLOY_PLANNING] = "planning",
	[DEPLOY_STARTING] = "starting",
	[DEPLOY_COMMITTING] = "committing",
	[DEPLOY_CLEANING] = "cleaning",
	[DEPLOY_DONE] = "done",
	[DEPLOY_FAILED] = "failed",
	[DEPLOY_CLEANUP_PENDING] = "cleanup_pending",
	[DEPLOY_REFUSED] = "refused",
	[DEPLOY_UNKNOWN] = "unknown",
	NULL,
};
const char *const progress_kind_names[] = {
	[PROGRESS_PHASE] = "phase", [PROGRESS_SLOT] = "slot", [PROGRESS_PULL] = "pull",
	[PROGRESS_NOTE] = "note",   [PROGRESS_PLAN] = "plan", [PROGRESS_LINE] = "line",
	[PROGRESS_END] = "end",	    [PROGRESS_COPY] = "copy", NULL,
};
const char *const progress_state_names[] = {
	"none",	    "pulling", "created", "starting", "ready",	  "unready",
	"draining", "stopped", "gone",	  "failed",   "stopping", NULL,
};

bool deploy_phase_is_end(enum deploy_phase phase)
{
	return phase >= DEPLOY_DONE;
}

static const struct codec_field error_fields[] = {
	FIELD(struct error, code, CODEC_ENUM, .flags = CODEC_REQUIRED, .names = failure_code_names),
	FIELD(struct error, message, CODEC_STRING),
	FIELD(struct error, hint, CODEC_STRING, .note = "suggested next step"),
	FIELD(struct error, path, CODEC_STRING, .note = "path of the invalid manifest field"),
	FIELD_END,
};
const struct codec_schema error_schema = { .name = "error",
					   .size = sizeof(struct error),
					   .fields = error_fields };

static const struct codec_field phase_change_fields[] = {
	FIELD(struct phase_change, phase, CODEC_ENUM, .flags = CODEC_REQUIRED,
	      .names = deploy_phase_names),
	FIELD(struct phase_change, at, CODEC_STRING),
	FIELD(struct phase_change, machine, CODEC_STRING),
	FIELD(struct phase_change, elapsed_ms, CODEC_INT,
	      .note = "time since the deploy began; 0 if a later command has added the phase"),
	FIELD(struct phase_change, note, CODEC_STRING),
	FIELD_END,
};
static const struct codec_schema phase_change_schema = {
	.name = "phase_change",
	.size = sizeof(struct phase_change),
	.fields = phase_change_fields,
};

static const struct codec_field left_fields[] = {
	FIELD(struct left, instance, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct left, machine, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct left, reason, CODEC_STRING),
	FIELD_END,
};
static const struct codec_schema left_schema = {
	.name = "left",
	.size = sizeof(struct left),
	.fields = left_fields,
};

const char *const effect_kind_names[] = {
	[EFFECT_DRAIN] = "drain",	[EFFECT_STOP] = "stop",
	[EFFECT_START] = "start",	[EFFECT_PRE_DEPLOY] = "pre_deploy",
	[EFFECT_VOLUME] = "volume",	[EFFECT_REMOVE] = "remove",
	[EFFECT_SNAPSHOT] = "snapshot", NULL,
};
const char *const effect_result_names[] = {
	[EFFECT_POSSIBLE] = "possible",
	[EFFECT_UNFINISHED] = "unfinished",
	[EFFECT_DONE] = "done",
	[EFFECT_FAILED] = "failed",
	NULL,
};
static const struct codec_field effect_fields[] = {
	FIELD(struct effect, kind, CODEC_ENUM, .flags = CODEC_REQUIRED, .names = effect_kind_names),
	FIELD(struct effect, result, CODEC_ENUM, .flags = CODEC_REQUIRED,
	      .names = effect_result_names,
	      .note = "for drain and stop: the result of resuming the instance"),
	FIELD(struct effect, machine, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct effect, service, CODEC_STRING),
	FIELD(struct effect, instance, CODEC_STRING),
	FIELD(struct effect, volumes, CODEC_STRV,
	      .note = "the volume that was created or captured, or the writable volumes and host "
		      "paths"),
	FIELD(struct effect, snapshot, CODEC_STRING),
	FIELD_END,
};
static const struct codec_schema effect_schema = {
	.name = "effect",
	.size = sizeof(struct effect),
	.fields = effect_fields,
};

#define ELAPSED(member, text)                                                       \
	FIELD(struct slot_start, member, CODEC_INT, .flags = CODEC_OMIT, .min = -1, \
	      .max = INT64_MAX, .initial = -1, .note = (text))
static const struct codec_field slot_start_fields[] = {
	FIELD(struct slot_start, service, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct slot_start, slot, CODEC_INT),
	FIELD(struct slot_start, machine, CODEC_STRING),
	FIELD(struct slot_start, placed, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "this deploy has chosen the machine"),
	FIELD(struct slot_start, why, CODEC_STRING, .note = "the reason in the plan"),
	ELAPSED(started_ms, "since the deploy began; absent: not started"),
	ELAPSED(ready_ms, "since the deploy began; absent: not ready"),
	ELAPSED(pre_deploy_ms, "duration of the command; absent: it has not ended here"),
	FIELD_END,
};
const struct codec_schema slot_start_schema = SCHEMA(slot_start);

void deploy_clear_effects(struct deploy *record)
{
	for (size_t i = 0; i < record->n_effects; i++)
		codec_clear(&effect_schema, &record->effects[i]);
	free(steal(record->effects));
	record->n_effects = 0;
	record->effects_known = false;
}

/* Whether a record without a list of effects proves that the deploy started nothing. The record of
 * a holder that exited may lag behind its actions. Such a record was either resolved from its
 * opening entry, or closed by the next holder, which gives no hint. */
static bool ended_early(const struct deploy *record)
{
	const struct error *failure = record->failure;
	bool taken_over = failure && failure->code == FAILURE_LEASE_LOST && !failure->hint;

	for (size_t i = 0; i < record->n_phases; i++)
		if (record->phases[i].phase == DEPLOY_STARTING)
			return false;
	if (record->aborted)
		return false;
	return record->phase == DEPLOY_REFUSED || (!record->opened && !taken_over);
}

bool deploy_has_failed(const struct deploy *record)
{
	return record->phase == DEPLOY_FAILED || record->phase == DEPLOY_REFUSED;
}

bool deploy_has_effects(const struct deploy *record)
{
	return deploy_has_failed(record) &&
	       (record->n_effects || (!record->effects_known && !ended_early(record)));
}

size_t deploy_own_phases(const struct deploy *record)
{
	for (size_t i = 1; i < record->n_phases; i++)
		if (deploy_phase_is_end((enum deploy_phase)record->phases[i].phase) &&
		    !record->phases[i].elapsed_ms)
			return i;
	return record->n_phases;
}

const char *deploy_time(const struct deploy *record)
{
	const size_t count = deploy_own_phases(record);

	for (size_t i = 0; record->changed && i < count; i++)
		if (record->phases[i].phase == DEPLOY_COMMITTING)
			return record->phases[i].at;
	return count && record->phases[count - 1].at ? record->phases[count - 1].at : record->at;
}

static const struct codec_field deploy_changes_fields[] = {
	FIELD(struct deploy_changes, revision, CODEC_INT,
	      .note = "with which it is compared; 0: the namespace is new"),
	FIELD_KEY(struct deploy_changes, differences.items, "differences", CODEC_LIST,
		  .count_offset = offsetof(struct deploy_changes, differences.count),
		  .schema = &difference_schema, .note = "the first 100, as in a plan"),
	FIELD(struct deploy_changes, omitted, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "further differences"),
	FIELD_END,
};
const struct codec_schema deploy_changes_schema = SCHEMA(deploy_changes);

static const struct codec_field deploy_fields[] = {
	FIELD(struct deploy, deploy, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD_KEY(struct deploy, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct deploy, verb, CODEC_STRING),
	FIELD_KEY(struct deploy, operator_, "operator", CODEC_STRING),
	FIELD(struct deploy, from, CODEC_STRING),
	FIELD(struct deploy, why, CODEC_STRING),
	FIELD(struct deploy, machine, CODEC_STRING,
	      .note = "machine whose leased daemon executes the deploy"),
	FIELD(struct deploy, epoch, CODEC_INT, .max = EPOCH_MAX),
	FIELD(struct deploy, phase, CODEC_ENUM, .flags = CODEC_REQUIRED,
	      .names = deploy_phase_names),
	FIELD(struct deploy, revision, CODEC_INT,
	      .note = "revision that the deploy committed; 0: none"),
	FIELD(struct deploy, sequence, CODEC_INT,
	      .note = "sequence of the commit in the log; 0: none"),
	FIELD(struct deploy, changed, CODEC_BOOL, .note = "the deploy committed a revision"),
	FIELD(struct deploy, refresh, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it only makes standbys"),
	FIELD(struct deploy, opened, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "sequence of the log entry that opened the deploy"),
	FIELD_LIST(struct deploy, left, n_left, CODEC_LIST, &left_schema,
		   .note = "in phase cleanup_pending: instances that have not been removed yet"),
	FIELD(struct deploy, supersedes, CODEC_STRV,
	      .note = "earlier deploys from which this deploy takes over the pending clean-up when "
		      "it commits"),
	FIELD(struct deploy, unserved, CODEC_STRV,
	      .note = "routes that a gateway cannot serve, with the reason"),
	FIELD(struct deploy, failed_service, CODEC_STRING,
	      .note = "in a failover or a heal, the service that could not start"),
	FIELD(struct deploy, aborted, CODEC_STRV,
	      .note = "services that the deploy started before it failed; their output is kept"),
	FIELD(struct deploy, next_deploy, CODEC_NAME,
	      .note = "id of the restart that leased has begun after this deploy"),
	FIELD(struct deploy, next_services, CODEC_STRV, .note = "services that it restarts"),
	FIELD(struct deploy, followers, CODEC_STRV, .note = "services to restart after the commit"),
	FIELD(struct deploy, unready_followers, CODEC_STRV,
	      .note = "those that are not ready; they are restarted separately"),
	FIELD_LIST(struct deploy, effects, n_effects, CODEC_LIST, &effect_schema,
		   .note = "changes that remain if the deploy does not commit"),
	FIELD(struct deploy, effects_known, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the list of effects is complete"),
	FIELD_LIST(struct deploy, phases, n_phases, CODEC_LIST, &phase_change_schema),
	FIELD_LIST(struct deploy, starts, n_starts, CODEC_LIST, &slot_start_schema,
		   .note = "the first 200 new instances"),
	FIELD(struct deploy, changes, CODEC_POINTER, .schema = &deploy_changes_schema,
	      .note = "what a release changes, until it has committed"),
	FIELD(struct deploy, failure, CODEC_POINTER, .schema = &error_schema),
	FIELD(struct deploy, oom_killed, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it has failed after the kernel had killed a process for lack of memory"),
	FIELD(struct deploy, at, CODEC_STRING),
	FIELD_END,
};
const struct codec_schema deploy_schema = { .name = "deploy",
					    .size = sizeof(struct deploy),
					    .fields = deploy_fields };

static const struct codec_field volume_change_fields[] = {
	FIELD(struct volume_change, volumes, CODEC_STRV, .flags = CODEC_REQUIRED,
	      .note = "the volumes to remove, or the one to adopt"),
	FIELD(struct volume_change, machine, CODEC_NAME,
	      .note = "machine that has the data; absent in a removal: all"),
	FIELD(struct volume_change, generation, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "generation of the copy to adopt"),
	FIELD(struct volume_change, source, CODEC_STRING, .max = 255,
	      .note = "engine volume whose data is adopted, or the origin of an archive"),
	FIELD(struct volume_change, snapshot, CODEC_POINTER, .schema = &capture_schema,
	      .note = "an import keeps the data as this snapshot, and commits nothing"),
	FIELD(struct volume_change, moment, CODEC_INT, .flags = CODEC_OMIT, .max = EPOCH_MAX,
	      .note = "an import rebuilds the earlier state with this generation"),
	FIELD(struct volume_change, driver, CODEC_ENUM, .flags = CODEC_OMIT,
	      .names = volume_driver_names, .note = "of the copy that an import makes"),
	FIELD_END,
};
const struct codec_schema volume_change_schema = SCHEMA(volume_change);

static const struct codec_field capture_request_fields[] = {
	FIELD(struct capture_request, volumes, CODEC_STRV, .flags = CODEC_REQUIRED),
	FIELD(struct capture_request, kind, CODEC_ENUM, .names = capture_kind_names),
	FIELD(struct capture_request, name, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct capture_request, machine, CODEC_NAME, .note = "machine that gets a standby"),
	FIELD(struct capture_request, marked, CODEC_STRV,
	      .note = "for an off-site backup, the volumes that get its mark"),
	FIELD(struct capture_request, sites, CODEC_PAIRS,
	      .note = "for an export: the machine that gets each snapshot; absent: the volume's "
		      "own"),
	FIELD(struct capture_request, standbys, CODEC_STRV,
	      .note = "the volumes in `sites` whose copy becomes their standby"),
	FIELD(struct capture_request, backup, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the export is that of a backup"),
	FIELD(struct capture_request, yields, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it ends when another change needs the namespace"),
	FIELD(struct capture_request, rate, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "bytes per second while the services run; absent: unlimited"),
	FIELD(struct capture_request, routine, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it is the due refresh of a schedule, and leaves few traces"),
	FIELD(struct capture_request, stamps, CODEC_PAIRS, .flags = CODEC_OMIT,
	      .note = "for a standby: the stamp of each volume before this request"),
	FIELD_END,
};
const struct codec_schema capture_request_schema = SCHEMA(capture_request);

static const struct codec_field deploy_request_fields[] = {
	FIELD(struct deploy_request, deploy, CODEC_NAME, .flags = CODEC_REQUIRED,
	      .note = "id chosen by the client"),
	FIELD_KEY(struct deploy_request, ns, "namespace", CODEC_NAME,
		  .note = "only for requests without a manifest"),
	FIELD(struct deploy_request, manifest, CODEC_POINTER, .schema = &manifest_schema,
	      .note = "only for deploy, branch, recover and failover requests"),
	OWN_VALUES_FIELD(struct deploy_request),
	FIELD(struct deploy_request, verb, CODEC_NAME, .text = "deploy"),
	FIELD_KEY(struct deploy_request, operator_, "operator", CODEC_STRING,
		  .max = TEXT_MAX_OPERATOR),
	FIELD(struct deploy_request, from, CODEC_NAME,
	      .note = "machine on which the command was run"),
	FIELD(struct deploy_request, why, CODEC_STRING, .max = TEXT_MAX_WHY),
	FIELD(struct deploy_request, yes, CODEC_BOOL),
	FIELD(struct deploy_request, plan_seq, CODEC_INT, .min = -1, .max = INT64_MAX,
	      .initial = -1,
	      .note = "sequence of the commit on which the approved plan is based; -1: any"),
	FIELD(struct deploy_request, approved, CODEC_STRING, .max = APPROVAL_LENGTH,
	      .note = "digest that the executed plan must have"),
	FIELD(struct deploy_request, to, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "revision to roll back to; 0: the previous one, or in volume.restore none"),
	FIELD(struct deploy_request, max_pause, CODEC_DURATION, .flags = CODEC_OMIT,
	      .max = MAX_PAUSE_LIMIT_USEC, .note = "replaces that of the volumes"),
	FIELD(struct deploy_request, relocation, CODEC_POINTER, .schema = &relocation_schema,
	      .note = "only for migrate requests"),
	FIELD(struct deploy_request, change, CODEC_POINTER, .schema = &volume_change_schema,
	      .note = "only for volume.rm, volume.adopt and volume.import requests"),
	FIELD(struct deploy_request, capture, CODEC_POINTER, .schema = &capture_request_schema,
	      .note = "only for volume.snapshot requests"),
	FIELD(struct deploy_request, lineage, CODEC_POINTER, .schema = &lineage_schema,
	      .note = "only for branch and recover requests"),
	FIELD_LIST(struct deploy_request, fills, n_fills, CODEC_LIST, &fill_schema,
		   .note = "only for volume.restore, recover and failover requests"),
	FIELD(struct deploy_request, digests, CODEC_PAIRS,
	      .note = "with a manifest: image id that each service must run"),
	FIELD(struct deploy_request, references, CODEC_PAIRS,
	      .note = "only for recover requests: NAME@DIGEST of each such image in a registry"),
	FIELD(struct deploy_request, backup, CODEC_NAME,
	      .note = "only for recover requests: the id of the off-site backup"),
	FIELD(struct deploy_request, note_hashes, CODEC_STRING, .max = NOTE_HASHES_MAX,
	      .note = "for the head; absent: the head keeps its own"),
	FIELD(struct deploy_request, project, CODEC_STRING, .max = 100,
	      .note = "for the head; absent: the head keeps its own"),
	FIELD(struct deploy_request, restart_followers, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "leased restarts the plan's followers; absent: the client does"),
	FIELD(struct deploy_request, hostnames, CODEC_PAIRS,
	      .note = "for a recovery or a takeover: host name of each SERVICE.SLOT"),
	FIELD(struct deploy_request, builds, CODEC_STRV,
	      .note = "for a recovery: as in the head of the backup"),
	FIELD(struct deploy_request, versions, CODEC_PAIRS,
	      .note = "for a rollback: the version of each secret that keeps a newer value"),
	FIELD(struct deploy_request, pull, CODEC_STRV,
	      .note = "services whose images are pulled again"),
	FIELD(struct deploy_request, takeover, CODEC_POINTER, .schema = &takeover_schema,
	      .note = "the Compose project that a first deploy replaces"),
	FIELD(struct deploy_request, failover, CODEC_POINTER, .schema = &failover_terms_schema),
	FIELD(struct deploy_request, internal, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "for a recovery: its containers reach only each other"),
	FIELD(struct deploy_request, not_a_copy, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the name of a removed copy may become an ordinary namespace"),
	FIELD(struct deploy_request, for_good, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "a removal: the namespace needs no images afterwards"),
	FIELD(struct deploy_request, no_port_check, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "a new instance need not answer as the old one does"),
	FIELD_END,
};
const struct codec_schema deploy_request_schema = {
	.name = "deploy_request",
	.size = sizeof(struct deploy_request),
	.fields = deploy_request_fields,
};

static const struct codec_field deploy_accepted_fields[] = {
	FIELD(struct deploy_accepted, deploy, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct deploy_accepted, record, CODEC_POINTER, .schema = &deploy_schema),
	FIELD_END,
};
const struct codec_schema deploy_accepted_schema = {
	.name = "deploy_accepted",
	.size = sizeof(struct deploy_accepted),
	.fields = deploy_accepted_fields,
};

static const struct codec_field deploy_ref_fields[] = {
	FIELD(struct deploy_ref, deploy, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD_KEY(struct deploy_ref, operator_, "operator", CODEC_STRING, .max = TEXT_MAX_OPERATOR),
	FIELD_KEY(struct deploy_ref, ns, "namespace", CODEC_NAME,
		  .note = "namespace of the deploy; absent: any"),
	FIELD_END,
};
const struct codec_schema deploy_ref_schema = {
	.name = "deploy_ref",
	.size = sizeof(struct deploy_ref),
	.fields = deploy_ref_fields,
};

static const struct codec_field progress_fields[] = {
	FIELD(struct progress, kind, CODEC_ENUM, .flags = CODEC_REQUIRED,
	      .names = progress_kind_names),
	FIELD(struct progress, at, CODEC_STRING),
	FIELD(struct progress, machine, CODEC_STRING),
	FIELD_KEY(struct progress, ns, "namespace", CODEC_STRING),
	FIELD(struct progress, service, CODEC_STRING),
	FIELD(struct progress, slot, CODEC_INT, .min = -1, .max = INT64_MAX, .initial = -1),
	FIELD(struct progress, instance, CODEC_STRING),
	FIELD(struct progress, phase, CODEC_ENUM, .names = deploy_phase_names),
	FIELD(struct progress, state, CODEC_ENUM, .flags = CODEC_OMIT,
	      .names = progress_state_names),
	FIELD(struct progress, message, CODEC_STRING),
	FIELD(struct progress, absent, CODEC_STRING,
	      .note = "in a note: the deploy continues without this machine"),
	FIELD(struct progress, warns, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the note is a warning"),
	FIELD(struct progress, heading, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "in a note: it introduces the lines of output that follow"),
	FIELD(struct progress, stream, CODEC_STRING,
	      .note = "source of a line of output: stdout or stderr"),
	FIELD(struct progress, bytes, CODEC_STRING,
	      .note = "the line in base64, if it is not valid UTF-8"),
	FIELD(struct progress, written, CODEC_STRING,
	      .note = "when the container wrote the line, in RFC 3339"),
	FIELD(struct progress, done_bytes, CODEC_INT, .flags = CODEC_OMIT),
	FIELD(struct progress, total_bytes, CODEC_INT, .flags = CODEC_OMIT),
	FIELD(struct progress, volume, CODEC_STRING, .note = "volume that is being copied"),
	FIELD(struct progress, pass, CODEC_INT, .flags = CODEC_OMIT),
	FIELD(struct progress, rate, CODEC_INT, .flags = CODEC_OMIT, .note = "bytes per second"),
	FIELD(struct progress, has_basis, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the target has a similar or a partial copy, so less is sent than the total"),
	FIELD(struct progress, plan, CODEC_POINTER, .schema = &plan_schema),
	FIELD(struct progress, record, CODEC_POINTER, .schema = &deploy_schema),
	FIELD(struct progress, elapsed_ms, CODEC_INT, .flags = CODEC_OMIT),
	FIELD_END,
};
const struct codec_schema progress_schema = {
	.name = "progress",
	.size = sizeof(struct progress),
	.fields = progress_fields,
};

struct error *error_from_failure(const struct failure *failure)
{
	struct error *error = xcalloc(1, sizeof(*error));

	error->code = failure->code;
	error->message = xstrdup(failure->message);
	error->hint = xstrdup(failure->hint);
	error->path = xstrdup(failure->path);
	return error;
}

void error_to_failure(const struct error *error, struct failure *failure)
{
	failure_set(failure, (enum failure_code)error->code, error->hint, "%s",
		    error->message ? error->message : "");
	failure_prefix(failure, error->path);
}
