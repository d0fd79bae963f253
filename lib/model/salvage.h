/* Chooses the copy on which a lost volume can continue, and words the next step. */
#ifndef PLOYZ_MODEL_SALVAGE_H
#define PLOYZ_MODEL_SALVAGE_H

#include "lib/model/machine.h"
#include "lib/model/manifest.h"
#include "lib/model/volume.h"

/* The step for a program that does not know the copies; it takes the namespace and the volume. */
#define NEXT_SALVAGE                                                                             \
	"run `ployzctl volume show %s/%s` for the command that continues on its standby or its " \
	"newest copy"

/* One member. All pointers are borrowed. */
struct salvage_machine {
	const struct member *member;
	const struct volume_listed *listed; /* NULL: its copies are not known */
};
struct salvage {
	const struct head *head;
	const char *volume;
	const struct head_volume *record; /* whose data cannot be used; NULL: it was removed */
	const struct manifest *manifest;  /* the committed one; NULL: not known */
	const struct salvage_machine *machines;
	size_t n_machines;
};

/* Returns the steps that continue on the volume's standby or its newest copy, or NULL if no machine
 * has listed one. The caller owns the result. */
char *salvage_offer(const struct salvage *salvage);
/* Returns the id (borrowed) of another machine than the record's whose copies are not known, or
 * NULL. */
const char *salvage_unknown(const struct salvage *salvage);
/* Returns the step that makes one copy the volume. The caller owns it. */
char *salvage_adoption(const char *machine, const struct volume_copy *copy);
/* Whether a `placement` permits the member, as far as its record shows. */
bool salvage_admits(const struct placement *placement, const struct member *member);
/* Returns the unshared volumes of a service, which may be NULL, and of all services that share one
 * with it. The caller owns the list. */
char **salvage_group(const struct manifest *manifest, const struct service *service);

#endif
