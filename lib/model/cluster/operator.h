/* Operators: people or programs that are identified by a key and have permissions. */
#ifndef PLOYZ_MODEL_OPERATOR_H
#define PLOYZ_MODEL_OPERATOR_H

#include "lib/codec/codec.h"

/* An entry of `namespaces` that matches all namespaces except `system`. */
#define EVERY_NAMESPACE "*"
#define OPERATOR_NAMESPACES_MAX 256

/* The key and the scopes of an operator who only reads, has a pattern, or may branch. The record's
 * own key and scopes are then absent, so a version that lacks this object sees a removed operator.
 */
struct narrow_key {
	char *key;
	char **namespaces;  /* names and patterns */
	bool system;	    /* only with `read_only` */
	bool read_only;	    /* may see these namespaces, and change nothing */
	char **branch_from; /* names and patterns of further namespaces that may be branched */
};
DEFINE_MODEL(narrow_key);

/* The entry at ployz.v1.intent.operator.<name>. The same struct is the request for
 * meshd.operator.add, in which case meshd fills in the last three fields. */
struct operator_record {
	char *name;
	char *key; /* ed25519 public key, 64 hex digits; see operator_key() */
	char **namespaces;
	bool system;  /* may change namespace `system`, whose containers may be privileged */
	bool cluster; /* may run cluster-wide commands and manage operators */
	struct narrow_key *narrow; /* replaces the four fields above, or is NULL */
	bool no_password;	   /* its context was written without the password of a bus */
	char *operator_;	   /* operator who wrote this entry; NULL if `init` created it */
	char *since;		   /* RFC 3339 */
	char *nonce;		   /* identifies this write */
};
DEFINE_MODEL(operator_record);
struct operator_ref { /* meshd.operator.rm */
	char *name;
	char *operator_;
};
DEFINE_MODEL(operator_ref);
/* ployz.v1.intent.password.operator: each of these machines gives the bus user `operator` a new
 * password, once. The request for meshd.operator.rotate has only `machines`. */
struct password_change {
	char **machines;
	char *operator_;
	char *since; /* RFC 3339 */
	char *nonce; /* identifies this change */
};
DEFINE_MODEL(password_change);

/* Returns the public key (borrowed), or NULL if the operator was removed. Accepts NULL. */
const char *operator_key(const struct operator_record *record);
/* Returns the names and patterns (borrowed) of the operator's namespaces. */
char *const *operator_namespaces(const struct operator_record *record);
bool operator_has_system(const struct operator_record *record);
bool operator_only_reads(const struct operator_record *record);
/* Moves the key and the scopes into `narrow`, if the arguments or a pattern require that. The
 * record must own its fields. */
void operator_narrow(struct operator_record *record, bool read_only, char *const *branch_from);
/* Whether one of the names and patterns matches `ns`. In a pattern, `*` stands for any text, so a
 * pattern also matches every narrower pattern. No pattern matches `system`. */
bool operator_list_matches(char *const *list, const char *ns);

#endif
