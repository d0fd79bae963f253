/* Reports the outcome of a deploy, using the log if leased could not provide the outcome. */
#include "ployzctl/client/deploy/brief.h"

/* --- from the log */

void outcome_log_add(struct outcome_log *log, const struct head *head, uint64_t sequence)
{
	if (!log->first)
		log->first = sequence;
	if (head->revision && streq(head->deploy, log->deploy)) {
		log->found = OUTCOME_COMMITTED;
		log->revision = head->revision;
		log->sequence = (int64_t)head_committed(head, sequence);
	}
	if (!log->opened && streq(head->open ? head->open->deploy : head->writer, log->deploy))
		log->opened = (int64_t)sequence;
	if (log->found == OUTCOME_COMMITTED)
		return;
	if (head->open && streq(head->open->deploy, log->deploy))
		log->found = OUTCOME_OPEN;
	else if (log->found == OUTCOME_OPEN || streq(head->writer, log->deploy))
		log->found = OUTCOME_CLOSED;
}

/* The first entry after the opening entry determines the outcome. A deploy without an opening entry
 * cannot commit. However, if the deploy's record refers to an opening entry that is missing from
 * the log, the outcome is unknown. */
enum outcome_found outcome_log_result(const struct outcome_log *log, uint64_t opened)
{
	if (log->found == OUTCOME_ABSENT && opened && log->first != opened)
		return OUTCOME_OPEN;
	return log->found;
}

void outcome_log_apply(const struct outcome_log *log, struct deploy *record)
{
	if (!record->opened)
		record->opened = log->opened;
	if (log->found == OUTCOME_CLOSED)
		return;
	deploy_clear_effects(record);
	record->effects_known = log->found == OUTCOME_ABSENT;
	record->changed = log->found == OUTCOME_COMMITTED;
	record->revision = log->revision;
	record->sequence = log->sequence;
}

/* --- the report */

void outcome_effects(FILE *to, const struct deploy *record)
{
	_cleanup_(strv_freep) char **lines = effect_lines(record);

	if (lines)
		terminal_line(to, "effects of deploy %s:", record->deploy);
	for (char **line = lines; line && *line; line++)
		terminal_line(to, "  %s", *line);
}

const char *outcome_detail(const struct deploy *record, const char *text)
{
	return record->failure && streq(text, record->failure->message) ? NULL : text;
}

static char *duration_of(const struct deploy *record)
{
	int64_t ms = record->n_phases ? record->phases[record->n_phases - 1].elapsed_ms : 0;

	return duration_human((uint64_t)ms * 1000);
}

static void print_phases(FILE *to, const struct deploy *record)
{
	for (size_t i = 0; i + 1 < record->n_phases; i++) {
		int64_t ms = record->phases[i + 1].elapsed_ms - record->phases[i].elapsed_ms;
		_cleanup_free_ char *time = duration_human((uint64_t)MAX2(ms, (int64_t)0) * 1000);

		terminal_line(to, "  %-12s %s", deploy_phase_names[record->phases[i].phase], time);
	}
}

static int report_failure(const struct deploy *record)
{
	static const char *const states[] = {
		[DEPLOY_FAILED] = "failed before the commit",
		[DEPLOY_CLEANUP_PENDING] = "committed, clean-up pending",
		[DEPLOY_REFUSED] = "refused",
		[DEPLOY_UNKNOWN] = "outcome unknown",
	};
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *next = NULL;
	const char *state = states[record->phase];
	bool unchanged = !deploy_has_effects(record) && deploy_has_failed(record);
	int code;

	if (record->failure)
		error_to_failure(record->failure, &failure);
	/* Only a sweep fails with this code; a sweep has no commit to report. */
	if (record->phase == DEPLOY_FAILED && failure.code == FAILURE_CLEANUP_PENDING) {
		state = "did not finish the clean-up";
		unchanged = false;
	}
	if (record->phase == DEPLOY_UNKNOWN)
		next = xasprintf("run `ployzctl deploy attach %s`", record->deploy);
	else if (failure.code == FAILURE_CLEANUP_PENDING || record->phase == DEPLOY_CLEANUP_PENDING)
		next = xasprintf("run `ployzctl deploy sweep %s`", record->ns);
	else if (record->aborted)
		next = xasprintf("%s%srun `ployzctl logs --deploy %s` to see the container output",
				 failure.hint ? failure.hint : "", failure.hint ? "; " : "",
				 record->deploy);
	code = session_refuse(failure.code ? (enum failure_code)failure.code : FAILURE_FAILED,
			      next ? next : failure.hint, "%s %s of namespace %s %s%s: %s",
			      outcome_noun(stderr, record->verb), record->deploy, record->ns, state,
			      unchanged ? ", nothing changed" : "",
			      failure.message ? failure.message : "no reason given");
	outcome_effects(stderr, record);
	switch ((enum deploy_phase)record->phase) {
	case DEPLOY_UNKNOWN:
		return EXIT_UNKNOWN;
	case DEPLOY_CLEANUP_PENDING:
		return EXIT_CLEANUP_PENDING;
	case DEPLOY_FAILED:
		return code == EXIT_NO_QUORUM || code == EXIT_CLEANUP_PENDING ? code : EXIT_FAILED;
	default:
		return code;
	}
}

