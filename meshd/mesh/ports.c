/* Reserves the ports of the store in the packet filter.
 *
 * Without these rules, any user could listen on the ports while no store runs. nats-server trusts
 * whatever it connects to: it sends the route password and accepts every message. Every machine has
 * the rules, because its peers may learn that it is to run a store before it does. */
#include "meshd/mesh/mesh.h"
#include "meshd/meshd.h"

#include <pwd.h>
#include <unistd.h>

/* If the user ployz-store does not exist, the store runs as the same user as meshd. */
static uid_t store_user(void)
{
	const struct passwd *user = getpwnam("ployz-store");

	return user ? user->pw_uid : geteuid();
}

/* A SYN-ACK that carries a SYN cookie has no owning socket, so it is dropped too. */
static char *port_rules(const struct mesh *mesh)
{
	const char *device = mesh->device.name;

	return xasprintf("table inet %s-ports\ndelete table inet %s-ports\n"
			 "table inet %s-ports {\n"
			 "\tchain owner {\n"
			 "\t\tmeta skuid %u accept\n"
			 "\t\tmeta skuid %u accept\n"
			 "\t\tdrop\n"
			 "\t}\n"
			 "\tchain output {\n"
			 "\t\ttype filter hook output priority -10\n"
			 "\t\tip6 saddr %s tcp flags & syn == syn tcp sport { %d, %d } goto owner\n"
			 "\t\tip6 saddr %s tcp flags & syn == syn tcp dport %d goto owner\n"
			 "\t}\n"
			 "}\n",
			 device, device, device, (unsigned)store_user(), (unsigned)geteuid(),
			 mesh->overlay, ROUTE_PORT, STORE_PORT, mesh->overlay, ROUTE_PORT);
}

int ports_reserve(const struct mesh *mesh, struct failure *failure)
{
	_cleanup_free_ char *rules = port_rules(mesh);

	return filter_apply(rules, "the ports of the store", failure);
}

int ports_prepare(const struct mesh *mesh, struct failure *failure)
{
	_cleanup_(quorum_note_freep) struct quorum_note *note = NULL;
	_cleanup_free_ char *rules = NULL;
	int r = ports_reserve(mesh, failure);

	if (r >= 0)
		r = quorum_note_read(mesh->meshd->config->daemon.state, NULL, mesh->public_key,
				     &note, failure);
	if (r < 0 || !mesh_has_store(mesh->peers) || note->current->n_seats < 2)
		return r;
	rules = note_rules(mesh->device.name, mesh->overlay, note->current);
	return filter_apply(rules, "the store links", failure);
}
