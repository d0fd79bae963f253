/* Decides from the answers of both machines whether volumes can be copied, and how (pure). */
#include "lib/model/rules/move-check.h"

#include <stdlib.h>

#include "lib/base/mem.h"
#include "lib/base/str.h"
#include "lib/model/rules/ancestry.h"

/* With more files, linking each of them would freeze the writers for longer than a final pass. */
#define REFLINK_FILES_MAX 10000
/* A smaller volume is sent again so fast that a partial copy of it is of no use. */
#define RESUMABLE_BYTES_MIN (16LL << 20)

void move_add(const struct plan *plan, const struct plan_volume *volume, const char *origin,
	      const char *site, struct move_survey **surveys, size_t *count)
{
	const struct fill *fill = volume->fill;
	struct move_survey survey = {
		.ns = plan->ns,
		.to_ns = plan->ns,
		.volume = volume->name,
		.from = volume->from ? volume->from : volume->machine,
		.to = volume->machine,
		.original = volume->source,
		.generation = volume->generation,
		.driver = volume->driver,
	};

	if (fill)
		survey.claim = origin ? CLAIM_SPARE : CLAIM_RECOVERY;
	if (volume->snapshot) {
		struct move_survey snapshot = survey;

		snapshot.role = ROLE_SNAPSHOT;
		snapshot.to = site ? site : survey.from;
		snapshot.driver = volume->from_driver ? volume->from_driver : volume->driver;
		*array_add(*surveys, *count) = snapshot;
	}
	if (fill) {
		survey.role = origin ? ROLE_BRANCH : ROLE_RESTORE;
		survey.ns = origin ? origin : plan->ns;
		survey.from = fill->from;
		survey.generation = fill->generation;
		survey.fill = fill;
		survey.replaced = streq(volume->from, volume->machine) ? volume->generation : 0;
	}
	if (fill || volume->from || volume->source)
		*array_add(*surveys, *count) = survey;
}

static const struct volume_copy *find_original(const struct move_survey *survey)
{
	static const struct volume_copy unknown = { .bytes = -1, .files = -1 };

	for (size_t i = 0; i < survey->source->n_sources; i++)
		if (streq(survey->source->sources[i].volume, survey->volume))
			return &survey->source->sources[i];
	return &unknown;
}

const struct volume_copy *move_source(const struct move_survey *survey)
{
	if (survey->original)
		return find_original(survey);
	return volume_listed_find(survey->source, survey->ns, survey->volume, survey->generation);
}

enum move_method move_method(const struct move_survey *survey)
{
	const struct volume_copy *copy = move_source(survey);
	bool here = survey->role != ROLE_MOVE && streq(survey->from, survey->to);

	if (survey->in_place)
		return METHOD_IN_PLACE;
	if (survey->original && (copy->bytes < 0 || copy->in_memory))
		return METHOD_ADOPT;
	if (copy->driver == VOLUME_BTRFS && survey->driver == VOLUME_BTRFS)
		return here ? METHOD_SNAPSHOT : METHOD_STREAM;
	if (here && copy->reflink && copy->driver != VOLUME_BTRFS &&
	    survey->driver != VOLUME_BTRFS &&
	    (copy->files <= REFLINK_FILES_MAX || move_reads_snapshot(survey)))
		return METHOD_REFLINK;
	return METHOD_RSYNC;
}

const struct volume_copy *move_partial(const struct volume_listed *listed, const char *ns,
				       const char *volume)
{
	const struct volume_copy *newest = NULL;

	for (size_t i = 0; listed && i < listed->n_copies; i++) {
		const struct volume_copy *copy = &listed->copies[i];

		if (copy->resumable && !copy->absent && !copy->superseded_bytes &&
		    streq(copy->ns, ns) && (!volume || streq(copy->volume, volume)) &&
		    (!newest || copy->generation > newest->generation))
			newest = copy;
	}
	return newest;
}

bool move_is_resumable(const struct move_survey *survey)
{
	return !streq(survey->from, survey->to) && survey->driver != VOLUME_BTRFS &&
	       move_source(survey)->bytes >= RESUMABLE_BYTES_MIN;
}

