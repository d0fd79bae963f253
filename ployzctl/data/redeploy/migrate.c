/* `ployzctl migrate`: moves a service, with its volumes, to another machine. */
#include "lib/model/rules/outside.h"
#include "ployzctl/data/redeploy/redeploy.h"
#include "ployzctl/data/volumes/volumes.h"

struct migrate_options {
	char *to;
	bool from_standby, leave_paths;
	char *accept_loss;
	uint64_t rate;
};

static const struct config_row rows[] = {
	{ "to", CONFIG_STRING, offsetof(struct migrate_options, to), NULL, "MACHINE",
	  "machine to which the service moves\n"
	  "The option is required without --from-standby. With it, the default is the machine "
	  "with the newest standbys of all the volumes.",
	  0, 0 },
	{ "from-standby", CONFIG_BOOL, offsetof(struct migrate_options, from_standby), NULL, NULL,
	  "continue on the standbys of its volumes, because their machine is dead\n"
	  "The writes since the last refresh are lost; the command states the age of the data, "
	  "and asks. It is refused while that machine runs, unless the volumes are missing there. "
	  "While the machine is a member, the exit code is 7. If it is only cut off, its instance "
	  "keeps running without traffic from the others, until the machine reads the commit.",
	  0, 0 },
	{ "accept-loss", CONFIG_STRING, offsetof(struct migrate_options, accept_loss), NULL, "LOSS",
	  "in place of the question, accept only this loss; any other value shows it, and exits "
	  "with 5\n"
	  "The option needs --from-standby, and applies also with --yes. A value holds for 15 "
	  "minutes, and only for the standbys that were shown with it.",
	  0, 0 },
	{ "leave-paths", CONFIG_BOOL, offsetof(struct migrate_options, leave_paths), NULL, NULL,
	  "move a service without the data of its writable host paths\n"
	  "The option is not needed if the service's machine is down.",
	  0, 0 },
	OPTION_YES(" before moving volumes"),
	OPTION_DEPLOY_DRY_RUN,
	{ "rate", CONFIG_SIZE, offsetof(struct migrate_options, rate), NULL, "R",
	  "bytes per second while the service runs, such as 20M; by default, unlimited", 0, 0 },
	OPTION_DEPLOY_WHY,
	OPTION_WAIT,
	OPTION_DEPLOY_VERBOSE,
	CONFIG_END,
};
const struct verb_options options_migrate = { rows, sizeof(struct migrate_options), NULL };

struct migration {
	struct ployzctl *ctl;
	const struct migrate_options *options;
	struct target target;
	struct relocation relocation;
	struct waiting waiting;
};

static void migration_clear(struct migration *migration)
{
	target_clear(&migration->target);
}

static int take_options(struct migration *migration)
{
	const struct migrate_options *options = migration->options;

	migration->relocation.service = migration->target.name;
	if (target_has_slot(&migration->target))
		migration->relocation.slot = migration->target.slot;
	if (options->from_standby && (options->rate || target_has_slot(&migration->target)))
		return session_refuse(
			FAILURE_INVALID, "leave out the slot and --rate",
			"cannot migrate %s/%s: a standby serves the whole service, and "
			"is on its machine already",
			migration->target.ns, migration->relocation.service);
	if (options->accept_loss && !options->from_standby)
		return session_refuse(FAILURE_INVALID, "leave it out",
				      "cannot use --accept-loss: only --from-standby loses data");
	if (!options->to && !options->from_standby)
		return session_refuse(FAILURE_INVALID, "specify one with --to MACHINE",
				      "cannot migrate %s/%s: no machine was given",
				      migration->target.ns, migration->relocation.service);
	migration->relocation.rate = (int64_t)MIN2(options->rate, (uint64_t)INT64_MAX);
	return options->to ? machine_argument(options->to) : 0;
}

/* A row has `from` only if its machine answers, so data that is already lost refuses nothing. */
static int check_paths(const struct migration *migration, const struct deploy_task *task)
{
	for (size_t i = 0; !migration->options->leave_paths && i < task->plan->n_slots; i++) {
		const struct plan_slot *row = &task->plan->slots[i];
		const struct service *service = manifest_service(task->manifest, row->service);
		const char *path = row->from && service ? outside_host_path(service) : nullptr;

		if (path)
			return session_refuse(
				FAILURE_REFUSED, "copy that data yourself, and add --leave-paths",
				"cannot migrate %s/%s: service %s would leave the data of the host "
				"path %s on machine %s",
				migration->target.ns, migration->relocation.service, row->service,
				path, row->from);
	}
	return 0;
}

static int move(struct migration *migration, const struct release *release)
{
	struct ployzctl *ctl = migration->ctl;
	_cleanup_(deploy_task_clear) struct deploy_task task = {
		.ctl = ctl,
		.verb = VERB_MIGRATE,
		.subject = SUBJECT_MIGRATE,
		.manifest = release->manifest,
		.digests = &release->digests,
		.relocation = &migration->relocation,
		.replan = &migration->waiting,
	};
	_cleanup_free_ char *what = xasprintf("pause service %s/%s and move its volumes",
					      migration->target.ns, migration->relocation.service);
	int code = deploy_task_plan(&task)
			   ?: check_paths(migration, &task) ?: deploy_task_measure(&task);

	if (code || ctl->options.dry_run ||
	    !session_confirm(ctl->options.yes || !task.n_copies,
			     "Copy the volumes, and then pause their services to move them?", what,
			     &code))
		return code;
	return deploy_task_submit(&task);
}

static int migrate(struct migration *migration)
{
	struct ployzctl *ctl = migration->ctl;
	const int64_t wanted = REVISION_CURRENT;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_(revisions_clear) struct revisions revisions = { 0 };
	const struct snapshot_head *at = NULL;
	const struct member *member;

	if (snapshot_read(ctl, &snapshot, &failure) < 0)
		return await_report(ctl, &failure);
	at = snapshot_head(snapshot, migration->target.ns);
	if (at && migration->target.instance &&
	    target_check(&migration->target, at->head, &failure) < 0)
		return session_report(&failure);
	member = snapshot_member(snapshot, migration->options->to);
	if (!member)
		return machine_unknown(migration->options->to);
	migration->relocation.to = member->id;
	if (revisions_read(ctl, migration->target.ns, &wanted, 1, &revisions, &failure) < 0)
		return await_report(ctl, &failure);
	if (!revisions.items[0].content)
		return session_refuse(FAILURE_NOT_FOUND,
				      "deploy its manifest once more, then " NEXT_REPEAT,
				      "cannot migrate a service of namespace %s: its manifest is "
				      "not in the store",
				      migration->target.ns);
	return move(migration, revisions.items[0].content);
}

int verb_migrate(struct ployzctl *ctl, const struct command *command)
{
	const struct migrate_options *options = command->options;
	_cleanup_(migration_clear) struct migration migration = { .ctl = ctl,
								  .options = options,
								  .relocation.slot = -1 };
	int code = target_argument(command->words[0], TARGET_REPLICA, &migration.target);

	if (!code)
		code = take_options(&migration);
	if (!code)
		code = session_open(ctl);
	if (code)
		return code;
	if (options->from_standby)
		return restore_standby(ctl, migration.target.ns, migration.relocation.service,
				       options->to, options->accept_loss);
	do
		code = migrate(&migration);
	while (waiting_repeats(ctl, &migration.waiting));
	return code;
}
