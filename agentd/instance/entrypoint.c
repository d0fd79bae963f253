/* Reads the entry point of a command's container from its service, or else from its image. */
#include "agentd/instance/entrypoint.h"

#define SHOWN_MAX ((size_t)80) /* bytes */

/* A command that begins with the entry point does not skip it. */
static void take(struct entrypoint *entrypoint, const char *program)
{
	if (program && *program && !streq(program, entrypoint->service->pre_deploy->command[0]))
		entrypoint->skipped = str_valid(program, strnlen(program, SHOWN_MAX));
}

static void on_image(const struct engine_answer *answer, void *userdata)
{
	struct entrypoint *entrypoint = userdata;
	const json_t *words =
		json_object_get(json_object_get(answer->json, "Config"), "Entrypoint");

	entrypoint->request = NULL;
	take(entrypoint, json_string_value(json_array_get(words, 0)));
}

void entrypoint_find(struct entrypoint *entrypoint, struct engine *engine,
		     const struct service *service, const json_t *body)
{
	_cleanup_free_ char *image =
		http_escape(json_string_value(json_object_get(body, "Image")), "/:@");
	_cleanup_free_ char *path = xasprintf("/images/%s/json", image);

	if (entrypoint->service || service->pre_deploy->with_entrypoint)
		return;
	entrypoint->service = service;
	if (service->entrypoint)
		take(entrypoint, service->entrypoint[0]);
	else
		engine_ask(engine, "GET", path, NULL, ENGINE_USEC, on_image, entrypoint,
			   &entrypoint->request);
}

void entrypoint_clear(struct entrypoint *entrypoint)
{
	engine_cancel(entrypoint->request);
	free(entrypoint->skipped);
}
