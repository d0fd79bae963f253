/* Checks that several programs share: each adds the problems that it finds now. */
#ifndef PLOYZ_CHECK_H
#define PLOYZ_CHECK_H

#include "lib/config.h"
#include "lib/problem.h"
#include "lib/projection.h"

/* A clock is wrong if it jumps, or differs from another machine's, by more than this. */
#define CHECK_CLOCK_USEC (30 * 1000000ll)
#define NEXT_CLOCK "set the clock (`timedatectl set-ntp true`)"

/* The next start can read the configuration file. A missing file is valid. */
void check_config(struct problem_list *list, const struct config_row *rows, const char *path);
/* This process can write to the directory, and can read the files in it. */
void check_directory(struct problem_list *list, const char *path);
/* The file system of `path` has free blocks and inodes. `label` names its user: `the store`. A path
 * that cannot be reached is left to other checks. */
void check_disk(struct problem_list *list, const char *label, const char *path);
/* This process, the daemon `name`, can open more files. */
void check_descriptors(struct problem_list *list, const char *name);
/* This user can create an inotify instance and, unless `path` is NULL, a watch of it. Closing an
 * instance with a watch blocks for milliseconds. */
void check_inotify(struct problem_list *list, const char *path);
/* No user other than `user` and that of this process listens on this TCP port of loopback or of
 * all addresses. */
void check_port(struct problem_list *list, unsigned port, const char *user);
/* The projection is live. */
void check_projection(struct problem_list *list, const struct projection *projection);

/* All zero before the first check. */
struct check_clock {
	int64_t offset_usec;  /* CLOCK_REALTIME minus CLOCK_BOOTTIME before a jump */
	uint64_t jumped_usec; /* CLOCK_BOOTTIME of the jump; 0: there is none */
};
/* The wall clock has not jumped (pure). A jump may be a correction, so it is reported until the
 * clock returns, and for 10 minutes at most. */
void check_clock(struct problem_list *list, struct check_clock *clock, uint64_t real_usec,
		 uint64_t boot_usec);

#endif
