/* Makes the new sums of a file from its old ones and from the blocks that were read, and finds the
 * blocks in which the receiver differs from them. */
#include <endian.h>

#include "ployz-volume/blocks.h"

static uint64_t index_of(struct sums_reader *reader)
{
	const struct sum *sum = sums_peek(reader);

	return sum ? le64toh(sum->index) : UINT64_MAX;
}

static bool sums_differ(const struct sum *sum, const struct hash *hash)
{
	return !sum || !hash_equal(&sum->hash, hash);
}

int patch_find_unequal(const struct patch *patch, uint64_t end, struct spans *blocks)
{
	struct sums_reader theirs = patch->theirs, before = patch->before;
	uint64_t index = 0;

	if (theirs.fd == before.fd && theirs.offset == before.offset)
		return 0;
	while ((index = MIN2(index_of(&theirs), index_of(&before))) < end) {
		const struct sum *their = sums_next(&theirs, index + 1);
		const struct sum *our = sums_next(&before, index + 1);

		if (!our || sums_differ(their, &our->hash))
			spans_add(blocks, index, index + 1);
	}
	return theirs.error ?: before.error;
}

static void note_change(struct patch *patch, uint64_t index)
{
	if (spans_have(patch->suspects, index))
		spans_add(&patch->differing, index, index + 1);
}

/* The blocks that were read and not reported are zeros. The others are the same on both sides. */
int patch_advance(struct patch *patch, uint64_t limit)
{
	const struct sum *sum = nullptr;
	int r = 0;

	while (r == 0 && patch->done < limit) {
		const struct span *read = spans_from(patch->blocks, patch->done);
		const bool is_read = read && read->start <= patch->done;

		patch->done = read ? MIN2(limit, is_read ? read->end : read->start) : limit;
		while ((sum = sums_next(&patch->before, patch->done)))
			if (is_read)
				note_change(patch, le64toh(sum->index));
			else
				sums_add(&patch->ours, sum);
		while (r == 0 && (sum = sums_next(&patch->theirs, patch->done)))
			r = is_read ? patch->send(&(struct block){ .index = le64toh(sum->index) },
						  patch->userdata)
				    : 0;
	}
	return r ?: patch->theirs.error ?: patch->before.error;
}

int patch_add_block(const struct block *block, void *userdata)
{
	struct patch *patch = userdata;
	const int r = patch_advance(patch, block->index) ?: sums_add_block(block, &patch->ours);

	patch->done = block->index + 1;
	if (sums_differ(sums_next(&patch->before, patch->done), &block->hash))
		note_change(patch, block->index);
	if (r < 0 || !sums_differ(sums_next(&patch->theirs, patch->done), &block->hash))
		return r;
	return patch->send(block, patch->userdata);
}
