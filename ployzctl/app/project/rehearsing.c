/* Plans a project with its new images, and has that release rehearsed. */
#include "ployzctl/app/project/project.h"

void rehearsing_clear(struct rehearsal_order *order)
{
	pairs_free(&order->digests);
	pairs_free(&order->references);
}

int rehearsing_run(const struct project *project, rehearse_fn rehearse,
		   struct rehearsal_order *order, int64_t *ret_sequence)
{
	_cleanup_(deploy_task_clear) struct deploy_task task = {
		.ctl = project->ctl,
		.verb = VERB_DEPLOY,
		.manifest = project->manifest,
		.source = project->compose.manifest,
		.supplied = project->values.supplied,
		.pull = order->pull,
		.is_step = true,
		.keeps_data = project->keeps_data,
		.is_edited = true,
	};
	int code = deploy_task_plan(&task);

	*ret_sequence = -1;
	if (code)
		return code;
	if (!task.plan->revision || task.plan->removes_all || !task.plan->changes) {
		terminal_line(stderr, "nothing to rehearse: %s",
			      task.plan->changes ? "the deploy replaces no running revision"
						 : "the deploy changes nothing");
		return 0;
	}
	order->values = &project->values;
	order->plan = task.plan;
	code = rehearse(project->ctl, order);
	order->plan = NULL;
	if (!order->is_skipped)
		*ret_sequence = task.plan->sequence;
	return code;
}
