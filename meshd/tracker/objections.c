/* Keeps the objections of other machines to a store that this machine finds intact.
 *
 * A machine that has gone back in time together with its store has no evidence of the loss. The
 * objections travel with the quorum notes, and count only while their machine answers. */
#include "meshd/meshd.h"
#include "meshd/tracker/tracker.h"

/* An objection stands for this long while its machine answers echoes, but no requests. */
#define UNANSWERED_USEC 30000000ull

static void free_objection(void *objection)
{
	objection_free(objection);
}

/* Advances `known` to the mirror's last entry, because the last poll may be older than that
 * entry. */
static void add_tail(struct marker *known, const struct tail *tail)
{
	const struct lost_entries *entries = tail ? tail->entries : NULL;
	const struct lost_entry *last =
		entries && entries->count ? &entries->list[entries->count - 1] : NULL;

	if (last && entries->generation == known->generation &&
	    last->sequence > known->seen[tail->id].sequence)
		known->seen[tail->id] = (struct seen){ last->sequence, last->time_usec };
}

struct objection *objections_own(const struct meshd *meshd)
{
	const struct store_verdict *verdict = &meshd->verdict;
	struct objection *objection;

	if (!meshd->known || !store_is_error(verdict->state) || !failure_is_set(&meshd->error))
		return NULL;
	objection = codec_new(&objection_schema);
	*objection = (struct objection){
		.generation = meshd->known->generation,
		.reason = store_reason(verdict, meshd->known, meshd->poll, meshd->machine),
		.stream = xstrdup(streams_rows[verdict->stream].name),
		.leader = xstrdup(meshd->poll->store[verdict->stream].leader),
		.replica = verdict->state >= STORE_BEHIND,
		.damaged = verdict->state == STORE_DAMAGED,
	};
	return objection;
}

void objections_offer(const struct meshd *meshd, struct quorum_sync *sync)
{
	if (!meshd->known || !meshd->marker || failure_is_set(&meshd->excluded))
		return;
	sync->known = codec_copy(&marker_schema, meshd->known);
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		add_tail(sync->known, meshd->lost.tails[i]);
	sync->objection = objections_own(meshd);
}

bool objections_is_member(const struct meshd *meshd, const char *machine)
{
	const struct member *member = meshd->mesh ? map_get(&meshd->mesh->members, machine) : NULL;

	return !member || member->life_cycle != MACHINE_REMOVED;
}

bool objections_note_applies(const struct meshd *meshd, const char *from,
			     const struct quorum_sync *sync)
{
	return meshd->marker && sync->known && streq(sync->known->store, meshd->marker->store) &&
	       !note_is_rival(meshd->tracker->note->current, sync->current) &&
	       objections_is_member(meshd, from);
}

void objections_take(struct meshd *meshd, const char *from, const struct quorum_sync *sync)
{
	struct map *objections = &meshd->tracker->objections;
	const struct objection *objection =
		objections_note_applies(meshd, from, sync) ? sync->objection : NULL;
	struct objection *copy = NULL;
	_cleanup_(objection_freep) struct objection *before = map_remove(objections, from);

	if (!objection || objection->generation < meshd->marker->generation ||
	    objection->generation - meshd->marker->generation > GENERATIONS_AHEAD_MAX)
		return;
	copy = codec_copy(&objection_schema, objection);
	copy->received = boot_now_usec();
	map_put(objections, from, copy);
	if (before)
		return;
	log_warning("cannot use the store: %s", objection->reason);
	poll_within(meshd, 0);
}

void objections_unanswered(struct meshd *meshd, const char *machine)
{
	struct map *objections = &meshd->tracker->objections;
	const struct objection *objection = map_get(objections, machine);

	if (objection && boot_now_usec() - objection->received >= UNANSWERED_USEC)
		objection_free(map_remove(objections, machine));
}

const struct map_item *objections_next(const struct meshd *meshd, const struct map_item *after)
{
	while ((after = map_next(&meshd->tracker->objections, after)))
		if (((const struct objection *)after->value)->generation >=
			    meshd->marker->generation &&
		    objections_is_member(meshd, after->key) &&
		    tracker_reaches(meshd->tracker, after->key))
			break;
	return after;
}

int objections_refuse(const struct meshd *meshd, struct failure *failure)
{
	const struct map_item *first = objections_next(meshd, NULL);
	const struct objection *objection = first ? first->value : NULL;
	_cleanup_free_ char *hint = NULL;

	if (!objection)
		return 0;
	hint = store_hint(meshd->poll, objection->damaged ? objection->leader : NULL);
	return failure_set(failure, FAILURE_REFUSED, hint, "cannot use the store: %s",
			   objection->reason);
}

bool objections_include(const struct meshd *meshd, const char *machine)
{
	for (const struct map_item *i = NULL; (i = objections_next(meshd, i));) {
		const struct member *member = map_get(&meshd->mesh->members, i->key);

		if (streq(i->key, machine) || (member && streq(member->name, machine)))
			return true;
	}
	return false;
}

void objections_free(struct tracker *tracker)
{
	map_clear(&tracker->objections, free_objection);
}
