/* Makes routes from the labels for Traefik. What may restrict access is translated or refused. */
#include "ployzctl/client/compose/ports.h"
#include "ployzctl/client/compose/remark.h"

#include <ctype.h>

#define LEVELS_MAX 12
#define TERMS_MAX 64
#define NEXT_WILDCARD                                                                        \
	"run `ployzctl acme set --email ADDRESS --dns PROVIDER --dns-env FILE`, and give a " \
	"service `" COMPOSE_OWN                                                              \
	": {routes: [{http: {port: 80, hosts: ['*.example.com'], tls: auto}}]}`"

/* --- labels: a map with a text is a label that also has others below it, such as `tls` */

static void add_label(const struct compose *c, struct node *tree, const char *name, char separator,
		      const struct node *at, const char *value)
{
	char *lower = compose_print(c, "%.*s", (int)strcspn(name, "="), name);
	const struct node *parts = NULL;

	for (char *p = lower; *p; p++)
		*p = (char)tolower((unsigned char)*p);
	parts = compose_split(at, lower, separator);
	for (size_t i = 0; i < MIN2(parts->count, (size_t)LEVELS_MAX); i++)
		tree = node_get(tree, parts->items[i]->text)
			       ?: node_set(tree, parts->items[i]->text, node_new(at, NODE_MAP));
	tree->text = value;
}

void traefik_collect(struct compose *c, const struct node *service, bool is_proxy,
		     struct node *tree)
{
	const struct node *both[] = { node_get(service, "labels"),
				      compose_at(service, "deploy/labels") };

	for (size_t i = 0; i < ARRAY_SIZE(both); i++)
		NODE_EACH (label, both[i])
			if (str_starts(label->key, "traefik."))
				add_label(c, tree, label->key + strlen("traefik."), '.', label,
					  label->text);
	if (!is_proxy)
		return;
	tree = node_make(tree, "options", NODE_MAP);
	NODE_EACH (word, node_get(service, "command"))
		if (str_starts(word->text, "--"))
			add_label(c, tree, word->text + 2, '.', word,
				  (strchr(word->text, '=') ?: "=true") + 1);
	NODE_EACH (variable, node_get(service, "environment"))
		if (str_starts(variable->key, "TRAEFIK_"))
			add_label(c, tree, variable->key + strlen("TRAEFIK_"), '_', variable,
				  variable->text);
	NODE_EACH (port, node_get(service, "ports"))
		node_add(node_make(tree, "PORTS", NODE_LIST), node_copy(port));
}

static const char *label_at(const struct node *tree, const char *path)
{
	const struct node *label = compose_at(tree, path);

	return label && *label->text ? label->text : NULL;
}

/* Finds what a label's value such as `Auth@docker` names. */
static const struct node *named(const struct node *map, const char *name)
{
	const char *provider = strchrnul(name, '@');
	_cleanup_free_ char *key = xstrndup(name, (size_t)(provider - name));

	for (char *p = key; *p; p++)
		*p = (char)tolower((unsigned char)*p);
	return !*provider || streq(provider, "@docker") || streq(provider, "@swarm")
		       ? node_get(map, key)
		       : NULL;
}

/* --- rules: the result is a list of alternatives, each a map with `host`, `path` or both; NULL if
 * the rule has anything else */

struct rule {
	const struct compose *compose;
	const struct node *at;
	const char *next;
	int depth;
};

static bool consume(struct rule *rule, const char *token)
{
	rule->next += strspn(rule->next, " \t\n");
	if (strncasecmp(rule->next, token, strlen(token)) != 0)
		return false;
	rule->next += strlen(token);
	return true;
}

static struct node *parse_or(struct rule *rule);

static struct node *parse_matcher(struct rule *rule)
{
	const char *key = consume(rule, "Host(")	 ? "host"
			  : consume(rule, "PathPrefix(") ? "path"
							 : NULL;
	struct node *terms = NULL;

	if (!key) {
		terms = rule->depth++ < TERMS_MAX && consume(rule, "(") ? parse_or(rule) : NULL;
		return consume(rule, ")") ? terms : NULL;
	}
	terms = node_new(rule->at, NODE_LIST);
	do {
		const char *end = consume(rule, "`") || consume(rule, "\"")
					  ? strchr(rule->next, rule->next[-1])
					  : NULL;

		if (!end || terms->count == TERMS_MAX)
			return NULL;
		compose_put(
			node_add(terms, node_new(rule->at, NODE_MAP)), key, rule->at,
			compose_print(rule->compose, "%.*s", (int)(end - rule->next), rule->next));
		rule->next = end + 1;
	} while (consume(rule, ","));
	return consume(rule, ")") ? terms : NULL;
}

