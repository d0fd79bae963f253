/* Decides whether a check could have found a problem; only then has the problem ended (pure). */
#include "ployzctl/diagnosis/diagnosis.h"

static bool is_kind(const struct problem *problem, enum problem_kind kind)
{
	return streq(problem->kind, problem_kind_name(kind));
}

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

/* NULL stands for all machines. */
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

static bool lacks_instance(const struct status *status, const char *instance)
{
	for (size_t i = 0; i < status->snapshot->n_heads; i++) {
		const struct head *head = status->snapshot->heads[i].head;

		for (size_t j = 0; j < head->n_services; j++)
			for (size_t k = 0; k < head->services[j].n_slots; k++) {
				const struct slot *slot = &head->services[j].slots[k];

				if (streq(slot->instance, instance))
					return shortfall_state(&status->census, slot->machine,
							       instance)
						.unknown;
			}
	}
	return status->snapshot->mirror;
}

/* Whether the gathering lacks the part from which problems of this kind are derived. */
static bool lacks_source(const struct status *status, const char *kind)
{
	const struct {
		const char *prefix;
		bool lacking;
	} sources[] = {
		{ "deploy-", !status->records },
		{ "schedule-", !status->records || status->timetable_error },
		{ "offsite-", !status->records || status->timetable_error ||
				      status->keyring_error || status->offsite_error },
		{ "entry-", !status->records },
		{ "operator-", status->keyring_error },
		{ "secret", status->keyring_error },
		{ "certificate-", status->keyring_error || status->certificates_error },
		{ "stream-", !status->usage },
		{ "replicas-", status->census.unread.n_problems > 0 },
		{ "routes-", lacks_routes(status, NULL) },
	};

	for (size_t i = 0; i < ARRAY_SIZE(sources); i++)
		if (sources[i].lacking && str_starts(kind, sources[i].prefix))
			return true;
	return status->snapshot->mirror;
}

bool status_hides(const struct problem *problem, const void *userdata)
{
	const struct status *status = userdata;
	_cleanup_(strv_freep) char **parts = strv_split(problem->object ?: "", "/");
	const char *first = parts ? parts[0] : NULL;

	if (!status->snapshot || !problem->kind)
		return !status->snapshot;
	if (is_kind(problem, PROBLEM_PEER_UNREACHABLE) && first &&
	    is_silent(status, parts[strv_count(parts) - 1], NULL))
		return true;
	if (problem->machine)
		return is_silent(status, problem->machine, problem->daemon);
	if (!first || streq(first, "*"))
		return lacks_source(status, problem->kind);
	if (str_starts(problem->kind, "daemon-"))
		return is_silent(status, first, parts[1]);
	if (str_starts(problem->kind, "route-"))
		return lacks_routes(status, first);
	if (str_starts(problem->kind, "instance-"))
		return lacks_instance(status, first);
	if (is_kind(problem, PROBLEM_LINKS_DOWN) || is_kind(problem, PROBLEM_CLOCK_SKEWED))
		return is_silent(status, first, "meshd");
	if (is_kind(problem, PROBLEM_MACHINE_UNREACHABLE))
		return status->snapshot->mirror && is_silent(status, first, NULL);
	if (is_kind(problem, PROBLEM_ALERT_UNDELIVERED))
		return is_silent(status, status->ctl->local, "timerd");
	return lacks_source(status, problem->kind);
}
