/* Simulates a Compose project on machine m1, and what agentd does with it in a takeover. */
#include "tests/lib/rollouts/world.h"

#include "lib/base/str.h"

#define CHANGE_USEC (1500 * MS) /* the longest stop, start or copy */

static struct sim_agent *agent_of(struct world *w)
{
	return &w->agents[0];
}

struct takeover *project_describe(const struct world *w)
{
	struct takeover *takeover = codec_new(&takeover_schema);
	struct original *original = array_add(takeover->containers, takeover->n_containers);

	takeover->machine = xstrdup(w->agents[0].name);
	*original = (struct original){ .id = xstrdup(PROJECT_CONTAINER),
				       .name = xstrdup("shop-web-1"),
				       .service = xstrdup("web"),
				       .image = xstrdup("v1"),
				       .digest = xstrdup("v1"),
				       .running = true };
	pairs_add(&takeover->sources, "data", "shop_data");
	pairs_add(&takeover->sources, "uploads", "/srv/shop/uploads");
	return takeover;
}

const struct sim_copy *project_copy(const struct world *w, const char *volume, int64_t generation)
{
	for (size_t i = 0; i < w->project.n_copies; i++)
		if (streq(w->project.copies[i].volume, volume) &&
		    w->project.copies[i].generation == generation)
			return &w->project.copies[i];
	return NULL;
}

static bool is_active(const struct sim_instance *instance)
{
	return instance->state != INSTANCE_GONE && instance->state != INSTANCE_FAILED;
}

/* --- the containers */

static void on_stopped(struct world *w, _unused_ void *userdata)
{
	if (w->project.state == PROJECT_STOPPING)
		w->project.state = PROJECT_STOPPED;
}

static void stop(struct world *w)
{
	if (w->project.state != PROJECT_RUNS)
		return;
	w->project.state = PROJECT_STOPPING;
	world_at(w, world_random(w, CHANGE_USEC), on_stopped, NULL, NULL);
}

void project_start(struct world *w)
{
	w->project.state = PROJECT_RUNS;
	w->project.runs++;
}

/* The containers start when they have stopped, and after the removal of the deploy's candidates. */
static void on_return(struct world *w, _unused_ void *userdata)
{
	struct sim_agent *a = agent_of(w);

	if (w->project.state == PROJECT_STOPPING) {
		world_at(w, 100 * MS, on_return, NULL, NULL);
		return;
	}
	for (size_t i = 0; i < a->n_instances; i++)
		if (streq(a->instances[i]->deploy, w->project.deploy) &&
		    is_active(a->instances[i])) {
			check_removed(w, a, a->instances[i]);
			a->instances[i]->state = INSTANCE_GONE;
		}
	project_start(w);
	check_returned(w);
	w->project.deploy[0] = '\0';
	w->project.returns = w->project.was_restarted = false;
}

static void begin_return(struct world *w)
{
	if (w->project.returns)
		return;
	w->project.returns = true;
	world_at(w, world_random(w, CHANGE_USEC), on_return, NULL, NULL);
}

/* --- commands */

static struct volume_step *step_new(enum step_state state, const char *reason)
{
	struct volume_step *step = codec_new(&volume_step_schema);

	step->state = state;
	step->reason = xstrdup(reason);
	return step;
}

void *project_takeover(struct world *w, const struct takeover_order *order, struct failure *failure)
{
	struct sim_project *p = &w->project;

	if (*p->deploy &&
	    (!streq(p->deploy, order->command.deploy) || (order->project && p->returns))) {
		failure_set(failure, FAILURE_REFUSED, NULL, "a takeover is being undone");
		return NULL;
	}
	if (!order->project) {
		if (!*p->deploy)
			return step_new(VOLUME_STEP_DONE, NULL);
		if (w->options.project_fault == PROJECT_CANNOT_START && !w->calm)
			return step_new(VOLUME_STEP_FAILED, "cannot start the container");
		begin_return(w);
		return step_new(VOLUME_STEP_RUNNING, NULL);
	}
	if (!*p->deploy) {
		strcpy(p->deploy, order->command.deploy);
		p->opened = (uint64_t)order->command.opened;
		if (w->options.project_fault != PROJECT_CANNOT_STOP)
			stop(w);
	}
	if (w->options.project_fault == PROJECT_CANNOT_STOP)
		return step_new(VOLUME_STEP_FAILED, "cannot stop the container");
	if (order->check && p->state == PROJECT_RUNS) {
		p->was_restarted = true;
		stop(w);
	}
	if (p->was_restarted)
		return step_new(VOLUME_STEP_FAILED, "another program has started the container");
	return step_new(p->state == PROJECT_STOPPING ? VOLUME_STEP_RUNNING : VOLUME_STEP_DONE,
			NULL);
}

/* --- copies */

void *project_list(const struct world *w, const struct volume_list *request)
{
	struct volume_listed *listed = codec_new(&volume_listed_schema);
	const struct takeover *takeover = w->options.adopts ? NULL : request->takeover;

	for (size_t i = 0; takeover && i < takeover->sources.count; i++)
		*array_add(listed->sources, listed->n_sources) =
			(struct volume_copy){ .ns = xstrdup(request->ns),
					      .volume = xstrdup(takeover->sources.items[i].key),
					      .generation = 1,
					      .bytes = 1000 };
	return listed;
}

static struct sim_copy *add_copy(struct sim_project *p, const struct volume_order *order)
{
	struct sim_copy *made = array_add(p->copies, p->n_copies);

