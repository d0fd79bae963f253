/* Checks that the machine from which a failover takes a volume is lost.
 *
 * The volume's own machine is asked first, and then the witnesses. A gateway sends requests only to
 * a machine that its meshd reaches, so the last answers before a commit show that none does. */
#include "leased/rollout/rollout.h"

#include "lib/model/rules/liveness.h"

enum stage { STAGE_DAEMONS, STAGE_PEERS };
/* The requests and answers with which one phase checks that the volumes' machines are lost. */
struct loss_check {
	char **volumes;
	enum stage stage;
	struct rpc **rpcs;
	size_t n_rpcs;
	char **silent; /* the members that have a recorded copy, and do not answer */
	struct witnesses witnesses;
	bool repeats; /* one of them is not lost yet */
};

static void drop_requests(struct loss_check *check)
{
	for (size_t i = 0; i < check->n_rpcs; i++) {
		rpc_clear(check->rpcs[i]);
		free(check->rpcs[i]);
	}
	free(steal(check->rpcs));
	check->n_rpcs = 0;
}

void failover_clear(struct rollout *r)
{
	if (!r->loss_check)
		return;
	drop_requests(r->loss_check);
	strv_free(r->loss_check->volumes);
	strv_free(r->loss_check->silent);
	witnesses_clear(&r->loss_check->witnesses);
	free(steal(r->loss_check));
}

static void ask(struct rollout *r, enum subject_id subject, const char *machine,
		const void *request)
{
	struct rpc *rpc = xcalloc(1, sizeof(*rpc));

	*array_add(r->loss_check->rpcs, r->loss_check->n_rpcs) = rpc;
	rpc_ask(r, rpc, subject, machine, request, AGENT_USEC);
}

/* --- the volume's machine */

/* A machine that has been removed is no longer part of the mesh, and is not asked. */
static void ask_daemons(struct rollout *r)
{
	struct loss_check *check = r->loss_check;
	const struct volume_list list = { .ns = (char *)r->ns, .volumes = check->volumes };
	const struct applied_request applied = { .ns = (char *)r->ns };

	drop_requests(check);
	strv_free(steal(check->silent));
	check->stage = STAGE_DAEMONS;
	check->repeats = false;
	for (char **volume = check->volumes; *volume; volume++) {
		const char *machine = head_volume(r->head, *volume, NULL)->machine;

		if (!rollout_participant(r, machine) ||
		    failover_list_request(check->rpcs, check->n_rpcs, machine))
			continue;
		ask(r, SUBJECT_COPY_LIST, machine, &list);
		ask(r, SUBJECT_ROUTED_APPLIED, machine, &applied);
		ask(r, SUBJECT_DNSD_APPLIED, machine, &applied);
		ask(r, SUBJECT_PEERS, machine, &(struct peers_request){ .machine = NULL });
	}
}

static enum phase_result refuse_present(struct rollout *r, const struct head_volume *record)
{
	_cleanup_free_ char *hint =
		xasprintf("the service continues there with all its data; run `ployzctl ps %s` to "
			  "check it",
			  r->ns);

	return rollout_failf(r, FAILURE_REFUSED, hint,
			     "cannot give up volume %s/%s: machine %s answers, and has it", r->ns,
			     record->name, record->machine);
}

static enum phase_result refuse_running(struct rollout *r, const char *machine, const char *sign)
{
	_cleanup_free_ char *hint =
		xasprintf("start agentd and the container engine on machine %s, or repair its "
			  "links as `ployzctl doctor` shows; to give up its data instead, turn the "
			  "machine off and " NEXT_REPEAT,
			  machine);

	return rollout_failf(r, FAILURE_REFUSED, hint,
			     "cannot give up the volumes on machine %s: %s, so its containers may "
			     "still take writes",
			     machine, sign);
}

static enum phase_result judge_daemons(struct rollout *r, const struct head_volume *record)
{
	struct loss_check *check = r->loss_check;
	const char *daemon = NULL;
	_cleanup_free_ char *sign = NULL;

