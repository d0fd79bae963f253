/* Validates the references, uniqueness rules and limits of a manifest (pure). */
#include "lib/model/manifest/manifest-check.h"

#include <arpa/inet.h>

#include "lib/base/address.h"
#include "lib/base/map.h"
#include "lib/base/str.h"
#include "lib/model/manifest/manifest-container.h"
#include "lib/model/manifest/path.h"
#include "lib/model/manifest/privileges.h"
#include "lib/model/manifest/route-key.h"

#define SERVICES_MAX 1000
#define NO_FIELD "is allowed only in `env` and `files`; give the route a secret of its own"
#define PER_NAMESPACE " exceed the limit of %d per namespace; split the namespace"

/* Records a use of `key`, or reports an error that names the earlier use. Takes ownership of `key`
 * and `path`. */
static void claim(struct check *c, char *key, char *path, const char *what)
{
	_cleanup_free_ char *owned_key = key, *owned_path = path;
	const char *owner = map_get(&c->owners, key);

	if (owner)
		refuse(c, xstrdup(path), "%s is already used by %s", what, owner);
	else
		map_put(&c->owners, key, steal(owned_path));
}

static const char *nearest_port(const struct service *s, const char *name)
{
	_cleanup_free_ const char **names = xcalloc(s->n_ports + 1, sizeof(*names));

	for (size_t i = 0; i < s->n_ports; i++)
		names[i] = s->ports[i].name;
	return str_nearest(name, names);
}

/* Resolves a port name, and reports an unknown name or a wrong protocol (-1 accepts both). Returns
 * NULL if the name is unknown. Takes ownership of `path`. */
static const struct port *resolve_port(struct check *c, const struct service *s, const char *name,
				       int protocol, char *path)
{
	const struct port *port = service_port(s, name);
	const char *nearest = port || c->n_errors >= ERRORS_MAX ? NULL : nearest_port(s, name);

	if (!port && nearest)
		refuse(c, path, "there is no port '%s' (did you mean '%s'?)", name, nearest);
	else if (!port)
		refuse(c, path, "there is no port '%s' in the service's ports", name);
	else if (protocol >= 0 && port->protocol != protocol)
		refuse(c, path, "port '%s' is not a %s port", name, protocol_names[protocol]);
	else
		free(path);
	return port;
}

/* Checks a route key. Returns false after reporting an error. */
static bool check_key(struct check *c, const struct service *s, size_t i, const char *key)
{
	_cleanup_free_ char *token = route_token(key);

	if (strlen(token) <= ROUTE_TOKEN_MAX)
		return true;
	refuse(c, AT(s, "routes[%zu].http.path", i),
	       "host and path are %zu bytes long when percent-encoded, but the limit is %d",
	       strlen(token), ROUTE_TOKEN_MAX);
	return false;
}

/* The routes of one host may leave out `tls`, but those that have it must agree. */
static void check_options(struct check *c, const struct service *s, size_t i, const char *host)
{
	const struct http_route *http = s->routes[i].http;
	const struct http_route *first =
		map_get(&c->hosts, route_options_host(&http->options, host));
	const char *key = NULL;
	_cleanup_free_ char *reported =
		route_options_error(&http->options, http->hosts[0], http->path, &key);
	_cleanup_free_ char *error = route_options_error(&http->options, host, http->path, &key);

	if (error && (host == http->hosts[0] || !streq(error, reported)))
		refuse(c, AT(s, "routes[%zu].http.%s", i, key), "%s", error);
	if (first && (first->options.tls.mode == TLS_PASSTHROUGH ||
		      http->options.tls.mode == TLS_PASSTHROUGH))
		refuse(c, AT(s, "routes[%zu].http", i),
		       "host %s has `tls: passthrough`, and so can have only one route", host);
	else if (first && first->options.tls.mode && http->options.tls.mode &&
		 !route_options_agree(&first->options, &http->options))
		refuse(c, AT(s, "routes[%zu].http.tls", i),
		       "another route of host %s has different `tls`, `plain` or `hsts`; they "
		       "apply to the whole host, so write them once",
		       host);
	if (!first || !first->options.tls.mode)
		map_put(&c->hosts, route_options_host(&http->options, host), (void *)http);
}

