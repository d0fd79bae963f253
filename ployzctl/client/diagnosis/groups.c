/* Reads an ordered list of problems as groups, each with one cause and one step (pure). */
#include "ployzctl/client/diagnosis/diagnosis.h"

bool problem_is_site(const struct problem *problem)
{
	const enum problem_kind kind = problem_kind_of(problem);

	return kind == PROBLEM_SITE_DOWN || kind == PROBLEM_SITE_ERRORS;
}

bool problem_follows(const struct problem *problem, const struct problem *cause)
{
	return problem->cause && streq(problem->cause->kind, cause->kind) &&
	       streq(problem->cause->object, cause->object);
}

bool groups_next(const struct problem_list *list, struct problem_group *group)
{
	const struct problem *end = NULL;

	if (!list->n_problems)
		return false;
	end = list->problems + list->n_problems;
	if (group->end == end)
		return false;
	group->first = group->cause = group->end ?: list->problems;
	while (group->cause->cause && group->cause + 1 < end)
		group->cause++;
	group->end = group->cause + 1;
	while (group->end < end && problem_follows(group->end, group->cause))
		group->end++;
	return true;
}

size_t groups_count(const struct problem_list *list)
{
	size_t count = 0;

	for (struct problem_group group = { 0 }; groups_next(list, &group);)
		count++;
	return count;
}

const char *groups_cause_label(const char *effect_kind)
{
	return streq(effect_kind, problem_kind_name(PROBLEM_SITE_ERRORS)) ? "likely cause"
									  : "cause";
}
