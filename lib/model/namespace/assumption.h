/* What a restore will have done before a deploy that is planned in advance. */
#ifndef PLOYZ_MODEL_ASSUMPTION_H
#define PLOYZ_MODEL_ASSUMPTION_H

#include "lib/model/manifest/policy.h"
#include "lib/model/namespace/plan.h"

/* What earlier deploys take of one machine. */
struct assumed_use {
	char *machine;
	int64_t instances, addresses;
	uint64_t memory; /* bytes */
	double cpus;
	struct host_port *host_ports;
	size_t n_host_ports;
};
struct assumptions {
	/* Service → architecture of its image, which is loaded from a backup; "" if not known. */
	struct pairs images;
	struct policy *policy; /* applies if the namespace has none; may be NULL */
	struct assumed_use *uses;
	size_t n_uses;
};
DEFINE_MODEL(assumed_use);
DEFINE_MODEL(assumptions);

/* Adds the instances that the plan of a new namespace starts. */
void assumptions_add_plan(struct assumptions *assumptions, const struct manifest *manifest,
			  const struct plan *plan);

#endif
