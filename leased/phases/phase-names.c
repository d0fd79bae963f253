/* The `names` phase: finds the host name under which each slot has written its data.
 *
 * The first source that has a name counts: the backup that is restored, the slot's container, the
 * head, and the last facts of that container if its machine is lost or it is a branch's source. */
#include "leased/phases/phases.h"

#include "lib/model/rules/hostname.h"

static void add_missing(struct pairs *names, const struct pairs *from)
{
	for (size_t i = 0; i < from->count; i++)
		if (!pairs_get(names, from->items[i].key))
			pairs_add(names, from->items[i].key, from->items[i].value);
}

/* A service that this deploy removes may return to its volume. */
static void add_listed(struct rollout *r, const struct head_service *service)
{
	const bool needed = hostname_is_needed(manifest_service(r->manifest, service->name));

	for (size_t i = 0; i < service->n_slots; i++) {
		const struct instance *instance = participants_instance(r, &service->slots[i]);

		if (instance && (needed || instance->hostname || instance->writes ||
				 instance->image_data.count))
			hostnames_add(&r->hostnames, instance);
	}
}

enum phase_result phase_names_start(struct rollout *r)
{
	const struct head *head = r->origin ?: r->base;

	if (r->nothing || !r->manifest || !r->plan->changes)
		return PHASE_DONE;
	add_missing(&r->hostnames, &r->request->hostnames);
	for (size_t i = 0; r->base && i < r->base->n_services; i++)
		add_listed(r, &r->base->services[i]);
	if (head)
		add_missing(&r->hostnames, &head->hostnames);
	return head ? phase_names_poll(r) : PHASE_DONE;
}

static enum phase_result add_stored(struct rollout *r, const char *ns, const struct slot *slot)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_INSTANCES, slot->machine, ns);
	_cleanup_(instances_freep) struct instances *facts = NULL;
	enum phase_result result = PHASE_WAIT;

	if (r->read.state == RPC_IDLE)
		read_begin(&r->read, STREAM_FACTS, subject);
	result = rollout_poll_read(r);
	if (result != PHASE_DONE)
		return result;
	if (r->read.n_entries && instances_parse(r->read.entries[0].text, r->read.entries[0].size,
						 NULL, &facts, NULL) == 0)
		hostnames_add(&r->hostnames, instances_find(facts, slot->instance));
	read_clear(&r->read);
	return PHASE_DONE;
}

static enum phase_result complete(struct rollout *r, const struct candidate *c)
{
	const struct head *head = r->origin ?: r->base;
	const struct head_service *service = head_service(head, c->slot->service);

	if (!hostname_is_needed(c->service) ||
	    hostnames_get(&r->hostnames, c->slot->service, c->slot->slot))
		return PHASE_DONE;
	for (size_t i = 0; service && i < service->n_slots; i++)
		if (service->slots[i].slot == c->slot->slot)
			return add_stored(r, head->ns, &service->slots[i]);
	return PHASE_DONE;
}

enum phase_result phase_names_poll(struct rollout *r)
{
	for (; r->next_candidate < r->n_candidates; r->next_candidate++) {
		const enum phase_result result = complete(r, r->candidates[r->next_candidate]);

		if (result != PHASE_DONE)
			return result;
	}
	return PHASE_DONE;
}
