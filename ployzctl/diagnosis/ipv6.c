/* Offers IPv6 for the gateways that lack it, if a route's host has an IPv6 address. */
#include <netdb.h>

#include "ployzctl/diagnosis/diagnosis.h"

#define HOSTS_MAX 64
#define LOOKUP_USEC 1000000ull /* for all hosts together */
#define LOOKUP_POLL_USEC 5000

/* Returns the machines whose gateway has an address for all of IPv4, and none for IPv6. */
static char **lacking_machines(const struct status *status)
{
	char **machines = NULL;

	for (size_t i = 0; i < status->n_observed; i++) {
		const struct observed *observed = &status->observed[i];

		if (json_is_true(json_object_get(observed->answer, "ipv4_only")))
			strv_push(&machines, xstrdup(observed->machine));
	}
	return machines;
}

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

		for (size_t j = 0; j < head->n_routes && strv_count(hosts) < HOSTS_MAX; j++)
			if (is_public(head->routes[j].host))
				strv_push_unique(&hosts, xstrdup(head->routes[j].host));
	}
	return hosts;
}

/* A lookup that is running cannot be cancelled, and its thread writes to this. */
struct lookups {
	struct addrinfo hints;
	struct gaicb requests[HOSTS_MAX];
	char names[HOSTS_MAX][NI_MAXHOST];
};

/* Returns the index of a host that has an IPv6 address, or -1. */
static int find_ipv6(char *const *hosts)
{
	const int count = (int)strv_count(hosts);
	const uint64_t end_usec = boot_now_usec() + LOOKUP_USEC;
	struct lookups *lookups = xcalloc(1, sizeof(*lookups));
	struct gaicb *list[HOSTS_MAX];
	bool running = false;
	int found = -1;

	lookups->hints = (struct addrinfo){ .ai_family = AF_INET6, .ai_socktype = SOCK_STREAM };
	for (int i = 0; i < count; i++) {
		snprintf(lookups->names[i], sizeof(lookups->names[i]), "%s", hosts[i]);
		list[i] = &lookups->requests[i];
		*list[i] = (struct gaicb){ .ar_name = lookups->names[i],
					   .ar_request = &lookups->hints };
	}
	getaddrinfo_a(GAI_NOWAIT, list, count, NULL);
	for (int i = 0; i < count; i++) {
		while (gai_error(list[i]) == EAI_INPROGRESS && boot_now_usec() < end_usec)
			usleep(LOOKUP_POLL_USEC);
		if (gai_error(list[i]) == EAI_INPROGRESS) {
			running = true;
		} else if (gai_error(list[i]) == 0 && list[i]->ar_result) {
			found = found < 0 ? i : found;
			freeaddrinfo(list[i]->ar_result);
		}
	}
	if (!running)
		free(lookups);
	return found;
}

void status_ipv6_notes(const struct status *status, struct problem_list *notes)
{
	_cleanup_(strv_freep) char **machines = lacking_machines(status);
	_cleanup_(strv_freep) char **hosts = machines ? public_hosts(status->snapshot) : NULL;
	const int found = hosts ? find_ipv6(hosts) : -1;

	for (char **machine = machines; found >= 0 && *machine; machine++)
		problem_add(notes, PROBLEM_GATEWAY_IPV4_ONLY, OBJECT_OF(*machine),
			    next_step_new("if its firewall is right for IPv6, add `gateway-ipv6 = "
					  "::` to /etc/ployz/ployz.conf there, and run `systemctl "
					  "restart ployz-routed`"),
			    "host %s has an IPv6 address, but the gateway of machine %s listens "
			    "only on IPv4",
			    hosts[found], *machine);
}
