/* Finds the libraries that an update has replaced since a process started.
 *
 * No daemon may read the mappings of another process, so the times of the files are compared with
 * the start, which is a time of CLOCK_BOOTTIME. */
#ifndef PLOYZ_LIBRARIES_H
#define PLOYZ_LIBRARIES_H

#include <jansson.h>
#include <stdint.h>

/* Both add the list `replaced` to `status`, with the names of the files, unless it is empty. The
 * first is for this process. */
void libraries_report(json_t *status, uint64_t started_usec);
/* For a process of `program` (a path), which uses the same C library and
 * OpenSSL as this process. Its other libraries are not checked. */
void libraries_report_other(json_t *status, const char *program, uint64_t started_usec);

#endif
