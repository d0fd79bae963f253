/* This machine's WireGuard device, implemented by the kernel or by a userspace program: its keys,
 * peers, addresses and routes.
 *
 * It may use lib/. */
#ifndef PLOYZ_MESHD_WIREGUARD_H
#define PLOYZ_MESHD_WIREGUARD_H

#include <net/if.h>
#include <netinet/in.h>

#include "lib/base/address.h"
#include "lib/ployz.h"

#define MESH_KEEPALIVE 25 /* seconds; keeps NAT mappings open */
/* A link MTU of 1500 bytes minus the 80 bytes of overhead of WireGuard over IPv6. */
#define MESH_MTU 1420
#define MESH_MTU_MIN 1280 /* the minimum for IPv6 */

/* Port on which a store accepts leaf links, on its machine's overlay address. */
#define STORE_PORT 7422
/* TCP ports on a machine's overlay address. */
#define ROUTE_PORT 6222	 /* port for route connections from other stores */
#define DIRECT_PORT 7421 /* port for direct requests to meshd */

/* --- wireguard.c: keys, prefixes and the state of a device (pure) */

#define WIREGUARD_KEY_BYTES 32

struct wireguard_key {
	unsigned char bytes[WIREGUARD_KEY_BYTES];
};
/* Generates a private key, clamped according to RFC 7748. */
void wireguard_key_make(struct wireguard_key *ret);
void wireguard_key_public(const struct wireguard_key *private_key, struct wireguard_key *ret);
bool wireguard_key_equal(const struct wireguard_key *a, const struct wireguard_key *b);
/* These functions convert a key to and from base64, as used by `wg`. The caller owns the text;
 * wireguard_key_parse() returns 0 or -EINVAL. */
char *wireguard_key_text(const struct wireguard_key *key);
int wireguard_key_parse(const char *text, struct wireguard_key *ret);
void wireguard_key_clear(struct wireguard_key *key);

/* Derives the overlay address from a public key: the byte 0xfd followed by the first 15 bytes of
 * the key. */
void overlay_of(const struct wireguard_key *public_key, struct prefix *ret);
/* Returns the overlay address without a prefix length (`fd12:…`); the caller owns it. */
char *overlay_text(const struct wireguard_key *public_key);

struct wireguard_peer {
	struct wireguard_key key;
	/* In the wanted state, the endpoint is applied only if `moved` is set or the peer has no
	 * endpoint on the device. */
	struct address endpoint;
	bool moved;	    /* in the wanted state: replace the peer's current endpoint */
	int keepalive;	    /* seconds; 0: off */
	bool preshared;	    /* has a preshared key; never set in the wanted state */
	uint64_t handshake; /* CLOCK_REALTIME of the last handshake, µs; 0: none */
	uint64_t received, sent;
	struct prefix *allowed; /* its allowed IPs */
	size_t n_allowed;
};
struct wireguard_device {
	struct wireguard_key private_key;
	int port;
	uint32_t mark; /* fwmark of the device's own packets; the wanted value is 0 */
	struct wireguard_peer *peers;
	size_t n_peers;
};
void wireguard_device_clear(struct wireguard_device *device);
/* Returns NULL if the device has no such peer. */
struct wireguard_peer *wireguard_find(const struct wireguard_device *device,
				      const struct wireguard_key *key);

/* --- wireguard-compare.c: computes the changes that a device needs (pure) */

struct wireguard_change {
	struct wireguard_key key; /* the peer's public key */
	bool add, remove;
	bool set_endpoint, set_keepalive, clear_preshared;
	bool replace_allowed; /* `allowed` is the full list, not only the additions */
	struct address endpoint;
	int keepalive;
	struct prefix *allowed;
	size_t n_allowed;
};
struct wireguard_changes {
	bool set_key, set_port, clear_mark;
	struct wireguard_key private_key;
	int port;
	struct wireguard_change *peers;
	size_t n_peers;
};
/* Computes the smallest set of changes that turns `actual` into `wanted`. Existing endpoints are
 * kept, because WireGuard updates them when a peer roams. */
void wireguard_compare(const struct wireguard_device *wanted, const struct wireguard_device *actual,
		       struct wireguard_changes *ret);
bool wireguard_has_changes(const struct wireguard_changes *changes);
void wireguard_changes_clear(struct wireguard_changes *changes);
/* Describes the external modification that this change reverts, such as `removed` or `added`. The
 * text is static. */
const char *wireguard_change_reverts(const struct wireguard_change *change);

/* --- wireguard-netlink.c: generic netlink messages of linux/wireguard.h (pure) */

/* Maximum message size; a nested attribute cannot exceed 64 KiB. */
#define WIREGUARD_MESSAGE_BYTES 32768
/* Smallest buffer that can hold one peer. */
#define WIREGUARD_MESSAGE_MIN 512

