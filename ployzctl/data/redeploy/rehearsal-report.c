/* The report of a rehearsal, and the consent that follows it. */
#include "ployzctl/data/redeploy/rehearsal.h"

static const char *const result_names[] = {
	"impossible", "failed", "breaks-old-code", "passed", "blocks-site", "slow-migration", NULL,
};
static const char *const state_names[] = { "untested", "fails", "starts", "works", NULL };
static const char *const check_names[] = { "health check", "page", "test", NULL };

static const struct codec_field rehearsal_code_fields[] = {
	FIELD(struct rehearsal_code, state, CODEC_ENUM, .names = state_names),
	FIELD(struct rehearsal_code, pages, CODEC_STRV,
	      .note = "the services that have answered their page"),
	FIELD(struct rehearsal_code, tests, CODEC_STRV,
	      .note = "the services whose test has passed"),
	FIELD(struct rehearsal_code, reason, CODEC_STRING),
	FIELD(struct rehearsal_code, lookups, CODEC_STRV,
	      .note = "the outside hosts that it has looked up, if it fails"),
	FIELD(struct rehearsal_code, hint, CODEC_STRING),
	FIELD(struct rehearsal_code, deploy, CODEC_STRING),
	FIELD_END,
};
static const struct codec_schema rehearsal_code_schema = SCHEMA(rehearsal_code);

static const struct codec_field rehearsal_migration_fields[] = {
	FIELD(struct rehearsal_migration, service, CODEC_NAME),
	FIELD(struct rehearsal_migration, took_ms, CODEC_INT),
	FIELD(struct rehearsal_migration, ended_ms, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "since the deploy began, for a service that runs to an end"),
	FIELD_END,
};
static const struct codec_schema rehearsal_migration_schema = SCHEMA(rehearsal_migration);

static const struct codec_field rehearsal_wait_fields[] = {
	FIELD(struct rehearsal_wait, service, CODEC_NAME, .note = "absent: nothing was checked"),
	FIELD(struct rehearsal_wait, check, CODEC_ENUM, .names = check_names),
	FIELD(struct rehearsal_wait, took_ms, CODEC_INT, .note = "beyond its usual time"),
	FIELD_END,
};
static const struct codec_schema rehearsal_wait_schema = SCHEMA(rehearsal_wait);

#define CODE(member, text)                                                              \
	FIELD(struct rehearsal, member, CODEC_STRUCT, .schema = &rehearsal_code_schema, \
	      .note = (text))
static const struct codec_field rehearsal_fields[] = {
	FIELD_KEY(struct rehearsal, result, "rehearsal", CODEC_ENUM, .names = result_names),
	FIELD(struct rehearsal, source, CODEC_NAME),
	FIELD_KEY(struct rehearsal, ns, "namespace", CODEC_STRING),
	FIELD(struct rehearsal, standbys, CODEC_STRING,
	      .note = "the machines whose standbys were copied, separated by commas"),
	FIELD(struct rehearsal, data_at, CODEC_STRING, .note = "when the data was current"),
	FIELD_LIST(struct rehearsal, migrations, n_migrations, CODEC_LIST,
		   &rehearsal_migration_schema),
	FIELD(struct rehearsal, wait, CODEC_STRUCT, .schema = &rehearsal_wait_schema,
	      .note = "the longest of the old code while the release was deployed"),
	FIELD(struct rehearsal, tested_ms, CODEC_INT,
	      .note = "for how much of that deploy the old code's test was repeated"),
	CODE(baseline, "the committed revision, on the copy of its data"),
	CODE(new_code, "the release"),
	CODE(old_code, "the committed revision, after the release has migrated the data"),
	FIELD_END,
};
const struct codec_schema rehearsal_schema = SCHEMA(rehearsal);

/* --- the lines */

