/* Saves one namespace: its committed revision, its volumes at one instant, and its images. */
#include "lib/model/rules/hostname.h"
#include "ployzctl/data/offsite/save.h"

#include "lib/model/rules/move-site.h"

#define ATTEMPTS_MAX 3 /* a deploy may commit between the read of the head and the snapshot */

struct work {
	struct saving *saving;
	const char *ns;
	struct saved_namespace *saved;
	int64_t sequence; /* of the commit that `saved` has */
	char **volumes;	  /* those that are saved */
	char **lost;	  /* those that have failed */
	char *name;	  /* of the snapshot */
	char *deploy;	  /* that has taken it */
	struct move_sites sites;
	char **marked; /* as in struct capture_request */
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
	move_sites_clear(&work->sites);
	free(work->deploy);
	inventory_clear(&work->inventory);
	saved_namespace_free(work->saved);
	strv_free(work->volumes);
	strv_free(work->lost);
	strv_free(work->marked);
	free(work->name);
}

/* Returns the snapshot or the standby that the backup has made, or NULL. */
static const struct inventory_item *item_of(const struct work *work, const char *volume)
{
	for (size_t i = 0; work->sites.standbys && i < work->inventory.n_items; i++) {
		const struct inventory_item *item = &work->inventory.items[i];

		if (item->state == ITEM_STANDBY && streq(item->volume, volume) &&
		    streq(item->copy->deploy, work->deploy))
			return item;
	}
	return inventory_snapshot(&work->inventory, volume, work->name, NULL);
}

static void remove_snapshot(const struct work *work, const char *volume)
{
	const struct inventory_item *item = item_of(work, volume);

	if (item && item->state == ITEM_SNAPSHOT)
		deletion_remove_copy(work->saving->ctl, item, NULL);
}

/* Lists the namespace's copies. Reads the records again only if there are volumes to save. Returns
 * 0, or an exit code after printing an error. */
static int list_copies(struct work *work, enum inventory_depth depth)
{
	inventory_clear(&work->inventory);
	work->inventory =
		(struct inventory){ .snapshot = work->volumes ? NULL : work->saving->snapshot };
	return lookup_copies(work->saving->ctl, work->ns, NULL, depth, &work->inventory);
}

/* --- the volumes that can have a snapshot */

/* Replaces the sites with those for these volumes, if there is room for all. */
static int choose_sites(const struct work *work, char *const *volumes, struct move_sites *sites,
			struct failure *failure)
{
	const struct inventory *inventory = &work->inventory;
	_cleanup_free_ struct move_site *machines =
		xcalloc(inventory->n_machines + 1, sizeof(*machines));
	const struct move_cluster cluster = { machines, inventory->n_machines,
					      work->saving->turn.state };
	struct move_sites chosen = { .standbys = NULL };
	int r = 0;

	for (size_t i = 0; i < inventory->n_machines; i++)
		machines[i] = (struct move_site){ snapshot_member(inventory->snapshot,
								  inventory->machines[i].id),
						  inventory->machines[i].listed };
	r = move_choose_sites(work->saved->head, volumes, &cluster, &chosen, failure);
	move_sites_clear(r < 0 ? &chosen : sites);
	if (r == 0)
		*sites = chosen;
	return r;
}

/* Adds the volume to those that are saved, if it has data and its snapshot has room. Leaves a
 * volume that looks outdated for leased to judge, because the volume may just have moved. */
static int admit_volume(struct work *work, char *volume, struct failure *failure)
{
	const struct inventory_item *item = inventory_record(&work->inventory, volume);
	_cleanup_free_ char *show = xasprintf("run `ployzctl volume show %s/%s`", work->ns, volume);
	_cleanup_(strv_freep) char **together = strv_copy(work->volumes);
	_cleanup_(move_sites_clear) struct move_sites alone = { .standbys = NULL };
	int r = 0;

	if (item && advice_is_lost(item) && item->state != ITEM_OUTDATED)
		return failure_set(failure, FAILURE_FAILED, show,
				   "cannot back up volume %s/%s on machine %s: it is %s", work->ns,
				   volume, item->machine, item_state_names[item->state]);
	r = choose_sites(work, (char *const[]){ volume, NULL }, &alone, failure);
	if (r < 0)
		return r;
	strv_push(&together, xstrdup(volume));
	if (choose_sites(work, together, &work->sites, NULL) < 0)
		return failure_set(
			failure, FAILURE_REFUSED,
			"free disk space (`ployzctl volume ls` shows old copies), or add a machine",
			"cannot back up volume %s/%s: no machine has room for its snapshot "
			"beside those of the other volumes",
			work->ns, volume);
	strv_push(&work->volumes, xstrdup(volume));
	return 0;
}

