/* Superseding (pure decision): decides the next state of a standby beside a newer one. */
#include "agentd/transfer/transfer.h"

#include "lib/model/rules/ancestry.h"

/* Whether the copy may have writes that its volume never had, or has discarded. */
static bool has_own_writes(const struct superseding *input)
{
	const int64_t epoch = ancestry_epoch(input->copy);

	return input->copy->capture->written || ancestry_gap_of(input->record, epoch, epoch);
}

/* Only the largest copies are held, so that a volume which is often emptied fills no disk. */
enum standby_fate superseding_decide(const struct superseding *input)
{
	const bool emptied = input->newer_bytes && input->bytes > 2 * input->newer_bytes;
	const bool may_hold = input->larger_held < HELD_MAX;

	if (input->copy->capture->held)
		return may_hold || input->is_read ? STANDBY_STAYS : STANDBY_REMOVED;
	if (emptied && may_hold && !has_own_writes(input))
		return STANDBY_HELD;
	if (input->is_read)
		return STANDBY_STAYS;
	if (input->is_wanted && input->bytes && !has_own_writes(input))
		return STANDBY_REUSED;
	return STANDBY_REMOVED;
}

bool superseding_has_expired(const struct volume_copy *copy, uint64_t now_usec)
{
	uint64_t usec = 0;

	return copy->state == COPY_KEPT && copy->capture->held && !copy->capture->written &&
	       time_parse(copy->capture->held, &usec) == 0 && usec <= now_usec;
}
