/* Manifest check (pure): the rules that schema rows cannot express: references, claims, limits.
 * leased and placerd check what any client sends while their other work waits: every list that is
 * compared with itself has a limit. */
#include "lib/model/manifest-check.h"

#include <arpa/inet.h>
#include <ctype.h>

#include "lib/map.h"
#include "lib/model/privileges.h"
#include "lib/model/route-path.h"
#include "lib/model/route.h"
#include "lib/str.h"

#define SERVICES_MAX 1000
#define SLOT_PORTS_MAX 10000
#define ERRORS_MAX 100 /* later ones are not reported */
#define OWN_LABELS "ployz."
#define IMAGE_MAX 512 /* more than registry, repository, tag and digest may have */
#define IMAGE_BYTES                                                      \
	"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789" \
	"._-/:@+"

struct check {
	const struct manifest *manifest;
	manifest_report *report;
	void *userdata;
	size_t n_errors;
	struct map owners;   /* key of a route or host port → path of its first user */
	struct map services; /* name → service */
};

static void _printf_(3, 4) say(struct check *c, char *path, const char *format, ...)
{
	_cleanup_free_ char *owned = path, *message = NULL;
	va_list args;

	if (c->n_errors >= ERRORS_MAX)
		return;
	c->n_errors++;
	va_start(args, format);
	message = xvasprintf(format, args);
	va_end(args);
	c->report(owned, message, c->userdata);
}

/* Paths are made only for errors; say() takes ownership. */
#define AT(s, format, ...) xasprintf("services.%s." format, (s)->name, __VA_ARGS__)
#define AT_KEY(s, key) xasprintf("services.%s." key, (s)->name)

/* Refuses the second use of a key in one manifest and names the first. */
static void claim(struct check *c, char *key, char *path, const char *what)
{
	_cleanup_free_ char *owned_key = key, *owned_path = path;
	const char *owner = map_get(&c->owners, key);

	if (owner)
		say(c, xstrdup(path), "%s is taken already by %s", what, owner);
	else
		map_put(&c->owners, key, steal(owned_path));
}

static const char *nearest_port(const struct service *s, const char *name)
{
	const char *nearest;
	const char **names = xcalloc(s->n_ports + 1, sizeof(*names));

	for (size_t i = 0; i < s->n_ports; i++)
		names[i] = s->ports[i].name;
	nearest = str_nearest(name, names);
	free(names);
	return nearest;
}

/* NULL after the error of the reference was reported. */
static const struct port *refer(struct check *c, const struct service *s, const char *name,
				int protocol, char *path)
{
	const struct port *port = service_port(s, name);
	const char *nearest = port || c->n_errors >= ERRORS_MAX ? NULL : nearest_port(s, name);

	if (!port && nearest)
		say(c, path, "there is no port '%s' (did you mean '%s'?)", name, nearest);
	else if (!port)
		say(c, path, "there is no port '%s' in the service's ports", name);
	else if (protocol >= 0 && port->protocol != protocol)
		say(c, path, "port '%s' is not a %s port", name, protocol_names[protocol]);
	else
		free(path);
	return port;
}

static bool file_path_valid(const char *path)
{
	if (path[0] != '/' || !path[1])
		return false;
	for (const char *p = path; *p; p++)
		if (iscntrl((unsigned char)*p) || *p == ':')
			return false;
	for (const char *p = strstr(path, "/.."); p; p = strstr(p + 1, "/.."))
		if (p[3] == '\0' || p[3] == '/')
			return false;
	return true;
}

/* Returns false after it has reported an error. */
static bool check_key(struct check *c, const struct service *s, size_t i, const char *key)
{
	_cleanup_free_ char *token = route_token(key);

	if (strlen(token) <= ROUTE_TOKEN_MAX)
		return true;
	say(c, AT(s, "routes[%zu].http.path", i),
	    "host and path have %zu bytes with %%-encoding, the limit is %d", strlen(token),
	    ROUTE_TOKEN_MAX);
	return false;
}

static void check_http_route(struct check *c, const struct service *s, size_t i)
{
	const struct http_route *http = s->routes[i].http;
	_cleanup_free_ char *error = route_path_error(http->path);
	int segments = route_path_segments(http->path);

	refer(c, s, http->port, PROTOCOL_TCP, AT(s, "routes[%zu].http.port", i));
	if (error)
		say(c, AT(s, "routes[%zu].http.path", i), "%s", error);
	if (http->strip && segments > MANIFEST_MAX_STRIP)
		say(c, AT(s, "routes[%zu].http.strip", i),
		    "strip removes at most %d segments, '%s' has %d; write a shorter path or no "
		    "strip",
		    MANIFEST_MAX_STRIP, http->path, segments);
	for (size_t j = 0; http->hosts[j]; j++) {
		_cleanup_free_ char *what = route_key_http(http->hosts[j], http->path);

		if (!hostname_valid(http->hosts[j]))
			say(c, AT(s, "routes[%zu].http.hosts[%zu]", i, j),
			    "'%s' is not a host name (a-z, 0-9, - and dots)", http->hosts[j]);
		else if (streq(http->hosts[j], "tcp"))
			say(c, AT(s, "routes[%zu].http.hosts[%zu]", i, j),
			    "the host name 'tcp' stands for tcp routes; choose another one");
		else if (check_key(c, s, i, what))
			claim(c, xstrdup(what), AT(s, "routes[%zu].http.hosts[%zu]", i, j), what);
	}
}