static void report_done(FILE *to, const struct deploy *record, bool brief)
{
	_cleanup_free_ char *time = duration_of(record);
	const char *note = record->n_phases ? record->phases[record->n_phases - 1].note : NULL;

	if (operation_has(record->verb, TRAIT_ONLY_CLEANS))
		terminal_line(to, "sweep %s of namespace %s: %s", record->deploy, record->ns,
			      note ? note : "done");
	else if (operation_has(record->verb, TRAIT_ONLY_COPIES))
		terminal_line(to, "%s %s of namespace %s: %s in %s", outcome_noun(to, record->verb),
			      record->deploy, record->ns, note ? note : "done", time);
	else if (!record->revision || !record->changed)
		terminal_line(to, "deploy %s of namespace %s: %s", record->deploy, record->ns,
			      note ? note : "nothing to change");
	else if (brief)
		terminal_line(to, "deploy %s of namespace %s: committed revision %lld in %s",
			      record->deploy, record->ns, (long long)record->revision, time);
	else
		terminal_line(
			to,
			"deploy %s of namespace %s: committed revision %lld (sequence %lld) in "
			"%s",
			record->deploy, record->ns, (long long)record->revision,
			(long long)record->sequence, time);
	if (note && record->phase == DEPLOY_DONE && record->changed &&
	    operation_has(record->verb, TRAIT_ONLY_VOLUMES))
		terminal_line(to, "%s", note);
}

static int report_left(const struct deploy *record, int code)
{
	_cleanup_free_ char *hint =
		xasprintf("run `ployzctl deploy sweep %s` when every machine answers", record->ns);
	_cleanup_(strv_freep) char **details = NULL;

	if (!record->n_left)
		return code;
	for (size_t i = 0; i < record->n_left; i++) {
		const struct left *left = &record->left[i];
		const char *reason = outcome_detail(record, left->reason);

		strv_push(&details, xasprintf("%s on machine %s%s%s", left->instance, left->machine,
					      reason ? ": " : "", reason ? reason : ""));
	}
	session_refuse_details(FAILURE_CLEANUP_PENDING, hint, details,
			       "%zu instance%s of namespace %s not removed", record->n_left,
			       record->n_left == 1 ? "" : "s", record->ns);
	return code == EXIT_DONE ? EXIT_CLEANUP_PENDING : code;
}

static int report_unserved(const struct deploy *record, int code)
{
	size_t n = strv_count(record->unserved);

	if (!n)
		return code;
	session_refuse_details(FAILURE_NOT_READY, "run `ployzctl route ls`", record->unserved,
			       "%zu route%s of namespace %s not served", n, n == 1 ? "" : "s",
			       record->ns);
	return code == EXIT_DONE ? EXIT_NO : code;
}

int outcome_report(FILE *to, const struct deploy *record, bool verbose)
{
	int code = EXIT_DONE;

	if (record->phase == DEPLOY_DONE)
		report_done(to, record, false);
	else
		code = report_failure(record);
	code = report_left(record, code);
	code = report_unserved(record, code);
	if (verbose)
		print_phases(to, record);
	return code;
}

bool outcome_awaits(const struct deploy *record, char *const *absent)
{
	for (size_t i = 0; i < record->n_left; i++)
		if (!strv_contains(absent, record->left[i].machine))
			return false;
	return record->phase == DEPLOY_CLEANUP_PENDING && record->changed && record->n_left;
}

int outcome_report_brief(FILE *to, const struct deploy *record, char *const *absent)
{
	const bool awaits = outcome_awaits(record, absent);

	if (!awaits && record->phase != DEPLOY_DONE)
		return outcome_report(to ?: stderr, record, false);
	if (to)
		report_done(to, record, true);
	return report_unserved(record,
			       awaits ? EXIT_CLEANUP_PENDING : report_left(record, EXIT_DONE));
}

const char *outcome_noun(FILE *to, const char *verb)
{
	return operation_has(verb, TRAIT_ONLY_COPIES) && fit_is_screen(to) ? "copy" : "deploy";
}

void ns_note_volumes(const struct head *head)
{
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	const struct head_volume *volume;

	for (size_t i = 0; (volume = head_volume_at(head, i)); i++)
		strbuf_printf(&text, "%s%s on machine %s%s", i ? ", " : "", volume->name,
			      volume->machine, volume->uncommitted ? " (uncommitted)" : "");
	if (!text.size)
		return;
	fflush(stdout);
	terminal_line(stderr,
		      "namespace %s has no services, and keeps its volumes: %s; to delete them, "
		      "run `ployzctl ns rm %s --volumes`",
		      head->ns, text.text, head->ns);
}
