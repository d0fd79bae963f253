/* Maintains a daemon's list of problems, from which STATUS= is derived.
 *
 * The list is rebuilt from the daemon's state every second and for each request, so no code has to
 * withdraw a problem. */
#ifndef PLOYZ_HEALTH_H
#define PLOYZ_HEALTH_H

#include "lib/daemon/check.h"
#include "lib/daemon/daemon.h"

/* Daemon-specific checks. Both functions receive the userdata of daemon_serve(). */
struct health_ops {
	/* Adds the daemon's current problems. The default next step is to read the daemon's log. */
	void (*check)(struct problem_list *list, void *userdata);
	/* Called every second before `check`, to poll state that no event reports. May be NULL. */
	void (*poll)(void *userdata);
	/* While the daemon has no problem, only requests and health_changed() cause a check. */
	bool no_idle_polls;
};

/* Runs the checks within a second. */
void health_changed(struct health *health);

/* Only lib/daemon/daemon.c calls the functions below. */

/* `daemon` and the rows of its configuration are borrowed. */
struct health *health_new(const struct daemon *daemon, const struct config_row *rows);
void health_free(struct health *health);
/* Begins the periodic checks. */
void health_start(struct health *health);
/* Runs the checks now, and then frequently for a short time, because start-up problems usually
 * clear within milliseconds. */
void health_ready(struct health *health);
/* Records why the daemon has no bus connection (`failure` is copied); NULL means that the daemon is
 * connected. */
void health_set_bus(struct health *health, const struct failure *failure);
/* Sets the STATUS= text that is shown while there is no problem; the text is copied. */
void health_set_activity(struct health *health, const char *activity);
/* Runs the checks now and returns their part of the status, an object that the caller owns. */
json_t *health_report(struct health *health);

#endif
