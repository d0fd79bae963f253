/* Own names: gives images a name in IMAGE_KEPT, and takes it away again, one request at a time.
 * containerd's store deletes an image when a build takes its last name. */
#include "agentd/agentd.h"

struct own_names {
	struct engine *engine;
	struct map wanted; /* old_own_name() → the id that gets a name, or the name to release */
	char *name;	   /* the value of the entry in progress, or NULL */
	struct engine_request *request;
};

static void next(struct own_names *names);

static void on_done(const struct engine_answer *answer, void *userdata)
{
	struct own_names *names = userdata;

	names->request = NULL;
	if (!engine_ok(answer) && answer->status != 404)
		log_warning("cannot change the own name of image %s: %s; retrying within an hour",
			    names->name, answer->message);
	free(steal(names->name));
	next(names);
}

/* Takes ownership of `path`. */
static void ask(struct own_names *names, const char *method, char *path, engine_fn fn)
{
	engine_ask(names->engine, method, path, NULL, ENGINE_USEC, fn, names, &names->request);
	free(path);
}

static void on_moved(const struct engine_answer *answer, void *userdata)
{
	struct own_names *names = userdata;
	_cleanup_free_ char *loaded = NULL, *error = copy_load_error(answer, &loaded);

	if (error)
		on_done(&(struct engine_answer){ .error = -EIO, .message = error }, names);
	else
		ask(names, "DELETE", xasprintf("/images/%s?noprune=1", names->name), on_done);
}

/* Docker deletes an image with its last name, and the image may be the user's. The name therefore
 * first moves to an empty image. */
static void release(struct own_names *names)
{
	const char *tag = names->name + strlen(IMAGE_KEPT ":");

	if (names->engine->podman)
		ask(names, "POST",
		    xasprintf("/libpod/images/%s/untag?repo=" IMAGE_KEPT "&tag=%s", names->name,
			      tag),
		    on_done);
	else
		ask(names, "POST",
		    xasprintf("/images/create?fromSrc=-&repo=" IMAGE_KEPT "&tag=%s", tag),
		    on_moved);
}

static void on_inspected(const struct engine_answer *answer, void *userdata)
{
	struct own_names *names = userdata;
	_cleanup_free_ char *name = NULL;

	if (engine_ok(answer) && image_is_kept_name(names->name)) {
		release(names);
		return;
	}
	if (engine_ok(answer))
		name = image_read_new_own_name(answer->json, (int64_t)(time_now_usec() / 1000));
	if (name)
		ask(names, "POST", naming_tag_path(names->engine, names->name, name), on_done);
	else
		on_done(answer, names);
}

static void next(struct own_names *names)
{
	const struct map_item *first = map_next(&names->wanted, NULL);

	if (!first || names->name || !names->engine->up)
		return;
	names->name = map_remove(&names->wanted, first->key);
	ask(names, "GET", xasprintf("/images/%s/json", names->name), on_inspected);
}

void own_names_poll(struct own_names *names)
{
	next(names);
}

void own_names_give(struct own_names *names, const char *id)
{
	_cleanup_free_ char *name = NULL;

	if (!layers_digest_valid(id))
		return;
	name = old_own_name(id);
	free(map_put(&names->wanted, name, xstrdup(id)));
	next(names);
}

void own_names_release(struct own_names *names, const char *name)
{
	_cleanup_free_ char *key = xstrndup(name, strcspn(name, "."));

	if (!map_get(&names->wanted, key))
		map_put(&names->wanted, key, xstrdup(name));
	next(names);
}

struct own_names *own_names_new(struct engine *engine)
{
	return xmemdup(&(struct own_names){ .engine = engine }, sizeof(struct own_names));
}

void own_names_free(struct own_names *names)
{
	if (!names)
		return;
	engine_cancel(names->request);
	map_clear(&names->wanted, free);
	free(names->name);
	free(names);
}
