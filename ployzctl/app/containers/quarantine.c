/* Keeps the files that a container has chosen from gaining power on this host. A link from a
 * container is marked by its modification time, because a link can have no other attribute. */
#include <fcntl.h>
#include <fts.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "ployzctl/app/containers/containers.h"

#define MARK_S 317174400 /* 1980-01-20 00:00 UTC, which every file system can store */
#define LINKS_MAX 40	 /* the kernel follows no more */

DEFINE_CLEANUP(FTS, fts_close);

static int disarm(const FTSENT *entry, const char *shown)
{
	const struct timespec times[] = { { .tv_nsec = UTIME_OMIT }, { .tv_sec = MARK_S } };
	const char *path = entry->fts_accpath;
	const mode_t mode = entry->fts_statp->st_mode;
	int r = 0;

	if (S_ISLNK(mode)) {
		r = utimensat(AT_FDCWD, path, times, AT_SYMLINK_NOFOLLOW);
	} else if (S_ISCHR(mode) || S_ISBLK(mode)) {
		terminal_line(stderr, "ployzctl: warning: %s is a device, and is not copied",
			      shown);
		r = unlink(path);
	} else if (S_ISDIR(mode) && (!(mode & S_IRUSR) || !(mode & S_IXUSR))) {
		r = chmod(path, (mode & ALLPERMS) | S_IRWXU);
	} else if (!S_ISDIR(mode) && (mode & (S_ISUID | S_ISGID))) {
		r = chmod(path, mode & ACCESSPERMS);
	}
	return r < 0 ? -errno : 0;
}

int quarantine_tree(const char *path, const char *shown)
{
	_cleanup_(fts_closep) FTS *tree =
		fts_open((char *[]){ (char *)path, NULL }, FTS_PHYSICAL | FTS_NOCHDIR, NULL);
	const FTSENT *entry = NULL;
	int r = tree ? 0 : -errno;

	while (r == 0 && (entry = fts_read(tree))) {
		_cleanup_free_ char *name =
			xasprintf("%s%s", shown, entry->fts_path + strlen(path));

		if (entry->fts_info == FTS_ERR || entry->fts_info == FTS_NS ||
		    entry->fts_info == FTS_DNR)
			r = -entry->fts_errno;
		else if (entry->fts_info != FTS_DP)
			r = disarm(entry, name);
	}
	return r ? r : -errno;
}

/* `*left` limits the operator's own links, whose targets are examined too. */
static char *find_link(const char *path, bool follow_last, int *left)
{
	for (size_t start = 0, end = 0; path[start]; start = end + strspn(path + end, "/")) {
		_cleanup_free_ char *part = NULL, *target = NULL;
		char text[PATH_MAX] = "", *found = NULL;
		struct stat st;

		end = start + strcspn(path + start, "/");
		part = xstrndup(path, end);
		if ((!path[end] && !follow_last) || lstat(part, &st) < 0 || !S_ISLNK(st.st_mode))
			continue;
		if (st.st_mtim.tv_sec == MARK_S || --*left < 0 ||
		    readlink(part, text, sizeof(text) - 1) < 0)
			return steal(part);
		target = xasprintf("%.*s%s", *text == '/' ? 0 : (int)start, path, text);
		found = find_link(target, true, left);
		if (found)
			return found;
	}
	return NULL;
}

char *quarantine_link_in(const char *path, bool follow_last)
{
	int left = LINKS_MAX;

	return find_link(path, follow_last, &left);
}
