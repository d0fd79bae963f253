/* Finds a Compose project in the engine, stops it for a deploy, and starts it again if that deploy
 * fails. */
#ifndef PLOYZ_AGENTD_TAKEOVER_H
#define PLOYZ_AGENTD_TAKEOVER_H

#include "agentd/deploy/deploy.h"
#include "lib/model/namespace/takeover.h"

struct takeovers {
	struct map stopped; /* ns → struct stopped_project */
	LIST_HEAD(, project_search) searches;
};

/* --- project.c */

/* Serves agentd.project; `userdata` is the struct agentd. */
void project_serve(struct bus_call *call, void *request, void *userdata);
void project_cancel_all(struct takeovers *takeovers);

/* --- takeover.c */

/* Sets agentd->takeovers from the state directory. */
void takeover_load(struct agentd *agentd);
void takeover_free_all(struct takeovers *takeovers);
/* Serves agentd.takeover; `userdata` is the struct agentd. */
void takeover_serve(struct bus_call *call, void *request, void *userdata);
/* Returns the command (borrowed) that has stopped the namespace's project, or NULL once the outcome
 * of its deploy has been carried out. */
const struct agent_command *takeover_pending(const struct agentd *agentd, const char *ns);
void takeover_settle(struct agentd *agentd, const char *ns, enum settlement settlement);
void takeover_check(const struct agentd *agentd, struct problem_list *list);

#endif
