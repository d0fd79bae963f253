/* The sequence that init and join share: check, plan, execute, and undo after a failure. */
#include "ployzctl/cluster/setup/setup.h"

/* Undoes the steps. Continues after a failure, so that as little as possible is left behind. */
static int undo(struct setup *setup, const struct steps *done, size_t begun, int code)
{
	_cleanup_(steps_clear) struct steps steps = { NULL, 0 };
	bool complete = true;

	bus_free(steal(setup->ctl->bus));
	plan_undo(setup, done->list, begun, &steps);
	if (setup->survey.system && steps.count)
		terminal_line(stderr, "%sundoing the changes",
			      code == EXIT_INTERRUPTED ? "interrupted; " : "");
	for (size_t i = 0; i < steps.count; i++)
		complete &= step_run(setup, &steps, i) == 0;
	if (!complete)
		return session_refuse(FAILURE_CLEANUP_PENDING,
				      setup->survey.cluster ? "run `ployzctl doctor`"
							    : "run `ployzctl uninit`",
				      "cannot undo every change: a step failed");
	if (setup->survey.system)
		terminal_line(stderr, "this machine is unchanged");
	return code;
}

static int execute(struct setup *setup, const struct steps *steps)
{
	size_t begun = 0;
	int code = 0;

	while (!code && begun < steps->count)
		code = setup->ctl->signalled && !setup->admission ? EXIT_INTERRUPTED
								  : step_run(setup, steps, begun++);
	if (!code)
		return 0;
	if (!setup->admission)
		return undo(setup, steps, begun, code);
	return session_refuse(
		FAILURE_CLEANUP_PENDING,
		"run `systemctl enable --now " SETUP_TARGET
		"` within 10 minutes, then `ployzctl doctor`",
		"cannot complete the join: this machine was admitted, but is not ready");
}

int setup_run(struct setup *setup)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(steps_clear) struct steps steps = { NULL, 0 };
	int code = process_prepare(setup->ctl);

	if (code)
		return code;
	if (plan_check_options(&setup->options, &failure) < 0 || survey_take(setup, &failure) < 0 ||
	    check_machine(setup, &failure) < 0)
		return session_report(&failure);
	plan_setup(setup, &steps);
	if (setup->survey.system || setup->ctl->options.dry_run)
		steps_print(setup, &steps);
	return setup->ctl->options.dry_run ? -1 : execute(setup, &steps);
}

static bool has_enabled_target(const struct setup *setup)
{
	return plan_starts(setup) && !strv_contains(setup->survey.enabled, SETUP_TARGET);
}

void setup_print_result(const struct setup *setup)
{
	const struct survey *survey = &setup->survey;
	const struct engine_kind *engine = engine_kind_find(survey->settings.engine);
	_cleanup_free_ char *gateway = strv_join(survey->settings.gateway_http, ", ");

	if (!plan_starts(setup)) {
		terminal_line(stdout, "  start    systemctl enable --now " SETUP_TARGET);
		terminal_line(stdout, "  check    ployzctl status");
		return;
	}
	terminal_line(stdout, "  enabled  %s",
		      has_enabled_target(setup) ? SETUP_TARGET
						: "nothing: " SETUP_TARGET " was already enabled");
	terminal_line(stdout, "  engine   %s%s", engine ? engine->name : survey->settings.engine,
		      engine ? ", which starts with " SETUP_TARGET : "");
	terminal_line(stdout, "  gateway  %s%s", gateway,
		      survey->settings.gateway_ipv6 ? ", also on IPv6" : "");
	for (const char *const *unit = ARGV(SETUP_UNUSED); *unit; unit++)
		if (strv_contains(survey->enabled, *unit))
			terminal_line(stdout,
				      "  unused   %s is enabled, but Ployz does not need it",
				      *unit);
	terminal_line(stdout, "  check    ployzctl status");
}

void setup_print_json(const struct setup *setup, json_t *result)
{
	json_object_set_new(result, "enabled",
			    json_pack("[s*]", has_enabled_target(setup) ? SETUP_TARGET : NULL));
	json_object_set_new(result, "engine", json_string(setup->survey.settings.engine));
	session_json_value(result);
}
