/* Submits a deploy or attaches to one, and shows its progress until it ends. It polls leased while
 * no progress arrives. */
#include "lib/bus/head-decode.h"
#include "ployzctl/client/deploy/brief.h"

#define TICK_USEC 1000000ull /* redraw interval of the animated display */

struct follow {
	struct ployzctl *ctl;
	follow_fn fn;
	void *userdata;
	char *deploy;
	char *ns;	       /* namespace of the deploy; NULL: unknown */
	char *machine;	       /* machine whose leased receives the requests */
	char *verb;	       /* as submitted; NULL: that of the record */
	struct deploy *record; /* the last record received */
	bool submitted;	       /* this process submitted the deploy */
	bool in_doubt;	       /* this process submitted or cancelled the deploy */
	bool report;	       /* print the outcome */
	bool hides_failure;
	bool verbose;
	bool shared;
	bool prints_json;
	char *const *absent;
	bool ended;
	struct failure failure; /* why the deploy is no longer followed */

	struct bus_subscription *progress;
	struct live *live;   /* NULL with --json */
	struct timer *quiet; /* expires after POLL_USEC without progress */
	struct timer *tick;
	struct bus_request *request; /* the pending request, or NULL */
	uint64_t silent_since;	     /* when leased stopped answering, or 0 */
	uint64_t unresolved_since;   /* when the outcome became unknown, or 0 */
	struct stream_follow *log;   /* reader of the namespace's entries, or NULL */
	struct deferred *log_end;
	struct outcome_log found;
	bool log_failed;

	enum subject_id subject;
	struct deploy_request *resend; /* a copy of the request if it may be sent again */
	struct waiting *waiting;       /* the caller's, or `own_waiting` */
	struct waiting own_waiting;
	struct lease_poll *lease_poll;
	bool waits; /* the request was refused, and the lease is being polled */
};

static void poll_record(void *userdata);
static bool begin_wait(struct follow *f, const struct deploy *record);

/* --- completion */

static void finish(struct follow *f, int code)
{
	if (f->ended)
		return;
	f->ended = true;
	if (f->live)
		live_end(f->live, NULL);
	timer_disarm(f->quiet);
	timer_disarm(f->tick);
	lease_poll_stop(f->lease_poll);
	f->fn(code, f->record, f->userdata);
}

static void give_up(struct follow *f, const struct failure *failure)
{
	failure_copy(&f->failure, failure);
	finish(f, session_report(failure));
}

const struct failure *follow_failure(const struct follow *f)
{
	return failure_is_set(&f->failure) ? &f->failure : NULL;
}

static void keep_record(struct follow *f, const struct deploy *record)
{
	struct deploy *copy = codec_copy(&deploy_schema, record);

	deploy_free(f->record);
	f->record = copy;
}

/* The next step is adapted here too, because an older leased advises a deploy for more verbs, and
 * because a rollback that keeps a branch's values is recorded as a deploy. */
static void finish_record(struct follow *f, const struct deploy *ended)
{
	const struct deploy *record = NULL;
	bool json = f->ctl->options.json;
	int code = EXIT_DONE;

	keep_record(f, ended);
	record = f->record;
	operation_adapt_record(f->verb ?: record->verb, f->record);
	if (begin_wait(f, record))
		return;
	if (f->prints_json)
		session_json(&deploy_schema, record);
	if (f->live) {
		live_collapse(f->live, record);
		live_end(f->live, f->report && record->failure ? record->failure->message : NULL);
	}
	if (f->hides_failure && record->failure && deploy_has_failed(record))
		code = EXIT_FAILED;
	else if (f->report && (f->ctl->hides_results || screen_is_step(f->ctl)))
		code = outcome_report_brief(NULL, record, f->absent);
	else if (f->report && (brief_is_wanted(f->ctl) || outcome_awaits(record, f->absent)))
		code = outcome_report_brief(json ? stderr : stdout, record, f->absent);
	else if (f->report)
		code = outcome_report(json ? stderr : stdout, record, f->verbose);
	finish(f, code);
}

static void note(struct follow *f, const char *text)
{
	if (f->live)
		live_print(f->live, "%s", text);
}

/* --- waiting for leased to resolve an unknown outcome */

