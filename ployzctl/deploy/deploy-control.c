/* `ployzctl deploy attach`, `cancel` and `sweep`: act on running deploys and pending clean-ups. */
#include "ployzctl/deploy/deploy.h"

struct control_options {
	bool verbose;
};
static const struct config_row rows[] = {
	{ "verbose", CONFIG_BOOL, offsetof(struct control_options, verbose), NULL, NULL,
	  "print the duration of each phase (-v)", 0, 0 },
	CONFIG_END,
};
static const struct short_option shorts[] = { { 'v', "verbose" }, { 0, NULL } };

struct control {
	struct ployzctl *ctl;
	struct control_options options;
	const char *deploy;
	struct records_read *read;
	bool absent; /* cancel: the store has no record of the deploy */
	struct follow *follow;
	struct deferred *next; /* sweep: schedules the next namespace */
	char **namespaces;     /* sweep: the namespaces to sweep */
	size_t done;	       /* sweep: number of sweeps started so far */
	int code;	       /* sweep: the first non-zero exit code */
};

static void control_clear(struct control *control)
{
	follow_free(control->follow);
	records_read_free(control->read);
	deferred_free(control->next);
	strv_free(control->namespaces);
}

static void on_ended(int exit_code, _unused_ const struct deploy *record, void *userdata)
{
	struct control *control = userdata;

	session_end(control->ctl, exit_code);
}

/* Runs a verb whose argument is a deploy id; `fn` receives the record of that deploy. */
static int find_deploy(struct ployzctl *ctl, const char *verb, int argc, char **argv, records_fn fn)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_(control_clear) struct control control = { .ctl = ctl };
	int code =
		arguments_take(ctl, verb, rows, shorts, &control.options, argc, argv, 1, 1, &words);

	if (!code)
		code = deploy_argument(words[0]);
	if (!code)
		code = session_open(ctl);
	if (code)
		return MAX2(code, 0);
	control.deploy = words[0];
	control.read = records_read(ctl, NULL, control.deploy, fn, &control);
	return session_run(ctl);
}

/* --- attach */

/* The request names the namespace, because an operator may attach only to deploys within the
 * operator's scopes. If no record was found, the request is sent anyway: the store may be
 * unreachable, or the deploy may have just begun. */
static void on_attach_found(_unused_ const struct failure *failure, const struct records *records,
			    void *userdata)
{
	struct control *control = userdata;
	const struct follow_options options = {
		.deploy = control->deploy,
		.ns = records->count ? records->items[0]->ns : NULL,
		.machine = control->ctl->machine,
		.verbose = control->options.verbose,
		.report = true,
	};

	control->follow = follow_new(control->ctl, &options, on_ended, control);
}

int verb_deploy_attach(struct ployzctl *ctl, int argc, char **argv)
{
	return find_deploy(ctl, "deploy attach", argc, argv, on_attach_found);
}

/* --- cancel */

static void report_cancelled(const struct deploy *record)
{
	terminal_line(stdout, "deploy %s of namespace %s: cancelled%s", record->deploy, record->ns,
		      deploy_has_effects(record) ? "" : ", nothing changed");
	outcome_effects(stdout, record);
}

/* The cancellation succeeded if the deploy ended without committing. */
static void on_cancel_ended(int exit_code, const struct deploy *record, void *userdata)
{
	struct control *control = userdata;
	struct ployzctl *ctl = control->ctl;

	if (!record || !deploy_phase_is_end((enum deploy_phase)record->phase)) {
		session_end(ctl, exit_code);
	} else if (record->phase == DEPLOY_FAILED || record->phase == DEPLOY_REFUSED) {
		if (!ctl->options.json)
			report_cancelled(record);
		session_end(ctl, EXIT_DONE);
	} else if (record->phase == DEPLOY_UNKNOWN) {
		session_end(ctl, outcome_report(stderr, record, false));
	} else {
		_cleanup_free_ char *hint =
			xasprintf("run `ployzctl rollback %s` to undo it", record->ns);

		session_end(
			ctl,
			session_refuse(
				FAILURE_NOT_FOUND, hint,
				"cannot cancel deploy %s of namespace %s: it has already committed",
				record->deploy, record->ns));
	}
}

