/* Remembers which addresses were written in which period (pure decision). Older periods are longer,
 * so an answer has little more than the writes that were asked for. The history knows nothing of
 * the copies: each keeps the time of its own last reading, so a pass that fails loses nothing. */
#include "ployz-volume/changes.h"

static constexpr size_t PERIODS_MAX = 64;

void history_mark(struct history *history, uint64_t now_usec)
{
	if (!history->recent.count)
		return;
	spans_sort(&history->recent);
	*array_add(history->periods, history->count) = (struct period){ now_usec, history->recent };
	history->recent = (struct spans){};
}

static void remove_period(struct history *history, size_t index)
{
	struct period *period = &history->periods[index];

	spans_clear(&period->written);
	memmove(period, period + 1, (--history->count - index) * sizeof(*period));
}

void history_lose(struct history *history, uint64_t now_usec)
{
	while (history->count)
		remove_period(history, history->count - 1);
	free(steal(history->periods));
	spans_clear(&history->recent);
	history->floor_usec = now_usec;
}

/* Merges the two periods that together are the shortest in proportion to their age. */
static void merge(struct history *history, uint64_t now_usec)
{
	size_t best = 0;
	double least = 1;

	for (size_t i = 0; i + 1 < history->count; i++) {
		const uint64_t start_usec =
			i ? history->periods[i - 1].end_usec : history->floor_usec;
		const double share = (double)(history->periods[i + 1].end_usec - start_usec) /
				     (double)(now_usec - start_usec);

		if (share < least) {
			least = share;
			best = i;
		}
	}
	spans_unite(&history->periods[best + 1].written, &history->periods[best].written);
	remove_period(history, best);
}

void history_thin(struct history *history, uint64_t now_usec, size_t spans_max)
{
	size_t spans = 0;

	while (history->count > PERIODS_MAX)
		merge(history, now_usec);
	for (size_t i = 0; i < history->count; i++)
		spans += history->periods[i].written.count;
	while (spans > spans_max) {
		spans -= history->periods->written.count;
		history->floor_usec = history->periods->end_usec;
		remove_period(history, 0);
	}
}

bool history_written(const struct history *history, const struct layout *layout,
		     struct spans *offsets)
{
	if (layout->mark_usec < history->floor_usec)
		return false;
	for (size_t i = 0; i < history->count; i++) {
		const struct period *period = &history->periods[i];

		for (size_t j = 0; period->end_usec > layout->mark_usec && j < layout->count; j++) {
			const struct address *item = &layout->items[j];

			if (item->address != ADDRESS_UNKNOWN)
				spans_copy(
					offsets, &period->written,
					(struct span){ item->address, item->address + item->size },
					item->offset);
		}
	}
	return true;
}
