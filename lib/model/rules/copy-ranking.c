/* Ranks the copies on which a lost volume can continue (pure).
 *
 * Each copy records the epoch up to which it has the volume's writes. That epoch is inferred only
 * for a copy of an earlier release, and for one whose machine was away when it was replaced. Clocks
 * differ, so they only place a backup that the log cannot place. */
#include "lib/model/rules/copy-ranking.h"

#include "lib/base/mem.h"
#include "lib/base/str.h"
#include "lib/model/recovery/offsite.h"
#include "lib/model/rules/rewind.h"

struct entry {
	struct ranked_copy choice;
	int64_t epoch;	     /* of its last write */
	bool follows_backup; /* by the clocks, although both have one epoch */
};
struct ranking {
	const struct copy_search *search;
	struct entry *entries;
	size_t count;
	struct offsite_copy backup; /* all 0: none */
};

/* --- the copies */

/* Whether the snapshot is left out of the ranking. A download is left out because its data is older
 * than its epoch, and the backup itself is ranked. */
static bool is_temporary(const struct capture *capture)
{
	return capture->kind == CAPTURE_EXPORT || ancestry_is_download(capture);
}

static bool is_candidate(const struct copy_search *s, const char *machine,
			 const struct volume_copy *copy)
{
	const struct head_volume *row = head_volume(s->head, s->volume, machine);

	if (!streq(copy->ns, s->head->ns) || !streq(copy->volume, s->volume) ||
	    !volume_copy_is_complete(copy))
		return false;
	if (s->record && s->record->mode == VOLUME_SHARED)
		return !row && !copy_ranking_is_old(copy);
	if (copy->capture)
		return !is_temporary(copy->capture) &&
		       ancestry_of(s->record, copy) != ANCESTRY_EARLIER;
	if (copy_ranking_is_old(copy))
		return true;
	return !(row && row->generation == copy->generation) &&
	       !(s->head->open && streq(s->head->open->deploy, copy->deploy));
}

static void collect(struct ranking *ranking, const struct copy_holder *machine)
{
	for (size_t i = 0; machine->listed && i < machine->listed->n_copies; i++) {
		const struct volume_copy *copy = &machine->listed->copies[i];

		if (is_candidate(ranking->search, machine->member->id, copy))
			*array_add(ranking->entries, ranking->count) =
				(struct entry){ .choice = { .machine = machine, .copy = copy } };
	}
}

/* --- their epochs */

/* Whether `time`, which may be NULL, is known and not later than the backup. */
static bool precedes_backup(const struct ranking *ranking, const char *time)
{
	uint64_t usec = 0;

	return time && time_parse(time, &usec) == 0 &&
	       (int64_t)(usec / 1000000) <= ranking->backup.at_s;
}

bool copy_ranking_is_leftover(const struct volume_copy *copy)
{
	return copy->age && copy->age->epoch < ancestry_made_epoch(copy);
}

/* Whether a deploy that has not committed has left the copy. An older one was then still the volume
 * afterwards. */
static bool is_attempt(const struct ranking *ranking, const struct volume_copy *copy)
{
	for (size_t i = 0; copy->opened && i < ranking->count; i++) {
		const struct volume_copy *other = ranking->entries[i].choice.copy;

		if (!other->capture && other->opened > copy->opened &&
		    ancestry_made_epoch(other) < ancestry_made_epoch(copy))
			return true;
	}
	return copy->state == COPY_CONFIRMED || copy_ranking_is_leftover(copy);
}

/* Returns the next generation that is known to have been the volume, or INT64_MAX. */
static int64_t successor_of(const struct ranking *ranking, const struct volume_copy *copy)
{
	const struct head_volume *record = ranking->search->record;
	int64_t next = record ? record->generation : INT64_MAX;

	for (size_t i = 0; i < ranking->count; i++) {
		const struct volume_copy *other = ranking->entries[i].choice.copy;
		const int64_t generation =
			other->capture ? other->capture->source : other->generation;

		if (ancestry_first_epoch(generation) > ancestry_made_epoch(copy) &&
		    (other->capture || !is_attempt(ranking, other)))
			next = MIN2(next, generation);
	}
	return next;
}

