/* The verbs that deploy a stored revision, with its data if necessary: `rollback`, `migrate`,
 * `branch` and `promote`. rehearsal.h has the rehearsal of a release, which is made of such
 * deploys.
 *
 * The int functions return 0, or an exit code after printing an error.
 *
 * It may use syntax/, core/, compose/, secrets/, values/, workload/, deploy/, copies/, attach/,
 * volumes/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_REDEPLOY_H
#define PLOYZ_PLOYZCTL_REDEPLOY_H

#include "ployzctl/client/copies/copies.h"
#include "ployzctl/core/core.h"
#include "ployzctl/data/volumes/earlier.h"

/* --- branch.c */

extern const struct verb_options options_branch;
int branch_run(struct ployzctl *ctl, const struct command *command,
	       const struct earlier_backups *backups);

/* --- branch-manifest.c */

/* Takes the words OLD=NEW of --host, which may be NULL. */
int branch_take_hosts(char *const *words, struct lineage *lineage);
/* Checks that the manifest can have a branch, and makes it that of `ns`. `parent` is the lineage of
 * the source, or NULL. `what` completes "cannot". */
int branch_adapt(struct manifest *manifest, const char *ns, struct lineage *lineage,
		 const struct lineage *parent, const char *what);

/* --- branch-volumes.c: `manifest` has the volumes of the source */

/* Adds the live copies that `head`, the source's, names. */
void branch_volumes_add(const struct head *head, const struct manifest *manifest,
			struct lineage *lineage);
/* Returns a volume that needs an earlier state and has none, or NULL. */
const char *branch_volumes_lack_state(const struct earlier *earlier,
				      const struct inventory *inventory,
				      const struct manifest *manifest);
/* Adds the earlier states in place of the copies. */
void branch_volumes_add_earlier(const struct earlier *earlier, const struct inventory *inventory,
				const struct manifest *manifest, struct lineage *lineage);
/* Sets *ret to the `lack_memory` of the branch's plan; the caller owns it. */
int branch_volumes_lack_memory(struct ployzctl *ctl, const struct manifest *manifest,
			       const struct lineage *lineage, char ***ret);
/* Moves those without room or memory to other machines. If none has both, the plan or its
 * measurement refuses the branch. `manifest` has the name of the branch. */
int branch_volumes_place(struct ployzctl *ctl, const struct snapshot *snapshot,
			 const struct manifest *manifest, struct lineage *lineage);

/* --- promote.c */

extern const struct verb_options options_promote;
int verb_promote(struct ployzctl *ctl, const struct command *command);

/* --- migrate.c */

extern const struct verb_options options_migrate;
int verb_migrate(struct ployzctl *ctl, const struct command *command);

/* --- rollback.c */

extern const struct verb_options options_rollback;
int verb_rollback(struct ployzctl *ctl, const struct command *command);

/* --- branch-site.c (pure decision) */

/* Changes the machines of the lineage's volumes. `inventory` has the source's copies with sizes. */
void branch_choose_sites(const struct inventory *inventory, const struct manifest *manifest,
			 struct lineage *lineage);
/* Moves the volumes that machine `crowded` would get to machines outside `avoided`, which includes
 * it. Returns whether one has moved. */
bool branch_leave_site(const struct inventory *inventory, const struct manifest *manifest,
		       struct lineage *lineage, const char *crowded, char *const *avoided);

#endif
