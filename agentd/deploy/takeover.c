/* Takeover: stops the containers of a Compose project, stage by stage, and starts them again if the
 * deploy fails. The order is on the disk before the first change, until the outcome is carried out.
 */
#include "agentd/deploy/takeover.h"
#include "agentd/agentd.h"

#include <glob.h>

#define FILE_MAX_BYTES ((size_t)4 << 20)
#define STOP_USEC (3600 * 1000000ULL) /* the container has a grace period of its own */
#define NOT_MODIFIED 304
#define NOT_FOUND 404

enum original_step { STEP_POLICY, STEP_PROCESS, STEP_END };

struct original_change {
	struct stopped_project *project;
	const struct original *original;
	enum original_step step;
	struct engine_request *request;
};
struct stopped_project {
	struct agentd *agentd;
	struct takeover_order *order;
	struct original_change *changes; /* one for each container */
	bool checks;			 /* they are stopped once more, which must change nothing */
	bool returns;			 /* the containers are being started again */
	bool in_doubt;			 /* the store may have lost the commit */
	char *error;			 /* of the last request that has failed, or NULL */
	bool has_failed;		 /* in the current pass over the containers */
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
					   const struct takeover_order *order)
{
	struct stopped_project *project = xcalloc(1, sizeof(*project));

	project->agentd = agentd;
	project->order = codec_copy(&takeover_order_schema, order);
	project->changes = xcalloc(count_of(project) + 1, sizeof(*project->changes));
	for (size_t i = 0; i < count_of(project); i++)
		project->changes[i] = (struct original_change){
			.project = project, .original = &project->order->project->containers[i]
		};
	map_put(&agentd->takeovers->stopped, order->command.ns, project);
	return project;
}

