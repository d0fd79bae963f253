/* Planning (pure): adds slots, warnings and refusals to the plan that is being made. */
#include "placerd/planner/planner.h"

struct plan_slot *plan_add(struct planning *planning, const char *service, int64_t slot,
			   enum slot_action action, const char *machine)
{
	struct plan_slot *row = array_add(planning->plan->slots, planning->plan->n_slots);

	row->service = xstrdup(service);
	row->slot = slot;
	row->action = (int)action;
	row->machine = xstrdup(machine);
	return row;
}

struct placing *plan_placing(const struct planning *planning, const char *service)
{
	for (size_t i = 0; i < planning->n_placings; i++)
		if (streq(planning->placings[i].service->name, service))
			return &planning->placings[i];
	return NULL;
}

bool plan_has(const struct placing *placing, int64_t slot)
{
	const struct plan *plan = placing->planning->plan;

	for (size_t i = 0; i < plan->n_slots; i++)
		if (plan->slots[i].slot == slot &&
		    streq(plan->slots[i].service, placing->service->name))
			return true;
	return false;
}

bool plan_starts(const struct plan *plan, const char *service)
{
	for (size_t i = 0; i < plan->n_slots; i++)
		if ((plan->slots[i].action == SLOT_START ||
		     plan->slots[i].action == SLOT_REPLACE) &&
		    streq(plan->slots[i].service, service))
			return true;
	return false;
}

bool plan_keeps(const struct plan *plan, const char *instance)
{
	for (size_t i = 0; i < plan->n_slots; i++)
		if (streq(plan->slots[i].instance, instance))
			return true;
	return false;
}

void plan_warn(struct planning *planning, enum warning_kind kind, const char *const *object,
	       struct next_step next, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	plan_add_warning(planning->plan, warning_vnew(kind, object, next, format, args));
	va_end(args);
}

void plan_refuse(struct planning *planning, char *path, const char *hint, const char *format, ...)
{
	struct plan_refusal *refusal =
		array_add(planning->plan->refusals, planning->plan->n_refusals);
	va_list args;

	refusal->path = path;
	refusal->hint = xstrdup(hint);
	va_start(args, format);
	refusal->message = xvasprintf(format, args);
	va_end(args);
}

void dependencies_add(const struct manifest *manifest, const struct service *service, char ***names)
{
	for (char **name = service ? service->depends_on : NULL; name && *name; name++) {
		if (strv_contains(*names, *name))
			continue;
		strv_push(names, xstrdup(*name));
		dependencies_add(manifest, manifest_service(manifest, *name), names);
	}
}
