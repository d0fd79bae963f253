/* Waits until an instance has no connections or its grace period is over, then repeats
 * agentd.remove until the instance is gone. */
#include "leased/rollout/rollout.h"

#include "leased/rollout/restoring.h"

/* Most workers are idle, and stop at once. */
#define RETIRE_USEC (5 * 1000000ULL)
#define STOP_GRACE_MAX_USEC (86400 * 1000000ULL)

struct removed {
	char *machine, *instance;
	uint64_t grace_usec; /* stop grace period; UINT64_MAX: use the service's stop_grace */
	uint64_t drain_usec; /* time allowed for its connections to drain; 0: do not wait */
	const struct service *service; /* in the new manifest, or NULL */
	struct rpc rpc;
	bool drained, gone, repoll;
	bool may_retire;     /* agentd may complete its removal */
	uint64_t asked_usec; /* when that removal was first requested; 0: never */
	struct failure last; /* why the last attempt failed */
};
struct removal {
	struct rollout *rollout;
	struct removed *items;
	size_t n_items;
	struct draining *draining;
	bool begun;
	uint64_t ordered_usec; /* after this time, no instance waits for another */
	uint64_t until_usec;
};

struct removal *removal_new(struct rollout *r)
{
	struct removal *removal = xcalloc(1, sizeof(*removal));

	removal->rollout = r;
	return removal;
}

void removal_add(struct removal *removal, const char *machine, const char *instance,
		 uint64_t grace_usec, uint64_t drain_usec)
{
	struct removed *item = array_add(removal->items, removal->n_items);

	item->machine = xstrdup(machine);
	item->instance = xstrdup(instance);
	item->grace_usec = grace_usec;
	item->drain_usec = drain_usec;
	item->drained = drain_usec == 0;
}

/* A drain and the removal of a namespace report that nothing runs any more. */
bool removal_may_leave(const struct rollout *r)
{
	return !(r->request->relocation && r->request->relocation->from &&
		 !r->request->relocation->heal) &&
	       !(r->manifest && !r->manifest->n_services);
}

static bool had_route(const struct head *base, const char *service)
{
	for (size_t i = 0; base && i < base->n_routes; i++)
		if (streq(base->routes[i].service, service))
			return true;
	return false;
}

void removal_order(struct removal *removal, const char *service)
{
	const struct rollout *r = removal->rollout;
	struct removed *item = &removal->items[removal->n_items - 1];

	if (r->manifest && service)
		item->service = manifest_service(r->manifest, service);
	item->may_retire = item->grace_usec > DEFAULT_GRACE_USEC && removal_may_leave(r);
	/* All instances drain together, and a worker's grace is not for the connections of others.
	 */
	if (!had_route(r->base, service))
		item->drain_usec = MIN2(item->drain_usec, DEFAULT_GRACE_USEC);
}

void removal_await(struct removal *removal, const struct leftover *left, const char *volume)
{
	rollout_note(removal->rollout,
		     "waiting for %s, which is finishing its work on machine %s and uses volume %s",
		     left->instance, left->machine, volume);
	removal_add(removal, left->machine, left->instance, UINT64_MAX, 0);
}

/* Collects the services whose addresses a remaining instance uses. */
static void find_used(const struct removal *removal, struct map *used)
{
	for (size_t i = 0; i < removal->n_items; i++) {
		const struct service *service =
			removal->items[i].gone ? NULL : removal->items[i].service;

		for (char **name = service ? service->depends_on : NULL; name && *name; name++)
			if (service_follows(service, *name))
				map_put(used, *name, *name);
	}
}

void removal_free(struct removal *removal)
{
	if (!removal)
		return;
	draining_free(removal->draining);
	for (size_t i = 0; i < removal->n_items; i++) {
		rpc_clear(&removal->items[i].rpc);
		free(removal->items[i].machine);
		free(removal->items[i].instance);
		failure_clear(&removal->items[i].last);
	}
	free(removal->items);
	free(removal);
}

