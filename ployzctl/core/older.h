/* The JSON fields of format 1, which ployzctl still prints beside their successors. */
#ifndef PLOYZ_PLOYZCTL_OLDER_H
#define PLOYZ_PLOYZCTL_OLDER_H

#include "ployzctl/core/core.h"

/* --- older.c (pure) */

/* Adds the older spellings to the JSON of a lease, a route list, a DNS answer, an event or
 * `status`, and returns `json`. */
json_t *older_fields(json_t *json);
/* Returns the record of a machine as in format 1, as a new reference. `facts` may be NULL. */
json_t *older_machine(const struct member *member, const struct machine_facts *facts);
/* Adds the field `manifest` to the JSON of a head, from the JSON of its release. */
void older_manifest(json_t *head, const json_t *release);

/* --- older-manifests.c */

/* Adds the manifest to each head in the array `heads`; `mirror` selects the local mirror. A
 * manifest that cannot be read is noted on stderr and left out. Returns 0 or -EINTR. */
int older_add_manifests(struct ployzctl *ctl, const json_t *heads, bool mirror);

#endif
