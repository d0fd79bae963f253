/* Takes the census: asks each agentd for its instances, and reads the committed manifests. */
#include "ployzctl/census.h"

/* An outstanding request. `index` refers to the responses or to the heads. */
struct query {
	struct census *census;
	size_t index;
};

static struct query *query_new(struct census *census, size_t index)
{
	struct query *query = xcalloc(1, sizeof(*query));

	*query = (struct query){ census, index };
	census->pending++;
	return query;
}

static void ask_copies(struct census *census);

static void finish(struct census *census)
{
	assert(census->pending > 0);
	if (census->pending == 1 && !census->copies_asked)
		ask_copies(census);
	if (!--census->pending)
		census->done(census->userdata);
}

/* --- copies of volumes; they are listed last, and only if a volume may be lost */

static void on_copies(const struct failure *failure, void *answer, void *userdata)
{
	_cleanup_free_ struct query *query = userdata;

	if (!failure)
		query->census->responses[query->index].copies =
			codec_copy(&volume_listed_schema, answer);
	finish(query->census);
}

static void ask_copies(struct census *census)
{
	const struct volume_list request = { .ns = (char *)census->ns };

	census->copies_asked = true;
	if (!shortfall_needs_copies(census))
		return;
	for (size_t i = 0; i < census->n_responses; i++)
		if (!census->responses[i].error || census->responses[i].contact == CONTACT_FACTS)
			bus_ask(census->ctl->bus, SUBJECT_COPY_LIST, census->responses[i].machine,
				&request, census->wait_usec, on_copies, query_new(census, i), NULL);
}

/* --- instances */

static void on_status(int error, const struct bus_message *reply, void *userdata)
{
	_cleanup_free_ struct query *query = userdata;
	_cleanup_json_ json_t *json =
		error < 0 ? NULL : json_bounded(reply->data, reply->size, JSON_ALLOW_NUL, NULL);
	const json_t *engine = json_object_get(json_object_get(json, "ok"), "engine");

	if (engine)
		query->census->responses[query->index].contact =
			json_is_true(json_object_get(engine, "reachable")) ? CONTACT_FACTS
									   : CONTACT_NO_ENGINE;
	finish(query->census);
}

/* An engine that hangs also delays the list. Unless leftovers are wanted, the facts can replace it,
 * so most of the time is kept for the status. */
static uint64_t list_usec(const struct census *census)
{
	return census->leftovers ? census->wait_usec : census->wait_usec / 3;
}

/* The status shows whether agentd and its engine run. Unlike the list, it needs no operator. */
static void ask_status(struct census *census, size_t index)
{
	_cleanup_free_ char *subject = subject_status(census->responses[index].machine, "agentd");

	bus_request(census->ctl->bus, subject, NULL, "{}", 2,
		    MAX2(census->wait_usec - list_usec(census), GATHER_USEC), on_status,
		    query_new(census, index), NULL);
}

static void on_listed(const struct failure *failure, void *answer, void *userdata)
{
	_cleanup_free_ struct query *query = userdata;
	struct census *census = query->census;
	struct response *response = &census->responses[query->index];
	const struct agent_listed *listed = answer;

	if (!failure && listed->engine) {
		response->contact = CONTACT_LISTED;
		response->listed = codec_copy(&agent_listed_schema, listed);
	} else if (!failure) {
		response->contact = CONTACT_NO_ENGINE;
		response->error = xstrdup(listed->engine_error ? listed->engine_error
							       : "its engine does not answer");
	} else if (failure->code == FAILURE_UNREACHABLE &&
		   snapshot_is_cut_off(census->ctl, census->snapshot, response->machine)) {
		response->contact = CONTACT_CUT_OFF;
		response->error = xstrdup("the store is unreachable");
	} else {
		response->error = xstrdup(failure->message);
		if (failure->code == FAILURE_REFUSED || failure->code == FAILURE_TIMEOUT)
			ask_status(census, query->index);
	}
	finish(census);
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
			bus_ask(census->ctl->bus, SUBJECT_AGENT_LIST, machines[i], &request,
				list_usec(census), on_listed, query_new(census, i), NULL);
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
			next_step_new(
				"%s",
				codec_is_unknown_key(&failure)
					? "repeat the command with a newer version of ployzctl"
					: "deploy the namespace again"),
			"cannot check the replicas of namespace %s: this version cannot decode %s",
			head->ns, failure.path ? failure.path : "its manifest");
	/* A store that has lost manifests reuses their sequences. */
	else if (release_is_of(release, head->ns, head->revision))
		map_put(&census->releases, head->ns, steal(release));
}

static void on_release(const struct failure *failure, const struct stream_entry *entry,
		       void *userdata)
{
	_cleanup_free_ struct query *query = userdata;
	struct census *census = query->census;

	if (failure)
		problem_add(&census->unread, PROBLEM_CHECK_FAILED, OBJECT_OF("manifests"),
			    next_step_new("run `ployzctl quorum show` to check the store"),
			    "cannot compare the replicas with the manifests: they cannot be read");
	else if (entry)
		take_release(census, census->snapshot->heads[query->index].head, entry);
	finish(census);
}

static void read_releases(struct census *census)
{
	const struct snapshot *snapshot = census->snapshot;
	const char *domain = snapshot->mirror ? census->ctl->local : STORE_DOMAIN;

	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;

		if (head->release && head->n_services && shortfall_covers(census, head->ns))
			stream_at(census->ctl->bus, domain, STREAM_MANIFESTS,
				  (uint64_t)head->release, census->wait_usec, on_release,
				  query_new(census, i), NULL);
	}
}

void census_take(struct census *census, loop_fn done, void *userdata)
{
	census->done = done;
	census->userdata = userdata;
	census->pending = 1;
	ask_machines(census);
	read_releases(census);
	finish(census);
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

void census_add_standbys(struct census *census, const char *machine, const json_t *status)
{
	const json_t *json;
	size_t i;

	json_array_foreach (json_object_get(status, "standbys"), i, json) {
		_cleanup_free_ char *text = json_text(json);
		_cleanup_(volume_copy_freep) struct volume_copy *copy = NULL;

		if (codec_parse(&volume_copy_schema, text, strlen(text), CODEC_LENIENT,
				(void **)&copy, NULL) >= 0 &&
		    (copy->capture ? copy->capture->taken != NULL
				   : copy->guarded || copy->received))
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
}
