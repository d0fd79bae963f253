/* The privileges that a service may have on its machine. The same rules apply to manifests and to
 * requests to agentd. */
#ifndef PLOYZ_MODEL_PRIVILEGES_H
#define PLOYZ_MODEL_PRIVILEGES_H

#include "lib/model/manifest/manifest-check.h"

#define SYSTEM_NAMESPACE "system"
/* This capability lets a container forge source addresses, so it is dropped unless the service
 * requests it. */
#define PRIVILEGE_RAW_PACKETS "NET_RAW"

/* The privileges that a policy gives to a namespace. A path includes everything below it. */
struct privileges {
	char **host_paths; /* PATH, or PATH:ro for read-only mounts */
	char **capabilities;
	char **devices;
	char **sysctls;
	bool host_network, privileged, new_privileges;
	bool registry; /* the engines may pull images from its services */
};

/* Whether services in this namespace may have all privileges. All privilege checks use this
 * function, as does the authorization of deploys. */
bool privileges_unlimited(const char *ns);
/* Reports each field of the service that no policy can permit in its namespace. Paths are relative
 * to the service. */
void privileges_check(const char *ns, const struct service *service, manifest_report *report,
		      void *userdata);
/* Reports each field that needs more than `given`, and returns whether there is one. `given` and
 * `report` may be NULL. */
bool privileges_missing(const struct privileges *given, const char *ns,
			const struct service *service, manifest_report *report, void *userdata);
/* Adds what the service needs to `given`. */
void privileges_extend(struct privileges *given, const char *ns, const struct service *service);
/* Checks the syntax of the lists. Returns 0, or a negative errno with `failure` set. */
int privileges_validate(const struct privileges *given, struct failure *failure);
/* Returns a static text that names a privilege which amounts to root on the machines, or NULL. */
const char *privileges_root(const struct privileges *given);
/* Whether the list contains this capability. `NET_RAW`, `CAP_NET_RAW` and `net_raw` are
 * equivalent. */
bool privileges_contain(char *const *capabilities, const char *name);

#endif