static char *data_text(const struct rehearsal *report, uint64_t now_usec)
{
	uint64_t usec = 0;
	_cleanup_free_ char *age = NULL;

	if (!report->data_at || time_parse(report->data_at, &usec) < 0)
		return xstrdup("no volume was copied");
	age = duration_human(now_usec > usec ? now_usec - usec : 0);
	if (report->standbys)
		return xasprintf("a copy of the standbys on machine%s %s, %s old",
				 strchr(report->standbys, ',') ? "s" : "", report->standbys, age);
	return xasprintf("a copy of the live volumes, %s old", age);
}

static char *ms_text(int64_t ms)
{
	return duration_human((uint64_t)ms * 1000);
}

static char *migrations_text(const struct rehearsal *report)
{
	_cleanup_(strv_freep) char **parts = NULL;

	for (size_t i = 0; i < report->n_migrations; i++) {
		_cleanup_free_ char *took = ms_text(report->migrations[i].took_ms);

		strv_push(&parts, xasprintf("%s in %s", took, report->migrations[i].service));
	}
	if (parts)
		return strv_join(parts, ", ");
	return xstrdup(report->new_code.state >= CODE_STARTS ? "no command has run before the start"
							     : "none has ended");
}

static char *wait_text(const struct rehearsal_wait *wait)
{
	_cleanup_free_ char *took = ms_text(wait->took_ms);

	return xasprintf("at most %s meanwhile, in the %s of %s", took, check_names[wait->check],
			 wait->service);
}

/* `where` follows "fails", and the tests that have passed. */
static char *code_text(const struct rehearsal_code *code, const char *where)
{
	_cleanup_free_ char *tests = strv_join(code->tests, ", ");

	switch (code->state) {
	case CODE_FAILS:
		return xasprintf("fails%s: %s", where, code->reason);
	case CODE_STARTS:
		return xstrdup("starts; not tested further");
	case CODE_WORKS:
		return xasprintf("passes the test of %s%s", tests, where);
	case CODE_UNTESTED:
		break;
	}
	return xstrdup("not tested");
}

static void add_line(char ***lines, const char *label, char *text)
{
	strv_push(lines, xasprintf("  %-10s %s", label, text));
	free(text);
}

char **rehearsal_lines(const struct rehearsal *report, uint64_t now_usec)
{
	static const char *const results[] = {
		[REHEARSAL_IMPOSSIBLE] = "cannot rehearse",
		[REHEARSAL_FAILED] = "failed",
		[REHEARSAL_BREAKS_OLD_CODE] = "the release breaks the old code",
		[REHEARSAL_PASSED] = "passed",
		[REHEARSAL_BLOCKS_SITE] = "the release blocks the site",
		[REHEARSAL_SLOW_MIGRATION] = "the migration is slow, and may block the site",
	};
	const bool is_untested =
		report->new_code.state == CODE_STARTS || report->old_code.state == CODE_STARTS;
	const bool is_weak = is_untested && report->result == REHEARSAL_PASSED;
	char **lines = NULL;

	strv_push(&lines, xasprintf("rehearsal of %s: %s%s", report->source,
				    results[report->result], is_weak ? ", without a test" : ""));
	if (report->baseline.state < CODE_STARTS)
		return lines;
	add_line(&lines, "data", data_text(report, now_usec));
	add_line(&lines, "migration", migrations_text(report));
	if (report->wait.service && report->new_code.state >= CODE_STARTS)
		add_line(&lines, "wait", wait_text(&report->wait));
	add_line(&lines, "new code", code_text(&report->new_code, ""));
	add_line(&lines, "old code", code_text(&report->old_code, " on the new schema"));
	if (report->new_code.state == CODE_STARTS)
		add_line(&lines, "test",
			 xstrdup("to test the application, give a service `rehearsal_test: "
				 "{command: [PROGRAM, ARGUMENT]}` (in a Compose file, under "
				 "`x-ployz`)"));
	return lines;
}

/* --- the conclusion */

/* Returns the next step for code that fails, which the caller owns. */
static char *failure_step(const struct rehearsal *report, const struct rehearsal_code *code)
{
	_cleanup_free_ char *hosts = strv_join(code->lookups, ", ");
	_cleanup_free_ char *logs =
		code->has_committed
			? xstrdup("")
			: xasprintf("run `ployzctl logs %s --deploy %s` to see its output; ",
				    report->ns, code->deploy);

	return xasprintf("%sthe copy cannot reach %s%s, so if the application needs that, make it "
			 "do without while variable " REHEARSAL_VARIABLE " is set",
			 logs, code->lookups ? "the hosts that it has looked up, " : "the outside",
			 hosts);
}

