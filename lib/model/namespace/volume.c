/* Schemas of the copies of a volume, of the requests about them, and of the record of a move. */
#include "lib/model/namespace/volume.h"

#include <ctype.h>

#include "lib/base/previous-release.h"
#include "lib/base/str.h"
#include "lib/model/namespace/takeover.h"
#include "lib/model/namespace/timeline.h"

const char *const room_claim_names[] = { "ordinary", "spare", "recovery", NULL };
const char *const copy_state_names[] = {
	[COPY_LIVE] = "live",
	[COPY_RECEIVING] = "receiving",
	[COPY_CONFIRMED] = "confirmed",
	[COPY_SEALED] = "sealed",
	[COPY_REPLACED] = "replaced",
	[COPY_KEPT] = "kept",
	NULL,
};
const char *const proof_names[] = { "none", "contents", "file-system", NULL };
const char *const capture_kind_names[] = { "manual", "deploy", "standby", "export", NULL };
const char *const step_state_names[] = { "running", "done", "failed", NULL };
const char *const pass_stage_names[] = { "preparing", "ready",	"frozen", "captured",
					 "thawed",    "lapsed", NULL };

/* The rows that name a copy within its namespace. */
#define COPY_FIELDS(type)                                                             \
	FIELD(type, volume, CODEC_NAME, .flags = CODEC_REQUIRED),                     \
		FIELD(type, generation, CODEC_INT, .flags = CODEC_REQUIRED, .min = 1, \
		      .max = EPOCH_MAX)
/* The rows of a command about a copy. Its key `generation` is that of the store. */
#define ORDER_FIELDS(type)                                                              \
	COMMAND_FIELDS(type), FIELD(type, volume, CODEC_NAME, .flags = CODEC_REQUIRED), \
		FIELD_KEY(type, generation, "volume_generation", CODEC_INT,             \
			  .flags = CODEC_REQUIRED, .min = 1, .max = EPOCH_MAX)
#define OPTIONAL_COUNT .flags = CODEC_OMIT, .min = -1, .max = INT64_MAX, .initial = -1

#define FLAG(type, member, note_) \
	FIELD(type, member, CODEC_BOOL, .flags = CODEC_OMIT, .note = note_)
#define COUNT(type, member, note_) \
	FIELD(type, member, CODEC_INT, .flags = CODEC_OMIT, .max = INT64_MAX, .note = note_)
#define TRACKING(type)                                                                  \
	FIELD(type, tracking, CODEC_ENUM, .flags = CODEC_OMIT, .names = tracking_names, \
	      .note = "whether passes read only the changed blocks")
#define ORIGIN(type) \
	FIELD(type, origin, CODEC_NAME, .note = "namespace of a copy that the deploy only reads")

static const struct codec_field capture_fields[] = {
	FIELD(struct capture, kind, CODEC_ENUM, .names = capture_kind_names),
	FIELD(struct capture, name, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct capture, revision, CODEC_INT, .note = "the revision that was committed"),
	FIELD(struct capture, taken, CODEC_STRING, .max = 40),
	FIELD(struct capture, epoch, CODEC_INT, .flags = CODEC_OMIT, .max = EPOCH_MAX,
	      .note = "of the deploy that took it; orders the snapshots of a volume"),
	FIELD(struct capture, source, CODEC_INT, .flags = CODEC_OMIT, .max = EPOCH_MAX,
	      .note = "generation of the copy that was read"),
	FIELD(struct capture, proof, CODEC_ENUM, .flags = CODEC_OMIT, .names = proof_names,
	      .note = "how the bytes are known to be those of the source"),
	FLAG(struct capture, written, "a container has run on it, and may have changed it"),
	FIELD(struct capture, mark, CODEC_STRING, .max = 64,
	      .note = "the site of the mark that it has left at its source"),
	FIELD(struct capture, bytes, CODEC_INT, .flags = CODEC_OMIT, .max = INT64_MAX,
	      .note = "its disk space"),
	COUNT(struct capture, inodes, "its inodes"),
	FIELD(struct capture, held, CODEC_STRING, .max = 40,
	      .note = "until when a standby stays whose volume has lost most of its data"),
	FLAG(struct capture, rebuilt,
	     "it is an earlier state for one command, and goes after a day"),
	FLAG(struct capture, scheduled, "a schedule has taken it"),
	FIELD(struct capture, stamp, CODEC_STRING, .max = 64,
	      .note = "the stamp of a standby's volume before the refresh"),
	FIELD_END,
};
const struct codec_schema capture_schema = SCHEMA(capture);

