/* Gathers the workload: asks each agentd for its instances, and reads the committed manifests. */
#include "ployzctl/client/workload/workload.h"

#include "lib/model/recovery/offsite.h"

/* --- instances */

/* Returns the timeout for the list of instances, which a hung engine delays. Keeps most of the time
 * for the status unless leftovers are wanted, because the facts can replace the list. */
static uint64_t list_usec(const struct workload *workload)
{
	return workload->leftovers ? workload->wait_usec : workload->wait_usec / 3;
}

/* Completes the list from the stored facts, because an agentd that has not reached the store knows
 * only which containers run. Marks a stopped instance as unready, because the facts are from before
 * agentd's start. */
static void take_unadopted(const struct workload *workload, const char *machine,
			   struct agent_listed *listed)
{
	listed->engine = true;
	for (size_t i = 0; i < listed->n_instances; i++) {
		struct instance *instance = &listed->instances[i];
		const struct instance *fact =
			snapshot_instance(workload->snapshot, machine, instance->id);
		const bool runs = instance->state == INSTANCE_STARTING;

		if (!fact)
			continue;
		codec_clear(&instance_schema, instance);
		codec_copy_into(&instance_schema, instance, fact);
		if (!runs && (fact->finished || fact->state > INSTANCE_UNREADY))
			continue;
		free(steal(instance->started));
		instance_set_reason(
			instance,
			(struct instance_reason){
				.text = runs ? "it runs, but is not probed until agentd reaches "
					       "the store"
					     : "it does not run, and agentd waits for the store" });
		if (!runs)
			instance->state = INSTANCE_UNREADY;
	}
}

/* Returns whether agentd's status may show more. */
static bool take_list(const struct workload *workload, struct response *response,
		      struct machine_answer *answer)
{
	const struct agent_listed *listed = answer->value;
	const struct failure *failure = &answer->failure;

	if (listed && listed->unadopted)
		take_unadopted(workload, response->machine, answer->value);
	if (listed && listed->engine) {
		response->contact = CONTACT_LISTED;
		response->listed = steal(answer->value);
	} else if (listed) {
		response->contact = CONTACT_NO_ENGINE;
		response->error = xstrdup(listed->engine_error ? listed->engine_error
							       : "its engine does not answer");
	} else if (failure->code == FAILURE_UNREACHABLE &&
		   snapshot_is_cut_off(workload->ctl, workload->snapshot, response->machine)) {
		response->contact = CONTACT_CUT_OFF;
		response->error = xstrdup("the store is unreachable");
	} else {
		response->error = xstrdup(failure->message);
		response->slow = failure->code == FAILURE_TIMEOUT;
		return failure->code == FAILURE_REFUSED || response->slow;
	}
	return false;
}

static struct response *response_to(const struct workload *workload,
				    const struct machine_answer *answer)
{
	struct response *response = workload->responses;

	while (!streq(response->machine, answer->machine))
		response++;
	return response;
}

/* Takes the lists, and asks for agentd's status where a list was refused or has timed out. The
 * status shows whether agentd and its engine run, and needs no operator. */
static int take_lists(struct workload *workload)
{
	const uint64_t status_usec = MAX2(workload->wait_usec - list_usec(workload), GATHER_USEC);
	_cleanup_(answers_clear) struct answers statuses = { 0 };

	if (await_answers(workload->ctl, &workload->lists) < 0)
		return -EINTR;
	for (size_t i = 0; i < workload->lists.count; i++)
		if (take_list(workload, &workload->responses[i], &workload->lists.items[i]))
			answers_ask_status(workload->ctl, &statuses, workload->responses[i].machine,
					   "agentd", status_usec);
	if (await_answers(workload->ctl, &statuses) < 0)
		return -EINTR;
	for (size_t i = 0; i < statuses.count; i++) {
		const json_t *engine = json_object_get(statuses.items[i].status, "engine");

		/* Does not use the facts until agentd has adopted its containers, because the facts
		 * may be from before a reboot. */
		if (json_is_true(json_object_get(engine, "reachable")) &&
		    json_is_false(json_object_get(statuses.items[i].status, "adopted")))
			continue;
		if (engine)
			response_to(workload, &statuses.items[i])->contact =
				json_is_true(json_object_get(engine, "reachable"))
					? CONTACT_FACTS
					: CONTACT_NO_ENGINE;
	}
	return 0;
}

static bool has_services(const struct workload *workload)
{
	for (size_t i = 0; i < workload->snapshot->n_heads; i++) {
		const struct head *head = workload->snapshot->heads[i].head;

		if (head->n_services && workload_covers(workload, head->ns))
			return true;
	}
	return false;
}

