/* Render (pure): generates haproxy.cfg and its map from a table. */
#include "routed/haproxy.h"
#include "lib/base/address.h"
#include "lib/model/gateway/traffic.h"

/* Connection limit for a client network, as a multiple of the limit for a single client. */
#define NETWORK_CLIENTS 2

int render_bind_parse(const char *bind, char **ret_address, int64_t *ret_port)
{
	if (strrchr(bind, ':') == bind || strpbrk(bind, " \t\"'\\#,"))
		return -EINVAL;
	return address_split(bind, ADDRESS_PORT_REQUIRED, ret_address, ret_port);
}

char *render_ipv6_bind(const char *bind, const char *ipv6)
{
	_cleanup_free_ char *host = NULL;
	int64_t port;

	if (!ipv6 || render_bind_parse(bind, &host, &port) < 0 || strchr(host, ':') ||
	    (address_is_any(ipv6) && !address_is_any(host)))
		return NULL;
	return xasprintf("[%s]:%lld", ipv6, (long long)port);
}

/* v6only: a client with IPv4 keeps its address, instead of one that is mapped into IPv6. */
static void render_bind(struct strbuf *out, const struct render *render, const char *bind,
			const char *options)
{
	_cleanup_free_ char *ipv6 = render_ipv6_bind(bind, render->ipv6);

	if (render->closed)
		return;
	strbuf_printf(out, "\tbind %s%s\n", bind, options);
	if (ipv6)
		strbuf_printf(out, "\tbind %s v6only%s\n", ipv6, options);
}

/* If HAProxy runs as a separate user, the service manager creates the sockets and makes routed
 * their owner; see ployz-gateway.service.
 *
 * httpclient: HAProxy's HTTP client is unused, but by default it loads all of the machine's CA
 * certificates, which takes most of the startup time.
 *
 * hot-size: the default cache of each thread holds too few buffers of this size.
 *
 * hard-stop-after is not set, so an old process runs until its last connection closes. Otherwise a
 * reload for one namespace would close the WebSockets of all namespaces. */
static void render_global(struct strbuf *out, const struct render *render)
{
	strbuf_puts(out, "# Written by routed at each change and loaded when HAProxy starts. Do "
			 "not edit.\n");
	strbuf_printf(out,
		      "global\n"
		      "\tfd-hard-limit 100000\n"
		      "\texpose-experimental-directives\n"
		      "\ttune.bufsize %lld\n"
		      "\ttune.http.maxhdr %d\n"
		      "\tstats socket \"${PLOYZ_GATEWAY_SOCKET-%s}\" mode 600 level admin "
		      "expose-fd listeners\n"
		      "\tstats timeout 1m\n"
		      ".if version_atleast(2.8)\n"
		      "\ttune.memory.hot-size 33554432\n"
		      ".endif\n"
		      ".if feature(OPENSSL)\n"
		      "\thttpclient.ssl.verify none\n"
		      ".endif\n\n",
		      (long long)render->head * 2, HEADERS_MAX, render->socket);
}

/* leastconn: when there is no load, HAProxy uses the servers in turn. With roundrobin, a server
 * added at run time can be skipped for sixteen rounds (measured with 2.6), and a slow server gets
 * as many requests as the others.
 *
 * Refused connections are retried every second, 30 times, so requests wait while a service's
 * instances are replaced. A request that has reached a server is never resent, because a request
 * that crashes one server would crash all of them.
 *
 * timeout check: without it, a check may try to connect for its whole interval; see roles.c.
 *
 * abortonclose: lets the service detect that a client has disconnected.
 *
 * The 503 response must not use nbsrv or any other backend value, because that crashes
 * HAProxy 2.6.12. */
static void render_defaults(struct strbuf *out, const struct render *render)
{
	strbuf_printf(out,
		      "defaults common\n"
		      "\tmode http\n"
		      "\tbalance leastconn\n"
		      "\ttimeout connect 2s\n"
		      "\ttimeout check 2s\n"
		      "\ttimeout queue 30s\n"
		      "\ttimeout client 5m\n"
		      "\ttimeout server 5m\n"
		      "\ttimeout http-request 10s\n"
		      "\ttimeout http-keep-alive 1m\n"
		      "\ttimeout tunnel 1h\n"
		      "\toption allbackups\n"
		      "\tretries 30\n"
		      "\toption redispatch 1\n"
		      "\tretry-on conn-failure\n"
		      "\toption abortonclose\n"
		      "\thttp-error status 400 content-type text/plain string \"this is not a "
		      "valid HTTP request, or its headers are longer than %lld bytes\\n\"\n",
		      (long long)render->head);
	strbuf_puts(out,
		    "\thttp-error status 408 content-type text/plain string \"the request did not "
		    "arrive in time\\n\"\n"
		    "\thttp-error status 502 content-type text/plain string \"the service aborted "
		    "its response, or the response headers are too long or invalid\\n\"\n"
		    "\thttp-error status 503 content-type text/plain lf-string "
		    "\"this site has no ready instance%[srv_id,bool,iif( that "
		    "accepts connections,)]\\n\"\n"
		    "\thttp-error status 504 content-type text/plain string \"the service did not "
		    "answer in time\\n\"\n"
		    "\n");
}

