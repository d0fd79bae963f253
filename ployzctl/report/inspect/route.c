/* `ployzctl route ls`: lists the routes in effect on each machine's gateway, and the published
 * ports. */
#include "lib/model/problem/problem.h"
#include "ployzctl/core/older.h"
#include "ployzctl/report/inspect/inspect.h"

#define SERVERS_SHOWN 4

struct routes {
	struct table table;
	struct published_ports ports;
	char **errors; /* printed after the table */
	int code;
};

static char *servers_text(const struct route_view *route)
{
	struct strbuf text = STRBUF_INIT;

	for (size_t i = 0; i < route->n_servers && i < SERVERS_SHOWN; i++) {
		const struct route_server *server = &route->servers[i];

		strbuf_printf(&text, "%s%s", i ? ", " : "",
			      server->address ? server->address : server->instance);
		if (server->state == ROUTE_SERVER_UNREACHABLE)
			strbuf_printf(&text, " (excluded: machine %s does not answer)",
				      server->machine);
		else if (server->state != ROUTE_SERVER_READY)
			strbuf_printf(&text, " (%s)", route_server_state_names[server->state]);
		else if (server->failing)
			strbuf_puts(&text, " (excluded: accepts no connection)");
		else if (server->reserve)
			strbuf_puts(&text, " (in reserve)");
		else if (server->unready)
			strbuf_puts(&text, " (unready, but in use)");
	}
	if (route->n_servers > SERVERS_SHOWN)
		strbuf_printf(&text, ", and %zu more", route->n_servers - SERVERS_SHOWN);
	return strbuf_steal(&text);
}

static void add_error(struct routes *routes, char *text)
{
	strv_push(&routes->errors, text);
	routes->code = EXIT_NO;
}

static void add_route(struct routes *routes, const char *machine, const struct route_list *list,
		      const struct route_view *route)
{
	_cleanup_free_ char *service = xasprintf("%s/%s", route->ns, route->service);
	_cleanup_free_ char *ready = xasprintf("%zu/%zu", route_ready(route), route->n_servers);
	_cleanup_free_ char *servers = servers_text(route);

	table_row(&routes->table, route->key, route->tls ? "https" : route->kind, service,
		  route->port, ready, list->proxy_error ? "not served" : route_state(route),
		  machine, servers);
	if (route->error)
		add_error(routes, xasprintf("cannot serve route %s of %s on machine %s: %s",
					    route->key, service, machine, route->error));
	else if (route->lacks)
		add_error(routes, xasprintf("cannot serve route %s of %s fully on machine %s: %s; "
					    "run `ployzctl cert ls`",
					    route->key, service, machine, route->lacks));
}

static void print_json(const struct routes *routes, const char *machine,
		       const struct route_list *list)
{
	_cleanup_json_ json_t *ports = published_json(&routes->ports, machine);
	json_t *json = codec_encode(&route_list_schema, list);

	json_object_set_new(json, "machine", json_string(machine));
	if (json_array_size(ports))
		json_object_set(json, "ports", ports);
	session_json_value(older_fields(json));
}

static void add_gateway(struct routes *routes, const char *machine, const struct route_list *list)
{
	_cleanup_(next_step_clear) struct next_step restart = next_restart("gateway");

	if (list->stale_since)
		add_error(routes, xasprintf("gateway of machine %s stale since %s: it cannot "
					    "follow the store and is serving the last known state",
					    machine, list->stale_since));
	if (list->proxy_error)
		add_error(routes, xasprintf("cannot serve any route on machine %s: %s; on that "
					    "machine, %s",
					    machine, list->proxy_error, restart.text));
	for (size_t i = 0; i < list->n_routes; i++)
		add_route(routes, machine, list, &list->routes[i]);
}

static void routes_clear(struct routes *routes)
{
	table_clear(&routes->table);
	published_clear(&routes->ports);
	strv_free(routes->errors);
}

static void print_ports(const struct published_ports *list)
{
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, (const char *const[]){ "PUBLISHED PORT", "SERVICE", "MACHINE", NULL });
	for (size_t i = 0; i < list->n_ports; i++) {
		const struct published_port *port = &list->ports[i];
		_cleanup_free_ char *service = xasprintf("%s/%s", port->ns, port->service);

		for (char **machine = port->machines; *machine; machine++)
			table_row(&table, port->label, service, *machine);
	}
	table_print(&table);
}

static void print_tables(const struct routes *routes)
{
	const bool has_routes = !table_is_empty(&routes->table);

	if (has_routes || !routes->ports.n_ports)
		table_print(&routes->table);
	if (has_routes && routes->ports.n_ports)
		terminal_line(stdout, "%s", "");
	if (routes->ports.n_ports)
		print_ports(&routes->ports);
}

int route_report_read(struct ployzctl *ctl, struct route_report *ret, struct failure *failure)
{
	const int r = snapshot_read(ctl, &ret->snapshot, failure);

	ret->workload = (struct workload){ .ctl = ctl,
					   .snapshot = ret->snapshot,
					   .wait_usec = REQUEST_USEC };
	return r < 0 ? r : workload_read_manifests(&ret->workload);
}

void route_report_clear(struct route_report *report)
{
	workload_clear(&report->workload);
	snapshot_free(report->snapshot);
}

int verb_route_ls(struct ployzctl *ctl, _unused_ const struct command *command)
{
	static const char *const heading[] = { "ROUTE", "KIND",	   "SERVICE", "PORT", "READY",
					       "STATE", "GATEWAY", "SERVERS", NULL };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(answers_clear) struct answers answers = { 0 };
	_cleanup_(routes_clear) struct routes routes = { .code = EXIT_DONE };
	_cleanup_(route_report_clear) struct route_report report = { 0 };
	_cleanup_(strv_freep) char **machines = NULL;
	int code = session_open(ctl);

	if (code)
		return code;
	if (route_report_read(ctl, &report, &failure) < 0)
		return await_report(ctl, &failure);
	machines = snapshot_machines(report.snapshot);
	if (await_machines(ctl, SUBJECT_ROUTED_ROUTES, machines, NULL, REQUEST_USEC, &answers) < 0)
		return await_report(ctl, &failure);
	routes.ports = workload_ports(&report.workload, NULL);
	table_init(&routes.table, heading);
	routes.table.optional = "KIND,PORT,SERVERS";
	for (size_t i = 0; i < answers.count; i++) {
		const struct machine_answer *answer = &answers.items[i];

		if (!answer->value) {
			session_report(&answer->failure);
			routes.code = EXIT_NO;
			continue;
		}
		if (ctl->options.json)
			print_json(&routes, answer->machine, answer->value);
		add_gateway(&routes, answer->machine, answer->value);
	}
	if (!ctl->options.json)
		print_tables(&routes);
	if (report.workload.unread.n_problems)
		terminal_line(stderr,
			      "warning: cannot list all published ports: a manifest cannot be "
			      "read; run `ployzctl doctor`");
	for (char **error = routes.errors; error && *error; error++)
		session_refuse(FAILURE_NOT_READY, NULL, "%s", *error);
	return routes.code;
}