static void begin(struct removal *removal)
{
	struct rollout *r = removal->rollout;
	_cleanup_(strv_freep) char **instances = NULL;
	const struct watermark wanted = rollout_watermark(r);
	_cleanup_(map_clear_borrowed) struct map used = MAP_INIT;
	uint64_t longest = 0, drain = 0;

	removal->begun = true;
	for (size_t i = 0; i < removal->n_items; i++) {
		const struct removed *item = &removal->items[i];
		uint64_t grace =
			item->grace_usec == UINT64_MAX ? DEFAULT_GRACE_USEC : item->grace_usec;

		longest = MAX2(longest, item->drain_usec + grace);
		drain = MAX2(drain, item->drain_usec);
		if (!item->drained)
			strv_push(&instances, xstrdup(item->instance));
	}
	find_used(removal, &used);
	removal->ordered_usec = r->now_usec + (used.count ? longest : 0);
	removal->until_usec = removal->ordered_usec + longest + REMOVE_EXTRA_USEC;
	if (instances)
		removal->draining = draining_new(r, instances, &wanted, drain);
}

static int64_t grace_ms(const struct rollout *r, const struct removed *item)
{
	const uint64_t elapsed_usec = item->asked_usec ? r->now_usec - item->asked_usec : 0;

	if (r->phase == PHASE_SEAL)
		return (int64_t)(restoring_limit(r, item->grace_usec, elapsed_usec) / 1000);
	return item->grace_usec == UINT64_MAX ? -1 : (int64_t)(item->grace_usec / 1000);
}

static void ask(struct removal *removal, struct removed *item)
{
	struct rollout *r = removal->rollout;
	struct agent_ref ref = {
		.instance = item->instance,
		.grace_ms = grace_ms(r, item),
		.after_run = !r->manifest || !r->plan ||
			     strv_contains(r->plan->finishing, item->instance),
		.retire = item->may_retire,
	};

	rollout_command(r, &ref.command);
	item->repoll = false;
	if (!item->asked_usec)
		item->asked_usec = r->now_usec;
	rpc_ask(r, &item->rpc, SUBJECT_AGENT_REMOVE, item->machine, &ref, AGENT_USEC);
}

static void take(struct removed *item)
{
	const struct agent_instance *answer = item->rpc.answer;

	if (!answer->instance || answer->instance->state == INSTANCE_GONE) {
		item->gone = true;
		return;
	}
	failure_set(&item->last, FAILURE_CLEANUP_PENDING, NULL, "it is still %s",
		    instance_state_names[answer->instance->state]);
}

/* Returns whether the instance is left to agentd. Otherwise the wait lasts while agentd reports it,
 * because the head may no longer have the grace with which it stops. */
static bool take_retiring(struct removal *removal, const struct removed *item)
{
	struct rollout *r = removal->rollout;
	_cleanup_free_ char *grace = NULL;

	if (!item->may_retire && r->now_usec - item->asked_usec < STOP_GRACE_MAX_USEC)
		removal->until_usec = MAX2(removal->until_usec, r->now_usec + REMOVE_EXTRA_USEC);
	if (!item->may_retire || r->now_usec - item->asked_usec < RETIRE_USEC)
		return false;
	grace = duration_human(item->grace_usec);
	rollout_note(r, "%s finishes its work on machine %s, for at most %s, and is then removed",
		     item->instance, item->machine, grace);
	return true;
}

