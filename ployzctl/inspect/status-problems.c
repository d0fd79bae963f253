/* Derives the list of problems from the data that `ployzctl status` has gathered (pure). */
#include "lib/model/descent.h"
#include "lib/model/store.h"
#include "lib/model/support.h"
#include "ployzctl/inspect/inspect.h"

/* --- the store */

/* `what` is not repeated if `error` begins with it. The log of `unit` is the next step unless the
 * store is the cause. */
static void add_unread(const struct status *status, const char *check, const char *what,
		       const char *error, const char *unit, struct problem_list *problems)
{
	struct next_step next;

	if (!error)
		return;
	next = status->snapshot->mirror || status->leaderless
		       ? next_step_new("run `ployzctl quorum show` to check the store")
		       : next_log(unit);
	if (str_starts(error, what))
		problem_add(problems, PROBLEM_CHECK_FAILED, OBJECT_OF(check), next, "%s", error);
	else
		problem_add(problems, PROBLEM_CHECK_FAILED, OBJECT_OF(check), next, "%s: %s", what,
			    error);
}

static void store_problems(const struct status *status, struct problem_list *problems)
{
	const struct snapshot *snapshot = status->snapshot;

	if (status->usage && status->usage->error)
		problem_add(problems, PROBLEM_STORE_DAMAGED, NULL,
			    status->usage->hint ? next_step_new("%s", status->usage->hint)
						: NEXT_NONE,
			    "%s", status->usage->error);
	if (snapshot->mirror)
		problem_add(problems, PROBLEM_STORE_UNREACHABLE, NULL, status_outage_step(status),
			    "store unreachable: using the local mirrors of machine %s",
			    status->ctl->local);
	for (char **error = snapshot->errors; error && *error; error++)
		problem_add(problems, PROBLEM_ENTRY_UNDECODABLE, OBJECT_OF(*error),
			    next_step_new("its last good entry stays in effect"), "%s", *error);
	add_unread(status, "deploys", "cannot read the deploy records", status->records_error,
		   "store", problems);
	for (char **error = status->records ? status->records->errors : NULL; error && *error;
	     error++)
		problem_add(problems, PROBLEM_ENTRY_UNDECODABLE, OBJECT_OF(*error), NEXT_NONE, "%s",
			    *error);
	if (!status->records_error)
		add_unread(status, "keys", "cannot check the keys of the machines",
			   status->keyring_error, "store", problems);
	if (!status->lacks_key) {
		add_unread(status, "leases", "cannot read the leases", status->leases_error,
			   "leased", problems);
		add_unread(status, "usage", "cannot read the store's usage", status->usage_error,
			   "meshd", problems);
	}
	for (size_t i = 0; status->usage && i < status->usage->n_streams; i++) {
		const struct stream_usage *stream = &status->usage->streams[i];

		if (stream->alarm)
			problem_add(problems, PROBLEM_STREAM_NEARLY_FULL, OBJECT_OF(stream->stream),
				    next_step_new("run `ployzctl store compact`"),
				    "stream %s nearly full: 80 %% of its limit or more is used",
				    stream->stream);
	}
}

/* --- standbys */

/* Once its time has passed, such a standby looks newer than it is. */
static void standby_date_problems(const struct status *status, struct problem_list *problems)
{
	for (size_t i = 0; i < status->census.n_standbys; i++) {
		const char *machine = status->census.standbys[i].machine;
		const struct volume_copy *copy = status->census.standbys[i].copy;
		const struct head_volume *record = shortfall_record(&status->census, copy);
		uint64_t taken_usec = 0;

		if (!record || streq(record->machine, machine) ||
		    !descent_is_standby(record, copy) ||
		    time_parse(copy->capture->taken, &taken_usec) < 0 ||
		    taken_usec <= status->now_usec + CHECK_CLOCK_USEC)
			continue;
		problem_add(problems, PROBLEM_STANDBY_MISDATED,
			    OBJECT_OF(copy->ns, copy->volume, machine),
			    next_step_new("if the clocks are right, run `ployzctl volume standby "
					  "%s/%s --on %s`",
					  copy->ns, copy->volume, machine),
			    "the standby of volume %s/%s on machine %s has an unknown age: its "
			    "time %s is in the future",
			    copy->ns, copy->volume, machine, copy->capture->taken);
	}
}

