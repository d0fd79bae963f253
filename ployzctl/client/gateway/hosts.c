/* Looks up the hosts of the routes with this computer's resolver, and finds their machines. */
#include "ployzctl/client/gateway/hosts.h"

#include <netdb.h>
#include <poll.h>

#include "lib/base/address.h"

#define LOOKUP_USEC 1000000ULL /* for all hosts together */
#define LOOKUP_POLL_USEC 5000
#define CONNECT_MS 1500 /* long enough for one lost packet */
#define HTTP_PORT 80
#define HTTPS_PORT 443
#define NAMED_MAX 10 /* hosts in one message */

/* Every name below .localhost has the address ::1. */
static bool is_public(const char *host)
{
	const char *domain = host ? strrchr(host, '.') : NULL;

	return domain && *host != '*' && !streq(domain, ".localhost");
}

static char **public_hosts(const struct snapshot *snapshot)
{
	char **hosts = NULL;

	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;

		for (size_t j = 0; j < head->n_routes; j++)
			if (is_public(head->routes[j].host))
				strv_push_unique(&hosts, xstrdup(head->routes[j].host));
	}
	return hosts;
}

struct lookup {
	struct gaicb request;
	char name[NI_MAXHOST];
};

static void take_result(const struct lookup *lookup, struct host_addresses *ret)
{
	char text[NI_MAXHOST];

	for (const struct addrinfo *at = lookup->request.ar_result; at; at = at->ai_next)
		if (getnameinfo(at->ai_addr, at->ai_addrlen, text, sizeof(text), NULL, 0,
				NI_NUMERICHOST) == 0)
			*array_add(ret->items, ret->count) =
				(struct host_address){ xstrdup(lookup->name), xstrdup(text) };
	freeaddrinfo(lookup->request.ar_result);
}

void hosts_look_up(const struct snapshot *snapshot, struct host_addresses *ret)
{
	static const struct addrinfo hints = { .ai_socktype = SOCK_STREAM };
	_cleanup_(strv_freep) char **hosts = public_hosts(snapshot);
	const size_t count = strv_count(hosts);
	const uint64_t end_usec = boot_now_usec() + LOOKUP_USEC;
	struct lookup *lookups = xcalloc(count + 1, sizeof(*lookups));
	bool running = false;

	for (size_t i = 0; i < count; i++) {
		struct gaicb *request = &lookups[i].request;

		snprintf(lookups[i].name, sizeof(lookups[i].name), "%s", hosts[i]);
		*request = (struct gaicb){ .ar_name = lookups[i].name, .ar_request = &hints };
		getaddrinfo_a(GAI_NOWAIT, &request, 1, NULL);
	}
	for (size_t i = 0; i < count; i++) {
		int r = 0;

		while ((r = gai_error(&lookups[i].request)) == EAI_INPROGRESS &&
		       boot_now_usec() < end_usec)
			usleep(LOOKUP_POLL_USEC);
		running |= r == EAI_INPROGRESS;
		if (r == 0 && lookups[i].request.ar_result)
			take_result(&lookups[i], ret);
		else if (r != EAI_NONAME && r != EAI_NODATA)
			ret->unanswered++;
	}
	/* A lookup that is running cannot be cancelled, and its thread writes to the array. */
	if (!running)
		free(lookups);
}

void host_addresses_clear(struct host_addresses *addresses)
{
	for (size_t i = 0; i < addresses->count; i++) {
		free(addresses->items[i].host);
		free(addresses->items[i].address);
	}
	free(addresses->items);
	*addresses = (struct host_addresses){ 0 };
}

bool hosts_network_contains(const char *network, const char *other)
{
	struct prefix outer, inner;

	return network && other && prefix_parse_masked(network, &outer) >= 0 &&
	       prefix_parse_masked(other, &inner) >= 0 && prefix_contains(&outer, &inner);
}

bool hosts_has_endpoint(const struct snapshot *snapshot, const char *machine, const char *network)
{
	const struct machine_facts *facts = snapshot_machine_facts(snapshot, machine);

	for (size_t i = 0; facts && facts->endpoints && facts->endpoints[i]; i++) {
		_cleanup_free_ char *host = NULL;
		int64_t port = 0;

		if (address_split(facts->endpoints[i], ADDRESS_PORT_REQUIRED, &host, &port) == 0 &&
		    hosts_network_contains(network, host))
			return true;
	}
	return false;
}

