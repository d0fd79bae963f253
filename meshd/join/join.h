/* Both sides of a join: the invites and the admission on a member, and `meshd --join` on the new
 * machine.
 *
 * The token provides a one-time identity with which the machine can reach one member and request
 * admission. The device, nats-server and files used for this are temporary; persistent state is
 * written after the admission.
 *
 * It may use wireguard/, state/, nats/, store/, members/, mesh/, leaves/, tracker/, integrity/,
 * quorum/ and lib/. */
#ifndef PLOYZ_MESHD_JOIN_H
#define PLOYZ_MESHD_JOIN_H

#include <sys/types.h>

#include "lib/model/cluster/invite.h"
#include "lib/ployz.h"
#include "meshd/leaves/leaves.h"
#include "meshd/members/members.h"
#include "meshd/mesh/mesh.h"
#include "meshd/nats/nats.h"
#include "meshd/quorum/quorum.h"
#include "meshd/state/state.h"
#include "meshd/store/store.h"
#include "meshd/wireguard/wireguard.h"

#define JOIN_DEVICE "ployz-join"
#define JOIN_POLL_USEC 10000ull
/* Start-up timeout of wireguard-go and nats-server. */
#define JOIN_PROGRAM_USEC 5000000ull
/* Timeouts for a single admit request and for all attempts combined. TCP can take seconds on a
 * slow, lossy link. */
#define JOIN_ANSWER_USEC 5000000ull
#define JOIN_ADMISSION_USEC 20000000ull

/* --- join-plan.c: decisions (pure) */

#define JOIN_ROUNDS 3
/* Computes the endpoint and timeout for an attempt to reach the inviting machine. The timeout grows
 * by one second with each round through the endpoints. Returns false if no attempts remain. */
bool join_attempt(size_t endpoints, unsigned attempt, size_t *ret_endpoint, uint64_t *ret_usec);
/* Refuses the join if this machine belongs to a cluster (`marker`) or is about to create one
 * (`request`); either may be NULL. Returns 0, or a negative errno with `failure` set. */
int join_check(const struct marker *marker, const struct init_request *request, const char *state,
	       struct failure *failure);
/* Computes a MAC over the parts of an admission answer that the new machine trusts regardless of
 * the log. The MAC is needed because nats-server 2.10 lets one guest answer another guest's
 * request. Only the issuer and the guest can compute it, each from its own private WireGuard key
 * and the other's public key. The caller owns the result; NULL means that `public_key` is
 * invalid. */
char *join_proof(const struct admitted *admitted, const struct wireguard_key *private_key,
		 const char *public_key);
/* Returns the other machines in the answer, owned by the caller; `endpoint` is where the inviting
 * machine was reached. Returns NULL with `failure` set if the answer has no valid proof, lists no
 * machine with a store, or is meant for another cluster or machine. */
struct mesh_peers *join_peers(const struct admitted *admitted, const struct token *token,
			      const struct admit_request *request, const char *endpoint,
			      struct failure *failure);

/* --- child.c: helper programs, which end with this process */

struct child {
	const char *name; /* name of the program */
	char *log;	  /* path of its output file */
	pid_t pid;	  /* 0: not running */
};
/* argv[0] is looked up in $PATH. Returns 0, or a negative errno with `failure` set. */
int child_start(struct child *child, char *const *argv, const char *directory,
		struct failure *failure);
/* Returns 0 if the child is running; otherwise a negative errno, with the child's last line of
 * output in `failure`. */
int child_check(struct child *child, struct failure *failure);
/* Terminates the child (blocking for at most 2 s) and frees the contents of `child`. */
void child_end(struct child *child);

/* --- choice.c: chooses the kind of mesh if the configuration file does not set one */

/* Sets `wireguard` to the value of --choose. If the configuration file already sets `wireguard`,
 * `choose` is cleared instead, and the functions below do nothing. */
void choice_begin(struct meshd_config *config);
/* For `init`: tries to create a device (blocking for at most 7 s). If that fails with `auto`,
 * `wireguard` becomes `none`; with any other value, the reason is logged and a negative errno is
 * returned. */
