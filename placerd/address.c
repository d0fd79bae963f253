/* Checks whether a machine's gateway listens on a port. */
#include "placerd/placerd.h"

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
