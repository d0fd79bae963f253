/* Claims: decides which namespace's route the gateway serves. lib/model/rules/route-owner.c decides
 * whether a deploy may add a route; every route permitted there also satisfies these rules:
 *
 * 1. The route's namespace must hold the claim on the route's key: the host for path `/`, the
 *    host and path for any other path, or the port for a TCP route.
 * 2. A host belongs to the namespace that has claimed it. Another namespace's paths on that host
 *    are served only if the owner's head grants the host to that namespace.
 * 3. A host covered by another namespace's wildcard belongs to that namespace if the wildcard was
 *    claimed earlier (lower sequence) and the host is not granted to the claimant. If the
 *    wildcard was claimed later, the claim on the exact host wins.
 * 4. What a host's owner does not route goes to another namespace's wildcard or default route only
 *    if the owner grants it the host, or if that wildcard was claimed earlier.
 * 5. Only a host's owner may route the path of ACME's challenge, which yields a certificate.
 *
 * A claim blocks other namespaces only once the claimant's head contains the route, so a deploy
 * that has claimed a route but not committed does not affect traffic. */
#include "lib/store/claims.h"

#include <strings.h>

#include "lib/base/str.h"

/* A claim whose route is in the claimant's committed head. */
struct owner {
	const struct route_claim *claim;
	const struct head *head;
	uint64_t sequence;
};

/* Whether the owner of `host` allows `ns` to have paths on that host. */
static bool grants_paths(const struct head *head, const char *host, const char *ns)
{
	for (size_t i = 0; i < head->n_grants; i++)
		if (strcasecmp(head->grants[i].host, host) == 0 &&
		    strv_contains(head->grants[i].namespaces, ns))
			return true;
	return false;
}

/* Whether the owner of a wildcard that covers `host` grants that host to `ns`, either by name or
 * through a wildcard grant. */
static bool grants_host(const struct head *head, const char *host, const char *ns)
{
	for (size_t i = 0; i < head->n_grants; i++)
		if (route_host_covers(head->grants[i].host, host) &&
		    strv_contains(head->grants[i].namespaces, ns))
			return true;
	return false;
}

/* Finds the claim on a host. Returns false unless the claimant has a committed route on that
 * host. */
static bool find_owner(const struct view *view, const char *host, struct owner *ret)
{
	const struct view_item *item = view_claim(view, host);
	const struct head *head;
	struct head committed;

	if (!item)
		return false;
	ret->claim = item->object;
	ret->sequence = item->sequence;
	ret->head = head = view_head(view, ret->claim->ns);
	if (!head || !head->revision)
		return false;
	committed = *head;
	committed.open = NULL;
	return route_claim_valid(ret->claim, &committed);
}

/* Namespace `ns` claimed `host` at `sequence`. Finds the earliest wildcard claim that overrides
 * this claim. */
static bool find_wildcard(const struct view *view, const char *host, const char *ns,
			  uint64_t sequence, struct owner *ret)
{
	const char *rest = str_starts(host, "*.") ? host + 2 : host;
	bool found = false;

	while ((rest = strchr(rest, '.'))) {
		_cleanup_free_ char *wildcard = xasprintf("*%s", rest++);
		struct owner owner;

		if (find_owner(view, wildcard, &owner) && !streq(owner.claim->ns, ns) &&
		    owner.sequence < sequence && !grants_host(owner.head, host, ns) &&
		    (!found || owner.sequence < ret->sequence)) {
			*ret = owner;
			found = true;
		}
	}
	return found;
}