static void check_http_route(struct check *c, const struct service *s, size_t i)
{
	const struct http_route *http = s->routes[i].http;
	_cleanup_free_ char *error = route_path_error(http->path);
	int segments = route_path_segments(http->path);

	resolve_port(c, s, http->port, PROTOCOL_TCP, AT(s, "routes[%zu].http.port", i));
	if (error)
		refuse(c, AT(s, "routes[%zu].http.path", i), "%s", error);
	if (http->options.auth && http->options.auth->field)
		refuse(c, AT(s, "routes[%zu].http.auth.field", i), NO_FIELD);
	if (http->options.tls.secret && http->options.tls.secret->field)
		refuse(c, AT(s, "routes[%zu].http.tls.field", i), NO_FIELD);
	if (http->strip && segments > MANIFEST_MAX_STRIP)
		refuse(c, AT(s, "routes[%zu].http.strip", i),
		       "`strip` can remove at most %d segments, but '%s' has %d; shorten the path "
		       "or omit `strip`",
		       MANIFEST_MAX_STRIP, http->path, segments);
	if (!strv_count(http->hosts))
		refuse(c, AT(s, "routes[%zu].http.hosts", i), "must not be empty");
	for (size_t j = 0; http->hosts && http->hosts[j]; j++) {
		_cleanup_free_ char *what = route_key_http(
			route_options_host(&http->options, http->hosts[j]), http->path);

		check_options(c, s, i, http->hosts[j]);
		if (!hostname_valid(http->hosts[j]) && !streq(http->hosts[j], ROUTE_DEFAULT_HOST))
			refuse(c, AT(s, "routes[%zu].http.hosts[%zu]", i, j),
			       "'%s' is not a host name; use only a-z, 0-9, - and dots",
			       http->hosts[j]);
		else if (streq(http->hosts[j], "tcp"))
			refuse(c, AT(s, "routes[%zu].http.hosts[%zu]", i, j),
			       "the host name 'tcp' is reserved for TCP routes; choose another "
			       "one");
		else if (check_key(c, s, i, what))
			claim(c, xstrdup(what), AT(s, "routes[%zu].http.hosts[%zu]", i, j), what);
	}
}

static void check_routes(struct check *c, const struct service *s)
{
	for (size_t i = 0; i < s->n_routes; i++) {
		const struct tcp_route *tcp = s->routes[i].tcp;

		if (!s->routes[i].http == !tcp)
			refuse(c, AT(s, "routes[%zu]", i), "must have exactly one of http or tcp");
		else if (tcp) {
			_cleanup_free_ char *what = route_key_tcp(tcp->listen);

			resolve_port(c, s, tcp->port, PROTOCOL_TCP,
				     AT(s, "routes[%zu].tcp.port", i));
			claim(c, xstrdup(what), AT(s, "routes[%zu].tcp.listen", i), what);
		} else
			check_http_route(c, s, i);
	}
}

/* Accepts only the canonical form, because addresses are compared as text. For example, `::0` and
 * `::ffff:0.0.0.0` would not be recognized as wildcards. */
static bool address_valid(const char *address)
{
	char text[INET6_ADDRSTRLEN];
	struct in6_addr in6;
	struct in_addr in;

	if (inet_pton(AF_INET, address, &in) == 1)
		return true;
	return inet_pton(AF_INET6, address, &in6) == 1 && !IN6_IS_ADDR_V4MAPPED(&in6) &&
	       streq(inet_ntop(AF_INET6, &in6, text, sizeof(text)), address);
}

