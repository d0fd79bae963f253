/* Keeps the timeline of each volume in a file. An undo file is synced before that file names it.
 * It is removed only after that file no longer does, unless the disk is too full to write that. */
#include "agentd/agentd.h"
#include "agentd/transfer/transfer.h"

#define PREFIX "timeline."
static constexpr size_t FILE_MAX_BYTES = 1 << 20;
static constexpr uint64_t TRIM_WAIT_USEC = 10'000'000;
static constexpr uint64_t PROBLEM_USEC = 3600'000'000;

void timelines_wake(const struct agentd *agentd)
{
	if (agentd->transfers.timelines.count)
		timer_arm(agentd->transfers.undoing, 0);
}

void timelines_cancel_jobs(struct kept_timeline *kept)
{
	inventory_cancel(steal(kept->inventory));
	job_cancel(steal(kept->making));
	job_cancel(steal(kept->thinning));
	kept->failed_usec = kept->remake_usec = 0;
	kept->is_untidy = true;
}

bool timelines_is_read(const struct kept_timeline *kept)
{
	for (struct map_item *i = nullptr; (i = map_next(&kept->agentd->transfers.map, i));) {
		const struct transfer *transfer = i->value;

		if (transfer->order->moment && !transfer->ended && transfer_is_busy(transfer) &&
		    streq(transfer->ns, kept->timeline->ns) &&
		    streq(transfer->order->volume, kept->timeline->volume))
			return true;
	}
	return false;
}

static void kept_free(void *p)
{
	struct kept_timeline *kept = p;

	timelines_cancel_jobs(kept);
	timeline_free(kept->timeline);
	volume_order_free(kept->trim);
	pairs_free(&kept->listings);
	free(kept->name);
	free(kept);
}

/* Takes ownership of `timeline`. */
static struct kept_timeline *add(struct agentd *agentd, const char *name, struct timeline *timeline)
{
	struct kept_timeline *kept = xmalloc(sizeof(*kept));

	*kept = (struct kept_timeline){
		.timeline = timeline, .agentd = agentd, .name = xstrdup(name), .is_untidy = true
	};
	map_put(&agentd->transfers.timelines, name, kept);
	return kept;
}

struct kept_timeline *timelines_get(const struct agentd *agentd, const char *ns, const char *volume)
{
	_cleanup_free_ char *name = xasprintf("%s.%s", ns, volume);

	return map_get(&agentd->transfers.timelines, name);
}

void timelines_clear(struct transfers *transfers)
{
	map_clear(&transfers->timelines, kept_free);
}

/* --- the file */

static char *path_of(const struct agentd *agentd, const char *name)
{
	return xasprintf("%s/" PREFIX "%s", agentd->config->daemon.state, name);
}

static struct timeline *empty_timeline(const char *ns, const char *volume)
{
	return codec_copy(&timeline_schema,
			  &(struct timeline){ .ns = (char *)ns, .volume = (char *)volume });
}

static void end(struct timeline *timeline, const char *reason)
{
	log_warning("volume %s/%s has lost earlier states: %s", timeline->ns, timeline->volume,
		    reason);
	free(timeline->ended);
	free(timeline->ended_at);
	timeline->ended = xstrdup(reason);
	timeline->ended_at = time_format(time_now_usec());
}

static void load(struct agentd *agentd, const char *name)
{
	_cleanup_(strv_freep) char **parts = strv_split(name, ".");
	_cleanup_free_ char *path = path_of(agentd, name), *text = nullptr;
	struct timeline *timeline = nullptr;
	size_t size = 0;

	if (strv_count(parts) != 2 || !name_valid(parts[0]) || !name_valid(parts[1]))
		return;
	if (file_read(path, FILE_MAX_BYTES, &text, &size) < 0 ||
	    codec_parse(&timeline_schema, text, size, CODEC_LENIENT, (void **)&timeline, nullptr) <
		    0) {
		timeline = empty_timeline(parts[0], parts[1]);
		end(timeline, "their list cannot be read");
	}
	add(agentd, name, timeline);
}

void timelines_load(struct agentd *agentd)
{
	_cleanup_(closedirp) DIR *directory = opendir(agentd->config->daemon.state);

	for (const struct dirent *entry = nullptr; directory && (entry = readdir(directory));)
		if (str_starts(entry->d_name, PREFIX))
			load(agentd, entry->d_name + strlen(PREFIX));
}

static bool is_recent(const char *time, uint64_t limit_usec)
{
	return time_now_usec() < time_or_zero(time) + limit_usec;
}

