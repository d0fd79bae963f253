/* A rehearsal: runs the committed revision in an internal branch, deploys the release there, puts
 * the old code back on the migrated data, and removes the branch. */
#ifndef PLOYZ_PLOYZCTL_REHEARSAL_H
#define PLOYZ_PLOYZCTL_REHEARSAL_H

#include "ployzctl/client/copies/copies.h"
#include "ployzctl/client/deploy/rehearse.h"

enum rehearsal_result {
	REHEARSAL_IMPOSSIBLE, /* nothing is known about the release */
	REHEARSAL_FAILED,
	REHEARSAL_BREAKS_OLD_CODE,
	REHEARSAL_PASSED,
};
enum rehearsal_state { CODE_UNTESTED, CODE_FAILS, CODE_WORKS };
/* How one revision has run in the branch. */
struct rehearsal_code {
	enum rehearsal_state state;
	char **pages; /* the services that have answered their page */
	char *reason; /* why it fails, or could not be tested; or NULL */
	char *deploy; /* that has started it, or NULL */
};
struct rehearsal_migration {
	char *service;
	int64_t took_ms;
};
struct rehearsal {
	char *source, *ns;
	enum rehearsal_result result;
	char *standbys; /* the machine whose standbys were copied; NULL: the live volumes */
	char *data_at;	/* when the oldest data was current; NULL: there is no volume */
	struct rehearsal_migration *migrations;
	size_t n_migrations;
	/* The committed revision on the copied data, the release, and that revision after it. */
	struct rehearsal_code baseline, new_code, old_code;
};
DEFINE_MODEL(rehearsal);

/* --- rehearsal-rules.c (pure decision) */

/* Makes the lineage's volumes copies of their standbys, if one machine has a usable standby of
 * each. Returns the oldest of them (borrowed), or NULL. `inventory` is that of the source. */
const struct inventory_item *rehearsal_choose_standbys(const struct inventory *inventory,
						       const struct head *head,
						       struct lineage *lineage);
/* Leaves no snapshots, and one replica of each service with a page, which its routes show. */
void rehearsal_reduce(struct manifest *manifest);
/* Makes the branch start a container of each service that the source's plan starts, or whose
 * pre_deploy command differs from that in `old`. */
void rehearsal_follow_plan(struct manifest *manifest, const struct manifest *old,
			   const struct plan *plan);
/* Keeps the manifest from migrating, and makes it start its other services again. `finished` names
 * its services that run to an end. */
void rehearsal_drop_migrations(struct manifest *manifest, char *const *finished);
/* Adds the times of the deploy's pre_deploy commands and of its services in `finished`. */
void rehearsal_add_migrations(struct rehearsal *report, const struct deploy *record,
			      char *const *finished);
/* Whether a deploy that has not committed shows a fault of its code. `record` may be NULL. */
bool rehearsal_blames_code(const struct deploy *record);
/* Compares the status of a page with that before the release; 0 is no answer. Returns the fault,
 * which the caller owns, or NULL. */
char *rehearsal_page_change(int64_t before, int64_t status, bool is_same_code);
enum rehearsal_result rehearsal_judge(const struct rehearsal *report);

/* --- rehearsal-report.c */

/* Returns the lines of the report (pure). The caller owns them. */
char **rehearsal_lines(const struct rehearsal *report, uint64_t now_usec);
/* Prints the report, and asks if the old code fails. Returns like a rehearse_fn. */
int rehearsal_conclude(struct ployzctl *ctl, const struct rehearsal *report, bool deploys);

/* --- rehearsal.c */

/* It is a rehearse_fn. */
int rehearsal_run(struct ployzctl *ctl, struct rehearsal_order *order);

#endif
