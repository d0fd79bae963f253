/* Decides from the answers of both machines whether volumes can be moved (pure). */
#include "lib/model/move-check.h"

#include <stdlib.h>

#include "lib/base/mem.h"
#include "lib/base/str.h"

/* A target needs this much space beyond the volumes, and a twentieth of their size, because they
 * grow during the copy and file systems differ. */
#define SPARE_BYTES (64ll << 20)
#define SPARE_DIVISOR 20

const struct volume_copy *move_source(const char *ns, const struct move_survey *survey)
{
	return volume_listed_find(survey->source, ns, survey->volume->name,
				  survey->volume->generation);
}

static int refuse(const char *ns, const struct plan_volume *volume, const char *machine,
		  const char *reason, const char *hint, struct failure *failure)
{
	return failure_set(failure, FAILURE_REFUSED, hint,
			   "cannot move volume %s/%s: on machine %s, %s", ns, volume->name, machine,
			   reason);
}

static int check_source(const char *ns, const struct move_survey *survey, struct failure *failure)
{
	const struct plan_volume *volume = survey->volume;
	const struct volume_copy *copy = move_source(ns, survey);
	_cleanup_free_ char *show =
		xasprintf("run `ployzctl volume show %s/%s` to see its copies", ns, volume->name);

	if (survey->source->problem)
		return refuse(ns, volume, volume->from, survey->source->problem,
			      survey->source->hint, failure);
	if (!copy)
		return refuse(ns, volume, volume->from, "the engine does not have it", show,
			      failure);
	if (copy->error)
		return refuse(ns, volume, volume->from, copy->error, show, failure);
	/* A sealed or confirmed copy that the head names is left from an earlier deploy, and agentd
	 * is about to make it live. */
	if (copy->state == COPY_REPLACED || copy->state == COPY_RECEIVING)
		return refuse(ns, volume, volume->from,
			      copy->state == COPY_REPLACED ? "a newer copy has replaced it"
							   : "it is incomplete",
			      show, failure);
	return 0;
}

static int check_space(const char *ns, const struct move_survey *surveys, size_t count,
		       const struct move_survey *survey, struct failure *failure)
{
	const char *machine = survey->volume->machine;
	int64_t available = survey->target->free_bytes, needed = 0;
	_cleanup_free_ char *needs = NULL, *has = NULL, *reason = NULL;

	for (size_t i = 0; i < count; i++)
		if (streq(surveys[i].volume->machine, machine))
			needed += MAX2(move_source(ns, &surveys[i])->bytes, (int64_t)0);
	needed += needed / SPARE_DIVISOR + SPARE_BYTES;
	if (available < 0 || available >= needed)
		return 0;
	needs = size_human((uint64_t)needed);
	has = size_human((uint64_t)available);
	reason = xasprintf("%s of disk space is free, but the move needs %s", has, needs);
	return refuse(ns, survey->volume, machine, reason,
		      "free space there (`ployzctl volume ls` shows old copies), or choose another "
		      "machine",
		      failure);
}

int move_check(const char *ns, const struct move_survey *surveys, size_t count,
	       struct failure *failure)
{
	int r = 0;

	for (size_t i = 0; r == 0 && i < count; i++) {
		const struct volume_listed *target = surveys[i].target;

		r = check_source(ns, &surveys[i], failure);
		if (r == 0 && target->problem)
			r = refuse(ns, surveys[i].volume, surveys[i].volume->machine,
				   target->problem, target->hint, failure);
	}
	for (size_t i = 0; r == 0 && i < count; i++)
		r = check_space(ns, surveys, count, &surveys[i], failure);
	return r;
}
