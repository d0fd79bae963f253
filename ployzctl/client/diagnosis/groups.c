/* Groups problems by their cause, their step or their branch, and orders them by harm (pure). */
#include "ployzctl/client/diagnosis/groups.h"

#include "ployzctl/core/screen.h"

static constexpr size_t LISTED_MAX = 3;

bool problem_is_site(const struct problem *problem)
{
	const enum problem_kind kind = problem_kind_of(problem);

	return kind == PROBLEM_SITE_DOWN || kind == PROBLEM_SITE_ERRORS;
}

const char *group_cause_label(const struct problem_group *group)
{
	return problem_kind_of(group->first) == PROBLEM_SITE_ERRORS ? "likely cause" : "cause";
}

/* --- the members of each group */

static const struct problem *find_cause(const struct problem_list *list,
					const struct problem *effect)
{
	if (!list || !effect->cause)
		return nullptr;
	return problem_find(list, &(struct problem){ .kind = effect->cause->kind,
						     .object = effect->cause->object });
}

static struct group_member member_of(const struct problem *problem, const struct problem_list *list,
				     const struct problem_list *known)
{
	const struct problem *cause = find_cause(list, problem) ?: find_cause(known, problem);

	return (struct group_member){ .problem = problem,
				      .root = cause ?: problem,
				      .harm = problem_harm_of(problem),
				      .is_named = !cause || problem_is_site(problem) };
}

/* Equal members keep the order of their list. */
static int compare_members(const void *a, const void *b)
{
	const struct group_member *x = a, *y = b;

	if (x->is_named != y->is_named)
		return x->is_named ? -1 : 1;
	if (x->harm != y->harm)
		return x->harm < y->harm ? -1 : 1;
	return (x->problem > y->problem) - (x->problem < y->problem);
}

static bool belongs_to(const struct group_member *member, const struct problem_group *group)
{
	const struct problem *problem = member->problem, *first = group->first;

	if (problem->branch || first->branch)
		return streq(problem->branch, first->branch);
	if (member->root == group->root)
		return true;
	return member->root == problem && group->root == first && problem->next &&
	       streq(problem->kind, first->kind) && streq(problem->next, first->next);
}

static bool has_member(const struct problem_group *group, const struct problem *problem)
{
	for (size_t i = 0; i < group->count; i++)
		if (group->members[i].problem == problem)
			return true;
	return false;
}

static void place(struct problem_groups *groups, const struct group_member *member,
		  const struct problem_list *list)
{
	struct problem_group *group = nullptr;

	for (size_t i = 0; !group && i < groups->count; i++)
		if (belongs_to(member, &groups->items[i]))
			group = &groups->items[i];
	for (size_t i = 0; !group && !member->is_named && i < groups->count; i++)
		if (has_member(&groups->items[i], member->root))
			group = &groups->items[i];
	if (!group && !member->is_named && !problem_find(list, member->root))
		return;
	if (!group) {
		group = array_add(groups->items, groups->count);
		*group = (struct problem_group){ .harm = member->harm,
						 .first = member->problem,
						 .root = member->root,
						 .next = member->root->next };
	}
	*array_add(group->members, group->count) = *member;
	group->harm = group->first->branch ? HARM_BRANCH : MIN2(group->harm, member->harm);
}

/* --- the folded form */

/* The sentence for several problems of a kind that are `mergeable`. */
static const struct plural {
	enum problem_kind kind;
	const char *noun, *predicate;
} plurals[] = {
	{ PROBLEM_SITE_DOWN, "sites", "are down" },
	{ PROBLEM_SITE_ERRORS, "sites", "answer with errors" },
	{ PROBLEM_CERTIFICATE_MISSING, "hosts", "have no certificate yet" },
	{ PROBLEM_STANDBY_MISSING, "volumes", "lack a standby on another machine" },
	{ PROBLEM_STANDBY_STALE, "the standbys of volumes", "are overdue" },
	{ PROBLEM_VOLUME_UNPROTECTED, "volumes", "have neither a standby nor an off-site backup" },
	{ PROBLEM_DEPLOY_LEFTOVERS, "deploys", "have a pending clean-up" },
	{ PROBLEM_IMAGE_SINGLE_COPY, "the images of services", "have no second copy" },
};

static const struct plural *plural_of(const struct problem *problem)
{
	for (size_t i = 0; problem->mergeable && i < ARRAY_SIZE(plurals); i++)
		if (plurals[i].kind == problem_kind_of(problem))
			return &plurals[i];
	return nullptr;
}

