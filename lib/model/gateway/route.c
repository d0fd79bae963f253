/* Route keys and claims, and the schemas of the requests to routed and dnsd. */
#include "lib/model/gateway/route.h"

#include <ctype.h>
#include <strings.h>

#include "lib/base/str.h"

static int hex_value(char c)
{
	if (c >= '0' && c <= '9')
		return c - '0';
	return c >= 'A' && c <= 'F' ? c - 'A' + 10 : -1;
}

char *route_token_decode(const char *token)
{
	_cleanup_(strbuf_clear) struct strbuf key = STRBUF_INIT;

	for (const char *p = token; *p; p++) {
		int high, low;
		char c;

		if (*p != '%') {
			strbuf_add(&key, p, 1);
			continue;
		}
		high = hex_value(p[1]);
		low = high < 0 ? -1 : hex_value(p[2]);
		if (low < 0)
			return NULL;
		c = (char)(high << 4 | low);
		if (!c)
			return NULL;
		strbuf_add(&key, &c, 1);
		p += 2;
	}
	return strbuf_steal(&key);
}

bool route_claim_valid(const struct route_claim *claim, const struct head *head)
{
	if (!head || !streq(head->ns, claim->ns))
		return false;
	if (head->open && streq(head->open->deploy, claim->deploy) &&
	    head->open->epoch == claim->epoch)
		return true;
	for (size_t i = 0; i < head->n_routes; i++) {
		const struct head_route *route = &head->routes[i];

		if (streq(route->key, claim->key))
			return true;
		if (route->host && !strchr(claim->key, '/') && !strcasecmp(route->host, claim->key))
			return true;
	}
	return false;
}

bool route_host_covers(const char *host, const char *other)
{
	size_t suffix, length;

	if (strncmp(host, "*.", 2) != 0)
		return strcasecmp(host, other) == 0;
	suffix = strlen(host + 1);
	length = strlen(other);
	return length > suffix && strcasecmp(other + length - suffix, host + 1) == 0;
}

char **route_claim_keys(const struct head *head)
{
	char **keys = NULL;

	for (size_t i = 0; i < head->n_routes; i++) {
		const struct head_route *route = &head->routes[i];

		if (route->host) {
			_cleanup_free_ char *whole = route_key_http(route->host, NULL);

			/* Strip the slash from the key `host/` to get the lower-case host. */
			strv_push_unique(&keys, xstrndup(whole, strlen(whole) - 1));
			if (streq(whole, route->key))
				continue;
		}
		strv_push_unique(&keys, xstrdup(route->key));
	}
	return keys;
}

static const struct codec_field route_claim_fields[] = {
	FIELD(struct route_claim, key, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "host, host/path or tcp/port"),
	FIELD_KEY(struct route_claim, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct route_claim, deploy, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct route_claim, epoch, CODEC_INT, .flags = CODEC_REQUIRED, .max = EPOCH_MAX),
	FIELD(struct route_claim, generation, CODEC_INT, .max = EPOCH_MAX,
	      .note = "generation of the store"),
	FIELD(struct route_claim, at, CODEC_STRING),
	FIELD(struct route_claim, nonce, CODEC_STRING, .note = "identifies this write"),
	FIELD(struct route_claim, writes, CODEC_INT, .flags = CODEC_OMIT, .max = EPOCH_MAX,
	      .note = "number of entries for this key, including this one"),
	FIELD_END,
};
const struct codec_schema route_claim_schema = SCHEMA(route_claim);

static const struct codec_field applied_request_fields[] = {
	FIELD_KEY(struct applied_request, ns, "namespace", CODEC_NAME,
		  .note = "namespace whose entries must have been applied; absent: all namespaces"),
	FIELD(struct applied_request, wanted, CODEC_STRUCT, .schema = &watermark_schema),
	FIELD_END,
};
const struct codec_schema applied_request_schema = SCHEMA(applied_request);

static const struct codec_field applied_fields[] = {
	FIELD(struct applied, applied, CODEC_STRUCT, .schema = &watermark_schema),
	FIELD(struct applied, stale_since, CODEC_STRING,
	      .note = "when the state became stale; absent if the state is current"),
	FIELD(struct applied, held, CODEC_STRING,
	      .note = "which of the namespace's entries is held back, and why"),
	FIELD(struct applied, unserved, CODEC_STRV,
	      .note = "routes of the namespace that are not served, and why"),
	FIELD_END,
};
const struct codec_schema applied_schema = SCHEMA(applied);

static const struct codec_field drained_request_fields[] = {
	FIELD(struct drained_request, instances, CODEC_STRV, .flags = CODEC_REQUIRED),
	FIELD(struct drained_request, wanted, CODEC_STRUCT, .schema = &watermark_schema,
	      .note = "watermark that the gateway must apply before connections are counted"),
	FIELD(struct drained_request, wait_ms, CODEC_INT,
	      .note = "maximum time to wait before answering"),
	FIELD(struct drained_request, streams_ms, CODEC_INT, .flags = CODEC_OMIT, .max = INT32_MAX,
	      .note = "a shorter time to wait for WebSockets and event streams"),
	FIELD_END,
};
const struct codec_schema drained_request_schema = SCHEMA(drained_request);

