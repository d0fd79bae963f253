/* Bus: the probe, plan and status endpoints. */
#include "placerd/placerd.h"

static void on_probed(struct probe *probe, void *userdata)
{
	bus_call_ok(userdata, probe);
	probe_free(probe);
}

static void on_probe(struct bus_call *call, void *request, void *userdata)
{
	const struct deadline deadline = bus_call_deadline(call);

	probe_make(userdata, request, &deadline, on_probed, call);
}

/* The schema has checked types and ranges; references between the manifest's parts are checked
 * here. */
static void on_plan(struct bus_call *call, void *request, void *userdata)
{
	const struct plan_request *asked = request;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (manifest_recheck(asked->manifest, &failure) < 0) {
		failure_prefix(&failure, "manifest");
		bus_call_fail(call, &failure);
		return;
	}
	if (!preview_answer(userdata, call, asked))
		gather_start(userdata, call, asked);
}

static json_t *status(void *userdata)
{
	const struct placerd *placerd = userdata;

	return json_pack("{s:I,s:I,s:I}", "plans", (json_int_t)placerd->plans, "probes",
			 (json_int_t)placerd->probes, "planning",
			 (json_int_t)gather_count(placerd));
}

int placerd_serve(struct placerd *placerd)
{
	static const struct bus_endpoint verbs[] = {
		{ SUBJECT_PROBE, on_probe },
		{ SUBJECT_PLAN, on_plan },
		{ SUBJECT_RISK, assessment_start },
		{ SUBJECT_IMAGE_NEEDS, needs_start },
	};

	return daemon_serve(placerd->daemon, verbs, ARRAY_SIZE(verbs), status, placerd);
}
