/* The privileges that a service may have on its machine. The same rules apply to manifests and to
 * requests to agentd. */
#ifndef PLOYZ_MODEL_PRIVILEGES_H
#define PLOYZ_MODEL_PRIVILEGES_H

#include "lib/model/manifest-check.h"

#define SYSTEM_NAMESPACE "system"
/* This capability lets a container forge source addresses, so it is dropped unless the service
 * requests it. */
#define PRIVILEGE_RAW_PACKETS "NET_RAW"

/* Whether services in this namespace may have all privileges. All privilege checks use this
 * function, as does the authorization of deploys. */
bool privileges_unlimited(const char *ns);
/* Reports each field of the service that is not permitted in its namespace. Paths are relative to
 * the service. */
void privileges_check(const char *ns, const struct service *service, manifest_report *report,
		      void *userdata);
/* Whether the list contains this capability. `NET_RAW`, `CAP_NET_RAW` and `net_raw` are
 * equivalent. */
bool privileges_contain(char *const *capabilities, const char *name);

#endif
