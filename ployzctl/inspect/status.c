/* `ployzctl status` and `doctor`: gather the log, the deploy records and every daemon's status. */
#include "ployzctl/inspect/inspect.h"
#include "ployzctl/older.h"

/* `doctor` must report a hung daemon or store within 5 s. */
#define DOCTOR_USEC 3500000ull
#define DOCTOR_MIRROR_USEC 1000000ull /* timeout for the daemons if the store is down */

static const char *const daemons[] = { DAEMON_NAMES, "certd" };

static const struct config_row rows[] = {
	{ "verbose", CONFIG_BOOL, offsetof(struct status, verbose), NULL, NULL,
	  "show every machine, service, stream and daemon, and the last deploys (-v)", 0, 0 },
	CONFIG_END,
};
static const struct short_option shorts[] = { { 'v', "verbose" }, { 0, NULL } };

/* An agentd that answers nothing at all is listed as a problem. */
static void print_untested(const struct status *status)
{
	for (size_t i = 0; i < status->n_observed; i++) {
		const struct observed *o = &status->observed[i];
		const char *why = pairs_get(&status->untested, o->machine);

		if (why && o->answer && streq(o->daemon, "agentd"))
			terminal_line(stderr, "cannot test the firewall of machine %s: %s",
				      o->machine, why);
	}
}

static void print(struct status *status)
{
	_cleanup_(problem_list_freep) struct problem_list *problems = NULL;
	bool json = status->ctl->options.json && !status->doctor;
	int code;

	status->now_usec = time_now_usec();
	for (size_t i = 0; i < status->n_observed; i++)
		if (streq(status->observed[i].daemon, "agentd"))
			census_add_standbys(&status->census, status->observed[i].machine,
					    status->observed[i].answer);
	status->census.narrow = status_narrow(status);
	problems = status_problems(status);
	code = problems->n_problems ? EXIT_NO : EXIT_DONE;
	if (status->doctor)
		status_print_problems(status, problems);
	else if (json)
		status_print_json(status, problems, code);
	else if (status->verbose)
		status_print(status, problems);
	else
		status_print_brief(status, problems);
	if (status->lacks_key)
		terminal_line(stderr,
			      "cannot check leases, store usage, routing tables or firewalls: an "
			      "operator key is required");
	else
		print_untested(status);
	if (!json)
		session_end(status->ctl, code);
}

/* --- deploy records; they are read after the daemons have answered, so that a deploy that leased
 * no longer executes already has its final record */

static void on_records(const struct failure *failure, const struct records *records, void *userdata)
{
	struct status *status = userdata;

	if (failure)
		status->records_error = xstrdup(failure->message);
	else
		status->records = records;
	print(status);
}

/* If the store is unreachable, the other requests would only report the same outage again. */
static bool asks_only_daemons(const struct status *status)
{
	return status->doctor && status->snapshot->mirror;
}

static void done(struct status *status)
{
	assert(status->pending > 0);
	if (--status->pending)
		return;
	if (asks_only_daemons(status))
		print(status);
	else
		status->read = records_read(status->ctl, NULL, NULL, on_records, status);
}

/* --- observation: leases, usage, daemons, routes */

/* A machine may have joined without an operator, so a refused request is not a problem there. */
static void note_failure(struct status *status, const struct failure *failure, char **error)
{
	*error = xstrdup(failure->message);
	status->leaderless |= failure->code == FAILURE_NO_QUORUM;
	if (failure->code == FAILURE_REFUSED &&
	    (!status->ctl->context.signing_key ||
	     streq(status->ctl->context.operator_, status->ctl->local)))
		status->lacks_key = true;
}

static void on_keyring(const struct failure *failure, void *userdata)
{
	struct status *status = userdata;

	if (failure) {
		status->keyring_error = xstrdup(failure->message);
		keyring_clear(&status->keyring);
	}
	done(status);
}

static void on_leases(const struct failure *failure, void *answer, void *userdata)
{
	struct status *status = userdata;

	if (failure)
		note_failure(status, failure, &status->leases_error);
	else
		status->leases = codec_copy(&lease_list_schema, answer);
	done(status);
}

static void on_usage(const struct failure *failure, void *answer, void *userdata)
{
	struct status *status = userdata;

	if (failure)
		note_failure(status, failure, &status->usage_error);
	else
		status->usage = codec_copy(&store_usage_schema, answer);
	done(status);
}

static void on_routes(const char *machine, const struct failure *failure, void *answer,
		      void *userdata)
{
	struct status *status = userdata;
	struct observed_routes *routes;

	if (!machine) {
		status->scatter = NULL;
		done(status);
		return;
	}
	routes = array_add(status->routes, status->n_routes);
	routes->machine = xstrdup(machine);
	routes->list = failure ? NULL : codec_copy(&route_list_schema, answer);
}

