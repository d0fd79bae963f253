/* Address (pure): checks whether the gateway or the resolver of a machine listens on a port. */
#include "placerd/planner/planner.h"

#include "lib/base/address.h"

static bool has_port(char *const *binds, int64_t port, const char *address)
{
	for (char *const *bind = binds; bind && *bind; bind++) {
		_cleanup_free_ char *at = NULL;
		int64_t number;

		if (address_split(*bind, ADDRESS_PORT_REQUIRED, &at, &number) == 0 &&
		    number == port && addresses_overlap(at, address))
			return true;
	}
	return false;
}

bool gateway_has_port(const struct probe *probe, int64_t port, const char *address)
{
	return has_port(probe->gateway_http, port, address);
}

bool gateway_has_https(const struct probe *probe, int64_t port, const char *address)
{
	return has_port(probe->gateway_https, port, address);
}

bool resolver_has_port(const struct machine_view *view, const struct host_port *port)
{
	_cleanup_free_ char *bridge = NULL;
	struct subnet subnet;

	if (port->port != RESOLVER_PORT || !port->address || !view->member->subnet ||
	    subnet_parse(view->member->subnet, &subnet) < 0)
		return false;
	bridge = ipv4_format(subnet.network + 1);
	for (size_t i = 0; i < view->probe->n_host_ports; i++)
		if (streq(view->probe->host_ports[i].address, bridge) &&
		    host_ports_overlap(&view->probe->host_ports[i], port))
			return true;
	return false;
}
