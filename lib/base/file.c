/* Reads and writes whole files, and creates and removes directories. */
#include "lib/base/file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

int fd_write(int fd, const void *bytes, size_t size)
{
	const char *data = bytes;

	while (size > 0) {
		ssize_t n = write(fd, data, size);

		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return -errno;
		data += n;
		size -= (size_t)n;
	}
	return 0;
}

int fd_read(int fd, size_t max, char **ret_text, size_t *ret_size)
{
	_cleanup_free_ char *text = NULL;
	size_t size = 0, room = 0;

	for (;;) {
		ssize_t n;

		if (size == room) {
			/* Read up to `max` + 1 bytes to detect a file that is too long. */
			room = MIN2(MAX2(room * 2, (size_t)4096), max + 1);
			text = xrealloc(text, room + 1, 1);
		}
		n = read(fd, text + size, room - size);
		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return -errno;
		if (n == 0)
			break;
		size += (size_t)n;
		if (size > max)
			return -EFBIG;
	}
	text[size] = '\0';
	*ret_text = steal(text);
	if (ret_size)
		*ret_size = size;
	return 0;
}

int file_read(const char *path, size_t max, char **ret_text, size_t *ret_size)
{
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC);

	return fd < 0 ? -errno : fd_read(fd, max, ret_text, ret_size);
}

/* A rename is durable only after its directory has been synced. */
static int directory_sync(const char *path)
{
	const char *slash = strrchr(path, '/');
	_cleanup_free_ char *parent = slash == path ? xstrdup("/")
				      : slash	    ? xstrndup(path, (size_t)(slash - path))
						    : xstrdup(".");
	_cleanup_close_ int fd = open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0 || fsync(fd) < 0)
		return -errno;
	return 0;
}

/* If `owner` is NULL, the file belongs to the user of this process. */
static int write_atomic(const char *path, const void *data, size_t size, unsigned mode,
			const struct stat *owner)
{
	_cleanup_free_ char *beside = xasprintf("%s.XXXXXX", path);
	_cleanup_close_ int fd = mkostemp(beside, O_CLOEXEC);
	int r;

	if (fd < 0)
		return -errno;
	r = fd_write(fd, data, size);
	/* fchown() clears the set-id bits, so it precedes fchmod(). */
	if (r == 0 && owner && fchown(fd, owner->st_uid, owner->st_gid) < 0)
		r = -errno;
	if (r == 0 && (fchmod(fd, mode) < 0 || fsync(fd) < 0 || rename(beside, path) < 0))
		r = -errno;
	if (r < 0) {
		unlink(beside);
		return r;
	}
	return directory_sync(path);
}

int file_write_atomic(const char *path, const void *data, size_t size, unsigned mode)
{
	return write_atomic(path, data, size, mode, NULL);
}

int file_replace(const char *path, const void *data, size_t size, unsigned mode)
{
	_cleanup_free_ char *real = realpath(path, NULL);
	struct stat st;

	if (!real)
		return errno == ENOENT ? file_write_atomic(path, data, size, mode) : -errno;
	if (stat(real, &st) < 0)
		return -errno;
	return write_atomic(real, data, size, st.st_mode & 07777, &st);
}

int directory_make(const char *path, unsigned mode)
{
	_cleanup_free_ char *partial = xstrdup(path);
	struct stat st;

	for (char *p = partial + 1;; p++) {
		char c = *p;

		if (c != '/' && c != '\0')
			continue;
		*p = '\0';
		if (mkdir(partial, mode) < 0 && errno != EEXIST)
			return -errno;
		*p = c;
		if (!c)
			break;
	}
	if (stat(path, &st) < 0)
		return -errno;
	return S_ISDIR(st.st_mode) ? 0 : -ENOTDIR;
}

void directory_remove(const char *path)
{
	_cleanup_(closedirp) DIR *entries = opendir(path);
	const struct dirent *entry;

	if (!entries)
		return;
	while ((entry = readdir(entries)))
		unlinkat(dirfd(entries), entry->d_name, 0);
	rmdir(path);
}
