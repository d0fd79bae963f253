/* Finds the URL at which a visitor reaches a route. */
#include "ployzctl/client/deploy/urls.h"

#include "lib/base/address.h"
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/core/context.h"

/* Returns nullptr for a wildcard. */
static char *host_of(const char *address)
{
	_cleanup_free_ char *host = nullptr;
	int64_t port = 0;

	if (!address || address_split(address, ADDRESS_PORT_REQUIRED, &host, &port) < 0 ||
	    address_is_any(host))
		return nullptr;
	return steal(host);
}

/* For a route without a host: the name or address of the session's gateway, as in a URL. */
static char *gateway_host(struct ployzctl *ctl, const struct route_list *list)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(machine_facts_freep) struct machine_facts *facts = nullptr;
	_cleanup_free_ char *subject = subject_make(SUBJECT_MACHINE_FACTS, ctl->local, nullptr);
	_cleanup_free_ char *host = host_of(list->http) ?: tunnel_hostname(ctl);

	if (!host &&
	    await_entry(ctl, STREAM_FACTS, subject, 0, &machine_facts_schema, (void *)&facts,
			&failure) == 0 &&
	    facts && facts->endpoints)
		host = host_of(facts->endpoints[0]);
	if (!host)
		return xstrdup("localhost");
	return strchr(host, ':') ? xasprintf("[%s]", host) : steal(host);
}

bool urls_has_host(const struct head_route *route)
{
	return route->host && !streq(route->host, ROUTE_DEFAULT_HOST) &&
	       !streq(route->host, ROUTE_DEFAULT_TLS);
}

char *urls_of_route(struct ployzctl *ctl, const struct route_list *list, const char *ns,
		    const struct head_route *route, char **gateway)
{
	const struct route_view *view = route_view_of(list, ns, route->key);
	const bool tls = route->options.tls.mode != TLS_OFF || (view && view->tls);
	const char *address = tls ? list->https : list->http;
	const char *port = address ? strrchr(address, ':') : nullptr;
	const char *host = route->host;

	if (!urls_has_host(route))
		host = *gateway = *gateway ?: gateway_host(ctl, list);
	if (route->listen)
		return xasprintf("tcp://%s:%lld", host, (long long)route->listen);
	if (!port || streq(port, tls ? ":443" : ":80"))
		port = "";
	return xasprintf("%s://%s%s%s", tls ? "https" : "http", host, port, route->path ?: "/");
}
