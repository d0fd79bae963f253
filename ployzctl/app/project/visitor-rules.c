/* Refuses a first deploy whose routes would admit visitors that a rule keeps out today: one in the
 * chain DOCKER-USER, or one in a service's own configuration (pure decision). */
#include "ployzctl/app/project/project.h"

#include "lib/model/rules/address-rules.h"
#include "ployzctl/client/compose/mounts.h"

#define NEXT_ACCEPT "to deploy without the rule, add --accept-bypassed-rules"

static bool is_passed(const struct route_spec *route)
{
	return route->http && route->http->options.tls.mode == TLS_PASSTHROUGH;
}

static bool is_open(const struct route_spec *route)
{
	return !route->http || (!route->http->options.allow && !route->http->options.redirect);
}

static long long port_of(const struct service *service, const struct route_spec *route)
{
	return service_port(service, route->http ? route->http->port : route->tcp->port)->port;
}

bool visitor_rules_concern(const struct service *service)
{
	for (size_t i = 0; i < service->n_routes; i++)
		if (is_open(&service->routes[i]))
			return true;
	return false;
}

/* Returns the step that restricts a route without the help of its service. The caller frees it. */
static char *restriction_of(const struct project *project, const struct service *service,
			    const struct route_spec *route)
{
	if (route->tcp && !project->compose.project)
		return xstrdup("replace the route with an entry of `publish`");
	if (route->tcp)
		return xasprintf("write the port as `{target: %lld, published: %lld, mode: host}`",
				 port_of(service, route), (long long)route->tcp->listen);
	if (is_passed(route))
		return xstrdup("write an http route with `hosts`, `tls: auto` and `allow` instead");
	if (!project->compose.project || !streq(route->http->hosts[0], ROUTE_DEFAULT_HOST))
		return xstrdup("give the route `allow` with the networks that may use it");
	return xasprintf("give the service `" COMPOSE_OWN
			 ": {routes: [{http: {port: %lld, allow: [NETWORK]}}]}`",
			 port_of(service, route));
}

/* --- DOCKER-USER */

/* Whether an original has published the route's port as `port`. The engine's answer lacks the
 * container's port, so each one counts that the service does not keep for another. */
static bool was_published(const struct project *project, const struct service *service,
			  const struct route_spec *route, int64_t port)
{
	const struct takeover *found = project->takeover.found;
	const char *target = route->http ? route->http->port : route->tcp->port;

	for (size_t i = 0; i < service->n_publish; i++)
		if (service->publish[i].host_port == port &&
		    !streq(service->publish[i].port, target) &&
		    service_port(service, service->publish[i].port)->protocol != PROTOCOL_UDP)
			return false;
	for (const struct original *o = found->containers;
	     o < found->containers + found->n_containers; o++)
		for (size_t i = 0; i < o->n_ports; i++)
			if (o->ports[i].port == port && o->ports[i].protocol != PROTOCOL_UDP &&
			    streq(compose_name(&project->compose, o->service), service->name))
				return true;
	return false;
}

/* A rule that is not understood counts as one that refuses the route's visitors. */
static bool may_refuse(const char *rule, const struct project *project,
		       const struct service *service, const struct route_spec *route)
{
	_cleanup_(strv_freep) char **words = address_rules_filter_words(rule);
	int64_t port = 0;

	if (!words)
		return false;
	for (char **word = words; word[0] && word[1]; word++)
		if (streq(*word, "udp") && streq(word[1], "dport"))
			return false;
		else if ((streq(*word, "dport") || streq(*word, "proto-dst")) &&
			 int_parse(word[1], 1, UINT16_MAX, &port) == 0)
			return port == port_of(service, route) ||
			       was_published(project, service, route, port) ||
			       (route->tcp ? port == route->tcp->listen
					   : port == 80 || port == 443);
	return true;
}

void visitor_rules_judge_firewall(const struct project *project, char *const *rules,
				  struct plan *plan)
{
	for (size_t i = 0; i < project->manifest->n_services; i++) {
		const struct service *service = &project->manifest->services[i];

		for (size_t j = 0; j < service->n_routes && !project->accepts_bypassed_rules; j++) {
			const struct route_spec *route = &service->routes[j];
			_cleanup_free_ char *step = restriction_of(project, service, route);
			_cleanup_free_ char *hint = xasprintf("%s; " NEXT_ACCEPT, step);
			char *const *rule = rules;

			while (rule && *rule && !may_refuse(*rule, project, service, route))
				rule++;
			if (rule && *rule && is_open(route))
				takeover_refuse(plan, hint,
						"the route to port %lld of service %s would bypass "
						"`%s` in the chain DOCKER-USER of machine %s",
						port_of(service, route), service->name, *rule,
						project->takeover.found->machine);
		}
	}
}

/* --- the configuration of a service */

/* `findings` may be NULL. The deploy's own files replace those of the running container. */
static void read_service(struct directives *list, const struct project *project,
			 const struct service *service, const struct takeover_findings *findings)
{
	const struct original *original =
		findings ? sources_find_original(&project->compose, project->takeover.found,
						 service->name)
			 : nullptr;

	for (size_t i = 0; i < service->files.count; i++) {
		const struct setting *file = &service->files.items[i];
		const char *text = values_text(&project->values, file);
		size_t size = text ? strlen(text) : 0;
		_cleanup_free_ char *bytes = text ? nullptr : setting_content(file, &size);

		if (text || bytes)
			address_rules_read(list, file->key, text ?: bytes, size);
	}
	for (size_t i = 0; original && i < findings->n_originals; i++) {
		const struct directives *found = &findings->originals[i].directives;

		for (size_t j = 0; j < found->count; j++)
			if (streq(findings->originals[i].id, original->id) &&
			    !settings_get(&service->files, found->items[j].file))
				codec_copy_into(&directive_schema,
						array_add(list->items, list->count),
						&found->items[j]);
	}
}

