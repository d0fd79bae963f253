/* Changes to machines and regions, claims on names and subnets, and the admission of new
 * machines. */
#ifndef PLOYZ_MESHD_MEMBERS_H
#define PLOYZ_MESHD_MEMBERS_H

#include "lib/ployz.h"
#include "meshd/nats/nats.h"
#include "meshd/state/state.h"
#include "meshd/store/store.h"
#include "meshd/wireguard/wireguard.h"

struct meshd;

/* --- member.c: decides changes to machines and regions (pure) */

#define LABELS_MAX 64
#define LABEL_VALUE_MAX 255

struct member_row {
	struct member *member; /* has only the id if the record cannot be decoded */
	char *error;	       /* why the record cannot be decoded, or NULL */
	uint64_t sequence;
};
struct region_row {
	struct region *region;
	uint64_t sequence;
};
struct head_row {
	char *ns;
	struct head *head; /* NULL if the entry cannot be decoded */
};
/* Members, regions and heads, as read from the store's leader. */
struct membership {
	struct member_row *members;
	size_t n_members;
	struct region_row *regions;
	size_t n_regions;
	struct head_row *heads;
	size_t n_heads;
	struct keyring keyring; /* without secrets; the caller adds the facts */
};
/* Adds an entry of PLOYZ_INTENT; it replaces any earlier entry on the same subject. */
void membership_take(struct membership *membership, const struct stream_entry *entry);
void membership_clear(struct membership *membership);
/* Returns the machine with this id or name (borrowed), or NULL. A removed machine is found only by
 * its id. */
const struct member_row *membership_row(const struct membership *membership, const char *machine);
const struct region_row *membership_region(const struct membership *membership, const char *name);
/* These functions build the record that results from a request, without a nonce; the caller owns
 * the record. *ret is NULL if nothing changes. They return 0, or a negative errno with `failure`
 * set. */
int member_set(const struct membership *membership, const struct machine_set *request,
	       struct member **ret, struct failure *failure);
int member_state(const struct membership *membership, const struct machine_state *request,
		 struct member **ret, struct failure *failure);
/* Like member_set(), for a region. A `role` of -1 removes the region. */
int member_region(const struct membership *membership, const char *name, int role,
		  struct region **ret, struct failure *failure);

/* Whether an operator has removed the machine. Such a removal is final, unlike the automatic
 * removal after a failed join. */
bool member_is_revoked(const struct member *member);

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
struct direct_call;
bool revoked_serve(struct meshd *meshd, struct direct_call *call, const void *request);
/* Appends a removal unconditionally; otherwise like stream_append(). */
void revoked_append(struct bus *bus, const struct member *removal, stream_append_fn fn,
		    void *userdata, struct bus_request **ret);
/* Call this after each poll of the store. */
void revoked_polled(struct revoked *revoked);

/* --- welcome.c: gives a new member its operator and the secrets */

struct welcome;
struct guest;
/* After a failure, the welcome must be repeated. Called once, from the loop; may free it. */
typedef void (*welcome_fn)(const struct failure *failure, void *userdata);
struct welcome *welcome_start(struct meshd *meshd, const struct guest *guest, welcome_fn fn,
			      void *userdata);
void welcome_free(struct welcome *welcome);

/* --- claim.c: claims on names and subnets */

/* Whether a claim is still valid (pure). It is valid until the claimant is removed or writes a
 * record with another name; a claim newer than the claimant's last record belongs to a change in
 * progress. `member` is NULL if the claimant has no record. */
bool claim_binds(enum subject_id kind, const char *token, uint64_t sequence,
		 const struct member *member, uint64_t member_sequence);

/* A claim on a name expires after this time unless the claimant's member record has been updated to
 * that name. This is longer than the time limit for a change. */
#define CLAIM_INTERRUPTED_USEC 20000000ull
/* Whether the claim at `sequence` was first seen at least CLAIM_INTERRUPTED_USEC ago on the
 * boot-time clock (pure). `seen` maps names to struct claim_seen. */
struct claim_seen {
	uint64_t sequence, usec;
};
bool claim_is_interrupted(struct map *seen, const char *name, uint64_t sequence, uint64_t now);

enum claim_outcome {
	CLAIM_OWN,   /* the machine already had the claim */
	CLAIM_TAKEN, /* the machine has just taken the claim */
	CLAIM_OTHER, /* another machine has the claim */
	CLAIM_FAILED,
};
/* `failure` is set for CLAIM_FAILED, and for CLAIM_OTHER if the other claim may be left over from
 * an interrupted change. The callback may free the claim. */
