/* Diff (pure): lists the settings that a plan changes, and words the slots' reasons from them. */
#include "placerd/planner/planner.h"

/* One image can have several ids, so only those of different images are compared. */
static void add_digests(const struct placing *placing, struct release *from, struct release *to)
{
	const char *committed = placing->head ? placing->head->digest : NULL;

	if (!committed || !placing->digest || !placing->service->replicas ||
	    build_has(&placing->build, committed))
		return;
	pairs_add(&from->digests, placing->service->name, committed);
	pairs_add(&to->digests, placing->service->name, placing->digest);
}

void diff_plan(struct planning *planning)
{
	const struct plan_input *input = planning->input;
	struct release from = { .manifest = (struct manifest *)input->before };
	struct release to = { .manifest = (struct manifest *)input->manifest };
	struct plan *plan = planning->plan;

	plan->compared = true;
	if (input->relocation || !plan->revision ||
	    (head_is_empty(input->head) && !input->head->n_grants))
		return;
	if (!input->before && input->head->hash) {
		plan->compared = planning->same_manifest;
		return;
	}
	for (size_t i = 0; i < planning->n_placings; i++)
		add_digests(&planning->placings[i], &from, &to);
	release_diff(input->before ? &from : NULL, &to, DIFF_PLAN, &plan->differences);
	pairs_free(&from.digests);
	pairs_free(&to.digests);
}

char *diff_container(const struct placing *placing, bool other_image)
{
	const struct differences *differences = &placing->planning->plan->differences;
	_cleanup_(strv_freep) char **keys = NULL;

	if (other_image)
		strv_push(&keys, xstrdup("image"));
	for (size_t i = 0; placing->before && i < differences->count; i++) {
		const struct difference *d = &differences->items[i];
		_cleanup_free_ char *key = NULL;

		if (!d->field || !difference_is_of_service(d, placing->service->name))
			continue;
		key = xstrndup(d->field, strcspn(d->field, ".["));
		if (!service_key_is_outside(key))
			strv_push_unique(&keys, xstrdup(streq(key, "digest") ? "image" : key));
	}
	return keys ? strv_join(keys, ", ") : NULL;
}

/* A service without its own `reachable_from` has that of the namespace. */
static bool concerns(const struct difference *d, const struct service *service)
{
	if (streq(d->part, "namespace"))
		return streq(d->field, "reachable_from") && !service->reachable_from.set;
	return difference_is_of_service(d, service->name);
}

const char *diff_why_kept(const struct placing *placing)
{
	const struct plan *plan = placing->planning->plan;

	for (size_t i = 0; placing->service->pre_deploy && i < plan->differences.count; i++) {
		const struct difference *d = &plan->differences.items[i];

		if (d->field && str_starts(d->field, "pre_deploy") && concerns(d, placing->service))
			return WHY_SAME_CONTAINER "; pre_deploy runs only before new containers";
	}
	for (size_t i = 0; i < plan->differences.count; i++)
		if (concerns(&plan->differences.items[i], placing->service))
			return WHY_SAME_CONTAINER;
	return plan->compared ? WHY_UNCHANGED : WHY_SAME_CONTAINER;
}

/* Whether the service's traffic changes although its manifest does not say so. */
static bool becomes_near(const struct placing *placing)
{
	const int64_t replicas = placing->service->replicas;

	return placing->head && !placing->head->near && placing->planning->has_regions &&
	       (replicas > 1 || replicas == REPLICAS_GLOBAL) &&
	       (!placing->before || placing->before->traffic == TRAFFIC_NEAR);
}

/* The differences of one part are adjacent. */
static void add_traffic(struct differences *differences, const char *service)
{
	size_t at = differences->count;

	for (size_t i = 0; i < differences->count; i++)
		if (difference_is_of_service(&differences->items[i], service))
			at = i + 1;
	(void)array_add(differences->items, differences->count);
	for (size_t i = differences->count - 1; i > at; i--)
		differences->items[i] = differences->items[i - 1];
	differences->items[at] = (struct difference){
		.part = xasprintf("services.%s", service),
		.field = xstrdup("traffic"),
		.from = xstrdup(traffic_policy_names[TRAFFIC_ANY]),
		.to = xstrdup(traffic_policy_names[TRAFFIC_NEAR]),
	};
}

void diff_traffic(struct planning *planning)
{
	const bool may_begin = !planning->input->relocation;
	struct plan *plan = planning->plan;

	for (size_t i = 0; i < planning->n_placings; i++) {
		const struct placing *placing = &planning->placings[i];
		const struct service *service = placing->service;

		if (service->traffic != TRAFFIC_NEAR || service->schedule ||
		    !service_has_address(service))
			continue;
		if (may_begin || (placing->head && placing->head->near))
			strv_push(&plan->near, xstrdup(service->name));
		if (may_begin && becomes_near(placing)) {
			add_traffic(&plan->differences, service->name);
			plan->changes = true;
		}
	}
}

bool diff_is_committed(const struct placing *placing)
{
	_cleanup_free_ char *is = NULL, *was = NULL;

	if (!placing->before || !streq(placing->digest, placing->head->digest))
		return false;
	is = service_hash(placing->service, NULL);
	was = service_hash(placing->before, NULL);
	return streq(is, was);
}
