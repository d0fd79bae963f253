/* Prints the groups of problems for `status` and `doctor`: the effect, the cause, and one step. */
#include "ployzctl/client/deploy/spares.h"
#include "ployzctl/core/screen.h"
#include "ployzctl/report/inspect/inspect.h"

#define EFFECTS_MAX 10 /* that a pipe gets for one cause, without -v */

static void print_next(int indent, const char *next)
{
	_cleanup_free_ char *label = xasprintf("%*s  next   ", indent, "");

	if (fit_is_screen(stdout))
		screen_print_steps(stdout, label, next);
	else if (next)
		terminal_line(stdout, "%s%s", label, next);
}

static void print_folded(const struct status *status, const struct problem_group *group,
			 const char *prefix)
{
	const int indent = (int)strspn(prefix, " ");
	_cleanup_free_ char *age = age_of(group->root->since, status->now_usec);
	_cleanup_free_ char *since = age ? xasprintf(" (for %s)", age) : NULL;

	terminal_line(stdout, "%s%s%s", prefix, group->heading, since ?: "");
	if (group->cause && group->harm != HARM_BRANCH)
		terminal_line(stdout, "%*s  %s  %s", indent, "", group_cause_label(group),
			      group->cause->what);
	print_next(indent, group->next);
	for (size_t i = 0; i < group->count; i++)
		if (group->members[i].fold == MEMBER_LISTED)
			terminal_line(stdout, "%*s  also   %s", indent, "",
				      group->members[i].problem->what);
	if (group->n_counted)
		terminal_line(stdout, "%*s  also   %zu more, which -v lists", indent, "",
			      group->n_counted);
}

/* Prints the members below the first one and its cause, each after `label`. A member with a step of
 * its own has it on its line; a mere effect only with -v. */
static void print_others(const struct problem_group *group, const char *label, bool verbose)
{
	size_t listed = 0, left = 0;

	for (size_t i = 1; i < group->count; i++) {
		const struct group_member *member = &group->members[i];
		const struct problem *problem = member->problem;
		const bool has_step =
			(verbose || member->root == problem) && !streq(problem->next, group->next);
		_cleanup_free_ char *text =
			next_append(problem->what, has_step ? problem->next : NULL);

		if (problem == group->cause)
			continue;
		/* The other users of one disk say nothing new. */
		if (verbose || member->is_named || (!problem->device && listed++ < EFFECTS_MAX))
			terminal_line(stdout, "%s%s", label, text);
		else
			left += !problem->device;
	}
	if (left)
		terminal_line(stdout, "%s%zu more, which -v lists", label, left);
}

static void print_unfolded(const struct status *status, const struct problem_group *group,
			   const char *prefix)
{
	_cleanup_free_ char *age = age_of(group->root->since, status->now_usec);

	terminal_line(stdout, "%s%s", prefix, group->first->what);
	if (group->cause)
		terminal_line(stdout, "  %s  %s", group_cause_label(group), group->cause->what);
	if (age)
		terminal_line(stdout, "  since  %s (%s)", group->root->since, age);
	print_next(0, group->next);
	print_others(group, "  also   ", status->ctl->options.verbose);
}

/* --- status */

static void list_unfolded(const struct problem_group *group, bool verbose)
{
	_cleanup_free_ char *text = next_append((group->cause ?: group->first)->what, group->next);

	terminal_line(stdout, "  %s", group->cause ? group->first->what : text);
	if (group->cause)
		terminal_line(stdout, "    %s: %s", group_cause_label(group), text);
	print_others(group, "    also: ", verbose);
}

void status_list_problems(const struct status *status, const struct problem_groups *groups)
{
	terminal_newline(stdout);
	terminal_line(stdout, "PROBLEMS");
	if (!groups->count)
		terminal_line(stdout, "  none");
	for (size_t i = 0; i < groups->count; i++)
		if (screen_is_brief(status->ctl))
			print_folded(status, &groups->items[i], "  ");
		else
			list_unfolded(&groups->items[i], status->ctl->options.verbose);
}

