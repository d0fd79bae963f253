/* Writes and applies a list of owners. Each entry is `UID GID PATH` and a NUL byte. */
#include "lib/base/owners.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/file.h"

void owners_add(struct strbuf *list, uid_t uid, gid_t gid, const char *path)
{
	strbuf_printf(list, "%u %u %s", uid, gid, path);
	strbuf_add(list, "", 1);
}

/* Changes the owner of the entry at `path`, which must be below the directory. */
static int change(int directory, char *path, uid_t uid, gid_t gid)
{
	_cleanup_close_ int at = fcntl(directory, F_DUPFD_CLOEXEC, 0);

	while (at >= 0 && path) {
		const char *name = strsep(&path, "/");
		_cleanup_close_ int parent = fd_steal(&at);

		if (streq(name, ".."))
			return -EXDEV;
		at = openat(parent, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
		if (at < 0)
			return -errno;
	}
	return at < 0 || fchownat(at, "", uid, gid, AT_EMPTY_PATH) < 0 ? -errno : 0;
}

/* `owner` replaces the owner of every entry, unless it is NULL. */
static int change_all(int directory, const struct stat *owner)
{
	_cleanup_close_ int fd = openat(directory, OWNERS_FILE, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
	_cleanup_(fclosep) FILE *list = fd < 0 ? NULL : fdopen(fd, "r");
	_cleanup_free_ char *entry = NULL;
	size_t room = 0;
	int r = 0;

	if (!list)
		return -errno;
	fd = -1;
	while (r == 0 && getdelim(&entry, &room, '\0', list) > 0) {
		char *rest = NULL;
		const uid_t uid = (uid_t)strtoul(entry, &rest, 10);
		const gid_t gid = (gid_t)strtoul(rest, &rest, 10);

		if (*rest != ' ')
			return -EINVAL;
		r = owner ? change(directory, rest + 1, owner->st_uid, owner->st_gid)
			  : change(directory, rest + 1, uid, gid);
		if (owner && r == -ENOENT)
			r = 0;
	}
	return r;
}

int owners_apply(int directory)
{
	return change_all(directory, NULL);
}

int owners_revert(int directory)
{
	struct stat st;

	return fstat(directory, &st) < 0 ? -errno : change_all(directory, &st);
}
