/* Brings back the volumes, the images and the services of one namespace.
 *
 * A volume that the cluster lacks is imported. One that it has gets a snapshot with the backup's
 * data while its services run; one deploy then replaces the code and the data, and keeps the old
 * copies. A repeated command finds both kinds by their label. */
#include "ployzctl/offsite/download.h"
#include "ployzctl/offsite/restore.h"

/* --- what the cluster already has */

/* Sets *ret to the label (owned by the caller) of the restore that has made the volume, unless a
 * revision has had services since. */
static int unused_label(struct ployzctl *ctl, const struct inventory *inventory,
			const struct head *head, const struct head_volume *record, char **ret)
{
	_cleanup_(history_clear) struct history history = { 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct volume_move *made = NULL;

	if (inventory_read_history(ctl, inventory->snapshot, head->ns, record->name, &history,
				   &failure) < 0)
		return await_report(ctl, &failure);
	for (size_t i = 0; i < history.n_moves; i++)
		if (history.moves[i]->generation == record->generation &&
		    streq(history.moves[i]->to, record->machine))
			made = history.moves[i];
	if (!made || !made->source || !str_starts(made->source, RESTORATION_LABEL))
		return 0;
	for (size_t i = history.n_heads; i-- > 0 && !history.heads[i].head->n_services;)
		if (!*ret && streq(history.heads[i].head->deploy, made->deploy))
			*ret = xstrdup(made->source);
	return 0;
}

int restoration_is_unused(struct ployzctl *ctl, const struct inventory *inventory,
			  const struct head *head, const char *label, bool *ret)
{
	int code = 0;

	*ret = !head->n_services;
	for (size_t i = 0; !code && *ret && i < head->n_volumes; i++) {
		_cleanup_free_ char *own = NULL;

		code = unused_label(ctl, inventory, head, &head->volumes[i], &own);
		*ret = own && (!label || streq(own, label));
	}
	return code;
}

/* Returns the snapshot with the backup's data or, without `label`, the record; or NULL. */
static const struct inventory_item *item_of(const struct inventory *inventory, const char *ns,
					    const char *volume, const char *label)
{
	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];

		if (!streq(item->ns, ns) || !streq(item->volume, volume))
			continue;
		if (label ? item->state == ITEM_SNAPSHOT && !item->copy->absent &&
				    streq(item->copy->capture->name, label)
			  : item->record != NULL)
			return item;
	}
	return NULL;
}

static int survey_volume(struct ployzctl *ctl, const struct inventory *inventory,
			 const struct restoration *restoration, struct restored_volume *volume)
{
	const char *name = volume->part->name;
	const struct inventory_item *record = item_of(inventory, restoration->ns, name, NULL);
	const struct inventory_item *staged =
		item_of(inventory, restoration->ns, name, restoration->label);
	_cleanup_free_ char *label = NULL;
	int code = 0;

	if (record && record->state == ITEM_LIVE && !restoration->head->n_services)
		code = unused_label(ctl, inventory, restoration->head, record->record, &label);
	if (record && streq(label, restoration->label)) {
		*volume = (struct restored_volume){ .part = volume->part,
						    .present = true,
						    .machine = record->machine };
		return code;
	}
	/* An import would give the running revision the data of another. */
	if (record || (restoration->head && restoration->head->n_services &&
		       manifest_volume(restoration->manifest, name)))
		volume->arrival = ARRIVAL_SNAPSHOT;
	/* A volume stays on its machine while that answers. */
	if (volume->arrival == ARRIVAL_SNAPSHOT && staged &&
	    !(record && record->copy && !streq(record->machine, staged->machine))) {
		volume->present = true;
		volume->machine = staged->machine;
	}
	return code;
}

int restoration_survey(struct ployzctl *ctl, const struct inventory *inventory,
		       struct restoration *restoration)
{
	int code = 0;

	restoration->volumes =
		xcalloc(restoration->saved->n_volumes + 1, sizeof(*restoration->volumes));
	for (size_t i = 0; i < restoration->saved->n_volumes; i++)
		restoration->volumes[i].part = &restoration->saved->volumes[i];
	for (size_t i = 0; !code && i < restoration->saved->n_volumes; i++)
		code = survey_volume(ctl, inventory, restoration, &restoration->volumes[i]);
	return code;
}

/* --- volumes */

static void remove_snapshots(struct ployzctl *ctl, const struct restoration *restoration,
			     const struct inventory *inventory)
{
	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_free_ char *command = NULL;

		if (item->state != ITEM_SNAPSHOT ||
		    !streq(item->copy->capture->name, restoration->label) ||
		    deletion_remove_copy(ctl, item, &failure) == 0)
			continue;
		command = inventory_rm_command(item);
		terminal_line(stderr,
			      "warning: snapshot %s of volume %s/%s stays: %s; run `ployzctl %s`",
			      restoration->label, item->ns, item->volume,
			      failure.message ?: "interrupted", command);
	}
}