/* Returns the last record with an outcome that leased did not report. The caller owns it. */
static struct deploy *record_with(const struct follow *f, enum deploy_phase phase,
				  const struct failure *failure)
{
	struct deploy *record =
		f->record ? codec_copy(&deploy_schema, f->record) : codec_new(&deploy_schema);

	if (!f->record) {
		record->deploy = xstrdup(f->deploy);
		record->ns = xstrdup(f->ns);
	}
	record->phase = (int)phase;
	error_free(record->failure);
	record->failure = error_from_failure(failure);
	return record;
}

static void finish_unknown(struct follow *f, const char *reason)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(deploy_freep) struct deploy *record = NULL;
	/* Until the deploy has a record, only the leased that got the request knows of it. */
	bool remote = !f->record && !streq(f->machine, f->ctl->local);
	_cleanup_free_ char *hint =
		xasprintf("run `ployzctl deploy attach %s%s%s`", f->deploy,
			  remote ? " --machine " : "", remote ? f->machine : "");

	failure_set(&failure, FAILURE_UNKNOWN, hint,
		    "cannot determine the outcome of deploy %s: %s", f->deploy, reason);
	record = record_with(f, DEPLOY_UNKNOWN, &failure);
	if (f->prints_json && record->ns)
		session_json(&deploy_schema, record);
	deploy_free(steal(f->record));
	give_up(f, &failure);
}

static void wait_unresolved(struct follow *f, const char *reason)
{
	if (!f->unresolved_since) {
		_cleanup_free_ char *text =
			xasprintf("%s; waiting for leased to resolve the outcome", reason);

		f->unresolved_since = boot_now_usec();
		note(f, text);
	} else if (boot_now_usec() - f->unresolved_since > RESOLVE_USEC) {
		finish_unknown(f, reason);
		return;
	}
	timer_arm(f->quiet, POLL_USEC);
}

/* --- reading the outcome from the log, if leased exited before it stored a record of the deploy */

static void on_log_entry(const struct stream_entry *entry, void *userdata)
{
	struct follow *f = userdata;
	_cleanup_(head_freep) struct head *head = NULL;

	if (head_decode(entry->subject, entry->data, entry->size, &head, NULL) < 0) {
		f->log_failed = true;
		return;
	}
	outcome_log_add(&f->found, head, entry->sequence);
}

static void on_log_live(_unused_ uint64_t sequence, void *userdata)
{
	struct follow *f = userdata;

	deferred_schedule(f->log_end);
}

static void on_log_lost(_unused_ const struct failure *why, void *userdata)
{
	struct follow *f = userdata;

	f->log_failed = true;
	deferred_schedule(f->log_end);
}

static void on_log_end(void *userdata)
{
	struct follow *f = userdata;
	const char *machine = f->record->machine ? f->record->machine : f->machine;
	enum outcome_found found =
		f->log_failed ? OUTCOME_OPEN
			      : outcome_log_result(&f->found, (uint64_t)f->record->opened);
	bool committed = found == OUTCOME_COMMITTED;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(deploy_freep) struct deploy *record = NULL;

	stream_follow_free(steal(f->log));
	if (f->ended)
		return;
	if (found == OUTCOME_OPEN) {
		_cleanup_free_ char *reason = xasprintf(
			"leased on machine %s exited before reporting the outcome", machine);

		wait_unresolved(f, reason);
		return;
	}
	failure_set(&failure, committed ? FAILURE_CLEANUP_PENDING : FAILURE_FAILED,
		    committed ? NULL : NEXT_DEPLOY, "leased on machine %s exited", machine);
	record = record_with(f, committed ? DEPLOY_CLEANUP_PENDING : DEPLOY_FAILED, &failure);
	outcome_log_apply(&f->found, record);
	finish_record(f, record);
}

static void read_log(struct follow *f)
{
	static const struct stream_follow_ops ops = { .entry = on_log_entry,
						      .live = on_log_live,
						      .lost = on_log_lost };
	_cleanup_free_ char *filter = subject_make(SUBJECT_NAMESPACE, f->record->ns, NULL);
	const char *const filters[] = { filter, NULL };
	const struct stream_follow_options options = {
		.domain = STORE_DOMAIN,
		.stream = STREAM_INTENT,
		.filters = filters,
		.from = f->record->opened ? STREAM_FROM_SEQUENCE : STREAM_FROM_ALL,
		.sequence = (uint64_t)f->record->opened,
		.once = true,
	};

	if (f->log)
		return;
	f->found = (struct outcome_log){ .deploy = f->deploy };
	f->log_failed = false;
	f->log = stream_follow_new(f->ctl->bus, &options, &ops, f);
}

