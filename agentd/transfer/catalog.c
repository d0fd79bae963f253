/* Catalog: lists the copies on this machine, from the engine's volumes and the stored states. */
#include "agentd/transfer/transfer.h"
#include "agentd/agentd.h"

#include "lib/model/namespace/takeover.h"

/* One request. */
struct catalog {
	LIST_ENTRY(catalog) entry;
	struct agentd *agentd;
	struct bus_call *call;
	struct inventory *inventory; /* NULL: the engine has answered */
	struct volume_listed listed;
	struct pairs paths;	/* engine name → directory, of the copies to measure */
	struct pairs unstamped; /* the same for those that need a stamp */
	struct timer *wait;
};

static void catalog_free(struct catalog *catalog)
{
	LIST_REMOVE(catalog, entry);
	inventory_cancel(catalog->inventory);
	codec_clear(&volume_listed_schema, &catalog->listed);
	pairs_free(&catalog->paths);
	pairs_free(&catalog->unstamped);
	timer_free(catalog->wait);
	free(catalog);
}

/* --- the copies */

/* Returns the new item, or NULL if the request does not ask for this copy. */
static struct volume_copy *add(struct catalog *catalog, const struct volume_copy *from)
{
	const struct volume_list *request = bus_call_request(catalog->call);
	struct volume_copy *copy;

	if ((request->ns && !streq(request->ns, from->ns)) ||
	    (request->volumes && !strv_contains(request->volumes, from->volume)))
		return NULL;
	copy = array_add(catalog->listed.copies, catalog->listed.n_copies);
	codec_copy_into(&volume_copy_schema, copy, from);
	copy->engine_name = container_volume(catalog->agentd->migrated, from->ns, from->volume,
					     from->generation);
	copy->bytes = copy->files = -1;
	return copy;
}

static void add_volume(struct catalog *catalog, const char *name,
		       const struct engine_volume *volume)
{
	const struct volume_list *request = bus_call_request(catalog->call);
	_cleanup_(volume_copy_freep) struct volume_copy *live = codec_new(&volume_copy_schema);
	const struct volume_copy *record;
	struct volume_copy *copy;

	if (!container_volume_parse(catalog->agentd->migrated, name, live))
		return;
	record = copies_get(catalog->agentd->copies, live->ns, live->volume, live->generation);
	copy = add(catalog, record ? record : live);
	if (!copy)
		return;
	copy->users = strv_copy(volume->users);
	copy->driver = volume->in_pool ? VOLUME_BTRFS : VOLUME_AUTO;
	marks_describe(catalog->agentd, name, copy);
	if (!copy->error)
		copy->error = xstrdup(volume->error);
	copy->exported = archives_read(catalog->agentd->transfers.archives, name);
	if (request->stamps && copy->state == COPY_LIVE && copy->guarded && volume->path)
		pairs_add(&catalog->unstamped, name, volume->path);
	if (!request->measure || !volume->path)
		return;
	pairs_add(&catalog->paths, copy->engine_name, volume->path);
	/* A plan lets a service lose a volume that is empty, so that result must be new. */
	if (request->volumes && copy->state == COPY_LIVE)
		sizes_forget_empty(catalog->agentd->transfers.sizes, volume->path);
}

static void add_missing(struct catalog *catalog, const struct volume_copy *record)
{
	struct volume_copy *copy;

	if (volume_listed_find(&catalog->listed, record->ns, record->volume, record->generation))
		return;
	copy = add(catalog, record);
	if (copy)
		copy->absent = true;
	if (copy && !copy->error)
		copy->error = xasprintf("the engine has no volume %s", copy->engine_name);
}

/* The request's `volumes` do not apply, because a copy of any volume lacks this data. */
static void add_image_data(struct catalog *catalog, const struct image_dir *dir,
			   const struct engine_volume *volume)
{
	const struct volume_list *request = bus_call_request(catalog->call);
	struct volume_listed *listed = &catalog->listed;

	if (!volume || !image_dir_has_data(dir) || dir->discarded ||
	    (request->ns && !streq(request->ns, dir->ns)))
		return;
	*array_add(listed->image_data, listed->n_image_data) = (struct volume_copy){
		.ns = xstrdup(dir->ns),
		.volume = image_data_name(dir),
		.generation = 1,
		.state = dir->users ? COPY_LIVE : COPY_REPLACED,
		.engine_name = xstrdup(dir->engine_name),
		.users = strv_copy(volume->users),
		.bytes = -1,
		.files = -1,
		.service = xstrdup(dir->service),
		.target = xstrdup(dir->target),
	};
	if (request->measure && !request->volumes && volume->path)
		pairs_add(&catalog->paths, dir->engine_name, volume->path);
}

