/* Decides whether a takeover would cut other containers off from the project, and lists the steps
 * that put the server's proxy behind the gateway (pure decision). */
#include "ployzctl/app/project/project.h"

#define HTTP_PORT 80
#define HTTPS_PORT 443
#define MOVED_HTTP "127.0.0.1:18080"
#define MOVED_HTTPS "127.0.0.1:18443"
#define NEXT_ROUTES "give each of its hosts a route in `x-ployz`"
#define NEXT_ACCEPT "add --accept-neighbours"

static bool has_port(const struct neighbour *neighbour, int64_t port)
{
	for (size_t i = 0; i < neighbour->n_ports; i++)
		if (neighbour->ports[i].port == port &&
		    neighbour->ports[i].protocol == PROTOCOL_TCP)
			return true;
	return false;
}

static bool is_fallback(const struct neighbour *neighbour, const json_t *fallback, const char *key)
{
	const char *colon = strrchr(json_string_value(json_object_get(fallback, key)) ?: "", ':');

	return colon && has_port(neighbour, strtoll(colon + 1, NULL, 10));
}

static bool has_http_routes(const struct manifest *manifest)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		for (size_t j = 0; j < manifest->services[i].n_routes; j++)
			if (manifest->services[i].routes[j].http)
				return true;
	return false;
}

/* --- the steps */

static void _printf_(2, 3) add_line(char ***lines, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	strv_push(lines, xvasprintf(format, args));
	va_end(args);
}

static void add_caddy(char ***lines, char *const *senders)
{
	_cleanup_free_ char *list = strv_join(senders, "/32 ");

	add_line(lines,
		 "     Caddy 2.7 or later, in the global options at the top of its Caddyfile:");
	add_line(lines, "       servers {");
	add_line(lines, "         listener_wrappers {");
	add_line(lines, "           proxy_protocol {");
	add_line(lines, "             allow %s/32", list);
	add_line(lines, "           }");
	add_line(lines, "           tls");
	add_line(lines, "         }");
	add_line(lines, "       }");
	add_line(lines, "     and this empty site, without which port 80 ignores those options:");
	add_line(lines, "       http:// {");
	add_line(lines, "       }");
}

static void add_traefik(char ***lines, char *const *senders)
{
	_cleanup_free_ char *list = strv_join(senders, ",");

	add_line(lines, "     Traefik, with the names of its two entry points:");
	add_line(lines, "       --entryPoints.web.proxyProtocol.trustedIPs=%s", list);
	add_line(lines, "       --entryPoints.websecure.proxyProtocol.trustedIPs=%s", list);
}

static void add_nginx(char ***lines, char *const *senders)
{
	add_line(lines, "     nginx, with `proxy_protocol` in each `listen`, and in `http`:");
	for (char *const *sender = senders; *sender; sender++)
		add_line(lines, "       set_real_ip_from %s;", *sender);
	add_line(lines, "       real_ip_header proxy_protocol;");
}

/* nginx applies the protocol of one `listen` to all servers with that port. */
static void add_manager(char ***lines)
{
	add_line(lines, "     Nginx Proxy Manager has no setting for it, so add to its "
			"/data/nginx/custom/http.conf:");
	add_line(lines, "       server { listen 80 proxy_protocol; listen 443 ssl proxy_protocol; "
			"server_name ployz.invalid; ssl_reject_handshake on; }");
	add_line(lines, "     and to server_proxy.conf in that directory:");
	add_line(lines, "       real_ip_header proxy_protocol;");
}

/* An image with an unknown name gets the settings of all proxies. */
static void add_settings(char ***lines, const struct neighbour *proxy)
{
	static const struct {
		const char *word;
		void (*add)(char ***lines, char *const *senders);
	} kinds[] = { { "caddy", add_caddy }, { "traefik", add_traefik }, { "nginx", add_nginx } };
	static char *const loopback[] = { "127.0.0.1", NULL };
	bool is_known = false;

	if (strstr(proxy->image, "nginx-proxy-manager")) {
		add_manager(lines);
		return;
	}
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		is_known |= strstr(proxy->image, kinds[i].word) != NULL;
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		if (!is_known || strstr(proxy->image, kinds[i].word))
			kinds[i].add(lines, proxy->gateways ?: loopback);
}

static void add_steps(char ***lines, const struct project *project, const struct neighbour *proxy)
{
	add_line(lines,
		 "The proxy %s has the web ports of machine %s. To keep it for the hosts without a "
		 "route, do this there:",
		 proxy->name, project->takeover.found->machine);
	add_line(lines, "  1. Add these lines to /etc/ployz/ployz.conf, and run `systemctl restart "
			"ployz-routed ployz-placerd`:");
	add_line(lines, "       gateway-fallback-http = " MOVED_HTTP);
	if (has_port(proxy, HTTPS_PORT))
		add_line(lines, "       gateway-fallback-https = " MOVED_HTTPS);
	add_line(lines, "  2. Make the proxy accept the PROXY protocol.");
	add_settings(lines, proxy);
	add_line(lines, "  3. Replace its ports 80 and 443, also those of UDP, with these:");
	add_line(lines, "       " MOVED_HTTP ":80");
	if (has_port(proxy, HTTPS_PORT))
		add_line(lines, "       " MOVED_HTTPS ":443");
	if (proxy->directory)
		add_line(lines,
			 "  4. Run `docker compose up -d` in %s, which interrupts its sites.",
			 proxy->directory);
	else
		add_line(lines, "  4. Create its container again, which interrupts its sites.");
	add_line(lines, "When all its hosts have routes, remove the lines of step 1, restart those "
			"daemons, and stop the proxy.");
	if (!has_http_routes(project->manifest))
		add_line(lines, "In this project, " NEXT_ROUTES ".");
}

