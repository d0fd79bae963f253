/* Prepare: writes the files that HAProxy loads at startup, and saves and loads the table. */
#include "routed/routed.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "lib/base/address.h"

/* Size limit for table.json; larger than any table that the streams can produce. */
#define SAVED_MAX_BYTES (256u * 1024 * 1024)
#define STARTING_S 30 /* since the start or reload of HAProxy */

/* HAProxy would refuse its whole configuration. */
static bool kernel_lacks_ipv6(void)
{
	_cleanup_close_ int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);

	return fd < 0 && errno == EAFNOSUPPORT;
}

void prepare_paths(struct routed *routed)
{
	const struct daemon_config *config = &routed->config->daemon;
	_cleanup_free_ char *keys = xasprintf("%s/tls", config->run);

	keys_init(&routed->keys, routed->config->keys ? routed->config->keys : keys,
		  routed->config->certificates ? routed->config->certificates : SUPPLY_DIRECTORY);
	routed->https = gateway_https_addresses(routed->config->gateway_http,
						routed->config->gateway_https);
	if (routed->config->gateway_ipv6 && !kernel_lacks_ipv6())
		routed->ipv6 = routed->config->gateway_ipv6;
	routed->socket = xasprintf("%s/haproxy.sock", config->run);
	routed->master = xasprintf("%s/haproxy-master.sock", config->run);
	routed->relay = xasprintf("%s/haproxy-relay.sock", config->run);
	routed->log_socket = xasprintf("%s/haproxy-log.sock", config->run);
	routed->config_path = xasprintf("%s/haproxy.cfg", config->run);
	routed->map_path = xasprintf("%s/haproxy-routes.map", config->run);
	routed->saved_path = xasprintf("%s/table.json", config->state);
}

/* A gateway without a table would answer every visitor with 404. */
static struct table *unready_table(void)
{
	struct table *table = codec_new(&table_schema);

	table->state = GATEWAY_UNREADY;
	return table;
}

struct table *prepare_saved(const struct routed_config *config, json_t **ret_entries)
{
	_cleanup_free_ char *path = xasprintf("%s/table.json", config->daemon.state);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *text = NULL;
	_cleanup_json_ json_t *json = NULL;
	void *table = NULL;
	size_t size;
	int r;

	r = file_read(path, SAVED_MAX_BYTES, &text, &size);
	if (r == -ENOENT)
		return unready_table();
	if (r >= 0) {
		json = json_loadb(text, size, 0, NULL);
		r = codec_decode_new(&table_schema, json, CODEC_LENIENT, &table, &failure);
	}
	if (r < 0) {
		log_warning("cannot read %s: %s; starting without routes", path,
			    failure.message ? failure.message : strerror(-r));
		return unready_table();
	}
	table_sort(table);
	if (ret_entries)
		*ret_entries = json_incref(json_object_get(json, "entries"));
	return table;
}

/* A running HAProxy is updated through its sockets, so a write error affects only a restarted
 * HAProxy. */
static int write_failed(struct routed *routed, const char *path, int error)
{
	char *why = xasprintf("cannot write %s: %s; a restarted HAProxy would load outdated "
			      "routes, and deploys cannot be confirmed; " NEXT_RETRYING,
			      path, strerror(-error));

	if (!streq(routed->files_error, why))
		log_error("%s", why);
	free(routed->files_error);
	routed->files_error = why;
	return error;
}

static void write_succeeded(struct routed *routed)
{
	if (routed->files_error)
		log_notice("the gateway's files can be written again");
	free(steal(routed->files_error));
}

static int write_when_changed(struct routed *routed, const char *path, char *text, char **last,
			      unsigned mode)
{
	_cleanup_free_ char *owned = text;
	int r;

	if (streq(text, *last))
		return 0;
	r = file_write_atomic(path, text, strlen(text), mode);
	if (r < 0)
		return write_failed(routed, path, r);
	free(*last);
	*last = steal(owned);
	routed->rewritten = true;
	return 0;
}

