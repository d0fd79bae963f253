/* Originals (pure decision): the order in which a takeover stops the containers of a Compose
 * project and starts them again, and what the engine's answers mean. */
#include "agentd/deploy/takeover.h"

#define NOT_MODIFIED 304
#define NOT_FOUND 404

void originals_init(struct originals *originals, const struct takeover *project)
{
	*originals = (struct originals){
		.project = project,
		.progress = xcalloc(project->n_containers + 1, sizeof(*originals->progress)),
	};
}

void originals_clear(struct originals *originals)
{
	free(originals->progress);
	free(originals->error);
}

bool originals_are_busy(const struct originals *originals)
{
	for (size_t i = 0; i < originals->project->n_containers; i++)
		if (originals->progress[i].is_waiting)
			return true;
	return false;
}

/* Whether the container may get its next request. While the containers are stopped, a failure ends
 * all requests. While they are started again (`returns`), the others continue. */
static bool is_due(const struct originals *originals, size_t index)
{
	const struct original *containers = originals->project->containers;
	const struct original_progress *progress = originals->progress;
	const int64_t stage = containers[index].stage;

	for (size_t i = 0; i < originals->project->n_containers; i++)
		if ((progress[i].is_waiting || progress[i].step != ORIGINAL_END) &&
		    (originals->returns ? containers[i].stage < stage
					: containers[i].stage > stage))
			return false;
	return !progress[index].is_waiting && progress[index].step != ORIGINAL_END &&
	       (originals->returns || !originals->has_failed);
}

/* Returns false if the step needs no request. */
static bool take_step(struct originals *originals, size_t index, struct original_request *ret)
{
	const struct original *original = &originals->project->containers[index];
	struct original_progress *progress = &originals->progress[index];
	const bool returns = originals->returns;
	const bool updates = progress->step == ORIGINAL_POLICY && original->starts_at_boot;

	progress->step = updates ? ORIGINAL_PROCESS : ORIGINAL_END;
	if (updates)
		*ret = (struct original_request){ index, "update", returns ? "always" : "no" };
	else if (!returns || original->running)
		*ret = (struct original_request){ index, returns ? "start" : "stop", NULL };
	else
		return false;
	progress->is_waiting = true;
	return true;
}

/* A step without a request can make an earlier container due. */
bool originals_next(struct originals *originals, struct original_request *ret)
{
	for (size_t i = 0; i < originals->project->n_containers; i++)
		if (is_due(originals, i))
			return take_step(originals, i, ret) || originals_next(originals, ret);
	return false;
}

static void fail(struct originals *originals, char *error)
{
	free(originals->error);
	originals->error = error;
	originals->has_failed = true;
}

void originals_take_answer(struct originals *originals, size_t index,
			   const struct engine_answer *answer)
{
	const char *name = originals->project->containers[index].name;

	originals->progress[index].is_waiting = false;
	if (answer->status == NOT_MODIFIED || (originals->returns && answer->status == NOT_FOUND))
		return;
	if (!engine_ok(answer))
		fail(originals,
		     xasprintf("cannot %s container %s: %s", originals->returns ? "start" : "stop",
			       name, answer->message));
	else if (originals->checks && !originals->returns)
		fail(originals, xasprintf("another program has started container %s again, so the "
					  "copy may lack its writes",
					  name));
}

static void begin_pass(struct originals *originals, enum original_step step)
{
	for (size_t i = 0; i < originals->project->n_containers; i++)
		originals->progress[i].step = step;
}

void originals_check(struct originals *originals)
{
	if (!originals->checks)
		begin_pass(originals, ORIGINAL_PROCESS);
	originals->checks = true;
}

bool originals_end_stop(struct originals *originals)
{
	originals->has_failed |= !originals->returns;
	return !originals_are_busy(originals);
}

void originals_return(struct originals *originals)
{
	originals->returns = true;
	originals->has_failed = false;
	begin_pass(originals, ORIGINAL_POLICY);
}

bool originals_have_returned(const struct originals *originals)
{
	return originals->returns && !originals->has_failed && !originals_are_busy(originals);
}

enum step_state originals_state(const struct originals *originals, bool returns)
{
	if (originals->has_failed && originals->returns == returns)
		return VOLUME_STEP_FAILED;
	return returns || originals_are_busy(originals) ? VOLUME_STEP_RUNNING : VOLUME_STEP_DONE;
}

bool originals_accept(const struct originals *originals, const char *stopper,
		      const struct takeover_order *order)
{
	return streq(stopper, order->command.deploy) && !(order->project && originals->returns);
}