/* Returns the disk space that the new copy takes over from a partial one. */
static int64_t resumed_bytes(const struct move_survey *survey)
{
	const struct volume_copy *partial =
		move_partial(survey->target, survey->to_ns, survey->volume);

	return partial && move_is_resumable(survey) ? MAX2(partial->bytes, (int64_t)0) : 0;
}

/* A snapshot that an operator has kept stays one for as long as its volume has data. */
bool move_may_promote(const struct move_survey *survey)
{
	const struct volume_copy *copy = move_source(survey);
	const struct volume_copy *current =
		volume_listed_find(survey->target, survey->ns, survey->volume, survey->replaced);

	if (survey->role != ROLE_RESTORE || !streq(survey->from, survey->to) || !copy->capture ||
	    copy->capture->kind == CAPTURE_EXPORT ||
	    (copy->driver == VOLUME_BTRFS) != (survey->driver == VOLUME_BTRFS))
		return false;
	return !volume_copy_is_complete(current) || (survey->fill && survey->fill->temporary);
}

static bool is_standby(const struct volume_copy *copy)
{
	return copy->capture && copy->capture->kind == CAPTURE_STANDBY;
}

/* A deploy that a reboot has ended could not name its copy. */
static void note_earlier_attempts(const struct move_survey *survey, char ***lines)
{
	for (size_t i = 0; survey->original && i < survey->target->n_copies; i++) {
		const struct volume_copy *copy = &survey->target->copies[i];

		if (copy->state == COPY_REPLACED && streq(copy->volume, survey->volume))
			strv_push(
				lines,
				xasprintf(
					"warning: an earlier attempt has left engine volume %s on "
					"machine %s, which may have writes that %s lacks; it "
					"stays, "
					"and is not used",
					copy->engine_name, survey->to, survey->original));
	}
}

char **move_notes(const struct move_survey *survey)
{
	const struct volume_copy *copy = move_source(survey);
	_cleanup_free_ char *name = NULL;
	char **lines = NULL;

	if (resumed_bytes(survey)) {
		_cleanup_free_ char *size = size_human((uint64_t)resumed_bytes(survey));

		strv_push(
			&lines,
			xasprintf("volume %s/%s continues from a partial copy of %s on machine %s",
				  survey->to_ns, survey->volume, size, survey->to));
	}
	note_earlier_attempts(survey, &lines);
	if (move_method(survey) == METHOD_ADOPT)
		strv_push(&lines,
			  xasprintf("warning: all of %s is copied while the project is stopped, "
				    "because %s",
				    survey->original,
				    copy->in_memory ? "it is on a tmpfs" : "it was not measured"));
	if (survey->role != ROLE_RESTORE || !copy->capture)
		return lines;
	name = is_standby(copy) ? xstrdup("the standby")
				: xasprintf("snapshot %s", copy->capture->name);
	if (survey->in_place)
		strv_push(&lines,
			  xasprintf("%s itself becomes volume %s/%s, because %s on machine %s; a "
				    "failure leaves it there, with what the services have written",
				    name, survey->ns, survey->volume,
				    copy->state == COPY_KEPT ? "there is no room for another copy"
							     : "an earlier attempt has begun that",
				    survey->to));
	if (survey->in_place && is_standby(copy))
		strv_push(&lines,
			  xasprintf("warning: the earlier states of volume %s/%s on machine %s "
				    "are lost, because they are rebuilt from that standby",
				    survey->ns, survey->volume, survey->to));
	if (copy->capture->written)
		strv_push(&lines, xasprintf("warning: an earlier attempt has started a container "
					    "on %s of volume %s/%s, which may have changed it",
					    name, survey->ns, survey->volume));
	return lines;
}

/* Only a failover names such a copy, with the epoch that the ranking has given it. */
static bool reads_old_copy(const struct move_survey *survey)
{
	return survey->role == ROLE_RESTORE && survey->fill && survey->fill->epoch &&
	       !survey->fill->temporary;
}