int choice_make(struct meshd_config *config);
/* Writes `wireguard` to the configuration file. Returns 0, or a negative errno with `failure`
 * set. */
int choice_record(const struct meshd_config *config, struct failure *failure);
/* Saves the /16 of the subnet that the cluster has assigned, unless the file sets `subnet`. Returns
 * 0, or a negative errno with `failure` set. */
int choice_record_subnet(const struct meshd_config *config, const char *subnet,
			 struct failure *failure);
/* Returns the hint that explains how to enable the mesh; the caller owns it. */
char *choice_next_step(const struct meshd_config *config);

/* --- join-files.c: stages the identity in a temporary directory until the admission */

struct join_files {
	const struct meshd_config *config;
	char *directory;   /* holds the temporary server's files and the helpers' output */
	char *credentials; /* directory that contains the identity */
	char **made;	   /* parent directories that the join creates */
	int lock;
	bool staged; /* `credentials` is the temporary directory */
};
/* Whether meshd is running with this state directory. */
bool join_meshd_runs(const struct meshd_config *config);
/* Returns 0, or a negative errno with `failure` set. */
int join_files_open(const struct meshd_config *config, struct join_files *ret,
		    struct failure *failure);
/* After the admission, installs the identity and writes the state files of a cluster member.
 * Returns 0, or a negative errno with `failure` set. */
int join_files_keep(struct join_files *files, const struct mesh_peers *peers,
		    const struct marker *marker, struct failure *failure);
/* Writes the peers file and the marker of a newly admitted machine. On failure it leaves neither
 * file behind and returns a negative errno. */
int joined_write(const char *state, const struct mesh_peers *peers, const struct marker *marker);
/* Removes the temporary files and directories. */
void join_files_close(struct join_files *files);

/* --- join.c */

/* Returns the exit code; a failure is logged. */
int meshd_join(struct daemon *daemon, const struct meshd_config *config);

/* --- admission.c: claims a new machine's id, name and subnet, and writes its record */

/* Either `failure` or `member` is set; both are borrowed. The callback may free the admission. */
typedef void (*admission_fn)(const struct failure *failure, const struct member *member,
			     void *userdata);
struct admission;
/* Admits a machine; `guest` has its place, or is NULL. An id that is in use is refused; a name that
 * is in use gets a numeric suffix. Repeating the call for the same machine and keys yields the same
 * record. `used` is the sequence at which the invite was used; a machine that was removed after
 * that point is refused. */
struct admission *admission_start(struct meshd *meshd, const struct admit_request *request,
				  uint64_t used, const struct guest *guest, admission_fn fn,
				  void *userdata);
void admission_free(struct admission *admission);

/* --- welcome.c: gives a new member its operator and the secrets */

struct welcome;
/* After a failure, the welcome must be repeated. Called once, from the loop; may free it. */
typedef void (*welcome_fn)(const struct failure *failure, void *userdata);
struct welcome *welcome_start(struct meshd *meshd, const struct guest *guest, welcome_fn fn,
			      void *userdata);
void welcome_free(struct welcome *welcome);

/* --- invites.c: issues, redeems and ends invites */

/* Time allowed for an admitted machine to sign in with its own keys. */
#define ARRIVAL_USEC (10 * 60 * 1000000ull)
/* How long a guest can still connect after its invite has ended, to receive the reason. */
#define ENDED_USEC (10 * 60 * 1000000ull)

/* <state>/guests.json */
int guests_read(const char *state, struct guests **ret, struct failure *failure);
int guests_write(const char *state, const struct guests *guests);

struct inviting;
void invite_serve(struct bus_call *call, void *request, void *userdata);
void admit_serve(struct bus_call *call, void *request, void *userdata);
/* Returns 0, or a negative errno after logging the reason. */
int invites_start(struct meshd *meshd);
/* Returns the ids of the admitted machines whose join is not complete, as a new reference. */
json_t *invites_arriving(const struct meshd *meshd);
void invites_free(struct meshd *meshd);

#endif
