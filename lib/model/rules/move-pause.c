/* Estimates the pause of the services whose volumes are copied (pure). */
#include "lib/model/rules/move-check.h"

#include "lib/base/str.h"

#define USEC_PER_MS 1000U
#define STOP_USEC 2000000U /* to stop and start the instances */
#define FREEZE_FIXED_USEC 300000U
#define INSTANT_USEC 50000U /* the freeze of tracked volumes */
#define FILE_USEC 30U	    /* for three walks of the tree */
#define READ_BYTES_PER_USEC 1000U
#define ADOPT_READS 3U /* one for the copy, and two for the comparison */
/* The round trips of a final pass, and those of the rollout's commands during a pause.
 * tests/cluster/volumes/distance.t compares them with real pauses. */
#define PASS_ROUND_TRIPS 12U
#define STREAM_ROUND_TRIPS 2U
#define STOP_ROUND_TRIPS 25U
#define FREEZE_ROUND_TRIPS 6U

static uint64_t known(int64_t count)
{
	return count > 0 ? (uint64_t)count : 0;
}

/* Whether the services are stopped for a final pass, as opposed to being frozen or restarted. */
static bool stops(const struct move_survey *surveys, size_t count)
{
	for (size_t i = 0; i < count; i++)
		if (surveys[i].role == ROLE_MOVE)
			return true;
	return false;
}

enum tracking move_tracking(const struct move_survey *survey)
{
	const enum tracking tracking = move_source(survey)->tracking;

	if (move_method(survey) != METHOD_RSYNC)
		return TRACKING_UNKNOWN;
	return tracking == TRACKING_ON && !survey->target->takes_instants ? TRACKING_OLDER
									  : tracking;
}

static bool captures_instant(const struct move_survey *surveys, size_t count)
{
	for (size_t i = 0; i < count; i++)
		if (move_captures(&surveys[i]) && move_tracking(&surveys[i]) != TRACKING_ON)
			return false;
	return true;
}

static uint64_t final_pass_usec(const struct move_survey *survey, bool busy)
{
	const struct volume_copy *copy = move_source(survey);
	const uint64_t recent = known(copy->read_ms) * USEC_PER_MS;

	return busy ? MAX2(recent, known(copy->bytes) / READ_BYTES_PER_USEC) : recent;
}

void move_take_peers(struct move_survey *survey, const struct peer_list *peers,
		     const char *executor)
{
	for (size_t i = 0; peers && i < peers->n_peers; i++) {
		const struct peer_view *peer = &peers->peers[i];

		if (streq(peer->machine, survey->to))
			survey->target_rtt_usec = known(peer->rtt_usec);
		if (streq(peer->machine, executor))
			survey->rollout_rtt_usec = known(peer->rtt_usec);
	}
}

/* The volumes are copied at the same time, so only the most distant one counts. */
static uint64_t distance_usec(const struct move_survey *surveys, size_t count)
{
	const unsigned commands = stops(surveys, count) ? STOP_ROUND_TRIPS : FREEZE_ROUND_TRIPS;
	uint64_t longest = 0;

	for (size_t i = 0; i < count; i++) {
		const struct move_survey *survey = &surveys[i];
		const unsigned pass = move_method(survey) == METHOD_STREAM ? STREAM_ROUND_TRIPS
									   : PASS_ROUND_TRIPS;
		const uint64_t farthest = MAX2(survey->target_rtt_usec, survey->rollout_rtt_usec);

		longest = MAX2(longest, pass * survey->target_rtt_usec + commands * farthest);
	}
	return longest;
}

uint64_t move_pause_usec(const struct move_survey *surveys, size_t count, bool busy)
{
	uint64_t usec = stops(surveys, count) ? STOP_USEC : FREEZE_FIXED_USEC;

	if (!stops(surveys, count) && !move_freezes(surveys, count))
		return 0;
	if (!stops(surveys, count) && captures_instant(surveys, count))
		return INSTANT_USEC;
	for (size_t i = 0; i < count; i++) {
		const enum move_method method = move_method(&surveys[i]);

		if (method != METHOD_SNAPSHOT)
			usec += known(move_source(&surveys[i])->files) * FILE_USEC;
		if (method == METHOD_RSYNC && move_tracking(&surveys[i]) != TRACKING_ON)
			usec += final_pass_usec(&surveys[i], busy);
		if (method == METHOD_ADOPT)
			usec += ADOPT_READS * final_pass_usec(&surveys[i], true);
	}
	return usec + distance_usec(surveys, count);
}

char *move_pause_text(const struct move_survey *surveys, size_t count)
{
	const uint64_t usec = move_pause_usec(surveys, count, false);
	_cleanup_free_ char *pause = duration_human(usec);
	_cleanup_free_ char *busy = duration_human(move_pause_usec(surveys, count, true));
	_cleanup_free_ char *estimate =
		streq(pause, busy)
			? xstrdup(pause)
			: xasprintf("%s (%s if every file is being written)", pause, busy);

	if (count && surveys->original && move_source(surveys)->bytes < 0)
		return NULL;
	if (stops(surveys, count))
		return xasprintf(
			"estimated pause: %s, plus the time that the services need to stop "
			"and to become ready",
			estimate);
	if (usec) {
		_cleanup_free_ char *limit = duration_human(surveys->max_pause ?: FREEZE_USEC);

		return xasprintf("estimated pause of namespace %s: %s, and at most %s", surveys->ns,
				 estimate, limit);
	}
	return count && move_captures(surveys)
		       ? xasprintf("namespace %s is not paused", surveys->ns)
		       : NULL;
}