/* A port published on all addresses conflicts with every other use of the same port number. In the
 * map, the key without an address records the first use of the port number on any address, and the
 * key with `*` records a wildcard bind. */
static void claim_host_port(struct check *c, const struct publish *p, const char *protocol,
			    char *path)
{
	bool all = address_is_any(p->address);
	_cleanup_free_ char *owned = path;
	_cleanup_free_ char *first =
		xasprintf("publish %s %lld", protocol, (long long)p->host_port);
	_cleanup_free_ char *any = xasprintf("%s *", first);
	const char *owner = map_get(&c->owners, all ? first : any);

	if (owner) {
		refuse(c, steal(owned), "this host port is already used by %s", owner);
		return;
	}
	if (!map_get(&c->owners, first))
		map_put(&c->owners, first, xstrdup(path));
	claim(c, xasprintf("%s %s", first, all ? "*" : p->address), steal(owned), "this host port");
}

static void check_publish(struct check *c, const struct service *s)
{
	for (size_t i = 0; i < s->n_publish; i++) {
		const struct publish *p = &s->publish[i];
		const struct port *port =
			resolve_port(c, s, p->port, -1, AT(s, "publish[%zu].port", i));
		const char *protocol = protocol_names[port ? port->protocol : PROTOCOL_TCP];

		if (p->address && !address_valid(p->address))
			refuse(c, AT(s, "publish[%zu].address", i),
			       "'%s' is not an IP address in canonical form", p->address);
		if (!publish_is_twin(s, p))
			claim_host_port(c, p, protocol, AT(s, "publish[%zu].host_port", i));
	}
}

static void check_restart(struct check *c, const struct service *s, const char *key)
{
	struct ready ready;

	service_ready(s, &ready);
	if (s->once || s->restart == RESTART_NO)
		refuse(c, AT(s, "ready.%s", key), "cannot be combined with `%s`; omit one of them",
		       s->once ? "once" : "restart: no");
	else if (ready.running && !ready.image)
		refuse(c, AT(s, "ready.%s", key),
		       "needs a probe that can fail; use `http`, `tcp` or `exec`");
}

static void check_ready(struct check *c, const struct service *s)
{
	const struct ready *ready = s->ready;

	if (!ready)
		return;
	if (!!ready->http + !!ready->tcp + !!ready->exec + !!ready->running + ready->image > 1)
		refuse(c, AT_KEY(s, "ready"),
		       "must have at most one of http, tcp, exec, running or image");
	if (ready->restart_after)
		check_restart(c, s, "restart_after");
	if (ready->restart_hung)
		check_restart(c, s, "restart_hung");
	if (ready->http) {
		resolve_port(c, s, ready->http->port, PROTOCOL_TCP, AT_KEY(s, "ready.http.port"));
		if (!path_valid(ready->http->path, PATH_PROBE))
			refuse(c, AT_KEY(s, "ready.http.path"), "'%s' is not a valid URL path",
			       ready->http->path);
		if (ready->http->host && !authority_valid(ready->http->host))
			refuse(c, AT_KEY(s, "ready.http.host"),
			       "'%s' is not a host name with an optional port", ready->http->host);
	}
	if (ready->tcp)
		resolve_port(c, s, ready->tcp->port, PROTOCOL_TCP, AT_KEY(s, "ready.tcp.port"));
}

static void check_once(struct check *c, const struct service *s)
{
	if (s->once && s->may_finish)
		refuse(c, AT_KEY(s, "may_finish"),
		       "cannot be combined with `once`; omit one of them");
	if (s->once && s->n_routes)
		refuse(c, AT_KEY(s, "routes"),
		       "a service that runs once cannot have routes; omit `routes` or `once`");
}

