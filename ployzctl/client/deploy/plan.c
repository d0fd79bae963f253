/* Requests a plan, and adds the warnings that placerd cannot give. */
#include "lib/model/gateway/tls.h"
#include "ployzctl/client/deploy/deploy.h"

static void add_warning(struct plan *plan, const char *message, const char *hint)
{
	plan_add_warning(plan, warning_new(WARNING_CERTIFICATE_UNUSABLE, OBJECT_OF(plan->ns),
					   next_of_hint(hint), "%s", message));
}

/* A certificate must not block the return to a stored revision, whose images the request names. */
static int check_routes(struct ployzctl *ctl, const struct plan_request *request, struct plan *plan,
			struct failure *failure)
{
	_cleanup_(tls_verdict_freep) struct tls_verdict *verdict = NULL;
	const bool refuses = !request->digests.count;
	const int r = lend_secrets(ctl, SUBJECT_CERT_CHECK, request->manifest, &verdict, failure);

	if (r == -EINTR || (r < 0 && refuses))
		return r;
	if (r < 0)
		add_warning(plan, failure->message, failure->hint);
	failure_clear(failure);
	for (size_t i = 0; verdict && i < verdict->n_refusals; i++)
		if (refuses)
			codec_copy_into(&plan_refusal_schema,
					array_add(plan->refusals, plan->n_refusals),
					&verdict->refusals[i]);
		else
			add_warning(plan, verdict->refusals[i].message, verdict->refusals[i].hint);
	return 0;
}

/* A plan without a comparison must not look like one without changed settings. */
static void warn_uncompared(struct plan *plan)
{
	plan_add_warning(plan, warning_new(WARNING_SETTINGS_UNKNOWN, OBJECT_OF(plan->ns), NEXT_NONE,
					   "cannot list the changed settings: the committed "
					   "manifest cannot be read"));
}

int plan_request(struct ployzctl *ctl, const struct plan_request *request, struct plan **ret,
		 struct failure *failure)
{
	_cleanup_(plan_freep) struct plan *plan = NULL;
	int r = novelty_check_manifest(ctl, request->manifest, failure);

	if (r < 0)
		return r;
	r = await_answer(ctl, SUBJECT_PLAN, request, PLAN_USEC, &plan, failure);
	/* placerd waits only a few seconds for the store, and a leader election can take longer. */
	if (failure->code == FAILURE_NO_QUORUM) {
		failure_clear(failure);
		r = await_answer(ctl, SUBJECT_PLAN, request, PLAN_USEC, &plan, failure);
	}
	if (r == 0 && !request->relocation && plan->revision && plan->changes && !plan->compared &&
	    !plan->removes_all)
		warn_uncompared(plan);
	if (r == 0 && !request->relocation && tls_is_needed(request->manifest))
		r = check_routes(ctl, request, plan, failure);
	if (r == 0)
		*ret = steal(plan);
	return r;
}