bool move_reads_snapshot(const struct move_survey *survey)
{
	return survey->role == ROLE_RESTORE ||
	       (survey->role == ROLE_BRANCH && survey->fill && survey->fill->snapshot);
}

bool move_captures(const struct move_survey *survey)
{
	if (survey->role == ROLE_BRANCH)
		return !move_reads_snapshot(survey);
	return survey->role == ROLE_SNAPSHOT || (reads_old_copy(survey) && !survey->fill->snapshot);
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

int64_t move_room(const struct move_survey *survey)
{
	return survey->driver == VOLUME_BTRFS ? survey->target->pool_bytes
					      : survey->target->free_bytes;
}

int64_t move_disk_bytes(const struct move_survey *survey)
{
	return survey->driver == VOLUME_BTRFS ? survey->target->pool_disk_bytes
					      : survey->target->disk_bytes;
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
			   "cannot %s volume %s/%s: on machine %s, %s",
			   survey->original ? "take over" : verbs[survey->role], survey->ns,
			   survey->volume, machine, reason);
}

/* A sealed or confirmed copy that the head names is left from an earlier deploy, and agentd is
 * about to make it live. */
static const char *unusable(const struct move_survey *survey, const struct volume_copy *copy)
{
	if (!copy)
		return "the engine does not have it";
	if (copy->error && !(survey->original && copy->in_memory))
		return copy->error;
	if (reads_old_copy(survey) &&
	    copy->state == (move_captures(survey) ? COPY_LIVE : COPY_REPLACED))
		return NULL;
	if (copy->state == COPY_REPLACED)
		return "a newer copy has replaced it";
	if (copy->state == COPY_RECEIVING)
		return "it is incomplete";
	/* The deploy that promotes it has not committed. */
	if (copy->state == COPY_CONFIRMED && move_may_promote(survey))
		return NULL;
	if ((copy->state == COPY_KEPT) != move_reads_snapshot(survey))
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
	if (!reason)
		return 0;
	return refuse(survey, survey->from, reason,
		      survey->original ? "correct that there, and " NEXT_REPEAT : show, failure);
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

int move_check_ends(const struct move_survey *survey, struct failure *failure)
{
	return check_source(survey, failure) ?: check_target(survey, failure);
}

static bool takes_space(const struct move_survey *survey)
{
	const enum move_method method = move_method(survey);

	return method == METHOD_RSYNC || method == METHOD_STREAM || method == METHOD_ADOPT;
}

static bool takes_space_beside(const struct move_survey *other, const struct move_survey *survey)
{
	return streq(other->to, survey->to) && takes_space(other) &&
	       (other->driver == VOLUME_BTRFS) == (survey->driver == VOLUME_BTRFS);
}

int64_t move_needed(const struct move_survey *surveys, size_t count,
		    const struct move_survey *survey)
{
	int64_t needed = 0;

	for (size_t i = 0; i < count; i++)
		if (takes_space_beside(&surveys[i], survey))
			needed += MAX2(move_source(&surveys[i])->bytes - resumed_bytes(&surveys[i]),
				       (int64_t)0);
	return room_for_copy(needed);
}

int64_t move_reserve(const struct move_survey *surveys, size_t count,
		     const struct move_survey *survey)
{
	if (!takes_space(survey) ||
	    (move_refreshes(survey) &&
	     room_permits_refresh(move_room(survey), move_needed(surveys, count, survey),
				  move_disk_bytes(survey))))
		return 0;
	return room_reserve(survey->claim, move_disk_bytes(survey));
}

static int64_t inodes_of(const struct volume_copy *copy)
{
	return copy ? MAX2(copy->files - copy->links, (int64_t)0) : 0;
}

struct inode_demand move_inodes(const struct move_survey *surveys, size_t count,
				const struct move_survey *survey)
{
	const bool is_limited = takes_space(survey) && survey->driver != VOLUME_BTRFS;
	struct inode_demand demand = { .claim = survey->claim,
				       .refreshes = move_refreshes(survey),
				       .free = survey->target->free_inodes,
				       .total = is_limited ? survey->target->disk_inodes : 0 };

	for (const struct move_survey *s = surveys; s < surveys + count; s++) {
		const struct volume_copy *partial =
			resumed_bytes(s) ? move_partial(s->target, s->to_ns, s->volume) : nullptr;

		if (takes_space_beside(s, survey))
			demand.files +=
				MAX2(inodes_of(move_source(s)) - inodes_of(partial), (int64_t)0);
	}
	return demand;
}

static bool fits(const struct move_survey *surveys, size_t count, const struct move_survey *survey)
{
	if (room_inodes_left(move_inodes(surveys, count, survey)) < 0)
		return false;
	return move_room(survey) < 0 ||
	       move_room(survey) >=
		       move_needed(surveys, count, survey) + move_reserve(surveys, count, survey);
}

char *move_room_warning(const struct move_survey *surveys, size_t count, size_t index)
{
	const struct move_survey *survey = &surveys[index];

	for (size_t i = 0; i < index; i++)
		if (takes_space_beside(&surveys[i], survey))
			return NULL;
	if (!takes_space(survey) || move_room(survey) < 0 || move_refreshes(survey))
		return NULL;
	return room_warning(survey->to, move_room(survey) - move_needed(surveys, count, survey),
			    move_disk_bytes(survey));
}

/* Returns the bytes or the inodes of the superseded standby from which the copy continues. */
static int64_t reused(const struct move_survey *survey, bool inodes)
{
	const struct volume_listed *listed = survey->target;
	int64_t sum = 0;

	for (size_t i = 0; move_is_resumable(survey) && i < listed->n_copies; i++)
		if (streq(listed->copies[i].ns, survey->to_ns) &&
		    streq(listed->copies[i].volume, survey->volume))
			sum += inodes ? listed->copies[i].superseded_inodes
				      : listed->copies[i].superseded_bytes;
	return sum;
}

int64_t move_new_bytes(const struct move_survey *surveys, size_t count,
		       const struct move_survey *survey)
{
	int64_t bytes = move_needed(surveys, count, survey);

	for (size_t i = 0; i < count; i++)
		if (streq(surveys[i].to, survey->to))
			bytes -= reused(&surveys[i], false);
	return MAX2(bytes, (int64_t)0);
}

bool move_fits_beside(const struct move_survey *surveys, size_t count,
		      const struct move_survey *survey)
{
	struct inode_demand demand = move_inodes(surveys, count, survey);

	demand.free -= survey->target->superseded_inodes;
	for (size_t i = 0; i < count; i++)
		demand.free += streq(surveys[i].to, survey->to) ? reused(&surveys[i], true) : 0;
	if (room_inodes_left(demand) < 0)
		return false;
	return survey->driver == VOLUME_BTRFS || move_room(survey) < 0 ||
	       move_room(survey) - survey->target->superseded_bytes >=
		       move_new_bytes(surveys, count, survey) +
			       move_reserve(surveys, count, survey);
}

bool move_refreshes(const struct move_survey *survey)
{
	for (size_t i = 0; survey->standby && i < survey->target->n_copies; i++) {
		const struct volume_copy *copy = &survey->target->copies[i];

		if (is_standby(copy) && !copy->absent && streq(copy->ns, survey->ns) &&
		    streq(copy->volume, survey->volume))
			return true;
	}
	return false;
}

static bool is_backup_reading(const struct move_survey *survey)
{
	for (size_t i = 0; i < survey->target->n_copies; i++) {
		const struct volume_copy *copy = &survey->target->copies[i];

		if (copy->exported && is_standby(copy) && streq(copy->ns, survey->ns) &&
		    streq(copy->volume, survey->volume))
			return true;
	}
	return false;
}

static int refuse_space(const struct move_survey *surveys, size_t count,
			const struct move_survey *survey, struct failure *failure)
{
	const int64_t needed = move_needed(surveys, count, survey);
	const int64_t reserve = move_reserve(surveys, count, survey);
	_cleanup_free_ char *needs = size_human((uint64_t)needed);
	_cleanup_free_ char *has = size_human((uint64_t)move_room(survey));
	_cleanup_free_ char *kept = size_human((uint64_t)reserve);
	_cleanup_free_ char *beside = xasprintf(", and %s must stay free", kept);
	_cleanup_free_ char *reason =
		room_inodes_refusal(move_inodes(surveys, count, survey))
			?: xasprintf("%s of disk space is free%s, but the %s needs %s", has,
				     move_room(survey) >= needed ? beside : "",
				     survey->role == ROLE_MOVE ? "move" : "copy", needs);

	if (move_refreshes(survey) && is_backup_reading(survey))
		return failure_set(failure, FAILURE_REFUSED,
				   "wait for its end, or free space there",
				   "cannot refresh the standby of volume %s/%s: a backup reads an "
				   "earlier one, and on machine %s, %s",
				   survey->ns, survey->volume, survey->to, reason);
	if (move_refreshes(survey))
		return failure_set(failure, FAILURE_REFUSED,
				   "free space there, or choose another machine with --on MACHINE",
				   "cannot refresh the standby of volume %s/%s: on machine %s, %s "
				   "beside the old standby, which stays usable",
				   survey->ns, survey->volume, survey->to, reason);
	return refuse(
		survey, survey->to, reason,
		streq(survey->from, survey->to)
			? "free space there (`ployzctl volume ls` shows old copies)"
			: "free space there (`ployzctl volume ls` shows old copies), or choose "
			  "another machine",
		failure);
}

int move_check(struct move_survey *surveys, size_t count, struct failure *failure)
{
	int r = 0;

	for (size_t i = 0; r == 0 && i < count; i++) {
		surveys[i].in_place = false;
		r = move_check_ends(&surveys[i], failure);
	}
	/* A snapshot that is still being promoted cannot be read. */
	for (size_t i = 0; r == 0 && i < count; i++)
		surveys[i].in_place = move_may_promote(&surveys[i]) &&
				      (move_source(&surveys[i])->state != COPY_KEPT ||
				       !fits(surveys, count, &surveys[i]));
	for (size_t i = 0; r == 0 && i < count; i++)
		if (!surveys[i].in_place && !fits(surveys, count, &surveys[i]))
			r = refuse_space(surveys, count, &surveys[i], failure);
	return r;
}

/* --- the data */

static int check_ancestry(const struct move_survey *survey, const struct head *head,
			  struct failure *failure)
{
	const struct head_volume *record = head ? head_volume(head, survey->volume, NULL) : NULL;
	const struct volume_copy *copy = move_source(survey);
	_cleanup_free_ char *hint = NULL;

	if (survey->role != ROLE_RESTORE || !is_standby(copy) || survey->fill->chosen ||
	    ancestry_is_standby(record, copy))
		return 0;
	hint = ancestry_snapshot_step(copy, survey->from);
	return failure_set(failure, FAILURE_REFUSED, hint,
			   "cannot use the standby of volume %s/%s on machine %s: it %s",
			   survey->ns, survey->volume, survey->from,
			   ancestry_text(ancestry_of(record, copy)));
}

static int check_quota(const struct move_survey *survey, const struct manifest *manifest,
		       struct failure *failure)
{
	const struct volume *volume = manifest ? manifest_volume(manifest, survey->volume) : NULL;
	const struct volume_copy *copy = move_source(survey);
	const uint64_t bytes = (uint64_t)MAX2(copy->bytes, (int64_t)0);
	_cleanup_free_ char *size = NULL, *limit = NULL;

	/* The pool may have compressed what it already has. */
	if (survey->role == ROLE_SNAPSHOT || !volume || !volume->quota || bytes <= volume->quota ||
	    copy->driver == VOLUME_BTRFS)
		return 0;
	size = size_human(bytes);
	limit = size_human(volume->quota);
	return failure_set(failure, FAILURE_REFUSED, "raise its `quota`",
			   "cannot copy volume %s/%s: it has %s, but its quota is %s", manifest->ns,
			   survey->volume, size, limit);
}

int move_check_data(const struct move_survey *survey, const struct head *head,
		    const struct manifest *manifest, struct failure *failure)
{
	return check_ancestry(survey, head, failure) ?: check_quota(survey, manifest, failure);
}
