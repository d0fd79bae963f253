/* Finds and orders the addresses at which WireGuard can reach a machine (pure). */
#include "meshd/wireguard/wireguard.h"

#include <arpa/inet.h>

#define ENDPOINTS_MAX 16
/* Overhead of the tunnel: the IPv6, UDP and WireGuard headers, and the authentication tag. */
#define TUNNEL_BYTES 80

/* Address kinds in order of preference: machines at one site can reach each other's private
 * addresses, but often not their public ones. */
enum kind { PRIVATE, SHARED, PUBLIC, UNUSABLE };

static const struct {
	const char *prefix;
	enum kind kind;
} kinds[] = {
	{ "10.0.0.0/8", PRIVATE },
	{ "172.16.0.0/12", PRIVATE },
	{ "192.168.0.0/16", PRIVATE },
	{ "100.64.0.0/10", SHARED }, /* RFC 6598: carrier-grade NAT */
	{ "0.0.0.0/8", UNUSABLE },
	{ "127.0.0.0/8", UNUSABLE },
	{ "169.254.0.0/16", UNUSABLE },
	{ "224.0.0.0/3", UNUSABLE },
	{ "::/127", UNUSABLE },
	{ "::ffff:0.0.0.0/96", UNUSABLE },
	{ "fc00::/7", UNUSABLE }, /* includes the overlay itself */
	{ "fe80::/10", UNUSABLE },
	{ "ff00::/8", UNUSABLE },
};

static enum kind kind_of(int family, const void *address)
{
	size_t bytes = prefix_address_bytes(family);
	struct prefix range, cut;

	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		if (prefix_parse(kinds[i].prefix, &range) == 0 && range.family == family &&
		    prefix_set(&cut, family, address, bytes, range.bits) == 0 &&
		    prefix_equal(&cut, &range))
			return kinds[i].kind;
	return bytes ? PUBLIC : UNUSABLE;
}

static enum kind kind_of_address(const struct address *address)
{
	const struct sockaddr_in *v4 = (const struct sockaddr_in *)&address->socket;
	const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)&address->socket;

	return kind_of(address->socket.ss_family, address->socket.ss_family == AF_INET
							  ? (const void *)&v4->sin_addr
							  : (const void *)&v6->sin6_addr);
}

bool endpoint_is_usable(const struct address *address)
{
	return address->length && kind_of_address(address) != UNUSABLE;
}

static const struct local_link *link_of(const struct links *links, int index)
{
	for (size_t i = 0; i < links->n_links; i++)
		if (links->links[i].index == index)
			return &links->links[i];
	return NULL;
}

/* Whether the link is of a kind that connects a container or virtual machine. */
static bool is_guest_port(const struct local_link *link)
{
	return streq(link->kind, "veth") || streq(link->kind, "tun") || streq(link->kind, "dummy");
}

/* A bridge with a port to an external network is the machine's uplink; any other bridge serves
 * containers. */
static bool is_container_bridge(const struct links *links, const struct local_link *bridge)
{
	if (!streq(bridge->kind, "bridge"))
		return false;
	for (size_t i = 0; i < links->n_links; i++)
		if (links->links[i].master == bridge->index && !is_guest_port(&links->links[i]))
			return false;
	return true;
}

/* Returns the link that has this address, or NULL if other machines cannot reach the address. */
static const struct local_link *uplink_of(const struct links *links,
					  const struct local_address *address)
{
	const struct local_link *link = link_of(links, address->link);

	return address->stable && link && link->up && !link->loopback && link != links->device &&
			       !is_container_bridge(links, link)
		       ? link
		       : NULL;
}

static char *endpoint_text(const struct prefix *prefix, int port)
{
	char host[INET6_ADDRSTRLEN];

	inet_ntop(prefix->family, prefix->bytes, host, sizeof(host));
	return xasprintf(prefix->family == AF_INET6 ? "[%s]:%d" : "%s:%d", host, port);
}

static void add(char ***endpoints, char *endpoint)
{
	if (strv_contains(*endpoints, endpoint) || strv_count(*endpoints) >= ENDPOINTS_MAX)
		free(endpoint);
	else
		strv_push(endpoints, endpoint);
}

static void add_local(char ***endpoints, const struct links *links, int port, bool secondary)
{
	for (enum kind kind = PRIVATE; kind < UNUSABLE; kind++)
		for (size_t i = 0; i < links->n_addresses; i++) {
			const struct local_address *address = &links->addresses[i];

			if (address->secondary == secondary && uplink_of(links, address) &&
			    kind_of(address->prefix.family, address->prefix.bytes) == kind)
				add(endpoints, endpoint_text(&address->prefix, port));
		}
}

char **endpoints_find(const struct links *links, int port, const char *reflexive)
{
	char **endpoints = NULL;
	struct address address;

	add_local(&endpoints, links, port, false);
	if (reflexive && address_parse(reflexive, 0, &address) == 0 && endpoint_is_usable(&address))
		add(&endpoints, xstrdup(reflexive));
	return endpoints;
}

char **endpoints_with_secondary(char *const *endpoints, const struct links *links, int port)
{
	char **all = strv_copy(endpoints);

	add_local(&all, links, port, true);
	return all;
}

char **endpoints_select(char *const *endpoints, size_t max)
{
	size_t count = strv_count(endpoints), last = max / 2;
	char **selected = NULL;

	for (size_t i = 0; i < count; i++)
		if (i < max - last || count - i <= last)
			strv_push(&selected, xstrdup(endpoints[i]));
	return selected;
}

int endpoints_mtu(const struct links *links)
{
	int mtu = MESH_MTU + TUNNEL_BYTES;

	for (size_t i = 0; i < links->n_addresses; i++) {
		const struct prefix *prefix = &links->addresses[i].prefix;
		const struct local_link *link = uplink_of(links, &links->addresses[i]);

		if (link && kind_of(prefix->family, prefix->bytes) != UNUSABLE)
			mtu = MIN2(mtu, link->mtu);
	}
	return MAX2(mtu - TUNNEL_BYTES, MESH_MTU_MIN);
}

static bool is_valid(const char *endpoint)
{
	struct address address;

	return address_parse(endpoint, 0, &address) == 0 && endpoint_is_usable(&address);
}

const char *endpoint_next(char *const *endpoints, const char *current)
{
	size_t count = strv_count(endpoints), at = count;

	for (size_t i = 0; i < count; i++)
		if (streq(endpoints[i], current))
			at = i;
	/* Try each endpoint once, starting after `current`, or with the first one if `current` is
	 * not in the list. */
	for (size_t i = 1; i <= count; i++) {
		const char *next = endpoints[(at == count ? i - 1 : at + i) % count];

		if (!streq(next, current) && is_valid(next))
			return next;
	}
	return NULL;
}
