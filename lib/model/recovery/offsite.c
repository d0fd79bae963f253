/* Schemas of the record of off-site backups and of their tasks, and lookups in that record. */
#include "lib/model/recovery/offsite.h"

#include <time.h>

#include "lib/base/str.h"
#include "lib/model/recovery/unfinished.h"

#define TIME_FIELD(type, member, ...) \
	FIELD(type, member, CODEC_INT, .max = 1ll << 40, .flags = CODEC_OMIT, __VA_ARGS__)

static const struct codec_field offsite_mark_fields[] = {
	FIELD(struct offsite_mark, backup, CODEC_NAME, .flags = CODEC_REQUIRED),
	TIME_FIELD(struct offsite_mark, at_s, .note = "when it began"),
	FIELD(struct offsite_mark, epoch, CODEC_INT, .max = EPOCH_MAX),
	FIELD_END,
};
const struct codec_schema offsite_mark_schema = SCHEMA(offsite_mark);

static const struct codec_field offsite_chain_fields[] = {
	FIELD(struct offsite_chain, serial, CODEC_INT, .max = EPOCH_MAX,
	      .note = "counts the changes"),
	FIELD(struct offsite_chain, last, CODEC_STRING,
	      .note = "the predecessor of the next backup"),
	FIELD(struct offsite_chain, number, CODEC_INT, .max = EPOCH_MAX, .note = "of that backup"),
	FIELD(struct offsite_chain, runs, CODEC_STRV, .note = "the latest backups that were begun"),
	FIELD(struct offsite_chain, dismissed, CODEC_STRV,
	      .note = "backups of other writers that no longer stop the retention"),
	FIELD(struct offsite_chain, pinned, CODEC_STRV, .note = "backups that never expire"),
	FIELD(struct offsite_chain, rival, CODEC_STRING,
	      .note = "the newest backup of another writer that is not dismissed"),
	FIELD_END,
};
const struct codec_schema offsite_chain_schema = SCHEMA(offsite_chain);

static const struct codec_field offsite_volume_fields[] = {
	FIELD(struct offsite_volume, name, CODEC_STRING, .flags = CODEC_REQUIRED),
	TIME_FIELD(struct offsite_volume, at_s, .note = "the instant of its data"),
	FIELD(struct offsite_volume, epoch, CODEC_INT, .max = EPOCH_MAX, .flags = CODEC_OMIT,
	      .note = "of the deploy that took its snapshot"),
	FIELD(struct offsite_volume, bytes, CODEC_INT, .max = EPOCH_MAX, .flags = CODEC_OMIT,
	      .note = "of its archive"),
	FIELD(struct offsite_volume, backup, CODEC_NAME, .note = "its id"),
	FIELD(struct offsite_volume, mark, CODEC_POINTER, .schema = &offsite_mark_schema,
	      .note = "the last backup that has left a mark on the volume"),
	FIELD_END,
};
const struct codec_schema offsite_volume_schema = SCHEMA(offsite_volume);