static void ask_machines(struct workload *workload)
{
	_cleanup_(strv_freep) char **machines = snapshot_machines(workload->snapshot);
	bool needed = workload->leftovers || has_services(workload);

	for (size_t i = 0; machines && machines[i]; i++) {
		_cleanup_(strv_freep) char **images =
			readiness_standby_images(workload, machines[i]);
		const struct agent_list request = { .command = { .ns = (char *)workload->ns },
						    .images = images };

		*array_add(workload->responses, workload->n_responses) =
			(struct response){ .machine = xstrdup(machines[i]) };
		if (needed)
			answers_ask(workload->ctl, &workload->lists, SUBJECT_AGENT_LIST,
				    machines[i], &request, list_usec(workload));
	}
}

/* --- manifests */

static void take_release(struct workload *workload, const struct head *head,
			 const struct stream_entry *entry)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(release_freep) struct release *release = NULL;

	if (codec_parse(&release_schema, entry->data, entry->size, CODEC_LENIENT, (void **)&release,
			&failure) < 0)
		problem_add(
			&workload->unread, PROBLEM_CHECK_FAILED, OBJECT_OF("manifest", head->ns),
			next_step_new("deploy the namespace again"),
			"cannot check the replicas of namespace %s: this version cannot decode %s",
			head->ns, failure.path ? failure.path : "its manifest");
	/* Checks that the release belongs to this head, because a store that has lost manifests
	 * reuses their sequences. */
	else if (release_is_of(release, head->ns, head->revision))
		map_put(&workload->releases, head->ns, steal(release));
}

static bool needs_release(const struct workload *workload, const struct head *head)
{
	return head->release && head->n_services && workload_covers(workload, head->ns);
}

static void ask_releases(struct workload *workload)
{
	const struct snapshot *snapshot = workload->snapshot;

	await_restriction(workload->ctl);
	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;
		const struct entry_query query = { .domain =
							   snapshot_domain(workload->ctl, snapshot),
						   .stream = STREAM_MANIFESTS,
						   .sequence = (uint64_t)head->release,
						   .timeout_usec = workload->wait_usec };

		if (needs_release(workload, head))
			answers_ask_entry(workload->ctl, &workload->manifests, &query);
	}
}

static int take_releases(struct workload *workload)
{
	const struct machine_answer *answer = workload->manifests.items;

	if (await_answers(workload->ctl, &workload->manifests) < 0)
		return -EINTR;
	for (size_t i = 0; i < workload->snapshot->n_heads; i++) {
		const struct head *head = workload->snapshot->heads[i].head;

		if (!needs_release(workload, head))
			continue;
		if (failure_is_set(&answer->failure))
			problem_add(&workload->unread, PROBLEM_CHECK_FAILED, OBJECT_OF("manifests"),
				    next_step_new("run `ployzctl quorum show` to check the store"),
				    "cannot compare the replicas with the manifests: they cannot "
				    "be read");
		else if (answer->entry)
			take_release(workload, head, answer->entry);
		answer++;
	}
	return 0;
}

/* --- copies of volumes; they are listed last, and only if a volume or a standby may be lost */

static bool has_standby(const struct workload *workload, const char *machine)
{
	for (size_t i = 0; i < workload->snapshot->n_heads; i++) {
		const struct head *head = workload->snapshot->heads[i].head;

		for (size_t j = 0; j < head->n_volumes; j++)
			if (strv_contains(head->volumes[j].standbys, machine))
				return true;
	}
	return false;
}

/* Such a service may have left data in its image's VOLUME. */
static bool has_stopped_service(const struct workload *workload)
{
	for (size_t i = 0; i < workload->snapshot->n_heads; i++) {
		const struct head *head = workload->snapshot->heads[i].head;

		for (size_t j = 0; workload_covers(workload, head->ns) && j < head->n_services; j++)
			if (!head->services[j].n_slots)
				return true;
	}
	return false;
}

static int list_copies(struct workload *workload)
{
	const struct volume_list request = { .ns = (char *)workload->ns };
	_cleanup_(answers_clear) struct answers answers = { 0 };
	const bool all = lost_volumes_need_copies(workload) ||
			 (workload->verifies_standbys && has_stopped_service(workload));

	for (size_t i = 0; i < workload->n_responses; i++) {
		const struct response *response = &workload->responses[i];

		if ((!response->error || response->contact == CONTACT_FACTS) &&
		    (all ||
		     (workload->verifies_standbys && has_standby(workload, response->machine))))
			answers_ask(workload->ctl, &answers, SUBJECT_COPY_LIST, response->machine,
				    &request, workload->wait_usec);
	}
	if (!answers.count)
		return 0;
	if (await_answers(workload->ctl, &answers) < 0)
		return -EINTR;
	for (size_t i = 0; i < answers.count; i++)
		response_to(workload, &answers.items[i])->copies = steal(answers.items[i].value);
	return 0;
}

