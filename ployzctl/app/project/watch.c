/* Takes the samples of `deploy --watch`, reports the verdict, and rolls back. */
#include "ployzctl/app/project/watch.h"

#include "ployzctl/app/project/project.h"
#include "ployzctl/client/deploy/rollback-values.h"

#define SECOND_USEC 1000000ULL
#define DURATION_MAX_USEC (24 * 3600 * SECOND_USEC)
#define SAMPLE_USEC (TRAFFIC_SAMPLE_MS * 1000ULL)
#define GATEWAY_USEC (3 * SECOND_USEC)

int watch_init(struct watch *watch, const char *duration, bool rollback)
{
	watch->rollback = rollback;
	if (rollback && !duration)
		return session_refuse(FAILURE_INVALID, "add an option such as --watch 2m",
				      "cannot use --rollback: it needs --watch");
	if (duration &&
	    (duration_parse(duration, &watch->duration_usec) < 0 ||
	     watch->duration_usec < SECOND_USEC || watch->duration_usec > DURATION_MAX_USEC))
		return session_refuse(FAILURE_INVALID, "use a value such as 2m",
				      "cannot use --watch '%.80s': not a duration from 1s to 24h",
				      duration);
	return 0;
}

/* --- samples */

static int64_t whole_steps_ms(uint64_t usec)
{
	return (int64_t)(usec / 1000 / WATCH_STEP_MS) * WATCH_STEP_MS;
}

static void view_clear(struct watch_view *view)
{
	answers_clear(&view->traffic);
	ns_view_clear(&view->ns);
	*view = (struct watch_view){ 0 };
}

static struct watch_sample sample_of(const struct watch_view *view, const char *ns)
{
	const struct snapshot *snapshot = view->ns.snapshot;
	const struct snapshot_head *at = snapshot ? snapshot_head(snapshot, ns) : NULL;

	return (struct watch_sample){ .head = at ? at->head : NULL,
				      .workload = &view->ns.workload,
				      .traffic = &view->traffic };
}

static int read_traffic(struct ployzctl *ctl, char *ns, int64_t history_ms, struct watch_view *view,
			struct failure *failure)
{
	const struct head *head = sample_of(view, ns).head;
	const struct traffic_request request = { .namespaces = (char *[]){ ns, NULL },
						 .history_ms = history_ms,
						 .step_ms = WATCH_STEP_MS };

	if (!head || !head->n_routes)
		return 0;
	return traffic_read(ctl, view->ns.snapshot, &request, GATEWAY_USEC, &view->traffic,
			    failure);
}

int watch_prepare(struct watch *watch, const struct deploy_task *task)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	char *ns = task->manifest->ns;
	int r;

	if (!watch->duration_usec)
		return 0;
	view_clear(&watch->before);
	r = ns_gather(task->ctl, ns, &watch->before.ns, &failure);
	watch->before_usec = time_now_usec();
	if (r == 0)
		r = read_traffic(task->ctl, ns, WATCH_BEFORE_MS, &watch->before, &failure);
	return r == 0 || r == -ENOENT ? 0 : await_report(task->ctl, &failure);
}

static struct watch_sample sample_before(const struct watch *watch, const char *ns)
{
	struct watch_sample sample = sample_of(&watch->before, ns);
	uint64_t at_usec = 0;

	if (sample.head && sample.head->at && time_parse(sample.head->at, &at_usec) == 0)
		sample.elapsed_ms =
			whole_steps_ms(watch->before_usec - MIN2(at_usec, watch->before_usec));
	return sample;
}

/* Returns whether the verdict is final. A failed read is reported, and judged as unknown. */
static bool take_sample(struct ployzctl *ctl, struct watch_judge *judge, uint64_t began_usec)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(view_clear) struct watch_view view = { 0 };
	char *ns = judge->result->ns;
	int r = ns_gather(ctl, ns, &view.ns, &failure);
	struct watch_sample sample = sample_of(&view, ns);

	sample.elapsed_ms = whole_steps_ms(boot_now_usec() - began_usec);
	if (r == 0)
		r = read_traffic(ctl, ns, watch_history_ms(judge, sample.elapsed_ms), &view,
				 &failure);
	if (ctl->ended)
		return true;
	if (r < 0)
		session_report(&failure);
	return watch_judge(judge, &sample);
}

