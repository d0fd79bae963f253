/* Finds the addresses of the routes' hosts at which no gateway serves, or will serve, visitors. */
#include "lib/base/address.h"
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/client/gateway/hosts.h"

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

static void offer_ipv6(const struct host_addresses *addresses, char *const *machines,
		       struct problem_list *notes)
{
	const char *host = NULL;

	for (size_t i = 0; !host && i < addresses->count; i++)
		if (ip_family(addresses->items[i].address) == AF_INET6)
			host = addresses->items[i].host;
	for (char *const *machine = machines; host && machine && *machine; machine++)
		problem_add(notes, PROBLEM_GATEWAY_IPV4_ONLY, OBJECT_OF(*machine),
			    next_step_new("if its firewall is right for IPv6, add `gateway-ipv6 = "
					  "::` to /etc/ployz/ployz.conf there, and run `systemctl "
					  "restart ployz-routed`"),
			    "host %s has an IPv6 address, but the gateway of machine %s listens "
			    "only on IPv4",
			    host, *machine);
}

/* Returns why visitors should not come to the machine, or NULL. */
static const char *absence(const struct status *status, const struct member *member)
{
	const struct snapshot *snapshot = status->snapshot;

	if (member->life_cycle == MACHINE_REMOVED)
		return "was removed";
	if (member->life_cycle == MACHINE_DRAINING)
		return "is draining";
	for (size_t i = 0; i < snapshot->n_regions; i++)
		if (streq(snapshot->regions[i]->name, member->region) &&
		    snapshot->regions[i]->role == REGION_DRAINING)
			return "is in a draining region";
	for (size_t i = 0; i < status->n_observed; i++)
		if (streq(status->observed[i].machine, member->id) && status->observed[i].answer)
			return NULL;
	return snapshot->mirror ? NULL : "does not answer";
}

void status_check_hosts(const struct status *status, struct problem_list *problems,
			struct problem_list *notes)
{
	const struct snapshot *snapshot = status->snapshot;
	_cleanup_(strv_freep) char **lacking = lacking_machines(status);
	_cleanup_(host_addresses_clear) struct host_addresses addresses = { 0 };
	bool needed = lacking != NULL, any_removed = false;

	for (size_t i = 0; i < snapshot->n_members; i++) {
		needed |= absence(status, snapshot->members[i]) != NULL;
		any_removed |= snapshot->members[i]->life_cycle == MACHINE_REMOVED;
	}
	if (!needed)
		return;
	hosts_look_up(snapshot, &addresses);
	/* Warns of unanswered lookups if a machine was removed, because no other check would show
	 * that a host still has that machine's address. */
	if (any_removed)
		hosts_warn_of_unanswered(&addresses);
	offer_ipv6(&addresses, lacking, notes);
	for (size_t i = 0; i < snapshot->n_members; i++) {
		const char *machine = snapshot->members[i]->id,
			   *why = absence(status, snapshot->members[i]);
		_cleanup_free_ char *text =
			why ? hosts_of_machine(&addresses, snapshot, machine) : NULL;

		/* Reports a problem only if the address refuses visitors, because a removed
		 * machine's address may now belong to a balancer. */
		if (text && snapshot->members[i]->life_cycle == MACHINE_REMOVED &&
		    hosts_are_refused(&addresses, snapshot, machine))
			problem_add(problems, PROBLEM_HOST_MISDIRECTED, OBJECT_OF(machine),
				    next_step_new("replace that address in the DNS records"),
				    "%s, which %s and accepts no visitors", text, why);
		else if (text)
			problem_add(
				notes, PROBLEM_HOST_MISDIRECTED, OBJECT_OF(machine),
				next_step_new(
					"unless visitors will be served at that address, replace "
					"it in the DNS records"),
				"%s, which %s", text, why);
	}
}
