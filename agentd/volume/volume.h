/* Checks that the volumes of a container exist, and sets their owner and mode. It may use engine/
 * and lib/. */
#ifndef PLOYZ_AGENTD_VOLUME_H
#define PLOYZ_AGENTD_VOLUME_H

#include "agentd/engine/engine.h"
#include "lib/ployz.h"

struct agentd;

/* --- migrated.c */
/* Reads the namespaces and volumes that were migrated from format 1; the caller owns *ret, which
 * is NULL if there are none. Returns 0, or a negative errno after logging it. */
int migrated_load(const char *state, char ***ret);

/* --- volumes.c: whether the volumes that a service mounts exist */
enum volume_verdict {
	VOLUMES_THERE,
	VOLUMES_MISSING, /* a volume is missing; the reason names it and gives a hint */
	VOLUMES_UNKNOWN, /* the engine did not answer */
};
typedef void (*volume_fn)(enum volume_verdict verdict, const char *reason, void *userdata);
struct volume_check;
/* Checks that the service's volumes exist, except those in `created`, which the deploy may create.
 * Returns NULL if there is nothing to check. Otherwise `fn` is called once, after this function has
 * returned, and may free the check. */
struct volume_check *volume_check_new(struct agentd *agentd, const char *ns,
				      const struct service *service, char *const *created,
				      volume_fn fn, void *userdata);
void volume_check_free(struct volume_check *check);
/* Returns the names, as given in the manifest, of the volumes that must exist (pure); owned by the
 * caller. */
char **volumes_required(const struct service *service, char *const *created);

/* --- ownership.c: sets the owner and mode of volumes */
/* `error` is 0, -EAGAIN if the engine is unreachable, or -EIO. `reason` is borrowed. */
typedef void (*ownership_fn)(int error, const char *reason, void *userdata);
struct ownership;
/* Starts setting the owner and mode of a newly created container's volumes; returns NULL if there
 * is nothing to set. The pending request is stored in *request; the caller must cancel it before
 * calling ownership_free(). `service` and the volumes are borrowed. `fn` is called once, after this
 * function has returned, and may free the returned object. */
struct ownership *ownership_new(struct engine *engine, const char *container,
				const struct service *service, const struct volume_set *volumes,
				struct engine_request **request, ownership_fn fn, void *userdata);
void ownership_free(struct ownership *ownership);

#endif
