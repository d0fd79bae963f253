/* Decides whether a published port becomes a route of every gateway, or a port of one machine. */
#include "ployzctl/client/compose/ports.h"
#include "ployzctl/client/compose/remark.h"

/* Databases, caches and queues, which often trust whoever can connect. */
static char *const private_ports[] = { "1433", "1521",	"2181",	 "2379",  "3306", "4222",
				       "5432", "5672",	"5984",	 "6379",  "6432", "7687",
				       "9042", "11211", "26257", "27017", NULL };
/* Other programs use these ports too, so the service must also have the product's name. */
static const char *const shared_ports[][2] = {
	{ "8086", "influx" },	  { "9092", "kafka" },	    { "9092", "redpanda" },
	{ "9200", "elastic" },	  { "9200", "opensearch" }, { "9300", "elastic" },
	{ "9300", "opensearch" },
};
/* Behind a gateway, a mail server would take every client for a neighbour, and relay for it. */
static char *const mail_ports[] = { "25", "110", "143", "465", "587", "993", "995", NULL };
#define SSH_PORT "22"
#define ANSWER_TIMEOUT "1h" /* Compose has no limit, and the gateway's default is 5 minutes */

static bool publishes(const struct compose_service *s, const char *number, const char *protocol)
{
	NODE_EACH (port, node_get(s->from, "ports"))
		if (streq(compose_text(port, "published"), number) &&
		    streq(ports_protocol(port), protocol))
			return true;
	return false;
}

/* The gateway has port 80, so `mode: host` cannot apply to it. Port 443 goes with it. */
static bool is_web_port(const struct compose_service *s, const char *number)
{
	return streq(number, "80") || (streq(number, "443") && publishes(s, "80", "tcp"));
}

static void explain_port(const struct compose_service *s, const struct node *port,
			 const char *number, bool routed)
{
	if (streq(number, "53") && streq(compose_text(port, "host_ip") ?: "0.0.0.0", "0.0.0.0"))
		compose_warn(
			s->compose, port,
			"the cluster's resolver has port 53 on one address of each machine; "
			"begin the port with the machine's own address, as in 192.0.2.1:53:53/udp");
	else if (routed && streq(compose_text(port, "mode"), "host"))
		compose_warn(
			s->compose, port,
			"`mode: host` has no effect, because the gateway has this port; over HTTP, "
			"the client's address is in X-Forwarded-For");
	else if (routed && !streq(number, "443") && publishes(s, number, "udp"))
		compose_warn(s->compose, port,
			     "over TCP, every sender has the gateway's address; to keep their "
			     "addresses, write `{target: %s, published: %s, mode: host}`",
			     compose_text(port, "target"), number);
}

/* Whether the file has the port for the other family of addresses too. */
static bool has_twin(const struct compose_service *s, const struct node *port)
{
	const char *address = streq(compose_text(port, "host_ip"), "::") ? "0.0.0.0" : "::";

	NODE_EACH (other, node_get(s->from, "ports"))
		if (streq(compose_text(other, "host_ip") ?: "0.0.0.0", address) &&
		    streq(compose_text(other, "published"), compose_text(port, "published")) &&
		    streq(ports_protocol(other), ports_protocol(port)))
			return true;
	return false;
}

/* The engine forwards IPv6 through a proxy, because containers have only IPv4. */
static void explain_family(const struct compose_service *s, const struct node *port,
			   const char *number, const char *address)
{
	if (address && strchr(address, ':') && !streq(address, "::1"))
		compose_warn(s->compose, port,
			     "over IPv6, every visitor has a private address of the machine, so a "
			     "service that trusts its network admits everyone, and a mail server "
			     "relays for them");
	else if (address && !compose_at(port, "host_ip") && !has_twin(s, port))
		compose_warn(s->compose, port,
			     "port %s has only IPv4; for IPv6, add \"[::]:%s:%s%s\"", number,
			     number, compose_text(port, "target"),
			     streq(ports_protocol(port), "udp") ? "/udp" : "");
}