static const struct codec_field drained_fields[] = {
	FIELD(struct drained, connections, CODEC_INT, .note = "number of remaining connections"),
	FIELD(struct drained, only_streams, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "all of them are WebSockets or event streams"),
	FIELD_END,
};
const struct codec_schema drained_schema = SCHEMA(drained);

const char *const route_server_state_names[] = { "down",	"drain",    "held", "ready",
						 "unreachable", "returned", NULL };
static const struct codec_field route_server_fields[] = {
	FIELD(struct route_server, instance, CODEC_STRING),
	FIELD(struct route_server, machine, CODEC_STRING),
	FIELD(struct route_server, address, CODEC_STRING, .note = "ip:port"),
	FIELD(struct route_server, state, CODEC_ENUM, .names = route_server_state_names),
	FIELD(struct route_server, connections, CODEC_INT),
	FIELD(struct route_server, reserve, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "ready, but unused while a server in the gateway's region works"),
	FIELD(struct route_server, failing, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "ready, but unused until it accepts a connection again"),
	FIELD(struct route_server, unready, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it fails its probes, and counts as ready because no other server is"),
	FIELD_END,
};
static const struct codec_schema route_server_schema = SCHEMA(route_server);

static const struct codec_field route_view_fields[] = {
	FIELD(struct route_view, key, CODEC_STRING, .note = "host and path, or tcp/port"),
	FIELD(struct route_view, kind, CODEC_STRING, .note = "http, tcp"),
	FIELD_KEY(struct route_view, ns, "namespace", CODEC_STRING),
	FIELD(struct route_view, service, CODEC_STRING),
	FIELD(struct route_view, port, CODEC_STRING),
	FIELD(struct route_view, strip, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD_LIST(struct route_view, servers, n_servers, CODEC_LIST, &route_server_schema),
	FIELD(struct route_view, error, CODEC_STRING, .note = "why the route is not served"),
	FIELD(struct route_view, tls, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct route_view, serial, CODEC_STRING, .note = "of the certificate in use"),
	FIELD(struct route_view, lacks, CODEC_STRING,
	      .note = "what the gateway still needs for HTTPS or `auth`"),
	FIELD(struct route_view, paused, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct route_view, recent_errors, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "its recent errors on this gateway exceed its limit, or a replica fails"),
	FIELD_END,
};
static const struct codec_schema route_view_schema = SCHEMA(route_view);

static const struct codec_field routes_request_fields[] = {
	FIELD(struct routes_request, brief, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "each route lists only its first server of each state"),
	FIELD_END,
};
const struct codec_schema routes_request_schema = SCHEMA(routes_request);

static const struct codec_field route_list_fields[] = {
	FIELD(struct route_list, applied, CODEC_STRUCT, .schema = &watermark_schema),
	FIELD(struct route_list, stale_since, CODEC_STRING,
	      .note = "when the state became stale; absent if the state is current"),
	FIELD(struct route_list, proxy_error, CODEC_STRING,
	      .note = "why HAProxy is not serving any routes; absent if HAProxy is responding"),
	FIELD(struct route_list, settings_error, CODEC_STRING,
	      .note = "why HAProxy still has earlier settings"),
	FIELD(struct route_list, http, CODEC_STRING,
	      .note = "first ADDRESS:PORT of the gateway for HTTP"),
	FIELD(struct route_list, https, CODEC_STRING, .note = "the same for HTTPS"),
	FIELD_LIST(struct route_list, routes, n_routes, CODEC_LIST, &route_view_schema),
	FIELD_END,
};
const struct codec_schema route_list_schema = SCHEMA(route_list);

static const struct codec_field resolve_request_fields[] = {
	FIELD(struct resolve_request, name, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct resolve_request, type, CODEC_STRING, .text = "A", .note = "A, AAAA, SRV, TXT"),
	FIELD_KEY(struct resolve_request, ns, "namespace", CODEC_STRING,
		  .note = "namespace of the caller"),
	FIELD_END,
};
const struct codec_schema resolve_request_schema = SCHEMA(resolve_request);

static const struct codec_field resolve_record_fields[] = {
	FIELD(struct resolve_record, name, CODEC_STRING),
	FIELD(struct resolve_record, type, CODEC_STRING),
	FIELD(struct resolve_record, ttl, CODEC_INT, .note = "seconds"),
	FIELD(struct resolve_record, data, CODEC_STRING),
	FIELD_END,
};
static const struct codec_schema resolve_record_schema = SCHEMA(resolve_record);

static const struct codec_field resolved_fields[] = {
	FIELD(struct resolved, status, CODEC_STRING,
	      .note = "NOERROR, NXDOMAIN, SERVFAIL, REFUSED, FORWARDED"),
	FIELD(struct resolved, why, CODEC_STRING),
	FIELD_LIST(struct resolved, records, n_records, CODEC_LIST, &resolve_record_schema),
	FIELD(struct resolved, applied, CODEC_STRUCT, .schema = &watermark_schema),
	FIELD(struct resolved, stale_since, CODEC_STRING,
	      .note = "when the state became stale; absent if the state is current"),
	FIELD_END,
};
const struct codec_schema resolved_schema = SCHEMA(resolved);
