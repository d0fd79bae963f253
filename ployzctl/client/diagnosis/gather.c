/* Gathers the log, the deploy records and every daemon's status, and prints nothing. */
#include "lib/model/cluster/firewall.h"
#include "lib/model/cluster/store.h"
#include "lib/model/gateway/tls.h"
#include "lib/model/namespace/record-index.h"
#include "lib/model/recovery/offsite.h"
#include "lib/model/recovery/risk.h"
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/client/diagnosis/traffic.h"

/* The timeout of the requests of `doctor`, which must report a hung daemon or store within 5 s. */
#define DOCTOR_USEC 3500000ull
#define DOCTOR_MIRROR_USEC 1000000ull /* timeout for the daemons if the store is down */
#define INDEX_USEC 1000000ull	      /* without the index, all records are read */

/* All of these are pending at the same time, so that their timeouts do not add up. */
struct requests {
	struct answers daemons, trials, routes;
	struct answers certificates, leases, usage, index; /* at most one each */
	struct bus_subscription *pings;
	uint64_t pings_end_usec; /* CLOCK_BOOTTIME; 0: no ping was sent */
};

static void requests_clear(struct requests *requests)
{
	answers_clear(&requests->daemons);
	answers_clear(&requests->trials);
	answers_clear(&requests->routes);
	answers_clear(&requests->certificates);
	answers_clear(&requests->leases);
	answers_clear(&requests->usage);
	answers_clear(&requests->index);
	bus_subscription_free(requests->pings);
}

/* --- asking */

/* Whether `doctor` leaves out the requests that need the store. While the store is unreachable,
 * those requests would only report the same outage again. */
static bool asks_only_daemons(const struct status *status)
{
	return status->doctor && status->snapshot->mirror;
}

static bool is_brief(const struct status *status)
{
	return status->doctor || status->extent != EXTENT_WHOLE;
}

static bool has_tls(const struct snapshot *snapshot)
{
	for (size_t i = 0; i < snapshot->n_heads; i++)
		if (head_has_tls(snapshot->heads[i].head))
			return true;
	return false;
}

static void ask_daemons(struct status *status, char *const *machines, struct answers *answers)
{
	static const char *const daemons[] = { DAEMON_NAMES, "certd", "timerd" };

	for (; *machines; machines++)
		for (size_t i = 0; i < ARRAY_SIZE(daemons); i++) {
			*array_add(status->observed, status->n_observed) =
				(struct observed){ .machine = xstrdup(*machines),
						   .daemon = xstrdup(daemons[i]) };
			answers_ask_status(status->ctl, answers, *machines, daemons[i],
					   status->wait_usec);
		}
}

static void on_pong(const struct bus_message *message, void *userdata)
{
	struct status *status = userdata;
	_cleanup_json_ json_t *json = json_bounded(message->data, message->size, 0, NULL);
	const char *name = json_string_value(json_object_get(json, "name"));
	const char *version = json_string_value(json_object_get(json, "version"));
	const char *machine =
		json_string_value(json_object_get(json_object_get(json, "metadata"), "machine"));

	for (size_t i = 0; i < status->n_observed; i++)
		if (streq(status->observed[i].daemon, name) &&
		    streq(status->observed[i].machine, machine) && !status->observed[i].version)
			status->observed[i].version = xstrdup(version);
}

/* NATS Services protocol: every service answers $SRV.PING with its version. */
static void ask_versions(struct status *status, struct requests *requests)
{
	struct bus *bus = status->ctl->bus;
	_cleanup_free_ char *inbox = bus_inbox(bus);

	requests->pings_end_usec = boot_now_usec() + GATHER_USEC;
	if (bus_subscribe(bus, inbox, on_pong, status, &requests->pings) >= 0)
		bus_publish(bus, "$SRV.PING", inbox, NULL, "", 0);
}

