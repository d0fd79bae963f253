/* `ployzctl store repair`: rebuilds one of several stores from the others. */
#include "ployzctl/client/quorum/quorum.h"
#include "ployzctl/cluster/store/repair-progress.h"
#include "ployzctl/cluster/store/store.h"

#define QUORUM_POLL_USEC 1000000ull
#define START_USEC (40 * 1000000ull)  /* timeout of the request, which compares all entries */
#define SETTLE_USEC (30 * 1000000ull) /* for the leaders to move, and the machines to notice */
#define COPY_USEC (600 * 1000000ull)  /* for the store to copy the streams */
/* The pause before the first check of the copy, because a leader of nats-server 2.10 reports a
 * replica as current for this long after its last answer. */
#define CURRENT_USEC (10 * 1000000ull)

static const struct quorum_request show = { .verb = QUORUM_SHOW };

static int check_seat(const struct quorum_plan *plan, const char *name, char **ret_machine)
{
	const struct probed_machine *view = quorum_plan_machine(plan, name);

	if (!view)
		return session_refuse(FAILURE_NOT_FOUND, "run `ployzctl machine ls`",
				      "cannot find machine %s: no machine has this name or id",
				      name);
	if (!quorum_seat(plan->current, view->machine))
		return session_refuse(
			FAILURE_REFUSED, "run `ployzctl quorum show` to list the stores",
			"cannot repair the store on machine %s: it has no store", name);
	if (plan->current->n_seats == 1)
		return session_refuse(FAILURE_REFUSED,
				      "run `ployzctl recover` to rebuild it from the local mirrors",
				      "cannot repair the store on machine %s: it is the only one",
				      name);
	*ret_machine = xstrdup(view->machine);
	return 0;
}

/* Polls the quorum until `holds`, and stores the last plan. Returns 0, -ETIMEDOUT or -EINTR. A poll
 * may fail while the stores elect a leader. */
static int await_plan(struct ployzctl *ctl, const char *machine, uint64_t limit_usec,
		      bool (*holds)(const struct quorum_plan *plan, const char *machine),
		      struct quorum_plan **last)
{
	const uint64_t until = boot_now_usec() + limit_usec;

	do {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		struct quorum_plan *plan = NULL;

		if (quorum_task_plan(ctl, &show, &plan, &failure) == 0) {
			quorum_plan_free(*last);
			*last = plan;
		}
		if (plan && holds(plan, machine))
			return 0;
		if (boot_now_usec() >= until)
			return -ETIMEDOUT;
	} while (await_pause(ctl, QUORUM_POLL_USEC) == 0);
	return -EINTR;
}

/* Waits until the store is usable, moves the leaders off the machine, and requests the repair. The
 * wait lets a damaged leader step down by itself. Sends the request after a timeout too, because
 * the refusal has the reason. */
static int restart_empty(struct ployzctl *ctl, char *machine, struct quorum_plan **plan)
{
	const struct quorum_task step_down = { .ctl = ctl,
					       .request = { .verb = QUORUM_STEP_DOWN,
							    .machine = machine },
					       .quiet = true };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const int r = await_plan(ctl, machine, SETTLE_USEC, repair_is_usable, plan);
	int code = 0;

	if (r == -EINTR)
		return await_report(ctl, NULL);
	if (r == 0)
		code = quorum_task_run(&step_down);
	if (code)
		return code;
	if (await_machine(ctl, SUBJECT_STORE_REPAIR, machine, NULL, START_USEC, NULL, &failure) < 0)
		return await_report(ctl, &failure);
	return 0;
}

int verb_store_repair(struct ployzctl *ctl, const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(quorum_plan_freep) struct quorum_plan *plan = NULL;
	_cleanup_free_ char *machine = NULL;
	int r, code = session_open(ctl);

	if (code)
		return code;
	if (quorum_task_plan(ctl, &show, &plan, &failure) < 0)
		return await_report(ctl, &failure);
	code = check_seat(plan, command->words[0], &machine) ?: restart_empty(ctl, machine, &plan);
	if (code)
		return code;
	terminal_line(stderr, "the store on machine %s is copying the other stores", machine);
	r = await_pause(ctl, CURRENT_USEC)
		    ?: await_plan(ctl, machine, COPY_USEC, repair_is_complete, &plan);
	if (r == -ETIMEDOUT)
		return session_refuse(FAILURE_UNKNOWN,
				      "run `ployzctl quorum show` to follow the copy",
				      "cannot confirm the repair: the store on machine %s is not "
				      "current yet",
				      machine);
	if (r < 0)
		return await_report(ctl, NULL);
	if (ctl->options.json)
		session_json(&quorum_plan_schema, plan);
	else
		terminal_line(stdout, "the store on machine %s is rebuilt", machine);
	return EXIT_DONE;
}