/* The watch begins after the clean-up, so no request to an old instance is counted. */
static void observe(const struct watch *watch, const struct deploy_task *task,
		    struct watch_result *result)
{
	const uint64_t began_usec = boot_now_usec();
	_cleanup_free_ char *duration = duration_human(watch->duration_usec);
	_cleanup_(watch_judge_clear) struct watch_judge judge = {
		.result = result,
		.before = sample_before(watch, result->ns),
		.head_revision = task->last.revision,
		.duration_ms = whole_steps_ms(watch->duration_usec),
		.instances = MAP_INIT,
	};

	fflush(stdout);
	terminal_line(stderr,
		      "watching revision %lld of namespace %s for %s%s; if this command ends, so "
		      "does the watch%s",
		      (long long)result->revision, result->ns, duration,
		      watch->rollback ? ", to roll it back if it regresses" : "",
		      watch->rollback ? ", and nothing is rolled back" : "");
	while (!take_sample(task->ctl, &judge, began_usec)) {
		const uint64_t used_usec = MIN2(boot_now_usec() - began_usec, watch->duration_usec);
		const bool is_extended = result->watched_ms >= judge.duration_ms;
		const uint64_t left_usec =
			is_extended ? SAMPLE_USEC : watch->duration_usec - used_usec;

		if (await_pause(task->ctl, MIN2(left_usec, SAMPLE_USEC)) < 0)
			return;
	}
}

/* --- the verdict */

static void report_kept(const struct ployzctl *ctl, const struct watch_result *result,
			char *const *lines)
{
	static const char *const texts[] = {
		[WATCH_GOOD] = "shows no regression",
		[WATCH_UNMEASURED] = "is kept, but has a route that was not measured,",
		[WATCH_TOO_FEW] = "has had too few requests to judge every route",
		[WATCH_NO_WORSE] = "has failures, but not clearly more than before,",
	};
	_cleanup_free_ char *time = duration_human((uint64_t)result->watched_ms * 1000);
	FILE *to = ctl->options.json ? stderr : stdout;

	terminal_line(to, "revision %lld of namespace %s %s after %s", (long long)result->revision,
		      result->ns, texts[result->verdict], time);
	for (; lines && *lines; lines++)
		terminal_line(to, "  %s", *lines);
}

static void report_unjudged(const struct watch_result *result, char *const *lines)
{
	_cleanup_free_ char *hint = xasprintf(
		"the watch has rolled nothing back; run `ployzctl describe %s`", result->ns);

	session_refuse_details(FAILURE_NOT_READY, hint, lines,
			       "cannot judge revision %lld of namespace %s: %s",
			       (long long)result->revision, result->ns, result->reason);
}

static enum watch_rollback roll_back(const struct deploy_task *task)
{
	struct ployzctl *ctl = task->ctl;
	const struct global_options options = ctl->options;
	_cleanup_free_ char *why =
		xasprintf("deploy --watch: revision %lld has regressed", (long long)task->revision);
	_cleanup_(deploy_task_clear) struct deploy_task rollback = {
		.ctl = ctl, .approved = true, .plan_seq = task->last.sequence
	};
	int code;

	/* The operator has given these for the deploy. */
	ctl->options.why = why;
	ctl->options.yes = false;
	terminal_line(stderr, "%s", why);
	code = rollback_unattended(&rollback, task->manifest->ns, task->revision - 1);
	ctl->options = options;
	if (rollback.committed)
		return ROLLBACK_DONE;
	if (code == EXIT_STALE)
		return ROLLBACK_SUPERSEDED;
	if (*rollback.deploy && (code == EXIT_UNKNOWN || ctl->signalled || ctl->ended))
		return ROLLBACK_UNKNOWN;
	return ROLLBACK_FAILED;
}