/* Continues the defaults. With leastconn, HAProxy 3.2 may find no backup after the last other
 * server has left, and queues all requests. `random` takes the less busy of two servers. */
static void render_roles(struct strbuf *out, const struct table *table)
{
	bool has_far = false;

	for (size_t i = 0; i < table->n_backends; i++)
		has_far |= roles_have_far(&table->backends[i], server_is_ready);
	if (has_far)
		strbuf_puts(out, ".if version_atleast(3.2)\n"
				 "\tbalance random\n"
				 ".endif\n"
				 "backend " HAS_ROLES " from common\n");
	else
		strbuf_puts(out, ".if version_before(3.2)\n"
				 "backend " HAS_ROLES " from common\n"
				 ".endif\n");
}

/* These tables count active requests and connections per namespace, client address and client
 * network, so that no single one can exhaust HAProxy's resources. Networks are counted because a
 * namespace's containers on one machine share a network, and an IPv6 client usually owns a whole
 * network. */
static void render_tables(struct strbuf *out)
{
	strbuf_puts(out, "backend namespaces from common\n"
			 "\tstick-table type string len 64 size 10k expire 10m store conn_cur\n"
			 "backend clients from common\n"
			 "\tstick-table type ipv6 size 100k expire 10m store conn_cur\n"
			 "backend networks from common\n"
			 "\tstick-table type ipv6 size 100k expire 10m store conn_cur\n\n");
}

static void render_trusted(struct strbuf *out, const struct render *render)
{
	rules_render_networks(out, "trusted", "src", render->trust);
	if (!render->proxied)
		return;
	rules_render_networks(out, "proxied", "src", render->proxied);
	strbuf_puts(out, "\ttcp-request connection expect-proxy layer4 if proxied\n");
}

#define IF_PROXIED " if { fc_rcvd_proxy } { fc_dst_port gt 0 } !trusted\n"

/* After a PROXY header, `src` is the client, and `dst_port` is the load balancer's port, which may
 * differ from the one that shows HTTPS. HAProxy's own hops have no `fc_dst_port`. These rules
 * follow all rules for connections. */
static void render_proxied(struct strbuf *out, const struct render *render)
{
	if (!render->proxied)
		return;
	strbuf_printf(out,
		      "\ttcp-request session track-sc1 src table clients" IF_PROXIED
		      "\ttcp-request session track-sc2 src,ipmask(24,64) table networks" IF_PROXIED
		      "\ttcp-request session reject if { sc1_conn_cur gt %lld }\n"
		      "\ttcp-request session reject if { sc2_conn_cur gt %lld }\n",
		      (long long)render->connections,
		      (long long)(NETWORK_CLIENTS * render->connections));
	if (!render->https)
		return;
	strbuf_puts(out, "\ttcp-request session set-dst-port fc_dst_port if { fc_dst_port");
	render_https_ports(out, render);
	strbuf_puts(out, " }\n");
}

/* Trusted load balancers are exempt, because they carry the connections of many clients. The first
 * `uncounted` connections of the frontend are not tracked, because tracking takes a lock for each
 * request. */
static void render_client_limit(struct strbuf *out, const struct render *render, int64_t uncounted)
{
	bool trusts = render_trusts(render);
	_cleanup_free_ char *busy =
		uncounted ? xasprintf(" { fe_conn gt %lld }", (long long)uncounted) : xstrdup("");
	_cleanup_free_ char *condition = xasprintf("%s%s%s", uncounted || trusts ? " if" : "", busy,
						   trusts ? " !trusted" : "");

	if (trusts)
		render_trusted(out, render);
	strbuf_printf(out,
		      "\ttcp-request connection track-sc1 src table clients%s\n"
		      "\ttcp-request connection track-sc2 src,ipmask(24,64) table networks%s\n"
		      "\ttcp-request connection reject if { sc1_conn_cur gt %lld }\n"
		      "\ttcp-request connection reject if { sc2_conn_cur gt %lld }\n",
		      condition, condition, (long long)(render->connections - uncounted),
		      (long long)(NETWORK_CLIENTS * render->connections - uncounted));
}

