/* Makes random changes to a tree, for tests of copies.
 *
 *   volume-tree DIR SEED STEPS OUTSIDE   symbolic links point to OUTSIDE, and are never followed
 *   volume-tree map FILE                 writes the first byte of each line through one mapping
 *   volume-tree stall FILE               writes zeros with one write(), which stalls halfway until
 *                                        the input ends
 *
 * Few names and sizes are used, and every file gets the same mtime, so that changes collide and
 * leave size and mtime alone. A step that does not fit the tree fails, and is ignored. */
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <linux/userfaultfd.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>

#include "lib/base/base.h"

#define BLOCK 8192
#define ANY_NAME_BYTES 24
#define DEPTH 60 /* of the deep path */

static char any_name[ANY_NAME_BYTES + 1];
static const char *const names[] = { "a",
				     "b",
				     "a.b",
				     "#c",
				     ";d",
				     "-e",
				     "f g\\*[",
				     "new\nline",
				     ".h",
				     "\xff\xfe",
				     "volume",
				     "e\xcc\x81",
				     "\xc3\xa9" /* the same letter, composed */,
				     any_name };
static const char *outside;
static unsigned short seed[3];

static unsigned pick(size_t count)
{
	return (unsigned)((size_t)nrand48(seed) % count);
}

static bool is_type(const char *path, mode_t type)
{
	struct stat st;

	return lstat(path, &st) == 0 && (st.st_mode & S_IFMT) == type;
}

/* Returns a path whose parents are directories. The caller owns it. */
static char *pick_path(void)
{
	char *path = xasprintf("./%s", names[pick(ARRAY_SIZE(names))]);

	while (is_type(path, S_IFDIR) && pick(4)) {
		_cleanup_free_ char *parent = path;

		path = xasprintf("%s/%s", parent, names[pick(ARRAY_SIZE(names))]);
	}
	return path;
}

static int remove_entry(const char *path, _unused_ const struct stat *st, _unused_ int kind,
			_unused_ struct FTW *where)
{
	return remove(path);
}

static int erase(const char *path)
{
	return nftw(path, remove_entry, 16, FTW_DEPTH | FTW_PHYS);
}

static int set_time(const char *path, long nsec)
{
	return utimensat(AT_FDCWD, path, (struct timespec[]){ { 1, 0 }, { 1700000000, nsec } },
			 AT_SYMLINK_NOFOLLOW);
}

static int open_file(const char *path)
{
	if (!is_type(path, S_IFREG))
		return open(path, O_RDWR | O_CREAT | O_EXCL, 0644);
	return open(path, O_RDWR | O_NOFOLLOW);
}

/* Writes one block, which may leave holes before it. */
static int write_block(const char *path)
{
	_cleanup_close_ int fd = open_file(path);
	unsigned char block[BLOCK];
	bool zeros = !pick(5);

	for (size_t i = 0; i < sizeof(block); i++)
		block[i] = zeros ? 0 : (unsigned char)pick(256);
	if (pwrite(fd, block, sizeof(block), pick(4) ? 0 : (off_t)pick(40) * BLOCK) < 0)
		return -1;
	return set_time(path, 1);
}

static int write_mapped(const char *path)
{
	_cleanup_close_ int fd = open_file(path);
	char *bytes = ftruncate(fd, BLOCK) < 0 ? MAP_FAILED
					       : mmap(NULL, BLOCK, PROT_WRITE, MAP_SHARED, fd, 0);

	if (bytes == MAP_FAILED)
		return -1;
	bytes[pick(BLOCK)] = (char)pick(256);
	munmap(bytes, BLOCK);
	return set_time(path, 1);
}

static int resize(const char *path)
{
	_cleanup_close_ int fd = open_file(path);

	return ftruncate(fd, (off_t)pick(3) * 300001);
}