/* --- polling with leased.attach, which also resolves a deploy that no leased is executing */

static void no_answer(struct follow *f, const struct failure *failure)
{
	if (!f->silent_since) {
		f->silent_since = boot_now_usec();
		note(f, failure->message);
	} else if (boot_now_usec() - f->silent_since > SILENT_USEC) {
		if (f->in_doubt)
			finish_unknown(f, failure->message);
		else
			give_up(f, failure);
		return;
	}
	timer_arm(f->quiet, POLL_USEC);
}

/* A missing record does not show that a submitted deploy has failed: leased may execute the request
 * later. */
static void attach_failed(struct follow *f, const struct failure *failure)
{
	if (failure->code == FAILURE_NOT_FOUND && f->record)
		read_log(f);
	else if ((failure->code == FAILURE_NOT_FOUND && !f->in_doubt) ||
		 ((failure->code == FAILURE_INVALID || failure->cause == CAUSE_UNAUTHORISED) &&
		  !f->submitted))
		give_up(f, failure);
	else
		no_answer(f, failure);
}

static void on_attached(const struct failure *failure, void *answer, void *userdata)
{
	struct follow *f = userdata;
	const struct deploy_accepted *accepted = answer;
	const struct deploy *record = accepted ? accepted->record : NULL;

	f->request = NULL;
	if (f->ended)
		return;
	if (failure) {
		attach_failed(f, failure);
		return;
	}
	f->silent_since = 0;
	if (!record) {
		timer_arm(f->quiet, POLL_USEC);
		return;
	}
	if (deploy_phase_is_end((enum deploy_phase)record->phase) &&
	    record->phase != DEPLOY_UNKNOWN) {
		finish_record(f, record);
		return;
	}
	if (!f->record && f->live && !screen_is_step(f->ctl))
		live_print(f->live, "%s %s of namespace %s: %s", outcome_noun(stderr, record->verb),
			   f->deploy, record->ns, deploy_phase_names[record->phase]);
	keep_record(f, record);
	if (record->phase == DEPLOY_UNKNOWN)
		wait_unresolved(f, "the log does not show the outcome yet");
	else
		timer_arm(f->quiet, POLL_USEC);
}

static void poll_record(void *userdata)
{
	struct follow *f = userdata;
	const struct deploy_ref ref = { .deploy = f->deploy,
					.ns = f->record ? f->record->ns : f->ns };

	if (f->request || f->log)
		return;
	bus_ask(f->ctl->bus, SUBJECT_ATTACH, f->machine, &ref, REQUEST_USEC, on_attached, f,
		&f->request);
}

/* --- progress */

/* leased reports `unknown` when its deadline for the commit expires. `ployzctl deploy` then prints
 * the next step and exits, whereas `ployzctl deploy attach` waits for the outcome to be
 * resolved. */
static void on_end(struct follow *f, const struct deploy *record)
{
	if (record->phase != DEPLOY_UNKNOWN || f->submitted) {
		finish_record(f, record);
		return;
	}
	keep_record(f, record);
	wait_unresolved(f, "the commit was not acknowledged");
}

static void on_progress(const struct bus_message *message, void *userdata)
{
	struct follow *f = userdata;
	_cleanup_(progress_freep) struct progress *p = NULL;

	if (f->ended || f->waits || !bus_is_event(message) ||
	    codec_parse(&progress_schema, message->data, message->size, CODEC_LENIENT, (void **)&p,
			NULL) < 0)
		return;
	/* Ignore container output from other namespaces; any client can request such output under
	 * this deploy's id. */
	if (f->record && p->ns && !streq(p->ns, f->record->ns))
		return;
	f->silent_since = 0;
	timer_arm(f->quiet, POLL_USEC);
	if (f->live)
		live_progress(f->live, p);
	else if (p->kind != PROGRESS_END && f->prints_json)
		session_json(&progress_schema, p);
	if (p->kind == PROGRESS_END && p->record)
		on_end(f, p->record);
}

