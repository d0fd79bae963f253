/* The room on a file system, and whether it is a problem. */
#ifndef PLOYZ_DISK_H
#define PLOYZ_DISK_H

#include "lib/base/mem.h"
#include "lib/model/rules/room.h"

/* The blocks that are reserved for root count as neither used nor free, as in df(1). */
struct disk {
	uint64_t used_bytes, free_bytes;
	uint64_t used_inodes, free_inodes; /* both are 0 if the file system has no limit */
};
enum disk_state { DISK_GOOD, DISK_FEW_INODES, DISK_FEW_BYTES, DISK_NO_INODES, DISK_NO_BYTES };

/* Returns 0 or a negative errno. */
int disk_read(const char *path, struct disk *ret);
int64_t disk_size(const struct disk *disk);
/* Returns the number of all inodes, or 0 if there is no limit. */
int64_t disk_inodes(const struct disk *disk);
/* Returns the inodes that work with this claim may take; negative: it has taken too many. */
int64_t disk_inode_room(const struct disk *disk, enum room_claim claim);
/* The same in bytes. The result is also negative if the work has taken too many inodes. */
int64_t disk_room(const struct disk *disk, enum room_claim claim);
/* The same for the disk of a path, or INT64_MAX if that is NULL or cannot be read. */
int64_t disk_room_at(const char *path, enum room_claim claim);
enum disk_state disk_judge(const struct disk *disk);
static inline bool disk_is_full(enum disk_state state)
{
	return state == DISK_NO_INODES || state == DISK_NO_BYTES;
}
static inline bool disk_lacks_inodes(enum disk_state state)
{
	return state == DISK_NO_INODES || state == DISK_FEW_INODES;
}
/* Returns the share of `used`, rounded down; 0 if both are 0. */
unsigned disk_percent(uint64_t used, uint64_t available);
/* Returns MAJOR:MINOR of the file system, also for a path that this user cannot reach, or NULL. The
 * caller frees it. */
char *disk_device(const char *path);
/* Returns the options of the path's file system, or NULL. The caller frees them. */
char **disk_options(const char *path);
/* Splits a line of a mountinfo, and decodes its columns. The caller frees them. */
char **disk_mount_columns(const char *line);
/* Returns the mount points below a directory, relative to it, each with the options of its file
 * system. The caller frees them. */
struct pairs disk_mounts_below(const char *path);

#endif
