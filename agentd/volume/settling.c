/* Settling (pure decision): the transitions of a copy's state, by a deploy's commands and by heads.
 */
#include "agentd/volume/volume.h"

bool settling_permits(enum copy_state from, enum copy_state to, bool own)
{
	switch (to) {
	case COPY_RECEIVING:
	case COPY_SEALED:
		return from == COPY_LIVE;
	case COPY_CONFIRMED:
		/* A deploy confirms what it has received, or adopts a complete copy. */
		return from != COPY_KEPT && own == (from == COPY_RECEIVING);
	case COPY_LIVE:
	case COPY_REPLACED:
	case COPY_KEPT:
		return false;
	}
	return false;
}

bool settling_is_unchanging(enum copy_state state)
{
	return state == COPY_REPLACED || state == COPY_KEPT;
}

bool settling_is_final(const struct volume_copy *copy)
{
	return settling_is_unchanging(copy->state) || copy->expires;
}

/* An expiry in the far future was set by a wrong clock. */
bool settling_has_expired(const struct volume_copy *copy, uint64_t now_usec)
{
	const uint64_t keep_usec =
		copy->superseded_bytes ? SUPERSEDED_KEEP_USEC : PARTIAL_KEEP_USEC;
	uint64_t usec = 0;

	if (copy->state != COPY_RECEIVING || !copy->expires)
		return false;
	return time_parse(copy->expires, &usec) < 0 || usec <= now_usec ||
	       usec - now_usec > 2 * keep_usec;
}

bool settling_may_run(const struct volume_copy *copy, const char *deploy)
{
	return !copy || (copy->state == COPY_CONFIRMED && streq(copy->deploy, deploy));
}

bool settling_is_named(const struct volume_copy *copy, const struct head *head, const char *machine)
{
	const struct head_volume *row = head ? head_volume(head, copy->volume, machine) : NULL;

	return row && row->generation == copy->generation;
}

bool settling_is_outdated(const struct volume_copy *copy, const struct head *head,
			  const char *machine)
{
	const struct head_volume *row = head_volume(head, copy->volume, NULL);

	return (copy->guarded || (row && row->mode != VOLUME_SHARED)) &&
	       !settling_is_named(copy, head, machine);
}

bool settling_is_fenced(const struct volume_copy *copy, const struct head *head,
			const char *machine)
{
	return head->open && strv_contains(head->open->failover, copy->volume) &&
	       settling_is_named(copy, head, machine);
}

/* What a head shows of the deploy that has set a copy's state. */
enum outcome {
	OUTCOME_OPEN,	 /* it may still commit */
	OUTCOME_UNKNOWN, /* the head precedes its opening entry */
	OUTCOME_FAILED,	 /* it is closed, and nothing was committed since it opened */
	OUTCOME_CLOSED,	 /* it is closed; it or a later deploy has committed */
	OUTCOME_LOST,	 /* it is closed in another store, which may have lost its commit */
	OUTCOME_COUNT,
};

static enum outcome outcome_of(const struct copy_record *record, const struct settling_input *input)
{
	const struct head *head = input->head;
	uint64_t opened = (uint64_t)record->copy.opened;
	int64_t store = !head ? 0 : head->open ? head->open->generation : head->generation;

	if (store > record->store)
		return OUTCOME_LOST;
	if (!head || store < record->store || input->sequence < opened)
		return OUTCOME_UNKNOWN;
	if (head->open && streq(head->open->deploy, record->copy.deploy))
		return streq(input->failed, record->copy.deploy) ? OUTCOME_FAILED : OUTCOME_OPEN;
	return head_committed(head, input->sequence) < opened ? OUTCOME_FAILED : OUTCOME_CLOSED;
}

/* A received copy on which a container has started counts as adopted. */
enum kind { KIND_RECEIVING, KIND_RECEIVED, KIND_ADOPTED, KIND_SEALED, KIND_COUNT };

static enum kind kind_of(const struct copy_record *record)
{
	if (record->copy.state == COPY_CONFIRMED)
		return record->before == COPY_RECEIVING ? KIND_RECEIVED : KIND_ADOPTED;
	return record->copy.state == COPY_SEALED ? KIND_SEALED : KIND_RECEIVING;
}

