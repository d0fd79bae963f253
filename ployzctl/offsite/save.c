/* Saves one namespace: its committed revision, its volumes at one instant, and the images that no
 * registry has. */
#include "ployzctl/offsite/save.h"

#define ATTEMPTS_MAX 3 /* a deploy may commit between the read of the head and the snapshot */

struct work {
	struct saving *saving;
	const char *ns;
	struct saved_namespace *saved;
	int64_t sequence; /* of the commit that `saved` has */
	char **volumes;	  /* those that are saved */
	char *name;	  /* of their snapshot */
	struct inventory inventory;
	struct turn_export *exports; /* one for each volume, once the snapshot exists */
	size_t n_exports;
};

static void work_clear(struct work *work)
{
	work->saving->turn.exports = NULL;
	work->saving->turn.n_exports = 0;
	for (size_t i = 0; i < work->n_exports; i++)
		free(work->exports[i].request.id);
	free(work->exports);
	inventory_clear(&work->inventory);
	saved_namespace_free(work->saved);
	strv_free(work->volumes);
	free(work->name);
}

/* --- the revision and the instant */

static void choose_volumes(struct work *work)
{
	const struct saved_namespace *saved = work->saved;

	strv_free(steal(work->volumes));
	for (size_t i = 0; i < saved->head->n_volumes; i++) {
		const struct head_volume *record = &saved->head->volumes[i];

		if (record->mode != VOLUME_SHARED && !record->unsaved)
			strv_push_unique(&work->volumes, xstrdup(record->name));
	}
}

/* Returns 0, or an exit code after printing an error. */
static int read_revision(struct work *work)
{
	struct ployzctl *ctl = work->saving->ctl;
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, work->ns, NULL);
	_cleanup_free_ char *what = xasprintf("back up namespace %s", work->ns);
	const struct entry_query query = { .stream = STREAM_INTENT, .subject = subject };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(strv_freep) char **errors = NULL;
	_cleanup_free_ struct stream_entry *entry = NULL;
	struct saved_namespace *saved = NULL;
	int code = 0;

	saved_namespace_free(work->saved);
	saved = work->saved = codec_new(&saved_namespace_schema);
	if (await_raw_entry(ctl, &query, &entry, &failure) < 0)
		return await_report(ctl, &failure);
	if (!entry)
		return namespace_report(work->ns);
	saved->head = snapshot_decode(&head_schema, entry, &errors);
	if (!saved->head)
		return session_refuse(FAILURE_REFUSED, "run `ployzctl upgrade plan`",
				      "cannot %s: %s", what, errors[0]);
	work->sequence = (int64_t)head_committed(saved->head, entry->sequence);
	saved->taken = time_format(time_now_usec());
	if (saved->head->n_services)
		code = filling_release(ctl, saved->head, what, &saved->release);
	choose_volumes(work);
	return code;
}

/* The snapshot is refused if the namespace has another revision, so the saved manifest is the one
 * that has written the data. Returns the exit code. */
static int capture(struct work *work)
{
	struct ployzctl *ctl = work->saving->ctl;
	struct waiting waiting = { 0 };
	unsigned attempts = 0;
	int code = 0;

	do {
		struct capture_request wanted = { .kind = CAPTURE_EXPORT, .name = work->name };
		struct deploy_request request = { .ns = (char *)work->ns, .capture = &wanted };
		struct submitted submitted;

		code = read_revision(work);
		if (code || !work->volumes)
			return code;
		wanted.volumes = work->volumes;
		request.plan_seq = work->sequence;
		submitted = submit_request(ctl, SUBJECT_VOLUME_SNAPSHOT, &request, &waiting);
		code = submitted.succeeded ? 0 : submitted.code;
	} while (waiting_repeats(ctl, &waiting) ||
		 (code == EXIT_STALE && ++attempts < ATTEMPTS_MAX));
	return code;
}

/* --- volumes */

static const struct inventory_item *item_of(const struct work *work, const char *volume)
{
	return inventory_snapshot(&work->inventory, volume, work->name, NULL);
}

