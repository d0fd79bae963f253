/* Compares the layouts of a file (pure decision). */
#include "ployz-volume/changes.h"

static constexpr uint64_t ADDRESS_HOLE = ADDRESS_UNKNOWN - 1;

void layout_clear(struct layout *layout)
{
	free(layout->items);
	*layout = (struct layout){};
}

/* Returns the address of a byte, and how far its extent or hole reaches. */
static struct address locate(const struct layout *layout, uint64_t offset)
{
	const struct address *item = nullptr;
	size_t low = 0, high = layout->count;

	while (low < high) {
		const size_t middle = low + (high - low) / 2;

		if (layout->items[middle].offset + layout->items[middle].size > offset)
			high = middle;
		else
			low = middle + 1;
	}
	if (low == layout->count)
		return (struct address){ offset, ADDRESS_HOLE, UINT64_MAX - offset };
	item = &layout->items[low];
	if (item->offset > offset)
		return (struct address){ offset, ADDRESS_HOLE, item->offset - offset };
	return (struct address){ offset,
				 item->address == ADDRESS_UNKNOWN
					 ? ADDRESS_UNKNOWN
					 : item->address + (offset - item->offset),
				 item->offset + item->size - offset };
}

void changes_moved(const struct layout *before, const struct layout *now, struct spans *bytes)
{
	const uint64_t shared = MIN2(before->size, now->size);

	for (uint64_t offset = 0, size = 0; offset < shared; offset += size) {
		const struct address was = locate(before, offset), is = locate(now, offset);

		size = MIN2(was.size, is.size);
		if (was.address != is.address || is.address == ADDRESS_UNKNOWN)
			spans_add(bytes, offset, offset + size);
	}
	spans_add(bytes, shared, MAX2(before->size, now->size));
}

struct spans changes_blocks(struct spans *bytes, uint64_t size, uint64_t block_bytes)
{
	const uint64_t count = (size + block_bytes - 1) / block_bytes;
	struct spans blocks = {};

	spans_sort(bytes);
	for (size_t i = 0; i < bytes->count; i++)
		spans_add(&blocks, bytes->items[i].start / block_bytes,
			  MIN2((bytes->items[i].end - 1) / block_bytes + 1, count));
	return blocks;
}

void changes_mask(const struct layout *layout, char *bytes, uint64_t offset, uint64_t size)
{
	for (uint64_t done = 0, part = 0; done < size; done += part) {
		const struct address at = locate(layout, offset + done);

		part = MIN2(at.size, size - done);
		if (at.address == ADDRESS_HOLE)
			memset(bytes + done, 0, part);
	}
}
