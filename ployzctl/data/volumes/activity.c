/* Measures the progress of a program that reports none, by the bytes that it reads and writes. */
#include "ployzctl/data/volumes/activity.h"

#include <stdckdint.h>

#include "lib/base/file.h"
#include "lib/base/str.h"

#define COUNTERS_MAX_BYTES 1024
#define PROGRESS_BYTES 65536 /* more than keepalives and the renewals of a lock */

bool activity_advances(struct activity *activity)
{
	_cleanup_free_ char *path = xasprintf("/proc/%d/io", activity->pid), *text = NULL;
	_cleanup_(strv_freep) char **words = NULL;
	int64_t input = 0, output = 0, bytes = 0;

	if (file_read(path, COUNTERS_MAX_BYTES, &text, NULL) < 0)
		return false;
	/* The file begins with `rchar: N` and `wchar: N`, which include sockets and pipes. */
	words = strv_split(text, " \n");
	if (strv_count(words) < 4 || int_parse(words[1], 0, INT64_MAX, &input) < 0 ||
	    int_parse(words[3], 0, INT64_MAX, &output) < 0 || ckd_add(&bytes, input, output) ||
	    bytes - activity->bytes < PROGRESS_BYTES)
		return false;
	activity->bytes = bytes;
	return true;
}
