/* Tests when other containers prevent a takeover, and which steps are printed for a proxy. */
#include "tests/lib/takeover-rows.h"

#define OTHER(image, more) "{'neighbours':[{'name':'o','image':'" image "'" more "}]}"
#define EDGE ",'network':'edge'"
#define PORT(number) ",'ports':[{'port':" #number ",'protocol':'tcp'}]"
#define SERVICE(more) "{'namespace':'shop','services':{'web':{'image':'i'" more "}}}"
#define ROUTED SERVICE(",'routes':[{'http':{'port':'http','hosts':['shop.test']}}]")
#define PLAIN SERVICE(",'routes':[{'tcp':{'port':'http','listen':3000}}]")

static const struct row {
	const char *name, *findings, *manifest;
	const char *refusal, *line; /* parts of them, or NULL for none */
	const char *absent;	    /* from the lines */
	bool accepts;
} rows[] = {
	{ "a neighbour is refused", OTHER("i", EDGE), ROUTED,
	  .refusal =
		  "container o and the project would no longer reach each other in network edge" },
	{ "unless it is accepted", OTHER("i", EDGE), ROUTED, .accepts = true },
	{ "a container with another port is none", OTHER("i", PORT(81)), ROUTED, .refusal = NULL },
	{ "nor is port 80 of UDP a proxy's", OTHER("i", ",'ports':[{'port':80,'protocol':'udp'}]"),
	  ROUTED, .refusal = NULL },
	{ "a proxy is named with its steps",
	  OTHER("caddy:2", EDGE PORT(80) ",'directory':'/srv/p'"), ROUTED,
	  "the proxy o would no longer reach the project in network edge", "in /srv/p",
	  .absent = "Traefik" },
	{ "which have its settings",
	  OTHER("traefik", EDGE PORT(443) ",'gateways':['10.0.0.1','10.0.1.1']"), ROUTED,
	  "the proxy o", "trustedIPs=10.0.0.1,10.0.1.1", .absent = "a route in" },
	{ "or those of all proxies", OTHER("i", EDGE PORT(80)), ROUTED, "the proxy o",
	  .line = "set_real_ip_from 127.0.0.1;" },
	{ "Nginx Proxy Manager gets files of its own",
	  OTHER("jc21/nginx-proxy-manager:2", EDGE PORT(80)), ROUTED, "the proxy o",
	  "/data/nginx/custom/http.conf", .absent = "in each `listen`" },
	{ "and ask for missing routes", OTHER("i", EDGE PORT(80)), PLAIN, "the proxy o",
	  .line = "a route in" },
	{ "a proxy without HTTPS gets no fallback for it", OTHER("i", EDGE PORT(80)), ROUTED,
	  "the proxy o", ":80", .absent = "18443" },
	{ "one with HTTPS does", OTHER("i", EDGE PORT(443)), ROUTED, "the proxy o",
	  .line = "gateway-fallback-https" },
	{ "a proxy may be accepted", OTHER("i", EDGE PORT(80)), ROUTED, .accepts = true },
	{ "it goes on using published ports", OTHER("i", PORT(80)), PLAIN, .refusal = NULL },
	{ "but keeps routes from being served", OTHER("i", PORT(80)), ROUTED,
	  "keeps the gateway from", .line = "gateway-fallback-http" },
	{ "behind the gateway, it is only named", OTHER("i", EDGE PORT(8080)), ROUTED,
	  .line = "a route for each of its hosts" },
	{ "also with only its HTTPS port", OTHER("i", EDGE PORT(8443)), ROUTED,
	  .line = "a route for each" },
	{ "unless the project has no route", OTHER("i", EDGE PORT(8080)), PLAIN,
	  .refusal = "give each of its hosts a route" },
	{ "which may be accepted", OTHER("i", EDGE PORT(8080)), PLAIN, .accepts = true },
	{ "and does not matter without a shared network", OTHER("i", PORT(8080)), PLAIN,
	  .refusal = NULL },
};

static void try_row(const struct row *row, const json_t *fallback)
{
	_cleanup_(project_clear) struct project project = {
		.manifest = decode(&manifest_schema, row->manifest),
		.takeover = { .found = decode(&takeover_schema, "{'machine':'m1'}"),
			      .accepts_neighbours = row->accepts },
	};
	_cleanup_(takeover_findings_freep) struct takeover_findings *findings =
		decode(&takeover_findings_schema, row->findings);
	_cleanup_(plan_freep) struct plan *plan = codec_new(&plan_schema);
	_cleanup_(strv_freep) char **lines = neighbours_judge(&project, findings, fallback, plan);
	_cleanup_free_ char *text = strv_join(lines, "\n");
	const bool has_line = row->line ? strstr(text, row->line) != NULL : !lines;

	is_refused(plan, row->refusal, row->name);
	if (!ok(has_line && !(row->absent && strstr(text, row->absent)), "its lines"))
		tap_show("lines", text);
}

static const struct later_row {
	const char *name, *certificate, *host;
	const char *moved; /* the hosts that need status 421, or NULL for no steps */
	const char *order; /* the end of certbot's command, or NULL for none */
} later_rows[] = {
	{ "a certificate of other hosts needs no step", "a.test b.test", "shop.test",
	  .moved = NULL },
	{ "nor does one of only that host", "shop.test", "shop.test", .moved = NULL },
	{ "nor a default route", "a.test *.test", "*", .moved = NULL },
	{ "a shared one is ordered again", "a.test Shop.test b.test", "shop.test",
	  "requests for shop.test over", "port 8080 --cert-name NAME -d a.test,b.test &&" },
	{ "a wildcard needs only the status", "*.site.test", "shop.site.test",
	  .moved = "requests for shop.site.test over" },
	{ "and covers one label", "*.site.test", "a.shop.site.test", .moved = NULL },
	{ "a wildcard route takes the names below it", "a.site.test b.test", "*.site.test",
	  "requests for a.site.test over", "-d b.test &&" },
};

static void try_later(const struct later_row *row)
{
	_cleanup_free_ char *source = xasprintf(
		SERVICE(",'routes':[{'http':{'port':'http','hosts':['%s']}}]"), row->host);
	_cleanup_(manifest_freep) struct manifest *manifest = decode(&manifest_schema, source);
	_cleanup_json_ json_t *fallback = json_pack("{s:s, s:[s]}", "http", "127.0.0.1:8080",
						    "certificates", row->certificate);
	_cleanup_(strv_freep) char **lines = neighbours_later_steps(manifest, fallback);
	_cleanup_free_ char *text = strv_join(lines, "\n");

	if (!ok((row->moved ? strstr(text, row->moved) != NULL : !lines) &&
			(row->order ? strstr(text, row->order) != NULL : !strstr(text, "certbot")),
		"%s", row->name))
		tap_show("lines", text);
}

int main(void)
{
	_cleanup_json_ json_t *fallback =
		json_pack("{s:s, s:s}", "http", "127.0.0.1:8080", "https", "[::1]:8443");

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_row(&rows[i], fallback);
	for (size_t i = 0; i < ARRAY_SIZE(later_rows); i++)
		try_later(&later_rows[i]);
	return tap_done();
}
