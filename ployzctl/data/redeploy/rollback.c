/* `ployzctl rollback`: deploys an earlier revision again, with its original image digests. */
#include "ployzctl/client/deploy/rollback-values.h"
#include "ployzctl/data/redeploy/redeploy.h"
#include "ployzctl/data/volumes/volumes.h"

struct rollback_options {
	int64_t to;
	bool current, with_data, no_port_check, accept_variables;
};
static const struct config_row rows[] = {
	{ "to", CONFIG_INT, offsetof(struct rollback_options, to), NULL, "N",
	  "revision to deploy; by default, the previous revision\n"
	  "That is the one before the last deploy, promotion, scale, rollback, removal or "
	  "off-site restore. Restarts, moves, changes of volumes, failovers and scheduled scales "
	  "are skipped.",
	  1, INT64_MAX },
	{ "current", CONFIG_BOOL, offsetof(struct rollback_options, current), NULL, NULL,
	  "deploy the committed revision again, to start the instances that it lacks", 0, 0 },
	{ "with-data", CONFIG_BOOL, offsetof(struct rollback_options, with_data), NULL, NULL,
	  "also return the volumes to their data from the end of that revision\n"
	  "The data comes from the snapshots of the deploy that replaced the revision, or else "
	  "from the last earlier state up to its end. For the committed revision, it is the state "
	  "before its last failed migration. The command states the age of the data, and asks. "
	  "Every replaced instance stops first, within 10 seconds, and starts again if the "
	  "rollback fails.",
	  0, 0 },
	{ "accept-variables", CONFIG_BOOL, offsetof(struct rollback_options, accept_variables),
	  NULL, NULL,
	  "also return to the variables and secrets that have been replaced since\n"
	  "Without the option, they keep their newest values, unless they are part of a release. "
	  "If the revision differs in nothing else, the exit code is then 6. With --with-data, "
	  "they always return.",
	  0, 0 },
	{ "no-port-check", CONFIG_BOOL, offsetof(struct rollback_options, no_port_check), NULL,
	  NULL, HELP_NO_PORT_CHECK, 0, 0 },
	OPTION_YES(" before removing all services, replacing data or starting without it"),
	OPTION_DEPLOY_DRY_RUN,
	OPTION_DEPLOY_WHY,
	OPTION_WAIT,
	OPTION_DEPLOY_VERBOSE,
	CONFIG_END,
};
const struct verb_options options_rollback = { rows, sizeof(struct rollback_options), NULL };

/* Returns NULL if the release cannot be read, with `failure` unless it is no longer kept. */
static struct release *release_of(struct ployzctl *ctl, const char *ns,
				  const struct revision_row *row, struct failure *failure)
{
	_cleanup_(release_freep) struct release *release = NULL;

	if (!row->release || await_entry(ctl, STREAM_MANIFESTS, NULL, (uint64_t)row->release,
					 &release_schema, &release, failure) < 0)
		return NULL;
	return release_is_of(release, ns, row->number) ? steal(release) : NULL;
}

/* Whether the manifests and the images are equal, apart from the numbers of replicas. */
static bool is_same_release(const struct release *a, const struct release *b)
{
	_cleanup_(manifest_freep) struct manifest *scaled =
		codec_copy(&manifest_schema, a->manifest);
	_cleanup_free_ char *ours = NULL, *theirs = release_hash(b->manifest, &b->digests);

	for (size_t i = 0; i < scaled->n_services; i++) {
		const struct service *other =
			manifest_service(b->manifest, scaled->services[i].name);

		if (other)
			scaled->services[i].replicas = other->replicas;
	}
	ours = release_hash(scaled, &a->digests);
	return streq(ours, theirs);
}

/* Returns the last revision before `target` with another release, or 0. */
static int64_t previous_release(struct ployzctl *ctl, const struct revision_list *list,
				const struct revision *target, struct failure *failure)
{
	for (size_t i = list->count; i-- > 0;) {
		const struct revision_row *row = &list->rows[i];
		_cleanup_(release_freep) struct release *release = NULL;

		if (row->number >= target->number || row->release == target->release)
			continue;
		release = release_of(ctl, target->content->ns, row, failure);
		if (!release || !release->manifest->n_services)
			return 0;
		if (!is_same_release(release, target->content))
			return row->number;
	}
	return 0;
}

/* An operator who has scaled a bad release expects the rollback to remove that release. The
 * contents are compared, because a deploy or another rollback can also change only the replicas. */
static void note_scale(struct ployzctl *ctl, const struct revision_list *list,
		       const struct revision *target)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const char *ns = target->content->ns;
	_cleanup_(release_freep) struct release *undone =
		release_of(ctl, ns, &list->rows[list->count - 1], &failure);
	int64_t previous = 0;

	if (undone && !streq(undone->hash, target->content->hash) &&
	    is_same_release(undone, target->content)) {
		terminal_line(
			stderr,
			"this rollback undoes only a scale; the images and settings stay the same");
		previous = previous_release(ctl, list, target, &failure);
	}
	if (previous)
		terminal_line(
			stderr,
			"to return to the previous release, run `ployzctl rollback %s --to %lld`",
			ns, (long long)previous);
	if (failure_is_set(&failure))
		terminal_line(stderr, "warning: cannot compare the revisions of namespace %s: %s",
			      ns, failure.message);
}

int verb_rollback(struct ployzctl *ctl, const struct command *command)
{
	const struct rollback_options *options = command->options;
	const char *ns = command->words[0];
	int64_t wanted[] = { options->to ? options->to : REVISION_BEFORE, REVISION_CURRENT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(revisions_clear) struct revisions revisions = { 0 };
	_cleanup_(rollback_values_clear) struct rollback_values values = { 0 };
	_cleanup_(deploy_task_clear) struct deploy_task task = { .ctl = ctl };
	const struct revision *revision = &revisions.items[0];
	int code = 0;

	if (options->current && (options->to || options->with_data))
		return session_refuse(
			FAILURE_INVALID, "give only one of them",
			"cannot use --current with %s: that option needs another revision",
			options->to ? "--to" : "--with-data");
	if (options->current)
		wanted[0] = REVISION_CURRENT;
	code = session_open(ctl);
	if (code)
		return code;
	if (revisions_read(ctl, ns, wanted, options->with_data ? 2 : 1, &revisions, &failure) < 0)
		return await_report(ctl, &failure);
	if (options->with_data)
		values.earlier = EARLIER_WITH_DATA;
	else if (options->accept_variables)
		values.earlier = EARLIER_ACCEPTED;
	code = rollback_prepare(&task, ns, &revisions, &values);
	if (!code && values.is_changed && options->with_data)
		code = session_refuse(
			FAILURE_REFUSED,
			"roll back without --with-data, and then run `ployzctl volume restore "
			"NS/VOLUME SNAPSHOT`",
			"cannot roll back branch %s with its data: revision %lld lacks the "
			"branch's newer values",
			ns, (long long)revision->number);
	if (!code)
		code = rollback_take_values(&task, &values);
	if (code)
		return code;
	if (options->with_data) {
		code = restore_revision(ctl, revision, revisions.items[1].content);
		return code || ctl->options.dry_run ? code : rollback_store_values(&values);
	}
	task.no_port_check = options->no_port_check;
	code = deploy_task_run(&task);
	if (task.committed && (values.is_changed || values.kept))
		record_store(&values.values);
	if ((!code || task.committed) && !ctl->ended && !options->current && !values.is_changed &&
	    task.plan->changes)
		note_scale(ctl, &revisions.list, revision);
	return code;
}
