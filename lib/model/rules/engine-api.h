/* The versions of Docker's API that Ployz can use, and the choice among them. */
#ifndef PLOYZ_MODEL_ENGINE_API_H
#define PLOYZ_MODEL_ENGINE_API_H

#include "lib/codec/codec.h"

/* A version 1.N is given by N. */
#define ENGINE_API_OLDEST 41
#define ENGINE_API_NEWEST 51

struct engine_api {
	int used;   /* the oldest version that both sides support */
	int newest; /* the newest version that the engine supports */
};
/* Chooses the version from the engine's answer to `GET /version`, which needs no version itself.
 * Returns 0, or a negative errno with the reason and the cure in `failure`. */
int engine_api_choose(const json_t *version, struct engine_api *ret, struct failure *failure);

#define REASON_REMAPS \
	"runs with userns-remap, which gives volumes and their copies the wrong owners"
#define NEXT_REMAPS                                                                            \
	"remove userns-remap from /etc/docker/daemon.json and restart Docker; that hides its " \
	"present volumes, so first see \"Remapped users\" in agentd(8)"
/* Whether the engine's answer to `GET /info` shows that setting. */
bool engine_api_remaps(const json_t *info);

#endif
