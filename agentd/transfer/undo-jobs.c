/* Has the undo files of the timelines made, merged and removed, as thinning.c decides. */
#include "agentd/agentd.h"
#include "agentd/transfer/transfer.h"

static constexpr uint64_t POLL_USEC = 5'000'000; /* the disk may fill */
static constexpr uint64_t TRIM_POLL_USEC = 200'000;
static constexpr uint64_t RETRY_USEC = 600'000'000; /* of a merge */
static constexpr uint64_t REMAKE_USEC = 120'000'000;

static char *undo_name(const struct moment *older, const struct moment *newer)
{
	return xasprintf("%lld-%lld", (long long)older->generation, (long long)newer->generation);
}

char **undo_jobs_names(const struct timeline *timeline, size_t first, size_t end)
{
	char **names = nullptr;

	for (size_t i = end; i-- > first;)
		if (timeline->moments[i].undo_bytes)
			strv_push(&names,
				  undo_name(&timeline->moments[i], &timeline->moments[i + 1]));
	return names;
}

void undo_jobs_note_damage(struct kept_timeline *kept, const struct volume_step *step)
{
	const struct timeline *timeline = kept->timeline;

	for (size_t i = 0; step->damaged && i + 1 < timeline->n_moments; i++) {
		_cleanup_free_ char *name =
			undo_name(&timeline->moments[i], &timeline->moments[i + 1]);

		if (!streq(name, step->damaged))
			continue;
		timelines_cancel_jobs(kept);
		timelines_remove(kept, 0, i + 1, step->reason);
		timelines_wake(kept->agentd);
		return;
	}
}

/* --- the disk */

static int64_t stored_bytes(const struct timeline *timeline)
{
	int64_t bytes = 0;

	for (size_t i = 0; i < timeline->n_moments; i++)
		bytes += timeline->moments[i].undo_bytes;
	return bytes;
}

/* The helper's state directory lies beside that of agentd. */
int64_t undo_jobs_budget_bytes(const struct agentd *agentd)
{
	struct image_budget budget;
	struct disk disk = {};

	if (image_budget_parse(agentd->config->history_budget, &budget) < 0 || budget.off)
		return 0;
	if (disk_read(agentd->config->daemon.state, &disk) < 0)
		return INT64_MAX / 2;
	return MIN2(image_budget_bytes(&budget, disk_size(&disk)), INT64_MAX / 2);
}

int64_t undo_jobs_spare_bytes(const struct agentd *agentd)
{
	const char *root = agentd->engine->root;
	_cleanup_free_ char *volumes = nullptr, *theirs = nullptr, *ours = nullptr;
	int64_t bytes = 0;

	for (struct map_item *i = nullptr; (i = map_next(&agentd->transfers.timelines, i));)
		if (!timelines_is_read(i->value))
			bytes += stored_bytes(((const struct kept_timeline *)i->value)->timeline);
	if (!bytes || !root)
		return 0;
	volumes = xasprintf("%s/volumes", root);
	theirs = disk_device(volumes);
	ours = disk_device(agentd->config->daemon.state);
	return streq(ours, theirs) ? bytes : 0;
}

/* --- making */

/* A job that fails is repeated for a while, unless its file has no room. Then the older states are
 * given up, because each refresh would otherwise leave one more standby. */
static void on_made(const struct volume_step *step, void *userdata)
{
	struct kept_timeline *kept = userdata;
	const size_t index = timeline_count_stored(kept->timeline);

	if (step->state == VOLUME_STEP_RUNNING)
		return;
	kept->making = nullptr;
	if (step->state == VOLUME_STEP_DONE) {
		kept->timeline->moments[index].undo_bytes = step->total_bytes;
		kept->is_unsaved = true;
		kept->failed_usec = 0;
	} else if (!step->damaged &&
		   boot_now_usec() < (kept->failed_usec ?: boot_now_usec()) + REMAKE_USEC) {
		if (!kept->failed_usec)
			log_warning("cannot store an earlier state of volume %s/%s: %s; retrying "
				    "for 2 min",
				    kept->timeline->ns, kept->timeline->volume, step->reason);
		kept->failed_usec = kept->failed_usec ?: boot_now_usec();
		kept->remake_usec = boot_now_usec() + POLL_USEC / 2;
	} else {
		timelines_cancel_jobs(kept);
		timelines_remove(kept, 0, index + 1, step->reason);
	}
	undo_jobs_poll(kept->agentd);
}

