/* Rules (pure): generates the rules for HTTP requests, in the order in which HAProxy evaluates
 * them.
 *
 * The first two rules handle the common case: the host has a single route, at `/`, and the request
 * has no unusual headers. The next ones do the same for a plain path. Each additional rule adds
 * about one percent to the cost of a request. */
#include "routed/haproxy.h"

#include "lib/base/address.h"

/* No rule uses a regular expression: HAProxy compiles regular expressions to machine code, and the
 * gateway's unit forbids memory that is both writable and executable. */

#define DIGITS "0123456789"
#define HEX DIGITS "abcdefABCDEF"
/* Characters that RFC 1123 and RFC 2181 permit in host names. */
#define HOST_CHARACTERS DIGITS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-_"
#define FORWARDED_LINES 8 /* HAProxy can count 10 lines of a header from its end */
/* HAProxy keeps one Host header. With the position, the search ends there, which is cheaper. */
#define HOST "req.fhdr(host,1)"
#define PLAIN "content-type text/plain "
#define UNLESS_FOUND " unless { var(txn.to) -m found }"
/* Matches any request that remove_headers() might modify. The condition does a substring search in
 * the list of header names, in which each name is followed by a colon. */
#define UNUSUAL                                                       \
	"{ req.hdr_names(:),concat(:) -m sub _ forwarded -ip: -url: " \
	"proxy: keep-alive: http2-settings: connection: upgrade: }"

/* Hop-by-hop headers, and Proxy, which CGI turns into the variable HTTP_PROXY. */
static const char *const hop[] = {
	"proxy",
	"proxy-connection",
	"keep-alive",
	"http2-settings",
};
/* CGI maps `-` to `_`, so a service could mistake these for those that name the visitor. A trusted
 * load balancer passes them on from any client. */
static const char *const underscored[] = {
	"_forwarded -m sub", "forwarded_ -m sub", "client_ip -m end", "_client-ip -m end",
	"x_real_ip",	     "x_real-ip",	  "x-real_ip",	      "cf_connecting_ip",
	"cf_connecting-ip",  "cf-connecting_ip",  "x_original_url",   "x_original-url",
	"x-original_url",    "x_rewrite_url",	  "x_rewrite-url",    "x-rewrite_url",
	"proxy_connection",
};

bool rules_network_valid(const char *network)
{
	struct prefix prefix;

	return prefix_parse_masked(network, &prefix) >= 0;
}

static void rule(struct strbuf *out, const char *text)
{
	strbuf_printf(out, "\thttp-request %s\n", text);
}

/* Accepts a usual request whose route has this `mode` and no option but TLS. */
static void accept_mode(struct strbuf *out, const struct render *render, const char *mode,
			const char *condition)
{
	_cleanup_free_ char *usual =
		xasprintf("!" UNUSUAL " !{ internal.htx.data gt %lld } !METH_CONNECT%s",
			  (long long)render->head, condition);

	strbuf_printf(out, "\thttp-request allow if { var(txn.to),field(2,|) %s } %s\n", mode,
		      usual);
	if (render->https)
		strbuf_printf(out,
			      "\thttp-request allow if { var(txn.to),field(2,|),field(1,~) "
			      "%s:" FLAG_SECURE " %s:" FLAG_PLAIN " } secure %s\n",
			      mode, mode, usual);
}

/* A host that matches a map key exactly needs no further validation. HAProxy's lookup stops at a
 * zero byte, so url_enc escapes such bytes; otherwise `one.test/\0.evil.test` would match
 * `one.test/`. A path that normalize() would not change selects its route at once.
 *
 * The first rule also captures the host for the log, which costs less than a second lookup. */
static void accept_usual(struct strbuf *out, const struct render *render)
{
	strbuf_printf(out,
		      "\thttp-request set-var(txn.to) " HOST ",capture-req(0),url_enc,"
		      "concat(/),map_str(%s)\n",
		      render->map);
	accept_mode(out, render, "raw", "");
	strbuf_printf(out,
		      "\thttp-request set-var(txn.path) path\n"
		      "\thttp-request set-var(txn.to) " HOST ",url_enc,concat(,txn.path,/),"
		      "map_beg(%s)\n",
		      render->map);
	accept_mode(out, render, "0", " !{ var(txn.path) -m sub % // /. \\\\ }");
}

/* After a reload, the old process keeps each client connection open for one more request. The old
 * process may have outdated routes by then, so it forwards that request unchanged to the new
 * process. */
static void accept_for_successor(struct strbuf *out)
{
	rule(out, "allow if { stopping }");
}

static void refuse_host(struct strbuf *out, const char *condition)
{
	strbuf_printf(out,
		      "\thttp-request return status 400 " PLAIN
		      "lf-string \"'%%[req.fhdr(host)]' is not a host name\\n\" %s\n",
		      condition);
}

/* RFC 9110, 7.2: Host is a name or an IPv6 address in brackets, with an optional port. The rules
 * trim all permitted characters and refuse the request if any are left. An IP address is valid,
 * although no route matches it. */
