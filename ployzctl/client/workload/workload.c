/* Takes the census: asks each agentd for its instances, and reads the committed manifests. */
#include "ployzctl/client/workload/workload.h"

#include "lib/model/recovery/offsite.h"

/* --- instances */

/* An engine that hangs also delays the list. Unless leftovers are wanted, the facts can replace it,
 * so most of the time is kept for the status. */
static uint64_t list_usec(const struct census *census)
{
	return census->leftovers ? census->wait_usec : census->wait_usec / 3;
}

/* An agentd that has not reached the store knows only which containers run. The stored facts have
 * the rest, but they are from before its start. */
static void take_unadopted(const struct census *census, const char *machine,
			   struct agent_listed *listed)
{
	listed->engine = true;
	for (size_t i = 0; i < listed->n_instances; i++) {
		struct instance *instance = &listed->instances[i];
		const struct instance *fact =
			snapshot_instance(census->snapshot, machine, instance->id);
		const bool runs = instance->state == INSTANCE_STARTING;

		if (!fact)
			continue;
		codec_clear(&instance_schema, instance);
		codec_copy_into(&instance_schema, instance, fact);
		if (!runs && (fact->finished || fact->state > INSTANCE_UNREADY))
			continue;
		free(steal(instance->started));
		free(instance->reason);
		instance->reason =
			xstrdup(runs ? "it runs, but is not probed until agentd reaches the store"
				     : "it does not run, and agentd waits for the store");
		if (!runs)
			instance->state = INSTANCE_UNREADY;
	}
}

/* Returns whether agentd's status may show more. */
static bool take_list(const struct census *census, struct response *response,
		      struct machine_answer *answer)
{
	const struct agent_listed *listed = answer->value;
	const struct failure *failure = &answer->failure;

	if (listed && listed->unadopted)
		take_unadopted(census, response->machine, answer->value);
	if (listed && listed->engine) {
		response->contact = CONTACT_LISTED;
		response->listed = steal(answer->value);
	} else if (listed) {
		response->contact = CONTACT_NO_ENGINE;
		response->error = xstrdup(listed->engine_error ? listed->engine_error
							       : "its engine does not answer");
	} else if (failure->code == FAILURE_UNREACHABLE &&
		   snapshot_is_cut_off(census->ctl, census->snapshot, response->machine)) {
		response->contact = CONTACT_CUT_OFF;
		response->error = xstrdup("the store is unreachable");
	} else {
		response->error = xstrdup(failure->message);
		response->slow = failure->code == FAILURE_TIMEOUT;
		return failure->code == FAILURE_REFUSED || response->slow;
	}
	return false;
}

static struct response *response_to(const struct census *census,
				    const struct machine_answer *answer)
{
	struct response *response = census->responses;

	while (!streq(response->machine, answer->machine))
		response++;
	return response;
}

/* The status shows whether agentd and its engine run. Unlike the list, it needs no operator. */
static int take_lists(struct census *census)
{
	const uint64_t status_usec = MAX2(census->wait_usec - list_usec(census), GATHER_USEC);
	_cleanup_(answers_clear) struct answers statuses = { 0 };

	if (await_answers(census->ctl, &census->lists) < 0)
		return -EINTR;
	for (size_t i = 0; i < census->lists.count; i++)
		if (take_list(census, &census->responses[i], &census->lists.items[i]))
			answers_ask_status(census->ctl, &statuses, census->responses[i].machine,
					   "agentd", status_usec);
	if (await_answers(census->ctl, &statuses) < 0)
		return -EINTR;
	for (size_t i = 0; i < statuses.count; i++) {
		const json_t *engine = json_object_get(statuses.items[i].status, "engine");

		/* Before the adoption, the facts may be from before a reboot. */
		if (json_is_true(json_object_get(engine, "reachable")) &&
		    json_is_false(json_object_get(statuses.items[i].status, "adopted")))
			continue;
		if (engine)
			response_to(census, &statuses.items[i])->contact =
				json_is_true(json_object_get(engine, "reachable"))
					? CONTACT_FACTS
					: CONTACT_NO_ENGINE;
	}
	return 0;
}

static bool has_services(const struct census *census)
{
	for (size_t i = 0; i < census->snapshot->n_heads; i++) {
		const struct head *head = census->snapshot->heads[i].head;

		if (head->n_services && shortfall_covers(census, head->ns))
			return true;
	}
	return false;
}