/* Removes what has arrived of a backup that cannot be read to its end. */
static void discard(struct ployzctl *ctl, const struct restoration *restoration)
{
	_cleanup_(deletion_clear) struct deletion deletion = { .ctl = ctl, .ns = restoration->ns };

	if (lookup_copies(ctl, restoration->ns, NULL, INVENTORY_STATES, &deletion.inventory))
		return;
	remove_snapshots(ctl, restoration, &deletion.inventory);
	deletion.sequence = restoration->sequence;
	for (size_t i = 0; i < restoration->saved->n_volumes; i++) {
		const struct restored_volume *volume = &restoration->volumes[i];
		const struct inventory_item *record =
			item_of(&deletion.inventory, restoration->ns, volume->part->name, NULL);

		if (record && volume->imported)
			*array_add(deletion.targets, deletion.n_targets) = record;
	}
	if (deletion.n_targets)
		deletion_run(&deletion);
}

static int report_unreadable(struct ployzctl *ctl, const struct restoration *restoration,
			     const char *kind, const struct part *part,
			     const struct download_fault *fault)
{
	_cleanup_free_ char *before = offsite_time(restoration->catalogue->began_s - 1);
	_cleanup_free_ char *hint = xasprintf(
		NEXT_REPEAT "; if that fails too, use an earlier backup with --at %s", before);

	if (!failure_is_set(&fault->failure))
		return 0;
	if (fault->damaged)
		discard(ctl, restoration);
	return session_refuse(FAILURE_FAILED, fault->damaged ? hint : fault->failure.hint,
			      "cannot read %s %s of backup %lld: %s", kind, part->name,
			      (long long)restoration->catalogue->number, fault->failure.message);
}

static int import_volume(const struct repository *repository, struct restoration *restoration,
			 struct restored_volume *volume)
{
	struct ployzctl *ctl = repository->ctl;
	_cleanup_(download_fault_clear) struct download_fault fault = { 0 };
	struct capture snapshot = { .kind = CAPTURE_MANUAL,
				    .name = restoration->label,
				    .taken = restoration->saved->taken };
	struct volume_change change = { .volumes = (char *[]){ volume->part->name, NULL },
					.machine = (char *)volume->machine,
					.source = restoration->label };
	struct deploy_request request = { .ns = (char *)restoration->ns,
					  .why = ctl->options.why,
					  .plan_seq = restoration->sequence,
					  .change = &change };
	struct submitted submitted;

	if (volume->arrival == ARRIVAL_SNAPSHOT)
		change.snapshot = &snapshot;
	submitted = download_volume(repository, volume->part, &request, &fault);
	if (submitted.succeeded) {
		volume->imported = volume->arrival == ARRIVAL_IMPORT;
		restoration->sequence = submitted.sequence ?: restoration->sequence;
		return 0;
	}
	return report_unreadable(ctl, restoration, "volume", volume->part, &fault)
		       ?: submitted.code;
}

int restoration_volumes(const struct repository *repository, struct restoration *restoration)
{
	int code = 0;

	for (size_t i = 0; !code && i < restoration->saved->n_volumes; i++) {
		if (repository->ctl->signalled)
			return EXIT_INTERRUPTED;
		if (!restoration->volumes[i].present)
			code = import_volume(repository, restoration, &restoration->volumes[i]);
	}
	return code;
}

/* --- images */

/* Sets *ret_id to the image's id on the first of the machines that has it, or leaves it NULL. */
static int find_image(struct ployzctl *ctl, char *const *machines, const char *ns,
		      const char *image, char **ret_id)
{
	const struct agent_list request = { .images = (char *[]){ (char *)image, NULL },
					    .images_of = (char *)ns };
	_cleanup_(answers_clear) struct answers answers = { 0 };

	if (await_machines(ctl, SUBJECT_AGENT_LIST, machines, &request, CHANGE_USEC, &answers) < 0)
		return await_report(ctl, NULL);
	for (size_t i = 0; !*ret_id && i < answers.count; i++) {
		const struct agent_listed *listed = answers.items[i].value;

		if (listed && listed->n_images)
			*ret_id = xstrdup(listed->images[0].digest);
	}
	return 0;
}

static int send_image(const struct repository *repository, const struct restoration *restoration,
		      const struct part *part, const char *name, const char *machine)
{
	_cleanup_(download_fault_clear) struct download_fault fault = { 0 };
	const int code = download_image(repository, part, name, machine, &fault);

	return report_unreadable(repository->ctl, restoration, "image", part, &fault) ?: code;
}

/* One image of the backup. */
struct providing {
	const struct repository *repository;
	const struct restoration *restoration;
	char *const *machines; /* all of them */
	const struct part *part;
	const char *wanted; /* its name in the manifest */
	char *id;	    /* the one to deploy; another image store gives an image another id */
};

/* Loads the image on `machine`, unless one of `holders` has it. A name that the cluster has keeps
 * its meaning. */