/* An agentd that lists no features is too old for the request. */
static bool has_trials(const struct status *status, const char *machine)
{
	for (size_t i = 0; i < status->n_observed; i++) {
		const struct observed *o = &status->observed[i];

		if (streq(o->machine, machine) && streq(o->daemon, "agentd"))
			return json_object_get(o->answer, "features");
	}
	return false;
}

static void add_trial(struct status *status, const char *machine,
		      const struct firewall_report *report)
{
	_cleanup_(problem_list_clear) struct problem_list found = { NULL, 0 };

	problem_list_extend(&found, &report->found);
	for (char **text = report->problems; !report->found.n_problems && text && *text; text++)
		older_text_problem(&found, *text);
	for (size_t i = 0; i < found.n_problems; i++)
		problem_pass_on(&status->firewalls, &found.problems[i], machine, "agentd",
				problem_next(&found.problems[i]), "machine %s: %s", machine,
				found.problems[i].what);
}

static void on_trial(const char *machine, const struct failure *failure, void *answer,
		     void *userdata)
{
	struct status *status = userdata;
	const struct firewall_report *report = answer;

	if (!machine) {
		status->trials = NULL;
		done(status);
		return;
	}
	if (failure && failure->code == FAILURE_TIMEOUT && has_trials(status, machine)) {
		problem_add(
			&status->firewalls, PROBLEM_FIREWALL_UNTESTED, OBJECT_OF(machine, "agentd"),
			next_step_new("run `ployzctl doctor` again"),
			"cannot test the firewall of machine %s: the test has not ended in time",
			machine);
		return;
	}
	if (failure || report->untested) {
		pairs_add(&status->untested, machine,
			  failure ? "its agentd does not answer this request" : report->untested);
		return;
	}
	for (char **silent = report->silent; silent && *silent; silent++)
		strv_push_unique(&status->silent, xstrdup(*silent));
	add_trial(status, machine, report);
}

struct question {
	struct status *status;
	size_t index; /* index into `observed`, which may be reallocated while requests are sent */
};

static const char *error_text(const struct status *status, const char *machine, int error)
{
	if (error != -EHOSTUNREACH)
		return error == -ETIMEDOUT ? "does not answer" : strerror(-error);
	if (snapshot_is_cut_off(status->ctl, status->snapshot, machine))
		return "unknown (the store is unreachable)";
	return "not running";
}

static void on_status(int error, const struct bus_message *reply, void *userdata)
{
	_cleanup_free_ struct question *question = userdata;
	struct status *status = question->status;
	struct observed *observed = &status->observed[question->index];
	_cleanup_json_ json_t *json = NULL;

	observed->took_ms = (int64_t)((boot_now_usec() - status->begun_usec) / 1000);
	if (error < 0) {
		observed->error = xstrdup(error_text(status, observed->machine, error));
		if (error == -EHOSTUNREACH && streq(observed->machine, status->ctl->local))
			observed->logged = status_last_error(status->ctl, observed->daemon);
	} else {
		json = json_bounded(reply->data, reply->size, JSON_ALLOW_NUL, NULL);
		observed->answer = json_incref(json_object_get(json, "ok"));
		if (!observed->answer)
			observed->error = xstrdup("answer cannot be decoded");
	}
	done(status);
}

/* An older machine has no certd, and its store passes no request to another machine's. */
static bool has_certd(const struct snapshot *snapshot)
{
	_cleanup_(strv_freep) char **machines = snapshot_machines(snapshot);

	for (char **machine = machines; machine && *machine; machine++) {
		const struct machine_facts *facts = snapshot_machine_facts(snapshot, *machine);

		if (facts && !strv_contains(facts->features, feature_name(FEATURE_TLS)))
			return false;
	}
	return snapshot->n_machine_facts > 0;
}

static void on_certificates(const struct failure *failure, void *answer, void *userdata)
{
	struct status *status = userdata;

	if (failure)
		note_failure(status, failure, &status->certificates_error);
	else
		status->certificates = codec_copy(&cert_list_schema, answer);
	if (status->lacks_key)
		free(steal(status->certificates_error));
	done(status);
}

static void request_certificates(struct status *status)
{
	for (size_t i = 0; i < status->snapshot->n_heads; i++)
		if (head_has_tls(status->snapshot->heads[i].head)) {
			status->pending++;
			bus_ask(status->ctl->bus, SUBJECT_CERT_LIST, status->ctl->machine, NULL,
				status->wait_usec, on_certificates, status, NULL);
			return;
		}
}

