/* Declarations for the record of the outside hosts that internal namespaces have looked up (part of
 * dnsd.h). `record` maps each namespace to its hosts; clear it with map_clear(record, free). */
#ifndef PLOYZ_DNSD_WITHHELD_H
#define PLOYZ_DNSD_WITHHELD_H

#include "dnsd/zone.h"

/* At each limit, the one that was looked up longest ago is forgotten. */
constexpr size_t WITHHELD_HOSTS = 16; /* of one namespace */
constexpr size_t WITHHELD_NAMESPACES = 128;

/* Records a name in wire format, unless it is in the zone. `now_usec` is not 0. */
void withheld_add(struct map *record, const char *ns, const uint8_t *wire, uint64_t now_usec);
/* Returns the hosts that were looked up at or after `since_usec`. The caller owns the list. */
char **withheld_hosts(const struct map *record, const char *ns, uint64_t since_usec);

#endif