void timelines_save(struct kept_timeline *kept)
{
	_cleanup_free_ char *path = path_of(kept->agentd, kept->name), *text = nullptr;
	int r = 0;

	if (!kept->timeline->n_moments && !kept->is_untidy && !kept->thinning &&
	    !is_recent(kept->timeline->ended_at, PROBLEM_USEC) &&
	    (unlink(path) == 0 || errno == ENOENT)) {
		kept_free(map_remove(&kept->agentd->transfers.timelines, kept->name));
		return;
	}
	if (!kept->is_unsaved)
		return;
	text = codec_print(&timeline_schema, kept->timeline);
	r = file_write_atomic(path, text, strlen(text), 0600);
	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot write %s", path);
	kept->is_unsaved = r < 0;
}

/* --- changes */

void timelines_remove(struct kept_timeline *kept, size_t first, size_t count, const char *reason)
{
	struct timeline *timeline = kept->timeline;

	for (size_t i = first; i < first + count; i++)
		codec_clear(&moment_schema, &timeline->moments[i]);
	timeline->n_moments -= count;
	memmove(timeline->moments + first, timeline->moments + first + count,
		(timeline->n_moments - first) * sizeof(*timeline->moments));
	if (reason)
		end(timeline, reason);
	kept->is_unsaved = kept->is_untidy = true;
}

/* A standby that is being promoted becomes one again if its deploy fails before it is written. */
static bool has_standby(const struct kept_timeline *kept, const struct moment *moment)
{
	const struct volume_copy *copy = copies_get(kept->agentd->copies, kept->timeline->ns,
						    kept->timeline->volume, moment->generation);

	return copy && copy->capture && !copy->capture->written;
}

static bool has_later_standby(const struct kept_timeline *kept, const struct moment *moment)
{
	const struct map_item *cursor = nullptr;

	for (const struct copy_record *r = nullptr;
	     (r = copies_next(kept->agentd->copies, &cursor));)
		if (r->copy.capture && r->copy.capture->kind == CAPTURE_STANDBY &&
		    r->copy.capture->epoch > moment->epoch &&
		    streq(r->copy.ns, kept->timeline->ns) &&
		    streq(r->copy.volume, kept->timeline->volume))
			return true;
	return false;
}

/* A failed refresh may remove its standby again, and the previous one then takes its place. The
 * oldest moment is lost if a later standby stays; if none does, a command has removed them all. */
void timelines_reconcile(struct kept_timeline *kept)
{
	struct timeline *timeline = kept->timeline;

	for (size_t i = timeline->n_moments; i-- > 0;) {
		const bool was_stored = i > 0 && timeline->moments[i - 1].undo_bytes;

		if (timeline->moments[i].undo_bytes || has_standby(kept, &timeline->moments[i]))
			continue;
		timelines_cancel_jobs(kept);
		timelines_remove(kept, i, 1,
				 i == 0 && has_later_standby(kept, timeline->moments)
					 ? "the standby from which they are rebuilt is gone"
					 : nullptr);
		if (was_stored)
			timeline->moments[i - 1].undo_bytes = 0;
	}
}

/* Its standby has the last time at which the volume was found unchanged. */
static void close_moment(const struct kept_timeline *kept, struct moment *moment, int64_t migrated)
{
	const struct volume_copy *standby = copies_get(kept->agentd->copies, kept->timeline->ns,
						       kept->timeline->volume, moment->generation);

	moment->precedes_migration |= migrated > moment->epoch;
	free(steal(moment->until));
	if (!streq(standby->capture->taken, moment->taken))
		moment->until = xstrdup(standby->capture->taken);
}

void timelines_note(const struct transfer *transfer, const struct volume_order *order,
		    int64_t bytes, int64_t inodes)
{
	const struct volume_step *step = &transfer->step;
	struct agentd *agentd = transfer->agentd;
	const int64_t epoch =
		copies_record(agentd->copies, transfer->ns, order->volume, order->generation)
			->epoch;
	_cleanup_free_ char *name = xasprintf("%s.%s", transfer->ns, order->volume);
	_cleanup_(pairs_free) struct pairs listings = {};
	struct kept_timeline *kept =
		map_get(&agentd->transfers.timelines, name)
			?: add(agentd, name, empty_timeline(transfer->ns, order->volume));
	struct timeline *timeline = kept->timeline;

	timelines_reconcile(kept);
	if (timeline->n_moments)
		close_moment(kept, &timeline->moments[timeline->n_moments - 1], order->migrated);
	codec_copy_into(&moment_schema, array_add(timeline->moments, timeline->n_moments),
			&(struct moment){ .generation = order->generation,
					  .epoch = epoch,
					  .revision = order->capture->revision,
					  .bytes = bytes,
					  .inodes = inodes,
					  .taken = order->capture->taken,
					  .digest = step->digest,
					  .contents = step->contents,
					  .seed = step->seed });
	listings = kept->listings;
	kept->listings = (struct pairs){};
	for (size_t i = listings.count - MIN2(listings.count, (size_t)2); i < listings.count; i++)
		pairs_add(&kept->listings, listings.items[i].key, listings.items[i].value);
	pairs_add(&kept->listings, NUMBER_TEXT(order->generation), transfer->listing);
	kept->noted_usec = boot_now_usec();
	kept->is_unsaved = true;
	timelines_save(kept);
	timelines_wake(agentd);
}

