/* Polls every gateway for connections to the instances that are about to be stopped or removed,
 * until there are none or the grace period is over. */
#include "leased/rollout/rollout.h"

/* Maximum wait per request: a gateway rejects very long waits, and loses the request if it
 * restarts. */
#define ASK_USEC (30 * 1000000ull)
/* A gateway holds a request for 30 s, in which the new instance must also start. Without HTTP, it
 * cannot tell a request from an idle connection. */
#define HELD_HTTP_USEC (20 * 1000000ull)
#define HELD_TCP_USEC (10 * 1000000ull)
#define HELD_STREAMS_MS 2000

struct drained_gateway {
	char *machine;
	struct rpc rpc;
	bool done;
};
struct draining {
	struct rollout *rollout;
	char **instances;
	/* A gateway that has applied this watermark opens no new connections to the instances. */
	struct watermark wanted;
	uint64_t until_usec;
	int64_t streams_ms; /* as in struct drained_request */
	struct drained_gateway *gateways;
	size_t n_gateways;
};

struct draining *draining_new(struct rollout *r, char *const *instances,
			      const struct watermark *wanted, uint64_t grace_usec)
{
	struct draining *draining = xcalloc(1, sizeof(*draining));
	_cleanup_(strv_freep) char **machines = NULL;

	draining->rollout = r;
	draining->instances = strv_copy(instances);
	draining->wanted = *wanted;
	draining->until_usec = r->now_usec + grace_usec;
	/* A stale machine view is acceptable here: it lists the last known machines, and the grace
	 * period bounds the wait. */
	r->ops->members(r, &machines);
	for (char **machine = machines; machine && *machine; machine++)
		if (!strv_contains(r->omitted, *machine))
			array_add(draining->gateways, draining->n_gateways)->machine =
				xstrdup(*machine);
	return draining;
}

void draining_limit(struct draining *draining, const char *service)
{
	const struct rollout *r = draining->rollout;
	uint64_t limit_usec = HELD_HTTP_USEC;

	for (size_t i = 0; r->base && i < r->base->n_routes; i++) {
		const struct head_route *route = &r->base->routes[i];

		if (streq(route->service, service) &&
		    (!route->host || route->options.tls.mode == TLS_PASSTHROUGH))
			limit_usec = HELD_TCP_USEC;
	}
	draining->until_usec = MIN2(draining->until_usec, r->now_usec + limit_usec);
	draining->streams_ms = HELD_STREAMS_MS;
}

void draining_free(struct draining *draining)
{
	if (!draining)
		return;
	for (size_t i = 0; i < draining->n_gateways; i++) {
		rpc_clear(&draining->gateways[i].rpc);
		free(draining->gateways[i].machine);
	}
	free(draining->gateways);
	strv_free(draining->instances);
	free(draining);
}

static void ask(struct draining *draining, struct drained_gateway *gateway)
{
	struct rollout *r = draining->rollout;
	uint64_t left = r->now_usec < draining->until_usec ? draining->until_usec - r->now_usec : 0;
	uint64_t wait = MIN2(left, ASK_USEC);
	const struct drained_request request = {
		.instances = draining->instances,
		.wanted = draining->wanted,
		.wait_ms = (int64_t)(wait / 1000),
		.streams_ms = draining->streams_ms,
	};

	rpc_ask(r, &gateway->rpc, SUBJECT_ROUTED_DRAINED, gateway->machine, &request,
		wait + AGENT_USEC);
}

static void take(struct draining *draining, struct drained_gateway *gateway)
{
	const struct drained *drained = gateway->rpc.answer;

	if (drained->only_streams) {
		gateway->done = true;
		return;
	}
	if (drained->connections > 0 && draining->rollout->now_usec < draining->until_usec)
		return;
	gateway->done = true;
	if (drained->connections > 0)
		rollout_note(draining->rollout,
			     "%lld connection%s still open on machine %s after the grace period",
			     (long long)drained->connections,
			     drained->connections == 1 ? " was" : "s were", gateway->machine);
}

static bool is_unanswered(const struct rpc *rpc)
{
	return rpc->state == RPC_FAILED && failure_is_no_answer(&rpc->failure);
}

/* Whether the gateway's machine answers neither echo probes nor bus requests. In a stop-first
 * update, waiting for such a gateway would prolong the service's outage. */
static bool is_unreachable(struct rollout *r, const struct drained_gateway *gateway)
{
	const struct participant *p = rollout_participant(r, gateway->machine);

	return !r->committed && !r->ops->reaches(r, gateway->machine) &&
	       (is_unanswered(&gateway->rpc) || (p && !p->locked && is_unanswered(&p->list)));
}

static bool poll_gateway(struct draining *draining, struct drained_gateway *gateway)
{
	struct rollout *r = draining->rollout;

	if (gateway->rpc.state == RPC_ANSWERED)
		take(draining, gateway);
	if (gateway->done || is_unreachable(r, gateway))
		return true;
	if (r->now_usec >= draining->until_usec && gateway->rpc.state == RPC_FAILED) {
		rollout_note(r, "cannot count the connections of the gateway on machine %s: %s",
			     gateway->machine, gateway->rpc.failure.message);
		gateway->done = true;
		return true;
	}
	if (rpc_is_due(&gateway->rpc, r->now_usec, false))
		ask(draining, gateway);
	return false;
}

enum phase_result draining_poll(struct draining *draining)
{
	bool all = true;

	for (size_t i = 0; i < draining->n_gateways; i++)
		all &= poll_gateway(draining, &draining->gateways[i]);
	return all ? PHASE_DONE : PHASE_WAIT;
}
