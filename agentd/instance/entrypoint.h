/* Finds the entry point that a pre_deploy or one-off command skips, so that a failure names it. */
#ifndef PLOYZ_AGENTD_ENTRYPOINT_H
#define PLOYZ_AGENTD_ENTRYPOINT_H

#include "agentd/engine/engine.h"

struct entrypoint {
	char *skipped; /* its first word; NULL: none is skipped, or the engine has not answered */
	const struct service *service;
	struct engine_request *request;
};
/* `body` is the configuration of the command's container, and `service` is borrowed. The command
 * does not wait for the result. */
void entrypoint_find(struct entrypoint *entrypoint, struct engine *engine,
		     const struct service *service, const json_t *body);
void entrypoint_clear(struct entrypoint *entrypoint);

#endif
