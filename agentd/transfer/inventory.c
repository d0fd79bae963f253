/* Inventory: lists the engine's volumes, and then the containers that mount them. */
#include "agentd/transfer/transfer.h"
#include "agentd/agentd.h"

#include "lib/model/namespace/takeover.h"
#include "lib/model/rules/mounts.h"

struct inventory {
	struct engine *engine;
	const char *pool; /* may be NULL */
	struct engine_request *request;
	struct map volumes;	  /* name → struct engine_volume */
	const json_t *containers; /* borrowed while `fn` runs */
	inventory_fn fn;
	void *userdata;
};

static const char *text_of(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key));
}

static void engine_volume_free(void *p)
{
	struct engine_volume *volume = p;

	free(volume->path);
	free(volume->error);
	free(volume->device);
	free(volume->adopted);
	strv_free(volume->users);
	free(volume->running);
	strv_free(volume->writers);
	strv_free(volume->paused);
	free(volume);
}

void inventory_cancel(struct inventory *inventory)
{
	if (!inventory)
		return;
	engine_cancel(inventory->request);
	map_clear(&inventory->volumes, engine_volume_free);
	free(inventory);
}

/* The data of a volume with another driver or a device is not in its directory, at least while no
 * container runs. That of a volume in the pool is in its device. */
static void add_volume(struct map *volumes, const char *pool, const json_t *json)
{
	const char *name = text_of(json, "Name"), *driver = text_of(json, "Driver");
	const char *device = text_of(json_object_get(json, "Options"), "device");
	const char *path = text_of(json, "Mountpoint");
	_cleanup_free_ char *subvolume = pool && name ? xasprintf("%s/%s", pool, name) : NULL;
	struct engine_volume *volume;

	if (!name || map_get(volumes, name))
		return;
	volume = xcalloc(1, sizeof(*volume));
	volume->device = xstrdup(device);
	volume->adopted = xstrdup(text_of(json_object_get(json, "Labels"), LABEL_ADOPTED));
	volume->in_pool = device && streq(device, subvolume);
	if (driver && !streq(driver, "local"))
		volume->error = xasprintf(
			"engine volume %s has the driver %s, and only local volumes can be copied",
			name, driver);
	else if (volume->in_pool)
		volume->path = steal(subvolume);
	else if (device)
		volume->error = xasprintf("engine volume %s is a mount of %s, and only plain "
					  "directories can be copied",
					  name, device);
	else if (!path || *path != '/')
		volume->error = xasprintf("the engine reports no directory for volume %s", name);
	else
		volume->path = xstrdup(path);
	map_put(volumes, name, volume);
}

static bool is_running(const char *state)
{
	return streq(state, "running") || streq(state, "paused") || streq(state, "restarting") ||
	       streq(state, "stopping");
}

static void add_user(struct map *volumes, const json_t *container)
{
	const char *name =
		json_string_value(json_array_get(json_object_get(container, "Names"), 0));
	const char *state = text_of(container, "State"), *id = text_of(container, "Id");
	const json_t *mount;
	size_t i;

	if (!name)
		return;
	name += *name == '/';
	json_array_foreach (json_object_get(container, "Mounts"), i, mount) {
		const char *mounted = text_of(mount, "Name");
		struct engine_volume *volume = mounted ? map_get(volumes, mounted) : NULL;

		if (!volume)
			continue;
		strv_push_unique(&volume->users, xstrdup(name));
		if (!is_running(state))
			continue;
		if (!volume->running)
			volume->running = xstrdup(name);
		if (id && !json_is_false(json_object_get(mount, "RW")))
			strv_push_unique(streq(state, "paused") ? &volume->paused
								: &volume->writers,
					 xstrdup(id));
	}
}

static bool writes_to(const struct inventory *inventory, const json_t *mount, const char *directory)
{
	const struct engine_volume *volume =
		map_get(&inventory->volumes, text_of(mount, "Name") ?: "");
	const char *source = volume && volume->device ? volume->device : text_of(mount, "Source");

	return source && *source == '/' && !json_is_false(json_object_get(mount, "RW")) &&
	       (mount_path_is_within(source, directory) || mount_path_is_within(directory, source));
}

static bool uses(const struct inventory *inventory, const json_t *mount, const char *source)
{
	return *source == '/' ? writes_to(inventory, mount, source)
			      : streq(text_of(mount, "Name"), source);
}

static bool is_among(const json_t *container, const struct takeover *project)
{
	for (size_t i = 0; project && i < project->n_containers; i++)
		if (streq(project->containers[i].id, text_of(container, "Id")))
			return true;
	return false;
}

const json_t *inventory_user(const struct inventory *inventory, const char *source,
			     const struct takeover *except)
{
	const json_t *container, *mount;
	size_t i, j;

	json_array_foreach (inventory->containers, i, container)
		json_array_foreach (json_object_get(container, "Mounts"), j, mount)
			if (is_running(text_of(container, "State")) &&
			    uses(inventory, mount, source) && !is_among(container, except))
				return container;
	return NULL;
}

const struct map *inventory_volumes(const struct inventory *inventory)
{
	return &inventory->volumes;
}

static void finish(struct inventory *inventory, const struct engine_answer *failed)
{
	_cleanup_free_ char *error = NULL;

	if (failed)
		error = xasprintf("the container engine does not list its volumes: %s",
				  engine_ok(failed) ? "its answer is invalid" : failed->message);
	inventory->fn(failed ? NULL : &inventory->volumes, error, inventory->userdata);
	inventory_cancel(inventory);
}

static void on_containers(const struct engine_answer *answer, void *userdata)
{
	struct inventory *inventory = userdata;
	const json_t *container;
	size_t i;

	inventory->request = NULL;
	inventory->containers = answer->json;
	json_array_foreach (answer->json, i, container)
		add_user(&inventory->volumes, container);
	finish(inventory, engine_ok(answer) && json_is_array(answer->json) ? NULL : answer);
}

static void on_volumes(const struct engine_answer *answer, void *userdata)
{
	struct inventory *inventory = userdata;
	/* An engine without volumes may send null. */
	const json_t *list = json_object_get(answer->json, "Volumes"), *volume;
	size_t i;

	inventory->request = NULL;
	if (!engine_ok(answer) || !(json_is_array(list) || json_is_null(list))) {
		finish(inventory, answer);
		return;
	}
	json_array_foreach (list, i, volume)
		add_volume(&inventory->volumes, inventory->pool, volume);
	engine_ask(inventory->engine, "GET", "/containers/json?all=1", NULL, ENGINE_USEC,
		   on_containers, inventory, &inventory->request);
}

struct inventory *inventory_ask(const struct agentd *agentd, inventory_fn fn, void *userdata)
{
	struct inventory *inventory = xmalloc(sizeof(*inventory));

	*inventory = (struct inventory){ .engine = agentd->engine,
					 .pool = agentd->config->btrfs_pool,
					 .fn = fn,
					 .userdata = userdata };
	engine_ask(agentd->engine, "GET", "/volumes", NULL, ENGINE_USEC, on_volumes, inventory,
		   &inventory->request);
	return inventory;
}