static void publish(const struct compose_service *s, const struct node *port, const char *number,
		    const char *address)
{
	struct node *item =
		node_add(node_make(s->to, "publish", NODE_LIST), node_new(port, NODE_MAP));

	compose_put(item, "port", port,
		    ports_name(s, node_get(port, "target"), ports_protocol(port)));
	compose_put(item, "host_port", port, number);
	compose_put(item, "address", port, address);
	remembered_mark(s);
	explain_port(s, port, number, false);
	explain_family(s, port, number, address);
	if (address)
		compose_note(s->compose, port,
			     "the port is published on %s, only on the service's machine", address);
	else
		compose_warn(s->compose, port,
			     "the port is that of a database, so it is published only on loopback "
			     "(agentd's publish-address); to open it, begin it with 0.0.0.0:");
}

/* Returns the first service that publishes the number on all addresses. */
static const struct node *first_publisher(const struct compose_service *s, const char *number)
{
	NODE_EACH (service, node_get(s->compose->project, "services"))
		NODE_EACH (port, node_get(service, "ports"))
			if (streq(compose_text(port, "published"), number) &&
			    !compose_at(port, "host_ip") && streq(ports_protocol(port), "tcp") &&
			    compose_service(s->compose, service).to &&
			    !node_get(service, COMPOSE_OWN))
				return service;
	return s->from;
}

/* A written route for port 443 also replaces port 80, so the advice includes a route for 80. */
static const char *proxy_protocol_remedy(const struct compose_service *s, const struct node *port)
{
	const char *plain = "";

	NODE_EACH (other, node_get(s->from, "ports"))
		if (streq(compose_text(other, "published"), "80") && compose_text(other, "target"))
			plain = compose_print(s->compose, "{http: {port: %s}}, ",
					      compose_text(other, "target"));
	return compose_print(
		s->compose,
		"have the service accept the PROXY protocol, and write `" COMPOSE_OWN
		": {routes: [%s{http: {port: %s, tls: passthrough, proxy_protocol: true}}]}`",
		plain, compose_text(port, "target"));
}

static void warn_hidden_visitors(const struct compose_service *s, const struct node *port,
				 bool secure)
{
	compose_warn(s->compose, port,
		     "on port %s, every visitor has the gateway's private address, so a rule such "
		     "as `allow 10.0.0.0/8` admits everyone; %s",
		     secure ? "443" : "80",
		     secure ? proxy_protocol_remedy(s, port)
			    : "have the service take the address from X-Forwarded-For");
}

static void route(const struct compose_service *s, const struct node *port, const char *number)
{
	const bool plain = streq(number, "80"), secure = streq(number, "443");
	struct node *made =
		ports_route(s, plain || secure ? "http" : "tcp", port, node_get(port, "target"));

	explain_port(s, port, number, true);
	if (plain || secure)
		warn_hidden_visitors(s, port, secure);
	if (plain)
		compose_put(made, "timeout", port, ANSWER_TIMEOUT);
	if (streq(compose_text(port, "host_ip"), "0.0.0.0") && !has_twin(s, port))
		compose_warn(s->compose, port, "port %s is also open for IPv6, like every route",
			     number);
	if (!plain)
		compose_put(made, secure ? "tls" : "listen", port, secure ? "passthrough" : number);
	compose_note(
		s->compose, port, "%s",
		plain	 ? "port 80 becomes the default route, for hosts that have no other"
		: secure ? "port 443 gets the TLS connections for hosts that have no route"
			 : "the port becomes a tcp route, which every machine serves; the service "
			   "sees the gateway's address, unless the port has `mode: host`");
}

static bool names_product(const struct node *service, const char *product)
{
	NODE_EACH (variable, node_get(service, "environment"))
		if (strncasecmp(variable->key, product, strlen(product)) == 0)
			return true;
	return strcasestr(service->key, product) ||
	       strcasestr(compose_text(service, "image") ?: "", product);
}

