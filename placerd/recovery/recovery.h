/* Plans the recovery from the loss of machines before it is needed. Each command of a recovery is
 * given to the code that would decide on it, and its plan is applied to a copy of the cluster, on
 * which the next command is planned. Every file is pure. It may use planner/ and lib/. */
#ifndef PLOYZ_PLACERD_RECOVERY_H
#define PLOYZ_PLACERD_RECOVERY_H

#include "lib/model/refit.h"
#include "lib/model/risk.h"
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
/* Returns the members with their copies. The caller frees the array. */
struct salvage_machine *scenario_copies(const struct scenario *scenario);
/* Adds a command; the format omits `ployzctl`. */
void scenario_command(struct scenario *scenario, const char *format, ...) _printf_(2, 3);
/* Makes the member active, without a command. */
void scenario_activate(struct scenario *scenario, const struct member *member);
/* Adds the command that removes the machine, unless it is no member. */
void scenario_remove(struct scenario *scenario, const char *machine);
/* Plans a deploy of `view`, with its committed images. `request` may have a manifest, a relocation
 * and fills. The caller owns the plan. */
struct plan *scenario_plan(const struct scenario *scenario, const struct namespace_view *view,
			   const struct plan_request *request);
/* Records why the plan leaves slots on lost machines. */
void scenario_explain(struct scenario *scenario, const struct plan *plan);
/* Applies a plan without refusals. `manifest` is NULL if it stays the same. */
void scenario_commit(struct scenario *scenario, struct namespace_view *view,
		     const struct plan *plan, const struct manifest *manifest);
/* Returns the namespace's head (borrowed), which the caller may change. */
struct head *scenario_head(struct scenario *scenario, struct namespace_view *view);
void scenario_use_space(struct scenario *scenario, const char *machine, int64_t bytes);
/* Returns the number of the service's slots whose instances are ready. */
int64_t scenario_ready(const struct scenario *scenario, const struct head_service *service);
/* Returns the number of its slots that are on lost machines, and should run on others. */
int64_t scenario_missing(const struct scenario *scenario, const struct namespace_view *view,
			 const struct head_service *service);

/* --- methods.c: plans one command, and unless it is refused, adds and applies it. The int
 * functions return 0, or a negative errno with `failure`. */

/* Returns the input of the ranking, which borrows `machines` from scenario_copies(). */
struct salvage method_salvage(const struct scenario *scenario, const struct namespace_view *view,
			      const struct salvage_machine *machines, const char *volume);
int method_fail_over(struct scenario *scenario, struct namespace_view *view,
		     const struct salvage *salvage, const struct salvage_choice *choice,
		     struct failure *failure);
/* The two steps of `offsite restore NS/VOLUME`. Only a `dated` one, with --at, reads the
 * backup of a volume that has `backup: false`. The caller adds the command, and clears `ret` in
 * every case. */
int method_plan_restore(const struct scenario *scenario, const struct namespace_view *view,
			const char *volume, bool dated, struct refit *ret, struct failure *failure);
void method_restore(struct scenario *scenario, struct namespace_view *view,
		    const struct refit *refit);
/* Fails if the plan is refused, or leaves a service of these volumes without its instance. */
int method_check_plan(const struct plan *plan, const struct manifest *manifest,
		      char *const *volumes, struct failure *failure);

/* --- volumes.c */

/* Continues each lost volume on its newest copy that can be used, and adds its row to `loss`. */
void volumes_recover(struct scenario *scenario, struct risk_loss *loss);
/* Adds the rows for the loss of all machines. */
void volumes_list_saved(struct scenario *scenario, struct risk_loss *loss);

/* --- replicas.c */

/* Starts the slots that are still on lost machines on the other ones. */
void replicas_recover(struct scenario *scenario);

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