static enum phase_result poll_item(struct removal *removal, struct removed *item,
				   const struct map *used)
{
	struct rollout *r = removal->rollout;
	const struct agent_instance *answer = item->rpc.answer;

	if (item->gone)
		return PHASE_DONE;
	if (answer && answer->finishing) {
		rollout_note(r, "%s finishes its run on machine %s, and is then removed",
			     item->instance, item->machine);
		item->gone = true;
		return PHASE_DONE;
	}
	if (item->rpc.state == RPC_ANSWERED)
		take(item);
	else if (item->rpc.state == RPC_FAILED)
		failure_copy(&item->last, &item->rpc.failure);
	if (item->gone && r->phase != PHASE_ABORT)
		pairs_add(&r->swept, item->instance, item->machine);
	if (item->gone)
		return PHASE_DONE;
	item->gone = answer && answer->instance->retiring && take_retiring(removal, item);
	if (item->gone)
		return PHASE_DONE;
	if (item->last.code == FAILURE_FENCED)
		return PHASE_LOST;
	if (item->service && map_get(used, item->service->name))
		return PHASE_WAIT;
	if (item->drained && rpc_is_due(&item->rpc, r->now_usec, item->repoll))
		ask(removal, item);
	return PHASE_WAIT;
}

/* Whether all remaining instances are on machines that already timed out in this deploy and did not
 * answer the removal request either. */
static bool is_futile(const struct removal *removal)
{
	for (size_t i = 0; i < removal->n_items; i++) {
		const struct removed *item = &removal->items[i];
		const struct participant *p = rollout_participant(removal->rollout, item->machine);

		if (!item->gone && (!p || !p->unresponsive || !failure_is_set(&item->last) ||
				    !failure_is_no_answer(&item->last)))
			return false;
	}
	return true;
}

static void describe(const struct removal *removal, struct failure *ret)
{
	_cleanup_(strbuf_clear) struct strbuf names = STRBUF_INIT;
	const struct removed *last = NULL;

	for (size_t i = 0; i < removal->n_items; i++) {
		const struct removed *item = &removal->items[i];

		if (item->gone)
			continue;
		last = item;
		strbuf_printf(&names, "%s%s on machine %s", names.size ? ", " : "", item->instance,
			      item->machine);
	}
	failure_set(ret, FAILURE_CLEANUP_PENDING, NEXT_SWEEP, "cannot remove %s: %s",
		    names.text ? names.text : "",
		    last && last->last.message ? last->last.message : "no answer");
}

enum phase_result removal_poll(struct removal *removal, struct failure *ret)
{
	struct rollout *r = removal->rollout;
	_cleanup_(map_clear_borrowed) struct map used = MAP_INIT;
	size_t polled = 0;
	bool all = true;

	if (!removal->begun)
		begin(removal);
	if (removal->draining && draining_poll(removal->draining) == PHASE_DONE) {
		draining_free(steal(removal->draining));
		for (size_t i = 0; i < removal->n_items; i++)
			removal->items[i].drained = true;
	}
	if (r->now_usec < removal->ordered_usec)
		find_used(removal, &used);
	for (size_t i = 0; i < removal->n_items; i++) {
		enum phase_result result = poll_item(removal, &removal->items[i], &used);

		if (result == PHASE_LOST) {
			failure_copy(ret, &removal->items[i].last);
			return PHASE_LOST;
		}
		all &= result == PHASE_DONE;
		polled += result == PHASE_WAIT && removal->items[i].drained;
	}
	rpc_set_slack(r, polled);
	if (all)
		return PHASE_DONE;
	if (r->now_usec <= removal->until_usec && !is_futile(removal))
		return PHASE_WAIT;
	describe(removal, ret);
	return PHASE_FAILED;
}

void removal_on_progress(struct removal *removal, const char *instance)
{
	for (size_t i = 0; i < removal->n_items; i++)
		if (streq(removal->items[i].instance, instance))
			removal->items[i].repoll = true;
}

void removal_left(const struct removal *removal, struct deploy *record)
{
	for (size_t i = 0; i < removal->n_items; i++) {
		const struct removed *item = &removal->items[i];
		struct left *left;

		if (item->gone)
			continue;
		left = array_add(record->left, record->n_left);
		left->instance = xstrdup(item->instance);
		left->machine = xstrdup(item->machine);
		left->reason = xstrdup(item->last.message);
	}
}
