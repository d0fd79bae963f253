/* Finds the alerts that are not delivered, and notices that their checks do not run (pure). */
#include "lib/model/cluster/alert.h"
#include "ployzctl/client/diagnosis/diagnosis.h"

#define IDLE_MS 90000 /* by then, another machine has taken over the checks */

/* Returns the most recent report of a timerd, which the caller owns, or NULL. Its `idle_ms` is the
 * lowest of all. */
static struct alert_report *newest_report(const struct status *status)
{
	struct alert_report *newest = NULL;
	int64_t idle_ms = INT64_MAX;

	for (size_t i = 0; i < status->n_observed; i++) {
		_cleanup_(alert_report_freep) struct alert_report *report = NULL;

		if (!streq(status->observed[i].daemon, "timerd") ||
		    codec_decode_new(&alert_report_schema,
				     json_object_get(status->observed[i].answer, "alerts"),
				     CODEC_LENIENT, (void **)&report, NULL) < 0)
			continue;
		idle_ms = MIN2(idle_ms, report->idle_ms);
		if (!newest || report->checks > newest->checks) {
			alert_report_free(newest);
			newest = steal(report);
		}
		newest->idle_ms = idle_ms;
	}
	return newest;
}

static void add_undelivered(const struct alert *alert, const char *what, const char *host,
			    const char *error, struct problem_list *problems)
{
	if (error && host)
		problem_add(problems, PROBLEM_ALERT_UNDELIVERED, OBJECT_OF(alert->name, what),
			    next_step_new(NEXT_ALERT_URL, alert->name),
			    "cannot call the %s of alert %s at %s: %s", what, alert->name, host,
			    error);
}

void status_alert_problems(const struct status *status, struct problem_list *problems)
{
	const struct snapshot *snapshot = status->snapshot;
	_cleanup_(alert_report_freep) struct alert_report *report =
		snapshot->n_alerts ? newest_report(status) : NULL;

	/* Reports idle checks only while the store answers, because the machine that runs the
	 * checks may otherwise be out of reach. */
	if (snapshot->n_alerts && !snapshot->mirror && (!report || report->idle_ms > IDLE_MS))
		problem_add(
			problems, PROBLEM_ALERTS_UNCHECKED, NULL,
			next_step_new("run `ployzctl alert test %s`", snapshot->alerts[0]->name),
			"no alert is sent: no machine runs the checks");
	for (size_t i = 0; report && i < snapshot->n_alerts; i++) {
		const struct alert *alert = snapshot->alerts[i];
		const struct alert_delivery *delivery = alert_memory_delivery(
			&(struct alert_memory){ .deliveries = report->deliveries,
						.n_deliveries = report->n_deliveries },
			alert);

		if (!delivery)
			continue;
		add_undelivered(alert, "webhook", alert->webhook, delivery->webhook_error,
				problems);
		add_undelivered(alert, "heartbeat", alert->heartbeat, delivery->heartbeat_error,
				problems);
	}
}
