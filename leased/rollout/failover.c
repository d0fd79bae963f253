/* Checks that the machine from which a failover takes a volume is lost.
 *
 * The volume's own machine is asked first, and then every meshd. A gateway sends requests only to
 * a machine that its meshd reaches, so the last answers before a commit show that none does. */
#include "leased/rollout/rollout.h"

enum stage { STAGE_DAEMONS, STAGE_PEERS };
struct failover {
	char **volumes;
	enum stage stage;
	struct rpc **rpcs;
	size_t n_rpcs;
	char **silent; /* the members that have a recorded copy, and do not answer */
	bool reached;  /* a meshd reaches one of them, so the check is repeated */
};

char **failover_volumes(const struct deploy_request *request, const struct head *head)
{
	char **names = NULL;

	for (size_t i = 0; head && i < request->n_fills; i++) {
		const struct fill *fill = &request->fills[i];

		if (head_volume(head, fill->volume, NULL) &&
		    !head_volume(head, fill->volume, fill->machine))
			strv_push_unique(&names, xstrdup(fill->volume));
	}
	return names;
}

static void drop_requests(struct failover *failover)
{
	for (size_t i = 0; i < failover->n_rpcs; i++) {
		rpc_clear(failover->rpcs[i]);
		free(failover->rpcs[i]);
	}
	free(steal(failover->rpcs));
	failover->n_rpcs = 0;
}

void failover_clear(struct rollout *r)
{
	if (!r->failover)
		return;
	drop_requests(r->failover);
	strv_free(r->failover->volumes);
	strv_free(r->failover->silent);
	free(steal(r->failover));
}

static void ask(struct rollout *r, enum subject_id subject, const char *machine,
		const void *request)
{
	struct rpc *rpc = xcalloc(1, sizeof(*rpc));

	*array_add(r->failover->rpcs, r->failover->n_rpcs) = rpc;
	rpc_ask(r, rpc, subject, machine, request, AGENT_USEC);
}

static const struct rpc *asked(const struct failover *failover, enum subject_id subject,
			       const char *machine)
{
	for (size_t i = 0; i < failover->n_rpcs; i++)
		if (failover->rpcs[i]->subject == subject &&
		    streq(failover->rpcs[i]->machine, machine))
			return failover->rpcs[i];
	return NULL;
}

/* --- the volume's machine */

/* A machine that has been removed is no longer part of the mesh, and is not asked. */
static void ask_daemons(struct rollout *r)
{
	struct failover *failover = r->failover;
	const struct volume_list list = { .ns = (char *)r->ns, .volumes = failover->volumes };
	const struct applied_request applied = { .ns = (char *)r->ns };

	drop_requests(failover);
	strv_free(steal(failover->silent));
	failover->stage = STAGE_DAEMONS;
	failover->reached = false;
	for (char **volume = failover->volumes; *volume; volume++) {
		const char *machine = head_volume(r->head, *volume, NULL)->machine;

		if (!rollout_participant(r, machine) || asked(failover, SUBJECT_COPY_LIST, machine))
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
		xasprintf("start agentd and the container engine on machine %s; to give up its "
			  "data instead, turn the machine off and " NEXT_REPEAT,
			  machine);

	return rollout_failf(r, FAILURE_REFUSED, hint,
			     "cannot give up the volumes on machine %s: %s, so its containers may "
			     "still take writes",
			     machine, sign);
}

static enum phase_result judge_daemons(struct rollout *r, const struct head_volume *record)
{
	struct failover *failover = r->failover;
	const struct rpc *list = asked(failover, SUBJECT_COPY_LIST, record->machine);

	if (!list)
		return PHASE_DONE;
	if (list->answer)
		return volume_copy_is_complete(volume_listed_find(list->answer, r->ns, record->name,
								  record->generation))
			       ? refuse_present(r, record)
			       : PHASE_DONE;
	for (size_t i = 0; i < failover->n_rpcs; i++) {
		const struct rpc *rpc = failover->rpcs[i];
		_cleanup_free_ char *sign = NULL;

		if (!streq(rpc->machine, record->machine) ||
		    (rpc->state == RPC_FAILED && failure_is_no_answer(&rpc->failure)))
			continue;
		sign = xasprintf("its %s answers", subjects[rpc->subject].owner);
		return refuse_running(r, record->machine, sign);
	}
	strv_push_unique(&failover->silent, xstrdup(record->machine));
	return PHASE_DONE;
}

/* --- the other machines */

static void ask_peers(struct rollout *r)
{
	drop_requests(r->failover);
	r->failover->stage = STAGE_PEERS;
	for (size_t i = 0; i < r->n_participants; i++) {
		const char *machine = r->participants[i]->machine;

		if (streq(machine, r->self) || r->ops->reaches(r, machine))
			ask(r, SUBJECT_PEERS, machine, &(struct peers_request){ .machine = NULL });
	}
}

/* Returns a silent machine that this answer of a meshd shows to be running, or NULL. */
static const char *reached_by(const struct failover *failover, const struct rpc *rpc)
{
	const struct peer_list *list = rpc->answer;

	if (list && strv_contains(failover->silent, rpc->machine))
		return rpc->machine;
	for (size_t i = 0; list && i < list->n_peers; i++)
		if (list->peers[i].reachable &&
		    strv_contains(failover->silent, list->peers[i].machine))
			return list->peers[i].machine;
	return NULL;
}

/* A meshd notices only after some seconds that a machine has died, so the check is repeated. */
static enum phase_result judge_peers(struct rollout *r)
{
	struct failover *failover = r->failover;
	const struct rpc *own = asked(failover, SUBJECT_PEERS, r->self);

	if (!own->answer)
		return rollout_failf(r, FAILURE_REFUSED, NEXT_STATUS,
				     "cannot check that machine %s is lost: %s",
				     failover->silent[0], own->failure.message);
	for (size_t i = 0; i < failover->n_rpcs; i++) {
		const char *machine = reached_by(failover, failover->rpcs[i]);
		_cleanup_free_ char *sign = NULL;

		if (!machine)
			continue;
		failover->reached = true;
		if (r->now_usec - r->phase_usec < RETRY_LIMIT_USEC)
			return PHASE_WAIT;
		sign = xasprintf("machine %s reaches it", failover->rpcs[i]->machine);
		return refuse_running(r, machine, sign);
	}
	return PHASE_DONE;
}

enum phase_result failover_poll(struct rollout *r)
{
	struct failover *failover = r->failover;
	enum phase_result result = PHASE_DONE;

	if (!r->opened || !r->head->open || !r->head->open->failover)
		return PHASE_DONE;
	if (!failover) {
		r->failover = failover = xcalloc(1, sizeof(*failover));
		failover->volumes = strv_copy(r->head->open->failover);
		ask_daemons(r);
	} else if (failover->reached) {
		if (!rpc_is_due(failover->rpcs[0], r->now_usec, false))
			return PHASE_WAIT;
		ask_daemons(r);
	}
	for (size_t i = 0; i < failover->n_rpcs; i++)
		if (rpc_await(failover->rpcs[i]))
			return PHASE_WAIT;
	if (failover->stage == STAGE_PEERS)
		return judge_peers(r);
	for (char **volume = failover->volumes; result == PHASE_DONE && *volume; volume++)
		result = judge_daemons(r, head_volume(r->head, *volume, NULL));
	if (result != PHASE_DONE || !failover->silent)
		return result;
	ask_peers(r);
	return PHASE_WAIT;
}