static struct render render_of(const struct routed *routed)
{
	return (struct render){
		.http = routed->waits ? NULL : routed->config->gateway_http,
		.https = routed->table->https ? routed->https : NULL,
		.list = routed->keys.list_path,
		.address = routed->config->gateway_address,
		.ipv6 = routed->table->ipv6 ? routed->ipv6 : NULL,
		.socket = routed->socket,
		.relay = routed->relay,
		.log = routed->log_socket,
		.map = routed->map_path,
		.trust = routed->trust,
		.proxied = routed->proxied,
		.unlimited = routed->unlimited,
		.headers = routed->table->trust ? routed->table->trust->headers : NULL,
		.draining = routed->table->state == GATEWAY_DRAINING,
		.closed = routed->table->state == GATEWAY_REMOVED,
		.head = routed->config->head,
		.pool = routed->config->pool,
		.connections = routed->config->connections,
	};
}

int prepare_write(struct routed *routed)
{
	struct render render = render_of(routed);
	int r = keys_write(&routed->keys, routed->table);

	if (r < 0)
		return write_failed(routed, routed->keys.list_path, r);
	render.token = routed->keys.token;
	/* The map has digests of passwords. HAProxy's user has routed's group. */
	r = write_when_changed(routed, routed->map_path, render_map(routed->table),
			       &routed->rendered_map, 0640);
	if (r < 0)
		return r;
	return write_when_changed(routed, routed->config_path,
				  render_config(routed->table, &render), &routed->rendered, 0640);
}

static uint64_t save_interval_usec(const struct view *view)
{
	uint64_t usec = 0;

	for (struct map_item *i = NULL; (i = map_next(&view->facts, i));) {
		const struct instances *facts = ((const struct view_item *)i->value)->object;

		usec += facts->n_instances * SAVE_USEC / SAVE_INSTANCES;
	}
	return usec < SAVE_USEC ? SAVE_USEC : MIN2(usec, SAVE_MAX_USEC);
}

bool prepare_save_is_due(const struct routed *routed)
{
	if (routed->rewritten)
		return true;
	return routed->saved != routed->version &&
	       (routed->applied_waiters.count || routed->drained_waiters.count ||
		boot_now_usec() >= routed->saved_usec + save_interval_usec(&routed->view));
}

int prepare_save(struct routed *routed)
{
	_cleanup_json_ json_t *json = NULL;
	_cleanup_free_ char *text = NULL;
	int r;

	free(routed->table->seen);
	routed->table->seen = projection_seen(routed->projection);
	json = codec_encode(&table_schema, routed->table);
	json_object_set_new(json, "entries", view_encode(&routed->view));
	text = json_text(json);
	r = file_write_atomic(routed->saved_path, text, strlen(text), 0600);
	if (r < 0)
		return write_failed(routed, routed->saved_path, r);
	routed->saved = routed->version;
	routed->saved_usec = boot_now_usec();
	routed->rewritten = false;
	write_succeeded(routed);
	return 0;
}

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

static bool has_tls(const struct table *table)
{
	for (size_t i = 0; i < table->n_routes; i++)
		if (table->routes[i].owner && table->routes[i].options.tls.mode)
			return true;
	return false;
}

