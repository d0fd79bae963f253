/* Members: what operators change of machines and regions, and the claims on names and subnets. */
#ifndef PLOYZ_MESHD_MEMBERS_H
#define PLOYZ_MESHD_MEMBERS_H

#include "lib/ployz.h"

struct meshd;

/* --- member.c: pure. Whether a machine or a region may be changed, and its next record. */

#define LABELS_MAX 64
#define LABEL_VALUE_MAX 255

struct member_row {
	struct member *member; /* of a record that cannot be decoded: the id alone */
	char *error;	       /* why it cannot be decoded, or NULL */
	uint64_t sequence;
};
struct region_row {
	struct region *region;
	uint64_t sequence;
};
struct head_row {
	char *ns;
	struct head *head; /* NULL: it cannot be decoded */
};
/* Members, regions and heads as the store's leader has them. */
struct membership {
	struct member_row *members;
	size_t n_members;
	struct region_row *regions;
	size_t n_regions;
	struct head_row *heads;
	size_t n_heads;
};
/* Takes an entry of PLOYZ_INTENT; a later one of the same subject replaces the earlier one. */
void membership_take(struct membership *membership, const struct stream_entry *entry);
void membership_clear(struct membership *membership);
/* The machine with this id or name; a removed one is found by its id only. Borrowed. NULL: none. */
const struct member_row *membership_row(const struct membership *membership, const char *machine);
/* The same if its record can be decoded. NULL with `failure`. */
const struct member_row *membership_find(const struct membership *membership, const char *machine,
					 struct failure *failure);
const struct region_row *membership_region(const struct membership *membership, const char *name);
/* The record after a request, without its nonce; owned by the caller. *ret NULL: nothing changes.
 * 0, or a negative errno with `failure`. */
int member_set(const struct membership *membership, const struct machine_set *request,
	       struct member **ret, struct failure *failure);
int member_state(const struct membership *membership, const struct machine_state *request,
		 struct member **ret, struct failure *failure);
/* The same of a region. `role` -1: it is removed. */
int member_region(const struct membership *membership, const char *name, int role,
		  struct region **ret, struct failure *failure);

/* Whether an operator has removed the machine. That is final, unlike the end of a failed join. */
bool member_is_revoked(const struct member *member);

/* --- revoked.c: the machines that an operator has removed, whatever the log says later. */

/* <state>/revoked.json. */
struct removals {
	struct member *list;
	size_t n_list;
};
DEFINE_MODEL(removals);
struct revoked;
/* 0, or a negative errno with `failure`. */
int revoked_new(struct meshd *meshd, struct revoked **ret, struct failure *failure);
void revoked_free(struct revoked *revoked);
/* Whether the id or the key (may be NULL) is revoked. Never true of this machine or of a seat. */
bool revoked_has(const struct revoked *revoked, const char *machine, const char *public_key);
/* Revokes a machine. 0, or a negative errno with `failure`: that is not on the disk yet. */
int revoked_add(struct revoked *revoked, const struct member *member, const char *operator_,
		struct failure *failure);
/* The same if this record of the log is the removal of a peer. */
void revoked_learn(struct revoked *revoked, const struct member *member);
/* The same on a seat, for a removal that another machine cannot append. */
struct direct_call;
void revoked_serve(struct meshd *meshd, struct direct_call *call, const void *request);
/* Appends a removal without a condition, as stream_append does. */
void revoked_append(struct bus *bus, const struct member *removal, stream_append_fn fn,
		    void *userdata, struct bus_request **ret);
/* After each poll of the store. */
void revoked_polled(struct revoked *revoked);

/* --- claim.c: a name and a subnet belong to one machine each. */

/* Whether a claim excludes other machines. It does from its entry on until the claimant is removed,
 * or has written a record with another name: a claim after the claimant's last record is that of a
 * change that is under way. `member` NULL: the claimant has no record. Pure. */
bool claim_binds(enum subject_id kind, const char *token, uint64_t sequence,
		 const struct member *member, uint64_t member_sequence);

/* A claim on a name expires after this time unless the claimant's member record has followed it.
 * The time is longer than the deadline of a change. */
#define CLAIM_INTERRUPTED_USEC 20000000ull
/* Whether that time has passed since the claim at `sequence` was seen first, in `seen` (name →
 * struct claim_seen), on the boot-time clock. Pure. */
struct claim_seen {
	uint64_t sequence, usec;
};
bool claim_is_interrupted(struct map *seen, const char *name, uint64_t sequence, uint64_t now);

enum claim_outcome {
	CLAIM_OWN,   /* the machine has it already */
	CLAIM_TAKEN, /* the machine has it now */
	CLAIM_OTHER, /* another machine has it */
	CLAIM_FAILED,
};
/* `failure` is set for CLAIM_FAILED, and for CLAIM_OTHER while the claim may be an interrupted one.
 * The callback may free the claim. */