char *problem_short_name(const struct problem *problem)
{
	_cleanup_free_ char *route = problem_part(problem, "ROUTE");
	const size_t host = route ? strcspn(route, "/") : 0;

	if (!route || *route == '*')
		return xstrdup(problem->object ?: "");
	return streq(route + host, "/") ? xstrndup(route, host) : steal(route);
}

/* The errors of a site say nothing new while it is down. */
static bool repeats_outage(const struct problem_group *group, const struct group_member *member)
{
	for (size_t i = 0; member->harm == HARM_ERRORS && i < group->count; i++)
		if (group->members[i].harm == HARM_OUTAGE &&
		    streq(group->members[i].problem->object, member->problem->object))
			return true;
	return false;
}

static void fold(struct problem_group *group)
{
	const struct plural *plural = plural_of(group->first);
	_cleanup_(strv_freep) char **merged = nullptr;
	_cleanup_free_ char *names = nullptr;
	size_t listed = 0;

	for (struct group_member *at = group->members; at < group->members + group->count; at++) {
		if (plural && at->is_named && plural_of(at->problem) == plural)
			strv_push_unique(&merged, problem_short_name(at->problem));
		else if (at->problem == group->first || at->problem == group->cause)
			continue;
		else if (at->is_named && !repeats_outage(group, at) && listed++ < LISTED_MAX)
			at->fold = MEMBER_LISTED;
		else
			at->fold = MEMBER_COUNTED;
		group->n_counted += at->fold == MEMBER_COUNTED;
	}
	names = screen_names(merged);
	if (plural && strv_count(merged) > 1)
		group->heading = xasprintf("%s %s %s", plural->noun, names, plural->predicate);
	else
		group->heading = xstrdup(group->first->what);
}

/* The heading of a branch includes its cause. */
static void fold_branch(struct problem_group *group)
{
	const char *branch = group->first->branch;
	const struct problem *root = group->root;

	if (!group->cause || problem_kind_of(group->first) != PROBLEM_SITE_DOWN)
		group->heading = xasprintf("branch %s: %s", branch, group->first->what);
	else if (problem_kind_of(root) == PROBLEM_MACHINE_UNREACHABLE)
		group->heading = xasprintf("branch %s is down: machine %s does not answer", branch,
					   root->object);
	else if (problem_kind_of(root) == PROBLEM_VOLUME_LOST)
		group->heading =
			xasprintf("branch %s is down: volume %s is lost", branch, root->object);
	else
		group->heading = xasprintf("branch %s is down: %s", branch, root->what);
	for (struct group_member *at = group->members + 1; at < group->members + group->count; at++)
		if (at->problem != group->cause) {
			at->fold = MEMBER_COUNTED;
			group->n_counted++;
		}
}

/* --- the groups */

static void finish(struct problem_group *group, const struct problem_list *list)
{
	if (group->root != group->first && !problem_is_site(group->root))
		group->cause = group->root;
	if (group->harm != HARM_BRANCH) {
		fold(group);
		return;
	}
	fold_branch(group);
	/* A cause outside the branch has a group of its own, with the step. */
	if (!group->root->branch && problem_find(list, group->root))
		group->next = nullptr;
}

struct problem_groups groups_make(const struct problem_list *list, const struct problem_list *known)
{
	_cleanup_free_ struct group_member *all = xcalloc(list->n_problems + 1, sizeof(*all));
	struct problem_groups found = {}, ordered = {};

	for (size_t i = 0; i < list->n_problems; i++)
		all[i] = member_of(&list->problems[i], list, known);
	qsort(all, list->n_problems, sizeof(*all), compare_members);
	for (size_t i = 0; i < list->n_problems; i++)
		place(&found, &all[i], list);
	for (enum problem_harm harm = HARM_OUTAGE; harm <= HARM_BRANCH; harm++)
		for (size_t i = 0; i < found.count; i++)
			if (found.items[i].harm == harm) {
				finish(&found.items[i], list);
				*array_add(ordered.items, ordered.count) = found.items[i];
			}
	free(found.items);
	return ordered;
}

void groups_clear(struct problem_groups *groups)
{
	for (size_t i = 0; i < groups->count; i++) {
		free(groups->items[i].members);
		free(groups->items[i].heading);
	}
	free(groups->items);
}

void groups_order(struct problem_list *list)
{
	_cleanup_(groups_clear) struct problem_groups groups = groups_make(list, nullptr);
	struct problem_list ordered = {};

	for (size_t i = 0; i < groups.count; i++)
		for (size_t j = 0; j < groups.items[i].count; j++)
			*array_add(ordered.problems, ordered.n_problems) =
				*groups.items[i].members[j].problem;
	free(list->problems);
	*list = ordered;
}