static void check_job(struct check *c, const struct service *s)
{
	const struct {
		bool used;
		const char *key, *reason;
	} keys[] = {
		{ s->replicas != 1, "replicas", "has exactly one replica" },
		{ s->n_routes, "routes", "gets no traffic" },
		{ s->n_publish, "publish", "gets no traffic" },
		{ s->ready, "ready", "is not probed" },
		{ s->restart == RESTART_ALWAYS || s->restart == RESTART_ON_FAILURE, "restart",
		  "is not restarted" },
		{ s->once, "once", "is not run by a deploy" },
		{ s->may_finish, "may_finish", "is not run by a deploy" },
		{ s->pre_deploy, "pre_deploy", "is not run by a deploy" },
		{ s->rehearsal_test, "rehearsal_test", "does not run in a rehearsal" },
		{ s->replace_with, "replace_with", "resolves names in each run" },
		{ s->follow_addresses, "follow_addresses", "resolves names in each run" },
	};

	for (size_t i = 0; s->schedule && i < ARRAY_SIZE(keys); i++)
		if (keys[i].used)
			refuse(c, AT(s, "%s", keys[i].key),
			       "a service with `schedule` %s; omit `%s` or `schedule`",
			       keys[i].reason, keys[i].key);
	if (s->once && s->rehearsal_test)
		refuse(c, AT_KEY(s, "rehearsal_test"),
		       "needs a running replica; give the key to a service without `once`");
}

struct checked_service {
	struct check *check;
	const struct service *service;
};

static void on_privilege(const char *path, const char *message, void *userdata)
{
	const struct checked_service *checked = userdata;

	refuse(checked->check, AT(checked->service, "%s", path), "%s", message);
}

static void check_privileges(struct check *c, const struct service *s)
{
	struct checked_service checked = { c, s };

	privileges_check(c->manifest->ns, s, on_privilege, &checked);
}

static void check_ports(struct check *c, const struct service *s)
{
	int64_t number = 0;

	if (strv_count(s->expose) > MANIFEST_MAX_LIST)
		refuse(c, AT(s, "%s", "check_ports"), "must have at most %d items",
		       MANIFEST_MAX_LIST);
	for (size_t i = 0; s->expose && s->expose[i] && i < MANIFEST_MAX_LIST; i++)
		if (int_parse(s->expose[i], 1, UINT16_MAX, &number) < 0)
			refuse(c, AT(s, "check_ports[%zu]", i), "must be a number from 1 to %d",
			       UINT16_MAX);
	for (size_t i = 0; i < s->n_ports; i++) {
		/* dnsd answers SRV queries for `_NAME._tcp`, and a label has at most 63 bytes. */
		if (strlen(s->ports[i].name) == NAME_LENGTH_MAX)
			refuse(c, AT(s, "ports.%s", s->ports[i].name),
			       "a port name must have at most %d characters", NAME_LENGTH_MAX - 1);
		for (size_t j = 0; j < i; j++)
			if (s->ports[i].port == s->ports[j].port &&
			    s->ports[i].protocol == s->ports[j].protocol)
				refuse(c, AT(s, "ports.%s", s->ports[i].name),
				       "is the same port as '%s'", s->ports[j].name);
	}
}

static void check_among_depends(struct check *c, const struct service *s, const char *key,
				char *const *names)
{
	if (strv_count(names) > SERVICES_MAX) {
		refuse(c, AT(s, "%s", key), "must have at most %d items", SERVICES_MAX);
		return;
	}
	for (size_t i = 0; names && names[i]; i++)
		if (!strv_contains(s->depends_on, names[i]))
			refuse(c, AT(s, "%s[%zu]", key, i), "'%s' must also be in `depends_on`",
			       names[i]);
}