static struct node *parse_and(struct rule *rule)
{
	struct node *left = parse_matcher(rule), *terms = NULL;
	const struct node *right = NULL;

	if (!left || !consume(rule, "&&"))
		return left;
	right = parse_matcher(rule);
	if (!right || left->count * right->count > TERMS_MAX)
		return NULL;
	terms = node_new(rule->at, NODE_LIST);
	NODE_EACH (a, left)
		NODE_EACH (b, right) {
			if (b->count != 1 || node_get(a, b->items[0]->key))
				return NULL;
			compose_copy(node_add(terms, node_copy(a)), b->items[0]->key, b->items[0]);
		}
	return terms;
}

static struct node *parse_or(struct rule *rule)
{
	struct node *terms = parse_and(rule);

	while (terms && consume(rule, "||")) {
		const struct node *more = parse_and(rule);

		if (!more || terms->count + more->count > TERMS_MAX)
			return NULL;
		NODE_EACH (term, more)
			node_add(terms, term);
	}
	return terms;
}

/* --- routers */

struct router {
	struct compose *compose;
	const struct node *all;
	const struct node *strip, *allow; /* lists, or NULL */
	const char *hsts;
	bool tls, redirects, compress;
	int n_middlewares;
};

static void refuse(struct compose *c, const struct node *at, const char *what, const char *name)
{
	compose_error(c, at,
		      "cannot translate Traefik's %s `%s`; " COMPOSE_NEXT_ROUTES
		      ", with `auth` or `allow` if access is restricted",
		      what, name);
}

static void take_middlewares(struct router *r, const struct node *label);

/* A type may be excluded because its responses are streamed. */
static void take_compress(struct router *r, const struct node *kind)
{
	const char *excluded = label_at(kind, "excludedcontenttypes");

	if (node_get(kind, "includedcontenttypes") ||
	    (excluded && !streq(excluded, "text/event-stream"))) {
		remark_add(r->compose, kind, REMARK_NOTE,
			   "the middleware `compress` has no effect with its own list of types");
		return;
	}
	r->compress |= node_boolean(kind) != 0;
	NODE_EACH (setting, kind)
		if (!streq(setting->key, "excludedcontenttypes"))
			compose_note(r->compose, setting, "`%s` of `compress` has no effect",
				     setting->key);
}

static void take_middleware(struct router *r, const struct node *kind)
{
	const struct node *only = kind->count == 1 ? kind->items[0] : NULL;
	const bool lists = streq(kind->key, "ipallowlist") || streq(kind->key, "ipwhitelist");

	if (streq(kind->key, "stripprefix") && label_at(kind, "prefixes") && !r->strip) {
		r->strip = compose_split(kind, label_at(kind, "prefixes"), ',');
	} else if (lists && only && streq(only->key, "sourcerange") && !r->allow) {
		r->allow = compose_split(kind, only->text, ',');
	} else if (streq(kind->key, "redirectscheme")) {
		r->redirects = true;
	} else if (streq(kind->key, "chain") && only && streq(only->key, "middlewares")) {
		take_middlewares(r, only);
	} else if (streq(kind->key, "compress")) {
		take_compress(r, kind);
	} else if (streq(kind->key, "retry")) {
		remark_add(r->compose, kind, REMARK_NOTE, "the middleware `%s` has no effect",
			   kind->key);
	} else if (streq(kind->key, "headers")) {
		NODE_EACH (header, kind)
			if (streq(header->key, "stsseconds"))
				r->hsts = compose_print(r->compose, "%ss", header->text);
			else if (streq(header->key, "customrequestheaders") &&
				 (header->count != 1 || !node_get(header, "x-forwarded-proto")))
				refuse(r->compose, header, "middleware", header->key);
			else
				compose_warn(r->compose, header,
					     "`%s` has no effect; let the service send the header",
					     header->key);
	} else {
		refuse(r->compose, kind, "middleware", kind->key);
	}
}

static void take_middlewares(struct router *r, const struct node *label)
{
	const struct node *names =
		label && *label->text ? compose_split(label, label->text, ',') : NULL;

	NODE_EACH (name, names) {
		const struct node *middleware =
			named(compose_at(r->all, "http/middlewares"), name->text);

		if (!middleware || r->n_middlewares++ > TERMS_MAX) {
			refuse(r->compose, label, "middleware", name->text);
			return;
		}
		NODE_EACH (kind, middleware)
			take_middleware(r, kind);
	}
}