typedef void (*claim_fn)(enum claim_outcome outcome, const struct failure *failure, void *userdata);
struct claim;
/* Claims the name or the subnet (SUBJECT_MACHINE_NAME, SUBJECT_SUBNET) `token` for a machine. The
 * claim is certain only after the machine's member record has been written by compare-and-set, on
 * an entry that was read before the claim. `fn` is called once, after this has returned, unless the
 * claim is freed first. */
struct claim *claim_take(struct meshd *meshd, enum subject_id kind, const char *token,
			 const char *machine, claim_fn fn, void *userdata);
void claim_free(struct claim *claim);

/* --- machines.c: machine.set, machine.state, region.set, region.rm. */

struct machine_change;
void machine_serve(struct bus_call *call, void *request, void *userdata);
void machines_free(struct meshd *meshd);

/* --- guest.c: pure. What an invite permits, in every order of events. */

/* An invite that this machine has issued. Its guest is the machine that has the token:
 * <state>/guests.json. */
struct guest {
	char *invite;
	char *boot;	      /* id of this machine's boot: another one ends the invite */
	int64_t expires_usec; /* boot-time clock */
	char *public_key;     /* in the mesh, base64 */
	char *bus_key;	      /* lib/nkey.h */
	char *region;	      /* of the new machine */
	char *machine;	      /* that was admitted; NULL: none yet */
	/* The invite admits no machine any more. Until `expires_usec` the guest can still ask, and
	 * gets the reason. */
	bool ended;
	/* The operator on whose behalf the join migrates one store to three; NULL: it does not. */
	char *grow_for;
};
struct guests {
	struct guest *list;
	size_t n_list;
};
DEFINE_MODEL(guests);

enum admit_step {
	ADMIT_CONSUME,	/* the invite is marked as used, then the machine is admitted */
	ADMIT_CONTINUE, /* the same machine asks again: an answer was lost */
	ADMIT_REFUSE,	/* with `failure` */
};
/* Whether the request is that of the guest (NULL: this machine has no such invite), for the cluster
 * with this fingerprint. 0, or a negative errno with `failure`. */
int guest_check(const struct guest *guest, const char *fingerprint,
		const struct admit_request *request, struct failure *failure);
/* After guest_check. `guest` NULL: its keys were removed meanwhile; `record` NULL: the log has
 * none. `now` is the boot-time clock. */
enum admit_step guest_admit(const struct guest *guest, const struct invite *record,
			    const struct admit_request *request, const char *boot, uint64_t now,
			    struct failure *failure);

enum guest_step {
	GUEST_KEEP,    /* the invite can be used, or its machine has time to sign in */
	GUEST_EXPIRE,  /* it was not used: it ends */
	GUEST_ABANDON, /* its machine has not signed in: its record ends, too */
	GUEST_DROP,    /* its keys are removed */
};
enum guest_step guest_decide(const struct guest *guest, const char *boot, uint64_t now);

/* The peers with the guests (NULL: none), who have no name and no subnet; owned by the caller. */
struct mesh_peers;
struct mesh_peers *guest_peers(const struct mesh_peers *peers, const struct guests *guests);
/* The packet filter's table for guests, as text for libnftables: they reach the store's port on the
 * address `overlay` and nothing else. Without guests the table is removed. Owned by the caller. */
char *guest_rules(const char *device, const char *overlay, const struct guests *guests);

/* --- admission.c: a new machine's id, name and subnet are claimed, and its record is written. */

/* `failure`, or the record; borrowed. The callback may free the admission. */
typedef void (*admission_fn)(const struct failure *failure, const struct member *member,
			     void *userdata);
struct admission;
/* `region` NULL: none. An id that another machine has is refused; a name that another machine has
 * becomes the next free one. Repeated for the same machine and keys, it gives the same record.
 * `used` is the sequence at which the invite was used: a machine removed since is refused. */
struct admission *admission_start(struct meshd *meshd, const struct admit_request *request,
				  uint64_t used, const char *region, admission_fn fn,
				  void *userdata);
void admission_free(struct admission *admission);

/* --- invites.c: invite and admit, and the end of every invite. */

/* A machine that was admitted has this time to sign in with its own keys. */
#define ARRIVAL_USEC (10 * 60 * 1000000ull)
/* How long the guest of an ended invite can ask for the reason. */
#define ENDED_USEC (10 * 60 * 1000000ull)

struct inviting;
void invite_serve(struct bus_call *call, void *request, void *userdata);
void admit_serve(struct bus_call *call, void *request, void *userdata);
/* The guests who may connect to this machine: NULL while there are none, or while the packet filter
 * does not restrict them. Borrowed. */
const struct guests *invites_guests(const struct meshd *meshd);
/* 0, or negative errno after logging why. */
int invites_start(struct meshd *meshd);
void invites_free(struct meshd *meshd);

#endif
