/* Project: describes the containers and volumes that have Compose's labels for a namespace. */
#include "agentd/agentd.h"
#include "agentd/deploy/takeover.h"

#define NOT_FOUND 404

struct project_search {
	LIST_ENTRY(project_search) link;
	struct agentd *agentd;
	struct bus_call *call;
	const struct project_ref *asked; /* owned by `call` */
	struct engine_request *request;
	struct job *view;
	json_t *listed;	      /* the containers, whose ports only this form has */
	json_t *inspected;    /* the container that was added last */
	struct pairs devices; /* engine volume → the directory that it binds */
	char **paths;	      /* of its configuration; each is read, and then removed */
	size_t next;
	struct takeover found;
};

static void search_free(struct project_search *search)
{
	LIST_REMOVE(search, link);
	engine_cancel(search->request);
	job_cancel(search->view);
	json_decref(search->listed);
	json_decref(search->inspected);
	pairs_free(&search->devices);
	strv_free(search->paths);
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

static const char *id_of(const json_t *item)
{
	return json_string_value(json_object_get(item, "Id"));
}

static void inspect_next(struct project_search *search);

/* Returns the successor of the container that was added last, or NULL. */
static const struct successor *last_successor(const struct project_search *search)
{
	const char *id = search->found.containers[search->found.n_containers - 1].id;

	for (size_t i = 0; search->asked->check && i < search->asked->n_successors; i++)
		if (streq(search->asked->successors[i].id, id))
			return &search->asked->successors[i];
	return NULL;
}

static void read_next(struct project_search *search);

static void on_archive(const struct engine_answer *answer, void *userdata)
{
	struct project_search *search = userdata;
	struct takeover_findings *findings = search->found.findings;
	_cleanup_free_ char *path = steal(search->paths[strv_count(search->paths) - 1]);

	search->request = NULL;
	if (engine_unreachable(answer) && !take_answer(search, answer))
		return;
	findings_read_configuration(&findings->originals[findings->n_originals - 1], path, answer);
	read_next(search);
}

static void read_next(struct project_search *search)
{
	const size_t left = strv_count(search->paths);
	_cleanup_free_ char *escaped = NULL, *path = NULL;

	if (!left) {
		strv_free(steal(search->paths));
		inspect_next(search);
		return;
	}
	escaped = http_escape(search->paths[left - 1], "/");
	path = xasprintf("/containers/%s/archive?path=%s", id_of(search->inspected), escaped);
	engine_ask(search->agentd->engine, "GET", path, NULL, ENGINE_USEC, on_archive, search,
		   &search->request);
}

static void on_image(const struct engine_answer *answer, void *userdata)
{
	struct project_search *search = userdata;
	const bool is_gone = answer->status == NOT_FOUND;

	search->request = NULL;
	if (!is_gone && !take_answer(search, answer))
		return;
	findings_compare(search->found.findings, last_successor(search), search->inspected,
			 is_gone ? NULL : answer->json);
	if (last_successor(search)->has_visitors)
		search->paths = findings_configurations(search->inspected);
	read_next(search);
}

static void inspect_image(struct project_search *search)
{
	_cleanup_free_ char *path = NULL;

	if (!last_successor(search)) {
		inspect_next(search);
		return;
	}
	path = xasprintf("/images/%s/json",
			 search->found.containers[search->found.n_containers - 1].digest);
	engine_ask(search->agentd->engine, "GET", path, NULL, ENGINE_USEC, on_image, search,
		   &search->request);
}

static void on_viewed(const struct volume_step *step, void *userdata)
{
	struct project_search *search = userdata;
	struct original *original = &search->found.containers[search->found.n_containers - 1];

	search->view = nullptr;
	original->changed = strv_copy(step->mounts);
	original->view_error = xstrdup(step->reason);
	inspect_image(search);
}

/* agentd cannot see the processes of containers, so the helper compares their mounts. */
static void on_inspected(const struct engine_answer *answer, void *userdata)
{
	struct project_search *search = userdata;
	_cleanup_(volume_job_freep) struct volume_job *view = nullptr;

	if (!take_answer(search, answer))
		return;
	labels_add_container(&search->found, &search->devices, answer->json,
			     json_array_get(search->listed, search->next++));
	json_decref(search->inspected);
	search->inspected = json_deep_copy(answer->json);
	if (!search->asked->check)
		view = labels_view(&search->devices, answer->json);
	if (view)
		search->view = job_start(search->agentd, view, -1, on_viewed, search);
	else
		inspect_image(search);
}

static void inspect_next(struct project_search *search)
{
	const char *id = id_of(json_array_get(search->listed, search->next));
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

static void on_containers(const struct engine_answer *answer, void *userdata)
{
	struct project_search *search = userdata;
	const json_t *item = NULL;
	size_t i = 0;

	if (!take_answer(search, answer))
		return;
	json_array_foreach (answer->json, i, item) {
		const enum project_role role = labels_role(item, search->asked->ns);

		if (role == PROJECT_MEMBER)
			json_array_append_new(search->listed, json_deep_copy(item));
		if (role == PROJECT_OBSTACLE) {
			bus_call_failf(search->call, FAILURE_NOT_READY,
				       "wait for its end, or stop it",
				       "cannot take over the Compose project on machine %s: "
				       "container %.12s of `compose run` is running",
				       search->found.machine, id_of(item));
			search_free(search);
			return;
		}
	}
	if (search->asked->check) {
		search->found.findings = codec_new(&takeover_findings_schema);
		findings_add_neighbours(search->found.findings, answer->json, search->asked->ns);
	}
	inspect_next(search);
}

static void on_volumes(const struct engine_answer *answer, void *userdata)
{
	struct project_search *search = userdata;
	const json_t *item = NULL;
	size_t i = 0;

	if (!take_answer(search, answer))
		return;
	json_array_foreach (json_object_get(answer->json, "Volumes"), i, item)
		labels_add_volume(&search->found, &search->devices, item, search->asked->ns);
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
					   .asked = request,
					   .listed = json_array(),
					   .found.remaps = agentd->engine->remaps,
					   .found.machine = xstrdup(machine) };
	LIST_INSERT_HEAD(&agentd->takeovers->searches, search, link);
	engine_ask(agentd->engine, "GET", "/volumes", NULL, ENGINE_USEC, on_volumes, search,
		   &search->request);
}
