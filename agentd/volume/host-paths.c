/* Host paths: has the engine create the absent directories of new bind mounts.
 *
 * The engine creates the source of a mount in `Binds` whenever it mounts that container. A service
 * would then start on an empty directory after the loss of its disk. The mounts therefore belong to
 * a container that never runs, and that is mounted once by a request for one of its files. */
#include "agentd/volume/volume.h"

#define TARGETS "/.ployz-paths"

struct host_paths {
	struct engine *engine;
	char *name; /* of the container */
	struct engine_request *request;
	volume_fn fn;
	void *userdata;
};

json_t *host_paths_body(const struct service *service, char *const *paths, const char *image)
{
	_cleanup_json_ json_t *binds = json_array();

	for (; paths && *paths; paths++)
		if (strv_contains(service->create_paths, *paths))
			json_array_append_new(binds, json_sprintf("%s:" TARGETS "/%zu:ro", *paths,
								  json_array_size(binds)));
	if (!json_array_size(binds))
		return NULL;
	return json_pack("{s:s, s:[s], s:{s:s, s:O}}", "Image", image, "Entrypoint", "/dev/null",
			 "HostConfig", "NetworkMode", "none", "Binds", binds);
}

void host_paths_free(struct host_paths *paths)
{
	_cleanup_free_ char *path = NULL;

	if (!paths)
		return;
	engine_cancel(paths->request);
	path = xasprintf("/containers/%s?force=1&v=1", paths->name);
	engine_ask_detached(paths->engine, "DELETE", path, ENGINE_USEC);
	free(paths->name);
	free(paths);
}

/* The file does not exist. If a directory is still absent, the service's own container fails. */
static void on_mounted(const struct engine_answer *answer, void *userdata)
{
	struct host_paths *paths = userdata;

	paths->request = NULL;
	paths->fn(answer->error < 0 ? VOLUMES_UNKNOWN : VOLUMES_THERE, answer->message,
		  paths->userdata);
}

static void on_created(const struct engine_answer *answer, void *userdata)
{
	struct host_paths *paths = userdata;
	_cleanup_free_ char *text = NULL;

	paths->request = NULL;
	if (engine_ok(answer)) {
		text = xasprintf("/containers/%s/archive?path=" TARGETS "/absent", paths->name);
		engine_ask(paths->engine, "GET", text, NULL, ENGINE_USEC, on_mounted, paths,
			   &paths->request);
		return;
	}
	text = xasprintf("the engine cannot create its host paths: %s", answer->message);
	paths->fn(answer->error < 0 ? VOLUMES_UNKNOWN : VOLUMES_MISSING, text, paths->userdata);
}

struct host_paths *host_paths_new(struct engine *engine, const json_t *body, volume_fn fn,
				  void *userdata)
{
	struct host_paths *paths = xmalloc(sizeof(*paths));
	_cleanup_free_ char *id = id_new(), *path = NULL;

	*paths = (struct host_paths){ engine, xasprintf("ployz-paths-%s", id), NULL, fn, userdata };
	path = xasprintf("/containers/create?name=%s", paths->name);
	engine_ask(engine, "POST", path, body, ENGINE_USEC, on_created, paths, &paths->request);
	return paths;
}
