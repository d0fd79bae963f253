/* A flush that writes nothing, and ends in the next iteration of the loop unless the test holds it
 * back. Its definitions replace those of the library. */
#ifndef PLOYZ_TESTS_FAKE_FLUSH_H
#define PLOYZ_TESTS_FAKE_FLUSH_H

#include "lib/daemon/flush.h"

static struct {
	bool held;
	int error;
	size_t count; /* of those that have ended */
} flushes;

struct flush {
	struct deferred *end;
	flush_fn fn;
	void *userdata;
};

static void on_flush_end(void *userdata)
{
	const struct flush *flush = userdata;

	flushes.count++;
	flush->fn(flushes.error, flush->userdata);
}

int flush_start(sd_event *loop, _unused_ const char *directory, flush_fn fn, void *userdata,
		struct flush **ret)
{
	*ret = xmalloc(sizeof(**ret));
	**ret = (struct flush){ deferred_new(loop, on_flush_end, *ret), fn, userdata };
	if (!flushes.held)
		deferred_schedule((*ret)->end);
	return 0;
}

void flush_free(struct flush *flush)
{
	if (flush)
		deferred_free(flush->end);
	free(flush);
}

#endif
