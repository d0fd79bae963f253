/* Chooses the revision that a restore deploys, and the backup of each volume and image. */
#include "ployzctl/data/offsite/restore.h"

void restoration_clear(struct restoration *restoration)
{
	for (size_t i = 0; i < restoration->n_volumes; i++) {
		free(restoration->volumes[i].name);
		free(restoration->volumes[i].label);
	}
	free(restoration->volumes);
	free(restoration->label);
	free(restoration->detached);
	manifest_free(restoration->manifest);
	lineage_free(restoration->lineage);
	plan_free(restoration->plan);
	strv_free(restoration->notes);
	pairs_free(&restoration->digests);
	pairs_free(&restoration->references);
}

bool restoration_keeps_revision(const struct restoration *restoration)
{
	return restoration->volume || restoration->failover;
}

const struct part *restoration_image(const struct restoration *restoration, const char *service)
{
	const struct head *head = restoration_keeps_revision(restoration)
					  ? restoration->head
					  : restoration->saved->head;
	const struct head_service *committed = head ? head_service(head, service) : NULL;

	if (!committed)
		return NULL;
	return catalogue_image(restoration->saved, committed->digest)
		       ?: catalogue_image(restoration->latest, committed->digest);
}

static void pin_images(struct restoration *restoration, const struct head *head)
{
	for (size_t i = 0; head && i < head->n_services; i++) {
		const struct head_service *service = &head->services[i];

		if (service->digest)
			pairs_add(&restoration->digests, service->name, service->digest);
		if (service->reference)
			pairs_add(&restoration->references, service->name, service->reference);
	}
}

static void begin(struct restoration *restoration, const struct inventory *inventory,
		  const struct catalogue *catalogue, const char *ns)
{
	const struct snapshot_head *at = NULL;

	restoration->catalogue = catalogue;
	restoration->saved = restoration->latest = catalogue_namespace(catalogue, ns);
	if (!restoration->ns)
		restoration->ns = restoration->saved->head->ns;
	restoration->label = xasprintf(RESTORATION_LABEL "%s", catalogue->id);
	at = snapshot_head(inventory->snapshot, restoration->ns);
	restoration->head = at ? at->head : NULL;
	restoration->sequence = lookup_sequence(inventory, restoration->ns);
}

static struct manifest *manifest_of(const struct release *release, const char *ns)
{
	struct manifest *manifest = NULL;

	if (release)
		return codec_copy(&manifest_schema, release->manifest);
	manifest = codec_new(&manifest_schema);
	manifest->ns = xstrdup(ns);
	return manifest;
}

/* --- volumes */

/* Adds a volume's part to the restoration. In the restore of a namespace all volumes get the same
 * label, by which a repeated command recognises the earlier imports. */
static void add_part(const struct backup_source *source, struct restoration *restoration,
		     const struct catalogue *catalogue, const struct part *part)
{
	*array_add(restoration->volumes, restoration->n_volumes) = (struct restored_volume){
		.name = xstrdup(part->name),
		.catalogue = catalogue,
		.part = part,
		.epoch = restoration_epoch(source, catalogue, restoration->saved->head->ns, part),
		.label = restoration_keeps_revision(restoration)
				 ? xasprintf(RESTORATION_LABEL "%s", catalogue->id)
				 : xstrdup(restoration->label),
	};
}

static void note_identity(const struct backup_source *source, struct restoration *restoration,
			  const struct catalogue *catalogue, const struct part *part)
{
	const int64_t epoch =
		restoration_epoch(source, catalogue, restoration->saved->head->ns, part);
	const struct head_volume *record =
		restoration->head ? head_volume(restoration->head, part->name, NULL) : NULL;

	if (record && epoch && ancestry_of_epoch(record, epoch) == ANCESTRY_EARLIER)
		strv_push(&restoration->notes,
			  xasprintf("warning: volume %s was created or imported after backup %lld, "
				    "which may have unrelated data",
				    part->name, (long long)catalogue->number));
}

static int add_from(struct backup_source *source, struct restoration *restoration,
		    const struct listed_backup *backup, const char *volume, struct failure *failure)
{
	const char *ns = restoration->saved->head->ns;
	const struct catalogue *catalogue = NULL;
	const struct part *part = NULL;
	const int r = source_read(source, backup, ns, &catalogue, failure);

	if (r < 0)
		return r;
	part = catalogue_volume(catalogue_namespace(catalogue, ns), volume);
	if (!part)
		return failure_set(
			failure, FAILURE_NOT_FOUND, "use an earlier backup with --at",
			"cannot restore volume %s/%s: the catalogue of backup %lld lacks it", ns,
			volume, (long long)backup->number);
	add_part(source, restoration, catalogue, part);
	note_identity(source, restoration, catalogue, part);
	return 0;
}

