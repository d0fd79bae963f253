/* Gathers the failed requests that the gateways have recorded, and formats them. */
#include "ployzctl/client/gateway/failures.h"

#define ANSWER_USEC (3 * 1000000ULL)

void failures_clear(struct failures *failures)
{
	for (size_t i = 0; i < failures->n_gateways; i++) {
		free(failures->gateways[i].machine);
		failure_clear(&failures->gateways[i].failure);
	}
	free(failures->gateways);
	free(failures->items);
	answers_clear(&failures->answers);
	*failures = (struct failures){ 0 };
}

static struct failures_gateway *gateway_of(struct failures *failures, const char *machine)
{
	struct failures_gateway *gateway;

	for (size_t i = 0; i < failures->n_gateways; i++)
		if (streq(failures->gateways[i].machine, machine))
			return &failures->gateways[i];
	gateway = array_add(failures->gateways, failures->n_gateways);
	gateway->machine = xstrdup(machine);
	return gateway;
}

static void explain(struct failures_gateway *gateway, const struct failure *failure)
{
	if (failure_is_no_answer(failure))
		failure_set(
			&gateway->failure, (enum failure_code)failure->code, NEXT_STATUS,
			"cannot read the failed requests of machine %s: its routed does not answer",
			gateway->machine);
	else
		failure_copy(&gateway->failure, failure);
}

static void take_answer(struct failures *failures, const struct machine_answer *answer)
{
	struct failures_gateway *gateway = gateway_of(failures, answer->machine);
	const struct failed_requests *record = answer->value;

	failure_clear(&gateway->failure);
	if (!record) {
		explain(gateway, &answer->failure);
		return;
	}
	gateway->since_usec = record->since_usec;
	gateway->dropped = record->dropped;
	gateway->slow_dropped = record->slow_dropped;
	for (size_t i = 0; i < record->n_requests; i++) {
		*array_add(failures->items, failures->count) =
			(struct failures_item){ gateway->machine, &record->requests[i] };
		gateway->last_usec = MAX2(gateway->last_usec, record->requests[i].at_usec);
	}
}

static int by_time(const void *a, const void *b)
{
	const struct failures_item *first = a, *second = b;

	if (first->request->at_usec == second->request->at_usec)
		return strcmp(first->machine, second->machine);
	return first->request->at_usec < second->request->at_usec ? -1 : 1;
}

int failures_gather(struct ployzctl *ctl, const struct snapshot *snapshot, const char *ns,
		    const char *service, struct failures *failures)
{
	_cleanup_(strv_freep) char **machines = snapshot_machines(snapshot);
	struct failures_request request = { .ns = (char *)ns,
					    .service = (char *)service,
					    .slow = true };
	int r;

	free(steal(failures->items));
	failures->count = 0;
	answers_clear(&failures->answers);
	for (char **machine = machines; machine && *machine; machine++) {
		request.after_usec = gateway_of(failures, *machine)->last_usec;
		answers_ask(ctl, &failures->answers, SUBJECT_ROUTED_FAILURES, *machine, &request,
			    ANSWER_USEC);
	}
	r = await_answers(ctl, &failures->answers);
	if (r < 0)
		return r;
	for (size_t i = 0; i < failures->answers.count; i++)
		take_answer(failures, &failures->answers.items[i]);
	if (failures->items)
		qsort(failures->items, failures->count, sizeof(*failures->items), by_time);
	return 0;
}

char *failures_text(const struct failed_request *request)
{
	_cleanup_free_ char *took = duration_human((uint64_t)request->duration_ms * 1000);
	_cleanup_free_ char *status =
		request->status ? xasprintf("%lld", (long long)request->status) : xstrdup("---");

	return xasprintf("%s %s %s%s (%s, %s%s%s): %s", status, request->method, request->host,
			 request->path, request->instance ? request->instance : request->service,
			 took, request->id ? ", id " : "", request->id ?: "", request->reason);
}

json_t *failures_json(const struct failures_item *item)
{
	_cleanup_free_ char *time = time_format((uint64_t)item->request->at_usec);
	json_t *json = json_pack("{s:s, s:o}", "time", time, "machine", json_utf8(item->machine));

	json_object_update_new(json, codec_encode(&failed_request_schema, item->request));
	return json;
}
