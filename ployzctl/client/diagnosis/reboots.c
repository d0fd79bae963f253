/* Recognises a planned reboot, and the problems that belong to one (pure). */
#include "ployzctl/client/diagnosis/diagnosis.h"

#define REBOOT_USEC (REBOOT_MINUTES * 60000000ULL)
/* How long after the boot a reboot still explains problems. In that time the containers start, and
 * the healing removes the replaced containers. */
#define STARTING_USEC (90 * 1000000ULL)

/* What the absence of one machine causes, there or elsewhere. */
static const enum problem_kind effects[] = {
	PROBLEM_MACHINE_UNREACHABLE,  PROBLEM_MACHINE_ISOLATED,	  PROBLEM_MACHINE_FILTERED,
	PROBLEM_PEER_UNREACHABLE,     PROBLEM_LINKS_DOWN,	  PROBLEM_DAEMON_UNREACHABLE,
	PROBLEM_ENGINE_UNREACHABLE,   PROBLEM_NETWORK_UNUSABLE,	  PROBLEM_RESOLVER_UNAVAILABLE,
	PROBLEM_FIREWALL_UNTESTED,    PROBLEM_STORE_UNREACHABLE,  PROBLEM_QUORUM_UNHEALTHY,
	PROBLEM_SERVER_ERROR,	      PROBLEM_VIEW_STALE,	  PROBLEM_FACTS_UNREAD,
	PROBLEM_CHECK_FAILED,	      PROBLEM_INSTANCE_NOT_READY, PROBLEM_INSTANCE_RESTARTING,
	PROBLEM_INSTANCE_UNCOMMITTED, PROBLEM_REPLICAS_MISSING,	  PROBLEM_ROUTE_UNSERVED,
	PROBLEM_DEPLOY_LEFTOVERS,     PROBLEM_DEPLOY_UNSERVED,	  PROBLEM_STANDBY_UNREACHABLE,
	PROBLEM_STANDBY_MISSING,      PROBLEM_FAILOVER_REFUSED,	  PROBLEM_SCHEDULE_FAILED,
	PROBLEM_SCHEDULE_OVERDUE,     PROBLEM_ALERTS_UNCHECKED,
};

static bool is_within(const char *time, uint64_t now_usec, uint64_t limit_usec)
{
	uint64_t usec = 0;

	return time && time_parse(time, &usec) == 0 &&
	       MAX2(now_usec, usec) - MIN2(now_usec, usec) < limit_usec;
}

bool reboot_is_recent(const struct machine_facts *facts, uint64_t now_usec)
{
	return facts && is_within(facts->shutdown, now_usec, REBOOT_USEC) &&
	       (facts->stopping || is_within(facts->since, now_usec, STARTING_USEC));
}

bool reboot_is_going_on(const struct status *status, const char *machine)
{
	for (size_t i = 0; i < status->snapshot->n_machine_facts; i++) {
		const struct machine_facts *facts = status->snapshot->machine_facts[i];

		if ((!machine || streq(machine, facts->machine)) &&
		    reboot_is_recent(facts, status->now_usec))
			return true;
	}
	return false;
}

bool reboot_explains(const struct status *status, const struct problem *problem)
{
	const enum problem_kind kind = problem_kind_of(problem);
	_cleanup_free_ char *machine = NULL;

	/* Accepts only a reboot of the problem's own machine for these kinds, so that the failure
	 * of another machine is reported. Without the store any reboot counts, because all other
	 * machines are then silent. */
	if (kind == PROBLEM_ENGINE_UNREACHABLE)
		machine = xstrdup(problem->machine);
	else if (kind == PROBLEM_MACHINE_UNREACHABLE || kind == PROBLEM_DAEMON_UNREACHABLE)
		machine = problem_part(problem, "MACHINE");
	for (size_t i = 0; i < ARRAY_SIZE(effects); i++)
		if (effects[i] == kind)
			return reboot_is_going_on(status,
						  status->snapshot->mirror ? NULL : machine);
	return false;
}

void reboot_advise(const struct status *status, struct problem_list *problems)
{
	for (size_t i = 0; i < problems->n_problems; i++) {
		struct problem *problem = &problems->problems[i];
		_cleanup_free_ char *machine = problem_part(problem, "MACHINE");
		const struct machine_facts *facts =
			snapshot_machine_facts(status->snapshot, machine);

		if (problem_kind_of(problem) == PROBLEM_MACHINE_UNREACHABLE &&
		    reboot_is_recent(facts, status->now_usec) && facts->stopping)
			problem_set_next(problem,
					 next_step_new("machine %s was shut down less than %d min "
						       "ago; wait for its boot, or start it",
						       machine, REBOOT_MINUTES));
	}
}
