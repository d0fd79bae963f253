/* Reads the room on a file system, judges it, and identifies the file system. */
#include "lib/daemon/disk.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>

#include "lib/base/file.h"
#include "lib/base/str.h"
#include "lib/model/rules/room.h"

#define PERCENT 100
#define FULL_BYTES (4ull << 20) /* a full disk has less than this, and at most 1 %, free */
#define FULL_PERCENT 99
#define FILLING_PERCENT 90

/* Columns of /proc/self/mountinfo. */
enum { MOUNT_DEVICE = 2, MOUNT_POINT = 4 };

int disk_read(const char *path, struct disk *ret)
{
	struct statvfs fs;

	if (statvfs(path, &fs) < 0)
		return -errno;
	*ret = (struct disk){ .used_bytes = (uint64_t)(fs.f_blocks - fs.f_bfree) * fs.f_frsize,
			      .free_bytes = (uint64_t)fs.f_bavail * fs.f_frsize };
	if (fs.f_files > fs.f_ffree) {
		ret->used_inodes = fs.f_files - fs.f_ffree;
		ret->free_inodes = fs.f_favail;
	}
	return 0;
}

int64_t disk_size(const struct disk *disk)
{
	return (int64_t)(disk->used_bytes + disk->free_bytes);
}

int64_t disk_inodes(const struct disk *disk)
{
	return disk->free_inodes < INT64_MAX / 2 ? (int64_t)(disk->used_inodes + disk->free_inodes)
						 : 0;
}

int64_t disk_inode_room(const struct disk *disk, enum room_claim claim)
{
	return room_inodes_left((struct inode_demand){
		.claim = claim, .free = (int64_t)disk->free_inodes, .total = disk_inodes(disk) });
}

int64_t disk_room(const struct disk *disk, enum room_claim claim)
{
	const int64_t bytes = (int64_t)disk->free_bytes - room_reserve(claim, disk_size(disk));
	const int64_t inodes = disk_inode_room(disk, claim);

	return inodes < 0 ? MIN2(bytes, inodes * ROOM_INODE_BYTES) : bytes;
}

int64_t disk_room_at(const char *path, enum room_claim claim)
{
	struct disk disk = { 0 };

	return path && disk_read(path, &disk) == 0 ? disk_room(&disk, claim) : INT64_MAX;
}

unsigned disk_percent(uint64_t used, uint64_t available)
{
	return used ? (unsigned)((double)used * PERCENT / ((double)used + (double)available)) : 0;
}

enum disk_state disk_judge(const struct disk *disk)
{
	const unsigned percent = disk_percent(disk->used_bytes, disk->free_bytes);

	if (percent >= FULL_PERCENT && disk->free_bytes < FULL_BYTES)
		return DISK_NO_BYTES;
	if (disk->used_inodes && !disk->free_inodes)
		return DISK_NO_INODES;
	if (percent >= FILLING_PERCENT && disk->free_bytes < room_ample_bytes())
		return DISK_FEW_BYTES;
	if (disk_percent(disk->used_inodes, disk->free_inodes) >= FILLING_PERCENT &&
	    disk->free_inodes < room_ample_bytes() / ROOM_INODE_BYTES)
		return DISK_FEW_INODES;
	return DISK_GOOD;
}

static bool is_below(const char *path, const char *directory)
{
	const size_t length = strlen(directory);

	return str_starts(path, directory) && (length == 1 || !path[length] || path[length] == '/');
}

/* The kernel writes a space and some other bytes as three octal digits after a backslash. */
static void unescape(char *text)
{
	char *to = text;

	for (; *text; text++) {
		if (*text == '\\' && strspn(text + 1, "01234567") >= 3) {
			*to++ = (char)strtol((char[]){ text[1], text[2], text[3], 0 }, nullptr, 8);
			text += 3;
		} else {
			*to++ = *text;
		}
	}
	*to = '\0';
}

char **disk_mount_columns(const char *line)
{
	char **columns = strv_split(line, " \n");

	for (char **column = columns; column && *column; column++)
		unescape(*column);
	return columns;
}

/* Returns the columns of the next mount, or NULL. `table` may be NULL. */
static char **next_mount(FILE *table)
{
	_cleanup_free_ char *line = nullptr;
	size_t room = 0;

	return table && getline(&line, &room, table) > 0 ? disk_mount_columns(line) : nullptr;
}

/* Returns the device of the innermost mount that contains the path, or NULL. */
static char *mounted_device(const char *path)
{
	_cleanup_(fclosep) FILE *table = fopen("/proc/self/mountinfo", "re");
	_cleanup_free_ char *real = realpath(path, NULL);
	size_t longest = 0;
	char *device = NULL;

	for (char **columns = nullptr; (columns = next_mount(table)); strv_free(columns)) {
		if (strv_count(columns) <= MOUNT_POINT || strlen(columns[MOUNT_POINT]) < longest ||
		    !is_below(real ? real : path, columns[MOUNT_POINT]))
			continue;
		longest = strlen(columns[MOUNT_POINT]);
		free(device);
		device = xstrdup(columns[MOUNT_DEVICE]);
	}
	return device;
}

struct pairs disk_mounts_below(const char *path)
{
	_cleanup_(fclosep) FILE *table = fopen("/proc/self/mountinfo", "re");
	_cleanup_free_ char *real = realpath(path, nullptr);
	_cleanup_free_ char *prefix = xasprintf("%s/", streq(real, "/") ? "" : real ?: path);
	struct pairs mounts = {};

	for (char **columns = nullptr; (columns = next_mount(table)); strv_free(columns)) {
		const size_t count = strv_count(columns);

		if (count > MOUNT_POINT && str_starts(columns[MOUNT_POINT], prefix) &&
		    columns[MOUNT_POINT][strlen(prefix)])
			pairs_add(&mounts, columns[MOUNT_POINT] + strlen(prefix),
				  columns[count - 1]);
	}
	return mounts;
}

char **disk_options(const char *path)
{
	_cleanup_(fclosep) FILE *table = fopen("/proc/self/mountinfo", "re");
	_cleanup_free_ char *device = disk_device(path);
	char **options = nullptr;

	for (char **columns = nullptr; !options && (columns = next_mount(table));
	     strv_free(columns))
		if (strv_count(columns) > MOUNT_POINT && streq(columns[MOUNT_DEVICE], device))
			options = strv_split(columns[strv_count(columns) - 1], ",");
	return options;
}

/* Each subvolume of a btrfs has its own st_dev, whose major number is 0. */
char *disk_device(const char *path)
{
	struct stat st;
	char *device = NULL;

	if (stat(path, &st) < 0)
		return errno == EACCES ? mounted_device(path) : NULL;
	if (!major(st.st_dev))
		device = mounted_device(path);
	return device ? device : xasprintf("%u:%u", major(st.st_dev), minor(st.st_dev));
}
