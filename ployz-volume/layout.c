/* Reads the addresses of a file. */
#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <sys/ioctl.h>

#include "ployz-volume/tracking.h"

static constexpr uint32_t EXTENTS_MAX = 512; /* of one request */

/* ext4 refuses direct I/O for a file whose data is journalled, inline or verified. */
static bool is_at_addresses(int fd)
{
	struct statx stx;

	return statx(fd, "", AT_EMPTY_PATH, STATX_DIOALIGN, &stx) == 0 &&
	       (stx.stx_mask & STATX_DIOALIGN) && stx.stx_dio_offset_align &&
	       !(stx.stx_attributes & STATX_ATTR_DAX);
}

/* An unwritten extent reads as zeros, like a hole. Returns the end of the extent. */
static uint64_t add_extent(struct layout *layout, const struct fiemap_extent *extent, uint64_t from,
			   uint32_t ignored)
{
	const uint32_t flags =
		extent->fe_flags & ~(ignored | FIEMAP_EXTENT_LAST | FIEMAP_EXTENT_MERGED);
	const uint64_t start = MAX2(from, (uint64_t)extent->fe_logical);
	const uint64_t end = MIN2(layout->size, (uint64_t)(extent->fe_logical + extent->fe_length));

	if (start < end && flags != FIEMAP_EXTENT_UNWRITTEN)
		*array_add(layout->items, layout->count) =
			(struct address){ start,
					  flags ? ADDRESS_UNKNOWN
						: extent->fe_physical +
							  (start - extent->fe_logical),
					  end - start };
	return MAX2(from, end);
}

static int read_extents(int fd, uint64_t size, uint32_t ignored_flags, struct layout *ret)
{
	_cleanup_free_ struct fiemap *map =
		xmalloc(sizeof(*map) + EXTENTS_MAX * sizeof(struct fiemap_extent));
	bool more = true;

	*ret = (struct layout){ .size = size };
	for (uint64_t offset = 0; more && offset < size;) {
		*map = (struct fiemap){ .fm_start = offset,
					.fm_length = size - offset,
					.fm_flags = offset ? 0 : FIEMAP_FLAG_SYNC,
					.fm_extent_count = EXTENTS_MAX };
		if (ioctl(fd, FS_IOC_FIEMAP, map) < 0)
			return -errno;
		for (uint32_t i = 0; i < map->fm_mapped_extents; i++)
			offset = add_extent(ret, &map->fm_extents[i], offset, ignored_flags);
		more = map->fm_mapped_extents == EXTENTS_MAX;
	}
	return 0;
}

int layout_read(int fd, uint64_t size, struct layout *ret)
{
	*ret = (struct layout){ .size = size };
	return is_at_addresses(fd) ? read_extents(fd, size, 0, ret) : -EOPNOTSUPP;
}

int layout_read_shared(int fd, uint64_t size, struct layout *ret)
{
	return read_extents(fd, size, FIEMAP_EXTENT_SHARED, ret);
}
