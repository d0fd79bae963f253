/* Image data: records the directories of images' VOLUMEs, and removes them. */
#include "agentd/agentd.h"
#include "agentd/volume/volume.h"
#include "lib/model/manifest/path.h"
#include "lib/model/rules/outside.h"

#define FILE_MAX_BYTES (16 * 1024 * 1024)
#define NAME_CHARACTERS 12 /* of the engine's name, which is hexadecimal */
#define DELETE_USEC (30 * 60 * 1000000ull)

static const struct codec_field image_dir_fields[] = {
	FIELD(struct image_dir, engine_name, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct image_dir, ns, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct image_dir, service, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct image_dir, slot, CODEC_INT),
	FIELD(struct image_dir, target, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct image_dir, path, CODEC_STRING),
	FIELD(struct image_dir, points, CODEC_STRV),
	FIELD(struct image_dir, parent, CODEC_STRING),
	FIELD(struct image_dir, origin, CODEC_STRING),
	FIELD(struct image_dir, users, CODEC_STRV),
	FIELD(struct image_dir, rival, CODEC_STRING),
	FIELD(struct image_dir, digest, CODEC_STRING),
	FIELD(struct image_dir, files, CODEC_INT),
	FIELD(struct image_dir, recorded, CODEC_BOOL),
	FIELD(struct image_dir, written, CODEC_BOOL),
	FIELD(struct image_dir, discarded, CODEC_BOOL),
	FIELD(struct image_dir, orphaned, CODEC_BOOL),
	FIELD_END,
};
static const struct codec_schema image_dir_schema = SCHEMA(image_dir);

static void dir_free(void *p)
{
	struct image_dir *dir = p;

	job_cancel(dir->job);
	engine_cancel(dir->removal);
	if (dir->call)
		bus_call_drop(dir->call);
	codec_destroy(&image_dir_schema, dir);
}

static void add(struct agentd *agentd, struct image_dir *dir)
{
	dir->agentd = agentd;
	dir->seen_usec = boot_now_usec();
	map_put(&agentd->image_dirs.map, dir->engine_name, dir);
}

static char *file_of(const struct agentd *agentd)
{
	return xasprintf("%s/image-data.json", agentd->config->daemon.state);
}

int image_data_load(struct agentd *agentd)
{
	_cleanup_free_ char *path = file_of(agentd), *text = NULL;
	_cleanup_json_ json_t *json = NULL;
	size_t size = 0, i = 0;
	const json_t *item = NULL;
	int r = file_read(path, FILE_MAX_BYTES, &text, &size);

	if (r < 0)
		return r == -ENOENT ? 0 : log_errno(LOG_ERR, r, "cannot read %s", path);
	json = json_loadb(text, size, 0, NULL);
	r = json_is_array(json) ? 0 : -EINVAL;
	json_array_foreach (json, i, item) {
		void *dir = NULL;

		if (codec_decode_new(&image_dir_schema, item, CODEC_LENIENT, &dir, NULL) < 0)
			r = -EINVAL;
		else
			add(agentd, dir);
	}
	if (r < 0)
		log_error("cannot read %s, which records the data in images' VOLUMEs: it is "
			  "damaged; remove the file and restart agentd",
			  path);
	return r;
}

int image_data_save(const struct agentd *agentd)
{
	_cleanup_free_ char *path = file_of(agentd), *text = NULL;
	_cleanup_json_ json_t *json = json_array();
	int r = 0;

	for (struct map_item *i = NULL; (i = map_next(&agentd->image_dirs.map, i));)
		json_array_append_new(json, codec_encode(&image_dir_schema, i->value));
	text = json_text(json);
	r = file_write_atomic(path, text, strlen(text), 0600);
	return r < 0 ? log_errno(LOG_WARNING, r, "cannot write %s", path) : 0;
}

void image_data_changed(struct agentd *agentd)
{
	agentd->image_dirs.unsaved = image_data_save(agentd) < 0;
}

void image_data_clear(struct image_dirs *dirs)
{
	map_clear(&dirs->map, dir_free);
}

char *image_data_name(const struct image_dir *dir)
{
	return xasprintf("image-%.*s", NAME_CHARACTERS, dir->engine_name);
}

