/* Changes the series of nats-server of a replicated store, after `upgrade run` has changed that of
 * the machines. No server may read the Raft log of another series, so the streams are migrated to
 * one new store, and from there to new stores on the same machines as before. */
#include "lib/model/cluster/nats-version.h"
#include "ployzctl/client/quorum/quorum.h"
#include "ployzctl/cluster/setup/remote.h"
#include "ployzctl/cluster/setup/setup.h"

static bool has_one_series(const struct quorum_plan *plan)
{
	for (size_t i = 0; i < plan->n_machines; i++)
		if (!plan->machines[i].probe ||
		    !nats_same_series(plan->machines[i].probe->nats_version,
				      plan->machines[0].probe->nats_version))
			return false;
	return true;
}

static int has_changed(struct ployzctl *ctl, const struct health_target *target,
		       struct failure *failure)
{
	_cleanup_(quorum_plan_freep) struct quorum_plan *plan = NULL;
	const int r = remote_quorum(ctl, &plan, failure);
	const struct probed_machine *view =
		r < 0 ? NULL : quorum_plan_machine(plan, target->machine);

	if (r < 0)
		return r;
	if (!view || !view->probe || store_probe_is_mixed(view->probe))
		return failure_set(failure, FAILURE_FAILED, "run `ployzctl doctor`",
				   "cannot confirm the change of nats-server on machine %s",
				   target->machine);
	return health_of_daemons(ctl, target, failure);
}

static int await_changed(struct ployzctl *ctl, const struct quorum_plan *plan,
			 struct failure *failure)
{
	int r = 0;

	for (size_t i = 0; r >= 0 && i < plan->n_machines; i++)
		r = health_await(ctl, has_changed, plan->machines[i].machine, REMOTE_QUORUM_USEC,
				 failure);
	return r;
}

/* A machine keeps its seat in states in which it would not get one back. */
static int check_seats(const struct quorum_plan *plan, struct failure *failure)
{
	for (size_t i = 0; i < plan->n_machines; i++) {
		const struct probed_machine *view = &plan->machines[i];
		_cleanup_free_ char *obstacle = probed_machine_obstacle(view);

		if (obstacle && quorum_seat(plan->current, view->machine))
			return failure_set(failure, FAILURE_CLEANUP_PENDING,
					   "correct that, and repeat the command",
					   "cannot change the nats-server of the store: machine %s "
					   "needs a new store, but %s",
					   view->name, obstacle);
	}
	return 0;
}

/* The machines have had their seats, so their zones and distances are accepted. */
static int migrate(struct ployzctl *ctl, const struct quorum_plan *plan, struct failure *failure)
{
	const struct quorum *quorum = plan->current;
	_cleanup_(failure_clear) struct failure late = FAILURE_INIT;
	_cleanup_(strv_freep) char **machines = NULL;
	_cleanup_free_ char *with = NULL, *step = NULL;
	struct quorum_task task = { ctl, { .verb = QUORUM_SET, .count = 1 }, .quiet = true };

	for (size_t i = 0; i < quorum->n_seats; i++)
		strv_push(&machines, xstrdup(quorum->seats[i].machine));
	with = strv_join(machines, " --with ");
	step = xasprintf("if `ployzctl quorum show` lists one store, run `ployzctl quorum set %zu "
			 "--force --with %s`, and otherwise repeat the command",
			 quorum->n_seats, with);
	terminal_line(stderr, "changing the nats-server of the store; after an interruption, %s",
		      step);
	if (quorum_task_run(&task) == 0) {
		/* The buses restart to reach the new store. The store must not stay on one machine
		 * because another one is slow. */
		if (await_changed(ctl, plan, &late) < 0)
			terminal_line(stderr, "warning: %s", late.message);
		task.request = (struct quorum_request){ QUORUM_SET, (int64_t)quorum->n_seats,
							.with = machines, .force = true };
		if (quorum_task_run(&task) == 0)
			return 0;
	}
	return failure_set(
		failure, FAILURE_CLEANUP_PENDING, step,
		"cannot change the nats-server of the store: a migration has not finished");
}

int store_series_change(struct remote *remote, struct failure *failure)
{
	_cleanup_(quorum_plan_freep) struct quorum_plan *plan = NULL;
	int r = remote_quorum(remote->ctl, &plan, failure);

	if (r < 0)
		return r;
	if (plan->current->n_seats == 1)
		return failure_set(
			failure, FAILURE_CLEANUP_PENDING,
			"see the reason with `journalctl -u ployz-store -g stays` on its "
			"machine, and repeat the command",
			"cannot change the nats-server of the store: it stays with the "
			"series that has written it");
	if (!remote->options.nats_server || !has_one_series(plan)) {
		terminal_line(stderr,
			      "warning: the store keeps its series of nats-server until "
			      "`ployzctl upgrade run --nats-server` has reached all machines");
		return 0;
	}
	r = check_seats(plan, failure);
	if (r >= 0)
		r = migrate(remote->ctl, plan, failure);
	return r < 0 ? r : await_changed(remote->ctl, plan, failure);
}
