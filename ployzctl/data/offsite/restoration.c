/* Brings back the volumes, the images and the services of one namespace.
 *
 * A volume that the cluster lacks is imported. One that it has gets a snapshot with the backup's
 * data while its services run; one deploy then replaces the code and the data, and keeps the old
 * copies. A repeated command finds both kinds by their label. */
#include "ployzctl/data/offsite/download.h"
#include "ployzctl/data/offsite/restore.h"

#define TAR_RECORD_BYTES 10240

/* --- what the cluster already has */

/* Sets *ret to the label of the restore that has imported the volume, if no service has run since,
 * or else to NULL. The caller owns *ret. */
static int unused_label(struct ployzctl *ctl, const struct inventory *inventory,
			const struct head *head, const struct head_volume *record, char **ret)
{
	_cleanup_(history_clear) struct history history = { 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (inventory_read_history(ctl, inventory->snapshot, head->ns, record->name, &history,
				   &failure) < 0)
		return await_report(ctl, &failure);
	*ret = xstrdup(restoration_unused_label(&history, record));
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

static int survey_volume(struct ployzctl *ctl, const struct inventory *inventory,
			 const struct restoration *restoration, struct restored_volume *volume)
{
	const char *name = volume->name;
	const struct inventory_item *record = restoration_item(inventory, restoration->ns, name);
	_cleanup_free_ char *label = NULL;
	int code = 0;

	if (record && record->state == ITEM_LIVE && !restoration->head->n_services)
		code = unused_label(ctl, inventory, restoration->head, record->record, &label);
	volume->present = streq(label, volume->label);
	if (!volume->present && restoration_needs_snapshot(inventory, restoration, name))
		volume->arrival = ARRIVAL_SNAPSHOT;
	return code;
}

int restoration_survey(struct ployzctl *ctl, const struct inventory *inventory,
		       struct restoration *restoration)
{
	int code = 0;

	for (size_t i = 0; !code && i < restoration->n_volumes; i++)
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

		if (!restoration_owns_download(restoration, item) ||
		    deletion_remove_copy(ctl, item, &failure) == 0)
			continue;
		command = inventory_rm_command(item);
		terminal_line(stderr,
			      "warning: snapshot %s of volume %s/%s stays: %s; run `ployzctl %s`",
			      item->copy->capture->name, item->ns, item->volume,
			      failure.message ?: "interrupted", command);
	}
}

static const struct catalogue *catalogue_of(const struct restoration *restoration,
					    const struct part *part)
{
	for (size_t i = 0; i < restoration->n_volumes; i++)
		if (restoration->volumes[i].part == part)
			return restoration->volumes[i].catalogue;
	return restoration->catalogue;
}

/* Removes what has arrived of a backup that cannot be read to its end. */
static void discard(struct ployzctl *ctl, const struct restoration *restoration)
{
	_cleanup_(deletion_clear) struct deletion deletion = { .ctl = ctl, .ns = restoration->ns };

	if (lookup_copies(ctl, restoration->ns, NULL, INVENTORY_STATES, &deletion.inventory))
		return;
	remove_snapshots(ctl, restoration, &deletion.inventory);
	deletion.sequence = restoration->sequence;
	restoration_select_imported(restoration, &deletion);
	if (deletion.n_targets)
		deletion_run(&deletion);
}

static int report_unreadable(struct ployzctl *ctl, const struct restoration *restoration,
			     const char *kind, const struct part *part,
			     const struct download_fault *fault)
{
	const struct catalogue *catalogue = catalogue_of(restoration, part);
	_cleanup_free_ char *before = offsite_time(catalogue->began_s - 1);
	_cleanup_free_ char *hint = xasprintf(
		NEXT_REPEAT "; if that fails too, use an earlier backup with --at %s", before);

	if (!failure_is_set(&fault->failure))
		return 0;
	if (fault->damaged)
		discard(ctl, restoration);
	return session_refuse(FAILURE_FAILED, fault->damaged ? hint : fault->failure.hint,
			      "cannot read %s %s of backup %lld: %s", kind, part->name,
			      (long long)catalogue->number, fault->failure.message);
}

/* Imports an empty volume by sending zeros, which form a tar archive without members. */
static int send_empty(struct ployzctl *ctl, struct deploy_request *request)
{
	_cleanup_close_ int fd = restic_file(NULL);

	if (fd < 0 || ftruncate(fd, TAR_RECORD_BYTES) < 0)
		return session_refuse(FAILURE_FAILED, NEXT_REPEAT,
				      "cannot create a file in memory: %s",
				      strerror(fd < 0 ? -fd : errno));
	return archive_send(ctl, request, &(struct pump){ .direction = PUMP_SEND, .fd = fd }).code;
}

static int import_volume(const struct repository *repository, struct restoration *restoration,
			 struct restored_volume *volume)
{
	struct ployzctl *ctl = repository->ctl;
	_cleanup_(download_fault_clear) struct download_fault fault = { 0 };
	struct capture snapshot = { .kind = CAPTURE_MANUAL,
				    .name = volume->label,
				    .taken = volume->part ? catalogue_namespace(
								    volume->catalogue,
								    restoration->saved->head->ns)
								    ->taken
							  : NULL };
	struct volume_change change = { .volumes = (char *[]){ volume->name, NULL },
					.machine = (char *)volume->machine,
					.source = volume->label,
					.driver = volume->pooled ? VOLUME_BTRFS : VOLUME_AUTO };
	struct deploy_request request = { .ns = (char *)restoration->ns,
					  .why = ctl->options.why,
					  .plan_seq = restoration->sequence,
					  .change = &change };
	struct submitted submitted;

	if (volume->part && volume->part->marked)
		snapshot.mark = (char *)REWIND_OFFSITE;
	if (volume->arrival == ARRIVAL_SNAPSHOT)
		change.snapshot = &snapshot;
	if (!volume->part)
		return send_empty(ctl, &request);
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

	for (size_t i = 0; !code && i < restoration->n_volumes; i++) {
		if (repository->ctl->signalled)
			return EXIT_INTERRUPTED;
		if (!restoration->volumes[i].present)
			code = import_volume(repository, restoration, &restoration->volumes[i]);
		restoration->volumes[i].failed = code;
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
	char *const *machines; /* all that answer */
	const struct part *part;
	const char *wanted; /* its name in the manifest */
	char *id;	    /* the one to deploy; another image store gives an image another id */
};

/* Loads the image on `machine`, unless one of `holders` has it. Uses a generated name if the
 * cluster has another image under the manifest's name. */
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

static bool runs_on(const struct providing *image, const struct layout *layout, const char *machine)
{
	const struct machine_facts *facts =
		snapshot_machine_facts(layout->inventory->snapshot, machine);

	return !facts || arch_runs(facts->arch, image->part->arch);
}

/* Loads the image on one machine of its architecture. Loads nothing if there is no such machine,
 * because the deploy then pulls another image from the registry. */
static int provide_once(struct providing *image, const struct layout *layout)
{
	const char *loader = NULL;

	for (char *const *machine = image->machines; machine && *machine; machine++)
		if (runs_on(image, layout, *machine) &&
		    (!loader || streq(*machine, image->repository->ctl->machine)))
			loader = *machine;
	return loader ? provide_image(image, image->machines, loader) : 0;
}

/* Loads the image of a service with `pull: never` on each possible host, because a deploy does not
 * copy such an image. */
static int provide_service(struct providing *image, const struct layout *layout,
			   const struct service *spec)
{
	_cleanup_(strv_freep) char **hosts = NULL;
	int code = 0;

	if (spec->pull == PULL_NEVER)
		hosts = layout_hosts(layout, image->restoration, spec);
	if (!hosts)
		return provide_once(image, layout);
	for (char **host = hosts; !code && *host; host++)
		if (runs_on(image, layout, *host))
			code = provide_image(image, (char *const[]){ *host, NULL }, *host);
	return code;
}

/* Whether the deploy needs the service's image. The restore of one volume needs only the images of
 * the services whose slots change. */
static bool needs_image(const struct restoration *restoration, const char *service)
{
	const struct plan *plan = restoration->plan;

	if (restoration->failover)
		return strv_contains(restoration->failover->images, service);
	for (size_t i = 0; plan && i < plan->n_slots; i++)
		if (plan->slots[i].action != SLOT_KEEP && streq(plan->slots[i].service, service))
			return true;
	return !plan || !restoration->volume;
}

int restoration_images(const struct repository *repository, const struct layout *layout,
		       struct restoration *restoration)
{
	_cleanup_(strv_freep) char **machines = NULL;
	_cleanup_(pairs_free) struct pairs provided = { NULL, 0 };
	int code = 0;

	for (size_t i = 0; i < layout->inventory->n_machines; i++)
		if (layout->machines[i].listed)
			strv_push(&machines, xstrdup(layout->machines[i].member->id));
	for (size_t i = 0; !code && i < restoration->digests.count; i++) {
		struct pair *pin = &restoration->digests.items[i];
		const struct service *spec = manifest_service(restoration->manifest, pin->key);
		const struct part *part = restoration_image(restoration, pin->key);
		struct providing image = { repository, restoration, machines, part, NULL, NULL };

		if (!spec || !part || !needs_image(restoration, spec->name))
			continue;
		image.wanted = spec->image;
		image.id = xstrdup(pairs_get(&provided, part->name));
		code = provide_service(&image, layout, spec);
		if (!image.id)
			continue;
		if (!pairs_get(&provided, part->name))
			pairs_add(&provided, part->name, image.id);
		free(pin->value);
		pin->value = image.id;
	}
	return code;
}

/* --- the deploy */

int restoration_fills(const struct restoration *restoration, const struct inventory *inventory,
		      struct filling *filling)
{
	for (size_t i = 0; i < restoration->n_volumes; i++) {
		const struct restored_volume *volume = &restoration->volumes[i];
		const struct inventory_item *item =
			inventory_snapshot(inventory, volume->name, volume->label, volume->from);
		struct fill *fill = NULL;

		if (volume->arrival != ARRIVAL_SNAPSHOT)
			continue;
		if (!item)
			return lookup_no_snapshot(inventory, restoration->ns, volume->name,
						  volume->label);
		filling_add(filling, item, volume->machine, volume->source != RESTORE_DATA_STANDBY);
		fill = &filling->task.fills[filling->task.n_fills - 1];
		fill->temporary = volume->source != RESTORE_DATA_STANDBY;
		fill->epoch = volume->epoch;
	}
	return 0;
}

/* Returns the saved hostnames of the services whose data is restored. */
static struct pairs saved_hostnames(const struct restoration *restoration)
{
	const struct pairs *all = &restoration->saved->head->hostnames;
	struct pairs names = { NULL, 0 };

	for (size_t i = 0; restoration->manifest && i < all->count; i++) {
		_cleanup_free_ char *name =
			xstrndup(all->items[i].key, strcspn(all->items[i].key, "."));
		const struct service *service = manifest_service(restoration->manifest, name);

		if (!restoration->volume ||
		    (service && service_mounts(service, restoration->volume)))
			pairs_add(&names, all->items[i].key, all->items[i].value);
	}
	return names;
}

/* The copies are listed again, because a snapshot may itself have become the volume. */
void restoration_clean_up(struct ployzctl *ctl, const struct restoration *restoration)
{
	_cleanup_(inventory_clear) struct inventory inventory = { 0 };

	if (!ctl->ended && !lookup_copies(ctl, restoration->ns, NULL, INVENTORY_STATES, &inventory))
		remove_snapshots(ctl, restoration, &inventory);
}

int restoration_services(struct ployzctl *ctl, struct restoration *restoration)
{
	_cleanup_(inventory_clear) struct inventory inventory = { 0 };
	_cleanup_(pairs_free) struct pairs hostnames = saved_hostnames(restoration);
	_cleanup_(filling_clear) struct filling filling = {
		.task = { .ctl = ctl,
			  .verb = VERB_RECOVER,
			  .subject = SUBJECT_RECOVER,
			  .manifest = restoration->manifest,
			  .digests = &restoration->digests,
			  .references = &restoration->references,
			  .hostnames = hostnames,
			  .builds = restoration->saved->head->builds,
			  .backup = restoration->catalogue->id,
			  .approved = true,
			  .plan_seq = restoration->sequence },
	};
	struct deploy_task *task = &filling.task;
	const bool runs = restoration->head && restoration->head->n_services;
	int code = lookup_copies(ctl, restoration->ns, NULL, INVENTORY_STATES, &inventory)
			   ?: restoration_fills(restoration, &inventory, &filling);

	if (code)
		return code;
	if (!task->n_fills &&
	    (restoration->volume || (!restoration->manifest->n_services && !runs))) {
		restoration->done = true;
		return 0;
	}
	/* Sets the lineage only for a new namespace, so that an existing namespace does not become
	 * a branch. */
	if (!task->n_fills && !runs)
		task->lineage = restoration->lineage;
	task->internal = restoration_isolates(restoration, task->lineage);
	code = filling_plan(&filling) ?: deploy_task_submit(task);
	restoration->done = task->committed;
	if (*task->deploy && !task->committed &&
	    (code == EXIT_UNKNOWN || ctl->ended || (ctl->signalled && code == EXIT_NO)))
		restoration->detached = xstrdup(task->deploy);
	if (restoration->done && task->n_fills)
		restoration_clean_up(ctl, restoration);
	return code;
}