/* Moves to `lost` the volumes that have no data or no room. Returns like list_copies(). */
static int survey_volumes(struct work *work)
{
	const int code = list_copies(work, INVENTORY_SIZES);
	_cleanup_(strv_freep) char **volumes = steal(work->volumes);

	for (char **volume = volumes; !code && *volume; volume++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

		if (admit_volume(work, *volume, &failure) == 0)
			continue;
		session_report(&failure);
		strv_push(&work->lost, xstrdup(*volume));
	}
	return code;
}

/* --- the revision and the instant */

/* Adds the instances' hostnames from the facts, because the head lacks the default names, and those
 * of containers that an earlier release has started. */
static int add_hostnames(struct ployzctl *ctl, struct head *head,
			 const struct head_service *service)
{
	for (size_t i = 0; i < service->n_slots; i++) {
		_cleanup_free_ char *subject =
			subject_make(SUBJECT_INSTANCES, service->slots[i].machine, head->ns);
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_(instances_freep) struct instances *facts = NULL;

		if (await_entry(ctl, STREAM_FACTS, subject, 0, &instances_schema, &facts,
				&failure) < 0)
			return await_report(ctl, &failure);
		if (facts)
			hostnames_add(&head->hostnames,
				      instances_find(facts, service->slots[i].instance));
	}
	return 0;
}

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
	for (size_t i = 0; !code && i < saved->head->n_services; i++)
		if (hostname_is_needed(manifest_service(saved->release->manifest,
							saved->head->services[i].name)))
			code = add_hostnames(ctl, saved->head, &saved->head->services[i]);
	strv_free(work->volumes);
	work->volumes = save_choose_volumes(saved->head, work->lost);
	return code;
}

/* Standbys are only refreshed together. The caller owns the list. */
static char **captured_volumes(const struct work *work, const char *only)
{
	char **volumes = only ? NULL : strv_copy(work->volumes);

	if (only)
		strv_push(&volumes, xstrdup(only));
	if (only && !strv_contains(work->sites.standbys, only))
		return volumes;
	for (char **volume = work->sites.standbys; volume && *volume; volume++)
		strv_push_unique(&volumes, xstrdup(*volume));
	return volumes;
}

/* Reads the revision, and takes a snapshot of the volumes. The snapshot is refused if the namespace
 * has another revision, so the saved manifest is the one that has written the data. `only` is one
 * volume, or NULL for all. Returns the exit code. */
static int capture(struct work *work, char *only)
{
	struct ployzctl *ctl = work->saving->ctl;
	_cleanup_free_ char *id = id_new();
	struct waiting waiting = { 0 };
	unsigned attempts = 0;
	int code = 0;

	free(work->name);
	work->name = xasprintf("export-%s", id);
	do {
		struct capture_request wanted = { .kind = CAPTURE_EXPORT,
						  .name = work->name,
						  .backup = true };
		struct deploy_request request = { .ns = (char *)work->ns, .capture = &wanted };
		_cleanup_(strv_freep) char **volumes = NULL;
		struct submitted submitted;

		code = read_revision(work);
		if (!code && work->volumes)
			code = survey_volumes(work);
		if (code || !work->volumes)
			return code;
		wanted.volumes = volumes = captured_volumes(work, only);
		wanted.sites = work->sites.sites;
		wanted.standbys = work->sites.standbys;
		strv_free(work->marked);
		work->marked = save_choose_marked(&work->inventory, work->saving->turn.state,
						  work->volumes, &work->saving->catalogue->link);
		wanted.marked = work->marked;
		request.plan_seq = work->sequence;
		free(work->deploy);
		request.deploy = work->deploy = id_new();
		submitted = submit_request(ctl, SUBJECT_VOLUME_SNAPSHOT, &request, &waiting);
		code = submitted.succeeded ? 0 : submitted.code;
	} while (waiting_repeats(ctl, &waiting) ||
		 (code == EXIT_STALE && ++attempts < ATTEMPTS_MAX));
	return code;
}

/* Returns whether one volume can be the cause of a snapshot's exit code. */
static bool may_be_volume(const struct ployzctl *ctl, int code)
{
	return (code == EXIT_FAILED || code == EXIT_UNREACHABLE) && !ctl->ended && !ctl->signalled;
}

/* Takes a snapshot of each volume alone, and adds the failing volumes to `lost`. Removes these
 * snapshots, because they are of different instants. If a removal fails, agentd removes the
 * snapshot later. */
static int exclude_failing(struct work *work)
{
	struct ployzctl *ctl = work->saving->ctl;
	_cleanup_(strv_freep) char **volumes = strv_copy(work->volumes);

	for (char **volume = volumes; *volume; volume++) {
		int code = capture(work, *volume);

		if (may_be_volume(ctl, code)) {
			strv_push_unique(&work->lost, xstrdup(*volume));
			continue;
		}
		if (!code)
			code = list_copies(work, INVENTORY_STATES);
		if (code)
			return code;
		remove_snapshot(work, *volume);
	}
	return 0;
}

