/* Trial ports: chooses the ports to test, and finds the address and the link of each. */
#include "agentd/agentd.h"
#include "agentd/network/network.h"
#include "lib/base/address.h"

#include <ifaddrs.h>
#include <net/if.h>

#define PORTS_MAX 1024

struct choice {
	const struct agentd_config *config;
	struct ifaddrs *addresses;
	uint32_t main; /* the address that stands for a wildcard */
	struct trial_ports *ports;
};

size_t trial_ports_find(const struct trial_ports *ports, const struct trial_port *port)
{
	size_t i = 0;

	while (i < ports->count &&
	       (ports->items[i].address != port->address || ports->items[i].port != port->port ||
		ports->items[i].udp != port->udp))
		i++;
	return i;
}

void trial_ports_add(struct trial_ports *ports, const struct trial_port *port)
{
	if (trial_ports_find(ports, port) == ports->count)
		*array_add(ports->items, ports->count) = *port;
}

/* --- addresses */

static uint32_t ipv4_of(const struct ifaddrs *item)
{
	struct sockaddr_in in;

	if (!item->ifa_addr || item->ifa_addr->sa_family != AF_INET)
		return 0;
	memcpy(&in, item->ifa_addr, sizeof(in));
	return ntohl(in.sin_addr.s_addr);
}

/* Returns the source address of the default route, or else the first address of a link, or 0.
 * Connecting a UDP socket sends nothing. */
static uint32_t main_address(const struct choice *choice)
{
	_cleanup_close_ int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	struct sockaddr_in in = { .sin_family = AF_INET,
				  .sin_port = htons(TRIAL_PORT),
				  .sin_addr.s_addr = htonl(TRIAL_VISITORS) };
	socklen_t size = sizeof(in);

	if (fd >= 0 && connect(fd, (struct sockaddr *)&in, size) == 0 &&
	    getsockname(fd, (struct sockaddr *)&in, &size) == 0 && in.sin_addr.s_addr)
		return ntohl(in.sin_addr.s_addr);
	for (const struct ifaddrs *i = choice->addresses; i; i = i->ifa_next)
		if (ipv4_of(i) && (i->ifa_flags & (IFF_UP | IFF_LOOPBACK)) == IFF_UP &&
		    !streq(i->ifa_name, choice->config->bridge))
			return ipv4_of(i);
	return 0;
}

static int link_of(const struct choice *choice, uint32_t address)
{
	for (const struct ifaddrs *i = choice->addresses; address && i; i = i->ifa_next)
		if (ipv4_of(i) == address && !(i->ifa_flags & IFF_LOOPBACK))
			return (int)if_nametoindex(i->ifa_name);
	return 0;
}

/* --- ports */

static bool is_restricted(const struct agentd_config *config, const struct trial_port *port)
{
	int64_t number;
	bool udp;

	for (char **at = config->restricted_port; at && *at; at++)
		if (filter_port_parse(*at, &udp, &number) == 0 && udp == port->udp &&
		    number == port->port)
			return true;
	return false;
}

/* Leaves out an address of loopback or of IPv6. */
static void add(const struct choice *choice, const char *host, int64_t number, bool udp)
{
	const bool any = address_is_any(host) || !*host;
	const uint32_t address = any ? choice->main : ipv4_parse(host);
	const struct trial_port port = { address, link_of(choice, address), number, udp };

	if ((any || (address && !str_starts(host, "127."))) &&
	    !is_restricted(choice->config, &port) && choice->ports->count < PORTS_MAX)
		trial_ports_add(choice->ports, &port);
}

/* If `listeners` is not NULL, only the ports that are in use are added. */
static void add_binds(const struct choice *choice, char *const *binds,
		      const struct listeners *listeners)
{
	for (; binds && *binds; binds++) {
		_cleanup_free_ char *host = NULL;
		int64_t port;

		if (address_split(*binds, ADDRESS_PORT_REQUIRED, &host, &port) == 0 &&
		    (!listeners || listeners_has(listeners, port)))
			add(choice, host, port, false);
	}
}

/* The gateway takes over the visitors of whatever has its HTTPS port now, also without a route for
 * TLS. */
static void add_web(const struct choice *choice, bool tls)
{
	const struct agentd_config *config = choice->config;
	_cleanup_(strv_freep) char **https =
		gateway_https_addresses(config->gateway_http, config->gateway_https);
	_cleanup_free_ struct listeners *listeners = tls ? NULL : listeners_all();

	add_binds(choice, config->gateway_http, NULL);
	add_binds(choice, https, listeners);
}

static void add_committed(const struct choice *choice, const struct map *entries)
{
	const struct agentd_config *config = choice->config;

	for (struct map_item *i = NULL; (i = map_next(entries, i));) {
		const struct filter_entry *entry = i->value;

		if (entry->tls)
			add_web(choice, true);
		else if (entry->http)
			add_binds(choice, config->gateway_http, NULL);
		for (size_t j = 0; j < entry->n_listens; j++)
			add(choice, config->gateway_address, entry->listens[j], false);
	}
}

void trial_ports_choose(const struct agentd *agentd, const struct firewall_request *request,
			struct trial_ports *ports)
{
	const struct agentd_config *config = agentd->config;
	struct choice choice = { .config = config, .ports = ports };
	const bool setup = request->purpose == FIREWALL_FOR_SETUP;
	int64_t port;

	if (getifaddrs(&choice.addresses) < 0)
		log_errno(LOG_WARNING, -errno, "cannot list this machine's addresses");
	choice.main = main_address(&choice);
	if (request->purpose == FIREWALL_FOR_DOCTOR)
		add_committed(&choice, filter_entries(agentd->filter));
	if (setup || request->http)
		add_web(&choice, setup || request->tls);
	if (setup && agentd_mesh(config))
		add(&choice, "", config->wireguard_port, true);
	for (char **listen = request->listens; listen && *listen; listen++)
		if (int_parse(*listen, 1, UINT16_MAX, &port) == 0)
			add(&choice, config->gateway_address, port, false);
	if (choice.addresses)
		freeifaddrs(choice.addresses);
}
