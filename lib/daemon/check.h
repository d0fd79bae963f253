/* Health checks shared by several programs; each adds the problems that it finds to a list. */
#ifndef PLOYZ_CHECK_H
#define PLOYZ_CHECK_H

#include "lib/base/config.h"
#include "lib/model/problem/problem.h"
#include "lib/store/projection.h"

/* Maximum tolerated clock jump, and maximum clock offset between two machines. */
#define CHECK_CLOCK_USEC (30 * 1000000ll)
#define NEXT_CLOCK "set the clock (`timedatectl set-ntp true`)"

/* Checks that the configuration file can be read and parsed at the next start. A missing file is
 * not an error. */
void check_config(struct problem_list *list, const struct config_row *rows, const char *path);
/* Checks that this process can write to the directory and read the files in it. */
void check_directory(struct problem_list *list, const char *path);
/* Checks that the file system of `path` has free blocks and inodes. `label` names the component
 * that uses it, such as `the store`. An inaccessible path is left to other checks. */
void check_disk(struct problem_list *list, const char *label, const char *path);
/* Like check_disk(), for figures that were read earlier. */
struct disk;
void check_disk_room(struct problem_list *list, const char *label, const char *path,
		     const struct disk *disk);
/* Returns a static text such as `is full` if nothing more fits on that file system, or NULL. */
const char *check_disk_full(const char *path);
/* Checks that this process, the daemon `name`, can open more files. */
void check_descriptors(struct problem_list *list, const char *name);
/* Checks that this user can create an inotify instance and, unless `path` is NULL, a watch on
 * `path`. Closing an instance with a watch blocks for milliseconds. */
void check_inotify(struct problem_list *list, const char *path);
/* Checks that only `user` or this process's user listens on this TCP port, on the loopback or the
 * wildcard address. */
void check_port(struct problem_list *list, unsigned port, const char *user);
/* Checks that the projection is live. */
void check_projection(struct problem_list *list, const struct projection *projection);

/* State of check_clock(); zero-initialised before the first check. */
struct check_clock {
	int64_t offset_usec;  /* CLOCK_REALTIME minus CLOCK_BOOTTIME before a jump */
	uint64_t jumped_usec; /* CLOCK_BOOTTIME of the jump; 0 if there was no jump */
};
/* Checks that the wall clock has not jumped (pure). A jump may be a correction, so it is reported
 * only until the clock jumps back or 10 minutes have passed. */
void check_clock(struct problem_list *list, struct check_clock *clock, uint64_t real_usec,
		 uint64_t boot_usec);

#endif