	*made = (struct sim_copy){ .generation = order->generation,
				   .opened = (uint64_t)order->command.opened,
				   .runs = p->runs,
				   .disposable = order->disposable,
				   .complete_at = UINT64_MAX };
	strcpy(made->volume, order->volume);
	strcpy(made->source, order->source ?: "");
	strcpy(made->deploy, order->command.deploy);
	return made;
}

/* Returns why a source cannot be read for the last time, or NULL. */
static const char *final_obstacle(const struct world *w, const char *volume)
{
	if (w->project.state != PROJECT_STOPPED)
		return "a running container mounts the source";
	if (w->options.project_fault == PROJECT_CANNOT_COPY && streq(volume, "uploads"))
		return "no space left on device";
	return NULL;
}

static struct volume_step *adopt(struct world *w, const struct volume_order *order)
{
	const struct sim_copy *copy = project_copy(w, order->volume, order->generation);
	const char *obstacle = final_obstacle(w, order->volume);

	if (copy)
		return step_new(w->now < copy->complete_at ? VOLUME_STEP_RUNNING : VOLUME_STEP_DONE,
				NULL);
	if (obstacle)
		return step_new(VOLUME_STEP_FAILED, obstacle);
	add_copy(&w->project, order)->complete_at = w->now + 1 + world_random(w, CHANGE_USEC);
	return step_new(VOLUME_STEP_RUNNING, NULL);
}

/* The token is the generation of the copy. */
static struct volume_step *receive(struct world *w, const struct volume_order *order)
{
	struct volume_step *step = step_new(VOLUME_STEP_DONE, NULL);

	if (!project_copy(w, order->volume, order->generation))
		add_copy(&w->project, order);
	step->ticket = codec_new(&ticket_schema);
	step->ticket->address = xstrdup("m1:1");
	step->ticket->token = xasprintf("%lld", (long long)order->generation);
	return step;
}

static struct volume_step *send_pass(struct world *w, const struct volume_send *send)
{
	struct sim_copy *copy = (struct sim_copy *)project_copy(
		w, send->volume, strtoll(send->ticket.token, NULL, 10));
	const char *obstacle = send->final ? final_obstacle(w, send->volume) : NULL;

	if (!copy || obstacle)
		return step_new(VOLUME_STEP_FAILED, obstacle ?: "the ticket is not valid");
	w->project.early_passes += w->project.state == PROJECT_RUNS;
	if (send->final && !copy->has_final_pass) {
		copy->has_final_pass = true;
		copy->runs = w->project.runs;
		strcpy(copy->source, send->source ?: "");
	}
	return step_new(VOLUME_STEP_DONE, NULL);
}

static struct volume_step *confirm(struct world *w, const struct volume_order *order)
{
	struct sim_copy *copy =
		(struct sim_copy *)project_copy(w, order->volume, order->generation);
	struct volume_step *step = step_new(VOLUME_STEP_DONE, NULL);
	const bool is_complete = order->origin || (copy && copy->has_final_pass);

	step->digest = xstrdup(is_complete ? "complete" : "partial");
	step->contents = xstrdup(step->digest);
	if (!order->origin && is_complete)
		copy->complete_at = MIN2(copy->complete_at, w->now);
	return step;
}

bool project_copies_with(enum subject_id subject)
{
	return subject == SUBJECT_COPY_ADOPT || subject == SUBJECT_COPY_RECEIVE ||
	       subject == SUBJECT_COPY_SEND || subject == SUBJECT_COPY_CONFIRM ||
	       subject == SUBJECT_COPY_ABORT;
}

void *project_copy_step(struct world *w, enum subject_id subject, const void *request)
{
	const struct volume_order *order = request;
	const struct sim_copy *copy = NULL;

	if (subject == SUBJECT_COPY_SEND)
		return send_pass(w, request);
	if (subject == SUBJECT_COPY_ABORT)
		return step_new(VOLUME_STEP_DONE, NULL);
	copy = order->origin ? NULL : project_copy(w, order->volume, order->generation);
	if (copy && !streq(copy->deploy, order->command.deploy))
		return step_new(VOLUME_STEP_FAILED, "another deploy has made this copy");
	if (subject == SUBJECT_COPY_CONFIRM)
		return confirm(w, order);
	return subject == SUBJECT_COPY_ADOPT ? adopt(w, order) : receive(w, order);
}

/* --- heads */

static bool has_ended(const struct log_entry *entry, const char *deploy, uint64_t opened)
{
	return entry->sequence > opened &&
	       !(entry->head->open && streq(entry->head->open->deploy, deploy));
}

/* agentd keeps a copy on which a container has run as a replaced one, which is not simulated. */
static bool is_discarded(const struct log_entry *entry, const struct sim_copy *copy)
{
	const struct head_volume *record = head_volume(entry->head, copy->volume, NULL);

	return has_ended(entry, copy->deploy, copy->opened) &&
	       !(record && record->generation == copy->generation);
}

void project_settle(struct world *w)
{
	const struct log_entry *entry = store_head(w, "shop");
	struct sim_project *p = &w->project;
	size_t kept = 0;

	if (!entry)
		return;
	for (size_t i = 0; i < p->n_copies; i++)
		if (!is_discarded(entry, &p->copies[i]))
			p->copies[kept++] = p->copies[i];
	p->n_copies = kept;
	if (!*p->deploy || !has_ended(entry, p->deploy, p->opened))
		return;
	if (!entry->head->n_services)
		begin_return(w);
	else if (!p->returns)
		p->deploy[0] = '\0';
}
