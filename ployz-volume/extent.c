/* Reads the blocks of a file that hold data, and hashes each. */
#include <fcntl.h>

#include "ployz-volume/blocks.h"

/* With this header, the same hashes use the widest vectors that the processor has. */
#if defined(__x86_64__) && __has_include(<xxh_x86dispatch.h>)
#include <xxh_x86dispatch.h>
#endif

struct hash hash_from(XXH128_hash_t number)
{
	XXH128_canonical_t canonical;
	struct hash hash;

	XXH128_canonicalFromHash(&canonical, number);
	memcpy(hash.bytes, &canonical, sizeof(hash.bytes));
	return hash;
}

struct hash hash_block(const char *bytes, size_t size, uint64_t seed)
{
	return hash_from(XXH3_128bits_withSeed(bytes, size, seed));
}

/* A FIFO opens without a writer, a socket fails with ENXIO, and a device with EACCES, because the
 * volume is mounted with nodev. */
int extent_open_at(int parent, const char *name, int flags, struct stat *ret_st)
{
	_cleanup_close_ int fd = openat(parent, name, flags | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC,
					S_IRUSR | S_IWUSR);
	const int error = errno;

	if (fd >= 0 && fstat(fd, ret_st) < 0)
		return -errno;
	if (fd >= 0)
		return S_ISREG(ret_st->st_mode) ? fd_steal(&fd) : -ENOENT;
	if (verdict_is_race(error) || error == ENXIO || error == EISDIR)
		return -ENOENT;
	if (error == EACCES &&
	    (fstatat(parent, name, ret_st, AT_SYMLINK_NOFOLLOW) < 0 || !S_ISREG(ret_st->st_mode)))
		return -ENOENT;
	return -error;
}

int extent_open(const char *path, int flags, struct stat *ret_st)
{
	return extent_open_at(AT_FDCWD, path, flags, ret_st);
}

static bool is_zero(const char *bytes, size_t size)
{
	return !bytes[0] && memcmp(bytes, bytes + 1, size - 1) == 0;
}

static int read_run(int fd, char *bytes, size_t size, int64_t offset)
{
	for (size_t done = 0; done < size;) {
		const ssize_t got = pread(fd, bytes + done, size - done, offset + (int64_t)done);

		if (got < 0)
			return -errno;
		if (got == 0) {
			memset(bytes + done, 0, size - done);
			break;
		}
		done += (size_t)got;
	}
	return 0;
}

static int read_blocks(const struct extent *extent, int64_t offset, size_t size)
{
	static char bytes[RUN_BYTES];
	int r = read_run(extent->fd, bytes, size, offset);

	if (extent->layout)
		changes_mask(extent->layout, bytes, (uint64_t)offset, size);
	for (size_t at = 0; r == 0 && at < size; at += BLOCK_BYTES) {
		struct block block = { .index = ((uint64_t)offset + at) / BLOCK_BYTES,
				       .bytes = bytes + at,
				       .size = MIN2(size - at, (size_t)BLOCK_BYTES) };

		if (is_zero(block.bytes, block.size))
			continue;
		block.hash = hash_block(block.bytes, block.size, extent->seed);
		r = extent->fn(&block, extent->userdata);
	}
	return r;
}

int extent_read_data(const struct extent *extent)
{
	int r = 0;

	for (int64_t at = extent->start; r == 0 && at < extent->end; at += (int64_t)RUN_BYTES)
		r = read_blocks(extent, at, (size_t)MIN2(extent->end - at, (int64_t)RUN_BYTES));
	return r;
}

int extent_find_data(const struct extent *extent, int64_t *start, int64_t *ret_end)
{
	int64_t data = *start, hole = extent->end;

	if (extent->end - *start > (int64_t)RUN_BYTES) {
		data = lseek(extent->fd, *start, SEEK_DATA);
		hole = data < 0 ? -1 : lseek(extent->fd, data, SEEK_HOLE);
	}
	if (hole < 0 && errno != ENXIO)
		return -errno;
	if (hole < 0 || data >= extent->end) {
		*start = *ret_end = extent->end;
		return 0;
	}
	/* The data may have become a hole between the two searches. */
	hole = MIN2(MAX2(hole, data + 1), extent->end);
	*start = data - data % BLOCK_BYTES;
	*ret_end =
		hole + MIN2((BLOCK_BYTES - hole % BLOCK_BYTES) % BLOCK_BYTES, extent->end - hole);
	return 0;
}

int extent_read(const struct extent *extent)
{
	int64_t at = extent->start, end = at;
	struct cache_trail trail;
	int r = 0;

	cache_begin(&trail, extent->uncached ? extent->fd : -1);
	while (r == 0 && at < extent->end) {
		const size_t size = (size_t)MIN2(end - at, (int64_t)RUN_BYTES);

		cache_advance(&trail, at);
		if (size)
			r = read_blocks(extent, at, size);
		else
			r = extent_find_data(extent, &at, &end);
		at += (int64_t)size;
	}
	cache_end(&trail);
	return r;
}
