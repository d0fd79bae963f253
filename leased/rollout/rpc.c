/* Tracks a rollout's requests to other daemons.
 *
 * A reply only changes the model and schedules the dispatcher. */
#include "leased/rollout/rollout.h"

#define POLLS_PER_REPEAT 40
#define SLACK_MAX_USEC (4 * 1000000ull)

void rpc_set_slack(struct rollout *rollout, size_t polled)
{
	rollout->slack_usec = MIN2(polled / POLLS_PER_REPEAT * REPEAT_USEC, SLACK_MAX_USEC);
}

void rpc_on_progress(struct rpc *rpc, const char *machine)
{
	if (rpc->machine && rpc->rollout->slack_usec && streq(rpc->machine, machine))
		rpc->answered_usec = rpc->rollout->now_usec;
}

static void forget(struct rpc *rpc)
{
	const struct ahead *ahead = rpc->state == RPC_WAITING ? rpc->rollout->ahead : NULL;

	if (rpc->state == RPC_WAITING && !(ahead && ahead->cancel(rpc->rollout, rpc)))
		rpc->rollout->ops->cancel_rpc(rpc);
	failure_clear(&rpc->failure);
	if (rpc->answer)
		codec_destroy(subjects[rpc->subject].reply, steal(rpc->answer));
	rpc->state = RPC_IDLE;
}

void rpc_clear(struct rpc *rpc)
{
	forget(rpc);
	free(steal(rpc->machine));
	rpc->sent_usec = rpc->answered_usec = 0;
}

void rpc_ask(struct rollout *rollout, struct rpc *rpc, enum subject_id subject, const char *machine,
	     const void *request, uint64_t timeout_usec)
{
	rpc->rollout = rollout;
	forget(rpc);
	/* The no-answer timeout runs from the first request that was sent to this machine on this
	 * subject. */
	if (rpc->subject != subject || !streq(rpc->machine, machine) || !rpc->answered_usec)
		rpc->answered_usec = rollout->now_usec;
	rpc->subject = subject;
	if (!streq(rpc->machine, machine)) {
		free(rpc->machine);
		rpc->machine = xstrdup(machine);
	}
	rpc->sent_usec = rollout->now_usec;
	rpc->state = RPC_WAITING;
	if (!rollout->ahead || !rollout->ahead->serve_rpc(rpc, request))
		rollout->ops->ask(rpc, request, timeout_usec + rollout->slack_usec);
}

void rpc_answer(struct rpc *rpc, const struct failure *failure, void *answer)
{
	struct rollout *rollout = rpc->rollout;

	rpc->answer = answer;
	rpc->state = failure ? RPC_FAILED : RPC_ANSWERED;
	if (failure)
		failure_copy(&rpc->failure, failure);
	if (!failure || !failure_is_transient(failure))
		rpc->answered_usec = MAX2(rpc->sent_usec, rollout->now_usec);
	rollout->ops->schedule(rollout);
}

bool rpc_await(struct rpc *rpc)
{
	struct rollout *r = rpc->rollout;

	if (rpc->state != RPC_WAITING)
		return false;
	if (r->now_usec - rpc->sent_usec < UNREACHED_USEC || r->ops->reaches(r, rpc->machine))
		return true;
	forget(rpc);
	rpc->state = RPC_FAILED;
	failure_set(&rpc->failure, FAILURE_UNREACHABLE, NEXT_STATUS, "machine %s does not answer",
		    rpc->machine);
	return false;
}

bool rpc_is_due(const struct rpc *rpc, uint64_t now_usec, bool immediately)
{
	if (rpc->state == RPC_WAITING)
		return false;
	return rpc->state == RPC_IDLE || immediately ||
	       now_usec - rpc->sent_usec >= REPEAT_USEC + rpc->rollout->slack_usec;
}

enum rpc_verdict rpc_verdict(const struct rpc *rpc, uint64_t now_usec, uint64_t limit_usec)
{
	if (rpc->state == RPC_ANSWERED)
		return VERDICT_ANSWER;
	if (rpc->state != RPC_FAILED)
		return VERDICT_PENDING;
	if (failure_is_transient(&rpc->failure) && now_usec - rpc->answered_usec < limit_usec)
		return VERDICT_PENDING;
	return VERDICT_ERROR;
}