static void request_daemons(struct status *status, const char *machine, bool certd)
{
	for (size_t i = 0; i < ARRAY_SIZE(daemons) - !certd; i++) {
		struct question *question = xcalloc(1, sizeof(*question));
		_cleanup_free_ char *subject = subject_status(machine, daemons[i]);
		struct observed *observed = array_add(status->observed, status->n_observed);

		observed->machine = xstrdup(machine);
		observed->daemon = xstrdup(daemons[i]);
		*question = (struct question){ status, status->n_observed - 1 };
		status->pending++;
		bus_request(status->ctl->bus, subject, NULL, "{}", 2, status->wait_usec, on_status,
			    question, NULL);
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

static void on_gathered(void *userdata)
{
	done(userdata);
}

/* NATS Services protocol: every service answers $SRV.PING with its version. */
static void request_versions(struct status *status)
{
	_cleanup_free_ char *inbox = bus_inbox(status->ctl->bus);

	status->pending++;
	status->gather = timer_new(status->ctl->loop, on_gathered, status);
	timer_arm(status->gather, GATHER_USEC);
	if (bus_subscribe(status->ctl->bus, inbox, on_pong, status, &status->pings) >= 0)
		bus_publish(status->ctl->bus, "$SRV.PING", inbox, NULL, "", 0);
}

static void on_snapshot(const struct snapshot *snapshot, void *userdata)
{
	struct status *status = userdata;
	struct ployzctl *ctl = status->ctl;
	_cleanup_(strv_freep) char **machines = snapshot_machines(snapshot);
	const bool certd = has_certd(snapshot);

	/* If the store belongs to another cluster, it has no member record of this machine. Query
	 * the machine anyway, so that its meshd can report the mismatch. */
	strv_push_unique(&machines, xstrdup(ctl->machine));
	status->snapshot = snapshot;
	status->begun_usec = boot_now_usec();
	status->asked_usec = time_now_usec();
	if (asks_only_daemons(status))
		status->wait_usec = DOCTOR_MIRROR_USEC;
	for (char **machine = machines; machine && *machine; machine++)
		request_daemons(status, *machine, certd);
	status->census =
		(struct census){ .ctl = ctl, .snapshot = snapshot, .wait_usec = status->wait_usec };
	status->pending++;
	census_take(&status->census, on_gathered, status);
	if (status->doctor) {
		status->pending++;
		bus_scatter(ctl->bus, SUBJECT_AGENT_FIREWALL, machines, NULL, status->wait_usec,
			    on_trial, status, &status->trials);
	}
	if (asks_only_daemons(status))
		return;
	if (!status->doctor)
		request_versions(status);
	if (!snapshot->mirror) {
		status->pending++;
		status->keyring_reading =
			keyring_read(ctl->bus, KEYRING_ALL, &status->keyring, on_keyring, status);
	}
	request_certificates(status);
	status->pending += 3;
	bus_ask(ctl->bus, SUBJECT_LEASE_LIST, ctl->machine, NULL, status->wait_usec, on_leases,
		status, NULL);
	bus_ask(ctl->bus, SUBJECT_STORE_USAGE, ctl->machine, NULL, status->wait_usec, on_usage,
		status, NULL);
	bus_scatter(ctl->bus, SUBJECT_ROUTED_ROUTES, machines, NULL, status->wait_usec, on_routes,
		    status, &status->scatter);
}

static void status_clear(struct status *status)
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
	census_clear(&status->census);
	problem_list_clear(&status->local);
	free(status->records_error);
	free(status->leases_error);
	free(status->usage_error);
	lease_list_free(status->leases);
	store_usage_free(status->usage);
	records_read_free(status->read);
	store_reading_free(status->keyring_reading);
	keyring_clear(&status->keyring);
	free(status->keyring_error);
	cert_list_free(status->certificates);
	free(status->certificates_error);
	bus_scatter_cancel(status->scatter);
	bus_scatter_cancel(status->trials);
	problem_list_clear(&status->firewalls);
	strv_free(status->silent);
	pairs_free(&status->untested);
	bus_subscription_free(status->pings);
	timer_free(status->gather);
}

static int gather(struct status *status, const char *verb, int argc, char **argv)
{
	struct ployzctl *ctl = status->ctl;
	_cleanup_(strv_freep) char **words = NULL;
	int code = arguments_take(ctl, verb, status->doctor ? NULL : rows, shorts, status, argc,
				  argv, 0, 0, &words);

	if (code)
		return MAX2(code, 0);
	code = session_open(ctl);
	status_check_local(ctl, &status->local);
	if (code) {
		status_print_problems(status, &status->local);
		return code;
	}
	snapshot_read_within(ctl, status->wait_usec, on_snapshot, status);
	return session_run(ctl);
}

int verb_status(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(status_clear) struct status status = { .ctl = ctl, .wait_usec = REQUEST_USEC };

	return gather(&status, "status", argc, argv);
}

int verb_doctor(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(status_clear) struct status status = { .ctl = ctl,
							 .doctor = true,
							 .wait_usec = DOCTOR_USEC };

	return gather(&status, "doctor", argc, argv);
}