static void refuse(struct strbuf *out, const struct render *render)
{
	rule(out,
	     "return status 400 " PLAIN
	     "string \"the gateway does not open tunnels: CONNECT is refused\\n\" if METH_CONNECT");
	strbuf_printf(out,
		      "\thttp-request return status 431 " PLAIN
		      "string \"the request headers are longer than %lld bytes\\n\" if { "
		      "internal.htx.data gt %lld } { req.hdrs,length gt %lld }\n",
		      (long long)render->head, (long long)render->head, (long long)render->head);
	refuse_host(out, "unless { req.fhdr(host),rtrim(" DIGITS "),rtrim(:),ltrim(" HOST_CHARACTERS
			 ") -m len 0 } or { req.fhdr(host),rtrim(" DIGITS
			 "),rtrim(:),ltrim([),ltrim(:." HEX ") -m str ] }");
	refuse_host(out, "if { req.fhdr(host) -m len 0 } or { req.fhdr(host) -m beg . : } or "
			 "{ req.fhdr(host) -m sub .. }");
}

static void remove_headers(struct strbuf *out, const struct render *render)
{
	for (size_t i = 0; i < ARRAY_SIZE(hop); i++)
		strbuf_printf(out, "\thttp-request del-header %s\n", hop[i]);
	for (size_t i = 0; i < ARRAY_SIZE(underscored); i++)
		strbuf_printf(out, "\thttp-request del-header %s\n", underscored[i]);
	rule(out, "del-header upgrade if { req.fhdr(upgrade) -m sub -i h2c }");
	rule(out, "del-header connection unless { req.fhdr(upgrade) -m found }");
	rule(out, "set-header connection upgrade if { req.fhdr(upgrade) -m found }");
	rules_render_visitor(out, render);
}

/* Sets `txn.to` to the map value of the longest key that is a prefix of the host and path. */
static void find(struct strbuf *out, const struct render *render, const char *host,
		 const char *condition)
{
	strbuf_printf(out, "\thttp-request set-var-fmt(txn.key) \"%s%%[path]/\"%s\n", host,
		      condition);
	strbuf_printf(out, "\thttp-request set-var(txn.to) var(txn.key),map_beg(%s)%s\n",
		      render->map, condition);
}

/* Normalizes the path, so that the service receives the same path that selected the route. Some
 * services also decode slashes, accept backslashes, or drop what follows a semicolon; they must not
 * find a `..` that way. */
static void normalize(struct strbuf *out)
{
	static const char *const steps[] = {
		"percent-decode-unreserved strict",
		"percent-to-uppercase strict",
		"path-merge-slashes",
		"path-strip-dot",
		"path-strip-dotdot full",
	};
	static const char *const decodings[] = { "url_dec", "url_dec,url_dec" };

	for (size_t i = 0; i < ARRAY_SIZE(steps); i++)
		strbuf_printf(out, "\thttp-request normalize-uri %s" UNLESS_FOUND "\n", steps[i]);
	for (size_t i = 0; i < ARRAY_SIZE(decodings); i++)
		strbuf_printf(
			out,
			"\thttp-request return status 400 " PLAIN
			"string \"the path hides a '..' segment\\n\" if !{ var(txn.to) -m found } "
			"{ path,%s,concat(/) -m sub /../ /..\\\\ /..; \\\\../ \\\\..\\\\ \\\\..; "
			"}\n",
			decodings[i]);
}

/* Tries the host, its wildcard, and for a host without any route the default route. */
static void select_route(struct strbuf *out, const struct render *render)
{
	_cleanup_free_ char *unknown =
		xasprintf(UNLESS_FOUND
			  " or { var(txn.host),concat(@known),map_str(%s) -m found } or "
			  "{ var(txn.host),field(2,.,0),concat(@wildcard),map_str(%s) -m found }",
			  render->map, render->map);

	rule(out, "unset-var(txn.to) unless { var(txn.to),field(2,|) -m beg raw }");
	normalize(out);
	find(out, render, "%[var(txn.host)]", UNLESS_FOUND);
	find(out, render, "*.%[var(txn.host),field(2,.,0)]", UNLESS_FOUND);
	find(out, render, ROUTE_DEFAULT_HOST, unknown);
	rule(out, "return status 404 " PLAIN
		  "lf-string \"nothing is routed at host '%[var(txn.host)]', path '%[path]'\\n\" "
		  "unless { var(txn.to) -m sub | }");
}

static void strip(struct strbuf *out)
{
	for (int i = 1; i <= STRIP_MAX; i++) {
		strbuf_printf(out,
			      "\thttp-request set-header X-Forwarded-Prefix "
			      "%%[req.fhdr(x-forwarded-prefix)]%%[path,field(1,/,%d)] "
			      "if { var(txn.options),field(1,:) %d }\n",
			      i + 1, i);
		strbuf_printf(out,
			      "\thttp-request set-path \"/%%[path,field(%d,/,0)]\" "
			      "if { var(txn.options),field(1,:) %d }\n",
			      i + 2, i);
	}
}

