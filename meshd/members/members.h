/* The members of the cluster: this machine's identity and records, the operators, claims on names
 * and subnets, and the decisions about changes and guests.
 *
 * It may use wireguard/, state/, nats/, store/ and lib/. */
#ifndef PLOYZ_MESHD_MEMBERS_H
#define PLOYZ_MESHD_MEMBERS_H

#include "lib/model/cluster/invite.h"
#include "lib/ployz.h"
#include "meshd/nats/nats.h"
#include "meshd/state/state.h"
#include "meshd/store/store.h"
#include "meshd/wireguard/wireguard.h"

/* --- plan.c: chooses names and subnets, and builds this machine's records (pure) */

/* Derives a valid machine name from a host name: `Web_01.example.org` → `web-01`; owned by the
 * caller. */
char *plan_name(const char *hostname);
/* Returns the name for a given attempt (`web`, `web-2`, `web-3` …); the caller owns it. */
char *plan_name_attempt(const char *name, unsigned attempt);
/* Returns the third octet of the subnet to try on a given attempt, or -1 if all subnets have been
 * tried. The search starts at a hash of the machine's id and wraps around. */
int plan_subnet(const struct subnet_pool *pool, const char *machine, unsigned attempt);
/* These functions format a subnet (`10.101.7.0/24`) and the token of its claim's subject
 * (`10-101-7`); the caller owns the results. */
char *plan_subnet_text(const struct subnet_pool *pool, int third);
char *plan_subnet_claim(const struct subnet_pool *pool, int third);
/* Parses a subnet and returns its third octet, or -1 if the subnet is not in the pool. */
int plan_subnet_parse(const struct subnet_pool *pool, const char *text);
/* This machine's current properties, from which its records are built. */
struct plan_machine {
	const char *machine;
	const char *name;
	const char *region, *zone;
	const char *subnet;
	const char *arch;
	const char *version;
	const char *agentd_key, *certd_key, *operator_key;
	/* The operator in operator.conf and its public key, or NULL. */
	const char *operator_, *signing_key;
	bool own_operator; /* that key was generated on this machine */
	/* WireGuard key and overlay address; NULL without a mesh. */
	const char *public_key, *overlay;
	const char *bus_key;
	bool seat;     /* the machine runs a store */
	bool stopping; /* it shuts down */
	char *const *endpoints;
	int64_t cpus;
	uint64_t memory;    /* bytes */
	int64_t generation; /* generation of the store */
	const char *now;    /* RFC 3339 */
	const char *nonce;  /* nonce for the write, if one is needed */
};
/* Returns a copy of `actual` (may be NULL) updated with the current values, or NULL if nothing has
 * changed. Values set by operators (life cycle, region, zone, labels) are kept. `ret_why` receives
 * a description of the changes. The caller owns both results. */
struct member *plan_member(const struct member *actual, const struct plan_machine *machine,
			   char **ret_why);
struct machine_facts *plan_facts(const struct machine_facts *actual,
				 const struct plan_machine *machine, char **ret_why);

/* --- identity.c: this machine's id, keys and passwords */

struct identity {
	char *machine; /* machine id */
	/* Nkey with which the local bus authenticates to the store (lib/crypto/nkey.h). */
	char *bus_seed, *bus_key;
	char *public_key;	   /* WireGuard public key */
	char *overlay;		   /* overlay address */
	char *admin_password;	   /* password of the store's administrator */
	struct render_user *users; /* users of the local bus, in the order of permission_users */
	size_t n_users;
};
/* Reads the identity from `directory` and generates the missing parts, such as the id and each
 * user's password. The files get mode 0600, and the directory 0700, or 0710 with group ployz on an
 * installed system. Returns 0, or a negative errno after logging the reason. */
int identity_open(const char *directory, struct identity *ret);
/* On an installed system, gives group ployz read access to the operator's credentials and the id;
 * identity_open() has already made the directory searchable for the group. Returns 0, or a negative
 * errno after logging the reason. */
int identity_share(const char *directory);
void identity_clear(struct identity *identity);
/* Returns the password of the store's administrator, or NULL after logging the reason. Free it with
 * secret_text_free(). */
char *identity_admin_password(const char *directory);
/* The file to which --prepare writes the public keys for secrets and for the local bus. */
#define PUBLIC_KEYS "public-keys"
struct public_keys {
	char *agentd, *certd, *operator_, *bus; /* NULL if unknown; the reason was logged */
	char *signer, *signing; /* name and key of the operator in operator.conf, or NULL */
};
/* Returns 0, or a negative errno after logging the reason. */
int identity_replace_password(const char *directory, const char *user);
/* Writes the file of the public keys again, after operator.conf has changed. Returns 0, or a
 * negative errno after logging the reason. */
