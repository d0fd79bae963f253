/* `ployzctl route trace`: follows a request from its route to its instances, without sending it. */
#include "lib/model/gateway/tls.h"
#include "ployzctl/report/inspect/trace.h"

#define MACHINES_SHOWN 3
#define FINDINGS_SHOWN 3 /* of one step that have the same result */

/* --- gathering */

static void take_entry(const struct stream_entry *entry, void *target)
{
	view_take(target, entry->subject, entry->sequence, entry->data, entry->size);
}

/* The snapshot has neither the claims nor the pauses. */
static int read_view(struct ployzctl *ctl, const struct snapshot *snapshot, struct view *view,
		     struct failure *failure)
{
	struct stream_scan scan = { .domain = snapshot_domain(ctl, snapshot),
				    .stream = STREAM_INTENT,
				    .from = STREAM_FROM_LAST_PER_SUBJECT,
				    .take = take_entry,
				    .target = view };
	const int r = await_scan(ctl, &scan, failure);

	view_apply(view, NULL);
	return r;
}

/* Asks certd, the gateways and the agentds at the same time. Returns 0 or -EINTR. */
static int ask_daemons(struct ployzctl *ctl, const struct snapshot *snapshot,
		       struct trace_input *input)
{
	const struct choice *choice = &input->choice;
	const struct cert_request request = { .host = (char *)choice->certificate };
	_cleanup_(strv_freep) char **machines = snapshot_machines(snapshot);

	if (choice->certificate)
		answers_ask(ctl, &input->certd, SUBJECT_CERT_LIST, ctl->machine, &request,
			    REQUEST_USEC);
	answers_ask_each(ctl, &input->gateways, SUBJECT_ROUTED_ROUTES, machines, NULL,
			 REQUEST_USEC);
	for (char **machine = machines; machine && *machine; machine++)
		answers_ask_status(ctl, &input->agentds, *machine, "agentd", REQUEST_USEC);
	input->workload = (struct workload){ .snapshot = snapshot,
					     .ns = choice->served.head->ns,
					     .ctl = ctl,
					     .wait_usec = REQUEST_USEC };
	if (!choice->served.route->options.redirect && workload_gather(&input->workload) < 0)
		return -EINTR;
	return await_answers(ctl, &input->certd) ?: await_answers(ctl, &input->gateways) ?:
 await_answers(ctl, &input->agentds);
}

static void input_clear(struct trace_input *input)
{
	workload_clear(&input->workload);
	answers_clear(&input->agentds);
	answers_clear(&input->gateways);
	answers_clear(&input->certd);
	choice_clear(&input->choice);
	view_clear(&input->view);
	trace_url_clear(&input->url);
}

/* --- output */

/* Returns the finding, after the machines to which it applies. The caller owns the result. */
static char *finding_text(const struct trace_finding *finding, bool with_next)
{
	const size_t count = strv_count(finding->machines);
	struct strbuf text = STRBUF_INIT;

	for (size_t i = 0; i < MIN2(count, MACHINES_SHOWN); i++)
		strbuf_printf(&text, "%s%s", i ? ", " : "", finding->machines[i]);
	if (count > MACHINES_SHOWN)
		strbuf_printf(&text, " and %zu more", count - MACHINES_SHOWN);
	strbuf_printf(&text, "%s%s", count ? ": " : "", finding->what);
	if (with_next && finding->next)
		strbuf_printf(&text, "; %s", finding->next);
	return strbuf_steal(&text);
}

/* Counts the findings before `end` that have the step and the result of `finding`. */
static size_t count_alike(const struct trace *trace, const struct trace_finding *finding,
			  size_t end)
{
	size_t count = 0;

	for (size_t i = 0; i < end; i++)
		count += trace->findings[i].step == finding->step &&
			 trace->findings[i].result == finding->result;
	return count;
}

static void print_findings(const struct trace *trace)
{
	static const char *const heading[] = { "STEP", "RESULT", "FINDING", NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	for (size_t i = 0; i < trace->n_findings; i++) {
		const struct trace_finding *finding = &trace->findings[i];
		const size_t before = count_alike(trace, finding, i);
		const bool is_cause = trace->cause && streq(finding->what, trace->cause->what);
		_cleanup_free_ char *text = NULL;

		if (before < FINDINGS_SHOWN)
			text = finding_text(finding, !is_cause);
		else if (before == FINDINGS_SHOWN)
			text = xasprintf("and %zu more, which --json lists",
					 count_alike(trace, finding, trace->n_findings) - before);
		if (text)
			table_row(&table, trace_step_names[finding->step],
				  trace_result_names[finding->result], text);
	}
	table_print(&table);
}

static void print_verdict(const struct trace *trace)
{
	const struct trace_finding *cause = trace->cause;
	_cleanup_free_ char *text = cause ? finding_text(cause, true) : NULL;

	if (!cause)
		terminal_line(stdout,
			      "%s passes every step%s; DNS, firewalls and the service's answer are "
			      "not checked",
			      trace->url, trace->result == TRACE_WARNING ? ", with warnings" : "");
	else
		terminal_line(stdout, "%s %s at step %s: %s", trace->url,
			      cause->result == TRACE_FAILED ? "fails" : "cannot be checked",
			      trace_step_names[cause->step], text);
}

int verb_route_trace(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_(input_clear) struct trace_input input = { 0 };
	_cleanup_(trace_freep) struct trace *trace = NULL;
	int code;

	if (trace_url_parse(command->words[0], &input.url, &failure) < 0)
		return session_report(&failure);
	code = session_open(ctl);
	if (code)
		return code;
	if (snapshot_read(ctl, &snapshot, &failure) < 0 ||
	    read_view(ctl, snapshot, &input.view, &failure) < 0)
		return await_report(ctl, &failure);
	trace_choose(&input.view, &input.url, &input.choice);
	if (input.choice.served.route && ask_daemons(ctl, snapshot, &input) < 0)
		return await_report(ctl, NULL);
	trace = trace_judge(&input);
	if (ctl->options.json) {
		session_json(&trace_schema, trace);
	} else {
		print_findings(trace);
		print_verdict(trace);
	}
	return trace->cause ? EXIT_NO : EXIT_DONE;
}
