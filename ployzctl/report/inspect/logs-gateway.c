/* `ployzctl logs --gateway`: prints the recent failed and slow requests of all gateways. */
#include "ployzctl/client/gateway/failures.h"
#include "ployzctl/report/inspect/logs.h"

#define FOLLOW_USEC 1000000ULL

struct reading {
	struct logs_query *query;
	struct failures failures;
	bool following;	     /* the first round has been printed */
	struct map failing;  /* the machines whose error has been printed */
	struct map dropping; /* those whose dropped requests have been reported */
};

static void reading_clear(struct reading *reading)
{
	failures_clear(&reading->failures);
	map_clear(&reading->failing, NULL);
	map_clear(&reading->dropping, NULL);
}

static bool is_selected(const struct logs_query *query, const struct failed_request *request)
{
	_cleanup_free_ char *text = failures_text(request);

	return (uint64_t)request->at_usec >= query->since_usec &&
	       (uint64_t)request->at_usec <= query->until_usec &&
	       agent_logs_match(query->options.grep, text, strlen(text));
}

static void print_item(struct logs_query *query, const struct failures_item *item)
{
	_cleanup_free_ char *time = time_format((uint64_t)item->request->at_usec);
	_cleanup_free_ char *machine = terminal_text(item->machine);
	_cleanup_free_ char *text = failures_text(item->request);

	query->printed = true;
	if (query->ctl->options.json)
		session_json_value(failures_json(item));
	else
		terminal_verbatim(stdout, "%s %s | %s", time, machine, text);
}

static void print_items(const struct reading *reading)
{
	const struct failures *failures = &reading->failures;
	int64_t left = reading->following ? -1 : reading->query->tail;
	size_t first = failures->count;

	while (first > 0 && left != 0)
		left -= is_selected(reading->query, failures->items[--first].request);
	for (size_t i = first; i < failures->count; i++)
		if (is_selected(reading->query, failures->items[i].request))
			print_item(reading->query, &failures->items[i]);
}

static void report_gateway(struct reading *reading, struct failures_gateway *gateway)
{
	const struct logs_query *query = reading->query;
	_cleanup_free_ char *since = time_format((uint64_t)gateway->since_usec);

	if (failure_is_set(&gateway->failure)) {
		if (!map_put(&reading->failing, gateway->machine, gateway->machine))
			session_report(&gateway->failure);
		return;
	}
	if (map_remove(&reading->failing, gateway->machine))
		terminal_line(stderr, "ployzctl: machine %s is reachable again", gateway->machine);
	if (!reading->following && query->options.since &&
	    (uint64_t)gateway->since_usec > query->since_usec)
		terminal_line(stderr,
			      "ployzctl: the record of the gateway on machine %s begins at %s",
			      gateway->machine, since);
	if (!gateway->dropped && !gateway->slow_dropped)
		return;
	if (map_put(&reading->dropping, gateway->machine, gateway->machine))
		return;
	if (gateway->dropped)
		terminal_line(stderr,
			      "ployzctl: the gateway on machine %s has not kept %lld other failed "
			      "requests of the namespace",
			      gateway->machine, (long long)gateway->dropped);
	if (gateway->slow_dropped)
		terminal_line(stderr,
			      "ployzctl: the gateway on machine %s has not kept %lld other slow "
			      "requests of the namespace",
			      gateway->machine, (long long)gateway->slow_dropped);
}

/* The record ends with routed, so an empty one must not pass for a time without failures. */
static void report_empty(const struct reading *reading)
{
	_cleanup_free_ char *since = NULL;
	int64_t since_usec = 0;

	if (reading->failures.count || reading->failing.count || reading->dropping.count)
		return;
	for (size_t i = 0; i < reading->failures.n_gateways; i++)
		since_usec = MAX2(since_usec, reading->failures.gateways[i].since_usec);
	since = time_format((uint64_t)since_usec);
	terminal_line(stderr,
		      "ployzctl: the gateways have recorded no failed or slow request since %s",
		      since);
}

static void on_interrupt(void *userdata)
{
	const struct logs_query *query = userdata;

	session_end(query->ctl, query->options.follow ? EXIT_DONE : EXIT_NO);
}

int logs_gateway(struct logs_query *query)
{
	_cleanup_(reading_clear) struct reading reading = { .query = query };
	const struct target *target = &query->outputs[0].target;
	struct ployzctl *ctl = query->ctl;

	if (target_has_slot(target))
		return session_refuse(FAILURE_INVALID, "name its service",
				      "cannot run `logs --gateway` for one replica: a failed "
				      "request may have reached none");
	ctl->interrupted = on_interrupt;
	ctl->interrupted_data = query;
	while (failures_gather(ctl, query->snapshot, target->ns, target->name, &reading.failures) >=
	       0) {
		print_items(&reading);
		/* main() reports a write error, unless the reader of the output has exited. */
		if (fflush(stdout) != 0)
			return EXIT_DONE;
		for (size_t i = 0; i < reading.failures.n_gateways; i++)
			report_gateway(&reading, &reading.failures.gateways[i]);
		if (!reading.following)
			report_empty(&reading);
		if (!query->options.follow)
			return reading.failing.count ? EXIT_NO : EXIT_DONE;
		reading.following = true;
		if (await_pause(ctl, FOLLOW_USEC) < 0)
			break;
	}
	return await_report(ctl, NULL);
}
