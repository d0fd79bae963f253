/* routed: options, startup and shutdown. */
#include "routed/routed.h"
#include "lib/base/address.h"

#define SUMMARY "configures the HAProxy gateway from the committed routes"

static const struct config_row rows[] = {
	DAEMON_ROWS(struct routed_config, daemon, "routed"),
	{ "prepare", CONFIG_BOOL, offsetof(struct routed_config, prepare), NULL, NULL,
	  "write haproxy.cfg from the last known routes and exit\n"
	  "It exits with 1 if another program uses an address of `gateway-http`.",
	  0, 0 },
	{ "gateway-http", CONFIG_STRV, offsetof(struct routed_config, gateway_http), "*:80",
	  "ADDRESS:PORT", "address on which the gateway accepts HTTP; may be given several times",
	  0, 0 },
	{ "gateway-https", CONFIG_STRV, offsetof(struct routed_config, gateway_https), NULL,
	  "ADDRESS:PORT",
	  "the same for HTTPS; default: each HTTP address, with 443 for port 80\n"
	  "The default port is 363 above that of HTTP. The gateway listens there while a route "
	  "has TLS, or with a fallback for HTTPS. Redirects lead to the port of the first "
	  "address.",
	  0, 0 },
	{ "certificates", CONFIG_STRING, offsetof(struct routed_config, certificates),
	  SUPPLY_DIRECTORY, "DIR", "directory in which certd supplies the certificates", 0, 0 },
	{ "gateway-keys", CONFIG_STRING, offsetof(struct routed_config, keys), NULL, "DIR",
	  "directory on a tmpfs for HAProxy's certificates; default: tls in the run directory", 0,
	  0 },
	{ "gateway-access-log", CONFIG_BOOL, offsetof(struct routed_config, access_log), NULL, NULL,
	  "log each request and each tcp connection\n"
	  "The lines go to the journal of ployz-gateway.service, and begin with `access`. Each "
	  "has the namespace, service, instance, client address, listening port, bytes sent, "
	  "HAProxy's termination state and milliseconds. For HTTP, it adds the backend, status, "
	  "method, host and path, without the query. Lines are dropped if the journal is too "
	  "slow or reaches its rate limit.",
	  0, 0 },
	{ "gateway-passthrough", CONFIG_BOOL, offsetof(struct routed_config, passthrough), NULL,
	  NULL,
	  "stay ready to pass TLS through without a reload\n"
	  "All other TLS connections then always take a second hop inside HAProxy.",
	  0, 0 },
	{ "gateway-address", CONFIG_STRING, offsetof(struct routed_config, gateway_address), "*",
	  "ADDRESS",
	  "address on which tcp routes listen\n"
	  "`*` stands for every IPv4 address.",
	  0, 0 },
	{ "gateway-ipv6", CONFIG_STRING, offsetof(struct routed_config, gateway_ipv6), NULL,
	  "ADDRESS",
	  "IPv6 address on which the gateway also listens, with the same ports; :: for all\n"
	  "`::` applies only to the ports that are open on all IPv4 addresses, and ployzctl "
	  "`init` and ployzctl `join` set it. The option is ignored if the kernel has no IPv6. If "
	  "a port cannot be opened, the gateway keeps to IPv4 and reports a problem.",
	  0, 0 },
	{ "gateway-connections", CONFIG_INT, offsetof(struct routed_config, connections), "10000",
	  "N",
	  "maximum number of active requests and connections per namespace and per client "
	  "address\n"
	  "The range is 1 to 100000. An IPv4 /24 or an IPv6 /64 may have twice as many, and a "
	  "trusted proxy has no limit. Above the limit, requests to the namespace get 503, and "
	  "other new connections are closed.",
	  1, 100000 },
	{ "gateway-head", CONFIG_INT, offsetof(struct routed_config, head), "65536", "BYTES",
	  "maximum size of a request's headers\n"
	  "The range is 8192 to 1048576, and includes the request line. A longer request gets "
	  "431, or 400 above twice the size.",
	  8192, 1048576 },
	{ "gateway-trust", CONFIG_STRV, offsetof(struct routed_config, trust), NULL, "ADDRESS[/N]",
	  "load balancer whose client address headers are trusted; may be given several times\n"
	  "The networks of `ployzctl route trust` are trusted in addition, and have their own "
	  "setting for the PROXY protocol.",
	  0, 0 },
	{ "gateway-proxy-protocol", CONFIG_BOOL, offsetof(struct routed_config, proxy_protocol),
	  NULL, NULL,
	  "require the PROXY protocol from the trusted load balancers\n"
	  "Every connection from an address of `gateway-trust` must begin with a header of "
	  "version 1 or 2, also for tcp routes and health checks.",
	  0, 0 },
	{ "gateway-wait", CONFIG_BOOL, offsetof(struct routed_config, gateway_wait), NULL, NULL,
	  "open the HTTP ports only when a route needs them, and they are free\n"
	  "The ports never open before the commit of a takeover. With a fallback for HTTP, they "
	  "open as soon as they are free. ployzctl `init` sets this if a container has such a "
	  "port.",
	  0, 0 },
	{ "gateway-fallback-http", CONFIG_STRING, offsetof(struct routed_config, fallback.http),
	  NULL, "ADDRESS:PORT",
	  "proxy on loopback that gets the HTTP requests for hosts without a route", 0, 0 },
	{ "gateway-fallback-https", CONFIG_STRING, offsetof(struct routed_config, fallback.https),
	  NULL, "ADDRESS:PORT", "the same for TLS connections, which are passed untouched", 0, 0 },
	{ "gateway-fallback-proxy-protocol", CONFIG_BOOL,
	  offsetof(struct routed_config, fallback.proxy_protocol), "yes", NULL,
	  "send the fallback the visitor's address; with =no, it takes every visitor for a local "
	  "client\n"
	  "The fallback gets a PROXY header of version 1. Without it, the proxy's rules for "
	  "local addresses admit the whole internet, and its limits and bans apply to all "
	  "visitors together.",
	  0, 0 },
	{ "pool", CONFIG_INT, offsetof(struct routed_config, pool), "512", "N",
	  "number of HTTP services that can be routed without a reload\n"
	  "The range is 1 to 10000. Each takes about 10 KB of HAProxy's memory. Each combination "
	  "of `sticky` and `compress` in use has a pool of its own, and so do branches with a "
	  "password.",
	  1, 10000 },
	CONFIG_END,
};

