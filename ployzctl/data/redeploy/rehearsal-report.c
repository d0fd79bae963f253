/* The report of a rehearsal, and the consent that follows it. */
#include "ployzctl/data/redeploy/rehearsal.h"

static const char *const result_names[] = { "impossible", "failed", "breaks-old-code", "passed",
					    NULL };
static const char *const state_names[] = { "untested", "fails", "works", NULL };

static const struct codec_field rehearsal_code_fields[] = {
	FIELD(struct rehearsal_code, state, CODEC_ENUM, .names = state_names),
	FIELD(struct rehearsal_code, pages, CODEC_STRV,
	      .note = "the services that have answered their page"),
	FIELD(struct rehearsal_code, reason, CODEC_STRING),
	FIELD(struct rehearsal_code, deploy, CODEC_STRING),
	FIELD_END,
};
static const struct codec_schema rehearsal_code_schema = SCHEMA(rehearsal_code);

static const struct codec_field rehearsal_migration_fields[] = {
	FIELD(struct rehearsal_migration, service, CODEC_NAME),
	FIELD(struct rehearsal_migration, took_ms, CODEC_INT),
	FIELD_END,
};
static const struct codec_schema rehearsal_migration_schema = SCHEMA(rehearsal_migration);

#define CODE(member, text)                                                              \
	FIELD(struct rehearsal, member, CODEC_STRUCT, .schema = &rehearsal_code_schema, \
	      .note = (text))
static const struct codec_field rehearsal_fields[] = {
	FIELD_KEY(struct rehearsal, result, "rehearsal", CODEC_ENUM, .names = result_names),
	FIELD(struct rehearsal, source, CODEC_NAME),
	FIELD_KEY(struct rehearsal, ns, "namespace", CODEC_STRING),
	FIELD(struct rehearsal, standbys, CODEC_NAME,
	      .note = "the machine whose standbys were copied"),
	FIELD(struct rehearsal, data_at, CODEC_STRING, .note = "when the data was current"),
	FIELD_LIST(struct rehearsal, migrations, n_migrations, CODEC_LIST,
		   &rehearsal_migration_schema),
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
		return xasprintf("a copy of the standbys on machine %s, %s old", report->standbys,
				 age);
	return xasprintf("a copy of the live volumes, %s old", age);
}

static char *migrations_text(const struct rehearsal *report)
{
	_cleanup_(strv_freep) char **parts = NULL;

	for (size_t i = 0; i < report->n_migrations; i++) {
		_cleanup_free_ char *took =
			duration_human((uint64_t)report->migrations[i].took_ms * 1000);

		strv_push(&parts, xasprintf("%s in %s", took, report->migrations[i].service));
	}
	if (parts)
		return strv_join(parts, ", ");
	return xstrdup(report->new_code.state == CODE_WORKS ? "no command has run before the start"
							    : "none has ended");
}

/* `where` completes "ready". */
static char *code_text(const struct rehearsal_code *code, const char *where)
{
	_cleanup_free_ char *pages = strv_join(code->pages, ", ");

	if (code->state == CODE_FAILS)
		return xasprintf("fails%s: %s", where, code->reason);
	if (code->state == CODE_UNTESTED)
		return xstrdup("not tested");
	if (!code->pages)
		return xasprintf("ready%s; no service has a page to request", where);
	return xasprintf("ready%s, and the page of %s answers", where, pages);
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
		[REHEARSAL_BREAKS_OLD_CODE] = "the release works, but it breaks the old code",
		[REHEARSAL_PASSED] = "passed",
	};
	char **lines = NULL;

	strv_push(&lines,
		  xasprintf("rehearsal of %s: %s", report->source, results[report->result]));
	if (report->baseline.state != CODE_WORKS)
		return lines;
	add_line(&lines, "data", data_text(report, now_usec));
	add_line(&lines, "migration", migrations_text(report));
	add_line(&lines, "new code", code_text(&report->new_code, ""));
	add_line(&lines, "old code", code_text(&report->old_code, " on the new schema"));
	return lines;
}

/* --- the conclusion */

/* Returns the next step, which the caller owns. */
static char *output_step(const struct rehearsal *report, const struct rehearsal_code *code)
{
	return xasprintf("run `ployzctl logs %s --deploy %s` to see its output", report->ns,
			 code->deploy);
}

static int refuse_impossible(const struct rehearsal *report)
{
	const struct rehearsal_code *code = &report->baseline;
	_cleanup_free_ char *hint = NULL;

	if (code->state == CODE_FAILS) {
		hint = output_step(report, code);
		return session_refuse(FAILURE_INVALID, hint,
				      "cannot rehearse namespace %s: its present revision does not "
				      "run in an isolated copy: %s",
				      report->source, code->reason);
	}
	if (code->state == CODE_WORKS)
		code = report->new_code.state == CODE_WORKS ? &report->old_code : &report->new_code;
	return session_refuse(FAILURE_INVALID, "correct that, or deploy without --rehearse",
			      "cannot rehearse namespace %s: %s", report->source,
			      code->reason ?: "see the error above");
}

/* --yes is given before the report exists, so it cannot be the answer to this question. */
static int ask(const struct rehearsal *report, bool deploys)
{
	int code = 0;

	if (!deploys || !session_can_ask())
		return session_refuse(
			FAILURE_FAILED,
			"release the new code first and change the schema later, or accept that "
			"and deploy without --rehearse",
			"cannot deploy namespace %s safely: requests would fail until the old code "
			"is replaced, and after a rollback",
			report->source);
	session_confirm(false,
			"Requests will fail until the old code is replaced, and after a rollback. "
			"Deploy anyway?",
			"deploy", &code);
	return code;
}

int rehearsal_conclude(struct ployzctl *ctl, const struct rehearsal *report, bool deploys)
{
	_cleanup_(strv_freep) char **lines = rehearsal_lines(report, time_now_usec());
	_cleanup_free_ char *hint = NULL;

	for (char **line = lines; *line; line++)
		terminal_line(ctl->options.json ? stderr : stdout, "%s", *line);
	if (ctl->options.json)
		session_json(&rehearsal_schema, report);
	fflush(stdout);
	switch (report->result) {
	case REHEARSAL_IMPOSSIBLE:
		return refuse_impossible(report);
	case REHEARSAL_FAILED:
		hint = output_step(report, &report->new_code);
		return session_refuse(
			FAILURE_FAILED, hint,
			"cannot deploy namespace %s: the release has failed on a copy "
			"of its data, so nothing was changed",
			report->source);
	case REHEARSAL_BREAKS_OLD_CODE:
		return ask(report, deploys);
	case REHEARSAL_PASSED:
		break;
	}
	return 0;
}
