/* Replaces the proxies that configure themselves from one engine with routes: Traefik, nginx-proxy
 * and caddy-docker-proxy. */
#include "ployzctl/client/compose/ports.h"
#include "ployzctl/client/compose/remark.h"

#include <ctype.h>

bool proxies_is_one(const struct node *service)
{
	static const char *const images[] = { "nginx-proxy",
					      "acme-companion",
					      "docker-gen",
					      "caddy-docker-proxy",
					      "letsencrypt-nginx-proxy-companion",
					      "traefik" };
	const char *image = basename(compose_text(service, "image") ?: "");
	bool known = false, watches = false;

	for (size_t i = 0; i < ARRAY_SIZE(images); i++)
		known |= str_starts(image, images[i]) && strchr(":@", image[strlen(images[i])]);
	NODE_EACH (word, node_get(service, "command"))
		if (str_starts(word->text, "--providers.docker") ||
		    str_starts(word->text, "--providers.swarm"))
			return !streq(word->text, "--providers.docker=false");
	NODE_EACH (variable, node_get(service, "environment"))
		watches |= str_starts(variable->key, "TRAEFIK_PROVIDERS_DOCKER") ||
			   str_starts(variable->key, "TRAEFIK_PROVIDERS_SWARM");
	NODE_EACH (mount, node_get(service, "volumes")) {
		const char *target = compose_text(mount, "target") ?: "";

		known |= !*image && streq(target, "/etc/nginx/vhost.d");
		watches |= streq(basename(target), "docker.sock");
	}
	return known && (watches || !str_starts(image, "traefik"));
}

/* --- nginx-proxy */

static void take_virtual_host(const struct compose_service *s)
{
	static const char *const others[][2] = { { "NETWORK_ACCESS", "external" },
						 { "VIRTUAL_PROTO", "http" },
						 { "VIRTUAL_DEST", "/" },
						 { "VIRTUAL_HOST_MULTIPORTS", "" },
						 { "CERT_NAME", "" } };
	const struct node *env = node_get(s->from, "environment"),
			  *names = compose_at(env, "VIRTUAL_HOST");
	const struct node *hosts = NULL, *secure = NULL, *port = compose_at(env, "VIRTUAL_PORT");

	if (!compose_at(env, "VIRTUAL_HOST_MULTIPORTS") && (!names || !*names->text))
		return;
	for (size_t i = 0; i < ARRAY_SIZE(others); i++) {
		const struct node *value = compose_at(env, others[i][0]);

		if (value && *value->text && !streq(value->text, others[i][1]))
			compose_error(s->compose, value,
				      "cannot translate %s of nginx-proxy; " COMPOSE_NEXT_ROUTES,
				      value->key);
	}
	hosts = compose_split(names ?: env, node_text(names), ',');
	secure = compose_split(
		env, compose_text(env, "LETSENCRYPT_HOST") ?: compose_text(env, "ACME_HOST"), ',');
	for (size_t i = 0; i < hosts->count && i <= MANIFEST_MAX_ROUTES; i++) {
		const struct node *host = hosts->items[i];
		struct node *route = ports_route(s, "http", host,
						 port && *port->text ? port : ports_guess(s, host));

		compose_list(route, "hosts", host, host->text);
		compose_put(
			route, "path", host,
			compose_path(s->compose, "/", compose_text(env, "VIRTUAL_PATH") ?: "/"));
		compose_put(route, "strip", host,
			    streq(compose_text(env, "VIRTUAL_DEST"), "/") ? "true" : NULL);
		compose_put(route, "tls", host, compose_has(secure, host->text) ? "auto" : NULL);
		compose_note(s->compose, host, "VIRTUAL_HOST becomes route %s", host->text);
	}
}

/* --- caddy-docker-proxy */

/* Returns the directive of a label such as `caddy_1.reverse_proxy`, "" for a site, or NULL. */
static const char *caddy_directive(const char *key)
{
	if (!str_starts(key, "caddy"))
		return NULL;
	key += strlen("caddy");
	if (*key == '_' && isdigit((unsigned char)key[1]))
		key += strspn(key, "_0123456789");
	return !*key ? key : *key == '.' ? key + 1 : NULL;
}

