/* `ployzctl quorum`, `recover` and `upgrade plan`: show and change which machines run the store. */
#include "ployzctl/cluster/cluster.h"

struct quorum_options {
	char **with;
	char *from;
	bool force, yes;
};
static const struct config_row seat_rows[] = {
	{ "with", CONFIG_STRV, offsetof(struct quorum_options, with), NULL, "MACHINE",
	  "place new stores only on MACHINE; may be repeated", 0, 0 },
	{ "force", CONFIG_BOOL, offsetof(struct quorum_options, force), NULL, NULL,
	  "accept a machine that shares a zone, runs a different version or has a slow link", 0,
	  0 },
	CONFIG_END,
};
static const struct config_row recover_rows[] = {
	{ "from", CONFIG_STRING, offsetof(struct quorum_options, from), NULL, "MACHINE",
	  "use the mirrors of MACHINE instead of the freshest ones", 0, 0 },
	{ "yes", CONFIG_BOOL, offsetof(struct quorum_options, yes), NULL, NULL,
	  "do not ask for confirmation", 0, 0 },
	CONFIG_END,
};
static const struct config_row no_rows[] = { CONFIG_END };

/* --- printing a plan */

/* Prints `table`, or the plan with --json, and frees `table`. Returns false with --json, in which
 * case the caller must print no further text. */
static bool print_plan(const struct quorum_task *task, const struct quorum_plan *plan, char *table)
{
	if (task->ctl->options.json)
		session_json(&quorum_plan_schema, plan);
	else
		fputs(table, stdout);
	free(table);
	return !task->ctl->options.json;
}

