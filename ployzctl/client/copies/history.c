/* Decides whether the recorded moves of a volume have taken effect, and describes them (pure). */
#include "ployzctl/client/copies/copies.h"

const char *const history_outcome_names[] = {
	[HISTORY_COMMITTED] = "committed",
	[HISTORY_FAILED] = "failed",
	[HISTORY_OPEN] = "open",
	[HISTORY_UNKNOWN] = "unknown",
};

/* Whether the volume was this copy after the move at `index`; a NULL `machine` asks whether it had
 * no record. Every change of a record is preceded by an entry that has the record's old place. */
static bool is_followed_by(const struct history *history, size_t index, const char *machine,
			   int64_t generation)
{
	const struct volume_move *next =
		index + 1 < history->n_moves ? history->moves[index + 1] : NULL;
	const struct head_volume *record = NULL;

	if (next)
		return streq(next->from, machine) && next->from_generation == generation;
	if (history->n_heads)
		record = head_volume(history->heads[history->n_heads - 1].head,
				     history->moves[index]->volume, machine);
	return machine ? record && record->generation == generation : !record;
}

/* Decides without the entries of the move's deploy, which a compaction has dropped. */
static enum history_outcome infer(const struct history *history, size_t index)
{
	const struct volume_move *move = history->moves[index];

	if (is_followed_by(history, index, move->to, move->generation))
		return HISTORY_COMMITTED;
	/* A volume that is created again after its removal also has generation 1. */
	if (move->kind == MOVE_REMOVE && move->from_generation == 1)
		return HISTORY_UNKNOWN;
	if (is_followed_by(history, index, move->from, move->from_generation))
		return HISTORY_FAILED;
	return move->kind == MOVE_REMOVE ? HISTORY_COMMITTED : HISTORY_UNKNOWN;
}

enum history_outcome history_outcome(const struct history *history, size_t index)
{
	struct outcome_log log = { .deploy = history->moves[index]->deploy };

	for (size_t i = 0; i < history->n_heads; i++)
		outcome_log_add(&log, history->heads[i].head, history->heads[i].sequence);
	if (log.found == OUTCOME_ABSENT)
		return infer(history, index);
	if (log.found == OUTCOME_OPEN)
		return HISTORY_OPEN;
	return log.found == OUTCOME_COMMITTED ? HISTORY_COMMITTED : HISTORY_FAILED;
}

char *history_subject(const struct volume_move *move)
{
	const char *from = move->from ? move->from : "-", *to = move->to ? move->to : "-";

	if (move->kind == MOVE_REMOVE)
		return xasprintf("removal from %s (generation %lld)", from,
				 (long long)move->from_generation);
	if (move->kind == MOVE_RESTORE || move->kind == MOVE_BRANCH)
		return xasprintf("%s %s on %s (generation %lld)",
				 move->kind == MOVE_BRANCH ? "copy from namespace" : "restore of",
				 move->source ? move->source : "-", to,
				 (long long)move->generation);
	if (move->kind == MOVE_IMPORT)
		return xasprintf("import on %s (generation %lld)", to, (long long)move->generation);
	if (move->kind == MOVE_ADOPT)
		return xasprintf("adoption%s%s on %s (generation %lld)", move->source ? " of " : "",
				 move->source ? move->source : "", to, (long long)move->generation);
	return xasprintf("move from %s (generation %lld) to %s (generation %lld)", from,
			 (long long)move->from_generation, to, (long long)move->generation);
}

static char *milliseconds(int64_t ms)
{
	return duration_human((uint64_t)ms * 1000);
}

char *history_figures(const struct volume_move *move)
{
	_cleanup_free_ char *bytes = size_human((uint64_t)move->bytes);
	_cleanup_free_ char *sent = size_human((uint64_t)move->sent_bytes);
	_cleanup_free_ char *copy = milliseconds(move->copy_ms);
	_cleanup_free_ char *final = milliseconds(move->final_ms);
	_cleanup_free_ char *pause = milliseconds(move->pause_ms);

	if (move->kind != MOVE_COPY && move->kind != MOVE_RESTORE && move->kind != MOVE_BRANCH)
		return NULL;
	return xasprintf("%s in %lld file%s, %s sent in %lld pass%s, copy %s, final pass %s, "
			 "pause %s, digest %s",
			 bytes, (long long)move->files, move->files == 1 ? "" : "s", sent,
			 (long long)move->passes, move->passes == 1 ? "" : "es", copy, final, pause,
			 move->digest ? move->digest : "-");
}

char *history_proof(enum proof proof, const char *contents)
{
	if (proof == PROOF_FILE_SYSTEM)
		return xstrdup("made by the file system, which needs no verification");
	if (proof != PROOF_CONTENTS)
		return xstrdup("contents not verified");
	return contents ? xasprintf("contents verified, digest %s", contents)
			: xstrdup("contents verified");
}

void history_clear(struct history *history)
{
	for (size_t i = 0; i < history->n_heads; i++)
		head_free(history->heads[i].head);
	for (size_t i = 0; i < history->n_moves; i++)
		volume_move_free(history->moves[i]);
	free(history->heads);
	free(history->moves);
	*history = (struct history){ 0 };
}
