/* Mesh: the WireGuard network between the machines. A device is in the kernel, or belongs to a
 * userspace program. */
#ifndef PLOYZ_MESHD_MESH_H
#define PLOYZ_MESHD_MESH_H

#include <net/if.h>
#include <netinet/in.h>

#include "lib/ployz.h"

#include "lib/address.h"

#define MESH_KEEPALIVE 25 /* seconds: keeps the way through a NAT open */
/* WireGuard over IPv6 adds 80 bytes, so that packets fit into links with an MTU of 1500 bytes. */
#define MESH_MTU 1420

/* --- wireguard.c: pure. Keys, prefixes, and the state of a device. */

#define WIREGUARD_KEY_BYTES 32

struct wireguard_key {
	unsigned char bytes[WIREGUARD_KEY_BYTES];
};
/* A new private key, clamped as RFC 7748 has it. */
void wireguard_key_make(struct wireguard_key *ret);
void wireguard_key_public(const struct wireguard_key *private_key, struct wireguard_key *ret);
bool wireguard_key_equal(const struct wireguard_key *a, const struct wireguard_key *b);
/* Base64, as `wg` has it; owned by the caller. wireguard_key_parse reads it: 0 or -EINVAL. */
char *wireguard_key_text(const struct wireguard_key *key);
int wireguard_key_parse(const char *text, struct wireguard_key *ret);
void wireguard_key_clear(struct wireguard_key *key);

/* Addresses with the same first bits. */
struct prefix {
	int family; /* AF_INET, AF_INET6 */
	int bits;
	unsigned char bytes[sizeof(struct in6_addr)]; /* network order, 0 beyond `bits` */
};
/* `10.101.7.0/24`, `fd00::1`. 0 or -EINVAL, also if bits beyond the length are set. */
int prefix_parse(const char *text, struct prefix *ret);
/* Owned by the caller. */
char *prefix_text(const struct prefix *prefix);
bool prefix_equal(const struct prefix *a, const struct prefix *b);
size_t prefix_address_bytes(int family);
/* Whether address and length can be a prefix: 0 or -EINVAL. Bits beyond the length are cleared. */
int prefix_set(struct prefix *prefix, int family, const void *address, size_t size, int bits);
/* The overlay address that belongs to a public key: `fd` and its first 15 bytes. */
void overlay_of(const struct wireguard_key *public_key, struct prefix *ret);
/* Without the length: `fd12:…`; owned by the caller. */
char *overlay_text(const struct wireguard_key *public_key);

struct wireguard_peer {
	struct wireguard_key key;
	/* Of a wanted peer: used if the device has none for it, or `moved`. */
	struct address endpoint;
	bool moved;	    /* wanted: the endpoint replaces the one that the device has */
	int keepalive;	    /* seconds; 0: off */
	bool preshared;	    /* it has a preshared key; no wanted peer has one */
	uint64_t handshake; /* CLOCK_REALTIME of the last one, µs; 0: none */
	uint64_t received, sent;
	struct prefix *allowed; /* its addresses behind the tunnel */
	size_t n_allowed;
};
struct wireguard_device {
	struct wireguard_key private_key;
	int port;
	uint32_t mark; /* of the device's own packets; wanted: 0 */
	struct wireguard_peer *peers;
	size_t n_peers;
};
void wireguard_device_clear(struct wireguard_device *device);
/* NULL: the device has no such peer. */
struct wireguard_peer *wireguard_find(const struct wireguard_device *device,
				      const struct wireguard_key *key);

/* --- wireguard-compare.c: pure. Wanted and actual device → the smallest set of changes. */

