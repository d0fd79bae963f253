/* This machine's two nats-servers: their users and configurations, the replicas that they report,
 * and their health.
 *
 * It may use wireguard/, state/ and lib/. */
#ifndef PLOYZ_MESHD_NATS_H
#define PLOYZ_MESHD_NATS_H

#include "lib/model/problem/problem.h"
#include "lib/ployz.h"
#include "meshd/state/state.h"
#include "meshd/wireguard/wireguard.h"

struct meshd;
struct meshd_config;

#define STORE_ASK_USEC 2000000ull /* time limit for one answer from the store or the local bus */
/* Poll intervals after the bootstrap: the normal one, and the one used while the store, a server or
 * a disk has a problem. */
#define WATCH_USEC 10000000ull
#define WATCH_ERROR_USEC 2000000ull
/* A server fails to start on a disk with less free space than this. */
#define DISK_ROOM_BYTES (4ull << 20)
/* Minimum interval between restarts of a server that can no longer write. */
#define SERVER_RESTART_USEC 15000000ull
/* Maximum number of consecutive restarts of a server that does not become healthy. */
#define SERVER_RESTARTS_MAX 3

/* --- permissions.c: the subjects that each user may publish and subscribe to (pure) */

struct permissions {
	char **publish;
	char **subscribe;
	char **withheld; /* exceptions to `publish` */
};
/* The users of the local bus, NULL-terminated: one for each daemon, and the operator. */
extern const char *const permission_users[];
/* Returns the permissions of a user of this machine's local bus: its endpoints, the requests that
 * it may send, the subjects that it appends to and the streams that it reads. */
void permissions_local(const char *user, const char *machine, struct permissions *ret);
/* Returns those of USER_OPERATOR, without any way to an entry of PLOYZ_MANIFESTS. */
void permissions_restricted(const char *machine, struct permissions *ret);
/* Returns the permissions of a machine's leaf link at the store: the union of its users'
 * permissions, restricted to that machine. */
void permissions_leaf(const char *machine, struct permissions *ret);
/* The permissions of a guest that this machine has invited: it may only request admission. The
 * guest's nats-server is named after the invite's id and has a single user. */
#define GUEST_USER "meshd"
void permissions_guest(const char *machine, const char *invite, struct permissions *ret);
/* The store's administrative user, whose password is known only to meshd on the same machine. The
 * administrator creates and updates the store's streams and moves their leaders. While a store is
 * `closed` (until the outcome of a migration is decided), the administrator may also restore
 * streams and append intent and secrets. */
#define USER_ADMIN "admin"
void permissions_admin(bool closed, struct permissions *ret);
/* The administrator's counterpart in the system account. It has the same password and manages the
 * servers of a quorum. */
#define USER_SYSTEM "system"
#define SYSTEM_JSZ "$SYS.REQ.SERVER.PING.JSZ"
#define SYSTEM_RAFTZ "$SYS.REQ.SERVER.PING.RAFTZ"
#define SYSTEM_STEP_DOWN "$JS.API.META.LEADER.STEPDOWN"
#define SYSTEM_REMOVE "$JS.API.SERVER.REMOVE"
void permissions_system(struct permissions *ret);
/* The user for standard NATS clients. It shares the operator's password but has a separate
 * account. */
#define USER_READER "reader"
void permissions_reader(struct permissions *ret);
void permissions_clear(struct permissions *permissions);

/* --- ranking.c: the order in which a machine prefers the stores (pure) */

enum seat_distance { SEAT_OWN, SEAT_NEAR, SEAT_FAR };
struct ranked_seat {
	const struct seat *seat;
	enum seat_distance distance;
	uint32_t weight;
};
/* Returns a row for each seat, the best one first; the caller owns the array. */
struct ranked_seat *ranking_of_seats(const struct quorum *quorum, const char *machine,
				     char *const *near);
/* Returns the other machines with a seat in the region of `machine`. The
 * caller owns the list. */
char **ranking_near(const struct quorum *quorum, const char *machine, const struct map *members);

/* --- render.c: the configurations of the two nats-servers (pure) */

struct render_user {
	char *name;
	char *password;
	char *public_key; /* only for users that decrypt secrets; not rendered */
};
struct render_bus {
	const char *machine;
	const char *listen; /* loopback host:port for clients */
	const char *data;   /* JetStream's directory */
	const struct render_user *users;
	size_t n_users;
	char *const *stores; /* host:port of every store that the leaf link may use */
	const char *remotes; /* instead of `stores`: relative path of a file from render_remotes */
	const char *seed;    /* nkey seed for authenticating to the stores */
	char *const *keys;   /* nkeys that sign in with the permissions of USER_OPERATOR */
	char *const *restricted; /* those of them that get permissions_restricted() instead */
	const char *tag;	 /* by which meshd recognises this configuration; may be NULL */
};
struct leaf {
	const char *machine;
	const char *key; /* nkey with which its local bus authenticates (lib/crypto/nkey.h) */
	bool guest;	 /* `machine` is an invite id; guests may only request admission */
};
/* The array `all` is owned; the strings in it are borrowed. */
struct leaves {
	struct leaf *all;
	size_t count;
};
struct render_store {
	const char *machine; /* the machine on which this store runs */
	const char *listen;  /* loopback host:port for admin connections */
	const char *admin_password;
	const char *data;
	const char *directory;	     /* as in struct quorum_note */
	const char *leaf;	     /* host:port where it accepts leaf links */
	const struct quorum *quorum; /* the quorum, which includes a seat for `machine` */
	const char *latecomer;	     /* a machine that is left out of the routes, or NULL */
	bool unsynced;		     /* with `closed`: do not sync each entry to disk */
	bool closed;		     /* no machine may connect until the migration commits */
	const struct leaves *leaves; /* the machines that may connect */
};
/* These functions return a nats-server configuration as text, owned by the caller. */
char *render_bus(const struct render_bus *bus);
char *render_store(const struct render_store *store);
/* Returns the variables that replace those of the store's unit in a cluster of this size. */
const char *render_store_environment(size_t machines);
/* Renders the part of the local bus's configuration that lists the stores. */
char *render_remotes(const struct quorum *quorum, const char *machine, char *const *near);
/* Renders the configuration of the temporary server through which a machine requests admission; it
 * has one user and no JetStream. */
