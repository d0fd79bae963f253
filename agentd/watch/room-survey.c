/* Measures what takes the room on one file system: the engine reports its images, and ployz-volume
 * measures one directory after another. */
#include "agentd/agentd.h"
#include "agentd/engine/image-store.h"
#include "agentd/watch/disks.h"
#include "lib/model/rules/prune.h"

struct directory {
	char *path;
	enum room_use use;
};
struct room_survey {
	struct agentd *agentd;
	char *device;
	struct room room;
	struct directory *directories;
	size_t n_directories, n_measured;
	struct inventory *inventory;
	struct engine_request *request;
	struct job *job;
	room_fn fn;
	void *userdata;
};

void room_survey_free(struct room_survey *survey)
{
	if (!survey)
		return;
	inventory_cancel(survey->inventory);
	engine_cancel(survey->request);
	job_cancel(survey->job);
	for (size_t i = 0; i < survey->n_directories; i++)
		free(survey->directories[i].path);
	free(survey->directories);
	free(survey->device);
	free(survey);
}

static bool contains(const struct room_survey *survey, const char *path)
{
	_cleanup_free_ char *device = path ? disk_device(path) : NULL;

	return device && streq(device, survey->device);
}

static void add(struct room_survey *survey, enum room_use use, const char *path)
{
	if (contains(survey, path))
		*array_add(survey->directories, survey->n_directories) =
			(struct directory){ xstrdup(path), use };
}

static void add_below(struct room_survey *survey, enum room_use use, const char *parent,
		      const char *name)
{
	_cleanup_free_ char *path = parent ? xasprintf("%s/%s", parent, name) : NULL;

	add(survey, use, path);
}

static void on_step(const struct volume_step *step, void *userdata);

static void measure_next(struct room_survey *survey)
{
	struct volume_job job = { .kind = JOB_MEASURE };

	if (survey->n_measured == survey->n_directories) {
		survey->fn(&survey->room, survey->userdata);
		return;
	}
	job.path = survey->directories[survey->n_measured].path;
	survey->job = job_start(survey->agentd, &job, -1, on_step, survey);
}

static void on_step(const struct volume_step *step, void *userdata)
{
	struct room_survey *survey = userdata;
	const enum room_use use = survey->directories[survey->n_measured].use;

	if (step->state == VOLUME_STEP_RUNNING)
		return;
	survey->job = NULL;
	survey->n_measured++;
	/* The helper also counts a directory that it could not copy. */
	if (step->files > 0) {
		survey->room.bytes[use] += (uint64_t)MAX2(step->total_bytes, 0);
		survey->room.files[use] += (uint64_t)step->files;
	} else if (step->state == VOLUME_STEP_FAILED) {
		survey->room.incomplete = true;
	}
	measure_next(survey);
}

static void on_usage(const struct engine_answer *answer, void *userdata)
{
	struct room_survey *survey = userdata;

	survey->request = NULL;
	if (engine_ok(answer))
		room_take_engine(&survey->room, answer->json);
	else
		survey->room.incomplete = true;
	measure_next(survey);
}

/* `copy` may be NULL. `volume prune` also leaves an archive's snapshot and a copy in transit. */
static enum room_use use_of(const struct volume_copy *copy)
{
	if (!copy || prune_keeps(copy))
		return ROOM_VOLUMES;
	if (copy->capture && copy->capture->kind == CAPTURE_STANDBY)
		return ROOM_STANDBYS;
	if (copy->capture && copy->capture->kind == CAPTURE_EXPORT)
		return ROOM_VOLUMES;
	return copy->state == COPY_KEPT || copy->state == COPY_REPLACED || copy->expires ||
			       copy->superseded_bytes
		       ? ROOM_COPIES
		       : ROOM_VOLUMES;
}

/* Whether a takeover or an adoption has copied the volume, and its copy has taken its place. */
static bool is_original(const struct map *volumes, const char *name)
{
	const struct engine_volume *original = map_get(volumes, name);

	for (struct map_item *i = NULL; !original->running && (i = map_next(volumes, i));) {
		const struct engine_volume *copy = i->value;

		if (streq(copy->adopted, name) && copy->running)
			return true;
	}
	return false;
}

static void add_original(struct room_survey *survey, const char *name, const char *path)
{
	char *names = survey->room.originals;
	const size_t length = strlen(names), left = sizeof(survey->room.originals) - length;

	add(survey, ROOM_ORIGINALS, path);
	if (contains(survey, path) && strlen(name) + 1 < left)
		snprintf(names + length, left, " %s", name);
}

/* The volumes of other programs count as other files. */
static void add_volume(struct room_survey *survey, const struct map *volumes, const char *name)
{
	const struct engine_volume *volume = map_get(volumes, name);
	const struct agentd *agentd = survey->agentd;
	_cleanup_(volume_copy_freep) struct volume_copy *named = codec_new(&volume_copy_schema);

	if (container_volume_parse(agentd->migrated, name, named))
		add(survey,
		    use_of(copies_get(agentd->copies, named->ns, named->volume, named->generation)),
		    volume->path);
	else if (map_get(&agentd->image_dirs.map, name))
		add(survey, ROOM_VOLUMES, volume->path);
	else if (is_original(volumes, name))
		add_original(survey, name, volume->path);
}

static void on_volumes(const struct map *volumes, const char *error, void *userdata)
{
	struct room_survey *survey = userdata;

	survey->inventory = NULL;
	survey->room.incomplete = error != NULL;
	for (struct map_item *i = NULL; volumes && (i = map_next(volumes, i));)
		add_volume(survey, volumes, i->key);
	if (contains(survey, image_store_path(survey->agentd->engine)))
		engine_ask_usage(survey->agentd->engine, on_usage, survey, &survey->request);
	else
		measure_next(survey);
}

struct room_survey *room_survey_new(struct agentd *agentd, const char *device, room_fn fn,
				    void *userdata)
{
	const struct engine *engine = agentd->engine;
	const char *state = agentd->config->daemon.state;
	struct room_survey *survey = xmalloc(sizeof(*survey));

	*survey = (struct room_survey){
		.agentd = agentd, .device = xstrdup(device), .fn = fn, .userdata = userdata
	};
	add_below(survey, ROOM_LOGS, engine->root,
		  engine->podman ? "overlay-containers" : "containers");
	add_below(survey, ROOM_LOGS, state, "output");
	add_below(survey, ROOM_STORE, state, "../store");
	add_below(survey, ROOM_STORE, state, "../bus");
	survey->inventory = inventory_ask(agentd, on_volumes, survey);
	return survey;
}