struct wireguard_change {
	struct wireguard_key key; /* of the peer */
	bool add, remove;
	bool set_endpoint, set_keepalive, clear_preshared;
	bool replace_allowed; /* `allowed` are all; otherwise those that are missing */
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
/* What makes `actual` the wanted device. An endpoint that the device has is kept: it follows a peer
 * that roams. */
void wireguard_compare(const struct wireguard_device *wanted, const struct wireguard_device *actual,
		       struct wireguard_changes *ret);
bool wireguard_has_changes(const struct wireguard_changes *changes);
void wireguard_changes_clear(struct wireguard_changes *changes);
/* What another program has done to the peer, if this change reverts it: `removed`, `added` …;
 * static text. */
const char *wireguard_change_reverts(const struct wireguard_change *change);

/* --- wireguard-netlink.c: pure. Messages of the kernel's generic netlink family `wireguard`
 * (linux/wireguard.h). */

/* Largest message: a nested attribute has at most 64 KiB. */
#define WIREGUARD_MESSAGE_BYTES 32768
/* Smallest buffer that takes one peer. */
#define WIREGUARD_MESSAGE_MIN 512

/* How far a set of changes has been written. Zero at first. */
struct wireguard_cursor {
	size_t peer, allowed;
	bool begun;	/* the device's own values have been written */
	bool continues; /* a part of the current peer has been written */
};
/* The request for a device's state. */
struct nlmsghdr *wireguard_encode_get(void *buffer, uint16_t family, const char *device);
/* The next request, with as many peers as fit into `size` bytes. NULL: all were written. */
struct nlmsghdr *wireguard_encode_set(void *buffer, size_t size, uint16_t family,
				      const char *device, const struct wireguard_changes *changes,
				      struct wireguard_cursor *cursor);
/* Adds one message of the answer to a struct wireguard_device, zero at first: a netlink_fn. */
int wireguard_decode(const struct nlmsghdr *header, void *device);

/* --- wireguard-text.c: pure. The text protocol of userspace programs
 * (www.wireguard.com/xplatform, "Cross-platform Userspace Implementation"). */

/* The request that makes these changes; owned by the caller, has the private key. */
char *wireguard_print_set(const struct wireguard_changes *changes);
/* The answer to `get=1`. 0; -EBADMSG; or the errno that it reports. */
int wireguard_parse_get(char *text, struct wireguard_device *ret);
/* The errno at the end of an answer: 0, negative, or -EBADMSG. */
int wireguard_parse_errno(const char *text);

/* --- wireguard-kernel.c, wireguard-userspace.c: the two kinds of devices. Both answer at once. */

struct wireguard_ops {
	const char *label;
	/* *ret is cleared with wireguard_device_clear. 0 or negative errno. */
	int (*get)(const char *device, struct wireguard_device *ret);
	int (*set)(const char *device, const struct wireguard_changes *changes);
};
extern const struct wireguard_ops wireguard_kernel, wireguard_userspace;
/* Waits (blocking, at most `usec`) until the program that makes the device accepts requests; not at
 * all where no such program has been started. */
void wireguard_userspace_wait(const char *device, uint64_t usec);

/* --- links.c: this machine's links, addresses and routes, by rtnetlink. */

struct local_link {
	int index, master; /* master 0: none */
	char name[IFNAMSIZ];
	char kind[16]; /* `bridge`, `wireguard`; empty: a network card */
	int mtu;
	bool up, loopback;
};
struct local_address {
	int link;
	struct prefix prefix;
	int network;  /* bits of its network */
	bool lasting; /* not temporary, deprecated, or still being checked */
};
struct mesh_route {
	struct prefix to;
	struct prefix source; /* family 0: the kernel chooses */
};
struct links {
	struct local_link *links;
	struct local_address *addresses;
	struct mesh_route *routes; /* over `device`, without the kernel's own */
	size_t n_links, n_addresses, n_routes;
	const struct local_link *device; /* of this name; NULL: there is none */
};
/* 0 or negative errno. */
int links_read(const char *device, struct links *ret);
void links_clear(struct links *links);
/* Each 0 or negative errno; -EOPNOTSUPP: the kernel has no links of this kind. */
int link_create(const char *name, const char *kind);
int link_remove(int index);
int link_start(int index, int mtu);
int link_address_add(int index, const struct prefix *address);
int link_address_remove(int index, const struct prefix *address);
int link_route_set(int index, const struct mesh_route *route);
int link_route_remove(int index, const struct mesh_route *route);

/* --- endpoints.c: pure. Where WireGuard reaches a machine. */

/* Whether other machines may reach this address: no loopback, link-local or overlay address. */
bool endpoint_is_usable(const struct address *address);
/* This machine's own addresses with the port, the nearest kind of network first; `reflexive` (NULL:
 * none) is the address that other machines see. Owned by the caller. */
char **endpoints_find(const struct links *links, int port, const char *reflexive);
/* At most `max` of them: the first and the last ones, so that private and public addresses remain.
 * Owned by the caller. */
char **endpoints_select(char *const *endpoints, size_t max);
/* Largest packet of the overlay over the links that have these addresses. */
int endpoints_mtu(const struct links *links);
/* The endpoint to try after `current`, which may be unknown; borrowed. NULL: no other can be used.
 */
const char *endpoint_next(char *const *endpoints, const char *current);

/* --- peers.c: pure. The other machines of the mesh, as the log has them, and what follows. */

/* Another machine. */
struct mesh_peer {
	char *machine;
	char *name;
	char *public_key;
	char *subnet;	  /* of its containers, or NULL */
	char **endpoints; /* as the machine reports them */
	char *endpoint;	  /* the last that worked, or the one that is tried now; NULL: none yet */
	char *bus_key;	  /* with which its local bus signs in at the store, or NULL */
	bool seat;	  /* it has a store seat */
};
/* <state>/peers.json: what --prepare needs to bring the mesh up before there is a bus. */
struct mesh_peers {
	char *subnet; /* of this machine's containers, or NULL */
	bool seat;    /* this machine has a store seat */
	struct mesh_peer *peers;
	size_t n_peers;
};
DEFINE_MODEL(mesh_peers);
struct mesh_peer *mesh_peers_find(const struct mesh_peers *peers, const char *machine);
void mesh_peers_remove(struct mesh_peers *peers, size_t index);
/* Whether a store runs on this machine. `peers` NULL: it has not joined another one. */
bool mesh_has_store(const struct mesh_peers *peers);
/* host:port where the stores of the other machines accept leaf links; owned by the caller. */
char **mesh_stores(const struct mesh_peers *peers);
/* From the member records and facts of all machines (maps of machine ids to struct member and
 * struct machine_facts); endpoints that work are taken over from `last`. Two machines never have
 * the same overlay address or subnet: the one that is not in `last`, or else the later one, is left
 * out and named in `ret_refused` (owned by the caller); if both are in `last`, they keep their
 * subnets. The machines with a store are those of `last`, with the same keys. NULL: this machine
 * has no record yet. */
struct mesh_peers *mesh_peers_make(const struct map *members, const struct map *facts,
				   const char *machine, const struct mesh_peers *last,
				   char ***ret_refused);
/* A machine gets a new subnet only with its claim (`claims`: tokens of lib/subjects.def to machine
 * ids). Otherwise it is named in `refused` and keeps what it has in `last`; a new machine with the
 * subnet of another one is left out. */
void mesh_peers_check(struct mesh_peers *peers, const struct map *claims,
		      const struct mesh_peers *last, char ***refused);
/* The device that these peers need; wireguard_device_clear frees it. */
void mesh_device(const struct mesh_peers *peers, const struct wireguard_key *private_key, int port,
		 struct wireguard_device *ret);
/* The routes to these peers. Those to their containers have the address of this machine's bridge as
 * source, and are omitted until a link has it. The number; *ret is owned by the caller. */
size_t mesh_routes(const struct mesh_peers *peers, const struct links *links,
		   struct mesh_route **ret);
/* The machines whose subnets are in a network of this machine, as text; NULL: none. They get no
 * route, which would take packets from that network. */
char *mesh_overlaps(const struct mesh_peers *peers, const struct links *links);
/* Whether `routes` has exactly this one. */
bool mesh_has_route(const struct mesh_route *routes, size_t count, const struct mesh_route *route);

/* --- device.c: creates this machine's device and changes it to the wanted state. */

enum wireguard_mode { WIREGUARD_NONE, WIREGUARD_AUTO, WIREGUARD_KERNEL, WIREGUARD_USERSPACE };
/* `none`, `auto` …; -EINVAL. */
int wireguard_mode_parse(const char *text);
struct device {
	const char *name;
	enum wireguard_mode mode;
	const struct wireguard_ops *ops; /* NULL: not known yet */
	int index;			 /* of the link when it was last set; 0: not yet */
	struct wireguard_device applied; /* as it was left last; port 0: not known */
	bool settled; /* a difference from `applied` is another program's change */
};
struct device_wanted {
	const struct wireguard_device *device;
	const struct mesh_peers *peers; /* NULL: not known; those of the device stay */
	const struct prefix *overlay;	/* this machine's address */
};
/* Creates the device when it is missing, and changes only what differs. `ret_links` and
 * `ret_actual` are the state before: both are cleared by the caller, also after a failure. 0, or a
 * negative errno with `failure`. */
int device_apply(struct device *device, const struct device_wanted *wanted, struct links *ret_links,
		 struct wireguard_device *ret_actual, struct failure *failure);
void device_clear(struct device *device);
/* Whether a userspace program has to make the device. */
bool device_needs_userspace(enum wireguard_mode mode, const char *name);

/* --- reach.c: pure. Whether a machine answers. */

/* A machine is reported as unreachable less than 3 s after its last answer. */
#define REACH_TICK_USEC 250000ull  /* between two checks of all machines */
#define REACH_ECHO_USEC 1000000ull /* between two echoes to a machine */
#define REACH_LOST_USEC 2500000ull /* from the last answer until a machine is unreachable */
#define REACH_ANSWERS 2		   /* after which it is reachable again */

struct reach_state {
	uint64_t asked, answered; /* boot time of the last echo and answer; 0: none */
	uint64_t rtt_usec;	  /* of the last one; 0: none */
	uint64_t began;		  /* boot time of the first tick */
	unsigned answers;	  /* since it is unreachable */
	bool reachable;
	bool known; /* it has answered, or has had the time for that */
};
/* Whether an echo is due. One that is not answered is followed by others soon. */
bool reach_due(const struct reach_state *reach, uint64_t now);
/* An answer to the echo sent at `asked`. Whether the machine has become reachable. */
bool reach_answered(struct reach_state *reach, uint64_t asked, uint64_t now);
/* Whether it has become unreachable. `late`: how long this process has not run before. */
bool reach_lost(struct reach_state *reach, uint64_t now, uint64_t late);
/* Microseconds since its last answer or, without one, since this process asks; 0: it is reachable.
 */
uint64_t reach_silent(const struct reach_state *reach, uint64_t now);

/* --- echo.c: ICMPv6 echoes over the overlay, which the kernels answer. */

struct echo;
typedef void (*echo_fn)(const struct in6_addr *from, uint64_t asked, void *userdata);
/* 0 or negative errno. */
int echo_new(sd_event *loop, echo_fn fn, void *userdata, struct echo **ret);
void echo_free(struct echo *echo);
/* An echo that cannot be sent is one without an answer. */
void echo_send(struct echo *echo, const struct in6_addr *to, uint64_t now);

/* --- mesh.c: updates this machine's device from the log. */

/* Interval at which the device is compared with the wanted state, and a machine that does not
 * answer gets its next endpoint. WireGuard repeats a handshake after 5 s: the endpoint is set
 * before. */
#define MESH_CHECK_USEC 4500000ull
/* Between two polls for changed records, for each member. Every machine sees each change, so
 * together they cause at most 40 polls a second. */
#define MESH_JUDGE_USEC 25000ull
/* Several addresses often change together: they are read once, after this time. */
#define MESH_ADDRESSES_USEC 300000ull
/* How often other machines are asked where they see this one. */
#define MESH_REFLEXIVE_USEC (600 * 1000000ull)
#define MESH_REFLEXIVE_FIRST_USEC 3000000ull
#define MESH_ANNOUNCE_USEC 5000000ull /* events without a change */

/* How long --mesh waits for a userspace program, which is started just before. */
#define MESH_PROGRAM_USEC 5000000ull

struct meshd;
/* What this machine observes of another one. */
struct contact {
	char *machine;
	char *name;
	struct wireguard_key key;
	struct in6_addr overlay;
	struct reach_state reach;
	/* of the device, at the last check */
	struct address endpoint;
	uint64_t handshake, received, sent;
	char *trying; /* endpoint that is tried in place of the last one that worked, or NULL */
	bool moved;   /* `trying` has not been set yet */
	bool is_peer; /* still in the mesh */
};
struct mesh {
	struct meshd *meshd;
	struct wireguard_key private_key;
	char *public_key;
	char *overlay;
	struct device device;
	struct mesh_peers *peers; /* as in the file */
	char *written;		  /* the file's text, or NULL */
	struct map contacts;	  /* machine → struct contact */
	char **endpoints;	  /* this machine's own */
	char *reflexive;	  /* where other machines see it, or NULL */
	struct failure error;	  /* of the device; empty: none */