/* Takes one snapshot of all volumes that permit it. */
static int capture_usable(struct work *work)
{
	int code = capture(work, NULL);

	if (!may_be_volume(work->saving->ctl, code) || strv_count(work->volumes) < 2)
		return code;
	code = exclude_failing(work);
	return code ? code : capture(work, NULL);
}

/* --- volumes */

static void find_snapshots(struct work *work)
{
	for (char **volume = work->volumes; *volume; volume++) {
		const struct inventory_item *item = item_of(work, *volume);

		if (!item) {
			session_refuse(FAILURE_UNREACHABLE, NEXT_STATUS,
				       "cannot back up volume %s/%s: its machine does not list the "
				       "snapshot",
				       work->ns, *volume);
			strv_push(&work->lost, xstrdup(*volume));
			continue;
		}
		*array_add(work->exports, work->n_exports) = (struct turn_export){
			item->machine, { (char *)work->ns, *volume, item->generation, id_new() }
		};
		if (item->copy->capture->taken) {
			free(work->saved->taken);
			work->saved->taken = xstrdup(item->copy->capture->taken);
		}
	}
}

/* Has the volume's machine upload the volume. Returns 1 if that machine cannot run restic, and has
 * not touched the export. */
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
	save_describe_data(&work->inventory, saving->turn.state, item_of(work, volume)->copy,
			   strv_contains(work->marked, volume), part);
	strv_push(&saving->uploaded, xstrdup(part->snapshot));
	codec_copy_into(&part_schema, array_add(work->saved->volumes, work->saved->n_volumes),
			part);
	return 0;
}

/* Uploads each volume and removes its snapshot, because agentd removes a leftover snapshot only
 * when it has made none for a minute. Returns like list_copies(). */
static int put_volumes(struct work *work)
{
	struct ployzctl *ctl = work->saving->ctl;
	struct turn *turn = &work->saving->turn;
	const int code = list_copies(work, INVENTORY_STATES);

	if (code)
		return code;
	find_snapshots(work);
	for (size_t i = 0; i < work->n_exports; i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		const char *volume = work->exports[i].request.volume;
		int r = 0;

		turn->exports = work->exports + i + 1;
		turn->n_exports = work->n_exports - i - 1;
		r = put_volume(work, &work->exports[i], &failure);
		if (r == -EINTR)
			return await_report(ctl, &failure);
		if (r < 0) {
			session_report(&failure);
			strv_push(&work->lost, xstrdup(volume));
		}
		if (!failure_is_transient(&failure))
			remove_snapshot(work, volume);
	}
	return 0;
}

/* Records the data outside the volumes. It is only a warning while an older member would refuse the
 * key that declines such data. Returns like list_copies(). */
static int note_outside(struct work *work)
{
	struct ployzctl *ctl = work->saving->ctl;
	struct saved_namespace *saved = work->saved;
	const char *silent =
		save_find_unlisted(&work->inventory, saved->head,
				   backup_list_find(work->saving->list, work->ns, INT64_MAX));
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(strv_freep) char **older = nullptr;
	_cleanup_free_ char *unknown = nullptr;

	if (saved->release)
		advice_add_outside(&work->inventory, saved->head, saved->release->manifest,
				   &saved->outside);
	if (silent && !saved->outside.count) {
		unknown = xasprintf("the data of %s outside volumes on the silent machine %s",
				    work->ns, silent);
		pairs_add(&saved->outside, unknown, NEXT_STATUS);
	}
	if (!saved->outside.count)
		return 0;
	if (await_keyring(ctl, KEYRING_MACHINES, &keyring, &failure) == -EINTR)
		return await_report(ctl, &failure);
	older = keyring_older_members(&keyring);
	if (older) {
		archive_warn_lacking(&work->inventory);
		pairs_free(&saved->outside);
	}
	return 0;
}

/* --- the namespace */

int save_namespace(struct saving *saving, const char *ns)
{
	_cleanup_(work_clear) struct work work = { .saving = saving, .ns = ns };
	struct catalogue *catalogue = saving->catalogue;
	int code = capture_usable(&work);

	if (code)
		return code;
	assert(work.saved && work.saved->head);
	if (!work.saved->head->n_services && !work.saved->head->n_volumes)
		return 0;
	code = work.volumes ? put_volumes(&work) : list_copies(&work, INVENTORY_STATES);
	if (!code)
		code = note_outside(&work);
	if (code)
		return code;
	if (work.lost && !work.saved->n_volumes)
		return EXIT_FAILED;
	work.saved->lost = steal(work.lost);
	if (save_images(saving, work.saved) < 0)
		return await_report(saving->ctl, NULL);
	codec_copy_into(&saved_namespace_schema,
			array_add(catalogue->namespaces, catalogue->n_namespaces), work.saved);
	return 0;
}