static void directives_clear(struct directives *list)
{
	for (size_t i = 0; i < list->count; i++)
		codec_clear(&directive_schema, &list->items[i]);
	free(list->items);
}

bool visitor_rules_exist(const struct project *project)
{
	_cleanup_(directives_clear) struct directives list = {};

	for (size_t i = 0; project->is_first && i < project->manifest->n_services; i++)
		if (visitor_rules_concern(&project->manifest->services[i]))
			read_service(&list, project, &project->manifest->services[i], nullptr);
	return address_rules_lost(&list, 0, VISITOR_HIDDEN, nullptr) != nullptr;
}

/* Returns NULL if that server cannot use the header. The caller frees the result. */
static char *header_step(enum web_server server, const char *gateways)
{
	if (server == SERVER_NGINX)
		return xasprintf("add `set_real_ip_from %s; real_ip_header X-Forwarded-For;` to "
				 "each `server` of that port, or to `http`",
				 gateways);
	if (server == SERVER_CADDY)
		return xasprintf("write `client_ip` for each `remote_ip`, and add `trusted_proxies "
				 "static %s` to the global option `servers`",
				 gateways);
	if (server == SERVER_TRAEFIK)
		return xasprintf(
			"give each such middleware `ipStrategy: {depth: 1}`, and the entry point "
			"`forwardedHeaders: {trustedIPs: [%s]}`",
			gateways);
	if (server == SERVER_APACHE)
		return xasprintf("load mod_remoteip, and add the lines `RemoteIPHeader "
				 "X-Forwarded-For` and `RemoteIPInternalProxy %s`",
				 gateways);
	return nullptr;
}

/* In a Compose file, a written route for port 443 also replaces that for port 80. */
static char *protocol_step(const struct project *project, const struct service *service,
			   const struct route_spec *route, enum web_server server,
			   const char *gateways)
{
	struct strbuf step = STRBUF_INIT;

	if (server == SERVER_NGINX)
		strbuf_printf(
			&step,
			"add `proxy_protocol` to each `listen` of that port, and "
			"`set_real_ip_from %s; real_ip_header proxy_protocol;` to its `server`",
			gateways);
	else
		strbuf_printf(&step, "have that port accept the PROXY protocol from %s", gateways);
	if (route->http->options.proxy_protocol)
		return strbuf_steal(&step);
	if (!project->compose.project || !streq(route->http->hosts[0], ROUTE_DEFAULT_HOST)) {
		strbuf_puts(&step, ", and give the route `proxy_protocol: true`");
		return strbuf_steal(&step);
	}
	strbuf_puts(&step, ", and give the service `" COMPOSE_OWN ": {routes: [");
	for (const struct route_spec *r = service->routes; r < service->routes + service->n_routes;
	     r++)
		if (r->http && !is_passed(r) && streq(r->http->hosts[0], ROUTE_DEFAULT_HOST))
			strbuf_printf(&step, "{http: {port: %lld}}, ", port_of(service, r));
	strbuf_printf(&step, "{http: {port: %lld, tls: passthrough, proxy_protocol: true}}]}`",
		      port_of(service, route));
	return strbuf_steal(&step);
}

static enum visitor_source source_of(const struct route_spec *route)
{
	if (route->tcp ? route->tcp->proxy_protocol : route->http->options.proxy_protocol)
		return VISITOR_IN_PROTOCOL;
	return route->tcp || is_passed(route) ? VISITOR_HIDDEN : VISITOR_IN_HEADER;
}

static void judge_route(const struct project *project, const struct service *service,
			const struct route_spec *route, const struct directives *list,
			const char *gateways, struct plan *plan)
{
	const struct directive *rule =
		address_rules_lost(list, port_of(service, route), source_of(route), gateways);
	_cleanup_free_ char *own = nullptr, *restriction = nullptr, *hint = nullptr;

	if (!rule || !is_open(route))
		return;
	if (is_passed(route))
		own = protocol_step(project, service, route, address_rules_server(rule), gateways);
	else if (route->http)
		own = header_step(address_rules_server(rule), gateways);
	restriction = restriction_of(project, service, route);
	hint = xasprintf("%s%s%s; " NEXT_ACCEPT, own ?: "", own ? "; or " : "", restriction);
	if (streq(rule->name, DIRECTIVE_UNREAD))
		takeover_refuse(plan, hint,
				"service %s may have a rule for visitors' addresses in %s, which "
				"cannot be read: %s",
				service->name, rule->file, rule->value);
	else
		takeover_refuse(
			plan, hint,
			"on port %lld, service %s would apply `%s %s` of %s to the gateway's "
			"private address instead of the visitor's",
			port_of(service, route), service->name, rule->name, rule->value,
			rule->file);
}

void visitor_rules_judge(const struct project *project, const struct takeover_findings *findings,
			 const char *gateways, struct plan *plan)
{
	if (!project->is_first || project->accepts_bypassed_rules)
		return;
	for (size_t i = 0; i < project->manifest->n_services; i++) {
		const struct service *service = &project->manifest->services[i];
		_cleanup_(directives_clear) struct directives list = {};

		read_service(&list, project, service, findings);
		for (size_t j = 0; j < service->n_routes; j++)
			judge_route(project, service, &service->routes[j], &list, gateways, plan);
	}
}
