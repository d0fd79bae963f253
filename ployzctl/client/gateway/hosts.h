/* Looks up the hosts of the routes with this computer's resolver, and finds their machines. */
#ifndef PLOYZ_PLOYZCTL_HOSTS_H
#define PLOYZ_PLOYZCTL_HOSTS_H

#include "ployzctl/core/core.h"

struct host_address {
	char *host;
	char *address; /* as from inet_ntop() */
};
struct host_addresses {
	struct host_address *items;
	size_t count;
	size_t unanswered; /* hosts whose lookup has failed, or has not ended in time */
};

/* Blocks for at most a second. */
void hosts_look_up(const struct snapshot *snapshot, struct host_addresses *ret);
void host_addresses_clear(struct host_addresses *addresses);
/* In these two, a network may be a single address. NULL and invalid text match nothing. */
bool hosts_network_contains(const char *network, const char *other);
bool hosts_has_endpoint(const struct snapshot *snapshot, const char *machine, const char *network);
/* Returns "host A resolves to machine M (ADDRESS)", which the caller owns, or NULL. An address that
 * another active machine has too does not count. */
char *hosts_of_machine(const struct host_addresses *addresses, const struct snapshot *snapshot,
		       const char *machine);
/* Whether hosts resolve to the machine, and none of those addresses accepts a connection on port 80
 * or 443. Blocks for at most three seconds for each address. */
bool hosts_are_refused(const struct host_addresses *addresses, const struct snapshot *snapshot,
		       const char *machine);
void hosts_warn_of_unanswered(const struct host_addresses *addresses);
/* Prints a warning with this step for each of the machines, or of all if that is NULL, to which a
 * host resolves. */
void hosts_warn(struct ployzctl *ctl, char *const *machines, const char *step);
/* The two steps of hosts_warn(). The first returns NULL after a warning. */
struct snapshot *hosts_read(struct ployzctl *ctl, const struct snapshot_tap *tap);
void hosts_warn_in(const struct snapshot *snapshot, char *const *machines, const char *step);

#endif