char *render_guest(const struct render_bus *bus);

/* --- replicas.c: maps nats-server's ClusterInfo to seats (pure) */

/* The name of a seat's server; owned by the caller. */
char *replicas_server(const struct seat *seat);
/* Fills the leader and replicas of `view`. `cluster` is NULL for a single store. */
void replicas_read(const json_t *cluster, const struct quorum *quorum, struct stream_view *view);
/* Fills the whole view from an answer to STREAM.INFO. */
void replicas_stream(const char *stream, const json_t *info, const struct quorum *quorum,
		     struct stream_view *ret);
/* Returns a new JSZ request whose answer suits the next four functions. */
json_t *replicas_request(void);
/* Whether the server that sent this JSZ answer syncs each entry to disk. */
bool replicas_syncs(const json_t *jsz);
/* Whether that server knows the leaders of the meta group and of every stream. */
bool replicas_know_leaders(const json_t *jsz);
/* Returns the last sequence of a stream from one server's answer to JSZ, or -1 if the server does
 * not have the stream. */
int64_t replicas_sequence(const json_t *jsz, const char *stream);
/* Like replicas_sequence(), for any number of the stream's state, such as `messages`. */
int64_t replicas_state(const json_t *jsz, const char *stream, const char *key);
/* Returns the Raft peer id (borrowed) of a follower that has no seat in `quorum`, or NULL. An
 * offline follower is preferred, because the online followers may be needed to commit the
 * removal. */
const char *replicas_unseated(const json_t *cluster, const struct quorum *quorum);
/* Counts the Raft groups, in one server's answer to RAFTZ, whose members are exactly the seats of
 * `quorum`. Groups of consumers, and groups that are still catching up, are not counted. */
size_t replicas_count_seated(const json_t *raftz, const struct quorum *quorum);
/* The name of the server with this Raft peer id, owned by the caller; NULL if it has no seat. */
char *replicas_peer_server(const struct quorum *quorum, const char *peer);

/* --- servers.c: watches the two nats-servers and their disks */

/* One of the machine's two nats-servers, and the disk that it writes to. */
struct watched_server {
	const char *label; /* `the store`, `the local bus` */
	const char *domain;
	const char *data;      /* its data directory */
	const char *name;      /* file name of its configuration and restart request */
	uint64_t room, size;   /* free and total bytes of the disk; size 0: unknown */
	bool full, low;	       /* the condition has been reported */
	char *error;	       /* the error that the server reports, or NULL */
	char *version;	       /* NULL while it does not answer */
	unsigned restarts;     /* number of restarts since it was last healthy */
	uint64_t restart_usec; /* CLOCK_BOOTTIME of the last restart; 0: none */
	struct bus_request *request;
	struct meshd *meshd;
};

/* Creating the file <run>/restart/<nats or store> asks the supervisor to restart that server. */
#define SERVERS_RESTART "restart"
void servers_start(struct meshd *meshd);
void servers_free(struct meshd *meshd);
void servers_poll(struct meshd *meshd);
/* Whether a server reports an error, or its disk is full. */
bool servers_error(const struct meshd *meshd);
json_t *servers_status(const struct meshd *meshd);
json_t *servers_versions(const struct meshd *meshd);
/* Adds any problems with the two servers and their disks to the list. */
void servers_check(const struct meshd *meshd, struct problem_list *list);
/* What to do about a server's error, as decided by server_decide() (pure). */
enum server_step {
	SERVER_LEAVE,	/* do nothing: healthy, disk still full, or just restarted */
	SERVER_RESTART, /* ask the supervisor to restart the server */
	SERVER_GIVE_UP, /* the limit on restarts was reached */
};
enum server_step server_decide(const struct watched_server *server, uint64_t now);
/* Whether the server has free space for twice `bytes` (pure). */
bool server_has_room(const struct watched_server *server, uint64_t bytes);

/* --- servers-restart.c */

/* Like servers_restart(), but it logs nothing. */
int servers_request_restart(const struct meshd_config *config, const char *name);
/* Requests the restart of `nats` or `store`; returns a negative errno after logging it. */
int servers_restart(const struct meshd_config *config, const char *name);

#endif
