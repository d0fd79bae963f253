/* Control probe: probes an instance with its committed settings, and restarts one that hangs. */
#include "agentd/agentd.h"
#include "lib/model/rules/restarted.h"

/* Returns the reason of a probe, which may be NULL, with a quote in place of the command's output.
 */
static char *quote_output(const struct control *control, const char *reason)
{
	const char *first = reason ? strchr(reason, *PROBE_OUTPUT_MARK) : NULL;
	const char *last = reason ? strrchr(reason, *PROBE_OUTPUT_MARK) : NULL;
	_cleanup_free_ char *output = NULL, *quote = NULL;

	if (!first || !last || first == last)
		return xstrdup(reason);
	output = xstrndup(first + 1, (size_t)(last - first - 1));
	quote = quotes_add(control->agentd, control->fact->ns, control->fact->epoch, output);
	return xasprintf("%.*s%s%s", (int)(first - reason), reason, quote, last + 1);
}

/* --- ready.restart_after and ready.restart_hung */

static void want_restart(struct control *control)
{
	prober_free(steal(control->prober));
	control->signalled = control->exit_seen = true;
	control->halt_wanted = control->start_wanted = true;
}

/* The engine does not start a container that was stopped, so the next agentd must know of it. */
static void restart(struct control *control, const char *cause)
{
	struct instance *fact = control->fact;
	_cleanup_free_ char *reason = NULL;

	free(fact->ended);
	fact->ended = xstrdup(cause);
	fact->exit_code = -1;
	reason = xasprintf("restarted after %s", fact->ended);
	log_warning("%s: %s", fact->id, reason);
	control_count_exit(control, 0);
	facts_state(control->agentd->facts, fact, INSTANCE_UNREADY, reason, NULL);
	records_set_flag(control->agentd->records, fact->id, RECORD_RESTARTING, true);
	control_expect_return(control);
	want_restart(control);
	control_next(control);
}

static void restart_failing(struct control *control, const char *miss)
{
	_cleanup_free_ char *why = quote_output(control, miss);
	_cleanup_free_ char *limit = duration_human(control->service->ready->restart_after);
	_cleanup_free_ char *cause = xasprintf(
		"its process failed its probes for %s (`ready.restart_after`): %s", limit, why);

	restart(control, cause);
}

/* Data in an image's VOLUME counts as a writable volume, which only the machine knows of. */
static void on_hung(uint64_t silent_usec, void *userdata)
{
	struct control *control = userdata;
	_cleanup_free_ char *silent = duration_human(silent_usec);
	_cleanup_free_ char *cause =
		xasprintf("its process answered nothing for %s (`ready.restart_hung`)", silent);

	if (control->want != WANT_RUN || control->paused || control_is_busy(control) ||
	    image_data_is_used(control->agentd, control->fact->id))
		return;
	control->hangs = true;
	restart(control, cause);
}

void control_continue_restart(struct control *control, bool restarted)
{
	struct records *records = control->agentd->records;

	if (!records_flag(records, control->fact->id, RECORD_RESTARTING))
		return;
	if (restarted)
		records_set_flag(records, control->fact->id, RECORD_RESTARTING, false);
	else if (control->want == WANT_RUN && !control->start_wanted &&
		 (control->fact->state == INSTANCE_READY ||
		  control->fact->state == INSTANCE_UNREADY))
		want_restart(control);
}

/* A prober reports EVENT_MISSED only for a process that has been ready. A restart that does not
 * help is therefore not repeated. */
static void take_miss(struct control *control, const char *why)
{
	const struct engine *engine = control->agentd->engine;
	const struct ready *ready = control->service->ready;

	if (control->fact->state != INSTANCE_UNREADY || control->want != WANT_RUN)
		return;
	if (!control->fact->unhealthy) {
		control->fact->unhealthy = true;
		facts_touch(control->agentd->facts, control->fact);
		/* A process that the engine's shutdown stops may close its port long before it
		 * exits. */
		if (!engine->up && engine->stops_containers &&
		    states_service_restarts(control->service, EXIT_KILLED))
			control_expect_return(control);
	}
	if (control->paused || !engine->up || engine->unanswered_polls)
		prober_reset_failing(control->prober);
	else if (ready && ready->restart_after && !control_is_busy(control) &&
		 prober_failing_usec(control->prober) >= ready->restart_after)
		restart_failing(control, why);
}