static char *regression_step(const struct watch_result *result)
{
	const long long to = result->revision - 1;

	switch (result->rollback) {
	case ROLLBACK_DONE:
		return xasprintf("it was rolled back to revision %lld, and the volumes keep their "
				 "current data",
				 to);
	case ROLLBACK_IMPOSSIBLE:
		return xstrdup("it stays in effect, because no services ran before it");
	case ROLLBACK_SUPERSEDED:
		return xasprintf("it was not rolled back, because another revision has followed; "
				 "run `ployzctl ns history %s`",
				 result->ns);
	case ROLLBACK_UNKNOWN:
		return xasprintf("the outcome of its rollback is unknown; run `ployzctl deploy ls "
				 "%s`",
				 result->ns);
	case ROLLBACK_FAILED:
		return xasprintf("it stays in effect, because its rollback has failed; correct "
				 "that, then run `ployzctl rollback %s --to %lld`",
				 result->ns, to);
	case ROLLBACK_WITHHELD:
		return xasprintf("it stays in effect, because it has also ended a failure; to undo "
				 "it anyway, run `ployzctl rollback %s --to %lld`",
				 result->ns, to);
	case ROLLBACK_NONE:
		break;
	}
	return xasprintf("it stays in effect; to undo it, run `ployzctl rollback %s --to %lld`",
			 result->ns, to);
}

/* The figures come last, where the output of the rollback cannot hide them. */
static void handle_regression(const struct watch *watch, const struct deploy_task *task,
			      struct watch_result *result, char *const *lines)
{
	const struct head *before = sample_of(&watch->before, result->ns).head;
	_cleanup_free_ char *step = NULL;

	if (!before || !before->n_services)
		result->rollback = ROLLBACK_IMPOSSIBLE;
	else if (watch_has_repaired(result))
		result->rollback = ROLLBACK_WITHHELD;
	else if (watch->rollback)
		result->rollback = roll_back(task);
	step = regression_step(result);
	fflush(stdout);
	session_refuse_details(FAILURE_NOT_READY, step, lines,
			       "revision %lld of namespace %s has regressed",
			       (long long)result->revision, result->ns);
}

/* `code` is that of the deploy. */
static int finish(const struct watch *watch, const struct deploy_task *task,
		  struct watch_result *result, int code)
{
	const struct ployzctl *ctl = task->ctl;
	_cleanup_free_ char *since = time_format(watch->before_usec);
	_cleanup_(strv_freep) char **lines = NULL;

	watch_add_logs(result, since);
	lines = watch_lines(result);
	if (ctl->ended || ctl->signalled) {
		result->verdict = WATCH_INTERRUPTED;
		free(result->reason);
		result->reason = xstrdup("the watch was interrupted");
		report_unjudged(result, lines);
		return ctl->signalled ? EXIT_INTERRUPTED : EXIT_NO;
	}
	if (result->verdict == WATCH_REGRESSED) {
		handle_regression(watch, task, result, lines);
		return EXIT_REGRESSED;
	}
	if (result->verdict == WATCH_UNKNOWN || result->verdict == WATCH_SUPERSEDED) {
		report_unjudged(result, lines);
		return EXIT_NO;
	}
	report_kept(ctl, result, lines);
	return code;
}

int watch_run(const struct watch *watch, const struct deploy_task *task, int code)
{
	const struct ployzctl *ctl = task->ctl;
	_cleanup_(watch_result_freep) struct watch_result *result = NULL;

	if (!watch->duration_usec)
		return code;
	if (!task->committed) {
		if (*task->deploy && (ctl->signalled || code == EXIT_UNKNOWN))
			terminal_line(stderr, "ployzctl: if the deploy commits, it is neither "
					      "watched nor rolled back");
		return code;
	}
	result = codec_new(&watch_result_schema);
	result->ns = xstrdup(task->manifest->ns);
	result->deploy = xstrdup(task->deploy);
	result->revision = task->revision;
	if (task->revision) {
		if (!ctl->signalled && !ctl->ended)
			observe(watch, task, result);
		code = finish(watch, task, result, code);
	} else {
		result->verdict = WATCH_UNCHANGED;
		terminal_line(stderr, "namespace %s has no new revision to watch", result->ns);
	}
	if (ctl->options.json)
		session_json(&watch_result_schema, result);
	return code;
}

void watch_clear(struct watch *watch)
{
	view_clear(&watch->before);
}
