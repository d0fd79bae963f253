/* Scenario (pure): a copy of the cluster in which some machines are lost, and to which plans are
 * applied. An object is copied when it first changes. */
#include "placerd/recovery/recovery.h"

#define PLANNED_DEPLOY "planned"

void scenario_begin(struct scenario *ret, const struct recovery_input *input, char *const *lost)
{
	static const struct liveness verdict = { .state = LIVENESS_LOST };
	const struct plan_input *cluster = &input->cluster;

	*ret = (struct scenario){ .input = input, .lost = lost };
	for (size_t i = 0; i < cluster->n_others; i++)
		*array_add(ret->namespaces, ret->n_namespaces) = cluster->others[i];
	for (size_t i = 0; i < cluster->n_machines; i++) {
		const struct member *member = cluster->machines[i].member;

		if (!strv_contains(lost, member->id))
			*array_add(ret->machines, ret->n_machines) = cluster->machines[i];
		else if (!input->request->removed)
			*array_add(ret->machines, ret->n_machines) = (struct machine_view){
				.member = member, .liveness = &verdict, .is_assumed_lost = true
			};
	}
}

static void clear_objects(struct map *objects, const struct codec_schema *schema)
{
	for (struct map_item *i = NULL; (i = map_next(objects, i));)
		codec_destroy(schema, i->value);
	map_clear(objects, NULL);
}

void scenario_clear(struct scenario *scenario)
{
	clear_objects(&scenario->heads, &head_schema);
	clear_objects(&scenario->manifests, &manifest_schema);
	clear_objects(&scenario->probes, &probe_schema);
	map_clear(&scenario->members, free);
	map_clear(&scenario->listings, free);
	map_clear(&scenario->reasons, free);
	strv_free(scenario->commands);
	free(scenario->machines);
	free(scenario->namespaces);
}

struct machine_view *scenario_machine(const struct scenario *scenario, const char *machine)
{
	for (size_t i = 0; i < scenario->n_machines; i++)
		if (streq(scenario->machines[i].member->id, machine))
			return &scenario->machines[i];
	return NULL;
}

size_t scenario_answering(const struct scenario *scenario)
{
	size_t count = 0;

	for (size_t i = 0; i < scenario->n_machines; i++)
		count += scenario->machines[i].probe != NULL;
	return count;
}

const struct image_seen *scenario_image(const struct scenario *scenario, const char *machine,
					const char *digest)
{
	for (size_t i = 0; i < scenario->n_machines; i++) {
		const struct probe *probe = scenario->machines[i].probe;

		if (machine && !streq(machine, scenario->machines[i].member->id))
			continue;
		for (size_t j = 0; probe && j < probe->n_images; j++)
			if (probe->images[j].digest && streq(probe->images[j].image, digest))
				return &probe->images[j];
	}
	return NULL;
}

struct copy_holder *scenario_copies(const struct scenario *scenario)
{
	struct copy_holder *machines = xcalloc(scenario->n_machines + 1, sizeof(*machines));

	for (size_t i = 0; i < scenario->n_machines; i++)
		machines[i] = (struct copy_holder){ .member = scenario->machines[i].member,
						    .listed = scenario->machines[i].copies };
	return machines;
}

void scenario_command(struct scenario *scenario, const char *format, ...)
{
	_cleanup_free_ char *words = NULL;
	va_list args;

	va_start(args, format);
	words = xvasprintf(format, args);
	va_end(args);
	strv_push(&scenario->commands, xasprintf("ployzctl %s", words));
}

void scenario_activate(struct scenario *scenario, const struct member *member)
{
	struct member *active = xmemdup(member, sizeof(*member));

	active->life_cycle = MACHINE_ACTIVE;
	scenario_machine(scenario, member->id)->member = active;
	free(map_put(&scenario->members, member->id, active));
}

void scenario_remove(struct scenario *scenario, const char *machine)
{
	struct machine_view *view = scenario_machine(scenario, machine);

	if (!view)
		return;
	scenario_command(scenario, "machine rm --force %s", machine);
	*view = scenario->machines[--scenario->n_machines];
}

