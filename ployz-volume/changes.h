/* Derives the changed ranges of a file from its addresses and from the writes to its disk.
 *
 * After a writeback, a byte of a file is what the disk has at its address. It has therefore changed
 * only if its address has, or if a write to that address has completed. */
#ifndef PLOYZ_VOLUME_CHANGES_H
#define PLOYZ_VOLUME_CHANGES_H

#include "lib/base/base.h"

/* --- spans.c (pure): sets of numbers */

struct span {
	uint64_t start, end;
};
/* The spans are ordered, and do not touch. */
struct spans {
	struct span *items;
	size_t count;
};
/* Unless `start` follows the start of the last span, spans_sort() must precede any other use. */
void spans_add(struct spans *spans, uint64_t start, uint64_t end);
void spans_sort(struct spans *spans);
/* Returns the first span that ends after `number` (borrowed), or nullptr. */
const struct span *spans_from(const struct spans *spans, uint64_t number);
bool spans_have(const struct spans *spans, uint64_t number);
/* Appends the part of `from` that lies within `range`, moved so that `range` begins at `to`. */
void spans_copy(struct spans *spans, const struct spans *from, struct span range, uint64_t to);
void spans_unite(struct spans *spans, const struct spans *other);
void spans_subtract(struct spans *spans, const struct spans *other);
void spans_clear(struct spans *spans);

/* --- changes.c (pure decision) */

/* Bytes at an address that the file system does not know yet; they always count as changed. */
constexpr uint64_t ADDRESS_UNKNOWN = UINT64_MAX;
/* Where a part of a file lies in its file system; all three are bytes. */
struct address {
	uint64_t offset, address, size;
};
/* The addresses of a file at one time. What has none is a hole. */
struct layout {
	struct address *items; /* ordered by offset */
	size_t count;
	uint64_t size;
	uint64_t mark_usec; /* the tracker's time; 0: the addresses are not known */
};
void layout_clear(struct layout *layout);
/* Adds the bytes that have another address, and those between the two sizes. */
void changes_moved(const struct layout *before, const struct layout *now, struct spans *bytes);
/* Returns the blocks of a file of this size that have one of the bytes. */
struct spans changes_blocks(struct spans *bytes, uint64_t size, uint64_t block_bytes);
/* Clears the bytes that the layout shows as holes. A hole may have been written since, and no later
 * layout would show that if it is punched again. */
void changes_mask(const struct layout *layout, char *bytes, uint64_t offset, uint64_t size);

/* --- history.c (pure decision): the addresses that were written, and roughly when */

struct period {
	uint64_t end_usec;
	struct spans written;
};
struct history {
	uint64_t floor_usec;	/* it has every write after this time */
	struct period *periods; /* the oldest is first */
	size_t count;
	struct spans recent; /* unsorted; the caller adds each write here */
};
/* Ends the current period. `now_usec` must increase from call to call. */
void history_mark(struct history *history, uint64_t now_usec);
/* Forgets all writes, because one may be missing. */
void history_lose(struct history *history, uint64_t now_usec);
/* Merges periods, and forgets the oldest until at most `spans_max` spans are left. */
void history_thin(struct history *history, uint64_t now_usec, size_t spans_max);
/* Adds the offsets in the layout whose addresses were written between its mark and the last one,
 * and possibly some that were written earlier. Returns false if they are not known. */
bool history_written(const struct history *history, const struct layout *layout,
		     struct spans *offsets);

#endif
