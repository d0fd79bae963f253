/* `ployzctl volume restore`, `rollback --with-data` and `migrate --from-standby`: choose snapshots,
 * say what will be lost, and deploy with their data. */
#include "ployzctl/data/data.h"

struct restore {
	struct filling filling;
	struct inventory inventory;
	struct deploy_options options;
	char *what;    /* completes "cannot" */
	char **losses; /* one line for each volume */
};

static void restore_clear(struct restore *restore)
{
	filling_clear(&restore->filling);
	inventory_clear(&restore->inventory);
	strv_free(restore->losses);
	free(restore->what);
}

/* Takes ownership of `what`. The deploy is refused if the namespace changes after this. */
static int begin(struct restore *restore, struct ployzctl *ctl,
		 const struct deploy_options *options, const char *ns, char *what)
{
	int code = lookup_states(ctl, ns, NULL, &restore->inventory);

	restore->what = what;
	restore->options = *options;
	restore->filling.task = (struct deploy_task){ .ctl = ctl,
						      .options = &restore->options,
						      .verb = VERB_RESTORE,
						      .subject = SUBJECT_VOLUME_RESTORE };
	if (!code)
		restore->options.plan_seq = lookup_sequence(&restore->inventory, ns);
	return code;
}

static void add(struct restore *restore, const struct inventory_item *snapshot, const char *machine)
{
	const struct inventory_item *record =
		inventory_record(&restore->inventory, snapshot->volume);
	const struct capture *capture = snapshot->copy->capture;
	_cleanup_free_ char *age = age_of(capture->taken, time_now_usec());

	filling_add(&restore->filling, snapshot, machine);
	strv_push(
		&restore->losses,
		xasprintf("volume %s/%s returns to its data of %s (%s old, %s) and loses all later "
			  "writes%s%s",
			  snapshot->ns, snapshot->volume, capture->taken ? capture->taken : "-",
			  age ? age : "-", capture->name,
			  record && record->copy ? "; its current data is kept until it is pruned, "
						   "on machine "
						 : "",
			  record && record->copy ? record->machine : ""));
}

/* The volume stays on its machine, unless that has been removed. */
static int add_in_place(struct restore *restore, const struct inventory_item *snapshot)
{
	const struct inventory_item *record =
		inventory_record(&restore->inventory, snapshot->volume);
	_cleanup_free_ char *hint = NULL;

	if (!record || record->state != ITEM_UNREACHABLE) {
		add(restore, snapshot,
		    record && record->state != ITEM_LOST ? record->machine : snapshot->machine);
		return 0;
	}
	hint = xasprintf("start that machine; if it is dead, use `ployzctl migrate NS/SERVICE "
			 "--from-standby`, or first run `ployzctl machine rm "
			 "--force %s`",
			 record->machine);
	return session_refuse(FAILURE_UNREACHABLE, hint,
			      "cannot %s: machine %s, which has volume %s, does not answer",
			      restore->what, record->machine, record->volume);
}

static int finish(struct restore *restore, const char *question)
{
	bool dry_run = restore->filling.task.dry_run;
	int code = filling_plan(&restore->filling);

	if (code)
		return code;
	for (char **line = restore->losses; line && *line; line++)
		terminal_line(stderr, "%s", *line);
	if (dry_run || !session_confirm(restore->options.yes, question, restore->what, &code))
		return code;
	return filling_submit(&restore->filling);
}

/* A machine that does not answer may have what was not found. */
static int not_found(const struct restore *restore, const char *ns, const char *hint,
		     const char *reason)
{
	_cleanup_free_ char *list =
		xasprintf("run `ployzctl volume ls %s` to list the snapshots", ns);

	lookup_report_silent(&restore->inventory, NULL, NEXT_STATUS);
	return session_refuse(FAILURE_NOT_FOUND, hint ? hint : list, "cannot %s: %s", restore->what,
			      reason);
}

/* --- volume restore */

static const struct config_row rows[] = {
	{ "yes", CONFIG_BOOL, offsetof(struct deploy_options, yes), NULL, NULL,
	  "do not ask for confirmation", 0, 0 },
	{ "why", CONFIG_STRING, offsetof(struct deploy_options, why), NULL, "TEXT",
	  "reason, stored with the revision", 0, 0 },
	CONFIG_END,
};

