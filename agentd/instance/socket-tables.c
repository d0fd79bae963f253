/* Socket tables (pure): finds the ports on which a container listens. */
#include "agentd/instance/socket-tables.h"

#include <arpa/inet.h>
#include <netinet/tcp.h>

#include "lib/base/str.h"
#include "lib/model/rules/http-port.h"

#define CLIENT_PORT_MIN 32768
#define WORD_DIGITS 8

struct endpoint {
	struct in6_addr address; /* IPv4 is mapped */
	uint16_t port;
};

/* The kernel prints each 32 bits of an address as a number in the machine's byte order. */
static bool endpoint_parse(const char *text, struct endpoint *ret)
{
	const size_t digits = strcspn(text, ":"), words = digits / WORD_DIGITS;
	const size_t all = ARRAY_SIZE(ret->address.s6_addr32);

	if (!text[digits] || (words != 1 && words != all))
		return false;
	*ret = (struct endpoint){ .port = (uint16_t)strtoul(text + digits + 1, NULL, 16) };
	ret->address.s6_addr32[2] = htonl(UINT16_MAX);
	for (size_t i = 0; i < words; i++) {
		_cleanup_free_ char *word = xstrndup(text + i * WORD_DIGITS, WORD_DIGITS);

		ret->address.s6_addr32[all - words + i] = (uint32_t)strtoul(word, NULL, 16);
	}
	return true;
}

static bool is_loopback(const struct in6_addr *address)
{
	return IN6_IS_ADDR_LOOPBACK(address) ||
	       (IN6_IS_ADDR_V4MAPPED(address) &&
		ntohl(address->s6_addr32[3]) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET);
}

static bool has_port(const struct socket_summary *summary, uint16_t port)
{
	for (size_t i = 0; i < summary->n_ports; i++)
		if (summary->ports[i] == port)
			return true;
	return false;
}

/* A line begins with its number, the local and the remote endpoint, and the state. */
static void take_socket(struct socket_summary *summary, char *const *words, bool is_udp)
{
	const unsigned long state = strtoul(words[3], NULL, 16);
	struct endpoint local, remote;

	if (!endpoint_parse(words[1], &local) || !endpoint_parse(words[2], &remote) ||
	    is_loopback(&local.address))
		return;
	if (is_udp)
		summary->has_udp_port |= !remote.port && local.port < CLIENT_PORT_MIN;
	else if (state == TCP_ESTABLISHED)
		summary->has_peer |= has_port(summary, remote.port) &&
				     !IN6_ARE_ADDR_EQUAL(&local.address, &remote.address);
	else if (state == TCP_LISTEN && !has_port(summary, local.port) &&
		 summary->n_ports < SOCKET_PORTS_MAX)
		summary->ports[summary->n_ports++] = local.port;
}

static void take_tables(struct socket_summary *summary, const char *text, pid_t pid)
{
	_cleanup_free_ char *heading = xasprintf("table %d ", pid);
	bool is_own = false, is_udp = false;

	for (size_t length = 0; *text; text += length + (text[length] != '\0')) {
		_cleanup_free_ char *line = NULL;
		_cleanup_(strv_freep) char **words = NULL;

		length = strcspn(text, "\n");
		if (str_starts(text, "table ")) {
			is_own = str_starts(text, heading);
			is_udp = is_own && str_starts(text + strlen(heading), "udp");
			summary->is_known |= is_own;
		} else if (is_own) {
			line = xstrndup(text, length);
			words = strv_split(line, " ");
			if (strv_count(words) > 3)
				take_socket(summary, words, is_udp);
		}
	}
}

/* Reads twice, because a connection over IPv4 precedes a listening socket of both families. */
struct socket_summary socket_tables_read(const char *text, pid_t pid)
{
	struct socket_summary summary = { .is_known = false };

	take_tables(&summary, text, pid);
	if (summary.n_ports)
		take_tables(&summary, text, pid);
	return summary;
}

/* uwsgi, AJP, FastCGI and gRPC carry the requests of visitors, as HTTP does. */
static bool takes_requests(const struct service *service, uint16_t port)
{
	return port == 3031 || port == 8009 || port == 9000 || port == 50051 ||
	       port_speaks_http(service, port, HTTP_GUESSED);
}

enum instance_sockets socket_tables_judge(const struct socket_summary *summary,
					  const struct service *service)
{
	if (!summary->is_known)
		return SOCKETS_UNKNOWN;
	for (size_t i = 0; i < summary->n_ports; i++)
		if (takes_requests(service, summary->ports[i]))
			return SOCKETS_REQUESTS;
	if (summary->has_peer)
		return SOCKETS_PEERS;
	return summary->n_ports || summary->has_udp_port ? SOCKETS_OTHER : SOCKETS_NONE;
}
