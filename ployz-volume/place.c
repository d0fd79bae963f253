/* Creates files and links in the receiver's volume before rsync has made their directories. */
#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>

#include "ployz-volume/blocks.h"

static int make_parents(const char *path)
{
	_cleanup_free_ char *parent = xstrdup(path);

	for (char *slash = parent; (slash = strchr(slash, '/')); *slash++ = '/') {
		struct stat st;

		*slash = '\0';
		if (lstat(parent, &st) == 0 && S_ISDIR(st.st_mode))
			continue;
		if ((unlink(parent) < 0 && errno != ENOENT) ||
		    mkdir(parent, PLACE_DIRECTORY_MODE) < 0)
			return -errno;
	}
	return 0;
}

static int make_room(const char *path)
{
	const int r = make_parents(path);

	return r == 0 && removal_tree(path) < 0 && errno != ENOENT ? -errno : r;
}

static int create(const char *path)
{
	const int fd = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);

	return fd < 0 ? -errno : fd;
}

int place_file(const char *path)
{
	int r = create(path);

	if (r >= 0 || (r != -EEXIST && !verdict_is_race(-r)))
		return r;
	r = make_room(path);
	return r < 0 ? r : create(path);
}

int place_link(const char *first, const char *path)
{
	struct stat wanted, present;
	int r = 0;

	if (lstat(first, &wanted) < 0 || !S_ISREG(wanted.st_mode) ||
	    (lstat(path, &present) == 0 && present.st_ino == wanted.st_ino))
		return 0;
	r = make_room(path);
	return r == 0 && link(first, path) < 0 ? -errno : r;
}

int place_node(const char *path, const char *first, const struct stat *st, const char *target)
{
	struct stat present;
	int r = 0;

	if (S_ISDIR(st->st_mode) && lstat(path, &present) == 0 && S_ISDIR(present.st_mode))
		return 0;
	r = make_room(path);
	if (r < 0)
		return r;
	if (S_ISDIR(st->st_mode))
		r = mkdir(path, S_IRWXU);
	else if (!streq(first, path))
		r = link(first, path);
	else if (target)
		r = symlink(target, path);
	else
		r = mknod(path, st->st_mode & S_IFMT, st->st_rdev);
	return r < 0 ? -errno : 0;
}

int place_bytes(int fd, const char *bytes, size_t size, int64_t offset)
{
	for (size_t done = 0; done < size;) {
		const ssize_t written =
			pwrite(fd, bytes + done, size - done, offset + (int64_t)done);

		if (written < 0)
			return -errno;
		done += (size_t)written;
	}
	return 0;
}

int place_zeros(int fd, int64_t offset, int64_t size)
{
	static const char zeros[BLOCK_BYTES];
	int r = fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, size);

	if (r == 0 || errno != EOPNOTSUPP)
		return r < 0 ? -errno : 0;
	r = 0;
	for (int64_t at = 0; r == 0 && at < size; at += BLOCK_BYTES)
		r = place_bytes(fd, zeros, (size_t)MIN2(size - at, (int64_t)BLOCK_BYTES),
				offset + at);
	return r;
}

/* --- a copy of the basis */

struct duplicate {
	int fd;
	int64_t offset; /* of the bytes that wait */
	size_t size;
	char bytes[RUN_BYTES];
};

static int flush(struct duplicate *copy)
{
	const size_t size = copy->size;

	copy->size = 0;
	return place_bytes(copy->fd, copy->bytes, size, copy->offset);
}

static int add_block(const struct block *block, void *userdata)
{
	struct duplicate *copy = userdata;
	const int64_t offset = (int64_t)block->index * BLOCK_BYTES;
	int r = 0;

	if (copy->size == RUN_BYTES || copy->offset + (int64_t)copy->size != offset) {
		r = flush(copy);
		copy->offset = offset;
	}
	memcpy(copy->bytes + copy->size, block->bytes, block->size);
	copy->size += block->size;
	return r;
}

int place_from_basis(const char *path, int64_t size)
{
	static struct duplicate copy;
	_cleanup_free_ char *original = xasprintf(SANDBOX_BASIS "/%s", path);
	struct stat st;
	_cleanup_close_ int from = extent_open(original, O_RDONLY, &st);
	_cleanup_close_ int to = from < 0 ? from : place_file(path);
	int r = 0;

	if (to < 0)
		return to;
	if (ioctl(to, FICLONE, from) == 0)
		return 0;
	size = MIN2(size, st.st_size);
	if (ftruncate(to, size) < 0)
		return -errno;
	copy.fd = to;
	copy.size = 0;
	r = extent_read(&(struct extent){ from, 0, 0, size, add_block, &copy, false, NULL });
	posix_fadvise(from, 0, 0, POSIX_FADV_DONTNEED);
	return r < 0 ? r : flush(&copy);
}
