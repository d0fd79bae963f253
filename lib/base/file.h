/* Reads and writes entire small files, and creates and removes directories. */
#ifndef PLOYZ_FILE_H
#define PLOYZ_FILE_H

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "lib/base/mem.h"

/* Closes a descriptor unless it is negative, and preserves errno. */
static inline void closep(const int *fd)
{
	int saved = errno;

	if (*fd >= 0)
		close(*fd);
	errno = saved;
}

#define _cleanup_close_ _cleanup_(closep)
DEFINE_CLEANUP(FILE, fclose);
DEFINE_CLEANUP(DIR, closedir);

/* Returns *fd and sets it to -1, transferring ownership of the descriptor. */
static inline int fd_steal(int *fd)
{
	int stolen = *fd;

	*fd = -1;
	return stolen;
}

/* Reads a file of at most `max` bytes into a NUL-terminated buffer that the caller frees.
 * `ret_size` may be NULL. Returns 0, -EFBIG, or the negative errno of open() or read(). */
int file_read(const char *path, size_t max, char **ret_text, size_t *ret_size);
/* Like file_read(), from an open descriptor, which stays open. */
int fd_read(int fd, size_t max, char **ret_text, size_t *ret_size);
/* Writes all bytes, retrying after short writes. Returns 0 or a negative errno. */
[[nodiscard]] int fd_write(int fd, const void *bytes, size_t size);
/* Writes a temporary file, syncs it and renames it, so that readers see either the complete old or
 * the complete new file, even after a power failure. Returns 0 or a negative errno. */
[[nodiscard]] int file_write_atomic(const char *path, const void *data, size_t size, unsigned mode);
/* Like file_write_atomic, but follows symbolic links and preserves mode and owner. `mode` applies
 * only to a new file. */
[[nodiscard]] int file_replace(const char *path, const void *data, size_t size, unsigned mode);
/* Creates the directory and its missing parents, each with `mode`. Returns 0 or a negative
 * errno. */
int directory_make(const char *path, unsigned mode);
/* Removes the directory and the files in it. A directory that has subdirectories is not removed. */
void directory_remove(const char *path);

#endif
