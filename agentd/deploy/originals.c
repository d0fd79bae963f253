/* Originals (pure decision): the order in which a takeover stops the containers of a Compose
 * project and starts them again, and what the engine's answers mean. */
#include "agentd/deploy/takeover.h"
#include "lib/model/namespace/operations.h"

#define NOT_MODIFIED 304
#define NOT_FOUND 404

static void begin_pass(struct originals *originals, enum original_step step)
{
	for (size_t i = 0; i < originals->project->n_containers; i++)
		originals->progress[i].step = step;
}

void originals_init(struct originals *originals, const struct takeover *project,
		    const json_t *policies)
{
	*originals = (struct originals){
		.project = project,
		.progress = xcalloc(project->n_containers + 1, sizeof(*originals->progress)),
		.policies = policies ? json_deep_copy(policies) : json_object(),
		.is_saved = policies,
	};
	begin_pass(originals, policies ? ORIGINAL_POLICY : ORIGINAL_INSPECTION);
}

json_t *originals_older_policies(const struct takeover *project)
{
	json_t *policies = json_object();

	for (size_t i = 0; i < project->n_containers; i++)
		if (project->containers[i].starts_at_boot)
			json_object_set_new(policies, project->containers[i].id,
					    json_pack("{s:s}", "Name", "always"));
	return policies;
}

void originals_clear(struct originals *originals)
{
	json_decref(originals->policies);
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

bool originals_need_saving(const struct originals *originals)
{
	return !originals->is_saved && !originals->has_failed && !originals->returns &&
	       !originals_are_busy(originals);
}

/* Returns the name of the container's policy, or NULL if it has none. */
static const char *policy_of(const struct originals *originals, size_t index)
{
	const json_t *policy =
		json_object_get(originals->policies, originals->project->containers[index].id);
	const char *name = json_string_value(json_object_get(policy, "Name"));

	return name && *name && !streq(name, "no") ? name : NULL;
}

/* Whether the container may get its next request. While the containers are stopped, a failure ends
 * all requests. While they are started again (`returns`), the others continue. */
static bool is_due(const struct originals *originals, size_t index)
{
	const struct original *containers = originals->project->containers;
	const struct original_progress *progress = originals->progress;
	const int64_t stage = containers[index].stage;

	if (!originals->is_saved && !originals->returns)
		return progress[index].step == ORIGINAL_INSPECTION && !originals->has_failed;
	for (size_t i = 0; i < originals->project->n_containers; i++)
		if ((progress[i].is_waiting || progress[i].step != ORIGINAL_END) &&
		    (originals->returns ? containers[i].stage < stage
					: containers[i].stage > stage))
			return false;
	return !progress[index].is_waiting && progress[index].step != ORIGINAL_END &&
	       (originals->returns || !originals->has_failed);
}

static json_t *update_body(const struct originals *originals, const struct original *original)
{
	if (!originals->returns)
		return json_pack("{s:{s:s}}", "RestartPolicy", "Name", "no");
	return json_pack("{s:O}", "RestartPolicy",
			 json_object_get(originals->policies, original->id));
}

/* Returns false if the step needs no request. */
static bool take_step(struct originals *originals, size_t index, struct original_request *ret)
{
	const struct original *original = &originals->project->containers[index];
	struct original_progress *progress = &originals->progress[index];
	const bool returns = originals->returns;
	const bool inspects = progress->step == ORIGINAL_INSPECTION;
	const bool updates = progress->step == ORIGINAL_POLICY && policy_of(originals, index);

	progress->step = inspects || updates ? progress->step + 1 : ORIGINAL_END;
	if (inspects)
		*ret = (struct original_request){ index, "GET", "json", NULL };
	else if (updates)
		*ret = (struct original_request){ index, "POST", "update",
						  update_body(originals, original) };
	else if (!returns || original->running)
		*ret = (struct original_request){ index, "POST", returns ? "start" : "stop", NULL };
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

void originals_fail(struct originals *originals, char *error)
{
	free(originals->error);
	originals->error = error;
	originals->has_failed = true;
}

/* An old Podman has no request that changes a policy, but at boot it starts only the containers
 * with `always`. The stop that follows fails if the container itself is missing. */
static bool may_be_missing(const struct originals *originals, size_t index)
{
	return originals->returns || (originals->progress[index].step == ORIGINAL_PROCESS &&
				      !streq(policy_of(originals, index), "always"));
}

void originals_take_answer(struct originals *originals, size_t index,
			   const struct engine_answer *answer)
{
	const struct original *original = &originals->project->containers[index];
	const char *name = original->name;
	struct original_progress *progress = &originals->progress[index];

	progress->is_waiting = false;
	if (answer->status == NOT_MODIFIED ||
	    (answer->status == NOT_FOUND && may_be_missing(originals, index)))
		return;
	if (!engine_ok(answer))
		originals_fail(originals, xasprintf("cannot %s container %s: %s",
						    originals->returns ? "start" : "stop", name,
						    answer->message));
	else if (progress->step == ORIGINAL_POLICY)
		json_object_set(originals->policies, original->id,
				json_object_get(json_object_get(answer->json, "HostConfig"),
						"RestartPolicy"));
	else if (originals->checks && !originals->returns)
		originals_fail(originals,
			       xasprintf("another program has started container %s again, so the "
					 "copy may lack its writes",
					 name));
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

static bool is_takeover(const struct head *head, const struct head_revision *revision)
{
	return revision->revision >= head->first_revision &&
	       operation_has(revision->verb, TRAIT_TAKES_OVER);
}

bool originals_were_replaced(const struct head *head)
{
	const struct head_revision own = head_own_revision(head);
	bool found = is_takeover(head, &own);

	for (size_t i = 0; i < head->n_earlier; i++)
		found |= is_takeover(head, &head->earlier[i]);
	return found && head->n_services;
}