#define EPOCH_FIELD(type, member, note_) \
	FIELD(type, member, CODEC_INT, .flags = CODEC_OMIT, .max = EPOCH_MAX, .note = (note_))

static const struct codec_field data_age_fields[] = {
	EPOCH_FIELD(struct data_age, epoch,
		    "absent: the data is from outside the volume's history"),
	FIELD(struct data_age, time, CODEC_STRING, .max = 40),
	FIELD_END,
};
const struct codec_schema data_age_schema = SCHEMA(data_age);

struct data_age *data_age_new(int64_t epoch, const char *time)
{
	return codec_copy(&data_age_schema, &(struct data_age){ epoch, (char *)time });
}

static const struct codec_field capture_mark_fields[] = {
	FIELD(struct capture_mark, site, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "the machine of a standby, or /offsite"),
	EPOCH_FIELD(struct capture_mark, epoch, "of the last capture for that site"),
	FIELD_END,
};
static const struct codec_schema capture_mark_schema = SCHEMA(capture_mark);

static const struct codec_field capture_marks_fields[] = {
	EPOCH_FIELD(struct capture_marks, since, "the captures up to this epoch need no mark"),
	EPOCH_FIELD(struct capture_marks, accepted, "of a backup whose writes were given up"),
	FIELD_LIST(struct capture_marks, items, count, CODEC_LIST, &capture_mark_schema),
	FIELD_END,
};
const struct codec_schema capture_marks_schema = SCHEMA(capture_marks);

