/* Failover (pure decision): plans the one deploy that brings back what a namespace had on lost
 * machines. */
#include "placerd/recovery/recovery.h"

#include "lib/model/namespace/assumption.h"
#include "lib/model/rules/move-check.h"
#include "lib/model/rules/restore-data.h"

/* A machine that still answers lists its finished instances, and the client knows the others. */
static void add_finished(struct planned_failover *failover, const struct head_service *service)
{
	const struct recovery_input *input = failover->scenario->input;

	for (size_t i = 0; i < service->n_slots; i++) {
		const struct slot *slot = &service->slots[i];
		bool finished = strv_contains(input->request->finished, slot->instance);

		if (!strv_contains(failover->terms.machines, slot->machine))
			continue;
		for (size_t j = 0; j < input->cluster.n_machines; j++) {
			const struct host host = { .view = &input->cluster.machines[j] };
			const struct instance *seen = streq(host.view->member->id, slot->machine)
							      ? host_instance(&host, slot->instance)
							      : NULL;

			finished |= seen && seen->finished;
		}
		if (finished)
			strv_push(&failover->terms.finished, xstrdup(slot->instance));
	}
}

void failover_begin(struct planned_failover *ret, struct scenario *scenario,
		    struct namespace_view *view)
{
	const struct head *head = view->head;

	*ret = (struct planned_failover){ .scenario = scenario,
					  .view = view,
					  .machines = scenario_copies(scenario),
					  .terms.machines = strv_copy(scenario->lost) };
	ret->terms.leave_paths = scenario->input->request->leave_paths;
	for (size_t i = 0; i < head->n_services; i++) {
		_cleanup_free_ char *key = xasprintf("%s/%s", head->ns, head->services[i].name);
		const char *reason = pairs_get(&scenario->input->request->skipped, key);

		if (reason)
			pairs_add(&ret->terms.skipped, head->services[i].name, reason);
		add_finished(ret, &head->services[i]);
	}
}

void failover_clear(struct planned_failover *failover)
{
	free(failover->machines);
	codec_clear(&failover_terms_schema, &failover->terms);
	restore_placement_clear(&failover->placement);
}

/* --- one attempt */

static bool is_saved(const struct planned_failover *failover, const struct head_service *service)
{
	const struct offsite_saved *saved = offsite_saved_of(
		failover->scenario->input->request->offsite, failover->view->head->ns);

	return saved && service->digest && strv_contains(saved->images, service->digest);
}

static int plan_deploy(const struct manifest *manifest, const struct fill *fills, size_t n_fills,
		       void *userdata, struct plan **ret, _unused_ struct failure *failure)
{
	struct planned_failover *failover = userdata;
	const struct head *head = failover->view->head;
	_cleanup_(assumptions_freep) struct assumptions *assumed = codec_new(&assumptions_schema);

	for (size_t i = 0; i < head->n_services; i++)
		if (is_saved(failover, &head->services[i]))
			pairs_add(&assumed->images, head->services[i].name, "");
	/* The planner is quicker if it knows that the manifest is the committed one. */
	if (!n_fills)
		manifest = failover->view->manifest;
	*ret = scenario_plan(failover->scenario, failover->view,
			     &(struct plan_request){ .manifest = (struct manifest *)manifest,
						     .fills = (struct fill *)fills,
						     .n_fills = n_fills,
						     .assumed = assumed,
						     .failover = &failover->terms });
	return 0;
}

/* Describes a copy as the source of a restore. An unknown size counts as 1 byte, so that the copy
 * still needs room. */
static struct restore_data data_of_copy(const struct ranked_copy *choice)
{
	const struct volume_copy *copy = choice->copy;
	struct restore_data source = { .kind = RESTORE_DATA_STANDBY,
				       .data = { .volume = copy->volume,
						 .bytes = MAX2(copy->bytes, (int64_t)1),
						 .preferred = choice->machine->member->id },
				       .standby = copy,
				       .diverged = choice->ancestry != ANCESTRY_ANCESTOR };

	if (copy->capture)
		source.data.snapshot = copy->capture->name;
	else
		source.epoch = MAX2(choice->shared, (int64_t)1);
	if (copy->state == COPY_REPLACED)
		source.data.snapshot = risk_copy_names[RISK_OLD_COPY];
	return source;
}

