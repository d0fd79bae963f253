/* The times at which a schedule is due: a cron expression in a time zone, or an interval. */
#ifndef PLOYZ_MODEL_TIMES_H
#define PLOYZ_MODEL_TIMES_H

#include "lib/codec/codec.h"

#define TIMES_NEVER INT64_MAX

/* The schema checks only the syntax, so that an entry also decodes on a machine that lacks the
 * zone. All functions may be called from any thread. An update of tzdata needs no restart. */
struct times {
	char *cron;	/* NULL with `every` */
	uint64_t every; /* microseconds; 0 with `cron` */
	char *zone;	/* NULL: UTC */
};
DEFINE_MODEL(times);

/* Checks the syntax, that this machine has the zone, and that a time after `now_s` is due. Returns
 * 0, or a negative errno with only the reason as the failure's message. */
int times_check(const struct times *times, int64_t now_s, struct failure *failure);
/* Returns the first due time after `after_s`, both in seconds since the epoch. Returns TIMES_NEVER
 * if `times` is invalid or never due, or if its zone cannot be read; times_check() has the reason.
 *
 * An interval is due at its multiples since the epoch. An expression that matches every hour is due
 * whenever the zone's clock shows a matching time. Any other is due when the clock first reaches or
 * passes one, so a change of the clocks neither drops nor repeats it. */
int64_t times_next(const struct times *times, int64_t after_s);
/* Returns text such as `every 10s` or `0 3 * * * Europe/Berlin`. The caller frees it. */
char *times_text(const struct times *times);

#endif