int identity_publish(const char *directory, const struct identity *identity);
void identity_public_keys(const char *directory, struct public_keys *ret);
void identity_public_keys_clear(struct public_keys *keys);
/* Reads this machine's WireGuard private key, which --prepare has written. Returns 0, or a negative
 * errno after logging the reason. */
int identity_mesh_key(const char *directory, struct wireguard_key *ret);

/* --- operator-key.c */

/* Writes a private key for this machine's first operator to <credentials>/operator.conf, unless the
 * file already has one, and saves the record that meshd later writes to the store. `name` (NULL:
 * `operator`) is used only for a new key. Returns 0, or a negative errno after logging the
 * reason. */
int operator_key_make(const char *credentials, const char *state, const char *name);
/* Like operator_key_make(), for a machine that has joined. The operator is named after the
 * machine's id, and has no record until the invite or another operator grants one. */
int operator_key_make_joined(const char *credentials, const char *machine);
/* Whether the credentials have the key of the operator `name`. */
bool operator_key_is_named(const char *credentials, const char *name);
/* Gives a machine that has been admitted a key of its own if operator.conf names another operator,
 * such as that of an earlier cluster. Returns 0, or a negative errno with `failure` set. */
int operator_key_renew(const char *credentials, const char *machine, struct failure *failure);
/* Appends the name and the public key of the operator in <credentials>/operator.conf, if it has
 * one, to the text of PUBLIC_KEYS. */
void operator_key_publish(const char *credentials, struct strbuf *text);
/* Reads the record of this machine's first operator; *ret is NULL if there is none. */
int first_operator_read(const char *state, struct operator_record **ret, struct failure *failure);
int first_operator_write(const char *state, const struct operator_record *record);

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

/* --- operators.c: operator.add, operator.rm */

struct operator_change;
void operator_add_serve(struct bus_call *call, void *request, void *userdata);
void operator_rm_serve(struct bus_call *call, void *request, void *userdata);
/* Writes the record of this machine's first operator if the store has none; the last step of
 * records.c. */
void operators_first(struct meshd *meshd);
/* Returns the first operator's record, for authorising requests. The record is read from the state
 * directory on every call, because `init` may write it at any time. */
struct operator_record *operators_local(const char *name, void *userdata);
/* Sets the fields of `machine` that describe the operator in operator.conf. They are borrowed from
 * `meshd`. */
void operators_describe(const struct meshd *meshd, struct plan_machine *machine);
/* Reads meshd->first_operator from the state directory; a failure is logged. */
void operators_load(struct meshd *meshd);
/* Saves an entry of the operator that is named after this machine, so that this operator, like the
 * first one, can act even if the store has lost its record. */
void operators_save(const struct meshd *meshd, const struct operator_record *record);
void operators_free(struct meshd *meshd);

/* --- records.c */

/* <state>/facts.json: the nonces of this machine's own writes to facts.<machine>. */
struct facts_note {
	char *written;	/* nonce of the last confirmed write; NULL: none */
	char **pending; /* nonces of later writes with an unknown outcome */
};
DEFINE_MODEL(facts_note);
/* Sets *ret to NULL if the file does not exist. Returns 0, or a negative errno with `failure` set
 * if the file cannot be read. */
int facts_note_read(const char *state, struct facts_note **ret, struct failure *failure);
int facts_note_write(const char *state, const struct facts_note *note);

/* The steps of records.c, in order. */
enum record_step {
	RECORD_FACTS,
	RECORD_MEMBER,
	RECORD_NAME,
	RECORD_SUBNET,
	RECORD_ADMISSION,
	RECORD_REGION,
	RECORD_OPERATOR,
	RECORD_DONE,
};
/* Notes that this machine's facts have changed; they are written once the store is usable. */
void records_changed(struct meshd *meshd);
struct records_ops {
	/* Called when all records have been written. */
	void (*done)(struct meshd *meshd);
	/* Called when a step has failed; `what` completes "cannot …". The caller runs the steps
	 * again later. */
	void (*retry)(struct meshd *meshd, const char *what, const struct failure *failure);
};
void records_run(struct meshd *meshd, const struct records_ops *ops);
void records_stop(struct meshd *meshd);
/* Checks that this machine wrote the last entry of its facts, and picks up operators' changes to
 * its member record. */
void records_check(struct meshd *meshd);
/* Stops writing records because `member` shows that an operator has removed this machine. This is
 * reported once. */
void records_removed(struct meshd *meshd, const struct member *member);
void records_free(struct meshd *meshd);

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
	char *zone;	      /* its zone, or NULL */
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
struct mesh_peers *guest_peers(const struct mesh_peers *peers, const struct guests *guests);
/* Returns the packet filter table for guests, as text for libnftables. Guests can reach the store's
 * port on the address `overlay` and nothing else. Without guests the text deletes the table. The
 * caller owns the result. */
char *guest_rules(const char *device, const char *overlay, const struct guests *guests);

#endif
