/* `ployzctl failover`: shows what comes back, asks, and makes one deploy for each namespace. It
 * keeps no record of its own: each plan is of what the lost machines still have. */
#include "ployzctl/data/failover/failover.h"

/* How long to wait for a lease without --wait. A schedule may hold one while a machine is lost. */
#define DEFAULT_WAIT_USEC (300 * 1000000ULL)

struct failover_options {
	bool no_backup, leave_paths;
};
static const struct config_row rows[] = {
	OPTION_DRY_RUN(
		"show what comes back and which writes are lost, and change nothing\n"
		"The exit code is 1 if something would be left out, and 8 without a quorum."),
	OPTION_YES(""),
	{ "no-backup", CONFIG_BOOL, offsetof(struct failover_options, no_backup), NULL, NULL,
	  "use only the copies on the machines, also if an off-site backup is newer", 0, 0 },
	{ "leave-paths", CONFIG_BOOL, offsetof(struct failover_options, leave_paths), NULL, NULL,
	  "also move a service with a lost volume if the contents of its host paths stay behind\n"
	  "The service gets the path of its new machine. Without this option, such a "
	  "service is left out, also with `--yes`.",
	  0, 0 },
	OPTION_DEPLOY_WHY,
	OPTION_WAIT,
	OPTION_DEPLOY_VERBOSE,
	CONFIG_END,
};
const struct verb_options options_failover = { rows, sizeof(struct failover_options), NULL };

static void failover_clear(struct failover_task *failover)
{
	codec_clear(&risk_request_schema, &failover->request);
	risk_free(failover->agreed);
	risk_view_clear(&failover->view);
	strv_free(failover->branches);
	strv_free(failover->down_branches);
	pairs_free(&failover->doubts);
	source_clear(&failover->source);
}

static bool is_stopped(const struct ployzctl *ctl)
{
	return ctl->ended || ctl->signalled;
}

/* --- the plan */

/* Finds the branches. Waits for the open deploys of an earlier failover, which continue after their
 * command is interrupted. */
static int read_heads(struct failover_task *failover)
{
	struct ployzctl *ctl = failover->ctl;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;

	if (snapshot_read(ctl, &snapshot, &failure) < 0)
		return await_report(ctl, &failure);
	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;
		struct waiting waiting = { 0 };

		if (head->lineage)
			strv_push(&failover->branches, xstrdup(head->ns));
		if (!ctl->options.dry_run && head->open &&
		    operation_has(head->open->verb, TRAIT_LEAVES_LOST) &&
		    waiting_await(ctl, &waiting, head->ns) < 0)
			return await_report(ctl, NULL);
	}
	return 0;
}

/* Replaces *risk with an answer that has one loss. */
static int plan(struct failover_task *failover, struct risk **risk)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	risk_free(steal(*risk));
	if (risk_gather(failover->ctl, &failover->request, risk, &failure) < 0)
		return await_report(failover->ctl, &failure);
	if ((*risk)->n_losses == 1)
		return 0;
	return session_refuse(FAILURE_FAILED, "run `ployzctl doctor`",
			      "cannot fail over: placerd has answered without a plan");
}

/* Returns false if the plan needs a repository that cannot be read. */
static bool check_backups(struct failover_task *failover)
{
	const struct risk_loss *loss = failover->agreed->losses;
	const char *checked = NULL;

	for (size_t i = 0; i < loss->n_volumes; i++) {
		const struct risk_volume *volume = &loss->volumes[i];
		const struct listed_backup *used = NULL;

		if (volume->copy != RISK_BACKUP || streq(volume->ns, checked))
			continue;
		if (!failover_open_source(failover)) {
			terminal_line(
				stderr,
				"warning: what needs a backup will be left out; to use only the "
				"copies on the machines, add --no-backup");
			return false;
		}
		checked = volume->ns;
		used = backup_list_find_volume(&failover->source.list, volume->ns, volume->volume,
					       INT64_MAX);
		source_warn_of_rival(&failover->source, volume->ns, used ? used->number : 0);
		source_warn_of_rewind(used, volume->ns);
	}
	return true;
}

static void show(const struct failover_task *failover)
{
	FILE *to = failover->view.to;
	const struct risk_loss *loss = failover->agreed->losses;
	_cleanup_free_ char *names = machines_phrase(loss->machines);

	terminal_line(to, "failover from %s:", names);
	risk_print_failover(&failover->view, loss);
	for (size_t i = 0; i < loss->n_volumes; i++)
		if (loss->volumes[i].to) {
			terminal_line(to,
				      "the volumes lose all writes since these copies were made");
			break;
		}
	for (char **machine = failover->agreed->silent; machine && *machine; machine++)
		if (!strv_contains(loss->machines, *machine))
			terminal_line(stderr,
				      "warning: machine %s does not answer either, and may have "
				      "newer copies",
				      *machine);
}

/* Refuses if the plan has commands that must run before `failover`, which is its last command. */
static int check_preparations(const struct risk_loss *loss)
{
	_cleanup_(strbuf_clear) struct strbuf hint = STRBUF_INIT;

	if (!loss->changes || strv_count(loss->commands) < 2)
		return 0;
	strbuf_puts(&hint, "follow `ployzctl doctor`, or run ");
	for (char **command = loss->commands; command[1]; command++)
		strbuf_printf(&hint, "`%s`, ", *command);
	strbuf_puts(&hint, "and " NEXT_REPEAT);
	return session_refuse(FAILURE_REFUSED, hint.text,
			      "cannot fail over: too few active machines answer");
}

