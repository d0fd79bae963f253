/* Reads chosen blocks of a file without disturbing its service. The pages of a batch are requested
 * together, and those that were not cached before are dropped. A page that stayed could also be
 * outdated by a direct write. */
#include <fcntl.h>
#include <sys/mman.h>

#include "ployz-volume/tracking.h"

static constexpr size_t BATCH_BYTES = 1 << 20;
static constexpr size_t BATCH_RUNS = 32;
/* A page that a service has read ahead makes the kernel read further ahead for this reader too. So
 * a long reading notes which pages are cached this far in advance. */
static constexpr uint64_t AHEAD_BYTES = 32 << 20;
/* The kernel drops such pages only in whole groups, of at most this size. */
static constexpr uint64_t GROUP_BYTES = 2 << 20;

struct batch {
	const struct extent *extent;
	struct throttle *throttle;
	struct stat st;
	struct span runs[BATCH_RUNS]; /* bytes */
	size_t count;
	uint64_t bytes;
};

/* Adds the pages of a run that are not cached. An error only leaves pages in the cache. */
static void find_cold(int fd, struct span run, struct spans *cold)
{
	const uint64_t page = (uint64_t)sysconf(_SC_PAGESIZE), start = run.start - run.start % page;
	unsigned char cached[BATCH_BYTES / CACHE_PAGE_MIN + 2];
	void *map = mmap(nullptr, run.end - start, PROT_READ, MAP_SHARED, fd, (off_t)start);

	if (map == MAP_FAILED)
		return;
	if (mincore(map, run.end - start, cached) == 0)
		for (uint64_t at = start; at < run.end; at += page)
			if (!(cached[(at - start) / page] & 1U))
				spans_add(cold, at, at + page);
	munmap(map, run.end - start);
}

/* Makes `noted` begin with the batch, and reach beyond it. */
static void look_ahead(const struct batch *batch, struct cold_pages *noted)
{
	const uint64_t start = batch->runs->start - batch->runs->start % GROUP_BYTES;
	const uint64_t end = batch->runs[batch->count - 1].end + AHEAD_BYTES;
	struct span *range = &noted->range;
	struct spans pages = {};

	if (noted->inode != batch->st.st_ino || start < range->start || start > range->end)
		range->end = start;
	noted->inode = batch->st.st_ino;
	range->start = start;
	spans_copy(&pages, &noted->pages, *range, start);
	for (; range->end < MIN2(end, (uint64_t)batch->st.st_size); range->end += BATCH_BYTES)
		find_cold(batch->extent->fd, (struct span){ range->end, range->end + BATCH_BYTES },
			  &pages);
	spans_clear(&noted->pages);
	noted->pages = pages;
}

static void find_cold_runs(const struct batch *batch, struct spans *cold)
{
	if (batch->throttle)
		look_ahead(batch, &batch->throttle->noted);
	for (const struct span *run = batch->runs; run < batch->runs + batch->count; run++)
		if (batch->throttle)
			spans_copy(cold, &batch->throttle->noted.pages, *run, run->start);
		else
			find_cold(batch->extent->fd, *run, cold);
}

/* Returns the size of the pages. */
static uint64_t advise(int fd, const struct spans *pages, int advice)
{
	uint64_t bytes = 0;

	for (size_t i = 0; i < pages->count; i++) {
		const uint64_t size = pages->items[i].end - pages->items[i].start;

		posix_fadvise(fd, (off_t)pages->items[i].start, (off_t)size, advice);
		bytes += size;
	}
	return bytes;
}

static int read_batch(struct batch *batch)
{
	const uint64_t begun_usec = boot_now_usec();
	_cleanup_(spans_clear) struct spans cold = {};
	struct extent run = *batch->extent;
	uint64_t cold_bytes = 0;
	int r = 0;

	find_cold_runs(batch, &cold);
	cold_bytes = advise(run.fd, &cold, POSIX_FADV_WILLNEED);
	for (size_t i = 0; r == 0 && i < batch->count; i++) {
		run.start = (int64_t)batch->runs[i].start;
		run.end = (int64_t)batch->runs[i].end;
		r = extent_read_data(&run);
	}
	if (batch->throttle) {
		spans_clear(&cold);
		spans_copy(&cold, &batch->throttle->noted.pages,
			   (struct span){ 0, (uint64_t)run.end }, 0);
	}
	advise(run.fd, &cold, POSIX_FADV_DONTNEED);
	if (batch->throttle && cold_bytes)
		throttle_keep(batch->throttle, cold_bytes, boot_now_usec() - begun_usec);
	batch->count = batch->bytes = 0;
	return r;
}

static int add_data(struct batch *batch, uint64_t start, uint64_t end)
{
	int r = 0;

	for (uint64_t size = 0; r == 0 && start < end; start += size) {
		size = MIN2(end - start, BATCH_BYTES - batch->bytes);
		batch->runs[batch->count++] = (struct span){ start, start + size };
		batch->bytes += size;
		if (batch->count == BATCH_RUNS || batch->bytes + BLOCK_BYTES > BATCH_BYTES)
			r = read_batch(batch);
	}
	return r;
}

int reading_run(const struct extent *extent, const struct spans *blocks, struct throttle *throttle)
{
	struct batch batch = { .extent = extent, .throttle = throttle };
	int r = fstat(extent->fd, &batch.st) < 0 ? -errno : 0;

	posix_fadvise(extent->fd, 0, 0, POSIX_FADV_RANDOM);
	for (size_t i = 0; r == 0 && i < blocks->count; i++) {
		struct extent span = *extent;
		int64_t at = (int64_t)(blocks->items[i].start * BLOCK_BYTES), end = 0;

		span.end = MIN2((int64_t)(blocks->items[i].end * BLOCK_BYTES), extent->end);
		for (; r == 0 && at < span.end; at = end)
			r = extent_find_data(&span, &at, &end)
				    ?: add_data(&batch, (uint64_t)at, (uint64_t)end);
	}
	return r < 0 || !batch.count ? r : read_batch(&batch);
}
