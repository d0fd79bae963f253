/* Cron expressions, and the readings of a clock that match them. Time zones are left to times.c. */
#ifndef PLOYZ_MODEL_CRON_H
#define PLOYZ_MODEL_CRON_H

#include "lib/base/failure.h"

#define CRON_NEVER INT64_MAX
#define CRON_END_S 253402300800 /* the end of the year 9999 */

enum cron_field { CRON_MINUTE, CRON_HOUR, CRON_DAY, CRON_MONTH, CRON_WEEKDAY, CRON_FIELDS };

struct cron {
	uint64_t values[CRON_FIELDS]; /* bit N is set if the value N matches; Sunday is 0 */
	bool either_day;	      /* only one of CRON_DAY and CRON_WEEKDAY has to match */
};

/* Parses five fields, or a word such as `@daily`. Returns 0, or -EINVAL with the reason and a hint
 * in the optional `failure`. */
int cron_parse(const char *text, struct cron *ret, struct failure *failure);
/* Whether every hour of a day matches. */
bool cron_is_hourly(const struct cron *cron);
/* Returns the first matching reading after `after_s`, or CRON_NEVER if there is none before
 * CRON_END_S. A reading is a local date and time, counted in seconds as if it were UTC. `after_s`
 * must be within a year of the range from 0 to CRON_END_S. */
int64_t cron_next(const struct cron *cron, int64_t after_s);

#endif
