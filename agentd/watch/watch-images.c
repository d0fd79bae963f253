/* Image watch: detects images that were removed from the engine while an instance needs them. Each
 * image is inspected once, and again after every image event. */
#include "agentd/watch/watch.h"
#include "agentd/agentd.h"

struct watched_image {
	bool used;
	bool known; /* inspected since the last event */
	bool seen;  /* the name once existed (a rollback may run an untagged image) */
	bool absent;
	struct engine_request *request;
};

static void image_free(void *value)
{
	struct watched_image *image = value;

	engine_cancel(image->request);
	free(image);
}

static void invalidate_all(struct image_watch *watch)
{
	for (struct map_item *i = NULL; (i = map_next(&watch->images, i));)
		((struct watched_image *)i->value)->known = false;
}

static enum http_flow on_event(_unused_ int status, const char *data, size_t size, void *userdata)
{
	struct agentd *agentd = userdata;
	_cleanup_free_ char *text = xstrndup(data, size);
	_cleanup_(strv_freep) char **lines = strv_split(text, "\n");

	invalidate_all(&agentd->image_watch);
	for (char **line = lines; line && *line; line++) {
		_cleanup_json_ json_t *event = json_bounded(*line, strlen(*line), 0, NULL);

		images_take_event(agentd->images, event);
	}
	return HTTP_GO_ON;
}

static void on_events_end(_unused_ const struct http_answer *answer, void *userdata)
{
	struct agentd *agentd = userdata;

	agentd->image_watch.events = NULL;
	invalidate_all(&agentd->image_watch);
}

static void follow_events(struct agentd *agentd)
{
	_cleanup_free_ char *filters = http_escape("{\"type\":[\"image\"]}", NULL);
	_cleanup_free_ char *path = xasprintf("/events?filters=%s", filters);

	engine_stream(agentd->engine, "GET", path, NULL, on_event, on_events_end, agentd,
		      &agentd->image_watch.events);
}

static void on_inspected(const struct engine_answer *answer, void *userdata)
{
	struct watched_image *image = userdata;

	image->request = NULL;
	if (!engine_ok(answer) && answer->status != 404) {
		image->known = false;
		return;
	}
	image->absent = answer->status == 404;
	image->seen |= !image->absent;
}

static void inspect(struct engine *engine, const char *name, struct watched_image *image)
{
	_cleanup_free_ char *escaped = http_escape(name, "/:@");
	_cleanup_free_ char *path = xasprintf("/images/%s/json", escaped);

	image->known = true;
	engine_ask(engine, "GET", path, NULL, ENGINE_USEC, on_inspected, image, &image->request);
}

/* If a container was removed externally, its image is still needed to create the replacement. */
static void mark_used(struct instance *fact, void *userdata)
{
	struct image_watch *watch = userdata;
	struct watched_image *image;

	if (!fact->image || fact->slot == INSTANCE_RUN_SLOT ||
	    (fact->state == INSTANCE_GONE && !fact->lost))
		return;
	image = map_get(&watch->images, fact->image);
	if (!image) {
		image = xcalloc(1, sizeof(*image));
		image->seen = strv_contains(watch->seen.names, fact->image);
		map_put(&watch->images, fact->image, image);
	}
	image->used = true;
}

static void save_seen(struct image_watch *watch)
{
	char **names = NULL;

	for (struct map_item *i = NULL; (i = map_next(&watch->images, i));)
		if (((const struct watched_image *)i->value)->seen)
			strv_push(&names, xstrdup(i->key));
	seen_file_set(&watch->seen, names);
}

void image_watch_poll(struct agentd *agentd)
{
	struct image_watch *watch = &agentd->image_watch;

	if (!agentd->engine->up || !facts_loaded(agentd->facts))
		return;
	seen_file_load(&watch->seen, agentd, "seen-images");
	facts_each(agentd->facts, mark_used, watch);
	if (!watch->events && watch->images.count)
		follow_events(agentd);
	for (struct map_item *i = NULL; (i = map_next(&watch->images, i));) {
		struct watched_image *image = i->value;

		if (!image->used) {
			image_free(map_remove(&watch->images, i->key));
			continue;
		}
		image->used = false;
		if (!image->known && !image->request)
			inspect(agentd->engine, i->key, image);
	}
	save_seen(watch);
}

void image_watch_check(const struct agentd *agentd, struct problem_list *list)
{
	for (struct map_item *i = NULL; (i = map_next(&agentd->image_watch.images, i));) {
		const struct watched_image *image = i->value;

		if (image->seen && image->absent)
			problem_raise(list, PROBLEM_IMAGE_MISSING, OBJECT_OF(i->key),
				      next_step_new("pull or rebuild the image, or run `ployzctl "
						    "image push %s` on a machine that has it",
						    i->key),
				      "image %s missing from the container engine: the next deploy "
				      "of its service will need it",
				      i->key);
	}
}

void image_watch_clear(struct image_watch *watch)
{
	engine_cancel(steal(watch->events));
	seen_file_clear(&watch->seen);
	map_clear(&watch->images, image_free);
}