static const struct engine_volume *volume_of(const struct kept_timeline *kept,
					     const struct map *volumes, const struct moment *moment)
{
	_cleanup_free_ char *name = container_volume(kept->agentd->migrated, kept->timeline->ns,
						     kept->timeline->volume, moment->generation);

	return map_get(volumes, name);
}

static void start_making(struct kept_timeline *kept, const struct map *volumes)
{
	const struct moment *older =
		&kept->timeline->moments[timeline_count_stored(kept->timeline)];
	const struct moment *newer = older + 1;
	const struct engine_volume *from = volume_of(kept, volumes, newer);
	const struct engine_volume *to = volume_of(kept, volumes, older);
	_cleanup_free_ char *output = undo_name(older, newer);
	const struct volume_job job = {
		.kind = JOB_UNDO_MAKE,
		.name = kept->name,
		.output = output,
		.path = to ? to->path : nullptr,
		.source = from ? from->path : nullptr,
		.listing = (char *)pairs_get(&kept->listings, NUMBER_TEXT(older->generation)),
		.source_listing =
			(char *)pairs_get(&kept->listings, NUMBER_TEXT(newer->generation)),
		.pooled = from && to && from->in_pool && to->in_pool,
		.quota = (uint64_t)(undo_jobs_budget_bytes(kept->agentd) +
				    MAX2(older->bytes - newer->bytes, (int64_t)0)),
	};

	if (job.path && job.source)
		kept->making = job_start(kept->agentd, &job, -1, on_made, kept);
	else
		on_made(&(struct volume_step){ .state = VOLUME_STEP_FAILED,
					       .reason = (char *)"the engine has lost a standby" },
			kept);
}

/* An engine that does not answer is asked again by the next poll. */
static void on_listed(const struct map *volumes, const char *, void *userdata)
{
	struct kept_timeline *kept = userdata;

	kept->inventory = nullptr;
	if (volumes)
		start_making(kept, volumes);
}

static void make(struct kept_timeline *kept)
{
	const size_t count = kept->timeline->n_moments;

	if (timeline_count_stored(kept->timeline) + 1 >= count || kept->inventory || kept->making ||
	    (kept->thinning && !kept->target) || boot_now_usec() < kept->remake_usec)
		return;
	if (undo_jobs_budget_bytes(kept->agentd))
		kept->inventory = inventory_ask(kept->agentd, on_listed, kept);
	else if (!timelines_is_read(kept))
		timelines_remove(kept, 0, count - 1, nullptr);
}

/* The refresh repeats its trim if it still waits. Otherwise that is done here. */
static void resume_trim(struct kept_timeline *kept)
{
	const struct volume_order *trim = kept->trim;
	_cleanup_(volume_order_freep) struct volume_order *ended = nullptr;

	if (!trim || timeline_count_stored(kept->timeline) + 1 < kept->timeline->n_moments)
		return;
	if (!locks_held(locks_get(&kept->agentd->locks, trim->command.ns), trim->command.deploy,
			boot_now_usec())) {
		ended = steal(kept->trim);
		standbys_settle(kept->agentd, ended);
		return;
	}
	steps_notify(kept->agentd, trim->command.deploy, trim->command.ns, trim->volume,
		     VOLUME_STEP_DONE);
	timer_arm_within(kept->agentd->transfers.undoing, TRIM_POLL_USEC);
}

/* --- thinning */

