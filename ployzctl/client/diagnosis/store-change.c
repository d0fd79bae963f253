/* Recognises a planned change of the store, and the problems that belong to one (pure). */
#include "ployzctl/client/diagnosis/diagnosis.h"

static const enum problem_kind effects[] = {
	PROBLEM_VIEW_STALE,	    PROBLEM_STORE_UNREACHABLE, PROBLEM_STORE_NO_QUORUM,
	PROBLEM_QUORUM_UNHEALTHY,   PROBLEM_SERVER_ERROR,      PROBLEM_BUS_UNREACHABLE,
	PROBLEM_FACTS_UNREAD,	    PROBLEM_FACTS_REFUSED,     PROBLEM_CHECK_FAILED,
	PROBLEM_DAEMON_UNREACHABLE, PROBLEM_FIREWALL_UNTESTED,
};

bool store_change_runs(const struct status *status)
{
	for (size_t i = 0; i < status->n_observed; i++)
		if (json_is_true(json_object_get(
			    json_object_get(status->observed[i].answer, "quorum"), "changing")))
			return true;
	return false;
}

bool store_change_explains(const struct status *status, const struct problem *problem)
{
	const enum problem_kind kind = problem_kind_of(problem);
	bool is_effect = kind == PROBLEM_MACHINE_UNREACHABLE &&
			 status_reaches(status, status->ctl->local, problem->object);

	for (size_t i = 0; i < ARRAY_SIZE(effects); i++)
		is_effect |= effects[i] == kind;
	return is_effect && store_change_runs(status);
}
