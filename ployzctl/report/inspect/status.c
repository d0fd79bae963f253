/* `ployzctl status` and `doctor`: report the problems and the state of the cluster. */
#include "ployzctl/core/older.h"
#include "ployzctl/report/inspect/inspect.h"

static const struct config_row rows[] = {
	OPTION_VERBOSE("show every machine, service, stream and daemon, and the last deploys"),
	CONFIG_END,
};
const struct verb_options options_status = { rows, 0, NULL };
static const struct config_row doctor_rows[] = {
	OPTION_VERBOSE("list every problem of each group, with its own step"),
	CONFIG_END,
};
const struct verb_options options_doctor = { doctor_rows, 0, NULL };

/* An agentd that answers nothing at all is listed as a problem. */
static void print_untested(const struct status *status)
{
	for (size_t i = 0; i < status->n_observed; i++) {
		const struct observed *o = &status->observed[i];
		const char *why = pairs_get(&status->untested, o->machine);

		if (why && o->answer && streq(o->daemon, "agentd"))
			terminal_line(stderr, "cannot test the firewall of machine %s: %s",
				      o->machine, why);
	}
}

/* An engine that stays silent is a problem of its agentd. */
static void print_slow(const struct workload *workload)
{
	for (size_t i = 0; i < workload->n_responses; i++)
		if (workload->responses[i].slow && workload->responses[i].contact == CONTACT_FACTS)
			terminal_line(
				stderr,
				"warning: machine %s is slow: its container engine has not listed "
				"the containers in time; run `ployzctl top` to see the load",
				workload->responses[i].machine);
}

static void print_text(const struct status *status, const struct problem_list *problems)
{
	_cleanup_(problem_list_clear) struct problem_list notes = { NULL, 0 };
	const bool verbose = status->ctl->options.verbose;

	if (verbose)
		status_print(status, problems);
	else
		status_print_brief(status, problems);
	status_site_notes(status, &notes);
	status_list_notes(&notes, verbose);
}

static int print_json(const struct status *status, const struct problem_list *problems)
{
	_cleanup_json_ json_t *json = status_json(status, problems);
	const json_t *heads = json_object_get(json_object_get(json, "intent"), "namespaces");
	const int r = older_add_manifests(status->ctl, heads, status->snapshot->mirror);

	if (r == 0)
		session_json_value(steal(json));
	return r;
}

static int report(struct ployzctl *ctl, bool doctor)
{
	_cleanup_(status_clear) struct status status = { .ctl = ctl, .doctor = doctor };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(problem_list_freep) struct problem_list *problems = NULL;
	const int code = session_open(ctl);

	if (!ctl->options.json && (doctor || !ctl->options.verbose))
		status.extent = EXTENT_PROBLEMS;
	status_check_local(ctl, &status.local);
	if (code) {
		status_print_problems(&status, &status.local);
		return code;
	}
	if (status_gather_settled(&status, &failure) < 0)
		return await_report(ctl, &failure);
	problems = status_problems(&status);
	if (doctor)
		status_print_doctor(&status, problems);
	else if (!ctl->options.json)
		print_text(&status, problems);
	else if (print_json(&status, problems) < 0)
		return await_report(ctl, NULL);
	if (status.lacks_key)
		terminal_line(stderr,
			      "cannot check leases, store usage, routing tables or firewalls: an "
			      "operator key is required");
	else
		print_untested(&status);
	print_slow(&status.workload);
	return problems->n_problems ? EXIT_NO : EXIT_DONE;
}

int verb_status(struct ployzctl *ctl, _unused_ const struct command *command)
{
	return report(ctl, false);
}

int verb_doctor(struct ployzctl *ctl, _unused_ const struct command *command)
{
	return report(ctl, true);
}
