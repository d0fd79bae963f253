/* Ports: tests whether HAProxy can listen on the addresses that the table needs. */
#include "routed/routed.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include "lib/base/address.h"

/* Tests whether an address can be bound. Returns a negative errno only for errors that HAProxy
 * would also get. Other errors return 0, because HAProxy may accept other address formats, and may
 * have privileges that this process lacks. */
static int try_address(const char *host, int64_t port)
{
	struct address address;
	int r = address_parse_listen(host, (int)port, &address) < 0
			? 0
			: address_try_bind(&address, SOCK_STREAM);

	return r == -EADDRINUSE || r == -EADDRNOTAVAIL || r == -EINVAL ? r : 0;
}

/* Tests the IPv6 address that belongs to an address, while HAProxy may hold the latter. */
static int try_ipv6(const struct routed *routed, const char *host, int64_t port)
{
	_cleanup_free_ char *text = xasprintf("%s:%lld", host, (long long)port);
	_cleanup_free_ char *ipv6 = render_ipv6_bind(text, routed->ipv6);
	_cleanup_close_ int fd = -1;
	struct address address;
	const int on = 1;

	if (!ipv6 || address_parse(ipv6, 0, &address) < 0)
		return 0;
	fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd < 0 || setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof(on)) < 0 ||
	    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) < 0 ||
	    bind(fd, (const struct sockaddr *)&address.socket, address.length) == 0)
		return 0;
	return errno == EACCES ? 0 : -errno;
}

static int try_listen(const struct routed *routed, const char *host, int64_t port)
{
	return try_address(host, port) ?: (routed->ipv6_error ? 0 : try_ipv6(routed, host, port));
}

static void drop_backend(struct table *table, const char *owner)
{
	struct table_backend *backend = table_backend(table, owner);
	size_t at;

	if (!backend)
		return;
	at = (size_t)(backend - table->backends);
	free(backend->owner);
	for (size_t i = 0; i < backend->n_servers; i++) {
		free(backend->servers[i].instance);
		free(backend->servers[i].machine);
		free(backend->servers[i].address);
	}
	free(backend->servers);
	memmove(backend, backend + 1, (table->n_backends - at - 1) * sizeof(*backend));
	table->n_backends--;
	memset(&table->backends[table->n_backends], 0, sizeof(*backend));
}

/* Returns why listening on the port fails, or NULL; owned by the caller. */
static char *check_listen(const struct routed *routed, const char *port, int64_t listen)
{
	int r = try_listen(routed, routed->config->gateway_address, listen);

	return r < 0 ? xasprintf("cannot listen on port %s: %s; " NEXT_RETRYING, port, strerror(-r))
		     : NULL;
}

static bool has_backend_with(const struct actual *actual, const char *begin)
{
	for (struct map_item *i = NULL; (i = map_next(&actual->backends, i));)
		if (str_starts(i->key, begin))
			return true;
	return false;
}

/* Whether HAProxy itself listens on the port, for any namespace. */
static bool is_listening(const struct actual *actual, const char *port)
{
	_cleanup_free_ char *begin = xasprintf("tcp-%s-", port);

	return has_backend_with(actual, begin);
}

/* The same, or for HTTP or HTTPS. */
static bool holds_port(const struct actual *actual, const char *port)
{
	_cleanup_free_ char *marker = xasprintf(HAS_PORT "%s", port);

	return is_listening(actual, port) || actual_has_backend(actual, marker);
}

static bool has_tls(const struct routed *routed)
{
	const struct table *table = routed->table;

	for (size_t i = 0; i < table->n_routes; i++)
		if (table->routes[i].owner && table->routes[i].options.tls.mode)
			return true;
	return routed->config->fallback.https != NULL;
}

/* Whether HAProxy itself has the port for HTTPS, which no route needs any longer. */
static bool takes_https_port(const struct routed *routed, const char *port)
{
	for (char **bind = routed->https; bind && *bind; bind++)
		if (streq(strrchr(*bind, ':') + 1, port))
			return actual_has_backend(&routed->actual, HAS_HTTPS) && !has_tls(routed);
	return false;
}