/* Position within a set of changes that is being encoded; initially zero. */
struct wireguard_cursor {
	size_t peer, allowed;
	bool begun;	/* the device-level attributes have been written */
	bool continues; /* a part of the current peer has been written */
};
/* Builds the request for a device's state. */
struct nlmsghdr *wireguard_encode_get(void *buffer, uint16_t family, const char *device);
/* Builds the next request, with as many peers as fit into `size` bytes. Returns NULL when all
 * changes have been encoded. */
struct nlmsghdr *wireguard_encode_set(void *buffer, size_t size, uint16_t family,
				      const char *device, const struct wireguard_changes *changes,
				      struct wireguard_cursor *cursor);
/* A netlink_fn that adds one message of the answer to a struct wireguard_device, which must start
 * out zeroed. */
int wireguard_decode(const struct nlmsghdr *header, void *device);

/* --- wireguard-text.c: the text protocol of userspace implementations (pure) */

/* The protocol is specified at www.wireguard.com/xplatform, "Cross-platform Userspace
 * Implementation". */

/* Returns the request that applies these changes. The text contains the private key; the caller
 * frees it. */
char *wireguard_print_set(const struct wireguard_changes *changes);
/* Parses the answer to `get=1`. Returns 0, -EBADMSG, or the negative errno in the answer. */
int wireguard_parse_get(char *text, struct wireguard_device *ret);
/* Returns the errno at the end of an answer (0 or negative), or -EBADMSG. */
int wireguard_parse_errno(const char *text);

/* --- wireguard-kernel.c, wireguard-userspace.c: synchronous access to a device */

struct wireguard_ops {
	const char *label;
	/* The caller frees *ret with wireguard_device_clear(). Both functions return 0 or a
	 * negative errno. */
	int (*get)(const char *device, struct wireguard_device *ret);
	int (*set)(const char *device, const struct wireguard_changes *changes);
};
extern const struct wireguard_ops wireguard_kernel, wireguard_userspace;
/* Blocks for at most `usec` until the userspace program accepts requests. Returns at once if no
 * such program has been started. */
void wireguard_userspace_wait(const char *device, uint64_t usec);

/* --- links.c: this machine's links, addresses and routes, through rtnetlink */

struct local_link {
	int index, master; /* `master` is 0 if there is none */
	char name[IFNAMSIZ];
	char kind[16]; /* such as `bridge` or `wireguard`; empty for a physical interface */
	int mtu;
	bool up, loopback;
};
struct local_address {
	int link;
	struct prefix prefix;
	int network;	/* prefix length of its network */
	bool stable;	/* not temporary, deprecated or tentative */
	bool secondary; /* IPv4: the link has an earlier address in the same network */
};
struct mesh_route {
	struct prefix to;
	struct prefix source; /* source address; family 0: chosen by the kernel */
};
struct links {
	struct local_link *links;
	struct local_address *addresses;
	struct mesh_route *routes; /* routes through `device`, except those added by the kernel */
	size_t n_links, n_addresses, n_routes;
	const struct local_link *device; /* the link with the requested name, or NULL */
};
/* Returns 0 or a negative errno. */
int links_read(const char *device, struct links *ret);
void links_clear(struct links *links);
/* Each returns 0 or a negative errno; -EOPNOTSUPP means that the kernel does not support this kind
 * of link. */
int link_create(const char *name, const char *kind);
int link_remove(int index);
int link_start(int index, int mtu);
int link_address_add(int index, const struct prefix *address);
int link_address_remove(int index, const struct prefix *address);
int link_route_set(int index, const struct mesh_route *route);
int link_route_remove(int index, const struct mesh_route *route);

/* --- endpoints.c: the addresses at which WireGuard can reach a machine (pure) */

/* Whether other machines could reach this address; loopback, link-local and overlay addresses are
 * excluded. */
bool endpoint_is_usable(const struct address *address);
/* Returns this machine's endpoints (address:port), private addresses first. `reflexive` (may be
 * NULL) is the address that other machines see. The caller owns the list. */
char **endpoints_find(const struct links *links, int port, const char *reflexive);
/* Returns `endpoints`, followed by the secondary addresses, which endpoints_find() omits because
 * they may move to another machine. The caller owns the list. */
char **endpoints_with_secondary(char *const *endpoints, const struct links *links, int port);
/* Returns at most `max` endpoints, taken from both ends of the list so that private and public
 * addresses are included. The caller owns the list. */
char **endpoints_select(char *const *endpoints, size_t max);
/* Returns the overlay's MTU, derived from the links that have usable addresses. */
int endpoints_mtu(const struct links *links);
/* Returns the endpoint (borrowed) to try after `current`, or NULL if no other endpoint is usable.
 * `current` need not be in the list. */
