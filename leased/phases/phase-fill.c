/* The `fill` phase: has a container of each image that shares a new volume created and removed, one
 * after the other, so that the engine fills the volume. It runs as a command that is not started.
 */
#include "leased/phases/phases.h"

#include "leased/rollout/filling.h"

#define FILL_USEC (600 * 1000000ULL)

/* The container needs neither the service's secrets and files, nor an address. */
static void ask(struct rollout *r, const struct candidate *c, struct rpc *rpc)
{
	_cleanup_(service_freep) struct service *service = codec_new(&service_schema);
	_cleanup_(strv_freep) char **names = filling_volumes(r, c), **created = NULL;
	_cleanup_(pairs_free) struct pairs generations = { NULL, 0 };
	_cleanup_free_ struct volume *volumes = NULL;
	struct agent_run order = { .service = service, .digest = c->digest, .create_only = true };

	service->name = xasprintf("ployz-fill-%zu", r->next_candidate);
	service->image = xstrdup(c->service->image);
	service->user = xstrdup(c->service->user);
	service->network = NETWORK_NONE;
	service->pre_deploy = codec_new(&pre_deploy_schema);
	service->pre_deploy->timeout = FILL_USEC;
	strv_push(&service->pre_deploy->command, xstrdup("true"));
	for (size_t i = 0; i < c->service->n_mounts; i++)
		if (c->service->mounts[i].volume &&
		    strv_contains(names, c->service->mounts[i].volume))
			codec_copy_into(&mount_schema,
					array_add(service->mounts, service->n_mounts),
					&c->service->mounts[i]);
	volumes = volumes_of(r, service, c->slot->machine, &order.n_volumes, &created);
	generations = moves_generations(r, service, c->slot->machine);
	order.volumes = volumes;
	order.new_volumes = created;
	order.generations = generations;
	rollout_command(r, &order.command);
	rpc_ask(r, rpc, SUBJECT_AGENT_RUN, c->slot->machine, &order, AGENT_USEC);
}

static enum phase_result poll_fill(struct rollout *r, const struct candidate *c)
{
	struct rpc *rpc = &rollout_participant(r, c->slot->machine)->rpc;
	const struct agent_ran *ran = rpc->answer;

	if (rpc_verdict(rpc, r->now_usec, NO_ANSWER_USEC) == VERDICT_ERROR)
		return rollout_rpc_error(r, rpc);
	if (ran && ran->state == RAN_FAILED)
		return rollout_fail_reason(
			r, ran->hint, NEXT_SERVICE,
			"cannot fill the new volumes of service %s on machine %s: %s",
			c->service->name, c->slot->machine, ran->reason ?: "no reason given");
	if (ran && ran->state == RAN_DONE) {
		rpc_clear(rpc);
		return PHASE_DONE;
	}
	if (rpc_is_due(rpc, r->now_usec, ran && r->now_usec - rpc->sent_usec >= TICK_USEC))
		ask(r, c, rpc);
	return PHASE_WAIT;
}

/* Makes the next candidate the current one. Returns false if none is left. */
static bool advance(struct rollout *r)
{
	struct candidate *next = filling_next(r);

	for (r->next_candidate = 0; next && r->candidates[r->next_candidate] != next;)
		r->next_candidate++;
	if (next)
		next->filled = true;
	return next != NULL;
}

enum phase_result phase_fill_start(struct rollout *r)
{
	if (r->nothing || !r->manifest || !r->plan->changes || !advance(r))
		return PHASE_DONE;
	return phase_fill_poll(r);
}

enum phase_result phase_fill_poll(struct rollout *r)
{
	enum phase_result result = PHASE_DONE;

	do
		result = poll_fill(r, r->candidates[r->next_candidate]);
	while (result == PHASE_DONE && advance(r));
	return result;
}