static void config_freep(struct routed_config *config)
{
	config_clear(rows, config);
}

/* Returns the port, or a negative errno after logging the reason. */
static int64_t port_of(const char *option, const char *bind)
{
	_cleanup_free_ char *address = NULL;
	struct address parsed;
	int64_t port;

	/* HAProxy also accepts names, so only a numeric address can be checked here. */
	if (render_bind_parse(bind, &address, &port) >= 0 &&
	    (bind[strspn(bind, "0123456789.:")] || address_parse_listen(bind, 0, &parsed) >= 0))
		return port;
	log_error("cannot use %s '%s': it is not of the form ADDRESS:PORT", option, bind);
	return -EINVAL;
}

static int taken_ports(struct routed *routed)
{
	for (char **bind = routed->config->gateway_http; bind && *bind; bind++) {
		int64_t port = port_of("gateway-http", *bind);

		if (port < 0)
			return -EINVAL;
		*array_add(routed->taken, routed->n_taken) = port;
	}
	for (char **bind = routed->https; routed->config->fallback.https && bind && *bind; bind++)
		*array_add(routed->taken, routed->n_taken) = port_of("gateway-https", *bind);
	return 0;
}

static bool listens_at(char *const *binds, const char *host, int64_t port)
{
	for (; binds && *binds; binds++) {
		_cleanup_free_ char *own = NULL;
		int64_t own_port;

		if (render_bind_parse(*binds, &own, &own_port) >= 0 && own_port == port &&
		    addresses_overlap(own, host))
			return true;
	}
	return false;
}

/* Whoever reaches a port with the PROXY protocol can claim any address. */
static int check_fallback(const struct routed_config *config, const char *option, const char *text)
{
	_cleanup_(strv_freep) char **https =
		gateway_https_addresses(config->gateway_http, config->gateway_https);
	_cleanup_free_ char *host = NULL;
	struct address address;
	int64_t port;

	if (!text)
		return 0;
	if (render_bind_parse(text, &host, &port) < 0 ||
	    address_parse(text, ADDRESS_PORT_REQUIRED, &address) < 0 ||
	    !address_is_loopback(&address))
		log_error("cannot use %s '%s': it is not a loopback address with a port, such as "
			  "127.0.0.1:8080",
			  option, text);
	else if (listens_at(config->gateway_http, host, port) || listens_at(https, host, port))
		log_error("cannot use %s '%s': the gateway itself listens there; move the proxy to "
			  "another port",
			  option, text);
	else
		return 0;
	return -EINVAL;
}