static void ask_machines(struct census *census)
{
	_cleanup_(strv_freep) char **machines = snapshot_machines(census->snapshot);
	bool needed = census->leftovers || has_services(census);

	for (size_t i = 0; machines && machines[i]; i++) {
		_cleanup_(strv_freep) char **images = shortfall_standby_images(census, machines[i]);
		const struct agent_list request = { .command = { .ns = (char *)census->ns },
						    .images = images };

		*array_add(census->responses, census->n_responses) =
			(struct response){ .machine = xstrdup(machines[i]) };
		if (needed)
			answers_ask(census->ctl, &census->lists, SUBJECT_AGENT_LIST, machines[i],
				    &request, list_usec(census));
	}
}

/* --- manifests */

static void take_release(struct census *census, const struct head *head,
			 const struct stream_entry *entry)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(release_freep) struct release *release = NULL;

	if (codec_parse(&release_schema, entry->data, entry->size, CODEC_LENIENT, (void **)&release,
			&failure) < 0)
		problem_add(
			&census->unread, PROBLEM_CHECK_FAILED, OBJECT_OF("manifest", head->ns),
			next_step_new("deploy the namespace again"),
			"cannot check the replicas of namespace %s: this version cannot decode %s",
			head->ns, failure.path ? failure.path : "its manifest");
	/* A store that has lost manifests reuses their sequences. */
	else if (release_is_of(release, head->ns, head->revision))
		map_put(&census->releases, head->ns, steal(release));
}

static bool needs_release(const struct census *census, const struct head *head)
{
	return head->release && head->n_services && shortfall_covers(census, head->ns);
}

static void ask_releases(struct census *census)
{
	const struct snapshot *snapshot = census->snapshot;

	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;
		const struct entry_query query = { .domain = snapshot_domain(census->ctl, snapshot),
						   .stream = STREAM_MANIFESTS,
						   .sequence = (uint64_t)head->release,
						   .timeout_usec = census->wait_usec };

		if (needs_release(census, head))
			answers_ask_entry(census->ctl, &census->manifests, &query);
	}
}

static int take_releases(struct census *census)
{
	const struct machine_answer *answer = census->manifests.items;

	if (await_answers(census->ctl, &census->manifests) < 0)
		return -EINTR;
	for (size_t i = 0; i < census->snapshot->n_heads; i++) {
		const struct head *head = census->snapshot->heads[i].head;

		if (!needs_release(census, head))
			continue;
		if (failure_is_set(&answer->failure))
			problem_add(&census->unread, PROBLEM_CHECK_FAILED, OBJECT_OF("manifests"),
				    next_step_new("run `ployzctl quorum show` to check the store"),
				    "cannot compare the replicas with the manifests: they cannot "
				    "be read");
		else if (answer->entry)
			take_release(census, head, answer->entry);
		answer++;
	}
	return 0;
}

/* --- copies of volumes; they are listed last, and only if a volume or a standby may be lost */

static bool has_standby(const struct census *census, const char *machine)
{
	for (size_t i = 0; i < census->snapshot->n_heads; i++) {
		const struct head *head = census->snapshot->heads[i].head;

		for (size_t j = 0; j < head->n_volumes; j++)
			if (strv_contains(head->volumes[j].standbys, machine))
				return true;
	}
	return false;
}

static int list_copies(struct census *census)
{
	const struct volume_list request = { .ns = (char *)census->ns };
	_cleanup_(answers_clear) struct answers answers = { 0 };
	const bool all = shortfall_needs_copies(census);

	for (size_t i = 0; i < census->n_responses; i++) {
		const struct response *response = &census->responses[i];

		if ((!response->error || response->contact == CONTACT_FACTS) &&
		    (all || (census->verifies_standbys && has_standby(census, response->machine))))
			answers_ask(census->ctl, &answers, SUBJECT_COPY_LIST, response->machine,
				    &request, census->wait_usec);
	}
	if (!answers.count)
		return 0;
	if (await_answers(census->ctl, &answers) < 0)
		return -EINTR;
	for (size_t i = 0; i < answers.count; i++)
		response_to(census, &answers.items[i])->copies = steal(answers.items[i].value);
	return 0;
}

