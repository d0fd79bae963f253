/* A deploy that gives volumes earlier data, as restore.c carries it out. */
#ifndef PLOYZ_PLOYZCTL_VOLUMES_RESTORE_H
#define PLOYZ_PLOYZCTL_VOLUMES_RESTORE_H

#include "ployzctl/data/volumes/earlier.h"
#include "ployzctl/data/volumes/snapshot-choice.h"
#include "ployzctl/data/volumes/volumes.h"

struct restore {
	struct filling filling;
	struct inventory inventory;
	char *what;	      /* completes "cannot" */
	char **losses;	      /* one line for each volume, and the warnings */
	int64_t generation;   /* of the snapshot that the operator has chosen; 0: none */
	const char *accepted; /* the value of --accept-loss, or NULL */
	struct loss loss;
	char **replaced; /* the volumes whose standbys are refreshed afterwards */
	struct earlier earlier;
};

/* The int functions return 0, or an exit code after printing an error. */

void restore_clear(struct restore *restore);
/* Takes ownership of `what`. The deploy is refused if the namespace changes after this. */
int restore_begin(struct restore *restore, struct ployzctl *ctl, const char *ns, char *what);
int restore_add_at_home(struct restore *restore, const struct inventory_item *snapshot);
int restore_add_states(struct restore *restore);
int restore_finish(struct restore *restore, const char *question);
/* A machine that does not answer may have what was not found. */
int restore_not_found(const struct restore *restore, const char *ns, const char *hint,
		      const char *reason);

#endif
