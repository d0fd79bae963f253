/* Rules for the fallback (pure): pass the hosts without a route to another proxy of this machine.
 *
 * The map has a key for each host and each wildcard with a route, so a host changes sides with one
 * command, and without a reload. */
#include "routed/haproxy.h"

#define MARK_UNROUTED                                                                         \
	"set-var(txn.fallback) bool(1) unless { var(txn.host),concat(@known),map_str(%s) -m " \
	"found } or { var(txn.host),field(2,.,0),concat(@wildcard),map_str(%s) -m found }\n"

/* The request stays as the client has sent it. If the gateway has ended its TLS, the client has
 * reused the connection of a host with a route, and opens another one after status 421. */
void rules_render_fallback_http(struct strbuf *out, const struct render *render)
{
	if (!render->fallback.http && !render->fallback.https)
		return;
	strbuf_printf(out,
		      "\thttp-request set-var(txn.host) req.fhdr(host),host_only,rtrim(.)\n"
		      "\thttp-request " MARK_UNROUTED,
		      render->map, render->map);
	if (render->https && render->fallback.https)
		strbuf_puts(out, "\thttp-request return status 421 content-type text/plain string "
				 "\"this host needs a TLS connection of its own\\n\"" IF_UNROUTED
				 " secure\n");
	if (render->fallback.http)
		strbuf_printf(out, "\thttp-request allow" IF_UNROUTED "%s\n",
			      render->https ? " !secure" : "");
}

void rules_render_fallback_choice(struct strbuf *out, const struct render *render)
{
	if (render->fallback.http)
		strbuf_printf(out, "\tuse_backend " FALLBACK_HTTP IF_UNROUTED "%s\n",
			      render->https ? " !secure" : "");
}

/* The table is the only place in which HAProxy shows the server name of a connection. */
void rules_render_fallback_tls(struct strbuf *out, const struct render *render)
{
	if (!render->fallback.https)
		return;
	strbuf_printf(
		out,
		"\ttcp-request content " MARK_UNROUTED
		"\ttcp-request content unset-var(txn.to)" IF_UNROUTED "\n"
		"\ttcp-request content set-var-fmt(txn.key) "
		"%%[fc_src]:%%[fc_src_port]/%%[var(txn.host)]" IF_UNROUTED "\n"
		"\ttcp-request content track-sc0 var(txn.key) table " FALLBACK_HTTPS IF_UNROUTED
		"\n",
		render->map, render->map);
}

static void render_backend(struct strbuf *out, const struct fallback *fallback, const char *name,
			   const char *address)
{
	strbuf_printf(out,
		      "backend %s from common\n"
		      "\ttimeout server 1h\n"
		      "\tserver fallback %s%s\n",
		      name, address, fallback->proxy_protocol ? " send-proxy" : "");
}

/* The servers have no check, so a request waits while the proxy restarts. */
void rules_render_fallback_backends(struct strbuf *out, const struct render *render)
{
	const struct fallback *fallback = &render->fallback;

	if (fallback->http) {
		render_backend(out, fallback, FALLBACK_HTTP, fallback->http);
		rules_render_uploads(out);
	}
	if (!fallback->https)
		return;
	render_backend(out, fallback, FALLBACK_HTTPS, fallback->https);
	strbuf_puts(out, "\tmode tcp\n"
			 "\tstick-table type string len 320 size 100k expire 1s store conn_cur\n"
			 "\tstick store-request var(txn.host) table " FALLBACK_HOSTS "\n"
			 "backend " FALLBACK_HOSTS " from common\n"
			 "\tstick-table type string len 256 size 256 expire 1m\n");
}
