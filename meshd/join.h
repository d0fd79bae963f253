/* Join: `meshd --join` makes this machine a member of a cluster. The token gives it a one-time
 * identity, with which it reaches one machine of the cluster and may ask to be admitted. The
 * device, nats-server and files used for this are temporary; persistent state is written after the
 * admission. */
#ifndef PLOYZ_MESHD_JOIN_H
#define PLOYZ_MESHD_JOIN_H

#include <sys/types.h>

#include "lib/ployz.h"

struct meshd_config;

#define JOIN_DEVICE "ployz-join"
#define JOIN_POLL_USEC 10000ull
/* Start-up timeout of wireguard-go and nats-server. */
#define JOIN_PROGRAM_USEC 5000000ull
/* Timeouts for one admit request and for all retries together. TCP can take seconds on a slow,
 * lossy link. */
#define JOIN_ANSWER_USEC 5000000ull
#define JOIN_ADMISSION_USEC 20000000ull

/* --- join-plan.c: pure. */

#define JOIN_ROUNDS 3
/* The endpoint and timeout of an attempt to reach the inviting machine. The timeout grows by one
 * second with each round through the endpoints. False: no attempts remain. */
bool join_attempt(size_t endpoints, unsigned attempt, size_t *ret_endpoint, uint64_t *ret_usec);
struct marker;
struct init_request;
/* Refuses a machine that belongs to a cluster (`marker`) or will create one (`request`); both may
 * be NULL. 0, or a negative errno with `failure`. */
int join_check(const struct marker *marker, const struct init_request *request, const char *state,
	       struct failure *failure);
struct mesh_peers;
struct wireguard_key;
/* With nats-server 2.10 one guest can answer another one. The proof of an answer covers what the
 * new machine keeps whatever the log says. Only issuer and guest can compute it, each from its
 * private key in the mesh and the other's public one. Owned by the caller; NULL: that is not a key.
 */
char *join_proof(const struct admitted *admitted, const struct wireguard_key *private_key,
		 const char *public_key);
/* The other machines as the answer has them; `endpoint` is where the inviting one was reached.
 * Owned by the caller. NULL with `failure`: the answer has no proof or no machine with a store, or
 * is that of another cluster or machine. */
struct mesh_peers *join_peers(const struct admitted *admitted, const struct token *token,
			      const struct admit_request *request, const char *endpoint,
			      struct failure *failure);

/* --- child.c: the programs that run meanwhile. They end with this process. */

struct child {
	const char *name; /* of the program */
	char *log;	  /* path of its output */
	pid_t pid;	  /* 0: it does not run */
};
/* argv[0] is looked up in $PATH. 0, or a negative errno with `failure`. */
int child_start(struct child *child, char *const *argv, const char *directory,
		struct failure *failure);
/* 0 if the child is running; otherwise a negative errno, with its last output line in `failure`. */
int child_check(struct child *child, struct failure *failure);
/* Ends it (blocking, at most 2 s) and frees what `child` has. */
void child_end(struct child *child);

/* --- choice.c: which kind of mesh this machine gets, if its configuration file does not say so. */

/* With --choose: `wireguard` becomes that value, unless the file sets it; then `choose` becomes
 * NULL, and the functions below do nothing. */
void choice_begin(struct meshd_config *config);
/* `init`: tries to create a device (blocking, at most 7 s). If that fails with `auto`, `wireguard`
 * becomes `none`. 0, or a negative errno after having logged why another value cannot be used. */
int choice_make(struct meshd_config *config);
/* Writes `wireguard` to the configuration file. 0, or a negative errno with `failure`. */
int choice_record(const struct meshd_config *config, struct failure *failure);
/* How a machine without a mesh gets one, as the end of a message; owned by the caller. */
char *choice_next_step(const struct meshd_config *config);

/* --- join-files.c: the identity, which is staged in a temporary directory until the admission. */

struct join_files {
	const struct meshd_config *config;
	char *directory;   /* of the temporary server and the programs' output */
	char *credentials; /* with the identity */
	char **made;	   /* parents that did not exist */
	int lock;
	bool staged; /* `credentials` are temporary */
};
/* Whether meshd runs with this state directory. */
bool join_meshd_runs(const struct meshd_config *config);
/* 0, or a negative errno with `failure`. */
int join_files_open(const struct meshd_config *config, struct join_files *ret,
		    struct failure *failure);
/* After the admission: the identity and the state of a member. 0, or a negative errno with
 * `failure`
 */
struct marker;
int join_files_keep(struct join_files *files, const struct mesh_peers *peers,
		    const struct marker *marker, struct failure *failure);
/* Removes everything that was not kept. */
void join_files_close(struct join_files *files);

/* --- join.c */

/* The exit code; a failure is logged. */
int meshd_join(struct daemon *daemon, const struct meshd_config *config);

#endif