static void check_routes(struct check *c, const struct service *s)
{
	for (size_t i = 0; i < s->n_routes; i++) {
		const struct tcp_route *tcp = s->routes[i].tcp;

		if (!s->routes[i].http == !tcp)
			say(c, AT(s, "routes[%zu]", i), "must have exactly one of http, tcp");
		else if (tcp) {
			_cleanup_free_ char *what = route_key_tcp(tcp->listen);

			refer(c, s, tcp->port, PROTOCOL_TCP, AT(s, "routes[%zu].tcp.port", i));
			claim(c, xstrdup(what), AT(s, "routes[%zu].tcp.listen", i), what);
		} else
			check_http_route(c, s, i);
	}
}

/* Only in the one form in which it is compared with the addresses of other ports: `::0` and
 * `::ffff:0.0.0.0` are every address too. */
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

static void check_publish(struct check *c, const struct service *s)
{
	for (size_t i = 0; i < s->n_publish; i++) {
		const struct publish *p = &s->publish[i];
		const struct port *port = refer(c, s, p->port, -1, AT(s, "publish[%zu].port", i));
		const char *protocol = protocol_names[port ? port->protocol : PROTOCOL_TCP];

		if (p->address && !address_valid(p->address))
			say(c, AT(s, "publish[%zu].address", i),
			    "'%s' is not an IP address in its usual form", p->address);
		claim(c,
		      xasprintf("publish %s %s %lld", p->address ? p->address : "", protocol,
				(long long)p->host_port),
		      AT(s, "publish[%zu].host_port", i), "this host port");
	}
}

static void check_ready(struct check *c, const struct service *s)
{
	const struct ready *ready = s->ready;

	if (!ready)
		return;
	if (!!ready->http + !!ready->tcp + !!ready->exec + !!ready->running > 1)
		say(c, AT_KEY(s, "ready"), "must have at most one of http, tcp, exec, running");
	if (ready->http) {
		refer(c, s, ready->http->port, PROTOCOL_TCP, AT_KEY(s, "ready.http.port"));
		if (!route_path_valid(ready->http->path, "?"))
			say(c, AT_KEY(s, "ready.http.path"), "'%s' is not a path",
			    ready->http->path);
	}
	if (ready->tcp)
		refer(c, s, ready->tcp->port, PROTOCOL_TCP, AT_KEY(s, "ready.tcp.port"));
}

static void check_mount(struct check *c, const struct service *s, size_t i)
{
	const struct mount *m = &s->mounts[i];
	uint64_t bytes;

	if (!!m->volume + !!m->tmpfs + !!m->bind != 1)
		say(c, AT(s, "mounts[%zu]", i), "must have exactly one of volume, tmpfs, bind");
	if (m->volume && !manifest_volume(c->manifest, m->volume))
		say(c, AT(s, "mounts[%zu].volume", i),
		    "there is no volume '%s' in the manifest's volumes", m->volume);
	if (m->tmpfs && (size_parse(m->tmpfs, &bytes) < 0 || !bytes))
		say(c, AT(s, "mounts[%zu].tmpfs", i), "must be a size such as 64M, not '%s'",
		    m->tmpfs);
	if (m->bind && !file_path_valid(m->bind) && !streq(m->bind, "/"))
		say(c, AT(s, "mounts[%zu].bind", i), "'%s' is not an absolute path", m->bind);
	if (!file_path_valid(m->target))
		say(c, AT(s, "mounts[%zu].target", i),
		    "'%s' is not an absolute path in the container", m->target);
	for (size_t j = 0; j < i; j++)
		if (streq(m->target, s->mounts[j].target)) {
			say(c, AT(s, "mounts[%zu].target", i), "'%s' is mounted already",
			    m->target);
			break;
		}
}

/* The engine is asked about an image by a path that has its name, which must not lead to another
 * one: `../containers/other`. */
