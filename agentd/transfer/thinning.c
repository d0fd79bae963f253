/* Decides which earlier states of a volume go (pure decision). */
#include "agentd/transfer/transfer.h"

#include "lib/model/rules/ancestry.h"

static constexpr uint64_t MINUTE_USEC = 60'000'000;
static constexpr uint64_t HOUR_USEC = 60 * MINUTE_USEC;
static constexpr uint64_t HOURLY_USEC = 48 * HOUR_USEC;
/* Every state of this time stays, up to this number. */
static constexpr uint64_t RECENT_USEC = 10 * MINUTE_USEC;
static constexpr size_t RECENT_MAX = 30;
static constexpr size_t MIGRATIONS_MAX = 3;
static constexpr size_t MOMENTS_MAX = 400; /* reached only while merges fail */
/* A merge writes its target again. So it waits for this many moments, unless no more can come, and
 * for the budget it must gain at least this part of the target. */
static constexpr size_t MERGE_MIN = 15;
static constexpr int64_t MERGE_GAIN_DIVISOR = 4;
static constexpr size_t MERGE_MAX = 31;
/* A loss of data is measured over this time, however many refreshes it spans. */
static constexpr uint64_t EMPTYING_USEC = 15 * MINUTE_USEC;
static constexpr int64_t EMPTIED_MIN_BYTES = 4 << 20;

static uint64_t age_usec(const struct timeline *timeline, size_t index)
{
	const uint64_t now_usec = time_or_zero(timeline->moments[timeline->n_moments - 1].taken);

	return now_usec - MIN2(now_usec, time_or_zero(timeline->moments[index].taken));
}

/* A state lasts until the next one, so its end decides how old it is. */
static bool is_held(const struct timeline *timeline, size_t index)
{
	size_t later = 0;

	for (size_t i = index + 1; i < timeline->n_moments; i++)
		later += timeline->moments[i].precedes_emptying;
	return timeline->moments[index].precedes_emptying && later < HELD_MAX &&
	       age_usec(timeline, index + 1) < HOLD_USEC;
}

static bool is_protected(const struct timeline *timeline, size_t index)
{
	size_t later = 0;

	for (size_t i = index + 1; i < timeline->n_moments; i++)
		later += timeline->moments[i].precedes_migration;
	return (timeline->moments[index].precedes_migration && later < MIGRATIONS_MAX) ||
	       is_held(timeline, index);
}

/* Whether the volume had this state at the start of a period, within the last `reach_usec`. */
static bool spans_period(const struct timeline *timeline, size_t index, uint64_t period_usec,
			 uint64_t reach_usec)
{
	const uint64_t end_usec = time_or_zero(timeline->moments[index + 1].taken);
	const uint64_t last_usec = (MAX2(end_usec, (uint64_t)1) - 1) / period_usec * period_usec;

	return last_usec >= time_or_zero(timeline->moments[index].taken) &&
	       age_usec(timeline, index + 1) + (end_usec - last_usec) <= reach_usec;
}

static bool is_wanted(const struct timeline *timeline, size_t index)
{
	return (age_usec(timeline, index + 1) < RECENT_USEC &&
		timeline->n_moments - index <= RECENT_MAX) ||
	       spans_period(timeline, index, MINUTE_USEC, HOUR_USEC) ||
	       spans_period(timeline, index, HOUR_USEC, HOURLY_USEC) ||
	       is_protected(timeline, index);
}

/* Returns the number of stored moments from `first` on that do not stay. */
static size_t run_length(const struct timeline *timeline, size_t first,
			 bool (*stays)(const struct timeline *timeline, size_t index))
{
	const size_t stored = timeline_count_stored(timeline);
	size_t end = first;

	while (end < stored && !stays(timeline, end))
		end++;
	return end - first;
}

struct thinning thinning_by_age(const struct timeline *timeline, bool may_merge)
{
	const size_t stored = timeline_count_stored(timeline);
	const size_t dropped =
		MAX2(run_length(timeline, 0, is_wanted), stored - MIN2(stored, MOMENTS_MAX));

	if (dropped || !may_merge)
		return (struct thinning){ .dropped = dropped };
	for (size_t target = 0, run = 0; target < stored; target += run + 1) {
		const size_t next =
			target + 1 + (run = run_length(timeline, target + 1, is_wanted));
		const bool may_grow = age_usec(timeline, target) > HOUR_USEC &&
				      age_usec(timeline, next) <= HOUR_USEC + MINUTE_USEC;

		if (run >= (may_grow ? MERGE_MIN : 1))
			return (struct thinning){ .target = target,
						  .merged = MIN2(run, MERGE_MAX) };
	}
	return (struct thinning){};
}

static int64_t charge_of(const struct timeline *timeline, size_t index)
{
	const struct moment *moment = &timeline->moments[index];
	const int64_t lost_bytes = MAX2(moment->bytes - moment[1].bytes, (int64_t)0);

	if (is_held(timeline, index))
		return 0;
	if (age_usec(timeline, index + 1) > EMPTYING_USEC)
		return moment->undo_bytes;
	return MAX2(moment->undo_bytes - lost_bytes, (int64_t)0);
}

static int64_t charged_bytes(const struct timeline *timeline, size_t first, size_t count)
{
	int64_t bytes = 0;

	for (size_t i = first; i < first + count; i++)
		bytes += charge_of(timeline, i);
	return bytes;
}

int64_t thinning_charged_bytes(const struct timeline *timeline)
{
	return charged_bytes(timeline, 0, timeline_count_stored(timeline));
}

/* Only the oldest moment can be dropped, because the others lead to it. So a protected one stays by
 * a merge of the older half of the moments after it. */
struct thinning thinning_for_room(const struct timeline *timeline, enum thinning_cause cause,
				  bool may_merge)
{
	const size_t stored = timeline_count_stored(timeline);

	if (!stored || (cause == THINNING_BUDGET && !thinning_charged_bytes(timeline)))
		return (struct thinning){};
	if (!is_protected(timeline, 0))
		return (struct thinning){ .dropped = 1 };
	for (size_t target = 0, run = 0; may_merge && target < stored; target += run + 1) {
		run = run_length(timeline, target + 1, is_protected);
		if (run && charged_bytes(timeline, target + 1, run) >=
				   charge_of(timeline, target) / MERGE_GAIN_DIVISOR)
			return (struct thinning){ .target = target,
						  .merged = MIN2((run + 1) / 2, MERGE_MAX) };
	}
	if (cause == THINNING_BUDGET && is_held(timeline, 0))
		return (struct thinning){};
	return (struct thinning){ .dropped = 1, .drops_protected = true };
}

/* A restore may have put back less data on purpose. */
const struct moment *thinning_find_emptied(const struct timeline *timeline,
					   const struct head_volume *record)
{
	const struct moment *largest = nullptr;

	for (size_t i = 0; i + 1 < timeline->n_moments; i++) {
		const struct moment *moment = &timeline->moments[i];

		if (age_usec(timeline, i + 1) <= EMPTYING_USEC &&
		    !ancestry_gap_of(record, moment->epoch, moment->epoch) &&
		    (!largest || moment->bytes >= largest->bytes))
			largest = moment;
	}
	if (!largest || largest->precedes_emptying || largest->bytes < EMPTIED_MIN_BYTES ||
	    largest->bytes <= 2 * timeline->moments[timeline->n_moments - 1].bytes)
		return nullptr;
	return largest;
}