/* Appends, or cuts off, any number of bytes. */
static int grow_or_shrink(const char *path)
{
	_cleanup_close_ int fd = open_file(path);
	const off_t size = lseek(fd, 0, SEEK_END);
	unsigned char bytes[3 * BLOCK];

	if (size > 0 && pick(2))
		return ftruncate(fd, size - 1 - pick((size_t)MIN2(size, (off_t)sizeof(bytes))));
	for (size_t i = 0; i < sizeof(bytes); i++)
		bytes[i] = (unsigned char)pick(UCHAR_MAX + 1);
	return write(fd, bytes, pick(sizeof(bytes))) < 0 ? -1 : set_time(path, 1);
}

static int end_in_zeros(const char *path)
{
	static const char zeros[2 * BLOCK];
	_cleanup_close_ int fd = open_file(path);
	const off_t size = lseek(fd, 0, SEEK_END);
	const size_t count = 1 + pick(pick(2) ? 2 : sizeof(zeros));

	if (pwrite(fd, zeros, count, MAX2(size - (off_t)count, (off_t)0)) < 0)
		return -1;
	return set_time(path, 1);
}

/* Makes a hole, or allocates the blocks of one without writing to them. */
static int change_holes(const char *path)
{
	_cleanup_close_ int fd = open_file(path);
	const off_t size = lseek(fd, 0, SEEK_END);
	const unsigned mode = FALLOC_FL_KEEP_SIZE | (pick(3) ? FALLOC_FL_PUNCH_HOLE : 0U);

	if (size <= 0 || fallocate(fd, (int)mode, pick((size_t)size), 1 + pick((size_t)size)) < 0)
		return -1;
	return set_time(path, 1);
}

static int make_directory(const char *path)
{
	unlink(path);
	return mkdir(path, 0755);
}

static int make_deep(const char *path)
{
	_cleanup_(strbuf_clear) struct strbuf deep = STRBUF_INIT;

	strbuf_puts(&deep, path);
	for (int i = 0; i < DEPTH; i++) {
		if (mkdir(deep.text, 0700) < 0)
			return -1;
		strbuf_printf(&deep, "/%0*d", i == 0 ? NAME_MAX : 40, i);
	}
	return write_block(deep.text);
}

static int make_special(const char *path)
{
	static const mode_t types[] = { S_IFIFO, S_IFSOCK, S_IFCHR, S_IFBLK };

	erase(path);
	/* The major number is reserved for examples, and has no driver. */
	return mknod(path, types[pick(ARRAY_SIZE(types))] | 0600, makedev(42, pick(3)));
}

static int make_symlink(const char *path)
{
	const char *targets[] = { outside, "../a", "a", "/usr//bin/.", "e\xcc\x81", any_name };

	erase(path);
	return symlink(targets[pick(ARRAY_SIZE(targets))], path);
}

static int replace_file(const char *path)
{
	erase(path);
	return write_block(path);
}

static int make_link(const char *path)
{
	_cleanup_free_ char *other = pick_path();

	if (is_type(path, S_IFDIR))
		return -1;
	unlink(other);
	return link(path, other);
}

static int move(const char *path)
{
	_cleanup_free_ char *other = pick_path();

	return renameat2(AT_FDCWD, path, AT_FDCWD, other, pick(2) ? RENAME_EXCHANGE : 0);
}

static int set_metadata(const char *path)
{
	if (lchown(path, pick(3) * 35000, pick(3) * 70) < 0 || set_time(path, pick(3)) < 0)
		return -1;
	return is_type(path, S_IFLNK) ? 0 : chmod(path, pick(010000));
}

static int set_attribute(const char *path)
{
	static const uint32_t capability[5] = { 0x02000001, 1 << 10 };
	static const char *const attributes[] = { "user.one", "user.rsync.%stat", "user.a=%3D",
						  "user.e\xcc\x81\xff" };
	const char *name = attributes[pick(ARRAY_SIZE(attributes))];
	char value[100];

	memset(value, (int)pick(3), sizeof(value));
	if (!pick(4))
		return lremovexattr(path, name);
	if (!pick(4) && is_type(path, S_IFREG))
		return lsetxattr(path, "security.capability", capability, sizeof(capability), 0);
	return lsetxattr(path, name, value, (size_t)pick(3) * 50, 0);
}