	struct projection *projection;
	struct map members, facts; /* machine → struct member, struct machine_facts */
	struct map operators;	   /* name → struct operator_record: who may sign a quorum */
	struct map claims;	   /* `10-101-7` → the machine that has claimed this subnet */
	bool changed;		   /* since the store was judged last */
	char *overlaps;		   /* of mesh_overlaps, as reported; NULL: none */
	char *refused;		   /* members that were left out, as reported; NULL: none */

	struct timer *judge;  /* requests the poll after a change */
	uint64_t judge_after; /* boot time before which it does not */
	struct timer *check;
	struct mnl_socket *events; /* changed addresses */
	sd_event_source *events_source;

	/* observe.c */
	struct echo *echo;
	struct timer *tick, *announce, *reflexive_timer;
	uint64_t ticked; /* boot time; 0: not yet */
	struct bus_scatter *asking;
};

/* With --prepare and --mesh: brings up the device from the peers file. 0, or negative errno,
 * logged. */
struct meshd_config;
int mesh_prepare(const struct meshd_config *config);
/* NULL in *ret: this machine has no mesh. 0, or a negative errno after logging why. */
int mesh_new(struct meshd *meshd, struct mesh **ret);
void mesh_free(struct mesh *mesh);
/* Applies the changes in the log if the last verdict on the store is good. Takes NULL. */
void mesh_judged(struct mesh *mesh);
/* Marks the seats of the quorum among the peers. Takes NULL. */
void mesh_seats(struct mesh *mesh, const struct quorum *quorum);
/* Checks the device within `usec`. Takes NULL. */
void mesh_check_within(struct mesh *mesh, uint64_t usec);
json_t *mesh_status(const struct mesh *mesh);

/* --- follow.c: reads the records that the mesh is built from. */

void mesh_follow(struct mesh *mesh);

/* --- observe.c: which machines answer, what that means for their endpoints, and who is notified.
 */

/* 0 or negative errno. */
int observe_start(struct mesh *mesh);
void observe_free(struct mesh *mesh);
/* After a change of mesh->peers. */
void observe_peers(struct mesh *mesh);
/* Takes the state of the device. Whether an endpoint has to be set at once. */
bool observe_device(struct mesh *mesh, const struct wireguard_device *actual);
/* Puts the endpoints that are being tried into the wanted device. */
void observe_endpoints(struct mesh *mesh, struct wireguard_device *wanted);
/* Answers meshd.peers. */
void peers_serve(struct bus_call *call, void *request, void *userdata);

#endif
