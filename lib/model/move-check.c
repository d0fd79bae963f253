/* Decides from the answers of both machines whether volumes can be copied, and how (pure). */
#include "lib/model/move-check.h"

#include <stdlib.h>

#include "lib/base/mem.h"
#include "lib/base/str.h"

/* A target needs this much space beyond the volumes, and a twentieth of their size, because they
 * grow during the copy and file systems differ. */
#define SPARE_BYTES (64ll << 20)
#define SPARE_DIVISOR 20
/* With more files, linking each of them would freeze the writers for longer than a final pass. */
#define REFLINK_FILES_MAX 10000

void move_add(const struct plan *plan, const struct plan_volume *volume, const char *origin,
	      const char *standby, struct move_survey **surveys, size_t *count)
{
	const struct fill *fill = volume->fill;
	struct move_survey survey = {
		.ns = plan->ns,
		.volume = volume->name,
		.from = volume->from ? volume->from : volume->machine,
		.to = volume->machine,
		.generation = volume->generation,
		.driver = volume->driver,
	};

	if (volume->snapshot) {
		struct move_survey snapshot = survey;

		snapshot.role = ROLE_SNAPSHOT;
		snapshot.to = standby ? standby : survey.from;
		snapshot.driver = volume->from_driver ? volume->from_driver : volume->driver;
		*array_add(*surveys, *count) = snapshot;
	}
	if (fill) {
		survey.role = origin ? ROLE_BRANCH : ROLE_RESTORE;
		survey.ns = origin ? origin : plan->ns;
		survey.from = fill->from;
		survey.generation = fill->generation;
	}
	if (fill || volume->from)
		*array_add(*surveys, *count) = survey;
}

const struct volume_copy *move_source(const struct move_survey *survey)
{
	return volume_listed_find(survey->source, survey->ns, survey->volume, survey->generation);
}

enum move_method move_method(const struct move_survey *survey)
{
	const struct volume_copy *copy = move_source(survey);
	bool here = survey->role != ROLE_MOVE && streq(survey->from, survey->to);

	if (copy->driver == VOLUME_BTRFS && survey->driver == VOLUME_BTRFS)
		return here ? METHOD_SNAPSHOT : METHOD_STREAM;
	if (here && copy->reflink && copy->driver != VOLUME_BTRFS &&
	    survey->driver != VOLUME_BTRFS &&
	    (copy->files <= REFLINK_FILES_MAX || survey->role == ROLE_RESTORE))
		return METHOD_REFLINK;
	return METHOD_RSYNC;
}

bool move_captures(const struct move_survey *survey)
{
	return survey->role == ROLE_BRANCH || survey->role == ROLE_SNAPSHOT;
}

bool move_freezes(const struct move_survey *surveys, size_t count)
{
	size_t captures = 0;
	bool atomic = true;

	for (size_t i = 0; i < count; i++) {
		enum move_method method = move_method(&surveys[i]);

		if (!move_captures(&surveys[i]))
			continue;
		captures++;
		atomic &= method == METHOD_SNAPSHOT || method == METHOD_STREAM;
	}
	return captures > 1 || !atomic;
}

bool move_is_verified(const struct move_survey *survey)
{
	return move_method(survey) != METHOD_RSYNC ||
	       (survey->source->verifies && survey->target->verifies);
}

char *move_unverified(const struct move_survey *survey)
{
	if (move_is_verified(survey))
		return NULL;
	return xasprintf(
		"the contents of the copy of volume %s/%s are not verified, because machine "
		"%s has an older version; upgrade it first",
		survey->ns, survey->volume, survey->source->verifies ? survey->to : survey->from);
}

int64_t move_room(const struct move_survey *survey)
{
	return survey->driver == VOLUME_BTRFS ? survey->target->pool_bytes
					      : survey->target->free_bytes;
}

