/* Gathers the instances of all machines, and prints nothing. An instance on a machine that does not
 * answer is taken from the stored facts, with an unknown state. */
#include "ployzctl/report/inspect/inspect.h"

static void add(struct ps_listing *listing, const char *machine, const struct instance *instance)
{
	const struct slot_state state = workload_state(&listing->workload, machine, instance->id);
	struct instance_row *row;

	if (listing->ns && !streq(listing->ns, instance->ns))
		return;
	row = array_add(listing->rows, listing->n_rows);
	row->machine = xstrdup(machine);
	row->instance = codec_copy(&instance_schema, instance);
	row->unknown = state.unknown;
	if (state.unknown) {
		free(steal(row->instance->since));
		instance_set_reason(row->instance,
				    (struct instance_reason){ .text = state.reason });
		return;
	}
	/* The engine does not record when the state changed, so the time comes from the facts. */
	if (!row->instance->since) {
		const struct instance *fact =
			snapshot_instance(listing->snapshot, machine, instance->id);

		row->instance->since = fact ? xstrdup(fact->since) : NULL;
	}
}

static void add_facts(struct ps_listing *listing, const char *machine)
{
	for (size_t i = 0; i < listing->snapshot->n_instances; i++) {
		const struct instances *facts = listing->snapshot->instances[i].list;

		for (size_t j = 0; streq(facts->machine, machine) && j < facts->n_instances; j++)
			if (facts->instances[j].state != INSTANCE_GONE)
				add(listing, machine, &facts->instances[j]);
	}
}

static const struct instance *find(const struct ps_listing *listing, const struct slot *slot)
{
	for (size_t i = 0; i < listing->n_rows; i++)
		if (streq(listing->rows[i].machine, slot->machine) &&
		    streq(listing->rows[i].instance->id, slot->instance))
			return listing->rows[i].instance;
	return NULL;
}

typedef void (*slot_fn)(struct ps_listing *listing, const struct head *head,
			const struct head_service *service, const struct slot *slot);

static void each_slot(struct ps_listing *listing, slot_fn fn)
{
	for (size_t i = 0; i < listing->snapshot->n_heads; i++) {
		const struct head *head = listing->snapshot->heads[i].head;

		for (size_t j = 0; j < head->n_services; j++)
			for (size_t k = 0; k < head->services[j].n_slots; k++)
				if (!listing->ns || streq(listing->ns, head->ns))
					fn(listing, head, &head->services[j],
					   &head->services[j].slots[k]);
	}
}

/* Adds a committed instance that its machine has not listed. */
static void add_unlisted(struct ps_listing *listing, const struct head *head,
			 const struct head_service *service, const struct slot *slot)
{
	const struct slot_state state =
		workload_state(&listing->workload, slot->machine, slot->instance);
	const struct instance gone = {
		.id = slot->instance,
		.ns = head->ns,
		.service = service->name,
		.slot = slot->slot,
		.deploy = slot->deploy,
		.state = INSTANCE_GONE,
		.reason = (char *)state.reason,
		.exit_code = -1,
	};

	if (!find(listing, slot))
		add(listing, slot->machine, state.last ? state.last : &gone);
}

static int compare(const void *a, const void *b)
{
	const struct instance *x = ((const struct instance_row *)a)->instance;
	const struct instance *y = ((const struct instance_row *)b)->instance;
	int r = strcmp(x->ns, y->ns);

	if (r == 0)
		r = strcmp(x->service, y->service);
	if (r == 0)
		r = (x->slot > y->slot) - (x->slot < y->slot);
	return r ? r : strcmp(x->id, y->id);
}

/* An uncommitted instance is a candidate of an open deploy, or a leftover from an interrupted
 * deploy. */
bool ps_is_committed(const struct ps_listing *listing, const struct instance *instance)
{
	const struct snapshot_head *at = snapshot_head(listing->snapshot, instance->ns);

	return at && head_instance(at->head, instance->id, NULL);
}

static void add_response(struct ps_listing *listing, const struct response *response)
{
	if (!response->listed)
		add_facts(listing, response->machine);
	for (size_t i = 0; response->listed && i < response->listed->n_instances; i++)
		add(listing, response->machine, &response->listed->instances[i]);
}

int ps_gather(struct ployzctl *ctl, const char *ns, struct ps_listing *ret, struct failure *failure)
{
	const int r = snapshot_read(ctl, &ret->snapshot, failure);

	if (r < 0)
		return r;
	ret->ns = ns;
	ret->workload = (struct workload){ .ctl = ctl,
					   .snapshot = ret->snapshot,
					   .ns = ns,
					   .leftovers = true,
					   .wait_usec = REQUEST_USEC };
	if (workload_gather(&ret->workload) < 0)
		return -EINTR;
	for (size_t i = 0; i < ret->workload.n_responses; i++)
		add_response(ret, &ret->workload.responses[i]);
	each_slot(ret, add_unlisted);
	if (ns && !ret->n_rows && !snapshot_head(ret->snapshot, ns)) {
		namespace_missing(ret->snapshot, ns, failure);
		return -ENOENT;
	}
	if (ret->n_rows)
		qsort(ret->rows, ret->n_rows, sizeof(*ret->rows), compare);
	return 0;
}

json_t *ps_json(const struct ps_listing *listing, const struct instance_row *row)
{
	const struct instance *instance = row->instance;
	json_t *json = codec_encode(&instance_schema, instance);

	if (row->unknown)
		json_object_set_new(json, "state", json_string(STATE_UNKNOWN));
	else if (instance->finished)
		json_object_set_new(json, "state", json_string(instance_label(instance)));
	json_object_set_new(json, "committed", json_boolean(ps_is_committed(listing, instance)));
	if (strv_contains(listing->snapshot->undecodable, instance->ns))
		json_object_set_new(json, "revision_unknown", json_true());
	json_object_set_new(json, "machine", json_string(row->machine));
	return json;
}

void ps_clear(struct ps_listing *listing)
{
	for (size_t i = 0; i < listing->n_rows; i++) {
		free(listing->rows[i].machine);
		instance_free(listing->rows[i].instance);
	}
	free(listing->rows);
	workload_clear(&listing->workload);
	snapshot_free(listing->snapshot);
}