typedef void (*claim_fn)(enum claim_outcome outcome, const struct failure *failure, void *userdata);
struct claim;
/* Claims `token`, a name (SUBJECT_MACHINE_NAME) or a subnet (SUBJECT_SUBNET), for a machine. The
 * claim is final only after the machine's member record has been written by compare-and-set against
 * an entry that was read before the claim. `fn` is called once, after claim_take() has returned,
 * unless the claim is freed first. */
struct claim *claim_take(struct meshd *meshd, enum subject_id kind, const char *token,
			 const char *machine, claim_fn fn, void *userdata);
void claim_free(struct claim *claim);

/* --- machines.c: machine.set, machine.state, region.set, region.rm */

struct machine_change;
void machine_serve(struct bus_call *call, void *request, void *userdata);
void machines_free(struct meshd *meshd);

/* --- guest.c: decides what the holder of an invite may do (pure) */

/* An invite that this machine has issued, saved in <state>/guests.json. Its guest is the machine
 * that has the token. */
struct guest {
	char *invite;
	char *boot;	      /* this machine's boot id; a reboot ends the invite */
	int64_t expires_usec; /* expiry time on the boot-time clock */
	char *public_key;     /* WireGuard key, base64 */
	char *bus_key;	      /* nkey (lib/crypto/nkey.h) */
	char *region;	      /* region of the new machine */
	char *machine;	      /* id of the admitted machine; NULL: none yet */
	/* The invite no longer admits a machine. Until `expires_usec` the guest can still connect
	 * and learn the reason. */
	bool ended;
	/* The operator on whose behalf the store grows from one replica to three after the join, or
	 * NULL. */
	char *grow_for;
	char *scopes_of; /* the operator whose scopes the machine's operator gets, or NULL */
	/* Not saved: whether the machine has its operator and the secrets, and when that was first
	 * tried (CLOCK_BOOTTIME). */
	bool welcomed;
	uint64_t welcome_usec;
};
struct guests {
	struct guest *list;
	size_t n_list;
};
DEFINE_MODEL(guests);

/* Returns the record of the operator that a new machine gets, owned by the caller: it has the
 * scopes that `inviter` has now. Returns NULL if the machine gets none, with `failure` set unless
 * it already has a record. */
struct operator_record *guest_operator(const struct keyring *keyring, const char *machine,
				       const char *inviter, struct failure *failure);

enum admit_step {
	ADMIT_CONSUME,	/* the invite is marked as used, then the machine is admitted */
	ADMIT_CONTINUE, /* the same machine is retrying after a lost answer */
	ADMIT_REFUSE,	/* `failure` gives the reason */
};
/* Checks that the request comes from `guest` (NULL if this machine has no such invite) and is meant
 * for the cluster with this fingerprint. Returns 0, or a negative errno with `failure` set. */
int guest_check(const struct guest *guest, const char *fingerprint,
		const struct admit_request *request, struct failure *failure);
/* Decides a request that has passed guest_check(). `guest` is NULL if the guest's keys have since
 * been removed; `record` is NULL if the log has none. `now` is on the boot-time clock. */
enum admit_step guest_admit(const struct guest *guest, const struct invite *record,
			    const struct admit_request *request, const char *boot, uint64_t now,
			    struct failure *failure);

enum guest_step {
	GUEST_KEEP,    /* the invite can be used, or its machine may still sign in */
	GUEST_EXPIRE,  /* the invite has expired unused */
	GUEST_ABANDON, /* the machine did not sign in and is removed */
	GUEST_DROP,    /* the guest's keys are deleted */
};
enum guest_step guest_decide(const struct guest *guest, const char *boot, uint64_t now);

/* Returns the peers plus the guests (NULL: none), which have no name or subnet. The caller owns the
 * result. */
struct mesh_peers;
struct mesh_peers *guest_peers(const struct mesh_peers *peers, const struct guests *guests);
/* Returns the packet filter table for guests, as text for libnftables. Guests can reach the store's
 * port on the address `overlay` and nothing else. Without guests the text deletes the table. The
 * caller owns the result. */
char *guest_rules(const char *device, const char *overlay, const struct guests *guests);

/* --- admission.c: claims a new machine's id, name and subnet, and writes its record */

/* Either `failure` or `member` is set; both are borrowed. The callback may free the admission. */
typedef void (*admission_fn)(const struct failure *failure, const struct member *member,
			     void *userdata);
struct admission;
/* Admits a machine; `region` may be NULL. An id that is in use is refused; a name that is in use
 * gets a numeric suffix. Repeating the call for the same machine and keys yields the same record.
 * `used` is the sequence at which the invite was used; a machine that was removed after that point
 * is refused. */
struct admission *admission_start(struct meshd *meshd, const struct admit_request *request,
				  uint64_t used, const char *region, admission_fn fn,
				  void *userdata);
void admission_free(struct admission *admission);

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