static void print_json(const struct risk_loss *loss)
{
	struct risk_loss shown = *loss;

	shown.n_deploys = 0;
	session_json(&risk_loss_schema, &shown);
}

/* --- the deploys */

/* Deploys one namespace, with a new plan for each further attempt. */
static int bring_back(struct failover_task *failover, const struct risk_deploy *deploy)
{
	const struct pairs *skipped = &failover->request.skipped;
	const char *ns = deploy->ns;
	_cleanup_(risk_freep) struct risk *fresh = NULL;
	unsigned stale = 0;

	for (;;) {
		const size_t before = skipped->count;
		int code = failover_deploy(failover, deploy);

		if (is_stopped(failover->ctl) ||
		    !retry_is_due(code, skipped->count > before, &stale))
			return code;
		code = plan(failover, &fresh);
		deploy = code ? NULL : consent_deploy(fresh->losses, ns);
		if (!deploy)
			return code;
		if (!consent_covers(failover->agreed->losses, fresh->losses, ns))
			return session_refuse(FAILURE_STALE, NEXT_REPEAT,
					      "cannot fail over namespace %s: its plan has changed "
					      "since the question",
					      ns);
		for (size_t i = before; i < skipped->count; i++)
			terminal_line(stderr, "continuing without service %s",
				      skipped->items[i].key);
	}
}

/* Reports what is still missing, and returns the exit code. Uses a new plan, so that the changes of
 * other commands count too. `code` is the exit code of the first failure. */
static int conclude(struct failover_task *failover, int code)
{
	struct ployzctl *ctl = failover->ctl;
	const struct risk_loss *agreed = failover->agreed->losses;
	_cleanup_(risk_freep) struct risk *after = NULL;
	_cleanup_(consent_gaps_clear) struct failover_gaps missing = {};
	int unknown = agreed->n_deploys ? plan(failover, &after) : 0;
	struct risk_loss *left = NULL;
	size_t n_left = 0;
	const char *hint = "correct these causes; the failover has committed";

	if (unknown)
		return unknown;
	left = after ? after->losses : failover->agreed->losses;
	missing = consent_missing(left, failover->branches, &failover->down_branches);
	n_left = strv_count(missing.lines);
	if (n_left)
		hint = "start the machine, or correct these causes and " NEXT_REPEAT;
	unknown = pages_check(ctl, agreed->machines, !n_left, &missing, &failover->down_branches);
	if (unknown)
		return unknown;
	for (size_t i = n_left; missing.lines && missing.lines[i]; i++) {
		strv_push(&left->notes, xstrdup(missing.lines[i]));
		left->complete = false;
	}
	if (ctl->options.json)
		print_json(left);
	result_print(failover, left, &missing, hint, code != 0);
	return missing.lines && !code ? EXIT_FAILED : code;
}

static int execute(struct failover_task *failover)
{
	struct ployzctl *ctl = failover->ctl;
	const struct risk_loss *loss = failover->agreed->losses;
	int code = 0;

	if (!session_confirm(ctl->options.yes || !loss->n_deploys, consent_question(loss),
			     "fail over", &code))
		return code;
	for (size_t i = 0; i < loss->n_deploys && !is_stopped(ctl); i++) {
		const int result = bring_back(failover, &loss->deploys[i]);

		if (!code &&
		    (is_stopped(ctl) || !strv_contains(failover->branches, loss->deploys[i].ns)))
			code = result;
	}
	if (!is_stopped(ctl))
		return conclude(failover, code);
	terminal_line(stderr, "the failover is not finished; " NEXT_REPEAT ", which continues");
	return code ?: EXIT_INTERRUPTED;
}

static int prepare(struct failover_task *failover, char *const *names)
{
	struct ployzctl *ctl = failover->ctl;
	int code = session_open(ctl);

	if (!code)
		code = machines_await_loss(ctl, names, &failover->request);
	if (!code)
		code = read_heads(failover);
	failover->request.absent = strv_copy(failover->request.machines);
	return code ?: plan(failover, &failover->agreed);
}

int verb_failover(struct ployzctl *ctl, const struct command *command)
{
	const struct failover_options *options = command->options;
	_cleanup_(failover_clear) struct failover_task failover = {
		.ctl = ctl, .request = { .deploys = true, .leave_paths = options->leave_paths }
	};
	const struct risk_loss *loss = NULL;
	bool readable = false;
	int code = 0;

	if (!ctl->options.wait)
		ctl->options.wait = DEFAULT_WAIT_USEC;
	if (options->no_backup)
		failover.request.offsite = codec_copy(
			&offsite_state_schema, &(struct offsite_state){ .run = (char *)"none" });
	ctl->in_steps = true;
	code = prepare(&failover, command->words);
	if (code)
		return code;
	loss = failover.agreed->losses;
	failover.view =
		risk_view_of(ctl, ctl->options.dry_run && !ctl->options.json ? stdout : stderr);
	show(&failover);
	code = check_preparations(loss);
	if (code)
		return code;
	readable = check_backups(&failover);
	if (!ctl->options.dry_run)
		return execute(&failover);
	if (ctl->options.json)
		print_json(loss);
	return readable && !consent_leaves_out(loss, failover.branches) ? EXIT_DONE : EXIT_NO;
}