	switch (failover_judge_copy(check->rpcs, check->n_rpcs, r->ns, record, &daemon)) {
	case FAILOVER_COPY_PRESENT:
		return refuse_present(r, record);
	case FAILOVER_MACHINE_RUNS:
		sign = xasprintf("its %s answers", daemon);
		return refuse_running(r, record->machine, sign);
	case FAILOVER_MACHINE_SILENT:
		strv_push_unique(&check->silent, xstrdup(record->machine));
		break;
	case FAILOVER_COPY_GONE:
		break;
	}
	return PHASE_DONE;
}

/* --- the other machines */

/* Returns false if no witness is left to ask. */
static bool ask_witnesses(struct rollout *r)
{
	struct peers_request request;
	_cleanup_(strv_freep) char **machines = witnesses_next(&r->loss_check->witnesses, &request);

	if (!machines)
		return false;
	drop_requests(r->loss_check);
	for (char **machine = machines; *machine; machine++)
		ask(r, SUBJECT_PEERS, *machine, &request);
	return true;
}

static void begin_witnesses(struct rollout *r)
{
	struct witnesses *witnesses = &r->loss_check->witnesses;

	r->loss_check->stage = STAGE_PEERS;
	witnesses_clear(witnesses);
	witnesses->self = r->self;
	for (size_t i = 0; i < r->n_participants; i++)
		strv_push(&witnesses->members, xstrdup(r->participants[i]->machine));
	ask_witnesses(r);
}

static enum phase_result refuse_unknown(struct rollout *r, const char *machine,
					const struct liveness *liveness)
{
	_cleanup_free_ char *hint =
		xasprintf("%s, and " NEXT_REPEAT "; if machine %s is off and will not return, run "
			  "`ployzctl machine rm --force %s` instead, and then " NEXT_REPEAT,
			  liveness->silent ? "follow `ployzctl doctor`" : "start those machines",
			  machine, machine);

	return rollout_failf(r, FAILURE_REFUSED, hint, "cannot check that machine %s is lost: %s",
			     machine, liveness->reason);
}

/* A meshd notices only after some seconds that a machine has died, and a witness whose bus has used
 * that machine's store needs as long to answer again. The check is therefore repeated. */
static enum phase_result judge_witnesses(struct rollout *r)
{
	struct loss_check *check = r->loss_check;

	for (size_t i = 0; i < check->n_rpcs; i++)
		witnesses_take(&check->witnesses, check->rpcs[i]->machine, check->rpcs[i]->answer);
	if (ask_witnesses(r))
		return PHASE_WAIT;
	for (char **machine = check->silent; *machine; machine++) {
		_cleanup_(liveness_clear) struct liveness liveness =
			liveness_judge(&check->witnesses, *machine);

		if (liveness.state == LIVENESS_LOST)
			continue;
		check->repeats = true;
		if (r->now_usec - r->phase_usec < RETRY_LIMIT_USEC)
			return PHASE_WAIT;
		if (liveness.state == LIVENESS_ALIVE)
			return refuse_running(r, *machine, liveness.reason);
		return refuse_unknown(r, *machine, &liveness);
	}
	return PHASE_DONE;
}

enum phase_result failover_poll(struct rollout *r)
{
	struct loss_check *check = r->loss_check;
	enum phase_result result = PHASE_DONE;

	if (!r->opened || !r->head->open || !r->head->open->failover)
		return PHASE_DONE;
	if (!check) {
		r->loss_check = check = xcalloc(1, sizeof(*check));
		check->volumes = strv_copy(r->head->open->failover);
		ask_daemons(r);
	} else if (check->repeats) {
		if (!rpc_is_due(check->rpcs[0], r->now_usec, false))
			return PHASE_WAIT;
		ask_daemons(r);
	}
	for (size_t i = 0; i < check->n_rpcs; i++)
		if (rpc_await(check->rpcs[i]))
			return PHASE_WAIT;
	if (check->stage == STAGE_PEERS)
		return judge_witnesses(r);
	for (char **volume = check->volumes; result == PHASE_DONE && *volume; volume++)
		result = judge_daemons(r, head_volume(r->head, *volume, NULL));
	if (result != PHASE_DONE || !check->silent)
		return result;
	begin_witnesses(r);
	return PHASE_WAIT;
}

enum phase_result failover_blame(struct rollout *r, const struct candidate *c,
				 enum phase_result result)
{
	if (result == PHASE_FAILED && r->request->failover && !r->record->failed_service)
		r->record->failed_service = xstrdup(c->slot->service);
	return result;
}
