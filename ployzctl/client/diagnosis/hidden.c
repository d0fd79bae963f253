/* Decides whether a check could have found a problem; only then has the problem ended (pure). */
#include "ployzctl/client/diagnosis/diagnosis.h"

/* Whether the daemon was asked and has not answered. NULL stands for all daemons of the machine. */
static bool is_silent(const struct status *status, const char *machine, const char *daemon)
{
	bool asked = false;

	for (size_t i = 0; i < status->n_observed; i++) {
		const struct observed *o = &status->observed[i];

		if (!streq(o->machine, machine) || (daemon && !streq(o->daemon, daemon)))
			continue;
		if (o->answer)
			return false;
		asked = true;
	}
	return asked;
}

/* Whether the check lacks the routes of the machine's gateway, or of all gateways if `machine` is
 * NULL. */
static bool lacks_routes(const struct status *status, const char *machine)
{
	bool lacks = status->snapshot->mirror;

	for (size_t i = 0; i < status->n_routes; i++) {
		if (machine && !streq(status->routes[i].machine, machine))
			continue;
		if (status->routes[i].list)
			return false;
		lacks = true;
	}
	return lacks;
}

/* Whether the state of the gateway is unknown on a machine that answers. */
static bool lacks_gateway(const struct status *status)
{
	for (size_t i = 0; i < status->n_routes; i++) {
		const struct observed_routes *routes = &status->routes[i];

		if (routes->list ? routes->list->proxy_error != NULL
				 : !is_silent(status, routes->machine, NULL))
			return true;
	}
	return false;
}

static bool lacks_instance(const struct status *status, const char *instance)
{
	for (size_t i = 0; i < status->snapshot->n_heads; i++) {
		const struct head *head = status->snapshot->heads[i].head;

		for (size_t j = 0; j < head->n_services; j++)
			for (size_t k = 0; k < head->services[j].n_slots; k++) {
				const struct slot *slot = &head->services[j].slots[k];

				if (streq(slot->instance, instance))
					return workload_state(&status->workload, slot->machine,
							      instance)
						.unknown;
			}
	}
	return status->snapshot->mirror;
}

static bool lacks_machine(const struct status *status)
{
	for (size_t i = 0; i < status->workload.n_responses; i++)
		if (status->workload.responses[i].error)
			return true;
	return false;
}

/* Whether the check lacks a source of which the cluster has only one. */
static bool lacks_source(const struct status *status, enum problem_source source)
{
	if (status->snapshot->mirror)
		return true;
	switch (source) {
	case FOUND_IN_RECORDS:
		return !status->records;
	case FOUND_IN_SCHEDULES:
		return !status->records || status->timetable_error;
	case FOUND_IN_OFFSITE:
		return !status->records || status->timetable_error || status->keyring_error ||
		       status->offsite_error;
	case FOUND_IN_RISK:
		return status->protection_unknown || status->offsite_error || lacks_machine(status);
	case FOUND_IN_KEYS:
		return status->keyring_error;
	case FOUND_IN_CERTIFICATES:
		return status->keyring_error || status->certificates_error;
	case FOUND_IN_USAGE:
		return !status->usage;
	case FOUND_IN_MANIFESTS:
		return status->workload.unread.n_problems > 0;
	default:
		return false;
	}
}

static bool has_open_deploy(const struct status *status, const char *ns)
{
	const struct snapshot_head *at = snapshot_head(status->snapshot, ns);

	return at && at->head->open;
}

static bool has_any_open_deploy(const struct status *status)
{
	for (size_t i = 0; i < status->snapshot->n_heads; i++)
		if (status->snapshot->heads[i].head->open)
			return true;
	return false;
}

/* The entry that counts the further problems of a kind names no object. */
static bool is_unnamed(const struct problem *problem)
{
	return !problem->object || streq(problem->object, "*");
}

static bool is_listed_during_deploy(const struct status *status, const char *instance)
{
	for (size_t i = 0; i < status->workload.n_responses; i++) {
		const struct agent_listed *listed = status->workload.responses[i].listed;

		for (size_t j = 0; listed && j < listed->n_instances; j++)
			if (streq(listed->instances[j].id, instance))
				return has_open_deploy(status, listed->instances[j].ns);
	}
	return false;
}

/* The checks for these kinds skip a namespace that a deploy is changing. */
static bool is_skipped_for_deploy(const struct status *status, const struct problem *problem)
{
	_cleanup_free_ char *ns = problem_part(problem, "NAMESPACE");

	switch (problem_kind_of(problem)) {
	case PROBLEM_VOLUME_BEHIND:
	case PROBLEM_STANDBY_MISSING:
	case PROBLEM_STANDBY_UNREACHABLE:
	case PROBLEM_STANDBY_UNRELATED:
	case PROBLEM_STANDBY_LACKS_IMAGE:
	case PROBLEM_INSTANCE_UNCOMMITTED:
		break;
	default:
		return false;
	}
	if (is_unnamed(problem))
		return has_any_open_deploy(status);
	return ns ? has_open_deploy(status, ns) : is_listed_during_deploy(status, problem->object);
}

bool status_hides(const struct problem *problem, const void *userdata)
{
	const struct status *status = userdata;
	const enum problem_kind kind = problem_kind_of(problem);
	const enum problem_source source = problem_kind_source(kind);
	_cleanup_free_ char *machine = problem_part(problem, "MACHINE");
	_cleanup_free_ char *daemon = problem_part(problem, "DAEMON");

	if (!status->snapshot || !problem->kind)
		return !status->snapshot;
	if (kind == PROBLEM_PEER_UNREACHABLE && is_silent(status, machine, NULL))
		return true;
	if (problem_is_site(problem) && lacks_gateway(status))
		return true;
	if (problem->machine)
		return is_silent(status, problem->machine, problem->daemon);
	if (is_skipped_for_deploy(status, problem))
		return true;
	if (is_unnamed(problem))
		return lacks_source(status, source);
	switch (source) {
	case FOUND_IN_DAEMON:
		return machine ? is_silent(status, machine, daemon) : lacks_source(status, source);
	case FOUND_IN_GATEWAYS:
		return lacks_routes(status, machine) || (!machine && lacks_source(status, source));
	case FOUND_IN_TRAFFIC:
		return status->traffic_error || lacks_source(status, source) ||
		       site_may_have_errors(status, problem);
	case FOUND_IN_INSTANCES:
		return lacks_instance(status, problem->object);
	case FOUND_IN_MESHD:
		return is_silent(status, machine, "meshd");
	case FOUND_IN_MACHINE:
		return status->snapshot->mirror && is_silent(status, machine, NULL);
	case FOUND_IN_TIMERD:
		return is_silent(status, status->ctl->local, "timerd");
	default:
		return lacks_source(status, source);
	}
}
