/* Health: a daemon's one list of problems. The list is rebuilt from the daemon's state every
 * second and for each request, so no code has to withdraw a problem. STATUS= follows from it. */
#ifndef PLOYZ_HEALTH_H
#define PLOYZ_HEALTH_H

#include "lib/check.h"
#include "lib/daemon.h"

/* What a daemon adds to the checks that all have. Both get the userdata of daemon_serve. */
struct health_ops {
	/* Adds the problems that the daemon has now. The default next step is to read its log. */
	void (*check)(struct problem_list *list, void *userdata);
	/* Called every second before `check`, for what no event reports. May be NULL. */
	void (*poll)(void *userdata);
};

/* Only lib/daemon.c calls the functions below. */

/* `daemon` and the rows of its configuration are borrowed. */
struct health *health_new(const struct daemon *daemon, const struct config_row *rows);
void health_free(struct health *health);
/* Begins the periodic checks. */
void health_start(struct health *health);
/* Checks now, and often for a short time: the problems of a start end within milliseconds. */
void health_ready(struct health *health);
/* Why the daemon has no bus (copied); NULL: it is connected. */
void health_set_bus(struct health *health, const struct failure *failure);
/* STATUS= while there is no problem; copied. */
void health_set_activity(struct health *health, const char *activity);
/* Checks now. Returns the list as an array, owned by the caller. */
json_t *health_report(struct health *health);

#endif
