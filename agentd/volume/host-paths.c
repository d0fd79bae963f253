/* Host paths: has the engine create the paths in `create_paths` at their first deploy, and only
 * then. A later start would otherwise find an empty directory after a move or the loss of a disk.
 *
 * Docker creates the source of a mount in `Binds` whenever it mounts that container, and Podman
 * that of any mount, except through its native API. Both steps therefore use a container that never
 * runs. */
#include "agentd/volume/volume.h"

#define TARGETS "/.ployz-paths"

struct host_paths {
	struct engine *engine;
	json_t *check,
		*creation; /* the bodies of the requests that are still to be sent, or NULL */
	char **containers;
	struct engine_request *request;
	volume_fn fn;
	void *userdata;
};

struct host_paths *host_paths_new(struct engine *engine, const struct service *service,
				  char *const *new_paths, const char *image)
{
	_cleanup_json_ json_t *binds = json_array(), *mounts = json_array();
	struct host_paths *paths = NULL;

	for (size_t i = 0; service->create_paths && service->create_paths[i]; i++) {
		const char *path = service->create_paths[i];
		_cleanup_free_ char *target = xasprintf(TARGETS "/%zu", i);

		if (strv_contains(new_paths, path))
			json_array_append_new(binds, json_sprintf("%s:%s:ro", path, target));
		else if (engine->podman)
			json_array_append_new(mounts,
					      json_pack("{s:s, s:s, s:s}", "type", "bind", "source",
							path, "destination", target));
	}
	if (!json_array_size(binds) && !json_array_size(mounts))
		return NULL;
	paths = xcalloc(1, sizeof(*paths));
	paths->engine = engine;
	if (json_array_size(binds))
		paths->creation =
			json_pack("{s:s, s:[s], s:{s:s, s:O}}", "Image", image, "Entrypoint",
				  "/dev/null", "HostConfig", "NetworkMode", "none", "Binds", binds);
	if (json_array_size(mounts))
		paths->check = json_pack("{s:s, s:[s], s:s, s:{s:s}, s:O}", "image", image,
					 "entrypoint", "/dev/null", "image_volume_mode", "ignore",
					 "netns", "nsmode", "none", "mounts", mounts);
	return paths;
}

void host_paths_free(struct host_paths *paths)
{
	if (!paths)
		return;
	engine_cancel(paths->request);
	for (char **name = paths->containers; name && *name; name++) {
		_cleanup_free_ char *path = xasprintf("/containers/%s?force=1&v=1", *name);

		engine_ask_detached(paths->engine, "DELETE", path, ENGINE_USEC);
	}
	strv_free(paths->containers);
	json_decref(paths->check);
	json_decref(paths->creation);
	free(paths);
}

static void fail(const struct host_paths *paths, const char *verb,
		 const struct engine_answer *answer)
{
	_cleanup_free_ char *text =
		xasprintf("the engine cannot %s its host paths: %s", verb, answer->message);

	paths->fn(answer->error < 0 ? VOLUMES_UNKNOWN : VOLUMES_MISSING, text, paths->userdata);
}

/* The file does not exist. If a directory is still absent, the service's own container fails. */
static void on_mounted(const struct engine_answer *answer, void *userdata)
{
	struct host_paths *paths = userdata;

	paths->request = NULL;
	paths->fn(answer->error < 0 ? VOLUMES_UNKNOWN : VOLUMES_THERE, answer->message,
		  paths->userdata);
}

/* The request for a file makes Docker mount the container. */
static void on_created(const struct engine_answer *answer, void *userdata)
{
	struct host_paths *paths = userdata;
	_cleanup_free_ char *path = xasprintf("/containers/%s/archive?path=" TARGETS "/absent",
					      paths->containers[strv_count(paths->containers) - 1]);

	paths->request = NULL;
	if (engine_ok(answer))
		engine_ask(paths->engine, "GET", path, NULL, ENGINE_USEC, on_mounted, paths,
			   &paths->request);
	else
		fail(paths, "create", answer);
}

static void on_checked(const struct engine_answer *answer, void *userdata)
{
	struct host_paths *paths = userdata;

	paths->request = NULL;
	if (!engine_ok(answer))
		fail(paths, "mount", answer);
	else if (paths->creation)
		host_paths_start(paths, paths->fn, paths->userdata);
	else
		paths->fn(VOLUMES_THERE, NULL, paths->userdata);
}

void host_paths_start(struct host_paths *paths, volume_fn fn, void *userdata)
{
	_cleanup_json_ json_t *check = steal(paths->check);
	_cleanup_free_ char *id = id_new(), *name = xasprintf("ployz-paths-%s", id);
	_cleanup_free_ char *path = xasprintf("/containers/create?name=%s", name);

	paths->fn = fn;
	paths->userdata = userdata;
	strv_push(&paths->containers, xstrdup(name));
	if (check) {
		json_object_set_new(check, "name", json_string(name));
		engine_ask(paths->engine, "POST", "/libpod/containers/create", check, ENGINE_USEC,
			   on_checked, paths, &paths->request);
	} else {
		engine_ask(paths->engine, "POST", path, paths->creation, ENGINE_USEC, on_created,
			   paths, &paths->request);
	}
}
