/* Runtime watch: finds the containers that Podman runs with crun and no-new-privileges under
 * AppArmor. A container keeps its runtime, so each is inspected once. */
#include "agentd/watch/watch.h"
#include "agentd/agentd.h"

struct watched_runtime {
	bool used, known, denies;
	struct engine_request *request;
};

static void runtime_free(void *value)
{
	struct watched_runtime *runtime = value;

	engine_cancel(runtime->request);
	free(runtime);
}

bool runtime_denies_signals(const json_t *container)
{
	const char *runtime = json_string_value(json_object_get(container, "OCIRuntime"));
	const char *profile = json_string_value(json_object_get(container, "AppArmorProfile"));
	const json_t *options =
		json_object_get(json_object_get(container, "HostConfig"), "SecurityOpt");

	if (!runtime || !strstr(runtime, "crun") || !profile || !*profile ||
	    streq(profile, "unconfined"))
		return false;
	for (size_t i = 0; i < json_array_size(options); i++)
		if (streq(json_string_value(json_array_get(options, i)), "no-new-privileges"))
			return true;
	return false;
}

static void on_inspected(const struct engine_answer *answer, void *userdata)
{
	struct watched_runtime *runtime = userdata;

	runtime->request = NULL;
	runtime->known = engine_ok(answer) || answer->status == 404;
	runtime->denies = runtime_denies_signals(answer->json);
}

static void watch_container(struct agentd *agentd, const char *id)
{
	struct watched_runtime *runtime = map_get(&agentd->runtime_watch.containers, id);
	_cleanup_free_ char *path = NULL;

	if (!runtime) {
		runtime = xcalloc(1, sizeof(*runtime));
		map_put(&agentd->runtime_watch.containers, id, runtime);
	}
	runtime->used = true;
	if (runtime->known || runtime->request)
		return;
	path = xasprintf("/libpod/containers/%s/json", id);
	engine_ask(agentd->engine, "GET", path, NULL, ENGINE_USEC, on_inspected, runtime,
		   &runtime->request);
}

/* A job uses one container for all its runs. */
static bool will_run(const struct control *control)
{
	return control->want == WANT_RUN && (control->fact->job || !control->fact->finished);
}

void runtime_watch_poll(struct agentd *agentd)
{
	struct map *containers = &agentd->runtime_watch.containers;

	if (!agentd->engine->up || !agentd->engine->podman || !agentd->engine->apparmor)
		return;
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		const struct control *control = i->value;

		if (control->container && will_run(control))
			watch_container(agentd, control->container);
	}
	for (struct map_item *i = NULL; (i = map_next(containers, i));) {
		struct watched_runtime *runtime = i->value;

		if (runtime->used)
			runtime->used = false;
		else
			runtime_free(map_remove(containers, i->key));
	}
}

json_t *runtime_watch_status(const struct agentd *agentd)
{
	_cleanup_json_ json_t *list = json_array();

	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		const struct control *control = i->value;
		const struct watched_runtime *runtime =
			control->container
				? map_get(&agentd->runtime_watch.containers, control->container)
				: NULL;

		if (runtime && runtime->denies)
			json_array_append_new(list, json_sprintf("%s/%s", control->fact->ns,
								 control->fact->service));
	}
	return json_array_size(list) ? steal(list) : NULL;
}

void runtime_watch_clear(struct runtime_watch *watch)
{
	map_clear(&watch->containers, runtime_free);
}
