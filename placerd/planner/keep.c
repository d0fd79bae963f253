/* Keep (pure): selects the committed slots that a service keeps, preferring ready instances. */
#include "placerd/planner/planner.h"

void remove_slot(struct planning *planning, const char *service, const struct slot *slot,
		 const char *why)
{
	struct plan_slot *row = plan_add(planning, service, slot->slot, SLOT_REMOVE, slot->machine);

	row->old = xstrdup(slot->instance);
	row->why = xstrdup(why);
}

char *slot_down(const struct planning *planning, const struct slot *slot)
{
	char *lost = lost_machine(planning, slot->machine);
	const struct instance *seen;

	if (lost)
		return lost;
	seen = host_instance(host_find(planning, slot->machine), slot->instance);
	if (!seen || seen->state == INSTANCE_GONE)
		return xasprintf("instance %s no longer exists", slot->instance);
	if (instance_runs(seen))
		return NULL;
	return xasprintf("the instance %s %s%s%s", seen->state == INSTANCE_FAILED ? "has" : "is",
			 instance_state_names[seen->state], seen->reason ? ": " : "",
			 seen->reason ? seen->reason : "");
}

/* One warning for each service is enough, and the rows of a service are adjacent. */
void slots_warn_unready(struct planning *planning)
{
	struct plan *plan = planning->plan;
	const char *warned = NULL;

	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *row = &plan->slots[i];
		const struct host *host = host_find(planning, row->machine);
		const struct instance *seen = host && row->action == SLOT_KEEP
						      ? host_instance(host, row->instance)
						      : NULL;

		if (!seen || seen->state == INSTANCE_READY || !instance_runs(seen))
			continue;
		strv_push(&plan->unready, xstrdup(row->instance));
		if (!streq(warned, row->service))
			plan_warn(planning, WARNING_SLOT_UNREADY,
				  OBJECT_OF(row->service, NUMBER_TEXT(row->slot)),
				  next_step_new("see `ployzctl logs %s/%s`, or replace it with "
						"`ployzctl restart %s/%s`",
						plan->ns, row->service, plan->ns, row->service),
				  "slot %lld of service %s is kept, but is not ready%s%s",
				  (long long)row->slot, row->service, seen->reason ? ": " : "",
				  seen->reason ? seen->reason : "");
		warned = row->service;
	}
}

/* The instance is abandoned, because waiting for an unreachable machine would block the deploy. */
bool give_up(struct planning *planning, const char *service, const struct slot *slot)
{
	_cleanup_free_ char *lost = lost_machine(planning, slot->machine);

	if (!lost)
		return false;
	if (held_is_slow(planning, slot->machine))
		return true;
	plan_warn(planning, WARNING_SLOT_ABANDONED, OBJECT_OF(service, NUMBER_TEXT(slot->slot)),
		  NEXT_NONE,
		  "%s: instance %s of slot %lld of service %s is left on that machine and will get "
		  "no traffic",
		  lost, slot->instance, (long long)slot->slot, service);
	return true;
}

static bool has_hash(const struct placing *placing, const struct slot *slot,
		     const struct service *service, const char *digest)
{
	_cleanup_free_ char *key =
		xasprintf("%p%s%s", (const void *)service, digest ? " " : "", digest ?: "");
	struct map *hashes = &placing->planning->hashes;

	if (!map_get(hashes, key))
		map_put(hashes, key, service_hash(service, digest));
	return streq(map_get(hashes, key), slot->hash);
}

/* Returns the id under which the instance was started. The engine may know the image by another id
 * than the head, and an earlier version put that one into the hash. */
static const char *started_as(const struct placing *placing, const struct slot *slot,
			      const struct instance *seen)
{
	const char *committed = placing->head->digest;
	const struct service *service = placing->before ? placing->before : placing->service;

	if (!seen->digest || streq(seen->digest, committed))
		return committed;
	return committed && has_hash(placing, slot, service, committed) ? committed : seen->digest;
}

void find_change(const struct placing *placing, const struct host *host, const struct slot *slot,
		 const struct instance *seen, struct change *ret)
{
	const struct service *service = placing->service, *before = placing->before;
	const char *running = started_as(placing, slot, seen);
	const char *digest = placing->digest;
	const char *image = seen->image ? seen->image : before ? before->image : NULL;
	const char *wanted = digest && !build_has(&placing->build, running) ? digest : running;
	_cleanup_free_ char *differs = NULL;
	bool same = has_hash(placing, slot, service, wanted) &&
		    !plan_changes_owners(placing->planning->plan, service->name);

	*ret = (struct change){ .digest = digest };
	if (same && digest)
		return;
	if (same && image_is_pulled(placing)) {
		ret->why =
			xasprintf("%s, so the image is fetched first; the instance is kept if the "
				  "image has not changed",
				  service->pull == PULL_ALWAYS ? "the service sets `pull: always`"
							       : "the deploy has --pull");
		return;
	}
	/* No machine has an image with this name any more, but the instance's image had this
	 * name. */
	if (same && streq(image, service->image)) {
		ret->digest = running;
		return;
	}
	differs = before ? diff_container(placing, running && !streq(running, wanted))
			 : xstrdup("details unknown, because the committed manifest is not in the "
				   "store");
	ret->why =
		xasprintf("changed: %s%s", differs ? differs : "the way the container is created",
			  host_digest(host, placing) ? "" : "; the image is fetched first");
}

