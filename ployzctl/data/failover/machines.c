/* Checks that the machines of a failover are lost, and replaces the store if it is lost with them.
 */
#include "ployzctl/client/diagnosis/witnesses.h"
#include "ployzctl/client/quorum/quorum.h"
#include "ployzctl/data/failover/failover.h"

#define CHECK_USEC 500000ULL
#define NOTICE_USEC (15 * 1000000ULL) /* for the others to notice the death of a machine */
/* The time limit for the stores to elect leaders, and for the buses to reconnect. */
#define SETTLE_USEC (60 * 1000000ULL)

static const struct quorum_request show = { .verb = QUORUM_SHOW };

static int refuse_alive(const char *machine, const char *reason)
{
	_cleanup_free_ char *hint = xasprintf("to move everything with all its data, run `ployzctl "
					      "machine drain %s --all`; to see what "
					      "its loss would cost, run `ployzctl risk %s`; if it "
					      "is broken, turn it off and " NEXT_REPEAT,
					      machine, machine);

	return session_refuse(FAILURE_REFUSED, hint, "cannot fail over from machine %s: %s",
			      machine, reason);
}

/* --- the store */

/* Waits until all answering machines report the store as `usable`. Returns 0 after the time limit
 * too, because the next request reports the error. */
static int await_store(struct ployzctl *ctl, bool usable)
{
	const uint64_t until_usec = boot_now_usec() + SETTLE_USEC;

	do {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_(quorum_plan_freep) struct quorum_plan *plan = NULL;

		if ((quorum_task_plan(ctl, &show, &plan, &failure) == 0 &&
		     absence_store_is_settled(plan, usable)) ||
		    boot_now_usec() > until_usec)
			return 0;
	} while (await_pause(ctl, CHECK_USEC) == 0);
	return await_report(ctl, NULL);
}

/* Waits until the session's machine, the only witness without the store, gets no echoes from
 * `machine`. Refuses after NOTICE_USEC. */
static int await_own_echoes(struct ployzctl *ctl, const struct probed_machine *machine)
{
	const uint64_t until_usec = boot_now_usec() + NOTICE_USEC;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	do {
		_cleanup_(peer_list_freep) struct peer_list *list = NULL;

		if (await_answer(ctl, SUBJECT_PEERS, &(struct peers_request){ .machine = NULL },
				 REQUEST_USEC, (void *)&list, &failure) < 0)
			break;
		if (!absence_is_reached(list, machine->machine))
			return 0;
		if (boot_now_usec() > until_usec)
			return refuse_alive(machine->machine, "it answers echoes");
	} while (await_pause(ctl, CHECK_USEC) == 0);
	return await_report(ctl, &failure);
}

static int replace_store(struct ployzctl *ctl, const struct quorum_plan *plan, char *const *names)
{
	int code = 0;

	for (char *const *name = names; !code && *name; name++) {
		const struct probed_machine *machine = quorum_plan_machine(plan, *name);

		code = machine ? await_own_echoes(ctl, machine) : machine_unknown(*name);
	}
	if (code)
		return code;
	if (ctl->options.dry_run)
		return session_refuse(
			FAILURE_NO_QUORUM,
			"run the command without --dry-run: it asks before `recover`, and again "
			"before it changes any service or volume",
			"cannot plan the failover yet: the store has lost its quorum, so the "
			"failover would begin with `recover`");
	terminal_line(stderr,
		      "the store has lost its quorum, so the failover begins with `recover`");
	code = await_store(ctl, false) ?: quorum_recover(ctl);
	return code ?: await_store(ctl, true);
}

static int check_store(struct ployzctl *ctl, char *const *names)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(quorum_plan_freep) struct quorum_plan *plan = NULL;
	_cleanup_(strv_freep) char **machines = NULL;
	_cleanup_free_ char *others = NULL;

	if (quorum_task_plan(ctl, &show, &plan, &failure) < 0)
		return await_report(ctl, &failure);
	switch (absence_judge_store(plan, names, &machines)) {
	case ABSENCE_ANSWERS:
		return refuse_alive(machines[0], "its meshd answers");
	case ABSENCE_READY:
		return 0;
	case ABSENCE_SETTLING:
		return await_store(ctl, true);
	case ABSENCE_RECOVER:
		return replace_store(ctl, plan, names);
	case ABSENCE_UNNAMED:
		break;
	}
	others = machines_phrase(machines);
	return session_refuse(FAILURE_NO_QUORUM,
			      "start what can return, and name all lost machines in the command",
			      "cannot fail over: the store has no quorum without %s", others);
}

/* --- the witnesses */

static int refuse_unknown(const struct snapshot *snapshot, char *const *machines,
			  const char *machine, const struct liveness *verdict)
{
	_cleanup_(strbuf_clear) struct strbuf hint = STRBUF_INIT;

	strbuf_printf(&hint, "%s; or, if the lost machines are off and will not return, run ",
		      verdict->silent ? "follow `ployzctl doctor`"
				      : "start the machines that can return");
	for (; *machines; machines++)
		if (member_takes_part(snapshot_member(snapshot, *machines)))
			strbuf_printf(&hint, "`ployzctl machine rm --force %s`, ", *machines);
	strbuf_puts(&hint, "and " NEXT_REPEAT);
	return session_refuse(FAILURE_REFUSED, hint.text,
			      "cannot check that machine %s is lost: %s", machine, verdict->reason);
}

/* Waits until the witnesses find all machines lost. placerd and leased check the same for each
 * deploy, but only after the operator has confirmed. */
static int await_witnesses(struct ployzctl *ctl, const struct snapshot *snapshot,
			   char *const *machines)
{
	const uint64_t until_usec = boot_now_usec() + NOTICE_USEC;

	do {
		const char *machine = NULL;
		_cleanup_(witnesses_clear) struct witnesses witnesses = { .self = NULL };
		_cleanup_(liveness_clear) struct liveness verdict = { .reason = NULL };

		witnesses_begin(&witnesses, ctl->machine, snapshot);
		if (witnesses_ask(ctl, &witnesses) < 0)
			break;
		verdict = absence_judge(&witnesses, machines, &machine);
		if (!machine)
			return ctl->ended ? ctl->exit_code : 0;
		if (boot_now_usec() < until_usec)
			continue;
		if (verdict.state == LIVENESS_ALIVE)
			return refuse_alive(machine, verdict.reason);
		return refuse_unknown(snapshot, machines, machine, &verdict);
	} while (await_pause(ctl, CHECK_USEC) == 0);
	return await_report(ctl, NULL);
}

int machines_await_loss(struct ployzctl *ctl, char *const *names, struct risk_request *request)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	const int code = check_store(ctl, names);

	if (code)
		return code;
	if (snapshot_read(ctl, &snapshot, &failure) < 0)
		return await_report(ctl, &failure);
	for (; *names; names++) {
		const struct member *member = absence_member(snapshot, *names);

		if (!member)
			return machine_unknown(*names);
		strv_push_unique(&request->machines, xstrdup(member->id));
	}
	request->finished = snapshot_finished(snapshot, request->machines);
	return await_witnesses(ctl, snapshot, request->machines);
}
