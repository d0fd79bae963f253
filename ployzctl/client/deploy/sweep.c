/* Submits the sweep of a namespace, and follows it. */
#include "ployzctl/client/deploy/deploy.h"

int sweep_run(struct ployzctl *ctl, char *ns, bool shared)
{
	_cleanup_free_ char *deploy = id_new();
	const struct deploy_request request = {
		.deploy = deploy,
		.ns = ns,
		.verb = (char *)VERB_SWEEP,
		.from = (char *)ctl->machine,
		.plan_seq = -1,
	};
	const struct follow_options options = {
		.request = &request,
		.subject = SUBJECT_SWEEP,
		.deploy = deploy,
		.ns = ns,
		.machine = ctl->machine,
		.verbose = ctl->options.verbose,
		.report = true,
		.shared = shared,
	};

	return follow_submit(ctl, &options, NULL);
}
