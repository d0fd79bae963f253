/* Address (pure): chooses the addresses of containers on the bridge, so that the packet filter
 * knows each address before its container runs. */
#include "agentd/engine/engine.h"

#include <stdio.h>

#include "lib/base/address.h"

#define HOST_FIRST 2u /* .1 is the bridge */
#define HOST_LAST 254u
#define MAC_BEGIN "02:42" /* locally administered; Docker uses the same prefix */

void address_take(struct address_use *use, const char *bridge, const char *address)
{
	if (address_is_on(bridge, address))
		use->taken[ipv4_parse(address) & 0xff] = true;
}

bool address_is_on(const char *bridge, const char *address)
{
	uint32_t number = ipv4_parse(address);

	return number && (number ^ ipv4_parse(bridge)) < 256;
}

char *address_choose(const struct address_use *use, const char *bridge, unsigned *last)
{
	uint32_t base = ipv4_parse(bridge) & ~0xffu;

	for (unsigned i = 0; base && i <= HOST_LAST - HOST_FIRST; i++) {
		unsigned host = *last >= HOST_LAST || *last < HOST_FIRST ? HOST_FIRST : *last + 1;

		*last = host;
		if (!use->taken[host])
			return ipv4_format(base + host);
	}
	return NULL;
}

char *address_mac(const char *address)
{
	uint32_t number = ipv4_parse(address);

	return xasprintf(MAC_BEGIN ":%02x:%02x:%02x:%02x", number >> 24, number >> 16 & 0xff,
			 number >> 8 & 0xff, number & 0xff);
}
