/* Sizes: measures volumes in the background. All results expire together, and only while no job
 * runs, so that a client that repeats its request eventually finds all of them. A failure, or a
 * result with mounts, is kept only until a complete answer has reported it. */
#include "agentd/transfer/transfer.h"
#include "agentd/agentd.h"

#define CHECK "check" /* the key of JOB_CHECK; the other keys are absolute paths */

struct size {
	struct sizes *sizes;
	struct job *job;
	struct volume_step *result; /* NULL: the job is queued or running */
	bool pathless;		    /* a check that began before the engine's directory was known */
};
struct sizes {
	struct agentd *agentd;
	struct map map; /* path → struct size */
	loop_fn changed;
	struct timer *expiry;
};

static void size_free(void *p)
{
	struct size *size = p;

	job_cancel(size->job);
	volume_step_free(size->result);
	free(size);
}

static void on_expiry(void *userdata)
{
	struct sizes *sizes = userdata;

	for (struct map_item *i = NULL; (i = map_next(&sizes->map, i));)
		if (((struct size *)i->value)->result)
			size_free(map_remove(&sizes->map, i->key));
}

static void on_step(const struct volume_step *step, void *userdata);

/* Starts queued jobs. Returns false if no volume is being measured. */
static bool advance(struct sizes *sizes)
{
	size_t running = 0;

	for (struct map_item *i = NULL;
	     running < SIZES_JOBS_MAX && (i = map_next(&sizes->map, i));) {
		const struct volume_job job = { .kind = JOB_MEASURE, .path = i->key };
		struct size *size = i->value;

		if (size->result || streq(i->key, CHECK))
			continue;
		if (!size->job)
			size->job = job_start(sizes->agentd, &job, -1, on_step, size);
		running++;
	}
	return running > 0;
}

static void on_step(const struct volume_step *step, void *userdata)
{
	struct size *size = userdata;
	struct sizes *sizes = size->sizes;

	if (step->state == VOLUME_STEP_RUNNING)
		return;
	size->job = NULL;
	size->result = codec_copy(&volume_step_schema, step);
	if (size->pathless)
		size->result->total_bytes = -1;
	/* A check does not prolong the life of the sizes. */
	if (!advance(sizes))
		timer_arm_within(sizes->expiry, SIZES_KEEP_USEC);
	sizes->changed(sizes->agentd);
}

static struct size *size_add(struct sizes *sizes, const char *key)
{
	struct size *size = xcalloc(1, sizeof(*size));

	size->sizes = sizes;
	map_put(&sizes->map, key, size);
	return size;
}

const struct volume_step *sizes_measure(struct sizes *sizes, const char *path)
{
	const struct size *size = map_get(&sizes->map, path);

	if (size)
		return size->result;
	size_add(sizes, path);
	timer_disarm(sizes->expiry);
	advance(sizes);
	return NULL;
}

const struct volume_step *sizes_check(struct sizes *sizes)
{
	const char *root = sizes->agentd->engine->root;
	_cleanup_free_ char *path = root ? xasprintf("%s/volumes", root) : NULL;
	const struct volume_job job = { .kind = JOB_CHECK,
					.path = path,
					.source = sizes->agentd->config->btrfs_pool };
	struct size *size = map_get(&sizes->map, CHECK);

	if (size)
		return size->result;
	size = size_add(sizes, CHECK);
	size->pathless = !path;
	size->job = job_start(sizes->agentd, &job, -1, on_step, size);
	return NULL;
}

void sizes_forget_check(struct sizes *sizes)
{
	const struct size *size = map_get(&sizes->map, CHECK);

	if (size && size->result)
		size_free(map_remove(&sizes->map, CHECK));
}

void sizes_forget_failure(struct sizes *sizes, const char *path)
{
	const struct size *size = map_get(&sizes->map, path);

	if (size && size->result &&
	    (size->result->state == VOLUME_STEP_FAILED || size->result->mounts))
		size_free(map_remove(&sizes->map, path));
}

void sizes_forget_empty(struct sizes *sizes, const char *path)
{
	const struct size *size = map_get(&sizes->map, path);

	if (size && size->result && size->result->state == VOLUME_STEP_DONE && !size->result->files)
		size_free(map_remove(&sizes->map, path));
}

struct sizes *sizes_new(struct agentd *agentd, loop_fn changed)
{
	struct sizes *sizes = xcalloc(1, sizeof(*sizes));

	sizes->agentd = agentd;
	sizes->changed = changed;
	sizes->expiry = timer_new(agentd->daemon->loop, on_expiry, sizes);
	return sizes;
}

void sizes_free(struct sizes *sizes)
{
	if (!sizes)
		return;
	map_clear(&sizes->map, size_free);
	timer_free(sizes->expiry);
	free(sizes);
}
