/* What Ployz knows about the versions of nats-server (pure). A series is MAJOR.MINOR. */
#ifndef PLOYZ_MODEL_NATS_VERSION_H
#define PLOYZ_MODEL_NATS_VERSION_H

#include <stdbool.h>

/* The oldest series, which introduced `sync_interval: always`. It is supported, but its makers no
 * longer maintain it. */
#define NATS_OLDEST_SERIES "2.10"
/* The first version with the request RAFTZ, which a change of the quorum's seats needs. */
#define NATS_VERSION_SEATS "2.10.26"

bool nats_changes_seats(const char *version);
/* Whether the text is a version of digits and dots, and is thus safe as an argument. */
bool nats_version_is_plain(const char *version);
bool nats_same_series(const char *version, const char *other);
/* Returns why this version must not be used (static), or NULL. */
const char *nats_version_defect(const char *version);

#endif
