/* Keeps the progress and the findings of a listing's audit in a file: a struct audit_state, and
 * then spans whose numbers are an inode and a block. On ext4, each of the two has 32 bits. */
#include <fcntl.h>

#include "ployz-volume/tracking.h"

static constexpr unsigned BLOCK_BITS = 32;

int audit_load(struct audit *audit, int state, const char *listing)
{
	_cleanup_free_ char *name = xasprintf("%s" AUDIT_SUFFIX, listing), *bytes = nullptr;
	size_t size = 0;
	int r = 0;

	*audit = (struct audit){ .fd = openat(state, name, O_RDWR | O_CLOEXEC) };
	if (audit->fd < 0)
		return errno == ENOENT ? 0 : -errno;
	r = fd_read(audit->fd, SSIZE_MAX, &bytes, &size);
	if (r < 0 || size < sizeof(audit->state))
		return r;
	memcpy(&audit->state, bytes, sizeof(audit->state));
	for (size_t at = sizeof(audit->state); at + sizeof(struct span) <= size;
	     at += sizeof(struct span)) {
		struct span span;

		memcpy(&span, bytes + at, sizeof(span));
		spans_add(&audit->suspects, span.start, span.end);
	}
	spans_sort(&audit->suspects);
	return 0;
}

static struct span range_of(uint64_t inode)
{
	return (struct span){ inode << BLOCK_BITS, (inode + 1) << BLOCK_BITS };
}

struct spans audit_suspects(const struct audit *audit, uint64_t inode)
{
	struct spans blocks = {};

	spans_copy(&blocks, &audit->suspects, range_of(inode), 0);
	return blocks;
}

static struct spans numbers_of(uint64_t inode, const struct spans *blocks)
{
	struct spans numbers = {};

	spans_copy(&numbers, blocks, range_of(0), range_of(inode).start);
	return numbers;
}

void audit_acquit(struct audit *audit, uint64_t inode, const struct spans *blocks)
{
	_cleanup_(spans_clear) struct spans numbers = numbers_of(inode, blocks);
	const struct span *first = spans_from(&audit->suspects, range_of(inode).start);

	if (first && first->start < range_of(inode).end)
		spans_subtract(&audit->suspects, &numbers);
}

struct spans audit_inodes(const struct audit *audit)
{
	struct spans inodes = {};

	for (size_t i = 0; i < audit->suspects.count; i++)
		spans_add(&inodes, audit->suspects.items[i].start >> BLOCK_BITS,
			  ((audit->suspects.items[i].end - 1) >> BLOCK_BITS) + 1);
	return inodes;
}

static int write_spans(int fd, const struct spans *spans, off_t offset)
{
	return place_bytes(fd, (const char *)spans->items, spans->count * sizeof(*spans->items),
			   offset);
}

/* The file is emptied first, so that an interruption restarts the audit and loses no suspect. */
int audit_save(const struct audit *audit)
{
	if (audit->fd < 0)
		return 0;
	if (ftruncate(audit->fd, 0) < 0)
		return -errno;
	return write_spans(audit->fd, &audit->suspects, sizeof(audit->state))
		       ?: place_bytes(audit->fd, (const char *)&audit->state, sizeof(audit->state),
				      0);
}

int audit_append(int fd, const struct audit_state *state, uint64_t inode,
		 const struct spans *blocks)
{
	_cleanup_(spans_clear) struct spans numbers = numbers_of(inode, blocks);
	const off_t end = lseek(fd, 0, SEEK_END), header = sizeof(*state);

	if (end < 0)
		return -errno;
	return write_spans(fd, &numbers,
			   MAX2(end, header) - MAX2(end - header, 0) % (off_t)sizeof(struct span))
		       ?: place_bytes(fd, (const char *)state, sizeof(*state), 0);
}

int audit_conclude(const struct audit *audit, const struct work *work)
{
	_cleanup_free_ char *name = xasprintf("%s" AUDIT_SUFFIX, work->job->listing);

	work->report->audited = audit->state.begun_usec;
	return unlinkat(work->state, name, 0) < 0 ? -errno : 0;
}

void audit_clear(struct audit *audit)
{
	closep(&audit->fd);
	spans_clear(&audit->suspects);
}
