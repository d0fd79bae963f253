/* The store's configuration and its list of leaves, the machines whose local buses may connect to
 * the store.
 *
 * It may use wireguard/, state/, nats/, store/, members/, mesh/ and lib/. */
#ifndef PLOYZ_MESHD_LEAVES_H
#define PLOYZ_MESHD_LEAVES_H

#include <linux/inet_diag.h>
#include <netinet/in.h>

#include "lib/ployz.h"
#include "meshd/members/members.h"
#include "meshd/mesh/mesh.h"
#include "meshd/nats/nats.h"
#include "meshd/state/state.h"
#include "meshd/store/store.h"
#include "meshd/wireguard/wireguard.h"

/* --- leaves.c: the list of leaves (pure) */

/* These functions list `self` and the other machines, sorted by id, either from the peers file
 * (NULL: none) or from the member records (machine id → struct member). nats-server rejects
 * duplicate keys, so if several machines share a key, only the first is listed. Keys of removed
 * machines are omitted. */
void leaves_of_peers(const struct mesh_peers *peers, const struct leaf *self, struct leaves *ret);
void leaves_of_members(const struct map *members, const struct leaf *self, struct leaves *ret);
/* Adds the guests (NULL: none); their strings are borrowed. */
void leaves_add_guests(struct leaves *leaves, const struct guests *guests);
void leaves_clear(struct leaves *leaves);

/* --- store-config.c: writes <run>/store/store.conf */

struct store_config {
	const char *machine;
	const char *admin_password;
	const char *overlay; /* this machine's address in the mesh; NULL: there is no mesh */
	const struct quorum *quorum;
	const char *directory; /* as in struct quorum_note */
	const char *latecomer; /* as in struct render_store */
	bool closed, unsynced; /* as in struct render_store */
	const struct leaves *leaves;
	bool may_run; /* the server may be running with the previous configuration */
};
/* Creates the configuration directory, which only the store's server and meshd can read. Returns 0,
 * or a negative errno after logging the reason. */
int store_config_directory(const struct meshd_config *config);
/* Writes the file; the supervisor reloads the server if the file has changed. Returns 0, or a
 * negative errno after logging the reason. */
int store_config_write(const struct meshd_config *config, const struct store_config *store);
/* Removes the file, for a machine without a store. */
void store_config_remove(const struct meshd_config *config);

/* The list of stores, relative to <run>. It is a separate file that the local bus's configuration
 * includes, because meshd is not allowed to read the main file. */
#define REMOTES_DIRECTORY "remotes"
#define REMOTES_FILE REMOTES_DIRECTORY "/remotes.conf"
/* Writes the list of stores, which the local bus reads at its next start. Returns 0, or a negative
 * errno after logging the reason. */
int store_config_remotes(const struct meshd_config *config, const struct quorum_note *note,
			 const char *machine);
/* Tells run-server that the store is being migrated now. Logs a failure. */
void store_config_mark_migration(const struct meshd_config *config);

/* Follows the member records, if this machine has a store. Returns 0, or a negative errno after
 * logging the reason. */
struct store_users;
int store_users_start(struct meshd *meshd);
/* Writes or removes the configuration after the quorum has changed. Returns 0, or a negative errno
 * after logging the reason. */
int store_users_apply(struct meshd *meshd);
void store_users_free(struct store_users *users);
/* Applies new log entries if the store passed its last check. Accepts NULL. */
void store_users_judged(struct store_users *users);
/* Like store_users_judged(), but called after the guest list has changed. */
void store_users_changed(struct store_users *users);
/* See projection_reattach(). Accepts NULL. */
void store_users_reattach(struct store_users *users);

/* --- connections.c: the established TCP connections of this machine over IPv6 */

struct connection {
	struct inet_diag_sockid id;
	uint64_t sent_bytes;
	bool dead; /* the peer has acknowledged nothing for 5 s, despite retransmissions */
};
struct connections {
	struct connection *all;
	size_t count;
};
/* Adds the connections with these ports (0: any). Returns 0 or a negative errno. */
int connections_add(struct connections *found, uint16_t local_port, uint16_t remote_port);
void connections_clear(struct connections *connections);
/* Reads one connection again, which is far cheaper. Returns false if it is not found. */
bool connection_refresh(struct connection *connection);
/* Whether the local, or the remote, address is the overlay address of this WireGuard key. */
bool connection_is_at(const struct connection *connection, const char *public_key);
bool connection_is_with(const struct connection *connection, const char *public_key);
/* Returns 0 or a negative errno; -EOPNOTSUPP means that the kernel cannot close connections. */
int connection_close(const struct connection *connection);

#endif
