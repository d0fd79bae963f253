/* Decides which TCP ports of a service speak plain HTTP/1 (pure). */
#include "lib/model/rules/http-port.h"

#include "lib/base/str.h"
#include "lib/model/gateway/route.h"
#include "lib/model/namespace/agent.h"

/* Another protocol could take a request for data, so only the usual ports of web servers get one.
 */
static bool is_web_port(int64_t port)
{
	static const int64_t ranges[][2] = {
		{ 80, 89 },	{ 1337, 1337 }, { 1880, 1880 }, { 2368, 2368 }, { 3000, 3099 },
		{ 4000, 4099 }, { 4200, 4200 }, { 4567, 4567 }, { 5000, 5009 }, { 5173, 5173 },
		{ 5678, 5678 }, { 8000, 8099 }, { 8501, 8501 }, { 8888, 8888 }, { 9292, 9292 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(ranges); i++)
		if (port >= ranges[i][0] && port <= ranges[i][1])
			return true;
	return false;
}

const struct port *service_route_port(const struct service *service, const struct route_spec *route)
{
	const char *name = route->http ? route->http->port : route->tcp->port;

	if (!name || (route->http && route->http->options.redirect))
		return NULL;
	return service_port(service, name);
}

static bool leads_to(const struct service *service, const struct route_spec *route, int64_t number)
{
	const struct port *port = service_route_port(service, route);

	return port && port->port == number;
}

const struct http_route *port_http_route(const struct service *service, int64_t number)
{
	for (size_t i = 0; i < service->n_routes; i++)
		if (service->routes[i].http && leads_to(service, &service->routes[i], number))
			return service->routes[i].http;
	return NULL;
}

/* A port that expects the PROXY protocol would refuse a plain request. */
static bool looks_like_http(const struct service *service, int64_t number)
{
	bool is_web = is_web_port(number);

	for (size_t i = 0; i < service->n_routes; i++) {
		const struct tcp_route *tcp = service->routes[i].tcp;

		if (!tcp || !leads_to(service, &service->routes[i], number))
			continue;
		if (tcp->proxy_protocol)
			return false;
		is_web |= is_web_port(tcp->listen);
	}
	return is_web;
}

bool port_speaks_http(const struct service *service, int64_t number, enum http_evidence evidence)
{
	const struct http_route *http = port_http_route(service, number);

	if (!http)
		return evidence == HTTP_GUESSED && looks_like_http(service, number);
	return http->options.tls.mode != TLS_PASSTHROUGH && http->options.protocol == BACKEND_HTTP1;
}

const char *port_page_host(const struct service *service, int64_t number)
{
	const struct http_route *http = port_http_route(service, number);

	if (!port_speaks_http(service, number, HTTP_GUESSED))
		return NULL;
	for (char **host = http ? http->hosts : NULL; host && *host; host++)
		if (!strchr(*host, '*') && !streq(*host, ROUTE_DEFAULT_HOST))
			return *host;
	return "localhost";
}

static int64_t routed_page_port(const struct service *service, enum http_evidence evidence)
{
	for (size_t i = 0; i < service->n_routes; i++) {
		const struct port *port = service_route_port(service, &service->routes[i]);

		if (port && port_speaks_http(service, port->port, evidence))
			return port->port;
	}
	return 0;
}

int64_t service_page_port(const struct service *service)
{
	int64_t number = routed_page_port(service, HTTP_DECLARED);

	if (!number)
		number = routed_page_port(service, HTTP_GUESSED);
	for (size_t i = 0; !number && i < service->n_publish; i++) {
		const struct port *port = service_port(service, service->publish[i].port);

		if (port && port->protocol == PROTOCOL_TCP &&
		    port_speaks_http(service, port->port, HTTP_GUESSED))
			number = port->port;
	}
	return number;
}

bool page_works(int64_t status)
{
	return status > 0 && status < 500;
}

/* A proxy or a service gives these while it starts, so they say nothing about its usual answer. */
static bool is_transient(int64_t status)
{
	return status >= 502 && status <= 504;
}

char *page_fault(const struct page_change *change)
{
	const int64_t before = is_transient(change->before) ? PAGE_UNKNOWN : change->before;
	const int64_t status = change->status;
	const bool has_vanished =
		change->is_same_code && page_works(before) && before < 400 && status >= 400;

	if (status == before || (page_works(status) && !has_vanished))
		return NULL;
	if (status)
		return xasprintf("answers GET / on port %lld with status %lld",
				 (long long)change->port, (long long)status);
	/* A port that only seems to speak HTTP may have another protocol. */
	if (before == PAGE_UNKNOWN &&
	    !port_speaks_http(change->service, change->port, HTTP_DECLARED))
		return NULL;
	return xasprintf("does not answer GET / on port %lld", (long long)change->port);
}