static bool image_valid(const char *image)
{
	static const char *const excluded[] = { "/.", "//", ":/" };

	for (size_t i = 0; i < ARRAY_SIZE(excluded); i++)
		if (strstr(image, excluded[i]))
			return false;
	return isalnum((unsigned char)image[0]) && strlen(image) <= IMAGE_MAX &&
	       !image[strspn(image, IMAGE_BYTES)];
}

static void check_texts(struct check *c, const struct service *s)
{
	for (size_t i = 0; i < s->env.count; i++)
		if (!*s->env.items[i].key || strchr(s->env.items[i].key, '='))
			say(c, AT(s, "env.%s", s->env.items[i].key),
			    "a variable's name must not be empty or contain =");
	for (size_t i = 0; i < s->files.count; i++)
		if (!file_path_valid(s->files.items[i].key))
			say(c, AT(s, "files.%s", s->files.items[i].key),
			    "not an absolute path in the container");
	if (s->hostname &&
	    (!hostname_valid(s->hostname) || s->hostname[0] == '*' || strlen(s->hostname) > 63))
		say(c, AT_KEY(s, "hostname"), "'%s' is not a host name", s->hostname);
	/* agentd recognises its containers by these labels. */
	for (size_t i = 0; i < s->labels.count; i++)
		if (str_starts(s->labels.items[i].key, OWN_LABELS))
			say(c, AT(s, "labels.%s", s->labels.items[i].key),
			    "labels that begin with " OWN_LABELS " are reserved");
	if (!image_valid(s->image))
		say(c, AT_KEY(s, "image"), "'%.80s' is not the name of an image", s->image);
}

struct checked_service {
	struct check *check;
	const struct service *service;
};

static void on_privilege(const char *path, const char *message, void *userdata)
{
	const struct checked_service *checked = userdata;

	say(checked->check, AT(checked->service, "%s", path), "%s", message);
}

static void check_privileges(struct check *c, const struct service *s)
{
	struct checked_service checked = { c, s };

	privileges_check(c->manifest->ns, s, on_privilege, &checked);
}

static void check_numbers(struct check *c, const struct service *s)
{
	for (size_t i = 0; i < s->n_ports; i++) {
		/* dnsd answers SRV queries for `_NAME._tcp`, and a label has at most 63 bytes. */
		if (strlen(s->ports[i].name) == NAME_LENGTH_MAX)
			say(c, AT(s, "ports.%s", s->ports[i].name),
			    "a port's name has at most %d characters", NAME_LENGTH_MAX - 1);
		for (size_t j = 0; j < i; j++)
			if (s->ports[i].port == s->ports[j].port &&
			    s->ports[i].protocol == s->ports[j].protocol)
				say(c, AT(s, "ports.%s", s->ports[i].name),
				    "is the same port as '%s'", s->ports[j].name);
	}
}

static void check_depends(struct check *c, const struct service *s)
{
	for (size_t i = 0; s->depends_on && s->depends_on[i]; i++) {
		const char *name = s->depends_on[i];

		if (streq(name, s->name))
			say(c, AT(s, "depends_on[%zu]", i), "a service cannot depend on itself");
		else if (!map_get(&c->services, name))
			say(c, AT(s, "depends_on[%zu]", i), "there is no service '%s'", name);
	}
}

enum visit { VISIT_NEW, VISIT_UNDER_WAY, VISIT_ENDS, VISIT_CIRCLES };

/* Whether following the service's dependencies leads to a cycle; `visits` has the result of each
 * service that was followed. At most SERVICES_MAX calls are nested. */
static bool leads_to_circle(const struct check *c, const struct service *s, enum visit *visits)
{
	enum visit *visit = &visits[s - c->manifest->services];
	bool circles = *visit == VISIT_UNDER_WAY || *visit == VISIT_CIRCLES;

	if (*visit != VISIT_NEW)
		return circles;
	*visit = VISIT_UNDER_WAY;
	for (char **d = s->depends_on; d && *d; d++) {
		const struct service *other = map_get(&c->services, *d);

		if (other && other != s)
			circles |= leads_to_circle(c, other, visits);
	}
	*visit = circles ? VISIT_CIRCLES : VISIT_ENDS;
	return circles;
}

static void check_circles(struct check *c)
{
	const struct manifest *m = c->manifest;
	_cleanup_free_ enum visit *visits = xcalloc(m->n_services, sizeof(*visits));

	for (size_t i = 0; i < m->n_services; i++)
		if (leads_to_circle(c, &m->services[i], visits))
			say(c, AT_KEY(&m->services[i], "depends_on"), "is part of a cycle");
}

static bool owner_valid(const char *owner)
{
	const char *colon = strchr(owner, ':');
	_cleanup_free_ char *uid = xstrndup(owner, colon ? (size_t)(colon - owner) : 0);
	int64_t id;

	return colon && int_parse(uid, 0, UINT32_MAX - 1, &id) == 0 &&
	       int_parse(colon + 1, 0, UINT32_MAX - 1, &id) == 0;
}