/* A machine that does not answer may have a part of the snapshot. */
static int check_others(struct restore *restore, const char *name)
{
	for (size_t i = 0; i < restore->inventory.n_items; i++) {
		const struct inventory_item *item = &restore->inventory.items[i];

		if (!item->record ||
		    inventory_snapshot(&restore->inventory, item->volume, name, NULL))
			continue;
		if (item->state == ITEM_UNREACHABLE)
			return session_refuse(
				FAILURE_UNREACHABLE,
				"start that machine, or restore single volumes with NS/VOLUME",
				"cannot %s: machine %s, which has volume %s, does not answer",
				restore->what, item->machine, item->volume);
		strv_push(&restore->losses,
			  xasprintf("volume %s/%s has no such snapshot, and keeps its current data",
				    item->ns, item->volume));
	}
	return 0;
}

static int restore_named(struct ployzctl *ctl, const struct deploy_options *options, const char *ns,
			 const char *volume, const char *name)
{
	_cleanup_(restore_clear) struct restore restore = { 0 };
	const struct inventory *inventory = &restore.inventory;
	int code = begin(&restore, ctl, options, ns,
			 xasprintf("restore %s%s%s from snapshot %s", ns, volume ? "/" : "",
				   volume ? volume : "", name));

	for (size_t i = 0; !code && i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];

		if ((!volume || streq(item->volume, volume)) &&
		    item == inventory_snapshot(inventory, item->volume, name, NULL))
			code = add_in_place(&restore, item);
	}
	if (!code && !restore.losses)
		code = not_found(&restore, ns, NULL, "there is no such snapshot");
	if (!code && !volume)
		code = check_others(&restore, name);
	if (!code)
		code = filling_redeploy(&restore.filling, inventory, ns, restore.what);
	return code ? code : finish(&restore, "Stop the services, and replace their data?");
}

int verb_volume_restore(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_free_ char *ns = NULL, *volume = NULL;
	struct deploy_options options = { 0 };
	CLEANUP_OPTIONS(rows, &options);
	int code = arguments_take(ctl, "volume restore", rows, NULL, &options, argc, argv, 2, 2,
				  &words);

	if (!code)
		code = lookup_target(words[0], &ns, &volume);
	if (!code)
		code = session_open(ctl);
	return code ? MAX2(code, 0) : restore_named(ctl, &options, ns, volume, words[1]);
}

/* --- rollback --with-data */

/* Of several attempts to replace the revision, the last has the most data. */
static const char *last_snapshot_of(const struct inventory *inventory, int64_t revision)
{
	const struct volume_copy *found = NULL;

	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];
		const struct capture *capture =
			item->state == ITEM_SNAPSHOT ? item->copy->capture : NULL;

		if (capture && capture->kind == CAPTURE_DEPLOY && capture->revision == revision &&
		    (!found || descent_is_newer(item->copy, found)))
			found = item->copy;
	}
	return found ? found->capture->name : NULL;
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

static bool is_mounted(const struct manifest *manifest, const char *volume)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		if (service_mounts(&manifest->services[i], volume))
			return true;
	return false;
}

static int add_of_revision(struct restore *restore, const struct release *release,
			   const struct release *current, const char *name,
			   const struct volume *volume)
{
	const struct inventory_item *item =
		inventory_snapshot(&restore->inventory, volume->name, name, NULL);
	_cleanup_free_ char *reason = xasprintf("volume %s lacks snapshot %s", volume->name, name);

	if (item)
		return add_in_place(restore, item);
	if (volume->snapshot == SNAPSHOT_BEFORE_DEPLOY &&
	    is_mounted(release->manifest, volume->name) &&
	    (!current || is_mounted(current->manifest, volume->name)))
		return not_found(restore, release->ns, NULL, reason);
	strv_push(&restore->losses, xasprintf("volume %s/%s has no such snapshot, and keeps its "
					      "current data",
					      release->ns, volume->name));
	return 0;
}

