/* Gives `branch --at` and `volume restore --at` the off-site backups as further earlier states. */
#include "ployzctl/data/offsite/restore.h"
#include "ployzctl/data/redeploy/redeploy.h"
#include "ployzctl/data/volumes/earlier.h"

/* A backup may reach a namespace long after it has begun. */
static uint64_t search(struct backup_source *source, const char *ns, int64_t at_s)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct catalogue *catalogue = nullptr;

	for (const struct listed_backup *backup = backup_list_find(&source->list, ns, at_s); backup;
	     backup = backup_list_find(&source->list, ns, backup->began_s - 1)) {
		const struct saved_namespace *saved = nullptr;

		if (source_read(source, backup, ns, &catalogue, &failure) < 0) {
			terminal_line(stderr,
				      "warning: an off-site backup may be nearer to that time: %s",
				      failure.message ?: "interrupted");
			return 0;
		}
		saved = catalogue_namespace(catalogue, ns);
		if (saved && saved_instant(catalogue, saved) <= at_s)
			return (uint64_t)saved_instant(catalogue, saved) * 1000000;
	}
	return 0;
}

/* A repository that cannot be read must not prevent a recovery from the machines. */
static uint64_t find(struct ployzctl *ctl, const char *ns, uint64_t at_usec)
{
	_cleanup_(offsite_state_freep) struct offsite_state *state = nullptr;
	_cleanup_(source_clear) struct backup_source source = {};
	const struct offsite_saved *saved = nullptr;

	if (schedules_read_offsite(ctl, &state, nullptr) < 0) {
		terminal_line(stderr, "warning: the record of the off-site backups cannot be read");
		return 0;
	}
	saved = offsite_saved_of(state, ns);
	if (!saved)
		return 0;
	if (source_open(ctl, &(struct source_options){}, &source)) {
		terminal_line(stderr, "warning: an off-site backup may be nearer to that time");
		return 0;
	}
	return search(&source, ns, (int64_t)(at_usec / 1000000));
}

static int restore(struct ployzctl *ctl, const struct backup_request *request)
{
	struct restore_options options = { .source.at = request->at,
					   .as = request->as,
					   .hosts = request->hosts,
					   .copy_secrets = request->copy_secrets,
					   .allow_outside = request->allow_outside };
	uint64_t usec = 0;
	_cleanup_free_ char *time =
		time_parse(request->at, &usec) == 0 ? since_format(usec) : nullptr;

	terminal_line(stderr, "the newest state up to that time is in an off-site backup, of %s%s",
		      time ?: request->at, request->as ? "" : "; all later writes are lost");
	return verb_offsite_restore(
		ctl, &(struct command){ .words = (char *[]){ request->target, nullptr },
					.options = &options });
}

static const struct earlier_backups backups = { find, restore };

int verb_branch(struct ployzctl *ctl, const struct command *command)
{
	return branch_run(ctl, command, &backups);
}

int verb_volume_restore(struct ployzctl *ctl, const struct command *command)
{
	return restore_run(ctl, command, &backups);
}
