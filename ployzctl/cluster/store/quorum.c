/* `ployzctl quorum`, `recover` and `upgrade plan`: show and change which machines run the store. */
#include "ployzctl/client/quorum/quorum.h"
#include "ployzctl/client/quorum/upgrade-path.h"
#include "ployzctl/cluster/store/store.h"

struct quorum_options {
	char **with;
	char *from;
	bool force;
};
static const struct config_row seat_rows[] = {
	{ "with", CONFIG_STRV, offsetof(struct quorum_options, with), NULL, "MACHINE",
	  "place new stores only on MACHINE; may be repeated", 0, 0 },
	{ "force", CONFIG_BOOL, offsetof(struct quorum_options, force), NULL, NULL,
	  "accept a machine that shares a zone, runs a different version or has a slow link", 0,
	  0 },
	OPTION_VERBOSE("print each step, and the streams"),
	CONFIG_END,
};
const struct verb_options options_quorum_seat = { seat_rows, sizeof(struct quorum_options), NULL };
static const struct config_row recover_rows[] = {
	{ "from", CONFIG_STRING, offsetof(struct quorum_options, from), NULL, "MACHINE",
	  "use the mirrors of MACHINE instead of the freshest ones", 0, 0 },
	OPTION_YES(""),
	OPTION_VERBOSE("print each step, and the streams"),
	CONFIG_END,
};
const struct verb_options options_recover = { recover_rows, sizeof(struct quorum_options), NULL };

/* --- printing a plan */

/* Returns the exit code, after printing the quorum's problem if it has one. */
static int report_problem(const struct ployzctl *ctl, const struct quorum_plan *plan,
			  const char *hint)
{
	const struct probed_machine *self = quorum_plan_machine(plan, ctl->machine);
	_cleanup_free_ char *problem = quorum_problem(plan);

	if (!problem)
		return EXIT_DONE;
	if (self && self->life_cycle == MACHINE_REMOVED)
		hint = "run the command on a member, because this machine was removed from the "
		       "cluster";
	return session_refuse(plan->n_streams == STREAMS_COUNT ? FAILURE_NOT_READY
							       : FAILURE_NO_QUORUM,
			      hint, "%s", problem);
}

/* Whether meshd answers on a majority of the machines that run a replicated store. */
static bool may_be_electing(const struct quorum_plan *plan)
{
	size_t up = 0;

	for (size_t i = 0; i < plan->n_machines; i++)
		up += plan->machines[i].probe &&
		      quorum_seat(plan->current, plan->machines[i].machine);
	return plan->current->n_seats > 1 && 2 * up > plan->current->n_seats;
}

static int show(const struct ployzctl *ctl, const struct quorum_plan *plan)
{
	_cleanup_free_ char *summary = quorum_plan_summary(plan, NULL);

	if (ctl->options.json) {
		session_json(&quorum_plan_schema, plan);
	} else {
		quorum_machines_table(stdout, plan);
		if (plan->n_streams) {
			terminal_newline(stdout);
			quorum_streams_table(stdout, plan);
		}
		terminal_newline(stdout);
		terminal_line(stdout, "%s", summary);
	}
	if (plan->n_streams < STREAMS_COUNT && !plan->running && may_be_electing(plan)) {
		_cleanup_free_ char *journal = next_journal("store");
		_cleanup_free_ char *hint =
			xasprintf("most of its machines are up, so it may be electing a leader; if "
				  "it is still down in 30 s, see `%s` on them",
				  journal);

		return report_problem(ctl, plan, hint);
	}
	if (plan->n_streams < STREAMS_COUNT && !plan->running)
		return report_problem(ctl, plan,
				      "start the machines that run the store; if they are lost, "
				      "run `ployzctl recover`");
	return report_problem(ctl, plan, "run `ployzctl status` to see the next step");
}

