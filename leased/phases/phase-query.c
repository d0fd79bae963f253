/* The `query` phase: inspects every candidate once more, just before the commit. */
#include "leased/phases/phases.h"

#include "lib/model/rules/http-port.h"

#define ANSWER_AGE_USEC 100000ULL /* how long before this phase an answer may have arrived */
#define SILENT_STATUS                                                               \
	504 /* is recorded for a page without an answer, as a gateway would give it \
	     */

static bool is_new(const struct candidate *c)
{
	return c->service && c->action != SLOT_KEEP && c->action != SLOT_REMOVE;
}

static char **instances_on(const struct rollout *r, const char *machine)
{
	char **instances = NULL;

	for (size_t i = 0; i < r->n_candidates; i++)
		if (is_new(r->candidates[i]) && streq(r->candidates[i]->slot->machine, machine))
			strv_push(&instances, xstrdup(r->candidates[i]->instance));
	return instances;
}

/* The first new instance of a service stands for it. Returns NULL if no page is wanted. */
static struct port_checks *pages_on(const struct rollout *r, const char *machine)
{
	_cleanup_(port_checks_freep) struct port_checks *pages = codec_new(&port_checks_schema);
	_cleanup_(map_clear_borrowed) struct map seen = MAP_INIT;

	for (size_t i = 0; i < r->n_candidates; i++) {
		struct candidate *c = r->candidates[i];
		int64_t port = 0;

		if (!is_new(c) || map_put(&seen, c->service->name, c) ||
		    !streq(c->slot->machine, machine) || !answers_wants_page(r, c))
			continue;
		port = service_page_port(c->service);
		*array_add(pages->items, pages->count) =
			(struct port_check){ .instance = xstrdup(c->instance),
					     .port = port,
					     .host = xstrdup(port_page_host(c->service, port)) };
	}
	return pages->count ? steal(pages) : NULL;
}

/* The phase uses an early answer only if its own request is the same. */
static void ask(struct rollout *r, struct participant *p, bool ahead)
{
	_cleanup_(strv_freep) char **instances = instances_on(r, p->machine);
	_cleanup_(port_checks_freep) struct port_checks *pages = pages_on(r, p->machine);
	struct agent_probe probe = { .instances = instances, .ports = pages };

	if (!instances)
		return;
	rollout_command(r, &probe.command);
	if (ahead)
		ahead_ask(r, (struct ahead_use){ PHASE_QUERY, ANSWER_AGE_USEC },
			  &(struct ahead_request){ SUBJECT_AGENT_PROBE, p->machine, &probe,
						   AGENT_USEC });
	else
		rpc_ask(r, &p->rpc, SUBJECT_AGENT_PROBE, p->machine, &probe, AGENT_USEC);
}

void phase_query_ahead(struct rollout *r)
{
	for (size_t i = 0; !r->n_moves && i < r->n_participants; i++)
		ask(r, r->participants[i], true);
}

/* All answers must come from the same round, because earlier answers may be out of date. */
static void ask_all(struct rollout *r)
{
	for (size_t i = 0; i < r->n_candidates; i++)
		r->candidates[i]->repoll = false;
	for (size_t i = 0; i < r->n_participants; i++)
		ask(r, r->participants[i], false);
}

static enum phase_result check_locks(struct rollout *r)
{
	const char *machine = NULL;

	if (participants_are_locked(r, &machine))
		return PHASE_DONE;
	return rollout_failf(
		r, FAILURE_FAILED, NEXT_DEPLOY,
		"cannot commit deploy %s: machine %s has not confirmed its lock for %llu s",
		r->request->deploy, machine, (unsigned long long)(NO_ANSWER_USEC / 1000000));
}

enum phase_result phase_query_start(struct rollout *r)
{
	if (r->nothing || !r->manifest || !r->plan->changes)
		return PHASE_DONE;
	ask_all(r);
	return phase_query_poll(r);
}

static enum phase_result not_ready(struct rollout *r, const struct candidate *c,
				   const struct instance *instance)
{
	return rollout_fail_reason(
		r, instance ? instance->hint : NULL, NEXT_SERVICE,
		"cannot commit deploy %s: service %s (slot %lld) on machine %s was "
		"ready but is now %s%s%s",
		r->request->deploy, c->service->name, (long long)c->slot->slot, c->slot->machine,
		instance ? instance_state_names[instance->state] : "absent",
		instance && instance->reason ? ": " : "",
		instance && instance->reason ? instance->reason : "");
}

static enum phase_result not_stored(struct rollout *r, const struct candidate *c)
{
	return rollout_failf(r, FAILURE_FAILED,
			     "run `ployzctl store usage` to check whether PLOYZ_FACTS is full",
			     "cannot commit deploy %s: service %s (slot %lld) on machine %s is "
			     "ready, but its state has not been stored",
			     r->request->deploy, c->service->name, (long long)c->slot->slot,
			     c->slot->machine);
}