/* --- a namespace */

/* Adds to the plan why the backup may not be the one that the operator expects. */
static void note_choice(const struct backup_source *source, struct restoration *restoration)
{
	const char *ns = restoration->saved->head->ns;
	const struct listed_backup *newest = backup_list_find(&source->list, NULL, source->at_s);
	const struct listed_backup *serving =
		backup_list_find_serving(&source->list, ns, source->at_s);
	_cleanup_free_ char *time = serving ? offsite_time(serving->began_s) : NULL;

	if (strv_contains(newest->failed, ns))
		strv_push(&restoration->notes,
			  xasprintf("backup %lld is newer, but lacks this namespace",
				    (long long)newest->number));
	if (serving && !restoration->saved->release)
		strv_push(&restoration->notes,
			  xasprintf("this backup has no services; for the last one that has, add "
				    "--at %s",
				    time));
}

static void note_whole_backup(const struct backup_source *source, struct restoration *restoration)
{
	const char *ns = restoration->saved->head->ns;
	_cleanup_free_ char *prefix = xasprintf("%s/", ns), *time = NULL;
	const struct listed_backup *backup = NULL;
	int64_t at_s = restoration->catalogue->began_s;

	while (!time && (backup = backup_list_find(&source->list, ns, at_s - 1))) {
		bool whole = true;

		for (char **lost = backup->lost; lost && *lost; lost++)
			whole &= !str_starts(*lost, prefix);
		at_s = backup->began_s;
		if (whole)
			time = offsite_time(at_s);
	}
	if (time)
		strv_push(&restoration->notes, xasprintf("for the last backup that has all volumes "
							 "of one instant, add --at %s",
							 time));
}

/* Takes a volume that the namespace's backup lacks from an earlier backup, or adds a note that
 * explains why not. */
static int add_lacking(struct backup_source *source, const struct inventory *inventory,
		       struct restoration *restoration, const char *volume, struct failure *failure)
{
	const struct listed_backup *backup =
		restoration_lacking_backup(source, inventory, restoration, volume);

	if (backup)
		return add_from(source, restoration, backup, volume, failure);
	if (restoration_has_data(inventory, restoration->ns, volume))
		strv_push(&restoration->notes,
			  xasprintf("volume %s keeps its present data", volume));
	else
		strv_push(&restoration->notes,
			  xasprintf("no earlier backup has volume %s", volume));
	return 0;
}

int restoration_choose_namespace(struct backup_source *source, const struct inventory *inventory,
				 const char *ns, struct restoration *restoration)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct catalogue *catalogue = NULL;
	const struct saved_namespace *saved = NULL;

	if (source_catalogue(source, ns, &catalogue, &failure) < 0)
		return await_report(source->repository.ctl, &failure);
	begin(restoration, inventory, catalogue, ns);
	saved = restoration->saved;
	restoration->manifest = manifest_of(saved->release, ns);
	restoration->lineage = codec_copy(&lineage_schema, saved->head->lineage);
	while (restoration->lineage && restoration->lineage->n_volumes)
		codec_clear(&fill_schema,
			    &restoration->lineage->volumes[--restoration->lineage->n_volumes]);
	pin_images(restoration, saved->head);
	note_choice(source, restoration);
	for (size_t i = 0; i < saved->n_volumes; i++)
		add_part(source, restoration, catalogue, &saved->volumes[i]);
	if (strv_count(saved->lost))
		note_whole_backup(source, restoration);
	for (char **volume = saved->lost; volume && *volume; volume++)
		if (add_lacking(source, inventory, restoration, *volume, &failure) < 0)
			return await_report(source->repository.ctl, &failure);
	return 0;
}

/* --- one volume */

static int take_committed(struct ployzctl *ctl, struct inventory *inventory,
			  struct restoration *restoration)
{
	const struct head *head = restoration->head;
	_cleanup_(release_freep) struct release *release = NULL;
	_cleanup_free_ char *what =
		xasprintf("restore volume %s/%s", restoration->ns, restoration->volume);
	int code = 0;

