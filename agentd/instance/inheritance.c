/* Inheritance: gives a new container the data that the previous instance of its slot has written to
 * the VOLUMEs of its image, and records what its own VOLUMEs hold before its first start. */
#include "agentd/agentd.h"
#include "agentd/instance/succession.h"

#define SCAN_USEC (30 * 1000000ull)

static void on_compared(void *userdata)
{
	struct control *control = userdata;

	control->scan = NULL;
	control->compared = true;
	if (control->want == WANT_RUN)
		control_create(control);
	else
		control_next(control);
}

bool inheritance_compare(struct control *control)
{
	const struct control *old = NULL;

	if (control->compared || !control->agentd->image_dirs.map.count)
		return false;
	old = succession_predecessor(&control->agentd->controls, control);
	if (old)
		control->scan = image_scans_begin(control->agentd, NULL, old->fact->id, SCAN_USEC,
						  on_compared, control);
	return control->scan;
}

int inheritance_mount(struct control *control, json_t *body, struct failure *failure)
{
	struct agentd *agentd = control->agentd;
	const struct control *old = agentd->image_dirs.map.count
					    ? succession_predecessor(&agentd->controls, control)
					    : NULL;
	_cleanup_(strv_freep) char **targets = NULL;
	bool changed = false;
	int r = 0;

	for (struct map_item *i = NULL; (i = map_next(&agentd->image_dirs.map, i));) {
		struct image_dir *dir = i->value;
		enum bequest bequest = succession_bequest(control, old, dir);

		if (bequest == BEQUEST_REFUSE)
			return failure_set(failure, FAILURE_REFUSED, NULL,
					   "the old instance has written to its image's VOLUME %s "
					   "since the plan "
					   "was made, and must stop first; repeat the command",
					   dir->target);
		if (bequest == BEQUEST_NONE || strv_contains(targets, dir->target))
			continue;
		changed = true;
		free(dir->rival);
		dir->rival = bequest == BEQUEST_GIVE_UP ? xstrdup(control->fact->id) : NULL;
		if (bequest == BEQUEST_GIVE_UP)
			continue;
		dir->recorded = true;
		strv_push(&targets, xstrdup(dir->target));
		strv_push_unique(&dir->users, xstrdup(control->fact->id));
		container_add_volume(body, dir->engine_name, dir->target, agentd->engine->podman);
	}
	if (changed)
		r = image_data_save(agentd);
	if (r < 0)
		return failure_set(failure, FAILURE_FAILED, NULL,
				   "cannot record the data in its image's VOLUME: %s",
				   strerror(-r));
	return 0;
}

/* --- before the first start */

static void on_recorded(void *userdata)
{
	struct control *control = userdata;

	control->scan = NULL;
	control->recorded = true;
	for (struct map_item *i = NULL; (i = map_next(&control->agentd->image_dirs.map, i));) {
		struct image_dir *dir = i->value;

		dir->recorded |= strv_contains(dir->users, control->fact->id);
	}
	image_data_changed(control->agentd);
	control_next(control);
}

static void on_inspected(const struct engine_answer *answer, void *userdata)
{
	struct control *control = userdata;
	struct agentd *agentd = control->agentd;
	_cleanup_(container_clear) struct container_seen seen = { 0 };

	control->request = NULL;
	if (answer->error < 0)
		return;
	container_read(answer->json, "", &seen);
	image_data_read(agentd, control->fact, answer->json);
	for (struct map_item *i = NULL; (i = map_next(&agentd->image_dirs.map, i));) {
		struct image_dir *dir = i->value;

		if (seen.created && !dir->recorded && streq(dir->origin, control->fact->id)) {
			dir->recording = true;
			dir->written = false;
		}
	}
	control->scan =
		image_scans_begin(agentd, NULL, control->fact->id, SCAN_USEC, on_recorded, control);
	if (!control->scan)
		on_recorded(control);
}

static void inspect(struct control *control)
{
	_cleanup_free_ char *path = xasprintf("/containers/%s/json", control->container);

	engine_ask(control->agentd->engine, "GET", path, NULL, ENGINE_USEC, on_inspected, control,
		   &control->request);
}

/* After a refusal, the start fails with the same reason. */
static void on_initialized(const struct engine_answer *answer, void *userdata)
{
	struct control *control = userdata;

	control->request = NULL;
	if (answer->error == 0)
		inspect(control);
}

/* Docker copies the image's files when it creates the container, and Podman when it initializes it.
 */
bool inheritance_record(struct control *control)
{
	_cleanup_free_ char *path = NULL;

	if (control->recorded || !control->order || !control->order->unmounted)
		return false;
	path = xasprintf("/libpod/containers/%s/init", control->container);
	if (control->agentd->engine->podman)
		engine_ask(control->agentd->engine, "POST", path, NULL, ENGINE_USEC, on_initialized,
			   control, &control->request);
	else
		inspect(control);
	return true;
}

void inheritance_discard(const struct control *control)
{
	for (struct map_item *i = NULL; (i = map_next(&control->agentd->image_dirs.map, i));) {
		struct image_dir *dir = i->value;

		dir->discarded |= streq(dir->origin, control->fact->id);
	}
}