/* Without the backups, the steps refer to `volume show`. */
static int read_offsite(struct census *census)
{
	int r = 0;

	if (!census->snapshot->mirror && shortfall_needs_copies(census))
		r = schedules_read_offsite(census->ctl, &census->owned_offsite, NULL);
	census->offsite = census->owned_offsite;
	census->offsite_unknown = census->snapshot->mirror || r < 0;
	return r == -EINTR ? r : 0;
}

/* --- the census */

void census_begin(struct census *census)
{
	ask_machines(census);
	ask_releases(census);
}

int census_finish(struct census *census)
{
	return take_lists(census) ?: take_releases(census) ?: list_copies(census);
}

int census_take(struct census *census)
{
	census_begin(census);
	return census_finish(census) ?: read_offsite(census);
}

void census_assume(struct census *census, char *const *up)
{
	_cleanup_(strv_freep) char **machines = snapshot_machines(census->snapshot);

	for (char **machine = machines; machine && *machine; machine++)
		*array_add(census->responses, census->n_responses) = (struct response){
			.machine = xstrdup(*machine),
			.contact = strv_contains(up, *machine) ? CONTACT_FACTS : CONTACT_SILENT,
		};
}

int census_read_manifests(struct census *census)
{
	ask_releases(census);
	return take_releases(census);
}

bool census_report(const struct census *census)
{
	_cleanup_(problem_list_clear) struct problem_list problems = { NULL, 0 };

	for (size_t i = 0; census->leftovers && i < census->n_responses; i++)
		if (census->responses[i].error)
			problem_add(&problems, PROBLEM_CHECK_FAILED,
				    OBJECT_OF("instances", census->responses[i].machine),
				    next_step_new("run `ployzctl doctor`"),
				    "cannot list the instances of machine %s: %s",
				    census->responses[i].machine, census->responses[i].error);
	shortfall_problems(census, &problems);
	for (size_t i = 0; i < problems.n_problems; i++)
		session_refuse(FAILURE_NOT_READY, problems.problems[i].next, "%s",
			       problems.problems[i].what);
	return problems.n_problems > 0;
}

/* agentd's status has only its records; its list of copies also asks the engine. */
static bool is_absent(const struct census *census, const char *machine,
		      const struct volume_copy *copy)
{
	for (size_t i = 0; i < census->n_responses; i++) {
		const struct response *response = &census->responses[i];
		const struct volume_copy *listed = NULL;

		if (response->copies && streq(response->machine, machine))
			listed = volume_listed_find(response->copies, copy->ns, copy->volume,
						    copy->generation);
		if (listed)
			return listed->absent;
	}
	return false;
}

void census_add_standbys(struct census *census, const char *machine, const json_t *status)
{
	const json_t *json;
	size_t i;

	if (json_object_get(status, "standbys"))
		strv_push(&census->reporters, xstrdup(machine));
	json_array_foreach (json_object_get(status, "standbys"), i, json) {
		_cleanup_free_ char *text = json_text(json);
		_cleanup_(volume_copy_freep) struct volume_copy *copy = NULL;

		if (codec_parse(&volume_copy_schema, text, strlen(text), CODEC_LENIENT,
				(void **)&copy, NULL) < 0)
			continue;
		copy->absent = copy->capture && is_absent(census, machine, copy);
		if (copy->capture ? copy->capture->taken != NULL
				  : copy->guarded || copy->received || copy->marks)
			*array_add(census->standbys, census->n_standbys) =
				(struct standby){ xstrdup(machine), steal(copy) };
	}
}

void census_clear(struct census *census)
{
	for (size_t i = 0; i < census->n_standbys; i++) {
		free(census->standbys[i].machine);
		volume_copy_free(census->standbys[i].copy);
	}
	free(census->standbys);
	offsite_state_free(census->owned_offsite);
	strv_free(census->reporters);
	for (size_t i = 0; i < census->n_responses; i++) {
		free(census->responses[i].machine);
		free(census->responses[i].error);
		agent_listed_free(census->responses[i].listed);
		volume_listed_free(census->responses[i].copies);
	}
	free(census->responses);
	for (struct map_item *i = NULL; (i = map_next(&census->releases, i));)
		release_free(i->value);
	map_clear(&census->releases, NULL);
	strv_free(steal(census->narrow));
	problem_list_clear(&census->unread);
	answers_clear(&census->lists);
	answers_clear(&census->manifests);
}