static void ask_all(struct status *status, struct requests *requests)
{
	struct ployzctl *ctl = status->ctl;
	const uint64_t usec = status->wait_usec;
	const struct routes_request routes = { .brief = is_brief(status) };
	_cleanup_(strv_freep) char **machines = snapshot_machines(status->snapshot);

	/* If the store belongs to another cluster, it has no member record of this machine. Query
	 * the machine anyway, so that its meshd can report the mismatch. */
	strv_push_unique(&machines, xstrdup(ctl->machine));
	ask_daemons(status, machines, &requests->daemons);
	status->workload = (struct workload){ .ctl = ctl,
					      .timetable = &status->timetable,
					      .snapshot = status->snapshot,
					      .wait_usec = usec,
					      .verifies_standbys = true };
	workload_begin(&status->workload);
	if (status->doctor && !status->skips_firewalls)
		answers_ask_each(ctl, &requests->trials, SUBJECT_AGENT_FIREWALL, machines,
				 &(struct firewall_request){ .purpose = FIREWALL_FOR_DOCTOR },
				 usec);
	if (asks_only_daemons(status)) {
		answers_ask_each(ctl, &requests->routes, SUBJECT_ROUTED_ROUTES, machines, &routes,
				 usec);
		return;
	}
	if (!is_brief(status))
		ask_versions(status, requests);
	if (has_tls(status->snapshot))
		answers_ask(ctl, &requests->certificates, SUBJECT_CERT_LIST, ctl->machine, NULL,
			    usec);
	answers_ask(ctl, &requests->leases, SUBJECT_LEASE_LIST, ctl->machine,
		    &(struct lease_list_request){ status->present }, usec);
	answers_ask(ctl, &requests->usage, SUBJECT_STORE_USAGE, ctl->machine,
		    &(struct store_usage_request){ .brief = is_brief(status),
						   .namespaces = status->present },
		    usec);
	answers_ask_each(ctl, &requests->routes, SUBJECT_ROUTED_ROUTES, machines, &routes, usec);
}

/* Asks for the index of the deploy records once the local leased has answered. */
static void ask_index(const struct status *status, struct requests *requests)
{
	const struct record_index_request request = { .history = status->extent == EXTENT_HISTORY,
						      .ns = (char *)status->history_ns,
						      .releases = status->extent == EXTENT_RELEASES,
						      .counts = status->extent == EXTENT_COUNTS };

	if (!is_brief(status) || status->snapshot->mirror || requests->index.count)
		return;
	for (size_t i = 0; i < requests->daemons.count; i++) {
		const struct machine_answer *answer = &requests->daemons.items[i];

		if (streq(answer->machine, status->ctl->local) && streq(answer->daemon, "leased") &&
		    answer->status)
			answers_ask(status->ctl, &requests->index, SUBJECT_RECORD_INDEX,
				    answer->machine, &request, INDEX_USEC);
	}
}

/* Whether each daemon that has sent its status has also answered the ping. */
static bool has_versions(const void *userdata)
{
	const struct status *status = userdata;

	for (size_t i = 0; i < status->n_observed; i++)
		if (status->observed[i].answer && !status->observed[i].version)
			return false;
	return true;
}

static int await_all(const struct status *status, const struct requests *requests)
{
	const struct answers *const all[] = { &requests->trials, &requests->routes,
					      &requests->certificates, &requests->leases,
					      &requests->usage };

	for (size_t i = 0; i < ARRAY_SIZE(all); i++)
		if (await_answers(status->ctl, all[i]) < 0)
			return -EINTR;
	return 0;
}

/* --- the answers */

static const char *error_text(const struct status *status, const char *machine, int error)
{
	if (error != -EHOSTUNREACH)
		return error == -ETIMEDOUT ? "does not answer" : strerror(-error);
	if (snapshot_is_cut_off(status->ctl, status->snapshot, machine))
		return "unknown (the store is unreachable)";
	return "not running";
}

static void take_status(const struct status *status, struct observed *observed,
			const struct machine_answer *answer)
{
	observed->took_ms = (int64_t)(answer->took_usec / 1000);
	observed->answer = json_incref(answer->status);
	if (answer->error < 0)
		observed->error = xstrdup(error_text(status, observed->machine, answer->error));
	else if (!observed->answer)
		observed->error = xstrdup("answer cannot be decoded");
	if (answer->error == -EHOSTUNREACH && streq(observed->machine, status->ctl->local))
		observed->logged =
			status_last_error(status->ctl, observed->daemon, status->asked_usec);
}

