/* Image scans: has ployz-volume compare the directories of images' VOLUMEs with their first state.
 */
#include "agentd/agentd.h"
#include "agentd/volume/volume.h"

#define JOBS_MAX 8
/* Without a request, a directory is scanned again after a quarter of its age, within these bounds.
 */
#define POLL_MIN_USEC (2 * 1000000ull)
#define POLL_MAX_USEC (60 * 1000000ull)

struct image_scan {
	LIST_ENTRY(image_scan) entry;
	struct agentd *agentd;
	char **waiting; /* engine names */
	struct timer *end;
	loop_fn fn;
	void *userdata;
	/* For image_scans_serve(). */
	struct bus_call *call;
	void (*serve)(struct bus_call *call, void *request, void *userdata);
};

static void start_jobs(struct agentd *agentd);

void image_scans_cancel(struct image_scan *scan)
{
	if (!scan)
		return;
	LIST_REMOVE(scan, entry);
	if (scan->call)
		bus_call_drop(scan->call);
	strv_free(scan->waiting);
	timer_free(scan->end);
	free(scan);
}

void image_scans_clear(struct image_dirs *dirs)
{
	for (struct image_scan *scan = LIST_FIRST(&dirs->scans), *next = NULL; scan; scan = next) {
		next = LIST_NEXT(scan, entry);
		image_scans_cancel(scan);
	}
}

static void on_end(void *userdata)
{
	struct image_scan *scan = userdata;
	const struct image_scan ended = *scan;

	for (char **name = scan->waiting; name && *name; name++) {
		struct image_dir *dir = map_get(&scan->agentd->image_dirs.map, *name);

		if (dir)
			dir->clean = dir->recording = false;
	}
	scan->call = NULL;
	image_scans_cancel(scan);
	if (ended.call)
		ended.serve(ended.call, bus_call_request(ended.call), ended.agentd);
	else
		ended.fn(ended.userdata);
}

static void wake(struct image_scan *scan, const char *scanned)
{
	_cleanup_(strv_freep) char **before = steal(scan->waiting);

	for (char **name = before; name && *name; name++)
		if (!streq(*name, scanned))
			strv_push(&scan->waiting, xstrdup(*name));
	if (!scan->waiting)
		timer_arm(scan->end, 0);
}

static void take_result(struct image_dir *dir, const struct volume_step *step)
{
	if (dir->recording) {
		free(dir->digest);
		dir->digest = xstrdup(step->digest);
		dir->files = step->files;
	}
	dir->written =
		step->files != dir->files || (dir->files && !streq(step->digest, dir->digest));
	dir->clean = !dir->written;
	if (dir->written)
		image_data_changed(dir->agentd);
}

static void on_scanned(const struct volume_step *step, void *userdata)
{
	struct image_dir *dir = userdata;
	struct image_scan *scan = NULL;

	if (step->state == VOLUME_STEP_RUNNING)
		return;
	dir->job = NULL;
	if (step->state == VOLUME_STEP_FAILED && (dir->clean || !dir->scanned_usec))
		log_warning(
			"cannot scan the VOLUME %s of service %s/%s: %s; treating it as written",
			dir->target, dir->ns, dir->service, step->reason);
	/* If it is due again, this job has begun too early. */
	if (!dir->due) {
		dir->clean = false;
		if (step->state == VOLUME_STEP_DONE)
			take_result(dir, step);
		dir->recording = false;
		dir->scanned_usec = boot_now_usec();
		LIST_FOREACH (scan, &dir->agentd->image_dirs.scans, entry)
			wake(scan, dir->engine_name);
		image_data_collect(dir);
	}
	start_jobs(dir->agentd);
}

static void start_jobs(struct agentd *agentd)
{
	size_t running = 0;

	for (struct map_item *i = NULL; (i = map_next(&agentd->image_dirs.map, i));)
		running += ((const struct image_dir *)i->value)->job != NULL;
	for (struct map_item *i = NULL; (i = map_next(&agentd->image_dirs.map, i));) {
		struct image_dir *dir = i->value;
		const struct volume_job order = { .kind = JOB_FILES,
						  .path = dir->path,
						  .skip = dir->points,
						  .most = dir->recording ? 0 : dir->files + 1 };

		if (!dir->due || dir->job || running >= JOBS_MAX)
			continue;
		dir->due = false;
		dir->job = job_start(agentd, &order, -1, on_scanned, dir);
		running++;
	}
}