static void take_tls(struct router *r, const struct node *tls)
{
	r->tls |= tls && node_boolean(tls) != 0;
	NODE_EACH (domains, tls)
		NODE_EACH (names, domains)
			if (str_starts(domains->key, "domains") && strchr(names->text, '*'))
				compose_warn(r->compose, names,
					     "no wildcard certificate is ordered: each host of a "
					     "route gets its own, and must reach port 80; for a "
					     "wildcard, " NEXT_WILDCARD);
	if (node_get(tls, "options"))
		refuse(r->compose, node_get(tls, "options"), "setting", "tls.options");
}

/* Returns "80" or "443" if everyone can reach the entry point there, and otherwise NULL. */
static const char *public_port(const struct router *r, const char *name, const struct node *point)
{
	static char *const secure[] = { "websecure", "web-secure", "web_secure", "https", NULL };
	const struct node *ports = compose_at(r->all, "options/PORTS");
	const char *address = label_at(point, "address")
				      ?: strv_contains(secure, name)	     ? ":443"
				 : streq(name, "web") || streq(name, "http") ? ":80"
									     : "";
	const char *number = NULL;

	address += str_starts(address, "0.0.0.0:") ? strlen("0.0.0.0") : 0;
	if (*address++ != ':')
		return NULL;
	NODE_EACH (port, ports)
		if (streq(compose_text(port, "target"), address) &&
		    streq(compose_text(port, "host_ip") ?: "0.0.0.0", "0.0.0.0"))
			number = compose_text(port, "published");
	number = ports ? number : address;
	return streq(number, "80") || streq(number, "443") ? number : NULL;
}

/* Returns whether it is public. */
static bool take_entry_point(struct router *r, const char *name)
{
	const struct node *point = named(compose_at(r->all, "options/entrypoints"), name);
	const char *port = public_port(r, name, point);

	if (!port)
		return false;
	r->tls |= streq(port, "443");
	take_tls(r, compose_at(point, "http/tls"));
	NODE_EACH (option, node_get(point, "http"))
		if (str_starts(option->key, "middlewares"))
			take_middlewares(r, option);
	return true;
}

static void take_entry_points(struct router *r, const struct node *router)
{
	const struct node *names = compose_split(router, label_at(router, "entrypoints"), ',');
	const struct node *defined = compose_at(r->all, "options/entrypoints");
	bool open = !names->count && !defined && take_entry_point(r, "web");

	NODE_EACH (name, names)
		open |= take_entry_point(r, name->text);
	if (!names->count)
		NODE_EACH (point, defined)
			open |= take_entry_point(r, point->key);
	if (!open)
		compose_error(r->compose, node_get(router, "entrypoints") ?: router,
			      "router %s is not on a public port 80 or 443, but a route would "
			      "be; " COMPOSE_NEXT_ROUTES,
			      router->key);
}

static const struct node *balancer_of(const struct compose_service *s, const struct node *own,
				      const struct node *router)
{
	const struct node *services = compose_at(own, "http/services");
	const char *name = label_at(router, "service");
	const struct node *service = name ? named(services, name) : node_item(services, 0);
	const char *scheme = label_at(service, "loadbalancer/server/scheme") ?: "http";

	if (name ? !service : node_item(services, 1) != NULL)
		refuse(s->compose, router, "choice of a service for router", router->key);
	if (!streq(scheme, "http") && !streq(scheme, "h2c"))
		refuse(s->compose, service, "scheme", scheme);
	NODE_EACH (setting, node_get(service, "loadbalancer"))
		if (!streq(setting->key, "server") && !streq(setting->key, "sticky"))
			compose_warn(s->compose, setting, "Traefik's `%s` has no effect",
				     setting->key);
	NODE_EACH (setting, compose_at(service, "loadbalancer/sticky/cookie"))
		compose_note(s->compose, setting,
			     "`%s` has no effect: the gateway sets its own cookie", setting->key);
	return node_get(service, "loadbalancer");
}

static bool is_sticky(const struct node *balancer)
{
	const struct node *sticky = node_get(balancer, "sticky");
	const struct node *cookie = node_get(sticky, "cookie");

	return sticky && node_boolean(cookie ? cookie : sticky) != 0;
}

static bool strips(const struct router *r, const char *path)
{
	NODE_EACH (prefix, r->strip)
		if (streq(compose_path(r->compose, "/", prefix->text), path))
			return !streq(path, "/");
	if (r->strip)
		refuse(r->compose, r->strip, "stripprefix for the path", path);
	return false;
}

/* Two routers often serve one rule, with and without TLS. The first wins, as the gateway redirects
 * to it. `routes` has the earlier routes by host and path. */