/* Applies rules 2 and 3 from the top of this file; `own` is the namespace's claim on the route. */
static char *refuse_host(const struct view *view, const struct head *head, const char *host,
			 const struct view_item *own)
{
	struct owner owner = { 0 }, wildcard = { 0 };
	bool owned = find_owner(view, host, &owner);
	const char *holder = owned ? owner.claim->ns : head->ns;

	if (find_wildcard(view, host, holder, owned ? owner.sequence : own->sequence, &wildcard)) {
		if (streq(wildcard.claim->ns, head->ns) ||
		    grants_host(wildcard.head, host, head->ns))
			return NULL;
		return xasprintf("host %s is covered by %s of namespace %s, which claimed the "
				 "wildcard earlier and does not grant the host to %s",
				 host, wildcard.claim->key, wildcard.claim->ns, head->ns);
	}
	if (owned && !streq(holder, head->ns) && !grants_paths(owner.head, host, head->ns))
		return xasprintf("host %s belongs to namespace %s, which does not grant it to %s",
				 host, holder, head->ns);
	return NULL;
}

char *claims_judge(const struct view *view, const struct head *head, const struct head_route *route,
		   bool *ret_unclaimed)
{
	_cleanup_free_ char *root = route->host ? route_key_http(route->host, NULL) : NULL;
	/* Strip the slash from the key `host/` to get the lower-case host. */
	_cleanup_free_ char *host = root ? xstrndup(root, strlen(root) - 1) : NULL;
	const char *key = streq(route->key, root) ? host : route->key;
	const struct view_item *own = view_claim(view, key);
	const struct route_claim *claim = own ? own->object : NULL;

	*ret_unclaimed = !claim;
	if (!claim)
		return xasprintf("no namespace has claimed %s; " NEXT_CLAIM, key, head->ns);
	if (!streq(claim->ns, head->ns))
		return xasprintf("namespace %s has claimed %s", claim->ns, key);
	if (host && route_path_is_challenge(route->path) && claims_owner(view, host) &&
	    !streq(claims_owner(view, host), head->ns))
		return xasprintf("the path is reserved for namespace %s, which owns host %s",
				 claims_owner(view, host), host);
	return host ? refuse_host(view, head, host, own) : NULL;
}

char *claims_refuse(const struct view *view, const struct head *head,
		    const struct head_route *route)
{
	bool unclaimed;

	return claims_judge(view, head, route, &unclaimed);
}

const char *claims_owner(const struct view *view, const char *host)
{
	struct owner owner = { 0 };

	return find_owner(view, host, &owner) ? owner.claim->ns : NULL;
}

bool claims_may_fall_back(const struct view *view, const char *host, const char *fallback)
{
	struct owner owner = { 0 }, other = { 0 };

	if (!find_owner(view, host, &owner))
		return true;
	if (!find_owner(view, fallback, &other))
		return false;
	return streq(owner.claim->ns, other.claim->ns) ||
	       grants_paths(owner.head, host, other.claim->ns) ||
	       (str_starts(fallback, "*.") && other.sequence < owner.sequence);
}

static void add_secure_host(const struct view *view, const struct head *head,
			    const struct head_route *route, struct map *hosts)
{
	const char *owner = claims_owner(view, route->host), *key = NULL;
	_cleanup_free_ char *why = NULL;

	if (map_get(hosts, route->host) || (owner && !streq(owner, head->ns)))
		return;
	why = claims_refuse(view, head, route)
		      ?: route_options_error(&route->options, route->host, route->path ?: "/",
					     &key);
	if (!why)
		map_put(hosts, route->host,
			xmemdup(&(struct secure_host){ route->host, head->ns, &route->options },
				sizeof(struct secure_host)));
}

void claims_secure_hosts(const struct view *view, struct map *ret)
{
	for (struct map_item *i = NULL; (i = map_next(&view->heads, i));) {
		const struct head *head = ((const struct view_item *)i->value)->object;

		for (size_t j = 0; head->revision && j < MIN2(head->n_routes, MANIFEST_MAX_ROUTES);
		     j++)
			if (head->routes[j].options.tls.mode &&
			    (hostname_valid(head->routes[j].host) ||
			     streq(head->routes[j].host, ROUTE_DEFAULT_TLS)))
				add_secure_host(view, head, &head->routes[j], ret);
	}
}
