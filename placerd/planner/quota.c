/* Quota (pure): refuses a plan whose services exceed the policy of their namespace, or a limit. */
#include "placerd/planner/planner.h"

#include "lib/model/manifest/policy.h"

/* Extending a policy takes quadratic time, and a plan must fit in one message. */
#define REFUSALS_MAX 2000

struct reporting {
	struct planning *planning;
	const struct service *service;
	bool invalid;
};

static void on_refusal(const char *path, const char *message, void *userdata)
{
	const struct reporting *reporting = userdata;
	struct plan *plan = reporting->planning->plan;

	if (plan->n_refusals >= REFUSALS_MAX)
		return;
	plan_refuse(reporting->planning,
		    xasprintf("services.%s.%s", reporting->service->name, path), NULL, "%s",
		    message);
	plan->refusals[plan->n_refusals - 1].invalid = reporting->invalid;
}

/* Checks the usage that the deploy will result in, so a replaced slot is counted only once. */
static void check_sum(struct planning *planning, struct policy *wanted)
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
		plan_refuse(planning, xstrdup("services"), NULL, "%s", failure.message);
	policy_extend_quota(wanted, &use);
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
	plan_warn(planning, WARNING_SERVICE_SKIPS_MACHINE,
		  OBJECT_OF(placing->service->name, machine), next_of_failure(&failure),
		  "service %s gets no instance on machine %s: %s", placing->service->name, machine,
		  failure.message);
	return false;
}

static char *hint_for(const struct policy *policy, const struct policy *wanted, bool privileges)
{
	_cleanup_free_ char *arguments = policy_arguments(policy, wanted);
	const char *root = privileges ? privileges_root(&wanted->privileges) : NULL;

	return xasprintf(
		"change the manifest, or allow all that it needs with `ployzctl ns policy "
		"%s%s`%s%s",
		policy->ns, arguments,
		root ? "; the namespace's operators can then become root on the machines through "
		     : "",
		root ?: "");
}

/* Only the first refusal has a hint, whose command removes all of them. */
void quota_check(struct planning *planning)
{
	const struct plan_input *input = planning->input;
	struct plan *plan = planning->plan;
	const struct policy defaults = { .ns = plan->ns }, *policy = input->policy ?: &defaults;
	_cleanup_(policy_freep) struct policy *wanted = codec_copy(&policy_schema, policy);
	const size_t first = plan->n_refusals;

	for (size_t i = 0; i < input->manifest->n_services; i++) {
		const struct service *service = &input->manifest->services[i];
		bool missing =
			privileges_missing(&policy->privileges, plan->ns, service, NULL, NULL);
		struct reporting reporting = { planning, service, missing };

		if (input->relocation && !(missing && plan_starts(plan, service->name)))
			continue;
		policy_check(policy, plan->ns, service, on_refusal, &reporting);
		if (plan->n_refusals < REFUSALS_MAX)
			policy_extend(wanted, service);
	}
	if (!input->relocation)
		check_sum(planning, wanted);
	if (plan->n_refusals > first)
		plan->refusals[first].hint =
			plan->n_refusals < REFUSALS_MAX
				? hint_for(policy, wanted,
					   plan_failure_code(plan) == FAILURE_INVALID)
				: xstrdup("there are too many refusals to list; change the "
					  "manifest or the policy");
}

/* --- the limits of every namespace and cluster */

static size_t slots_wanted(const struct placing *placing)
{
	const struct planning *planning = placing->planning;
	size_t count = 0;

	if (placing->service->replicas != REPLICAS_GLOBAL)
		return (size_t)placing->service->replicas;
	for (size_t i = 0; i < planning->n_hosts; i++)
		count += filter_host(placing, &planning->hosts[i], false, NULL) == FILTER_COUNT;
	return count;
}

static bool fits(struct planning *planning, const char *what, size_t count, size_t before,
		 size_t limit)
{
	if (count <= MAX2(limit, before))
		return true;
	plan_refuse(planning, xstrdup("services"),
		    "split the namespace, or restrict its global services with `placement`",
		    "cannot place the global services on every eligible machine: %zu %s in total "
		    "exceed the limit of %zu per namespace",
		    count, what, limit);
	return false;
}

/* Measures the manifest's part of the head. leased measures it again with the instances. */
static bool head_fits(struct planning *planning, size_t slots)
{
	const size_t limit = HEAD_BYTES_MAX + slots * HEAD_BYTES_SLOT;
	_cleanup_free_ char *text = codec_print(&head_schema, planning->wanted);

	if (strlen(text) <= limit)
		return true;
	plan_refuse(planning, xstrdup("services"), NEXT_HEAD_SIZE,
		    "cannot store the services and their routes: %zu bytes exceed the limit of %zu",
		    strlen(text), limit);
	return false;
}

/* Whatever already runs can still be replaced, moved and removed. */
bool quota_check_limits(struct planning *planning)
{
	const struct plan_input *input = planning->input;
	size_t slots = 0, ports = 0, slots_before = 0, ports_before = 0;

	if (input->relocation && !input->relocation->spread)
		return true;
	for (size_t i = 0; i < planning->n_placings; i++) {
		const size_t count = slots_wanted(&planning->placings[i]);

		slots += count;
		ports += count * planning->placings[i].service->n_ports;
	}
	for (size_t i = 0; input->head && i < input->head->n_services; i++) {
		const struct head_service *service = &input->head->services[i];

		slots_before += service->n_slots;
		ports_before += service->n_slots * service->n_ports;
	}
	if (planning->n_hosts > HOSTS_MAX && slots > slots_before) {
		plan_refuse(planning, NULL, "remove machines with `ployzctl machine rm MACHINE`",
			    "cannot add slots: %zu machines exceed the limit of %d per cluster",
			    planning->n_hosts, HOSTS_MAX);
		return false;
	}
	return fits(planning, "slots", slots, slots_before, MANIFEST_MAX_SLOTS) &&
	       fits(planning, "ports", ports, ports_before, MANIFEST_MAX_PORTS) &&
	       head_fits(planning, MAX2(slots, slots_before));
}