static bool agentd_answers(const struct status *status, const char *machine)
{
	for (size_t i = 0; i < status->n_observed; i++) {
		const struct observed *o = &status->observed[i];

		if (streq(o->machine, machine) && streq(o->daemon, "agentd"))
			return o->answer;
	}
	return false;
}

static void add_trial(struct status *status, const char *machine,
		      const struct firewall_report *report)
{
	for (size_t i = 0; i < report->found.n_problems; i++) {
		const struct problem *problem = &report->found.problems[i];

		problem_pass_on(&status->firewalls, problem, machine, "agentd",
				problem_next(problem), "machine %s: %s", machine, problem->what);
	}
}

static void take_trial(struct status *status, const struct machine_answer *answer)
{
	const struct firewall_report *report = answer->value;
	const char *machine = answer->machine;

	if (answer->failure.code == FAILURE_TIMEOUT && agentd_answers(status, machine)) {
		problem_add(
			&status->firewalls, PROBLEM_FIREWALL_UNTESTED, OBJECT_OF(machine, "agentd"),
			next_step_new("run `ployzctl doctor` again"),
			"cannot test the firewall of machine %s: the test has not ended in time",
			machine);
		return;
	}
	if (!report || report->untested) {
		pairs_add(&status->untested, machine,
			  report ? report->untested : "its agentd does not answer this request");
		return;
	}
	if (strv_count(report->unreached)) {
		_cleanup_free_ char *gap = firewall_report_gap(report);

		pairs_add(&status->untested, machine, gap);
	}
	for (char **silent = report->silent; silent && *silent; silent++)
		if (status_reaches(status, machine, *silent))
			strv_push_unique(&status->silent, xstrdup(*silent));
	add_trial(status, machine, report);
}

/* Returns the value of the only answer, which the caller owns, or NULL. A machine may have joined
 * without an operator, so a refused request is not a problem there. */
static void *take_value(struct status *status, const struct answers *answers, char **ret_error)
{
	const struct ployzctl *ctl = status->ctl;
	struct machine_answer *answer = answers->items;

	if (!answer)
		return NULL;
	*ret_error = xstrdup(answer->failure.message);
	status->leaderless |= answer->failure.code == FAILURE_NO_QUORUM;
	if (answer->failure.code == FAILURE_REFUSED &&
	    (!ctl->context.signing_key || streq(ctl->context.operator_, ctl->local)))
		status->lacks_key = true;
	return steal(answer->value);
}

static void take_all(struct status *status, const struct requests *requests)
{
	for (size_t i = 0; i < status->n_observed; i++)
		take_status(status, &status->observed[i], &requests->daemons.items[i]);
	for (size_t i = 0; i < requests->trials.count; i++)
		take_trial(status, &requests->trials.items[i]);
	for (size_t i = 0; i < requests->routes.count; i++) {
		struct machine_answer *answer = &requests->routes.items[i];
		struct observed_routes *routes = array_add(status->routes, status->n_routes);

		routes->machine = xstrdup(answer->machine);
		routes->list = steal(answer->value);
	}
	status->leases = take_value(status, &requests->leases, &status->leases_error);
	status->usage = take_value(status, &requests->usage, &status->usage_error);
	status->certificates =
		take_value(status, &requests->certificates, &status->certificates_error);
	if (status->lacks_key)
		free(steal(status->certificates_error));
	for (size_t i = 0; i < status->n_observed; i++)
		if (streq(status->observed[i].daemon, "agentd"))
			workload_add_standbys(&status->workload, status->observed[i].machine,
					      status->observed[i].answer);
	status->workload.narrow = status_narrow(status);
	status_take_witnesses(status);
}

/* --- the store */

/* The snapshot passes on its entries, so that their streams are read only once. */
static void take_entry(const struct stream_entry *entry, void *target)
{
	struct status *status = target;

	if (subject_match(SUBJECT_SCHEDULE, entry->subject, NULL, NULL))
		timetable_take(&status->timetable, entry);
	else
		keyring_take(&status->keyring, entry);
}