static void on_thinned(const struct volume_step *step, void *userdata)
{
	struct kept_timeline *kept = userdata;
	struct moment *target = (struct moment *)timeline_find(kept->timeline, kept->target);

	if (step->state == VOLUME_STEP_RUNNING)
		return;
	kept->thinning = nullptr;
	if (step->state == VOLUME_STEP_FAILED) {
		log_warning(
			"cannot thin the earlier states of volume %s/%s: %s; retrying in 10 min",
			kept->timeline->ns, kept->timeline->volume, step->reason);
		kept->retry_usec = step->damaged ? 0 : boot_now_usec() + RETRY_USEC;
		kept->is_untidy = true;
		undo_jobs_note_damage(kept, step);
	} else if (target && timelines_is_read(kept)) {
		kept->is_untidy = true;
	} else if (target) {
		target->undo_bytes = step->total_bytes;
		timelines_remove(kept, (size_t)(target - kept->timeline->moments) + 1,
				 (size_t)kept->merged, nullptr);
	}
	timelines_wake(kept->agentd);
}

static bool is_merging(const struct kept_timeline *kept)
{
	return kept->thinning && kept->target;
}

static bool may_start(const struct kept_timeline *kept)
{
	return !kept->thinning && boot_now_usec() >= kept->retry_usec;
}

static void thin(struct kept_timeline *kept, struct thinning thinning)
{
	const struct moment *target = &kept->timeline->moments[thinning.target];
	const size_t end = thinning.target + thinning.merged + 1;
	_cleanup_(strv_freep) char **undos = nullptr;
	_cleanup_free_ char *output = nullptr;

	if (thinning.dropped && is_merging(kept))
		job_cancel(steal(kept->thinning));
	if (thinning.dropped)
		timelines_remove(kept, 0, thinning.dropped,
				 thinning.drops_protected &&
						 kept->timeline->moments->precedes_emptying
					 ? "the disk needs the room of the state from before most "
					   "data was deleted"
					 : nullptr);
	if (!thinning.merged || !may_start(kept))
		return;
	undos = undo_jobs_names(kept->timeline, thinning.target, end);
	output = undo_name(target, &kept->timeline->moments[end]);
	kept->target = target->generation;
	kept->merged = (int64_t)thinning.merged;
	kept->thinning = job_start(kept->agentd,
				   &(struct volume_job){ .kind = JOB_UNDO_MERGE,
							 .name = kept->name,
							 .output = output,
							 .undos = undos },
				   -1, on_thinned, kept);
}

/* A full disk must not prevent the removal that frees it, so an unsaved timeline is tidied too. */
static void tidy(struct kept_timeline *kept)
{
	const size_t count = kept->timeline->n_moments;
	_cleanup_(strv_freep) char **undos = nullptr;

	if (!kept->is_untidy || !may_start(kept) || kept->inventory || kept->making ||
	    timelines_is_read(kept))
		return;
	timelines_save(kept);
	undos = undo_jobs_names(kept->timeline, 0, count);
	kept->is_untidy = false;
	kept->target = 0;
	kept->thinning = job_start(
		kept->agentd,
		&(struct volume_job){ .kind = JOB_UNDO_TIDY, .name = kept->name, .undos = undos },
		-1, on_thinned, kept);
}

/* Thins the largest timeline that need not give up a protected moment, or else the largest. Returns
 * the bytes that this frees at once, or -1 if it finds nothing or begins a merge. */