/* Standard output is the journal; HAProxy drops a line rather than wait for it. */
#define ACCESS_LOG "\tlog stdout len 4096 format raw daemon info\n"
#define LOG_OWNER "var(txn.to),field(3,|)"

/* `owner` is an expression for NAMESPACE/SERVICE. The client's texts in `more` come last, and are
 * escaped. */
static void render_log_format(struct strbuf *out, const char *owner, const char *more)
{
	strbuf_printf(out,
		      "\tlog-format 'access namespace=%%[%s,field(1,/)] service=%%[%s,field(2,/)] "
		      "instance=%%s client=%%ci port=%%fp bytes=%%B end=%%ts %s'\n",
		      owner, owner, more);
}

static void render_tcp_log(struct strbuf *out, const char *owner)
{
	strbuf_puts(out, ACCESS_LOG);
	render_log_format(out, owner, "ms=%Tt");
}

/* routed gets the lines of level `err`: those with 5xx, a retry, an early end or a slow response.
 * Without the access log, HAProxy formats no line for a good response that has arrived whole; any
 * other may still fail.
 *
 * The query is left out, because it often has secrets. After a reload, the new process logs the
 * requests that the old one forwards. */
static void render_http_log(struct strbuf *out, const struct render *render, bool access_log)
{
	strbuf_printf(out, "\tlog unix@%s len %d format raw daemon err\n", render->log,
		      LOG_LINE_BYTES);
	render_log_format(out, LOG_OWNER,
			  "backend=%b ms=%Ta status=%ST queue_ms=%Tw connect_ms=%Tc "
			  "response_ms=%Tr id=" REQUEST_ID " method=%HM "
			  "host=\"%[capture.req.hdr(0),json(utf8s)]\" "
			  "client_id=\"%[var(txn.id),bytes(0,64),json(utf8s)]\" path=%{+Q,+E}HPO");
	strbuf_puts(out, "\toption dontlognull\n"
			 "\toption log-separate-errors\n"
			 "\tdeclare capture request len 260\n");
	if (access_log)
		strbuf_puts(out,
			    ACCESS_LOG "\thttp-request set-log-level silent if { stopping }\n");
	else
		strbuf_puts(out, "\thttp-response set-log-level silent if { internal.htx.has_eom } "
				 "{ status lt 500 }\n");
	strbuf_printf(out,
		      "\thttp-response set-log-level err if { date(0,us),sub(txn.began) gt %d }\n",
		      TRAFFIC_SLOW_MS * 1000);
}

/* An abstract socket has no permissions. Its name is therefore not predictable, and the frontend
 * trusts only a PROXY header that has the token. */
static char *inner_socket(const struct render *render)
{
	_cleanup_free_ char *hash = hash_hex(render->token, strlen(render->token));

	return xasprintf("abns@ployz-%.32s", hash);
}

/* A draining gateway prefers HTTP/1.1, because no rule can end a connection with HTTP/2. */
static void render_https(struct strbuf *out, const struct table *table, const struct render *render)
{
	_cleanup_free_ char *inner = table->passthrough ? inner_socket(render) : NULL;
	_cleanup_free_ char *tls = xasprintf(" ssl crt-list %s strict-sni alpn %s", render->list,
					     render->draining ? "http/1.1,h2" : "h2,http/1.1");

	for (char **bind = render->https; !inner && *bind; bind++)
		render_bind(out, render, *bind, tls);
	if (inner)
		strbuf_printf(out,
			      "\tbind %s name inner accept-proxy%s\n"
			      "\ttcp-request session reject if { so_name inner } "
			      "!{ fc_pp_unique_id -m str %s }\n",
			      inner, tls, render->token);
	strbuf_puts(out, "\tacl secure dst_port");
	render_https_ports(out, render);
	strbuf_puts(out, "\n");
}

/* Reads the name in each TLS handshake. Connections for other hosts take a second hop to the
 * frontend that ends TLS, so this frontend exists only while a host is passed through. */