void rules_render(struct strbuf *out, const struct render *render)
{
	accept_usual(out, render);
	accept_for_successor(out);
	rules_render_fallback_http(out, render);
	refuse(out, render);
	remove_headers(out, render);
	rule(out, "set-var(txn.host) req.fhdr(host),host_only,rtrim(.)");
	strbuf_printf(out, "\thttp-request set-var(txn.to) var(txn.host),concat(/),map_str(%s)\n",
		      render->map);
	rule(out, "allow if { var(txn.to),field(2,|) raw }");
	rules_render_challenge(out, render);
	select_route(out, render);
	rule(out, "allow if { var(txn.to),field(2,|) 0 }");
	rule(out, "set-var(txn.options) var(txn.to),field(2,|),field(1,~)");
	rules_render_options(out, render);
	strip(out);
	rules_render_last(out, render);
	strbuf_puts(out, "\tuse_backend " SUCCESSOR " if { stopping }\n");
	rules_render_fallback_choice(out, render);
	strbuf_puts(out, "\tuse_backend %[var(txn.to),field(1,|)]\n");
}

/* Many services read only one line of X-Forwarded-For, and `option forwardfor` adds another. */
static void add_client(struct strbuf *out, const struct render *render)
{
	if (!render_trusts(render)) {
		strbuf_puts(out, "\toption forwardfor\n");
		return;
	}
	strbuf_puts(out, "\thttp-request set-header X-Forwarded-For \"");
	for (int i = FORWARDED_LINES; i > 0; i--)
		strbuf_printf(out, "%%[req.fhdr(x-forwarded-for,-%d),concat(', ')]", i);
	strbuf_puts(out, "%[src]\"\n");
}

/* The scheme follows from the port, which also a request from an old process keeps. */
static void add_scheme(struct strbuf *out, const struct render *render)
{
	const char *absent =
		render_trusts(render) ? " !{ req.fhdr(x-forwarded-proto) -m found }" : "";

	if (!render->https) {
		strbuf_printf(out, "\thttp-request add-header X-Forwarded-Proto http%s\n",
			      *absent ? " unless { req.fhdr(x-forwarded-proto) -m found }" : "");
		return;
	}
	for (int secure = 0; secure <= 1; secure++) {
		strbuf_printf(out, "\thttp-request add-header X-Forwarded-Proto %s{ dst_port",
			      secure ? "https if " : "http if !");
		render_https_ports(out, render);
		strbuf_printf(out, " }%s\n", absent);
	}
}

/* A client's own id stays, because some APIs must return it. */
static void add_id(struct strbuf *out)
{
	rule(out, "add-header X-Request-Id " REQUEST_ID
		  " if { date(0,us),set-var(txn.began) -m found } !{ "
		  "req.fhdr(x-request-id,1),set-var(txn.id) -m found }");
}

/* These rules follow one that ends the usual request with HTTP/1.1. */
static void check_http2(struct strbuf *out)
{
	rule(out,
	     "set-nice " GRPC_NICE
	     " if { fc_http_major ge 2 } { req.fhdr(content-type) -i -m beg application/grpc }");
	rules_render_uploads(out);
}

/* Active requests are counted per namespace, so that one namespace cannot exhaust HAProxy's
 * resources. Counting is skipped while there are too few connections to reach the limit. */
void rules_render_service(struct strbuf *out, const struct render *render)
{
	_cleanup_free_ char *usual =
		xasprintf("{ fe_conn(" FRONTEND ") le %lld } !{ var(txn.timeout) -m found }",
			  (long long)render->connections / STREAMS_MAX);

	strbuf_puts(out,
		    "\thttp-response set-nice " STREAM_NICE " if !{ internal.htx.has_eom } "
		    "{ res.fhdr(content-type) -i -m beg text/event-stream application/grpc }\n");
	add_id(out);
	add_client(out, render);
	add_scheme(out, render);
	strbuf_printf(out, "\thttp-request add-header X-Forwarded-Host %%[" HOST "]%s\n",
		      render_trusts(render) ? " unless { req.fhdr(x-forwarded-host) -m found }"
					    : "");
	strbuf_printf(out, "\thttp-request allow if { fc_http_major 1 } %s\n", usual);
	check_http2(out);
	strbuf_printf(out, "\thttp-request allow if %s\n", usual);
	rule(out, "set-timeout server var(txn.timeout) if { var(txn.timeout) -m found }");
	rule(out, "track-sc0 var(txn.to),field(3,|),field(1,/) table namespaces");
	strbuf_printf(out,
		      "\thttp-request return status 503 " PLAIN "string \"this site has %lld "
		      "requests in progress, which is its limit\\n\" if { sc0_conn_cur gt %lld }\n",
		      (long long)render->connections, (long long)render->connections);
}
