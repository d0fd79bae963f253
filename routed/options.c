/* Options (pure): turns the options of the routes, and certd's supply, into entries of the map.
 *
 * A route's options are part of its value, so one command changes them all; rules-options.c reads
 * them. Lists have entries of their own, whose keys contain `@`, which no host name does. */
#include "routed/table.h"

#include <ctype.h>

#include "lib/base/address.h"
#include "lib/model/gateway/tls.h"
#include "lib/model/manifest/path.h"

#define LIST_ID_LENGTH 16
#define NIBBLE_BITS 4
#define MAPPED_PREFIX "00000000000000000000FFFF" /* an IPv4 address on an IPv6 socket */

static void add_entry(struct table *table, char *key, const char *value)
{
	free(map_put(&table->entries, key, xstrdup(value)));
	free(key);
}

/* HAProxy matches the beginning of the address in hex, so a prefix that ends inside a digit needs
 * an entry for each value of that digit. */
static void add_network(struct table *table, const char *id, const struct prefix *prefix)
{
	static const char hex[] = "0123456789ABCDEF";
	const int length = (prefix->bits + NIBBLE_BITS - 1) / NIBBLE_BITS;
	const unsigned count = 1U << (unsigned)(length * NIBBLE_BITS - prefix->bits);
	char digits[2 * sizeof(prefix->bytes) + 1] = "";

	for (unsigned n = 0; n < count; n++) {
		for (int i = 0; i < length; i++) {
			const unsigned byte = prefix->bytes[i / 2];

			digits[i] =
				hex[(i % 2 ? byte & 0xfU : byte >> 4U) + (i == length - 1 ? n : 0)];
		}
		if (prefix->family == AF_INET)
			add_entry(table, xasprintf("%s@8-%s", id, digits), "1");
		add_entry(table,
			  xasprintf("%s@32-%s%s", id,
				    prefix->family == AF_INET ? MAPPED_PREFIX : "", digits),
			  "1");
	}
}

/* Returns the id of the list, which the caller owns. Another list has another id. */
static char *add_networks(struct table *table, char *const *networks)
{
	_cleanup_free_ char *text = strv_join(networks, " ");
	char *id = hash_hex(text, strlen(text));
	struct prefix prefix;

	id[LIST_ID_LENGTH] = '\0';
	for (; *networks; networks++)
		if (prefix_parse(*networks, &prefix) == 0)
			add_network(table, id, &prefix);
	return id;
}

static bool has_branch_password(const struct table *table, const struct table_route *route)
{
	return streq(route->options.auth->secret, SECRET_BRANCH_AUTH) &&
	       table_backend(table, route->owner)->branch_auth;
}

/* Returns the salt (borrowed), or NULL if certd has not supplied the passwords. */
static const char *add_passwords(struct table *table, const struct table_route *route,
				 const struct offers *offers, struct strbuf *flags)
{
	_cleanup_free_ char *name = tls_secret_name(route->ns, route->options.auth);
	const struct supply_item *item = map_get(&offers->items, name);

	for (char **digest = item ? item->digests : NULL; digest && *digest; digest++)
		add_entry(table, xasprintf("%s@auth", *digest), "1");
	if (item && item->salt && item->cookie_key && has_branch_password(table, route)) {
		add_entry(table, xasprintf("%s" KEY_COOKIE, item->salt), item->cookie_key);
		strbuf_puts(flags, FLAG_COOKIE);
	}
	return item ? item->salt : NULL;
}

static char *page_text(const char *message)
{
	struct strbuf html = STRBUF_INIT;

	for (const char *p = message ? message : "Please try again later."; *p; p++)
		if (strchr("<>&\"'", *p))
			strbuf_printf(&html, "&#%d;", *p);
		else
			strbuf_add(&html, p, 1);
	return strbuf_steal(&html);
}

/* Returns the length of a URL without its final slash if it has no path, and otherwise 0. */
static size_t origin_length(const char *url)
{
	const char *authority = strstr(url, "//");
	const char *rest = authority ? authority + 2 + strcspn(authority + 2, "/?#") : url;

	return !*rest || streq(rest, "/") ? (size_t)(rest - url) : 0;
}

/* Adds the flag of the answer that replaces the service's, and returns its text or NULL. */
static char *add_answer(const struct table_route *route, struct strbuf *flags)
{
	const char *url = route->options.redirect;

	if (route->paused) {
		strbuf_puts(flags, FLAG_PAUSED);
		return page_text(route->message);
	}
	if (!url)
		return NULL;
	strbuf_puts(flags, origin_length(url) ? FLAG_MOVED : FLAG_REDIRECT);
	return xstrndup(url, origin_length(url) ?: strlen(url));
}

