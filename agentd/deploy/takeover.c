/* Takeover: stops the containers of a Compose project, stage by stage, and starts them again if the
 * deploy fails. The order and the restart policies are on the disk before the first change, until
 * the outcome is carried out. */
#include "agentd/deploy/takeover.h"
#include "agentd/agentd.h"

#include <glob.h>

#define KEY_POLICIES "policies" /* in the file, beside the members of the order */
#define FILE_MAX_BYTES ((size_t)4 << 20)
#define STOP_USEC (3600 * 1000000ULL) /* the container has a grace period of its own */

struct original_change {
	struct stopped_project *project;
	struct engine_request *request;
};
struct stopped_project {
	struct agentd *agentd;
	struct takeover_order *order;
	struct originals originals;
	struct original_change *changes; /* one for each container */
	bool in_doubt;			 /* the store may have lost the commit */
};

static char *path_of(const struct agentd *agentd, const char *ns)
{
	return xasprintf("%s/takeover.%s.json", agentd->config->daemon.state, ns);
}

static size_t count_of(const struct stopped_project *project)
{
	return project->order->project->n_containers;
}

static struct stopped_project *project_add(struct agentd *agentd,
					   const struct takeover_order *order,
					   const json_t *policies)
{
	struct stopped_project *project = xcalloc(1, sizeof(*project));

	project->agentd = agentd;
	project->order = codec_copy(&takeover_order_schema, order);
	project->changes = xcalloc(count_of(project) + 1, sizeof(*project->changes));
	originals_init(&project->originals, project->order->project, policies);
	map_put(&agentd->takeovers->stopped, order->command.ns, project);
	return project;
}

static void project_free(void *value)
{
	struct stopped_project *project = value;

	for (size_t i = 0; i < count_of(project); i++)
		engine_cancel(project->changes[i].request);
	free(project->changes);
	originals_clear(&project->originals);
	takeover_order_free(project->order);
	free(project);
}

/* A file that stays is settled once more after the next start. */
static void forget(struct stopped_project *project)
{
	_cleanup_free_ char *path = path_of(project->agentd, project->order->command.ns);

	if (unlink(path) < 0 && errno != ENOENT)
		log_errno(LOG_WARNING, -errno, "cannot delete %s", path);
	project_free(map_remove(&project->agentd->takeovers->stopped, project->order->command.ns));
}

static void save(struct stopped_project *project)
{
	_cleanup_free_ char *path = path_of(project->agentd, project->order->command.ns);
	_cleanup_json_ json_t *json = codec_encode(&takeover_order_schema, project->order);
	_cleanup_free_ char *text = NULL;
	int r;

	json_object_set(json, KEY_POLICIES, project->originals.policies);
	text = json_text(json);
	r = file_write_atomic(path, text, strlen(text), 0600);
	project->originals.is_saved = r >= 0;
	if (r < 0)
		originals_fail(&project->originals,
			       xasprintf("cannot write %s: %s", path, strerror(-r)));
}

/* Returns false if the file is damaged. */
static bool load(struct agentd *agentd, const char *path)
{
	_cleanup_(takeover_order_freep) struct takeover_order *order = NULL;
	_cleanup_json_ json_t *json = NULL, *older = NULL;
	_cleanup_free_ char *text = NULL;
	size_t size = 0;

	if (file_read(path, FILE_MAX_BYTES, &text, &size) < 0 ||
	    codec_parse(&takeover_order_schema, text, size, CODEC_LENIENT, (void **)&order, NULL) <
		    0 ||
	    !order->project)
		return false;
	json = json_loadb(text, size, 0, NULL);
	older = originals_older_policies(order->project);
	project_add(agentd, order, json_object_get(json, KEY_POLICIES) ?: older);
	return true;
}

void takeover_load(struct agentd *agentd)
{
	_cleanup_free_ char *pattern = path_of(agentd, "*");
	_cleanup_(globfree) glob_t files = { 0 };

	agentd->takeovers = xcalloc(1, sizeof(*agentd->takeovers));
	glob(pattern, 0, NULL, &files);
	for (size_t i = 0; i < files.gl_pathc; i++)
		if (!load(agentd, files.gl_pathv[i]))
			log_error("cannot read %s: it is damaged; if that namespace has no "
				  "services, start its Compose project again",
				  files.gl_pathv[i]);
}

void takeover_free_all(struct takeovers *takeovers)
{
	if (!takeovers)
		return;
	map_clear(&takeovers->stopped, project_free);
	strays_clear(&takeovers->strays);
	free(takeovers);
}

/* --- one pass over the containers */

static void advance(struct stopped_project *project);

static void on_changed(const struct engine_answer *answer, void *userdata)
{
	struct original_change *change = userdata;
	struct stopped_project *project = change->project;

	change->request = NULL;
	originals_take_answer(&project->originals, (size_t)(change - project->changes), answer);
	advance(project);
}

static void send_requests(struct stopped_project *project)
{
	for (struct original_request next; originals_next(&project->originals, &next);) {
		struct original_change *change = &project->changes[next.index];
		_cleanup_free_ char *id =
			http_escape(project->order->project->containers[next.index].id, "");
		_cleanup_free_ char *path = xasprintf("/containers/%s/%s", id, next.action);
		_cleanup_json_ json_t *body = next.body;

		change->project = project;
		engine_ask(project->agentd->engine, next.method, path, body,
			   streq(next.action, "stop") ? STOP_USEC : ENGINE_USEC, on_changed, change,
			   &change->request);
	}
}

