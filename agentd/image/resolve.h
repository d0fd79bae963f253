/* Resolves a host name without blocking the loop. */
#ifndef PLOYZ_AGENTD_RESOLVE_H
#define PLOYZ_AGENTD_RESOLVE_H

#include <systemd/sd-event.h>

struct resolution;
/* `addresses` are numeric and borrowed; NULL: the name cannot be resolved. The callback may free
 * the resolution. */
typedef void (*resolution_fn)(char *const *addresses, void *userdata);
/* Calls `fn` once, from the loop. Returns 0 or a negative errno. */
int resolution_new(sd_event *loop, const char *host, resolution_fn fn, void *userdata,
		   struct resolution **ret);
void resolution_free(struct resolution *resolution);

#endif
