/* The mesh: the WireGuard network between the machines. These files update the device from the log,
 * track which machines answer, restrict the ports, and carry requests to other machines without the
 * bus.
 *
 * It may use wireguard/, state/, nats/, store/, members/ and lib/. */
#ifndef PLOYZ_MESHD_MESH_H
#define PLOYZ_MESHD_MESH_H

#include "lib/ployz.h"
#include "meshd/members/members.h"
#include "meshd/state/state.h"
#include "meshd/store/store.h"
#include "meshd/wireguard/wireguard.h"

struct mesh;

#define DIRECT_USEC 2000000ull /* time limit for a request that involves no nats-server */
/* Time limit for a probe, which polls the mirrors and the store. */
#define PROBE_USEC 8000000ull
#define TRANSFER_USEC 120000000ull /* time limit for transferring a whole stream */

/* --- reach.c: decides whether a machine is reachable (pure) */

/* A machine is reported as unreachable less than 3 s after its last answer. */
#define REACH_TICK_USEC 250000ull  /* interval between checks of all machines */
#define REACH_ECHO_USEC 1000000ull /* interval between echoes to one machine */
#define REACH_LOST_USEC 2500000ull /* unreachable after this long without an answer */
#define REACH_ANSWERS 2		   /* answers needed to become reachable again */

struct reach_state {
	uint64_t asked, answered;      /* CLOCK_BOOTTIME of the last echo and answer; 0: none */
	uint64_t rtt_usec;	       /* round-trip time of the last echo; 0: none */
	uint64_t least_usec, least_at; /* the shortest recent one, and when it was measured */
	uint64_t began;		       /* CLOCK_BOOTTIME of the first tick */
	unsigned answers;	       /* answers since the machine became unreachable */
	bool reachable;
	bool known; /* the machine has answered, or has had time to answer */
};
/* Whether an echo is due. Unanswered echoes are repeated at a shorter interval. */
bool reach_due(const struct reach_state *reach, uint64_t now);
/* Records the answer to the echo sent at `asked`. Returns true if the machine has become
 * reachable. */
bool reach_answered(struct reach_state *reach, uint64_t asked, uint64_t now);
/* Returns true if the machine has become unreachable. `late` is how long the scheduler delayed this
 * process before the call. */
bool reach_lost(struct reach_state *reach, uint64_t now, uint64_t late);
/* Returns the microseconds since the machine's last answer or, if it has never answered, since the
 * first echo; 0 if it is reachable. */
uint64_t reach_silent(const struct reach_state *reach, uint64_t now);

/* --- path.c: finds the largest packet that passes to a reachable machine (pure) */

#define PATH_USEC 5000000ull /* minimum interval between full-size echoes to one machine */
#define PATH_RETRY_USEC 500000ull
#define PATH_MISSES 8  /* consecutive unanswered echoes before smaller sizes are tried */
#define PATH_LADDERS 4 /* rounds with all sizes before the path counts as narrow */
#define PATH_STEP 16   /* WireGuard pads packets to a multiple of this */

struct path_state {
	uint64_t asked;	 /* CLOCK_BOOTTIME of the last round; 0: none */
	unsigned misses; /* rounds since a full-size echo was answered */
	int largest;	 /* the largest answer in the last rounds with all sizes */
	bool narrow;	 /* full-size packets are dropped */
	int passes;	 /* if `narrow`: the size that passes; 0: not even MESH_MTU_MIN */
};
enum path_round {
	PATH_WAIT,
	PATH_FULL,   /* send one full-size echo */
	PATH_LADDER, /* also send one of each smaller multiple of PATH_STEP */
};
/* Begins a round if one is due. `interval` is the time between rounds while nothing changes. */
enum path_round path_next(struct path_state *path, uint64_t now, uint64_t interval);
void path_answered(struct path_state *path, int size, int mtu);

/* --- echo.c: ICMPv6 echoes over the overlay */

struct echo;
typedef void (*echo_fn)(const struct in6_addr *from, uint64_t asked, int size, void *userdata);
/* Returns 0 or a negative errno. */
int echo_new(sd_event *loop, echo_fn fn, void *userdata, struct echo **ret);
void echo_free(struct echo *echo);
/* `size` is that of the IP packet, at most MESH_MTU, or 0 for the smallest echo; the callback gets
 * the same value. An echo that cannot be sent counts as unanswered. */
void echo_send(struct echo *echo, const struct in6_addr *to, uint64_t now, int size);

