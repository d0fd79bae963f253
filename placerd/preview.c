/* Preview: answers leased's request for a preliminary plan with the plan that ployzctl has just
 * got.
 *
 * That plan is never executed, because it is based on an entry without an open deploy. It has
 * changes and no refusals, so that only a fresh plan can report that a deploy is unnecessary or
 * impossible. */
#include "placerd/placerd.h"

struct preview {
	char *request; /* as from request_text() */
	struct plan *plan;
	struct timer *expiry;
};

/* Returns the fields that ployzctl and leased both send; owned by the caller. */
static char *request_text(const struct plan_request *request)
{
	struct plan_request common = *request;

	common.deploy = NULL;
	common.head = 0;
	return codec_print(&plan_request_schema, &common);
}

void preview_drop(struct placerd *placerd)
{
	struct preview *preview = steal(placerd->preview);

	if (!preview)
		return;
	free(preview->request);
	plan_free(preview->plan);
	timer_free(preview->expiry);
	free(preview);
}

static void on_expiry(void *userdata)
{
	preview_drop(userdata);
}

void preview_keep(struct placerd *placerd, const struct plan_request *request,
		  const struct head *head, const struct plan *plan)
{
	if (request->deploy || (head && head->open) || !plan->changes || plan->n_refusals)
		return;
	preview_drop(placerd);
	placerd->preview = xmalloc(sizeof(*placerd->preview));
	*placerd->preview = (struct preview){
		.request = request_text(request),
		.plan = codec_copy(&plan_schema, plan),
		.expiry = timer_new(placerd->daemon->loop, on_expiry, placerd),
	};
	timer_arm(placerd->preview->expiry,
		  PREVIEW_USEC + bus_allowance_usec(placerd->daemon->bus));
}

bool preview_answer(struct placerd *placerd, struct bus_call *call,
		    const struct plan_request *request)
{
	const struct preview *preview = placerd->preview;
	_cleanup_free_ char *text = NULL;

	if (!preview || !request->deploy || request->head != preview->plan->head)
		return false;
	text = request_text(request);
	if (!streq(text, preview->request))
		return false;
	bus_call_ok(call, preview->plan);
	preview_drop(placerd);
	return true;
}