/* Returns the epoch of the first failover that can have replaced a copy from epoch `first` whose
 * successor was made at `next`, or 0. A standby that has itself become the volume was made before
 * its failover. */
static int64_t failover_epoch(const struct head_volume *record, int64_t first, int64_t next)
{
	for (size_t i = 0; record && i < record->n_gaps; i++) {
		const struct gap *gap = &record->gaps[i];

		if (gap->after && first < gap->before &&
		    (next == gap->after || next >= gap->before))
			return gap->before;
	}
	return 0;
}

/* Returns the epoch at which a copy without an age took its last write. Its direct successor may
 * have been deleted, so the snapshots and the backup that followed its move also limit that. */
static int64_t last_epoch(const struct ranking *ranking, const struct volume_copy *copy)
{
	const int64_t first = ancestry_made_epoch(copy);
	int64_t last = ancestry_first_epoch(successor_of(ranking, copy)), failover = 0;

	if (is_attempt(ranking, copy) || last < first)
		return first;
	failover = failover_epoch(ranking->search->record, first, last);
	if (failover)
		last = failover;
	if (copy->state != COPY_REPLACED)
		return last;
	for (size_t i = 0; copy->opened && i < ranking->count; i++) {
		const struct volume_copy *other = ranking->entries[i].choice.copy;

		if (other->capture && other->capture->source != copy->generation &&
		    other->opened > copy->opened && ancestry_epoch(other) > first)
			last = MIN2(last, ancestry_epoch(other) - 1);
	}
	if (ranking->backup.epoch > first && precedes_backup(ranking, copy->since))
		last = MIN2(last, ranking->backup.epoch);
	return last;
}

/* Whether the copy is the recorded one on a disk that has joined again, or has succeeded it. */
static bool is_current(const struct ranking *ranking, const struct volume_copy *copy)
{
	const struct head_volume *record = ranking->search->record;

	if (copy_ranking_is_old(copy))
		return false;
	if (record && copy->generation == record->generation)
		return true;
	if (copy->state == COPY_CONFIRMED)
		return false;
	return record ? ancestry_copy_is_ahead(record, copy)
		      : successor_of(ranking, copy) == INT64_MAX;
}

/* Sets `shared` and `ancestry`. A copy with discarded writes is ranked by the writes before the
 * gap. `first` is the epoch at which the copy was made. */
static void apply_gaps(const struct head_volume *record, struct entry *entry, int64_t first)
{
	const struct gap *gap = ancestry_gap_of(record, first, entry->epoch);

	entry->choice.shared = gap ? gap->after : entry->epoch;
	if (gap)
		entry->choice.ancestry = gap->after ? ANCESTRY_LOST : ANCESTRY_EARLIER;
}

/* Returns the copy's recorded epoch, lowered below each standby or backup whose writes the copy
 * lacks because its disk had gone back in time. */
static int64_t aged_epoch(const struct ranking *ranking, const struct volume_copy *copy)
{
	const struct copy_search *s = ranking->search;
	const struct offsite_mark *backup = NULL;
	int64_t epoch = copy->age->epoch;

	if (!s->record)
		return epoch;
	backup = rewind_lacked_backup(s->record, copy, s->offsite);
	if (backup)
		epoch = MIN2(epoch, backup->epoch - 1);
	for (size_t i = 0; i < ranking->count; i++) {
		const struct volume_copy *other = ranking->entries[i].choice.copy;

		if (other->capture && rewind_lacks_standby(s->record, copy, other))
			epoch = MIN2(epoch, ancestry_epoch(other) - 1);
	}
	return epoch;
}