/* The order in which slots are kept when there are too many; smaller is better. */
struct rank {
	const struct slot *slot;
	int state; /* 0 ready, 1 running, 2 not running */
	bool changed;
};

static void rank_slot(const struct placing *placing, const struct slot *slot, struct rank *ret)
{
	const struct host *host = host_find(placing->planning, slot->machine);
	const struct instance *seen = host_instance(host, slot->instance);
	struct change change = { NULL, NULL };

	*ret = (struct rank){ .slot = slot, .state = 2, .changed = true };
	if (!seen || !instance_runs(seen))
		return;
	ret->state = seen->state == INSTANCE_READY ? 0 : 1;
	if (filter_host(placing, host, false, NULL) != FILTER_COUNT)
		return;
	find_change(placing, host, slot, seen, &change);
	ret->changed = change.why;
	free(change.why);
}

static int compare_ranks(const void *a, const void *b)
{
	const struct rank *x = a, *y = b;

	if (x->state != y->state)
		return x->state - y->state;
	if (x->changed != y->changed)
		return x->changed ? 1 : -1;
	return x->slot->slot < y->slot->slot ? -1 : x->slot->slot > y->slot->slot;
}

static int compare_numbers(const void *a, const void *b)
{
	const struct slot *x = *(const struct slot *const *)a, *y = *(const struct slot *const *)b;

	return x->slot < y->slot ? -1 : x->slot > y->slot;
}

static void drop_rank(struct placing *placing, const struct rank *rank, bool others_ready)
{
	static const char *const states[] = { "ready", "not ready", "not running" };
	struct planning *planning = placing->planning;
	int64_t replicas = placing->service->replicas;
	struct host *host = host_find(planning, rank->slot->machine);
	_cleanup_free_ char *why = xasprintf(
		"the service now has %lld replica%s%s%s", (long long)replicas,
		replicas == 1 ? "" : "s", rank->state && others_ready ? "; this instance is " : "",
		rank->state && others_ready ? states[rank->state] : "");

	remove_slot(planning, placing->service->name, rank->slot, why);
	/* A removed slot holds its ports until the clean-up after the commit. */
	host_claim(host, planning->input->manifest->ns,
		   placing->before ? placing->before : placing->service);
}

/* Keeps the slots with the best rank. The remaining slot numbers may have gaps. */
static void keep_best(struct placing *placing)
{
	size_t replicas = (size_t)placing->service->replicas, n = placing->n_kept;
	_cleanup_free_ struct rank *ranks = xcalloc(n, sizeof(*ranks));

	for (size_t i = 0; i < n; i++)
		rank_slot(placing, placing->kept[i], &ranks[i]);
	qsort(ranks, n, sizeof(*ranks), compare_ranks);
	for (size_t i = 0; i < replicas; i++)
		placing->kept[i] = ranks[i].slot;
	placing->n_kept = replicas;
	for (size_t i = replicas; i < n; i++)
		drop_rank(placing, &ranks[i], replicas && ranks[0].state == 0);
	if (replicas && ranks[0].state)
		plan_warn(placing->planning, WARNING_SERVICE_UNREADY,
			  OBJECT_OF(placing->service->name), NEXT_NONE,
			  "service %s: none of its instances is ready", placing->service->name);
}

void slots_select(struct placing *placing)
{
	const struct service *service = placing->service;

	if (!placing->head)
		return;
	for (size_t i = 0; i < placing->head->n_slots; i++) {
		const struct slot *slot = &placing->head->slots[i];
		_cleanup_free_ char *lost = lost_machine(placing->planning, slot->machine);

		if (lost)
			*array_add(placing->lost, placing->n_lost) = slot;
		else
			*array_add(placing->kept, placing->n_kept) = slot;
	}
	if (service->replicas != REPLICAS_GLOBAL && placing->n_kept > (size_t)service->replicas)
		keep_best(placing);
	if (placing->n_kept)
		qsort(placing->kept, placing->n_kept, sizeof(*placing->kept), compare_numbers);
	if (placing->n_lost)
		qsort(placing->lost, placing->n_lost, sizeof(*placing->lost), compare_numbers);
}