static const struct codec_field volume_copy_fields[] = {
	FIELD_KEY(struct volume_copy, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	COPY_FIELDS(struct volume_copy),
	FIELD(struct volume_copy, state, CODEC_ENUM, .flags = CODEC_REQUIRED,
	      .names = copy_state_names),
	FIELD(struct volume_copy, deploy, CODEC_STRING, .note = "deploy that set the state"),
	FIELD(struct volume_copy, opened, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "sequence of the entry that opened that deploy"),
	FIELD(struct volume_copy, since, CODEC_STRING, .note = "when the state was set"),
	FIELD(struct volume_copy, capture, CODEC_POINTER, .schema = &capture_schema,
	      .note = "for a snapshot"),
	FLAG(struct volume_copy, resumable, "incomplete; a later deploy may continue from it"),
	FIELD(struct volume_copy, expires, CODEC_STRING,
	      .note = "when the partial copy of a failed deploy is deleted"),
	FIELD(struct volume_copy, superseded_bytes, CODEC_INT, .flags = CODEC_OMIT,
	      .max = INT64_MAX, .note = "disk space of a partial copy that was a standby"),
	COUNT(struct volume_copy, superseded_inodes, "its inodes"),
	FIELD(struct volume_copy, age, CODEC_POINTER, .schema = &data_age_schema,
	      .note = "the last write of its volume that it has"),
	FIELD(struct volume_copy, marks, CODEC_POINTER, .schema = &capture_marks_schema,
	      .note = "of the standbys and backups that were made from it"),
	FIELD(struct volume_copy, engine_name, CODEC_STRING, .note = "name in the engine"),
	FIELD(struct volume_copy, driver, CODEC_ENUM, .flags = CODEC_OMIT,
	      .names = volume_driver_names),
	FLAG(struct volume_copy, reflink, "its file system can share the blocks of files"),
	FLAG(struct volume_copy, in_memory, "the source of a takeover is on a tmpfs"),
	FLAG(struct volume_copy, guarded, "nothing starts on it before the head is read"),
	FLAG(struct volume_copy, received, "a deploy has made it from another copy"),
	FIELD(struct volume_copy, promoted, CODEC_INT, .flags = CODEC_OMIT, .max = EPOCH_MAX,
	      .note = "epoch of the deploy that has promoted it from a snapshot"),
	FIELD(struct volume_copy, users, CODEC_STRV, .note = "containers that mount the copy"),
	COUNT(struct volume_copy, links, "entries that are further names of an inode"),
	FIELD(struct volume_copy, bytes, CODEC_INT, OPTIONAL_COUNT,
	      .note = "disk space in use; absent: not measured"),
	FIELD(struct volume_copy, files, CODEC_INT, OPTIONAL_COUNT, .note = "absent: not measured"),
	FIELD(struct volume_copy, read_ms, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "time to read the files that have changed in the last minute"),
	TRACKING(struct volume_copy),
	FIELD(struct volume_copy, error, CODEC_STRING,
	      .note = "why the copy cannot be measured or moved"),
	FIELD(struct volume_copy, absent, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the engine has no such volume"),
	FIELD(struct volume_copy, service, CODEC_NAME,
	      .note = "set for the data in an image's VOLUME"),
	FIELD(struct volume_copy, target, CODEC_STRING, .note = "path of that VOLUME"),
	FIELD(struct volume_copy, stamp, CODEC_STRING, .max = 64,
	      .note = "stays the same while nothing is written"),
	FIELD(struct volume_copy, stamped, CODEC_STRING, .max = 40,
	      .note = "when it had that stamp"),
	FLAG(struct volume_copy, exported, "a backup or an export reads it"),
	FIELD_END,
};
const struct codec_schema volume_copy_schema = SCHEMA(volume_copy);

static const struct codec_field volume_list_fields[] = {
	FIELD_KEY(struct volume_list, ns, "namespace", CODEC_NAME, .note = "absent: all"),
	FIELD(struct volume_list, volumes, CODEC_STRV, .note = "absent: all"),
	FIELD(struct volume_list, measure, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "count the bytes and files of each copy"),
	FLAG(struct volume_list, timelines, "also list the earlier states"),
	FLAG(struct volume_list, stamps, "also report the stamps of the guarded copies"),
	FIELD(struct volume_list, takeover, CODEC_POINTER, .schema = &takeover_schema,
	      .note = "also check and measure its sources"),
	FIELD_END,
};
const struct codec_schema volume_list_schema = SCHEMA(volume_list);

static const struct codec_field volume_listed_fields[] = {
	FIELD_LIST(struct volume_listed, copies, n_copies, CODEC_LIST, &volume_copy_schema),
	FIELD_LIST(struct volume_listed, image_data, n_image_data, CODEC_LIST, &volume_copy_schema),
	FIELD_LIST(struct volume_listed, sources, n_sources, CODEC_LIST, &volume_copy_schema),
	FIELD_LIST(struct volume_listed, timelines, n_timelines, CODEC_LIST, &timeline_schema),
	FIELD(struct volume_listed, measuring, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "a size is not known yet; repeat the request"),
	FIELD(struct volume_listed, superseded_bytes, CODEC_INT, .flags = CODEC_OMIT,
	      .max = INT64_MAX, .note = "the part of `free_bytes` that superseded standbys take"),
	FIELD(struct volume_listed, free_bytes, CODEC_INT, OPTIONAL_COUNT,
	      .note = "space for new volumes, with that of old images; absent: unknown"),
	FIELD(struct volume_listed, disk_bytes, CODEC_INT, .flags = CODEC_OMIT, .max = INT64_MAX,
	      .note = "the size of that disk"),
	COUNT(struct volume_listed, disk_inodes, "its inodes; absent: no limit is known"),
	COUNT(struct volume_listed, free_inodes, "inodes for new volumes"),
	COUNT(struct volume_listed, superseded_inodes, "those that superseded standbys take"),
	FIELD(struct volume_listed, pool_disk_bytes, CODEC_INT, .flags = CODEC_OMIT,
	      .max = INT64_MAX, .note = "the size of the btrfs pool"),
	FIELD(struct volume_listed, pool_bytes, CODEC_INT, OPTIONAL_COUNT,
	      .note = "free space of the btrfs pool; absent: there is no usable pool"),
	FIELD(struct volume_listed, pool_problem, CODEC_STRING,
	      .note = "why the configured pool is not usable"),
	FIELD(struct volume_listed, problem, CODEC_STRING,
	      .note = "why the machine cannot send or receive volumes"),
	FIELD(struct volume_listed, hint, CODEC_STRING, .note = "next step for the problem"),
	FLAG(struct volume_listed, takes_instants, "it can receive the passes of a tracked volume"),
	FIELD_END,
};

static void add_listed_flags(const void *, json_t *json)
{
	static const char *const flags[] = { PREVIOUS_LISTED_FLAGS };

	for (size_t i = 0; i < ARRAY_SIZE(flags); i++)
		json_object_set_new(json, flags[i], json_true());
}

const struct codec_schema volume_listed_schema =
	SCHEMA(volume_listed, .after_encode = add_listed_flags);

static const struct codec_field volume_order_fields[] = {
	ORDER_FIELDS(struct volume_order),
	FIELD(struct volume_order, source, CODEC_STRING,
	      .note = "the engine volume or path that is adopted or taken over"),
	ORIGIN(struct volume_order),
	FIELD(struct volume_order, driver, CODEC_ENUM, .flags = CODEC_OMIT,
	      .names = volume_driver_names),
	FIELD(struct volume_order, quota, CODEC_SIZE, .flags = CODEC_OMIT),
	FIELD(struct volume_order, basis, CODEC_INT, .flags = CODEC_OMIT, .max = EPOCH_MAX,
	      .note = "generation to clone, or one that shortens the first pass"),
	FLAG(struct volume_order, native, "the passes are btrfs streams"),
	FLAG(struct volume_order, guarded, "the volume has a standby"),
	FLAG(struct volume_order, disposable, "a failed deploy always removes the copy"),
	FLAG(struct volume_order, resumable, "continue from a partial copy, and leave one"),
	FLAG(struct volume_order, fits, "the copy has room beside the superseded standbys"),
	FIELD(struct volume_order, needed_bytes, CODEC_INT, .flags = CODEC_OMIT, .max = INT64_MAX,
	      .note = "the room for which old images are deleted first"),
	FIELD(struct volume_order, claim, CODEC_ENUM, .flags = CODEC_OMIT,
	      .names = room_claim_names, .note = "a recovery waits for room only if it lacks it"),
	FLAG(struct volume_order, exported, "the standby is exported when it has been kept"),
	FLAG(struct volume_order, tracked, "for receive: the source reads only changed blocks"),
	FLAG(struct volume_order, offsite, "for guard: also leave the mark of a backup"),
	FIELD(struct volume_order, max_pause, CODEC_DURATION, .flags = CODEC_OMIT,
	      .max = MAX_PAUSE_LIMIT_USEC, .note = "for freeze; absent: 30s"),
	FLAG(struct volume_order, create, "for provide: the copy may not exist yet"),
	FLAG(struct volume_order, input, "for adopt: the data is an archive from the operator"),
	FLAG(struct volume_order, promote, "for adopt: the snapshot itself becomes the volume"),
	FIELD(struct volume_order, age, CODEC_POINTER, .schema = &data_age_schema,
	      .note = "of the new copy's data"),
	FIELD(struct volume_order, marks, CODEC_POINTER, .schema = &capture_marks_schema,
	      .note = "those of the copy that the new one succeeds"),
	FIELD(struct volume_order, mark, CODEC_STRING, .max = 64,
	      .note = "for guard: the site of the capture; /offsite only leaves the mark"),
	FIELD(struct volume_order, capture, CODEC_POINTER, .schema = &capture_schema,
	      .note = "the copy becomes a snapshot"),
	COUNT(struct volume_order, moment, "for adopt: the generation of the state to rebuild"),
	COUNT(struct volume_order, migrated, "for keep: the epoch of the last migration"),
	FIELD(struct volume_order, keep, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "for trim: how many snapshots of that kind stay"),
	FIELD(struct volume_order, oldest, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "for trim: the snapshots of deploys of earlier revisions are removed"),
	FIELD(struct volume_order, record, CODEC_POINTER, .schema = &head_volume_schema,
	      .note = "for trim: the snapshots from which it does not descend stay; with promote: "
		      "the record that is replaced"),
	FIELD_END,
};
const struct codec_schema volume_order_schema = SCHEMA(volume_order);

static const struct codec_field ticket_fields[] = {
	FIELD(struct ticket, address, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "address:port to connect to"),
	FIELD(struct ticket, token, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "access token, valid for one connection"),
	FIELD(struct ticket, pass, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "for a volume: 1 + the passes that the target has stored"),
	FLAG(struct ticket, basis, "the target has a similar copy"),
	FIELD(struct ticket, standby, CODEC_NAME,
	      .note = "the target, if the copy becomes a standby"),
	FLAG(struct ticket, keeps, "a later refresh may continue from these passes"),
	FIELD(struct ticket, continues, CODEC_NAME,
	      .note = "the deploy whose standby the target has taken over unchanged"),
	FLAG(struct ticket, exported, "a backup reads the standby, so its audit must be recent"),
	FIELD(struct ticket, seed, CODEC_STRING, .max = 16, .note = "for the source's new sums"),
	FIELD_END,
};

static void add_ticket_flag(const void *, json_t *json)
{
	json_object_set_new(json, PREVIOUS_TICKET_FLAG, json_true());
}

const struct codec_schema ticket_schema = SCHEMA(ticket, .after_encode = add_ticket_flag);

static const struct codec_field instant_fields[] = {
	COUNT(struct instant, attempt, "the same for the passes that share the instant"),
	COUNT(struct instant, volumes, "how many of them are on this machine"),
	FIELD(struct instant, limit, CODEC_DURATION, .flags = CODEC_REQUIRED,
	      .max = MAX_PAUSE_LIMIT_USEC, .note = "the writers are thawed after this time"),
	FIELD(struct instant, reached, CODEC_ENUM, .flags = CODEC_OMIT, .names = pass_stage_names,
	      .note = "the stage that the passes on all machines have reached"),
	FIELD_END,
};
static const struct codec_schema instant_schema = SCHEMA(instant);

static const struct codec_field volume_send_fields[] = {
	ORDER_FIELDS(struct volume_send),
	FIELD(struct volume_send, pass, CODEC_INT, .flags = CODEC_REQUIRED, .min = 1,
	      .max = INT32_MAX, .note = "a repeated number returns the state of that pass"),
	FIELD(struct volume_send, final, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the copy must not change during the pass"),
	ORIGIN(struct volume_send),
	FIELD(struct volume_send, source, CODEC_STRING,
	      .note = "in a takeover: the engine volume or path that is sent"),
	FLAG(struct volume_send, native, "the pass is a btrfs stream"),
	FLAG(struct volume_send, local, "the target is on the same machine"),
	FIELD(struct volume_send, ticket, CODEC_STRUCT, .flags = CODEC_REQUIRED,
	      .schema = &ticket_schema),
	FIELD(struct volume_send, rate, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "bytes per second; absent: unlimited"),
	FLAG(struct volume_send, tracked, "read only the changed blocks"),
	COUNT(struct volume_send, bytes, "disk space of the volume"),
	FIELD(struct volume_send, instant, CODEC_POINTER, .schema = &instant_schema,
	      .note = "capture one instant in a short freeze"),
	FIELD_END,
};
const struct codec_schema volume_send_schema = SCHEMA(volume_send);

static const struct codec_field volume_step_fields[] = {
	FIELD(struct volume_step, state, CODEC_ENUM, .flags = CODEC_REQUIRED,
	      .names = step_state_names),
	FIELD(struct volume_step, reason, CODEC_STRING),
	FIELD(struct volume_step, hint, CODEC_STRING, .note = "suggested next step"),
	FIELD(struct volume_step, warning, CODEC_STRING, .note = "about the room that is left"),
	FIELD(struct volume_step, ticket, CODEC_POINTER, .schema = &ticket_schema,
	      .note = "for receive: admits the sender of one pass"),
	FIELD(struct volume_step, done_bytes, CODEC_INT, .flags = CODEC_OMIT),
	FIELD(struct volume_step, total_bytes, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "size of the changed files; for confirm: of all files"),
	FIELD(struct volume_step, files, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "changed entries; for confirm: all entries"),
	FIELD(struct volume_step, elapsed_ms, CODEC_INT, .flags = CODEC_OMIT),
	FIELD(struct volume_step, work_ms, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "for send: the time without the waits for a sync and for the rate"),
	FIELD(struct volume_step, disk_bytes, CODEC_INT, .flags = CODEC_OMIT, .max = INT64_MAX,
	      .note = "for confirm: disk space in use"),
	COUNT(struct volume_step, links, "entries that are further names of an inode"),
	COUNT(struct volume_step, disk_inodes, "of the file system; absent: it has no limit"),
	COUNT(struct volume_step, free_inodes, "the free ones"),
	FIELD(struct volume_step, digest, CODEC_STRING,
	      .note = "for confirm: digest of the names and metadata"),
	FIELD(struct volume_step, contents, CODEC_STRING,
	      .note = "digest of the bytes of all files"),
	FIELD(struct volume_step, suspect, CODEC_STRING,
	      .note = "the first file that differs from what was sent"),
	FIELD(struct volume_step, mounts, CODEC_STRV, .flags = CODEC_OMIT,
	      .note = "the mount points below a measured directory, which a copy lacks"),
	FIELD(struct volume_step, read_ms, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "time to read the files that have changed in the last minute"),
	FLAG(struct volume_step, reflink, "the file system can share the blocks of files"),
	FLAG(struct volume_step, in_memory, "only its tmpfs prevents the passes"),
	FLAG(struct volume_step, ended_early, "the pass has left its work to the next one"),
	FLAG(struct volume_step, full, "the pass has failed for lack of disk space"),
	TRACKING(struct volume_step),
	FIELD(struct volume_step, stage, CODEC_ENUM, .flags = CODEC_OMIT, .names = pass_stage_names,
	      .note = "of a pass with an instant"),
	COUNT(struct volume_step, pause_ms, "how long that pass has frozen the writers"),
	FLAG(struct volume_step, trusted, "the pass has left blocks unread"),
	FIELD(struct volume_step, missed, CODEC_STRING,
	      .note = "a file with a change that the tracker has missed"),
	FIELD(struct volume_step, damaged, CODEC_STRING,
	      .note = "an undo file that cannot be read, or has no room"),
	COUNT(struct volume_step, audited, "when a clean audit began, in µs since the epoch"),
	FIELD(struct volume_step, seed, CODEC_STRING, .max = 16, .note = "of the sums"),
	FIELD_END,
};
const struct codec_schema volume_step_schema = SCHEMA(volume_step);

static const struct codec_field volume_accept_fields[] = {
	FIELD_KEY(struct volume_accept, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	COPY_FIELDS(struct volume_accept),
	EPOCH_FIELD(struct volume_accept, backup, "its epoch; absent: the copy is a standby"),
	FIELD_END,
};
const struct codec_schema volume_accept_schema = SCHEMA(volume_accept);

static const struct codec_field volume_renew_fields[] = {
	FIELD_KEY(struct volume_renew, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	COPY_FIELDS(struct volume_renew),
	FIELD(struct volume_renew, stamp, CODEC_STRING, .flags = CODEC_REQUIRED, .max = 64),
	FIELD(struct volume_renew, stamped, CODEC_STRING, .flags = CODEC_REQUIRED, .max = 40,
	      .note = "when the volume had that stamp"),
	FIELD_END,
};
const struct codec_schema volume_renew_schema = SCHEMA(volume_renew);

static const struct codec_field volume_shown_fields[] = {
	FIELD(struct volume_shown, state, CODEC_ENUM, .flags = CODEC_REQUIRED,
	      .names = copy_state_names),
	FIELD(struct volume_shown, deploy, CODEC_STRING, .note = "deploy that set the state"),
	FIELD(struct volume_shown, since, CODEC_STRING, .note = "when the state was set"),
	FIELD(struct volume_shown, sequence, CODEC_INT, .note = "of the namespace's last commit"),
	FIELD(struct volume_shown, record, CODEC_STRING,
	      .note = "names the copy that stays in use"),
	FIELD_END,
};
const struct codec_schema volume_shown_schema = SCHEMA(volume_shown);

static const struct codec_field volume_remove_fields[] = {
	FIELD_KEY(struct volume_remove, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	COPY_FIELDS(struct volume_remove),
	FLAG(struct volume_remove, guard, "the copy stays, and is no longer guarded"),
	FIELD(struct volume_remove, entry, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "for guard: refuse unless this is the namespace's last entry"),
	FIELD(struct volume_remove, shown, CODEC_POINTER, .schema = &volume_shown_schema,
	      .note = "refuse if the copy has changed since it was shown like this"),
	FLAG(struct volume_remove, uncompared, "also the original of a move that is not compared"),
	FIELD_END,
};
const struct codec_schema volume_remove_schema = SCHEMA(volume_remove);

static const struct codec_field volume_archive_fields[] = {
	FIELD_KEY(struct volume_archive, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct volume_archive, volume, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct volume_archive, generation, CODEC_INT, .flags = CODEC_OMIT, .max = EPOCH_MAX,
	      .note = "for export: of the snapshot"),
	FIELD(struct volume_archive, id, CODEC_NAME, .flags = CODEC_REQUIRED,
	      .note = "for export: chosen by the client; for import: the deploy"),
	FIELD_END,
};
const struct codec_schema volume_archive_schema = SCHEMA(volume_archive);

static const char *const move_kind_names[] = { "move",	 "remove", "adopt", "restore",
					       "branch", "import", NULL };
static const struct codec_field volume_move_fields[] = {
	FIELD(struct volume_move, kind, CODEC_ENUM, .names = move_kind_names),
	FIELD_KEY(struct volume_move, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct volume_move, volume, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct volume_move, deploy, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD_KEY(struct volume_move, operator_, "operator", CODEC_STRING),
	FIELD(struct volume_move, from, CODEC_NAME, .note = "machine of the old copy"),
	FIELD(struct volume_move, from_generation, CODEC_INT),
	FIELD(struct volume_move, to, CODEC_NAME, .note = "machine of the new copy"),
	FIELD(struct volume_move, generation, CODEC_INT, .max = EPOCH_MAX,
	      .note = "the move took effect if a head has named this generation"),
	FIELD(struct volume_move, source, CODEC_STRING,
	      .note = "engine volume, snapshot or namespace that was copied"),
	FIELD(struct volume_move, bytes, CODEC_INT, .note = "size of all files"),
	FIELD(struct volume_move, files, CODEC_INT),
	FIELD(struct volume_move, sent_bytes, CODEC_INT, .note = "bytes sent in all passes"),
	FIELD(struct volume_move, passes, CODEC_INT),
	FIELD(struct volume_move, digest, CODEC_STRING,
	      .note = "digest of the names and metadata on both machines"),
	FIELD(struct volume_move, contents, CODEC_STRING,
	      .note = "digest of the bytes of all files on both machines"),
	FIELD(struct volume_move, proof, CODEC_ENUM, .flags = CODEC_OMIT, .names = proof_names,
	      .note = "how the bytes are known to be those of the source"),
	FLAG(struct volume_move, in_place, "the snapshot itself has become the volume"),
	FIELD(struct volume_move, copy_ms, CODEC_INT, .note = "the passes while the services ran"),
	FIELD(struct volume_move, final_ms, CODEC_INT,
	      .note = "the final pass and the confirmation"),
	FIELD(struct volume_move, pause_ms, CODEC_INT,
	      .note = "how long the services were stopped or frozen"),
	FIELD(struct volume_move, at, CODEC_STRING),
	FIELD(struct volume_move, nonce, CODEC_STRING),
	FIELD_END,
};
const struct codec_schema volume_move_schema = SCHEMA(volume_move);

const struct volume_copy *volume_listed_find(const struct volume_listed *listed, const char *ns,
					     const char *volume, int64_t generation)
{
	for (size_t i = 0; i < listed->n_copies; i++) {
		const struct volume_copy *copy = &listed->copies[i];

		if (streq(copy->ns, ns) && streq(copy->volume, volume) &&
		    copy->generation == generation)
			return copy;
	}
	return NULL;
}

bool volume_copy_is_complete(const struct volume_copy *copy)
{
	return copy && !copy->absent && copy->state != COPY_RECEIVING;
}

char *volume_record_key(const char *ns, const struct head_volume *record)
{
	int64_t epoch = record->n_gaps ? record->gaps[record->n_gaps - 1].before : 0;

	return xasprintf("%s/%s/%s/%lld/%lld", ns, record->name, record->machine,
			 (long long)record->generation, (long long)epoch);
}

bool volume_engine_name_valid(const char *name)
{
	for (const char *p = name; *p; p++)
		if (!isalnum((unsigned char)*p) && (p == name || !strchr("_.-", *p)))
			return false;
	return *name && strlen(name) <= 255;
}

int volume_refuse_mounted(const char *ns, const char *service, const char *machine,
			  struct failure *why)
{
	_cleanup_free_ char *hint =
		xasprintf("first deploy a manifest without that mount, with --accept-hidden-data; "
			  "to remove the namespace with all its volumes, run `ployzctl ns rm %s "
			  "--volumes`",
			  ns);

	return failure_set(why, FAILURE_REFUSED, hint, "service %s mounts it on machine %s",
			   service, machine);
}

int volume_copy_check_unused(const struct volume_copy *copy, const struct head *head,
			     const char *machine, struct failure *why)
{
	const struct head_service *service = NULL;
	_cleanup_free_ char *hint = NULL;

	if (!copy || !strv_count(copy->users))
		return 0;
	if (head && head_instance(head, copy->users[0], &service))
		return volume_refuse_mounted(copy->ns, service->name, machine, why);
	hint = xasprintf("if a deploy has left it, run `ployzctl deploy sweep %s`; otherwise run "
			 "`docker rm -f %s` on that machine",
			 copy->ns, copy->users[0]);
	return failure_set(why, FAILURE_REFUSED, hint, "container %s mounts it on machine %s",
			   copy->users[0], machine);
}

bool stamp_matches(const struct volume_copy *copy, const char *stamp)
{
	return stamp && copy->state == COPY_KEPT && copy->capture &&
	       copy->capture->kind == CAPTURE_STANDBY && !copy->capture->written &&
	       !copy->capture->held && streq(copy->capture->stamp, stamp);
}