size_t status_list_notes(const struct problem_list *notes, bool all)
{
	const size_t count = notes->n_problems, shown = all ? count : MIN2(count, 1);

	for (size_t i = 0; i < shown; i++) {
		terminal_line(stdout, "note: %s", notes->problems[i].what);
		print_next(0, notes->problems[i].next);
	}
	if (shown < count)
		terminal_line(stdout, "  also   %zu more, which `ployzctl status -v` lists",
			      count - shown);
	return 2 * shown + (shown < count);
}

/* --- doctor */

/* With `problems`, the list has their notes. Beside a problem, a terminal gets only one note. */
static void print_list(const struct status *status, const struct problem_list *list,
		       const struct problem_list *problems)
{
	_cleanup_(groups_clear) struct problem_groups groups = groups_make(list, NULL);
	const char *prefix = problems ? "note: " : "";
	const bool json = status->ctl->options.json, brief = screen_is_brief(status->ctl);
	const size_t most = brief && problems && problems->n_problems ? 1 : SIZE_MAX;

	for (size_t i = 0; json && i < list->n_problems; i++) {
		json_t *row = codec_encode(&problem_schema, &list->problems[i]);

		if (problems)
			json_object_set_new(row, "note", json_true());
		session_json_value(row);
	}
	for (size_t i = 0; !json && i < MIN2(groups.count, most); i++)
		(brief ? print_folded : print_unfolded)(status, &groups.items[i], prefix);
	if (!json && groups.count > most)
		terminal_line(stdout, "note: %zu more, which -v lists", groups.count - most);
}

void status_print_problems(const struct status *status, const struct problem_list *problems)
{
	if (!problems->n_problems && status->n_observed && !status->ctl->options.json)
		terminal_line(stdout, "no problems: %zu daemons answer", status->n_observed);
	print_list(status, problems, NULL);
}

static bool has_site_problem(const struct problem_list *problems, const char *ns)
{
	for (size_t i = 0; i < problems->n_problems; i++) {
		_cleanup_free_ char *own = problem_part(&problems->problems[i], "NAMESPACE");

		if (problem_is_site(&problems->problems[i]) && streq(own, ns))
			return true;
	}
	return false;
}

static void add_down(const struct status *status, const struct head *head, char ***services)
{
	for (size_t i = 0; i < head->n_services; i++) {
		const struct tally tally =
			readiness_service(&status->workload, head, &head->services[i], NULL);

		if (tally.wanted && !tally.ready)
			strv_push(services, xasprintf("%s/%s", head->ns, head->services[i].name));
	}
}

/* Leaves out the branches, and everything while the store does not answer. */
static void print_result(const struct status *status, const struct problem_list *problems)
{
	_cleanup_(strv_freep) char **ready = NULL, **down = NULL;
	_cleanup_free_ char *namespaces = NULL, *services = NULL;

	for (size_t i = 0; !status->snapshot->mirror && i < status->snapshot->n_heads; i++) {
		const struct head *head = status->snapshot->heads[i].head;
		const struct tally tally = readiness_namespace(&status->workload, head, NULL);

		if (head->lineage)
			continue;
		if (tally.wanted && tally.ready >= tally.wanted &&
		    !has_site_problem(problems, head->ns))
			strv_push(&ready, xstrdup(head->ns));
		add_down(status, head, &down);
	}
	namespaces = screen_phrase("namespace", "namespaces", ready);
	services = screen_phrase("service", "services", down);
	if (ready)
		terminal_line(stdout, "ready: all replicas of %s", namespaces);
	if (down)
		terminal_line(stdout, "without a ready replica: %s", services);
}

/* A note is advice, and does not change the exit code. */
void status_print_doctor(const struct status *status, struct problem_list *problems)
{
	_cleanup_(problem_list_clear) struct problem_list notes = { NULL, 0 };
	const struct ployzctl *ctl = status->ctl;

	status_check_hosts(status, problems, &notes);
	groups_order(problems);
	status_print_problems(status, problems);
	status_notes(status, &notes);
	if (!status->lacks_key && !status->leaderless && spares_note(&status->workload, &notes) < 0)
		return;
	status_conclude(status, &notes);
	print_list(status, &notes, problems);
	if (problems->n_problems && !ctl->options.json &&
	    (screen_is_brief(ctl) || ctl->options.verbose))
		print_result(status, problems);
}