/* --- the verdicts */

/* A proxy without a shared network reaches the project through its published ports, which stay. */
static void judge_proxy(char ***lines, const struct project *project, const struct neighbour *proxy,
			struct plan *plan)
{
	const bool has_routes = has_http_routes(project->manifest);

	if ((!proxy->network && !has_routes) || project->takeover.accepts_neighbours)
		return;
	add_steps(lines, project, proxy);
	if (proxy->network)
		takeover_refuse(
			plan,
			"follow the steps above; if the project has no site there, " NEXT_ACCEPT,
			"the proxy %s would no longer reach the project in network %s", proxy->name,
			proxy->network);
	else
		takeover_refuse(plan,
				"follow the steps above; to deploy with routes that are not "
				"served, " NEXT_ACCEPT,
				"the proxy %s keeps the gateway from serving the project's routes",
				proxy->name);
}

static void judge_fallback(char ***lines, const struct project *project,
			   const struct neighbour *proxy, struct plan *plan)
{
	if (has_http_routes(project->manifest))
		add_line(lines,
			 "warning: the proxy %s will no longer reach this project; "
			 "check that the plan has a route for each of its hosts",
			 proxy->name);
	else if (!project->takeover.accepts_neighbours)
		takeover_refuse(plan, NEXT_ROUTES "; if it has no site there, " NEXT_ACCEPT,
				"the proxy %s would no longer reach the project in network %s",
				proxy->name, proxy->network);
}

char **neighbours_judge(const struct project *project, const struct takeover_findings *findings,
			const json_t *fallback, struct plan *plan)
{
	char **lines = NULL;

	for (size_t i = 0; i < findings->n_neighbours; i++) {
		const struct neighbour *other = &findings->neighbours[i];

		if (has_port(other, HTTP_PORT) || has_port(other, HTTPS_PORT))
			judge_proxy(&lines, project, other, plan);
		else if (!other->network)
			continue;
		else if (is_fallback(other, fallback, "http") ||
			 is_fallback(other, fallback, "https"))
			judge_fallback(&lines, project, other, plan);
		else if (!project->takeover.accepts_neighbours)
			takeover_refuse(
				plan,
				"publish the ports that they use; if they use none, " NEXT_ACCEPT,
				"container %s and the project would no longer reach each other in "
				"network %s",
				other->name, other->network);
	}
	return lines;
}

/* --- the certificates of the fallback */

static bool covers(const char *name, const char *host)
{
	return strcasecmp(name, host) == 0 ||
	       (*name == '*' && strcasecmp(name + 1, strchrnul(host, '.')) == 0);
}

static void add_shared(char ***lines, char *const *hosts, const char *certificate, const char *port)
{
	_cleanup_(strv_freep) char **names = strv_split(certificate, " "), **moved = NULL,
				   **kept = NULL;
	_cleanup_free_ char *list = NULL, *options = NULL;

	for (char **name = names; name && *name; name++) {
		bool stays = true;

		for (char *const *host = hosts; host && *host; host++) {
			if (covers(*name, *host))
				strv_push_unique(&moved, xstrdup(*host));
			else if (covers(*host, *name))
				strv_push_unique(&moved, xstrdup(*name));
			stays &= !covers(*host, *name);
		}
		if (stays)
			strv_push(&kept, xstrdup(*name));
	}
	if (!moved || !kept)
		return;
	list = strv_join(moved, ", ");
	options = strv_join(kept, ",");
	add_line(lines,
		 "The kept proxy has one certificate for %s and %s. After the takeover:", options,
		 list);
	add_line(lines,
		 "  - Browsers send requests for %s over their HTTP/2 connections to that "
		 "proxy, unless it answers with status 421:",
		 list);
	add_line(lines, "      nginx: in the `server` of such a host, replace each `location` with "
			"`return 421;`, and reload");
	add_line(lines, "      Caddy: add `strict_sni_host on` to the global option `servers`, and "
			"reload");
	add_line(lines, "      others: see \"Keep an existing proxy\" in the manual");
	if (strv_count(kept) == strv_count(names) || strchr(certificate, '*'))
		return;
	add_line(lines,
		 "  - Its renewal fails as a whole, so order it again without %s. With "
		 "`certbot --nginx` on the host, take NAME from `certbot certificates`:",
		 list);
	add_line(lines,
		 "      certbot certonly --nginx --http-01-port %s --cert-name NAME -d %s && "
		 "nginx -s reload",
		 port, options);
}

char **neighbours_later_steps(const struct manifest *manifest, const json_t *fallback)
{
	const char *port = strrchr(json_string_value(json_object_get(fallback, "http")) ?: "", ':');
	_cleanup_(strv_freep) char **hosts = NULL;
	const json_t *certificate = NULL;
	char **lines = NULL;
	size_t at = 0;

	for (size_t i = 0; i < manifest->n_services; i++)
		for (size_t j = 0; j < manifest->services[i].n_routes; j++) {
			const struct http_route *route = manifest->services[i].routes[j].http;

			for (char **host = route ? route->hosts : NULL; host && *host; host++)
				if (!streq(*host, ROUTE_DEFAULT_HOST))
					strv_push_unique(&hosts, xstrdup(*host));
		}
	json_array_foreach (json_object_get(fallback, "certificates"), at, certificate)
		add_shared(&lines, hosts, json_string_value(certificate) ?: "",
			   port ? port + 1 : "80");
	return lines;
}
