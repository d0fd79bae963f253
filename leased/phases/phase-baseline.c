/* The `baseline` phase: tests the ports of one old instance of each service. The new instances must
 * pass the tests that it passes, because a probe inside a container does not show that clients can
 * reach it. */
#include "leased/phases/phases.h"

static bool is_tested_on(const struct candidate *c, const struct participant *p)
{
	return c->expected && streq(candidate_old_machine(c), p->machine);
}

/* Sends nothing to a machine without tests. */
static void ask(struct rollout *r, struct participant *p)
{
	_cleanup_(port_checks_freep) struct port_checks *checks = codec_new(&port_checks_schema);
	struct agent_probe probe = { .ports = checks };

	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *c = r->candidates[i];

		for (size_t j = 0; is_tested_on(c, p) && j < c->expected->count; j++)
			*array_add(checks->items, checks->count) = (struct port_check){
				.instance = xstrdup(c->slot->old),
				.port = answers_old_port(r, c, c->expected->items[j].port),
				.host = xstrdup(c->expected->items[j].host),
			};
	}
	rollout_command(r, &probe.command);
	if (checks->count)
		rpc_ask(r, &p->rpc, SUBJECT_AGENT_PROBE, p->machine, &probe, AGENT_USEC);
}

static const struct port_check *result_of(const struct rollout *r, const struct candidate *c,
					  int64_t port)
{
	const struct agent_probed *probed =
		rollout_participant(r, candidate_old_machine(c))->rpc.answer;

	for (size_t i = 0; probed->ports && i < probed->ports->count; i++)
		if (streq(probed->ports->items[i].instance, c->slot->old) &&
		    probed->ports->items[i].port == port)
			return &probed->ports->items[i];
	return NULL;
}

/* Returns the tests that the old instance has passed, or NULL. */
static struct port_checks *take_passed(const struct rollout *r, struct candidate *c)
{
	_cleanup_(port_checks_freep) struct port_checks *all = steal(c->expected);
	_cleanup_(port_checks_freep) struct port_checks *passed = codec_new(&port_checks_schema);

	for (size_t i = 0; i < all->count; i++) {
		const struct port_check *result =
			result_of(r, c, answers_old_port(r, c, all->items[i].port));

		if (result && result->open)
			*array_add(passed->items, passed->count) = (struct port_check){
				.port = all->items[i].port,
				.host = port_check_has_page(result) ? steal(all->items[i].host)
								    : NULL,
			};
	}
	return passed->count ? steal(passed) : NULL;
}

static void free_checks(void *checks)
{
	port_checks_free(checks);
}

static void take_results(struct rollout *r)
{
	struct map passed = MAP_INIT; /* by service */

	for (size_t i = 0; i < r->n_candidates; i++)
		if (r->candidates[i]->expected)
			map_put(&passed, r->candidates[i]->slot->service,
				take_passed(r, r->candidates[i]));
	for (size_t i = 0; i < r->n_candidates; i++)
		r->candidates[i]->expected = codec_copy(
			&port_checks_schema, map_get(&passed, r->candidates[i]->slot->service));
	map_clear(&passed, free_checks);
}

static void choose_instances(struct rollout *r, enum instance_state state, struct map *chosen)
{
	for (size_t i = 0; i < r->n_candidates; i++) {
		struct candidate *c = r->candidates[i];
		const struct slot *slot = NULL;
		const struct instance *old = NULL;

		if (c->action != SLOT_REPLACE || c->service->once ||
		    map_get(chosen, c->service->name))
			continue;
		slot = head_instance(r->base, c->slot->old, NULL);
		old = slot ? participants_instance(r, slot) : NULL;
		if (!old || old->state != (int)state || old->finished)
			continue;
		c->expected = answers_list(r, c);
		map_put(chosen, c->service->name, c);
	}
}

/* On restored data, a service may rightly answer in another way. */
enum phase_result phase_baseline_start(struct rollout *r)
{
	_cleanup_(map_clear_borrowed) struct map chosen = MAP_INIT;

	if (r->nothing || !r->manifest || !r->base || !r->plan->continuity ||
	    r->request->no_port_check || r->request->n_fills)
		return PHASE_DONE;
	choose_instances(r, INSTANCE_READY, &chosen);
	choose_instances(r, INSTANCE_UNREADY, &chosen);
	for (size_t i = 0; i < r->n_participants; i++)
		ask(r, r->participants[i]);
	return phase_baseline_poll(r);
}

enum phase_result phase_baseline_poll(struct rollout *r)
{
	bool all = true;

	for (size_t i = 0; i < r->n_participants; i++) {
		struct participant *p = r->participants[i];

		if (p->rpc.state == RPC_IDLE || p->rpc.state == RPC_ANSWERED)
			continue;
		if (rpc_verdict(&p->rpc, r->now_usec, NO_ANSWER_USEC) == VERDICT_ERROR)
			return rollout_rpc_error(r, &p->rpc);
		if (rpc_is_due(&p->rpc, r->now_usec, false))
			ask(r, p);
		all = false;
	}
	if (!all)
		return PHASE_WAIT;
	take_results(r);
	return PHASE_DONE;
}
