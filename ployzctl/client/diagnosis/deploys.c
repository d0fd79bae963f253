/* Finds the deploys that have stopped, or have left work undone (pure). */
#include "ployzctl/client/diagnosis/diagnosis.h"

#include "lib/model/namespace/operations.h"

/* How long a deploy may keep an instance stopped before that is worth an alert. */
#define STOPPED_USEC (300 * 1000000ULL)

static const struct observed *leased_of(const struct status *status, const char *machine)
{
	for (size_t i = 0; i < status->n_observed; i++)
		if (streq(status->observed[i].daemon, "leased") &&
		    streq(status->observed[i].machine, machine))
			return &status->observed[i];
	return NULL;
}

/* Whether the deploy has lost its executor: the deploy is in the snapshot, missing from leased's
 * answer, and unfinished according to the record. The conclusion is safe because these three were
 * read in that order. */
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

/* Whether the deploy had ended well before the heads were read. The records are read later, so one
 * that has just ended may have closed its entry since. */
static bool has_ended_earlier(const struct status *status, const struct deploy *record)
{
	uint64_t at_usec = 0;

	return deploy_phase_is_end((enum deploy_phase)record->phase) &&
	       record->phase != DEPLOY_UNKNOWN && !status->snapshot->mirror && record->at &&
	       time_parse(record->at, &at_usec) == 0 &&
	       at_usec + STEP_DEADLINE_USEC <= status->asked_usec;
}

/* Reports an open deploy that has no record, or that has ended and could not be closed. */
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
	else if (record && has_ended_earlier(status, record))
		problem_add(problems, PROBLEM_DEPLOY_STOPPED, OBJECT_OF(head->ns, record->deploy),
			    next_step_new("run `ployzctl deploy sweep %s`", head->ns),
			    "deploy %s of namespace %s has ended, but is still open in the log",
			    record->deploy, head->ns);
	if (!head->open || !status->records || record ||
	    (leased && (!leased->answer || rollout_listed(leased->answer, head->open->deploy))))
		return;
	problem_add(problems, PROBLEM_DEPLOY_STOPPED, OBJECT_OF(head->ns, head->open->deploy),
		    next_step_new("run `ployzctl deploy sweep %s`", head->ns),
		    "deploy %s of namespace %s stopped: no leased is executing it",
		    head->open->deploy, head->ns);
}

static void migration_problem(const char *ns, const struct head_service *service,
			      struct problem_list *problems)
{
	_cleanup_free_ char *command = migration_command(
		ns, service->name, streq(service->unmigrated, UNMIGRATED_PRE_DEPLOY));

	problem_add(
		problems, PROBLEM_MIGRATION_PENDING, OBJECT_OF(ns, service->name),
		next_step_new("run `%s`", command),
		"the migration of service %s/%s has not succeeded since a failover to older data",
		ns, service->name);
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
		if (service->unmigrated)
			migration_problem(head->ns, service, problems);
	}
}

/* Whether all gateways now serve the namespace's routes. The gateways' answers supersede the list
 * of unserved routes in the deploy's record. */
