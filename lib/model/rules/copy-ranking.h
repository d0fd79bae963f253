/* Ranks the copies on which a lost volume can continue, and words the next step. */
#ifndef PLOYZ_MODEL_SALVAGE_H
#define PLOYZ_MODEL_SALVAGE_H

#include "lib/model/cluster/machine.h"
#include "lib/model/manifest/manifest.h"
#include "lib/model/rules/ancestry.h"

/* The step for a program that does not know all copies; it takes the namespace and the volume. */
#define NEXT_SALVAGE                                                                             \
	"run `ployzctl volume show %s/%s` for the command that continues on its standby or its " \
	"newest copy"

/* One member. All pointers are borrowed. */
struct salvage_machine {
	const struct member *member;
	const struct volume_listed *listed; /* NULL: its copies are not known, or it is lost */
};
struct salvage {
	const struct head *head;
	const char *volume;
	const struct head_volume *record; /* whose data cannot be used; NULL: it was removed */
	const struct manifest *manifest;  /* the committed one; NULL: not known */
	const struct salvage_machine *machines;
	size_t n_machines;
	const struct offsite_state *offsite; /* NULL: there is no backup, or `offsite_unknown` */
	bool offsite_unknown;
	bool names_failover; /* an offer names `ployzctl failover` where that can use the copy */
};

enum salvage_method { SALVAGE_FAILOVER, SALVAGE_BACKUP, SALVAGE_ADOPTION };
/* One copy, and how the volume continues on it. The const pointers are borrowed from the input. */
struct salvage_choice {
	enum salvage_method method;
	const struct salvage_machine *machine; /* NULL for the backup, like `copy` */
	const struct volume_copy *copy;
	char *taken; /* the time of its data, RFC 3339; NULL: not known */
	/* DESCENT_LOST: it also has writes that a failover or restore has discarded.
	 * DESCENT_EARLIER: it may be unrelated data, and is no protection. */
	enum descent descent;
	int64_t shared;		       /* epoch of its last write that the volume has too */
	bool current;		       /* it lacks no write */
	const struct service *service; /* set for a failover */
	char *obstacle;		       /* why a standby needs an adoption, or NULL */
	bool needs_placement; /* the services run only after a deploy with another `placement` */
	char **commands;      /* after these the services run; each begins with `ployzctl` */
};

/* --- salvage.c */

/* Returns all copies of the volume, those that lack the fewest of its writes first. */
struct salvage_choice *salvage_rank(const struct salvage *salvage, size_t *ret_count);
void salvage_choices_free(struct salvage_choice *choices, size_t count);
/* Whether the copy was restored from another one, by a deploy that has not committed. */
bool salvage_is_leftover(const struct volume_copy *copy);

/* --- salvage-method.c */

/* Sets `method`, `service`, `obstacle` and `commands` from the choice's copy. */
void salvage_set_method(const struct salvage *salvage, struct salvage_choice *choice);
/* Returns a fill for each volume that fails over with `choice->service` and has a standby on
 * `choice->machine`. The caller frees them with salvage_fills_free(). */
struct fill *salvage_fills(const struct salvage *salvage, const struct salvage_choice *choice,
			   size_t *ret_count);
void salvage_fills_free(struct fill *fills, size_t count);
/* Returns the machine on which a failover of the service loses the fewest writes, preferring those
 * without an obstacle; or NULL if none has all its standbys. */
const struct salvage_machine *salvage_failover_machine(const struct salvage *salvage,
						       const struct service *service);
/* Returns the copy (borrowed) that `volume adopt` takes without --from, or NULL. */
const struct volume_copy *salvage_default_copy(const struct volume_listed *listed, const char *ns,
					       const char *volume);
/* Returns the command that adopts a copy; `listed` may be NULL. The caller owns it. */
char *salvage_adopt_command(const char *machine, const struct volume_listed *listed,
			    const struct volume_copy *copy);
/* Whether `ployzctl failover` can read the copy. */
bool salvage_is_readable(const struct salvage_choice *choice);
/* Whether a service mounts the volume, and its machine is removed or has not answered. */
bool salvage_needs_failover(const struct salvage *salvage);
/* Whether the copy is a replaced one or a snapshot. */
bool salvage_is_old(const struct volume_copy *copy);
/* Returns the id (borrowed) of another machine than the record's whose copies are not known, or
 * NULL. */
const char *salvage_unknown(const struct salvage *salvage);
/* Whether a `placement` permits the member, as far as its record shows. */
bool salvage_admits(const struct placement *placement, const struct member *member);
/* Returns the unshared volumes of a service, which may be NULL, and of all services that share one
 * with it. The caller owns the list. */
char **salvage_group(const struct manifest *manifest, const struct service *service);

/* --- salvage-advice.c: the caller owns each text */

/* Names the copy, such as `the standby of TIME`. */
char *salvage_describe(const struct salvage_choice *choice);
/* Returns the steps that continue on the first copy of the ranking, or NULL if it is empty. With
 * `offsite_unknown`, it names no copy that a backup could precede. */
char *salvage_offer(const struct salvage *salvage);
/* Returns the steps that continue on this copy. */
char *salvage_step(const struct salvage_choice *choice);
/* Returns a warning if the ranking has a newer copy than `used` (NULL: the backup), or NULL. */
char *salvage_warning(const struct salvage *salvage, const struct volume_copy *used);
/* Returns the step that makes one copy the volume. */
char *salvage_adoption(const char *machine, const struct volume_copy *copy);

#endif
