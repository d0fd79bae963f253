/* Finds the namespaces whose usage an operator may see, and reports the machines that fail to
 * give it. */
#include "ployzctl/client/diagnosis/traffic.h"
#include "ployzctl/report/monitor/monitor.h"

int usage_report(const struct answers *answers)
{
	const char *last = NULL;
	int code = 0;

	fflush(stdout);
	for (size_t i = 0; i < answers->count; i++) {
		const struct machine_answer *answer = &answers->items[i];
		const struct machine_usage *usage =
			answer->subject == SUBJECT_AGENT_USAGE ? answer->value : NULL;

		if (usage && usage->error)
			code = session_refuse(FAILURE_NOT_READY, "run `ployzctl doctor`",
					      "machine %s: %s", answer->machine, usage->error);
		if (answer->value || streq(answer->failure.message, last))
			continue;
		code = session_report(&answer->failure);
		last = answer->failure.message;
	}
	return code;
}

int usage_scope(struct ployzctl *ctl, bool mirror, struct usage_request *ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (traffic_scope(ctl, mirror, &ret->namespaces, &failure) < 0)
		return await_report(ctl, &failure);
	return 0;
}