/* Returns why HAProxy cannot listen at an HTTPS address, or NULL; owned by the caller. */
static char *check_https(const struct routed *routed, const char *bind)
{
	_cleanup_free_ char *address = NULL;
	int64_t port = 0;
	int r = render_bind_parse(bind, &address, &port);

	for (size_t i = 0; i < routed->table->n_routes; i++)
		if (routed->table->routes[i].owner && routed->table->routes[i].listen == port)
			return xasprintf("cannot listen for HTTPS on %s: route %s has that port",
					 bind, routed->table->routes[i].key);
	if (r == 0 && !actual_has_backend(&routed->actual, HAS_HTTPS) &&
	    !is_listening(&routed->actual, strrchr(bind, ':') + 1))
		r = try_listen(routed, address, port);
	return r < 0 ? xasprintf("cannot listen for HTTPS on %s: %s", bind, strerror(-r)) : NULL;
}

char *ports_https_error(const struct routed *routed)
{
	char *error = NULL;

	if (!has_tls(routed))
		return NULL;
	for (char **bind = routed->https; !error && bind && *bind; bind++)
		error = check_https(routed, *bind);
	return routed->https ? error : xstrdup("cannot listen for HTTPS: it has no address");
}

/* Returns the addresses that the table needs, as ADDRESS:PORT. The caller owns the list. */
static char **all_binds(const struct routed *routed, bool https)
{
	char **binds = routed->waits ? NULL : strv_copy(routed->config->gateway_http);

	for (char **bind = routed->https; bind && *bind && https; bind++)
		strv_push(&binds, xstrdup(*bind));
	for (size_t i = 0; i < routed->table->n_routes; i++)
		if (routed->table->routes[i].kind == KIND_TCP && routed->table->routes[i].owner)
			strv_push(&binds, xasprintf("%s:%lld", routed->config->gateway_address,
						    (long long)routed->table->routes[i].listen));
	return binds;
}

/* IPv6 is turned on only if all its ports are free, so that it cannot take the gateway down.
 * Returns why not, or NULL; owned by the caller. */
static char *ipv6_error(const struct routed *routed)
{
	_cleanup_(strv_freep) char **binds = NULL;

	if (!routed->ipv6 || actual_has_backend(&routed->actual, HAS_IPV6))
		return NULL;
	binds = all_binds(routed, has_tls(routed));
	for (char **bind = binds; bind && *bind; bind++) {
		_cleanup_free_ char *host = NULL;
		int64_t port = 0;
		const int r = render_bind_parse(*bind, &host, &port) < 0
				      ? 0
				      : try_ipv6(routed, host, port);

		if (r < 0)
			return xasprintf("cannot listen on [%s]:%lld: %s", routed->ipv6,
					 (long long)port, strerror(-r));
	}
	return NULL;
}

/* Like try_listen(), for a port that HAProxy may hold itself. The configuration of an earlier
 * version does not list its ports. */
static int try_again(const struct routed *routed, const char *bind)
{
	_cleanup_free_ char *host = NULL;
	int64_t port = 0;
	int r = render_bind_parse(bind, &host, &port);

	if (r < 0)
		return r;
	if (has_backend_with(&routed->actual, HAS_SETTINGS) &&
	    !holds_port(&routed->actual, strrchr(bind, ':') + 1))
		return try_listen(routed, host, port);
	r = try_address(host, port);
	if ((r == 0 || r == -EADDRINUSE) && routed->table->ipv6)
		r = try_ipv6(routed, host, port);
	return r == -EADDRINUSE ? 0 : r;
}

/* A new process that cannot bind an address makes the old one pause all its ports while it retries.
 */
char *ports_settings_error(const struct routed *routed)
{
	_cleanup_(strv_freep) char **binds = NULL;

	if (routed->table->state == GATEWAY_REMOVED ||
	    !diff_changes_settings(routed->table, &routed->actual))
		return NULL;
	binds = all_binds(routed, routed->table->https);
	for (char **bind = binds; bind && *bind; bind++) {
		const int r = try_again(routed, *bind);

		if (r < 0)
			return xasprintf("cannot listen on %s%s: %s", *bind,
					 routed->table->ipv6 ? " or its IPv6 address" : "",
					 strerror(-r));
	}
	return NULL;
}

