/* Keeps sets of numbers as ordered lists of ranges (pure). */
#include "ployz-volume/changes.h"

void spans_add(struct spans *spans, uint64_t start, uint64_t end)
{
	struct span *last = spans->count ? &spans->items[spans->count - 1] : nullptr;

	if (start >= end)
		return;
	if (last && start >= last->start && start <= last->end)
		last->end = MAX2(last->end, end);
	else
		*array_add(spans->items, spans->count) = (struct span){ start, end };
}

static void replace(struct spans *spans, struct spans by)
{
	free(spans->items);
	*spans = by;
}

static int by_start(const void *left, const void *right)
{
	const struct span *a = left, *b = right;

	return (a->start > b->start) - (a->start < b->start);
}

void spans_sort(struct spans *spans)
{
	struct spans joined = {};

	if (spans->count)
		qsort(spans->items, spans->count, sizeof(*spans->items), by_start);
	for (size_t i = 0; i < spans->count; i++)
		spans_add(&joined, spans->items[i].start, spans->items[i].end);
	replace(spans, joined);
}

const struct span *spans_from(const struct spans *spans, uint64_t number)
{
	size_t low = 0, high = spans->count;

	while (low < high) {
		const size_t middle = low + (high - low) / 2;

		if (spans->items[middle].end > number)
			high = middle;
		else
			low = middle + 1;
	}
	return low < spans->count ? &spans->items[low] : nullptr;
}

bool spans_have(const struct spans *spans, uint64_t number)
{
	const struct span *span = spans_from(spans, number);

	return span && span->start <= number;
}

void spans_copy(struct spans *spans, const struct spans *from, struct span range, uint64_t to)
{
	for (const struct span *span = spans_from(from, range.start);
	     span && span < from->items + from->count && span->start < range.end; span++)
		spans_add(spans, MAX2(span->start, range.start) - range.start + to,
			  MIN2(span->end, range.end) - range.start + to);
}

void spans_unite(struct spans *spans, const struct spans *other)
{
	struct spans both = {};

	for (size_t i = 0, j = 0; i < spans->count || j < other->count;) {
		const bool takes_own =
			j == other->count ||
			(i < spans->count && spans->items[i].start < other->items[j].start);
		const struct span span = takes_own ? spans->items[i++] : other->items[j++];

		spans_add(&both, span.start, span.end);
	}
	replace(spans, both);
}

void spans_subtract(struct spans *spans, const struct spans *other)
{
	struct spans rest = {};
	uint64_t gap = 0;

	for (size_t i = 0; i < other->count; gap = other->items[i++].end)
		spans_copy(&rest, spans, (struct span){ gap, other->items[i].start }, gap);
	spans_copy(&rest, spans, (struct span){ gap, UINT64_MAX }, gap);
	replace(spans, rest);
}

void spans_clear(struct spans *spans)
{
	replace(spans, (struct spans){});
}
