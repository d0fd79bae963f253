/* Decides which backups of a repository are the cluster's own (pure decision).
 *
 * A copy of a server has the cluster's id and credentials, so only history distinguishes the two.
 * Each backup names its predecessor, and the store records the backups that the cluster begins. The
 * retention removes predecessors, so each backup also lists those of other writers. */
#include "ployzctl/data/offsite/offsite.h"

#define RUNS_MAX 32

const struct listed_backup *chain_find(const struct backup_list *list, const char *id)
{
	for (size_t i = 0; i < list->count; i++)
		if (streq(list->backups[i].id, id))
			return &list->backups[i];
	return NULL;
}

const struct listed_backup *chain_rival(const struct backup_list *list)
{
	for (size_t i = 0; i < list->count; i++)
		if (list->backups[i].rival)
			return &list->backups[i];
	return NULL;
}

/* --- the judgement */

/* Marks the backups outside the chain that ends with `end`. If that is NULL, the backups before the
 * recorded one count as the chain. */
static void follow(struct backup_list *list, const struct listed_backup *end,
		   const struct offsite_chain *recorded)
{
	const struct chain_link link = end ? end->link : (struct chain_link){ .previous = NULL };
	_cleanup_(map_clear_borrowed) struct map linked = MAP_INIT;
	int64_t first = recorded->number;

	for (const struct listed_backup *at = end; at && !map_put(&linked, at->id, list);
	     at = chain_find(list, at->link.previous))
		first = at->number;
	for (size_t i = 0; i < list->count; i++) {
		struct listed_backup *backup = &list->backups[i];
		const bool dismissed = strv_contains(recorded->dismissed, backup->id) ||
				       strv_contains(link.dismissed, backup->id);

		if (!backup->link.previous)
			continue;
		backup->foreign =
			!map_get(&linked, backup->id) &&
			(backup->number >= first ||
			 strv_contains(end ? link.others : recorded->dismissed, backup->id));
		backup->rival = backup->foreign && !dismissed;
	}
}

static const struct listed_backup *recorded_end(const struct backup_list *list,
						const struct offsite_chain *recorded)
{
	for (size_t i = 0; i < list->count; i++)
		if (streq(list->backups[i].id, recorded->last) ||
		    strv_contains(recorded->runs, list->backups[i].id))
			return &list->backups[i];
	return NULL;
}

/* Whether the backup existed before the cluster took the repository over. A drill never takes a
 * repository over, and so inherits every backup. */
static bool is_inherited(const struct backup_list *list, const struct chain_reader *reader,
			 const struct listed_backup *backup)
{
	const struct schedule_record *schedule = reader->schedule;
	uint64_t resumed_usec = 0;

	if (reader->origin && backup_list_has_store(list, reader->origin->store))
		return reader->state && backup->began_s < reader->state->since_s;
	return !schedule || schedule->paused || time_parse(schedule->at ?: "", &resumed_usec) < 0 ||
	       backup->began_s <= (int64_t)(resumed_usec / 1000000);
}

/* Whether an operator has chosen `side` since its chain and that of `other` have diverged. */
static bool was_chosen(const struct listed_backup *side, const struct listed_backup *other)
{
	for (char **id = side->link.dismissed; id && *id; id++)
		if (!strv_contains(other->link.dismissed, *id))
			return true;
	return false;
}

/* Returns the last backup of the chain that the cluster inherits, or NULL. Of two chains of one
 * store, prefers the chain with the later generation, because an operator has recovered that side
 * and so uses it. Sets `list->undecided` if neither chain can be preferred. */
static const struct listed_backup *inherited_end(struct backup_list *list,
						 const struct chain_reader *reader,
						 const struct offsite_chain *recorded)
{
	const struct listed_backup *end = NULL, *rival = NULL, *recovered = NULL;

	for (size_t i = 0; !end && i < list->count; i++)
		if (list->backups[i].link.previous && is_inherited(list, reader, &list->backups[i]))
			end = &list->backups[i];
	follow(list, end, recorded);
	rival = chain_rival(list);
	if (!end || !rival || !is_inherited(list, reader, rival))
		return end;
	recovered = rival->link.generation > end->link.generation ? rival : end;
	list->undecided = !streq(end->store, rival->store) ||
			  end->link.generation == rival->link.generation ||
			  was_chosen(recovered == end ? rival : end, recovered);
	return list->undecided ? end : recovered;
}

/* Whether an apparent rival is the cluster's own backup, whose record the store lost when the store
 * was recovered or restored. */