static bool gateways_serve(const struct status *status, const struct snapshot_head *at)
{
	for (size_t i = 0; i < status->n_routes; i++) {
		const struct route_list *list = status->routes[i].list;

		if (!list || !route_list_has_head(status, list, at))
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
			record->deploy, record->ns, record->n_left, record->n_left == 1 ? "" : "s")
			->mergeable = true;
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

/* Whether a deploy may still remove the instance, or another problem reports that it has not. */
static bool is_accounted_for(const struct status *status, const struct head *head,
			     const struct instance *instance)
{
	if (head->open || head_instance(head, instance->id, NULL))
		return true;
	/* Accepts a recent instance of a later epoch, because its deploy may have begun after the
	 * head was read. */
	if (instance->epoch > head->epoch &&
	    status_age_usec(status, instance->since) < STEP_DEADLINE_USEC)
		return true;
	for (size_t i = 0; i < status->records->count; i++) {
		const struct deploy *record = status->records->items[i];
		const struct observed *leased = leased_of(status, record->machine);

		if (!streq(record->ns, instance->ns))
			continue;
		if (record_pending(status->records, record) || is_orphan(status, record) ||
		    (streq(head->deploy, record->deploy) &&
		     (record->n_left ||
		      (leased && rollout_listed(leased->answer, record->deploy)))))
			return true;
	}
	return status_age_usec(status, head->at) < STEP_DEADLINE_USEC;
}

/* Reports running instances that no head names. Skips a namespace without a head, because another
 * problem reports the store's lost entries. */
static void uncommitted_problems(const struct status *status, const struct response *response,
				 struct problem_list *problems)
{
	for (size_t i = 0; response->listed && i < response->listed->n_instances; i++) {
		const struct instance *instance = &response->listed->instances[i];
		const struct snapshot_head *at = snapshot_head(status->snapshot, instance->ns);
		const bool runs = instance->state >= INSTANCE_STARTING &&
				  instance->state <= INSTANCE_DRAINING && !instance->finished;

		if (at && runs && !instance->retiring && instance->slot != INSTANCE_RUN_SLOT &&
		    !is_accounted_for(status, at->head, instance))
			problem_add(problems, PROBLEM_INSTANCE_UNCOMMITTED, OBJECT_OF(instance->id),
				    next_step_new("to remove it, run `ployzctl deploy sweep %s`",
						  instance->ns),
				    "instance %s runs on machine %s, but is not in the committed "
				    "revision of namespace %s",
				    instance->id, response->machine, instance->ns);
	}
}

void status_deploy_problems(const struct status *status, struct problem_list *problems)
{
	for (size_t i = 0;
	     status->records && !status->snapshot->mirror && i < status->workload.n_responses; i++)
		uncommitted_problems(status, &status->workload.responses[i], problems);
	for (size_t i = 0; status->records && i < status->records->count; i++)
		deploy_problem(status, status->records->items[i], problems);
	for (size_t i = 0; i < status->snapshot->n_heads; i++) {
		open_problem(status, status->snapshot->heads[i].head, problems);
		restart_problems(status->snapshot->heads[i].head, problems);
	}
}

static bool is_stopped_by_deploy(const struct status *status, const struct head *head,
				 const char *instance)
{
	const struct slot *slot = head->open ? head_instance(head, instance, NULL) : NULL;
	struct slot_state state = { 0 };

	if (slot)
		state = workload_state(&status->workload, slot->machine, instance);
	return state.last && !state.unknown &&
	       (state.last->state == INSTANCE_DRAINING || state.last->state == INSTANCE_STOPPED) &&
	       status_age_usec(status, state.last->since) < STOPPED_USEC;
}

/* Whether a restart is running or about to begin. An unfinished deploy counts, because leased
 * begins the restart when that deploy ends. */
static bool is_restarting(const struct status *status, const struct head *head)
{
	const struct deploy *record = record_of(status, head->deploy);

	return (head->open && operation_has(head->open->verb, TRAIT_RESTARTS)) ||
	       (record && !deploy_phase_is_end((enum deploy_phase)record->phase));
}

bool status_expects(const struct status *status, const struct problem *problem)
{
	const enum problem_kind kind = problem_kind_of(problem);
	_cleanup_free_ char *ns = problem_part(problem, "NAMESPACE");

	for (size_t i = 0; i < status->snapshot->n_heads; i++) {
		const struct head *head = status->snapshot->heads[i].head;

		if (kind == PROBLEM_RESTART_PENDING && streq(head->ns, ns))
			return is_restarting(status, head);
		if (kind == PROBLEM_INSTANCE_NOT_READY &&
		    is_stopped_by_deploy(status, head, problem->object))
			return true;
	}
	return false;
}