/* --- the engine's description of a container */

static const char *text_of(const json_t *mount, const char *key)
{
	const char *text = json_string_value(json_object_get(mount, key));

	return text && *text ? text : NULL;
}

/* Returns `path` relative to `top`, beginning with ./, or NULL unless it is below `top`. */
static char *path_below(const char *path, const char *top)
{
	_cleanup_free_ char *a = path_normalize(path), *b = path_normalize(top);

	if (!str_starts(a, b) || streq(a, b))
		return NULL;
	a[strlen(a) - 1] = '\0';
	return xasprintf("./%s", a + strlen(b));
}

/* Returns the volume of Ployz that the mount is a copy of, or NULL. The caller owns the name. */
static char *volume_of(const struct agentd *agentd, const json_t *mount)
{
	_cleanup_(volume_copy_freep) struct volume_copy *copy = codec_new(&volume_copy_schema);
	const char *name = text_of(mount, "Name");

	return name && container_volume_parse(agentd->migrated, name, copy) ? steal(copy->volume)
									    : NULL;
}

/* Sets `parent` and adds to `points`. Returns whether either has changed. */
static bool read_neighbours(struct image_dir *dir, const json_t *mounts)
{
	_cleanup_free_ char *before = steal(dir->parent);
	size_t points = strv_count(dir->points), i = 0;
	const json_t *mount = NULL;

	json_array_foreach (mounts, i, mount) {
		const char *target = text_of(mount, "Destination");
		char *point = target ? path_below(target, dir->target) : NULL;
		_cleanup_free_ char *inside = target ? path_below(dir->target, target) : NULL;

		if (point)
			strv_push_unique(&dir->points, point);
		if (inside && !dir->parent)
			dir->parent = volume_of(dir->agentd, mount);
	}
	return !streq(before, dir->parent) || points != strv_count(dir->points);
}

/* Returns whether a record has changed. */
static bool read_mount(struct agentd *agentd, const struct instance *fact, const json_t *mounts,
		       const json_t *mount)
{
	const char *name = text_of(mount, "Name"), *source = text_of(mount, "Source");
	_cleanup_free_ char *volume = volume_of(agentd, mount);
	struct image_dir *dir = NULL;
	bool changed = false;

	if (!streq(text_of(mount, "Type"), "volume") || !name || !volume_engine_name_valid(name) ||
	    volume || !text_of(mount, "Destination"))
		return false;
	dir = map_get(&agentd->image_dirs.map, name);
	if (!dir) {
		dir = codec_new(&image_dir_schema);
		dir->engine_name = xstrdup(name);
		dir->ns = xstrdup(fact->ns);
		dir->service = xstrdup(fact->service);
		dir->slot = fact->slot;
		dir->target = xstrdup(text_of(mount, "Destination"));
		dir->origin = xstrdup(fact->id);
		add(agentd, dir);
	}
	changed = !strv_contains(dir->users, fact->id) || (source && !streq(source, dir->path));
	strv_push_unique(&dir->users, xstrdup(fact->id));
	if (source) {
		free(dir->path);
		dir->path = xstrdup(source);
	}
	return read_neighbours(dir, mounts) || changed;
}

void image_data_read(struct agentd *agentd, const struct instance *fact, const json_t *container)
{
	const json_t *mounts = json_object_get(container, "Mounts"), *mount = NULL;
	bool changed = false;
	size_t i = 0;

	json_array_foreach (mounts, i, mount)
		changed |= read_mount(agentd, fact, mounts, mount);
	if (changed)
		image_data_changed(agentd);
}

/* --- users */

const char *image_data_shared(const struct agentd *agentd, const char *a, const char *b)
{
	for (struct map_item *i = NULL; (i = map_next(&agentd->image_dirs.map, i));) {
		const struct image_dir *dir = i->value;

		if (strv_contains(dir->users, a) && strv_contains(dir->users, b))
			return dir->target;
	}
	return NULL;
}

bool image_data_is_used(const struct agentd *agentd, const char *instance)
{
	return image_data_shared(agentd, instance, instance);
}

