/* Reads the variables that `branch --env` has given to a namespace. */
#include "ployzctl/client/deploy/branch-variables.h"

#include "lib/model/namespace/branch-env.h"

int branch_variables_read(struct ployzctl *ctl, const struct head *head, struct pairs *env)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(revisions_clear) struct revisions revisions = { 0 };
	const int64_t wanted = head->n_services ? head->revision : REVISION_BEFORE;
	int r = 0;

	if (head->n_services && !head->lineage)
		return 0;
	r = revisions_read(ctl, head->ns, &wanted, 1, &revisions, &failure);
	if (r < 0 && r != -ENOENT)
		return await_report(ctl, &failure);
	if (revisions.items[0].content)
		branch_env_inherit(env, &revisions.items[0].content->manifest->branch_env);
	else if (!head->lineage || head->lineage->has_env)
		terminal_line(stderr,
			      "warning: the last manifest of branch %s is not in the store, so any "
			      "variables of an earlier `branch --env` are lost",
			      head->ns);
	return 0;
}