static void place_copy(const struct ranking *ranking, struct entry *entry)
{
	const struct head_volume *record = ranking->search->record;
	struct ranked_copy *choice = &entry->choice;
	const struct volume_copy *copy = choice->copy;

	choice->current = is_current(ranking, copy);
	if (choice->current) {
		entry->epoch = entry->choice.shared = INT64_MAX;
	} else if (copy->capture) {
		entry->epoch = ancestry_epoch(copy);
		choice->taken = xstrdup(copy->capture->taken);
		apply_gaps(record, entry, entry->epoch);
	} else if (copy->age) {
		entry->epoch = aged_epoch(ranking, copy);
		choice->taken = xstrdup(copy->age->time);
		apply_gaps(record, entry, MIN2(ancestry_made_epoch(copy), entry->epoch));
		if (!entry->epoch)
			choice->ancestry = ANCESTRY_EARLIER;
	} else {
		entry->epoch = last_epoch(ranking, copy);
		apply_gaps(record, entry, ancestry_made_epoch(copy));
		/* Dates only an ancestor by its change of state, because after a failover the state
		 * changes when the machine returns. */
		if (copy->state != COPY_LIVE && choice->ancestry == ANCESTRY_ANCESTOR)
			choice->taken = xstrdup(copy->since);
	}
}

/* Adds the backup to the ranking. Clocks place a backup without an epoch (of another cluster or an
 * earlier version). Clocks also break ties, because a restored store may reuse an epoch. */
static void add_backup(struct ranking *ranking)
{
	struct entry backup = { .choice.taken = offsite_time(ranking->backup.at_s),
				.epoch = ranking->backup.epoch };

	if (backup.epoch)
		apply_gaps(ranking->search->record, &backup, backup.epoch);
	for (size_t i = 0; !ranking->backup.epoch && i < ranking->count; i++)
		if (precedes_backup(ranking, ranking->entries[i].choice.taken))
			backup.epoch = backup.choice.shared =
				MAX2(backup.choice.shared, ranking->entries[i].choice.shared);
	for (size_t i = 0; i < ranking->count; i++) {
		struct entry *entry = &ranking->entries[i];

		entry->follows_backup = entry->epoch == backup.epoch && entry->choice.taken &&
					!precedes_backup(ranking, entry->choice.taken);
	}
	*array_add(ranking->entries, ranking->count) = backup;
}

/* --- the order */

static int compare_entries(const void *x, const void *y)
{
	const struct entry *a = x, *b = y;
	const struct ranked_copy *p = &a->choice, *q = &b->choice;

	if (p->shared != q->shared)
		return p->shared > q->shared ? -1 : 1;
	if (p->ancestry != q->ancestry)
		return p->ancestry < q->ancestry ? -1 : 1;
	if (a->epoch != b->epoch)
		return a->epoch > b->epoch ? -1 : 1;
	if (a->follows_backup != b->follows_backup)
		return a->follows_backup ? -1 : 1;
	if (!p->copy || !q->copy)
		return !q->copy - !p->copy;
	if (copy_ranking_is_leftover(p->copy) != copy_ranking_is_leftover(q->copy))
		return copy_ranking_is_leftover(p->copy) ? 1 : -1;
	if (p->method != q->method)
		return p->method < q->method ? -1 : 1;
	if (p->copy->generation != q->copy->generation)
		return p->copy->generation > q->copy->generation ? -1 : 1;
	return strcmp(p->machine->member->id, q->machine->member->id);
}

struct ranked_copy *copy_ranking_list(const struct copy_search *s, size_t *ret_count)
{
	struct ranking ranking = { .search = s };
	const bool saved = !(s->record && s->record->mode == VOLUME_SHARED) &&
			   offsite_copy_of(s->offsite, s->head->ns, s->volume, &ranking.backup);
	struct ranked_copy *choices = NULL;

	for (size_t i = 0; i < s->n_machines; i++)
		collect(&ranking, &s->machines[i]);
	for (size_t i = 0; i < ranking.count; i++)
		place_copy(&ranking, &ranking.entries[i]);
	if (saved)
		add_backup(&ranking);
	for (size_t i = 0; i < ranking.count; i++)
		copy_ranking_set_method(s, &ranking.entries[i].choice);
	if (ranking.count)
		qsort(ranking.entries, ranking.count, sizeof(*ranking.entries), compare_entries);
	choices = xcalloc(ranking.count + 1, sizeof(*choices));
	for (size_t i = 0; i < ranking.count; i++)
		choices[i] = ranking.entries[i].choice;
	free(ranking.entries);
	*ret_count = ranking.count;
	return choices;
}

void ranked_copies_free(struct ranked_copy *choices, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		free(choices[i].taken);
		free(choices[i].obstacle);
		strv_free(choices[i].commands);
	}
	free(choices);
}