static int check_values(const void *values)
{
	const struct routed_config *config = values;
	const char *address = config->gateway_address;

	for (char **bind = config->gateway_http; bind && *bind; bind++)
		if (port_of("gateway-http", *bind) < 0)
			return -EINVAL;
	for (char **bind = config->gateway_https; bind && *bind; bind++)
		if (port_of("gateway-https", *bind) < 0)
			return -EINVAL;
	if (strchr(address, '.') && !address[strspn(address, "0123456789.:")] &&
	    ip_family(address) == AF_UNSPEC) {
		log_error("cannot use gateway-address '%s': it is not an address without a port",
			  address);
		return -EINVAL;
	}
	if (config->gateway_ipv6 && ip_family(config->gateway_ipv6) != AF_INET6) {
		log_error("cannot use gateway-ipv6 '%s': it is not an IPv6 address without a port",
			  config->gateway_ipv6);
		return -EINVAL;
	}
	for (char **network = config->trust; network && *network; network++)
		if (!rules_network_valid(*network)) {
			log_error("cannot use gateway-trust '%s': it is neither an address nor a "
				  "network like 192.0.2.0/24",
				  *network);
			return -EINVAL;
		}
	if (check_fallback(config, "gateway-fallback-http", config->fallback.http) < 0)
		return -EINVAL;
	return check_fallback(config, "gateway-fallback-https", config->fallback.https);
}

struct routed *routed_new(struct daemon *daemon, const struct routed_config *config)
{
	struct routed *routed = xcalloc(1, sizeof(*routed));

	routed->config = config;
	routed->daemon = daemon;
	routed->loop = daemon ? daemon->loop : NULL;
	routed->bus = daemon ? daemon->bus : NULL;
	prepare_paths(routed);
	return routed;
}

int routed_start(struct routed *routed)
{
	int r = taken_ports(routed);

	if (r < 0)
		return r;
	sync_start(routed);
	r = routed_follow(routed);
	return r < 0 ? r : routed_serve(routed);
}

void routed_free(struct routed *routed)
{
	if (!routed)
		return;
	waiters_clear(&routed->applied_waiters);
	waiters_clear(&routed->drained_waiters);
	waiters_clear(&routed->routes_waiters);
	timer_free(routed->routes_timer);
	traffic_sampler_free(routed->sampler);
	greeter_free(routed->http_greeter);
	greeter_free(routed->https_greeter);
	inspector_free(routed->inspector);
	closer_free(routed->closer);
	receiver_free(routed->receiver);
	records_clear(&routed->records);
	observer_free(routed->observer);
	projection_free(routed->projection);
	sync_free(routed);
	view_clear(&routed->view);
	keys_clear(&routed->keys);
	strv_free(routed->https);
	strv_free(routed->trust);
	strv_free(routed->unlimited);
	free(routed->http_error);
	strv_free(routed->proxied);
	free(routed->taken);
	free(routed->socket);
	free(routed->master);
	free(routed->relay);
	free(routed->log_socket);
	free(routed->map_path);
	free(routed->config_path);
	free(routed->saved_path);
	free(routed->rendered);
	free(routed->rendered_map);
	free(routed->files_error);
	free(routed->ipv6_error);
	free(routed);
}

int routed_prepare(const struct routed_config *config)
{
	_cleanup_(routed_freep) struct routed *routed = routed_new(NULL, config);

	return prepare_files(routed);
}

static int run(int argc, char **argv)
{
	_cleanup_(config_freep) struct routed_config config = { 0 };
	_cleanup_(daemon_freep) struct daemon *daemon = NULL;
	_cleanup_(routed_freep) struct routed *routed = NULL;
	int r;

	r = daemon_new("routed", SUMMARY, rows, check_values, &config, argc, argv, &daemon);
	if (r <= 0)
		return r;
	if (config.prepare)
		return routed_prepare(&config);
	r = daemon_open_bus(daemon);
	if (r <= 0)
		return r;
	routed = routed_new(daemon, &config);
	r = routed_start(routed);
	if (r < 0)
		return r;
	routed->sampler = traffic_sampler_new(routed);
	routed->receiver = receiver_new(routed);
	routed->http_greeter = greeter_new(routed->loop, &config.fallback, false);
	routed->https_greeter = greeter_new(routed->loop, &config.fallback, true);
	routed->closer = config.fallback.https ? closer_new(routed) : NULL;
	routed->inspector = config.fallback.https ? inspector_new(routed) : NULL;
	return daemon_loop(daemon);
}

int main(int argc, char **argv)
{
	return run(argc, argv) < 0 ? EXIT_FAILURE : EXIT_SUCCESS;
}