/* --- the prober */

/* Only the first miss changes the reason, so the output of the others is not kept. */
static void on_probe(enum event event, const char *result, void *userdata)
{
	struct control *control = userdata;
	const bool repeated = event == EVENT_MISSED && control->fact->state != INSTANCE_READY;
	_cleanup_free_ char *text = repeated ? NULL : quote_output(control, result);
	const bool timed_out = text && prober_timed_out(control->prober);
	const struct instance_reason reason = { text, timed_out ? INSTANCE_TIMED_OUT : NULL, NULL };

	if (event == EVENT_EXHAUSTED && control->fact->state == INSTANCE_STARTING) {
		prober_free(steal(control->prober));
		control_verdict(control, EVENT_EXHAUSTED, reason);
		return;
	}
	if (event == EVENT_EXHAUSTED && instance_is_restarting(control->fact))
		facts_explain(control->agentd->facts, control->fact, INSTANCE_UNREADY, reason,
			      NULL);
	if (control_explain(control, event, reason) && event == EVENT_MISSED)
		take_miss(control, result);
}

const char *control_probe_address(const struct control *control)
{
	if (control->service && control->service->host_network)
		return control->agentd->network.address;
	return control->fact->address;
}

void control_probe(struct control *control)
{
	const char *address = control_probe_address(control);

	prober_free(steal(control->prober));
	if (control->frozen)
		return;
	control->prober = prober_new(control->agentd, control->service, control->container, address,
				     control->fact->state == INSTANCE_READY, on_probe, control);
	if (control->uptime_usec && control->fact->state == INSTANCE_STARTING)
		prober_use_uptime(control->prober, control->uptime_usec);
	if (control->fact->state == INSTANCE_STARTING)
		prober_use_expected(control->prober, control->expected, &control->miss);
	if (control->fact->unhealthy)
		prober_use_unhealthy(control->prober);
	prober_use_hung(control->prober, on_hung);
	prober_use_image(control->prober, control->fact);
}

/* --- the committed settings */

/* Returns whether the service has changed. */
static bool apply_checks(const struct head_checks *checks, struct service *service)
{
	struct ready before;

	service_ready(service, &before);
	if (before.interval == checks->interval && before.timeout == checks->timeout &&
	    before.check_interval == checks->check_interval &&
	    before.check_retries == checks->check_retries &&
	    before.check_from_image == checks->check_from_image &&
	    before.restart_hung == checks->restart_hung &&
	    before.restart_after == checks->restart_after)
		return false;
	if (!service->ready) {
		service->ready = xcalloc(1, sizeof(*service->ready));
		service->ready->retries = before.retries;
	}
	service->ready->interval = checks->interval;
	service->ready->timeout = checks->timeout;
	service->ready->check_interval = checks->check_interval;
	service->ready->check_retries = checks->check_retries;
	service->ready->check_from_image = checks->check_from_image;
	service->ready->restart_after = checks->restart_after;
	service->ready->restart_hung = checks->restart_hung;
	return true;
}

/* The saved start request provides them until a restarted agentd has read the head. */
static void save_checks(const struct control *control, const struct head_checks *checks)
{
	_cleanup_(agent_start_freep) struct agent_start *order =
		order_load(control->agentd, control->fact->id);
	int r = 0;

	if (order && apply_checks(checks, order->service))
		r = order_save(control->agentd, order);
	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot save the probe settings of %s",
			  control->fact->id);
}

void control_take_checks(struct control *control, const struct head_checks *checks)
{
	if (!control->service || !apply_checks(checks, control->service))
		return;
	log_info("%s: using the probe settings of the committed revision", control->fact->id);
	save_checks(control, checks);
	if (control->prober)
		control_probe(control);
}