/* --- features */

/* A machine can lack a feature that is in use after a downgrade. */
static void feature_problems(const struct status *status, struct problem_list *problems)
{
	const struct snapshot *snapshot = status->snapshot;
	_cleanup_(support_clear) struct support support = { NULL, 0 };
	_cleanup_(pairs_free) struct pairs needs = { NULL, 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;
		_cleanup_free_ char *user = xasprintf("namespace %s", head->ns);

		for (char **name = head->features; name && *name; name++)
			if (!pairs_get(&needs, *name))
				pairs_add(&needs, *name, user);
	}
	for (size_t i = 0; needs.count && i < status->n_observed; i++) {
		const struct observed *o = &status->observed[i];
		const struct member *member = snapshot_member(snapshot, o->machine);
		const struct machine_facts *facts = snapshot_machine_facts(snapshot, o->machine);

		if (member && member_takes_part(member))
			support_add_status(&support, o->machine, o->answer,
					   facts ? facts->features : NULL);
	}
	if (support_check(&support, &needs, &failure) < 0)
		problem_add_failure(problems, PROBLEM_FEATURE_MISSING, NULL, &failure);
}

/* --- routes */

static const struct route_view *view_of(const struct route_list *list, const char *ns,
					const char *key)
{
	for (size_t i = 0; i < list->n_routes; i++)
		if (streq(list->routes[i].ns, ns) && streq(list->routes[i].key, key))
			return &list->routes[i];
	return NULL;
}

static bool slot_ready(const struct census *census, const struct slot *slot)
{
	const struct instance *fact =
		snapshot_instance(census->snapshot, slot->machine, slot->instance);

	return fact && fact->state == INSTANCE_READY && !fact->finished &&
	       shortfall_state(census, slot->machine, slot->instance).ready;
}

/* Whether the service has an instance that is ready now, and also according to the facts that the
 * gateway has applied, which end at sequence `facts`. */
static bool has_ready_instance(const struct census *census, const struct head_service *service,
			       int64_t facts)
{
	const struct snapshot *snapshot = census->snapshot;

	for (size_t i = 0; service && i < service->n_slots; i++)
		for (size_t j = 0; j < snapshot->n_instances; j++) {
			const struct snapshot_facts *entry = &snapshot->instances[j];

			if ((int64_t)entry->sequence <= facts &&
			    streq(entry->list->machine, service->slots[i].machine) &&
			    slot_ready(census, &service->slots[i]) &&
			    instances_find(entry->list, service->slots[i].instance))
				return true;
		}
	return false;
}

/* Checks one route on one gateway. Skips a gateway that has not applied the head yet, and a route
 * with an error, which routed reports itself. */
static void route_problem(const struct status *status, const struct observed_routes *routes,
			  const struct snapshot_head *at, const struct head_route *route,
			  struct problem_list *problems)
{
	const struct head *head = at->head;
	const struct route_view *view = view_of(routes->list, head->ns, route->key);
	const struct head_service *service = head_service(head, route->service);
	const struct watermark wanted = { .generation = status->snapshot->applied.generation,
					  .intent = (int64_t)at->sequence };

	if (!watermark_reached(&routes->list->applied, &wanted) || (view && view->error))
		return;
	if (!view)
		problem_add(problems, PROBLEM_ROUTE_MISSING,
			    OBJECT_OF(routes->machine, head->ns, route->key),
			    status_on_machine(status, routes->machine, next_log("routed")),
			    "route %s of namespace %s missing from the gateway on machine %s",
			    route->key, head->ns, routes->machine);
	else if (!route_ready(view) &&
		 has_ready_instance(&status->census, service, routes->list->applied.facts))
		problem_add(problems, PROBLEM_ROUTE_UNSERVED,
			    OBJECT_OF(routes->machine, head->ns, route->key),
			    next_step_new("run `ployzctl route ls`"),
			    "route %s of namespace %s not served by the gateway of machine %s: %s",
			    route->key, head->ns, routes->machine, route_state(view));
}