static int refuse(const struct move_survey *survey, const char *machine, const char *reason,
		  const char *hint, struct failure *failure)
{
	static const char *const verbs[] = {
		[ROLE_MOVE] = "move",
		[ROLE_RESTORE] = "restore",
		[ROLE_BRANCH] = "copy",
		[ROLE_SNAPSHOT] = "take a snapshot of",
	};

	return failure_set(failure, FAILURE_REFUSED, hint,
			   "cannot %s volume %s/%s: on machine %s, %s", verbs[survey->role],
			   survey->ns, survey->volume, machine, reason);
}

/* A sealed or confirmed copy that the head names is left from an earlier deploy, and agentd is
 * about to make it live. */
static const char *unusable(const struct move_survey *survey, const struct volume_copy *copy)
{
	if (!copy)
		return "the engine does not have it";
	if (copy->error)
		return copy->error;
	if (copy->state == COPY_REPLACED)
		return "a newer copy has replaced it";
	if (copy->state == COPY_RECEIVING)
		return "it is incomplete";
	if ((copy->state == COPY_KEPT) != (survey->role == ROLE_RESTORE))
		return copy->state == COPY_KEPT ? "it is a snapshot" : "it is not a snapshot";
	return NULL;
}

static int check_source(const struct move_survey *survey, struct failure *failure)
{
	const char *reason = unusable(survey, move_source(survey));
	_cleanup_free_ char *show = xasprintf("run `ployzctl volume show %s/%s` to see its copies",
					      survey->ns, survey->volume);

	if (survey->source->problem)
		return refuse(survey, survey->from, survey->source->problem, survey->source->hint,
			      failure);
	return reason ? refuse(survey, survey->from, reason, show, failure) : 0;
}

static int check_target(const struct move_survey *survey, struct failure *failure)
{
	const struct volume_listed *target = survey->target;

	if (target->problem)
		return refuse(survey, survey->to, target->problem, target->hint, failure);
	if (survey->driver == VOLUME_BTRFS && target->pool_bytes < 0)
		return refuse(survey, survey->to,
			      target->pool_problem ? target->pool_problem
						   : "there is no pool for the driver btrfs",
			      NEXT_POOL, failure);
	return 0;
}

static bool shares_blocks(const struct move_survey *survey)
{
	return move_method(survey) == METHOD_SNAPSHOT || move_method(survey) == METHOD_REFLINK;
}

static int check_space(const struct move_survey *surveys, size_t count,
		       const struct move_survey *survey, struct failure *failure)
{
	int64_t available = move_room(survey), needed = 0;
	_cleanup_free_ char *needs = NULL, *has = NULL, *reason = NULL;

	for (size_t i = 0; i < count; i++)
		if (streq(surveys[i].to, survey->to) && !shares_blocks(&surveys[i]) &&
		    (surveys[i].driver == VOLUME_BTRFS) == (survey->driver == VOLUME_BTRFS))
			needed += MAX2(move_source(&surveys[i])->bytes, (int64_t)0);
	needed += needed / SPARE_DIVISOR + SPARE_BYTES;
	if (available < 0 || available >= needed)
		return 0;
	needs = size_human((uint64_t)needed);
	has = size_human((uint64_t)available);
	reason = xasprintf("%s of disk space is free, but the %s needs %s", has,
			   survey->role == ROLE_MOVE ? "move" : "copy", needs);
	return refuse(
		survey, survey->to, reason,
		streq(survey->from, survey->to)
			? "free space there (`ployzctl volume ls` shows old copies)"
			: "free space there (`ployzctl volume ls` shows old copies), or choose "
			  "another machine",
		failure);
}

int move_check(const struct move_survey *surveys, size_t count, struct failure *failure)
{
	int r = 0;

	for (size_t i = 0; r == 0 && i < count; i++)
		r = check_source(&surveys[i], failure) ?: check_target(&surveys[i], failure);
	for (size_t i = 0; r == 0 && i < count; i++)
		r = check_space(surveys, count, &surveys[i], failure);
	return r;
}
