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

static void rest(const struct pace *pace, useconds_t usec)
{
	usleep(usec);
	*pace->waited_usec += usec;
}

static void note_writes(struct pace *pace, const struct counts *counts)
{
	const uint64_t now_usec = boot_now_usec();

	if (!pace->first_usec) {
		pace->first_usec = now_usec - 1;
		pace->first_sectors = counts->changed_sectors;
	}
	pace->written_per_usec =
		(double)((counts->changed_sectors - pace->first_sectors) * SECTOR_BYTES) /
		(double)(now_usec - pace->first_usec);
}

static bool is_disk_used(struct pace *pace)
{
	struct counts before, after;

	if (device_count(pace->device, &before) < 0)
		return false;
	note_writes(pace, &before);
	rest(pace, PROBE_USEC);
	return device_count(pace->device, &after) == 0 && after.requests > before.requests &&
	       (after.sectors - before.sectors) * SECTOR_BYTES <=
		       (after.requests - before.requests) * SERVICE_REQUEST_BYTES;
}

static double yielding_bytes_per_usec(const struct pace *pace)
{
	const double slowed = MAX2(pace->bytes / pace->usec / SLOWDOWN, FLOOR_BYTES_PER_USEC);

	return pace->reads_changes ? MAX2(slowed, pace->written_per_usec * FLOOR_OF_WRITES)
				   : slowed;
}

bool pace_yields(const struct pace *pace)
{
	return pace && boot_now_usec() < pace->yields_until_usec;
}

/* The speed is measured only while the reader does not yield. A rented disk serves a slower reader
 * from its burst, and would then seem faster than its limit. */
void pace_keep(struct pace *pace, uint64_t bytes, uint64_t usec)
{
	const uint64_t now_usec = boot_now_usec();
	const bool yields = pace_yields(pace);
	uint64_t ended_usec = 0;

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
	pace->due_usec = MAX2(pace->due_usec, now_usec - usec - CREDIT_USEC) +
			 (uint64_t)((double)bytes / yielding_bytes_per_usec(pace));
	ended_usec = boot_now_usec();
	if (pace->due_usec > ended_usec)
		rest(pace, (useconds_t)(pace->due_usec - ended_usec));
}