static void route_problems(const struct status *status, struct problem_list *problems)
{
	const struct snapshot *snapshot = status->snapshot;

	for (size_t i = 0; i < status->n_routes; i++) {
		const struct observed_routes *routes = &status->routes[i];

		for (size_t j = 0; routes->list && j < snapshot->n_heads; j++) {
			const struct snapshot_head *at = &snapshot->heads[j];

			for (size_t k = 0; k < at->head->n_routes; k++)
				route_problem(status, routes, at, &at->head->routes[k], problems);
		}
	}
}

/* --- deploys */

static const struct observed *leased_of(const struct status *status, const char *machine)
{
	for (size_t i = 0; i < status->n_observed; i++)
		if (streq(status->observed[i].daemon, "leased") &&
		    streq(status->observed[i].machine, machine))
			return &status->observed[i];
	return NULL;
}

/* The snapshot was read before leased answered, and the record was read afterwards. A deploy has
 * therefore lost its executor if it is in the snapshot, missing from the answer, and unfinished
 * according to the record. */
static bool is_orphan(const struct status *status, const struct deploy *record)
{
	const struct snapshot_head *at = snapshot_head(status->snapshot, record->ns);
	const struct observed *leased = leased_of(status, record->machine);

	if (!at || deploy_phase_is_end((enum deploy_phase)record->phase))
		return false;
	if (!(at->head->open && streq(at->head->open->deploy, record->deploy)) &&
	    !streq(at->head->deploy, record->deploy))
		return false;
	return leased ? leased->answer && !rollout_listed(leased->answer, record->deploy) : true;
}

static const struct deploy *record_of(const struct status *status, const char *deploy)
{
	for (size_t i = 0; status->records && i < status->records->count; i++)
		if (streq(status->records->items[i]->deploy, deploy))
			return status->records->items[i];
	return NULL;
}

/* Reports an open deploy that has no record, or that lost its lease before it could be closed. */
static void open_problem(const struct status *status, const struct head *head,
			 struct problem_list *problems)
{
	const struct observed *leased = head->open ? leased_of(status, head->open->machine) : NULL;
	const struct deploy *record = head->open ? record_of(status, head->open->deploy) : NULL;

	if (record && record->failure && record->failure->code == FAILURE_LEASE_LOST)
		problem_add(problems, PROBLEM_DEPLOY_LEASE_LOST,
			    OBJECT_OF(head->ns, record->deploy),
			    next_step_new("run `ployzctl deploy sweep %s`", head->ns),
			    "deploy %s of namespace %s lost its lease and is still open in the log",
			    record->deploy, head->ns);
	if (!head->open || !status->records || record ||
	    (leased && (!leased->answer || rollout_listed(leased->answer, head->open->deploy))))
		return;
	problem_add(problems, PROBLEM_DEPLOY_STOPPED, OBJECT_OF(head->ns, head->open->deploy),
		    next_step_new("run `ployzctl deploy sweep %s`", head->ns),
		    "deploy %s of namespace %s stopped: no leased is executing it",
		    head->open->deploy, head->ns);
}

static void restart_problems(const struct head *head, struct problem_list *problems)
{
	for (size_t i = 0; i < head->n_services; i++) {
		const struct head_service *service = &head->services[i];
		bool pending = false;

		for (size_t j = 0; j < service->n_slots; j++)
			pending |= service->slots[j].restart_pending;
		if (pending)
			problem_add(problems, PROBLEM_RESTART_PENDING,
				    OBJECT_OF(head->ns, service->name),
				    next_step_new("run `ployzctl restart %s/%s --wait 10m`",
						  head->ns, service->name),
				    "service %s/%s has a pending restart: it may still use the old "
				    "address of a service that has moved",
				    head->ns, service->name);
	}
}

/* Whether all gateways now serve the namespace's routes. The gateways' answers supersede the list
 * of unserved routes in the deploy's record. */
static bool gateways_serve(const struct status *status, const struct snapshot_head *at)
{
	const struct watermark wanted = { .generation = status->snapshot->applied.generation,
					  .intent = (int64_t)at->sequence };

	for (size_t i = 0; i < status->n_routes; i++) {
		const struct route_list *list = status->routes[i].list;

		if (!list || !watermark_reached(&list->applied, &wanted))
			return false;
		for (size_t j = 0; j < list->n_routes; j++)
			if (streq(list->routes[j].ns, at->head->ns) && list->routes[j].error)
				return false;
	}
	return status->n_routes > 0;
}

