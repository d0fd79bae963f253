/* Control volumes: keeps an instance's container from running on a copy whose state forbids it. */
#include "agentd/agentd.h"
#include "agentd/instance/instance.h"

bool control_is_barred(const struct control *control)
{
	return control->outdated ||
	       mounts_barring(control->agentd, control->mounts, control->fact->deploy);
}

static void on_cleared(const struct engine_answer *answer, void *userdata)
{
	struct control *control = userdata;

	control->policy = NULL;
	control->policy_stuck = answer->error == 0 && !engine_ok(answer);
	if (control->policy_stuck)
		log_warning("cannot clear the restart policy of %s: %s", control->fact->id,
			    answer->message);
	else if (answer->error == 0)
		control->engine_restarts = false;
	if (engine_ok(answer))
		writers_forget_process(control);
	/* The copy may be live again. */
	if (control->fact->state == INSTANCE_READY)
		control_allow_restarts(control);
}

void control_clear_policy(struct control *control)
{
	_cleanup_free_ char *path = xasprintf("/containers/%s/update", control->container);
	_cleanup_json_ json_t *body = json_pack("{s:{s:s}}", "RestartPolicy", "Name", "no");

	if (!control->policy)
		engine_ask(control->agentd->engine, "POST", path, body, ENGINE_USEC, on_cleared,
			   control, &control->policy);
}

void control_take_restarts(struct control *control)
{
	records_set_restart(control->agentd->records, control->fact->id, true);
	control_clear_policy(control);
}

void control_set_frozen(struct control *control, bool frozen)
{
	if (control->frozen == frozen)
		return;
	control->frozen = frozen;
	/* A candidate gets its full time again. The failures of another instance stay counted, so
	 * that frequent snapshots do not hide them. */
	if (control->fact->state == INSTANCE_STARTING)
		prober_free(steal(control->prober));
	if (control->prober)
		prober_set_frozen(control->prober, frozen);
	if (!frozen && control->container)
		control_inspect(control);
}

bool control_hold(struct control *control, const struct container_seen *seen)
{
	const struct volume_copy *copy =
		mounts_barring(control->agentd, control->mounts, control->fact->deploy);
	_cleanup_free_ char *reason = copy ? mounts_state(control->agentd, copy) : NULL;
	enum instance_state state = (enum instance_state)control->fact->state;

	if (seen->engine_restarts)
		control_clear_policy(control);
	if (seen->running || seen->restarting) {
		log_notice("stopping %s: %s", control->fact->id,
			   reason ? reason : "the head names another copy of its volume");
		control->halt_wanted = true;
	}
	if (control->want != WANT_RUN || control->fact->finished)
		return true;
	if (state == INSTANCE_READY || state == INSTANCE_UNREADY)
		control->start_wanted = true;
	return control_event(control, EVENT_DIED, reason);
}
