/* Writes a file system to its disk, in a thread because that may take seconds. */
#ifndef PLOYZ_FLUSH_H
#define PLOYZ_FLUSH_H

#include "lib/base/loop.h"

struct flush;
/* `error` is 0 or a negative errno. The callback may free the flush. */
typedef void (*flush_fn)(int error, void *userdata);
/* Flushes the file system of `directory`, or all file systems if that is NULL or cannot be opened.
 * Returns 0, after which `fn` is called once, or a negative errno. */
int flush_start(sd_event *loop, const char *directory, flush_fn fn, void *userdata,
		struct flush **ret);
/* The thread continues, but `fn` is not called. */
void flush_free(struct flush *flush);
DEFINE_CLEANUP(struct flush, flush_free);

#endif