static void take_caddy_site(const struct compose_service *s, const struct node *labels,
			    const struct node *site)
{
	struct compose *c = s->compose;
	const struct node *proxy =
		node_get(labels, compose_print(c, "%s.reverse_proxy", site->key));
	const char *tls = node_text(node_get(labels, compose_print(c, "%s.tls", site->key)));
	_cleanup_(strv_freep) char **hosts = strv_split(site->text, ", ");
	_cleanup_(strv_freep) char **words = strv_split(node_text(proxy) ?: "", "{} ");
	const size_t port = words && streq(words[1], "http") ? 2 : 1;

	if (!words || !streq(words[0], "upstreams") || strv_count(words) > port + 1 ||
	    strv_count(hosts) > MANIFEST_MAX_ROUTES) {
		compose_error(c, proxy ?: site,
			      "cannot translate a site of Caddy without `reverse_proxy: "
			      "\"{{upstreams PORT}}\"`; " COMPOSE_NEXT_ROUTES);
		return;
	}
	for (char **host = hosts; host && *host; host++) {
		const char *scheme = strstr(*host, "://");
		const char *name = compose_print(c, "%s", scheme ? scheme + strlen("://") : *host);
		struct node *route = ports_route(
			s, "http", site,
			node_string(proxy, compose_print(c, "%s", words[port] ?: "80")));

		compose_list(route, "hosts", site, name);
		if (!str_starts(*host, "http://"))
			compose_put(route, "tls", site, streq(tls, "internal") ? "local" : "auto");
		compose_note(c, site, "the site becomes route %s", name);
	}
}

static void take_caddy(const struct compose_service *s, const struct node *labels)
{
	NODE_EACH (label, labels) {
		const char *directive = caddy_directive(label->key);

		if (!directive || streq(directive, "reverse_proxy") || streq(directive, "tls") ||
		    compose_is_full(s->compose, label))
			continue;
		if (!*directive)
			take_caddy_site(s, labels, label);
		else if (streq(directive, "encode") || streq(directive, "log"))
			remark_add(s->compose, label, REMARK_NOTE, "Caddy's `%s` has no effect",
				   directive);
		else
			compose_error(s->compose, label,
				      "cannot translate Caddy's `%s`; " COMPOSE_NEXT_ROUTES
				      ", with `auth` or `allow` if access is restricted",
				      directive);
	}
}

/* --- the proxy itself */

/* Whether a mount of the proxy may hold rules or certificates of its own. Two options of
 * Traefik are common in such files, and are added to `all`. */
static bool may_restrict(struct compose *c, const struct node *mount, struct node *all)
{
	static char *const harmless[] = { "docker.sock", "acme",      "acme.json", "acme.sh",
					  "letsencrypt", "log",	      "logs",	   "html",
					  "dhparam",	 "localtime", "timezone",  NULL };
	static const char *const rules[] = { "middlewares", "routers",	   "auth",
					     "deny",	    "remote_ip",   "127.0.0.1",
					     "constraints", "certificate-" };
	const char *target = compose_text(mount, "target") ?: "",
		   *path = compose_text(mount, "source");
	struct node *copy = node_new(mount, NODE_MAP);
	const size_t n_secrets = c->n_secrets;
	struct stat st;

	if (strstr(target, "htpasswd"))
		return true;
	if (strv_contains(harmless, basename(target)) || str_starts(target, "/var/log/"))
		return false;
	if (!path || !streq(compose_text(mount, "type"), "bind"))
		return false;
	if (!compose_is(mount, "x-of-project"))
		return true;
	if (compose_stat(c, path, 0, &st) == -ENOENT)
		return false;
	if (files_survey(c, path).problem)
		return true;
	files_add(c, mount, path, target, copy);
	NODE_EACH (file, node_get(copy, "files")) {
		const char *text = compose_text(file, "text") ?: "";

		if (strcasestr(text, "exposedByDefault"))
			compose_put(all, "options/providers/docker/exposedbydefault", mount,
				    "false");
		if (strcasestr(text, "dnsChallenge"))
			compose_put(all, "options/certificatesresolvers/FILE/acme/dnschallenge",
				    mount, "true");
	}
	NODE_EACH (file, node_get(copy, "files"))
		for (size_t i = 0; i < ARRAY_SIZE(rules); i++)
			if (strcasestr(compose_text(file, "text") ?: "", rules[i]))
				return true;
	return c->n_secrets > n_secrets;
}

/* Adds what the proxy has besides the labels of other services to the list `unknown`. */
static void find_own_rules(struct compose *c, const struct node *proxy, struct node *all,
			   struct node *unknown)
{
	struct node *own = node_new(proxy, NODE_MAP);