static void set_problem(struct volume_listed *listed, const char *reason, const char *hint)
{
	if (listed->problem)
		return;
	listed->problem = xstrdup(reason);
	listed->hint = xstrdup(hint);
}

/* Leaves out the source of a volume that the request does not name. */
static void add_source(struct catalog *catalog, const struct inventory *inventory,
		       const struct pair *pair)
{
	const struct volume_list *request = bus_call_request(catalog->call);
	const struct source source = { .name = pair->value,
				       .ns = request->ns,
				       .volume = pair->key,
				       .stopping = request->takeover };
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	struct volume_listed *listed = &catalog->listed;
	const char *path = NULL;

	if (!request->ns || !strv_contains(request->volumes, pair->key))
		return;
	path = sources_find(catalog->agentd, inventory, &source, &why);
	*array_add(listed->sources, listed->n_sources) =
		(struct volume_copy){ .ns = xstrdup(request->ns),
				      .volume = xstrdup(pair->key),
				      .generation = 1,
				      .engine_name = xstrdup(pair->value),
				      .bytes = -1,
				      .files = -1 };
	if (!path)
		set_problem(listed, why.message, why.hint);
	else if (!pairs_get(&catalog->paths, pair->value))
		pairs_add(&catalog->paths, pair->value, path);
}

/* --- the helper's results */

static void check_mounts(struct catalog *catalog, const char *name, const char *path,
			 char *const *mounts)
{
	const struct volume_list *request = bus_call_request(catalog->call);
	const struct source source = { .name = name, .stopping = request->takeover };
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;

	if (submounts_check(&source, path, mounts, &why) < 0)
		set_problem(&catalog->listed, why.message, why.hint);
}

/* Returns false if a size is not known yet. */
static bool take_size(struct catalog *catalog, struct volume_copy *copy, bool is_source)
{
	const char *path = pairs_get(&catalog->paths, copy->engine_name);
	const struct volume_step *step;

	if (!path || copy->bytes >= 0)
		return true;
	step = sizes_measure(catalog->agentd->transfers.sizes, path);
	if (!step)
		return false;
	if (is_source)
		check_mounts(catalog, copy->engine_name, path, step->mounts);
	/* The helper also counts a volume that cannot move. */
	if (step->state == VOLUME_STEP_DONE || step->files > 0) {
		copy->bytes = step->total_bytes;
		copy->files = step->files;
		copy->links = step->links;
		copy->reflink = step->reflink;
		copy->read_ms = step->read_ms;
		copy->in_memory = step->in_memory;
		copy->tracking = step->tracking == TRACKING_ON && trackers_are_off(catalog->agentd)
					 ? TRACKING_MISSED
					 : step->tracking;
	}
	if (step->state == VOLUME_STEP_FAILED && !copy->error)
		copy->error = xstrdup(step->reason);
	return true;
}

static bool take_stamp(struct catalog *catalog, struct volume_copy *copy)
{
	const char *path = pairs_get(&catalog->unstamped, copy->engine_name);

	return !path || copy->stamped || stamps_describe(catalog->agentd, path, copy, catalog_poll);
}

static void take_check(struct volume_listed *listed, const struct volume_step *step,
		       const struct agentd *agentd)
{
	const char *pool = agentd->config->btrfs_pool;
	struct disk pool_disk = { 0 };

	listed->disk_bytes = step->disk_bytes;
	listed->disk_inodes = step->disk_inodes;
	listed->superseded_inodes =
		step->disk_inodes ? copies_superseded_inodes(agentd->copies) : 0;
	listed->free_inodes = step->free_inodes + listed->superseded_inodes;
	/* They may share all their blocks with the current standbys. */
	if (step->reflink)
		listed->superseded_bytes = 0;
	if (pool && disk_read(pool, &pool_disk) == 0)
		listed->pool_disk_bytes = disk_size(&pool_disk);
	if (step->done_bytes > 0)
		listed->pool_bytes = step->done_bytes;
	else if (pool)
		listed->pool_problem =
			xasprintf("the pool %s is not a directory on a mounted btrfs", pool);
	if (step->state == VOLUME_STEP_DONE || step->total_bytes > 0)
		listed->free_bytes = step->total_bytes;
	if (listed->free_bytes >= 0)
		listed->free_bytes += listed->superseded_bytes +
				      old_images_volume_bytes(agentd->old_images) +
				      undo_jobs_spare_bytes(agentd);
	if (step->state == VOLUME_STEP_FAILED)
		set_problem(listed, step->reason, step->hint);
}