static void check_depends(struct check *c, const struct service *s)
{
	for (size_t i = 0; s->depends_on && s->depends_on[i]; i++) {
		const char *name = s->depends_on[i];
		const struct service *other = map_get(&c->services, name);

		if (streq(name, s->name))
			refuse(c, AT(s, "depends_on[%zu]", i), "a service cannot depend on itself");
		else if (!other)
			refuse(c, AT(s, "depends_on[%zu]", i), "there is no service '%s'", name);
		else if (other->schedule)
			refuse(c, AT(s, "depends_on[%zu]", i),
			       "service '%s' has a `schedule`, so a deploy does not run it; remove "
			       "the dependency",
			       name);
	}
	check_among_depends(c, s, "replace_with", s->replace_with);
	check_among_depends(c, s, "follow_addresses", s->follow_addresses);
	check_among_depends(c, s, "depends_on_start", s->depends_on_start);
}

enum visit { VISIT_NEW, VISIT_ACTIVE, VISIT_ACYCLIC, VISIT_CYCLIC };

/* Returns true if the dependencies of the service lead to a cycle. `visits` caches the result for
 * each service. The recursion depth is at most SERVICES_MAX. */
static bool leads_to_cycle(const struct check *c, const struct service *s, enum visit *visits)
{
	enum visit *visit = &visits[s - c->manifest->services];
	bool cyclic = *visit == VISIT_ACTIVE || *visit == VISIT_CYCLIC;

	if (*visit != VISIT_NEW)
		return cyclic;
	*visit = VISIT_ACTIVE;
	for (char **d = s->depends_on; d && *d; d++) {
		const struct service *other = map_get(&c->services, *d);

		if (other && other != s)
			cyclic |= leads_to_cycle(c, other, visits);
	}
	*visit = cyclic ? VISIT_CYCLIC : VISIT_ACYCLIC;
	return cyclic;
}

static void check_cycles(struct check *c)
{
	const struct manifest *m = c->manifest;
	_cleanup_free_ enum visit *visits = xcalloc(m->n_services, sizeof(*visits));

	for (size_t i = 0; i < m->n_services; i++)
		if (leads_to_cycle(c, &m->services[i], visits))
			refuse(c, AT_KEY(&m->services[i], "depends_on"),
			       "leads to a dependency cycle");
}

static void check_grants(struct check *c)
{
	for (size_t i = 0; i < c->manifest->grants.count; i++) {
		const char *host = c->manifest->grants.items[i].host;

		if (!hostname_valid(host))
			refuse(c, xasprintf("grants.%s", host), "'%s' is not a host name", host);
	}
}

/* The number of secrets is limited because a deploy reads each one from the store. */
static void check_secrets(struct check *c)
{
	struct map names = MAP_INIT;

	for (size_t i = 0; i < c->manifest->n_services; i++) {
		const struct service *s = &c->manifest->services[i];

		for (struct setting *at = NULL; (at = service_any_secret(s, at));)
			map_put(&names, at->secret, at);
	}
	if (names.count > MANIFEST_MAX_SECRETS)
		refuse(c, xstrdup("services"), "%zu secrets" PER_NAMESPACE, names.count,
		       MANIFEST_MAX_SECRETS);
	map_clear(&names, NULL);
}

/* A global service counts as one slot. The total number of ports is limited because the facts list
 * the ports of every instance, so a few namespaces could otherwise fill PLOYZ_FACTS. */
static void check_slots(struct check *c)
{
	int64_t slots = 0, ports = 0;

	for (size_t i = 0; i < c->manifest->n_services; i++) {
		const struct service *s = &c->manifest->services[i];
		int64_t own = s->replicas == REPLICAS_GLOBAL ? 1 : s->replicas;

		slots += own;
		ports += own * (int64_t)s->n_ports;
	}
	if (slots > MANIFEST_MAX_SLOTS)
		refuse(c, xstrdup("services"), "%lld slots" PER_NAMESPACE ", or use fewer replicas",
		       (long long)slots, MANIFEST_MAX_SLOTS);
	else if (ports > MANIFEST_MAX_PORTS)
		refuse(c, xstrdup("services"),
		       "%lld ports in total (all slots combined)" PER_NAMESPACE, (long long)ports,
		       MANIFEST_MAX_PORTS);
}

