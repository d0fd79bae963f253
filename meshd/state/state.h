/* The files of meshd's state directory that several folders read: the store's marker, the peers and
 * the quorum. Every other state file is read and written by its owner, through files.c.
 *
 * It may use wireguard/ and lib/. */
#ifndef PLOYZ_MESHD_STATE_H
#define PLOYZ_MESHD_STATE_H

#include "lib/model/cluster/quorum.h"
#include "lib/ployz.h"
#include "lib/store/streams.h"
#include "meshd/wireguard/wireguard.h"

/* --- files.c: `file` is a name in the directory `state` */

/* Sets *ret to NULL if the file does not exist. Returns 0, or a negative errno with `failure` set,
 * whose hint is `hint`. */
int read_object(const char *state, const char *file, const struct codec_schema *schema,
		const char *hint, void **ret, struct failure *failure);
/* These functions return 0 or a negative errno. */
int write_object(const char *state, const char *file, const struct codec_schema *schema,
		 const void *object);
int give_to_owner(const char *state, const char *file);
/* Creates the directory with `mode`, and any missing parents with mode 0755. Returns 0, or a
 * negative errno after logging the reason. */
int private_directory(const char *path, unsigned mode);

/* --- marker.c: the store's marker and the init request */

#define MARKER_FILE "store.json"

/* The last entry that this machine has seen in a stream. */
struct seen {
	int64_t sequence;
	int64_t time_usec; /* the store's timestamp of the entry; 0: unknown */
};
/* <state>/store.json: the store that this machine belongs to. While this file exists, streams are
 * created only by store.accept. */
struct marker {
	char *cluster; /* name given to `init`; NULL if the machine adopted a store */
	char *store;   /* random id of the store */
	int64_t generation;
	struct seen seen[STREAMS_COUNT];
	char *since; /* RFC 3339 */
};
DEFINE_MODEL(marker);
/* <state>/init.json: the request from `init` or `dev` to create the streams. */
struct init_request {
	char *cluster;
	char *store; /* id to assign to the new store */
	char *since; /* RFC 3339 */
};
DEFINE_MODEL(init_request);

/* These functions set *ret to NULL if the file does not exist. They return 0, or a negative errno
 * with `failure` set if the file cannot be read. */
int marker_read(const char *state, struct marker **ret, struct failure *failure);
int init_request_read(const char *state, struct init_request **ret, struct failure *failure);
/* These functions return 0 or a negative errno. */
int marker_write(const char *state, const struct marker *marker);
void init_request_remove(const char *state);
/* Records the request to create the store of cluster `name`; does nothing if this machine's marker
 * or request already names that cluster. Returns 0, or a negative errno after logging the
 * reason. */
int init_request_make(const char *state, const char *name);

/* --- peers-file.c */

#define PEERS_FILE "peers.json"
/* <state>/peers.json: the other machines in the mesh. *ret is NULL if the file does not exist. */
int mesh_peers_read(const char *state, struct mesh_peers **ret, struct failure *failure);
int mesh_peers_write(const char *state, const struct mesh_peers *peers);

/* --- note.c: a machine's saved state of the quorum (pure) */

/* The finding that this machine's store has lost entries. */
struct damage_mark {
	char *seat; /* id of the seat */
	int64_t generation;
	char **streams;
	char *witness; /* the machine that has contradicted the store */
};
DEFINE_MODEL(damage_mark);
/* The contents of <state>/quorum.json. */
struct quorum_note {
	struct quorum *current;
	/* The last signed quorum, if `current` is unsigned; may be NULL. */
	struct quorum *last_signed;
	struct quorum *next; /* target of an uncommitted migration; NULL: none */
	char *coordinator;   /* coordinator of that migration */
	bool unsynced; /* the servers of `next` are being filled and do not fsync each entry */
	/* The other servers of `next` elect a leader without the coordinator's server. */
	bool joins_late;
	int64_t announced;	    /* highest generation ever announced in `next` */
	struct quorum_order *order; /* the order that this machine is executing, or NULL */
	/* The local bus may be running with an outdated list of stores. */
	bool bus_outdated;
	char **near;		    /* the other machines with a seat in this machine's region */
	struct damage_mark *damage; /* may be NULL */
	/* The directory of the store since its last repair: `SEAT-ID`, or NULL. */
	char *directory;
	bool store_outdated; /* the store may still be running in the directory before that */
};
DEFINE_MODEL(quorum_note);
/* A machine's confirmed report that the store contradicts what it has seen. */
struct objection {
	uint64_t received;  /* CLOCK_BOOTTIME of its last arrival; is not encoded */
	int64_t generation; /* the generation that the machine knows */
	char *reason;
	char *stream;
	char *leader; /* the machine whose store has answered for that stream, or NULL */
	bool replica; /* the cause can be the files of that store alone */
	bool damaged; /* the store cannot read an entry; otherwise it has another history */
};
DEFINE_MODEL(objection);
/* The part of struct quorum_note that machines exchange, and what they know of the store. */
struct quorum_sync {
	struct quorum *current;
	struct quorum *last_signed;
	struct quorum *next; /* target of a migration; set only if the sender is the coordinator */
	bool unsynced, joins_late;   /* as in the sender's note */
	char *change;		     /* id of the change that the sender is executing, or NULL */
	char *server;		     /* name of the store server running on the sender, or NULL */
	struct marker *known;	     /* the last entries that the sender has seen, or NULL */
	struct objection *objection; /* may be NULL */
	/* Age of the sender's last poll if that found the sender's own store current; otherwise 0.
	 */
	int64_t served_usec;
};
DEFINE_MODEL(quorum_sync);

