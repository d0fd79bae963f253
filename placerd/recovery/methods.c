/* Methods (pure): gives a failover or a restore to the planner and to the checks of its command. */
#include "placerd/recovery/recovery.h"

#include "lib/model/assumption.h"
#include "lib/model/move-check.h"

struct salvage method_salvage(const struct scenario *scenario, const struct namespace_view *view,
			      const struct salvage_machine *machines, const char *volume)
{
	return (struct salvage){ .head = view->head,
				 .volume = volume,
				 .record = head_volume(view->head, volume, NULL),
				 .manifest = view->manifest,
				 .machines = machines,
				 .n_machines = scenario->n_machines,
				 .offsite = scenario->input->request->offsite };
}

int method_check_plan(const struct plan *plan, const struct manifest *manifest,
		      char *const *volumes, struct failure *failure)
{
	if (plan->n_refusals)
		return failure_set(failure, FAILURE_REFUSED, plan->refusals[0].hint, "%s",
				   plan->refusals[0].message);
	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *row = &plan->slots[i];

		for (char *const *volume = volumes; row->stays && volume && *volume; volume++)
			if (service_mounts(manifest_service(manifest, row->service), *volume))
				return failure_set(failure, FAILURE_REFUSED, row->stays_hint,
						   "cannot start service %s: %s", row->service,
						   row->stays);
	}
	return 0;
}

/* --- failovers */

/* Checks the plan's copies as leased does, and takes their space. */
static int make_copies(struct scenario *scenario, const struct namespace_view *view,
		       const struct plan *plan, struct failure *failure)
{
	_cleanup_free_ struct move_survey *surveys = NULL;
	size_t count = 0;
	int64_t bytes = 0;
	int r = 0;

	for (size_t i = 0; i < plan->n_volumes; i++)
		if (plan->volumes[i].fill)
			move_add(plan, &plan->volumes[i], NULL, NULL, &surveys, &count);
	for (size_t i = 0; i < count; i++) {
		surveys[i].source = scenario_machine(scenario, surveys[i].from)->copies;
		surveys[i].target = scenario_machine(scenario, surveys[i].to)->copies;
	}
	r = move_check(surveys, count, failure);
	for (size_t i = 0; r == 0 && i < count; i++) {
		r = move_check_data(&surveys[i], view->head, view->manifest, failure);
		if (move_method(&surveys[i]) == METHOD_RSYNC)
			bytes += MAX2(move_source(&surveys[i])->bytes, (int64_t)0);
	}
	if (r == 0 && count)
		scenario_use_space(scenario, surveys[0].to, bytes);
	return r;
}

int method_fail_over(struct scenario *scenario, struct namespace_view *view,
		     const struct salvage *salvage, const struct salvage_choice *choice,
		     struct failure *failure)
{
	struct plan_request request = { .n_fills = 0 };
	_cleanup_(plan_freep) struct plan *plan = NULL;
	int r = 0;

	request.fills = salvage_fills(salvage, choice, &request.n_fills);
	plan = scenario_plan(scenario, view, &request);
	salvage_fills_free(request.fills, request.n_fills);
	r = method_check_plan(plan, view->manifest, NULL, failure);
	if (r == 0)
		r = make_copies(scenario, view, plan, failure);
	if (r < 0)
		return r;
	for (char **command = choice->commands; *command; command++)
		strv_push(&scenario->commands, xstrdup(*command));
	scenario_commit(scenario, view, plan, NULL);
	return 0;
}

/* --- restores */

struct restoring {
	const struct scenario *scenario;
	const struct namespace_view *view;
};

static int plan_restore(const struct manifest *manifest, const struct fill *fills, size_t n_fills,
			void *userdata, struct plan **ret, _unused_ struct failure *failure)
{
	const struct restoring *restoring = userdata;
	const struct head *head = restoring->view->head;
	const struct offsite_saved *saved =
		offsite_saved_of(restoring->scenario->input->request->offsite, head->ns);
	_cleanup_(assumptions_freep) struct assumptions *assumed = codec_new(&assumptions_schema);

	for (size_t i = 0; saved && i < head->n_services; i++)
		if (head->services[i].digest &&
		    strv_contains(saved->images, head->services[i].digest))
			pairs_add(&assumed->images, head->services[i].name, "");
	*ret = scenario_plan(restoring->scenario, restoring->view,
			     &(struct plan_request){ .manifest = (struct manifest *)manifest,
						     .fills = (struct fill *)fills,
						     .n_fills = n_fills,
						     .assumed = assumed });
	return 0;
}

int method_plan_restore(const struct scenario *scenario, const struct namespace_view *view,
			const char *volume, bool dated, struct refit *ret, struct failure *failure)
{
	const struct head *head = view->head;
	const struct offsite_state *offsite = scenario->input->request->offsite;
	_cleanup_free_ struct salvage_machine *machines = scenario_copies(scenario);
	_cleanup_free_ struct refit_backup *backups = NULL;
	_cleanup_(manifest_freep) struct manifest *empty = codec_new(&manifest_schema);
	struct refit_input input = { .head = head,
				     .manifest = view->manifest ?: empty,
				     .volume = volume,
				     .machines = machines,
				     .n_machines = scenario->n_machines,
				     .plan = plan_restore,
				     .userdata = &(struct restoring){ scenario, view } };
	struct offsite_copy copy = { 0 };

	if (!view->manifest && head->n_services)
		return failure_set(failure, FAILURE_NOT_FOUND, NULL,
				   "the manifest of namespace %s is not in the store", head->ns);
	empty->ns = xstrdup(head->ns);
	for (size_t i = 0; i < head->n_volumes; i++)
		if ((dated || !head->volumes[i].unsaved) &&
		    offsite_copy_of(offsite, head->ns, head->volumes[i].name, &copy))
			*array_add(backups, input.n_backups) =
				(struct refit_backup){ .volume = head->volumes[i].name,
						       .bytes = copy.bytes };
	input.backups = backups;
	return refit_volumes(&input, ret, failure);
}

void method_restore(struct scenario *scenario, struct namespace_view *view,
		    const struct refit *refit)
{
	const char *ns = view->head->ns;
	struct offsite_copy copy = { 0 };

	for (size_t i = 0; i < refit->n_fills; i++)
		if (offsite_copy_of(scenario->input->request->offsite, ns,
				    refit->fills[i].fill.volume, &copy))
			scenario_use_space(scenario, refit->fills[i].fill.machine, copy.bytes);
	scenario_commit(scenario, view, refit->plan, refit->manifest);
}
