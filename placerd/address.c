/* Checks whether a machine's gateway listens on a port. */
#include "placerd/placerd.h"

#include "lib/base/address.h"

bool gateway_has_port(const struct probe *probe, int64_t port, const char *address)
{
	for (char **bind = probe->gateway_http; bind && *bind; bind++) {
		_cleanup_free_ char *at = NULL;
		int64_t number;

		if (address_split(*bind, ADDRESS_PORT_REQUIRED, &at, &number) == 0 &&
		    number == port && addresses_overlap(at, address))
			return true;
	}
	return false;
}
