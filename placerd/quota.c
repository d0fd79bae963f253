/* Quota (pure): refuses a plan whose services exceed the policy of their namespace. */
#include "placerd/placerd.h"

struct reporting {
	struct planning *planning;
	const struct service *service;
	const char *hint;
};

static void on_refusal(const char *path, const char *message, void *userdata)
{
	const struct reporting *reporting = userdata;

	plan_refuse(reporting->planning,
		    xasprintf("services.%s.%s", reporting->service->name, path), reporting->hint,
		    "%s", message);
}

/* Checks the usage that the deploy will result in, so a replaced slot is counted only once. */
static void check_sum(struct planning *planning)
{
	const struct plan_input *input = planning->input;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct policy_use use = { .instances = 0 };

	for (size_t i = 0; i < planning->plan->n_slots; i++) {
		const struct plan_slot *slot = &planning->plan->slots[i];

		if (slot->action != SLOT_REMOVE)
			policy_use_add(&use, manifest_service(input->manifest, slot->service));
	}
	if (policy_fits(input->policy, &use, &failure) < 0)
		plan_refuse(planning, xstrdup("services"), failure.hint, "%s", failure.message);
}

bool quota_admits(const struct placing *placing, const char *machine)
{
	struct planning *planning = placing->planning;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct policy_use use = { .instances = 0 };

	for (size_t i = 0; i < planning->n_placings; i++)
		for (size_t j = 0; j < planning->placings[i].head->n_slots; j++)
			policy_use_add(&use, planning->placings[i].service);
	for (size_t i = 0; i < planning->plan->n_slots; i++)
		if (planning->plan->slots[i].action == SLOT_START)
			policy_use_add(&use, manifest_service(planning->input->manifest,
							      planning->plan->slots[i].service));
	policy_use_add(&use, placing->service);
	if (policy_fits(planning->input->policy, &use, &failure) >= 0)
		return true;
	plan_warn(planning, "service %s gets no instance on machine %s: %s; %s",
		  placing->service->name, machine, failure.message, failure.hint);
	return false;
}

void quota_check(struct planning *planning)
{
	const struct plan_input *input = planning->input;
	const char *ns = input->manifest->ns;
	_cleanup_free_ char *hint = xasprintf(
		"run `ployzctl ns policy %s` to show the policy, or add KEY=VALUE to change it",
		ns);

	for (size_t i = 0; i < input->manifest->n_services; i++) {
		struct reporting reporting = { planning, &input->manifest->services[i], hint };

		policy_check(input->policy, ns, reporting.service, on_refusal, &reporting);
	}
	check_sum(planning);
}
