/* Ranks the copies on which a lost volume can continue, and words the next step. */
#ifndef PLOYZ_MODEL_COPY_RANKING_H
#define PLOYZ_MODEL_COPY_RANKING_H

#include "lib/model/cluster/machine.h"
#include "lib/model/manifest/manifest.h"
#include "lib/model/rules/ancestry.h"

/* The step for a program that does not know all copies; it takes the namespace and the volume. */
#define NEXT_SHOW_COPIES                                                                         \
	"run `ployzctl volume show %s/%s` for the command that continues on its standby or its " \
	"newest copy"

/* One member. All pointers are borrowed. */
struct copy_holder {
	const struct member *member;
	const struct volume_listed *listed; /* NULL: its copies are not known, or it is lost */
};
struct copy_search {
	const struct head *head;
	const char *volume;
	const struct head_volume *record; /* whose data cannot be used; NULL: it was removed */
	const struct manifest *manifest;  /* the committed one; NULL: not known */
	const struct copy_holder *machines;
	size_t n_machines;
	const struct offsite_state *offsite; /* NULL: there is no backup, or `offsite_unknown` */
	bool offsite_unknown;
	bool names_failover; /* an offer names `ployzctl failover` where that can use the copy */
	char ***offered;     /* unless NULL, an offer appends the commands that it names */
};

enum copy_ranking_method { CONTINUE_BY_FAILOVER, CONTINUE_BY_BACKUP, CONTINUE_BY_ADOPTION };
/* One copy, and how the volume continues on it. The const pointers are borrowed from the input. */
struct ranked_copy {
	enum copy_ranking_method method;
	const struct copy_holder *machine; /* NULL for the backup, like `copy` */
	const struct volume_copy *copy;
	char *taken; /* the time of its data, RFC 3339; NULL: not known */
	/* ANCESTRY_LOST: it also has writes that a failover or restore has discarded.
	 * ANCESTRY_EARLIER: it may be unrelated data, and is no protection. */
	enum ancestry ancestry;
	int64_t shared;		       /* epoch of its last write that the volume has too */
	bool current;		       /* it lacks no write */
	const struct service *service; /* set for a failover */
	char *obstacle;		       /* why a standby needs an adoption, or NULL */
	bool needs_placement; /* the services run only after a deploy with another `placement` */
	char **commands;      /* after these the services run; each begins with `ployzctl` */
};

/* --- copy-ranking.c */

/* Returns all copies of the volume, those that lack the fewest of its writes first. */
struct ranked_copy *copy_ranking_list(const struct copy_search *search, size_t *ret_count);
void ranked_copies_free(struct ranked_copy *choices, size_t count);
/* Whether the copy was restored from another one, by a deploy that has not committed. */
bool copy_ranking_is_leftover(const struct volume_copy *copy);

/* --- copy-ranking-method.c */

/* Sets `method`, `service`, `obstacle` and `commands` from the choice's copy. */
void copy_ranking_set_method(const struct copy_search *search, struct ranked_copy *choice);
/* Returns a fill for each volume that fails over with `choice->service` and has a standby on
 * `choice->machine`. The caller frees them with copy_ranking_fills_free(). */
struct fill *copy_ranking_fills(const struct copy_search *search, const struct ranked_copy *choice,
				size_t *ret_count);
void copy_ranking_fills_free(struct fill *fills, size_t count);
/* Returns the machine on which a failover of the service loses the fewest writes, preferring those
 * without an obstacle; or NULL if none has all its standbys. */
const struct copy_holder *copy_ranking_failover_machine(const struct copy_search *search,
							const struct service *service);
/* Returns the copy (borrowed) that `volume adopt` takes without --from, or NULL. */
const struct volume_copy *copy_ranking_default_copy(const struct volume_listed *listed,
						    const char *ns, const char *volume);
/* Returns the command that adopts a copy; `listed` may be NULL. The caller owns it. */
char *copy_ranking_adopt_command(const char *machine, const struct volume_listed *listed,
				 const struct volume_copy *copy);
/* Whether `ployzctl failover` can read the copy. */
bool copy_ranking_is_readable(const struct ranked_copy *choice);
/* Whether a service mounts the volume, and its machine is removed or has not answered. */
bool copy_ranking_needs_failover(const struct copy_search *search);
/* Whether the copy is a replaced one or a snapshot. */
bool copy_ranking_is_old(const struct volume_copy *copy);
/* Returns the id (borrowed) of another machine than the record's whose copies are not known, or
 * NULL. */
const char *copy_ranking_unknown(const struct copy_search *search);
/* Whether a `placement` permits the member, as far as its record shows. */
bool copy_ranking_admits(const struct placement *placement, const struct member *member);
/* Returns the unshared volumes of a service, which may be NULL, and of all services that share one
 * with it. The caller owns the list. */
char **copy_ranking_group(const struct manifest *manifest, const struct service *service);

/* --- copy-ranking-advice.c: the caller owns each text */

/* Names the copy, such as `the standby of TIME`. */
char *copy_ranking_describe(const struct ranked_copy *choice);
/* Returns the steps that continue on the first copy of the ranking, or NULL if it is empty. With
 * `offsite_unknown`, it names no copy that a backup could precede. */
char *copy_ranking_offer(const struct copy_search *search);
/* Returns the steps that continue on this copy. */
char *copy_ranking_step(const struct ranked_copy *choice);
/* Returns a warning if the ranking has a newer copy than `used` (NULL: the backup), or NULL. */
char *copy_ranking_warning(const struct copy_search *search, const struct volume_copy *used);
/* Returns the step that makes one copy the volume. */
char *copy_ranking_adoption(const char *machine, const struct volume_copy *copy);

#endif
