/* The keys of a cluster as the log records them: which machines hold an operator's key, and which
 * can decrypt each secret. Everything except keyring_read() is pure. */
#ifndef PLOYZ_KEYRING_H
#define PLOYZ_KEYRING_H

#include "lib/base/map.h"
#include "lib/model/cluster/machine.h"
#include "lib/model/cluster/operator.h"
#include "lib/model/cluster/secret.h"
#include "lib/store/reading.h"

struct keyring {
	struct map members;   /* id → struct member, only for machines that take part in deploys */
	struct map removed;   /* id → struct member, for removed machines */
	struct map facts;     /* id → struct machine_facts */
	struct map operators; /* name → struct operator_record, including removed operators */
	struct map secrets;   /* subject → struct secret */
};
/* Adds an entry of the log; it replaces any earlier entry on the same subject. An entry that cannot
 * be decoded counts as absent, and entries on other subjects are ignored. */
void keyring_take(struct keyring *keyring, const struct stream_entry *entry);
void keyring_clear(struct keyring *keyring);
/* Returns the members whose facts have an older version than this program, or NULL. A machine that
 * is down counts with the version that it last ran. The caller owns the list. */
char **keyring_older_members(const struct keyring *keyring);

/* --- operators; the records are borrowed */

/* Returns the operator with this name, or NULL if it does not exist or was removed. */
const struct operator_record *keyring_operator(const struct keyring *keyring, const char *name);
/* Returns the operator as which root on the machine acts, or NULL. */
const struct operator_record *keyring_operator_on(const struct keyring *keyring,
						  const char *machine);
/* Returns the operator that is removed together with the machine, or NULL. Its key was generated on
 * that machine, and no other member uses it. */
const struct operator_record *keyring_operator_of(const struct keyring *keyring,
						  const char *machine);
/* Whether the cluster can do without the operator: it cannot manage operators, or another operator,
 * not that of a removed machine, has all its scopes. */
bool keyring_can_spare(const struct keyring *keyring, const struct operator_record *record);
/* Returns a record, owned by the caller, that gives the machine's own key the scopes of `by`.
 * Returns NULL with `failure` set if the machine has no such key. */
struct operator_record *keyring_grant(const struct keyring *keyring, const char *machine,
				      const struct operator_record *by, struct failure *failure);

/* --- secrets */

/* Returns the ids of the members that can decrypt the version; the caller owns the list. */
char **keyring_holders(const struct keyring *keyring, const struct secret_version *version);
/* Appends the machine's agentd and operators to `list`, unless `version` (may be NULL) is sealed to
 * their current keys. The `key` field of the new entries is not set. */
void keyring_add_missing(const struct machine_facts *facts, const char *machine,
			 const struct secret_version *version, struct recipient **list,
			 size_t *count);
/* Like keyring_add_missing(), for all members; the caller owns the list. */
struct recipient *keyring_missing(const struct keyring *keyring,
				  const struct secret_version *version, size_t *ret_count);
/* Whether a member can decrypt a version of the secret that is not sealed to every member. */
bool keyring_can_share(const struct keyring *keyring, const struct secret *secret);

/* --- reading */

enum keyring_part { KEYRING_MACHINES, KEYRING_ALL }; /* KEYRING_MACHINES: no secrets */
/* Called once, from the loop. The callback may free the reading. */
typedef void (*keyring_fn)(const struct failure *failure, void *userdata);
/* Fills `keyring`, which is borrowed, from the store. */
struct store_reading *keyring_read(struct bus *bus, enum keyring_part part, struct keyring *keyring,
				   keyring_fn fn, void *userdata);

#endif
