/* Decides which volumes `volume standby --all` covers (pure). */
#ifndef PLOYZ_PLOYZCTL_COVERAGE_H
#define PLOYZ_PLOYZCTL_COVERAGE_H

#include "lib/store/timetable.h"
#include "ployzctl/client/workload/workload.h"

enum coverage {
	COVERAGE_WANTED,
	COVERAGE_BRANCH,
	COVERAGE_UNUSED, /* no service mounts it */
	COVERAGE_SHARED,
	COVERAGE_SCHEDULED, /* another schedule names it or its namespace */
	COVERAGE_DECLINED,  /* by the manifest */
};
/* `release` is that of the head, or NULL. */
enum coverage coverage_of(const struct timetable *timetable, const struct head *head,
			  const struct release *release, const struct head_volume *volume);
/* Returns a schedule of `volume standby` for the volume, or with a NULL `ns` one with --all; or
 * NULL. One that is not paused is preferred. */
const struct timetable_row *coverage_schedule(const struct timetable *timetable, const char *ns,
					      const char *volume);

#endif