#define WAIT SETTLING_WAIT
#define DOUBT SETTLING_DOUBT
#define LIVE SETTLING_LIVE
#define REPLACE SETTLING_REPLACE
#define DISCARD SETTLING_DISCARD

/* The first table is for a copy that the head does not name, the second for one that it names. A
 * received copy is discarded only if its deploy cannot have committed, because it may otherwise
 * be the volume. A sealed copy is not live again in another store for the same reason. */
/* clang-format off */
static const enum settlement settlements[2][KIND_COUNT][OUTCOME_COUNT] = {
	{	/*                   open  unknown failed   closed   lost */
		[KIND_RECEIVING] = { WAIT, DOUBT,  DISCARD, DISCARD, DISCARD },
		[KIND_RECEIVED]  = { WAIT, DOUBT,  DISCARD, REPLACE, DOUBT },
		[KIND_ADOPTED]   = { WAIT, DOUBT,  REPLACE, REPLACE, DOUBT },
		[KIND_SEALED]    = { WAIT, DOUBT,  REPLACE, REPLACE, DOUBT },
	}, {
		[KIND_RECEIVING] = { WAIT, DOUBT,  DOUBT,   DOUBT,   DOUBT },
		[KIND_RECEIVED]  = { WAIT, DOUBT,  DOUBT,   LIVE,    LIVE },
		[KIND_ADOPTED]   = { WAIT, DOUBT,  REPLACE, LIVE,    LIVE },
		[KIND_SEALED]    = { WAIT, DOUBT,  LIVE,    LIVE,    DOUBT },
	},
};
/* clang-format on */

/* Whether the head has the record that a promotion was to replace, so that it has not committed. */
static bool has_same_record(const struct copy_record *record, const struct head *head)
{
	const struct head_volume *row = head_volume(head, record->copy.volume, NULL);
	_cleanup_free_ char *key = row ? volume_record_key(record->copy.ns, row) : NULL;

	return row ? streq(key, record->replaces) : !record->replaces;
}

/* A promoted copy is a snapshot again, unless it may have served as the volume: a later refresh
 * would delete those writes. */
static bool is_demoted(const struct copy_record *record, const struct head *head,
		       enum outcome outcome, bool named)
{
	if (!record->snapshot || outcome == OUTCOME_OPEN || outcome == OUTCOME_UNKNOWN)
		return false;
	if (outcome == OUTCOME_FAILED)
		return true;
	return !named && (!record->copy.capture->written ||
			  (outcome == OUTCOME_CLOSED && has_same_record(record, head)));
}

enum settlement settling_decide(const struct copy_record *record,
				const struct settling_input *input)
{
	const struct volume_copy *copy = &record->copy;
	enum outcome outcome = outcome_of(record, input);
	enum kind kind = kind_of(record);
	bool named = settling_is_named(copy, input->head, input->machine);

	assert(copy->state != COPY_LIVE && !settling_is_final(copy));
	if (is_demoted(record, input->head, outcome, named))
		return SETTLING_DEMOTE;
	/* Only this deploy or a later one can have made a generation above its epoch. */
	if (outcome == OUTCOME_LOST && kind == KIND_SEALED) {
		const struct head_volume *row = head_volume(input->head, copy->volume, NULL);

		if (row && row->generation > MAX2(record->epoch, copy->generation))
			return REPLACE;
	}
	return settlements[named][kind][outcome];
}

enum settlement settling_takeover(const struct agent_command *command,
				  const struct settling_input *input)
{
	static const enum settlement results[OUTCOME_COUNT] = { WAIT, DOUBT, DISCARD, LIVE, DOUBT };
	const struct copy_record record = { .copy = { .deploy = command->deploy,
						      .opened = command->opened },
					    .store = command->generation };

	return input->head && input->head->n_services && input->sequence > (uint64_t)command->opened
		       ? LIVE
		       : results[outcome_of(&record, input)];
}