void image_data_describe(const struct agentd *agentd, struct instance *instance)
{
	for (struct map_item *i = NULL; (i = map_next(&agentd->image_dirs.map, i));) {
		const struct image_dir *dir = i->value;

		if (strv_contains(dir->users, instance->id) && image_dir_has_data(dir)) {
			_cleanup_free_ char *name = image_data_name(dir);

			pairs_add(&instance->image_data, dir->target, name);
		}
	}
}

/* --- removal */

static void answer(struct bus_call *call, enum step_state state, const char *reason,
		   const char *hint)
{
	bus_call_ok(call, &(const struct volume_step){
				  .state = state, .reason = (char *)reason, .hint = (char *)hint });
}

static void on_deleted(const struct engine_answer *result, void *userdata)
{
	struct image_dir *dir = userdata;
	struct agentd *agentd = dir->agentd;
	bool gone = engine_ok(result) || result->status == 404;

	dir->removal = NULL;
	if (dir->call)
		answer(steal(dir->call), gone ? VOLUME_STEP_DONE : VOLUME_STEP_FAILED,
		       gone ? NULL : result->message, NULL);
	if (!gone) {
		log_warning("cannot remove engine volume %s: %s", dir->engine_name,
			    result->message);
		return;
	}
	log_info("removed engine volume %s, the VOLUME %s of service %s/%s", dir->engine_name,
		 dir->target, dir->ns, dir->service);
	dir_free(map_remove(&agentd->image_dirs.map, dir->engine_name));
	image_data_changed(agentd);
}

static void delete_dir(struct image_dir *dir)
{
	_cleanup_free_ char *path = xasprintf("/volumes/%s", dir->engine_name);

	dir->orphaned = false;
	if (!dir->removal)
		engine_ask(dir->agentd->engine, "DELETE", path, NULL, DELETE_USEC, on_deleted, dir,
			   &dir->removal);
}

void image_data_collect(struct image_dir *dir)
{
	if (!dir->users && (dir->discarded || !image_dir_has_data(dir)))
		delete_dir(dir);
}

/* A removal that outlasts the request is answered as running when the client repeats it. */
static void serve_removal(struct image_dir *dir, struct bus_call *call)
{
	if (dir->users) {
		_cleanup_free_ char *reason = xasprintf("container %s mounts it", dir->users[0]);
		_cleanup_free_ char *hint =
			xasprintf("run `ployzctl scale %s/%s=0` first", dir->ns, dir->service);

		answer(call, VOLUME_STEP_FAILED, reason, hint);
	} else if (dir->call) {
		answer(call, VOLUME_STEP_RUNNING, NULL, NULL);
	} else {
		dir->call = call;
		delete_dir(dir);
	}
}

bool image_data_remove(struct agentd *agentd, struct bus_call *call,
		       const struct volume_remove *request)
{
	for (struct map_item *i = NULL; (i = map_next(&agentd->image_dirs.map, i));) {
		struct image_dir *dir = i->value;
		_cleanup_free_ char *name = image_data_name(dir);

		if (!request->guard && streq(dir->ns, request->ns) &&
		    streq(name, request->volume)) {
			serve_removal(dir, call);
			return true;
		}
	}
	return false;
}

void image_data_check(const struct agentd *agentd, struct problem_list *list)
{
	for (struct map_item *i = NULL; (i = map_next(&agentd->image_dirs.map, i));) {
		const struct image_dir *dir = i->value;
		_cleanup_free_ char *target = NULL, *from = NULL, *name = NULL;
		struct problem *problem = NULL;

		if (!dir->users || !dir->written || !dir->parent)
			continue;
		target = str_line(dir->target);
		from = image_data_name(dir);
		name = outside_volume_name(dir->service, from);
		problem = problem_add(
			list, PROBLEM_IMAGE_DATA,
			OBJECT_OF(dir->ns, dir->service, dir->engine_name),
			next_step_new(
				"run `ployzctl scale %s/%s=0` and `ployzctl volume adopt %s/%s "
				"--on %s --from %s`, then mount volume %s at %s and deploy",
				dir->ns, dir->service, dir->ns, name,
				agentd->config->daemon.machine, from, name, target),
			"service %s/%s has data in its image's VOLUME %s, which is not in volume "
			"%s, so no snapshot, standby or move has it",
			dir->ns, dir->service, target, dir->parent);
		problem->advisory = problem->log = true;
	}
}