static void on_cancelled(const struct failure *failure, void *answer, void *userdata)
{
	struct control *control = userdata;
	const struct deploy_accepted *accepted = answer;
	const struct deploy *record = accepted ? accepted->record : NULL;
	const struct follow_options options = {
		.deploy = control->deploy,
		.ns = record ? record->ns : NULL,
		.machine = record && record->machine ? record->machine : control->ctl->machine,
		.verbose = control->options.verbose,
	};

	if (failure && failure->code == FAILURE_NOT_FOUND && control->absent) {
		session_end(control->ctl,
			    session_refuse(FAILURE_NOT_FOUND, "run `ployzctl deploy ls`",
					   "cannot cancel deploy %s: there is no record of it",
					   control->deploy));
		return;
	}
	if (failure) {
		session_fail(control->ctl, failure);
		return;
	}
	if (record && deploy_phase_is_end((enum deploy_phase)record->phase)) {
		if (control->ctl->options.json)
			session_json(&deploy_schema, record);
		on_cancel_ended(EXIT_DONE, record, control);
		return;
	}
	control->follow = follow_new(control->ctl, &options, on_cancel_ended, control);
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
static void on_found(const struct failure *failure, const struct records *records, void *userdata)
{
	struct control *control = userdata;
	const struct deploy *record = records->count ? records->items[0] : NULL;
	int code = record ? refuse_ended(record) : EXIT_DONE;
	const struct deploy_ref ref = { .deploy = (char *)control->deploy,
					.ns = record ? record->ns : NULL };

	if (code) {
		session_end(control->ctl, code);
		return;
	}
	control->absent = !failure && !record && !records->errors;
	bus_ask(control->ctl->bus, SUBJECT_CANCEL,
		record && record->machine ? record->machine : control->ctl->machine, &ref,
		REQUEST_USEC, on_cancelled, control, NULL);
}

int verb_deploy_cancel(struct ployzctl *ctl, int argc, char **argv)
{
	return find_deploy(ctl, "deploy cancel", argc, argv, on_found);
}

/* --- sweep, one namespace at a time */

static void on_swept(int exit_code, _unused_ const struct deploy *record, void *userdata)
{
	struct control *control = userdata;

	if (!control->code)
		control->code = exit_code;
	if (control->ctl->signalled)
		session_end(control->ctl, exit_code);
	else
		deferred_schedule(control->next);
}

static void sweep_next(void *userdata)
{
	struct control *control = userdata;
	struct ployzctl *ctl = control->ctl;
	char *ns = control->namespaces ? control->namespaces[control->done] : NULL;
	_cleanup_free_ char *deploy = id_new();
	const struct deploy_request request = {
		.deploy = deploy,
		.ns = ns,
		.verb = (char *)"sweep",
		.from = (char *)ctl->machine,
		.plan_seq = -1,
	};
	const struct follow_options options = {
		.request = &request,
		.subject = SUBJECT_SWEEP,
		.deploy = deploy,
		.ns = ns,
		.machine = ctl->machine,
		.verbose = control->options.verbose,
		.report = true,
	};

	follow_free(steal(control->follow));
	if (!ns) {
		session_end(ctl, control->code);
		return;
	}
	control->done++;
	control->follow = follow_new(ctl, &options, on_swept, control);
}

static void on_pending(const struct failure *failure, const struct records *records, void *userdata)
{
	struct control *control = userdata;

	if (failure) {
		session_fail(control->ctl, failure);
		return;
	}
	for (size_t i = 0; i < records->count; i++) {
		const struct deploy *record = records->items[i];

		if ((record_pending(records, record) || record_left_open(records, record)) &&
		    !strv_contains(control->namespaces, record->ns))
			strv_push(&control->namespaces, xstrdup(record->ns));
	}
	if (!control->namespaces && !control->ctl->options.json)
		puts("no clean-up is pending");
	sweep_next(control);
}

int verb_deploy_sweep(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_(control_clear) struct control control = { .ctl = ctl };
	int code = arguments_take(ctl, "deploy sweep", rows, shorts, &control.options, argc, argv,
				  0, 1, &words);

	if (!code && words)
		code = namespace_argument(words[0]);
	if (!code)
		code = session_open(ctl);
	if (code)
		return MAX2(code, 0);
	control.next = deferred_new(ctl->loop, sweep_next, &control);
	if (words) {
		strv_push(&control.namespaces, xstrdup(words[0]));
		namespace_require(ctl, words[0], sweep_next, &control);
	} else {
		control.read = records_read(ctl, NULL, NULL, on_pending, &control);
	}
	return session_run(ctl);
}