/* A port that the committed revision has on loopback is never opened without a change. */
static bool was_private(const struct compose_service *s, const char *target)
{
	const struct service *before = compose_committed(s->compose, s->to);

	for (size_t i = 0; before && i < before->n_publish; i++)
		if (!before->publish[i].address &&
		    streq(before->publish[i].port, compose_print(s->compose, "tcp-%s", target)))
			return true;
	return false;
}

static bool is_database_port(const struct compose_service *s, const char *target)
{
	bool shared = false;

	for (size_t i = 0; i < ARRAY_SIZE(shared_ports); i++) {
		if (!streq(target, shared_ports[i][0]))
			continue;
		if (names_product(s->from, shared_ports[i][1]))
			return true;
		shared = true;
	}
	return shared ? was_private(s, target) : strv_contains(private_ports, target);
}

/* OpenSSH refuses an address after some failed logins, and behind a gateway all visitors have the
 * same one. A service keeps the route that it has, because its visitors may use any machine. */
static bool needs_visitors(const struct compose_service *s, const struct node *port,
			   const char *number)
{
	const struct service *before = compose_committed(s->compose, s->to);
	const char *replicas =
		compose_text(s->from, COMPOSE_OWN "/replicas") ?: compose_text(s->to, "replicas");

	if (!streq(compose_text(port, "target"), SSH_PORT) || is_web_port(s, number) ||
	    own_ports_replace(s, port, "routes", number))
		return false;
	if (old_ports_has_published(before, port, number, "0.0.0.0"))
		return true;
	return streq(replicas ?: "1", "1") && !(before && service_port(before, "tcp-" SSH_PORT));
}

static void warn_of_lockout(const struct compose_service *s, const struct node *port,
			    const char *number)
{
	if (streq(compose_text(port, "target"), SSH_PORT))
		compose_warn(
			s->compose, port,
			"every visitor has the gateway's address, so OpenSSH locks all out after "
			"a few failed logins of one; write `{target: " SSH_PORT
			", published: %s, mode: host}`",
			number);
}

/* Whether the port is published on the service's machine, in place of a route. */
static bool is_local(const struct compose_service *s, const struct node *port, const char *number)
{
	const char *address = compose_text(port, "host_ip") ?: "0.0.0.0";

	if (streq(address, "::") && has_twin(s, port))
		address = "0.0.0.0";
	return is_database_port(s, compose_text(port, "target")) ||
	       strv_contains(mail_ports, number) || !streq(address, "0.0.0.0") ||
	       (streq(compose_text(port, "mode"), "host") && !is_web_port(s, number)) ||
	       !streq(ports_protocol(port), "tcp") || needs_visitors(s, port, number);
}

static void open_port(const struct compose_service *s, const struct node *port, const char *number,
		      const char *name)
{
	const struct service *committed = compose_committed(s->compose, s->to);
	const struct service *before =
		committed && service_port(committed, name) ? committed : NULL;
	const char *address = compose_text(port, "host_ip");
	const bool local = is_local(s, port, number);
	const bool is_twin = streq(address, "::") && has_twin(s, port);
	const char *kind = local ? "publish" : "routes";

	if (!address && !is_database_port(s, compose_text(port, "target")))
		address = "0.0.0.0";
	if (own_ports_replace(s, port, kind, number)) {
		compose_note(s->compose, port, "the port is replaced by `%s` of " COMPOSE_OWN,
			     kind);
	} else if (is_twin && (!local || is_database_port(s, compose_text(port, "target")))) {
		compose_note(s->compose, port,
			     "the port has no effect beside the same one for IPv4");
	} else if (old_ports_stay_closed(s, before, port, number, local, address)) {
		return;
	} else if (local) {
		if (!is_twin || !old_ports_stay_ipv4(s, port, number))
			publish(s, port, number, address);
	} else if ((streq(number, "80") || streq(number, "443")) &&
		   first_publisher(s, number) != s->from) {
		compose_error(
			s->compose, port,
			"service %s has port %s already; choose another, or " COMPOSE_NEXT_ROUTES,
			first_publisher(s, number)->key, number);
	} else {
		route(s, port, number);
		warn_of_lockout(s, port, number);
	}
}