static int find_snapshots(struct work *work, struct failure *failure)
{
	const int r = inventory_gather(work->saving->ctl, work->ns, NULL, INVENTORY_STATES,
				       &work->inventory, failure);

	for (char **volume = work->volumes; r == 0 && *volume; volume++) {
		const struct inventory_item *item = item_of(work, *volume);

		if (!item)
			return failure_set(
				failure, FAILURE_UNREACHABLE, NEXT_STATUS,
				"cannot back up volume %s/%s: its machine does not list the "
				"snapshot",
				work->ns, *volume);
		*array_add(work->exports, work->n_exports) = (struct turn_export){
			item->machine, { (char *)work->ns, *volume, item->generation, id_new() }
		};
		if (item->copy->capture->taken) {
			free(work->saved->taken);
			work->saved->taken = xstrdup(item->copy->capture->taken);
		}
	}
	return r;
}

/* Returns 1 if that machine cannot run restic, and has not touched the export. */
static int put_there(struct saving *saving, struct turn_export *export, struct part *part,
		     struct failure *failure)
{
	const struct task_order order = { .recovery =
						  (struct recovery *)saving->repository.recovery,
					  .tags = saving->tags,
					  .file = part->file,
					  .export = &export->request };
	_cleanup_(task_clear) struct remote_task task = { .machine = export->machine };
	int r = task_start(saving->ctl, saving->snapshot, &order, &task, failure);

	if (r == 0)
		r = turn_add_host(&saving->turn, task.host, failure)
			    ?: task_await(saving->ctl, &task, part, failure);
	if (failure->code != FAILURE_NOT_READY &&
	    (task.host || failure->code != FAILURE_UNREACHABLE))
		return r;
	terminal_line(stderr, "volume %s/%s is read over the mesh: %s", export->request.ns,
		      export->request.volume, failure->message);
	failure_clear(failure);
	return 1;
}

static int put_volume(struct work *work, struct turn_export *export, struct failure *failure)
{
	struct saving *saving = work->saving;
	const char *volume = export->request.volume;
	_cleanup_(part_freep) struct part *part = codec_new(&part_schema);
	int r = 1;

	part->file = xasprintf("%s.%s.tar", work->ns, volume);
	if (saving->ctl->tunnel || !streq(export->machine, saving->ctl->local))
		r = put_there(saving, export, part, failure);
	if (r > 0)
		r = transfer_put_volume(&saving->repository, saving->tags, export->machine,
					&export->request, part, failure);
	if (r < 0)
		return offsite_cannot(r, failure, "back up volume %s/%s", work->ns, volume);
	part->name = xstrdup(volume);
	strv_push(&saving->uploaded, xstrdup(part->snapshot));
	codec_copy_into(&part_schema, array_add(work->saved->volumes, work->saved->n_volumes),
			part);
	return 0;
}

/* agentd removes a snapshot that stays here, but only when it has made none for a minute. */
static int put_volumes(struct work *work, struct failure *failure)
{
	struct turn *turn = &work->saving->turn;
	int r = find_snapshots(work, failure);

	for (size_t i = 0; i < work->n_exports; i++) {
		turn->exports = work->exports + i + 1;
		turn->n_exports = r == 0 ? work->n_exports - i - 1 : 0;
		r = r ?: put_volume(work, &work->exports[i], failure);
		if (r != -EINTR && !failure_is_transient(failure))
			deletion_remove_copy(work->saving->ctl,
					     item_of(work, work->exports[i].request.volume), NULL);
	}
	turn->n_exports = 0;
	return r;
}

/* Without a snapshot, leased names no data that the backup lacks. */
static int warn_lacking(struct work *work, struct failure *failure)
{
	int r = 0;

	work->inventory.snapshot = work->saving->snapshot;
	r = inventory_gather(work->saving->ctl, work->ns, NULL, INVENTORY_STATES, &work->inventory,
			     failure);
	if (r == 0)
		archive_warn_lacking(&work->inventory);
	return r;
}

/* --- images */

/* A registry that runs in the cluster is lost with it. */
static bool is_own_registry(const struct snapshot *snapshot, const char *reference)
{
	_cleanup_free_ char *name = image_qualified(reference);
	_cleanup_free_ char *host = xstrndup(name, strcspn(name, ":/"));

	if (streq(host, "localhost") || str_starts(host, "127.") || strstr(host, ".ployz.internal"))
		return true;
	for (size_t i = 0; i < snapshot->n_heads; i++)
		for (size_t j = 0; j < snapshot->heads[i].head->n_routes; j++)
			if (streq(snapshot->heads[i].head->routes[j].host, host))
				return true;
	return false;
}

