/* Visits the entries of a tree in a fixed order, with only the current directories in memory. */
#include <fcntl.h>
#include <search.h>
#include <sys/resource.h>

#include "ployz-volume/ployz-volume.h"

#define OPEN_FILES (WALK_PATH_MAX / 2 + 64) /* one for each level of the deepest tree */

struct walk {
	walk_fn visit;
	void *userdata;
	struct failure *failure;
	char path[WALK_PATH_MAX + NAME_MAX + 2];
};

bool walk_is_race(int error)
{
	return error == ENOENT || error == ENOTDIR || error == ELOOP;
}

static int rank(char c)
{
	return c == '/' ? 1 : 2 * (unsigned char)c;
}

int walk_compare(const char *a, const char *b)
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

static int unreadable(const struct walk *walk, int error)
{
	return walk_is_race(error) ? 0 : fail_errno(walk->failure, error, "read %s", walk->path);
}

static int walk_entry(struct walk *walk, int parent, const char *name);

static int walk_directory(struct walk *walk, int parent, const char *name)
{
	_cleanup_close_ int fd =
		openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	_cleanup_(strv_freep) char **names = NULL;
	ssize_t count = fd < 0 ? -errno : read_names(fd, &names);
	size_t length = strlen(walk->path);
	int r = 0;

	if (count < 0)
		return unreadable(walk, (int)-count);
	for (ssize_t i = 0; i < count && r == 0; i++) {
		/* A directory that changes while it is read may return a name twice. */
		if (i > 0 && streq(names[i - 1], names[i]))
			continue;
		snprintf(walk->path + length, sizeof(walk->path) - length, "/%s", names[i]);
		r = walk_entry(walk, fd, names[i]);
	}
	walk->path[length] = '\0';
	return r;
}

static int walk_entry(struct walk *walk, int parent, const char *name)
{
	struct walk_entry entry = { .path = walk->path };
	int r;

	if (strlen(walk->path) > WALK_PATH_MAX)
		return failure_set(walk->failure, FAILURE_TOO_LARGE, "shorten or remove that path",
				   "cannot copy %.200s...: the path is longer than %d bytes",
				   walk->path, WALK_PATH_MAX);
	if (fstatat(parent, name, &entry.st, AT_SYMLINK_NOFOLLOW) < 0)
		return unreadable(walk, errno);
	r = walk->visit(&entry, walk->userdata, walk->failure);
	if (r < 0 || !S_ISDIR(entry.st.st_mode))
		return r;
	return walk_directory(walk, parent, name);
}

int walk_tree(const char *top, walk_fn visit, void *userdata, struct failure *failure)
{
	struct walk walk = {
		.visit = visit, .userdata = userdata, .failure = failure, .path = "."
	};
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < OPEN_FILES) {
		limit.rlim_cur = MIN2(limit.rlim_max, OPEN_FILES);
		setrlimit(RLIMIT_NOFILE, &limit);
	}
	if (chdir(top) < 0)
		return fail_errno(failure, errno, "open the volume");
	return walk_entry(&walk, AT_FDCWD, ".");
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
