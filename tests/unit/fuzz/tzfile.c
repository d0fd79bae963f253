/* Fuzzes the reader of time zone files.
 *
 * covers: lib/model/time/tzfile.c
 *
 * options: -max_len=1024 */
#include "lib/model/time/tzfile.h"

#include "tests/unit/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	_cleanup_(tzfile_freep) struct tzfile *zone = NULL;
	int64_t at_s = 1700000000;

	if (tzfile_parse(data, size, &zone) < 0)
		return 0;
	for (int i = 0; i < 6 && at_s < UINT32_MAX; i++) {
		struct tzfile_period period = tzfile_period(zone, at_s);

		HOLDS(period.end_s > at_s && llabs(period.offset_s) <= TZFILE_OFFSET_MAX_S);
		at_s = period.end_s;
	}
	return 0;
}
