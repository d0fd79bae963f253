/* `ployzctl rollback --with-data`: chooses the snapshots or the earlier states of a revision. */
#include "lib/model/rules/mounts.h"
#include "ployzctl/data/volumes/restore.h"

/* The service has continued after a failed attempt, so that snapshot lacks the later writes. */
static int refuse_without_snapshot(const struct restore *restore, const struct revision *revision)
{
	const struct inventory_item *failed =
		choice_of_deploy(&restore->inventory, revision->number, NULL);
	const char *ns = revision->content->ns;
	_cleanup_free_ char *hint = NULL;

	if (!failed && lookup_report_silent(&restore->inventory, NULL, NEXT_STATUS))
		return session_refuse(
			FAILURE_NOT_FOUND,
			"start the machines that do not answer, and " NEXT_REPEAT,
			"cannot %s: no machine that answers has a snapshot of that revision",
			restore->what);
	if (!failed)
		return restore_not_found(
			restore, ns, NULL,
			"no standby has kept a state of that revision, and no deploy with "
			"`snapshot: before-deploy` has left a snapshot of it");
	hint = xasprintf("to use the older one of a deploy that failed at %s, run `ployzctl "
			 "rollback %s --to %lld`, and then `ployzctl volume restore %s %s`",
			 failed->copy->capture->taken ?: "-", ns, (long long)revision->number, ns,
			 failed->copy->capture->name);
	return restore_not_found(restore, ns, hint,
				 "the deploy that replaced that revision has left no snapshot");
}

/* A failed attempt may have damaged the data before the last one took its snapshot. */
static void name_earlier(struct restore *restore, int64_t revision, const char *name)
{
	for (size_t i = 0; i < restore->inventory.n_items; i++) {
		const struct inventory_item *item = &restore->inventory.items[i];
		const struct capture *capture =
			item->state == ITEM_SNAPSHOT ? item->copy->capture : NULL;

		if (capture && capture->kind == CAPTURE_DEPLOY && capture->revision == revision &&
		    !streq(capture->name, name))
			strv_push(
				&restore->losses,
				xasprintf("warning: an earlier deploy failed at %s; if it damaged "
					  "the data, then run `ployzctl volume restore %s/%s %s`",
					  capture->taken ? capture->taken : "-", item->ns,
					  item->volume, capture->name));
	}
}

static int add_of_revision(struct restore *restore, const struct release *release,
			   const struct release *current, const char *name,
			   const struct volume *volume)
{
	const struct inventory_item *item =
		inventory_snapshot(&restore->inventory, volume->name, name, NULL);
	_cleanup_free_ char *reason = xasprintf("volume %s lacks snapshot %s", volume->name, name);

	if (item)
		return restore_add_at_home(restore, item);
	if (choice_expects_snapshot(release, current, volume))
		return restore_not_found(restore, release->ns, NULL, reason);
	strv_push(&restore->losses, xasprintf("volume %s/%s has no such snapshot, and keeps its "
					      "current data",
					      release->ns, volume->name));
	return 0;
}

/* A failed attempt may have damaged the data before that state. */
static void name_earlier_state(struct restore *restore, const struct volume_state *chosen)
{
	const struct inventory_item *item = chosen->item;
	size_t count = 0;
	_cleanup_free_ struct volume_state *states =
		states_list(&restore->inventory, item->volume, &count);

	for (const struct volume_state *state = states; state < states + count; state++)
		if (state->moment && state->moment->precedes_migration &&
		    state->revision == chosen->revision && state->epoch < chosen->epoch)
			strv_push(
				&restore->losses,
				xasprintf("warning: an earlier deploy failed after its migration; "
					  "if that damaged the data, then run `ployzctl volume "
					  "restore %s/%s --at %s`",
					  item->ns, item->volume, state->moment->taken));
}

/* Adds nothing unless each volume that both revisions mount and that has a standby has a state. A
 * snapshot does not count, because the service may have run for long after it. */
static int add_last_states(struct restore *restore, const struct revision *revision,
			   const struct release *current)
{
	const struct manifest *manifest = revision->content->manifest;
	struct earlier *earlier = &restore->earlier;

	/* No deploy has replaced the committed revision, so a failed migration is meant. */
	earlier->query = (struct state_query){
		.at_usec = UINT64_MAX,
		.revision = revision->number,
		.precedes_migration = !revision->successor,
	};
	for (size_t i = 0; i < manifest->n_volumes; i++) {
		const char *name = manifest->volumes[i].name;
		const struct inventory_item *record = inventory_record(&restore->inventory, name);

		if (!record || !services_mount(manifest, name))
			continue;
		if (earlier_add(earlier, &restore->inventory, name))
			name_earlier_state(restore, earlier_get(earlier, name));
		else if (record->record->standbys &&
			 (!current || services_mount(current->manifest, name)))
			return 0;
		else
			strv_push(&restore->losses, xasprintf("volume %s/%s has no such state, and "
							      "keeps its current data",
							      manifest->ns, name));
	}
	return restore_add_states(restore);
}

int restore_revision(struct ployzctl *ctl, const struct revision *revision,
		     const struct release *current)
{
	_cleanup_(restore_clear) struct restore restore = { .inventory.with_timelines = true };
	struct deploy_task *task = &restore.filling.task;
	const struct release *release = revision->content;
	int code = restore_begin(&restore, ctl, release->ns,
				 xasprintf("roll back namespace %s to revision %lld with its data",
					   release->ns, (long long)revision->number));
	const struct inventory_item *item =
		choice_of_deploy(&restore.inventory, revision->number, revision->successor);
	const struct capture *capture = item ? item->copy->capture : NULL;

	for (size_t i = 0; capture && !code && i < release->manifest->n_volumes; i++)
		code = add_of_revision(&restore, release, current, capture->name,
				       &release->manifest->volumes[i]);
	if (!code && !capture)
		code = add_last_states(&restore, revision, current);
	if (code)
		return code;
	if (!task->n_fills)
		return refuse_without_snapshot(&restore, revision);
	if (capture)
		name_earlier(&restore, capture->revision, capture->name);
	task->verb = VERB_ROLLBACK;
	task->manifest = release->manifest;
	task->digests = &release->digests;
	task->references = &release->references;
	task->to = revision->number;
	return restore_finish(&restore, "Roll back the services and their data?");
}
