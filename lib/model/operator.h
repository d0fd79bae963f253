/* Operators: people or programs that are identified by a key and have permissions. */
#ifndef PLOYZ_MODEL_OPERATOR_H
#define PLOYZ_MODEL_OPERATOR_H

#include "lib/codec/codec.h"

/* An entry of `namespaces` that matches all namespaces except `system`. */
#define EVERY_NAMESPACE "*"
#define OPERATOR_NAMESPACES_MAX 256

/* The entry at ployz.v1.intent.operator.<name>. The same struct is the request for
 * meshd.operator.add, in which case meshd fills in the last three fields. */
struct operator_record {
	char *name;
	char *key; /* ed25519 public key, 64 hex digits; NULL: the operator was removed */
	char **namespaces;
	bool system;	 /* may change namespace `system`, whose containers may be privileged */
	bool cluster;	 /* may run cluster-wide commands and manage operators */
	char *operator_; /* operator who wrote this entry; NULL if `init` created it */
	char *since;	 /* RFC 3339 */
	char *nonce;	 /* identifies this write */
};
DEFINE_MODEL(operator_record);
struct operator_ref { /* meshd.operator.rm */
	char *name;
	char *operator_;
};
DEFINE_MODEL(operator_ref);

#endif