static void take_port(const struct compose_service *s, const struct node *port)
{
	const char *range = compose_text(port, "published") ?: "", *name = NULL;
	const char *number = compose_split(port, range, '-')->items[0]->text;

	if (!compose_text(port, "target")) {
		compose_error(s->compose, port,
			      "a port needs `target`; write \"8080:80\", in quotes");
		return;
	}
	if (!streq(compose_text(s->to, "network"), "none"))
		name = ports_name(s, node_get(port, "target"), ports_protocol(port));
	if (compose_at(s->to, "network")) {
		compose_warn(s->compose, port,
			     "the service has no network to the outside, so neither Compose nor "
			     "Ployz publishes this port; give it another network");
		return;
	}
	if (strchr(range, '-'))
		remark_add(s->compose, port, REMARK_NOTE,
			   "of the range %s, only the first port is used", range);
	if (!*number || streq(number, "0"))
		compose_warn(
			s->compose, port,
			"the port is not published, because Ployz chooses no random number; write "
			"PUBLISHED:TARGET");
	else if (compose_is(s->to, "host_network"))
		compose_note(s->compose, port, "the port has no effect on the host's network");
	else
		open_port(s, port, number, name);
}

/* Uncloud's `[HOST:]PORT[/http|/https]` and `[ADDRESS:]PUBLISHED:TARGET[/PROTOCOL]@host`. */
static void take_extension(const struct compose_service *s, const struct node *item)
{
	const struct node *modes = compose_split(item, item->text, '@');
	const struct node *halves = compose_split(item, modes->items[0]->text, '/');
	const struct node *parts = compose_split(item, halves->items[0]->text, ':');
	const char *protocol = node_text(node_item(halves, 1))
				       ?: modes->count > 1 ? "tcp"
							   : "https";
	struct node *made = node_new(item, NODE_LIST);

	if (!streq(protocol, "http") && !streq(protocol, "https")) {
		forms_ports(s->compose, item, modes->items[0]->text, made);
		NODE_EACH (port, made) {
			compose_copy(port, "mode", node_item(modes, 1));
			take_port(s, port);
		}
	} else if (node_get(node_get(s->from, COMPOSE_OWN), "routes")) {
		compose_note(s->compose, item, "the port is replaced by `routes` of " COMPOSE_OWN);
	} else if (parts->count != 2 || !strchr(parts->items[0]->text, '.')) {
		compose_error(s->compose, item,
			      "'%s' needs a host name; write shop.example.com:8080/https",
			      item->text);
	} else {
		made = ports_route(s, "http", item, parts->items[1]);
		compose_list(made, "hosts", item, parts->items[0]->text);
		compose_put(made, "tls", item, streq(protocol, "https") ? "auto" : NULL);
	}
}

/* Every port is open to the other services, so a range or a port for UDP needs nothing. */
static void take_exposed(const struct compose_service *s, const struct node *item)
{
	const struct node *parts = compose_split(item, node_text(item) ?: "", '/');
	int64_t number = 0;

	if (int_parse(parts->items[0]->text, 1, UINT16_MAX, &number) == 0 &&
	    strcasecmp(node_text(node_item(parts, 1)) ?: "tcp", "tcp") == 0 &&
	    !node_item(node_get(s->to, "check_ports"), MANIFEST_MAX_LIST - 1))
		compose_list(s->to, "check_ports", item, parts->items[0]->text);
}

void ports_translate(const struct compose_service *s)
{
	const struct node *ports = node_get(s->from, "ports");

	if (node_item(ports, MANIFEST_MAX_LIST)) {
		compose_error(
			s->compose, ports,
			"a service may have at most %d ports; write `network_mode: host` instead",
			MANIFEST_MAX_LIST);
		return;
	}
	NODE_EACH (port, ports)
		take_port(s, port);
	NODE_EACH (item, node_get(s->from, "expose"))
		if (!compose_is_full(s->compose, item))
			take_exposed(s, item);
	NODE_EACH (item, node_get(s->from, "x-ports"))
		if (!compose_is_full(s->compose, item))
			take_extension(s, item);
}
