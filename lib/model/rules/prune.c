/* Decides which copies `volume prune` leaves to `volume rm` (pure decision). */
#include "lib/model/rules/prune.h"

#include <fnmatch.h>
#include <time.h>

#include "lib/model/rules/ancestry.h"

#define DIGITS "[0-9][0-9][0-9][0-9][0-9][0-9]"

char *prune_snapshot_name(uint64_t now_usec)
{
	char text[sizeof("s20260101-235959")];
	const time_t now = (time_t)(now_usec / 1000000);
	struct tm fields;

	strftime(text, sizeof(text), "s%Y%m%d-%H%M%S", gmtime_r(&now, &fields));
	return xstrdup(text);
}

bool prune_is_time_name(const char *name)
{
	return fnmatch("s[0-9][0-9]" DIGITS "-" DIGITS, name, 0) == 0;
}

/* The name decides, so that the rule also holds for the snapshots of every earlier release. */
bool prune_keeps(const struct volume_copy *copy)
{
	const struct capture *capture = copy->capture;

	if (capture)
		return capture->kind == CAPTURE_MANUAL && !prune_is_time_name(capture->name) &&
		       !ancestry_is_download(capture);
	return copy->target && volume_copy_is_complete(copy);
}
