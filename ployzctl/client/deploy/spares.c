/* Finds and makes the missing second copies of images. A plan probes every machine, so one list of
 * each machine's images first rules out the namespaces that need none. */
#include "ployzctl/client/deploy/spares.h"

#include "lib/model/rules/spare.h"
#include "lib/store/timetable.h"
#include "ployzctl/client/deploy/deploy.h"
#include "ployzctl/core/screen.h"

#define PLANS_AT_ONCE 8
#define COPY_POLL_USEC 200000ull

struct survey {
	const struct workload *workload;
	char **machines;      /* those that answer, and take new instances */
	struct answers lists; /* their images */
	struct answers plans;
	char **namespaces; /* of each of the plans */
	bool is_protected;
};

static void survey_clear(struct survey *survey)
{
	strv_free(survey->machines);
	answers_clear(&survey->lists);
	answers_clear(&survey->plans);
	strv_free(survey->namespaces);
}

/* --- finding */

static char **machines_in_service(const struct workload *workload)
{
	char **machines = NULL;

	for (size_t i = 0; i < workload->n_responses; i++) {
		const struct response *response = &workload->responses[i];
		const struct member *member =
			snapshot_member(workload->snapshot, response->machine);

		if (response->contact >= CONTACT_FACTS && member->life_cycle == MACHINE_ACTIVE &&
		    !readiness_region_is_closed(workload->snapshot, member->region))
			strv_push(&machines, xstrdup(member->id));
	}
	return machines;
}

static bool runs_on_several(const struct survey *survey, const struct head_service *service)
{
	const char *first = NULL;

	for (size_t i = 0; i < service->n_slots; i++) {
		const char *machine = service->slots[i].machine;

		if (!strv_contains(survey->machines, machine))
			continue;
		if (first && !streq(first, machine))
			return true;
		first = machine;
	}
	return false;
}

static bool has_image(const struct stored_images *list, const char *id)
{
	for (size_t i = 0; list && id && i < list->n_images; i++)
		if (streq(list->images[i].id, id) || strv_contains(list->images[i].aliases, id))
			return true;
	return false;
}

static bool may_lack_copy(const struct survey *survey, const struct head_service *service,
			  const struct service *spec)
{
	const struct placement *placement = &spec->placement;
	size_t holders = 0;

	if (!spare_is_needed(spec, service->reference, survey->is_protected) ||
	    runs_on_several(survey, service))
		return false;
	/* Such a service needs its copies on eligible machines. */
	if (spec->pull == PULL_NEVER &&
	    (strv_count(placement->machines) > 1 || placement->regions || placement->zones ||
	     placement->labels.count))
		return true;
	for (size_t i = 0; i < survey->lists.count; i++)
		holders += has_image(survey->lists.items[i].value, service->digest);
	return holders < SPARE_HOLDERS;
}

static bool needs_plan(const struct survey *survey, const struct head *head)
{
	for (size_t i = 0; i < head->n_services; i++) {
		const struct service *spec =
			workload_spec(survey->workload, head, &head->services[i]);

		if (spec && may_lack_copy(survey, &head->services[i], spec))
			return true;
	}
	return false;
}

/* A key without the scope of the cluster can neither list nor copy images. */
static bool is_refused(const struct survey *survey)
{
	for (size_t i = 0; i < survey->lists.count; i++)
		if (survey->lists.items[i].failure.cause == CAUSE_UNAUTHORISED)
			return true;
	return false;
}

static void ask_plan(struct survey *survey, const char *ns)
{
	struct ployzctl *ctl = survey->workload->ctl;
	const struct release *release = map_get(&survey->workload->releases, ns);
	struct relocation relocation = { .slot = -1, .heal = true, .spread = true };
	const struct plan_request request = { .manifest = release->manifest,
					      .digests = release->digests,
					      .relocation = &relocation };

	strv_push(&survey->namespaces, xstrdup(ns));
	answers_ask(ctl, &survey->plans, SUBJECT_PLAN, ctl->machine, &request, PLAN_USEC);
}

