/* Served: selects the zone that answers queries, and reports whether the zone is up to date. */
#include "dnsd/dnsd.h"

const struct zone *served_zone(const struct dnsd *dnsd)
{
	return dnsd->loaded ? dnsd->zone : dnsd->saved_zone;
}

const struct watermark *served_watermark(const struct dnsd *dnsd)
{
	return dnsd->saved_zone ? &dnsd->stored : &dnsd->applied;
}

uint64_t served_stale_since(const struct dnsd *dnsd)
{
	return dnsd->projection ? projection_stale_since(dnsd->projection) : dnsd->started;
}

void served_report(struct dnsd *dnsd)
{
	const struct zone *zone = served_zone(dnsd);
	_cleanup_free_ char *applied = watermark_text(served_watermark(dnsd));

	if (!zone)
		daemon_status(dnsd->daemon, "waiting for the store");
	else
		daemon_status(dnsd->daemon, "%zu namespaces, %s%s", zone->namespaces.count, applied,
			      served_stale_since(dnsd) ? ", stale" : "");
}
