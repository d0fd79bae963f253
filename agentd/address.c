/* Address (pure): chooses the addresses of containers on the bridge, so that the packet filter
 * knows each address before its container runs. */
#include "agentd/agentd.h"

#include <arpa/inet.h>
#include <stdio.h>

#define HOST_FIRST 2u /* .1 is the bridge */
#define HOST_LAST 254u
#define MAC_BEGIN "02:42" /* locally administered; Docker uses the same prefix */

static uint32_t number_of(const char *address)
{
	struct in_addr in;

	return address && inet_pton(AF_INET, address, &in) == 1 ? ntohl(in.s_addr) : 0;
}

static char *text_of(uint32_t number)
{
	struct in_addr in = { htonl(number) };
	char text[INET_ADDRSTRLEN];

	return xstrdup(inet_ntop(AF_INET, &in, text, sizeof(text)));
}

void address_take(struct address_use *use, const char *bridge, const char *address)
{
	if (address_is_on(bridge, address))
		use->taken[number_of(address) & 0xff] = true;
}

bool address_is_on(const char *bridge, const char *address)
{
	uint32_t number = number_of(address);

	return number && (number ^ number_of(bridge)) < 256;
}

char *address_choose(const struct address_use *use, const char *bridge, unsigned *last)
{
	uint32_t base = number_of(bridge) & ~0xffu;

	for (unsigned i = 0; base && i <= HOST_LAST - HOST_FIRST; i++) {
		unsigned host = *last >= HOST_LAST || *last < HOST_FIRST ? HOST_FIRST : *last + 1;

		*last = host;
		if (!use->taken[host])
			return text_of(base + host);
	}
	return NULL;
}

char *address_mac(const char *address)
{
	uint32_t number = number_of(address);

	return xasprintf(MAC_BEGIN ":%02x:%02x:%02x:%02x", number >> 24, number >> 16 & 0xff,
			 number >> 8 & 0xff, number & 0xff);
}