static void check_volume(struct check *c, const struct volume *v)
{
	if (v->owner && !owner_valid(v->owner))
		say(c, xasprintf("volumes.%s.owner", v->name),
		    "must be uid:gid in numbers, not '%s'", v->owner);
	if (v->perm &&
	    (strlen(v->perm) < 3 || strlen(v->perm) > 4 || v->perm[strspn(v->perm, "01234567")]))
		say(c, xasprintf("volumes.%s.perm", v->name),
		    "must be an octal mode such as \"0750\", not '%s'", v->perm);
}

static void check_grants(struct check *c)
{
	for (size_t i = 0; i < c->manifest->grants.count; i++) {
		const char *host = c->manifest->grants.items[i].host;

		if (!hostname_valid(host))
			say(c, xasprintf("grants.%s", host), "'%s' is not a host name", host);
	}
}

/* A deploy reads each of them from the store. */
static void check_secrets(struct check *c)
{
	struct map names = MAP_INIT;

	for (size_t i = 0; i < c->manifest->n_services; i++) {
		const struct service *s = &c->manifest->services[i];

		for (struct setting *at = NULL; (at = service_secret(s, at));)
			map_put(&names, at->secret, at);
	}
	if (names.count > MANIFEST_MAX_SECRETS)
		say(c, xstrdup("services"), "%zu secrets, the limit of a namespace is %d",
		    names.count, MANIFEST_MAX_SECRETS);
	map_clear(&names, NULL);
}

/* A global service has a slot on each machine and is counted as one. Each instance's ports are in
 * its fact: without a limit, those of a few namespaces fill PLOYZ_FACTS for all. */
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
		say(c, xstrdup("services"), "%lld slots, the limit of a namespace is %d",
		    (long long)slots, MANIFEST_MAX_SLOTS);
	else if (ports > SLOT_PORTS_MAX)
		say(c, xstrdup("services"),
		    "%lld ports in all slots together, the limit of a namespace is %d",
		    (long long)ports, SLOT_PORTS_MAX);
}

/* Each host is a route of its own. */
static size_t count_routes(const struct service *s)
{
	size_t count = 0;

	for (size_t i = 0; i < s->n_routes; i++)
		count += s->routes[i].http ? strv_count(s->routes[i].http->hosts) : 1;
	return count;
}

/* Limits of the lists that later checks, the planner and the facts of each instance go through.
 * False after an error was reported. */
static bool check_lists(struct check *c)
{
	const struct manifest *m = c->manifest;
	size_t routes = 0;

	if (m->n_services > SERVICES_MAX)
		say(c, xstrdup("services"), "more than %d services", SERVICES_MAX);
	if (m->n_volumes > MANIFEST_MAX_LIST)
		say(c, xstrdup("volumes"), "%zu volumes, the limit of a namespace is %d",
		    m->n_volumes, MANIFEST_MAX_LIST);
	for (size_t i = 0; i < m->n_services; i++) {
		const struct service *s = &m->services[i];

		routes += count_routes(s);
		if (s->n_ports > MANIFEST_MAX_LIST)
			say(c, AT_KEY(s, "ports"), "%zu ports, the limit of a service is %d",
			    s->n_ports, MANIFEST_MAX_LIST);
		if (s->n_publish > MANIFEST_MAX_LIST)
			say(c, AT_KEY(s, "publish"),
			    "%zu published ports, the limit of a service is %d", s->n_publish,
			    MANIFEST_MAX_LIST);
		if (s->n_mounts > MANIFEST_MAX_LIST)
			say(c, AT_KEY(s, "mounts"), "%zu mounts, the limit of a service is %d",
			    s->n_mounts, MANIFEST_MAX_LIST);
	}
	if (routes > MANIFEST_MAX_ROUTES)
		say(c, xstrdup("services"), "%zu routes, the limit of a namespace is %d", routes,
		    MANIFEST_MAX_ROUTES);
	return c->n_errors == 0;
}

/* All rules of a service but those between services. */
static void check_service(struct check *c, const struct service *s)
{
	check_texts(c, s);
	check_numbers(c, s);
	check_publish(c, s);
	check_routes(c, s);
	check_ready(c, s);
	for (size_t i = 0; i < s->n_mounts; i++)
		check_mount(c, s, i);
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
	check_circles(&c);
	check_grants(&c);
	check_slots(&c);
	check_secrets(&c);
	for (size_t i = 0; i < manifest->n_volumes; i++)
		check_volume(&c, &manifest->volumes[i]);
	map_clear(&c.owners, free);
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
		check_volume(&c, &manifest->volumes[i]);
	map_clear(&c.owners, free);
}