char *timelines_seed(const struct transfer *transfer)
{
	const struct kept_timeline *kept =
		timelines_get(transfer->agentd, transfer->ns, transfer->order->volume);

	if (!kept || !kept->timeline->n_moments || !transfer_standby(transfer))
		return nullptr;
	return kept->timeline->moments[kept->timeline->n_moments - 1].seed;
}

/* Whether a moment before the newest lacks its undo file. */
static bool is_incomplete(const struct timeline *timeline)
{
	return timeline->n_moments > 1 && !timeline->moments[timeline->n_moments - 2].undo_bytes;
}

bool timelines_need(const struct agentd *agentd, const struct volume_copy *copy)
{
	const struct kept_timeline *kept = timelines_get(agentd, copy->ns, copy->volume);
	const struct moment *moment =
		timeline_find(kept ? kept->timeline : nullptr, copy->generation);

	return moment && !moment->undo_bytes && is_incomplete(kept->timeline);
}

bool timelines_delay_trim(struct agentd *agentd, const struct volume_order *order)
{
	struct kept_timeline *kept = timelines_get(agentd, order->command.ns, order->volume);
	struct moment *emptied = nullptr;

	if (!kept)
		return false;
	emptied = (struct moment *)thinning_find_emptied(kept->timeline, order->record);
	if (emptied) {
		emptied->precedes_emptying = kept->is_unsaved = true;
		timelines_wake(agentd);
	}
	volume_order_free(steal(kept->trim));
	if (!is_incomplete(kept->timeline))
		return false;
	kept->trim = codec_copy(&volume_order_schema, order);
	return boot_now_usec() < kept->noted_usec + TRIM_WAIT_USEC;
}

/* --- reports */

void timelines_list(const struct agentd *agentd, const struct volume_list *request,
		    struct volume_listed *listed)
{
	for (struct map_item *i = nullptr; (i = map_next(&agentd->transfers.timelines, i));) {
		const struct timeline *own = ((const struct kept_timeline *)i->value)->timeline;
		struct timeline *copy = nullptr;

		if ((request->ns && !streq(request->ns, own->ns)) ||
		    (request->volumes && !strv_contains(request->volumes, own->volume)))
			continue;
		copy = array_add(listed->timelines, listed->n_timelines);
		codec_copy_into(&timeline_schema, copy, own);
		for (struct moment *m = copy->moments; m < copy->moments + copy->n_moments; m++) {
			free(steal(m->digest));
			free(steal(m->contents));
			free(steal(m->seed));
		}
	}
}

static void check_emptied(const struct timeline *timeline, struct problem_list *list)
{
	for (size_t i = timeline->n_moments; i-- > 1;) {
		const struct moment *moment = &timeline->moments[i - 1];
		const int64_t now_bytes = timeline->moments[timeline->n_moments - 1].bytes;
		_cleanup_free_ char *had = nullptr, *has = nullptr;

		if (!moment->precedes_emptying || moment->bytes <= 2 * now_bytes ||
		    !is_recent(moment[1].taken, PROBLEM_USEC))
			continue;
		had = size_human((uint64_t)moment->bytes);
		has = size_human((uint64_t)now_bytes);
		problem_add(list, PROBLEM_VOLUME_EMPTIED, OBJECT_OF(timeline->ns, timeline->volume),
			    next_step_new("if that is not intended, run `ployzctl volume restore "
					  "%s/%s --at %s` within a day",
					  timeline->ns, timeline->volume, moment->taken),
			    "volume %s/%s has shrunk from %s to %s since %s", timeline->ns,
			    timeline->volume, had, has, moment->taken);
		return;
	}
}

/* Both problems are events, so they end by themselves. */
void timelines_check(const struct agentd *agentd, struct problem_list *list)
{
	for (struct map_item *i = nullptr; (i = map_next(&agentd->transfers.timelines, i));) {
		const struct timeline *timeline =
			((const struct kept_timeline *)i->value)->timeline;

		check_emptied(timeline, list);
		if (is_recent(timeline->ended_at, PROBLEM_USEC))
			problem_add(
				list, PROBLEM_STATES_LOST,
				OBJECT_OF(timeline->ns, timeline->volume),
				next_step_new("run `ployzctl volume show %s/%s` to see the times "
					      "that are left",
					      timeline->ns, timeline->volume),
				"volume %s/%s has lost earlier states: %s", timeline->ns,
				timeline->volume, timeline->ended);
	}
}
