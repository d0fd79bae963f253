/* Project: describes the containers and volumes that have Compose's labels for a namespace. */
#include "agentd/agentd.h"
#include "agentd/deploy/takeover.h"
#include "lib/model/manifest/compose-name.h"

#define LABEL "com.docker.compose."

struct project_search {
	LIST_ENTRY(project_search) link;
	struct agentd *agentd;
	struct bus_call *call;
	const char *ns; /* owned by `call` */
	struct engine_request *request;
	json_t *listed;	      /* the containers, whose ports only this form has */
	struct pairs devices; /* engine volume → the directory that it binds */
	size_t next;
	struct takeover found;
};

static void search_free(struct project_search *search)
{
	LIST_REMOVE(search, link);
	engine_cancel(search->request);
	json_decref(search->listed);
	pairs_free(&search->devices);
	codec_clear(&takeover_schema, &search->found);
	free(search);
}

void project_cancel_all(struct takeovers *takeovers)
{
	for (struct project_search *search = LIST_FIRST(&takeovers->searches), *next = NULL; search;
	     search = next) {
		next = LIST_NEXT(search, link);
		search_free(search);
	}
}

static const char *text_at(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key));
}

/* The object also needs the label `required`, because an image that Compose has built gives the
 * project's label to every container. */
static bool is_of_project(const json_t *object, const char *ns, const char *required)
{
	const json_t *labels = json_object_get(object, "Labels");
	const char *project = text_at(labels, LABEL "project");
	_cleanup_free_ char *name = project ? name_from_compose(project) : NULL;

	return streq(name, ns) && text_at(labels, required) && !text_at(labels, "ployz.namespace");
}

/* Returns false after answering with the error. */
static bool take_answer(struct project_search *search, const struct engine_answer *answer)
{
	search->request = NULL;
	if (engine_ok(answer))
		return true;
	bus_call_failf(search->call, FAILURE_ENGINE, NEXT_REPEAT,
		       "cannot look for the Compose project on machine %s: %s",
		       search->found.machine, answer->message);
	search_free(search);
	return false;
}

static void add_container(struct project_search *search, const json_t *json)
{
	struct takeover *found = &search->found;
	const json_t *config = json_object_get(json, "Config"), *mount = NULL;
	const json_t *policy =
		json_object_get(json_object_get(json, "HostConfig"), "RestartPolicy");
	const char *digest = text_at(json, "Image") ?: "";
	struct original *original = array_add(found->containers, found->n_containers);
	_cleanup_(container_clear) struct container_seen seen = { 0 }, listed = { 0 };
	size_t i = 0;

	container_read(json, "", &seen);
	container_read(json_array_get(search->listed, search->next++), "", &listed);
	*original = (struct original){
		.id = xstrdup(text_at(json, "Id") ?: ""),
		.name = xstrdup(seen.name ?: ""),
		.service =
			xstrdup(text_at(json_object_get(config, "Labels"), LABEL "service") ?: ""),
		.image = xstrdup(text_at(config, "Image") ?: ""),
		.digest = xasprintf("%s%s", image_is_id(digest) ? "" : "sha256:", digest),
		.hostname = xstrdup(text_at(config, "Hostname")),
		.running = seen.running || seen.restarting,
		.starts_at_boot = streq(text_at(policy, "Name"), "always"),
	};
	for (i = 0; i < listed.n_host_ports; i++)
		codec_copy_into(&host_port_schema, array_add(original->ports, original->n_ports),
				&listed.host_ports[i]);
	json_array_foreach (json_object_get(json, "Mounts"), i, mount) {
		const char *source =
			text_at(mount, streq(text_at(mount, "Type"), "volume") ? "Name" : "Source");

		if (source && *source && text_at(mount, "Destination"))
			pairs_add(&original->mounts, text_at(mount, "Destination"),
				  pairs_get(&search->devices, source) ?: source);
	}
}

static void inspect_next(struct project_search *search);