static int64_t thin_largest(struct agentd *agentd, enum thinning_cause cause)
{
	struct kept_timeline *largest = nullptr;
	struct thinning chosen = {};
	int64_t bytes = 0;

	for (struct map_item *i = nullptr; (i = map_next(&agentd->transfers.timelines, i));) {
		struct kept_timeline *kept = i->value;
		const struct thinning thinning =
			thinning_for_room(kept->timeline, cause, cause == THINNING_BUDGET);

		if (timelines_is_read(kept) || (!thinning.dropped && !thinning.merged) ||
		    (largest && thinning.drops_protected > chosen.drops_protected))
			continue;
		if (!largest || thinning.drops_protected < chosen.drops_protected ||
		    stored_bytes(kept->timeline) > stored_bytes(largest->timeline)) {
			largest = kept;
			chosen = thinning;
		}
	}
	if (!largest)
		return -1;
	bytes = chosen.dropped ? largest->timeline->moments[0].undo_bytes : -1;
	thin(largest, chosen);
	return bytes;
}

static void keep_budget(struct agentd *agentd)
{
	const int64_t budget = undo_jobs_budget_bytes(agentd);
	int64_t charged = 0;

	do {
		charged = 0;
		for (struct map_item *i = nullptr; (i = map_next(&agentd->transfers.timelines, i));)
			charged += thinning_charged_bytes(
				((const struct kept_timeline *)i->value)->timeline);
	} while (charged > budget && thin_largest(agentd, THINNING_BUDGET) >= 0);
}

/* Whether files are about to be removed, so that the disk's free space is outdated. */
static bool is_freeing(const struct agentd *agentd)
{
	for (struct map_item *i = nullptr; (i = map_next(&agentd->transfers.timelines, i));) {
		const struct kept_timeline *kept = i->value;

		if ((kept->thinning && !kept->target) ||
		    (kept->is_untidy && may_start(kept) && !timelines_is_read(kept)))
			return true;
	}
	return false;
}

/* The jobs of a timeline end, because its files are removed only while none runs. Returns whether
 * room is being made. */
static bool leave_room(struct agentd *agentd, int64_t bytes, enum room_claim claim)
{
	struct disk disk = {};
	const int r = disk_read(agentd->config->daemon.state, &disk);
	const int64_t room = (int64_t)disk.free_bytes - room_reserve(claim, disk_size(&disk));
	int64_t freed = 0;

	if (r < 0 || room >= bytes)
		return false;
	if (!is_freeing(agentd))
		for (int64_t lacking = bytes - room;
		     lacking > 0 && (freed = thin_largest(agentd, THINNING_DISK)) >= 0;)
			lacking -= freed;
	for (struct map_item *i = nullptr; (i = map_next(&agentd->transfers.timelines, i));) {
		struct kept_timeline *kept = i->value;

		if (kept->is_untidy && (kept->making || kept->inventory || is_merging(kept)))
			timelines_cancel_jobs(kept);
		tidy(kept);
	}
	return is_freeing(agentd);
}

bool undo_jobs_make_room(struct agentd *agentd, int64_t bytes, enum room_claim claim)
{
	const bool waits = (undo_jobs_spare_bytes(agentd) || is_freeing(agentd)) &&
			   leave_room(agentd, bytes, claim);

	if (waits)
		timelines_wake(agentd);
	return waits;
}

/* --- the poll */

void undo_jobs_poll(void *userdata)
{
	struct agentd *agentd = userdata;
	struct map *timelines = &agentd->transfers.timelines;

	timer_arm(agentd->transfers.undoing, POLL_USEC);
	for (struct map_item *i = nullptr; (i = map_next(timelines, i));) {
		struct kept_timeline *kept = i->value;

		timelines_reconcile(kept);
		if (kept->timeline->n_moments && !timelines_is_read(kept))
			thin(kept,
			     thinning_by_age(kept->timeline, may_start(kept) && !kept->is_untidy));
	}
	keep_budget(agentd);
	for (struct map_item *i = nullptr; (i = map_next(timelines, i));)
		timelines_save(i->value);
	leave_room(agentd, 0, CLAIM_SPARE);
	for (struct map_item *i = nullptr; (i = map_next(timelines, i));) {
		make(i->value);
		tidy(i->value);
		resume_trim(i->value);
	}
	if (!timelines->count)
		timer_disarm(agentd->transfers.undoing);
}