static bool has_spares(const struct workload *workload)
{
	return workload->n_responses >= SPARE_HOLDERS && !workload->snapshot->mirror;
}

/* Returns true if that is not known, because placerd then decides. */
static bool may_be_protected(const struct workload *workload)
{
	_cleanup_(timetable_clear) struct timetable own = { .rows = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct timetable *timetable = workload->timetable ?: &own;

	if (!workload->timetable && schedules_read_commands(workload->ctl, &own, &failure) < 0)
		return true;
	for (struct map_item *i = nullptr; (i = map_next(&timetable->rows, i));)
		if (spare_is_protected_by(timetable_schedule(i->value)))
			return true;
	return false;
}

/* Returns 0 or -EINTR. */
static int survey_take(struct survey *survey)
{
	const struct workload *workload = survey->workload;

	if (!has_spares(workload))
		return 0;
	survey->is_protected = may_be_protected(workload);
	survey->machines = machines_in_service(workload);
	for (size_t i = 0; survey->machines && i < workload->snapshot->n_heads; i++) {
		const struct head *head = workload->snapshot->heads[i].head;

		if (!survey->lists.count && needs_plan(survey, head) &&
		    await_machines(workload->ctl, SUBJECT_IMAGE_LIST, survey->machines, NULL,
				   workload->wait_usec, &survey->lists) < 0)
			return -EINTR;
		if (!is_refused(survey) && needs_plan(survey, head))
			ask_plan(survey, head->ns);
		if (survey->plans.pending >= PLANS_AT_ONCE &&
		    await_answers(workload->ctl, &survey->plans) < 0)
			return -EINTR;
	}
	return await_answers(workload->ctl, &survey->plans);
}

static void note_failures(const struct survey *survey, struct problem_list *notes)
{
	for (size_t i = 0; i < survey->plans.count; i++)
		if (!survey->plans.items[i].value)
			problem_add(
				notes, PROBLEM_CHECK_FAILED,
				OBJECT_OF("images", survey->namespaces[i]),
				next_of_hint(survey->plans.items[i].failure.hint ?: NEXT_REPEAT),
				"cannot check the copies of the images of namespace %s: %s",
				survey->namespaces[i], survey->plans.items[i].failure.message);
}

int spares_note(const struct workload *workload, struct problem_list *notes)
{
	_cleanup_(survey_clear) struct survey survey = { .workload = workload };

	/* A plan would wait for the slow machine. */
	for (size_t i = 0; has_spares(workload) && i < workload->n_responses; i++)
		if (workload->responses[i].slow) {
			problem_add(notes, PROBLEM_CHECK_FAILED, OBJECT_OF("images"),
				    next_step_new(NEXT_REPEAT),
				    "cannot check the copies of the images: machine %s does not "
				    "answer in time",
				    workload->responses[i].machine);
			return 0;
		}
	if (survey_take(&survey) < 0)
		return -EINTR;
	note_failures(&survey, notes);
	for (size_t i = 0; i < survey.plans.count; i++) {
		const struct plan *plan = survey.plans.items[i].value;

		for (size_t j = 0; plan && j < plan->n_spares; j++)
			problem_add(notes, PROBLEM_IMAGE_SINGLE_COPY,
				    OBJECT_OF(plan->ns, plan->spares[j].service),
				    next_step_new("run `ployzctl heal` to copy it"),
				    "the image of service %s/%s on machine %s has no second copy "
				    "that the service could use",
				    plan->ns, plan->spares[j].service, plan->spares[j].machine)
				->mergeable = true;
	}
	return 0;
}

/* --- copying */

/* Returns like await_answer(). */
static int copy_to(struct ployzctl *ctl, const struct image_copy *request, const char *machine,
		   struct failure *failure)
{
	do {
		_cleanup_(agent_prepared_freep) struct agent_prepared *prepared = NULL;
		const int r = await_machine(ctl, SUBJECT_IMAGE_COPY, machine, request, REQUEST_USEC,
					    &prepared, failure);

		if (r < 0 || prepared->state == PREPARED_READY)
			return r;
		if (prepared->state == PREPARED_FAILED)
			return failure_set(failure, FAILURE_FAILED, NULL, "%s",
					   prepared->reason ?: "no reason given");
	} while (await_pause(ctl, COPY_POLL_USEC) == 0);
	return -EINTR;
}

/* Returns whether one of the targets has taken the image. */
static bool make_copy(struct ployzctl *ctl, char *ns, const struct plan_image *spare)
{
	const struct image_copy request = { .ns = ns,
					    .image = spare->digest,
					    .digest = spare->digest,
					    .name = spare->source ? spare->source->image : NULL,
					    .from = spare->machine,
					    .source = spare->source };

	for (char **target = spare->targets; target && *target && !ctl->ended; target++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

		screen_result(ctl, ctl->options.json ? stderr : stdout,
			      "%s: copy the image of service %s from machine %s to machine %s", ns,
			      spare->service, spare->machine, *target);
		fflush(stdout);
		if (ctl->options.dry_run || copy_to(ctl, &request, *target, &failure) == 0)
			return true;
		if (failure_is_set(&failure))
			session_refuse(FAILURE_NOT_READY,
				       target[1] ? "trying another machine"
						 : "run `ployzctl heal` when that is corrected",
				       "cannot copy the image of service %s/%s to machine %s: %s",
				       ns, spare->service, *target, failure.message);
	}
	return false;
}

/* The store drops requests while it reloads, as it does just after the removal of a machine. */
static int survey_take_patiently(struct survey *survey)
{
	const struct workload *workload = survey->workload;
	const int r = survey_take(survey);

	for (size_t i = 0; r == 0 && i < survey->plans.count; i++)
		if (survey->plans.items[i].failure.code == FAILURE_NO_QUORUM) {
			survey_clear(survey);
			*survey = (struct survey){ .workload = workload };
			return survey_take(survey);
		}
	return r;
}

int spares_make(const struct workload *workload, char ***copied)
{
	_cleanup_(survey_clear) struct survey survey = { .workload = workload };
	_cleanup_(problem_list_clear) struct problem_list failures = { NULL, 0 };
	int code = EXIT_DONE;

	if (survey_take_patiently(&survey) < 0)
		return await_report(workload->ctl, NULL);
	note_failures(&survey, &failures);
	for (size_t i = 0; i < failures.n_problems; i++)
		code = session_refuse(FAILURE_NOT_READY, failures.problems[i].next, "%s",
				      failures.problems[i].what);
	for (size_t i = 0; i < survey.plans.count; i++) {
		const struct plan *plan = survey.plans.items[i].value;

		for (size_t j = 0; plan && j < plan->n_spares; j++)
			if (make_copy(workload->ctl, plan->ns, &plan->spares[j]))
				strv_push_unique(copied, xasprintf("%s/%s", plan->ns,
								   plan->spares[j].service));
			else
				code = EXIT_NO;
	}
	return code;
}

void spares_replace(struct ployzctl *ctl)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_(workload_clear) struct workload workload = { .ctl = ctl,
							       .wait_usec = REQUEST_USEC };
	_cleanup_(strv_freep) char **machines = NULL, **copied = NULL;

	if (snapshot_read(ctl, &snapshot, &failure) < 0) {
		if (failure_is_set(&failure))
			session_refuse(FAILURE_NOT_READY, "run `ployzctl heal`",
				       "cannot check the copies of images: %s", failure.message);
		return;
	}
	workload.snapshot = snapshot;
	machines = snapshot_machines(snapshot);
	workload_assume(&workload, machines);
	if (workload_read_manifests(&workload) == 0)
		spares_make(&workload, &copied);
}
