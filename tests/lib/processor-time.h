/* Scales the tests' limits and their numbers of random runs. Under an emulator, SLOWDOWN states how
 * many times slower the programs run. */
#ifndef PLOYZ_TESTS_LIB_PROCESSOR_TIME_H
#define PLOYZ_TESTS_LIB_PROCESSOR_TIME_H

#include <stdlib.h>
#include <time.h>

static inline unsigned long slowdown(void)
{
	const char *factor = getenv("SLOWDOWN");

	return factor ? strtoul(factor, NULL, 10) : 1;
}

/* `start` is a result of clock(). */
static inline double seconds_since(clock_t start)
{
	return (double)(clock() - start) / CLOCKS_PER_SEC / (double)slowdown();
}

#endif