/* The result borrows the name of a download from `labels`. */
static struct restore_data data_of(const struct planned_failover *failover,
				   const struct lost_volume *volume, char ***labels)
{
	struct restore_data source = { .kind = RESTORE_DATA_EMPTY,
				       .data = { .volume = volume->record->name,
						 .snapshot = RESTORATION_EMPTY } };
	struct offsite_copy backup = { 0 };
	char *label = NULL;

	if (volume->at == volume->n_choices)
		return source;
	if (volume->choices[volume->at].copy)
		return data_of_copy(&volume->choices[volume->at]);
	offsite_copy_of(failover->scenario->input->request->offsite, failover->view->head->ns,
			volume->record->name, &backup);
	label = xasprintf(RESTORATION_LABEL "%s", backup.backup ?: "backup");
	strv_push(labels, label);
	source.kind = RESTORE_DATA_BACKUP;
	source.data.snapshot = label;
	source.data.bytes = backup.bytes;
	source.epoch = backup.epoch;
	return source;
}

/* Returns the plan's copies from sources that exist now. The caller frees the array. */
static struct move_survey *survey_copies(const struct scenario *scenario, const struct plan *plan,
					 size_t *ret_count)
{
	struct move_survey *surveys = NULL;
	size_t count = 0;

	for (size_t i = 0; i < plan->n_volumes; i++)
		if (plan->volumes[i].fill && !plan->volumes[i].fill->temporary)
			move_add(plan, &plan->volumes[i], NULL, NULL, &surveys, &count);
	for (size_t i = 0; i < count; i++) {
		surveys[i].source = scenario_machine(scenario, surveys[i].from)->copies;
		surveys[i].target = scenario_machine(scenario, surveys[i].to)->copies;
	}
	*ret_count = count;
	return surveys;
}

/* Checks the copies as leased does. Adds to `taken` the size of each snapshot that could be
 * promoted but will be copied. */
static int check_copies(const struct planned_failover *failover,
			struct restore_placement *placement, struct failure *failure)
{
	const struct scenario *scenario = failover->scenario;
	size_t count = 0;
	_cleanup_free_ struct move_survey *surveys =
		survey_copies(scenario, placement->plan, &count);
	int r = move_check(surveys, count, failure);

	for (size_t i = 0; r == 0 && i < count; i++) {
		const struct move_survey *survey = &surveys[i];

		r = move_check_data(survey, failover->view->head, placement->manifest, failure);
		if (move_may_promote(survey) && move_method(survey) == METHOD_RSYNC)
			placement
				->taken[scenario_machine(scenario, survey->to) - scenario->machines]
				.bytes += MAX2(move_source(survey)->bytes, (int64_t)0);
	}
	return r;
}

int failover_try(struct planned_failover *failover, struct failure *failure)
{
	_cleanup_free_ struct restore_data *chosen =
		xcalloc(failover->n_volumes + 1, sizeof(*chosen));
	_cleanup_(strv_freep) char **labels = NULL;
	_cleanup_(restore_placement_clear) struct restore_placement placement = { 0 };
	struct restore_placement_input input = { .head = failover->view->head,
						 .manifest = failover->view->manifest,
						 .chosen = chosen,
						 .machines = failover->machines,
						 .n_machines = failover->scenario->n_machines,
						 .plan = plan_deploy,
						 .userdata = failover };

	for (size_t i = 0; i < failover->n_volumes; i++)
		if (failover->volumes[i].returns)
			chosen[input.n_chosen++] =
				data_of(failover, &failover->volumes[i], &labels);
	if (restore_placement_choose(&input, &placement, failure) < 0) {
		if (!placement.plan)
			return -ENOSPC;
		scenario_explain(failover->scenario, placement.plan);
		failure_set(failure, FAILURE_REFUSED, NULL, "%s",
			    placement.plan->refusals[0].message);
		return -EPERM;
	}
	if (check_copies(failover, &placement, failure) < 0)
		return -ENOSPC;
	restore_placement_clear(&failover->placement);
	failover->placement = placement;
	placement = (struct restore_placement){ 0 };
	return 0;
}

/* --- the result */