static bool end_with_problem(struct quorum_task *task, const struct quorum_plan *plan,
			     const char *hint)
{
	const struct probed_machine *self = quorum_plan_machine(plan, task->ctl->machine);
	_cleanup_free_ char *problem = quorum_problem(plan);

	if (self && self->life_cycle == MACHINE_REMOVED)
		hint = "run the command on a member, because this machine was removed from the "
		       "cluster";
	fflush(stdout);
	session_end(task->ctl,
		    problem ? session_refuse(plan->n_streams == STREAMS_COUNT ? FAILURE_NOT_READY
									      : FAILURE_NO_QUORUM,
					     hint, "%s", problem)
			    : EXIT_DONE);
	return false;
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

static bool show(struct quorum_task *task, const struct quorum_plan *plan)
{
	_cleanup_free_ char *streams = quorum_streams_table(plan);
	_cleanup_free_ char *summary = quorum_plan_summary(plan, NULL);

	if (print_plan(task, plan, quorum_machines_table(plan))) {
		if (plan->n_streams)
			printf("\n%s", streams);
		puts("");
		terminal_line(stdout, "%s", summary);
	}
	if (plan->n_streams < STREAMS_COUNT && !plan->running && may_be_electing(plan)) {
		_cleanup_free_ char *journal = next_journal("store");
		_cleanup_free_ char *hint =
			xasprintf("most of its machines are up, so it may be electing a leader; if "
				  "it is still down in 30 s, see `%s` on them",
				  journal);

		return end_with_problem(task, plan, hint);
	}
	if (plan->n_streams < STREAMS_COUNT && !plan->running)
		return end_with_problem(task, plan,
					"start the machines that run the store; if they are lost, "
					"run `ployzctl recover`");
	return end_with_problem(task, plan, "run `ployzctl status` to see the next step");
}

static bool show_order(struct quorum_task *task, const struct quorum_plan *plan)
{
	_cleanup_free_ char *text = plan->order ? quorum_order_text(plan) : NULL;

	if (plan->running)
		return end_with_problem(task, plan,
					"repeat the command when the change has finished");
	if (print_plan(task, plan, quorum_machines_table(plan)))
		terminal_line(stdout, "plan: %s", text ? text : "nothing to change");
	session_end(task->ctl, plan->order ? EXIT_NO : EXIT_DONE);
	return false;
}

static bool show_upgrade(struct quorum_task *task, const struct quorum_plan *plan)
{
	if (print_plan(task, plan, upgrade_table(plan)))
		puts("upgrade one machine at a time, in this order; use `ployzctl upgrade run` to "
		     "do so automatically");
	return end_with_problem(task, plan, "fix this before the upgrade");
}

static bool confirm_recovery(struct quorum_task *task, const struct quorum_plan *plan)
{
	static const char question[] =
		"Entries missing from these mirrors will be lost permanently, even if the old "
		"stores come back.\n"
		"Make sure that the old stores are down, not just cut off from this machine.\n"
		"Create a new store on this machine?";
	const struct quorum_options *options = task->userdata;
	int code = EXIT_DONE;

	if (print_plan(task, plan, recover_table(plan, time_now_usec())))
		for (size_t i = 0; i < plan->n_machines; i++)
			if (!plan->machines[i].probe)
				terminal_line(
					stdout,
					"machine %s does not answer: its mirrors may be fresher",
					plan->machines[i].name);
	fflush(stdout);
	if (session_confirm(options->yes, question, "recover the store", &code))
		return true;
	session_end(task->ctl, code);
	return false;
}

/* --- the verbs */

static int take_word(struct quorum_request *request, char *word)
{
	if (request->verb != QUORUM_SET) {
		request->machine = word;
		return word ? machine_argument(word) : 0;
	}
	if (int_parse(word, 0, INT32_MAX, &request->count) == 0)
		return 0;
	return session_refuse(FAILURE_INVALID, "choose 1, 3 or 5",
			      "cannot use '%s' as the number of stores: not a number", word);
}

static int run(struct ployzctl *ctl, const char *name, enum quorum_verb verb,
	       bool (*planned)(struct quorum_task *task, const struct quorum_plan *plan), int argc,
	       char **argv)
{
	static const struct {
		const struct config_row *rows;
		size_t words;
	} usages[] = {
		[QUORUM_SHOW] = { no_rows, 0 },		[QUORUM_SET] = { seat_rows, 1 },
		[QUORUM_REPLACE] = { seat_rows, 1 },	[QUORUM_STEP_DOWN] = { no_rows, 1 },
		[QUORUM_RECOVER] = { recover_rows, 0 },
	};
	_cleanup_(strv_freep) char **words = NULL;
	struct quorum_options options = { .with = NULL };
	struct quorum_task task = { .ctl = ctl, .planned = planned, .userdata = &options };
	size_t count = usages[verb].words;
	CLEANUP_OPTIONS(usages[verb].rows, &options);
	int code = arguments_take(ctl, name, usages[verb].rows, NULL, &options, argc, argv, count,
				  count, &words);

	task.request = (struct quorum_request){ .verb = verb,
						.with = options.with,
						.force = options.force };
	if (!code)
		code = take_word(&task.request, count ? words[0] : options.from);
	if (!code)
		code = quorum_task_run(&task);
	return MAX2(code, 0);
}

int verb_quorum_show(struct ployzctl *ctl, int argc, char **argv)
{
	return run(ctl, "quorum show", QUORUM_SHOW, show, argc, argv);
}

int verb_quorum_plan(struct ployzctl *ctl, int argc, char **argv)
{
	return run(ctl, "quorum plan", QUORUM_SET, show_order, argc, argv);
}

int verb_quorum_set(struct ployzctl *ctl, int argc, char **argv)
{
	return run(ctl, "quorum set", QUORUM_SET, NULL, argc, argv);
}

int verb_quorum_replace(struct ployzctl *ctl, int argc, char **argv)
{
	return run(ctl, "quorum replace", QUORUM_REPLACE, NULL, argc, argv);
}

int verb_quorum_step_down(struct ployzctl *ctl, int argc, char **argv)
{
	return run(ctl, "quorum step-down", QUORUM_STEP_DOWN, NULL, argc, argv);
}

int verb_recover(struct ployzctl *ctl, int argc, char **argv)
{
	return run(ctl, "recover", QUORUM_RECOVER, confirm_recovery, argc, argv);
}

int verb_upgrade_plan(struct ployzctl *ctl, int argc, char **argv)
{
	return run(ctl, "upgrade plan", QUORUM_SHOW, show_upgrade, argc, argv);
}