/* Returns why the host cannot be served over HTTPS, or NULL. The caller owns the result. */
static char *tls_lack(const struct table_route *route, const struct offers *offers)
{
	const struct supply_item *item = map_get(&offers->items, route->host);
	const char *refusal = map_get(&offers->refusals, route->host);

	if (offers->https_error)
		return xstrdup(offers->https_error);
	if (route->options.tls.mode == TLS_PASSTHROUGH)
		return NULL;
	if (refusal)
		return xasprintf("HAProxy has refused the certificate: %s", refusal);
	return item && item->serial ? NULL : xstrdup(LACK_CERTIFICATE);
}

static void add_challenge(struct table *table, const char *host, const struct supply_item *item)
{
	_cleanup_free_ char *from = xasprintf("%lld", (long long)item->challenges_from_s);

	add_entry(table, xasprintf("%s@acme", host), item->thumbprint);
	if (item->challenges_from_s)
		add_entry(table, xasprintf("%s@acme-from", host), from);
}

static void add_tls(struct table *table, struct table_route *route, const struct offers *offers,
		    struct strbuf *flags)
{
	const struct route_options *options = &route->options;
	const struct supply_item *item = map_get(&offers->items, route->host);

	route->lacks = tls_lack(route, offers);
	table->https |= !offers->https_error;
	table->passthrough |= !offers->https_error && options->tls.mode == TLS_PASSTHROUGH;
	table->default_tls |= !offers->https_error && streq(route->host, ROUTE_DEFAULT_TLS);
	if (item && item->thumbprint)
		add_challenge(table, route->host, item);
	strbuf_puts(flags,
		    route->lacks || options->plain == PLAIN_SERVE ? FLAG_PLAIN : FLAG_SECURE);
	if (options->tls.mode == TLS_PASSTHROUGH)
		strbuf_puts(flags, FLAG_PASSED);
	/* Clients would send their passwords in the clear. */
	if (route->lacks && options->auth)
		strbuf_puts(flags, FLAG_UNAVAILABLE);
}

/* The form is `:FLAGS:TIMEOUT:SALT:LIST:TEXT:GUARDS~HSTS`, without the empty fields at the end.
 * `guards` is the id from add_guards(), or NULL. */
static void apply(struct table *table, struct table_route *route, const struct offers *offers,
		  const char *guards)
{
	const struct route_options *options = &route->options;
	const char *salt = nullptr;
	_cleanup_free_ char *list = options->allow ? add_networks(table, options->allow) : NULL;
	_cleanup_free_ char *text = NULL, *encoded = NULL;
	struct strbuf out = STRBUF_INIT;

	strbuf_puts(&out, ":");
	if (options->tls.mode)
		add_tls(table, route, offers, &out);
	if (options->auth)
		salt = add_passwords(table, route, offers, &out);
	if (options->auth && !salt) {
		strbuf_puts(&out, FLAG_UNAVAILABLE);
		route->lacks = route->lacks ?: xstrdup(LACK_PASSWORDS);
	}
	if (route->strict)
		strbuf_puts(&out, FLAG_STRICT);
	text = add_answer(route, &out);
	encoded = text ? base64_text(text, strlen(text)) : NULL;
	strbuf_printf(&out, ":%.0llu:%s:%s:%s:%s", (unsigned long long)(options->timeout / 1000),
		      salt ? salt : "", list ? list : "", encoded ? encoded : "", guards ?: "");
	while (out.size && out.text[out.size - 1] == ':')
		out.text[--out.size] = '\0';
	if (options->hsts)
		strbuf_printf(&out, "~%llu", (unsigned long long)(options->hsts / 1000000));
	if (out.size)
		route->encoded = strbuf_steal(&out);
	strbuf_clear(&out);
}

/* Adds the options that replace the route's for other spellings of a protected path. Their keys are
 * `ID@HOST/path/` in lower case, without the host if it is the route's. Returns that id, which the
 * caller owns, or NULL. */
