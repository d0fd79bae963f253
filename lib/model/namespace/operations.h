/* Looks up what each verb of a rollout does, in the table of operations.def (pure). */
#ifndef PLOYZ_MODEL_OPERATIONS_H
#define PLOYZ_MODEL_OPERATIONS_H

#include "lib/model/namespace/deploy.h"

enum trait {
	/* It may bring other images or settings, so the new instances must serve the page that the
	 * old ones serve. Its command has the option --no-port-check. */
	TRAIT_NEW_CODE = 1 << 0,
	/* `rollback` undoes its revision. It skips the others, which an operator has not seen or
	 * which keep the manifest and the images. */
	TRAIT_COUNTS_FOR_ROLLBACK = 1 << 1,
	/* A full history drops its revisions first, because a schedule can commit any number. */
	TRAIT_ROUTINE = 1 << 2,
	/* It commits nothing and changes no data, so an operator can cancel it without harm. */
	TRAIT_ONLY_COPIES = 1 << 3,
	/* If its request permits that, it ends when another change needs the namespace. */
	TRAIT_YIELDS = 1 << 4,

	/* Without one of these, its manifest is a new one from the client. It deploys: */
	TRAIT_GOES_BACK = 1 << 5,   /* an earlier revision, from the store */
	TRAIT_REDEPLOYS = 1 << 6,   /* the committed revision, from the store */
	TRAIT_RECOVERS = 1 << 7,    /* a manifest from the client that has run before */
	TRAIT_FROM_BACKUP = 1 << 8, /* the manifest of an off-site backup, with paused jobs */

	/* What it does to instances: */
	TRAIT_TAKES_OVER = 1 << 9,   /* stops a Compose project, whose ports the gateway needs */
	TRAIT_RESTARTS = 1 << 10,    /* ends their pending restarts */
	TRAIT_UNBALANCES = 1 << 11,  /* may leave them unevenly spread */
	TRAIT_LEAVES_LOST = 1 << 12, /* is complete without removing those of lost machines */
	TRAIT_REMOVES = 1 << 13,     /* removes all of them, and deletes their kept output */
	TRAIT_ONLY_CLEANS = 1 << 14, /* only removes leftovers; others wait for its lease */

	/* What it does to volumes: */
	TRAIT_ONLY_VOLUMES = 1 << 15, /* changes their records, and nothing else */
	TRAIT_ADOPTS = 1 << 16,	      /* records one for data that no deploy has created */
	TRAIT_IMPORTS = 1 << 17,      /* gets that data from the client */

	/* It brings back what has run before, so it may use all the room of a disk. */
	TRAIT_REPAIRS = 1 << 18,
	/* It changes only numbers of replicas, so its revision displaces no earlier one's images.
	 */
	TRAIT_SCALES = 1 << 19,
};

/* When a service with a new instance runs its pre_deploy command. */
enum pre_deploy_rule {
	PRE_DEPLOY_ALWAYS,
	PRE_DEPLOY_IF_FIRST,	  /* if the service has had no instance */
	PRE_DEPLOY_IF_EMPTY,	  /* if it mounts a volume that starts empty */
	PRE_DEPLOY_UNLESS_COPIED, /* unless its volumes are copies, in a branch with data */
	PRE_DEPLOY_NEVER,
};

/* The values of `repeat`, besides NEXT_DEPLOY and NEXT_REPEAT of lib/base/failure.h. A corrected
 * file has no effect on an operation that takes its manifest from the store. */
#define NEXT_REPEAT_DEPLOYED NEXT_REPEAT ", after a deploy if the files have changed"
#define NEXT_ROLLBACK "repeat this rollback, or roll back to another revision"

struct operation {
	const char *verb;
	enum trait traits;
	enum pre_deploy_rule pre_deploy;
	const char *repeat; /* how a next step asks to repeat the operation after a failure */
	const char *action; /* for the message "cannot ACTION namespace NS" */
};

enum operation_id {
#define OPERATION(id, ...) OPERATION_##id,
#include "lib/model/namespace/operations.def"
#undef OPERATION
	OPERATION_COUNT,
};
extern const struct operation operations[OPERATION_COUNT];

/* The verbs, for requests: VERB_DEPLOY, VERB_ROLLBACK … */
#define OPERATION(id, ...) extern const char VERB_##id[];
#include "lib/model/namespace/operations.def"
#undef OPERATION

/* Returns the row of `deploy` for NULL or an unknown verb. */
const struct operation *operation_of(const char *verb);
bool operation_has(const char *verb, enum trait trait);
/* Whether an operator sets what the namespace runs, and not only how many replicas or where. */
bool operation_is_release(const char *verb);
bool operation_is_same(const char *verb, const char *other);
/* Returns a copy of the text (may be NULL) with the operation's `repeat` in place of NEXT_DEPLOY.
 * Those words are a placeholder, which released daemons also send and expect. */
char *operation_next_step(const char *verb, const char *text);
/* Does the same for the hint of the record's failure, if it has one. After a commit, only a deploy
 * is safe to repeat, so the hint of any other operation becomes the sweep. */
void operation_adapt_record(const char *verb, struct deploy *record);

/* Returns the verb of the deploy: migrate, drain, heal, rebalance or restart. */
const char *relocation_verb(const struct relocation *relocation);
/* Whether the rollout ends when another change needs the namespace. */
bool request_yields(const struct deploy_request *request);
/* Whether it is one of the frequent refreshes, which store no record and log only a failure. */
bool request_is_routine(const struct deploy_request *request);

#endif