static int set_acl(const char *path)
{
	const char *name = pick(3) ? "system.posix_acl_access" : "system.posix_acl_default";
	const struct {
		struct posix_acl_xattr_header header;
		struct posix_acl_xattr_entry entries[5];
	} acl = { { POSIX_ACL_XATTR_VERSION },
		  { { ACL_USER_OBJ, 7, 0 },
		    { ACL_USER, (uint16_t)pick(8), 1000 + pick(2) },
		    { ACL_GROUP_OBJ, (uint16_t)pick(8), 0 },
		    { ACL_MASK, (uint16_t)pick(8), 0 },
		    { ACL_OTHER, 0, 0 } } };

	return pick(4) ? lsetxattr(path, name, &acl, sizeof(acl), 0) : lremovexattr(path, name);
}

static int change_top(_unused_ const char *path)
{
	return set_metadata(".") | set_attribute(".") | set_acl(".");
}

static const struct {
	int (*run)(const char *path);
	unsigned weight;
} steps[] = {
	{ write_block, 15 }, { grow_or_shrink, 6 }, { end_in_zeros, 4 },    { change_holes, 4 },
	{ write_mapped, 6 }, { resize, 4 },	    { make_directory, 12 }, { make_deep, 1 },
	{ make_special, 3 }, { make_symlink, 3 },   { replace_file, 3 },    { make_link, 11 },
	{ move, 8 },	     { erase, 2 },	    { set_metadata, 6 },    { set_attribute, 6 },
	{ set_acl, 5 },	     { change_top, 1 },
};

static int write_lines_mapped(const char *path)
{
	_cleanup_close_ int fd = open(path, O_RDWR);
	char *bytes = mmap(NULL, 1, PROT_WRITE, MAP_SHARED, fd, 0), line[16];

	while (bytes != MAP_FAILED && fgets(line, sizeof(line), stdin))
		bytes[0] = line[0];
	return bytes == MAP_FAILED;
}

/* The second half of the buffer stays missing for as long as the child has the descriptor. */
static int write_stalled(const char *path)
{
	const size_t half = 1 << 20;
	_cleanup_close_ int fd = open(path, O_WRONLY);
	int faults = (int)syscall(SYS_userfaultfd, 0);
	char *zeros =
		mmap(NULL, 2 * half, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	struct uffdio_register range = { .range = { (uintptr_t)zeros + half, half },
					 .mode = UFFDIO_REGISTER_MODE_MISSING };

	if (ioctl(faults, UFFDIO_API, &(struct uffdio_api){ .api = UFFD_API }) < 0 ||
	    ioctl(faults, UFFDIO_REGISTER, &range) < 0)
		return 1;
	if (fork() == 0)
		_exit(getchar() != EOF);
	close(faults);
	return write(fd, zeros, 2 * half) != (ssize_t)(2 * half);
}

int main(int argc, char **argv)
{
	int64_t number, count;

	if (argc == 3 && streq(argv[1], "map"))
		return write_lines_mapped(argv[2]);
	if (argc == 3 && streq(argv[1], "stall"))
		return write_stalled(argv[2]);
	if (argc != 5 || chdir(argv[1]) < 0 || int_parse(argv[2], 0, UINT32_MAX, &number) < 0 ||
	    int_parse(argv[3], 0, INT64_MAX, &count) < 0) {
		fputs("usage: volume-tree DIR SEED STEPS OUTSIDE | map FILE | stall FILE\n",
		      stderr);
		return 2;
	}
	outside = argv[4];
	seed[1] = (unsigned short)number;
	seed[2] = (unsigned short)(number >> 16);
	for (size_t i = 0; i < ANY_NAME_BYTES; i++)
		do
			any_name[i] = (char)pick(UCHAR_MAX + 1);
		while (!any_name[i] || any_name[i] == '/');
	while (count-- > 0) {
		_cleanup_free_ char *path = pick_path();
		size_t i = 0;

		for (unsigned left = pick(100); left >= steps[i].weight; i++)
			left -= steps[i].weight;
		steps[i].run(path);
	}
	return 0;
}