static int show_order(const struct ployzctl *ctl, const struct quorum_plan *plan)
{
	_cleanup_free_ char *text = plan->order ? quorum_order_text(plan) : NULL;

	if (plan->running)
		return report_problem(ctl, plan, "repeat the command when the change has finished");
	if (ctl->options.json) {
		session_json(&quorum_plan_schema, plan);
	} else {
		quorum_machines_table(stdout, plan);
		terminal_line(stdout, "plan: %s", text ? text : "nothing to change");
	}
	return plan->order ? EXIT_NO : EXIT_DONE;
}

static int show_upgrade(const struct ployzctl *ctl, const struct quorum_plan *plan)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (ctl->options.json)
		session_json(&quorum_plan_schema, plan);
	else
		upgrade_table(stdout, plan);
	if (upgrade_path_check_cluster(plan, &failure) < 0)
		return session_report(&failure);
	if (!ctl->options.json && ctl->context.logs)
		terminal_line(stdout, "a development cluster has no packages; to upgrade it, stop "
				      "`ployzctl dev`, and start that of the new version");
	else if (!ctl->options.json)
		terminal_line(stdout, "upgrade one machine at a time, in this order; use `ployzctl "
				      "upgrade run` to do so automatically");
	return report_problem(ctl, plan, "fix this before the upgrade");
}

/* --- the verbs */

/* Prints the plan of a request with `print`, which returns the exit code. */
static int inspect(struct ployzctl *ctl, const struct quorum_request *request,
		   int (*print)(const struct ployzctl *ctl, const struct quorum_plan *plan))
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(quorum_plan_freep) struct quorum_plan *plan = NULL;
	int code = session_open(ctl);

	if (code)
		return code;
	if (quorum_task_plan(ctl, request, &plan, &failure) < 0)
		return await_report(ctl, &failure);
	return print(ctl, plan);
}

static int change(const struct quorum_task *task)
{
	return session_open(task->ctl) ?: quorum_task_run(task);
}

static int take_count(const struct command *command, struct quorum_request *ret)
{
	const struct quorum_options *options = command->options;

	*ret = (struct quorum_request){ .verb = QUORUM_SET,
					.with = options->with,
					.force = options->force };
	if (int_parse(command->words[0], 0, INT32_MAX, &ret->count) == 0)
		return 0;
	return session_refuse(FAILURE_INVALID, "choose 1, 3 or 5",
			      "cannot use '%s' as the number of stores: not a number",
			      command->words[0]);
}

int verb_quorum_show(struct ployzctl *ctl, _unused_ const struct command *command)
{
	return inspect(ctl, &(struct quorum_request){ .verb = QUORUM_SHOW }, show);
}

int verb_quorum_plan(struct ployzctl *ctl, const struct command *command)
{
	struct quorum_request request;

	return take_count(command, &request) ?: inspect(ctl, &request, show_order);
}

int verb_quorum_set(struct ployzctl *ctl, const struct command *command)
{
	struct quorum_task task = { .ctl = ctl };

	return take_count(command, &task.request) ?: change(&task);
}

int verb_quorum_replace(struct ployzctl *ctl, const struct command *command)
{
	const struct quorum_options *options = command->options;
	const struct quorum_task task = { .ctl = ctl,
					  .request = { .verb = QUORUM_REPLACE,
						       .machine = command->words[0],
						       .with = options->with,
						       .force = options->force } };

	return change(&task);
}

int verb_quorum_step_down(struct ployzctl *ctl, const struct command *command)
{
	const struct quorum_task task = {
		.ctl = ctl, .request = { .verb = QUORUM_STEP_DOWN, .machine = command->words[0] }
	};

	return change(&task);
}

int verb_recover(struct ployzctl *ctl, const struct command *command)
{
	const struct quorum_options *options = command->options;
	const struct quorum_task task = {
		.ctl = ctl,
		.request = { .verb = QUORUM_RECOVER, .machine = options->from },
		.confirm = quorum_confirm_recovery,
	};
	const int code = options->from ? machine_argument(options->from) : 0;

	return code ? code : change(&task);
}

int verb_upgrade_plan(struct ployzctl *ctl, _unused_ const struct command *command)
{
	return inspect(ctl, &(struct quorum_request){ .verb = QUORUM_SHOW }, show_upgrade);
}