static enum phase_result observe(struct rollout *r, const struct candidate *c)
{
	if (!c->crashes.after_ready || r->repeating)
		return PHASE_WAIT;
	rollout_note(r,
		     "service %s has exited after it was ready; waiting to see whether it "
		     "keeps running",
		     c->service->name);
	r->repeating = true;
	return PHASE_WAIT;
}

/* Returns PHASE_WAIT if the candidate may still become ready. */
static enum phase_result judge(struct rollout *r, struct candidate *c,
			       const struct agent_instance *answer)
{
	const struct instance *instance = answer->instance;

	if (!instance)
		return not_ready(r, c, NULL);
	candidate_take_finish(r, c, instance);
	if (crashes_take(r, c, answer) == PHASE_FAILED)
		return PHASE_FAILED;
	switch ((enum instance_state)instance->state) {
	case INSTANCE_READY:
		/* Gateways cannot route to an instance until its fact is stored. */
		if (!answer->sequence)
			return r->now_usec - r->phase_usec <= FACT_USEC ? PHASE_WAIT
									: not_stored(r, c);
		c->facts = answer->sequence;
		free(c->address);
		c->address = xstrdup(instance->address);
		return crashes_observe(r, c) ? observe(r, c) : PHASE_DONE;
	case INSTANCE_PULLING:
	case INSTANCE_CREATED:
	case INSTANCE_STARTING:
	case INSTANCE_UNREADY:
		/* The candidate may still become ready before its readiness timeout expires. */
		if (r->now_usec - c->start_usec <= candidate_ready_usec(c) || crashes_observe(r, c))
			return PHASE_WAIT;
		return not_ready(r, c, instance);
	case INSTANCE_DRAINING:
	case INSTANCE_STOPPED:
	case INSTANCE_GONE:
	case INSTANCE_FAILED:
		return not_ready(r, c, instance);
	}
	return PHASE_WAIT;
}

/* The answers are in the order of instances_on(). */
static enum phase_result take(struct rollout *r, const struct participant *p)
{
	static const struct agent_instance none = { .instance = NULL };
	const struct agent_probed *probed = p->rpc.answer;
	bool all = true;

	for (size_t i = 0, at = 0; i < r->n_candidates; i++) {
		struct candidate *c = r->candidates[i];
		enum phase_result result;

		if (!is_new(c) || !streq(c->slot->machine, p->machine))
			continue;
		for (size_t j = 0; probed->ports && j < probed->ports->count; j++)
			if (streq(probed->ports->items[j].instance, c->instance))
				c->page_status = probed->ports->items[j].status ?: SILENT_STATUS;
		result = judge(r, c, at < probed->n_instances ? &probed->instances[at++] : &none);
		result = failover_blame(r, c, result);
		if (result == PHASE_FAILED)
			return result;
		all &= result == PHASE_DONE;
	}
	return all ? PHASE_DONE : PHASE_WAIT;
}

static bool has_new_progress(const struct rollout *r)
{
	for (size_t i = 0; i < r->n_candidates; i++)
		if (r->candidates[i]->repoll)
			return true;
	return false;
}

static bool observes_any(const struct rollout *r)
{
	for (size_t i = 0; i < r->n_candidates; i++)
		if (is_new(r->candidates[i]) && crashes_observe(r, r->candidates[i]))
			return true;
	return false;
}

/* An earlier answer would not cover the last part of an observation. */
static void ask_after_observations(struct rollout *r)
{
	for (size_t i = 0; i < r->n_candidates; i++) {
		struct candidate *c = r->candidates[i];
		const bool observed = is_new(c) && crashes_observe(r, c);

		c->repoll |= c->observed && !observed;
		c->observed = observed;
		if (observed)
			r->wake_usec = MAX2(r->wake_usec, crashes_watch_end(c));
	}
}

enum phase_result phase_query_poll(struct rollout *r)
{
	bool all = true, due = true;

	ask_after_observations(r);
	for (size_t i = 0; i < r->n_participants; i++) {
		struct participant *p = r->participants[i];
		enum phase_result result;

		if (p->rpc.state == RPC_IDLE)
			continue;
		switch (rpc_verdict(&p->rpc, r->now_usec, NO_ANSWER_USEC)) {
		case VERDICT_ERROR:
			/* An inspection waits for the restart of a candidate that has exited. */
			if (p->rpc.failure.code != FAILURE_ENGINE || !observes_any(r))
				return rollout_rpc_error(r, &p->rpc);
			all = false;
			break;
		case VERDICT_ANSWER:
			result = take(r, p);
			if (result == PHASE_FAILED)
				return result;
			all &= result == PHASE_DONE;
			break;
		case VERDICT_PENDING:
			all = false;
			break;
		}
		due &= rpc_is_due(&p->rpc, r->now_usec, has_new_progress(r));
	}
	if (all && !has_new_progress(r))
		return check_locks(r);
	if (due)
		ask_all(r);
	return PHASE_WAIT;
}
