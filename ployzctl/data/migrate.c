/* `ployzctl migrate`: moves a service, with its volumes, to another machine. */
#include "ployzctl/data/data.h"

struct migrate_options {
	struct deploy_options deploy;
	char *to;
	bool dry_run;
	bool from_standby;
	uint64_t rate;
};

static const struct config_row rows[] = {
	{ "to", CONFIG_STRING, offsetof(struct migrate_options, to), NULL, "MACHINE",
	  "machine to which the service moves", 0, 0 },
	{ "from-standby", CONFIG_BOOL, offsetof(struct migrate_options, from_standby), NULL, NULL,
	  "continue on the standbys of its volumes, because their machine is dead", 0, 0 },
	{ "yes", CONFIG_BOOL, offsetof(struct migrate_options, deploy.yes), NULL, NULL,
	  "do not ask for confirmation before moving volumes", 0, 0 },
	{ "dry-run", CONFIG_BOOL, offsetof(struct migrate_options, dry_run), NULL, NULL,
	  "show the plan, and change nothing", 0, 0 },
	{ "rate", CONFIG_SIZE, offsetof(struct migrate_options, rate), NULL, "R",
	  "bytes per second while the service runs, such as 20M; by default, unlimited", 0, 0 },
	{ "why", CONFIG_STRING, offsetof(struct migrate_options, deploy.why), NULL, "TEXT",
	  "reason, stored with the revision", 0, 0 },
	{ "verbose", CONFIG_BOOL, offsetof(struct migrate_options, deploy.verbose), NULL, NULL,
	  "print the duration of each phase (-v)", 0, 0 },
	CONFIG_END,
};
static const struct short_option shorts[] = { { 'v', "verbose" }, { 0, NULL } };

struct migration {
	struct deploy_task task; /* first, so that the task's callback can find the migration */
	struct migrate_options options;
	char *ns;
	struct relocation relocation;
	struct moves *moves;
};

static void on_measured(const struct failure *failure, const struct moves *moves, void *userdata)
{
	struct migration *migration = userdata;
	struct ployzctl *ctl = migration->task.ctl;
	_cleanup_free_ char *what = xasprintf("pause service %s/%s and move its volumes",
					      migration->ns, migration->relocation.service);
	int code = EXIT_DONE;

	if (failure) {
		session_fail(ctl, failure);
		return;
	}
	if (migration->options.dry_run) {
		moves_show(ctl, moves);
		session_end(ctl, EXIT_DONE);
		return;
	}
	if (!ctl->options.json)
		moves_print(moves, stderr);
	if (session_confirm(migration->options.deploy.yes || !moves_count(moves),
			    "Copy the volumes, and then pause their services to move them?", what,
			    &code))
		deploy_task_submit(&migration->task, moves_plan(moves));
	else
		session_end(ctl, code);
}

static void review(struct deploy_task *task, const struct plan *plan)
{
	struct migration *migration = (struct migration *)task;

	migration->moves = moves_measure(task->ctl, plan, NULL, on_measured, migration);
}

static void on_revisions(struct revision *revisions, _unused_ size_t count, void *userdata)
{
	struct migration *migration = userdata;
	const struct release *release = revisions[0].content;

	if (!release) {
		session_end(migration->task.ctl,
			    session_refuse(FAILURE_NOT_FOUND,
					   "deploy its manifest once more, then " NEXT_REPEAT,
					   "cannot migrate a service of namespace %s: its manifest "
					   "is not in the store",
					   migration->ns));
		return;
	}
	migration->task.manifest = release->manifest;
	migration->task.digests = &release->digests;
	deploy_task_start(&migration->task);
}

static void on_snapshot(const struct snapshot *snapshot, void *userdata)
{
	static const int64_t wanted = REVISION_CURRENT;
	struct migration *migration = userdata;
	const struct member *member = snapshot_member(snapshot, migration->options.to);

	if (!member) {
		session_end(migration->task.ctl, machine_unknown(migration->options.to));
		return;
	}
	migration->relocation.to = member->id;
	revisions_read(migration->task.ctl, migration->ns, &wanted, 1, on_revisions, migration);
}

/* Parses NS/SERVICE or NS/SERVICE/SLOT. Returns 0, or an exit code after printing an error. */
static int take_target(struct migration *migration, const char *word)
{
	_cleanup_free_ char *text = xstrdup(word);
	char *rest = text;
	const char *ns = strsep(&rest, "/"), *service = strsep(&rest, "/");

	if (!service || !name_valid(service) ||
	    (rest && int_parse(rest, 0, INT32_MAX, &migration->relocation.slot) < 0))
		return session_refuse(FAILURE_INVALID,
				      "write NS/SERVICE or NS/SERVICE/SLOT, such as "
				      "shop/db",
				      "cannot migrate '%s': it does not name a service", word);
	migration->ns = xstrdup(ns);
	migration->relocation.service = xstrdup(service);
	return namespace_argument(ns);
}

static int take_options(struct migration *migration)
{
	const struct migrate_options *options = &migration->options;

	if (options->from_standby && (options->rate || migration->relocation.slot >= 0))
		return session_refuse(
			FAILURE_INVALID, "leave out the slot and --rate",
			"cannot migrate %s/%s: a standby serves the whole service, and "
			"is on its machine already",
			migration->ns, migration->relocation.service);
	if (!options->to && !options->from_standby)
		return session_refuse(FAILURE_INVALID, "specify one with --to MACHINE",
				      "cannot migrate %s/%s: no machine was given", migration->ns,
				      migration->relocation.service);
	migration->relocation.rate = (int64_t)MIN2(options->rate, (uint64_t)INT64_MAX);
	migration->options.deploy.plan_seq = -1;
	migration->task.dry_run = options->dry_run;
	return options->to ? machine_argument(options->to) : 0;
}

static void migration_clear(struct migration *migration)
{
	follow_free(migration->task.follow);
	moves_free(migration->moves);
	free(migration->relocation.service);
	free(migration->ns);
}

int verb_migrate(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_(migration_clear) struct migration migration = {
		.task = { .ctl = ctl,
			  .options = &migration.options.deploy,
			  .verb = "migrate",
			  .subject = SUBJECT_MIGRATE,
			  .relocation = &migration.relocation,
			  .review = review },
		.relocation.slot = -1,
	};
	CLEANUP_OPTIONS(rows, &migration.options);
	int code = arguments_take(ctl, "migrate", rows, shorts, &migration.options, argc, argv, 1,
				  1, &words);

	if (!code)
		code = take_target(&migration, words[0]);
	if (!code)
		code = take_options(&migration);
	if (!code)
		code = session_open(ctl);
	if (code)
		return MAX2(code, 0);
	if (migration.options.from_standby)
		return features_require(ctl, FEATURE_BRANCHES, "migrate --from-standby")
			       ?: restore_standby(ctl, &migration.options.deploy, migration.ns,
						  migration.relocation.service,
						  migration.options.to, migration.options.dry_run);
	snapshot_read(ctl, on_snapshot, &migration);
	return session_run(ctl);
}
