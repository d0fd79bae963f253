/* Prepare: writes the files that HAProxy loads at startup, and saves and loads the table. */
#include "routed/routed.h"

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
	routed->keys.offers.fallback = routed->config->fallback;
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
		.fallback = routed->config->fallback,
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
		routed->keys.offers.https_error = ports_https_error(routed);
	options_apply(routed->table, &routed->keys.offers);
	routed->table->access_log = routed->config->access_log;
	routed->table->ipv6 = routed->ipv6 && !routed->ipv6_error;
	routed->table->passthrough |= routed->table->https && routed->config->passthrough;
	apply_settings(routed);
	if (is_starting(routed))
		free(map_put(&routed->table->entries, KEY_UNREADY, xstrdup("1")));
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

int prepare_files(struct routed *routed)
{
	const struct routed_config *config = routed->config;
	int r;

	routed->table = prepare_saved(config, NULL);
	routed->waits = config->gateway_wait && !config->fallback.http && !routed->table->n_routes;
	if (!master_answers(routed->master)) {
		r = config->gateway_wait ? 0 : ports_check_http(config);
		if (r < 0)
			return r;
		ports_check(routed);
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
