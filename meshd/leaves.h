/* Leaves: the machines whose local buses may connect to the store on this machine. */
#ifndef PLOYZ_MESHD_LEAVES_H
#define PLOYZ_MESHD_LEAVES_H

#include <netinet/in.h>

#include "lib/ployz.h"

struct meshd;
struct meshd_config;
struct mesh_peers;

/* Where a store accepts leaf links, on its machine's address in the mesh. */
#define STORE_PORT 7422

/* --- leaves.c: pure. */

struct leaf {
	const char *machine;
	const char *key; /* with which its local bus signs in: lib/nkey.h */
	bool guest;	 /* `machine` is its invite: it may only ask to be admitted */
};
/* `all` is owned, its strings are borrowed. */
struct leaves {
	struct leaf *all;
	size_t count;
};
/* `self` and the other machines, by id: from the file of the mesh (NULL: there are none), or from
 * the member records (a map of machine ids to struct member). nats-server refuses a configuration
 * that has a key twice: the second machine with it is left out, and so is the key of a removed
 * one. */
void leaves_of_peers(const struct mesh_peers *peers, const struct leaf *self, struct leaves *ret);
void leaves_of_members(const struct map *members, const struct leaf *self, struct leaves *ret);
struct guests;
/* Adds the guests (NULL: none); their strings are borrowed. */
void leaves_add_guests(struct leaves *leaves, const struct guests *guests);
void leaves_clear(struct leaves *leaves);

/* --- store-config.c: <run>/store/store.conf, written by --prepare and when members change. */

struct store_config {
	const char *machine;
	const char *admin_password;
	const char *overlay; /* this machine's address in the mesh; NULL: there is no mesh */
	const struct quorum *quorum;
	bool closed, unsynced; /* as in struct render_store */
	const struct leaves *leaves;
	bool may_run; /* the server may have read the previous configuration */
};
/* host:port where the store on this machine accepts leaf links; owned by the caller. */
char *store_config_listen(const struct meshd_config *config, const char *overlay);
/* The directory, which only the store's server and meshd can read. 0 or negative errno, logged. */
int store_config_directory(const struct meshd_config *config);
/* The supervisor reloads the server after a change. 0 or negative errno, logged. */
int store_config_write(const struct meshd_config *config, const struct store_config *store);
/* A machine without a store has no such file. */
void store_config_remove(const struct meshd_config *config);

/* The list of stores, which the configuration of the local bus includes: meshd may not read the
 * rest of it. Relative to <run>. */
#define REMOTES_DIRECTORY "remotes"
#define REMOTES_FILE REMOTES_DIRECTORY "/remotes.conf"
/* The local bus reads it at its next start. 0 or negative errno, logged. */
int store_config_remotes(const struct meshd_config *config, const struct quorum *quorum);

/* Follows the member records, if this machine has a store. 0 or negative errno, logged. */
struct store_users;
int store_users_start(struct meshd *meshd);
/* Writes or removes the configuration after a change of the quorum. 0 or negative errno, logged. */
int store_users_apply(struct meshd *meshd);
void store_users_free(struct store_users *users);
/* Applies changes of the log if the last verdict on the store is good. Takes NULL. */
void store_users_judged(struct store_users *users);
/* The same after a change of the guests. */
void store_users_changed(struct store_users *users);
/* See projection_reattach. Takes NULL. */
void store_users_reattach(struct store_users *users);

/* --- connections.c: a reload of nats-server does not close the leaf links of removed users. */

/* Closes every TCP connection from one of the `count` addresses to the local `port`. The number of
 * those, or a negative errno; -EOPNOTSUPP: the kernel cannot close connections. */
int connections_close(const struct in6_addr *from, size_t count, uint16_t port);

#endif
