/* Prints the short form of the problems and notes, which a terminal gets without -v. */
#include "ployzctl/client/diagnosis/digest.h"
#include "ployzctl/core/screen.h"
#include "ployzctl/report/inspect/inspect.h"

static void print_item(const struct status *status, const struct digest_item *item,
		       const char *prefix)
{
	const struct digest_source *first = item->first;
	const int indent = (int)strspn(prefix, " ");
	_cleanup_free_ char *age = age_of(first->root->problem->since, status->now_usec);
	_cleanup_free_ char *since = age ? xasprintf(" (for %s)", age) : NULL;
	_cleanup_free_ char *label = xasprintf("%*s  next   ", indent, "");

	terminal_line(stdout, "%s%s%s", prefix, item->what, since ?: "");
	if (item->cause)
		terminal_line(stdout, "%*s  %s  %s", indent, "",
			      groups_cause_label(first->problem->kind), item->cause);
	for (char **also = item->also; also && *also; also++)
		terminal_line(stdout, "%*s  also   %s", indent, "", *also);
	if (item->folded)
		terminal_line(stdout, "%*s  also   %zu more, which -v lists", indent, "",
			      strv_count(item->folded));
	screen_print_steps(stdout, label, item->next);
}

void status_list_digest(const struct status *status, const struct digest *digest)
{
	terminal_newline(stdout);
	terminal_line(stdout, "PROBLEMS");
	for (size_t i = 0; i < digest->n_items; i++)
		print_item(status, &digest->items[i], "  ");
}

static bool has_branch(const struct digest *digest, const char *branch)
{
	for (size_t i = 0; branch && i < digest->n_items; i++)
		if (streq(digest->items[i].first->brief->branch, branch))
			return true;
	return false;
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

/* The item of a branch stands for its notes too. */
void status_print_digest(const struct status *status, const struct problem_list *problems,
			 const struct problem_list *notes)
{
	_cleanup_(digest_clear) struct digest digest = { 0 }, advice = { 0 };

	digest_of_list(status, problems, &digest);
	digest_of_list(status, notes, &advice);
	for (size_t i = 0; i < digest.n_items; i++)
		print_item(status, &digest.items[i], "");
	for (size_t i = 0; i < advice.n_items; i++)
		if (!has_branch(&digest, advice.items[i].first->brief->branch))
			print_item(status, &advice.items[i], "note: ");
	if (problems->n_problems)
		print_result(status, problems);
}
