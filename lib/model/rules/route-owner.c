/* Decides which namespace may own a route, based on the claims and heads of all namespaces
 * (pure). */
#include <ctype.h>
#include <strings.h>

#include "lib/base/map.h"
#include "lib/base/str.h"
#include "lib/model/gateway/route.h"

/* A route key and the namespace that owns it. The owner is the namespace with a valid claim or, if
 * none has a valid claim, a namespace whose head contains the route. */
struct owned {
	const char *ns;
	const char *key;
	const struct head *head;	 /* the namespace's head; NULL if it cannot be decoded */
	const struct route_claim *claim; /* NULL if the key has no valid claim */
	uint64_t sequence;		 /* sequence of the claim */
	size_t next; /* 1 + index of the next key with the same host or port; 0: none */
};
/* The keys that share a host or port, in insertion order. */
struct chain {
	size_t first, last; /* 1 + index */
};
struct route_owners {
	struct owned *items;
	size_t n_items;
	struct map chains; /* host in lower case, or `tcp/PORT` → struct chain */
};

/* Returns the length of the host at the start of a key, or 0 for a TCP port key. */
static size_t host_length(const char *key)
{
	return str_starts(key, "tcp/") ? 0 : strcspn(key, "/");
}

/* Whether the key covers a whole host: a claim's `host`, or a route's `host/`. */
static bool is_whole_host(const char *key)
{
	size_t length = host_length(key);

	return length && (!key[length] || !key[length + 1]);
}

/* Converts a route key to the key of the claim that the route needs. The caller frees the
 * result. */
static char *claim_key(const char *key)
{
	return xstrndup(key, is_whole_host(key) ? host_length(key) : strlen(key));
}

static bool same_key(const char *a, const char *b)
{
	size_t length = host_length(a);

	if (!is_whole_host(a) || !is_whole_host(b))
		return streq(a, b);
	return length == host_length(b) && strncasecmp(a, b, length) == 0;
}

/* Returns the key under which the chain of `key` is stored. The caller frees it. */
static char *chain_key(const char *key)
{
	size_t length = host_length(key);
	char *copy = length ? xstrndup(key, length) : xstrdup(key);

	for (char *p = copy; length && *p; p++)
		*p = (char)tolower((unsigned char)*p);
	return copy;
}

static void add(struct route_owners *owners, const struct owned *owned)
{
	_cleanup_free_ char *key = chain_key(owned->key);
	struct chain *chain = map_get(&owners->chains, key);

	*array_add(owners->items, owners->n_items) = *owned;
	if (!chain) {
		chain = xcalloc(1, sizeof(*chain));
		chain->first = owners->n_items;
		map_put(&owners->chains, key, chain);
	} else {
		owners->items[chain->last - 1].next = owners->n_items;
	}
	chain->last = owners->n_items;
}

/* The first owned key with the host or port of `key`, or NULL. */
static const struct owned *first_of(const struct route_owners *owners, const char *key)
{
	_cleanup_free_ char *own = chain_key(key);
	const struct chain *chain = map_get(&owners->chains, own);

	return chain ? &owners->items[chain->first - 1] : NULL;
}

static const struct owned *next_of(const struct route_owners *owners, const struct owned *owned)
{
	return owned->next ? &owners->items[owned->next - 1] : NULL;
}

struct route_owners *route_owners_new(const struct route_known *known)
{
	struct route_owners *owners = xcalloc(1, sizeof(*owners));
	_cleanup_(map_clear_borrowed) struct map heads = MAP_INIT, claimed = MAP_INIT;

	for (size_t i = 0; i < known->n_heads; i++)
		map_put(&heads, known->heads[i]->ns, (void *)known->heads[i]);
	for (size_t i = 0; i < known->n_claims; i++) {
		const struct route_claim *claim = known->claims[i].claim;
		const struct head *head = map_get(&heads, claim->ns);
		_cleanup_free_ char *key = claim_key(claim->key);

		if (!strv_contains(known->unreadable, claim->ns) && !route_claim_valid(claim, head))
			continue;
		map_put(&claimed, key, (void *)claim);
		add(owners, &(struct owned){ claim->ns, claim->key, head, claim,
					     known->claims[i].sequence, 0 });
	}
	for (size_t i = 0; i < known->n_heads; i++)
		for (size_t j = 0; j < known->heads[i]->n_routes; j++) {
			const struct head *head = known->heads[i];
			_cleanup_free_ char *key = claim_key(head->routes[j].key);

			if (!map_get(&claimed, key))
				add(owners, &(struct owned){ head->ns, head->routes[j].key, head,
							     NULL, 0, 0 });
		}
	return owners;
}

void route_owners_free(struct route_owners *owners)
{
	if (!owners)
		return;
	map_clear(&owners->chains, free);
	free(owners->items);
	free(owners);
}

/* Whether `head` grants `host` to `ns`. If `wildcard` is set, a wildcard grant that covers `host`
 * also counts. */
static bool grants(const struct head *head, const char *host, const char *ns, bool wildcard)
{
	for (size_t i = 0; head && i < head->n_grants; i++) {
		const struct grant *grant = &head->grants[i];
		bool fits = wildcard ? route_host_covers(grant->host, host)
				     : strcasecmp(grant->host, host) == 0;

		if (fits && strv_contains(grant->namespaces, ns))
			return true;
	}
	return false;
}

/* Search state for checking one requested route against the keys of other namespaces. */
struct search {
	const struct head *wanted;
	const struct head_route *route;
	const struct owned *own_host;	/* this namespace's claim on the route's host, or NULL */
	const struct owned *other_host; /* another namespace's claim on that host, or NULL */
};
/* Whether another namespace's key conflicts with the route. */
typedef bool (*excludes_fn)(const struct search *search, const struct owned *owned);