	NODE_EACH (mount, node_get(proxy, "volumes"))
		if (may_restrict(c, mount, all))
			node_add(unknown, node_copy(mount));
	NODE_EACH (config, node_get(proxy, "configs"))
		node_add(unknown, node_copy(config));
	traefik_collect(c, proxy, false, own);
	NODE_EACH (router, compose_at(own, "http/routers")) {
		const struct node *service = node_get(router, "service"),
				  *rule = node_get(router, "rule");
		const char *name = service ? service->text : "noop@internal";

		/* The dashboard and a redirect of all hosts protect no other service. */
		if (!streq(name, "api@internal") &&
		    (!streq(name, "noop@internal") || (rule && strcasestr(rule->text, "Path"))))
			node_add(unknown, node_copy(router));
	}
}

static bool is_public(const struct node *proxy)
{
	NODE_EACH (port, node_get(proxy, "ports"))
		if (compose_at(port, "published"))
			return true;
	return streq(compose_text(proxy, "network_mode"), "host");
}

static void check_proxy(struct compose *c, const struct node *proxy, const struct node *unknown,
			bool open)
{
	static const char next[] = "give each service behind it `" COMPOSE_OWN ": {routes: [...]}`";

	if (!open)
		compose_error(c, proxy, "the proxy publishes no port, but routes are public; %s",
			      next);
	NODE_EACH (config, unknown)
		compose_error(c, config,
			      "cannot translate the proxy's own configuration, which may restrict "
			      "access; %s",
			      next);
	NODE_EACH (port, node_get(proxy, "ports")) {
		const char *address = compose_text(port, "host_ip") ?: "::",
			   *target = compose_text(port, "target");

		if (!streq(address, "0.0.0.0") && !streq(address, "::") &&
		    (streq(target, "80") || streq(target, "443")))
			compose_error(c, port,
				      "the proxy listens only on %s, but routes are public; %s",
				      address, next);
	}
}

/* A Traefik that stays in the project may also read the labels. */
static bool is_proxy_or_traefik(const struct node *service)
{
	const char *image = basename(compose_text(service, "image") ?: "");

	return proxies_is_one(service) || streq(image, "traefik") || str_starts(image, "traefik:");
}

static size_t count_routes(const struct node *service)
{
	const struct node *routes = node_get(service, "routes");

	return routes ? routes->count : 0;
}

/* Labels are readable in the store. Those for a proxy have done their work, and may hold hashes. */
static void take_labels(const struct compose_service *s)
{
	const struct node *both[] = { compose_at(s->from, "deploy/labels"),
				      node_get(s->from, "labels") };

	for (size_t i = 0; i < ARRAY_SIZE(both); i++)
		NODE_EACH (label, both[i])
			if (str_starts(label->key, "traefik.") || caddy_directive(label->key))
				continue;
			else if (label->written && *label->written)
				compose_warn(s->compose, label,
					     "the label is left out, because it would show the "
					     "value of a variable; to keep it, move it to `labels` "
					     "of " COMPOSE_OWN);
			else
				node_set(node_make(s->to, "labels", NODE_MAP), label->key,
					 node_string(label, node_text(label) ?: ""));
}

void proxies_translate(struct compose *c)
{
	const struct node *services = node_get(c->project, "services");
	struct node *all = node_new(c->project, NODE_MAP);
	struct node *unknown = node_new(c->project, NODE_LIST);
	bool routed = false, open = false;

	NODE_EACH (service, services) {
		traefik_collect(c, service, proxies_is_one(service), all);
		if (is_proxy_or_traefik(service)) {
			find_own_rules(c, service, all, unknown);
			open |= is_public(service);
		}
	}
	NODE_EACH (service, services) {
		const struct compose_service s = compose_service(c, service);
		const size_t before = count_routes(s.to);

		if (!s.to || compose_is_full(c, service))
			continue;
		take_labels(&s);
		if (node_get(node_get(service, COMPOSE_OWN), "routes"))
			continue;
		traefik_translate(&s, all);
		take_virtual_host(&s);
		take_caddy(&s, node_get(service, "labels"));
		take_caddy(&s, compose_at(service, "deploy/labels"));
		if (compose_at(service, "x-caddy"))
			compose_error(c, node_get(service, "x-caddy"),
				      "cannot translate a Caddyfile; " COMPOSE_NEXT_ROUTES);
		routed |= count_routes(s.to) > before;
	}
	traefik_check(c, all);
	NODE_EACH (service, services)
		if (is_proxy_or_traefik(service) && routed)
			check_proxy(c, service, unknown, open);
		else if (proxies_is_one(service))
			compose_warn(c, service,
				     "no label or variable for this proxy became a route");
}
