/* `ployzctl describe`: prints the overview within its size limit. */
#include "ployzctl/report/overview/overview.h"

/* These problems may be the reason why the bus cannot be used. */
static void report_local(const struct ployzctl *ctl)
{
	_cleanup_(problem_list_clear) struct problem_list local = { 0 };

	status_check_local(ctl, &local);
	for (size_t i = 0; i < local.n_problems; i++)
		session_refuse(FAILURE_FAILED, local.problems[i].next, "%s",
			       local.problems[i].what);
}

static void print_text(const struct overview *overview)
{
	_cleanup_(strv_freep) char **lines = overview_lines(overview);

	fit_enable(false); /* wrapping would add to the size */
	for (char **line = lines; *line; line++)
		terminal_verbatim(stdout, "%s", *line);
}

int verb_describe(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(overview_freep) struct overview *overview = NULL;
	const int code = session_open(ctl);

	if (code) {
		report_local(ctl);
		return code;
	}
	if (overview_gather(ctl, command->words[0], &overview, &failure) < 0)
		return await_report(ctl, &failure);
	overview_abridge(overview, ctl->options.json ? OVERVIEW_JSON : OVERVIEW_TEXT);
	if (ctl->options.json)
		session_json(&overview_schema, overview);
	else
		print_text(overview);
	return overview->totals.problems ? EXIT_NO : EXIT_DONE;
}