static bool can_scan(const struct image_dir *dir)
{
	return dir->path && !dir->written && !dir->removal;
}

struct image_scan *image_scans_begin(struct agentd *agentd, const char *ns, const char *instance,
				     uint64_t usec, loop_fn fn, void *userdata)
{
	struct image_scan *scan = NULL;
	char **names = NULL;

	for (struct map_item *i = NULL; (i = map_next(&agentd->image_dirs.map, i));) {
		struct image_dir *dir = i->value;

		if (!can_scan(dir) || (ns && !streq(ns, dir->ns)) ||
		    (instance && !strv_contains(dir->users, instance)))
			continue;
		/* A list accepts the result of a running job; the start of a container does not. */
		dir->due |= !dir->job || instance;
		strv_push(&names, xstrdup(i->key));
	}
	if (!names)
		return NULL;
	scan = xmalloc(sizeof(*scan));
	*scan = (struct image_scan){ .agentd = agentd,
				     .waiting = names,
				     .end = timer_new(agentd->daemon->loop, on_end, scan),
				     .fn = fn,
				     .userdata = userdata };
	LIST_INSERT_HEAD(&agentd->image_dirs.scans, scan, entry);
	timer_arm(scan->end, usec);
	start_jobs(agentd);
	return scan;
}

void image_scans_serve(struct agentd *agentd, const char *ns, struct bus_call *call,
		       void (*fn)(struct bus_call *call, void *request, void *userdata))
{
	struct image_scan *scan =
		image_scans_begin(agentd, ns, NULL, IMAGE_SCAN_LIST_USEC, NULL, NULL);

	if (!scan) {
		fn(call, bus_call_request(call), agentd);
		return;
	}
	scan->call = call;
	scan->serve = fn;
}

void image_scans_poll(struct agentd *agentd)
{
	uint64_t now = boot_now_usec();

	if (agentd->image_dirs.unsaved)
		image_data_changed(agentd);
	for (struct map_item *i = NULL; (i = map_next(&agentd->image_dirs.map, i));) {
		struct image_dir *dir = i->value;
		uint64_t interval =
			MIN2(MAX2((now - dir->seen_usec) / 4, POLL_MIN_USEC), POLL_MAX_USEC);

		if (!agentd->adopted || !agentd->engine->up || (dir->users && !dir->parent))
			continue;
		if (dir->scanned_usec && (dir->job || now - dir->scanned_usec < interval))
			continue;
		if (can_scan(dir) && !dir->discarded) {
			dir->due |= !dir->job;
			continue;
		}
		dir->scanned_usec = now;
		image_data_collect(dir);
	}
	start_jobs(agentd);
}

/* Returns whether the directory has lost a user. */
static bool release(struct image_dir *dir, bool lost)
{
	const struct map *controls = &dir->agentd->controls;
	_cleanup_(strv_freep) char **before = steal(dir->users);

	for (char **user = before; user && *user; user++)
		if (map_get(controls, *user))
			strv_push(&dir->users, xstrdup(*user));
	if (strv_count(before) == strv_count(dir->users))
		return false;
	if (dir->users)
		return true;
	dir->discarded |= dir->rival && map_get(controls, dir->rival);
	dir->orphaned = lost;
	dir->clean = false;
	dir->scanned_usec = 0;
	job_cancel(steal(dir->job));
	return true;
}

void image_data_release(struct agentd *agentd, bool lost)
{
	bool changed = false;

	for (struct map_item *i = NULL; (i = map_next(&agentd->image_dirs.map, i));)
		changed |= release(i->value, lost);
	if (!changed)
		return;
	image_data_changed(agentd);
	image_scans_poll(agentd);
}