int rehearsal_refuse_incomplete(const struct rehearsal *report)
{
	const struct rehearsal_code *code = &report->baseline;
	_cleanup_free_ char *hint = NULL;

	if (code->state == CODE_FAILS) {
		hint = code->hint ? xstrdup(code->hint) : failure_step(report, code);
		return session_refuse(FAILURE_INVALID, hint,
				      "cannot rehearse namespace %s: its present revision does not "
				      "run in an isolated copy: %s",
				      report->source, code->reason);
	}
	if (code->state >= CODE_STARTS)
		code = report->new_code.state >= CODE_STARTS ? &report->old_code
							     : &report->new_code;
	if (code->state != CODE_UNTESTED)
		return 0;
	return session_refuse(FAILURE_INVALID,
			      code->hint ?: "correct that, or deploy without --rehearse",
			      "cannot rehearse namespace %s: %s", report->source,
			      code->reason ?: "see the error above");
}

/* --yes is given before the report exists, so it cannot be the answer. `harm` follows "requests".
 */
static int ask(const struct rehearsal *report, bool deploys, const char *harm, const char *hint)
{
	_cleanup_free_ char *question = xasprintf("Requests %s. Deploy anyway?", harm);
	int code = 0;

	if (!deploys || !session_can_ask())
		return session_refuse(FAILURE_FAILED, hint,
				      "cannot deploy namespace %s safely: requests %s",
				      report->source, harm);
	session_confirm(false, question, "deploy", &code);
	return code;
}

static int ask_about_times(const struct rehearsal *report, bool deploys)
{
	const enum rehearsal_result result = rehearsal_judge_times(report);
	_cleanup_free_ char *took = NULL, *harm = NULL;

	if (result == REHEARSAL_PASSED)
		return 0;
	if (result == REHEARSAL_BLOCKS_SITE) {
		took = ms_text(report->wait.took_ms);
		harm = xasprintf("would wait for %s during the deploy", took);
		return ask(report, deploys, harm,
			   "make the migration hold its locks only briefly, or accept the wait "
			   "with --accept-slow-migration");
	}
	took = ms_text(rehearsal_longest_migration(report)->took_ms);
	harm = xasprintf("might wait for up to %s, because no test has run during all of the "
			 "migration",
			 took);
	return ask(report, deploys, harm,
		   report->baseline.tests ? "accept that with --accept-slow-migration"
					  : "give a service a `rehearsal_test`, or accept that "
					    "with --accept-slow-migration");
}

int rehearsal_conclude(struct ployzctl *ctl, const struct rehearsal *report,
		       const struct rehearsal_order *order)
{
	_cleanup_(strv_freep) char **lines = rehearsal_lines(report, time_now_usec());
	_cleanup_free_ char *hint = NULL;
	int code = 0;

	for (char **line = lines; *line; line++)
		terminal_line(ctl->options.json ? stderr : stdout, "%s", *line);
	if (ctl->options.json)
		session_json(&rehearsal_schema, report);
	fflush(stdout);
	if (report->result == REHEARSAL_FAILED) {
		hint = failure_step(report, &report->new_code);
		return session_refuse(
			FAILURE_FAILED, hint,
			"cannot deploy namespace %s: the release has failed on a copy "
			"of its data, so nothing was changed",
			report->source);
	}
	if (report->result == REHEARSAL_BREAKS_OLD_CODE && !order->accepts.broken_old_code)
		code = ask(report, order->deploys,
			   "would fail until the old code is replaced, and after a rollback",
			   "release the new code first and change the schema later, or accept that "
			   "with --accept-broken-old-code");
	if (!code && !order->accepts.slow_migration)
		code = ask_about_times(report, order->deploys);
	return code;
}