const char *endpoint_next(char *const *endpoints, const char *current);

/* --- peers.c: derives the peers, the device and the routes from the log (pure) */

/* Another machine in the mesh. */
struct mesh_peer {
	char *machine;
	char *name;
	char *public_key;
	char *subnet;	  /* subnet of its containers, or NULL */
	char **endpoints; /* endpoints reported by the machine itself */
	char *endpoint;	  /* last working endpoint, or the one being tried; NULL: none yet */
	char *bus_key;	  /* nkey with which its local bus authenticates to the store, or NULL */
	bool seat;	  /* the machine runs a store */
};
/* <state>/peers.json: the data that --prepare needs to bring up the mesh before the bus is
 * running. */
struct mesh_peers {
	char *subnet; /* subnet of this machine's containers, or NULL */
	bool seat;    /* this machine runs a store */
	struct mesh_peer *peers;
	size_t n_peers;
};
DEFINE_MODEL(mesh_peers);
struct mesh_peer *mesh_peers_find(const struct mesh_peers *peers, const char *machine);
void mesh_peers_remove(struct mesh_peers *peers, size_t index);
/* Whether a store runs on this machine. `peers` is NULL if the machine has not joined a cluster. */
bool mesh_has_store(const struct mesh_peers *peers);
/* Returns the host:port addresses at which the other machines' stores accept leaf links; the caller
 * owns the list. */
char **mesh_stores(const struct mesh_peers *peers);
/* Builds the peers from the member records and facts of all machines (machine id → struct member,
 * struct machine_facts). `last`, the previous peer list, supplies the working endpoints, the seats
 * and their keys. If two machines have the same overlay address or subnet, the one that is not in
 * `last` (or the later one, if neither is) is omitted and named in *ret_refused, which the caller
 * owns; if both are in `last`, they keep their previous subnets. Returns NULL if this machine has
 * no record yet. */
struct mesh_peers *mesh_peers_make(const struct map *members, const struct map *facts,
				   const char *machine, const struct mesh_peers *last,
				   char ***ret_refused);
/* Checks that every machine with a new subnet has claimed it (`claims`: subnet token → machine id).
 * A machine without the claim is named in `refused` and keeps its subnet from `last`; a new machine
 * that uses another machine's subnet is omitted. */
void mesh_peers_check(struct mesh_peers *peers, const struct map *claims,
		      const struct mesh_peers *last, char ***refused);
/* Builds the wanted device state for these peers. Free it with wireguard_device_clear(). */
void mesh_device(const struct mesh_peers *peers, const struct wireguard_key *private_key, int port,
		 struct wireguard_device *ret);
/* Computes the routes to these peers and returns their number; the caller owns *ret. Routes to
 * containers use the address of this machine's bridge as source, and are omitted until a link has
 * that address. */
size_t mesh_routes(const struct mesh_peers *peers, const struct links *links,
		   struct mesh_route **ret);
/* Lists, as text, the machines whose subnets contain a local address of this machine or of a
 * peer, or returns NULL. These machines get no route. */
char *mesh_overlaps(const struct mesh_peers *peers, const struct links *links);
/* Whether `routes` contains an exact match for `route`. */
bool mesh_has_route(const struct mesh_route *routes, size_t count, const struct mesh_route *route);

/* --- device.c: creates this machine's device and applies the wanted state */

enum wireguard_mode { WIREGUARD_NONE, WIREGUARD_AUTO, WIREGUARD_KERNEL, WIREGUARD_USERSPACE };
/* Parses `none`, `auto`, `kernel` or `userspace`. Returns the mode or -EINVAL. */
int wireguard_mode_parse(const char *text);
struct device {
	const char *name;
	enum wireguard_mode mode;
	const struct wireguard_ops *ops; /* NULL: not known yet */
	int index; /* index of the link when it was last configured; 0: not yet */
	struct wireguard_device applied; /* the state that was last applied; port 0: unknown */
	int mtu;			 /* the MTU that was last applied; 0: none yet */
	bool settled; /* any difference from `applied` is now due to another program */
};
struct device_wanted {
	const struct wireguard_device *device;
	const struct mesh_peers *peers; /* NULL: unknown; the device's peers are kept */
	const struct prefix *overlay;	/* this machine's address */
	int mtu;			/* upper limit; 0: none */
};
/* Creates the device when it is missing, and changes only what differs. `ret_links` and
 * `ret_actual` receive the previous state; the caller clears both, even after a failure. Returns 0,
 * or a negative errno with `failure` set. */
int device_apply(struct device *device, const struct device_wanted *wanted, struct links *ret_links,
		 struct wireguard_device *ret_actual, struct failure *failure);
void device_clear(struct device *device);
/* Whether a userspace program must create the device. */
bool device_needs_userspace(enum wireguard_mode mode, const char *name);

#endif
