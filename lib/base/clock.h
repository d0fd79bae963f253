/* The wall clock and the boot-time clock, in microseconds.
 *
 * They are in a separate file so that tests can link a fake clock. */
#ifndef PLOYZ_CLOCK_H
#define PLOYZ_CLOCK_H

#include <stdint.h>

uint64_t time_now_usec(void); /* CLOCK_REALTIME: for records that people read, never for expiry */
uint64_t boot_now_usec(void); /* CLOCK_BOOTTIME: for every wait and expiry */

/* Returns the wall clock minus the boot-time clock. It changes when the wall clock jumps. */
static inline int64_t clock_offset_usec(void)
{
	return (int64_t)(time_now_usec() - boot_now_usec());
}

#endif