static bool is_only_owner(const struct snapshot *snapshot, const char *machine, const char *address)
{
	if (!hosts_has_endpoint(snapshot, machine, address))
		return false;
	for (size_t i = 0; i < snapshot->n_members; i++) {
		const struct member *other = snapshot->members[i];

		if (other->life_cycle == MACHINE_ACTIVE && !streq(other->id, machine) &&
		    hosts_has_endpoint(snapshot, other->id, address))
			return false;
	}
	return true;
}

char *hosts_of_machine(const struct host_addresses *addresses, const struct snapshot *snapshot,
		       const char *machine)
{
	_cleanup_(strv_freep) char **hosts = NULL, **owned = NULL;
	_cleanup_(strbuf_clear) struct strbuf names = STRBUF_INIT;
	_cleanup_free_ char *list = NULL;

	for (size_t i = 0; i < addresses->count; i++) {
		if (!is_only_owner(snapshot, machine, addresses->items[i].address))
			continue;
		strv_push_unique(&hosts, xstrdup(addresses->items[i].host));
		strv_push_unique(&owned, xstrdup(addresses->items[i].address));
	}
	if (!hosts)
		return NULL;
	for (size_t i = 0; i < NAMED_MAX && hosts[i]; i++)
		strbuf_printf(&names, "%s%s", i ? ", " : "", hosts[i]);
	if (strv_count(hosts) > NAMED_MAX)
		strbuf_printf(&names, " and %zu more", strv_count(hosts) - NAMED_MAX);
	list = strv_join(owned, ", ");
	if (hosts[1])
		return xasprintf("hosts %s resolve to machine %s (%s)", names.text, machine, list);
	return xasprintf("host %s resolves to machine %s (%s)", names.text, machine, list);
}

static bool accepts(const char *text, int port)
{
	struct address address;
	_cleanup_close_ int fd = -1;
	struct pollfd wait = { .events = POLLOUT };

	if (address_parse(text, port, &address) < 0)
		return false;
	wait.fd = fd = address_connect(&address);
	return fd >= 0 && poll(&wait, 1, CONNECT_MS) == 1 && wait.revents == POLLOUT;
}

bool hosts_are_refused(const struct host_addresses *addresses, const struct snapshot *snapshot,
		       const char *machine)
{
	_cleanup_(strv_freep) char **tried = NULL;

	for (size_t i = 0; i < addresses->count; i++) {
		const char *address = addresses->items[i].address;

		if (strv_contains(tried, address) || !is_only_owner(snapshot, machine, address))
			continue;
		if (accepts(address, HTTP_PORT) || accepts(address, HTTPS_PORT))
			return false;
		strv_push(&tried, xstrdup(address));
	}
	return tried != NULL;
}

void hosts_warn_of_unanswered(const struct host_addresses *addresses)
{
	if (addresses->unanswered)
		terminal_line(stderr,
			      "warning: cannot look up %zu of the routes' hosts: this computer's "
			      "resolver does not answer; check their DNS records yourself",
			      addresses->unanswered);
}

struct snapshot *hosts_read(struct ployzctl *ctl, const struct snapshot_tap *tap)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct snapshot *snapshot = NULL;

	fflush(stdout);
	if (snapshot_read_tapped(ctl, REQUEST_USEC, tap, &snapshot, &failure) < 0 &&
	    failure.message)
		terminal_line(stderr, "warning: cannot check the hosts: %s", failure.message);
	return snapshot;
}

void hosts_warn_in(const struct snapshot *snapshot, char *const *machines, const char *step)
{
	_cleanup_(host_addresses_clear) struct host_addresses addresses = { 0 };
	_cleanup_(strv_freep) char **all = snapshot_machines(snapshot);

	hosts_look_up(snapshot, &addresses);
	for (char *const *word = machines ? machines : all; word && *word; word++) {
		const struct member *member = snapshot_member(snapshot, *word);
		_cleanup_free_ char *text =
			member ? hosts_of_machine(&addresses, snapshot, member->id) : NULL;

		if (text)
			terminal_line(stderr, "warning: %s; %s", text, step);
	}
	hosts_warn_of_unanswered(&addresses);
}

void hosts_warn(struct ployzctl *ctl, char *const *machines, const char *step)
{
	_cleanup_(snapshot_freep) struct snapshot *snapshot =
		hosts_read(ctl, &(struct snapshot_tap){ .quiet = true });

	if (snapshot)
		hosts_warn_in(snapshot, machines, step);
}
