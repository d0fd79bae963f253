/* Filter packet (pure): reads the headers of a refused packet, for the log. */
#include "agentd/network/network.h"

#include <arpa/inet.h>
#include <net/if_arp.h>
#include <netinet/ip.h>
#include <netinet/ip6.h>

#define PORT_BYTES 4 /* TCP and UDP headers begin with the source and destination ports */

static void take_port(const unsigned char *transport, size_t size, struct filter_packet *ret)
{
	if ((ret->protocol == IPPROTO_TCP || ret->protocol == IPPROTO_UDP) && size >= PORT_BYTES)
		ret->port = transport[2] << 8 | transport[3];
}

static bool parse_4(const unsigned char *bytes, size_t size, struct filter_packet *ret)
{
	struct iphdr ip;
	size_t header;

	if (size < sizeof(ip))
		return false;
	memcpy(&ip, bytes, sizeof(ip));
	header = ip.ihl * 4u;
	if (header < sizeof(ip) || header > size)
		return false;
	inet_ntop(AF_INET, &ip.saddr, ret->from, sizeof(ret->from));
	inet_ntop(AF_INET, &ip.daddr, ret->to, sizeof(ret->to));
	ret->protocol = ip.protocol;
	/* Only the first fragment has ports. */
	if (!(ntohs(ip.frag_off) & IP_OFFMASK))
		take_port(bytes + header, size - header, ret);
	return true;
}

static bool parse_6(const unsigned char *bytes, size_t size, struct filter_packet *ret)
{
	struct ip6_hdr ip;

	if (size < sizeof(ip))
		return false;
	memcpy(&ip, bytes, sizeof(ip));
	inet_ntop(AF_INET6, &ip.ip6_src, ret->from, sizeof(ret->from));
	inet_ntop(AF_INET6, &ip.ip6_dst, ret->to, sizeof(ret->to));
	ret->protocol = ip.ip6_nxt;
	take_port(bytes + sizeof(ip), size - sizeof(ip), ret);
	return true;
}

/* ARP for IPv4 over Ethernet: header, sender's MAC and IP, target's MAC and IP. */
static bool parse_arp(const unsigned char *bytes, size_t size, struct filter_packet *ret)
{
	static const unsigned char header[] = { 0, ARPHRD_ETHER, 8, 0, 6, 4 };

	if (size < 28 || memcmp(bytes, header, sizeof(header)) != 0)
		return false;
	inet_ntop(AF_INET, bytes + 14, ret->from, sizeof(ret->from));
	inet_ntop(AF_INET, bytes + 24, ret->to, sizeof(ret->to));
	ret->protocol = FILTER_ARP;
	return true;
}

bool filter_packet_parse(const void *data, size_t size, struct filter_packet *ret)
{
	const unsigned char *bytes = data;

	*ret = (struct filter_packet){ .port = -1 };
	if (size == 0)
		return false;
	switch (bytes[0] >> 4) {
	case 4:
		return parse_4(bytes, size, ret);
	case 6:
		return parse_6(bytes, size, ret);
	default:
		return parse_arp(bytes, size, ret);
	}
}

static char *service_of(const struct filter_packet *packet)
{
	static const struct {
		int protocol;
		const char *name;
	} names[] = { { IPPROTO_TCP, "tcp" },
		      { IPPROTO_UDP, "udp" },
		      { IPPROTO_ICMP, "icmp" },
		      { IPPROTO_ICMPV6, "icmp6" },
		      { FILTER_ARP, "arp" } };

	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (names[i].protocol == packet->protocol)
			return packet->port < 0
				       ? xstrdup(names[i].name)
				       : xasprintf("%s port %d", names[i].name, packet->port);
	return xasprintf("protocol %d", packet->protocol);
}

char *filter_packet_refusal(const struct filter_packet *packet, const char *protection,
			    const char *from, const char *to)
{
	static const struct {
		const char *protection, *reason;
	} reasons[] = {
		{ FILTER_SOURCE, "the source address does not belong to the container" },
		{ FILTER_LOOPBACK,
		  "containers cannot connect to the machine's loopback addresses" },
		{ FILTER_MACHINE, "containers may not connect to this port of the machine; to "
				  "allow it, add the port to `machine-port`" },
		{ FILTER_NAMESPACE,
		  "the service does not permit connections from that namespace; to allow them, set "
		  "`reachable_from` in the service's manifest" },
	};
	_cleanup_free_ char *service = service_of(packet);
	const char *reason = protection;

	for (size_t i = 0; i < ARRAY_SIZE(reasons); i++)
		if (streq(reasons[i].protection, protection))
			reason = reasons[i].reason;
	return xasprintf("refused %s to %s (%s) from %s (%s): %s", service, to ? to : "the machine",
			 packet->to, from ? from : "a container", packet->from, reason);
}
