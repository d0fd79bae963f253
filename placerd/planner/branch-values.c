/* Branch values (pure decision): refuses a manifest that would drop the own values of a branch, or
 * give them to a namespace that is no branch. */
#include "placerd/planner/branch-values.h"

#include "lib/model/namespace/branch-env.h"

/* A branch without services stays a branch while it has volumes. After that, its name is free. */
static void check_removed_branch(struct planning *planning)
{
	const struct head *head = planning->input->head;
	_cleanup_free_ char *hint = NULL;

	if (!head->lineage || !head->lineage->has_env ||
	    planning->input->manifest->branch_env.count)
		return;
	if (head_is_empty(head)) {
		plan_warn(planning, WARNING_BRANCH_LOSES_ENV, OBJECT_OF(head->ns),
			  next_step_new("if it needs them, create it with `ployzctl branch %s %s "
					"--env KEY=VALUE`",
					head->lineage->source, head->ns),
			  "namespace %s does not get the variables of the removed branch with that "
			  "name",
			  head->ns);
		return;
	}
	hint = xasprintf("deploy the file with `--namespace %s`, and with the cluster's version of "
			 "ployzctl, or delete the branch with `ployzctl ns rm %s --volumes`",
			 head->ns, head->ns);
	plan_refuse(planning, NULL, hint,
		    "cannot drop the variables of branch %s: `branch --env` has set them",
		    head->ns);
}

/* An older ployzctl does not apply the variables of a branch, and a revision of an earlier branch
 * with this name may have others. */
void branch_values_check_env(struct planning *planning)
{
	const struct plan_input *input = planning->input;
	const struct manifest *manifest = input->manifest, *before = input->before;
	_cleanup_free_ char *hint = NULL;
	const char *key = NULL;

	if (!manifest->n_services || !input->head)
		return;
	if (!input->head->n_services)
		check_removed_branch(planning);
	if (!before || !before->n_services)
		return;
	if (!input->head->lineage) {
		if (manifest->branch_env.count && !before->branch_env.count)
			plan_refuse(planning, xstrdup("branch_env"),
				    "deploy the namespace's own file",
				    "cannot use the variables of a branch: namespace %s is not a "
				    "branch",
				    manifest->ns);
		return;
	}
	key = branch_env_missing(&before->branch_env, manifest);
	if (!key)
		return;
	hint = xasprintf(
		"deploy the file with `--namespace %s`, and with the cluster's version of ployzctl",
		manifest->ns);
	plan_refuse(planning, NULL, hint, "cannot change variable %s: `branch --env` has set it",
		    key);
}

/* A client that ignores the own values of a branch would give it those of the files. */
void branch_values_check_secrets(struct plan *plan, const struct plan_input *input)
{
	if (!input->manifest->ignores_own_values || !input->before || !input->head ||
	    !input->head->lineage || !branch_env_loses_secrets(input->before, input->manifest))
		return;
	*array_add(plan->refusals, plan->n_refusals) = (struct plan_refusal){
		.message = xasprintf(
			"cannot apply the values of branch %s: this ployzctl is too old", plan->ns),
		.hint = xstrdup("use the cluster's version of ployzctl"),
	};
}