static bool lacks_replicas(const struct planned_failover *failover)
{
	const struct head *head = failover->view->head;

	for (size_t i = 0; i < head->n_services; i++)
		if (scenario_missing(failover->scenario, failover->view, &head->services[i]))
			return true;
	return false;
}

static bool brings_back(const struct planned_failover *failover)
{
	const struct head *head = failover->view->head;

	for (size_t i = 0; i < head->n_services; i++)
		for (size_t j = 0; j < head->services[i].n_slots; j++) {
			const struct slot *slot = &head->services[i].slots[j];

			if (strv_contains(failover->scenario->lost, slot->machine) &&
			    plan_starts(failover->placement.plan, head->services[i].name) &&
			    !plan_keeps(failover->placement.plan, slot->instance))
				return true;
		}
	return failover->placement.n_fills;
}

/* Whether the slot needs its image from the backup. With `pull: never` a deploy copies no image, so
 * only an image on the slot's own machine counts. */
static bool needs_saved_image(const struct planned_failover *failover, const struct plan_slot *row)
{
	const struct head_service *service = head_service(failover->view->head, row->service);
	const bool copied =
		manifest_service(failover->view->manifest, row->service)->pull != PULL_NEVER;

	return (row->action == SLOT_START || row->action == SLOT_REPLACE) &&
	       is_saved(failover, service) &&
	       !scenario_image(failover->scenario, copied ? NULL : row->machine, service->digest);
}

/* `adapted` is NULL if the manifest stays the same. */
static void describe(const struct planned_failover *failover, const struct manifest *adapted,
		     struct risk_deploy *deploy)
{
	const struct restore_placement *placement = &failover->placement;

	deploy->ns = xstrdup(placement->plan->ns);
	deploy->revision = failover->view->head->revision;
	deploy->manifest = codec_copy(&manifest_schema, adapted);
	codec_copy_into(&failover_terms_schema, &deploy->terms, &failover->terms);
	for (size_t i = 0; i < placement->n_fills; i++)
		codec_copy_into(&fill_schema, array_add(deploy->fills, deploy->n_fills),
				&placement->fills[i].fill);
	for (size_t i = 0; i < placement->plan->n_slots; i++)
		if (needs_saved_image(failover, &placement->plan->slots[i]))
			strv_push_unique(&deploy->images,
					 xstrdup(placement->plan->slots[i].service));
}

static void add_notes(const struct restore_placement *placement, struct risk_loss *loss)
{
	const struct plan *plan = placement->plan;

	for (char **note = placement->notes; note && *note; note++)
		strv_push(&loss->notes, xasprintf("%s: %s", plan->ns, *note));
	for (size_t i = 0; i < plan->n_volumes; i++)
		if (plan_volume_is_fresh(plan, &plan->volumes[i]))
			strv_push_unique(&loss->notes,
					 xasprintf("%s: volume %s was removed, and starts empty",
						   plan->ns, plan->volumes[i].name));
	for (size_t i = 0; i < plan->n_warning_details; i++)
		if (warning_is(&plan->warning_details[i], WARNING_MIGRATION_REPEATED) ||
		    warning_is(&plan->warning_details[i], WARNING_MIGRATION_MISSING) ||
		    warning_is(&plan->warning_details[i], WARNING_SERVICE_RUNS_AGAIN))
			strv_push(&loss->notes, xasprintf("%s: %s", plan->ns, plan->warnings[i]));
}

bool failover_commit(struct planned_failover *failover, struct risk_loss *loss)
{
	struct scenario *scenario = failover->scenario;
	const struct restore_placement *placement = &failover->placement;
	const struct manifest *adapted = placement->notes ? placement->manifest : NULL;

	if (!placement->plan && (!failover->view->manifest || !lacks_replicas(failover) ||
				 failover_try(failover, NULL) < 0))
		return false;
	scenario_explain(scenario, placement->plan);
	if (!brings_back(failover))
		return false;
	add_notes(placement, loss);
	if (scenario->input->request->deploys)
		describe(failover, adapted, array_add(loss->deploys, loss->n_deploys));
	for (size_t i = 0; i < scenario->n_machines; i++)
		scenario_use_space(scenario, scenario->machines[i].member->id,
				   &placement->taken[i]);
	scenario_commit(scenario, failover->view, placement->plan, adapted);
	return true;
}
