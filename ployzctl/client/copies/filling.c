/* Prepares a deploy of a committed revision, which may give volumes other data. */
#include "ployzctl/client/copies/copies.h"

int filling_outline(struct ployzctl *ctl, const struct head *head, const char *what,
		    struct release **ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(release_freep) struct release *release = NULL;
	_cleanup_free_ char *hint = xasprintf("run `ployzctl ns history %s`", head->ns);

	if (!head->release || !head->n_services)
		return session_refuse(FAILURE_NOT_FOUND, hint,
				      "cannot %s: namespace %s has no services", what, head->ns);
	if (await_entry(ctl, STREAM_MANIFESTS, NULL, (uint64_t)head->release, &release_schema,
			&release, &failure) < 0)
		return await_report(ctl, &failure);
	/* A store that has lost manifests reuses their sequences. */
	if (!release_is_of(release, head->ns, head->revision))
		return session_refuse(FAILURE_NOT_FOUND,
				      "deploy its manifest once more, then " NEXT_REPEAT,
				      "cannot %s: the manifest of namespace %s is not in the store",
				      what, head->ns);
	*ret = steal(release);
	return 0;
}

int filling_release(struct ployzctl *ctl, const struct head *head, const char *what,
		    struct release **ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const int code = filling_outline(ctl, head, what, ret);

	if (code || manifests_check_whole(ctl, *ret, &failure) == 0)
		return code;
	release_free(steal(*ret));
	return await_report(ctl, &failure);
}

int filling_redeploy(struct filling *filling, const struct inventory *inventory, const char *ns,
		     const char *what)
{
	struct deploy_task *task = &filling->task;
	const struct snapshot_head *at = snapshot_head(inventory->snapshot, ns);
	int code = at ? filling_release(task->ctl, at->head, what, &filling->release)
		      : namespace_report_missing(inventory->snapshot, ns);

	if (code)
		return code;
	task->manifest = filling->release->manifest;
	task->digests = &filling->release->digests;
	return 0;
}

void filling_add(struct filling *filling, const struct inventory_item *snapshot,
		 const char *machine, bool chosen)
{
	*array_add(filling->task.fills, filling->task.n_fills) = (struct fill){
		.volume = xstrdup(snapshot->volume),
		.machine = xstrdup(machine),
		.from = xstrdup(snapshot->machine),
		.generation = snapshot->generation,
		.driver = snapshot->copy->driver,
		.snapshot = xstrdup(snapshot->copy->capture->name),
		.chosen = chosen,
		.temporary = operation_has(filling->task.verb, TRAIT_FROM_BACKUP),
	};
}

int filling_plan(struct filling *filling)
{
	return deploy_task_plan(&filling->task) ?: deploy_task_measure(&filling->task);
}

void filling_clear(struct filling *filling)
{
	deploy_task_clear(&filling->task);
	release_free(filling->release);
}
