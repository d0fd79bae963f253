/* `ployzctl deploy attach`, `cancel` and `sweep`: act on running deploys and pending clean-ups. */
#include "ployzctl/app/namespaces/namespaces.h"
#include "ployzctl/client/deploy/deploy.h"

static const struct config_row rows[] = {
	OPTION_DEPLOY_VERBOSE,
	CONFIG_END,
};
const struct verb_options options_control = { rows, 0, NULL };
static const struct config_row sweep_rows[] = {
	OPTION_WAIT,
	OPTION_DEPLOY_VERBOSE,
	CONFIG_END,
};
const struct verb_options options_sweep = { sweep_rows, 0, NULL };

/* --- attach */

/* The request names the namespace, because an operator may attach only to deploys within the
 * operator's scopes. If no record was found, the request is sent anyway: the store may be
 * unreachable, or the deploy may have just begun. */
int verb_deploy_attach(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(records_clear) struct records records = { 0 };
	struct follow_options options = { .deploy = command->words[0],
					  .verbose = ctl->options.verbose,
					  .report = true };
	int code = session_open(ctl);

	if (code)
		return code;
	if (records_read(ctl, NULL, options.deploy, &records, NULL) == -EINTR)
		return await_report(ctl, NULL);
	options.ns = records.count ? records.items[0]->ns : NULL;
	options.machine = ctl->machine;
	return follow_attach(ctl, &options, NULL);
}

/* --- cancel */

static void report_cancelled(const struct deploy *record)
{
	terminal_line(stdout, "deploy %s of namespace %s: cancelled%s", record->deploy, record->ns,
		      deploy_has_effects(record) ? "" : ", nothing changed");
	outcome_effects(stdout, record);
}

/* The cancellation succeeded if the deploy ended without committing. */
static int report_end(const struct ployzctl *ctl, const struct deploy *record)
{
	_cleanup_free_ char *hint = xasprintf("run `ployzctl rollback %s` to undo it", record->ns);

	if (record->phase == DEPLOY_UNKNOWN)
		return outcome_report(stderr, record, false);
	if (!deploy_has_failed(record))
		return session_refuse(
			FAILURE_NOT_FOUND, hint,
			"cannot cancel deploy %s of namespace %s: it has already committed",
			record->deploy, record->ns);
	if (!ctl->options.json)
		report_cancelled(record);
	return EXIT_DONE;
}

/* `record` is the one in leased's answer, or NULL. */
static int await_cancellation(struct ployzctl *ctl, const char *deploy, const struct deploy *record)
{
	const struct follow_options options = {
		.deploy = deploy,
		.ns = record ? record->ns : NULL,
		.machine = record && record->machine ? record->machine : ctl->machine,
		.verbose = ctl->options.verbose,
	};
	_cleanup_(deploy_freep) struct deploy *last = NULL;
	int code;

	if (record && deploy_phase_is_end((enum deploy_phase)record->phase)) {
		if (ctl->options.json)
			session_json(&deploy_schema, record);
		return report_end(ctl, record);
	}
	code = follow_attach(ctl, &options, &last);
	if (!last || !deploy_phase_is_end((enum deploy_phase)last->phase))
		return code;
	return report_end(ctl, last);
}

/* If the deploy can no longer be cancelled, prints the reason and returns the exit code. Returns 0
 * if the deploy may still be running. */
static int refuse_ended(const struct deploy *record)
{
	_cleanup_free_ char *hint = NULL;

	if (record->phase == DEPLOY_UNKNOWN)
		return outcome_report(stderr, record, false);
	if (record->revision) {
		hint = xasprintf("run `ployzctl rollback %s` to undo it", record->ns);
		return session_refuse(FAILURE_INVALID, hint,
				      "cannot cancel deploy %s of namespace %s: it has already "
				      "committed revision %lld",
				      record->deploy, record->ns, (long long)record->revision);
	}
	if (!deploy_phase_is_end((enum deploy_phase)record->phase))
		return EXIT_DONE;
	hint = xasprintf("run `ployzctl deploy show %s`", record->deploy);
	return session_refuse(FAILURE_NOT_FOUND, hint,
			      "cannot cancel deploy %s of namespace %s: it has already ended (%s)",
			      record->deploy, record->ns, deploy_phase_names[record->phase]);
}

/* The request is sent to the machine named in the deploy's record. If no record was found, it is
 * sent to the session's machine: the store may be unreachable, or the deploy may have just
 * begun. */
int verb_deploy_cancel(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(records_clear) struct records records = { 0 };
	_cleanup_(deploy_accepted_freep) struct deploy_accepted *accepted = NULL;
	struct deploy_ref ref = { .deploy = command->words[0] };
	const struct deploy *record;
	bool absent;
	int code = session_open(ctl);

	if (code)
		return code;
	absent = records_read(ctl, NULL, ref.deploy, &records, NULL) == 0 && !records.count &&
		 !records.errors;
	record = records.count ? records.items[0] : NULL;
	code = record ? refuse_ended(record) : 0;
	if (code)
		return code;
	ref.ns = record ? record->ns : NULL;
	if (await_machine(ctl, SUBJECT_CANCEL,
			  record && record->machine ? record->machine : ctl->machine, &ref,
			  REQUEST_USEC, &accepted, &failure) == 0)
		return await_cancellation(ctl, ref.deploy, accepted->record);
	if (failure.code == FAILURE_NOT_FOUND && absent)
		return session_refuse(FAILURE_NOT_FOUND, "run `ployzctl deploy ls`",
				      "cannot cancel deploy %s: there is no record of it",
				      ref.deploy);
	return await_report(ctl, &failure);
}

/* --- sweep, one namespace at a time */

/* Returns the first exit code that is not 0. */
static int sweep_pending(struct ployzctl *ctl)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(records_clear) struct records records = { 0 };
	_cleanup_(strv_freep) char **namespaces = NULL;
	int first = EXIT_DONE;

	if (records_read(ctl, NULL, NULL, &records, &failure) < 0)
		return await_report(ctl, &failure);
	for (size_t i = 0; i < records.count; i++) {
		const struct deploy *record = records.items[i];

		if (record_pending(&records, record) || record_left_open(&records, record))
			strv_push_unique(&namespaces, xstrdup(record->ns));
	}
	if (!namespaces && !ctl->options.json)
		terminal_line(stdout, "no clean-up is pending");
	for (char **ns = namespaces; ns && *ns; ns++) {
		const int code = sweep_run(ctl, *ns, false);

		if (ctl->signalled || ctl->ended)
			return code;
		if (!first)
			first = code;
	}
	return first;
}

int verb_deploy_sweep(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	char *ns = command->words[0];
	int code = session_open(ctl);

	if (code)
		return code;
	if (!ns)
		return sweep_pending(ctl);
	if (namespace_check(ctl, ns, &failure) < 0)
		return await_report(ctl, &failure);
	return sweep_run(ctl, ns, false);
}