/* Answers and frees the request if it is complete, or has waited long enough. Returns true after a
 * complete answer. */
static bool try_answer(struct catalog *catalog)
{
	const struct volume_step *check = sizes_check(catalog->agentd->transfers.sizes);
	struct volume_listed *listed = &catalog->listed;
	bool complete = check;

	for (size_t i = 0; i < listed->n_copies; i++)
		complete &= take_size(catalog, &listed->copies[i], false) &&
			    take_stamp(catalog, &listed->copies[i]);
	for (size_t i = 0; i < listed->n_image_data; i++)
		complete &= take_size(catalog, &listed->image_data[i], false);
	for (size_t i = 0; i < listed->n_sources; i++)
		complete &= take_size(catalog, &listed->sources[i], true);
	if (!complete && timer_is_armed(catalog->wait))
		return false;
	listed->measuring = !complete;
	listed->takes_instants = true;
	listed->superseded_bytes = copies_superseded_bytes(catalog->agentd->copies);
	if (check)
		take_check(listed, check, catalog->agentd);
	for (size_t i = 0; complete && i < catalog->paths.count; i++)
		sizes_forget_failure(catalog->agentd->transfers.sizes,
				     catalog->paths.items[i].value);
	bus_call_ok(catalog->call, listed);
	catalog_free(catalog);
	return complete;
}

void catalog_poll(void *userdata)
{
	struct transfers *transfers = &((struct agentd *)userdata)->transfers;
	struct catalog *catalog = LIST_FIRST(&transfers->catalogs), *next;
	bool answered = false;

	for (; catalog; catalog = next) {
		next = LIST_NEXT(catalog, entry);
		if (!catalog->inventory)
			answered |= try_answer(catalog);
	}
	if (answered)
		sizes_forget_check(transfers->sizes);
}

static void on_listed(const struct map *volumes, const char *error, void *userdata)
{
	struct catalog *catalog = userdata;
	struct agentd *agentd = catalog->agentd;
	const struct volume_list *request = bus_call_request(catalog->call);
	const struct inventory *inventory = steal(catalog->inventory);
	const struct map_item *cursor = NULL;
	const struct copy_record *record;

	if (error) {
		bus_call_failf(catalog->call, FAILURE_ENGINE, NEXT_ENGINE,
			       "cannot list the volumes on machine %s: %s",
			       agentd->config->daemon.machine, error);
		catalog_free(catalog);
		return;
	}
	for (struct map_item *i = NULL; (i = map_next(volumes, i));)
		add_volume(catalog, i->key, i->value);
	for (struct map_item *i = NULL; (i = map_next(&agentd->image_dirs.map, i));)
		add_image_data(catalog, i->value, map_get(volumes, i->key));
	while ((record = copies_next(agentd->copies, &cursor)))
		add_missing(catalog, &record->copy);
	for (size_t i = 0; request->takeover && i < request->takeover->sources.count; i++)
		add_source(catalog, inventory, &request->takeover->sources.items[i]);
	if (request->timelines)
		timelines_list(agentd, request, &catalog->listed);
	timer_arm(catalog->wait, TRANSFER_WAIT_USEC);
	catalog_poll(agentd);
}

void catalog_serve(struct bus_call *call, _unused_ void *request, void *userdata)
{
	struct catalog *catalog = xcalloc(1, sizeof(*catalog));
	struct agentd *agentd = userdata;

	catalog->agentd = agentd;
	catalog->call = call;
	catalog->wait = timer_new(agentd->daemon->loop, catalog_poll, agentd);
	codec_init(&volume_listed_schema, &catalog->listed);
	LIST_INSERT_HEAD(&agentd->transfers.catalogs, catalog, entry);
	catalog->inventory = inventory_ask(agentd, on_listed, catalog);
}

void catalog_clear(struct transfers *transfers)
{
	struct catalog *catalog = LIST_FIRST(&transfers->catalogs), *next;

	for (; catalog; catalog = next) {
		next = LIST_NEXT(catalog, entry);
		bus_call_drop(catalog->call);
		catalog_free(catalog);
	}
}
