/* `ployzctl deploy ls` and `deploy show`: print the deploy records of the last 90 days. */
#include "ployzctl/app/namespaces/namespaces.h"
#include "ployzctl/client/deploy/deploy.h"

static void print_errors(const struct records *records)
{
	for (char **error = records->errors; error && *error; error++)
		session_refuse(FAILURE_INVALID, "skipping it", "%s", *error);
}

/* --- ls */

static const struct config_row ls_rows[] = {
	OPTION_VERBOSE("also list the refreshes of standbys that have succeeded"),
	CONFIG_END,
};
const struct verb_options options_deploy_ls = { ls_rows, 0, NULL };

static void print_list(const struct records *records, bool whole)
{
	static const char *const heading[] = { "DEPLOY", "NAMESPACE", "VERB", "PHASE", "REVISION",
					       "WHO",	 "MACHINE",   "AGE",  "WHY",   NULL };
	_cleanup_(table_clear) struct table table = { 0 };
	size_t omitted = 0;

	table_init(&table, heading);
	table.optional = "MACHINE,WHY,WHO,REVISION,VERB";
	for (size_t i = 0; i < records->count; i++) {
		const struct deploy *record = records->items[i];
		_cleanup_free_ char *age = age_of(deploy_time(record), time_now_usec());
		_cleanup_free_ char *revision =
			record->revision ? xasprintf("%lld", (long long)record->revision) : NULL;

		if (!whole && record->refresh && record->phase == DEPLOY_DONE) {
			omitted++;
			continue;
		}
		table_row(&table, record->deploy, record->ns, record->verb,
			  deploy_phase_names[record->phase], revision, record->operator_,
			  record->machine, age, terminal_literal(record->why));
	}
	table_print(&table);
	if (omitted)
		terminal_line(stdout, "-v also lists %zu refresh%s of standbys", omitted,
			      omitted == 1 ? "" : "es");
}

int verb_deploy_ls(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(records_clear) struct records records = { 0 };
	const char *ns = command->words[0];
	int code = session_open(ctl);

	if (code)
		return code;
	if (records_read(ctl, ns, NULL, &records, &failure) < 0 ||
	    (ns && !records.count && !records.errors && namespace_check(ctl, ns, &failure) < 0))
		return await_report(ctl, &failure);
	print_errors(&records);
	if (!ctl->options.json)
		print_list(&records, ctl->options.verbose || !fit_is_screen(stdout));
	for (size_t i = 0; ctl->options.json && i < records.count; i++)
		session_json(&deploy_schema, records.items[i]);
	return records.errors ? EXIT_NO : EXIT_DONE;
}

/* --- show */

static void print_phases(const struct deploy *record)
{
	for (size_t i = 0; i < record->n_phases; i++) {
		const struct phase_change *change = &record->phases[i];
		const char *note = outcome_detail(record, change->note);
		_cleanup_free_ char *elapsed =
			i < deploy_own_phases(record)
				? xasprintf("%.1f s", (double)change->elapsed_ms / 1000)
				: xstrdup("later");

		terminal_line(stdout, "  %-16s %10s  %s  %s", deploy_phase_names[change->phase],
			      elapsed, change->at ? change->at : "-", note ? note : "");
	}
}

static void print_rest(const struct deploy *record)
{
	_cleanup_(strv_freep) char **effects = effect_lines(record);

	for (char **line = effects; line && *line; line++)
		terminal_line(stdout, "effect     %s", *line);
	for (size_t i = 0; i < record->n_left; i++) {
		const struct left *left = &record->left[i];
		const char *reason = outcome_detail(record, left->reason);

		terminal_line(stdout, "left       %s on machine %s%s%s", left->instance,
			      left->machine, reason ? ": " : "", reason ? reason : "");
	}
	for (char **route = record->unserved; route && *route; route++)
		terminal_line(stdout, "unserved   %s", *route);
	if (record->failure) {
		const char *message = record->failure->message;
		_cleanup_free_ char *hint = session_next_step(record->failure->hint);

		terminal_line(stdout, "failure    %s: %s%s%s",
			      failure_code_names[record->failure->code], message ? message : "",
			      hint ? "; " : "", hint ? hint : "");
	}
	if (deploy_has_failed(record) && record->changes && record->changes->revision)
		terminal_line(stdout, "changes    ployzctl diff %s %s", record->ns, record->deploy);
	if (record->aborted)
		terminal_line(stdout, "output     ployzctl logs --deploy %s", record->deploy);
	if (record->phase == DEPLOY_UNKNOWN)
		terminal_line(stdout, "next       ployzctl deploy attach %s", record->deploy);
	if (record->phase == DEPLOY_CLEANUP_PENDING)
		terminal_line(stdout, "next       ployzctl deploy sweep %s", record->ns);
}

static void print_record(const struct deploy *record)
{
	terminal_line(stdout, "deploy     %s", record->deploy);
	terminal_line(stdout, "namespace  %s", record->ns);
	terminal_line(stdout, "verb       %s", record->verb ? record->verb : "-");
	terminal_line(stdout, "phase      %s", deploy_phase_names[record->phase]);
	terminal_line(stdout, "who        %s from %s", record->operator_ ? record->operator_ : "-",
		      record->from ? record->from : "-");
	if (record->why)
		terminal_line(stdout, "why        %s", terminal_literal(record->why));
	terminal_line(stdout, "executor   leased on machine %s, epoch %lld",
		      record->machine ? record->machine : "-", (long long)record->epoch);
	if (record->sequence)
		terminal_line(stdout, "committed  revision %lld, sequence %lld",
			      (long long)record->revision, (long long)record->sequence);
	else if (record->revision)
		terminal_line(stdout, "committed  revision %lld", (long long)record->revision);
	print_phases(record);
	print_rest(record);
}

int verb_deploy_show(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(records_clear) struct records records = { 0 };
	const char *deploy = command->words[0];
	int code = session_open(ctl);

	if (code)
		return code;
	if (records_read(ctl, NULL, deploy, &records, &failure) < 0)
		return await_report(ctl, &failure);
	print_errors(&records);
	if (!records.count)
		return session_refuse(FAILURE_NOT_FOUND, "run `ployzctl deploy ls`",
				      "cannot show deploy %s: there is no record of it", deploy);
	if (ctl->options.json)
		session_json(&deploy_schema, records.items[0]);
	else
		print_record(records.items[0]);
	return EXIT_DONE;
}
