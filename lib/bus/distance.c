/* Estimates the round trip to the farthest machine or stream that a connection uses (pure). */
#include "lib/bus/distance.h"

#include "lib/base/str.h"
#include "lib/bus/bus-private.h"

struct peer {
	uint64_t trip_usec, measured_usec;
};

/* Returns what has answered, or NULL if the sample measures more than the way. The caller owns the
 * result. */
static char *peer_name(const struct distance_sample *sample)
{
	const char *subject = sample->subject;

	if (str_starts(subject, "$JS." STORE_DOMAIN ".API.STREAM.INFO.") ||
	    str_starts(subject, "$JS." STORE_DOMAIN ".API.STREAM.MSG.GET."))
		return xstrdup(strrchr(subject, '.'));
	if (!str_starts(subject, SUBJECT_PREFIX) ||
	    !(sample->challenged || streq(subject_verb_in(subject), STATUS_VERB)))
		return NULL;
	subject += strlen(SUBJECT_PREFIX);
	return xstrndup(subject, strcspn(subject, "."));
}

/* A quick answer proves that the way is short. A slow one may come from one busy daemon. */
void distance_take(struct distance *distance, const struct distance_sample *sample)
{
	const uint64_t usec = MIN2(sample->answered_usec - sample->sent_usec, DISTANCE_MAX_USEC);
	_cleanup_free_ char *name = peer_name(sample);
	struct peer *peer = name ? map_get(&distance->peers, name) : NULL;

	if (!name)
		return;
	if (!peer) {
		peer = xmalloc(sizeof(*peer));
		*peer = (struct peer){ .trip_usec = usec };
		map_put(&distance->peers, name, peer);
	}
	if (usec < peer->trip_usec)
		peer->trip_usec = usec;
	else if (sample->sent_usec >= peer->measured_usec)
		peer->trip_usec += (usec - peer->trip_usec) / 2;
	peer->measured_usec = sample->answered_usec;
}

uint64_t distance_usec(const struct distance *distance, uint64_t now_usec)
{
	uint64_t usec = 0;

	for (struct map_item *i = NULL; (i = map_next(&distance->peers, i));) {
		const struct peer *peer = i->value;

		if (now_usec - peer->measured_usec <= DISTANCE_AGE_USEC)
			usec = MAX2(usec, peer->trip_usec);
	}
	return usec < DISTANCE_MIN_USEC ? 0 : usec;
}

void distance_clear(struct distance *distance)
{
	map_clear(&distance->peers, free);
}