static int provide_image(struct providing *image, char *const *holders, const char *machine)
{
	struct ployzctl *ctl = image->repository->ctl;
	const char *ns = image->restoration->ns, *known = image->id ?: image->part->name;
	_cleanup_free_ char *found = NULL, *taken = NULL, *name = NULL;
	int code = find_image(ctl, holders, ns, known, &found);

	if (found && !image->id)
		image->id = xstrdup(known);
	if (code || found)
		return code;
	code = find_image(ctl, image->machines, ns, image->wanted, &taken);
	if ((taken && !streq(taken, known)) || strchr(image->wanted, '@') ||
	    image_is_id(image->wanted))
		name = transfer_image_name(image->part->name);
	else
		name = xstrdup(image->wanted);
	code = code
		       ?: send_image(image->repository, image->restoration, image->part, name,
				     machine);
	return code
		       ?: find_image(ctl, (char *const[]){ (char *)machine, NULL }, ns, name,
				     &image->id);
}

/* A deploy copies no image of a service that has `pull: never`. */
static int provide_service(struct providing *image, const struct layout *layout,
			   const struct service *spec)
{
	_cleanup_(strv_freep) char **hosts = NULL;
	int code = 0;

	if (spec->pull == PULL_NEVER)
		hosts = layout_hosts(layout, image->restoration, spec);
	if (!hosts)
		return provide_image(image, image->machines, image->repository->ctl->machine);
	for (char **host = hosts; !code && *host; host++)
		code = provide_image(image, (char *const[]){ *host, NULL }, *host);
	return code;
}

int restoration_images(const struct repository *repository, const struct layout *layout,
		       struct restoration *restoration)
{
	const struct saved_namespace *saved = restoration->saved;
	_cleanup_(strv_freep) char **machines = snapshot_machines(layout->inventory->snapshot);
	_cleanup_(pairs_free) struct pairs provided = { NULL, 0 };

	for (size_t i = 0; i < restoration->manifest->n_services; i++) {
		const struct service *spec = &restoration->manifest->services[i];
		const struct head_service *service = head_service(saved->head, spec->name);
		const struct part *part = service ? catalogue_image(saved, service->digest) : NULL;
		const char *earlier = part ? pairs_get(&provided, part->name) : NULL;
		struct providing image = { repository, restoration, machines,
					   part,       spec->image, xstrdup(earlier) };
		const int code = part ? provide_service(&image, layout, spec) : 0;
		_cleanup_free_ char *id = image.id;

		if (code)
			return code;
		if (part && id && !earlier)
			pairs_add(&provided, part->name, id);
		if (service && service->digest)
			pairs_add(&restoration->digests, spec->name, id ?: service->digest);
		if (service && service->reference && !part)
			pairs_add(&restoration->references, spec->name, service->reference);
	}
	return 0;
}

/* --- the deploy */

static int add_fills(const struct restoration *restoration, const struct inventory *inventory,
		     struct filling *filling)
{
	for (size_t i = 0; i < restoration->saved->n_volumes; i++) {
		const struct restored_volume *volume = &restoration->volumes[i];
		const struct inventory_item *item = inventory_snapshot(
			inventory, volume->part->name, restoration->label, volume->machine);

		if (volume->arrival != ARRIVAL_SNAPSHOT)
			continue;
		if (!item)
			return lookup_no_snapshot(inventory, restoration->ns, volume->part->name,
						  restoration->label);
		filling_add(filling, item, volume->machine, true);
	}
	return 0;
}

int restoration_services(struct ployzctl *ctl, struct restoration *restoration)
{
	_cleanup_(inventory_clear) struct inventory inventory = { 0 };
	_cleanup_(filling_clear) struct filling filling = {
		.task = { .ctl = ctl,
			  .verb = VERB_RECOVER,
			  .subject = SUBJECT_RECOVER,
			  .manifest = restoration->manifest,
			  .digests = &restoration->digests,
			  .references = &restoration->references,
			  .backup = restoration->catalogue->id,
			  .approved = true,
			  .plan_seq = restoration->sequence },
	};
	struct deploy_task *task = &filling.task;
	int code = lookup_copies(ctl, restoration->ns, NULL, INVENTORY_STATES, &inventory)
			   ?: add_fills(restoration, &inventory, &filling);

	if (code)
		return code;
	if (!task->n_fills && !restoration->manifest->n_services &&
	    !(restoration->head && restoration->head->n_services)) {
		restoration->done = true;
		return 0;
	}
	/* A namespace that exists stays what it is. */
	if (!task->n_fills && !(restoration->head && restoration->head->n_services))
		task->lineage = restoration->lineage;
	code = filling_plan(&filling) ?: deploy_task_submit(task);
	restoration->done = task->committed;
	if (restoration->done && !ctl->ended)
		remove_snapshots(ctl, restoration, &inventory);
	return code;
}
