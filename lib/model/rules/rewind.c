/* Compares the marks of a volume with its standbys and backups (pure decision). */
#include "lib/model/rules/rewind.h"

#include "lib/base/mem.h"
#include "lib/base/str.h"

static int64_t since_of(const struct volume_copy *live)
{
	return live->marks ? live->marks->since : ancestry_made_epoch(live);
}

static struct capture_mark *mark_of(const struct capture_marks *marks, const char *site)
{
	for (size_t i = 0; marks && i < marks->count; i++)
		if (streq(marks->items[i].site, site))
			return &marks->items[i];
	return NULL;
}

static bool lacks(const struct volume_copy *live, const char *site, int64_t epoch)
{
	const struct capture_mark *mark = mark_of(live->marks, site);

	return site && epoch > since_of(live) && (!mark || epoch > mark->epoch);
}

struct capture_marks *rewind_inherit(const struct volume_copy *live, const char *site,
				     int64_t epoch)
{
	struct capture_marks *marks =
		codec_copy(&capture_marks_schema, live->marks) ?: codec_new(&capture_marks_schema);

	marks->since = lacks(live, site, epoch) ? epoch : since_of(live);
	return marks;
}

/* A mark never falls, because a restored store may give out an epoch again. */
struct capture_marks *rewind_mark(const struct volume_copy *live, const char *site, int64_t epoch)
{
	struct capture_marks *marks = rewind_inherit(live, NULL, epoch);
	struct capture_mark *mark = mark_of(marks, site);

	if (mark)
		mark->epoch = MAX2(mark->epoch, epoch);
	else
		*array_add(marks->items, marks->count) =
			(struct capture_mark){ xstrdup(site), epoch };
	return marks;
}

bool rewind_lacks_standby(const struct head_volume *record, const struct volume_copy *live,
			  const struct volume_copy *copy)
{
	return streq(copy->ns, live->ns) && ancestry_is_standby(record, copy) &&
	       lacks(live, copy->capture->mark, ancestry_epoch(copy));
}

static const struct offsite_mark *marked_backup(const struct volume_copy *live,
						const struct offsite_state *state)
{
	struct offsite_copy copy;

	return offsite_copy_of(state, live->ns, live->volume, &copy) ? copy.mark : NULL;
}

const struct offsite_mark *rewind_accepted_backup(const struct volume_copy *live,
						  const struct offsite_state *state)
{
	const struct offsite_mark *backup = marked_backup(live, state);

	return backup && live->marks && live->marks->accepted == backup->epoch ? backup : NULL;
}

const struct offsite_mark *rewind_lacked_backup(const struct head_volume *record,
						const struct volume_copy *live,
						const struct offsite_state *state)
{
	const struct offsite_mark *backup = marked_backup(live, state);

	if (!backup || rewind_accepted_backup(live, state) ||
	    ancestry_of_epoch(record, backup->epoch) != ANCESTRY_ANCESTOR)
		return NULL;
	return lacks(live, REWIND_OFFSITE, backup->epoch) ? backup : NULL;
}

void rewind_add(struct rewind *found, const struct head_volume *record,
		const struct volume_copy *live, const char *machine, const struct volume_copy *copy)
{
	if (!rewind_lacks_standby(record, live, copy) ||
	    (found->standby && !ancestry_is_newer(copy, found->standby)))
		return;
	found->standby = copy;
	found->machine = machine;
}

int rewind_check(const struct rewind *found, const char *ns, const struct head_volume *record,
		 struct failure *failure)
{
	const struct volume_copy *standby = found->standby;
	_cleanup_free_ char *copy = NULL, *restore = NULL, *hint = NULL;

	if (found->backup && (!standby || found->backup->epoch > ancestry_epoch(standby))) {
		_cleanup_free_ char *time = offsite_time(found->backup->at_s);

		copy = xasprintf("off-site backup of %s", time);
		restore = xasprintf("offsite restore %s/%s --at %s", ns, record->name, time);
	} else if (standby) {
		copy = xasprintf("standby of %s on machine %s",
				 standby->capture->taken ?: "unknown age", found->machine);
		restore = xasprintf("volume restore %s/%s " STANDBY_NAME " --generation %lld", ns,
				    record->name, (long long)standby->generation);
	} else {
		return 0;
	}
	hint = xasprintf(
		"to take the newer data, run `ployzctl %s`; to continue with the older data, "
		"run `ployzctl volume accept %s/%s`; both keep the other copy",
		restore, ns, record->name);
	return failure_set(
		failure, FAILURE_REFUSED, hint,
		"volume %s/%s is older than its %s, because its disk has gone back in time", ns,
		record->name, copy);
}

char *rewind_snapshot_name(int64_t generation)
{
	return xasprintf("before-rewind-%lld", (long long)generation);
}