/* --- filter.c */

/* Replaces a packet filter table. `what` names the restricted traffic in error messages. Returns 0,
 * or a negative errno with `failure` set. */
int filter_apply(const char *rules, const char *what, struct failure *failure);
/* Whether the table <device>-<name> has rules. This function uses netlink directly, to avoid the
 * memory cost of libnftables. */
bool filter_has(const char *device, const char *name);

/* --- ports.c: restricts the store's ports to the store's user */

/* Both return 0, or a negative errno with `failure` set. */
int ports_reserve(const struct mesh *mesh, struct failure *failure);
/* Like ports_reserve(), but for boot, before the store starts; also applies note_rules(). */
int ports_prepare(const struct mesh *mesh, struct failure *failure);

/* --- direct.c: requests to meshd on another machine over the mesh */

/* These requests must work without the store, so they cannot use the bus, which depends on it. */

enum direct_verb {
	DIRECT_SYNC,
	DIRECT_PROBE,
	DIRECT_PROGRESS,
	DIRECT_SAVE,
	DIRECT_READ,
	DIRECT_LOAD,
	DIRECT_INSPECT,
	DIRECT_FLUSH,
	DIRECT_RESTART,
	DIRECT_REVOKE,
	DIRECT_VERBS
};
struct direct;
struct direct_call;
struct direct_request;
struct direct_endpoint {
	const char *name;
	const struct codec_schema *request, *answer;
	/* `request` is valid until the call ends. */
	void (*handler)(struct meshd *meshd, struct direct_call *call, const void *request);
};
/* `endpoints` has DIRECT_VERBS rows. Without a mesh, requests can be sent only to this machine. */
struct direct *direct_new(struct meshd *meshd, const struct direct_endpoint *endpoints);
/* Starts listening, if necessary. Returns 0 or a negative errno. */
int direct_listen(struct direct *direct);
void direct_free(struct direct *direct);
const struct codec_schema *direct_answer_schema(const struct direct *direct, enum direct_verb verb);
/* `fn` is called once, after direct_ask() has returned, unless the request is cancelled. `fn` owns
 * the answer. `machine` may be the local machine. */
struct direct_request *direct_ask(struct direct *direct, const char *machine, enum direct_verb verb,
				  const void *body, uint64_t timeout_usec, bus_answer_fn fn,
				  void *userdata);
/* Accepts NULL. */
void direct_cancel(struct direct_request *request);
/* Returns the id (borrowed) of the calling machine. */
const char *direct_call_machine(const struct direct_call *call);
/* For a handler that answers later: `release` is called when the call ends, answered or not. */
void direct_call_own(struct direct_call *call, loop_fn release, void *userdata);
/* Ends the call with `failure` or, if that is NULL, with `answer`. */
void direct_call_end(struct direct_call *call, const struct failure *failure, const void *answer);
void direct_call_refuse(struct direct_call *call, const char *format, ...) _printf_(2, 3);

/* --- revoked.c: remembers removed machines, regardless of later log entries */

/* The contents of <state>/revoked.json. */
struct removals {
	struct member *list;
	size_t n_list;
};
DEFINE_MODEL(removals);
int removals_read(const char *state, struct removals **ret, struct failure *failure);
int removals_write(const char *state, const struct removals *removals);
struct revoked;
/* Returns 0, or a negative errno with `failure` set. */
int revoked_new(struct meshd *meshd, struct revoked **ret, struct failure *failure);
void revoked_free(struct revoked *revoked);
/* Whether the id or the key (may be NULL) is revoked. Always false for this machine and for
 * machines that run a store. */
bool revoked_has(const struct revoked *revoked, const char *machine, const char *public_key);
/* Revokes a machine. Returns 0, or a negative errno with `failure` set if the revocation could not
 * be saved yet. */
int revoked_add(struct revoked *revoked, const struct member *member, const char *operator_,
		struct failure *failure);
/* Revokes the machine if this log record is the removal of a peer. */
void revoked_learn(struct revoked *revoked, const struct member *member);
/* Runs on a machine with a store: revokes a machine at the request of a peer that cannot append the
 * removal. Returns false if the request was refused. */
bool revoked_serve(struct meshd *meshd, struct direct_call *call, const void *request);
/* Appends a removal unconditionally; otherwise like stream_append(). */
void revoked_append(struct bus *bus, const struct member *removal, stream_append_fn fn,
		    void *userdata, struct bus_request **ret);
