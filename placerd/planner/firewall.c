/* Firewall (pure): names the rules that a machine's firewall needs for the new ports of a plan.
 *
 * Docker forwards its published ports past ufw and firewalld, so their users have no rule for them.
 * The port of a tcp route belongs to the gateway, and gets no such exception. */
#include "placerd/planner/planner.h"

#include "lib/base/address.h"
#include "lib/model/cluster/firewall.h"

static bool is_loopback(const char *address)
{
	return !address || str_starts(address, "127.") || streq(address, "::1");
}

static bool has_tool(const struct host *host, enum firewall_tool tool)
{
	return host->view->probe &&
	       strv_contains(host->view->probe->firewalls, firewall_tool_names[tool]);
}

static void warn(struct planning *planning, enum firewall_tool tool, char *const *machines,
		 char *const *rules)
{
	_cleanup_free_ char *where = strv_join(machines, ", "), *command = strv_join(rules, " && ");
	_cleanup_free_ char *joined = strv_join(machines, ",");

	if (machines && rules)
		plan_warn(planning, WARNING_FIREWALL_CLOSED,
			  OBJECT_OF(firewall_tool_names[tool], joined),
			  next_step_new("to open the port to everyone, run `%s` there", command),
			  "%s on machine%s %s drops a new port unless it has a rule for it",
			  firewall_tool_names[tool], machines[1] ? "s" : "", where);
}

static void warn_routes(struct planning *planning, enum firewall_tool tool)
{
	const struct head *wanted = planning->wanted, *head = planning->input->head;
	_cleanup_(strv_freep) char **machines = NULL, **rules = NULL;

	for (size_t i = 0; i < planning->n_hosts; i++)
		if (has_tool(&planning->hosts[i], tool) &&
		    !is_loopback(planning->hosts[i].view->probe->gateway_address))
			strv_push(&machines, xstrdup(planning->hosts[i].view->member->id));
	for (size_t i = 0; machines && i < wanted->n_routes; i++) {
		const struct head_route *route = &wanted->routes[i];
		char *rule = NULL;

		if (route->host || (head && head_route(head, route->key)))
			continue;
		rule = firewall_port_rule(tool, route->listen, "tcp");
		strv_push(&rules, rule);
		if (tool == FIREWALL_FIREWALLD)
			strv_push(&rules, xasprintf("%s --permanent", rule));
	}
	warn(planning, tool, machines, rules);
}

static bool was_published(const struct placing *placing, const struct plan_slot *row,
			  const struct host_port *port)
{
	if (row->action != SLOT_REPLACE || row->from || !placing->before)
		return false;
	for (size_t i = 0; i < placing->before->n_publish; i++) {
		const struct host_port old =
			host_port_of(placing->before, &placing->before->publish[i]);

		if (!is_loopback(old.address) && host_ports_overlap(&old, port))
			return true;
	}
	return false;
}

/* Unlike Docker, Podman leaves the forwarded packets of a published port to ufw. */
static void warn_published(const struct placing *placing, const struct plan_slot *row)
{
	const struct host *host = host_find(placing->planning, row->machine);
	const struct service *service = placing->service;
	_cleanup_(strv_freep) char **rules = NULL;

	if (!has_tool(host, FIREWALL_UFW) || !host->view->probe->engine_version ||
	    !str_starts(host->view->probe->engine_version, "podman"))
		return;
	for (size_t i = 0; i < service->n_publish; i++) {
		const struct host_port port = host_port_of(service, &service->publish[i]);

		if (!is_loopback(port.address) && !was_published(placing, row, &port))
			strv_push_unique(
				&rules,
				xasprintf("ufw route allow proto %s to %s port %lld",
					  protocol_names[port.protocol], host->view->member->subnet,
					  (long long)service_port(service, service->publish[i].port)
						  ->port));
	}
	warn(placing->planning, FIREWALL_UFW, (char *[]){ row->machine, NULL }, rules);
}

void firewall_warn(struct planning *planning)
{
	const struct plan *plan = planning->plan;

	warn_routes(planning, FIREWALL_UFW);
	warn_routes(planning, FIREWALL_FIREWALLD);
	for (size_t i = 0; i < planning->n_placings; i++) {
		const struct placing *placing = &planning->placings[i];

		for (size_t j = 0; placing->service->n_publish && j < plan->n_slots; j++)
			if ((plan->slots[j].action == SLOT_START ||
			     plan->slots[j].action == SLOT_REPLACE) &&
			    streq(plan->slots[j].service, placing->service->name))
				warn_published(placing, &plan->slots[j]);
	}
}
