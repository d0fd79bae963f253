/* Plans the recovery from the loss of machines, for `risk` and for `failover`. The deploy of each
 * namespace is given to the code that would decide on it, and its plan is applied to a copy of the
 * cluster, on which the next one is planned. Every file is pure. It may use planner/ and lib/. */
#ifndef PLOYZ_PLACERD_RECOVERY_H
#define PLOYZ_PLACERD_RECOVERY_H

#include "lib/model/recovery/risk.h"
#include "lib/model/rules/restore-placement.h"
#include "placerd/planner/planner.h"

/* The cluster as it is; all fields are borrowed. */
struct recovery_input {
	/* Has the machines, the regions and the routes, and all namespaces as `others`. The probes
	 * and the copies are those of all namespaces. */
	struct plan_input cluster;
	const struct map *policies; /* namespace → struct policy */
	const struct risk_request *request;
};

/* --- scenario.c: the cluster without some machines, and after the commands so far */

struct scenario {
	const struct recovery_input *input;
	char *const *lost;
	struct machine_view *machines; /* the members */
	size_t n_machines;
	struct namespace_view *namespaces; /* in the order of the input */
	size_t n_namespaces;
	struct map heads, manifests, members, probes,
		listings;   /* the changed ones, by name or id */
	struct map reasons; /* NAMESPACE/SERVICE → why the last plan has left it short */
	char **commands;
};
void scenario_begin(struct scenario *ret, const struct recovery_input *input, char *const *lost);
void scenario_clear(struct scenario *scenario);
/* Returns the member (borrowed), or NULL. */
struct machine_view *scenario_machine(const struct scenario *scenario, const char *machine);
size_t scenario_answering(const struct scenario *scenario); /* counts such members */
/* Returns the image (borrowed) as that machine has it, or any if `machine` is NULL; or NULL. */
const struct image_seen *scenario_image(const struct scenario *scenario, const char *machine,
					const char *digest);
/* Returns the members with their copies. The caller frees the array. */
struct copy_holder *scenario_copies(const struct scenario *scenario);
/* Adds a command; the format omits `ployzctl`. */
void scenario_command(struct scenario *scenario, const char *format, ...) _printf_(2, 3);
/* Makes the member active, without a command. */
void scenario_activate(struct scenario *scenario, const struct member *member);
/* Adds the command that removes the machine, unless it is no member. */
void scenario_remove(struct scenario *scenario, const char *machine);
/* Plans a deploy of `view`, with its committed images. `request` has a manifest, fills, assumptions
 * and the terms of a failover. The caller owns the plan. */
struct plan *scenario_plan(const struct scenario *scenario, const struct namespace_view *view,
			   const struct plan_request *request);
/* Records why the plan leaves slots on lost machines. */
void scenario_explain(struct scenario *scenario, const struct plan *plan);
/* Applies a plan without refusals. `manifest` is NULL if it stays the same. */
void scenario_commit(struct scenario *scenario, struct namespace_view *view,
		     const struct plan *plan, const struct manifest *manifest);
/* Takes the space from the machine's disk and pool, as far as their sizes are known. */
void scenario_use_space(struct scenario *scenario, const char *machine,
			const struct restore_placement_space *space);
/* Whether the namespace has a volume or a slot on a lost machine. */
bool scenario_concerns(const struct scenario *scenario, const struct head *head);
/* Returns the number of the service's slots whose instances are ready. */
int64_t scenario_ready(const struct scenario *scenario, const struct head_service *service);
/* Returns the number of its slots that are on lost machines, and should run on others. */
int64_t scenario_missing(const struct scenario *scenario, const struct namespace_view *view,
			 const struct head_service *service);

/* --- volumes.c: the lost volumes of one namespace, and the copy that each one gets */

struct lost_volume {
	const struct head_volume *record;
	bool mounted;
	struct ranked_copy *choices;
	size_t n_choices;
	char **reasons; /* for each choice, and for an empty start: why it is not used, or NULL */
	size_t at;	/* the choice in use; `n_choices`: the volume starts empty */
	bool decided, returns;
	char *adaptation; /* a change of the manifest that its services need, or NULL */
};
/* The deploy of one namespace, while its copies are chosen. */
struct planned_failover {
	struct scenario *scenario;
	struct namespace_view *view;
	struct copy_holder *machines;
	struct failover_terms terms;
	struct lost_volume *volumes;
	size_t n_volumes;
	struct restore_placement
		placement; /* for the volumes that return so far; without them, it has no plan */
};
void volumes_rank(struct planned_failover *failover);
/* Gives each mounted volume its newest copy with which the deploy is accepted. */
void volumes_choose(struct planned_failover *failover);
/* Without a machine, each volume returns from its backup. */
void volumes_choose_saved(struct planned_failover *failover);
void volumes_report(const struct planned_failover *failover, struct risk_loss *loss);
/* Also calls failover_clear(). */
void volumes_clear(struct planned_failover *failover);

/* --- failover.c: the deploy of one namespace */

void failover_begin(struct planned_failover *ret, struct scenario *scenario,
		    struct namespace_view *view);
/* Plans the deploy with the volumes that have `returns`, and sets `placement` if it is accepted.
 * Returns 0, or with `failure` -EPERM if the planner refuses it, and -ENOSPC if the copies cannot
 * be made.
 */
int failover_try(struct planned_failover *failover, struct failure *failure);
/* Applies the deploy, and adds it to `loss`. Returns false if it would bring nothing back. */
bool failover_commit(struct planned_failover *failover, struct risk_loss *loss);
void failover_clear(struct planned_failover *failover);

/* --- loss.c */

/* Fills `ret`, which is all zero. */
void loss_plan(const struct recovery_input *input, char *const *lost, struct risk_loss *ret);

/* --- protection.c */

/* Adds the failovers and restores from this machine that would be refused. */
void protection_check_machine(const struct recovery_input *input, const char *machine,
			      struct problem_list *problems);
/* Adds the volumes for whose next backup no machine has room. */
void protection_check_room(const struct recovery_input *input, struct problem_list *problems);
/* Whether the sizes of the machine's copies could change a result. */
bool protection_needs_sizes(const struct recovery_input *input, const struct machine_view *machine);

#endif
