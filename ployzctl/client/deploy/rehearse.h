/* The interface through which `plan` and `deploy` call data/redeploy/rehearsal.c. */
#ifndef PLOYZ_PLOYZCTL_REHEARSE_H
#define PLOYZ_PLOYZCTL_REHEARSE_H

#include "ployzctl/client/deploy/deploy.h"

/* The results despite which the deploy follows. */
struct rehearsal_consent {
	bool broken_old_code, slow_migration, unrehearsed;
};
struct rehearsal_order {
	const struct values *values; /* has the new manifest; its new versions are not stored yet */
	const struct plan *plan;     /* of that manifest, with the images that were built */
	char **pull;		     /* as in struct deploy_request */
	bool no_port_check;	     /* likewise */
	bool deploys;		     /* a deploy follows, so the operator may be asked */
	struct rehearsal_consent accepts;
	bool is_skipped; /* a result: the deploy follows, although nothing has passed */
	/* The result: the images that have passed, as in struct release. The caller frees both. */
	struct pairs digests, references;
};
/* Prints the report. Returns 0 if the deploy may follow, or else the exit code. */
typedef int (*rehearse_fn)(struct ployzctl *ctl, struct rehearsal_order *order);

#endif
