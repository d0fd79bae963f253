/* Plans, shows and submits a deploy that gives volumes other data, one step at a time. */
#include "ployzctl/data/data.h"

int filling_release(struct ployzctl *ctl, const struct head *head, const char *what,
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

int filling_redeploy(struct filling *filling, const struct inventory *inventory, const char *ns,
		     const char *what)
{
	struct deploy_task *task = &filling->task;
	const struct snapshot_head *at = snapshot_head(inventory->snapshot, ns);
	int code = at ? filling_release(task->ctl, at->head, what, &filling->release)
		      : namespace_report(ns);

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
	};
}

static int await_step(struct filling *filling)
{
	int code = await_flag(filling->task.ctl, &filling->done);

	filling->done = false;
	return code ? code : filling->code;
}

static void on_planned(struct deploy_task *task, const struct plan *plan)
{
	struct filling *filling = (struct filling *)task;

	filling->plan = codec_copy(&plan_schema, plan);
	filling->done = true;
}

static void on_measured(const struct failure *failure, const struct moves *moves, void *userdata)
{
	struct filling *filling = userdata;

	filling->done = true;
	if (failure)
		filling->code = session_report(failure);
	else if (filling->task.dry_run)
		moves_show(filling->task.ctl, moves);
	else if (!filling->task.ctl->options.json)
		moves_print(moves, stderr);
}

int filling_plan(struct filling *filling)
{
	struct deploy_task *task = &filling->task;
	struct moves *moves;
	int code;

	task->review = on_planned;
	deploy_task_start(task);
	code = await_step(filling);
	if (code)
		return code;
	moves = moves_measure(task->ctl, filling->plan,
			      task->lineage ? task->lineage->source : NULL, on_measured, filling);
	code = await_step(filling);
	moves_free(moves);
	return code;
}

static void on_ended(struct deploy_task *task, int exit_code)
{
	struct filling *filling = (struct filling *)task;

	filling->code = exit_code;
	filling->done = true;
}

int filling_submit(struct filling *filling)
{
	int code;

	filling->task.ended = on_ended;
	deploy_task_submit(&filling->task, filling->plan);
	code = await_step(filling);
	follow_free(steal(filling->task.follow));
	return code;
}

void filling_clear(struct filling *filling)
{
	for (size_t i = 0; i < filling->task.n_fills; i++)
		codec_clear(&fill_schema, &filling->task.fills[i]);
	free(filling->task.fills);
	release_free(filling->release);
	plan_free(filling->plan);
}
