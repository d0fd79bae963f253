/* Slows a long reading down while a service uses the disk. The reader rests now and then, and
 * counts the requests that the disk completes meanwhile. Large ones are those of another copy. */
#include "ployz-volume/tracking.h"

static constexpr uint64_t PROBE_EVERY_USEC = 200'000;
static constexpr uint64_t YIELD_USEC = 3'000'000;
static constexpr uint64_t CREDIT_USEC = 300'000; /* the delay that the reader may make up for */
static constexpr useconds_t PROBE_USEC = 15'000;
static constexpr uint64_t SERVICE_REQUEST_BYTES = 128 << 10; /* at most, on average */
static constexpr double SLOWDOWN = 4;
static constexpr double FLOOR_BYTES_PER_USEC = 10.5;
/* A refresh reads the changes of two intervals, so it then takes at most half an interval. */
static constexpr double FLOOR_OF_WRITES = 4;

static void rest(const struct throttle *throttle, useconds_t usec)
{
	usleep(usec);
	*throttle->waited_usec += usec;
}

static void note_writes(struct throttle *throttle, const struct counts *counts)
{
	const uint64_t now_usec = boot_now_usec();

	if (!throttle->first_usec) {
		throttle->first_usec = now_usec - 1;
		throttle->first_sectors = counts->changed_sectors;
	}
	throttle->written_per_usec =
		(double)((counts->changed_sectors - throttle->first_sectors) * SECTOR_BYTES) /
		(double)(now_usec - throttle->first_usec);
}

static bool is_disk_used(struct throttle *throttle)
{
	struct counts before, after;

	if (device_count(throttle->device, &before) < 0)
		return false;
	note_writes(throttle, &before);
	rest(throttle, PROBE_USEC);
	return device_count(throttle->device, &after) == 0 && after.requests > before.requests &&
	       (after.sectors - before.sectors) * SECTOR_BYTES <=
		       (after.requests - before.requests) * SERVICE_REQUEST_BYTES;
}

static double yielding_bytes_per_usec(const struct throttle *throttle)
{
	const double slowed =
		MAX2(throttle->bytes / throttle->usec / SLOWDOWN, FLOOR_BYTES_PER_USEC);

	return throttle->reads_changes ? MAX2(slowed, throttle->written_per_usec * FLOOR_OF_WRITES)
				       : slowed;
}

bool throttle_yields(const struct throttle *throttle)
{
	return throttle && boot_now_usec() < throttle->yields_until_usec;
}

/* The speed is measured only while the reader does not yield. A rented disk serves a slower reader
 * from its burst, and would then seem faster than its limit. */
void throttle_keep(struct throttle *throttle, uint64_t bytes, uint64_t usec)
{
	const uint64_t now_usec = boot_now_usec();
	const bool yields = throttle_yields(throttle);
	uint64_t ended_usec = 0;

	if (!yields) {
		throttle->bytes += (double)bytes;
		throttle->usec += (double)usec;
	}
	throttle->probed_usec = throttle->probed_usec ?: now_usec;
	if (now_usec - throttle->probed_usec >= PROBE_EVERY_USEC) {
		if (is_disk_used(throttle))
			throttle->yields_until_usec = now_usec + YIELD_USEC;
		throttle->probed_usec = now_usec;
	}
	if (!yields)
		return;
	throttle->due_usec = MAX2(throttle->due_usec, now_usec - usec - CREDIT_USEC) +
			     (uint64_t)((double)bytes / yielding_bytes_per_usec(throttle));
	ended_usec = boot_now_usec();
	if (throttle->due_usec > ended_usec)
		rest(throttle, (useconds_t)(throttle->due_usec - ended_usec));
}