static bool needs_image(const struct work *work, const struct head_service *service)
{
	const struct service *spec =
		manifest_service(work->saved->release->manifest, service->name);

	return service->digest && (!service->reference || (spec && spec->pull == PULL_NEVER) ||
				   is_own_registry(work->saving->snapshot, service->reference));
}

/* Takes the image from the first machine that has it. Returns 1 if all answer, and none has it. */
static int put_image(struct work *work, const struct head_service *service, struct part *part,
		     struct failure *failure)
{
	struct saving *saving = work->saving;
	const struct agent_list request = { .images = (char *[]){ service->digest, NULL },
					    .images_of = (char *)work->ns };
	_cleanup_(strv_freep) char **machines = snapshot_machines(saving->snapshot);
	_cleanup_(answers_clear) struct answers answers = { 0 };
	const struct machine_answer *source = NULL;
	const char *silent = NULL;

	if (await_machines(saving->ctl, SUBJECT_AGENT_LIST, machines, &request, REQUEST_USEC,
			   &answers) < 0)
		return -EINTR;
	for (size_t i = 0; i < answers.count; i++) {
		const struct agent_listed *listed = answers.items[i].value;

		if (!listed || !listed->engine)
			silent = answers.items[i].machine;
		else if (listed->n_images && listed->images[0].digest &&
			 (!source || streq(answers.items[i].machine, saving->ctl->local)))
			source = &answers.items[i];
	}
	if (!source && !silent)
		return 1;
	if (!source)
		return failure_set(failure, FAILURE_UNREACHABLE, NEXT_STATUS,
				   "machine %s, which may have it, does not answer", silent);
	return transfer_put_image(&saving->repository, saving->tags, source->machine,
				  ((const struct agent_listed *)source->value)->images[0].digest,
				  part, failure);
}

static int save_image(struct work *work, const struct head_service *service,
		      struct failure *failure)
{
	const struct catalogue *catalogue = work->saving->catalogue;
	struct saved_namespace *saved = work->saved;
	_cleanup_(part_freep) struct part *part = NULL;
	int r = 0;

	for (size_t i = 0; !part && i < catalogue->n_namespaces; i++)
		part = codec_copy(&part_schema,
				  catalogue_image(&catalogue->namespaces[i], service->digest));
	if (!part) {
		part = codec_new(&part_schema);
		part->name = xstrdup(service->digest);
		part->file = xasprintf("%s.%s.image.tar", work->ns, service->name);
		r = put_image(work, service, part, failure);
	}
	if (r < 0)
		return offsite_cannot(r, failure, "back up the image of service %s/%s", work->ns,
				      service->name);
	if (r > 0) {
		strv_push(&saved->lacks, xasprintf("the image of service %s", service->name));
		return 0;
	}
	strv_push_unique(&work->saving->uploaded, xstrdup(part->snapshot));
	codec_copy_into(&part_schema, array_add(saved->images, saved->n_images), part);
	return 0;
}

static int save_images(struct work *work, struct failure *failure)
{
	const struct head *head = work->saved->head;
	int r = 0;

	for (size_t i = 0; r == 0 && i < head->n_services; i++)
		if (needs_image(work, &head->services[i]) &&
		    !catalogue_image(work->saved, head->services[i].digest))
			r = save_image(work, &head->services[i], failure);
	return r;
}

/* --- the namespace */

int save_namespace(struct saving *saving, const char *ns)
{
	_cleanup_(work_clear) struct work work = {
		.saving = saving, .ns = ns, .name = xasprintf("export-%s", saving->catalogue->id)
	};
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct catalogue *catalogue = saving->catalogue;
	const int code = capture(&work);

	if (code)
		return code;
	assert(work.saved && work.saved->head);
	if (!work.saved->head->n_services && !work.saved->head->n_volumes)
		return 0;
	if ((work.volumes ? put_volumes(&work, &failure) : warn_lacking(&work, &failure)) < 0 ||
	    save_images(&work, &failure) < 0)
		return await_report(saving->ctl, &failure);
	codec_copy_into(&saved_namespace_schema,
			array_add(catalogue->namespaces, catalogue->n_namespaces), work.saved);
	return 0;
}