static void on_inspected(const struct engine_answer *answer, void *userdata)
{
	struct project_search *search = userdata;

	if (!take_answer(search, answer))
		return;
	add_container(search, answer->json);
	inspect_next(search);
}

static void inspect_next(struct project_search *search)
{
	const char *id = text_at(json_array_get(search->listed, search->next), "Id");
	_cleanup_free_ char *path = NULL;

	if (!id) {
		bus_call_ok(search->call, &search->found);
		search_free(search);
		return;
	}
	path = xasprintf("/containers/%s/json", id);
	engine_ask(search->agentd->engine, "GET", path, NULL, ENGINE_USEC, on_inspected, search,
		   &search->request);
}

/* A container of `compose run` may write to the data, and cannot be started again. */
static void on_containers(const struct engine_answer *answer, void *userdata)
{
	struct project_search *search = userdata;
	const json_t *item = NULL;
	size_t i = 0;

	if (!take_answer(search, answer))
		return;
	json_array_foreach (answer->json, i, item) {
		const char *id = text_at(item, "Id");

		if (!id || !is_of_project(item, search->ns, LABEL "oneoff"))
			continue;
		if (!streq(text_at(json_object_get(item, "Labels"), LABEL "oneoff"), "True")) {
			json_array_append_new(search->listed, json_deep_copy(item));
		} else if (streq(text_at(item, "State"), "running")) {
			bus_call_failf(search->call, FAILURE_NOT_READY,
				       "wait for its end, or stop it",
				       "cannot take over the Compose project on machine %s: "
				       "container %.12s of `compose run` is running",
				       search->found.machine, id);
			search_free(search);
			return;
		}
	}
	inspect_next(search);
}

static void add_volume(struct project_search *search, const json_t *json)
{
	const json_t *options = json_object_get(json, "Options");
	const char *name = text_at(json, "Name"), *device = text_at(options, "device");

	if (device && *device == '/' && strstr(text_at(options, "o") ?: "", "bind"))
		pairs_add(&search->devices, name, device);
	if (is_of_project(json, search->ns, LABEL "volume"))
		pairs_add(&search->found.volumes,
			  text_at(json_object_get(json, "Labels"), LABEL "volume"),
			  pairs_get(&search->devices, name) ?: name);
}

static void on_volumes(const struct engine_answer *answer, void *userdata)
{
	struct project_search *search = userdata;
	const json_t *item = NULL;
	size_t i = 0;

	if (!take_answer(search, answer))
		return;
	json_array_foreach (json_object_get(answer->json, "Volumes"), i, item)
		if (text_at(item, "Name"))
			add_volume(search, item);
	engine_ask(search->agentd->engine, "GET", "/containers/json?all=1", NULL, ENGINE_USEC,
		   on_containers, search, &search->request);
}

void project_serve(struct bus_call *call, void *request, void *userdata)
{
	struct agentd *agentd = userdata;
	const char *ns = ((const struct project_ref *)request)->ns,
		   *machine = agentd->config->daemon.machine;
	const struct agent_command *pending = takeover_pending(agentd, ns);
	struct project_search *search = NULL;

	/* The answer would show the project as stopped, and a second failure would leave it so. */
	if (pending) {
		bus_call_failf(call, FAILURE_NOT_READY,
			       "repeat the command when it runs again, or run `ployzctl doctor`",
			       "cannot take over the Compose project on machine %s: deploy %s has "
			       "stopped it",
			       machine, pending->deploy);
		return;
	}
	search = xmalloc(sizeof(*search));
	*search = (struct project_search){ .agentd = agentd,
					   .call = call,
					   .ns = ns,
					   .listed = json_array(),
					   .found.machine = xstrdup(machine) };
	LIST_INSERT_HEAD(&agentd->takeovers->searches, search, link);
	engine_ask(agentd->engine, "GET", "/volumes", NULL, ENGINE_USEC, on_volumes, search,
		   &search->request);
}
