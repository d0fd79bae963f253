/* Compares the versions of nats-server, and lists those that must not be used (pure). */
#include "lib/model/cluster/nats-version.h"

#include <string.h>

#include "lib/base/str.h"

#define TRACES "lets any sender write to a stream (CVE-2026-33249)"

static const struct {
	const char *first, *fixed, *defect;
} defects[] = {
	{ "0", NATS_VERSION_SEATS, "cannot replace a machine that runs the store" },
	{ "2.11.0", "2.11.15", TRACES },
	{ "2.12.0", "2.12.6", TRACES },
};

bool nats_changes_seats(const char *version)
{
	return strverscmp(version, NATS_VERSION_SEATS) >= 0;
}

bool nats_version_is_plain(const char *version)
{
	return version && *version && !version[strspn(version, "0123456789.")];
}

static size_t series_length(const char *version)
{
	const size_t major = strcspn(version, ".");

	return version[major] ? major + 1 + strcspn(version + major + 1, ".") : major;
}

bool nats_same_series(const char *version, const char *other)
{
	const size_t length = series_length(version);

	return series_length(other) == length && strncmp(version, other, length) == 0;
}

const char *nats_version_defect(const char *version)
{
	for (size_t i = 0; i < ARRAY_SIZE(defects); i++)
		if (strverscmp(version, defects[i].first) >= 0 &&
		    strverscmp(version, defects[i].fixed) < 0)
			return defects[i].defect;
	return NULL;
}