/* Returns why HAProxy cannot listen at an HTTP address, or NULL; owned by the caller. */
static char *check_http(const struct routed *routed, const char *bind)
{
	_cleanup_free_ char *host = NULL;
	int64_t port = 0;
	int r = render_bind_parse(bind, &host, &port);
	/* With a fallback, no project needs the port again. */
	const bool is_reserved = routed->table->taking_over && !routed->config->fallback.http;

	if (r == 0 && !holds_port(&routed->actual, strrchr(bind, ':') + 1))
		r = is_reserved ? -EADDRINUSE : try_listen(routed, host, port);
	return r < 0 ? xasprintf("cannot listen for HTTP on %s: %s", bind, strerror(-r)) : NULL;
}

static char *http_error(const struct routed *routed)
{
	char *error = NULL;

	for (char **bind = routed->config->gateway_http; !error && bind && *bind; bind++)
		error = check_http(routed, *bind);
	return error;
}

/* A free port is not enough, because the containers that have it may be restarting. */
static void check_waiting(struct routed *routed)
{
	bool is_needed = routed->config->fallback.http != NULL;

	for (size_t i = 0; i < routed->table->n_routes; i++)
		is_needed |= routed->table->routes[i].kind != KIND_TCP;
	free(routed->http_error);
	routed->http_error = is_needed ? http_error(routed) : NULL;
	routed->waits = !is_needed || routed->http_error;
}

/* HAProxy refuses its whole configuration if even one port cannot be bound. */
void ports_check(struct routed *routed)
{
	struct map errors = MAP_INIT;

	if (routed->config->gateway_wait)
		check_waiting(routed);
	free(routed->ipv6_error);
	routed->ipv6_error = ipv6_error(routed);
	for (size_t i = 0; i < routed->table->n_routes; i++) {
		struct table_route *route = &routed->table->routes[i];
		_cleanup_free_ char *port = xasprintf("%lld", (long long)route->listen);
		const char *last = map_get(&routed->listen_errors, port);

		if (route->kind != KIND_TCP)
			continue;
		/* Keep the error from an earlier check of this table. */
		if (last && streq(route->error, last))
			free(map_put(&errors, port, xstrdup(last)));
		if (!route->owner || is_listening(&routed->actual, port) ||
		    takes_https_port(routed, port))
			continue;
		route->error = check_listen(routed, port, route->listen);
		if (!route->error)
			continue;
		if (!streq(route->error, last))
			log_warning("%s: %s", route->key, route->error);
		free(map_put(&errors, port, xstrdup(route->error)));
		drop_backend(routed->table, route->owner);
		free(steal(route->owner));
	}
	map_clear(&routed->listen_errors, free);
	routed->listen_errors = errors;
	free(routed->keys.offers.https_error);
	routed->keys.offers.https_error = ports_https_error(routed);
}

bool ports_any_freed(const struct routed *routed)
{
	_cleanup_free_ char *error = routed->http_error ? http_error(routed) : NULL;

	if (routed->http_error && !error)
		return true;
	for (struct map_item *i = NULL; (i = map_next(&routed->listen_errors, i));) {
		int64_t port;

		if (int_parse(i->key, 1, 65535, &port) == 0 &&
		    try_listen(routed, routed->config->gateway_address, port) == 0)
			return true;
	}
	return false;
}

int ports_check_http(const struct routed_config *config)
{
	for (char **bind = config->gateway_http; bind && *bind; bind++) {
		_cleanup_free_ char *address = NULL;
		int64_t port;
		int r = render_bind_parse(*bind, &address, &port);

		if (r == 0)
			r = try_address(address, port);
		if (r < 0) {
			log_error("cannot listen on %s: %s; %s, or choose another address with "
				  "gateway-http",
				  *bind, strerror(-r),
				  r == -EADDRINUSE ? "stop the program that uses the port"
						   : "assign the address to this machine");
			return r;
		}
	}
	return 0;
}
