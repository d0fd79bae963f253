/* Requests a plan, and adds what certd finds wrong with its routes. */
#include "ployzctl/deploy/deploy.h"
#include "ployzctl/older.h"

struct planning {
	struct ployzctl *ctl;
	struct plan_request request;
	bool repeated;
	struct plan *plan; /* while certd checks the routes */
	plan_fn fn;
	void *userdata;
};

static void on_plan(const struct failure *failure, void *answer, void *userdata);

static void plan_ask(void *userdata)
{
	struct planning *planning = userdata;
	struct ployzctl *ctl = planning->ctl;

	bus_ask(ctl->bus, SUBJECT_PLAN, ctl->machine, &planning->request, PLAN_USEC, on_plan,
		planning, NULL);
}

static void add_warning(struct plan *plan, const char *message, const char *hint)
{
	older_text_warnings(plan);
	plan_add_warning(plan, warning_new(WARNING_CERTIFICATE_UNUSABLE, OBJECT_OF(plan->ns),
					   next_of_hint(hint), "%s", message));
}

/* A certificate must not block the return to a stored revision, whose images the request names. */
static void on_checked(const struct failure *failure, const void *answer, void *userdata)
{
	_cleanup_free_ struct planning *planning = userdata;
	_cleanup_(plan_freep) struct plan *plan = planning->plan;
	const struct tls_verdict *verdict = answer;
	const bool refuses = !planning->request.digests.count;

	if (failure && refuses) {
		session_fail(planning->ctl, failure);
		return;
	}
	if (failure)
		add_warning(plan, failure->message, failure->hint);
	for (size_t i = 0; verdict && i < verdict->n_refusals; i++)
		if (refuses)
			codec_copy_into(&plan_refusal_schema,
					array_add(plan->refusals, plan->n_refusals),
					&verdict->refusals[i]);
		else
			add_warning(plan, verdict->refusals[i].message, verdict->refusals[i].hint);
	planning->fn(plan, planning->userdata);
}

/* placerd waits only a few seconds for the store. A leader election can take longer, so the request
 * is retried once. */
static void on_plan(const struct failure *failure, void *answer, void *userdata)
{
	struct planning *planning = userdata;

	if (failure && failure->code == FAILURE_NO_QUORUM && !planning->repeated) {
		planning->repeated = true;
		plan_ask(planning);
		return;
	}
	if (!failure && !planning->request.relocation &&
	    tls_is_needed(planning->request.manifest)) {
		planning->plan = codec_copy(&plan_schema, answer);
		lend_secrets(planning->ctl, SUBJECT_CERT_CHECK, planning->request.manifest,
			     on_checked, planning);
		return;
	}
	if (failure)
		session_fail(planning->ctl, failure);
	else
		planning->fn(answer, planning->userdata);
	free(planning);
}

void plan_request(struct ployzctl *ctl, const struct plan_request *request, plan_fn fn,
		  void *userdata)
{
	struct planning *planning = xcalloc(1, sizeof(*planning));

	*planning = (struct planning){
		.ctl = ctl,
		.request = *request,
		.fn = fn,
		.userdata = userdata,
	};
	features_require_manifest(ctl, request->manifest, plan_ask, planning);
}
