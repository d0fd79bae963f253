/* Time zones from the files of tzdata (tzfile(5)). The C library can use a zone only through the
 * environment, which a program with threads must not change. */
#ifndef PLOYZ_MODEL_TZFILE_H
#define PLOYZ_MODEL_TZFILE_H

#include "lib/base/mem.h"

#define TZFILE_DIRECTORY "/usr/share/zoneinfo"
#define TZFILE_OFFSET_MAX_S (26 * 3600ll) /* no zone is further from UTC */

struct tzfile;

/* A time during which the clocks of a zone are not changed. */
struct tzfile_period {
	int64_t offset_s; /* local time minus UTC */
	int64_t end_s;	  /* the start of the next period, or INT64_MAX */
};

/* Whether `name` has the form of a zone's name. Such a name cannot leave TZFILE_DIRECTORY, and is
 * none of the other entries there, such as `localtime`, which differs between machines. */
bool tzfile_name_valid(const char *name);
/* Reads a zone. Returns 0, -ENOENT if there is no such zone, -EBADMSG, or the error of the read. */
int tzfile_read(const char *name, struct tzfile **ret);
/* Parses a file of version 2 or later without leap seconds. Returns 0 or -EBADMSG. */
int tzfile_parse(const void *data, size_t size, struct tzfile **ret);
void tzfile_free(struct tzfile *zone);
DEFINE_CLEANUP(struct tzfile, tzfile_free);

/* Returns the period that contains `at_s`, a time between the years 1900 and 10100. A NULL `zone`
 * is UTC. */
struct tzfile_period tzfile_period(const struct tzfile *zone, int64_t at_s);

#endif