/* Reads the record of the backups if a volume may be lost. Tolerates a failure, after which the
 * next steps refer to `volume show`. */
static int read_offsite(struct workload *workload)
{
	int r = 0;

	if (!workload->snapshot->mirror && lost_volumes_need_copies(workload))
		r = schedules_read_offsite(workload->ctl, &workload->owned_offsite, NULL);
	workload->offsite = workload->owned_offsite;
	workload->offsite_unknown = workload->snapshot->mirror || r < 0;
	return r == -EINTR ? r : 0;
}

/* --- the workload */

void workload_begin(struct workload *workload)
{
	ask_machines(workload);
	ask_releases(workload);
}

int workload_finish(struct workload *workload)
{
	return take_lists(workload) ?: take_releases(workload) ?: list_copies(workload);
}

int workload_gather(struct workload *workload)
{
	workload_begin(workload);
	return workload_finish(workload) ?: read_offsite(workload);
}

void workload_assume(struct workload *workload, char *const *up)
{
	_cleanup_(strv_freep) char **machines = snapshot_machines(workload->snapshot);

	for (char **machine = machines; machine && *machine; machine++)
		*array_add(workload->responses, workload->n_responses) = (struct response){
			.machine = xstrdup(*machine),
			.contact = strv_contains(up, *machine) ? CONTACT_FACTS : CONTACT_SILENT,
		};
}

int workload_read_manifests(struct workload *workload)
{
	ask_releases(workload);
	return take_releases(workload);
}

bool workload_report(const struct workload *workload)
{
	_cleanup_(problem_list_clear) struct problem_list problems = { NULL, 0 };

	for (size_t i = 0; workload->leftovers && i < workload->n_responses; i++)
		if (workload->responses[i].error)
			problem_add(&problems, PROBLEM_CHECK_FAILED,
				    OBJECT_OF("instances", workload->responses[i].machine),
				    next_step_new("run `ployzctl doctor`"),
				    "cannot list the instances of machine %s: %s",
				    workload->responses[i].machine, workload->responses[i].error);
	readiness_problems(workload, &problems);
	for (size_t i = 0; i < problems.n_problems; i++)
		session_refuse(FAILURE_NOT_READY, problems.problems[i].next, "%s",
			       problems.problems[i].what);
	return problems.n_problems > 0;
}

/* Whether the engine lacks the copy. Uses agentd's list of copies, which asks the engine, because
 * agentd's status has only the records. */
static bool is_absent(const struct workload *workload, const char *machine,
		      const struct volume_copy *copy)
{
	for (size_t i = 0; i < workload->n_responses; i++) {
		const struct response *response = &workload->responses[i];
		const struct volume_copy *listed = NULL;

		if (response->copies && streq(response->machine, machine))
			listed = volume_listed_find(response->copies, copy->ns, copy->volume,
						    copy->generation);
		if (listed)
			return listed->absent;
	}
	return false;
}

void workload_add_standbys(struct workload *workload, const char *machine, const json_t *status)
{
	const json_t *json;
	size_t i;

	if (json_object_get(status, "standbys"))
		strv_push(&workload->reporters, xstrdup(machine));
	json_array_foreach (json_object_get(status, "standbys"), i, json) {
		_cleanup_free_ char *text = json_text(json);
		_cleanup_(volume_copy_freep) struct volume_copy *copy = NULL;

		if (codec_parse(&volume_copy_schema, text, strlen(text), CODEC_LENIENT,
				(void **)&copy, NULL) < 0)
			continue;
		copy->absent = copy->capture && is_absent(workload, machine, copy);
		if (copy->capture ? copy->capture->taken != NULL
				  : copy->guarded || copy->received || copy->marks)
			*array_add(workload->standbys, workload->n_standbys) =
				(struct standby){ xstrdup(machine), steal(copy) };
	}
}

void workload_clear(struct workload *workload)
{
	for (size_t i = 0; i < workload->n_standbys; i++) {
		free(workload->standbys[i].machine);
		volume_copy_free(workload->standbys[i].copy);
	}
	free(workload->standbys);
	offsite_state_free(workload->owned_offsite);
	strv_free(workload->reporters);
	for (size_t i = 0; i < workload->n_responses; i++) {
		free(workload->responses[i].machine);
		free(workload->responses[i].error);
		agent_listed_free(workload->responses[i].listed);
		volume_listed_free(workload->responses[i].copies);
	}
	free(workload->responses);
	for (struct map_item *i = NULL; (i = map_next(&workload->releases, i));)
		release_free(i->value);
	map_clear(&workload->releases, NULL);
	strv_free(steal(workload->narrow));
	problem_list_clear(&workload->unread);
	answers_clear(&workload->lists);
	answers_clear(&workload->manifests);
}
