/* Removes from the page cache what reading a file has brought there, and leaves the pages that the
 * cache had before. Errors are ignored, because they only leave pages in the cache. */
#include <fcntl.h>
#include <sys/mman.h>

#include "ployz-volume/blocks.h"

static int64_t length_of(const struct cache_trail *trail, int64_t window)
{
	return MIN2(trail->st.st_size - window * CACHE_WINDOW_BYTES, CACHE_WINDOW_BYTES);
}

static void note_window(struct cache_trail *trail, int64_t window)
{
	const int64_t length = length_of(trail, window);
	unsigned char *cached = trail->cached[window % 2];
	void *map = MAP_FAILED;

	if (length <= 0)
		return;
	map = mmap(NULL, (size_t)length, PROT_READ, MAP_SHARED, trail->fd,
		   window * CACHE_WINDOW_BYTES);
	if (map == MAP_FAILED || mincore(map, (size_t)length, cached) < 0)
		memset(cached, 1, sizeof(trail->cached[0]));
	if (map != MAP_FAILED)
		munmap(map, (size_t)length);
}

/* A file that is being written stays in the cache, because the next pass reads it again. */
static void drop_window(const struct cache_trail *trail, int64_t window)
{
	const int64_t page = sysconf(_SC_PAGESIZE);
	const int64_t count = (length_of(trail, window) + page - 1) / page;
	const unsigned char *cached = trail->cached[window % 2];
	struct stat now;

	if (count <= 0 || fstat(trail->fd, &now) < 0 ||
	    now.st_ctim.tv_sec != trail->st.st_ctim.tv_sec)
		return;
	for (int64_t first = 0, end = 0; first < count; first = end + 1) {
		end = first;
		while (end < count && !(cached[end] & 1U))
			end++;
		if (end > first)
			posix_fadvise(trail->fd, window * CACHE_WINDOW_BYTES + first * page,
				      (end - first) * page, POSIX_FADV_DONTNEED);
	}
}

void cache_begin(struct cache_trail *trail, int fd)
{
	trail->fd = fd;
	trail->window = -1;
	if (fd < 0 || fstat(fd, &trail->st) < 0)
		trail->st.st_size = 0;
}

/* The next window is noted in advance, because the kernel reads ahead into it. */
void cache_advance(struct cache_trail *trail, int64_t offset)
{
	const int64_t window = offset / CACHE_WINDOW_BYTES;

	if (window == trail->window)
		return;
	if (trail->window >= 0 && window == trail->window + 1) {
		drop_window(trail, trail->window);
	} else {
		cache_end(trail);
		note_window(trail, window);
	}
	note_window(trail, window + 1);
	trail->window = window;
}

void cache_end(const struct cache_trail *trail)
{
	if (trail->window < 0)
		return;
	drop_window(trail, trail->window);
	drop_window(trail, trail->window + 1);
}