static void add_route(const struct compose_service *s, const struct router *r,
		      const struct node *term, const struct node *balancer, struct map *routes)
{
	const struct node *server = node_get(balancer, "server");
	struct compose *c = s->compose;
	const char *host = compose_text(term, "host"), *port = label_at(server, "port");
	const char *path = compose_path(c, "/", compose_text(term, "path") ?: "/");
	const char *key = compose_print(c, "%s%s", host ?: "*", path);
	struct node *earlier = map_get(routes, key), *route = NULL;

	if (earlier && compose_at(earlier, "http/tls") && !r->tls)
		return;
	if (earlier && !compose_at(earlier, "http/tls") && r->tls)
		earlier->tag = NODE_RESET;
	route = ports_route(s, "http", term,
			    port ? node_string(server, port) : ports_guess(s, term));
	map_put(routes, key,
		node_item(node_get(s->to, "routes"), node_get(s->to, "routes")->count - 1));
	compose_list(route, "hosts", term, host ?: "*");
	compose_put(route, "path", term, path);
	compose_put(route, "strip", term, strips(r, path) ? "true" : NULL);
	compose_put(route, "tls", term, r->tls ? "auto" : NULL);
	compose_put(route, "hsts", term, r->tls ? r->hsts : NULL);
	compose_put(route, "protocol", term,
		    streq(label_at(server, "scheme"), "h2c") ? "h2c" : NULL);
	compose_put(route, "sticky", term, is_sticky(balancer) ? "true" : NULL);
	compose_put(route, "compress", term, r->compress ? "true" : NULL);
	compose_copy(route, "allow", r->allow);
	compose_note(c, term, "the rule becomes route %s", key);
}

static void take_router(const struct compose_service *s, const struct node *all,
			const struct node *own, const struct node *router, struct map *routes)
{
	static char *const known[] = { "rule", "entrypoints", "middlewares", "service",
				       "tls",  "priority",    NULL };
	struct router r = { .compose = s->compose, .all = all };
	struct rule rule = { s->compose, node_get(router, "rule") ?: router,
			     label_at(router, "rule") ?: "", 0 };
	const struct node *terms = parse_or(&rule), *balancer = NULL;

	NODE_EACH (setting, router)
		if (!strv_contains(known, setting->key))
			refuse(s->compose, setting, "setting", setting->key);
		else if (streq(setting->key, "priority"))
			compose_warn(s->compose, setting,
				     "`priority` has no effect: the longest path wins");
	take_entry_points(&r, router);
	take_tls(&r, node_get(router, "tls"));
	take_middlewares(&r, node_get(router, "middlewares"));
	if (r.redirects && !r.tls)
		return;
	balancer = balancer_of(s, own, router);
	if (!terms || rule.next[strspn(rule.next, " \t\n")])
		refuse(s->compose, rule.at,
		       "rule, which may have only Host() and PathPrefix(), of router", router->key);
	else
		NODE_EACH (term, terms)
			add_route(s, &r, term, balancer, routes);
}

void traefik_check(struct compose *c, const struct node *all)
{
	NODE_EACH (resolver, compose_at(all, "options/certificatesresolvers")) {
		const struct node *challenge = compose_at(resolver, "acme/dnschallenge");

		if (challenge && node_boolean(challenge) != 0)
			compose_warn(
				c, challenge,
				"the DNS challenge has no effect: a host gets a certificate only "
				"if the CA reaches its port 80; otherwise " NEXT_WILDCARD);
	}
}

void traefik_translate(const struct compose_service *s, const struct node *all)
{
	static char *const known[] = {
		"enable", "http", "docker", "swarm", "constraint-label", NULL
	};
	_cleanup_(map_clear_borrowed) struct map routes = MAP_INIT;
	struct node *own = node_new(s->from, NODE_MAP);
	const struct node *enable = NULL;

	traefik_collect(s->compose, s->from, false, own);
	if (!own->count)
		return;
	enable = node_get(own, "enable")
			 ?: compose_at(all, "options/providers/docker/exposedbydefault")
			 ?: compose_at(all, "options/providers/swarm/exposedbydefault");
	if (compose_at(all, "options/providers/docker/constraints") ||
	    compose_at(all, "options/providers/swarm/constraints"))
		refuse(s->compose, own->items[0], "option", "constraints");
	if (enable && boolean_parse(enable->text) <= 0) {
		remark_add(s->compose, own->items[0], REMARK_NOTE,
			   "the labels make no route without traefik.enable=true");
		return;
	}
	NODE_EACH (section, own)
		if (!strv_contains(known, section->key))
			refuse(s->compose, section, "labels under", section->key);
	NODE_EACH (router, compose_at(own, "http/routers"))
		if (!compose_is_full(s->compose, router))
			take_router(s, all, own, router, &routes);
	if (!routes.count)
		compose_warn(s->compose, own->items[0],
			     "the labels for Traefik make no route; add a router with a rule");
}