static bool is_forgotten(const struct listed_backup *backup, const struct listed_backup *end,
			 const struct backup_origin *origin)
{
	if (!backup->rival || !streq(backup->store, origin->store) ||
	    backup->link.generation >= origin->generation)
		return false;
	if (end && (backup->number <= end->number || strv_contains(backup->link.others, end->id)))
		return false;
	return backup->began_s < (int64_t)(time_or_zero(origin->generation_since) / 1000000);
}

void chain_judge(struct backup_list *list, const struct chain_reader *reader)
{
	static const struct offsite_chain none;
	const struct offsite_chain *recorded =
		reader->state && reader->state->chain ? reader->state->chain : &none;
	const struct listed_backup *end = reader->side ?: recorded_end(list, recorded);

	list->undecided = false;
	if (reader->origin)
		backup_list_disown(list, reader->origin->store);
	for (size_t i = 0; i < list->n_debris; i++)
		list->debris[i].foreign =
			list->debris[i].run && !strv_contains(recorded->runs, list->debris[i].run);
	if (!end && !recorded->number)
		end = inherited_end(list, reader, recorded);
	follow(list, end, recorded);
	if (!reader->origin || reader->side || recorded->rival)
		return;
	for (size_t i = 0; i < list->count; i++)
		if (is_forgotten(&list->backups[i], end, reader->origin)) {
			list->backups[i].forgotten = true;
			follow(list, &list->backups[i], recorded);
			return;
		}
}

/* --- the record */

static bool is_pinned(const struct backup_list *list, const char *id)
{
	for (size_t i = 0; i < list->count; i++)
		if (strv_contains(list->backups[i].link.pinned, id))
			return true;
	return false;
}

struct chain_link chain_next(const struct backup_list *list, const struct offsite_chain *chain,
			     int64_t generation)
{
	const struct listed_backup *last = backup_list_find(list, NULL, INT64_MAX);
	struct chain_link link = { .previous = xstrdup(last ? last->id : CHAIN_START),
				   .generation = generation };

	for (size_t i = 0; i < list->count; i++) {
		const struct listed_backup *backup = &list->backups[i];

		if (backup->foreign)
			strv_push(&link.others, xstrdup(backup->id));
		if (backup->foreign && !backup->rival)
			strv_push(&link.dismissed, xstrdup(backup->id));
		if (strv_contains(chain->pinned, backup->id) || is_pinned(list, backup->id))
			strv_push(&link.pinned, xstrdup(backup->id));
	}
	return link;
}

/* Returns the newest own backup that names a predecessor, or NULL. Only such a backup lists the
 * other writers. */
static const struct listed_backup *last_linked(const struct backup_list *list)
{
	for (size_t i = 0; i < list->count; i++)
		if (list->backups[i].link.previous && !list->backups[i].foreign)
			return &list->backups[i];
	return NULL;
}

void chain_record(const struct backup_list *list, const char *run, struct offsite_state *state)
{
	const struct listed_backup *last = last_linked(list), *rival = chain_rival(list);
	struct offsite_chain *chain = state->chain ?: codec_new(&offsite_chain_schema);
	_cleanup_(strv_freep) char **runs = steal(chain->runs);

	state->chain = chain;
	chain->serial++;
	/* Pins a backup that the store had forgotten, because that backup may have writes that the
	 * volumes lack. */
	if (last && last->forgotten)
		strv_push_unique(&chain->pinned, xstrdup(last->id));
	for (char **id = last ? last->link.pinned : NULL; id && *id; id++)
		strv_push_unique(&chain->pinned, xstrdup(*id));
	free(chain->last);
	chain->last = last ? xstrdup(last->id) : NULL;
	chain->number = last ? last->number : 0;
	free(chain->rival);
	chain->rival = rival ? xstrdup(rival->id) : NULL;
	if (run)
		strv_push(&chain->runs, xstrdup(run));
	for (char **id = runs; id && *id && strv_count(chain->runs) < RUNS_MAX; id++)
		if (!strv_contains(chain->dismissed, *id))
			strv_push(&chain->runs, xstrdup(*id));
}

/* Pins the chosen side's last backup after a change of sides, because the volumes lack the writes
 * of that backup until they are restored. */
void chain_choose(struct backup_list *list, bool changed, struct offsite_state *state)
{
	struct offsite_chain *chain = state->chain ?: codec_new(&offsite_chain_schema);

	state->chain = chain;
	strv_free(steal(chain->dismissed));
	for (size_t i = 0; i < list->count; i++) {
		list->backups[i].rival = false;
		if (list->backups[i].foreign)
			strv_push(&chain->dismissed, xstrdup(list->backups[i].id));
	}
	chain_record(list, NULL, state);
	if (changed && chain->last)
		strv_push_unique(&chain->pinned, xstrdup(chain->last));
}