static void on_accepted(const struct failure *failure, void *answer, void *userdata)
{
	struct follow *f = userdata;
	const struct deploy_accepted *accepted = answer;

	f->request = NULL;
	if (f->ended)
		return;
	/* A missing answer is not a refusal: the rollout may be running, so poll for its state. */
	if (failure && failure->code != FAILURE_UNKNOWN && failure->code != FAILURE_TIMEOUT) {
		give_up(f, failure);
		return;
	}
	if (accepted && accepted->record)
		keep_record(f, accepted->record);
	timer_arm(f->quiet, POLL_USEC);
}

static void submit(struct follow *f, const struct deploy_request *request)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_PROGRESS, f->ctl->local, f->deploy);
	const struct deadline deadline = answers_deadline(f->ctl, f->subject, REQUEST_USEC);

	bus_subscription_free(steal(f->progress));
	bus_subscribe(f->ctl->bus, subject, on_progress, f, &f->progress);
	if (request)
		bus_ask_until(f->ctl->bus, f->subject, f->machine, request, REQUEST_USEC, &deadline,
			      on_accepted, f, &f->request);
	else
		poll_record(f);
}

/* --- waiting: every request that takes a namespace's lease meets its holder here */

/* A plan that was made while the holder's deploy was open is stale once that deploy commits. */
static bool begin_wait(struct follow *f, const struct deploy *record)
{
	const int code = record->failure ? record->failure->code : FAILURE_NONE;

	if (!f->submitted || f->waits || record->phase != DEPLOY_REFUSED ||
	    deploy_has_effects(record) ||
	    !(code == FAILURE_LEASE_HELD || (code == FAILURE_STALE && !f->resend)) ||
	    !waiting_may_begin(f->ctl, f->waiting))
		return false;
	f->waits = true;
	bus_request_cancelp(&f->request);
	timer_disarm(f->quiet);
	lease_poll_start(f->lease_poll);
	return true;
}

/* leased remembers the refusal under the old id. */
static void resend(struct follow *f)
{
	free(f->deploy);
	f->deploy = id_new();
	free(f->resend->deploy);
	f->resend->deploy = xstrdup(f->deploy);
	deploy_free(steal(f->record));
	f->waits = false;
	if (f->live)
		live_print(f->live, "deploy %s", f->deploy);
	submit(f, f->resend);
}

/* Without a view, the first refusal is reported. */
static void end_wait(struct follow *f, const struct lease_view *view)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(deploy_freep) struct deploy *record = NULL;

	if (view)
		lease_refusal(&view->lease, (uint64_t)view->quiet_ms * 1000, time_now_usec(),
			      &failure);
	else
		error_to_failure(f->record->failure, &failure);
	record = record_with(f, DEPLOY_REFUSED, &failure);
	finish_record(f, record);
}

static void on_lease(bool held, const struct lease_view *view, void *userdata)
{
	struct follow *f = userdata;

	if (held) {
		end_wait(f, view);
	} else if (f->resend) {
		resend(f);
	} else {
		terminal_line(stderr,
			      "deploy %s has changed nothing; starting again from the current "
			      "state of namespace %s",
			      f->deploy, f->ns);
		f->waiting->repeat = true;
		error_to_failure(f->record->failure, &f->failure);
		finish(f, failure_exit((enum failure_code)f->failure.code));
	}
}

bool follow_is_waiting(const struct follow *f)
{
	return f->waits;
}

/* --- the display and signals */

static void on_tick(void *userdata)
{
	struct follow *f = userdata;

	live_tick(f->live);
	timer_arm(f->tick, TICK_USEC);
}

static void detach(struct follow *f)
{
	terminal_line(
		stderr,
		"ployzctl: detached while deploy %s continues; run `ployzctl deploy attach %s`",
		f->deploy, f->deploy);
	finish(f, EXIT_NO);
}

static void on_cancelled(const struct failure *failure, _unused_ void *answer, void *userdata)
{
	struct follow *f = userdata;

	f->request = NULL;
	if (failure) {
		terminal_line(stderr, "ployzctl: %s", failure->message);
		detach(f);
		return;
	}
	terminal_line(stderr,
		      "ployzctl: cancelled deploy %s, which needs this command for its data",
		      f->deploy);
	finish(f, EXIT_NO);
}

