/* The `baseline` phase: tests the ports of one old instance of each service. The new instances must
 * pass the tests that it passes, because a probe inside a container does not show that clients can
 * reach it. The `compare` phase: repeats the tests of the kept services that use a new instance. */
#include "leased/phases/phases.h"

#include "lib/model/rules/http-port.h"

static const char *tested_instance(const struct candidate *c)
{
	return c->slot->old ?: c->slot->instance;
}

static bool is_tested_on(const struct candidate *c, const struct participant *p)
{
	return c->expected && streq(candidate_old_machine(c), p->machine) &&
	       (c->rollout->phase == PHASE_BASELINE || c->action == SLOT_KEEP);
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
				.instance = xstrdup(tested_instance(c)),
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
		if (streq(probed->ports->items[i].instance, tested_instance(c)) &&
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
		struct port_check check = { .port = all->items[i].port };

		if (!result || !result->open)
			continue;
		if (page_works(result->status))
			check.host = steal(all->items[i].host);
		*array_add(passed->items, passed->count) = check;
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

	for (size_t i = 0; i < r->n_candidates; i++) {
		struct candidate *c = r->candidates[i];

		if (c->expected && c->action == SLOT_KEEP)
			c->expected = take_passed(r, c);
		else if (c->expected)
			map_put(&passed, c->slot->service, take_passed(r, c));
	}
	for (size_t i = 0; i < r->n_candidates; i++) {
		struct candidate *c = r->candidates[i];

		if (c->action != SLOT_KEEP)
			c->expected =
				codec_copy(&port_checks_schema, map_get(&passed, c->slot->service));
	}
	map_clear(&passed, free_checks);
}

static void choose_instances(struct rollout *r, enum slot_action action, enum instance_state state,
			     struct map *chosen)
{
	for (size_t i = 0; i < r->n_candidates; i++) {
		struct candidate *c = r->candidates[i];
		const struct slot *slot = NULL;
		const struct instance *old = NULL;

		if (c->action != (int)action || c->service->once ||
		    map_get(chosen, c->service->name) ||
		    (action == SLOT_KEEP && (c->slot->stays || !answers_upstream(r, c))))
			continue;
		slot = head_instance(r->base, tested_instance(c), NULL);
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

	if (r->nothing || !r->manifest || !r->base || r->request->no_port_check ||
	    r->request->n_fills || r->request->failover)
		return PHASE_DONE;
	choose_instances(r, SLOT_REPLACE, INSTANCE_READY, &chosen);
	choose_instances(r, SLOT_REPLACE, INSTANCE_UNREADY, &chosen);
	choose_instances(r, SLOT_KEEP, INSTANCE_READY, &chosen);
	for (size_t i = 0; i < r->n_participants; i++)
		ask(r, r->participants[i]);
	return phase_baseline_poll(r);
}

static enum phase_result poll_answers(struct rollout *r)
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
	return all ? PHASE_DONE : PHASE_WAIT;
}

enum phase_result phase_baseline_poll(struct rollout *r)
{
	const enum phase_result result = poll_answers(r);

	if (result == PHASE_DONE)
		take_results(r);
	return result;
}

/* --- compare */

static const struct port_check *failed_page(const struct rollout *r, const struct candidate *c)
{
	for (size_t i = 0; i < c->expected->count; i++) {
		const struct port_check *result =
			result_of(r, c, answers_old_port(r, c, c->expected->items[i].port));

		if (result && result->host && !page_works(result->status))
			return result;
	}
	return NULL;
}

enum phase_result phase_compare_start(struct rollout *r)
{
	for (size_t i = 0; i < r->n_participants; i++)
		ask(r, r->participants[i]);
	return phase_compare_poll(r);
}

enum phase_result phase_compare_poll(struct rollout *r)
{
	enum phase_result result = poll_answers(r);
	bool all = true;

	if (result != PHASE_DONE)
		return result;
	for (size_t i = 0; i < r->n_candidates; i++) {
		struct candidate *c = r->candidates[i];

		if (!c->expected || c->action != SLOT_KEEP)
			continue;
		result = answers_take_page(r, c, failed_page(r, c));
		if (result == PHASE_FAILED)
			return result;
		all &= result == PHASE_DONE;
	}
	for (size_t i = 0; !all && i < r->n_participants; i++)
		if (rpc_is_due(&r->participants[i]->rpc, r->now_usec, false))
			ask(r, r->participants[i]);
	return all ? PHASE_DONE : PHASE_WAIT;
}