int restore_revision(struct ployzctl *ctl, const struct deploy_options *options,
		     const struct release *release, int64_t to, const struct release *current)
{
	_cleanup_(restore_clear) struct restore restore = { 0 };
	struct deploy_task *task = &restore.filling.task;
	int code = begin(&restore, ctl, options, release->ns,
			 xasprintf("roll back namespace %s to revision %lld with its data",
				   release->ns, (long long)to));
	const char *name = code ? NULL : last_snapshot_of(&restore.inventory, to);

	for (size_t i = 0; name && !code && i < release->manifest->n_volumes; i++)
		code = add_of_revision(&restore, release, current, name,
				       &release->manifest->volumes[i]);
	if (!code && !task->n_fills)
		code = not_found(&restore, release->ns, NULL,
				 "no deploy with `snapshot: before-deploy` has left a snapshot of "
				 "that revision");
	if (code)
		return code;
	name_earlier(&restore, to, name);
	task->verb = "rollback";
	task->manifest = release->manifest;
	task->digests = &release->digests;
	task->to = to;
	return finish(&restore, "Roll back the services and their data?");
}

/* --- migrate --from-standby */

/* Returns the unshared volumes of the service and of all that share one with it. */
static char **volumes_with(const struct manifest *manifest, const struct service *service)
{
	char **names = NULL;

	for (size_t round = 0; round <= manifest->n_services; round++)
		for (size_t i = 0; i < manifest->n_services; i++) {
			const struct service *other = &manifest->services[i];
			bool joined = other == service;

			for (char **name = names; name && *name; name++)
				joined |= service_mounts(other, *name);
			for (size_t j = 0; joined && j < manifest->n_volumes; j++)
				if (manifest->volumes[j].mode != VOLUME_SHARED &&
				    service_mounts(other, manifest->volumes[j].name))
					strv_push_unique(&names,
							 xstrdup(manifest->volumes[j].name));
		}
	return names;
}

/* The newest standby of the first volume chooses the machine, unless the operator has. */
static int add_standby(struct restore *restore, const char *ns, const char *service,
		       const char *volume, const char **machine)
{
	const struct inventory_item *record = inventory_record(&restore->inventory, volume);
	const struct inventory_item *item =
		inventory_snapshot(&restore->inventory, volume, STANDBY_NAME, *machine);
	_cleanup_free_ char *reason =
		xasprintf("volume %s has no standby%s%s", volume, *machine ? " on machine " : "",
			  *machine ? *machine : "");
	_cleanup_free_ char *hint = xasprintf(
		"to keep all its data, run `ployzctl migrate %s/%s --to MACHINE`", ns, service);

	if (record && volume_copy_is_complete(record->copy))
		return session_refuse(FAILURE_REFUSED, hint,
				      "cannot %s: machine %s answers, and has volume %s",
				      restore->what, record->machine, volume);
	if (!item)
		return not_found(restore, ns, NULL, reason);
	*machine = item->machine;
	add(restore, item, item->machine);
	return 0;
}

int restore_standby(struct ployzctl *ctl, const struct deploy_options *options, const char *ns,
		    const char *service, const char *machine, bool dry_run)
{
	_cleanup_(restore_clear) struct restore restore = { 0 };
	_cleanup_(strv_freep) char **volumes = NULL;
	_cleanup_free_ char *show = xasprintf("run `ployzctl ns show %s`", ns);
	const struct manifest *manifest;
	int code = begin(&restore, ctl, options, ns,
			 xasprintf("continue service %s/%s on a standby", ns, service));

	if (!code)
		code = filling_redeploy(&restore.filling, &restore.inventory, ns, restore.what);
	if (code)
		return code;
	manifest = restore.filling.release->manifest;
	volumes = volumes_with(manifest, manifest_service(manifest, service));
	if (!volumes)
		return session_refuse(FAILURE_NOT_FOUND, show, "cannot %s: %s", restore.what,
				      manifest_service(manifest, service)
					      ? "it mounts no volume that can have one"
					      : "there is no such service");
	if (machine)
		machine = lookup_machine(&restore.inventory, machine);
	for (char **volume = volumes; !code && *volume; volume++)
		code = add_standby(&restore, ns, service, *volume, &machine);
	restore.filling.task.dry_run = dry_run;
	return code ? code : finish(&restore, "Continue with the data of the standby?");
}