static void project_free(void *value)
{
	struct stopped_project *project = value;

	for (size_t i = 0; i < count_of(project); i++)
		engine_cancel(project->changes[i].request);
	free(project->changes);
	free(project->error);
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

void takeover_load(struct agentd *agentd)
{
	_cleanup_free_ char *pattern = path_of(agentd, "*");
	_cleanup_(globfree) glob_t files = { 0 };

	agentd->takeovers = xcalloc(1, sizeof(*agentd->takeovers));
	glob(pattern, 0, NULL, &files);
	for (size_t i = 0; i < files.gl_pathc; i++) {
		_cleanup_(takeover_order_freep) struct takeover_order *order = NULL;
		_cleanup_free_ char *text = NULL;
		size_t size = 0;

		if (file_read(files.gl_pathv[i], FILE_MAX_BYTES, &text, &size) == 0 &&
		    codec_parse(&takeover_order_schema, text, size, CODEC_LENIENT, (void **)&order,
				NULL) == 0 &&
		    order->project)
			project_add(agentd, order);
		else
			log_error("cannot read %s: it is damaged; if that namespace has no "
				  "services, start its Compose project again",
				  files.gl_pathv[i]);
	}
}

void takeover_free_all(struct takeovers *takeovers)
{
	if (takeovers)
		map_clear(&takeovers->stopped, project_free);
	free(takeovers);
}

/* --- one pass over the containers */

static void advance(struct stopped_project *project);

static void on_changed(const struct engine_answer *answer, void *userdata)
{
	struct original_change *change = userdata;
	struct stopped_project *project = change->project;

	change->request = NULL;
	if (!engine_ok(answer) && answer->status != NOT_MODIFIED &&
	    !(project->returns && answer->status == NOT_FOUND)) {
		free(project->error);
		project->error =
			xasprintf("cannot %s container %s: %s", project->returns ? "start" : "stop",
				  change->original->name, answer->message);
		project->has_failed = true;
	} else if (project->checks && !project->returns && answer->status != NOT_MODIFIED) {
		free(project->error);
		project->error = xasprintf("another program has started container %s again, so the "
					   "copy may lack its writes",
					   change->original->name);
		project->has_failed = true;
	}
	advance(project);
}

static void send_step(struct original_change *change)
{
	const bool returns = change->project->returns;
	const char *action = returns ? "start" : "stop";
	_cleanup_free_ char *id = http_escape(change->original->id, ""), *path = NULL;
	_cleanup_json_ json_t *body = NULL;

	if (change->step == STEP_POLICY && change->original->starts_at_boot) {
		body = json_pack("{s:{s:s}}", "RestartPolicy", "Name", returns ? "always" : "no");
		action = "update";
	}
	change->step = body ? STEP_PROCESS : STEP_END;
	if (!body && returns && !change->original->running)
		return;
	path = xasprintf("/containers/%s/%s", id, action);
	engine_ask(change->project->agentd->engine, "POST", path, body,
		   body || returns ? ENGINE_USEC : STOP_USEC, on_changed, change, &change->request);
}

static bool is_open(const struct original_change *change)
{
	return change->request || change->step != STEP_END;
}

static bool is_due(const struct stopped_project *project, const struct original_change *change)
{
	const int64_t stage = change->original->stage;

	for (size_t i = 0; i < count_of(project); i++) {
		const int64_t other = project->changes[i].original->stage;

		if (is_open(&project->changes[i]) &&
		    (project->returns ? other < stage : other > stage))
			return false;
	}
	return !change->request && change->step != STEP_END &&
	       (project->returns || !project->has_failed);
}

static bool is_busy(const struct stopped_project *project)
{
	for (size_t i = 0; i < count_of(project); i++)
		if (project->changes[i].request)
			return true;
	return false;
}

/* A step without a request can make an earlier container due. */
static void send_due(struct stopped_project *project)
{
	for (bool sent = true; sent;) {
		sent = false;
		for (size_t i = 0; i < count_of(project); i++)
			if (is_due(project, &project->changes[i])) {
				send_step(&project->changes[i]);
				sent = true;
			}
	}
}

/* Frees the project when all containers run again. */
static void advance(struct stopped_project *project)
{
	const struct agent_command *command = &project->order->command;

	send_due(project);
	if (is_busy(project))
		return;
	steps_notify(project->agentd, command->deploy, command->ns, NULL,
		     project->has_failed ? VOLUME_STEP_FAILED : VOLUME_STEP_DONE);
	if (!project->returns || project->has_failed)
		return;
	log_notice("Compose project %s is as before deploy %s", command->ns, command->deploy);
	forget(project);
}

static void stop(struct stopped_project *project, bool check)
{
	for (size_t i = 0; check && !project->checks && i < count_of(project); i++)
		project->changes[i].step = STEP_PROCESS;
	project->checks |= check;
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
	project->has_failed |= !project->returns;
	if (is_busy(project) || !project->agentd->adopted || remove_candidates(project))
		return;
	project->returns = true;
	project->has_failed = false;
	for (size_t i = 0; i < count_of(project); i++)
		project->changes[i].step = STEP_POLICY;
	advance(project);
}

/* --- commands and heads */

static void answer_step(struct bus_call *call, const struct stopped_project *project, bool returns)
{
	struct volume_step step = { .state = VOLUME_STEP_DONE };

	if (project && project->has_failed && project->returns == returns)
		step = (struct volume_step){ .state = VOLUME_STEP_FAILED,
					     .reason = project->error,
					     .hint = NEXT_REPEAT };
	else if (project && (returns || is_busy(project)))
		step.state = VOLUME_STEP_RUNNING;
	bus_call_ok(call, &step);
}

void takeover_serve(struct bus_call *call, void *request, void *userdata)
{
	struct agentd *agentd = userdata;
	const struct takeover_order *order = request;
	const char *ns = order->command.ns;
	struct stopped_project *project = map_get(&agentd->takeovers->stopped, ns);
	_cleanup_free_ char *path = path_of(agentd, ns),
			    *text = codec_print(&takeover_order_schema, order);
	const int r =
		!project && order->project ? file_write_atomic(path, text, strlen(text), 0600) : 0;

	if (r < 0) {
		bus_call_failf(call, FAILURE_FAILED, failure_write_hint(r), "cannot write %s: %s",
			       path, strerror(-r));
		return;
	}
	if (project && (!streq(project->order->command.deploy, order->command.deploy) ||
			(order->project && project->returns))) {
		bus_call_failf(call, FAILURE_REFUSED, NEXT_REPEAT,
			       "cannot change the Compose project %s: the takeover by deploy %s is "
			       "being undone",
			       ns, project->order->command.deploy);
		return;
	}
	if (order->project)
		stop(project ?: project_add(agentd, order), order->check);
	else if (project && !project->returns)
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
		else if (project->returns && project->error)
			problem_raise(list, PROBLEM_TAKEOVER_UNSETTLED, OBJECT_OF(i->key),
				      next_step_new("run `docker compose up -d --force-recreate` "
						    "on that machine"),
				      "Compose project %s does not run again after deploy %s: %s",
				      i->key, deploy, project->error);
	}
}