static void deploy_problem(const struct status *status, const struct deploy *record,
			   struct problem_list *problems)
{
	const struct snapshot_head *at = snapshot_head(status->snapshot, record->ns);
	bool current = at && streq(at->head->deploy, record->deploy);

	if (record->phase == DEPLOY_UNKNOWN)
		problem_add(problems, PROBLEM_DEPLOY_UNKNOWN, OBJECT_OF(record->ns, record->deploy),
			    next_step_new("run `ployzctl deploy attach %s`", record->deploy),
			    "deploy %s of namespace %s has an unknown outcome: the commit was not "
			    "acknowledged",
			    record->deploy, record->ns);
	if (record_pending(status->records, record))
		problem_add(
			problems, PROBLEM_DEPLOY_LEFTOVERS, OBJECT_OF(record->ns, record->deploy),
			next_step_new("run `ployzctl deploy sweep %s` when every machine answers",
				      record->ns),
			"deploy %s of namespace %s has a pending clean-up: %zu instance%s not "
			"removed",
			record->deploy, record->ns, record->n_left, record->n_left == 1 ? "" : "s");
	else if (record->phase == DEPLOY_DONE && record->n_left && current)
		problem_add(problems, PROBLEM_DEPLOY_LEFTOVERS,
			    OBJECT_OF(record->ns, record->deploy),
			    next_step_new("run `ployzctl deploy sweep %s`", record->ns),
			    "deploy %s of namespace %s left %zu instance%s behind", record->deploy,
			    record->ns, record->n_left, record->n_left == 1 ? "" : "s");
	for (char **route = current && !gateways_serve(status, at) ? record->unserved : NULL;
	     route && *route; route++)
		problem_add(problems, PROBLEM_DEPLOY_UNSERVED,
			    OBJECT_OF(record->ns, record->deploy, *route),
			    next_step_new("run `ployzctl route ls`"),
			    "deploy %s of namespace %s has an unserved route: %s", record->deploy,
			    record->ns, *route);
	if (is_orphan(status, record))
		problem_add(
			problems, PROBLEM_DEPLOY_STOPPED, OBJECT_OF(record->ns, record->deploy),
			next_step_new("run `ployzctl deploy attach %s`", record->deploy),
			"deploy %s of namespace %s stopped in phase %s: no leased is executing it",
			record->deploy, record->ns, deploy_phase_names[record->phase]);
}

/* The other problems may follow from the loss, and their steps are refused or rest on it. */
static void put_losses_first(struct problem_list *problems)
{
	size_t first = 0;

	for (size_t i = 0; i < problems->n_problems; i++) {
		const struct problem problem = problems->problems[i];

		if (!streq(problem.kind, problem_kind_name(PROBLEM_STORE_DAMAGED)) &&
		    !streq(problem.kind, problem_kind_name(PROBLEM_BOOTSTRAP_FAILED)))
			continue;
		memmove(&problems->problems[first + 1], &problems->problems[first],
			(i - first) * sizeof(problem));
		problems->problems[first++] = problem;
	}
}

struct problem_list *status_problems(const struct status *status)
{
	struct problem_list *problems = codec_new(&problem_list_schema);

	problem_list_extend(problems, &status->local);
	status_path_problems(status, problems);
	status_firewall_problems(status, problems);
	store_problems(status, problems);
	status_daemon_problems(status, problems);
	status_link_problems(status, problems);
	status_nats_problems(status, problems);
	feature_problems(status, problems);
	custody_problems(&status->keyring, problems);
	route_problems(status, problems);
	status_tls_problems(status, problems);
	status_schedule_problems(status, problems);
	status_offsite_problems(status, problems);
	status_alert_problems(status, problems);
	shortfall_problems(&status->census, problems);
	standby_date_problems(status, problems);
	for (size_t i = 0; status->records && i < status->records->count; i++)
		deploy_problem(status, status->records->items[i], problems);
	for (size_t i = 0; i < status->snapshot->n_heads; i++) {
		open_problem(status, status->snapshot->heads[i].head, problems);
		restart_problems(status->snapshot->heads[i].head, problems);
	}
	put_losses_first(problems);
	return problems;
}
