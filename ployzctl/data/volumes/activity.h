/* Distinguishes a slow program from one that has stalled. */
#ifndef PLOYZ_PLOYZCTL_ACTIVITY_H
#define PLOYZ_PLOYZCTL_ACTIVITY_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#define ACTIVITY_POLL_USEC 1000000ull

struct activity {
	pid_t pid;
	int64_t bytes; /* that it had read and written at its last progress */
};
/* Returns whether the process has made progress since this last returned true. It never has on a
 * kernel without I/O accounting. */
bool activity_advances(struct activity *activity);

#endif
