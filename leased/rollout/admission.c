/* Decides what a request may ask of a rollout, and under which verb it runs (pure decision).
 *
 * An operator is authorised for a subject, so only the subject determines the permitted members. A
 * client's verb merely chooses among the operations of that subject. */
#include "leased/rollout/change.h"
#include "leased/rollout/rollout.h"

#include <assert.h>

#include "lib/model/namespace/takeover.h"
#include "lib/model/cluster/rehearsal-name.h"

/* The members of struct deploy_request that only some subjects permit. */
enum members {
	WITH_NOTHING = 0,
	WITH_PULL = 1 << 0,	/* also `not_a_copy` */
	WITH_TAKEOVER = 1 << 1, /* also `hostnames`, if the request has a takeover */
	WITH_RELOCATION = 1 << 2,
	WITH_LINEAGE = 1 << 3,
	WITH_FILLS = 1 << 4,
	WITH_BACKUP = 1 << 5, /* `references`, `hostnames`, `builds` and `internal` */
	WITH_FAILOVER = 1 << 6,
	WITH_CHANGE = 1 << 7,
	WITH_SNAPSHOT = 1 << 8, /* `snapshot` in `change` */
	WITH_CAPTURE = 1 << 9,
};

static const struct row {
	const char *verb;
	enum subject_id subject;
	enum members members;
} rows[OPERATION_COUNT] = {
#define OPERATION(id, verb, subject, members, ...) { VERB_##id, subject, members },
#include "lib/model/namespace/operations.def"
#undef OPERATION
};

/* Returns the first row with this subject. */
static const struct row *row_of(enum subject_id subject)
{
	const struct row *row = rows;

	while (row->subject != subject) {
		row++;
		assert(row < rows + OPERATION_COUNT);
	}
	return row;
}

static void drop_others(struct deploy_request *request, enum members permitted)
{
	if (!(permitted & WITH_PULL))
		strv_free(steal(request->pull));
	if (!(permitted & WITH_PULL))
		request->not_a_copy = false;
	if (!(permitted & WITH_TAKEOVER))
		takeover_free(steal(request->takeover));
	if (!(permitted & WITH_RELOCATION))
		relocation_free(steal(request->relocation));
	if (!(permitted & WITH_LINEAGE))
		lineage_free(steal(request->lineage));
	while (!(permitted & WITH_FILLS) && request->n_fills)
		codec_clear(&fill_schema, &request->fills[--request->n_fills]);
	if (!(permitted & WITH_BACKUP))
		pairs_free(&request->references);
	if (!(permitted & WITH_BACKUP))
		strv_free(steal(request->builds));
	if (!(permitted & WITH_BACKUP))
		request->internal = false;
	if (!(permitted & WITH_BACKUP) && !request->takeover)
		pairs_free(&request->hostnames);
	if (!(permitted & WITH_FAILOVER))
		failover_terms_free(steal(request->failover));
	if (!(permitted & WITH_CHANGE))
		volume_change_free(steal(request->change));
	if (!(permitted & WITH_SNAPSHOT) && request->change)
		capture_free(steal(request->change->snapshot));
	if (!(permitted & WITH_CAPTURE))
		capture_request_free(steal(request->capture));
}

/* Returns the verb to record. An unknown verb of a deploy stays, because a later client may send
 * it. */
static const char *verb_of(const struct deploy_request *request, const struct row *row)
{
	const struct row *named = &rows[operation_of(request->verb) - operations];

	if (request->takeover)
		return VERB_TAKEOVER;
	if (request->relocation)
		return relocation_verb(request->relocation);
	if (row->subject == SUBJECT_VOLUME_RESTORE && request->to)
		return VERB_ROLLBACK;
	if (named->subject != row->subject || operation_has(request->verb, TRAIT_TAKES_OVER))
		return row->verb;
	return request->verb;
}

/* --- the members that each subject requires */

static int check_manifest(const struct deploy_request *request, struct failure *failure)
{
	if (!request->manifest || !name_valid(request->manifest->ns))
		return failure_set(
			failure, FAILURE_INVALID, NULL,
			"cannot deploy the manifest: its namespace is missing or invalid");
	return manifest_recheck(request->manifest, failure);
}

static int check_namespace(const struct deploy_request *request, struct failure *failure)
{
	if (request->ns && name_valid(request->ns) && !request->manifest)
		return 0;
	return failure_set(failure, FAILURE_INVALID, NULL,
			   "cannot execute the request: it must specify a namespace and must not "
			   "contain a manifest");
}

static int check_relocation(const struct deploy_request *request, struct failure *failure)
{
	if (!request->relocation)
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "cannot execute the request: it does not specify what to move");
	return check_namespace(request, failure);
}

static bool is_rehearsal(const struct deploy_request *request)
{
	const struct lineage *lineage = request->lineage;
	_cleanup_free_ char *name = rehearsal_name(lineage->source);

	return lineage->internal && lineage->expire && request->manifest &&
	       streq(request->manifest->ns, name);
}

static int check_branch(const struct deploy_request *request, struct failure *failure)
{
	if (!request->lineage ||
	    (request->manifest && streq(request->lineage->source, request->manifest->ns)))
		return failure_set(
			failure, FAILURE_INVALID, NULL,
			"cannot execute the request: it must name another namespace as its source");
	if (request->lineage->rehearsal && !is_rehearsal(request))
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "cannot execute the request: a rehearsal must be internal, "
				   "expire, and be named after its source");
	return check_manifest(request, failure);
}

static int check_restore(const struct deploy_request *request, struct failure *failure)
{
	if (!request->n_fills)
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "cannot execute the request: it does not name a snapshot");
	return check_namespace(request, failure);
}

static int check_failover(const struct deploy_request *request, struct failure *failure)
{
	if (!request->failover)
		return failure_set(
			failure, FAILURE_INVALID, NULL,
			"cannot execute the request: it does not name the lost machines");
	return check_manifest(request, failure);
}

/* The data of a backup is imported before its deploy, so a lineage has no volumes to copy. */
static int check_recovery(const struct deploy_request *request, struct failure *failure)
{
	if (request->lineage && (request->lineage->n_volumes || request->n_fills))
		return failure_set(
			failure, FAILURE_INVALID, NULL,
			"cannot execute the request: a restored branch copies no volume");
	return request->lineage ? check_branch(request, failure) : check_manifest(request, failure);
}

typedef int (*check_fn)(const struct deploy_request *request, struct failure *failure);
static const check_fn checks[SUBJECT_COUNT] = {
	[SUBJECT_DEPLOY] = check_manifest,
	[SUBJECT_BRANCH] = check_branch,
	[SUBJECT_RECOVER] = check_recovery,
	[SUBJECT_FAILOVER] = check_failover,
	[SUBJECT_ROLLBACK] = check_namespace,
	[SUBJECT_VOLUME_RESTORE] = check_restore,
	[SUBJECT_MIGRATE] = check_relocation,
	[SUBJECT_VOLUME_RM] = change_check_removal,
	[SUBJECT_VOLUME_ADOPT] = change_check_adoption,
	[SUBJECT_VOLUME_IMPORT] = change_check_adoption,
	[SUBJECT_VOLUME_SNAPSHOT] = captures_check,
	[SUBJECT_SWEEP] = check_namespace,
};

int admission_check(enum subject_id subject, struct deploy_request *request,
		    struct failure *failure)
{
	const struct row *row = row_of(subject);
	char *verb = NULL;

	drop_others(request, row->members);
	verb = xstrdup(verb_of(request, row));
	free(request->verb);
	request->verb = verb;
	return checks[subject](request, failure);
}
