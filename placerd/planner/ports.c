/* Ports (pure): lists the published ports of a plan, and warns of those that change machines. */
#include "placerd/planner/planner.h"

#include "lib/model/namespace/published.h"

static void add_planned(struct published_ports *list, const struct plan *plan,
			const struct service *service)
{
	_cleanup_(strv_freep) char **machines = NULL;

	for (size_t i = 0; service->n_publish && i < plan->n_slots; i++) {
		const struct plan_slot *row = &plan->slots[i];

		if (row->action != SLOT_REMOVE && row->machine &&
		    streq(row->service, service->name))
			strv_push_unique(&machines, xstrdup(row->machine));
	}
	published_add(list, plan->ns, service, machines);
}

/* The ports that a service keeps have the same machines, so one warning names them all. */
static void warn_moved(struct planning *planning, const char *service)
{
	const struct plan *plan = planning->plan;
	const struct published_port *moved = NULL;
	_cleanup_(strv_freep) char **labels = NULL;
	_cleanup_free_ char *ports = NULL, *from = NULL, *to = NULL;

	for (size_t i = 0; i < plan->n_ports; i++)
		if (plan->ports[i].from && plan->ports[i].to &&
		    streq(plan->ports[i].service, service)) {
			moved = &plan->ports[i];
			strv_push(&labels, xstrdup(moved->label));
		}
	if (!moved)
		return;
	ports = strv_join(labels, ", ");
	from = machines_phrase(moved->from);
	to = machines_phrase(moved->to);
	plan_warn(planning, WARNING_PORT_MOVES, OBJECT_OF(service, moved->to[0]), NEXT_NONE,
		  "service %s takes its published port%s %s from %s to %s, so its clients must "
		  "connect there",
		  service, labels[1] ? "s" : "", ports, from, to);
}

void ports_plan(struct planning *planning)
{
	const struct plan_input *input = planning->input;
	const struct manifest *manifest = input->manifest;
	_cleanup_(published_clear) struct published_ports before = { 0 };
	struct published_ports after = { 0 };

	/* A refused plan lists no ports, because it lacks the slots that could not be placed. */
	if (planning->plan->n_refusals)
		return;
	for (size_t i = 0; input->head && i < input->head->n_services; i++)
		published_add_committed(&before, input->before ?: manifest,
					&input->head->services[i], NULL);
	for (size_t i = 0; i < manifest->n_services; i++)
		add_planned(&after, planning->plan, &manifest->services[i]);
	published_compare(&after, &before);
	planning->plan->ports = after.ports;
	planning->plan->n_ports = after.n_ports;
	for (size_t i = 0; i < manifest->n_services; i++)
		warn_moved(planning, manifest->services[i].name);
}