static char *add_guards(struct table *table, const struct table_route *route,
			const struct offers *offers)
{
	size_t count = 0;
	_cleanup_free_ struct table_route *guards = guards_of(table, route, &count);
	char *id = count ? hash_hex(route->key, strlen(route->key)) : NULL;

	if (id)
		id[LIST_ID_LENGTH] = '\0';
	for (struct table_route *guard = guards; guard < guards + count; guard++) {
		char *key = xasprintf("%s@%s%s/", id,
				      streq(guard->host, route->host) ? "" : guard->host,
				      streq(guard->path, "/") ? "" : guard->path);
		_cleanup_free_ char *value = NULL;

		for (char *letter = key; *letter; letter++)
			*letter = (char)tolower((unsigned char)*letter);
		guard->host = route->host;
		guard->options.hsts = 0;
		apply(table, guard, offers, NULL);
		value = xasprintf("%d%s", route->strip ? route_path_segments(route->path) : 0,
				  guard->encoded);
		add_entry(table, key, value);
		free(guard->path);
		free(guard->encoded);
		free(guard->lacks);
	}
	return id;
}

/* The fallback, a default route, and a wildcard that is passed through get only hosts that have no
 * route. A default route that is passed through gets no host whose TLS the gateway ends. */
static void add_known_hosts(struct table *table)
{
	for (size_t i = 0; i < table->n_routes; i++) {
		const struct table_route *route = &table->routes[i];

		if (table->default_tls && route->owner &&
		    tls_has_certificate(route->options.tls.mode))
			add_entry(table, xasprintf("%s@tls", route->host), "1");
		if (route->kind == KIND_HTTP && route->owner)
			add_entry(table,
				  str_starts(route->host, "*.")
					  ? xasprintf("%s" KEY_WILDCARD, route->host + 2)
					  : xasprintf("%s" KEY_KNOWN, route->host),
				  "1");
	}
}

/* A wildcard that is passed through gets the TLS connections of a host that is not `known`. */
static void close_hosts(struct table *table)
{
	for (char **host = table->closed; host && *host; host++) {
		add_entry(table, xasprintf("%s/", *host), NO_ROUTE);
		add_entry(table, xasprintf("%s" KEY_KNOWN, *host), "1");
	}
	for (char **host = table->closed_tls; host && *host; host++)
		add_entry(table, xasprintf("%s@tls", *host), "1");
}

/* Maps each cookie to its server. HAProxy's own persistence would also use a draining server. */
static void add_cookies(struct table *table, const struct table_backend *backend)
{
	_cleanup_free_ char *name = table_backend_name(backend);
	const bool has_far = roles_have_far(backend, server_is_open);

	for (size_t i = 0; name && i < backend->n_servers; i++) {
		const struct table_server *server = &backend->servers[i];
		_cleanup_free_ char *hash = hash_hex(server->instance, strlen(server->instance));
		_cleanup_free_ char *value = role_name(server->instance, role_of(server, has_far));

		if (server_is_open(server))
			add_entry(table, xasprintf("%.*s@%s", STICKY_HASH_LENGTH, hash, name),
				  value);
	}
}

void options_apply(struct table *table, const struct offers *offers)
{
	bool fallback = offers->fallback.http || offers->fallback.https;

	table_reset(table);
	table->https = table->passthrough = offers->fallback.https && !offers->https_error;
	if (table->state != GATEWAY_READY)
		add_entry(table, xstrdup(KEY_UNREADY), "1");
	for (size_t i = 0; i < table->n_backends; i++)
		if (table->backends[i].sticky)
			add_cookies(table, &table->backends[i]);
	for (size_t i = 0; i < table->n_routes; i++) {
		struct table_route *route = &table->routes[i];

		if (route->owner && route->kind == KIND_HTTP) {
			_cleanup_free_ char *guards = add_guards(table, route, offers);

			apply(table, route, offers, guards);
			fallback |= streq(route->host, ROUTE_DEFAULT_HOST);
		} else if (route->owner && route->options.proxy_protocol) {
			add_entry(table, xasprintf("%lld@proxy", (long long)route->listen), "1");
		}
	}
	if (fallback || table->passthrough)
		add_known_hosts(table);
	close_hosts(table);
	for (size_t i = 0; i < table->n_challenges; i++) {
		const struct table_route *route = table_route(table, table->challenges[i].route);
		_cleanup_free_ char *value = route ? table_map_value(table, route) : NULL;

		add_entry(table,
			  xasprintf("%s" ROUTE_CHALLENGE_PATH "/", table->challenges[i].host),
			  value ? value : NO_ROUTE);
	}
}

bool options_know_host(const struct table *table, const char *host)
{
	const char *dot = strchr(host, '.');
	_cleanup_free_ char *known = xasprintf("%s" KEY_KNOWN, host);
	_cleanup_free_ char *wildcard = xasprintf("%s" KEY_WILDCARD, dot ? dot + 1 : "");

	return map_get(&table->entries, known) || map_get(&table->entries, wildcard);
}