/* Call this after each poll of the store. */
void revoked_polled(struct revoked *revoked);

/* --- mesh.c: updates this machine's device from the log */

/* Interval for comparing the device with the wanted state and for trying the next endpoint of an
 * unreachable machine. The interval is below 5 s, so that the new endpoint is set before WireGuard
 * repeats its handshake. */
#define MESH_CHECK_USEC 4500000ull
/* Polls triggered by changed records are at least this interval times the number of members apart.
 * Every machine sees each change, so the whole cluster makes at most 40 polls a second. */
#define MESH_JUDGE_USEC 25000ull
/* Delay between an address change and reading the addresses, because several often change
 * together. */
#define MESH_ADDRESSES_USEC 300000ull
/* Interval between queries for this machine's address as other machines see it. */
#define MESH_REFLEXIVE_USEC (600 * 1000000ull)
#define MESH_REFLEXIVE_FIRST_USEC 3000000ull
/* Interval between reachability events if nothing changes. */
#define MESH_ANNOUNCE_USEC 5000000ull

/* How long `meshd --mesh` waits for the userspace program, which has only just been started. */
#define MESH_PROGRAM_USEC 5000000ull

/* This machine's observations about one peer. */
struct contact {
	char *machine;
	char *name;
	struct wireguard_key key;
	struct in6_addr overlay;
	struct reach_state reach;
	struct path_state path;
	/* The peer's state as read from the device at the last check. */
	struct address endpoint;
	uint64_t handshake, received, sent;
	char *trying;	  /* endpoint being tried instead of the last working one, or NULL */
	bool moved;	  /* `trying` has not been applied to the device yet */
	char *introduced; /* endpoint that an operator has given, or NULL */
	uint64_t held;	  /* CLOCK_BOOTTIME until which no other endpoint is tried */
	bool is_peer;	  /* still in the mesh */
};

/* With --prepare and --mesh: brings up the device from the peers file. Returns 0, or a negative
 * errno after logging the reason. */
int mesh_prepare(const struct meshd_config *config);
/* Sets *ret unless this machine has no mesh. Returns 0, or a negative errno after logging the
 * reason. */
int mesh_new(struct meshd *meshd, struct mesh **ret);
void mesh_free(struct mesh *mesh);
/* Applies new log entries if the store passed its last check. Accepts NULL. */
void mesh_judged(struct mesh *mesh);
/* Marks the peers that have a seat in the quorum. Accepts NULL. */
void mesh_seats(struct mesh *mesh, const struct quorum *quorum);
/* Schedules a check of the device within `usec`. Accepts NULL. */
void mesh_check_within(struct mesh *mesh, uint64_t usec);
/* Returns the machines that have sent no echo for `usec`. The caller owns the list. */
char **mesh_unreached(const struct mesh *mesh, uint64_t usec);
json_t *mesh_status(const struct mesh *mesh);

/* --- follow.c: reads the records from which the mesh is built */

void mesh_follow(struct mesh *mesh);

/* --- observe.c: tracks and announces reachability, and rotates endpoints */

/* Returns 0 or a negative errno. */
int observe_start(struct mesh *mesh);
void observe_free(struct mesh *mesh);
/* Call this after mesh->peers has changed. */
void observe_peers(struct mesh *mesh);
/* Records the state of the device. Returns true if an endpoint must be applied at once. */
bool observe_device(struct mesh *mesh, const struct wireguard_device *actual);
/* Copies the endpoints that are being tried into the wanted device state. */
void observe_endpoints(struct mesh *mesh, struct wireguard_device *wanted);
/* Whether WireGuard can send a packet to the machine. A machine that is still joining has no
 * endpoint. */
bool contact_has_endpoint(const struct mesh *mesh, const struct contact *contact);
/* Answers meshd.peers. */
void peers_serve(struct bus_call *call, void *request, void *userdata);
/* Answers meshd.endpoint. */
void endpoint_serve(struct bus_call *call, void *request, void *userdata);

/* --- clone.c */

/* Implements `meshd --hardware`. It blocks for up to two minutes, and returns 0 also for a copy. */
int clone_check_hardware(const struct meshd_config *config);
void clone_begin(struct mesh *mesh);
void clone_save_endpoints(const struct mesh *mesh);
void clone_observe(struct mesh *mesh, const struct wireguard_device *actual);
void clone_check(const struct mesh *mesh, struct problem_list *list);

#endif
