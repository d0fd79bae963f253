/* Selects the route that a gateway selects for a URL (pure).
 *
 * lib/store/claims.c decides, as for routed, which routes are served and which host may fall back
 * to another. The order of the lookups exists only as HAProxy's rules (routed/rules.c, and
 * routed/render.c for TLS), so this file repeats it; tests/cluster/agents/trace.t compares the two.
 */
#include "ployzctl/report/inspect/trace.h"

#include <strings.h>

#define CHALLENGE_TOKEN "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_"
#define CHALLENGE_TOKEN_MIN 22
#define CHALLENGE_TOKEN_MAX 128

/* The routes among which a lookup selects. */
struct lookup {
	const struct view *view;
	const struct trace_url *url;
	const char *wildcard; /* of the URL's host */
	const struct map *secure;
	struct chosen_route *routes;
	size_t n_routes;
};

static void lookup_clear(struct lookup *lookup)
{
	free(lookup->routes);
}

static void secure_clear(struct map *secure)
{
	map_clear(secure, free);
}

static char *wildcard_of(const char *host)
{
	return xasprintf("*.%s", strchr(host, '.') ? strchr(host, '.') + 1 : "");
}

static enum tls_mode tls_of(const struct lookup *l, const char *host)
{
	const struct secure_host *secure = host ? map_get(l->secure, host) : NULL;

	return secure ? secure->options->tls.mode : TLS_OFF;
}

/* Returns why no gateway serves the route, or NULL. The caller owns the result. */
static char *refusal_of(const struct lookup *l, struct chosen_route chosen)
{
	char *why = claims_refuse(l->view, chosen.head, chosen.route);

	if (!why && (tls_of(l, chosen.route->host) == TLS_PASSTHROUGH) !=
			    (chosen.route->options.tls.mode == TLS_PASSTHROUGH))
		return xstrdup("it does not agree with the host's owner about `tls: passthrough`");
	return why;
}

static void add_routes(struct lookup *all, struct lookup *served)
{
	for (struct map_item *i = NULL; (i = map_next(&all->view->heads, i));) {
		const struct head *head = ((const struct view_item *)i->value)->object;

		for (size_t j = 0; head->revision && j < head->n_routes; j++) {
			const struct chosen_route chosen = { head, &head->routes[j] };
			_cleanup_free_ char *why = refusal_of(all, chosen);

			*array_add(all->routes, all->n_routes) = chosen;
			if (!why)
				*array_add(served->routes, served->n_routes) = chosen;
		}
	}
}

/* --- lookups; a NULL `ns` stands for any namespace */

static bool is_on(struct chosen_route chosen, const char *host, const char *ns)
{
	return chosen.route->host && strcasecmp(chosen.route->host, host) == 0 &&
	       (!ns || streq(chosen.head->ns, ns));
}

static size_t count_on(const struct lookup *l, const char *host, const char *ns)
{
	size_t count = 0;

	for (size_t i = 0; i < l->n_routes; i++)
		count += is_on(l->routes[i], host, ns);
	return count;
}

/* The length of a route's path without final slashes; 0 for `/`. */
static size_t path_length(const struct head_route *route)
{
	size_t length = route->path ? strlen(route->path) : 0;

	while (length && route->path[length - 1] == '/')
		length--;
	return length;
}

static struct chosen_route longest(const struct lookup *l, const char *host, const char *path,
				   const char *ns)
{
	struct chosen_route best = { 0 };

	for (size_t i = 0; i < l->n_routes; i++) {
		const struct head_route *route = l->routes[i].route;
		const size_t length = path_length(route);

		if (is_on(l->routes[i], host, ns) &&
		    (!length || strncmp(path, route->path, length) == 0) &&
		    (!path[length] || path[length] == '/') &&
		    (!best.route || length > path_length(best.route)))
			best = l->routes[i];
	}
	return best;
}

/* Only the owner of a host gets the path of ACME's challenge. */
static struct chosen_route reserved(const struct lookup *l, const char *host,
				    struct chosen_route match)
{
	const char *owner = claims_owner(l->view, host);

	if (match.route && owner && !streq(match.head->ns, owner) &&
	    route_path_is_challenge(l->url->path) && count_on(l, host, NULL))
		return longest(l, host, l->url->path, owner);
	return match;
}