static void render_passthrough(struct strbuf *out, const struct render *render, bool log)
{
	_cleanup_free_ char *inner = inner_socket(render);

	strbuf_printf(out,
		      "frontend names from common\n"
		      "\tmode tcp\n"
		      "\ttimeout client 1h\n"
		      "\tunique-id-format %s\n",
		      render->token);
	for (char **bind = render->https; *bind; bind++)
		render_bind(out, render, *bind, "");
	render_client_limit(out, render, 0);
	render_proxied(out, render);
	if (log)
		render_tcp_log(out, LOG_OWNER);
	strbuf_printf(
		out,
		"\ttcp-request inspect-delay 10s\n"
		"\ttcp-request content reject unless { req.ssl_hello_type 1 }\n"
		"\ttcp-request content set-var(txn.host) req.ssl_sni,lower,url_enc\n"
		"\ttcp-request content set-var(txn.to) var(txn.host),concat(/),map_str(%s)\n"
		"\ttcp-request content set-var-fmt(txn.key) *.%%[var(txn.host),field(2,.,0)]/\n"
		"\ttcp-request content set-var(txn.to) var(txn.key),map_str(%s) unless "
		"{ var(txn.host),concat(@known),map_str(%s) -m found }\n"
		"\ttcp-request content set-var(txn.to) str(" ROUTE_DEFAULT_TLS "/),map_str(%s) "
		"unless { var(txn.to) -m beg s } or "
		"{ var(txn.host),concat(@tls),map_str(%s) -m found } or "
		"{ var(txn.key),rtrim(/),concat(@tls),map_str(%s) -m found }\n",
		render->map, render->map, render->map, render->map, render->map, render->map);
	rules_render_fallback_tls(out, render);
	strbuf_printf(
		out,
		"%s\ttcp-request content accept unless { var(txn.to) -m beg s }\n"
		"\ttcp-request content track-sc0 var(txn.to),field(3,|),field(1,/) table "
		"namespaces\n"
		"\ttcp-request content reject if { sc0_conn_cur gt %lld }\n"
		"\tuse_backend %%[var(txn.to),field(1,|)] if { var(txn.to) -m beg s }\n"
		"%s\tdefault_backend " HAS_PASSTHROUGH "\n"
		"defaults passed from common\n"
		"\tmode tcp\n"
		"\ttimeout server 1h\n"
		"backend " HAS_DEFAULT_TLS " from passed\n"
		"backend " HAS_PASSTHROUGH " from passed\n"
		"\tserver inner %s send-proxy-v2 proxy-v2-options unique-id\n\n",
		log ? "\ttcp-request content set-log-level silent unless { var(txn.to) -m beg s }\n"
		    : "",
		(long long)render->connections,
		render->fallback.https ? "\tuse_backend " FALLBACK_HTTPS IF_UNROUTED "\n" : "",
		inner);
}

/* HAProxy answers this path before it evaluates any rule. A service's 503 is that of its backend.
 */
static void render_health(struct strbuf *out, const struct render *render)
{
	strbuf_printf(out,
		      "\tmonitor-uri " ROUTE_HEALTH_PATH "\n"
		      "\tmonitor fail if { str(" KEY_UNREADY "),map_str(%s) -m found }\n"
		      "\thttp-error status 200 content-type text/plain hdr cache-control no-store "
		      "string \"this gateway is ready\\n\"\n"
		      "\thttp-error status 503 content-type text/plain hdr cache-control no-store "
		      "string \"this gateway is starting or leaving\\n\"\n",
		      render->map);
}

/* http-no-delay: without it, a chunk of a stream can be delayed by up to 200 ms.
 * idle-close-on-response: after a reload, the old process closes a client connection only after a
 * response, never while the client may be sending a request. */
static void render_gateway(struct strbuf *out, const struct table *table,
			   const struct render *render)
{
	strbuf_puts(out, "frontend " FRONTEND " from common\n"
			 "\toption http-no-delay\n"
			 "\toption idle-close-on-response\n");
	for (char **bind = render->http; bind && *bind; bind++)
		render_bind(out, render, *bind, "");
	strbuf_printf(out, "\tbind \"${PLOYZ_GATEWAY_RELAY-%s}\" mode 600 accept-proxy\n",
		      render->relay);
	render_client_limit(out, render, render->connections / STREAMS_MAX);
	render_proxied(out, render);
	if (render->https)
		render_https(out, table, render);
	render_http_log(out, render, table->access_log);
	render_health(out, render);
	/* A balancer or a DNS record moves only new connections to another gateway. */
	if (render->draining)
		strbuf_puts(
			out,
			"\thttp-after-response set-header connection close if { status ge 200 }\n");
	rules_render(out, render);
	strbuf_printf(out,
		      "\nbackend " SUCCESSOR " from common\n"
		      "\tserver relay %s send-proxy-v2\n",
		      render->relay);
	rules_render_uploads(out);
	strbuf_puts(out, "\n");
	rules_render_fallback_backends(out, render);
	strbuf_printf(out, "backend " HAS_OPTIONS " from common\n%s\n",
		      render->https ? "backend " HAS_HTTPS " from common\n" : "");
	strbuf_puts(out, "backend " HAS_FAILURE_LOG " from common\n");
	if (table->ipv6)
		strbuf_puts(out, "backend " HAS_IPV6 " from common\n");
	strbuf_puts(out, "defaults service from common\n");
	rules_render_service(out, render);
	strbuf_puts(out, "\n");
}