static void send_due(struct stopped_project *project)
{
	send_requests(project);
	if (!originals_need_saving(&project->originals))
		return;
	save(project);
	send_requests(project);
}

/* Frees the project when all containers run again. */
static void advance(struct stopped_project *project)
{
	const struct agent_command *command = &project->order->command;

	send_due(project);
	if (originals_are_busy(&project->originals))
		return;
	steps_notify(project->agentd, command->deploy, command->ns, NULL,
		     project->originals.has_failed ? VOLUME_STEP_FAILED : VOLUME_STEP_DONE);
	if (!originals_have_returned(&project->originals))
		return;
	log_notice("Compose project %s is as before deploy %s", command->ns, command->deploy);
	forget(project);
}

static void stop(struct stopped_project *project, bool check)
{
	if (check)
		originals_check(&project->originals);
	send_due(project);
}

/* The candidates have the project's ports and host paths. Returns whether there are any. */
static bool remove_candidates(const struct stopped_project *project)
{
	bool any = false;

	for (struct map_item *i = NULL; (i = map_next(&project->agentd->controls, i));) {
		struct control *control = i->value;

		if (!streq(control->fact->deploy, project->order->command.deploy))
			continue;
		any = true;
		control_command(control, EVENT_REMOVE, -1, NULL);
	}
	return any;
}

/* A start would have no effect on a container that is still stopping, so the caller repeats this.
 */
static void begin_return(struct stopped_project *project)
{
	if (!originals_end_stop(&project->originals) || !project->agentd->adopted ||
	    remove_candidates(project))
		return;
	originals_return(&project->originals);
	advance(project);
}

/* --- commands and heads */

static void answer_step(struct bus_call *call, const struct stopped_project *project, bool returns)
{
	struct volume_step step = { .state = VOLUME_STEP_DONE };

	if (project)
		step.state = originals_state(&project->originals, returns);
	if (project && step.state == VOLUME_STEP_FAILED) {
		step.reason = project->originals.error;
		step.hint = NEXT_REPEAT;
	}
	bus_call_ok(call, &step);
}

void takeover_serve(struct bus_call *call, void *request, void *userdata)
{
	struct agentd *agentd = userdata;
	const struct takeover_order *order = request;
	const char *ns = order->command.ns;
	struct stopped_project *project = map_get(&agentd->takeovers->stopped, ns);

	if (project &&
	    !originals_accept(&project->originals, project->order->command.deploy, order)) {
		bus_call_failf(call, FAILURE_REFUSED, NEXT_REPEAT,
			       "cannot change the Compose project %s: the takeover by deploy %s is "
			       "being undone",
			       ns, project->order->command.deploy);
		return;
	}
	if (order->project && !project && agentd->engine->remaps) {
		bus_call_failf(call, FAILURE_REFUSED, NEXT_REMAPS,
			       "cannot take over the Compose project %s: its engine " REASON_REMAPS,
			       ns);
		return;
	}
	if (order->project)
		stop(project ?: project_add(agentd, order, NULL), order->check);
	else if (project && !project->originals.returns)
		begin_return(project);
	answer_step(call, map_get(&agentd->takeovers->stopped, ns), !order->project);
}

const struct agent_command *takeover_pending(const struct agentd *agentd, const char *ns)
{
	const struct stopped_project *project = map_get(&agentd->takeovers->stopped, ns);

	return project ? &project->order->command : NULL;
}

void takeover_settle(struct agentd *agentd, const char *ns, enum settlement settlement)
{
	struct stopped_project *project = map_get(&agentd->takeovers->stopped, ns);

	project->in_doubt = settlement == SETTLING_DOUBT;
	if (settlement == SETTLING_LIVE)
		forget(project);
	else if (settlement == SETTLING_DISCARD)
		begin_return(project);
}

void takeover_check(const struct agentd *agentd, struct problem_list *list)
{
	for (struct map_item *i = NULL; (i = map_next(&agentd->takeovers->stopped, i));) {
		const struct stopped_project *project = i->value;
		const char *deploy = project->order->command.deploy;
		_cleanup_free_ char *path = path_of(agentd, i->key);

		if (project->in_doubt)
			problem_raise(
				list, PROBLEM_TAKEOVER_UNSETTLED, OBJECT_OF(i->key),
				next_step_new(
					"look for newer data with `ployzctl volume ls %s`; without "
					"any, run `docker compose up -d --force-recreate` on that "
					"machine, delete %s, and restart agentd",
					i->key, path),
				"Compose project %s stays stopped, because the store has lost the "
				"outcome of deploy %s",
				i->key, deploy);
		else if (project->originals.returns && project->originals.error)
			problem_raise(list, PROBLEM_TAKEOVER_UNSETTLED, OBJECT_OF(i->key),
				      next_step_new("run `docker compose up -d --force-recreate` "
						    "on that machine"),
				      "Compose project %s does not run again after deploy %s: %s",
				      i->key, deploy, project->originals.error);
	}
}
