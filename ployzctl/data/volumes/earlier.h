/* The earlier states of volumes that --at and `rollback --with-data` open. */
#ifndef PLOYZ_PLOYZCTL_EARLIER_H
#define PLOYZ_PLOYZCTL_EARLIER_H

#include "ployzctl/client/copies/states.h"

/* The arguments of `offsite restore`; all but the first two may be NULL. */
struct backup_request {
	char *target, *at, *as;
	char **hosts;
	bool copy_secrets, allow_outside;
};
/* The off-site backups, which a higher layer provides. */
struct earlier_backups {
	/* Returns the time of the namespace's newest backed-up data up to `at_usec`, or 0. */
	uint64_t (*find)(struct ployzctl *ctl, const char *ns, uint64_t at_usec);
	int (*restore)(struct ployzctl *ctl, const struct backup_request *request);
};

/* What one command opens. The int functions return 0, or an exit code after printing an error. */
struct earlier {
	struct ployzctl *ctl;
	const char *ns;
	const char *what; /* completes "cannot" */
	struct state_query query;
	struct volume_state *states;
	size_t count;
	char *snapshot; /* the name of the snapshots that it has rebuilt, or NULL */
};
int earlier_parse_time(struct earlier *earlier, const char *text);
/* Adds the volume's state if it has one. The inventory has the namespace's timelines. */
bool earlier_add(struct earlier *earlier, const struct inventory *inventory, const char *volume);
/* Returns the state (borrowed), or NULL. */
const struct volume_state *earlier_get(const struct earlier *earlier, const char *volume);
/* Returns the value of --at for a backup that is newer than one of the states, or that has a volume
 * without one; or NULL. The caller frees it. */
char *earlier_find_backup(const struct earlier *earlier, const struct inventory *inventory,
			  const struct earlier_backups *backups, bool lacks_state);
/* `volume`, which may be NULL, has no state. */
int earlier_refuse(const struct earlier *earlier, const struct inventory *inventory,
		   const char *volume);
/* Returns the warnings about the states, which the caller owns. */
char **earlier_warnings(const struct earlier *earlier, const struct inventory *inventory);
/* Returns a fill for the plan. For a state that must be rebuilt, it names the standby. */
struct fill earlier_fill(const struct volume_state *state, const char *machine);
/* Rebuilds those states as snapshots, and makes their fills name these. */
int earlier_rebuild(struct earlier *earlier, struct fill *fills, size_t n_fills);
/* Also removes those snapshots. */
void earlier_clear(struct earlier *earlier);

#endif
