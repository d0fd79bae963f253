/* Moves an extracted tree to its destination. The tree comes from a container, and so may the
 * symbolic links that an earlier copy has left there. */
#include <fcntl.h>
#include <sys/stat.h>

#include "ployzctl/app/containers/containers.h"

#define DIRECTORY_FLAGS (O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)

static DIR *open_entries(int directory, const char *name)
{
	_cleanup_close_ int fd = openat(directory, name, DIRECTORY_FLAGS);
	DIR *entries = fd < 0 ? NULL : fdopendir(fd);

	if (entries)
		fd_steal(&fd);
	return entries;
}

/* Returns NULL with an errno of 0 at the end. */
static const char *next_name(DIR *entries)
{
	const struct dirent *entry;

	errno = 0;
	while ((entry = readdir(entries)))
		if (!streq(entry->d_name, ".") && !streq(entry->d_name, ".."))
			return entry->d_name;
	return NULL;
}

/* Only root can move or empty a directory without the permission to write to it. */
static int make_writable(int directory, const char *name, bool *ret_is_directory)
{
	struct stat st;

	if (fstatat(directory, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return -errno;
	*ret_is_directory = S_ISDIR(st.st_mode);
	if (!S_ISDIR(st.st_mode) || (st.st_mode & S_IRWXU) == S_IRWXU)
		return 0;
	return fchmodat(directory, name, (st.st_mode & ALLPERMS) | S_IRWXU, 0) < 0 ? -errno : 0;
}

int merge_entry(int from_directory, const char *from, int to_directory, const char *to)
{
	/* With O_PATH, a directory that this user cannot read is merged too, and not replaced. */
	_cleanup_close_ int target = openat(to_directory, to, DIRECTORY_FLAGS | O_PATH);
	const int error = target < 0 ? errno : 0;
	_cleanup_(closedirp) DIR *entries = NULL;
	const char *name;
	bool is_directory = false;
	int r = make_writable(from_directory, from, &is_directory);

	if (r < 0)
		return r;
	if (error && error != ENOENT && error != ENOTDIR && error != ELOOP)
		return -error;
	if (!is_directory || target < 0)
		return renameat(from_directory, from, to_directory, to) < 0 ? -errno : 0;
	entries = open_entries(from_directory, from);
	while (r == 0 && entries && (name = next_name(entries)))
		r = merge_entry(dirfd(entries), name, target, name);
	return r ?: -errno;
}

int merge_discard(int directory, const char *name)
{
	bool is_directory = false;
	int r = make_writable(directory, name, &is_directory);
	_cleanup_(closedirp) DIR *entries = is_directory ? open_entries(directory, name) : NULL;
	const char *inner;

	while (r == 0 && entries && (inner = next_name(entries)))
		r = merge_discard(dirfd(entries), inner);
	if (r < 0)
		return r;
	return unlinkat(directory, name, is_directory ? AT_REMOVEDIR : 0) < 0 ? -errno : 0;
}
