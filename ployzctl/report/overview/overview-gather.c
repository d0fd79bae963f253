/* Gathers the overview of the cluster or of one namespace, and prints nothing. */
#include "ployzctl/report/overview/overview.h"

/* A deploy that was refused leaves a record, but no entry in the log. */
static bool exists(const struct status *status, const char *ns)
{
	for (size_t i = 0; status->records && i < status->records->count; i++)
		if (streq(status->records->items[i]->ns, ns))
			return true;
	return snapshot_head(status->snapshot, ns) != NULL;
}

static bool has_volumes(const struct snapshot *snapshot, const char *ns)
{
	for (size_t i = 0; i < snapshot->n_heads; i++)
		if ((!ns || streq(snapshot->heads[i].head->ns, ns)) &&
		    head_volume_at(snapshot->heads[i].head, 0))
			return true;
	return false;
}

/* Unlike inventory_gather(), this does not wait again for a machine that has just been silent. */
static void ask_copies(const struct status *status, const char *ns, struct answers *answers)
{
	const struct workload *workload = &status->workload;
	const struct volume_list request = { .ns = (char *)ns };

	for (size_t i = 0; i < workload->n_responses; i++)
		if (!workload->responses[i].error ||
		    workload->responses[i].contact == CONTACT_FACTS)
			answers_ask(status->ctl, answers, SUBJECT_COPY_LIST,
				    workload->responses[i].machine, &request, status->wait_usec);
}

static int take_copies(const struct status *status, const char *ns, struct answers *answers,
		       struct inventory *inventory)
{
	const struct workload *workload = &status->workload;

	if (await_answers(status->ctl, answers) < 0)
		return -EINTR;
	for (size_t i = 0, asked = 0; i < workload->n_responses; i++) {
		struct inventory_machine *machine =
			array_add(inventory->machines, inventory->n_machines);

		machine->id = xstrdup(workload->responses[i].machine);
		if (asked < answers->count && streq(answers->items[asked].machine, machine->id)) {
			machine->listed = steal(answers->items[asked].value);
			asked++;
		}
	}
	inventory_join(inventory, ns, NULL);
	return 0;
}

/* Any key may run `describe`, so one without a scope only gets no figures. A gateway that has just
 * been silent is not asked again. */
static int read_traffic(const struct status *status, const char *ns, struct overview_traffic *ret)
{
	_cleanup_(strv_freep) char **gateways = NULL;
	struct traffic_request request = { .history_ms = FIGURES_PERIOD_MS };

	for (size_t i = 0; i < status->n_routes; i++)
		if (status->routes[i].list)
			strv_push(&gateways, xstrdup(status->routes[i].machine));
	if (!gateways)
		return 0;
	if (ns)
		strv_push(&ret->namespaces, xstrdup(ns));
	else if (traffic_scope(status->ctl, status->snapshot->mirror, &ret->namespaces, NULL) ==
		 -EINTR)
		return -EINTR;
	if (!ret->namespaces)
		return 0;
	request.namespaces = ret->namespaces;
	ret->partial = strv_count(gateways) < status->workload.n_responses;
	traffic_ask(status->ctl, &ret->answers, gateways, &request, status->wait_usec);
	return await_answers(status->ctl, &ret->answers);
}

static void clear_traffic(struct overview_traffic *traffic)
{
	answers_clear(&traffic->answers);
	strv_free(traffic->namespaces);
}

static void take_time(const struct stream_entry *entry, void *target)
{
	_cleanup_free_ char *id = NULL, *time = time_format(entry->time_usec);

	if (subject_match(SUBJECT_MEMBER, entry->subject, &id, NULL))
		pairs_add(target, id, time);
}

/* A machine's record has only the time at which it has joined. If the log cannot be read again,
 * the changes of machines are shown without a time. */
static int read_member_times(const struct status *status, struct pairs *written)
{
	_cleanup_free_ char *filter = subject_filter(SUBJECT_MEMBER);
	struct stream_scan scan = { .domain = snapshot_domain(status->ctl, status->snapshot),
				    .stream = STREAM_INTENT,
				    .filters = (const char *const[]){ filter, NULL },
				    .from = STREAM_FROM_LAST_PER_SUBJECT,
				    .timeout_usec = status->wait_usec,
				    .take = take_time,
				    .target = written };

	for (size_t i = 0; i < status->snapshot->n_members; i++)
		if (status->snapshot->members[i]->operator_)
			return await_scan(status->ctl, &scan, NULL) == -EINTR ? -EINTR : 0;
	return 0;
}

int overview_gather(struct ployzctl *ctl, const char *ns, struct overview **ret,
		    struct failure *failure)
{
	_cleanup_(status_clear) struct status status = { .ctl = ctl,
							 .extent = EXTENT_HISTORY,
							 .history_ns = ns };
	_cleanup_(inventory_clear) struct inventory inventory = { 0 };
	_cleanup_(problem_list_freep) struct problem_list *problems = NULL;
	_cleanup_(pairs_free) struct pairs written = { 0 };
	_cleanup_(clear_traffic) struct overview_traffic traffic = { 0 };
	_cleanup_(answers_clear) struct answers copies = { 0 };
	struct overview *overview = NULL;
	bool with_copies = false;
	int r = 0;

	status_check_local(ctl, &status.local);
	r = status_gather_settled(&status, failure);
	if (r < 0)
		return r;
	if (ns && !exists(&status, ns)) {
		namespace_missing(status.snapshot, ns, failure);
		return -ENOENT;
	}
	inventory.snapshot = status.snapshot;
	with_copies = has_volumes(status.snapshot, ns);
	if (with_copies)
		ask_copies(&status, ns, &copies);
	r = read_member_times(&status, &written) ?: read_traffic(&status, ns, &traffic);
	if (r == 0 && with_copies)
		r = take_copies(&status, ns, &copies, &inventory);
	if (r < 0)
		return r;
	problems = status_problems(&status);
	overview = codec_new(&overview_schema);
	overview->at = time_format(status.now_usec);
	overview->ns = xstrdup(ns);
	overview_add_problems(overview, &status, problems);
	overview_add_activity(overview, &status, &written);
	overview_add_state(overview, &status, &inventory, &traffic);
	*ret = overview;
	return 0;
}