/* The caller owns the list. */
static char **secret_filters(const struct status *status)
{
	char **filters = NULL;

	if (!status->present)
		strv_push(&filters, subject_filter(SUBJECT_SECRET));
	for (char **ns = status->present; ns && *ns; ns++)
		strv_push(&filters, subject_make(SUBJECT_SECRET, *ns, "*"));
	return filters;
}

static void read_secrets(struct status *status)
{
	_cleanup_(strv_freep) char **filters = secret_filters(status);
	struct stream_scan scan = { .stream = STREAM_SECRETS,
				    .filters = (const char *const *)filters,
				    .from = STREAM_FROM_LAST_PER_SUBJECT,
				    .take = take_entry,
				    .target = status };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (await_scan(status->ctl, &scan, &failure) < 0)
		status->keyring_error = steal(failure.message);
}

static void read_records(struct status *status, const struct record_index *index)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct records records = { 0 };

	if (records_read_indexed(status->ctl, status->snapshot, index, &records, &failure) == 0) {
		status->records = xmemdup(&records, sizeof(records));
		return;
	}
	status->records_error = steal(failure.message);
	records_clear(&records);
}

static void read_schedules(struct status *status, bool tapped)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int r = 0;

	if (tapped)
		r = schedules_read_runs(status->ctl, status->snapshot, status->present != NULL,
					&status->timetable, &failure);
	else
		r = schedules_read(status->ctl, status->snapshot, &status->timetable, &failure);
	if (r == 0)
		return;
	status->timetable_error = steal(failure.message);
	timetable_clear(&status->timetable);
}

static void read_offsite(struct status *status)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (schedules_read_offsite(status->ctl, &status->offsite, &failure) < 0)
		status->offsite_error = steal(failure.message);
	status->workload.offsite = status->offsite;
}

/* Reads what does not depend on the daemons' answers, while these arrive. Returns false if the
 * store has not answered. */
static bool read_meanwhile(struct status *status)
{
	if (!status->snapshot->mirror)
		read_secrets(status);
	if (status->snapshot->mirror || status->keyring_error) {
		keyring_clear(&status->keyring);
		timetable_clear(&status->timetable);
		return false;
	}
	read_schedules(status, true);
	/* Reads the record of the backups even without the off-site settings, because an unfinished
	 * restore may not have stored the settings yet. */
	read_offsite(status);
	return true;
}

int status_gather(struct status *status, struct failure *failure)
{
	struct ployzctl *ctl = status->ctl;
	_cleanup_(requests_clear) struct requests requests = { 0 };
	bool store_answers = false;
	int r = 0;

	status->wait_usec = status->doctor ? DOCTOR_USEC : REQUEST_USEC;
	if (is_brief(status))
		status->present = status_present_namespaces(ctl);
	r = snapshot_read_tapped(ctl, status->wait_usec,
				 &(struct snapshot_tap){ .take = take_entry,
							 .target = status,
							 .namespaces = status->present },
				 &status->owned, failure);
	if (r < 0)
		return r;
	status->snapshot = status->owned;
	if (asks_only_daemons(status))
		status->wait_usec = DOCTOR_MIRROR_USEC;
	status->asked_usec = time_now_usec();
	ask_all(status, &requests);
	store_answers = read_meanwhile(status);
	status->workload.offsite_unknown = !store_answers || status->offsite_error;
	ask_index(status, &requests);
	if (workload_finish(&status->workload) < 0 || await_answers(ctl, &requests.daemons) < 0)
		return -EINTR;
	ask_index(status, &requests);
	if (await_answers(ctl, &requests.index) < 0)
		return -EINTR;
	/* The records are read after the statuses, so that a deploy that leased no longer executes
	 * already has its final record. */
	if (!asks_only_daemons(status))
		read_records(status, requests.index.count ? requests.index.items->value : NULL);
	if (status->records && !store_answers)
		read_schedules(status, false);
	if (await_all(status, &requests) < 0)
		return -EINTR;
	take_all(status, &requests);
	if (status->present && !status->snapshot->mirror)
		status_add_removed(status);
	if (requests.pings_end_usec)
		requests.pings_end_usec += bus_allowance_usec(ctl->bus);
	if (await_condition(ctl, has_versions, status, requests.pings_end_usec) < 0)
		return -EINTR;
	status_gather_traffic(status);
	status_gather_protection(status);
	status->now_usec = time_now_usec();
	return ctl->ended ? -EINTR : 0;
}

