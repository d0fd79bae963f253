/* Waits until all daemons of a machine are healthy after a start. */
#include "ployzctl/cluster/setup/process.h"

#define HEALTH_POLL_USEC 200000ull

/* Returns the first problem that is neither advisory nor caused by another machine or a route, or
 * NULL. The result is borrowed. */
static const json_t *own_problem(const json_t *status)
{
	const json_t *problem;
	size_t i;

	json_array_foreach (json_object_get(status, "problems"), i, problem)
		if (!json_object_get(problem, "peer") && !json_object_get(problem, "route") &&
		    !json_object_get(problem, "advisory"))
			return problem;
	return NULL;
}

int health_of_daemons(struct ployzctl *ctl, const struct health_target *target,
		      struct failure *failure)
{
	static const char *const daemons[] = { DAEMON_NAMES };

	for (size_t i = 0; i < ARRAY_SIZE(daemons); i++) {
		_cleanup_json_ json_t *status = NULL;
		_cleanup_free_ char *hint = xasprintf("see `journalctl -u ployz-%s`", daemons[i]);
		const json_t *problem;
		const char *what;

		await_status(ctl, target->machine, daemons[i], REQUEST_USEC, &status);
		problem = own_problem(status);
		what = json_string_value(json_object_get(problem, "what"));
		if (!status)
			return failure_set(failure, FAILURE_FAILED, hint, "%s does not answer",
					   daemons[i]);
		if (what)
			return failure_set(failure, FAILURE_FAILED,
					   json_string_value(json_object_get(problem, "next")),
					   "%s: %s", daemons[i], what);
	}
	return 0;
}

int health_await(struct ployzctl *ctl, health_fn fn, const char *machine, uint64_t usec,
		 struct failure *failure)
{
	const struct health_target target = { machine, boot_now_usec() };
	uint64_t deadline = target.since_usec + usec;
	int r;

	do {
		failure_clear(failure);
		r = fn(ctl, &target, failure);
	} while (r < 0 && boot_now_usec() < deadline && await_pause(ctl, HEALTH_POLL_USEC) == 0 &&
		 !ctl->signalled);
	return r;
}
