/* Slows a long reading down while a service uses the disk. The reader rests now and then, and
 * counts the requests that the disk completes meanwhile. Large ones are those of another copy. */
#include "ployz-volume/tracking.h"

static constexpr uint64_t PROBE_EVERY_USEC = 200'000;
static constexpr uint64_t YIELD_USEC = 3'000'000;
static constexpr useconds_t PROBE_USEC = 15'000;
static constexpr uint64_t SERVICE_REQUEST_BYTES = 128 << 10; /* at most, on average */
static constexpr double SLOWDOWN = 4;
static constexpr double FLOOR_BYTES_PER_USEC = 10.5;

static void rest(const struct pace *pace, useconds_t usec)
{
	usleep(usec);
	*pace->waited_usec += usec;
}

static bool is_disk_used(const struct pace *pace)
{
	struct counts before, after;

	if (device_count(pace->device, &before) < 0)
		return false;
	rest(pace, PROBE_USEC);
	return device_count(pace->device, &after) == 0 && after.requests > before.requests &&
	       (after.sectors - before.sectors) * SECTOR_BYTES <=
		       (after.requests - before.requests) * SERVICE_REQUEST_BYTES;
}

/* The speed is measured only while the reader does not yield. A rented disk serves a slower reader
 * from its burst, and would then seem faster than its limit. */
void pace_keep(struct pace *pace, uint64_t bytes, uint64_t usec)
{
	const uint64_t now_usec = boot_now_usec();
	const bool yields = now_usec < pace->yields_until_usec;
	double due_usec = 0;

	if (!yields) {
		pace->bytes += (double)bytes;
		pace->usec += (double)usec;
	}
	pace->probed_usec = pace->probed_usec ?: now_usec;
	if (now_usec - pace->probed_usec >= PROBE_EVERY_USEC) {
		if (is_disk_used(pace))
			pace->yields_until_usec = now_usec + YIELD_USEC;
		pace->probed_usec = now_usec;
	}
	if (!yields)
		return;
	due_usec = MIN2((double)bytes * pace->usec / pace->bytes * SLOWDOWN,
			(double)bytes / FLOOR_BYTES_PER_USEC);
	due_usec -= (double)(boot_now_usec() - now_usec + usec);
	if (due_usec > 0)
		rest(pace, (useconds_t)due_usec);
}