/* If two claims with different keys conflict, the claim with the lower sequence wins. */
static bool own_is_first(const struct search *search, const struct owned *owned)
{
	return search->own_host && search->own_host->claim &&
	       (!owned->claim || search->own_host->sequence < owned->sequence);
}

static bool by_key(const struct search *search, const struct owned *owned)
{
	return same_key(owned->key, search->route->key);
}

static bool by_host(const struct search *search, const struct owned *owned)
{
	const char *host = search->route->host;

	if (own_is_first(search, owned))
		return false;
	/* The other namespace owns only a path, and the requesting namespace has granted the host
	 * to that namespace. */
	if (!is_whole_host(owned->key) && grants(search->wanted, host, owned->ns, false))
		return false;
	return !grants(owned->head, host, search->wanted->ns, false);
}

static bool by_wildcard(const struct search *search, const struct owned *owned)
{
	const char *host = search->route->host;

	/* The owner of the exact host takes precedence over the owner of a wildcard. */
	if (search->other_host || own_is_first(search, owned))
		return false;
	return !grants(owned->head, host, search->wanted->ns, true);
}

static char *describe(const struct search *search, const struct owned *owned, excludes_fn by)
{
	const struct open_deploy *open = owned->head ? owned->head->open : NULL;
	bool being_claimed = owned->claim && open && streq(open->deploy, owned->claim->deploy) &&
			     open->epoch == owned->claim->epoch;
	_cleanup_free_ char *owner =
		being_claimed ? xasprintf("is being claimed by deploy %s of namespace %s",
					  open->deploy, owned->ns)
			      : xasprintf("belongs to namespace %s", owned->ns);
	const char *ns = search->wanted->ns;

	if (!by)
		return xasprintf("host %s %s, and only its owner may route this path",
				 search->route->host, owner);
	if (by == by_key)
		return xasprintf("it %s", owner);
	if (by == by_host)
		return xasprintf("host %s %s, which does not grant it to %s", search->route->host,
				 owner, ns);
	return xasprintf("wildcard %.*s %s, which does not grant %s to %s",
			 (int)host_length(owned->key), owned->key, owner, search->route->host, ns);
}

/* Searches the keys of other namespaces that have the same host or port as `key`. Returns the first
 * one that conflicts with the route, or NULL. */
static const struct owned *excluding(const struct route_owners *owners, const struct search *search,
				     const char *key, excludes_fn by)
{
	const struct owned *owned = first_of(owners, key);

	while (owned && (streq(owned->ns, search->wanted->ns) || !by(search, owned)))
		owned = next_of(owners, owned);
	return owned;
}

/* Like excluding(), for the wildcards that cover the route's host. Returns the match that was added
 * first. */
static const struct owned *excluding_above(const struct route_owners *owners,
					   const struct search *search, excludes_fn by)
{
	const char *host = search->route->host;
	const struct owned *first = NULL;

	for (const char *rest = host ? strchr(host, '.') : NULL; rest;
	     rest = strchr(rest + 1, '.')) {
		_cleanup_free_ char *above = xasprintf("*%s", rest);
		const struct owned *owned =
			streq(above, host) ? NULL : excluding(owners, search, above, by);

		if (owned && (!first || owned < first))
			first = owned;
	}
	return first;
}

bool route_conflict_of(const struct route_owners *owners, const struct head *wanted,
		       const struct head_route *route, struct route_conflict *ret)
{
	struct search search = { .wanted = wanted, .route = route };
	const struct owned *found;
	excludes_fn by = by_key;

	for (const struct owned *owned = route->host ? first_of(owners, route->host) : NULL; owned;
	     owned = next_of(owners, owned))
		if (is_whole_host(owned->key) && streq(owned->ns, wanted->ns))
			search.own_host = owned;
		else if (is_whole_host(owned->key))
			search.other_host = owned;
	found = excluding(owners, &search, route->key, by);
	if (!found && route->host)
		found = excluding(owners, &search, route->host, by = by_host);
	if (!found && route->host)
		found = excluding_above(owners, &search, by = by_wildcard);
	if (!found && search.other_host && !own_is_first(&search, search.other_host) &&
	    route_path_is_challenge(route->path)) {
		found = search.other_host;
		by = NULL;
	}
	if (found && ret)
		*ret = (struct route_conflict){
			.key = xstrdup(route->key),
			.ns = xstrdup(found->ns),
			.reason = describe(&search, found, by),
			.reserved = !by,
		};
	return found != NULL;
}

bool route_conflict(const struct route_owners *owners, const struct head *wanted,
		    struct route_conflict *ret)
{
	for (size_t i = 0; i < wanted->n_routes; i++)
		if (route_conflict_of(owners, wanted, &wanted->routes[i], ret))
			return true;
	return false;
}

void route_conflict_clear(struct route_conflict *conflict)
{
	free(steal(conflict->key));
	free(steal(conflict->ns));
	free(steal(conflict->reason));
}

char **route_claims_needed(const struct route_owners *owners, const struct head *wanted)
{
	_cleanup_(strv_freep) char **keys = route_claim_keys(wanted);
	char **needed = NULL;

	for (char **key = keys; key && *key; key++) {
		bool taken = false;

		/* A granted path does not change the owner of its host. */
		for (const struct owned *owned = first_of(owners, *key); owned;
		     owned = next_of(owners, owned))
			taken |= owned->claim && same_key(owned->key, *key) &&
				 (streq(owned->ns, wanted->ns) || is_whole_host(*key));
		if (!taken)
			strv_push(&needed, xstrdup(*key));
	}
	return needed;
}