void status_clear(struct status *status)
{
	for (size_t i = 0; i < status->n_observed; i++) {
		free(status->observed[i].machine);
		free(status->observed[i].daemon);
		free(status->observed[i].version);
		free(status->observed[i].error);
		free(status->observed[i].logged);
		json_decref(status->observed[i].answer);
	}
	free(status->observed);
	for (size_t i = 0; i < status->n_routes; i++) {
		free(status->routes[i].machine);
		route_list_free(status->routes[i].list);
	}
	free(status->routes);
	answers_clear(&status->traffic);
	free(status->traffic_error);
	workload_clear(&status->workload);
	witnesses_clear(&status->witnesses);
	problem_list_clear(&status->local);
	free(status->records_error);
	free(status->leases_error);
	free(status->usage_error);
	lease_list_free(status->leases);
	store_usage_free(status->usage);
	if (status->records)
		records_clear(status->records);
	free(status->records);
	keyring_clear(&status->keyring);
	free(status->keyring_error);
	cert_list_free(status->certificates);
	free(status->certificates_error);
	timetable_clear(&status->timetable);
	free(status->timetable_error);
	offsite_state_free(status->offsite);
	free(status->offsite_error);
	risk_free(status->protection);
	free(status->protection_error);
	problem_list_clear(&status->firewalls);
	strv_free(status->silent);
	strv_free(status->present);
	pairs_free(&status->untested);
	snapshot_free(status->owned);
}

/* --- the traffic of the namespaces with errors or slow probes */

/* Sets the namespaces with errors, and the gateways whose counters can be read. */
static void find_errors(const struct status *status, char ***namespaces, char ***gateways)
{
	for (size_t i = 0; i < status->n_routes; i++) {
		const struct route_list *list = status->routes[i].list;

		if (!list || list->proxy_error)
			continue;
		strv_push(gateways, xstrdup(status->routes[i].machine));
		for (size_t j = 0; j < list->n_routes; j++)
			if (list->routes[j].recent_errors)
				strv_push_unique(namespaces, xstrdup(list->routes[j].ns));
	}
}

static void find_slow(const struct status *status, const struct head *head, char ***namespaces)
{
	for (size_t i = 0; i < head->n_routes; i++) {
		const struct head_service *service = head_service(head, head->routes[i].service);

		for (size_t j = 0; service && j < service->n_slots; j++) {
			const struct slot *slot = &service->slots[j];

			if (workload_is_slow(
				    workload_state(&status->workload, slot->machine, slot->instance)
					    .last))
				strv_push_unique(namespaces, xstrdup(head->ns));
		}
	}
}

void status_gather_traffic(struct status *status)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(strv_freep) char **namespaces = NULL, **gateways = NULL, **scope = NULL;
	_cleanup_(strv_freep) char **permitted = NULL;
	struct traffic_request request = { .history_ms = TRAFFIC_RECENT_MS,
					   .step_ms = TRAFFIC_SAMPLE_MS };

	find_errors(status, &namespaces, &gateways);
	for (size_t i = 0; gateways && i < status->snapshot->n_heads; i++)
		find_slow(status, status->snapshot->heads[i].head, &namespaces);
	if (!namespaces)
		return;
	if (traffic_scope(status->ctl, status->snapshot->mirror, &scope, &failure) < 0) {
		status->traffic_error = steal(failure.message);
		return;
	}
	for (char **ns = namespaces; *ns; ns++)
		if (operator_list_matches(scope, *ns))
			strv_push(&permitted, xstrdup(*ns));
	if (!permitted)
		return;
	request.namespaces = permitted;
	traffic_ask(status->ctl, &status->traffic, gateways, &request, status->wait_usec);
	if (await_answers(status->ctl, &status->traffic) < 0)
		return;
	for (size_t i = 0; !status->traffic_error && i < status->traffic.count; i++)
		status->traffic_error = xstrdup(status->traffic.items[i].failure.message);
}