/* Each host counts as one route. */
static size_t count_routes(const struct service *s)
{
	size_t count = 0;

	for (size_t i = 0; i < s->n_routes; i++)
		count += s->routes[i].http ? strv_count(s->routes[i].http->hosts) : 1;
	return count;
}

/* Checks the list lengths first, because some later checks take quadratic time and block leased and
 * placerd while they run. Returns false after reporting an error. */
static bool check_lists(struct check *c)
{
	const struct manifest *m = c->manifest;
	size_t routes = 0;

	if (m->n_services > SERVICES_MAX)
		refuse(c, xstrdup("services"), "must have at most %d services", SERVICES_MAX);
	if (m->n_volumes > MANIFEST_MAX_LIST)
		refuse(c, xstrdup("volumes"), "%zu volumes" PER_NAMESPACE, m->n_volumes,
		       MANIFEST_MAX_LIST);
	for (size_t i = 0; i < m->n_services; i++) {
		const struct service *s = &m->services[i];

		routes += count_routes(s);
		if (s->n_ports > MANIFEST_MAX_LIST)
			refuse(c, AT_KEY(s, "ports"),
			       "%zu ports exceed the limit of %d per service", s->n_ports,
			       MANIFEST_MAX_LIST);
		if (s->n_publish > MANIFEST_MAX_LIST)
			refuse(c, AT_KEY(s, "publish"),
			       "%zu published ports exceed the limit of %d per service",
			       s->n_publish, MANIFEST_MAX_LIST);
		if (s->n_mounts > MANIFEST_MAX_LIST)
			refuse(c, AT_KEY(s, "mounts"),
			       "%zu mounts exceed the limit of %d per service", s->n_mounts,
			       MANIFEST_MAX_LIST);
	}
	if (routes > MANIFEST_MAX_ROUTES)
		refuse(c, xstrdup("services"), "%zu routes" PER_NAMESPACE, routes,
		       MANIFEST_MAX_ROUTES);
	return c->n_errors == 0;
}

/* Checks all rules that do not involve other services. */
static void check_service(struct check *c, const struct service *s)
{
	manifest_check_container(c, s);
	check_ports(c, s);
	check_publish(c, s);
	check_routes(c, s);
	check_ready(c, s);
	check_once(c, s);
	check_job(c, s);
	check_privileges(c, s);
}

void manifest_check(const struct manifest *manifest, manifest_report *report, void *userdata)
{
	struct check c = { .manifest = manifest, .report = report, .userdata = userdata };

	if (!check_lists(&c))
		return;
	for (size_t i = 0; i < manifest->n_services; i++)
		map_put(&c.services, manifest->services[i].name, (void *)&manifest->services[i]);
	for (size_t i = 0; i < manifest->n_services; i++) {
		/* A service that could not be decoded has only its name. */
		if (!manifest->services[i].image)
			continue;
		check_service(&c, &manifest->services[i]);
		check_depends(&c, &manifest->services[i]);
	}
	check_cycles(&c);
	check_grants(&c);
	check_slots(&c);
	check_secrets(&c);
	for (size_t i = 0; i < manifest->n_volumes; i++)
		manifest_check_volume(&c, &manifest->volumes[i]);
	map_clear(&c.owners, free);
	map_clear(&c.hosts, NULL);
	map_clear(&c.services, NULL);
}

void manifest_check_service(const struct manifest *manifest, manifest_report *report,
			    void *userdata)
{
	struct check c = { .manifest = manifest, .report = report, .userdata = userdata };

	if (!check_lists(&c))
		return;
	for (size_t i = 0; i < manifest->n_services; i++)
		check_service(&c, &manifest->services[i]);
	for (size_t i = 0; i < manifest->n_volumes; i++)
		manifest_check_volume(&c, &manifest->volumes[i]);
	map_clear(&c.owners, free);
	map_clear(&c.hosts, NULL);
}