static void render_servers(struct strbuf *out, const struct table_backend *backend)
{
	const bool has_far = backend && roles_have_far(backend, server_is_ready);

	for (size_t i = 0; backend && i < backend->n_servers; i++) {
		const struct table_server *server = &backend->servers[i];
		const enum server_role role = role_of(server, has_far);
		_cleanup_free_ char *name = role_name(server->instance, role);

		if (server_is_ready(server))
			strbuf_printf(out, "\tserver %s %s:%lld%s%s\n", name, server->address,
				      (long long)server->port, table_server_options(backend),
				      role_options(backend, role));
	}
	if (backend && table_backend_is_held(backend))
		strbuf_printf(out, "\tserver " HOLD_SERVER " " HOLD_ADDRESS ":%d\n", HOLD_PORT);
}

/* Rounds up to a multiple of the pool size, so that exceeding the pool costs one reload rather than
 * one for each additional service. */
static int64_t pool_size(const struct table *table, int64_t pool)
{
	int64_t highest = 1;

	for (size_t i = 0; i < table->n_backends; i++)
		if (table->backends[i].kind == KIND_HTTP)
			highest = MAX2(highest, table->backends[i].slot);
	return (highest + pool - 1) / pool * pool;
}

static void render_tcp(struct strbuf *out, const struct table_backend *backend,
		       const struct render *render, bool log)
{
	_cleanup_free_ char *name = table_backend_name(backend);
	_cleanup_free_ char *owner = xasprintf("str(%s)", backend->owner);
	_cleanup_free_ char *bind =
		xasprintf("%s:%lld", render->address, (long long)backend->listen);

	name[strcspn(name, ".")] = '\0';
	strbuf_printf(out,
		      "\n# %s\n"
		      "frontend listen-%lld from common\n"
		      "\tmode tcp\n",
		      backend->owner, (long long)backend->listen);
	render_bind(out, render, bind, "");
	strbuf_puts(out, "\ttimeout client 1h\n");
	render_client_limit(out, render, 0);
	if (log)
		render_tcp_log(out, owner);
	strbuf_printf(out,
		      "\ttcp-request connection track-sc0 str(%.*s) table namespaces\n"
		      "\ttcp-request connection reject if { sc0_conn_cur gt %lld }\n",
		      (int)strcspn(backend->owner, "/"), backend->owner,
		      (long long)render->connections);
	render_proxied(out, render);
	strbuf_printf(out,
		      "\tuse_backend %s" PROXY_SUFFIX
		      " if { str(%lld@proxy),map_str(%s) -m found }\n"
		      "\tdefault_backend %s\n",
		      name, (long long)backend->listen, render->map, name);
	for (int proxy = 1; proxy >= 0; proxy--) {
		strbuf_printf(out,
			      "backend %s%s from common\n"
			      "\tmode tcp\n"
			      "\ttimeout server 1h\n",
			      name, proxy ? PROXY_SUFFIX : "");
		render_servers(out, proxy == backend->proxy_protocol ? backend : NULL);
	}
}

/* A pool other than the plain one is declared only if a route needs it. `used` has the backend of
 * each slot. HAProxy does not accept `use-server` among defaults. */
static void render_option_pool(struct strbuf *out, const struct render *render, unsigned pool,
			       const struct table_backend *const *used, int64_t size)
{
	const char letter = POOL_LETTERS[pool];
	bool needed = false;

	for (int64_t slot = 1; slot <= size; slot++)
		needed |= used[slot] && table_backend_pool(used[slot]) == pool;
	if (!needed)
		return;
	strbuf_printf(out, "defaults service-%c from common\n", letter);
	rules_render_pool(out, render, pool);
	rules_render_service(out, render);
	for (int64_t slot = 1; slot <= size; slot++) {
		strbuf_printf(out, "backend %c%lld from service-%c\n", letter, (long long)slot,
			      letter);
		if (pool & POOL_STICKY)
			strbuf_puts(out, "\tuse-server %[var(txn.server)] if { var(txn.server) -m "
					 "found }\n");
		if (used[slot] && table_backend_pool(used[slot]) == pool)
			render_servers(out, used[slot]);
	}
}