static const struct codec_field offsite_saved_fields[] = {
	FIELD_KEY(struct offsite_saved, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	TIME_FIELD(struct offsite_saved, at_s, .note = "seconds since the epoch"),
	FIELD(struct offsite_saved, volumes, CODEC_STRV),
	FIELD(struct offsite_saved, epoch, CODEC_INT, .max = EPOCH_MAX, .flags = CODEC_OMIT,
	      .note = "of the namespace when it was saved"),
	FIELD_LIST(struct offsite_saved, copies, n_copies, CODEC_LIST, &offsite_volume_schema,
		   .flags = CODEC_OMIT, .note = "the last good backup of each volume"),
	FIELD(struct offsite_saved, hash, CODEC_STRING,
	      .note = "of the manifest in the newest backup"),
	FIELD(struct offsite_saved, images, CODEC_STRV, .flags = CODEC_OMIT,
	      .note = "the ids of those in the newest backup"),
	FIELD_END,
};
const struct codec_schema offsite_saved_schema = SCHEMA(offsite_saved);

static const struct codec_field offsite_state_fields[] = {
	FIELD(struct offsite_state, repository, CODEC_STRING, .note = "without credentials"),
	TIME_FIELD(struct offsite_state, since_s, .note = "when this cluster began to use it"),
	TIME_FIELD(struct offsite_state, completed_s,
		   .note = "start of the last backup that has every namespace"),
	FIELD_LIST(struct offsite_state, saved, n_saved, CODEC_LIST, &offsite_saved_schema,
		   .note = "the last good backup of each namespace"),
	FIELD(struct offsite_state, chain, CODEC_POINTER, .schema = &offsite_chain_schema),
	FIELD(struct offsite_state, run, CODEC_NAME, .flags = CODEC_REQUIRED,
	      .note = "the command that may change the repository"),
	FIELD(struct offsite_state, serial, CODEC_INT, .max = EPOCH_MAX,
	      .note = "counts the writes of that command"),
	FIELD(struct offsite_state, running, CODEC_BOOL),
	FIELD(struct offsite_state, machine, CODEC_NAME),
	FIELD(struct offsite_state, hosts, CODEC_STRV,
	      .note = "on which restic may have left a lock"),
	TIME_FIELD(struct offsite_state, hosts_from_s, .note = "when it was first started there"),
	TIME_FIELD(struct offsite_state, hosts_until_s, .note = "when it was last known to run"),
	FIELD(struct offsite_state, nonce, CODEC_STRING, .note = "identifies this write"),
	FIELD_LIST(struct offsite_state, restores, n_restores, CODEC_LIST,
		   &unfinished_restore_schema,
		   .note = "those that have begun, and have not reported their end"),
	FIELD_END,
};
const struct codec_schema offsite_state_schema = SCHEMA(offsite_state);

static const struct codec_field offsite_record_fields[] = {
	FIELD(struct offsite_record, state, CODEC_POINTER, .flags = CODEC_REQUIRED,
	      .schema = &offsite_state_schema),
	FIELD(struct offsite_record, sequence, CODEC_INT,
	      .note = "of the last entry that the command has seen; 0: none"),
	FIELD_LIST(struct offsite_record, restores, n_restores, CODEC_LIST,
		   &unfinished_restore_schema,
		   .note = "only these change, whichever command has the repository"),
	FIELD_END,
};
const struct codec_schema offsite_record_schema = SCHEMA(offsite_record);

static const struct codec_field offsite_task_fields[] = {
	FIELD(struct offsite_task, id, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct offsite_task, order, CODEC_POINTER, .schema = &sealed_schema,
	      .note = "a piece, sealed to the machine's operator; its version counts from 1"),
	FIELD(struct offsite_task, more, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "another piece of the order follows"),
	FIELD(struct offsite_task, offset, CODEC_INT, .flags = CODEC_OMIT,
	      .max = OFFSITE_TASK_MAX_BYTES, .note = "bytes of the answer that the client has"),
	FIELD(struct offsite_task, stop, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "interrupt the task"),
	FIELD_END,
};
const struct codec_schema offsite_task_schema = SCHEMA(offsite_task);

static const struct codec_field offsite_progress_fields[] = {
	FIELD(struct offsite_progress, host, CODEC_STRING, .note = "the machine's host name"),
	FIELD(struct offsite_progress, answer, CODEC_STRING, .note = "absent: the task still runs"),
	FIELD(struct offsite_progress, more, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the answer continues"),
	FIELD_END,
};
const struct codec_schema offsite_progress_schema = SCHEMA(offsite_progress);

struct offsite_saved *offsite_saved_of(const struct offsite_state *state, const char *ns)
{
	for (size_t i = 0; state && i < state->n_saved; i++)
		if (streq(state->saved[i].ns, ns))
			return &state->saved[i];
	return NULL;
}

bool offsite_copy_of(const struct offsite_state *state, const char *ns, const char *volume,
		     struct offsite_copy *ret)
{
	const struct offsite_saved *saved = offsite_saved_of(state, ns);

	if (!saved)
		return false;
	for (size_t i = 0; i < saved->n_copies; i++) {
		const struct offsite_volume *copy = &saved->copies[i];

		if (streq(copy->name, volume)) {
			*ret = (struct offsite_copy){ copy->at_s, copy->epoch, copy->bytes,
						      copy->backup, copy->mark };
			return true;
		}
	}
	if (!strv_contains(saved->volumes, volume))
		return false;
	/* The snapshot was the next deploy of the namespace. */
	*ret = (struct offsite_copy){ .at_s = saved->at_s,
				      .epoch = saved->epoch ? saved->epoch + 1 : 0 };
	return true;
}

bool offsite_has_volume(const struct offsite_state *state, const char *ns, const char *volume)
{
	struct offsite_copy copy;

	return offsite_copy_of(state, ns, volume, &copy);
}

bool offsite_same_repository(const struct offsite_state *a, const struct offsite_state *b)
{
	return a && b && streq(a->repository, b->repository) && a->since_s == b->since_s;
}

static int64_t last_backup_s(const struct offsite_state *state)
{
	int64_t last_s = state->completed_s;

	for (size_t i = 0; i < state->n_saved; i++) {
		last_s = MAX2(last_s, state->saved[i].at_s);
		for (size_t j = 0; j < state->saved[i].n_copies; j++)
			last_s = MAX2(last_s, state->saved[i].copies[j].at_s);
	}
	return last_s;
}

static int64_t chain_serial(const struct offsite_state *state)
{
	return state->chain ? state->chain->serial : 0;
}

bool offsite_is_behind(const struct offsite_state *status, const struct offsite_state *logged)
{
	if (!status || !status->repository)
		return logged != NULL;
	if (!offsite_same_repository(status, logged))
		return false;
	if (chain_serial(status) != chain_serial(logged))
		return chain_serial(status) < chain_serial(logged);
	return last_backup_s(status) < last_backup_s(logged);
}

void offsite_catch_up(struct offsite_state **status, const struct offsite_state *logged)
{
	struct offsite_state *state = *status;

	if (!offsite_is_behind(state, logged))
		return;
	if (!state) {
		*status = codec_copy(&offsite_state_schema, logged);
		return;
	}
	free(state->repository);
	state->repository = xstrdup(logged->repository);
	state->since_s = logged->since_s;
	state->completed_s = logged->completed_s;
	offsite_chain_free(state->chain);
	state->chain = codec_copy(&offsite_chain_schema, logged->chain);
	while (state->n_saved)
		codec_clear(&offsite_saved_schema, &state->saved[--state->n_saved]);
	for (size_t i = 0; i < logged->n_saved; i++)
		codec_copy_into(&offsite_saved_schema, array_add(state->saved, state->n_saved),
				&logged->saved[i]);
}

char *offsite_fork_step(const char *rival)
{
	return xasprintf(
		"turn off the server that is an old or a second copy; then, to continue this "
		"cluster's backups, run `ployzctl offsite choose`, or to continue the other "
		"side, `ployzctl offsite choose %s`",
		rival);
}

char *offsite_time(int64_t time_s)
{
	const time_t time = (time_t)time_s;
	char text[sizeof("2000-01-01T00:00:00Z") + 16] = "-";
	struct tm parts;

	if (gmtime_r(&time, &parts))
		strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%SZ", &parts);
	return xstrdup(text);
}