/* Returns the namespace that keeps `host` from the routes of `fallback`, or NULL. */
static const char *closer_of(const struct lookup *l, const char *host, const char *fallback)
{
	return claims_may_fall_back(l->view, host, fallback) ? NULL : claims_owner(l->view, host);
}

/* Returns the host whose routes get the paths that the URL's host does not route, or NULL. */
static const char *fallback_of(const struct lookup *l, const char **ret_closed_by)
{
	const char *host = l->url->host;

	if (count_on(l, l->wildcard, NULL)) {
		*ret_closed_by = closer_of(l, host, l->wildcard);
		return *ret_closed_by ? NULL : l->wildcard;
	}
	if (count_on(l, host, NULL) || !count_on(l, ROUTE_DEFAULT_HOST, NULL))
		return NULL;
	*ret_closed_by = closer_of(l, host, ROUTE_DEFAULT_HOST)
				 ?: closer_of(l, l->wildcard, ROUTE_DEFAULT_HOST);
	return *ret_closed_by ? NULL : ROUTE_DEFAULT_HOST;
}

static struct chosen_route find_http(const struct lookup *l, const char **ret_closed_by)
{
	struct chosen_route match = longest(l, l->url->host, l->url->path, NULL);
	const char *fallback = match.route ? NULL : fallback_of(l, ret_closed_by);

	if (fallback)
		match = longest(l, fallback, l->url->path, NULL);
	if (fallback == l->wildcard)
		match = reserved(l, fallback, match);
	return reserved(l, l->url->host, match);
}

static bool keeps_tls(const struct lookup *l, const char *host)
{
	return tls_has_certificate(tls_of(l, host)) || closer_of(l, host, ROUTE_DEFAULT_TLS);
}

/* Finds the route that gets the TLS connection itself. */
static struct chosen_route find_passed(const struct lookup *l)
{
	const char *host = l->url->host, *closed_by = NULL;

	if (tls_of(l, host) == TLS_PASSTHROUGH)
		return longest(l, host, "/", NULL);
	if (tls_of(l, l->wildcard) == TLS_PASSTHROUGH && !count_on(l, host, NULL) &&
	    fallback_of(l, &closed_by))
		return longest(l, l->wildcard, "/", NULL);
	if (keeps_tls(l, host) || keeps_tls(l, l->wildcard))
		return (struct chosen_route){ 0 };
	return longest(l, ROUTE_DEFAULT_TLS, "/", NULL);
}

/* A tcp route gets every connection to its port, whatever the client sends. */
static struct chosen_route find(const struct lookup *l, struct choice *choice)
{
	struct chosen_route match = { 0 };

	for (size_t i = 0; l->url->port && i < l->n_routes; i++)
		if (!l->routes[i].route->host && l->routes[i].route->listen == l->url->port)
			return l->routes[i];
	if (l->url->scheme == URL_TCP)
		return match;
	if (l->url->scheme == URL_HTTPS)
		match = find_passed(l);
	choice->passed = match.route;
	return match.route ? match : find_http(l, &choice->closed_by);
}

/* --- what the gateway does before it forwards a request */

static bool contains_any(const char *text, const char *const *parts)
{
	for (; *parts; parts++)
		if (strstr(text, *parts))
			return true;
	return false;
}

/* Decodes the characters that can form or delimit a `..`. A backslash counts as a slash. */
static char *decoded(const char *path)
{
	static const struct {
		const char *from, *to;
	} rows[] = { { "%25", "%" }, { "%2E", "." }, { "%2F", "/" },
		     { "%3B", ";" }, { "%5C", "/" }, { "\\", "/" } };
	struct strbuf out = STRBUF_INIT;

	while (*path) {
		size_t i = 0;

		while (i < ARRAY_SIZE(rows) &&
		       strncasecmp(path, rows[i].from, strlen(rows[i].from)) != 0)
			i++;
		strbuf_add(&out, i < ARRAY_SIZE(rows) ? rows[i].to : path, 1);
		path += i < ARRAY_SIZE(rows) ? strlen(rows[i].from) : 1;
	}
	return strbuf_steal(&out);
}

static bool hides_parent(const char *path)
{
	_cleanup_free_ char *once = decoded(path), *twice = decoded(once);
	_cleanup_free_ char *ended = xasprintf("%s/", twice);

	return strstr(ended, "/../") || strstr(ended, "/..;");
}