/* The import would keep the lease while it waits for its data. A second signal detaches. */
static void cancel_import(struct follow *f)
{
	const struct deploy_ref ref = { .deploy = f->deploy, .ns = f->ns };

	bus_subscription_free(steal(f->progress));
	bus_request_cancelp(&f->request);
	timer_disarm(f->tick);
	bus_ask(f->ctl->bus, SUBJECT_CANCEL, f->machine, &ref, REQUEST_USEC, on_cancelled, f,
		&f->request);
}

static void on_interrupted(void *userdata)
{
	struct follow *f = userdata;

	if (f->waits) {
		terminal_newline(stderr);
		terminal_line(stderr,
			      "ployzctl: interrupted while waiting for the lease of namespace %s; "
			      "deploy %s has changed nothing",
			      f->ns, f->deploy);
		finish(f, EXIT_INTERRUPTED);
		return;
	}
	terminal_newline(stderr);
	if (f->submitted && f->subject == SUBJECT_VOLUME_IMPORT && f->progress)
		cancel_import(f);
	else
		detach(f);
}

void follow_take_signals(struct follow *f)
{
	f->ctl->interrupted = on_interrupted;
	f->ctl->interrupted_data = f;
}

/* --- construction */

static void open_display(struct follow *f, bool plan)
{
	const bool animated = !f->shared && terminal_animates();

	if (f->ctl->options.json && !f->ctl->hides_results)
		return;
	f->live = live_new(stderr, animated, plan);
	if (brief_is_wanted(f->ctl))
		live_abridge(f->live, f->absent, screen_is_step(f->ctl), f->ctl->options.brief);
	if (f->shared)
		live_label(f->live, f->ns, screen_omits(f->ctl));
	if (animated)
		timer_arm(f->tick, TICK_USEC);
}

struct follow *follow_submit_or_attach(struct ployzctl *ctl, const struct follow_options *options,
				       follow_fn fn, void *userdata)
{
	struct follow *f = xcalloc(1, sizeof(*f));

	assert(!options->request || arguments_has(ctl->verb, "wait"));
	f->ctl = ctl;
	f->fn = fn;
	f->userdata = userdata;
	f->deploy = xstrdup(options->deploy);
	f->ns = xstrdup(options->ns);
	f->machine = xstrdup(options->machine);
	f->verb = options->request ? xstrdup(options->request->verb) : NULL;
	f->submitted = options->request != NULL;
	f->in_doubt = f->submitted || options->begun || !options->report;
	ctl->in_doubt |= f->in_doubt;
	f->report = options->report;
	f->hides_failure = options->hides_failure;
	f->verbose = options->verbose;
	f->shared = options->shared;
	f->prints_json = ctl->options.json && !options->shared && !ctl->hides_results;
	f->absent = options->absent;
	f->subject = options->subject;
	f->waiting = options->replan ?: &f->own_waiting;
	if (options->request && ctl->options.wait && !options->replan)
		f->resend = codec_copy(&deploy_request_schema, options->request);
	f->lease_poll = lease_poll_new(ctl, f->waiting, f->machine, f->ns, on_lease, f);
	f->quiet = timer_new(ctl->loop, poll_record, f);
	f->tick = timer_new(ctl->loop, on_tick, f);
	f->log_end = deferred_new(ctl->loop, on_log_end, f);
	open_display(f, !f->submitted && !options->begun);
	if (!f->shared)
		follow_take_signals(f);
	submit(f, options->request);
	return f;
}

void follow_free(struct follow *f)
{
	if (!f)
		return;
	if (f->ctl->interrupted_data == f) {
		f->ctl->interrupted = NULL;
		f->ctl->interrupted_data = NULL;
	}
	bus_request_cancelp(&f->request);
	bus_subscription_free(f->progress);
	stream_follow_free(f->log);
	deferred_free(f->log_end);
	timer_free(f->quiet);
	timer_free(f->tick);
	lease_poll_free(f->lease_poll);
	deploy_request_free(f->resend);
	live_free(f->live);
	deploy_free(f->record);
	failure_clear(&f->failure);
	free(f->deploy);
	free(f->ns);
	free(f->machine);
	free(f->verb);
	free(f);
}