/* Whether HAProxy itself has the port for HTTPS, which no route needs any longer. */
static bool takes_https_port(const struct routed *routed, const char *port)
{
	for (char **bind = routed->https; bind && *bind; bind++)
		if (streq(strrchr(*bind, ':') + 1, port))
			return actual_has_backend(&routed->actual, HAS_HTTPS) &&
			       !has_tls(routed->table);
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

static char *https_error(const struct routed *routed)
{
	char *error = NULL;

	if (!has_tls(routed->table))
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
	binds = all_binds(routed, has_tls(routed->table));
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
char *prepare_settings_error(const struct routed *routed)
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

static void add_trusted(struct routed *routed, char *const *networks, bool proxy_protocol)
{
	for (char *const *network = networks; network && *network; network++) {
		strv_push_unique(&routed->trust, xstrdup(*network));
		if (proxy_protocol)
			strv_push_unique(&routed->proxied, xstrdup(*network));
	}
}

static void apply_settings(struct routed *routed)
{
	const struct route_trust *trust = routed->table->trust;
	struct render render;

	strv_free(steal(routed->trust));
	strv_free(steal(routed->proxied));
	if (trust)
		add_trusted(routed, trust->networks, trust->proxy_protocol);
	add_trusted(routed, routed->config->trust, routed->config->proxy_protocol);
	strv_free(routed->unlimited);
	routed->unlimited = trust_unlimited(trust);
	for (char **network = routed->config->trust; network && *network; network++)
		strv_push_unique(&routed->unlimited, xstrdup(*network));
	render = render_of(routed);
	routed->table->settings = render_settings(routed->table, &render);
}

/* A gateway that is not ready yet also waits for its HTTPS port, certificates and passwords. The
 * wait is limited, because every gateway may lack the same certificate. */
static bool is_starting(const struct routed *routed)
{
	if (!map_get(&routed->actual.map, KEY_UNREADY) || routed->actual.uptime_s >= STARTING_S)
		return false;
	for (size_t i = 0; i < routed->table->n_routes; i++)
		if (routed->table->routes[i].lacks)
			return true;
	return diff_changes_settings(routed->table, &routed->actual);
}

void prepare_options(struct routed *routed)
{
	if (keys_are_outdated(&routed->keys) || routed->keys.error)
		keys_read(&routed->keys);
	if (!routed->https && !routed->keys.offers.https_error)
		routed->keys.offers.https_error = https_error(routed);
	options_apply(routed->table, &routed->keys.offers);
	routed->table->access_log = routed->config->access_log;
	routed->table->ipv6 = routed->ipv6 && !routed->ipv6_error;
	routed->table->passthrough |= routed->table->https && routed->config->passthrough;
	apply_settings(routed);
	if (is_starting(routed))
		free(map_put(&routed->table->entries, KEY_UNREADY, xstrdup("1")));
}

/* Returns why HAProxy cannot listen at an HTTP address, or NULL; owned by the caller. */
static char *check_http(const struct routed *routed, const char *bind)
{
	_cleanup_free_ char *host = NULL;
	int64_t port = 0;
	int r = render_bind_parse(bind, &host, &port);

	if (r == 0 && !holds_port(&routed->actual, strrchr(bind, ':') + 1))
		r = routed->table->taking_over ? -EADDRINUSE : try_listen(routed, host, port);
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
	bool is_needed = false;

	for (size_t i = 0; i < routed->table->n_routes; i++)
		is_needed |= routed->table->routes[i].kind != KIND_TCP;
	free(routed->http_error);
	routed->http_error = is_needed ? http_error(routed) : NULL;
	routed->waits = !is_needed || routed->http_error;
}

/* HAProxy refuses its whole configuration if even one port cannot be bound. */
void prepare_check_listens(struct routed *routed)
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
	routed->keys.offers.https_error = https_error(routed);
}

bool prepare_listen_is_free(const struct routed *routed)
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

/* Whether this gateway's HAProxy is running, in which case the ports are in use by HAProxy itself.
 * A successful connect is not sufficient, because the service manager may own the socket. */
static bool master_answers(const char *path)
{
	static const char command[] = "show proc\n";
	const struct timeval timeout = { .tv_sec = 1 };
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	bool answers = false;
	char first;
	int fd;

	if (strlen(path) >= sizeof(address.sun_path))
		return false;
	strcpy(address.sun_path, path);
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd >= 0) {
		setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
		answers = connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0 &&
			  send(fd, command, strlen(command), MSG_NOSIGNAL) > 0 &&
			  recv(fd, &first, 1, 0) == 1;
		close(fd);
	}
	return answers;
}

static int check_binds(const struct routed_config *config)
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

int prepare_files(struct routed *routed)
{
	const struct routed_config *config = routed->config;
	int r;

	routed->table = prepare_saved(config, NULL);
	routed->waits = config->gateway_wait && !routed->table->n_routes;
	if (!master_answers(routed->master)) {
		r = config->gateway_wait ? 0 : check_binds(config);
		if (r < 0)
			return r;
		prepare_check_listens(routed);
	}
	r = directory_make(config->daemon.run, 0755);
	if (r >= 0)
		r = directory_make(config->daemon.state, 0700);
	if (r < 0)
		return log_errno(LOG_ERR, r, "cannot create directories %s and %s",
				 config->daemon.run, config->daemon.state);
	keys_read(&routed->keys);
	prepare_options(routed);
	return prepare_write(routed);
}