	if (head && head->n_services)
		code = filling_release(ctl, head, what, &release);
	else if (head)
		inventory_read_release(ctl, head, inventory);
	restoration->manifest = manifest_of(
		release ?: map_get(&inventory->releases, restoration->ns), restoration->ns);
	pin_images(restoration, head);
	return code;
}

static int add_companions(struct backup_source *source, const struct inventory *inventory,
			  struct restoration *restoration, struct failure *failure)
{
	_cleanup_(strv_freep) char **group =
		restore_placement_group(restoration->manifest, restoration->volume);
	int r = 0;

	for (char **name = group; r == 0 && *name; name++) {
		const struct listed_backup *backup =
			restoration_companion_backup(source, inventory, restoration, *name);

		if (backup)
			r = add_from(source, restoration, backup, *name, failure);
	}
	return r;
}

static int refuse_volume(const struct backup_source *source, const char *ns, const char *volume)
{
	const struct listed_backup *backup = backup_list_find(&source->list, ns, source->at_s);
	_cleanup_free_ char *prefix = xasprintf("%s/", ns);
	_cleanup_(strbuf_clear) struct strbuf hint = STRBUF_INIT;

	for (char **name = backup ? backup->volumes : NULL; name && *name; name++)
		if (str_starts(*name, prefix))
			strbuf_printf(&hint, "%s %s",
				      hint.size ? "," : "name one of the saved volumes:", *name);
	return session_refuse(FAILURE_NOT_FOUND,
			      hint.size ? hint.text : "list the backups with `ployzctl offsite ls`",
			      "cannot restore volume %s/%s: no backup%s has it", ns, volume,
			      source->at_s == INT64_MAX ? "" : " until that time");
}

int restoration_choose_volume(struct backup_source *source, struct inventory *inventory,
			      const char *ns, struct restoration *restoration)
{
	struct ployzctl *ctl = source->repository.ctl;
	const char *volume = restoration->volume;
	const struct inventory_item *item = restoration_item(inventory, ns, volume);
	const struct listed_backup *own =
		backup_list_find_volume(&source->list, ns, volume, source->at_s);
	const struct listed_backup *newest = backup_list_find(&source->list, ns, INT64_MAX) ?: own;
	const bool unsaved = item && item->record->unsaved;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct catalogue *catalogue = NULL, *latest = NULL;
	int code = 0;

	if (!restoration_wants_backup(source, item))
		own = NULL;
	if (!own && !unsaved)
		return refuse_volume(source, ns, volume);
	if (source_read(source, own ?: newest, ns, &catalogue, &failure) < 0)
		return await_report(ctl, &failure);
	begin(restoration, inventory, catalogue, ns);
	/* Only warns if the newest backup cannot be read, so that --at can avoid a damaged
	 * backup. */
	if (source_read(source, newest, ns, &latest, &failure) == 0)
		restoration->latest = catalogue_namespace(latest, ns);
	else if (failure_is_set(&failure))
		strv_push(&restoration->notes, xasprintf("warning: %s", failure.message));
	failure_clear(&failure);
	code = take_committed(ctl, inventory, restoration);
	if (!code && ((own && add_from(source, restoration, own, volume, &failure) < 0) ||
		      add_companions(source, inventory, restoration, &failure) < 0))
		return await_report(ctl, &failure);
	return code;
}

/* --- a failover */

void restoration_begin_failover(struct restoration *restoration, const struct inventory *inventory,
				const struct risk_deploy *deploy)
{
	restoration->failover = deploy;
	restoration->ns = deploy->ns;
	restoration->head = snapshot_head(inventory->snapshot, deploy->ns)->head;
	restoration->sequence = lookup_sequence(inventory, deploy->ns);
	pin_images(restoration, restoration->head);
}

int restoration_add_backup(struct backup_source *source, struct restoration *restoration,
			   const struct fill *fill, struct failure *failure)
{
	const char *ns = restoration->ns, *volume = fill ? fill->volume : NULL;
	const struct listed_backup *backup =
		fill && str_starts(fill->snapshot, RESTORATION_LABEL)
			? backup_list_find_newest(&source->list, ns, volume,
						  fill->snapshot + strlen(RESTORATION_LABEL))
			: backup_list_find(&source->list, ns, INT64_MAX);
	const int r = source_read(source, backup, ns, &restoration->catalogue, failure);

	if (r < 0)
		return r;
	restoration->saved = restoration->latest = catalogue_namespace(restoration->catalogue, ns);
	return volume ? add_from(source, restoration, backup, volume, failure) : 0;
}