/* The only route of an exact host gets every path as the client sent it, if it is at `/`. */
static bool is_alone(const struct lookup *l)
{
	return count_on(l, l->url->host, NULL) == 1 && longest(l, l->url->host, "/", NULL).route;
}

/* Whether a path with `auth` or `allow` is on the route's host, or on a host of the same namespace
 * that leaves its other paths to this wildcard. */
static bool is_strict(const struct lookup *l, struct chosen_route chosen)
{
	for (size_t i = 0; i < l->n_routes; i++) {
		const struct head_route *other = l->routes[i].route;
		_cleanup_free_ char *wildcard = NULL;

		if (!other->host || !path_length(other) ||
		    !(other->options.auth || other->options.allow))
			continue;
		wildcard = wildcard_of(other->host);
		if (is_on(chosen, other->host, NULL) ||
		    (is_on(chosen, wildcard, NULL) && count_on(l, other->host, chosen.head->ns) &&
		     !longest(l, other->host, "/", NULL).route))
			return true;
	}
	return false;
}

static bool is_challenge(const char *path)
{
	const char *token = str_starts(path, ROUTE_CHALLENGE_PATH "/")
				    ? path + strlen(ROUTE_CHALLENGE_PATH "/")
				    : "";
	const size_t length = strspn(token, CHALLENGE_TOKEN);

	return !token[length] && length >= CHALLENGE_TOKEN_MIN && length <= CHALLENGE_TOKEN_MAX;
}

static bool is_upgraded(const struct lookup *l, const struct head_route *route)
{
	const struct secure_host *secure = route ? map_get(l->secure, route->host) : NULL;

	return secure && secure->options->plain == PLAIN_REDIRECT &&
	       (!is_challenge(l->url->path) || route->options.auth ||
		route->options.tls.mode == TLS_PASSTHROUGH);
}

static const char *certificate_of(const struct lookup *l)
{
	const struct secure_host *own = map_get(l->secure, l->url->host);
	const struct secure_host *secure = own ?: map_get(l->secure, l->wildcard);

	return secure && tls_has_certificate(secure->options->tls.mode) ? secure->host : NULL;
}

static void object(struct choice *choice, int status, const char *objection)
{
	choice->status = status;
	choice->objection = objection;
}

static void check_request(const struct lookup *l, struct choice *choice)
{
	static const char *const ambiguous[] = { "%2F", "%5C", "%3B", "\\", ";", NULL };
	const struct head_route *route = choice->served.route;

	if (!is_alone(l) && hides_parent(l->url->path))
		object(choice, 400, "the path hides a `..` segment");
	else if (!route)
		choice->status = 404;
	else if (route->options.tls.mode == TLS_PASSTHROUGH && choice->certificate)
		object(choice, 421, "the route needs a TLS connection of its own");
	else if (contains_any(l->url->path, ambiguous) && is_strict(l, choice->served))
		object(choice, 400,
		       "the host has a protected path, so no path may have a semicolon, a "
		       "backslash or an encoded slash");
}

void trace_choose(const struct view *view, const struct trace_url *url, struct choice *ret)
{
	_cleanup_(secure_clear) struct map secure = MAP_INIT;
	_cleanup_free_ char *wildcard = wildcard_of(url->host);
	_cleanup_(lookup_clear) struct lookup all = { view, url, wildcard, &secure, NULL, 0 };
	_cleanup_(lookup_clear) struct lookup served = all;
	struct chosen_route wanted;

	claims_secure_hosts(view, &secure);
	add_routes(&all, &served);
	*ret = (struct choice){ 0 };
	ret->served = find(&served, ret);
	wanted = find(&all, &(struct choice){ 0 });
	ret->refusal = wanted.route ? refusal_of(&all, wanted) : NULL;
	if (wanted.route)
		free(claims_judge(all.view, wanted.head, wanted.route, &ret->unclaimed));
	if (ret->refusal)
		ret->refused = wanted;
	if (ret->passed || url->scheme == URL_TCP ||
	    (ret->served.route && !ret->served.route->host))
		return;
	ret->upgraded = url->scheme == URL_HTTP && is_upgraded(&served, ret->served.route);
	if (ret->upgraded && find_passed(&served).route == ret->served.route) {
		ret->passed = true;
		return;
	}
	if (ret->upgraded || url->scheme == URL_HTTPS)
		ret->certificate = certificate_of(&served);
	check_request(&served, ret);
}

void choice_clear(struct choice *choice)
{
	free(choice->refusal);
}