/* Returns the initial quorum (revision 0), whose seats are the machines marked as seats in `peers`
 * (may be NULL). The caller owns the result. */
struct quorum *note_first(const struct mesh_peers *peers, const char *machine,
			  const char *public_key);
/* Marks the peers that have a seat, and adds a peer for each seat that is not in the list. */
void note_mark_peers(const struct quorum *quorum, const char *machine, struct mesh_peers *peers);
/* Returns a copy of `quorum` to send to machine `to` (NULL: an operator); it includes the password
 * only if that machine has a seat. The caller owns the copy. Returns NULL if `quorum` is NULL. */
struct quorum *note_share(const struct quorum *quorum, const char *to);
/* Merges the note that machine `from` has sent. A newer quorum is accepted if it comes from a seat
 * or was signed by an operator with the cluster scope (`operators`: name → struct operator_record).
 * `store` is the id of this machine's store. Returns true if the note has changed. */
bool note_merge(struct quorum_note *note, const char *store, const struct map *operators,
		const char *from, const struct quorum_sync *sync);
/* Whether the two quorums result from independent recoveries. */
bool note_is_rival(const struct quorum *current, const struct quorum *sent);
void note_announce(struct quorum_note *note, const struct quorum *next, const char *coordinator);
void note_withdraw(struct quorum_note *note);
/* Replaces the note's current quorum with a copy of `quorum`. */
void note_adopt(struct quorum_note *note, const struct quorum *quorum);
/* Whether the machine has a seat in `quorum` and all the data needed to run its store. */
bool note_serves(const struct quorum *quorum, const char *machine);
/* Returns the quorum whose server runs on `machine` (borrowed), or NULL. `switched` is as in struct
 * tracker. */
const struct quorum *note_served(const struct quorum_note *note, const char *machine,
				 bool switched);
/* Returns the machine (borrowed) that the store on `machine` leaves out of its routes, or NULL. */
const char *note_latecomer(const struct quorum_note *note, const char *machine);
/* Whether a local bus that lists the stores of `old` must be restarted for `quorum`, because the
 * bus would otherwise reach no store, or a store of an earlier generation. */
bool note_needs_restart(const struct quorum *old, const struct quorum *quorum);
/* Whether another change has superseded the order, that is, `current` is neither the order's result
 * nor its starting quorum. `generation` is the generation of that starting quorum. */
bool note_supersedes(const struct quorum *current, const struct quorum_order *order,
		     int64_t generation);
/* Returns the intermediate quorum for a change from `current` to `next` by METHOD_SEATS; the caller
 * owns it. */
struct quorum *note_transition(const struct quorum *current, const struct quorum *next);
/* Returns the libnftables rules that let only seats reach ROUTE_PORT on `overlay`, or that remove
 * the table if `quorum` is NULL. The caller owns the text. */
char *note_rules(const char *device, const char *overlay, const struct quorum *quorum);

/* --- note-file.c */

/* Reads <state>/quorum.json. If the file is missing, the quorum is derived from the seats in
 * peers.json. `public_key` is this machine's key, or NULL. */
int quorum_note_read(const char *state, const char *machine, const char *public_key,
		     struct quorum_note **ret, struct failure *failure);
int quorum_note_write(const char *state, const struct quorum_note *note);

#endif
