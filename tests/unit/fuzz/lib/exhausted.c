/* Replaces mem_exhausted, so that libFuzzer reports an apparent out-of-memory condition as a
 * crash. */
#include "tests/unit/fuzz/fuzz.h"

_noreturn_ void __wrap_mem_exhausted(void);

_noreturn_ void __wrap_mem_exhausted(void)
{
	fprintf(stderr, "memory is exhausted, or so it seemed\n");
	abort();
}
