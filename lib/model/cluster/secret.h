/* Stored secrets: one entry holds all retained versions of a secret in sealed form. */
#ifndef PLOYZ_MODEL_SECRET_H
#define PLOYZ_MODEL_SECRET_H

#include "lib/crypto/secret.h"
#include "lib/model/manifest/manifest.h"
#include "lib/model/manifest/registry.h"

#define SECRET_VERSIONS_MAX 16		   /* beyond this, the oldest version is dropped */
#define SECRET_ENTRY_MAX (4 * 1024 * 1024) /* bytes; the payload limit of the bus is 8 MB */

/* The secret TLS_NAMESPACE/TLS_KEY is the gateway key, to which certd seals its entries. No
 * manifest can have this namespace. */
#define TLS_NAMESPACE "_tls"
#define TLS_KEY "key"

/* The secrets that ployzctl makes of variables and files. agentd.open gives only these. */
#define SECRET_OF_PROJECT "compose-"	 /* begins the names of those of a Compose project */
#define SECRET_OF_BRANCH "ployz-branch-" /* replaces that prefix if a value is the branch's own */
#define SECRET_BRANCH_ENV SECRET_OF_BRANCH "env" /* the env file of a branch */
#define SECRET_USES "ployz-variable-uses"	 /* where a project's variables are in its values */
#define SECRET_VARIABLES SECRET_OF_PROJECT "variables" /* those variables, by name */
bool secret_is_generated(const char *name);

/* A recipient that can decrypt one version of a secret. */
struct recipient {
	char *to;	  /* a machine's id, or `operator.<machine>`; see recipient_operator */
	char *public_key; /* the recipient's key at the time of sealing */
	char *key;	  /* key that encrypts the value, sealed to `public_key` */
};
struct secret_version {
	int64_t version; /* starts at 1; never reused */
	char *sealed;	 /* the encrypted value */
	struct recipient *recipients;
	size_t n_recipients;
	char *operator_;
	char *since; /* RFC 3339 */
	/* The removed machines that could decrypt the same value in another version. If a machine
	 * knows only parts of it, each has a further item, `MACHINE FIELD` or `MACHINE VARIABLE in
	 * FIELD`. */
	char **known_to;
	bool by_hand; /* `secret set` has stored it, under a name that deploys use too */
};
/* Where the last version came from. The first releases did not record it. */
enum secret_origin { SECRET_UNKNOWN, SECRET_OWN, SECRET_COPIED };
/* ployz.v1.secret.sealed.<ns>.<name> */
struct secret {
	char *ns;
	char *name;
	int64_t last;			 /* highest version ever assigned */
	struct secret_version *versions; /* oldest first; empty if the secret was removed */
	size_t n_versions;
	char *nonce; /* identifies this write */
	int origin;  /* enum secret_origin; a removal keeps it */
};
DEFINE_MODEL(recipient);
DEFINE_MODEL(secret_version);
DEFINE_MODEL(secret);

/* What agentd.rebind has found in a value. */
enum secret_content {
	SECRET_OTHER,
	SECRET_CERTIFICATE, /* with its private key */
	SECRET_WITHHELD,    /* one that the operator may not have, so the new value lacks it */
};
/* leased.secret.set: adds a version, or adds recipients to an existing version. */
struct secret_set {
	char *ns;
	char *name;
	int64_t version;
	char *sealed; /* NULL: only add recipients to an existing version */
	struct recipient *recipients;
	size_t n_recipients;
	char *operator_;
	int64_t keep;	 /* the version in use, which is not dropped; 0: none */
	int origin;	 /* enum secret_origin */
	char **known_to; /* as in struct secret_version */
	bool by_hand;	 /* likewise */
	int content;	 /* enum secret_content; only in the answer of agentd.rebind */
};
/* agentd.rebind, agentd.open: the answer is a request for leased.secret.set. */
struct secret_rebind {
	char *ns;	 /* of the new secret, which has the name of the original */
	int64_t version; /* of the new secret */
	struct secret_set *original;
	char *reader; /* agentd.open: the public key of the only recipient */
};
/* agentd.compare: both are sealed to the machine, and belong to one namespace. */
struct secret_compare {
	struct secret_set *original, *candidate;
};
struct secret_compared {
	bool equal; /* false also if the machine cannot decrypt one of them */
};
/* leased.secret.rm */
struct secret_ref {
	char *ns;
	char *name;
	char *operator_;
};
struct secret_stored {
	char *ns;
	char *name;
	int64_t version; /* latest version; 0 if the secret was removed */
	int64_t sequence;
};
DEFINE_MODEL(secret_set);
DEFINE_MODEL(secret_rebind);
DEFINE_MODEL(secret_compare);
DEFINE_MODEL(secret_compared);
DEFINE_MODEL(secret_ref);
DEFINE_MODEL(secret_stored);

/* leased.secret.seal, leased.secret.extend: seals a stored secret to every member. */
struct secret_seal {
	char *ns;
	char *name;
	int64_t version; /* the request fails unless this version is sealed; 0: every version */
};
/* The answer of agentd.reseal: the new recipients of each version that the machine can decrypt. */
struct secret_additions {
	struct secret_set *versions;
	size_t n_versions;
};
DEFINE_MODEL(secret_seal);
DEFINE_MODEL(secret_additions);

/* A secret as sent to agentd: the encrypted value, and its encryption key sealed to that machine's
 * public key. */
struct sealed {
	char *name;
	int64_t version;
	char *value;
	char *key;
};
DEFINE_MODEL(sealed);

/* Returns the recipient name for the operators of `machine`. The caller frees it. */
char *recipient_operator(const char *machine);
/* Returns the given version (borrowed), or NULL if it does not exist. Pass 0 to get the latest
 * version. */
const struct secret_version *secret_version(const struct secret *secret, int64_t version);
const struct recipient *secret_recipient(const struct secret_version *version, const char *to);
/* Whether the machine can decrypt the value of this version, there or elsewhere. */
bool secret_is_known_to(const struct secret_version *version, const char *machine);
/* Replaces an existing recipient of the same name, whose key may have changed. */
void secret_add_recipient(struct secret_version *version, const struct recipient *recipient);
/* Seals the value's encryption key to each recipient in `list`, and drops recipients whose public
 * key is invalid. Returns the number of remaining recipients. */
size_t recipients_seal(struct recipient *list, size_t count, const struct secret_value_key *key);
/* Returns the command that stores a new version of the secret. The caller frees it. */
char *secret_set_command(const char *ns, const char *name);
/* Returns the highest version of the secret that the manifest refers to, or 0. */
int64_t secret_pinned(const struct manifest *manifest, const char *name);
/* Makes every reference to the secret name this version. */
void secret_pin(const struct manifest *manifest, const char *name, int64_t version);
/* Finds the manifest's references to a secret, pins unversioned references to the latest version,
 * and checks that explicit versions exist. `secret` is NULL if the store has no secret of this
 * name. Returns 0, or a negative errno with `failure` set. */
int secret_choose(struct manifest *manifest, const char *name, const struct secret *secret,
		  struct failure *failure);
/* Applies `set` to `before`, which may be NULL, and returns a new entry that the caller frees.
 * Returns NULL with `failure` set if the request conflicts with the stored entry. */
struct secret *secret_change(const struct secret *before, const struct secret_set *set,
			     const char *now, const char *nonce, struct failure *failure);
/* Like secret_change(), but removes all versions. */
struct secret *secret_remove(const struct secret *before, const struct secret_ref *ref,
			     const char *nonce, struct failure *failure);

#endif
