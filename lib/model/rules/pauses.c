/* Decides how long and how often the writers of a volume may be frozen (pure decision). */
#include "lib/model/rules/pauses.h"

#include "lib/base/mem.h"
#include "lib/base/str.h"
#include "lib/model/rules/mounts.h"

#define SHORTER_DIVISOR 4
#define FIXED_USEC 300000U /* to pause the containers, and for the commands */
#define ENTRY_USEC 10U	   /* for the digest */
#define MARGIN_DIVISOR 10
/* The interval is a multiple of the schedule's, so a pause may exceed its budget by this part. */
#define TOLERANCE_DIVISOR 5
#define MINUTE_USEC (60 * 1000000ULL)

bool pauses_is_shorter(uint64_t usec, uint64_t other_usec)
{
	return usec < other_usec - other_usec / SHORTER_DIVISOR;
}

uint64_t pauses_estimate_usec(uint64_t pass_usec, int64_t files)
{
	return pass_usec + pass_usec / MARGIN_DIVISOR + (uint64_t)files * ENTRY_USEC + FIXED_USEC;
}

/* Keeps the last pause unless the new one is longer or clearly shorter, so that a pause near a
 * threshold does not change the interval, and cause an alert, with every refresh. */
static uint64_t steady_usec(const struct volume_pause *last, uint64_t usec)
{
	if (!last || last->refused || pauses_is_shorter(usec, last->took))
		return usec;
	return MAX2(usec, last->took);
}

/* A link or a machine may stall once, so a pause that exceeds both the last one and its estimate
 * counts in full only when it follows another such pause. */
struct volume_pause pauses_record(const struct volume_pause *last, uint64_t usec,
				  uint64_t estimate_usec)
{
	const bool is_known = last && !last->refused;
	const uint64_t expected_usec = MAX2(is_known ? last->took : 0, estimate_usec);

	if (expected_usec && usec > expected_usec && !(last && last->exceeded))
		return (struct volume_pause){ .took = expected_usec, .exceeded = true };
	return (struct volume_pause){ .took = steady_usec(last, usec) };
}

/* The volumes of a namespace are frozen together, so the largest budget holds for all. */
uint64_t pauses_interval_usec(const struct head *head, uint64_t pause_usec, uint64_t every_usec)
{
	uint64_t budget_usec = 0, allowed_usec = 0;

	for (size_t i = 0; i < head->n_volumes; i++)
		budget_usec = MAX2(budget_usec, head->volumes[i].pause_budget);
	if (!budget_usec)
		budget_usec = PAUSE_BUDGET_USEC;
	budget_usec += budget_usec / TOLERANCE_DIVISOR;
	allowed_usec = budget_usec * (every_usec / 1000000) / (PAUSE_PERIOD_USEC / 1000000);
	if (!allowed_usec || pause_usec <= allowed_usec)
		return every_usec;
	return (pause_usec + allowed_usec - 1) / allowed_usec * every_usec;
}

/* Whether the commit may have removed the reason of a refusal. */
static bool has_new_terms(const struct head *head, const struct head *base)
{
	for (size_t i = 0; base && i < head->n_volumes; i++) {
		const struct head_volume *now = &head->volumes[i];
		const struct head_volume *before = head_volume(base, now->name, NULL);

		if (before &&
		    (before->max_pause != now->max_pause || before->generation != now->generation))
			return true;
	}
	return false;
}

void pauses_take_manifest(struct head *head, const struct manifest *manifest,
			  const struct head *base)
{
	bool retries = false;

	for (size_t i = 0; i < head->n_volumes; i++) {
		struct head_volume *record = &head->volumes[i];
		const struct volume *spec = manifest_volume(manifest, record->name);

		record->max_pause = spec ? spec->max_pause : 0;
		record->pause_budget = spec ? spec->pause_budget : 0;
	}
	retries = has_new_terms(head, base);
	for (size_t i = 0; i < head->n_volumes; i++) {
		struct head_volume *record = &head->volumes[i];
		const struct volume *spec = manifest_volume(manifest, record->name);
		const bool saved = spec && spec->backup && services_mount(manifest, record->name);

		if (!saved || retries)
			volume_pause_free(steal(record->backup_pause));
		if (!saved || !spec->standby ||
		    (retries && record->standby_pause && record->standby_pause->refused))
			volume_pause_free(steal(record->standby_pause));
	}
}

char *pauses_limit_text(uint64_t usec)
{
	const uint64_t minutes = (usec + usec / 2) / MINUTE_USEC + 1;

	return duration_format(MIN2(minutes * MINUTE_USEC, (uint64_t)MAX_PAUSE_LIMIT_USEC));
}

#define WHOLE_FILES "a copy reads each changed file, because "

const char *pauses_tracking_text(enum tracking tracking)
{
	static const char *const texts[] = {
		[TRACKING_ON] = "a copy reads only the changed blocks",
		[TRACKING_OLDER] = WHOLE_FILES "one of the two machines runs an earlier release",
		[TRACKING_FILE_SYSTEM] = WHOLE_FILES "its file system is not ext4",
		[TRACKING_JOURNAL] = WHOLE_FILES "its file system is mounted with data=journal",
		[TRACKING_MULTIPATH] = WHOLE_FILES "its disk uses NVMe multipath",
		[TRACKING_KERNEL] = WHOLE_FILES "its machine is a container, or has a kernel that "
						"is locked down or cannot trace writes",
		[TRACKING_CANARY] = WHOLE_FILES "the tracker has not seen a test write to its disk",
		[TRACKING_STOPPED] = WHOLE_FILES "the tracker of its machine has not answered",
		[TRACKING_MISSED] = WHOLE_FILES "the tracker of its machine has missed a write",
	};

	return texts[tracking];
}

char *pauses_refusal_step(uint64_t usec, const char *command)
{
	_cleanup_free_ char *limit = pauses_limit_text(usec);
	struct strbuf text = STRBUF_INIT;

	strbuf_printf(&text,
		      "deploy the volume with `max_pause: %s` to permit that, or with `driver: "
		      "btrfs`, which needs no such pause (nor does XFS, except for a standby), or "
		      "with `backup: false` and a job that writes a dump to another volume",
		      limit);
	if (command)
		strbuf_printf(&text, "; if the estimate is wrong, run %s with `--max-pause %s`",
			      command, limit);
	return strbuf_steal(&text);
}