/* --- plans */

struct plan *scenario_plan(const struct scenario *scenario, const struct namespace_view *view,
			   const struct plan_request *request)
{
	const struct head *head = view->head;
	struct plan_input input = scenario->input->cluster;
	_cleanup_free_ struct namespace_view *others =
		xcalloc(scenario->n_namespaces + 1, sizeof(*others));
	_cleanup_(pairs_free) struct pairs digests = { NULL, 0 };

	input.n_others = 0;
	for (size_t i = 0; i < scenario->n_namespaces; i++)
		if (!streq(scenario->namespaces[i].head->ns, head->ns))
			others[input.n_others++] = scenario->namespaces[i];
	for (size_t i = 0; i < head->n_services; i++)
		if (head->services[i].digest)
			pairs_add(&digests, head->services[i].name, head->services[i].digest);
	input.others = others;
	input.machines = scenario->machines;
	input.n_machines = scenario->n_machines;
	input.head = head;
	input.before = view->manifest;
	input.manifest = request->manifest;
	input.digests = &digests;
	input.policy = map_get(scenario->input->policies, head->ns);
	input.assumed = request->assumed;
	input.failover = request->failover;
	input.fills = request->fills;
	input.n_fills = request->n_fills;
	return plan_make(&input);
}

void scenario_explain(struct scenario *scenario, const struct plan *plan)
{
	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *row = &plan->slots[i];
		const char *reason = plan->n_refusals ? plan->refusals[0].message : NULL;
		_cleanup_free_ char *key = xasprintf("%s/%s", plan->ns, row->service);

		if (row->stays && strv_contains(scenario->lost, row->machine))
			reason = row->stays;
		if (reason)
			free(map_put(&scenario->reasons, key, xstrdup(reason)));
	}
}

static struct head *own_head(struct scenario *scenario, struct namespace_view *view)
{
	struct head *head = map_get(&scenario->heads, view->head->ns);

	if (!head) {
		head = codec_copy(&head_schema, view->head);
		map_put(&scenario->heads, head->ns, head);
		view->head = head;
	}
	return head;
}

static struct probe *own_probe(struct scenario *scenario, const char *machine)
{
	struct machine_view *view = scenario_machine(scenario, machine);
	struct probe *probe = map_get(&scenario->probes, machine);

	if (!probe) {
		probe = codec_copy(&probe_schema, view->probe);
		map_put(&scenario->probes, machine, probe);
		view->probe = probe;
	}
	return probe;
}

/* Fills the slot of a row that starts an instance, and adds that instance to its machine. */
static void start_slot(struct scenario *scenario, const struct namespace_view *view,
		       const struct plan_slot *row, struct slot *slot)
{
	const struct service *service = manifest_service(view->manifest, row->service);
	const char *ns = view->head->ns, *digest = head_service(view->head, row->service)->digest;
	struct probe *probe = own_probe(scenario, row->machine);

	*slot = (struct slot){ .slot = row->slot,
			       .instance = instance_id(ns, row->service, row->slot, PLANNED_DEPLOY),
			       .machine = xstrdup(row->machine),
			       .hash = service_hash(service, digest) };
	*array_add(probe->instances, probe->n_instances) = (struct instance){
		.id = xstrdup(slot->instance),
		.ns = xstrdup(ns),
		.service = xstrdup(row->service),
		.slot = row->slot,
		.state = INSTANCE_READY,
		.image = xstrdup(service->image),
		.digest = xstrdup(digest),
		.hash = xstrdup(slot->hash),
	};
	probe->other_addresses += service_has_address(service);
	for (size_t i = 0; i < service->n_publish; i++) {
		struct host_port port = host_port_of(service, &service->publish[i]);

		port.address = xstrdup(port.address);
		port.owner = xasprintf("%s/%s", ns, row->service);
		*array_add(probe->host_ports, probe->n_host_ports) = port;
	}
}