static void render_pools(struct strbuf *out, const struct table *table, const struct render *render,
			 int64_t pool)
{
	_cleanup_free_ const struct table_backend **used =
		xcalloc((size_t)pool + 1, sizeof(struct table_backend *));

	for (size_t i = 0; i < table->n_backends; i++)
		if (table->backends[i].kind == KIND_HTTP)
			used[table->backends[i].slot] = &table->backends[i];
	for (int64_t slot = 1; slot <= pool; slot++) {
		const bool passed = used[slot] && used[slot]->passthrough;
		const bool plain = used[slot] && !passed && !table_backend_pool(used[slot]);

		strbuf_printf(out, "backend p%lld from service\n", (long long)slot);
		render_servers(out, plain ? used[slot] : NULL);
		if (!table->passthrough)
			continue;
		strbuf_printf(out, "backend s%lld from passed\n", (long long)slot);
		render_servers(out, passed ? used[slot] : NULL);
	}
	for (unsigned i = 1; i < POOLS; i++)
		render_option_pool(out, render, i, used, pool);
}

/* The digest is that of the text without routes, so it also covers a new setting or rule. */
char *render_settings(const struct table *table, const struct render *render)
{
	const struct table empty = { .access_log = table->access_log, .ipv6 = table->ipv6 };
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	_cleanup_free_ char *hash = NULL;

	render_global(&text, render);
	render_defaults(&text, render);
	render_gateway(&text, &empty, render);
	rules_render_pool(&text, render, POOLS - 1);
	strbuf_printf(&text, "%s %s %lld", render->address, render->ipv6 ? render->ipv6 : "",
		      (long long)render->pool);
	hash = hash_hex(text.text, text.size);
	return xasprintf(HAS_SETTINGS "%.16s", hash);
}

static void render_markers(struct strbuf *out, const struct table *table,
			   const struct render *render)
{
	char *const *const binds[] = { render->http, render->https };
	_cleanup_(strv_freep) char **ports = NULL;

	if (!table->settings)
		return;
	strbuf_printf(out, "backend %s from common\n", table->settings);
	for (size_t i = 0; i < ARRAY_SIZE(binds); i++)
		for (char *const *bind = binds[i]; bind && *bind; bind++)
			strv_push_unique(&ports, xstrdup(strrchr(*bind, ':') + 1));
	for (char **port = ports; port && *port; port++)
		strbuf_printf(out, "backend " HAS_PORT "%s from common\n", *port);
}

char *render_config(const struct table *table, const struct render *render)
{
	struct strbuf out = STRBUF_INIT;
	int64_t pool = pool_size(table, render->pool);

	render_global(&out, render);
	render_defaults(&out, render);
	render_roles(&out, table);
	render_tables(&out);
	render_markers(&out, table, render);
	render_gateway(&out, table, render);
	if (table->passthrough)
		render_passthrough(&out, render, table->access_log);
	strbuf_puts(&out, "# Spare backends are declared here because HAProxy cannot add any while "
			  "it runs.\n");
	render_pools(&out, table, render, pool);
	for (size_t i = 0; i < table->n_backends; i++)
		if (table->backends[i].kind == KIND_TCP)
			render_tcp(&out, &table->backends[i], render, table->access_log);
	return strbuf_steal(&out);
}

char *render_map(const struct table *table)
{
	struct strbuf out = STRBUF_INIT;

	strbuf_puts(
		&out,
		"# Written by routed: host and path prefix, backend|segments to strip|owner.\n");
	for (struct map_item *i = NULL; (i = map_next(&table->entries, i));)
		strbuf_printf(&out, "%s %s\n", i->key, (const char *)i->value);
	for (size_t i = 0; i < table->n_routes; i++) {
		const struct table_route *route = &table->routes[i];
		_cleanup_free_ char *value = NULL;

		if (route->kind != KIND_HTTP || !route->owner)
			continue;
		value = table_map_value(table, route);
		if (value) {
			_cleanup_free_ char *key = table_map_key(route);

			strbuf_printf(&out, "%s %s\n", key, value);
		}
	}
	return strbuf_steal(&out);
}
