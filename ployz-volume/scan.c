/* Visits the entries of a tree in a fixed order, with only the current directories in memory. */
#include <fcntl.h>
#include <search.h>
#include <sys/resource.h>

#include "ployz-volume/ployz-volume.h"

#define OPEN_FILES (SCAN_PATH_MAX / 2 + 64) /* one for each level of the deepest tree */

struct scan {
	scan_fn visit;
	void *userdata;
	struct failure *failure;
	char path[SCAN_PATH_MAX + NAME_MAX + 2];
};

static int rank(char c)
{
	return c == '/' ? 1 : 2 * (unsigned char)c;
}

int scan_compare(const char *a, const char *b)
{
	while (*a && *a == *b) {
		a++;
		b++;
	}
	return rank(*a) - rank(*b);
}

static int by_name(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

/* Returns the number of names, or a negative errno. */
static ssize_t read_names(int fd, char ***names)
{
	_cleanup_(closedirp) DIR *dir = fdopendir(fcntl(fd, F_DUPFD_CLOEXEC, 0));
	size_t count = 0;

	if (!dir)
		return -errno;
	for (const struct dirent *entry; errno = 0, (entry = readdir(dir));)
		if (!streq(entry->d_name, ".") && !streq(entry->d_name, ".."))
			strv_add(names, &count, xstrdup(entry->d_name));
	if (errno)
		return -errno;
	if (count)
		qsort(*names, count, sizeof(**names), by_name);
	return (ssize_t)count;
}

static int unreadable(const struct scan *scan, int error)
{
	return verdict_is_race(error) ? 0 : fail_errno(scan->failure, error, "read %s", scan->path);
}

static int scan_entry(struct scan *scan, int parent, const char *name);

static int scan_directory(struct scan *scan, int parent, const char *name)
{
	_cleanup_close_ int fd =
		openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	_cleanup_(strv_freep) char **names = NULL;
	ssize_t count = fd < 0 ? -errno : read_names(fd, &names);
	size_t length = strlen(scan->path);
	int r = 0;

	if (count < 0)
		return unreadable(scan, (int)-count);
	for (ssize_t i = 0; names && i < count && r == 0; i++) {
		/* A directory that changes while it is read may return a name twice. */
		if (i > 0 && streq(names[i - 1], names[i]))
			continue;
		snprintf(scan->path + length, sizeof(scan->path) - length, "/%s", names[i]);
		r = scan_entry(scan, fd, names[i]);
	}
	scan->path[length] = '\0';
	return r;
}

static int scan_entry(struct scan *scan, int parent, const char *name)
{
	struct scan_entry entry = { .path = scan->path, .parent = parent, .name = name };
	int r;

	if (strlen(scan->path) > SCAN_PATH_MAX)
		return failure_set(scan->failure, FAILURE_TOO_LARGE, "shorten or remove that path",
				   "cannot copy %.200s...: the path is longer than %d bytes",
				   scan->path, SCAN_PATH_MAX);
	if (fstatat(parent, name, &entry.st, AT_SYMLINK_NOFOLLOW) < 0)
		return unreadable(scan, errno);
	r = scan->visit(&entry, scan->userdata, scan->failure);
	if (r < 0 || !S_ISDIR(entry.st.st_mode))
		return r;
	return scan_directory(scan, parent, name);
}

int scan_tree(const char *top, scan_fn visit, void *userdata, struct failure *failure)
{
	struct scan scan = {
		.visit = visit, .userdata = userdata, .failure = failure, .path = "."
	};
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < OPEN_FILES) {
		limit.rlim_cur = MIN2(limit.rlim_max, OPEN_FILES);
		setrlimit(RLIMIT_NOFILE, &limit);
	}
	if (chdir(top) < 0)
		return fail_errno(failure, errno, "open the volume");
	return scan_entry(&scan, AT_FDCWD, ".");
}

int scan_walk(const void *top, scan_fn visit, void *userdata, struct failure *failure)
{
	return scan_tree(top, visit, userdata, failure);
}

/* --- sets of inodes */

struct inode {
	dev_t device;
	ino_t inode;
	int64_t number;
};

static int by_inode(const void *left, const void *right)
{
	const struct inode *a = left, *b = right;

	if (a->device != b->device)
		return a->device < b->device ? -1 : 1;
	return (a->inode > b->inode) - (a->inode < b->inode);
}

int64_t inodes_add(struct inodes **set, dev_t device, ino_t inode, int64_t number)
{
	struct inode *added = xmalloc(sizeof(*added)), **found;

	*added = (struct inode){ device, inode, number };
	found = tsearch(added, (void **)set, by_inode);
	if (!found)
		mem_exhausted();
	number = (*found)->number;
	if (*found != added)
		free(added);
	return number;
}

bool inodes_contain(struct inodes *const *set, dev_t device, ino_t inode)
{
	return tfind(&(struct inode){ device, inode, 0 }, (void *const *)set, by_inode);
}

void inodes_free(struct inodes *set)
{
	tdestroy(set, free);
}