static void commit_service(struct scenario *scenario, const struct namespace_view *view,
			   const struct plan *plan, struct head_service *service)
{
	struct slot *slots = NULL;
	size_t count = 0;

	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *row = &plan->slots[i];

		if (row->action == SLOT_REMOVE || !streq(row->service, service->name))
			continue;
		if (row->action == SLOT_KEEP)
			codec_copy_into(&slot_schema, array_add(slots, count),
					head_instance(view->head, row->instance, NULL));
		else
			start_slot(scenario, view, row, array_add(slots, count));
	}
	for (size_t i = 0; i < service->n_slots; i++)
		codec_clear(&slot_schema, &service->slots[i]);
	free(service->slots);
	service->slots = slots;
	service->n_slots = count;
}

static void commit_volume(struct head_volume *record, const struct plan *plan)
{
	for (size_t i = 0; i < plan->n_volumes; i++) {
		const struct plan_volume *row = &plan->volumes[i];

		if (!streq(row->name, record->name) || !streq(row->from, record->machine))
			continue;
		free(record->machine);
		record->machine = xstrdup(row->machine);
		record->driver = row->driver;
	}
}

void scenario_commit(struct scenario *scenario, struct namespace_view *view,
		     const struct plan *plan, const struct manifest *manifest)
{
	struct head *head = own_head(scenario, view);

	if (manifest) {
		struct manifest *copy = codec_copy(&manifest_schema, manifest);

		manifest_free(map_put(&scenario->manifests, head->ns, copy));
		view->manifest = copy;
		free(head->hash);
		head->hash = manifest_hash(copy);
	}
	for (size_t i = 0; i < head->n_services; i++)
		commit_service(scenario, view, plan, &head->services[i]);
	for (size_t i = 0; i < head->n_volumes; i++)
		commit_volume(&head->volumes[i], plan);
}

void scenario_use_space(struct scenario *scenario, const char *machine,
			const struct restore_placement_space *space)
{
	struct machine_view *view = scenario_machine(scenario, machine);
	struct volume_listed *listed = map_get(&scenario->listings, machine);

	if (space->bytes <= 0 && space->pool_bytes <= 0)
		return;
	if (!listed) {
		listed = xmemdup(view->copies, sizeof(*listed));
		map_put(&scenario->listings, machine, listed);
		view->copies = listed;
	}
	if (space->bytes > 0 && listed->free_bytes > 0)
		listed->free_bytes -= MIN2(space->bytes, listed->free_bytes);
	if (space->pool_bytes > 0 && listed->pool_bytes > 0)
		listed->pool_bytes -= MIN2(space->pool_bytes, listed->pool_bytes);
}

/* --- the state of a service */

bool scenario_concerns(const struct scenario *scenario, const struct head *head)
{
	const struct head_volume *record = NULL;

	for (size_t i = 0; (record = head_volume_at(head, i)); i++)
		if (strv_contains(scenario->lost, record->machine))
			return true;
	for (size_t i = 0; i < head->n_services; i++)
		for (size_t j = 0; j < head->services[i].n_slots; j++)
			if (strv_contains(scenario->lost, head->services[i].slots[j].machine))
				return true;
	return false;
}

int64_t scenario_ready(const struct scenario *scenario, const struct head_service *service)
{
	int64_t count = 0;

	for (size_t i = 0; i < service->n_slots; i++) {
		const struct host host = { .view = scenario_machine(scenario,
								    service->slots[i].machine) };
		const struct instance *instance =
			host.view ? host_instance(&host, service->slots[i].instance) : NULL;

		count += instance && instance->state == INSTANCE_READY;
	}
	return count;
}

/* The slot of a global service belongs to its machine, unless it is the last one. */
int64_t scenario_missing(const struct scenario *scenario, const struct namespace_view *view,
			 const struct head_service *service)
{
	const struct service *spec = NULL;
	size_t count = 0;

	for (size_t i = 0; i < service->n_slots; i++)
		count += strv_contains(scenario->lost, service->slots[i].machine);
	if (count && view->manifest)
		spec = manifest_service(view->manifest, service->name);
	if (spec && spec->replicas == REPLICAS_GLOBAL && count < service->n_slots)
		return 0;
	return (int64_t)count;
}
