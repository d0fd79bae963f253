/* Finds the branches that have outlived their date, and hides the problems of rehearsals (pure). */
#include "lib/model/rules/expiry.h"
#include "ployzctl/client/diagnosis/diagnosis.h"

#define OVERDUE_USEC (3600 * 1000000ULL)

static void drop_rehearsals(const struct snapshot *snapshot, struct problem_list *problems)
{
	size_t kept = 0;

	for (size_t i = 0; i < problems->n_problems; i++) {
		struct problem *problem = &problems->problems[i];
		_cleanup_free_ char *ns = problem_part(problem, "NAMESPACE");
		_cleanup_free_ char *instance = problem_part(problem, "INSTANCE");
		const struct snapshot_head *at = NULL;

		if (!ns && instance)
			ns = xstrndup(instance, strcspn(instance, "."));
		at = ns ? snapshot_head(snapshot, ns) : NULL;
		if (at && head_is_rehearsal(at->head))
			codec_clear(&problem_schema, problem);
		else
			problems->problems[kept++] = *problem;
	}
	problems->n_problems = kept;
}

void branch_problems(const struct snapshot *snapshot, uint64_t now_usec,
		     struct problem_list *problems)
{
	if (!snapshot)
		return;
	drop_rehearsals(snapshot, problems);
	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;
		const uint64_t usec = expiry_usec(head);

		if (usec && now_usec > usec + OVERDUE_USEC && !head->open)
			problem_date(problem_add(problems, PROBLEM_BRANCH_OVERDUE,
						 OBJECT_OF(head->ns),
						 next_step_new("run `ployzctl ns rm %s --volumes`",
							       head->ns),
						 "branch %s has expired, but has not been removed",
						 head->ns),
				     head->lineage->expires);
	}
}
