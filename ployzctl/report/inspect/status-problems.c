/* Prints the problems for `status` and `doctor`: the effect, then the cause, then one step. */
#include "ployzctl/client/deploy/spares.h"
#include "ployzctl/core/screen.h"
#include "ployzctl/report/inspect/inspect.h"

/* The most folded problems that are listed for one cause. */
#define STATUS_FOLDED 3
#define DOCTOR_FOLDED 10

/* Prints the rest of the group, each line after `label`. Other users of one disk say nothing new.
 */
static void print_folded(const struct problem_group *group, const char *label, size_t limit)
{
	size_t count = 0;

	for (const struct problem *problem = group->first + 1; problem < group->end; problem++)
		if (problem != group->cause && !problem->device && count++ < limit)
			terminal_line(stdout, "%s%s", label, problem->what);
	if (count > limit)
		terminal_line(stdout, "%s%zu more, which `ployzctl status -v` lists", label,
			      count - limit);
}

static void list_group(const struct problem_group *group, bool all)
{
	_cleanup_free_ char *cause = problem_text(group->cause);

	if (group->first == group->cause) {
		terminal_line(stdout, "  %s", cause);
	} else {
		terminal_line(stdout, "  %s", group->first->what);
		terminal_line(stdout, "    %s: %s", groups_cause_label(group->first->kind), cause);
	}
	if (!all) {
		print_folded(group, "    also: ", STATUS_FOLDED);
		return;
	}
	for (const struct problem *problem = group->first + 1; problem < group->end; problem++) {
		_cleanup_free_ char *text = problem_text(problem);

		if (problem != group->cause)
			terminal_line(stdout, "    also: %s",
				      streq(problem->next, group->cause->next) ? problem->what
									       : text);
	}
}

void status_list_problems(const struct problem_list *problems, bool all)
{
	terminal_newline(stdout);
	terminal_line(stdout, "PROBLEMS");
	if (!problems->n_problems)
		terminal_line(stdout, "  none");
	for (struct problem_group group = { 0 }; groups_next(problems, &group);)
		list_group(&group, all);
}

static void print_next(const char *next)
{
	if (fit_is_screen(stdout))
		screen_print_steps(stdout, "  next   ", next);
	else
		terminal_line(stdout, "  next   %s", next);
}

size_t status_list_notes(const struct problem_list *notes, bool all)
{
	const size_t count = notes->n_problems, shown = all ? count : MIN2(count, 1);

	for (size_t i = 0; i < shown; i++) {
		terminal_line(stdout, "note: %s", notes->problems[i].what);
		print_next(notes->problems[i].next);
	}
	if (shown < count)
		terminal_line(stdout, "  also   %zu more, which `ployzctl status -v` lists",
			      count - shown);
	return 2 * shown + (shown < count);
}

static void print_group(const struct status *status, const struct problem_group *group)
{
	const struct problem *cause = group->cause;
	_cleanup_free_ char *age = age_of(cause->since, status->now_usec);

	terminal_line(stdout, "%s", group->first->what);
	if (group->first != cause)
		terminal_line(stdout, "  %s  %s", groups_cause_label(group->first->kind),
			      cause->what);
	if (age)
		terminal_line(stdout, "  since  %s (%s)", cause->since, age);
	if (cause->next)
		print_next(cause->next);
	print_folded(group, "  also   ", status->ctl->options.verbose ? SIZE_MAX : DOCTOR_FOLDED);
}

/* A note is advice, and does not change the exit code. Returns false if the session has ended. */
static bool find_notes(const struct status *status, struct problem_list *notes)
{
	status_notes(status, notes);
	return status->lacks_key || status->leaderless ||
	       spares_note(&status->workload, notes) >= 0;
}

static void print_notes(const struct status *status, const struct problem_list *notes)
{
	if (!status->ctl->options.json) {
		status_list_notes(notes, true);
		return;
	}
	for (size_t i = 0; i < notes->n_problems; i++) {
		json_t *json = codec_encode(&problem_schema, &notes->problems[i]);

		json_object_set_new(json, "note", json_true());
		session_json_value(json);
	}
}

void status_print_problems(const struct status *status, const struct problem_list *problems)
{
	bool json = status->ctl->options.json;

	if (!problems->n_problems && status->n_observed && !json)
		terminal_line(stdout, "no problems: %zu daemons answer", status->n_observed);
	for (size_t i = 0; json && i < problems->n_problems; i++)
		session_json(&problem_schema, &problems->problems[i]);
	for (struct problem_group group = { 0 }; !json && groups_next(problems, &group);)
		print_group(status, &group);
}

void status_print_doctor(const struct status *status, struct problem_list *problems)
{
	_cleanup_(problem_list_clear) struct problem_list notes = { NULL, 0 };

	status_check_hosts(status, problems, &notes);
	if (screen_is_brief(status->ctl)) {
		find_notes(status, &notes);
		status_print_digest(status, problems, &notes);
		if (!problems->n_problems)
			status_print_problems(status, problems);
		return;
	}
	status_print_problems(status, problems);
	if (find_notes(status, &notes))
		print_notes(status, &notes);
}
