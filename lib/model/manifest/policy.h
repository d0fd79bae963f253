/* The policy of a namespace: its quota, and the ports and host privileges that it may use.
 * placerd enforces the policy for each plan, and agentd for each instance that it starts. */
#ifndef PLOYZ_MODEL_POLICY_H
#define PLOYZ_MODEL_POLICY_H

#include "lib/model/manifest/privileges.h"

/* Default quota for the stored secrets of a namespace, in bytes: one eighth of PLOYZ_SECRETS. */
#define POLICY_SECRETS (32ull << 20)

/* ployz.v1.intent.policy.<ns>. A namespace without an entry may use the default ports, and only its
 * secrets have a quota. */
struct policy {
	char *ns;
	int64_t instances; /* 0 means no limit, here and in the next three fields */
	uint64_t memory;   /* bytes */
	double cpus;
	uint64_t log;	  /* bytes */
	uint64_t secrets; /* bytes in the store; 0: POLICY_SECRETS */
	char **ports;	  /* `[ADDRESS:]PORT[-PORT]`, or `none` alone; NULL: the default ports */
	struct privileges privileges;
	char *operator_; /* operator who set the policy; `operator` on the wire */
	char *why;
	char *at;    /* RFC 3339 */
	char *nonce; /* identifies this write */
};
struct policy_change { /* leased.policy.set */
	struct policy *policy;
	int64_t sequence; /* sequence of the entry to replace; 0: none */
	bool privileges;  /* also set the privileges; otherwise the stored ones are kept */
};
struct policy_changed {
	int64_t sequence;
};
DEFINE_MODEL(policy);
DEFINE_MODEL(policy_change);
DEFINE_MODEL(policy_changed);

/* Describes the permitted ports, or the default ports if `policy` is NULL. The caller frees the
 * result. */
char *policy_ports(const struct policy *policy);

/* The total resources that a set of instances requests. */
struct policy_use {
	int64_t instances;
	uint64_t memory; /* bytes */
	double cpus;
	uint64_t log; /* bytes */
};
void policy_use_add(struct policy_use *use, const struct service *service);
/* Checks `use` against the quota; a NULL `policy` has no quota. Returns 0, or -EDQUOT with
 * `failure` set. */
int policy_fits(const struct policy *policy, const struct policy_use *use, struct failure *failure);
/* Like policy_fits(), for the total size of the namespace's stored secrets. */
int policy_fits_secrets(const struct policy *policy, const char *ns, uint64_t bytes,
			struct failure *failure);
/* Reports each privilege, published port and tcp route that the namespace may not use, and each
 * missing resource request that the quota makes mandatory. A NULL `policy` is the default policy.
 * Paths are relative to the service. */
void policy_check(const struct policy *policy, const char *ns, const struct service *service,
		  manifest_report *report, void *userdata);

/* Widen the policy as far as policy_check() and policy_fits() need. */
void policy_extend(struct policy *policy, const struct service *service);
void policy_extend_quota(struct policy *policy, const struct policy_use *use);
/* Returns the arguments of `ployzctl ns policy` that turn `from` into `to`, quoted for a shell and
 * each after a space. The caller frees the result. */
char *policy_arguments(const struct policy *from, const struct policy *to);
/* Likewise, the arguments that give the privileges of the policy. */
char *policy_privileges(const struct policy *policy);

#endif
